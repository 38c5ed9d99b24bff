//! The reference model of keys that only their owner writes. An owner gets a new generation with each start. The value
//! of a key is the last write of the latest generation that has written the key.

use std::collections::{BTreeMap, BTreeSet};

use super::lasting::Lasting;
use super::overwrites::Overwrites;
use super::removals::Removals;
use super::{LogId, ReceivedWrites};
use crate::node::Node;
use crate::sim::check::excuses::{Excuse, Judgements, all_of};
use crate::sim::inserted::Inserted;
use crate::state::Write;
use crate::types::{BootId, Instant, NodeId, Span};

/// The excuses that only let a durable value come back.
const REVIVALS: [Excuse; 6] = [
    Excuse::REMOVAL_BY_NAMESAKE,
    Excuse::EXPIRY_MISSED,
    Excuse::WITNESSES_GONE,
    Excuse::REMOVAL_FORGOTTEN_EARLY,
    Excuse::LOG_FORGOTTEN_EARLY,
    Excuse::REMOVAL_MISSED,
];

/// A write that a node has accepted for one of its own keys.
#[derive(Clone, Debug)]
pub(super) struct OwnWrite {
    version: u64,
    /// The virtual time at which the node accepted the write.
    at: Instant,
    /// The process that has written.
    by: BootId,
    key: Vec<u8>,
    /// The value; `None` if the write removes the key.
    value: Option<Vec<u8>>,
    /// Whether other nodes keep the value when its owner is gone.
    durable: bool,
    ttl: Option<Span>,
}

impl OwnWrite {
    /// Creates the record of a requested write, which the node has not accepted yet.
    pub fn of(write: &Write<'_>) -> Self {
        Self {
            version: 0,
            at: Instant::ZERO,
            by: BootId::from_u64(0),
            key: write.key.to_vec(),
            value: write.value.map(<[u8]>::to_vec),
            durable: write.durable,
            ttl: write.ttl,
        }
    }

    /// Adds the time, the process and the version with which a node has accepted this write.
    pub fn accepted(self, at: Instant, by: BootId, version: u64) -> Self {
        Self { version, at, by, ..self }
    }

    fn has_expired(&self, now: Instant) -> bool {
        self.ttl.is_some_and(|ttl| now.since(self.at) >= ttl)
    }
}

/// All writes that nodes have accepted for their own keys, by owner and generation, oldest first.
#[derive(Debug, Default)]
pub(super) struct OwnKeys {
    logs: BTreeMap<LogId, Vec<OwnWrite>>,
    pub removals: Removals,
    pub lasting: Lasting,
    pub overwrites: Overwrites,
    /// The log and the index of each write that its owner has yet to repeat there. Its version is still the former one.
    renewing: Vec<(LogId, usize)>,
}

/// A key of one owner.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    owner: NodeId,
    key: Vec<u8>,
}

impl OwnKeys {
    /// Adds an accepted write.
    pub fn add(&mut self, log: LogId, write: OwnWrite, tombstone_retention: Span) {
        let has_value = |other: &OwnWrite| other.durable && other.value.is_some() && other.key == write.key;
        if write.ttl.is_some() && self.logs.get(&log).is_some_and(|all| all.iter().any(has_value)) {
            self.overwrites.add(write.at, write.by, (log, write.version), &write.key);
        }
        // An ephemeral value ends with its owner, so it removes a durable one too.
        if write.value.is_none() || !write.durable {
            let earlier = self.logs.range(LogId { generation: 0, ..log }..=log);
            for (earlier, _) in earlier.filter(|(_, all)| all.iter().any(has_value)) {
                self.removals.add(&write.key, *earlier, (log, write.version), write.at + tombstone_retention);
            }
        } else {
            // A process of a lower generation writes a key that its namesake has removed already.
            for (later, all) in
                self.logs.range(log..=LogId { generation: u32::MAX, ..log }).filter(|(id, _)| **id != log)
            {
                for removal in all.iter().filter(|it| it.key == write.key && (it.value.is_none() || !it.durable)) {
                    self.removals.add(&write.key, log, (*later, removal.version), removal.at + tombstone_retention);
                }
            }
        }
        if write.durable && write.value.is_some() && write.ttl.is_none() {
            self.lasting.add(write.at, log, write.version, &write.key);
        } else {
            self.lasting.remove(log.owner, &write.key);
        }
        self.logs.entry(log).or_default().push(write);
    }

