//! Recognizes datagrams that have arrived before, by the packet counters of their senders (as RFC 6479).
//!
//! Memory is bounded, so windows are evicted. A sender whose window may have been evicted is not believed until it has
//! answered a challenge, which shows the counter that it has reached. A member keeps its window when its slot changes.

use crate::bounded::{MemberSlot, boxed_slice};
use crate::types::{BootId, Instant};

/// The number of 64-bit blocks in a window. A window has one bit for each of a sender's latest packet counters, which
/// says whether the counter has arrived.
const BLOCKS: u64 = 16;
/// The number of senders outside the member table whose packet counters are remembered, each in a window of its own.
/// These windows are divided into groups. The boot id of a sender selects its group.
const OTHERS: usize = 256;
/// Senders outside the member table are divided into groups by their boot ids. This is the number of senders in a group
/// whose packet counters are remembered.
const GROUP: usize = 4;
const GROUPS: usize = OTHERS / GROUP;

/// The packet counters that have arrived from one instance of a sender: one bit for each of the last 960 or more. All
/// earlier counters count as seen.
#[derive(Clone, Copy, Debug)]
struct Window {
    /// The sender; `None` if the window is free.
    boot: Option<BootId>,
    highest: u64,
    /// When the last datagram arrived that was bound to this node. Not kept for the instances in the member table.
    bound_at: Option<Instant>,
    /// Whether the sender was removed from the member table, and has not answered a challenge since.
    has_departed: bool,
    /// One bit for each packet counter, in blocks of 64. The block of a counter is `counter / 64`, modulo [`BLOCKS`].
    seen: [u64; BLOCKS as usize],
}

const BLANK: Window =
    Window { boot: None, highest: 0, bound_at: None, has_departed: false, seen: [0; BLOCKS as usize] };

impl Window {
    /// Returns a window in which all counters below `counter` count as seen.
    fn beginning_at(boot: BootId, counter: u64) -> Self {
        let mut seen = [u64::MAX; BLOCKS as usize];
        seen[(counter / 64 % BLOCKS) as usize] = (1 << (counter % 64)) - 1;
        Self { boot: Some(boot), highest: counter, seen, ..BLANK }
    }

    /// Notes that a packet counter has arrived. Returns `false` if it has arrived before, or is too old to tell.
    fn accept(&mut self, counter: u64) -> bool {
        let (block, newest) = (counter / 64, self.highest / 64);
        if block + BLOCKS <= newest {
            return false;
        }
        for passed in (newest + 1..=block).take(BLOCKS as usize) {
            self.seen[(passed % BLOCKS) as usize] = 0;
        }
        let (word, bit) = (&mut self.seen[(block % BLOCKS) as usize], 1 << (counter % 64));
        let is_new = *word & bit == 0;
        *word |= bit;
        self.highest = self.highest.max(counter);
        is_new
    }
}

/// An authentic datagram.
#[derive(Clone, Copy, Debug)]
pub struct Arrival {
    /// The slot of the sender's id in the member table, if the table has this id.
    pub slot: Option<MemberSlot>,
    /// Whether the table has this very instance of the sender.
    pub is_present: bool,
    pub boot: BootId,
    pub counter: u64,
    /// The present time, if the datagram is bound to this instance of the receiver.
    pub bound_at: Option<Instant>,
}

/// Whether a datagram has arrived before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    New,
    /// It has arrived before, or is much older than others from its sender.
    Repeated,
    /// The sender has departed, or its window may have been evicted. It has to answer a challenge.
    Unknown,
}

/// The packet counters that have arrived from all senders, in one window for each sender. Each slot of the member table
/// has one window. The windows of former members and of other senders are kept until newer windows replace them.
#[derive(Debug)]
pub struct Windows {
    members: Box<[Window]>,
    /// The windows of each group are in the order of their last use, the most recent first.
    others: Box<[Window]>,
    evicted: Evicted,
    /// Counts evictions and departures.
    epoch: u64,
    /// For each group, the epoch that its last eviction or departure has begun. The answer to an earlier challenge may
    /// be older than the datagrams that the window had seen.
    changed_in: [u64; GROUPS],
}

const fn group_of(boot: BootId) -> usize {
    boot.as_u64() as usize % GROUPS
}

impl Windows {
    /// Creates the windows for a member table with this number of slots.
    pub fn new(members: usize) -> Self {
        Self {
            members: boxed_slice(members, BLANK),
            others: boxed_slice(OTHERS, BLANK),
            evicted: Evicted::new(members),
            epoch: 0,
            changed_in: [0; GROUPS],
        }
    }

    /// Returns the number of bytes that [`Windows::new`] allocates.
    pub const fn memory_bytes(members: usize) -> usize {
        (members + OTHERS) * size_of::<Window>() + Evicted::memory_bytes(members)
    }

    /// Returns the number that a challenge must contain, and that its answer repeats.
    pub const fn epoch(&self) -> u64 {
        self.epoch
    }

