//! Keeps the hosts in the order in which their timers are due, as a calendar queue (Brown, 1988).
//!
//! The hosts that are due next are kept in order. All others are stored in unordered lists, one for each *day*. A day
//! is a short span of time, in which only a few hosts are due. There are lists for the days of one *year*, which lasts
//! about four seconds. Later years use the same lists again. If the timer of a host changes, its old entry stays where
//! it is and is skipped later. Hosts that are due at the same time are ordered by number, so each run is the same.

use std::collections::VecDeque;

use bruit::Instant;

/// The length of a calendar day is chosen so that on average at most 2^`HOSTS_A_DAY_BITS` hosts are due in it, if each
/// host is due once per second.
const HOSTS_A_DAY_BITS: u32 = 3;
/// A second of this calendar has 2^`SECOND_BITS` nanoseconds, which is slightly more than a real second.
const SECOND_BITS: u32 = 30;
/// A calendar year has 2^`YEAR_BITS` seconds. The schedule has one list for each day of a year. With usual settings,
/// nearly all hosts are due again within a year.
const YEAR_BITS: u32 = 2;

/// The time at which a host is due, and the number of the host.
type Entry = (Instant, u32);

/// The times at which hosts are due, in order.
#[derive(Debug)]
pub(super) struct Schedule {
    /// The time at which each host is due, by host number. `None` for hosts that have no timer.
    due_at: Box<[Option<Instant>]>,
    /// The hosts that are due before the calendar day `today` (a short span of time), in order. An entry is outdated if
    /// its host is now due at another time or not at all. When a method of the schedule returns, the first entry is not
    /// outdated.
    soon: VecDeque<Entry>,
    /// The hosts that are due on the calendar day `today` (a short span of time) or later, in one unordered list for
    /// each day of a calendar year. Some entries are outdated: their hosts are now due at another time or not at all.
    days: Box<[Vec<Entry>]>,
    /// The number of the first calendar day (a span of 2^`day_bits` nanoseconds) whose entries are still in `days`.
    /// Days are counted from the beginning of the simulation.
    today: u64,
    /// The total number of entries in the lists of `days`.
    in_days: usize,
    /// A calendar day has 2^`day_bits` nanoseconds.
    day_bits: u32,
}

impl Schedule {
    /// Creates an empty schedule for the hosts `0..hosts`.
    pub fn new(hosts: u32) -> Self {
        let days_a_second_bits = u32::BITS - (hosts >> HOSTS_A_DAY_BITS).leading_zeros();
        Self {
            due_at: vec![None; hosts as usize].into_boxed_slice(),
            soon: VecDeque::new(),
            days: vec![Vec::new(); 1 << (days_a_second_bits + YEAR_BITS)].into_boxed_slice(),
            today: 0,
            in_days: 0,
            day_bits: SECOND_BITS - days_a_second_bits.min(SECOND_BITS),
        }
    }

    /// Returns the number of the calendar day (a span of 2^`day_bits` nanoseconds) to which a time belongs.
    const fn day(&self, at: Instant) -> u64 {
        at.as_nanos() >> self.day_bits
    }

    /// Returns the index in `days` of the list for a calendar day.
    const fn day_of_year(&self, day: u64) -> usize {
        day as usize & (self.days.len() - 1)
    }

    /// Returns the first host that is due, and its time.
    pub fn next_due(&self) -> Option<(Instant, u32)> {
        self.soon.front().copied()
    }

    /// Sets the time at which the simulator has to run a host next. Replaces the earlier time.
    pub fn set(&mut self, host: u32, at: Instant) {
        if self.due_at[host as usize].replace(at) == Some(at) {
            return;
        }
        let day = self.day(at);
        if day < self.today {
            let at_index = self.soon.partition_point(|entry| *entry < (at, host));
            // The list may already contain this entry: outdated entries stay in it, and become valid again if the host
            // gets its earlier time back.
            if self.soon.get(at_index) != Some(&(at, host)) {
                self.soon.insert(at_index, (at, host));
            }
        } else {
            self.days[self.day_of_year(day)].push((at, host));
            self.in_days += 1;
        }
        self.find_next();
    }

