//! Decides when this node leads a ballot, asks for the seats, and tries again. Nothing is sent while no change is needed.
//!
//! It also chooses the voters for the next [`Seating`](super::seating::Seating). The safety of fences depends on neither.

use arrayvec::ArrayVec;

use super::seating::{SEATS_MAX, majority_of};
use crate::types::{Instant, NodeId, Span};

/// How many times a new member asks another one for the seats, unless it learns them earlier. It founds none before that.
const QUESTIONS_AT_START: u32 = 4;
/// How long a voter waits for the preferred leader before it starts a ballot itself, in probe intervals.
const PATIENCE_INTERVALS: u32 = 4;
/// How long a member without the voters' tag stays in the list of voters after that list has changed. The unit is a
/// vote's lifetime or, without fences, a probe interval. Each change delays the votes that dead members hold no fence,
/// so this leaves time for them even while the voters disagree about the tag.
const CALM_TIMES: u32 = 3;
/// The maximum backoff between two retries, in probe intervals.
const WAIT_INTERVALS_MAX: u32 = 32;

/// Dropping voters that have left never makes the list of voters shorter than this. Fewer voters tolerate no failure.
const SEATS_KEPT: usize = 3;

/// The parameters from which all waits are derived.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Intervals {
    pub probe: Span,
    pub gossip: Span,
    /// The lifetime of a vote. `None` if this node has no fence.
    pub ttl: Option<Span>,
}

/// The timers and the backoff of the agreement.
#[derive(Debug, Default)]
pub(crate) struct Pacing {
    /// Since when this node has seen a need to change the list of voters.
    unsettled_since: Option<Instant>,
    /// When the voters that have left may be removed from the list, if there are any. Until then, they may restart.
    shrinks_at: Option<Instant>,
    /// The time from which members without the tag of the voters are removed from the list of voters.
    retires_from: Instant,
    /// The earliest start of this node's next ballot. This limits the traffic of duelling leaders.
    leads_from: Instant,
    questions_left: u32,
    /// The time until which the answer to the last of those questions is awaited.
    answer_by: Instant,
    /// The time of the next retry. `wait` is the current backoff.
    retry_at: Option<Instant>,
    wait: Span,
}

impl Pacing {
    /// Notes that this node has become a member, and so has to ask for the seats.
    pub const fn begin(&mut self) {
        self.questions_left = QUESTIONS_AT_START;
    }

    /// Resets the backoff, and makes the next retry due.
    pub const fn hurry(&mut self, now: Instant) {
        (self.retry_at, self.wait) = (Some(now), Span::ZERO);
    }

    /// Makes the next retry due no later than `at`, unless that time has passed.
    pub fn retry_by(&mut self, now: Instant, at: Instant) {
        if now < at {
            self.retry_at = Some(self.retry_at.map_or(at, |planned| planned.min(at)));
        }
    }

    pub const fn retry_at(&self) -> Option<Instant> {
        self.retry_at
    }

    /// Notes that the agreed list of voters has changed.
    pub fn note_new_seats(&mut self, now: Instant, intervals: Intervals) {
        self.retires_from = now + intervals.ttl.unwrap_or(intervals.probe) * CALM_TIMES;
    }

    /// Whether members without the tag of the voters may lose their seats.
    pub fn may_retire(&self, now: Instant) -> bool {
        now >= self.retires_from
    }

    /// Notes whether the list would be shorter without the voters that have left.
    pub fn note_can_shrink(&mut self, now: Instant, intervals: Intervals, can_shrink: bool) {
        let at = self.shrinks_at.unwrap_or(now + intervals.ttl.unwrap_or(intervals.probe * 2));
        self.shrinks_at = can_shrink.then_some(at);
    }

    /// Whether the voters that have left may lose their seats without successors.
    pub fn may_shrink(&self, now: Instant) -> bool {
        self.shrinks_at.is_some_and(|at| at <= now)
    }

    /// Whether the list is about to shrink, or has been free to do so for less than `grace`.
    pub fn shrinks_soon(&self, now: Instant, grace: Span) -> bool {
        self.shrinks_at.is_some_and(|at| now < at + grace)
    }

