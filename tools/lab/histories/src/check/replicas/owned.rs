//! The reference model of attributes. One has the ephemeral value of its owner's process, if that is a member, and otherwise a
//! [durable](super::durable) value or none.

use std::collections::{BTreeMap, BTreeSet};

use bruit::{BootId, Instant, Node, NodeId, Phase, Write};
use bruit_sim::inserted::Inserted;

use super::durable::{History, OwnWrite};
use crate::check::excuses::{Excuse, Judgements};

/// A key of one owner.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Key {
    owner: NodeId,
    key: Vec<u8>,
}

/// Returns the key and the record of a write that a program requests from a node.
pub(super) fn requested(at: Instant, node: &Node, write: &Write<'_>) -> (Key, OwnWrite) {
    let (value, expires) = (write.value.map(<[u8]>::to_vec), write.ttl.map(|ttl| at + ttl));
    let key = Key { owner: node.me().id, key: write.key.to_vec() };
    (key, OwnWrite { at, by: node.me().boot, value, durable: write.durable, expires })
}

/// All writes of attributes that nodes have accepted.
#[derive(Debug, Default)]
pub(super) struct OwnKeys {
    /// The ephemeral writes of each process since it has last become a member. The last one of a key comes last.
    ephemeral: BTreeMap<BootId, Vec<(Key, OwnWrite)>>,
    durable: BTreeMap<Key, History>,
    /// For each process, numbers that change with its store, which is only read then.
    marks: BTreeMap<BootId, (u64, u64)>,
}

impl OwnKeys {
    /// Adds a write that a node has just accepted.
    pub fn add(&mut self, node: &Node, key: &Key, write: &OwnWrite) {
        let value = write.value.clone().filter(|_| !write.durable);
        self.ephemeral.entry(write.by).or_default().push((key.clone(), OwnWrite { value, ..write.clone() }));
        if write.durable || self.durable.contains_key(key) {
            let history = self.durable.entry(key.clone()).or_default();
            history.observe(write.at, node, (key.owner, &key.key));
            history.add(node, write.clone());
        }
    }

    /// Notes what a node holds after a step.
    pub fn stepped(&mut self, at: Instant, node: &Node) {
        let (boot, counters) = (node.me().boot, node.counters());
        if node.phase() != Phase::Joined {
            self.ephemeral.remove(&boot);
        }
        let mark = (counters.state_new + counters.state_written, node.state_root());
        if self.marks.insert(boot, mark) != Some(mark) {
            self.durable.iter_mut().for_each(|(key, history)| history.observe(at, node, (key.owner, &key.key)));
        }
    }

    /// Notes a report that a fold has dropped a write.
    pub fn note_report(&mut self, key: &[u8], writer: Option<NodeId>) {
        let named = self.durable.iter_mut().filter(|(it, _)| it.key == key && writer.is_none_or(|id| id == it.owner));
        named.for_each(|(_, history)| history.is_reported = true);
    }

    /// Returns the last ephemeral value of each key of these members, or `None` if it has ended.
    fn ephemeral_of(&self, now: Instant, members: &BTreeSet<BootId>) -> BTreeMap<&Key, Option<&[u8]>> {
        let writes = members.iter().filter_map(|member| self.ephemeral.get(member)).flatten();
        writes.map(|(key, write)| (key, write.value_at(now))).inserted()
    }

    /// Returns an error message for the first key that has a wrong value at one of these members.
    /// `is_full` says whether some member has no room for another key.
    pub fn wrong(
        &self,
        now: Instant,
        members: &BTreeSet<BootId>,
        held: &OwnEntries,
        is_full: bool,
        judgements: &mut Judgements,
    ) -> Option<String> {
        let ephemeral = self.ephemeral_of(now, members);
        let keys: BTreeSet<&Key> = held.0.keys().chain(self.durable.keys()).chain(ephemeral.keys().copied()).inserted();
        keys.into_iter().find_map(|key| {
            let permitted = match (ephemeral.get(key).copied().flatten(), self.durable.get(key)) {
                (None, Some(history)) => history.permitted(now, members),
                (value, _) => BTreeSet::from([value]),
            };
            let got = held.0.get(key).map(|entry| entry.value.as_slice());
            let wrong = (!permitted.contains(&got)).then(|| wrong_value(key, got, &permitted));
            let is_excused = is_full && got.is_none_or(|got| self.has_had(key, got));
            judgements.judge("attribute", wrong, is_excused.then_some(Excuse::ATTRIBUTE_IN_FULL_STORE))
        })
    }

