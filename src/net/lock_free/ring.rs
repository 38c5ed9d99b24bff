//! A bounded queue of records with payloads, for one writer and any number of readers. Nobody takes a lock.
//!
//! A reader first copies the oldest slot, and then claims it by advancing the head. If another reader was faster, the
//! writer may have reused the slot during the copy. But then the claim fails, and the copy is discarded. The slots
//! consist of atomic words, so this is no undefined behaviour.
//!
//! ```text
//!   slot, 128 bytes:  stamp | area, payload length | record | the first 72 bytes of the payload
//!   overflow:         the rest of the payload, in one of as many areas as there are slots
//! ```
//! So short payloads use only two cache lines each, however long a payload may be. Long ones take the areas in turn. The
//! writer returns to the first area when it finds the ring empty, so the areas of a long ring become resident only if
//! its readers fall behind.
//!
//! A *position* has the index of a slot in its low bits, and the number of the lap around the ring in its high bits. The
//! stamp of a slot is the position at which it was last written, plus one.
//!
//! A channel would not do: a payload of any length up to the limit must lie in its slot, so that the event loop
//! allocates nothing.

use core::sync::atomic::Ordering::{Acquire, Relaxed, Release, SeqCst};

use super::atomic::{AtomicU64, zeroed_words};
use super::payloads::{WORD, load_bytes, store_bytes};

const RECORD_WORDS: usize = 5;
const SLOT_WORDS: usize = 16;
/// The words of a slot before its payload.
const HEADER_WORDS: usize = 2 + RECORD_WORDS;
/// The number of bytes of a payload that lie in the slot itself.
const INLINE: usize = (SLOT_WORDS - HEADER_WORDS) * WORD;
/// The number of overflow areas that the writer uses before it looks whether the ring is empty.
const USUAL_AREAS: usize = 1_024;

/// The part of an item that has a fixed length.
pub(crate) type Record = [u64; RECORD_WORDS];

/// A position on cache lines of its own. Processors load lines in pairs, so it takes two.
#[derive(Debug, Default)]
#[repr(align(128))]
struct Position(AtomicU64);

/// The slots of the queue, and the positions of its ends.
#[derive(Debug)]
pub(crate) struct Ring {
    /// The position of the oldest item.
    head: Position,
    /// The position of the next item to be written.
    tail: Position,
    slots: Box<[AtomicU64]>,
    /// The index of the word at which the first slot begins, so that slots are aligned to cache lines.
    first_word: usize,
    overflow: Box<[AtomicU64]>,
    /// The number of words of each area in `overflow`.
    overflow_words: usize,
    capacity: usize,
    /// The difference between two positions of the same slot in successive laps. It is a power of two.
    lap: u64,
}

/// The part of the ring's state that only the writer uses.
#[derive(Debug, Default)]
pub(crate) struct Cursor {
    /// A copy of the head. While the ring has room, the writer need not load the line that the readers change.
    head: u64,
    /// The next overflow area to use.
    area: usize,
}

impl Ring {
    /// Makes room for `capacity` items, with payloads of at most `len_max` bytes.
    pub(crate) fn new(capacity: usize, len_max: usize) -> Self {
        let slots = zeroed_words((capacity + 1) * SLOT_WORDS);
        let first_word = slots.as_ptr().addr().wrapping_neg() / WORD % SLOT_WORDS;
        let overflow_words = overflow_words(len_max);
        Self {
            head: Position::default(),
            tail: Position::default(),
            slots,
            first_word,
            overflow: zeroed_words(capacity * overflow_words),
            overflow_words,
            capacity,
            lap: capacity.next_power_of_two() as u64,
        }
    }

    /// Returns the number of bytes that [`Ring::new`] allocates.
    pub(crate) const fn memory_bytes(capacity: usize, len_max: usize) -> usize {
        ((capacity + 1) * SLOT_WORDS + capacity * overflow_words(len_max)) * WORD
    }

