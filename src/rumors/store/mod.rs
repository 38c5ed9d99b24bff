//! Retains the latest rumors with their payloads. When new rumors need room, the oldest are removed first.
//!
//! The payloads lie one after the other in a ring of bytes. No payload has to be moved, and free bytes need not be
//! searched for, because only the oldest payload is ever removed.
//!
//! A chained hash table finds a rumor by its origin and sequence number. Each stored rumor gets a *serial number*. A
//! cell holds the serial number of its newest rumor, and each entry that of the next older rumor in the same cell.
//! Rumors are removed in the order of their serial numbers, so a search ends at the first number below that of the
//! oldest rumor, and cells never have to be cleared.

pub(super) mod evict;

use crate::bounded::{MemberSlot, NONE, OriginSlot, boxed_slice};
use crate::config::Rule;
use crate::types::{Class, Instant, Span, Topic};

/// A retained rumor, without its payload. The entry is exactly one cache line, because it is read each time the rumor
/// is received or sent.
#[derive(Clone, Copy, Debug)]
#[repr(align(64))]
pub struct RetainedRumor {
    /// The sequence number that the origin gave the rumor.
    pub sequence: u64,
    /// The topic of the rumor.
    pub topic: Topic,
    /// The estimated time of the publication, by the clock of this node.
    pub published_at: Instant,
    /// The time of the arrival at this node. For this node's own rumors, the time of the publication.
    pub arrived_at: Instant,
    /// The slot of the rumor's origin in the table of origins.
    pub origin: OriginSlot,
    /// The slot of the member from which this node received the rumor first. [`MemberSlot::NONE`] if this node is the
    /// origin, or if the sender is not in the member table.
    sender: MemberSlot,
    /// The offset of the payload in the ring of bytes.
    offset: u32,
    /// The serial number of the next older rumor in the same hash cell. See [`RumorStore::next_number`].
    next_older: u32,
    /// The length of the payload in bytes.
    len: u16,
    /// The priority of the rumor.
    pub class: Class,
    /// The number of hops that the rumor took to this node: 1 if it came straight from its origin, 0 if this node is
    /// the origin.
    pub hops: u8,
    /// Whether the rumor is not delivered yet, because an earlier rumor of the same origin is missing.
    pub held: bool,
    /// The transmissions in gossip rounds, which decide when this node stops sending the rumor.
    pub send_record: SendRecord,
}

const _: () = assert!(size_of::<RetainedRumor>() <= 64);

impl RetainedRumor {
    fn new(draft: &NewRumor<'_>, offset: u32, next_older: u32) -> Self {
        Self {
            sequence: draft.sequence,
            topic: draft.topic,
            published_at: draft.published_at,
            arrived_at: draft.arrived_at,
            origin: draft.origin,
            sender: draft.sender.unwrap_or(MemberSlot::NONE),
            offset,
            next_older,
            len: draft.payload.len() as u16,
            class: draft.class,
            hops: draft.hops,
            held: false,
            send_record: SendRecord::default(),
        }
    }

    /// Returns the length of the payload in bytes.
    #[must_use]
    pub const fn len(&self) -> u16 {
        self.len
    }

    /// Returns the time since the publication.
    #[must_use]
    pub fn age(&self, now: Instant) -> Span {
        now.since(self.published_at)
    }

    /// Whether this node received the rumor first from the member at this slot.
    #[must_use]
    pub fn is_from(&self, slot: MemberSlot) -> bool {
        self.sender == slot
    }
}

/// A rumor that is to be stored. The fields have the same meaning as in [`RetainedRumor`].
#[derive(Clone, Copy, Debug)]
pub struct NewRumor<'a> {
    pub sequence: u64,
    pub origin: OriginSlot,
    pub topic: Topic,
    pub published_at: Instant,
    pub arrived_at: Instant,
    /// The slot of the member from which this node received the rumor. `None` if this node is the origin, or if the
    /// sender is not in the member table.
    pub sender: Option<MemberSlot>,
    pub class: Class,
    pub hops: u8,
    pub payload: &'a [u8],
}

/// A free position in the [`RumorStore`].
#[derive(Debug, PartialEq, Eq)]
pub struct Room {
    /// The index that the next rumor gets.
    pub index: u32,
    /// The offset in the ring of bytes at which the next payload fits.
    offset: u32,
}

