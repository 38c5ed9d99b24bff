//! Decides when this node gossips the [ends](super::ends) of departed origins, and which of them.

use crate::bounded::MemberSlot;
use crate::context::Context;
use crate::members::Members;
use crate::rumors::messages::rumor_ends::{NextEnds, RawRumorEnd};
use crate::rumors::origins::ForgottenOrigins;
use crate::types::{Instant, Phase, Span};
use crate::wire::Writer;

/// The last sequence number of a departed origin is gossiped until its last rumor is this old.
const SENT_FOR: Span = Span::secs(86_400);
/// After a member has come up, the last sequence numbers of departed origins are gossiped in this many rounds, one
/// [`Members::settle_time`] apart. If all nodes do so, that member gets none with a probability of e^-12.
const QUICK_ROUNDS: u8 = 12;

/// The schedule for gossiping the last sequence numbers of departed origins ([`RawRumorEnd`]).
#[derive(Debug, Default)]
pub(in crate::rumors) struct EndRounds {
    /// The time of the next round. `None` while this node knows no departed origin to gossip about.
    due: Option<Instant>,
    /// The number of [`QUICK_ROUNDS`] that remain.
    quick: u8,
    /// The index in the cache of forgotten origins with which the next datagram begins.
    cursor: usize,
}

impl EndRounds {
    /// Returns the time of the next round.
    pub const fn due(&self) -> Option<Instant> {
        self.due
    }

    /// Schedules a round for this time at the latest. Returns the time of the next round.
    pub fn schedule_by(&mut self, at: Instant) -> Instant {
        *self.due.insert(self.due.map_or(at, |due| due.min(at)))
    }

    /// Begins the [`QUICK_ROUNDS`]. Returns the time of the next round.
    pub fn hasten(&mut self, now: Instant, settle: Span) -> Instant {
        debug_assert!(self.due.is_some(), "there are ends to gossip");
        self.quick = QUICK_ROUNDS;
        self.schedule_by(now + settle)
    }

    /// Sends [`RawRumorEnd`]s to a random member, if a round is due.
    pub fn send_due(&mut self, cx: &mut Context, members: &Members, forgotten: &mut ForgottenOrigins) {
        let now = cx.now();
        if self.due.is_none_or(|due| now < due) {
            return;
        }
        if !forgotten.has_recent(now - SENT_FOR) || !cx.params.rumor_digests {
            self.due = None;
            return;
        }
        let mut drawn = [MemberSlot::NONE; 1];
        if cx.phase() == Phase::Joined && members.roster.sample_all(&mut cx.rng, &mut drawn, |_| true) > 0 {
            // If the outbox is full, a later round makes up for this one.
            let _queued = cx.try_push(members.table.outgoing(drawn[0], NextEnds.into()));
        }
        self.note_round(now, members.settle_time(), cx.params.rumor_retention);
    }

    fn note_round(&mut self, now: Instant, settle: Span, retention: Span) {
        self.quick = self.quick.saturating_sub(1);
        self.due = Some(now + if self.quick > 0 { settle } else { retention });
    }

    /// Writes as many [`RawRumorEnd`]s as fit. The next datagram continues with the rest.
    pub fn write(&mut self, now: Instant, forgotten: &ForgottenOrigins, writer: &mut Writer<'_>) {
        let ends = forgotten.published_after(now - SENT_FOR, self.cursor);
        let records = ends.clone().map(|end| RawRumorEnd::new(end.last, now.since(end.published_at)));
        let written = RawRumorEnd::write(writer, records);
        let unwritten = { ends }.nth(written).map(|end| end.index);
        self.cursor = unwritten.or_else(|| forgotten.first_unread(self.cursor)).unwrap_or(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn twelve_quick_rounds_follow_a_newcomer() {
        let (mut rounds, at) = (EndRounds::default(), |secs| Instant::ZERO + Span::secs(secs));
        assert_eq!([60, 90].map(|secs| rounds.schedule_by(at(secs))), [at(60); 2], "an earlier round stays");
        assert_eq!(rounds.hasten(at(0), Span::secs(1)), at(1));
        for (now, next) in (1..12).map(|secs| (secs, secs + 1)).chain([(12, 72), (72, 132)]) {
            rounds.note_round(at(now), Span::secs(1), Span::secs(60));
            assert_eq!(rounds.due(), Some(at(next)), "after the round at {now} s");
        }
    }
}
