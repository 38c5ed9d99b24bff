//! Stores values of different lengths in one ring buffer, and moves live values so that the free bytes stay in one
//! piece.
//!
//! New values are written at the head of the ring. Each write also moves the tail forward a little: removed values
//! there are skipped, and live ones are copied to the head. So the free bytes between head and tail are always in one
//! piece, and a value is refused only if the arena holds too many bytes. Size classes would waste the bytes that they
//! round up, and chains of blocks could not return a value as one slice. Log-structured file systems clean their
//! segments in the same way (Rosenblum, Ousterhout, SOSP 1991).
//!
//! The cost of each single call is bounded, not only the average. A write of `n` bytes moves the tail past at most `p`
//! times `n` bytes and one more entry, where `p` is the constant `PACE` of the arena.
//!
//! The ring has `C = p/(p - 2) · (L + 5e)` bytes for at most `L` live bytes in entries of at most `e` bytes. This is
//! always enough. The tail begins to move when less than `C/p + 4e` bytes are free. While it goes round the ring once,
//! at most `C/p` bytes are written, and they fit. Then the ring holds at most the `L` live bytes, the `C/p` bytes
//! written, and `e` unused bytes at its end. So `C/p + 4e` bytes are free again.
//!
//! A higher `PACE` saves memory and makes writes slower. With 16, the ring is 8/7 as large as the bytes that can be
//! live; with 64, it is 32/31 as large.

use super::boxed_slice;

/// The size of the header of an entry: the owner (u24) and the length of the value (u16), both little-endian.
const HEADER: usize = 5;
/// When the value of an entry is removed, this number replaces the owner in the header of the entry.
const REMOVED: u32 = 0xff_ffff;

const _: () = assert!(REMOVED >> 24 == 0, "a header has 24 bits for the owner");

/// A store for values of 0 to `longest` bytes each, `capacity` bytes together. Each value has an owner, which is a
/// number chosen by the caller. Values can move: `insert` then reports the owner and the new offset of each moved
/// value. For each byte written, the arena skips or copies at most `PACE` old bytes. A higher `PACE` needs less memory,
/// but makes writes slower.
#[derive(Debug)]
pub struct Arena<const PACE: usize> {
    ring: Box<[u8]>,
    /// The offset at which the next entry is written.
    head: usize,
    /// The offset of the oldest entry. This entry is freed next, or copied to the head if its value is still in use.
    tail: usize,
    /// The number of bytes from tail to head: live entries, removed entries, and the unused rest at the end of the
    /// ring.
    filled: usize,
    /// The total length of the live values in bytes, without their headers.
    used: usize,
    /// The maximum of `used`.
    capacity: usize,
    longest: usize,
}

/// Returns the length of the ring in bytes. The comment at the head of this file derives the formula.
const fn ring_len(pace: usize, owners: usize, capacity: usize, longest: usize) -> usize {
    let live = capacity + owners * HEADER;
    ((live + 5 * (HEADER + longest)) * pace).div_ceil(pace - 2)
}

impl<const PACE: usize> Arena<PACE> {
    /// Creates an arena for at most `owners` values. Each has at most `longest` bytes, and all together have at most
    /// `capacity` bytes. `owners` must be below 2^24, and `longest` below 2^16.
    #[must_use]
    pub fn new(owners: usize, capacity: usize, longest: usize) -> Self {
        const { assert!(PACE > 2, "the tail must be faster than the head") };
        assert!(
            owners < REMOVED as usize && longest <= usize::from(u16::MAX),
            "a header has 24 bits for the owner and 16 for the length"
        );
        let ring = ring_len(PACE, owners, capacity, longest);
        assert!(u32::try_from(ring).is_ok(), "an offset has 32 bits");
        Self { ring: boxed_slice(ring, 0), head: 0, tail: 0, filled: 0, used: 0, capacity, longest }
    }

    /// Returns the number of bytes that [`Arena::new`] allocates. These are more than `capacity`, because the memory of
    /// a removed value is not free again at once.
    #[must_use]
    pub const fn memory_bytes(owners: usize, capacity: usize, longest: usize) -> usize {
        ring_len(PACE, owners, capacity, longest)
    }

