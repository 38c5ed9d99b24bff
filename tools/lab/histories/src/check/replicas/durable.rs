//! The reference model of one durable attribute. A write *replaces* the writes that its process has received before. Writes
//! that do not replace each other are concurrent: their owner has restarted, or two processes have had its name.

use std::collections::{BTreeMap, BTreeSet};

use bruit::internals::NodeHooks;
use bruit::{BootId, Instant, Node, NodeId, Stamp};

/// Some writes of the attribute, by their indexes.
type Writes = BTreeSet<usize>;

/// A write of an attribute.
#[derive(Clone, Debug)]
pub(super) struct OwnWrite {
    pub at: Instant,
    /// The process that has written.
    pub by: BootId,
    /// The value; `None` if the write removes the key.
    pub value: Option<Vec<u8>>,
    /// Whether other nodes keep the value when its owner is gone.
    pub durable: bool,
    pub expires: Option<Instant>,
}

impl OwnWrite {
    pub fn value_at(&self, now: Instant) -> Option<&[u8]> {
        self.value.as_deref().filter(|_| self.expires.is_none_or(|at| now < at))
    }

    /// Whether the write has a value without a time to live.
    pub const fn lasts(&self) -> bool {
        self.value.is_some() && self.expires.is_none()
    }
}

/// A durable value, or a write that removes it.
#[derive(Debug)]
struct DurableWrite {
    /// Its value is `None` unless it is durable.
    write: OwnWrite,
    /// `None` if the node had no durable value to remove.
    stamp: Option<Stamp>,
    /// Whether the node has repeated an earlier write by itself.
    is_repeated: bool,
    generation: u32,
    replaces: Writes,
}

/// The writes that a process knows of.
#[derive(Debug, Default)]
struct Known {
    held: Writes,
    /// Its watermark has passed these. They may have been superseded, or have ended, before they arrived.
    passed: Writes,
}

/// All writes of an attribute, and which processes have received them.
#[derive(Debug, Default)]
pub(super) struct History {
    writes: Vec<DurableWrite>,
    known: BTreeMap<BootId, Known>,
    /// Whether a member has reported that a fold has dropped a write.
    pub is_reported: bool,
}

impl History {
    /// Adds a write that a node has just accepted.
    pub fn add(&mut self, node: &Node, mut write: OwnWrite) {
        write.value.take_if(|_| !write.durable);
        // The step of the write has been observed already.
        let is_it =
            |last: &&mut DurableWrite| last.is_repeated && (last.write.by, last.write.at) == (write.by, write.at);
        match self.writes.last_mut().filter(is_it) {
            Some(last) => (last.write, last.is_repeated) = (write, false),
            None => self.push(node, write, None),
        }
    }

    fn push(&mut self, node: &Node, write: OwnWrite, stamp: Option<Stamp>) {
        let mut replaces = self.received_by(write.by);
        replaces.extend(self.replaced_by(&replaces));
        self.known.entry(write.by).or_default().held.insert(self.writes.len());
        let (generation, is_repeated) = (node.me().incarnation.generation(), stamp.is_some());
        self.writes.push(DurableWrite { write, stamp, is_repeated, generation, replaces });
    }

    /// Notes what a node holds of the attribute.
    pub fn observe(&mut self, at: Instant, node: &Node, (owner, key): (NodeId, &[u8])) {
        let (by, held) = (node.me().boot, node.durable_writes(owner, key));
        let known = self.known.entry(by).or_default();
        for (nth, stamp) in self.writes.iter().enumerate().filter_map(|(nth, write)| Some((nth, write.stamp?))) {
            known.held.extend(held.iter().any(|(other, _)| *other == stamp).then_some(nth));
            known.passed.extend((node.watermark(stamp.owner, stamp.life) >= stamp.version).then_some(nth));
        }
        for (stamp, writer) in held {
            if writer == Some(by) && self.writes.iter().all(|write| write.stamp != Some(stamp)) {
                let last = self.writes.iter().rfind(|last| last.write.by == by).map(|last| last.write.clone());
                let mut write = last.unwrap_or(OwnWrite { at, by, value: None, durable: true, expires: None });
                write.at = at;
                self.push(node, write, Some(stamp));
            }
        }
    }