/// The minimum number of hash cells for each rumor that the store can hold.
const CELLS_PER_RUMOR: usize = 2;

/// The number of entries that are initialized at once. They fill about one page of memory.
const ENTRIES_AT_ONCE: usize = 64;

/// The retained rumors, in the order of their arrival or [renewal](Self::renew_oldest).
#[derive(Debug)]
pub struct RumorStore {
    /// A ring of entries. Memory for `capacity` rumors is allocated at the start. The operating system provides a page
    /// of it only when the page is first used.
    entries: Vec<RetainedRumor>,
    capacity: usize,
    /// The index of the oldest rumor in `entries`.
    oldest: usize,
    len: usize,
    /// A ring of bytes, which holds the payloads.
    bytes: Box<[u8]>,
    /// The offset in `bytes` after the newest payload.
    head: usize,
    /// The serial number that the next stored rumor gets. It wraps around.
    next_number: u32,
    /// A hash table by origin and sequence number. Each cell holds the serial number of the newest rumor in its chain.
    cells: Box<[u32]>,
}

const fn cells_for(rumors: usize) -> usize {
    (rumors * CELLS_PER_RUMOR).next_power_of_two()
}

/// Returns the hash cell that a rumor selects. The number of `cells` is a power of two.
const fn cell_of(origin: OriginSlot, sequence: u64, cells: usize) -> usize {
    (origin.number().wrapping_mul(0x9e37_79b1) as usize).wrapping_add(sequence as usize) & (cells - 1)
}

impl RumorStore {
    /// Creates an empty store for at most `rumors` rumors with at most `bytes` bytes of payload in total.
    #[must_use]
    pub fn new(rumors: usize, bytes: usize) -> Self {
        assert!(rumors > 0 && u32::try_from(bytes).is_ok(), "the offset of a payload has 32 bits");
        Self {
            entries: Vec::with_capacity(rumors),
            capacity: rumors,
            oldest: 0,
            len: 0,
            bytes: boxed_slice(bytes, 0),
            head: 0,
            // Start far from 0, because an empty hash cell holds 0, which must not look like a retained rumor.
            next_number: 1 << 31,
            cells: boxed_slice(cells_for(rumors), 0),
        }
    }

    /// Returns the number of bytes that [`RumorStore::new`] allocates.
    #[must_use]
    pub const fn memory_bytes(rumors: usize, bytes: usize) -> usize {
        rumors * size_of::<RetainedRumor>() + bytes + cells_for(rumors) * size_of::<u32>()
    }

    /// Returns the number of retained rumors.
    #[must_use]
    pub const fn len(&self) -> u32 {
        self.len as u32
    }

    /// Returns the number of payload bytes in use, from the start of the oldest payload to the end of the newest.
    /// Unused bytes in between are included.
    #[must_use]
    pub fn bytes_used(&self) -> u32 {
        let (Some(oldest), 1..) = (self.entries.get(self.oldest), self.len) else { return 0 };
        let tail = oldest.offset as usize;
        (if self.head > tail { self.head - tail } else { self.bytes.len() - tail + self.head }) as u32
    }

    /// Returns the rumor at an index. The index must hold a rumor.
    #[must_use]
    pub fn get(&self, index: u32) -> &RetainedRumor {
        debug_assert!(self.holds(index));
        &self.entries[index as usize]
    }

    /// Returns a mutable reference to the rumor at an index. The index must hold a rumor.
    pub fn get_mut(&mut self, index: u32) -> &mut RetainedRumor {
        debug_assert!(self.holds(index));
        &mut self.entries[index as usize]
    }

    /// Returns the payload of the rumor at an index. The index must hold a rumor.
    #[must_use]
    pub fn payload(&self, index: u32) -> &[u8] {
        debug_assert!(self.holds(index), "the bytes of a removed rumor may belong to another one");
        let entry = &self.entries[index as usize];
        &self.bytes[entry.offset as usize..][..usize::from(entry.len)]
    }