    /// Notes that a process has taken a new generation and has written its current entries again, now to the log `to`
    /// instead of `from`. These writes have new versions, which are read from the node.
    pub fn renew(&mut self, now: Instant, from: LogId, to: LogId, node: &Node) {
        let Some(all) = self.logs.get(&from) else { return };
        let old: Vec<&OwnWrite> = all.iter().filter(|write| write.by == node.me().boot).collect();
        let keys: BTreeSet<&Vec<u8>> = old.iter().map(|write| &write.key).inserted();
        let last = keys.into_iter().filter_map(|key| old.iter().rev().find(|write| write.key == *key));
        let current = last.filter(|write| write.value.is_some() && !write.has_expired(now)).copied().cloned();
        let version = |write: &OwnWrite| node.own_state(Instant::ZERO, &write.key).map_or(1, |view| view.version);
        let mut renewed: Vec<OwnWrite> = current.map(|write| OwnWrite { version: version(&write), ..write }).collect();
        renewed.sort_by_key(|write| write.version);
        let all = self.logs.entry(to).or_default();
        self.renewing.retain(|(log, _)| *log != from);
        self.renewing.extend((all.len()..all.len() + renewed.len()).map(|nth| (to, nth)));
        all.extend(renewed);
        self.note_renewed(to, node);
    }

    /// Reads the versions of the writes that a node has repeated in its log `present` by now. It does that in steps.
    pub fn note_renewed(&mut self, present: LogId, node: &Node) {
        self.renewing.retain(|(log, nth)| {
            let write = self.logs.get_mut(log).map(|all| &mut all[*nth]);
            let Some(write) = write.filter(|write| *log == present && write.by == node.me().boot) else { return true };
            let Some(view) = node.own_state(Instant::ZERO, &write.key) else { return false };
            write.version = view.version;
            view.life != present.generation
        });
    }

    /// Returns an error message for the first key that has a wrong value at a node.
    /// `is_full` says whether some member has no room for another key.
    pub fn wrong(
        &self,
        now: Instant,
        received: &ReceivedWrites,
        held: &OwnEntries,
        is_full: bool,
        judgements: &mut Judgements,
    ) -> Option<String> {
        let keys: BTreeSet<Key> = held.0.keys().cloned().chain(self.keys()).inserted();
        keys.into_iter().find_map(|key| {
            let ((expected, excuses), got) = (self.expected(now, received, &key), held.value(&key));
            let wrong = (got != expected).then(|| wrong_value(&key, got, expected));
            let mut excuses = excuses.into_iter().chain(is_full.then_some(Excuse::ATTRIBUTE_IN_FULL_STORE));
            judgements.judge("attribute", wrong, excuses.find(|excuse| self.covers(*excuse, &key, got)))
        })
    }

    /// Whether the limit behind an excuse can give a key the value `got`.
    fn covers(&self, excuse: Excuse, key: &Key, got: Option<&[u8]>) -> bool {
        let only_revives = REVIVALS.contains(&excuse);
        if got.is_none() {
            let must_last = || self.lasting.was_held_by_all(key.owner, &key.key);
            return !(only_revives || excuse == Excuse::LAST_WRITE_DIED_WITH_OWNER && must_last());
        }
        let mut writes = self.logs.iter().filter(|(log, _)| log.owner == key.owner).flat_map(|(_, all)| all);
        writes.any(|write| write.key == key.key && write.value.as_deref() == got && (write.durable || !only_revives))
    }

    /// Returns an error message for the first key that a node lacks, although `received` says that the node has
    /// received a value for it. This check is for clusters in which some member has no room for another key.
    pub fn missing_received(&self, now: Instant, received: &ReceivedWrites, held: &OwnEntries) -> Option<String> {
        self.keys().find_map(|key| {
            let (expected, excuses) = self.expected(now, received, &key);
            let lacks = held.value(&key).is_none() && expected.is_some() && excuses.is_empty();
            lacks.then(|| wrong_value(&key, None, expected))
        })
    }

