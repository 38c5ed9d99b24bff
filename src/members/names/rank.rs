//! Ranks this member against another one with the same name. The higher rank keeps the name.
//!
//! A rank does not depend on the rival, so a node remembers no other instance for it. Its parts count in this order:
//!
//! 1. the [`Standing`]: a process that comes back from a pause or from the smaller side of a partition yields;
//! 2. the *term*: the last generation that the name had when this process got it, so the later heir wins;
//! 3. the uptime: of two first bearers of a name, the older one wins.
//!
//! The rank travels in place of the uptime of a hello.

use crate::config::Params;
use crate::types::{Instant, Span};

/// Marks a rank. No uptime in milliseconds has this bit.
const MARK: u64 = 1 << 63;
const TERM_BITS: u32 = 24;
/// Enough for four years in milliseconds.
const UPTIME_BITS: u32 = 37;

/// The worst contact that a member has had with its cluster lately.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Standing {
    /// It has heard no member.
    Alone = 0,
    /// It has seen half of the members or fewer.
    Minority = 1,
    Majority = 2,
}

/// Returns the uptime in a rank in milliseconds, or `None` if the number is no rank.
pub(crate) fn uptime_in(rank: u64) -> Option<u64> {
    (rank & MARK != 0).then_some(rank % (1 << UPTIME_BITS))
}

/// The data from which this member's rank follows.
#[derive(Debug)]
pub(crate) struct Rank {
    /// A member is alone if it has heard no other for this long.
    patience: Span,
    /// The time in which two members of one name that are in touch with one cluster hear of each other.
    grace: Span,
    /// The time of the last datagram from a member. `None` for a founder that has had none.
    heard_at: Option<Instant>,
    alone_until: Instant,
    minority_until: Instant,
    term: u32,
    /// If the former bearer was only silent, the term counts from this time, unless that one defends its name before.
    term_from: Instant,
}

impl Rank {
    pub(crate) fn new(params: &Params) -> Self {
        let patience = params.pause_to_forgive.max(params.probe_interval * 2);
        let (grace, never) = ((params.conflict_wait + patience) * 2, Instant::ZERO);
        Self { patience, grace, heard_at: None, alone_until: never, minority_until: never, term: 0, term_from: never }
    }

    /// Notes that this node founds a cluster. Nobody has given it the name, so it has no term.
    pub(crate) const fn found(&mut self) {
        (self.heard_at, self.term) = (None, 0);
    }

    /// Notes that this node joins a cluster in which its name has had the generation `term`. `is_free` says whether the
    /// former bearer is known to be gone. Otherwise it is silent, and only the link to it may have failed.
    pub(crate) fn inherit(&mut self, now: Instant, term: u32, is_free: bool) {
        (self.heard_at, self.alone_until, self.minority_until) = (Some(now), now, now);
        (self.term, self.term_from) = (term, if is_free { now } else { now + self.grace });
    }

    fn is_silent(&self, now: Instant) -> bool {
        self.heard_at.is_none_or(|at| now.since(at) > self.patience)
    }

    /// Notes a datagram from a member.
    pub(crate) fn note_heard(&mut self, now: Instant) {
        if self.is_silent(now) {
            self.alone_until = now + self.grace;
            // The former bearer could not defend its name during the silence.
            if self.heard_at < Some(self.term_from) {
                self.term_from = self.alone_until;
            }
        }
        self.heard_at = Some(now);
    }

    /// Notes that this member sees half of the members or fewer.
    pub(crate) fn note_minority(&mut self, now: Instant) {
        self.minority_until = now + self.grace;
    }

    /// Notes that another instance that is up has claimed the name.
    pub(crate) fn note_contest(&mut self, now: Instant) {
        if now < self.term_from {
            self.term = 0;
        }
    }

    /// Whether this member has got its name from another instance.
    pub(crate) fn is_heir(&self, now: Instant) -> bool {
        self.term > 0 && now >= self.term_from
    }

    fn standing(&self, now: Instant) -> Standing {
        if self.is_silent(now) || now < self.alone_until {
            Standing::Alone
        } else if now < self.minority_until {
            Standing::Minority
        } else {
            Standing::Majority
        }
    }

    /// Returns the rank of this member, which has run for `uptime`.
    pub(crate) fn get(&self, now: Instant, uptime: Span) -> u64 {
        let term = if self.is_heir(now) { self.term.min((1 << TERM_BITS) - 1) } else { 0 };
        let head = (self.standing(now) as u64) << TERM_BITS | u64::from(term);
        MARK | head << UPTIME_BITS | uptime.as_millis().min((1 << UPTIME_BITS) - 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Config;

    fn at(ms: u64) -> Instant {
        Instant::ZERO + Span::millis(ms)
    }

    /// Returns the rank of a node that has joined at the time 0.
    fn heir(term: u32, is_free: bool) -> Rank {
        let mut rank = Rank::new(&Params::try_from(Config::default()).expect("the defaults agree"));
        rank.inherit(at(0), term, is_free);
        rank
    }

    fn hear(rank: &mut Rank, seconds: core::ops::RangeInclusive<u64>) {
        seconds.for_each(|second| rank.note_heard(at(second * 1_000)));
    }

    #[test]
    fn standing_counts_before_term_and_term_before_uptime() {
        let (mut founder, mut outnumbered) = (heir(9, true), heir(9, true));
        founder.found();
        outnumbered.note_minority(at(0));
        let rising = [(founder, u64::from(u32::MAX)), (outnumbered, 9), (heir(0, true), 1), (heir(0, true), 2)];
        let rising = rising.into_iter().chain([(heir(1, true), 1), (heir(u32::MAX, true), 0)]);
        let ranks: Vec<u64> = rising.map(|(rank, seconds)| rank.get(at(0), Span::secs(seconds))).collect();
        assert!(ranks.is_sorted_by(|lower, higher| lower < higher), "{ranks:x?}");
        assert_eq!([ranks[3], 2_000].map(uptime_in), [Some(2_000), None]);
    }

    #[test]
    fn a_silence_counts_for_a_while_after_its_end() {
        let mut rank = heir(1, true);
        assert_eq!([2_000, 2_001].map(|ms| rank.standing(at(ms))), [Standing::Majority, Standing::Alone]);
        hear(&mut rank, 10..=14);
        assert_eq!([14_999, 15_000].map(|ms| rank.standing(at(ms))), [Standing::Alone, Standing::Majority]);
    }

    #[test]
    fn a_silent_bearer_has_time_to_defend_its_name() {
        let cases = [
            (1, None, 5_000, true, "the time is over"),
            (1, None, 4_999, false, "it is not"),
            (1, Some(4_999), 5_000, false, "it has defended its name"),
            (1, Some(5_000), 5_000, true, "too late"),
            (10, None, 14_999, false, "the time begins anew after a partition"),
        ];
        for (heard_from, contest_ms, ms, is_heir, why) in cases {
            let mut rank = heir(1, false);
            hear(&mut rank, heard_from..=heard_from + 3);
            contest_ms.into_iter().for_each(|ms| rank.note_contest(at(ms)));
            assert_eq!(rank.is_heir(at(ms)), is_heir, "{why}");
        }
    }
}