    /// Returns the number of bytes of live values.
    #[must_use]
    pub const fn used(&self) -> usize {
        self.used
    }

    /// Returns the number of bytes that further values may have together.
    #[must_use]
    pub const fn bytes_left(&self) -> usize {
        self.capacity - self.used
    }

    /// Returns whether a value of `bytes` bytes fits once values with a total of `freed` bytes are removed.
    #[must_use]
    pub const fn has_room(&self, freed: usize, bytes: usize) -> bool {
        bytes <= self.longest && self.used - freed + bytes <= self.capacity
    }

    /// Returns the value at an offset.
    #[must_use]
    pub fn get(&self, offset: u32) -> &[u8] {
        let at = offset as usize;
        let (owner, len) = self.header(at);
        debug_assert_ne!(owner, REMOVED, "a removed value is never read");
        &self.ring[at + HEADER..][..len]
    }

    /// Returns the length of the value at an offset.
    #[must_use]
    pub fn len_at(&self, offset: u32) -> usize {
        self.header(offset as usize).1
    }

    /// Writes the concatenation of `parts` as a new value, and returns its offset. Returns `None` and changes nothing
    /// if there is no room for the value. Calls `moved` with the owner and the new offset of each other value that
    /// moves.
    #[must_use]
    pub fn insert(&mut self, owner: u32, parts: &[&[u8]], mut moved: impl FnMut(u32, u32)) -> Option<u32> {
        let len: usize = parts.iter().map(|part| part.len()).sum();
        if !self.has_room(0, len) {
            return None;
        }
        self.make_room(HEADER + len, &mut moved);
        let offset = self.reserve(HEADER + len);
        self.set_header(offset, owner, len);
        self.write(offset, parts);
        self.used += len;
        debug_assert!(self.used <= self.capacity);
        Some(offset as u32)
    }

    fn write(&mut self, offset: usize, parts: &[&[u8]]) {
        let mut at = offset + HEADER;
        for part in parts {
            self.ring[at..][..part.len()].copy_from_slice(part);
            at += part.len();
        }
    }

    /// Overwrites the value at an offset with a value of another owner, if both have the same length. Returns whether
    /// the lengths are equal. No entry moves.
    #[must_use]
    pub fn overwrite(&mut self, offset: u32, owner: u32, parts: &[&[u8]]) -> bool {
        let (before, len) = self.header(offset as usize);
        debug_assert_ne!(before, REMOVED, "the bytes of a removed value may be in use again");
        let fits = parts.iter().map(|part| part.len()).sum::<usize>() == len;
        if fits {
            self.set_header(offset as usize, owner, len);
            self.write(offset as usize, parts);
        }
        fits
    }

    /// Flips one bit of the value at an offset, as a memory error would.
    #[cfg(feature = "sim-hooks")]
    pub fn flip(&mut self, offset: u32, bit: usize) {
        self.ring[offset as usize + HEADER + bit / 8] ^= 1 << (bit % 8);
    }

    /// Removes the value at an offset. Its bytes are free once the tail of the ring buffer has passed them.
    pub fn remove(&mut self, offset: u32) {
        let (owner, len) = self.header(offset as usize);
        debug_assert_ne!(owner, REMOVED, "a value is removed once");
        self.used -= len;
        self.set_header(offset as usize, REMOVED, len);
    }

    /// Returns the owner and the length of the value in the entry at an offset.
    fn header(&self, at: usize) -> (u32, usize) {
        let [a, b, c, d, e] = *self.ring[at..].first_chunk().expect("an entry does not begin where no header fits");
        (u32::from_le_bytes([a, b, c, 0]), usize::from(u16::from_le_bytes([d, e])))
    }

    fn set_header(&mut self, at: usize, owner: u32, len: usize) {
        debug_assert!(owner <= REMOVED && len <= self.longest);
        let ([a, b, c, _], [d, e]) = (owner.to_le_bytes(), (len as u16).to_le_bytes());
        self.ring[at..][..HEADER].copy_from_slice(&[a, b, c, d, e]);
    }