    /// Returns all logs that were written.
    pub fn logs(&self) -> impl Iterator<Item = LogId> + '_ {
        self.logs.keys().copied()
    }

    /// Returns all keys that were written.
    fn keys(&self) -> impl Iterator<Item = Key> + '_ {
        self.logs.iter().flat_map(|(log, all)| all.iter().map(|write| Key { owner: log.owner, key: write.key.clone() }))
    }

    /// Returns the value that a key must have, or `None` if it must be absent, and the excuses for other values.
    fn expected(&self, now: Instant, received: &ReceivedWrites, key: &Key) -> (Option<&[u8]>, Vec<Excuse>) {
        let up = received.up.get(&key.owner).copied();
        let log_of = |generation| LogId { owner: key.owner, generation };
        let mut excuses = Vec::new();
        for (log, all) in self.logs.range(log_of(0)..=log_of(up.unwrap_or(u32::MAX))).rev() {
            // An ended process may have had the same generation. The writes of the one that runs come after its.
            let is_live = |write: &OwnWrite| up == Some(log.generation) && received.boots.contains(&write.by);
            let last_live = all.iter().rev().find(|write| write.key == key.key && is_live(write));
            let counts = |write: &&OwnWrite| write.key == key.key && (last_live.is_none() || is_live(write));
            let of_key = || all.iter().rev().filter(counts);
            let has_live_value = last_live.is_some_and(|write| write.value.is_some() && !write.has_expired(now));
            let mut so_far = self.logs.range(log_of(0)..=*log).flat_map(|(_, all)| all);
            let is_durable_at_risk = received.ambiguous.contains(log)
                && !has_live_value
                && so_far.any(|write| write.key == key.key && write.durable && !is_live(write));
            let has_arrived = |write: &&OwnWrite| received.contains(*log, write.version);
            // The last write has replaced the earlier ones at its owner, so these may be missing with it.
            let is_last_lost = of_key().next().is_some_and(|last| !has_arrived(&last));
            excuses.extend(all_of([
                (Excuse::REUSED_GENERATION, is_durable_at_risk),
                (Excuse::LAST_WRITE_DIED_WITH_OWNER, is_last_lost),
                (Excuse::LAST_WRITE_DIED_IN_CROWDED_STORE, is_last_lost && self.lasting.was_crowded),
            ]));
            let Some(write) = of_key().find(has_arrived) else { continue };
            let (is_gone, is_removal) = (!is_live(write), write.value.is_none());
            // When a write expires, nodes forget that it had replaced earlier ones. So a durable value of an earlier
            // generation can come back from a member that was cut off.
            let was_durable =
                |(_, all): (&LogId, &Vec<OwnWrite>)| all.iter().any(|write| write.durable && write.key == key.key);
            let is_uncovered = write.has_expired(now) && self.logs.range(log_of(0)..*log).any(was_durable);
            // A process that has lost the name may have had a higher generation than the one that keeps it. If it
            // wrote the key again, it has sent the earlier log without the key from then on.
            let was_replaced = |(later, all): (&LogId, &Vec<OwnWrite>)| {
                let is_lost = |write: &OwnWrite| write.key == key.key && !received.contains(*later, write.version);
                later.generation > log.generation && all.iter().any(is_lost)
            };
            let has_outlasted = |other: &OwnWrite| {
                other.key == key.key && other.by != write.by && self.lasting.was_member_after(other.by, write.at)
            };
            let mut earlier = self.logs.range(log_of(0)..*log).flat_map(|(_, all)| all);
            excuses.extend(all_of([
                (Excuse::REMOVAL_BY_NAMESAKE, is_gone && (is_removal || !write.durable) && earlier.any(has_outlasted)),
                (Excuse::EXPIRY_MISSED, is_uncovered),
                (
                    Excuse::WITNESSES_GONE,
                    write.has_expired(now) && self.overwrites.has_lost_witnesses(*log, write.version),
                ),
                (Excuse::REMOVAL_FORGOTTEN_EARLY, is_removal && is_gone && self.removals.were_cut_short(*log)),
                (
                    Excuse::LOG_FORGOTTEN_EARLY,
                    is_gone && !write.durable && self.removals.has_few_logs && of_key().any(|earlier| earlier.durable),
                ),
                (
                    Excuse::REMOVAL_MISSED,
                    (is_removal || is_gone && !write.durable)
                        && self.removals.may_be_undone(key.owner, &key.key, is_gone),
                ),
                (
                    Excuse::LAST_WRITE_DIED_WITH_OWNER,
                    is_gone && self.logs.range(*log..=log_of(u32::MAX)).any(was_replaced),
                ),
            ]));
            let is_present = (write.durable || !is_gone) && !write.has_expired(now);
            return (if is_present { write.value.as_deref() } else { None }, excuses);
        }
        (None, excuses)
    }
}

/// Returns the error message for a key that has the value `got` instead of `expected`.
fn wrong_value(key: &Key, got: Option<&[u8]>, expected: Option<&[u8]>) -> String {
    let text = |value: Option<&[u8]>| value.map_or("nothing".to_owned(), |value| value.escape_ascii().to_string());
    format!("holds {} as {} of {:?}, not {}", text(got), key.key.escape_ascii(), key.owner, text(expected))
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

/// All entries that a node holds, except those of shared keys.
pub(super) struct OwnEntries(BTreeMap<Key, Entry>);

impl OwnEntries {
    /// Reads the entries of a node, except those of shared keys.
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

    /// Returns the value of a key.
    fn value(&self, key: &Key) -> Option<&[u8]> {
        self.0.get(key).map(|entry| entry.value.as_slice())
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
    fn an_excuse_covers_only_what_its_limit_can_cause() {
        let (mut own, key) = (OwnKeys::default(), Key { owner: NodeId::from_name("a"), key: b"k".to_vec() });
        for (value, durable) in [("durable", true), ("ephemeral", false)] {
            let (at, by, value) = (Instant::ZERO, BootId::from_u64(1), Some(value.into()));
            let write = OwnWrite { version: 1, at, by, key: key.key.clone(), value, durable, ttl: None };
            own.add(LogId { owner: key.owner, generation: 1 }, write, Span::secs(1));
        }
        let values = [Some("durable"), Some("ephemeral"), None, Some("never written")];
        let covered = |excuse| values.map(|got| own.covers(excuse, &key, got.map(str::as_bytes)));
        assert_eq!(REVIVALS.map(covered), [[true, false, false, false]; REVIVALS.len()]);
        assert_eq!(covered(Excuse::REUSED_GENERATION), [true, true, true, false]);
    }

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