    /// Returns the index at which a rumor is retained, or `None` if it is not. `origin` is the slot of its origin.
    #[must_use]
    pub fn find(&self, origin: OriginSlot, sequence: u64) -> Option<u32> {
        let mut number = self.cells[cell_of(origin, sequence, self.cells.len())];
        let mut last_rank = 0;
        loop {
            let rank = self.rank_of(number);
            // Each rumor in a hash chain must be older than the one before. Otherwise the link is a stale serial number
            // from before the counter wrapped around.
            if rank <= last_rank || rank > self.len {
                return None;
            }
            let index = self.index_of_rank(rank);
            let entry = &self.entries[index];
            if entry.sequence == sequence && entry.origin == origin {
                return Some(index as u32);
            }
            (number, last_rank) = (entry.next_older, rank);
        }
    }

    /// Returns the rank of the rumor with this serial number: 1 for the newest rumor, 2 for the one before, and so on.
    const fn rank_of(&self, number: u32) -> usize {
        self.next_number.wrapping_sub(number) as usize
    }

    /// Returns the index of the `rank`th newest rumor, counted from 1.
    const fn index_of_rank(&self, rank: usize) -> usize {
        self.wrapped(self.oldest + self.len - rank)
    }

    /// Returns `position` modulo the capacity of the ring. The position must be less than twice the capacity. So a
    /// subtraction is enough, which is much faster than a division.
    const fn wrapped(&self, position: usize) -> usize {
        if position >= self.capacity { position - self.capacity } else { position }
    }

    /// Whether there is a retained rumor at this index.
    #[must_use]
    pub fn holds(&self, index: u32) -> bool {
        let index = index as usize;
        let nth = if index >= self.oldest { index - self.oldest } else { index + self.capacity - self.oldest };
        nth < self.len
    }

    /// Returns the oldest rumor, which is removed next, and its index.
    #[must_use]
    pub fn oldest(&self) -> Option<(u32, &RetainedRumor)> {
        (self.len > 0).then(|| (self.oldest as u32, &self.entries[self.oldest]))
    }

    /// Returns the room for a payload of `len` bytes, or `None` if a rumor must be removed first.
    #[must_use]
    pub fn room_for(&self, len: usize) -> Option<Room> {
        self.room_for_run(1, len.max(1))
    }

    /// Returns how many entries and how many bytes lie between the write positions and the ends of the two ring
    /// buffers. [`RumorStore::push_run`] cannot wrap around.
    #[must_use]
    pub const fn run_max(&self) -> (usize, usize) {
        let head = if self.len == 0 { 0 } else { self.head };
        (self.capacity - self.wrapped(self.oldest + self.len), self.bytes.len() - head)
    }

    /// Returns the number of bytes that a payload takes in the ring. An empty one takes one byte.
    #[must_use]
    pub fn bytes_for(payload: &[u8]) -> usize {
        payload.len().max(1)
    }

    /// Returns the room for a batch of `count` rumors that take `bytes` bytes, or `None` if a rumor must be removed
    /// first.
    #[must_use]
    pub fn room_for_run(&self, count: usize, bytes: usize) -> Option<Room> {
        if self.len + count <= self.capacity {
            self.room_at(bytes)
                .map(|offset| Room { index: self.wrapped(self.oldest + self.len) as u32, offset: offset as u32 })
        } else {
            None
        }
    }

    /// Returns the rumors that must go for a batch of `count` rumors with `bytes` bytes, within [`Self::run_max`].
    pub fn displaced_by(&self, count: usize, bytes: usize) -> impl Iterator<Item = &RetainedRumor> {
        let excess = (self.len + count).saturating_sub(self.capacity);
        (0..self.len).map_while(move |nth| {
            let entry = &self.entries[self.wrapped(self.oldest + nth)];
            (nth < excess || (self.head..=self.head + bytes).contains(&(entry.offset as usize))).then_some(entry)
        })
    }

    /// Removes the oldest rumors until there are free entries for `count` more, or until `removes` returns `false` for
    /// the index and the entry of a rumor.
    pub fn pop_for(&mut self, count: usize, mut removes: impl FnMut(u32, &RetainedRumor) -> bool) {
        let (oldest, excess) = (self.oldest, (self.len + count).saturating_sub(self.capacity));
        let entries = &self.entries[oldest..self.entries.len().min(oldest + excess.min(self.len))];
        let removed = entries.iter().zip(oldest as u32..).take_while(|(entry, index)| removes(*index, entry)).count();
        (self.oldest, self.len) = (self.wrapped(oldest + removed), self.len - removed);
    }