    pub(crate) const fn capacity(&self) -> usize {
        self.capacity
    }

    /// Returns the number of items. It may be too high while others read or write.
    pub(crate) fn len(&self) -> usize {
        let count = |position: u64| position / self.lap * self.capacity as u64 + self.index(position) as u64;
        let head = self.head.0.load(SeqCst);
        count(self.tail.0.load(SeqCst)).saturating_sub(count(head)) as usize
    }

    /// Whether there is no item.
    pub(crate) fn is_empty(&self) -> bool {
        self.oldest().is_none()
    }

    /// Adds an item. Returns `false` if the ring is full. Only one thread may call this.
    pub(crate) fn push(&self, cursor: &mut Cursor, record: Record, payload: &[u8]) -> bool {
        let tail = self.tail.0.load(Relaxed);
        if tail == cursor.head + self.lap {
            // `Acquire` orders the writes below after the copy of the reader that has claimed the slot.
            cursor.head = self.head.0.load(Acquire);
            if tail == cursor.head + self.lap {
                return false;
            }
        }
        let [stamp, len, words @ ..] = self.slot(tail);
        words.iter().zip(record).for_each(|(word, value)| word.store(value, Relaxed));
        let (inline, rest) = payload.split_at(payload.len().min(INLINE));
        store_bytes(&words[RECORD_WORDS..], inline);
        let mut area = 0;
        if !rest.is_empty() {
            area = self.take_area(cursor, tail);
            store_bytes(self.area(area), rest);
        }
        len.store((area as u64) << 32 | payload.len() as u64, Relaxed);
        self.tail.0.store(self.after(tail), Relaxed);
        stamp.store(tail + 1, Release);
        true
    }

    /// Returns a free overflow area. The ring must have a free slot.
    fn take_area(&self, cursor: &mut Cursor, tail: u64) -> usize {
        if cursor.area == self.capacity || cursor.area >= USUAL_AREAS && self.head.0.load(Acquire) == tail {
            cursor.area = 0;
        }
        cursor.area += 1;
        cursor.area - 1
    }

    /// Removes the oldest item. Returns its record, and replaces the content of `payload` with its payload.
    pub(crate) fn pop(&self, payload: &mut Vec<u8>) -> Option<Record> {
        loop {
            let head = self.oldest()?;
            let [_, len, words @ ..] = self.slot(head);
            let record = core::array::from_fn(|nth| words[nth].load(Relaxed));
            let word = len.load(Relaxed);
            let (area, len) = ((word >> 32) as usize, word as u32 as usize);
            payload.resize(len, 0);
            let (inline, rest) = payload.split_at_mut(len.min(INLINE));
            load_bytes(&words[RECORD_WORDS..], inline);
            if !rest.is_empty() {
                load_bytes(self.area(area), rest);
            }
            if self.head.0.compare_exchange(head, self.after(head), SeqCst, Relaxed).is_ok() {
                return Some(record);
            }
        }
    }

    /// Returns the position of the oldest item, or `None` if there is no item.
    fn oldest(&self) -> Option<u64> {
        let head = self.head.0.load(Acquire);
        // The slot's stamp is higher than expected if it has been read and written again meanwhile. The reader's
        // attempt to advance the head then fails.
        (self.slot(head)[0].load(Acquire) > head).then_some(head)
    }

    const fn index(&self, position: u64) -> usize {
        (position & (self.lap - 1)) as usize
    }

    const fn after(&self, position: u64) -> u64 {
        if self.index(position) + 1 < self.capacity { position + 1 } else { (position | (self.lap - 1)) + 1 }
    }

    fn slot(&self, position: u64) -> &[AtomicU64; SLOT_WORDS] {
        let from_slot = &self.slots[self.first_word + self.index(position) * SLOT_WORDS..];
        from_slot.first_chunk().expect("the ring has one slot more than its capacity")
    }

    fn area(&self, area: usize) -> &[AtomicU64] {
        &self.overflow[area * self.overflow_words..][..self.overflow_words]
    }
}

