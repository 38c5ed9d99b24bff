//! Gossips the *end* of each departed origin: its last sequence number, after its rumors have expired.
//!
//! Digests and the fingerprint cover an origin that has died, left or restarted only for the retention time. A member
//! that is away for longer would never learn that it has missed rumors. So each node sends the ends that it remembers
//! to a random member: several times after a member has come up, and otherwise once in each retention time. The
//! receiver reports the rumors that it lacks as lost.
//!
//! Ends are pushed, not compared, because members of protocol versions below 4 would not count them in the fingerprint.
//! A cluster without departed origins sends nothing for them.

use super::missing::is_instance_up;
use crate::bounded::{MemberSlot, OriginSlot};
use crate::context::{Context, Sender, Timer};
use crate::members::Members;
use crate::rumors::Rumors;
use crate::rumors::messages::rumor_ends::{NextEnds, RawRumorEnd};
use crate::types::{DropReason, Instant, Phase, Span};
use crate::wire::Writer;

/// The last sequence number of a departed origin is gossiped until its last rumor is this old.
const SENT_FOR: Span = Span::secs(86_400);
/// After a member has come up, the last sequence numbers of departed origins are gossiped in this many rounds, one
/// [`Members::settle_time`] apart. If all nodes do so, that member gets none with a probability of e^-12.
const QUICK_ROUNDS: u8 = 12;
/// The first protocol version that processes a [`RawRumorEnd`].
const ENDS_VERSION: u8 = 4;

/// The schedule for gossiping the last sequence numbers of departed origins ([`RawRumorEnd`]).
#[derive(Debug, Default)]
pub(in crate::rumors) struct EndRounds {
    /// The time of the next round. `None` while this node knows no departed origin to gossip about.
    pub due: Option<Instant>,
    /// The number of [`QUICK_ROUNDS`] that remain.
    quick: u8,
    /// The index in the cache of forgotten origins with which the next datagram begins.
    cursor: usize,
}

impl Rumors {
    /// Remembers the last sequence number of a departed origin whose rumors have expired, and schedules its gossip.
    pub(in crate::rumors) fn remember_end(&mut self, cx: &mut Context, origin: OriginSlot) {
        let record = self.origins.get(origin);
        if record.window.complete() > 0 {
            self.forgotten.remember(record.id, record.boot, record.window.complete(), record.last_published);
            self.send_ends_by(cx, cx.now() + cx.params.rumor_retention);
        }
    }

    /// Gossips the last sequence numbers of departed origins more often, because a member has come up that may have
    /// missed their rumors.
    pub(crate) fn hasten_ends(&mut self, cx: &mut Context, members: &Members) {
        if self.end_rounds.due.is_some() && cx.phase() == Phase::Joined {
            self.end_rounds.quick = QUICK_ROUNDS;
            self.send_ends_by(cx, cx.now() + members.settle_time());
        }
    }

    /// Schedules the gossip about departed origins for this time at the latest.
    fn send_ends_by(&mut self, cx: &mut Context, at: Instant) {
        let due = self.end_rounds.due.map_or(at, |due| due.min(at));
        self.end_rounds.due = Some(due);
        cx.arm_earlier(Timer::Rumors, due);
    }

    /// Sends [`RawRumorEnd`]s to a random member, if a round is due.
    pub(super) fn send_due_ends(&mut self, cx: &mut Context, members: &Members) {
        let now = cx.now();
        if self.end_rounds.due.is_none_or(|due| now < due) {
            return;
        }
        let has_any = self.forgotten.published_after(now - SENT_FOR, 0).next().is_some();
        if !has_any || !cx.params.rumor_digests {
            self.end_rounds.due = None;
            return;
        }
        let mut drawn = [MemberSlot::NONE; 1];
        let reads_ends = |slot| members.table.get(slot).protocol.1 >= ENDS_VERSION;
        if cx.phase() == Phase::Joined && members.roster.sample_all(&mut cx.rng, &mut drawn, reads_ends) > 0 {
            // If the outbox is full, a later round makes up for this one.
            let _queued = cx.try_push(members.outgoing(drawn[0], NextEnds.into()));
        }
        let rounds = &mut self.end_rounds;
        rounds.quick = rounds.quick.saturating_sub(1);
        rounds.due = Some(now + if rounds.quick > 0 { members.settle_time() } else { cx.params.rumor_retention });
    }

