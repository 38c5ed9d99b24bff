//! Two kinds of timers, each with at most one deadline for each key: exact ones, and compact ones for very many keys.

use core::marker::PhantomData;

use arrayvec::ArrayVec;

use super::{Slot, boxed_slice};
use crate::types::Instant;

/// Timers in a binary heap: each key has at most one deadline.
///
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

/// The number of deadlines that are compared in one group.
const GROUP: usize = 16;
/// The maximum number of rounds of the tournament. Round 0 has the deadlines of all keys, at most 2^24, and each
/// further round has only a sixteenth of the deadlines.
const ROUNDS: usize = 7;
/// The maximum time from the base time of the timers to a deadline, in milliseconds: 24.8 days.
const HORIZON: u64 = 1 << 31;
/// The value for a key without a deadline. All other values are deadlines: the lower 32 bits of a time in milliseconds.
const NEVER: u32 = 0;
const NANOS: u64 = 1_000_000;

const _: () = {
    assert!(GROUP.pow(ROUNDS as u32 - 1) >= 1 << 24, "the last round has one deadline");
    assert!(HORIZON < u32::MAX as u64, "the longest wait differs from that of a key without a deadline");
};

/// Timers for a very large number of keys, in less than five bytes for each: a tournament tree of deadlines in
/// milliseconds.
///
/// A heap of deadlines would take 20 bytes for each key. Here a key is an index in an array, which holds a deadline of
/// 32 bits for each key. The earliest deadline of each group of sixteen adjacent keys goes on to the next round, until
/// only the earliest of all is left. After a change, only the groups above the changed key are compared again. Each
/// group is one cache line (a complete tournament tree, Knuth, TAOCP 3, 5.4.1).
///
/// 32 bits of milliseconds wrap around after 49 days. So all deadlines lie within [`HORIZON`] after a base time, which
/// advances as deadlines become due. A later deadline fires at the horizon, and the caller must then set it again.
///
/// The deadlines of the keys `0..capacity`, rounded up to whole milliseconds.
#[derive(Debug)]
pub struct CompactTimers<S = u32> {
    /// For each key, the lower 32 bits of its deadline in milliseconds, or 0 if it has none. Then follow the earliest
    /// deadline of each group of keys, the earliest of each group of these, and so on, up to the earliest of all.
    ticks: Box<[u32]>,
    /// The index in `ticks` of the first deadline of each round of the tournament. Round 0 holds the deadline of each
    /// key, and each further round the earliest deadline of each group of the round before.
    rounds: ArrayVec<usize, ROUNDS>,
    /// The base time in milliseconds, from which the upper bits of each deadline follow. All earlier deadlines have
    /// fired.
    base: u64,
    slot: PhantomData<S>,
}

/// Returns the length of `ticks` for this many keys.
const fn ticks_for(capacity: usize) -> usize {
    let (mut round, mut all) = (capacity, capacity);
    while round > 1 {
        round = round.div_ceil(GROUP);
        all += round;
    }
    all
}

impl CompactTimers {
    /// Returns the number of bytes that [`CompactTimers::new`] allocates: 4.3 for each key.
    #[must_use]
    pub const fn memory_bytes(capacity: usize) -> usize {
        ticks_for(capacity) * size_of::<u32>()
    }
}

impl<S: Slot> CompactTimers<S> {
    /// Creates timers for the keys `0..capacity`, at most 2^24 of them.
    #[must_use]
    pub fn new(capacity: usize) -> Self {
        assert!(0 < capacity && capacity <= 1 << 24, "there are rounds for so many keys");
        let mut rounds = ArrayVec::from_iter([0]);
        let (mut round, mut all) = (capacity, capacity);
        while round > 1 {
            rounds.push(all);
            round = round.div_ceil(GROUP);
            all += round;
        }
        debug_assert_eq!(all, ticks_for(capacity), "`memory_bytes` is exact");
        Self { ticks: boxed_slice(all, NEVER), rounds, base: 0, slot: PhantomData }
    }

    /// Returns the earliest deadline.
    #[must_use]
    pub fn first(&self) -> Option<Instant> {
        let winner = *self.ticks.last()?;
        (winner != NEVER).then(|| Instant::from_nanos(self.millis(winner).saturating_mul(NANOS)))
    }