    /// Returns an offset at which `len` contiguous bytes are free, and at least one more before the oldest payload.
    fn room_at(&self, len: usize) -> Option<usize> {
        if self.len == 0 {
            return (len <= self.bytes.len()).then_some(0);
        }
        let tail = self.entries[self.oldest].offset as usize;
        if self.head > tail {
            if self.bytes.len() - self.head >= len {
                return Some(self.head);
            }
            return (tail > len).then_some(0);
        }
        (tail - self.head > len).then_some(self.head)
    }

    /// Removes the oldest rumor, if there is one.
    pub fn pop(&mut self) {
        if self.len > 0 {
            self.oldest = self.wrapped(self.oldest + 1);
            self.len -= 1;
        }
    }

    /// Makes the oldest rumor the newest, and returns its new index.
    pub fn renew_oldest(&mut self) -> u32 {
        let entry = self.entries[self.oldest];
        let (from, len) = (entry.offset as usize, usize::from(entry.len).max(1));
        self.pop();
        // Without other room, the payload is the first in the ring of bytes, and stays there.
        let (index, offset) = (self.wrapped(self.oldest + self.len), self.room_at(len).unwrap_or(from));
        if self.entries.len() <= index {
            self.use_entries(index + 1);
        }
        self.bytes.copy_within(from..from + len, offset);
        let cell = &mut self.cells[cell_of(entry.origin, entry.sequence, self.cells.len())];
        let next_older = core::mem::replace(cell, self.next_number);
        self.entries[index] = RetainedRumor { offset: offset as u32, next_older, ..entry };
        self.note_pushed(1, offset + len);
        index as u32
    }

    /// Stores a rumor that is not in the store yet, in the room that [`RumorStore::room_for`] has just returned.
    /// Returns its index.
    pub fn push_into(&mut self, room: Room, draft: &NewRumor<'_>) -> u32 {
        debug_assert!(self.find(draft.origin, draft.sequence).is_none(), "each rumor is retained once");
        let (index, offset, number) = (room.index as usize, room.offset as usize, self.next_number);
        debug_assert!(self.len < self.capacity && index == self.wrapped(self.oldest + self.len), "the entry is free");
        if self.entries.len() <= index {
            self.use_entries(index + 1);
        }
        let cell = &mut self.cells[cell_of(draft.origin, draft.sequence, self.cells.len())];
        self.entries[index] = RetainedRumor::new(draft, offset as u32, core::mem::replace(cell, number));
        self.bytes[offset..][..draft.payload.len()].copy_from_slice(draft.payload);
        self.note_pushed(1, offset + Self::bytes_for(draft.payload));
        index as u32
    }

    /// Stores a batch of rumors in the room that [`RumorStore::room_for_run`] has just returned. Returns the index of
    /// the first one. The others get the following indexes. No payload may be empty.
    pub fn push_run<'a>(&mut self, room: Room, run: impl ExactSizeIterator<Item = NewRumor<'a>>) -> u32 {
        let (first, count) = (room.index as usize, run.len());
        debug_assert!(self.len + count <= self.capacity && first + count <= self.capacity, "there are free entries");
        if self.entries.len() < first + count {
            self.use_entries(first + count);
        }
        let (cells, mut offset, mut number) = (&mut *self.cells, room.offset as usize, self.next_number);
        for (entry, draft) in self.entries[first..first + count].iter_mut().zip(run) {
            debug_assert!(!draft.payload.is_empty(), "an empty payload would take a byte");
            let cell = &mut cells[cell_of(draft.origin, draft.sequence, cells.len())];
            *entry = RetainedRumor::new(&draft, offset as u32, core::mem::replace(cell, number));
            self.bytes[offset..offset + draft.payload.len()].copy_from_slice(draft.payload);
            (offset, number) = (offset + draft.payload.len(), number.wrapping_add(1));
        }
        self.note_pushed(count, offset);
        first as u32
    }

    /// Notes that `count` rumors were stored, whose payloads end at the offset `head`.
    fn note_pushed(&mut self, count: usize, head: usize) {
        (self.head, self.len, self.next_number) = (head, self.len + count, self.next_number.wrapping_add(count as u32));
    }

    /// Initializes at least the first `len` entries. Their memory was allocated at the start.
    fn use_entries(&mut self, len: usize) {
        let blank = NewRumor {
            sequence: 0,
            origin: OriginSlot::new(NONE),
            topic: Topic::from_u64(0),
            published_at: Instant::ZERO,
            arrived_at: Instant::ZERO,
            sender: None,
            class: Class::Bulk,
            hops: 0,
            payload: &[],
        };
        self.entries.resize(len.next_multiple_of(ENTRIES_AT_ONCE).min(self.capacity), RetainedRumor::new(&blank, 0, 0));
    }
}