    /// Returns an error message for the first ephemeral value of `owner` that `node` lacks, although it says that it has received it.
    pub fn lacks_received(&self, now: Instant, owner: &Node, node: &Node) -> Option<String> {
        let (id, generation) = (owner.me().id, owner.me().incarnation.generation());
        self.ephemeral_of(now, &BTreeSet::from([owner.me().boot])).into_iter().find_map(|(key, value)| {
            let version =
                owner.own_state(Instant::ZERO, &key.key).map_or(owner.watermark(id, generation), |it| it.version);
            let lacks = node.watermark(id, generation) >= version && node.state(Instant::ZERO, id, &key.key).is_none();
            (lacks && value.is_some()).then(|| wrong_value(key, None, &BTreeSet::from([value])))
        })
    }

    fn has_had(&self, key: &Key, value: &[u8]) -> bool {
        let mut ephemeral = self.ephemeral.values().flatten();
        ephemeral.any(|(other, write)| other == key && write.value.as_deref() == Some(value))
            || self.durable.get(key).is_some_and(|history| history.has_had(value))
    }
}

/// Returns the error message for a key that has the value `got`.
fn wrong_value(key: &Key, got: Option<&[u8]>, permitted: &BTreeSet<Option<&[u8]>>) -> String {
    let text = |value: Option<&[u8]>| value.map_or("nothing".to_owned(), |value| value.escape_ascii().to_string());
    let permitted = permitted.iter().copied().map(text).collect::<Vec<_>>().join(" or ");
    format!("holds {} as {} of {:?}, not {permitted}", text(got), key.key.escape_ascii(), key.owner)
}

/// The entry of a key at a node.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Entry {
    /// The generation of the owner when it wrote the entry. This number counts the starts of the owner.
    generation: u32,
    version: u64,
    value: Vec<u8>,
    /// Whether other nodes keep the entry when its owner is gone.
    durable: bool,
}

/// All attributes that a node shows.
pub(super) struct OwnEntries(BTreeMap<Key, Entry>);

impl OwnEntries {
    /// Reads the attributes of a node.
    pub fn at(node: &Node) -> Self {
        let (mut all, mut next_slot) = (BTreeMap::new(), 0);
        while let Some((slot, view)) = node.next_state_from(Instant::ZERO, next_slot) {
            if !view.shared {
                let key = Key { owner: view.owner, key: view.key.to_vec() };
                let value = view.value.to_vec();
                let entry = Entry { generation: view.life, version: view.version, value, durable: view.durable };
                all.insert(key, entry);
            }
            next_slot = slot + 1;
        }
        Self(all)
    }

    /// Returns an error message for the first key whose entries differ between this node and another one.
    pub fn difference(&self, other: &Self) -> Option<String> {
        let key = self.0.keys().chain(other.0.keys()).find(|key| self.0.get(*key) != other.0.get(*key))?;
        let name = key.key.escape_ascii();
        Some(format!("holds {:?} as {name} of {:?}, others {:?}", self.0.get(key), key.owner, other.0.get(key)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn difference_between_replicas_names_the_key() {
        let key = Key { owner: NodeId::from_name("a"), key: b"k".to_vec() };
        let entry = Entry { generation: 1, version: 1, value: b"1".to_vec(), durable: true };
        let held = OwnEntries(BTreeMap::from([(key, entry)]));
        let nothing = OwnEntries(BTreeMap::new());
        assert!(nothing.difference(&held).is_some_and(|what| what.contains("as k of")));
        assert_eq!(held.difference(&held), None);
    }
}