    /// Notes whether the list of voters should change. Returns whether the preferred leader has had its time for that.
    pub fn note_unsettled(&mut self, now: Instant, intervals: Intervals, is_unsettled: bool) -> bool {
        let since = self.unsettled_since.unwrap_or(now);
        self.unsettled_since = is_unsettled.then_some(since);
        now >= since + intervals.probe * PATIENCE_INTERVALS
    }

    /// Notes that another voter has begun a ballot. It gets as much time as the preferred leader, so that two leaders with
    /// slow disks do not displace each other for ever.
    pub const fn note_other_leader(&mut self) {
        self.unsettled_since = None;
    }

    /// Returns whether a ballot may begin now, because the last one is not too recent.
    pub fn begin_ballot(&mut self, now: Instant, intervals: Intervals) -> bool {
        let may_begin = now >= self.leads_from;
        if may_begin {
            self.leads_from = now + intervals.gossip;
        }
        may_begin
    }

    /// Whether this node is so new that it still asks for seats that it lacks.
    pub fn is_new(&self, now: Instant) -> bool {
        self.questions_left > 0 || now < self.answer_by
    }

    /// Returns whether the next of those questions is due, and counts it.
    pub fn begin_question(&mut self, now: Instant, intervals: Intervals) -> bool {
        let is_due = self.questions_left > 0 && now >= self.answer_by;
        if is_due {
            (self.questions_left, self.answer_by) = (self.questions_left - 1, now + intervals.gossip);
        }
        is_due
    }

    /// Schedules the next retry: after a longer backoff if this node has sent something, and else when a wait ends.
    pub fn schedule(&mut self, now: Instant, intervals: Intervals, has_sent: bool) {
        self.retry_at = if has_sent {
            self.wait = (self.wait * 2).max(intervals.gossip).min(intervals.probe * WAIT_INTERVALS_MAX);
            Some(now + self.wait)
        } else {
            let overdue_at = self.unsettled_since.map(|since| since + intervals.probe * PATIENCE_INTERVALS);
            let ends = self.shrinks_at.into_iter().chain(overdue_at).chain([self.retires_from, self.leads_from]);
            ends.filter(|at| now < *at).min()
        };
        self.retry_by(now, self.answer_by);
    }
}

/// The members of a list of seats, in ascending order.
pub(crate) type Names = ArrayVec<NodeId, SEATS_MAX>;

/// How suitable a member is as a voter. The best comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fitness {
    /// The member has the voters' tag, and votes.
    Votes,
    /// The member votes, but no longer has the voters' tag.
    Retiring,
    /// The member is up, but has not voted lately.
    Silent,
    /// The member is dead, forgotten, or in an unreachable zone.
    Down,
    /// The member has left, or was removed.
    Left,
}

/// Returns the members that should have seats. `holders` have a place (*seat*) in the present list, and are candidates whatever
/// their [`Fitness`]. `others` are candidates only if they vote.
///
/// Every voter that votes gets a seat. The other holders keep theirs only to fill the `declared` number, so a departed
/// voter loses its seat as soon as there is a successor. With `may_shrink`, there may be fewer seats than declared.
pub(crate) fn choose(
    declared: usize,
    may_shrink: bool,
    holders: &[NodeId],
    others: impl Iterator<Item = NodeId>,
    fitness: impl Fn(NodeId) -> Fitness,
) -> Names {
    let fitness = &fitness;
    let those = |wanted| holders.iter().copied().filter(move |id| fitness(*id) == wanted);
    let newcomers = others.filter(|id| !holders.contains(id) && fitness(*id) == Fitness::Votes);
    let mut seats: Names = those(Fitness::Votes).chain(newcomers).take(SEATS_MAX).collect();
    let vacant = |seats: &Names| declared.min(SEATS_MAX).saturating_sub(seats.len());
    let spare = [Fitness::Retiring, Fitness::Silent, Fitness::Down].into_iter().flat_map(those);
    seats.extend(spare.take(vacant(&seats)));

    // Drop the voters that have left if that lowers the quorum, and a majority of `declared` remains.
    let left = those(Fitness::Left).count().min(vacant(&seats));
    let is_enough = may_shrink && seats.len() >= SEATS_KEPT.max(majority_of(declared));
    if !is_enough || majority_of(seats.len()) == majority_of(seats.len() + left) {
        seats.extend(those(Fitness::Left).take(left));
    }
    seats.sort_unstable();
    seats
}

