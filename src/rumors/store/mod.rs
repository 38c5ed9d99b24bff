//! Retains the latest batches of rumors. When new ones need room, the oldest are removed first.
//!
//! The contents lie one after the other in a ring of bytes, in the form of the wire. Free bytes need not be searched for,
//! because only the oldest batch is ever removed. A batch that must stay is *renewed*: its bytes move to the end of the
//! ring, and it keeps its index. A tree orders the batches by origin and sequence number.

pub(super) mod evict;

use super::stopping::SendRecord;
use crate::bounded::{MemberSlot, OriginSlot, Ring, Tree, boxed_slice};
use crate::types::{Class, Instant, Span, Topic};
use crate::wire::Contents;

/// A retained batch, without its contents. It is one cache line, because it is read each time the batch is sent.
#[derive(Clone, Copy, Debug)]
#[repr(align(64))]
pub struct Stored {
    /// The sequence number of the first rumor.
    pub first: u64,
    topic: Topic,
    /// The estimated time of the publication, by the clock of this node.
    pub published_at: Instant,
    /// The time of the arrival at this node. For this node's own rumors, the time of the publication.
    pub arrived_at: Instant,
    /// The slot of the origin in the table of origins.
    pub origin: OriginSlot,
    /// The slot of the member from which this node has the batch. [`MemberSlot::NONE`] if this node is the origin, or if
    /// the sender is not in the member table.
    sender: MemberSlot,
    /// Tells the batch from others that had or will have its index.
    pub serial: u32,
    /// The offset of the contents in the ring of bytes.
    offset: u32,
    len: u16,
    /// The number of rumors. It is 0 while the index is free.
    pub count: u8,
    is_mixed: bool,
    /// The priority of the rumors.
    pub class: Class,
    /// The number of hops that the batch took to this node: 1 if it came straight from its origin, 0 if this node is
    /// the origin.
    pub hops: u8,
    /// Whether the delivery in order waits for an earlier rumor of the same origin.
    pub held: bool,
    /// The number of its deliveries that the driver has not taken yet.
    pub unread: u8,
    /// The transmissions in gossip rounds, which decide when this node stops sending the batch.
    pub send_record: SendRecord,
}

const _: () = assert!(size_of::<Stored>() <= 64);

impl Stored {
    /// Returns the sequence number of the last rumor.
    #[must_use]
    pub const fn last(&self) -> u64 {
        self.first + self.count as u64 - 1
    }

    /// Returns the length of the contents in bytes.
    #[must_use]
    pub const fn len(&self) -> usize {
        self.len as usize
    }

    /// Returns the time since the publication.
    #[must_use]
    pub fn age(&self, now: Instant) -> Span {
        now.since(self.published_at)
    }

    /// Whether this node has the batch from the member at this slot.
    #[must_use]
    pub fn is_from(&self, slot: MemberSlot) -> bool {
        self.sender == slot
    }

    /// Whether the batch ends before this rumor, in the order of the tree.
    fn is_before(&self, origin: OriginSlot, sequence: u64) -> bool {
        (self.origin, self.last()) < (origin, sequence)
    }
}

/// A batch that is to be stored. The fields have the same meaning as in [`Stored`].
#[derive(Clone, Copy, Debug)]
pub struct NewBatch<'a> {
    pub first: u64,
    pub origin: OriginSlot,
    pub published_at: Instant,
    pub arrived_at: Instant,
    pub sender: Option<MemberSlot>,
    pub class: Class,
    pub hops: u8,
    pub contents: Contents<'a>,
}

/// The number of origins for which the store remembers the newest batch.
const HINTS: usize = 32;

/// The retained batches.
#[derive(Debug)]
pub struct RumorStore {
    /// The batches by index. The operating system provides a page of the capacity only when it is first used.
    entries: Vec<Stored>,
    capacity: usize,
    /// The indexes in `entries` that hold no batch.
    free: Vec<u32>,
    /// The indexes in the order of their contents in `bytes`, the oldest first.
    by_age: Ring<u32>,
    by_id: Tree,
    /// By the slot of an origin, the index of its newest batch. The next one usually follows it in the tree.
    hints: [u32; HINTS],
    bytes: Box<[u8]>,
    /// The offset in `bytes` after the newest contents.
    head: usize,
    /// The serial number of the newest batch. It wraps around.
    serial: u32,
}

impl RumorStore {
    /// Creates an empty store for at most `batches` batches with at most `bytes` bytes of contents in total.
    #[must_use]
    pub fn new(batches: usize, bytes: usize) -> Self {
        assert!(batches > 0 && u32::try_from(bytes).is_ok(), "an offset has 32 bits");
        Self {
            entries: Vec::with_capacity(batches),
            capacity: batches,
            free: Vec::with_capacity(batches),
            by_age: Ring::new(batches),
            by_id: Tree::new(batches),
            hints: [0; HINTS],
            bytes: boxed_slice(bytes, 0),
            head: 0,
            serial: 0,
        }
    }