    /// Sets the deadline of `key` to `at`, in place of any deadline that the key had. A timer fires after at most 24.8
    /// days. If this is before `at`, the caller must then set the timer again.
    pub fn set(&mut self, now: Instant, key: S, at: Instant) {
        if self.ticks.last() == Some(&NEVER) {
            // Usually `pop_due` advances the base time. But while no deadline was set, the caller may not have called
            // `pop_due` for months.
            self.base = self.base.max(now.as_nanos() / NANOS);
        }
        let millis = at.as_nanos().div_ceil(NANOS).clamp(self.base, self.base + HORIZON);
        // A tick of 0 means that no deadline is set. So a deadline whose tick would be 0, which happens once in 49
        // days, fires one millisecond later.
        let tick = (millis as u32).max(1);
        self.set_tick(key.to_number() as usize, tick);
        debug_assert!(
            self.ticks.last().is_some_and(|first| self.millis_after_base(*first) <= self.millis_after_base(tick))
        );
    }

    /// Like [`Self::set`], but keeps an earlier deadline.
    pub fn bring_forward(&mut self, now: Instant, key: S, at: Instant) {
        let tick = self.ticks[key.to_number() as usize];
        if tick == NEVER || self.millis(tick) > at.as_nanos().div_ceil(NANOS) {
            self.set(now, key, at);
        }
    }

    /// Removes the deadline of `key`.
    pub fn cancel(&mut self, key: S) {
        self.set_tick(key.to_number() as usize, NEVER);
    }

    /// Removes and returns the key with the earliest deadline, if it is due at `now`. Of several such keys the lowest
    /// comes first.
    pub fn pop_due(&mut self, now: Instant) -> Option<S> {
        let now = now.as_nanos() / NANOS;
        let winner = *self.ticks.last()?;
        debug_assert!(
            winner == NEVER || u64::from(self.millis_after_base(winner)) <= HORIZON + 1,
            "the base time has not passed a deadline that has not fired"
        );
        let due = (winner != NEVER).then(|| self.millis(winner)).filter(|millis| *millis <= now);
        // Advance the base time: all earlier deadlines have been returned.
        self.base = due.unwrap_or(now).max(self.base);
        due?;
        let key = self.key_of(winner);
        self.set_tick(key, NEVER);
        Some(S::from_number(key as u32))
    }

    /// Returns the milliseconds from the base time to a tick, which is the lower 32 bits of a time in milliseconds.
    /// Returns the maximum if the tick stands for no deadline.
    const fn millis_after_base(&self, tick: u32) -> u32 {
        if tick == NEVER { u32::MAX } else { tick.wrapping_sub(self.base as u32) }
    }

    /// Returns the whole time in milliseconds of which a tick is the lower 32 bits.
    const fn millis(&self, tick: u32) -> u64 {
        self.base + self.millis_after_base(tick) as u64
    }

    /// Returns the index in `ticks` at which the deadlines of one round of the tournament tree end.
    fn end(&self, round: usize) -> usize {
        self.rounds.get(round + 1).copied().unwrap_or(self.ticks.len())
    }

    /// Changes the deadline of a key. Then updates the earliest deadline of the group that contains the key, of the
    /// group that contains this group, and so on, until one stays the same.
    fn set_tick(&mut self, key: usize, tick: u32) {
        let mut at = key;
        if core::mem::replace(&mut self.ticks[at], tick) == tick {
            return;
        }
        for round in 0..self.rounds.len() - 1 {
            let (begin, end) = (self.rounds[round], self.end(round));
            let first = begin + at / GROUP * GROUP;
            let group = &self.ticks[first..end.min(first + GROUP)];
            let winner = group.iter().copied().min_by_key(|tick| self.millis_after_base(*tick)).unwrap_or(NEVER);
            at /= GROUP;
            let above = &mut self.ticks[end + at];
            if core::mem::replace(above, winner) == winner {
                return;
            }
        }
    }