#[cfg(test)]
mod tests {
    use super::*;

    const FENCED: Intervals = Intervals { probe: Span::millis(10), gossip: Span::millis(50), ttl: Some(Span::secs(1)) };

    fn at(millis: u64) -> Instant {
        Instant::ZERO + Span::millis(millis)
    }

    #[test]
    fn retries_back_off_until_there_is_news() {
        let mut pacing = Pacing::default();
        let retry = |pacing: &mut Pacing, has_sent| {
            pacing.schedule(at(0), FENCED, has_sent);
            pacing.retry_at()
        };
        assert_eq!([true; 5].map(|sent| retry(&mut pacing, sent)), [50, 100, 200, 320, 320].map(|ms| Some(at(ms))));
        pacing.hurry(at(0));
        assert_eq!([true, false].map(|sent| retry(&mut pacing, sent)), [Some(at(50)), None]);
        pacing.note_new_seats(at(0), FENCED);
        assert_eq!(retry(&mut pacing, false), Some(at(3_000)), "a voter without the tag may be due");
        assert_eq!([2_999, 3_000].map(|now| pacing.may_retire(at(now))), [false, true]);
    }

    #[test]
    fn waits_begin_anew_when_their_cause_has_ended() {
        let mut pacing = Pacing::default();
        let cases = [
            (0, true, (false, false), "a voter has left"),
            (39, true, (false, false), "the preferred leader still has time"),
            (40, true, (true, false), "others may step in"),
            (999, true, (true, false), "the voter may still restart"),
            (1_000, true, (true, true), "its seat may go"),
            (1_001, false, (true, false), "it is back"),
            (1_002, true, (false, false), "and has left again"),
        ];
        for (now, has_left, expected, why) in cases {
            pacing.note_can_shrink(at(now), FENCED, has_left);
            assert_eq!(
                (pacing.note_unsettled(at(now), FENCED, has_left), pacing.may_shrink(at(now))),
                expected,
                "{why}"
            );
        }
    }

    #[test]
    fn ballots_are_spaced() {
        let mut pacing = Pacing::default();
        assert_eq!([0, 49, 50].map(|now| pacing.begin_ballot(at(now), FENCED)), [true, false, true]);
    }

    /// Each letter of `voters` is one voter's fitness. Those before the dot have a seat. Returns the new seats'
    /// letters.
    fn chosen(declared: usize, voters: &str) -> String {
        let letters = voters.replace('.', "").into_bytes();
        let ids: Vec<NodeId> = (0..letters.len() as u64).map(NodeId::from_u64).collect();
        let (holders, others) = ids.split_at(voters.find('.').expect("a dot"));
        let letter = |id: NodeId| char::from(letters[id.as_u64() as usize]);
        let fitness = |id| match letter(id) {
            'v' => Fitness::Votes,
            'r' => Fitness::Retiring,
            's' => Fitness::Silent,
            'd' => Fitness::Down,
            _ => Fitness::Left,
        };
        choose(declared, true, holders, others.iter().copied(), fitness).into_iter().map(letter).collect()
    }

    #[test]
    fn seats_follow_the_voters() {
        let cases = [
            (3, "vvv.vv", "vvvvv", "all voters get seats, whatever is declared"),
            (3, "vvv.s", "vvv", "but only when they vote"),
            (3, "vvd.", "vvd", "a dead voter may be on the other side"),
            (3, "vvd.v", "vvv", "a successor takes its seat"),
            (3, "vvr.", "vvr", "a voter without the tag waits for a successor"),
            (3, "vvrd.", "vvr", "and is better than a dead one"),
            (3, "vvl.", "vvl", "three seats stay three"),
            (5, "vvvvl.", "vvvvl", "four seats would need the same majority"),
            (5, "vvvll.", "vvv", "three need a lower one"),
            (5, "vvvdd.", "vvvdd", "silence is no consent"),
            (7, "vvvllll.", "vvvllll", "no majority of the declared voters would remain"),
        ];
        for (declared, voters, expected, why) in cases {
            assert_eq!(chosen(declared, voters), expected, "{why}");
        }
        assert_eq!(chosen(3, &format!("vvv.{}", "v".repeat(40))).len(), SEATS_MAX);
    }
}
