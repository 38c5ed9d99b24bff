//! Tracks whether this node's own rumors would outlive it: which are not sent yet, and which another member holds.

use super::pacing::OwnStream;
use crate::bounded::{MemberSlot, OriginSlot};
use crate::context::Context;
use crate::life::handover::Confirmation;
use crate::members::Members;
use crate::rumors::Rumors;
use crate::types::Instant;
use crate::wire::Digest;

/// The number of unconfirmed rumors that a search looks at for each unsent one that it wants. It presumes the older ones
/// unsent, as long as any rumor is.
const SEARCHED_MAX: usize = 4_096;

/// The confirmations of this node's own rumors, from the digests of other members.
#[derive(Debug)]
pub(in crate::rumors) struct Confirmed {
    /// The highest watermark of a member that can supply these rumors.
    sequence: u64,
    /// The last time at which a member still lacked some.
    lacked_at: Instant,
    /// The highest watermark of any member, even if it does not retain these rumors any more.
    arrived: u64,
    /// The last time at which a member was asked for its digest.
    asked_at: Instant,
}

impl Confirmed {
    pub(in crate::rumors) const NONE: Self =
        Self { sequence: 0, lacked_at: Instant::EARLIEST, arrived: 0, asked_at: Instant::EARLIEST };
}

impl Rumors {
    /// Notes the digest of another member, if it is about this node's own rumors.
    pub(in crate::rumors) fn note_confirmation(
        &mut self,
        cx: &Context,
        (origin, sender): (OriginSlot, Option<MemberSlot>),
        digest: &Digest,
    ) {
        if !self.is_own(cx, digest.origin, digest.boot) {
            return;
        }
        if let Some(sender) = sender {
            let own = OwnStream { store: &self.store, origin, last: self.last_own() };
            self.pacing.note_digest(own, sender, digest);
        }
        self.confirmed.arrived = self.confirmed.arrived.max(digest.complete);
        if digest.kept > 0 {
            self.confirmed.sequence = self.confirmed.sequence.max(digest.complete);
        }
        if digest.complete < self.last_own() {
            self.confirmed.lacked_at = cx.now();
        }
    }

    /// Returns the sequence number of this node's last rumor, or 0.
    pub(crate) fn last_own(&self) -> u64 {
        self.published.map_or(0, |last| last.sequence)
    }

    /// Returns how many of this node's rumors up to the sequence number `last` wait for their eager push or their first
    /// gossip round, but at most `max`. Those that another member has confirmed do not count, and none does if no other
    /// member is up.
    pub(crate) fn unsent_up_to(&self, cx: &Context, members: &Members, last: u64, max: usize) -> u32 {
        let own = self.origins.find(cx.me.id, cx.me.boot.tag());
        let (Some(own), 1..) = (own, members.roster.up_len()) else { return 0 };
        let after = self.confirmed.sequence.max(self.last_own().saturating_sub(self.store.len().into()));
        let awaits_round = |index: &u32| self.gossip_queue.status(*index).is_some_and(|(_, sends)| sends == 0);
        // The newest rumors are sent last, so the search begins with them.
        let has_any = self.gossip_queue.has_unsent();
        let for_rounds = (after + 1..=last).rev().take_while(|_| has_any).enumerate().filter(|(nth, sequence)| {
            *nth >= max.saturating_mul(SEARCHED_MAX)
                || self.store.find(own, *sequence).as_ref().is_some_and(awaits_round)
        });
        let for_push = self.push_queue.all().iter().filter(|index| {
            let rumor = self.store.get(**index);
            rumor.origin == own && (after + 1..=last).contains(&rumor.sequence) && !awaits_round(index)
        });
        for_push.map(drop).chain(for_rounds.map(drop)).take(max).count() as u32
    }

    /// Says what is known of this node's rumors up to the sequence number `last`, all of which have been sent since `sent_at`.
    /// Also returns the member to ask for its digest, if that is due.
    pub(crate) fn confirmation(
        &mut self,
        cx: &mut Context,
        members: &Members,
        last: u64,
        sent_at: Instant,
    ) -> (Confirmation, Option<MemberSlot>) {
        let Some(own) = self.origins.find(cx.me.id, cx.me.boot.tag()) else { return (Confirmation::Held, None) };
        let (now, published_at) = (cx.now(), self.origins.get(own).last_published);
        let has_others = members.roster.up_len() > 0 || members.missing.count() > 0;
        let is_needed = cx.params.rumor_digests && has_others && now < published_at + cx.params.rumor_retention;
        if !is_needed || self.confirmed.sequence >= last {
            return (Confirmation::Held, None);
        }
        let active_at = sent_at.max(self.confirmed.lacked_at);
        if self.confirmed.arrived >= last {
            // A member that cannot supply them may have joined since, so others get the time to request them.
            let is_settled = now >= active_at.max(published_at) + members.settle_time();
            return (if is_settled { Confirmation::Held } else { Confirmation::Awaited }, None);
        }
        if members.roster.up_len() == 0 || now >= active_at + members.settle_time() + cx.params.ack_ceiling * 2 {
            return (Confirmation::Missing, None);
        }
        let mut peer = [MemberSlot::NONE];
        if now >= self.confirmed.asked_at + cx.params.gossip_interval
            && self.walks.peer().is_none()
            && members.roster.sample(&mut cx.rng, &mut peer, |_| true) == 1
        {
            self.confirmed.asked_at = now;
            return (Confirmation::Awaited, Some(peer[0]));
        }
        (Confirmation::Awaited, None)
    }
}
