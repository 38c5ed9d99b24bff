//! Passes on the *end* of each origin that has gone: its last sequence number, after its rumors have expired.
//!
//! Digests and the fingerprint cover an origin that has died, left or restarted only for the retention time. A member
//! that is away for longer would never learn that it has missed rumors. So each node sends a page of its ends to a random
//! member in [rounds](EndRounds). The receiver reports the rumors that it lacks as lost, and requests the next
//! page if this one had news.
//!
//! The age of an end is no estimate, but a lower bound: the time since a node had the rumor, or heard of it. So a
//! rumor that seems older than a member's join is older.

use super::digests::digest_without_rumors;
use crate::bounded::{MemberSlot, OriginSlot};
use crate::context::{Context, Sender, Timer};
use crate::events::Notice;
use crate::members::Members;
use crate::rumors::Rumors;
use crate::rumors::messages::rumor_ends::{Ends, RawEndsRequest, RawRumorEnd};
use crate::rumors::origins::{
    ENDS_MIN, Instance, Mark, Marks, PLAUSIBLE_AHEAD, Standing, Start, Step, is_instance_up, is_own,
};
use crate::rumors::repair::before_join::losses::emit_lost;
use crate::types::{DropReason, Instant, Phase, RumorId, Span};
use crate::wire::Writer;

/// Counts the ends whose rumors this node has lost, until none has come for the retention time.
#[derive(Debug, Default)]
pub(crate) struct LostEnds {
    count: usize,
    last_at: Instant,
}

impl LostEnds {
    fn count(&self, cx: &Context) -> usize {
        if cx.now().since(self.last_at) < cx.params.rumor_retention { self.count } else { 0 }
    }

    /// Whether they could fill a member's table, so that older ones may be forgotten.
    fn are_many(&self, cx: &Context) -> bool {
        self.count(cx) >= ENDS_MIN
    }

    /// Counts further ends, and tells the program when they have become many.
    fn add(&mut self, cx: &mut Context, count: usize) {
        let were_many = self.are_many(cx);
        *self = Self { count: self.count(cx) + count, last_at: cx.now() };
        if !were_many && self.are_many(cx) {
            cx.notify(Notice::MoreRumorsLost);
        }
    }
}

/// Returns the wire form of a mark.
pub(super) fn record_of(cx: &Context, mark: &Mark) -> RawRumorEnd {
    RawRumorEnd::new(mark.last(), cx.now().since(mark.published_by))
}

impl Rumors {
    /// Sends the ends more often for a while, because this node or another member has come up.
    pub(crate) fn hasten_ends(&mut self, cx: &mut Context, members: &Members) {
        if self.marks.has_ends() && cx.phase() == Phase::Joined {
            cx.arm_earlier(Timer::Rumors, self.end_rounds.hasten(cx.now(), members.settle_time()));
        }
    }

    /// Writes one mark, or as many ends as fit.
    pub(crate) fn write_ends(&self, cx: &Context, ends: &Ends, writer: &mut Writer<'_>) {
        let first = ends.first.instance();
        let _written = if ends.is_alone {
            RawRumorEnd::write(
                writer,
                first.and_then(|first| self.marks.get(first)).iter().map(|mark| record_of(cx, mark)),
            )
        } else {
            RawRumorEnd::write(writer, self.marks.ends_from(first).map(|mark| record_of(cx, mark)))
        };
    }

    pub(crate) fn on_ends_request(&self, cx: &mut Context, members: &Members, sender: Sender, first: &RawEndsRequest) {
        if !members.table.is_member(&sender) {
            return cx.counters.count_drop(DropReason::UnknownSender);
        }
        match first.instance() {
            Some((id, _)) if !cx.handles(id) => return,
            Some(_) => {}
            None => cx.pass_to_all(),
        }
        // The requester has the end that it names.
        let has_more = self.marks.ends_from(first.instance()).nth(first.instance().is_some().into()).is_some();
        if has_more && let Err(reason) = cx.answer(sender, Ends { first: *first, is_alone: false }.into()) {
            cx.counters.count_drop(reason);
        }
    }

    /// Handles a member that has missed hundreds of ends. Its own ends may be older than this node remembers.
    pub(crate) fn on_long_separation(&mut self, cx: &mut Context) {
        if self.marks.may_have_dropped(Instant::EARLIEST) {
            self.lost_ends.add(cx, ENDS_MIN);
        }
    }

