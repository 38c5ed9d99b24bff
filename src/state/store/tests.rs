//! Applies random operations to the store of the replicated state and to a simple model of it, and compares the two
//! after each operation. Another test writes very often to a store that is nearly full.

use std::collections::{BTreeMap, VecDeque};

use crate::bounded::{EntrySlot, LogSlot};
use crate::types::{Class, Instant, Rng, Span};
use crate::wire::{KEY_MAX, Nature, state_bucket_of};

use super::*;

const OWNERS: u32 = 5;
const KEYS: [&[u8]; 6] = [b"a", b"b", b"load", b"zone", &[b'k'; KEY_MAX], b"z"];

#[derive(Clone, Debug)]
struct Held {
    slot: EntrySlot,
    key: &'static [u8],
    value: Vec<u8>,
    nature: Nature,
    check: u64,
    settled: bool,
    sends: u8,
}

impl Held {
    const fn len(&self) -> usize {
        self.key.len() + self.value.len()
    }
}

#[derive(Default)]
struct Model {
    at: LogSlot,
    owner_is_up: bool,
    entries: BTreeMap<u64, Held>,
    /// The slots of superseded entries that still count in the fingerprint. For each one: the hash of the entry, and
    /// whether the entry was durable.
    stubs: BTreeMap<EntrySlot, (u64, bool)>,
    /// The version of the first entry that gossip rounds still send.
    first_to_gossip: Option<u64>,
}

impl Model {
    fn sum(&self) -> u64 {
        let settled = self.entries.values().filter(|held| held.settled).map(|held| (held.check, held.nature.durable));
        let counted = settled.chain(self.stubs.values().copied()).filter(|(_, durable)| *durable || self.owner_is_up);
        counted.fold(0, |sum, (check, _)| sum.wrapping_add(check))
    }

    fn take(&mut self, version: u64) -> Held {
        let held = self.entries.remove(&version).expect("chosen among those");
        if self.first_to_gossip == Some(version) {
            self.first_to_gossip = self.entries.range(version..).next().map(|(next, _)| *next);
        }
        held
    }
}

struct Both {
    dice: Rng,
    limits: Limits,
    store: Store,
    logs: BTreeMap<(NodeId, u32), Model>,
    /// The number of superseded entries that the store removed early, because a new entry needed their slots.
    pushed_out: u32,
    refused: [u32; 2],
}

impl Both {
    fn new(seed: u64) -> Self {
        let limits = Limits { state_owners: 6, state_keys: 16, state_bytes: 2_400, ..Limits::default() };
        let (dice, store) = (Rng::from_seed(seed), Store::new(&limits));
        Self { dice, limits, store, logs: BTreeMap::new(), pushed_out: 0, refused: [0; 2] }
    }

    fn one_of<T: Copy>(&mut self, all: &[T]) -> Option<T> {
        let len = u32::try_from(all.len()).expect("few");
        (len > 0).then(|| all[self.dice.below(len) as usize])
    }

    /// Returns the log id and the version of a random entry that the predicate `is` accepts.
    fn any(&mut self, is: impl Fn(&Held) -> bool) -> Option<((NodeId, u32), u64)> {
        let fitting = |(id, log): (&(NodeId, u32), &Model)| {
            log.entries.iter().filter(|(_, held)| is(held)).map(|(version, _)| (*id, *version)).collect::<Vec<_>>()
        };
        let all: Vec<_> = self.logs.iter().flat_map(fitting).collect();
        self.one_of(&all)
    }

    fn step(&mut self) {
        match self.dice.below(16) {
            0 | 1 => self.add_or_release(),
            2..8 => self.write(),
            8..10 => {
                if let Some((id, version)) = self.any(|held| !held.settled) {
                    let held = self.logs.get_mut(&id).and_then(|log| log.entries.get_mut(&version)).expect("any");
                    held.settled = true;
                    self.store.settle(held.slot);
                }
            }
            10 => {
                if let Some((id, version)) = self.any(|_| true) {
                    self.supersede(id, version);
                }
            }
            11 => {
                if let Some((id, version)) = self.any(|_| true) {
                    let held = self.logs.get_mut(&id).expect("any").take(version);
                    self.store.remove(held.slot);
                }
            }
            12 => self.release_stub(),
            13 => {
                let ids: Vec<_> = self.logs.keys().copied().collect();
                let Some(id) = self.one_of(&ids) else { return };
                let log = self.logs.get_mut(&id).expect("one of them");
                log.owner_is_up = !log.owner_is_up;
                self.store.set_owner_up(log.at, log.owner_is_up);
            }
            14 => self.gossip_again(),
            _ => self.gossip(),
        }
    }