/// Counts the transmissions of one rumor in gossip rounds, to decide when to stop.
///
/// A rule that stops earlier saves payloads, but the rounds then leave out more members. These learn from digests that
/// they miss the rumor, and request it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SendRecord {
    /// The number of transmissions that count towards stopping. With feedback, only transmissions to nodes that already
    /// had the rumor count, and any other one sets the number back to 0.
    counted: u8,
    /// The last round in which the rumor was sent, modulo 256.
    round: u8,
    /// The number of transmissions in the round `round`.
    sent: u8,
    /// The number of receivers that have replied, since the round `round` began, that they already had the rumor.
    useless: u8,
}

impl Rule {
    /// Notes that a rumor was sent once more, in the round with this number. Returns whether this node stops sending
    /// it. `toss` returns a random number below its argument.
    ///
    /// With [`Rule::feedback`], receivers reply if they already had the rumor. A transmission without a reply counts as
    /// useful, even if it was lost, and the count begins anew. Replies arrive only after all transmissions of a round
    /// were sent, so they are evaluated in the next round in which the rumor is sent.
    pub fn told(self, record: &mut SendRecord, round: u8, toss: impl FnOnce(u32) -> u32) -> bool {
        if !self.feedback {
            return self.count(record, toss);
        }
        if record.round != round {
            let counted = if record.useless < record.sent { 0 } else { record.counted };
            *record = SendRecord { counted, round, sent: 0, useless: 0 };
        }
        record.sent = record.sent.saturating_add(1);
        false
    }

    /// Notes the reply of a receiver that it already had the rumor. Returns whether this node stops sending the rumor.
    /// Without [`Rule::feedback`], it never stops because of a reply.
    pub fn was_useless(self, record: &mut SendRecord, toss: impl FnOnce(u32) -> u32) -> bool {
        record.useless = record.useless.saturating_add(1);
        self.feedback && self.count(record, toss)
    }

