//! Timers in a binary heap: each key has at most one deadline.

use super::{Slot, boxed_slice};
use crate::types::Instant;

/// The deadlines of the keys `0..capacity`. If `n` keys have a deadline, it takes O(log n) steps to set or cancel one,
/// and one step to read the earliest.
#[derive(Debug)]
pub struct Deadlines<S = u32> {
    /// The heap, with the earliest deadline first. It never grows: room for all keys is reserved at the start, but no
    /// memory is touched before it is needed.
    heap: Vec<(Instant, S)>,
    /// For each key its index in the heap plus one, or 0 if it has no deadline.
    positions: Box<[u32]>,
}

impl Deadlines {
    /// Returns the number of bytes that [`Deadlines::new`] allocates.
    #[must_use]
    pub const fn memory_bytes(capacity: usize) -> usize {
        capacity * (size_of::<(Instant, u32)>() + size_of::<u32>())
    }
}

impl<S: Slot + Ord + core::fmt::Debug> Deadlines<S> {
    /// Creates timers for the keys `0..capacity`. None is set.
    #[must_use]
    pub fn new(capacity: usize) -> Self {
        Self { heap: Vec::with_capacity(capacity), positions: boxed_slice(capacity, 0) }
    }

    /// Returns the earliest deadline and its key.
    #[must_use]
    pub fn first(&self) -> Option<(Instant, S)> {
        self.heap.first().copied()
    }

    /// Whether `key` has a deadline.
    #[must_use]
    pub fn has(&self, key: S) -> bool {
        self.positions[key.to_number() as usize] != 0
    }

    /// Returns the deadline of `key`, if it has one.
    #[must_use]
    pub fn get(&self, key: S) -> Option<Instant> {
        let at = self.positions[key.to_number() as usize].checked_sub(1)?;
        let (due, owner) = self.heap[at as usize];
        debug_assert_eq!(owner, key, "the heap and the positions agree");
        Some(due)
    }

    /// Sets the deadline of `key` to `at`. This replaces any deadline that the key had.
    pub fn set(&mut self, key: S, at: Instant) {
        match self.positions[key.to_number() as usize].checked_sub(1) {
            None => {
                debug_assert!(self.heap.len() < self.heap.capacity(), "the heap never grows");
                self.heap.push((at, key));
                let position = self.sift_up(self.heap.len() - 1, (at, key));
                self.set_entry(position, (at, key));
            }
            Some(position) => self.replace(position as usize, (at, key)),
        }
        debug_assert_eq!(self.get(key), Some(at));
        debug_assert!(self.first() <= Some((at, key)), "the earliest deadline is at the front");
    }

    /// Sets the deadline of `key` to `at`, unless the key already has an earlier one.
    pub fn set_earlier(&mut self, key: S, at: Instant) {
        if self.get(key).is_none_or(|due| at < due) {
            self.set(key, at);
        }
    }

    /// Removes the deadline of `key`, if it has one.
    pub fn cancel(&mut self, key: S) {
        let Some(position) = self.positions[key.to_number() as usize].checked_sub(1) else { return };
        self.positions[key.to_number() as usize] = 0;
        let position = position as usize;
        let Some(last) = self.heap.pop() else { return };
        if position < self.heap.len() {
            self.replace(position, last);
        }
    }

    /// Removes all deadlines.
    pub(crate) fn clear(&mut self) {
        self.heap.drain(..).for_each(|(_, key)| self.positions[key.to_number() as usize] = 0);
    }

    /// Removes and returns the earliest deadline and its key, if it is due at `now`.
    pub fn pop_due(&mut self, now: Instant) -> Option<(Instant, S)> {
        let (due, key) = self.first().filter(|(due, _)| *due <= now)?;
        self.cancel(key);
        debug_assert!(self.first().is_none_or(|next| next > (due, key)), "deadlines fire in order");
        Some((due, key))
    }

    /// Checks that no entry of the heap is earlier than its parent, and that `positions` has the right index for each
    /// key.
    #[cfg(feature = "sim-hooks")]
    pub fn check_invariants(&self) {
        for (at, (due, key)) in self.heap.iter().enumerate() {
            assert!(self.heap[at.saturating_sub(1) / 2] <= (*due, *key), "the heap is not in order at {at}");
            assert_eq!(self.positions[key.to_number() as usize] as usize, at + 1);
        }
        assert_eq!(self.positions.iter().filter(|position| **position > 0).count(), self.heap.len());
    }

    /// Writes an entry into the heap, and notes its position.
    fn set_entry(&mut self, position: usize, entry: (Instant, S)) {
        self.heap[position] = entry;
        self.positions[entry.1.to_number() as usize] = position as u32 + 1;
    }

    /// Puts an entry into the heap, in place of the one at `position`, and restores the order.
    fn replace(&mut self, position: usize, entry: (Instant, S)) {
        let raised = self.sift_up(position, entry);
        let position = if raised < position { raised } else { self.sift_down(position, entry) };
        self.set_entry(position, entry);
    }

    /// Moves the parents of `position` down for as long as they are later than `entry`. Returns the position that has
    /// become free.
    fn sift_up(&mut self, mut position: usize, entry: (Instant, S)) -> usize {
        while position > 0 {
            let parent = (position - 1) / 2;
            if !is_before(entry, self.heap[parent]) {
                break;
            }
            self.set_entry(position, self.heap[parent]);
            position = parent;
        }
        position
    }

    /// Moves the earlier child of `position` up for as long as it is earlier than `entry`. Returns the position that has
    /// become free.
    fn sift_down(&mut self, mut position: usize, entry: (Instant, S)) -> usize {
        loop {
            let mut child = 2 * position + 1;
            let Some(&left) = self.heap.get(child) else { return position };
            child += usize::from(self.heap.get(child + 1).is_some_and(|right| is_before(*right, left)));
            let earlier = self.heap[child];
            if !is_before(earlier, entry) {
                return position;
            }
            self.set_entry(position, earlier);
            position = child;
        }
    }
}

/// Whether `a` is due before `b`. Of two equal deadlines, the one with the lower key comes first. The comparison has no
/// branch, since the processor could not predict it.
fn is_before<S: Slot>(a: (Instant, S), b: (Instant, S)) -> bool {
    a.0.rank_with(a.1.to_number()) < b.0.rank_with(b.1.to_number())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Rng;

    #[test]
    fn matches_a_plain_list() {
        let mut rng = Rng::from_seed(9);
        let mut heap = Deadlines::new(40);
        let mut model: Vec<Option<Instant>> = vec![None; 40];
        for _ in 0..20_000 {
            let key = rng.below(40);
            let at = Instant::from_nanos(u64::from(rng.below(100)));
            match rng.below(4) {
                0 => {
                    heap.cancel(key);
                    model[key as usize] = None;
                }
                1 => {
                    let due = heap.pop_due(at);
                    let least = (0..40).filter_map(|k| model[k as usize].map(|i| (i, k))).min();
                    assert_eq!(due, least.filter(|(i, _)| *i <= at));
                    if let Some((_, k)) = due {
                        model[k as usize] = None;
                    }
                }
                2 => {
                    heap.set_earlier(key, at);
                    let old = model[key as usize];
                    model[key as usize] = Some(old.map_or(at, |o| o.min(at)));
                }
                _ => {
                    heap.set(key, at);
                    model[key as usize] = Some(at);
                }
            }
            assert_eq!(heap.get(key), model[key as usize]);
            heap.check_invariants();
        }
    }
}