    fn add_or_release(&mut self) {
        // The upper bits of an id decide to which bucket its owner belongs. They differ here, so that the test uses
        // several buckets.
        let owner = NodeId::from_u64(u64::from(self.dice.below(OWNERS)) * (1 << 56) + 7);
        let id = (owner, 1 + self.dice.below(3));
        match self.logs.get(&id) {
            Some(log) if log.entries.is_empty() && log.stubs.is_empty() => {
                self.store.release_log(log.at);
                self.logs.remove(&id);
            }
            Some(_) => {}
            None => {
                let added = self.store.add_log(owner, id.1, Instant::ZERO);
                assert_eq!(added.is_some(), self.logs.len() < Store::log_slots(&self.limits));
                added.into_iter().for_each(|at| {
                    self.logs.insert(id, Model { at, ..Model::default() });
                });
            }
        }
    }

    /// Writes a random entry to a random log, at a version that the log does not have yet. If the owner already has an
    /// entry for this key, the old entry is superseded, either before the write or by the write.
    fn write(&mut self) {
        let ids: Vec<_> = self.logs.keys().copied().collect();
        let Some(id) = self.one_of(&ids) else { return };
        let version = 1 + u64::from(self.dice.below(40));
        if self.logs[&id].entries.contains_key(&version) {
            return;
        }
        let key = self.one_of(&KEYS).expect("some");
        let nature = Nature {
            class: self.one_of(Class::ALL).expect("some"),
            durable: self.dice.below(2) == 0,
            shared: self.dice.below(3) == 0,
            removed: self.dice.below(4) == 0,
        };
        let len = if nature.removed { 0 } else { self.dice.below(300) as usize };
        let value = vec![self.dice.next_u32() as u8; len];
        let mut replaced = None;
        if !nature.shared {
            let same = |id: &(NodeId, u32), log: &Model| {
                let held = log.entries.iter().find(|(_, held)| held.key == key && !held.nature.shared);
                held.map(|(version, _)| (*id, *version))
            };
            replaced = self.logs.iter().filter(|(other, _)| other.0 == id.0).find_map(|(other, log)| same(other, log));
        }
        if self.dice.below(2) == 0 {
            replaced.take().into_iter().for_each(|(id, version)| self.supersede(id, version));
        }
        let draft = Draft { version, check: 0, nature, ttl_ms: 0, key, value: &value };
        let draft = Draft { check: draft.hash(id.0, id.1), ..draft };
        self.put(id, &draft, key, replaced);
    }

    /// Writes an entry to the store and to the model with which the test compares it. `by` is the log and the version
    /// of the entry that the new one replaces, if any.
    fn put(&mut self, id: (NodeId, u32), draft: &Draft<'_>, key: &'static [u8], by: Option<((NodeId, u32), u64)>) {
        let other = by.map(|(id, version)| &self.logs[&id].entries[&version]);
        let (held, bytes) = (self.held() - other.iter().len(), self.bytes() - other.map_or(0, Held::len));
        let slots_taken = self.held() + self.logs.values().map(|log| log.stubs.len()).sum::<usize>();
        let kept = by.is_none() || other.is_some_and(|other| other.settled);
        let (log, born) = (self.logs[&id].at, Born::ago(Instant::ZERO, Span::ZERO));
        let stored = match other {
            Some(other) => self.store.replace(other.slot, log, draft, born),
            None => self.store.insert(log, draft, born),
        };
        let expected = if held == entries_max(&self.limits) {
            Err(Full::Entries)
        } else if bytes + draft.text_len() > Store::bytes_max(&self.limits) {
            Err(Full::Bytes)
        } else {
            Ok(())
        };
        assert_eq!(stored.map(|_| ()), expected, "{held} held of {bytes} bytes");
        let Ok(slot) = stored else {
            self.refused[usize::from(expected == Err(Full::Bytes))] += 1;
            return;
        };
        by.into_iter().for_each(|(id, version)| self.supersede_in_model(id, version));
        if slots_taken == entry_slots(&self.limits) && kept {
            self.remove_pushed_out(slot);
        }
        let (nature, check, value) = (draft.nature, draft.check, draft.value.to_vec());
        let held = Held { slot, key, value, nature, check, settled: false, sends: 0 };
        self.logs.get_mut(&id).expect("one of them").entries.insert(draft.version, held);
    }