    /// Removes a host from the schedule.
    pub fn cancel(&mut self, host: u32) {
        if self.due_at[host as usize].take().is_some() {
            self.find_next();
        }
    }

    /// Returns whether a host is still due at the time of an entry. If not, the entry is outdated.
    fn is_current(&self, (at, host): Entry) -> bool {
        self.due_at[host as usize] == Some(at)
    }

    /// Makes sure that `soon` begins with the host that is due next. For this, removes outdated entries from the front,
    /// and adds entries of the next days if `soon` is empty.
    fn find_next(&mut self) {
        loop {
            match self.soon.front() {
                Some(first) if self.is_current(*first) => return,
                Some(_) => drop(self.soon.pop_front()),
                None if self.in_days == 0 => return,
                None => self.load_next_days(),
            }
        }
    }

    /// Moves the entries of the next calendar days to `soon`, day by day, until `soon` has an entry or `days` is empty.
    /// If no host is due for a whole calendar year, `today` jumps to the first day that has an entry.
    fn load_next_days(&mut self) {
        for _ in 0..self.days.len() {
            self.load_day();
            if !self.soon.is_empty() || self.in_days == 0 {
                return;
            }
        }
        // No host is due within a calendar year (about four seconds). Continue on the first day on which one is due.
        let all = self.days.iter().flatten();
        let first = all.map(|(at, _)| self.day(*at)).min();
        self.today = first.unwrap_or(self.today);
    }

    /// Moves the entries of the calendar day `today` to `soon`, and advances `today` by one day.
    fn load_day(&mut self) {
        let (today, day_bits, at) = (self.today, self.day_bits, self.day_of_year(self.today));
        self.today += 1;
        let mut day = core::mem::take(&mut self.days[at]);
        let (before, sorted) = (day.len(), self.soon.len());
        day.retain(|entry| {
            let is_today = entry.0.as_nanos() >> day_bits == today;
            if is_today && self.is_current(*entry) {
                self.soon.push_back(*entry);
            }
            !is_today
        });
        self.in_days -= before - day.len();
        self.days[at] = day;
        let new = &mut self.soon.make_contiguous()[sorted..];
        new.sort_unstable();
    }
}

#[cfg(test)]
mod tests {
    use bruit::Span;
    use bruit::internals::Rng;

    use super::*;

    #[test]
    fn schedule_matches_a_sorted_list() {
        for hosts in [1, 7, 40, 1_000] {
            let mut rng = Rng::from_seed(u64::from(hosts));
            let mut schedule = Schedule::new(hosts);
            let mut model = vec![None; hosts as usize];
            let mut now = Instant::ZERO;
            for _ in 0..20_000 {
                let host = rng.below(hosts);
                match rng.below(8) {
                    0 => {
                        schedule.cancel(host);
                        model[host as usize] = None;
                    }
                    1..4 => {
                        // The new time is often the same as that of another host. Now and then it is up to half an hour
                        // ahead.
                        let ahead = (u64::from(rng.below(20)) * 100_000_000) << (10 * u64::from(rng.below(50) == 0));
                        let at = Instant::from_nanos((now.as_nanos() + ahead) / 1_000_000 * 1_000_000);
                        schedule.set(host, at.max(now));
                        model[host as usize] = Some(at.max(now));
                    }
                    _ => {
                        // The first host runs and is due again later.
                        let Some((at, first)) = schedule.next_due() else { continue };
                        now = at;
                        let at = now + Span::micros(u64::from(rng.below(1_100_000)));
                        schedule.set(first, at);
                        model[first as usize] = Some(at);
                    }
                }
                let due = (0..hosts).filter_map(|host| model[host as usize].map(|at| (at, host)));
                let mut due: Vec<(Instant, u32)> = due.collect();
                due.sort_unstable();
                assert_eq!(schedule.next_due(), due.first().copied());
            }
        }
    }
}
