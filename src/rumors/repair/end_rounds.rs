//! Decides when this node sends a page of its [ends](super::ends) to a random member, and which one.

use crate::bounded::MemberSlot;
use crate::context::Context;
use crate::members::Members;
use crate::rumors::messages::rumor_ends::{Ends, RawEndsRequest};
use crate::rumors::origins::{Instance, Marks};
use crate::types::{Instant, Phase, Span};

/// After a member has come up, the ends are sent in this many rounds, one [`Members::settle_time`] apart. If all nodes
/// do so, that member gets none with a probability of e^-12.
const QUICK_ROUNDS: u8 = 12;
/// The number of ends that fit into any datagram.
const PAGE_MIN: usize = 40;

/// The schedule of the rounds.
#[derive(Debug, Default)]
pub(in crate::rumors) struct EndRounds {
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