    /// Notes an authentic datagram, and returns whether it has arrived before.
    #[must_use]
    pub fn accept(&mut self, arrival: &Arrival) -> Verdict {
        if arrival.is_present
            && let Some(slot) = self.member(arrival)
        {
            return if self.members[slot].accept(arrival.counter) { Verdict::New } else { Verdict::Repeated };
        }
        self.accept_other(arrival, false)
    }

    /// Notes the answer to a challenge that was sent in `epoch`. Returns `false` if it has arrived before, or may have.
    #[must_use]
    pub fn accept_answer(&mut self, arrival: &Arrival, epoch: u64) -> bool {
        self.accept_other(arrival, epoch >= self.changed_in[group_of(arrival.boot)]) == Verdict::New
    }

    /// Handles any datagram. `is_fresh` is set if it was written after all that this node has forgotten.
    fn accept_other(&mut self, arrival: &Arrival, is_fresh: bool) -> Verdict {
        let Arrival { boot, counter, is_present, .. } = *arrival;
        let held = self.member(arrival).map(|slot| core::mem::replace(&mut self.members[slot], BLANK));
        let mut window = match held.or_else(|| self.take_other(boot)) {
            Some(window) => window,
            None if !self.evicted.may_contain(boot) => Window { boot: Some(boot), ..BLANK },
            None if is_fresh => Window::beginning_at(boot, counter),
            None => return Verdict::Unknown,
        };
        let verdict = match window.accept(counter) {
            false => Verdict::Repeated,
            true if window.has_departed && !is_present && !is_fresh => Verdict::Unknown,
            true => {
                (window.has_departed, window.bound_at) = (false, arrival.bound_at.or(window.bound_at));
                Verdict::New
            }
        };
        if is_present && let Some(slot) = arrival.slot {
            let before = core::mem::replace(&mut self.members[slot.index()], window);
            self.keep(before);
        } else {
            self.keep(window);
        }
        verdict
    }

    /// Returns when a sender outside the member table has last sent a datagram that was bound to this node.
    pub fn bound_at(&self, arrival: &Arrival) -> Option<Instant> {
        let group = &self.others[group_of(arrival.boot) * GROUP..][..GROUP];
        group.iter().find(|window| window.boot == Some(arrival.boot))?.bound_at
    }

    /// Notes that the instance `boot` has lost its slot in the member table, or was replaced there by the next one. Its
    /// datagrams that an attacker has held back must not bring it back.
    pub fn on_departure(&mut self, slot: MemberSlot, boot: BootId) {
        let held = core::mem::replace(&mut self.members[slot.index()], BLANK);
        self.keep(held);
        self.begin_epoch(boot);
        let blank = (!self.evicted.may_contain(boot)).then_some(Window { boot: Some(boot), ..BLANK });
        if let Some(window) = self.take_other(boot).or(blank) {
            self.keep(Window { has_departed: true, bound_at: None, ..window });
        }
    }

    /// Returns the slot whose window belongs to the sender.
    fn member(&self, arrival: &Arrival) -> Option<usize> {
        arrival.slot.map(MemberSlot::index).filter(|slot| self.members[*slot].boot == Some(arrival.boot))
    }

    /// Removes the window of a sender from its group.
    fn take_other(&mut self, boot: BootId) -> Option<Window> {
        let group = &mut self.others[group_of(boot) * GROUP..][..GROUP];
        let at = group.iter().position(|window| window.boot == Some(boot))?;
        group[at..].rotate_left(1);
        Some(core::mem::replace(&mut group[GROUP - 1], BLANK))
    }

    /// Adds a window to its group. If the group is full, evicts the least recently used one.
    fn keep(&mut self, window: Window) {
        let Some(boot) = window.boot else { return };
        let group = &mut self.others[group_of(boot) * GROUP..][..GROUP];
        group.rotate_right(1);
        if let Some(evicted) = core::mem::replace(&mut group[0], window).boot {
            self.evicted.insert(evicted);
            self.begin_epoch(evicted);
        }
    }

    const fn begin_epoch(&mut self, boot: BootId) {
        self.epoch += 1;
        self.changed_in[group_of(boot)] = self.epoch;
    }
}

/// The number of 64-bit words of the filter, besides one for each slot of the member table. With 10,000 boot ids in it,
/// the smallest filter is wrong about one of 200 others.
const WORDS_MIN: usize = 2_048;
/// The number of bits that each boot id sets.
const BITS: u64 = 4;

/// A Bloom filter of boot ids, which is never cleared. It contains each id that was inserted, and by chance some others.
/// The fuller it is, the more new senders have to answer a challenge, which costs them one round trip.
#[derive(Debug)]
pub struct Evicted(Box<[u64]>);

impl Evicted {
    /// Creates an empty filter for a member table with this number of slots.
    pub fn new(members: usize) -> Self {
        Self(boxed_slice(WORDS_MIN + members, 0))
    }

    /// Returns the number of bytes that [`Evicted::new`] allocates.
    pub const fn memory_bytes(members: usize) -> usize {
        (WORDS_MIN + members) * size_of::<u64>()
    }

