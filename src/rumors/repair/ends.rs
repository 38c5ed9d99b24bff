//! Gossips the *end* of each departed origin: its last sequence number, after its rumors have expired.
//!
//! Digests and the fingerprint cover an origin that has died, left or restarted only for the retention time. A member
//! that is away for longer would never learn that it has missed rumors. So each node sends the ends that it remembers
//! to a random member: several times after a member has come up, and otherwise once in each retention time. The
//! receiver reports the rumors that it lacks as lost.
//!
//! Ends are pushed, and no fingerprint covers them.
//! A cluster without departed origins sends nothing for them.

use crate::bounded::OriginSlot;
use crate::context::{Context, Sender, Timer};
use crate::members::Members;
use crate::rumors::Rumors;
use crate::rumors::messages::rumor_ends::RawRumorEnd;
use crate::rumors::origins::{PLAUSIBLE_AHEAD, Step, is_instance_up};
use crate::types::{DropReason, Phase};

impl Rumors {
    /// Remembers the last sequence number of a departed origin whose rumors have expired, and schedules its gossip.
    pub(in crate::rumors) fn remember_end(&mut self, cx: &mut Context, members: &Members, origin: OriginSlot) {
        let record = self.origins.get(origin);
        if record.window.complete() > 0 {
            let is_news = self.forgotten.watermark(record.id, record.boot) < record.window.complete();
            self.forgotten.remember(record.id, record.boot, record.window.complete(), record.last_published);
            cx.arm_earlier(Timer::Rumors, self.end_rounds.schedule_by(cx.now() + cx.params.rumor_retention));
            if is_news {
                self.hasten_ends(cx, members);
            }
        }
    }

    /// Gossips the last sequence numbers of departed origins more often, because a member has come up that may have
    /// missed their rumors.
    pub(crate) fn hasten_ends(&mut self, cx: &mut Context, members: &Members) {
        if self.end_rounds.due().is_some() && cx.phase() == Phase::Joined {
            cx.arm_earlier(Timer::Rumors, self.end_rounds.hasten(cx.now(), members.settle_time()));
        }
    }

    /// Processes the last sequence numbers of departed origins, and reports the rumors that this node has missed as
    /// lost.
    pub(crate) fn on_ends(&mut self, cx: &mut Context, members: &Members, sender: Sender, ends: &[RawRumorEnd]) {
        if sender.slot.is_none() {
            return cx.counters.count_drop(DropReason::UnknownSender);
        }
        // Ages are too low in a datagram that waited in the socket while this process was paused.
        if cx.phase() != Phase::Joined || self.starting || members.pauses.reads_old_datagrams(cx) {
            return;
        }
        let Some(joined_at) = self.before_join.joined_at() else { return };
        for end in ends {
            let last = end.last();
            // Rumors of an origin that is up are repaired through digests instead.
            let is_up = self.is_own(cx, last.origin, last.boot) || is_instance_up(cx, members, last.origin, last.boot);
            if is_up || !cx.handles(last.origin) || end.age() < cx.params.rumor_retention {
                continue;
            }
            let published_at = cx.now() - end.age();
            if joined_at < published_at {
                if self.has_missed(cx, members, end) {
                    self.give_up_to_end(cx, members, end);
                }
                continue;
            }
            // An older end is only passed on. All members of that time may restart before an absent one is back.
            let is_unknown = self.origins.find(last.origin, last.boot).is_none();
            // A newcomer's end can be too old by the retention time. Adopting it would hide a loss at this node.
            let was_member = members.past_instances.contains(last.boot)
                || members.table.find(last.origin).is_some_and(|slot| members.table.get(slot).boot.tag() == last.boot);
            let may_be_owed = was_member && joined_at < published_at + cx.params.rumor_retention;
            if is_unknown
                && !may_be_owed
                && last.sequence <= PLAUSIBLE_AHEAD
                && self.forgotten.adopt(last, published_at)
            {
                self.end_rounds.schedule_by(cx.now() + cx.params.rumor_retention);
                self.hasten_ends(cx, members);
            }
        }
    }

    /// Whether the last rumor of a departed origin was neither delivered nor reported.
    fn has_missed(&self, cx: &Context, members: &Members, end: &RawRumorEnd) -> bool {
        let (last, published_at) = (end.last(), cx.now() - end.age());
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
        let record = self.origins.get_mut(origin);
        self.before_join.note_if_end_of_predecessor(cx, record, last.sequence);
        record.last_published = if known.is_some() { record.last_published.max(published_at) } else { published_at };
        record.window.note_used(last.sequence);
        let step = Step::towards(cx, &self.origins, origin, last.sequence);
        self.give_up(cx, members, step);
        if step.is_last() {
            self.remember_end(cx, members, origin);
        }
    }
}