    /// Processes the ends of another member, and requests its older ones if one was new. Returns `true` once, when this node
    /// has missed so many that members may have forgotten others.
    pub(crate) fn on_ends(
        &mut self,
        cx: &mut Context,
        members: &Members,
        sender: Sender,
        ends: &[RawRumorEnd],
    ) -> bool {
        let Some(slot) = sender.slot else {
            cx.counters.count_drop(DropReason::UnknownSender);
            return false;
        };
        let knows_starts = cx.phase() == Phase::Joined && !self.starting;
        // Ages are too low in a datagram that waited in the socket while this process was paused.
        if !knows_starts || members.pauses.reads_old_datagrams(cx) {
            return false;
        }
        let (mut has_news, had_many) = (false, self.lost_ends.are_many(cx));
        for end in ends {
            if cx.handles(end.last().origin) && !is_own(cx, end.last().origin, end.last().boot) {
                has_news |= self.on_end(cx, members, sender, end.last(), cx.now() - end.age());
            }
        }
        if has_news && let Some(oldest) = ends.last() {
            let request = RawEndsRequest::new(Some((oldest.last().origin, oldest.last().boot)));
            // If the outbox is full, a later round makes up for it.
            let _queued = cx.try_push(members.table.outgoing(slot, request.into()));
        }
        !had_many && self.lost_ends.are_many(cx)
    }

    /// Processes one end. Returns whether this node did not know of its rumor.
    fn on_end(&mut self, cx: &mut Context, members: &Members, sender: Sender, last: RumorId, by: Instant) -> bool {
        let RumorId { origin: id, boot, sequence } = last;
        let (known, is_up) = (self.origins.find(id, boot), is_instance_up(cx, members, id, boot));
        let mark = self.marks.get((id, boot));
        let highest = known.map_or(mark.map_or(0, |mark| mark.sequence), |slot| self.origins.get(slot).last().sequence);
        if sequence > highest.saturating_add(PLAUSIBLE_AHEAD) {
            cx.note_implausible_rumor(false);
            return false;
        }
        let has_expired = !is_up && cx.now().since(by) >= cx.params.rumor_retention;
        if let Some(origin) = known {
            let is_accounted_for = self.origins.get(origin).lacks_none() && !self.before_join.defers(origin);
            if sequence <= highest && is_accounted_for {
                return false;
            }
            self.origins.note_shown(origin, sequence, by);
            let is_old = !is_up && note_if_end_predates_join(self, cx, origin, sequence, by);
            self.note_origin_change(cx, members, origin);
            let is_worth_requests = !has_expired && !is_old;
            if !is_worth_requests && sequence > self.origins.get(origin).window.complete() {
                self.give_up(cx, members, Step::towards(cx, &self.origins, origin, sequence));
                return sequence > highest;
            }
        } else {
            // The rumors of an origin that is up are repaired through the fingerprint.
            let Some(from) = first_unknown(self, cx, members, last, mark, by).filter(|_| !is_up) else { return false };
            let is_after_join =
                |mark: Mark| mark.standing != Standing::Inherited && self.was_member_at(mark.published_by);
            if self.before_join.is_before_join(cx, by) && !mark.is_some_and(is_after_join) {
                let standing = mark.map_or(Standing::Inherited, |mark| mark.standing);
                return self.marks.keep(cx, Mark::new(last, standing, by, cx.now()));
            }
            if has_expired {
                let is_kept = self.marks.keep(cx, Mark::new(last, Standing::Ended, by, cx.now()));
                if is_kept {
                    emit_lost(cx, (id, boot), from, sequence);
                }
                self.lost_ends.add(cx, if is_kept { 1 } else { ENDS_MIN });
                return is_kept;
            }
            if from <= highest {
                self.marks.remove((id, boot));
            }
        }
        // Another member may still have the rumors, but the sender has none.
        self.on_digest(cx, members, sender, &digest_without_rumors(last));
        if let Some(slot) = self.origins.find(id, boot).filter(|slot| self.origins.get(*slot).last() == last) {
            let record = self.origins.get_mut(slot);
            record.shown_at = record.shown_at.min(by);
        }
        sequence > highest
    }
}