    fn free(&self) -> usize {
        self.ring.len() - self.filled
    }

    /// Moves the tail forward until enough bytes are free. Live entries that it passes are copied to the head. Stops
    /// after `PACE * for_bytes` bytes, so that the cost of a write of `for_bytes` bytes is bounded.
    fn make_room(&mut self, for_bytes: usize, moved: &mut impl FnMut(u32, u32)) {
        let enough = self.ring.len() / PACE + 4 * (HEADER + self.longest);
        let mut left_to_pass = PACE * for_bytes;
        while left_to_pass > 0 && self.filled > 0 && self.free() < enough {
            let at = self.tail;
            let (owner, len) = self.header(at);
            let size = HEADER + len;
            self.advance_tail(size);
            if owner != REMOVED {
                let to = self.reserve(size);
                self.ring.copy_within(at..at + size, to);
                moved(owner, to as u32);
            }
            left_to_pass = left_to_pass.saturating_sub(size);
        }
    }

    /// Moves the tail forward by `size` bytes. Also skips the bytes at the end of the ring if they are too few for a
    /// header.
    fn advance_tail(&mut self, size: usize) {
        self.filled -= size;
        self.tail += size;
        let left = self.ring.len() - self.tail;
        if left < HEADER {
            self.filled -= left;
            self.tail = 0;
        }
    }