    /// The store was full, and has given the slot of a superseded entry to a new one. Removes the superseded entry from
    /// the test's model of the store too.
    fn remove_pushed_out(&mut self, to: EntrySlot) {
        let mut gone = 0;
        for log in self.logs.values_mut() {
            let before = log.stubs.len();
            log.stubs.retain(|slot, _| *slot != to);
            gone += before - log.stubs.len();
        }
        assert_eq!(gone, 1);
        self.pushed_out += 1;
    }

    fn supersede(&mut self, id: (NodeId, u32), version: u64) {
        let held = &self.logs[&id].entries[&version];
        assert_eq!(self.store.supersede(held.slot), held.settled, "only a settled entry leaves a stub");
        self.supersede_in_model(id, version);
    }

    fn supersede_in_model(&mut self, id: (NodeId, u32), version: u64) {
        let log = self.logs.get_mut(&id).expect("held");
        let held = log.take(version);
        if held.settled {
            log.stubs.insert(held.slot, (held.check, held.nature.durable));
        }
    }

    fn release_stub(&mut self) {
        let stubs: Vec<_> = self.logs.iter().flat_map(|(id, log)| log.stubs.keys().map(|slot| (*id, *slot))).collect();
        if let Some((id, slot)) = self.one_of(&stubs) {
            self.store.release_stub(slot);
            self.logs.get_mut(&id).expect("one of them").stubs.remove(&slot);
        }
    }

    fn gossip_again(&mut self) {
        if let Some((id, version)) = self.any(|_| true) {
            let log = self.logs.get_mut(&id).expect("any");
            log.first_to_gossip = Some(log.first_to_gossip.map_or(version, |first| first.min(version)));
            self.store.gossip_from(log.entries[&version].slot);
        }
    }

    /// Counts one more transmission for the first two entries that gossip rounds still send. Rounds stop sending an
    /// entry after two transmissions.
    fn gossip(&mut self) {
        for log in self.logs.values_mut() {
            if let Some(first) = log.first_to_gossip {
                for held in log.entries.range_mut(first..).map(|(_, held)| held).take(2) {
                    held.sends += 1;
                    self.store.get_mut(held.slot).sends = held.sends;
                }
                log.first_to_gossip =
                    log.entries.range(first..).find(|(_, held)| held.sends < 2).map(|(version, _)| *version);
            }
            self.store.end_gossip_while(log.at, |entry| entry.sends >= 2);
        }
    }

    fn held(&self) -> usize {
        self.logs.values().map(|log| log.entries.len()).sum()
    }

    fn bytes(&self) -> usize {
        let held = self.logs.values().flat_map(|log| log.entries.values());
        held.map(Held::len).sum()
    }

    fn check(&self) {
        let store = &self.store;
        assert_eq!((store.len() as usize, store.bytes_used()), (self.held(), self.bytes()));
        assert_eq!(store.log_count() as usize, self.logs.len());
        let mut sums = [0_u64; STATE_BUCKETS];
        for ((owner, generation), log) in &self.logs {
            assert_eq!(store.find_log(*owner, *generation), Some(log.at));
            let sum = &mut sums[state_bucket_of(*owner)];
            *sum = sum.wrapping_add(log.sum());
            self.check_log(*owner, log);
        }
        assert!((0..STATE_BUCKETS).all(|bucket| store.bucket_sum(bucket) == sums[bucket]));
        assert_eq!(store.root(), sums.iter().fold(0_u64, |root, sum| root.wrapping_add(*sum)));
        assert_eq!(store.root(), store.recomputed_root());
        for key in KEYS {
            let held = self.logs.values().flat_map(|log| log.entries.values());
            let shared = held.filter(|held| held.key == key && held.nature.shared).map(|held| held.slot);
            let (mut expected, mut found): (Vec<_>, Vec<_>) = (shared.collect(), store.contributions(key).collect());
            expected.sort_unstable();
            found.sort_unstable();
            assert_eq!(found, expected);
        }
    }