    /// Returns the number of bytes that [`RumorStore::new`] allocates.
    #[must_use]
    pub const fn memory_bytes(batches: usize, bytes: usize) -> usize {
        batches * (size_of::<Stored>() + 2 * size_of::<u32>()) + Tree::memory_bytes(batches) + bytes
    }

    /// Returns the number of retained batches.
    #[must_use]
    pub const fn len(&self) -> u32 {
        self.by_age.len() as u32
    }

    /// Returns the number of bytes from the start of the oldest contents to the end of the newest.
    #[must_use]
    pub fn bytes_used(&self) -> u32 {
        let Some(tail) = self.tail() else { return 0 };
        (if self.head > tail { self.head - tail } else { self.bytes.len() - tail + self.head }) as u32
    }

    fn tail(&self) -> Option<usize> {
        self.oldest().map(|(_, oldest)| oldest.offset as usize)
    }

    /// Returns the batch at an index, if there is one.
    #[must_use]
    pub fn at(&self, index: u32) -> Option<&Stored> {
        self.entries.get(index as usize).filter(|entry| entry.count > 0)
    }

    /// Returns the batch at an index, which must hold one.
    #[must_use]
    pub fn get(&self, index: u32) -> &Stored {
        debug_assert!(self.at(index).is_some());
        &self.entries[index as usize]
    }

    /// Returns a mutable reference to the batch at an index, which must hold one.
    pub fn get_mut(&mut self, index: u32) -> &mut Stored {
        debug_assert!(self.at(index).is_some());
        &mut self.entries[index as usize]
    }