    /// Counts a transmission towards stopping. Returns whether this node stops sending the rumor.
    fn count(self, record: &mut SendRecord, toss: impl FnOnce(u32) -> u32) -> bool {
        debug_assert!(self.k > 0, "a node sends each rumor at least once");
        record.counted = record.counted.saturating_add(1);
        if self.coin { toss(self.k) == 0 } else { u32::from(record.counted) >= self.k }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use super::*;
    use crate::types::Rng;

    /// Adds and removes rumors at random, and compares the store with a plain queue. The rumors come from `origins`
    /// origins, whose sequence numbers grow by `step`. Returns how often a payload did not fit although the store had
    /// room for another entry.
    fn agrees_with_a_queue(mut store: RumorStore, rumors: usize, origins: u32, step: u64, longest: u32) -> u32 {
        let mut rng = Rng::from_seed(6);
        let mut model: VecDeque<(u32, u64, u32, Vec<u8>)> = VecDeque::new();
        let (mut full_of_bytes, mut evicted) = (0, (0, 0));
        for n in 1..10_000_u64 {
            let payload: Vec<u8> = (0..rng.below(longest)).map(|i| (n as u8).wrapping_add(i as u8)).collect();
            while store.room_for(payload.len()).is_none() {
                full_of_bytes += u32::from((store.len() as usize) < rumors);
                let (origin, sequence, _, payload) = model.pop_front().expect("a rumor takes the room");
                if rng.below(3) == 0 {
                    model.push_back((origin, sequence, store.renew_oldest(), payload));
                } else {
                    store.pop();
                    evicted = (origin, sequence);
                }
            }
            let (origin, sequence) = (rng.below(origins), n * step);
            let draft = NewRumor {
                sequence,
                origin: OriginSlot::new(origin),
                topic: Topic::new("t"),
                published_at: Instant::ZERO,
                arrived_at: Instant::ZERO,
                sender: Some(MemberSlot::new(3)),
                class: Class::Normal,
                hops: 0,
                payload: &payload,
            };
            let index = store.push_into(store.room_for(payload.len()).expect("there is room"), &draft);
            model.push_back((origin, sequence, index, payload));
            assert_eq!(store.len() as usize, model.len());
            assert!(store.bytes_used() as usize >= model.iter().map(|(.., p)| p.len()).sum());
            for (origin, sequence, index, payload) in &model {
                assert_eq!(store.find(OriginSlot::new(*origin), *sequence), Some(*index), "{origin} {sequence}");
                let entry = store.get(*index);
                assert_eq!(
                    (entry.origin.number(), entry.sequence, store.payload(*index)),
                    (*origin, *sequence, &payload[..])
                );
            }
            assert_eq!(store.find(OriginSlot::new(evicted.0), evicted.1), None);
            let held = (0..rumors as u32).filter(|index| store.holds(*index));
            assert_eq!(held.count(), model.len(), "no removed rumor is left at its index");
        }
        full_of_bytes
    }

    #[test]
    fn the_newest_rumors_are_retained() {
        let full_of_bytes = agrees_with_a_queue(RumorStore::new(20, 300), 20, 3, 1, 60);
        assert!(full_of_bytes > 100, "both bounds were met");
        agrees_with_a_queue(RumorStore::new(64, 1 << 16), 64, 5, 1, 8);
    }

    #[test]
    fn colliding_rumors_are_all_found() {
        agrees_with_a_queue(RumorStore::new(32, 1 << 16), 32, 1, 64, 8);
    }

    #[test]
    fn wrapped_counters_hide_no_rumors() {
        let mut store = RumorStore::new(32, 1 << 16);
        store.next_number = u32::MAX - 5_000;
        // The serial numbers wrap around, so one rumor gets the number 0, which empty hash cells hold too.
        agrees_with_a_queue(store, 32, 3, 7, 8);
    }

    #[test]
    fn one_payload_may_fill_the_store() {
        let store = RumorStore::new(4, 100);
        assert!(store.room_for(100).is_some() && store.room_for(101).is_none());
    }

    #[test]
    fn rules_end_as_in_the_paper() {
        let never = |_| 1;
        let blind = Rule { feedback: false, coin: false, k: 3 };
        let mut record = SendRecord::default();
        assert_eq!([1, 2, 3].map(|round| blind.told(&mut record, round, never)), [false, false, true]);
        assert!(!blind.was_useless(&mut record, |_| 0), "without feedback, replies do not count");

        let counter = Rule { feedback: true, coin: false, k: 2 };
        let mut record = SendRecord::default();
        assert!(!counter.told(&mut record, 1, never) && !counter.was_useless(&mut record, never));
        assert!(!counter.told(&mut record, 2, never), "useless once");
        assert!(!counter.told(&mut record, 3, never), "the last was useful: the count begins anew");
        assert!(!counter.was_useless(&mut record, never) && !counter.told(&mut record, 4, never));
        assert!(counter.was_useless(&mut record, never), "twice in a row");

        let coin = Rule { feedback: false, coin: true, k: 4 };
        assert!(
            coin.told(&mut SendRecord::default(), 1, |k| k - 4) && !coin.told(&mut SendRecord::default(), 1, |k| k - 1)
        );
    }

    #[test]
    fn one_useful_send_resets_the_count() {
        let never = |_| 1;
        let rule = Rule { feedback: true, coin: false, k: 5 };
        for (useless, ends) in [(3, true), (2, false)] {
            let mut record = SendRecord::default();
            (0..3).for_each(|_| assert!(!rule.told(&mut record, 7, never)));
            (0..useless).for_each(|_| assert!(!rule.was_useless(&mut record, never)));
            (0..3).for_each(|_| assert!(!rule.told(&mut record, 8, never)));
            assert!(!rule.was_useless(&mut record, never));
            assert_eq!(rule.was_useless(&mut record, never), ends, "{useless} of 3 were useless, then 2");
        }
    }
}