    /// Returns the writes that must have had their effect at a process.
    fn received_by(&self, process: BootId) -> Writes {
        let Some(known) = self.known.get(&process) else { return Writes::new() };
        let log_of = |write: &DurableWrite| write.stamp.map(|stamp| (stamp.owner, stamp.life));
        let stays = |nth: &&usize| {
            let (write, later) = (&self.writes[**nth], &self.writes[**nth + 1..]);
            write.write.expires.is_none() && later.iter().all(|later| log_of(later) != log_of(write))
        };
        known.held.iter().chain(known.passed.iter().filter(stays)).copied().collect()
    }

    fn replaced_by(&self, writes: &Writes) -> Writes {
        writes.iter().flat_map(|nth| &self.writes[*nth].replaces).copied().collect()
    }

    /// Returns the values that these members may show, with `None` for no value.
    pub fn permitted(&self, now: Instant, members: &BTreeSet<BootId>) -> BTreeSet<Option<&[u8]>> {
        let received: Writes = members.iter().flat_map(|member| self.received_by(*member)).collect();
        let (replaced, value) = (self.replaced_by(&received), |nth: &usize| self.writes[*nth].write.value_at(now));
        let left: Writes = (0..self.writes.len()).filter(|nth| !replaced.contains(nth)).collect();
        if self.is_reported {
            return (0..self.writes.len()).map(|nth| value(&nth)).chain([None]).collect();
        }
        let lasting = || left.intersection(&received).filter(|nth| self.writes[**nth].write.lasts());
        if let Some(of_member) = lasting().find(|nth| members.contains(&self.writes[**nth].write.by)) {
            return BTreeSet::from([value(of_member)]);
        }
        // A write takes over the rank of those that it replaces.
        let rank =
            |nth: &usize| self.writes[*nth].replaces.iter().chain([nth]).map(|it| self.writes[*it].generation).max();
        let generation = lasting().map(|nth| self.writes[*nth].generation).max();
        let values = left.iter().filter(|nth| rank(nth) >= generation).filter_map(value);
        // A removal may have had its effect even if nobody holds it any more.
        let may_be_removed = |nth: &usize| {
            (0..self.writes.len()).any(|other| value(&other).is_none() && !self.writes[*nth].replaces.contains(&other))
        };
        values.map(Some).chain(left.intersection(&received).all(may_be_removed).then_some(None)).collect()
    }

    /// Whether a write has had this value.
    pub fn has_had(&self, value: &[u8]) -> bool {
        self.writes.iter().any(|write| write.write.value.as_deref() == Some(value))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the values that the process 9 may show. Each write has its process, generation, value, and those that it replaces.
    fn permitted(writes: &[(u64, u32, Option<&str>, &[usize])], received: &[usize]) -> Vec<Option<String>> {
        let (mut history, member) = (History::default(), BootId::from_u64(9));
        for &(by, generation, value, replaces) in writes {
            let (at, by, value) = (Instant::ZERO, BootId::from_u64(by), value.map(Into::into));
            let (write, replaces) =
                (OwnWrite { at, by, value, durable: true, expires: None }, replaces.iter().copied().collect());
            history.writes.push(DurableWrite { write, stamp: None, is_repeated: false, generation, replaces });
        }
        history.known.entry(member).or_default().held.extend(received);
        let values = history.permitted(Instant::ZERO, &BTreeSet::from([member]));
        values.into_iter().map(|value| value.map(|value| value.escape_ascii().to_string())).collect()
    }

    #[test]
    fn only_concurrent_and_unreceived_writes_leave_a_choice() {
        let (old, new) = (Some("old"), Some("new"));
        for (second, received, values, reason) in [
            ((2, 2, None, &[0][..]), &[0, 1][..], &[None][..], "a removed value never returns"),
            ((2, 2, new, &[0]), &[0], &[new, old], "a value stays if its successor is lost"),
            ((2, 2, new, &[]), &[0, 1], &[new], "the later generation wins"),
            ((2, 1, new, &[]), &[0, 1], &[new, old], "one value of a reused generation stays"),
            ((9, 1, new, &[]), &[0, 1], &[new], "the process that runs wins"),
        ] {
            let found = permitted(&[(1, 1, old, &[]), second], received);
            assert!(found.iter().map(Option::as_deref).eq(values.iter().copied()), "{reason}: {found:?}");
        }
    }
}