    /// Returns the contents of the batch at an index, which must hold one.
    #[must_use]
    pub fn contents(&self, index: u32) -> Contents<'_> {
        let &Stored { topic, count, is_mixed, offset, len, .. } = self.get(index);
        Contents { topic, count, is_mixed, bytes: &self.bytes[offset as usize..][..usize::from(len)] }
    }

    /// Returns the index of the batch that has a rumor, if it is retained.
    #[must_use]
    pub fn find(&self, origin: OriginSlot, sequence: u64) -> Option<u32> {
        self.from(origin, sequence).next().filter(|index| self.get(*index).first <= sequence)
    }

    /// Returns the indexes of an origin's batches in their order, without those that end before a sequence number.
    pub fn from(&self, origin: OriginSlot, sequence: u64) -> impl Iterator<Item = u32> {
        let later = self.by_id.iter_from(move |index| self.get(index).is_before(origin, sequence));
        later.take_while(move |index| self.get(*index).origin == origin)
    }

    /// Returns the indexes of an origin's batches, the last one first.
    pub fn newest_first(&self, origin: OriginSlot) -> impl Iterator<Item = u32> {
        let earlier = self.by_id.iter_back(move |index| self.get(index).origin <= origin);
        earlier.take_while(move |index| self.get(*index).origin == origin)
    }

    /// Searches the batches of an origin, of which `is_early` accepts the first ones. Returns the last one that it accepts.
    pub fn last_early(&self, origin: OriginSlot, is_early: impl Fn(&Stored) -> bool) -> Option<&Stored> {
        let found = self.by_id.last_before(|index| {
            let entry = self.get(index);
            entry.origin < origin || entry.origin == origin && is_early(entry)
        });
        found.map(|index| self.get(index)).filter(|entry| entry.origin == origin)
    }

    /// Returns the oldest batch, which is removed next, and its index.
    #[must_use]
    pub fn oldest(&self) -> Option<(u32, &Stored)> {
        self.by_age.nth(0).map(|index| (index, self.get(index)))
    }

    /// Whether a batch with contents of `len` bytes fits.
    #[must_use]
    pub fn has_room(&self, len: usize) -> bool {
        self.by_age.len() < self.capacity && self.room_at(len).is_some()
    }

    /// Returns an offset at which `len` contiguous bytes are free, and at least one more before the oldest contents.
    fn room_at(&self, len: usize) -> Option<usize> {
        let Some(tail) = self.tail() else { return (len <= self.bytes.len()).then_some(0) };
        if self.head <= tail {
            (tail - self.head > len).then_some(self.head)
        } else if self.bytes.len() - self.head >= len {
            Some(self.head)
        } else {
            (tail > len).then_some(0)
        }
    }

    /// Removes the oldest batch, if there is one.
    pub fn pop(&mut self) {
        if let Some(index) = self.by_age.pop() {
            self.by_id.remove(index);
            self.entries[index as usize].count = 0;
            self.free.push(index);
        }
    }

    /// Makes the oldest batch the newest.
    pub fn renew_oldest(&mut self) {
        let Some(index) = self.by_age.pop() else { return };
        let (from, len) = (self.get(index).offset as usize, self.get(index).len());
        // Without other room, the contents are the first in the ring of bytes, and stay there.
        let offset = self.room_at(len).unwrap_or(from);
        self.bytes.copy_within(from..from + len, offset);
        self.get_mut(index).offset = offset as u32;
        self.enqueue(index, offset + len);
    }

    /// Stores a batch for which there [is room](Self::has_room), and returns its index. None of its rumors may be retained.
    pub fn push(&mut self, new: &NewBatch<'_>) -> u32 {
        let Contents { topic, count, is_mixed, bytes } = new.contents;
        let offset = self.room_at(bytes.len()).expect("the caller has made room");
        self.serial = self.serial.wrapping_add(1);
        let entry = Stored {
            first: new.first,
            topic,
            published_at: new.published_at,
            arrived_at: new.arrived_at,
            origin: new.origin,
            sender: new.sender.unwrap_or(MemberSlot::NONE),
            serial: self.serial,
            offset: offset as u32,
            len: bytes.len() as u16,
            count,
            is_mixed,
            class: new.class,
            hops: new.hops,
            held: false,
            unread: 0,
            send_record: SendRecord::default(),
        };
        debug_assert!(self.from(new.origin, new.first).next().is_none_or(|next| self.get(next).first > entry.last()));
        let index = self.free.pop().unwrap_or(self.entries.len() as u32);
        let hint = core::mem::replace(&mut self.hints[new.origin.index() % HINTS], index);
        let follows_hint = self.at(hint).is_some_and(|it| (it.origin, it.last() + 1) == (new.origin, new.first));
        match self.entries.get_mut(index as usize) {
            Some(free) => *free = entry,
            None => self.entries.push(entry),
        }
        if follows_hint {
            self.by_id.insert_after(index, hint);
        } else {
            self.by_id.insert(index, |other| self.entries[other as usize].is_before(new.origin, new.first));
        }
        self.enqueue(index, offset + bytes.len());
        self.bytes[offset..self.head].copy_from_slice(bytes);
        index
    }

    fn enqueue(&mut self, index: u32, head: usize) {
        let fits = self.by_age.push(index);
        debug_assert!(fits, "there is a place for each index");
        self.head = head;
    }

    /// Adds one rumor to the batch at `index`. Returns `false` unless the bytes after that batch are free.
    #[must_use]
    pub fn append(&mut self, index: u32, rumor: Contents<'_>) -> bool {
        let end = self.get(index).offset as usize + self.get(index).len();
        if end != self.head || self.room_at(rumor.bytes.len()) != Some(end) {
            return false;
        }
        self.head += rumor.bytes.len();
        self.bytes[end..self.head].copy_from_slice(rumor.bytes);
        let entry = self.get_mut(index);
        entry.len += rumor.bytes.len() as u16;
        entry.count += rumor.count;
        entry.is_mixed |= rumor.is_mixed;
        true
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use super::*;
    use crate::types::Rng;

    struct Modelled {
        origin: OriginSlot,
        first: u64,
        count: u8,
        index: u32,
        bytes: Vec<u8>,
    }

    /// Adds, renews and removes batches at random, and compares the store with a plain queue. Returns how often the bytes
    /// were the limit.
    fn agrees_with_a_queue(batches: usize, bytes: usize, longest: u32) -> u32 {
        let (mut rng, mut store) = (Rng::from_seed(6), RumorStore::new(batches, bytes));
        let (mut model, mut next, mut full_of_bytes) = (VecDeque::<Modelled>::new(), [1; 40], 0);
        for n in 0..10_000_u32 {
            let bytes = vec![n as u8; 1 + rng.below(longest) as usize];
            while !store.has_room(bytes.len()) {
                full_of_bytes += u32::from(model.len() < batches);
                let oldest = model.pop_front().expect("a batch takes the room");
                if rng.below(3) == 0 {
                    store.renew_oldest();
                    model.push_back(oldest);
                } else {
                    store.pop();
                    assert_eq!(store.find(oldest.origin, oldest.first), None);
                }
            }
            // Two of the origins share a hint.
            let origin = OriginSlot::new([0, 1, 32][rng.below(3) as usize]);
            let (first, count) = (next[origin.index()] + u64::from(rng.below(2)), 1 + rng.below(3) as u8);
            next[origin.index()] = first + u64::from(count);
            let contents = Contents { topic: Topic::new("t"), count, is_mixed: false, bytes: &bytes };
            let (at, class) = (Instant::ZERO, Class::Normal);
            let new =
                NewBatch { first, origin, published_at: at, arrived_at: at, sender: None, class, hops: 0, contents };
            model.push_back(Modelled { origin, first, count, index: store.push(&new), bytes });
            assert_eq!(store.len() as usize, model.len());
            for batch in &model {
                let sequences = batch.first..batch.first + u64::from(batch.count);
                assert!(sequences.into_iter().all(|n| store.find(batch.origin, n) == Some(batch.index)));
                assert_eq!(store.contents(batch.index).bytes, batch.bytes);
            }
            assert_eq!(store.from(origin, 0).count(), model.iter().filter(|batch| batch.origin == origin).count());
        }
        full_of_bytes
    }

    #[test]
    fn the_newest_batches_are_retained() {
        assert!(agrees_with_a_queue(20, 400, 60) > 100, "both bounds were met");
        assert_eq!(agrees_with_a_queue(32, 1 << 16, 8), 0);
    }

    #[test]
    fn one_batch_may_fill_the_store() {
        let store = RumorStore::new(4, 100);
        assert!(store.has_room(100) && !store.has_room(101));
    }
}