    /// Reserves `size` contiguous bytes at the head and returns their offset. If they do not fit before the end of the
    /// ring, the bytes up to the end become a removed entry.
    fn reserve(&mut self, size: usize) -> usize {
        let left = self.ring.len() - self.head;
        debug_assert!(left >= HEADER, "the head skips an end of the ring that has no room for a header");
        if left < size {
            self.set_header(self.head, REMOVED, left - HEADER);
            self.filled += left;
            self.head = 0;
        }
        let at = self.head;
        self.head += size;
        self.filled += size;
        let left = self.ring.len() - self.head;
        if left < HEADER {
            self.filled += left;
            self.head = 0;
        }
        assert!(self.filled <= self.ring.len(), "the tail moves fast enough to keep room free");
        debug_assert_eq!((self.tail + self.filled) % self.ring.len(), self.head, "the filled part ends at the head");
        at
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Rng;

    /// An arena, the offset of each owner's value, and a plain model of the same values.
    struct Both<const PACE: usize> {
        arena: Arena<PACE>,
        offsets: Vec<Option<u32>>,
        model: Vec<Option<Vec<u8>>>,
        used: usize,
        moved: usize,
    }

    impl<const PACE: usize> Both<PACE> {
        fn new(owners: usize, capacity: usize, longest: usize) -> Self {
            Self {
                arena: Arena::new(owners, capacity, longest),
                offsets: vec![None; owners],
                model: vec![None; owners],
                used: 0,
                moved: 0,
            }
        }

        fn remove(&mut self, owner: usize) {
            if let (Some(offset), Some(value)) = (self.offsets[owner].take(), self.model[owner].take()) {
                self.arena.remove(offset);
                self.used -= value.len();
            }
        }

        /// Replaces the value of the owner `from` by one of the owner `to`, if `to` has no value yet and both values
        /// have the same length.
        fn overwrite(&mut self, from: usize, to: usize, value: Vec<u8>) {
            let Some(offset) = self.offsets[from].filter(|_| self.offsets[to].is_none()) else { return };
            let (head, tail) = value.split_at(value.len() / 2);
            let as_long = self.model[from].as_ref().is_some_and(|old| old.len() == value.len());
            assert_eq!(self.arena.overwrite(offset, to as u32, &[head, tail]), as_long);
            if as_long {
                (self.offsets[from], self.model[from]) = (None, None);
                (self.offsets[to], self.model[to]) = (Some(offset), Some(value));
            }
        }

        /// Replaces the owner's value. Returns whether there was room, and checks this against the free bytes.
        fn insert(&mut self, owner: usize, value: Vec<u8>) -> bool {
            self.remove(owner);
            let (head, tail) = value.split_at(value.len() / 3);
            let (offsets, moves) = (&mut self.offsets, &mut self.moved);
            let mut passed = 0;
            let offset = self.arena.insert(owner as u32, &[head, tail], |owner, to| {
                offsets[owner as usize] = Some(to);
                passed += self.model[owner as usize].as_ref().map_or(0, |v| HEADER + v.len());
            });
            *moves += passed;
            let (size, largest) = (HEADER + value.len(), HEADER + self.arena.longest);
            assert!(passed < PACE * size + largest, "{passed} bytes moved for {size}");
            let free = self.used + value.len() <= self.arena.capacity;
            assert_eq!(offset.is_some(), free, "refused exactly when the bytes are not free");
            if free {
                self.used += value.len();
                self.offsets[owner] = offset;
                self.model[owner] = Some(value);
            }
            free
        }

        fn check(&self) {
            assert_eq!(self.arena.used(), self.used);
            for (offset, value) in self.offsets.iter().zip(&self.model) {
                assert_eq!(offset.map(|offset| self.arena.get(offset)), value.as_deref());
            }
        }
    }

    fn value(rng: &mut Rng, len: usize) -> Vec<u8> {
        let first = rng.next_u32() as u8;
        (0..len).map(|i| first.wrapping_add(i as u8)).collect()
    }

    fn agrees_under_random_use<const PACE: usize>() {
        for (seed, (owners, capacity, longest)) in
            [(2, 64, 64), (40, 600, 30), (200, 5_000, 64), (100, 20_000, 1_000)].into_iter().enumerate()
        {
            let mut rng = Rng::from_seed(seed as u64);
            let mut both = Both::<PACE>::new(owners, capacity, longest);
            let mut refused = 0;
            for step in 0..60_000_u32 {
                // Alternate between short and long values, and between growth and decay, so that live and dead entries
                // form long runs.
                let (short, decay) = (step / 5_000 % 2 == 0, step / 3_000 % 4 == 3);
                let owner = rng.below(owners as u32) as usize;
                if decay && rng.below(3) > 0 {
                    both.remove(owner);
                } else if decay {
                    let other = rng.below(owners as u32) as usize;
                    let longer = usize::from(rng.below(4) == 0);
                    let len = both.model[owner].as_ref().map_or(0, Vec::len) + longer;
                    let value = value(&mut rng, len);
                    both.overwrite(owner, other, value);
                } else {
                    let max = if short { longest / 8 } else { longest };
                    let len = rng.below(max as u32 + 1) as usize;
                    let value = value(&mut rng, len);
                    refused += u32::from(!both.insert(owner, value));
                }
                if step % 64 == 0 {
                    both.check();
                }
            }
            both.check();
            assert!(refused > 0 || capacity >= owners * longest, "seed {seed} was never full");
            assert!(both.moved > capacity, "seed {seed} hardly moved anything");
        }
    }

    #[test]
    fn matches_plain_vectors() {
        agrees_under_random_use::<16>();
        agrees_under_random_use::<64>();
    }

    fn reuses_freed_bytes<const PACE: usize>() {
        let mut rng = Rng::from_seed(7);
        let (owners, longest) = (500, 40);
        let mut both = Both::<PACE>::new(owners, owners * longest, longest);
        (0..owners).for_each(|owner| assert!(both.insert(owner, vec![owner as u8; longest])));
        // Replace values in four patterns at once: in rising order, in falling order, always the first one, and at
        // random. The arena has to copy most if all entries at its tail are live.
        for round in 0..8 * owners {
            for owner in [round % owners, owners - 1 - round % owners, 0, rng.below(owners as u32) as usize] {
                assert!(both.insert(owner, value(&mut rng, longest)));
            }
        }
        both.check();
    }

    #[test]
    fn a_full_arena_reuses_freed_bytes() {
        reuses_freed_bytes::<16>();
        reuses_freed_bytes::<64>();
    }

    #[test]
    fn empty_values_use_no_capacity() {
        let mut both = Both::<16>::new(300, 10, 10);
        for round in 0..20_000 {
            assert!(both.insert(round % 300, Vec::new()));
        }
        assert!(both.insert(0, vec![1; 10]) && !both.insert(1, vec![2]));
        both.check();
    }
}