const fn overflow_words(len_max: usize) -> usize {
    len_max.saturating_sub(INLINE).div_ceil(WORD)
}

#[cfg(test)]
mod tests {
    use core::sync::atomic::AtomicBool;
    use std::collections::VecDeque;

    use super::*;

    /// Returns item number `n`. Each byte depends on `n`, and the lengths go through all values up to `len_max`.
    fn item(n: u64, len_max: usize) -> (Record, Vec<u8>) {
        ([n, !n, n + 2, n + 3, n + 4], (0..n * 7 % (len_max as u64 + 1)).map(|at| (at + n) as u8).collect())
    }

    #[test]
    fn behaves_like_a_bounded_queue() {
        for (capacity, len_max) in [(2, 0), (3, 1), (4, INLINE), (5, INLINE + 1), (7, 200)] {
            let (ring, mut cursor) = (Ring::new(capacity, len_max), Cursor::default());
            let (mut model, mut read) = (VecDeque::new(), Vec::new());
            assert_eq!(ring.slot(0).as_ptr().addr() % 128, 0);
            for n in 0..if cfg!(miri) { 100 } else { 5_000 } {
                // Phases with more writes and phases with more reads take turns.
                if (n % 4 == 0) == (n / 23 % 2 == 0) {
                    assert_eq!(ring.pop(&mut read).map(|record| (record, read.clone())), model.pop_front());
                } else {
                    let (record, payload) = item(n, len_max);
                    let has_room = model.len() < capacity;
                    assert_eq!(ring.push(&mut cursor, record, &payload), has_room);
                    model.extend(has_room.then_some((record, payload)));
                }
                assert_eq!((ring.len(), ring.is_empty()), (model.len(), model.is_empty()));
            }
        }
    }

    #[test]
    #[cfg_attr(miri, ignore = "too slow")]
    fn further_areas_are_used_only_for_a_backlog() {
        let (capacity, len_max) = (3 * USUAL_AREAS, 200);
        let (ring, mut cursor, mut read) = (Ring::new(capacity, len_max), Cursor::default(), Vec::new());
        for (backlog, areas_max) in [(10, USUAL_AREAS + 10), (capacity as u64, capacity)] {
            for first in (0..10_000).step_by(backlog as usize) {
                let items = || (first..first + backlog).map(|n| item(n, len_max));
                assert!(items().all(|(record, payload)| ring.push(&mut cursor, record, &payload)));
                assert!(items().all(|(record, payload)| ring.pop(&mut read) == Some(record) && read == payload));
                assert!(cursor.area <= areas_max);
            }
        }
    }

    #[test]
    fn each_item_reaches_one_of_several_readers_unchanged() {
        let (items, len_max) = (if cfg!(miri) { 100 } else { 50_000 }, 150);
        let (ring, is_all_written) = (Ring::new(3, len_max), AtomicBool::new(false));
        let read_all = || {
            let (mut read, mut payload) = (Vec::new(), Vec::new());
            while !(is_all_written.load(Acquire) && ring.is_empty()) {
                match ring.pop(&mut payload) {
                    Some(record) => read.push((record, payload.clone())),
                    None => std::thread::yield_now(),
                }
            }
            read
        };
        let read = std::thread::scope(|scope| {
            let readers = [(); 3].map(|()| scope.spawn(read_all));
            let mut cursor = Cursor::default();
            for (record, payload) in (0..items).map(|n| item(n, len_max)) {
                while !ring.push(&mut cursor, record, &payload) {
                    std::thread::yield_now();
                }
            }
            is_all_written.store(true, Release);
            readers.map(|reader| reader.join().expect("a reader does not panic"))
        });
        assert!(read.iter().all(|of_one| of_one.is_sorted()));
        let mut all = read.concat();
        all.sort_unstable();
        assert!(all.into_iter().eq((0..items).map(|n| item(n, len_max))));
    }
}