    pub fn insert(&mut self, boot: BootId) {
        for (word, bit) in bits(boot, self.0.len()) {
            self.0[word] |= bit;
        }
    }

    pub fn may_contain(&self, boot: BootId) -> bool {
        bits(boot, self.0.len()).all(|(word, bit)| self.0[word] & bit != 0)
    }
}

/// Returns the bits of a boot id in a filter of `words` words, each as the index of a word and a mask.
fn bits(boot: BootId, words: usize) -> impl Iterator<Item = (usize, u64)> {
    (0..BITS).map(move |seed| {
        let hash = xxhash_rust::xxh3::xxh3_64_with_seed(&boot.as_u64().to_le_bytes(), seed);
        (((hash >> 6) % words as u64) as usize, 1 << (hash % 64))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Rng;

    #[test]
    fn each_counter_is_accepted_once() {
        let mut rng = Rng::from_seed(5);
        for spread in [3, 60, 900] {
            let (mut window, mut seen, mut base) = (BLANK, std::collections::BTreeSet::new(), 1);
            for _ in 0..20_000 {
                base += u64::from(rng.below(3));
                let counter = base + u64::from(rng.below(spread));
                assert_eq!(window.accept(counter), seen.insert(counter), "{counter} within {spread}");
            }
        }
    }

    #[test]
    fn old_counters_count_as_seen() {
        let mut window = BLANK;
        assert!(window.accept(100_000) && window.accept(100_000 - 960));
        assert!(!window.accept(100_000 - 1_024));
        assert!(window.accept(u64::MAX) && !window.accept(u64::MAX) && !window.accept(100_001));
    }

    fn stranger(boot: u64, counter: u64) -> Arrival {
        Arrival { slot: None, is_present: false, boot: BootId::from_u64(boot), counter, bound_at: None }
    }

    fn member(slot: u32, boot: u64, counter: u64) -> Arrival {
        Arrival { slot: Some(MemberSlot::new(slot)), is_present: true, ..stranger(boot, counter) }
    }

    #[test]
    fn windows_outlive_their_slots() {
        let mut windows = Windows::new(4);
        assert_eq!(windows.accept(&stranger(9, 1)), Verdict::New, "before it is a member");
        assert_eq!([1, 2].map(|n| windows.accept(&member(2, 9, n))), [Verdict::Repeated, Verdict::New]);
        windows.on_departure(MemberSlot::new(2), BootId::from_u64(9));
        assert_eq!(windows.accept(&member(2, 10, 2)), Verdict::New, "the next instance");
        let former = [2, 3].map(|n| windows.accept(&Arrival { is_present: false, ..member(2, 9, n) }));
        assert_eq!(former, [Verdict::Repeated, Verdict::Unknown], "the former instance");
        windows.on_departure(MemberSlot::new(2), BootId::from_u64(10));
        let back = [2, 3].map(|n| windows.accept(&member(3, 10, n)));
        assert_eq!(back, [Verdict::Repeated, Verdict::New], "it comes back in another slot");
        let others = 100..100 + OTHERS as u64;
        assert!(others.clone().all(|n| windows.accept(&stranger(n, 1)) == Verdict::New));
        assert!(others.clone().all(|n| windows.accept(&stranger(n, 1)) == Verdict::Repeated), "as many as fit");
    }

    #[test]
    fn an_evicted_sender_needs_a_fresh_answer() {
        let mut windows = Windows::new(4);
        let crowd_out = |windows: &mut Windows, from: u64| {
            (from..from + 1_000).for_each(|n| assert_eq!(windows.accept(&stranger(n, 1)), Verdict::New));
        };
        assert_eq!(windows.accept(&stranger(0, 70)), Verdict::New);
        crowd_out(&mut windows, 1_000);
        assert_eq!([stranger(0, 70), member(1, 0, 70)].map(|one| windows.accept(&one)), [Verdict::Unknown; 2]);
        let epoch = windows.epoch();
        assert!(windows.accept_answer(&stranger(0, 80), epoch) && !windows.accept_answer(&stranger(0, 80), epoch));
        let verdicts = [3, 70, 79, 81].map(|n| windows.accept(&stranger(0, n)));
        assert_eq!(verdicts, [Verdict::Repeated, Verdict::Repeated, Verdict::Repeated, Verdict::New]);
        crowd_out(&mut windows, 2_000);
        assert!(!windows.accept_answer(&stranger(0, 80), epoch), "the answer was recorded too");
    }

    #[test]
    fn few_others_are_mistaken_for_evicted_senders() {
        let mut filter = Evicted::new(0);
        (0..10_000).for_each(|n| filter.insert(BootId::from_u64(n)));
        let found = |ids: core::ops::Range<u64>| ids.filter(|n| filter.may_contain(BootId::from_u64(*n))).count();
        assert_eq!(found(0..10_000), 10_000);
        assert!(found(10_000..20_000) < 100, "{}", found(10_000..20_000));
    }
}
