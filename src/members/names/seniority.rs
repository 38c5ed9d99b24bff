//! Ranks this node against a *rival*: another member with the same name. The higher rank keeps the name.
//!
//! A process that has replaced its rival outranks it. Otherwise the rank is the time for which the process has been in
//! touch with its cluster. So a process that wakes up after a pause or a partition yields, if either side knows enough.
//! The rank travels in place of the uptime of a hello, which members of all versions compare.

use arrayvec::ArrayVec;

use crate::config::Params;
use crate::types::{Instant, Span};

/// The lowest rank of a process that has replaced its rival. No uptime in milliseconds reaches it.
pub(crate) const SUCCESSOR_RANK: u64 = 1 << 63;
/// The number of replaced instances that a node remembers.
const REPLACED_MAX: usize = 6;
/// After a silence, the rank at first grows this many times more slowly. A rival's rank is as old as its hello, so a
/// process that wakes up would otherwise beat one that has started just before.
const SLOW_START: u64 = 8;

/// An instance from which this node has taken its name.
#[derive(Clone, Copy, Debug)]
struct Replaced {
    /// Its short boot id.
    boot: u16,
    /// Its last generation. If two instances have replaced each other, the later replacement has the higher one.
    generation: u32,
    /// If it was only silent, the time until which it may take the name back.
    grace_until: Option<Instant>,
}

/// The data from which this node's rank in a name conflict follows.
#[derive(Debug)]
pub(crate) struct Seniority {
    /// A node is out of touch if it has heard no member for this long.
    patience: Span,
    /// A rival that was silent, but not known to be down, counts as replaced if it claims nothing for this long.
    grace: Span,
    in_touch_since: Instant,
    was_out_of_touch: bool,
    /// The time of the last datagram from a member, or of the start.
    heard_at: Instant,
    /// The oldest comes first.
    replaced: ArrayVec<Replaced, REPLACED_MAX>,
}

impl Seniority {
    pub(crate) fn new(params: &Params, now: Instant) -> Self {
        let patience = params.pause_to_forgive.max(params.probe_interval * 2);
        let grace = (params.conflict_wait + patience) * 2;
        Self { patience, grace, in_touch_since: now, was_out_of_touch: false, heard_at: now, replaced: ArrayVec::new() }
    }

    fn is_out_of_touch(&self, now: Instant) -> bool {
        now.since(self.heard_at) > self.patience
    }

    /// Notes a datagram from a member.
    pub(crate) fn note_heard(&mut self, now: Instant) {
        if self.is_out_of_touch(now) {
            (self.in_touch_since, self.was_out_of_touch) = (now, true);
            // No rival could claim the name during the silence.
            let graces = self.replaced.iter_mut().filter_map(|replaced| replaced.grace_until.as_mut());
            graces.filter(|until| **until > self.heard_at).for_each(|until| *until = now + self.grace);
        }
        self.heard_at = now;
    }

    /// Notes that this node takes its name from an instance that is dead or has left.
    pub(crate) fn replace_gone(&mut self, boot: u16, generation: u32) {
        self.replace(Replaced { boot, generation, grace_until: None });
    }

    /// Notes that this node takes its name from an instance that others hold as up, but that has not answered. Only the
    /// link between the two may have failed. The rival then takes the name back before it counts as replaced.
    pub(crate) fn replace_silent(&mut self, now: Instant, boot: u16, generation: u32) {
        self.replace(Replaced { boot, generation, grace_until: Some(now + self.grace) });
    }

    fn replace(&mut self, new: Replaced) {
        self.replaced.retain(|old| old.boot != new.boot);
        if self.replaced.is_full() {
            self.replaced.remove(0);
        }
        self.replaced.push(new);
    }

    /// Forgets the replaced instances, because this node has lost its name.
    pub(crate) fn resign(&mut self) {
        self.replaced.clear();
    }

    /// Returns this node's rank against the instance with this short boot id.
    pub(crate) fn rank(&self, now: Instant, rival: u16) -> u64 {
        let in_touch_until = if self.is_out_of_touch(now) { self.heard_at } else { now };
        let counts = |replaced: &&Replaced| replaced.grace_until.is_none_or(|until| until <= in_touch_until);
        match self.replaced.iter().filter(counts).find(|replaced| replaced.boot == rival) {
            Some(replaced) => SUCCESSOR_RANK + u64::from(replaced.generation),
            None if self.is_out_of_touch(now) => 0,
            None if self.was_out_of_touch => {
                let millis = now.since(self.in_touch_since).as_millis();
                millis.saturating_sub(self.patience.as_millis()).max(millis.div_ceil(SLOW_START))
            }
            None => now.since(self.in_touch_since).as_millis(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Config;

    fn at(ms: u64) -> Instant {
        Instant::ZERO + Span::millis(ms)
    }

    fn seniority() -> Seniority {
        Seniority::new(&Params::try_from(Config::default()).expect("the defaults agree"), at(0))
    }

    #[test]
    fn the_rank_begins_anew_after_a_silence() {
        let mut own = seniority();
        assert_eq!(own.rank(at(2_001), 1), 0, "a node that has always been alone may have started behind a partition");
        own.note_heard(at(1_000));
        assert_eq!([3_000, 3_001].map(|ms| own.rank(at(ms), 1)), [3_000, 0]);
        own.note_heard(at(20_000));
        assert_eq!(own.rank(at(20_040), 1), 5);
        own.note_heard(at(22_000));
        assert_eq!(own.rank(at(23_000), 1), 1_000);
    }

    #[test]
    fn a_successor_outranks_only_the_instances_that_it_has_replaced() {
        let mut own = seniority();
        [2_000, 4_000].into_iter().for_each(|ms| own.note_heard(at(ms)));
        own.replace_gone(1, 7);
        own.replace_silent(at(0), 2, 8);
        assert_eq!([1, 2, 3].map(|rival| own.rank(at(4_999), rival)), [SUCCESSOR_RANK + 7, 4_999, 4_999]);
        assert_eq!(own.rank(at(5_000), 2), SUCCESSOR_RANK + 8);
        own.resign();
        assert_eq!(own.rank(at(5_000), 1), 5_000);
    }

    #[test]
    fn a_silent_rival_gets_its_time_again_after_a_partition() {
        let mut own = seniority();
        own.replace_silent(at(0), 2, 8);
        assert_eq!(own.rank(at(9_000), 2), 0);
        [10_000, 12_000, 14_000].into_iter().for_each(|ms| own.note_heard(at(ms)));
        assert_eq!([14_999, 15_000].map(|ms| own.rank(at(ms), 2)), [2_999, SUCCESSOR_RANK + 8]);
    }
}