    fn check_log(&self, owner: NodeId, log: &Model) {
        let store = &self.store;
        let record = store.log(log.at);
        assert_eq!((record.is_empty(), record.stubs as usize), (log.entries.is_empty(), log.stubs.len()));
        assert_eq!(record.sum(), log.sum());
        for (version, held) in &log.entries {
            assert_eq!(store.key_value(held.slot), (held.key, &held.value[..]));
            let (draft, entry) = (store.draft(held.slot), store.get(held.slot));
            assert_eq!((draft.version, draft.check, draft.nature), (*version, held.check, held.nature));
            assert_eq!(entry.stage(), if held.settled { EntryStage::Settled } else { EntryStage::Settling });
            if !held.nature.shared {
                assert_eq!(store.find(owner, held.key), Some(held.slot));
            }
        }
        let slots = |from: u64| log.entries.range(from..).map(|(_, held)| held.slot).collect::<Vec<_>>();
        for version in [0, 1, 7, 20, 39, 40] {
            assert_eq!(store.entries_after(log.at, version).collect::<Vec<_>>(), slots(version + 1));
            let last = log.entries.range(..=version).next_back().map(|(_, held)| held.slot);
            assert_eq!(store.last_up_to(log.at, version), last);
            let there = log.entries.get(&version).map(|held| held.slot);
            assert_eq!(store.find_version(log.at, version), there);
        }
        assert_eq!(
            store.entries_to_gossip(log.at).collect::<Vec<_>>(),
            log.first_to_gossip.map_or_else(Vec::new, slots)
        );
    }
}

#[test]
fn matches_a_plain_model() {
    let steps = if cfg!(debug_assertions) { 20_000 } else { 200_000 };
    let (mut pushed_out, mut refused) = (0, [0; 2]);
    for seed in 1..=3 {
        let mut both = Both::new(seed);
        for _ in 0..steps {
            both.step();
            both.check();
        }
        pushed_out += both.pushed_out;
        refused = [refused[0] + both.refused[0], refused[1] + both.refused[1]];
    }
    println!("{pushed_out} stubs pushed out, refused {refused:?}");
    assert!(pushed_out > 0 && refused[0] > 0 && refused[1] > 0, "each end is reached");
}

#[test]
fn only_a_full_store_refuses_writes() {
    let writes = if cfg!(debug_assertions) { 200_000 } else { 10_000_000_u32 };
    let limits = Limits { state_owners: 4, ..Limits::default() };
    let (mut dice, mut store) = (Rng::from_seed(9), Store::new(&limits));
    let owner = NodeId::from_u64(5);
    let log = store.add_log(owner, 1, Instant::ZERO).expect("the first");
    let mut stubs = VecDeque::new();
    let (value, mut full) = ([0x5a; 1_024], 0_u32);
    for version in 1..=u64::from(writes) {
        let key = dice.below(8_000).to_le_bytes();
        if let Some(slot) = store.find(owner, &key)
            && store.supersede(slot)
        {
            stubs.push_back(slot);
        }
        // Long and short values alternate in phases, so that the free pieces of the buffer for keys and values have
        // many sizes.
        let longest = if version / 50_000 % 2 == 0 { 1_024 } else { 64 };
        let value = &value[..dice.below(longest) as usize];
        let removed = dice.below(3) == 0;
        let nature = Nature { class: Class::Normal, durable: true, shared: false, removed: false };
        let draft = Draft { version, check: version, nature, ttl_ms: 0, key: &key, value };
        let room = store.check_room(key.len() + value.len());
        if !removed {
            let inserted = store.insert(log, &draft, Born::ago(Instant::ZERO, Span::ZERO));
            assert_eq!(inserted.map(|_| ()), room, "write {version}");
            full += u32::from(room.is_err());
            inserted.into_iter().for_each(|slot| store.settle(slot));
        }
        // Some stubs are released early, others only when a new entry needs their slots.
        if dice.below(2) == 0 {
            let stub = stubs.pop_front().filter(|slot| store.get(*slot).stage() == EntryStage::Superseded);
            stub.into_iter().for_each(|slot| store.release_stub(slot));
        }
    }
    println!("{writes} writes, {full} of them found it full");
    assert!(full > 0 && u64::from(full) < u64::from(writes) / 2);
    assert_eq!(store.root(), store.recomputed_root());
}