    /// Writes as many [`RawRumorEnd`]s as fit. The next datagram continues with the rest.
    pub(crate) fn write_ends(&mut self, cx: &Context, writer: &mut Writer<'_>) {
        let ends = self.forgotten.published_after(cx.now() - SENT_FOR, self.end_rounds.cursor);
        let records = ends.clone().map(|end| RawRumorEnd::new(end.last, cx.now().since(end.published_at)));
        let written = RawRumorEnd::write(writer, records);
        self.end_rounds.cursor = { ends }.nth(written).map_or(0, |end| end.index);
    }

    /// Processes the last sequence numbers of departed origins, and reports the rumors that this node has missed as
    /// lost.
    pub(crate) fn on_ends(&mut self, cx: &mut Context, members: &Members, sender: Sender, ends: &[RawRumorEnd]) {
        if sender.slot.is_none() {
            return cx.counters.count_drop(DropReason::UnknownSender);
        }
        // Ages are too low in a datagram that waited in the socket while this process was paused.
        if cx.phase() != Phase::Joined || self.starting || members.reads_old_datagrams(cx) {
            return;
        }
        for end in ends {
            if cx.handles(end.last().origin) && self.has_missed(cx, members, end) {
                self.give_up_to_end(cx, members, end);
            }
        }
    }

    /// Whether the last rumor of a departed origin was published after this node joined, cannot arrive any more, and
    /// was neither delivered nor reported.
    fn has_missed(&self, cx: &Context, members: &Members, end: &RawRumorEnd) -> bool {
        let (last, published_at) = (end.last(), cx.now() - end.age());
        let is_due = end.age() >= cx.params.rumor_retention && self.joined_at.is_some_and(|at| at < published_at);
        // Rumors of an origin that is up are repaired through digests instead.
        if !is_due || self.is_own(cx, last.origin, last.boot) || is_instance_up(cx, members, last.origin, last.boot) {
            return false;
        }
        if let Some(origin) = self.origins.find(last.origin, last.boot) {
            return self.origins.get(origin).window.complete() < last.sequence;
        }
        match self.forgotten.watermark(last.origin, last.boot) {
            // The origin may be unknown only because the cache of removed origins has evicted it. The margin is needed
            // because members estimate the time of a publication differently.
            0 => self.forgotten.dropped_until().is_none_or(|at| at + members.settle_time() < published_at),
            watermark => watermark < last.sequence,
        }
    }

    /// Gives up all missing rumors of a departed origin, and gossips its last sequence number to other members.
    fn give_up_to_end(&mut self, cx: &mut Context, members: &Members, end: &RawRumorEnd) {
        let (last, published_at) = (end.last(), cx.now() - end.age());
        let known = self.origins.find(last.origin, last.boot);
        let Some(origin) = known.or_else(|| self.add_origin(cx, members, (last.origin, last.boot), 0)) else { return };
        let record = self.origins.get(origin);
        if last.sequence > record.window.highest().saturating_add(self.plausible_ahead(cx, record)) {
            return cx.note_implausible_rumor(false);
        }
        self.note_if_end_of_predecessor(cx, origin, last.sequence);
        let record = self.origins.get_mut(origin);
        record.last_published = if known.is_some() { record.last_published.max(published_at) } else { published_at };
        record.window.note_used(last.sequence);
        self.give_up(cx, members, origin, last.sequence);
        self.remember_end(cx, origin);
        self.hasten_ends(cx, members);
    }
}