/// Returns the first rumor up to `last` that this node has to account for, if there is one. The origin is not in the
/// table, and `mark` is its mark.
fn first_unknown(
    rumors: &Rumors,
    cx: &Context,
    members: &Members,
    last: RumorId,
    mark: Option<Mark>,
    by: Instant,
) -> Option<u64> {
    match mark {
        // Members notice the end of an origin at slightly different times.
        None => (!rumors.marks.may_have_dropped(by - members.settle_time())).then_some(1),
        Some(mark) if mark.sequence < last.sequence => Some(mark.sequence + 1),
        // The inherited end was restored with a wrong wall clock.
        Some(mark) => (mark.standing == Standing::Inherited
            && mark.sequence == last.sequence
            && rumors.before_join.is_clearly_after_join(cx, by))
        .then_some(1),
    }
}

/// Excludes the rumors up to an end from loss reports if it is older than the join, unless this node knows better.
fn note_if_end_predates_join(
    rumors: &mut Rumors,
    cx: &Context,
    origin: OriginSlot,
    sequence: u64,
    by: Instant,
) -> bool {
    let record = rumors.origins.get(origin);
    let has_later = record.window.complete() > record.maybe_before_join
        && !rumors.before_join.defers(origin)
        && rumors.was_member_at(record.last_published);
    let is_old = rumors.before_join.is_before_join(cx, by) && record.start != Start::Known && !has_later;
    if is_old {
        rumors.origins.get_mut(origin).note_before_join(sequence);
    }
    is_old
}

/// After a member has come up, the ends are sent in this many rounds, one [`Members::settle_time`] apart. If all nodes
/// do so, that member gets none with a probability of e^-12.
const QUICK_ROUNDS: u8 = 12;
/// The number of ends that fit into any datagram.
const PAGE_MIN: usize = 40;

/// The schedule of the rounds.
#[derive(Debug, Default)]
pub(crate) struct EndRounds {
    /// The time of the next round. `None` while this node has no ends.
    due: Option<Instant>,
    /// The number of [`QUICK_ROUNDS`] that remain.
    quick: u8,
    /// Whether the last round has sent the newest ends. Quick rounds do so every other time.
    was_newest: bool,
    /// The end with which the other rounds go on, or `None` for the newest.
    cursor: Option<Instance>,
}

impl EndRounds {
    /// Returns the time of the next round.
    pub const fn due(&self) -> Option<Instant> {
        self.due
    }

    /// Begins the [`QUICK_ROUNDS`]. Returns the time of the next round.
    pub fn hasten(&mut self, now: Instant, settle: Span) -> Instant {
        self.quick = QUICK_ROUNDS;
        *self.due.insert(self.due.map_or(now + settle, |due| due.min(now + settle)))
    }

    /// Sends a page to a random member, if a round is due.
    pub fn send_due(&mut self, cx: &mut Context, members: &Members, marks: &Marks) {
        let now = cx.now();
        if self.due.is_none_or(|due| now < due) {
            return;
        }
        if !marks.has_ends() || !cx.params.rumor_digests {
            self.due = None;
            return;
        }
        let mut drawn = [MemberSlot::NONE; 1];
        if cx.phase() == Phase::Joined && members.roster.sample_all(&mut cx.rng, &mut drawn, |_| true) > 0 {
            let ends = Ends { first: RawEndsRequest::new(self.next_page(marks)), is_alone: false };
            // If the outbox is full, a later round makes up for this one.
            let _queued = cx.try_push(members.table.outgoing(drawn[0], ends.into()));
        }
        self.note_round(now, members.settle_time(), cx.params.rumor_retention);
    }

    fn next_page(&mut self, marks: &Marks) -> Option<Instance> {
        self.was_newest = self.quick > 0 && !self.was_newest;
        if self.was_newest {
            return None;
        }
        let next = marks.ends_from(self.cursor).nth(PAGE_MIN).map(|mark| (mark.id, mark.boot));
        core::mem::replace(&mut self.cursor, next)
    }

    fn note_round(&mut self, now: Instant, settle: Span, retention: Span) {
        self.quick = self.quick.saturating_sub(1);
        self.due = Some(now + if self.quick > 0 { settle } else { retention });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn twelve_quick_rounds_follow_a_newcomer() {
        let (mut rounds, at) = (EndRounds::default(), |secs| Instant::ZERO + Span::secs(secs));
        assert_eq!([1, 9].map(|secs| rounds.hasten(at(0), Span::secs(secs))), [at(1); 2], "an earlier round stays");
        for (now, next) in (1..12).map(|secs| (secs, secs + 1)).chain([(12, 72), (72, 132)]) {
            rounds.note_round(at(now), Span::secs(1), Span::secs(60));
            assert_eq!(rounds.due(), Some(at(next)), "after the round at {now} s");
        }
    }
}