    /// Returns the lowest key whose deadline is `winner`, the earliest of all.
    fn key_of(&self, winner: u32) -> usize {
        let mut at = 0;
        for round in (0..self.rounds.len() - 1).rev() {
            let first = self.rounds[round] + at * GROUP;
            let group = &self.ticks[first..self.end(round).min(first + GROUP)];
            let nth = group.iter().position(|tick| *tick == winner);
            at = at * GROUP + nth.expect("the earliest deadline of a group is in the group");
        }
        at
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{Rng, Span};

    #[test]
    fn deadlines_match_a_plain_list() {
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

    const DAY: u64 = 86_400_000;

    fn at(millis: u64) -> Instant {
        Instant::from_nanos(millis * NANOS)
    }

    /// Compares the timers with a plain list under random use. Deadlines are up to `far` milliseconds away, and time
    /// advances by up to `step` milliseconds at once.
    fn match_a_list(seed: u64, keys: u32, far: u64, step: u64) {
        let mut rng = Rng::from_seed(seed);
        let mut timers = CompactTimers::new(keys as usize);
        let mut model: Vec<Option<u64>> = vec![None; keys as usize];
        let mut now = 5_000;
        let (mut due, mut waited) = (0, 0);
        let below = |rng: &mut Rng, n: u64| (u64::from(rng.next_u32()) * n) >> 32;
        for _ in 0..20_000 {
            let key = rng.below(keys);
            match rng.below(8) {
                0 => {
                    timers.cancel(key);
                    model[key as usize] = None;
                }
                1 => {
                    now += below(&mut rng, step);
                    while let Some(key) = timers.pop_due(at(now)) {
                        let least = (0..keys).filter_map(|k| model[k as usize].map(|due| (due, k))).min();
                        assert_eq!(
                            least,
                            model[key as usize].map(|due| (due, key)),
                            "the earliest, of those the lowest"
                        );
                        assert!(model[key as usize].take().is_some_and(|due| due <= now));
                        due += 1;
                    }
                    assert!(model.iter().flatten().all(|due| *due > now));
                }
                _ => {
                    let due = now + below(&mut rng, far);
                    timers.set(at(now), key, at(due));
                    model[key as usize] = Some(due);
                    waited += 1;
                }
            }
            assert_eq!(timers.first(), model.iter().flatten().min().map(|due| at(*due)));
        }
        assert!(due > 100 && waited > 1_000);
    }

    #[test]
    fn compact_timers_match_a_plain_list() {
        for (seed, keys) in [1, 2, 16, 17, 40, 256, 300].into_iter().enumerate() {
            match_a_list(seed as u64, keys, 120, 100);
        }
    }

    #[test]
    fn matches_when_ticks_wrap() {
        // The 20,000 calls cover years, in steps of up to a day.
        match_a_list(7, 40, 20 * DAY, DAY);
    }

    #[test]
    fn far_deadlines_fire_at_the_horizon() {
        let mut timers = CompactTimers::new(3);
        let far = 80 * DAY;
        timers.set(at(0), 1, at(far));
        let mut looks = 0;
        let mut now = 0;
        while now < far {
            now = timers.first().expect("it waits").as_nanos() / NANOS;
            assert_eq!(timers.pop_due(at(now)), Some(1));
            looks += 1;
            if now < far {
                timers.set(at(now), 1, at(far));
            }
        }
        assert_eq!((now, looks), (far, 4));
    }

    #[test]
    fn timers_overdue_by_months_still_fire() {
        let mut timers = CompactTimers::new(20);
        timers.set(at(0), 3, at(10));
        timers.set(at(0), 19, at(20 * DAY));
        let now = at(200 * DAY);
        assert_eq!(timers.pop_due(now), Some(3));
        // The timer is set again while others are still overdue. It must not fire later than requested.
        timers.set(now, 3, now + Span::millis(5));
        let mut taken = Vec::new();
        while let Some(key) = timers.pop_due(now) {
            taken.push(key);
            if key == 3 {
                timers.set(now, 3, now + Span::millis(5));
            }
        }
        assert!(taken.contains(&19) && taken.len() < 20, "{taken:?}");
        assert_eq!(timers.first(), Some(now + Span::millis(5)));
    }

    #[test]
    fn timers_set_after_months_wait() {
        let mut timers = CompactTimers::new(20);
        for day in [300, 700] {
            let now = at(day * DAY);
            timers.set(now, 3, now + Span::secs(1));
            assert_eq!((timers.first(), timers.pop_due(now)), (Some(now + Span::secs(1)), None));
            timers.cancel(3);
        }
    }

    #[test]
    fn deadlines_round_up_to_milliseconds() {
        let mut timers = CompactTimers::new(1);
        timers.set(at(0), 0, Instant::from_nanos(1));
        assert_eq!(timers.pop_due(Instant::from_nanos(NANOS - 1)), None);
        assert_eq!(timers.pop_due(at(1)), Some(0));
        assert_eq!((timers.first(), timers.pop_due(at(DAY))), (None, None));
    }
}
