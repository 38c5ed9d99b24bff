//! Keeps track of this node's own rumors for its handover: which are not sent yet, and which another member holds.

use crate::bounded::MemberSlot;
use crate::context::Context;
use crate::life::handover::Confirmation;
use crate::members::Members;
use crate::rumors::Rumors;
use crate::rumors::origins::is_own;
use crate::types::Instant;
use crate::wire::Digest;

/// The number of unconfirmed batches that a search looks at for each unsent rumor that it wants. It presumes the older ones
/// unsent, as long as anything waits.
const SEARCHED_MAX: usize = 512;

impl Rumors {
    /// Notes the digest of another member, if it is about this node's own rumors.
    pub(crate) fn note_confirmation(&mut self, cx: &Context, digest: &Digest) {
        if !is_own(cx, digest.origin, digest.boot) {
            return;
        }
        self.confirmed.arrived = self.confirmed.arrived.max(digest.complete);
        if digest.kept > 0 {
            self.confirmed.sequence = self.confirmed.sequence.max(digest.complete);
        }
        if digest.complete < self.last_own() {
            self.confirmed.lacked_at = cx.now();
        }
    }

    /// Returns how many of this node's rumors up to the sequence number `last` wait for their eager push or their first
    /// gossip round, but at most `max`. Those that another member has confirmed do not count, and none does if no other
    /// member is up.
    pub(crate) fn unsent_up_to(&self, cx: &Context, members: &Members, last: u64, max: usize) -> u32 {
        let own = self.origins.find(cx.me.id, cx.me.boot.tag());
        let (Some(own), 1..) = (own, members.roster.up_len()) else { return 0 };
        let after = self.confirmed.sequence;
        let is_any_unsent = self.flow.own.first().is_some()
            || self.gossip_queue.has_unsent()
            || self.flow.links.iter().any(|it| it.has_backlog());
        if !is_any_unsent {
            return 0;
        }
        let mut unsent = 0;
        // The newest rumors are sent last, so the search begins with them.
        for (nth, index) in self.store.newest_first(own).enumerate() {
            let batch = self.store.get(index);
            if batch.last() <= after || unsent >= max as u64 {
                break;
            }
            if nth >= max.saturating_mul(SEARCHED_MAX) || self.is_unsent(cx, members, index) {
                unsent += batch.last().min(last).saturating_sub(after.max(batch.first - 1));
            }
        }
        unsent.min(max as u64).try_into().unwrap_or(u32::MAX)
    }

    /// Whether this node's own batch at `index` waits for its release, for its first gossip round, or on the link to a member
    /// that is not left behind.
    fn is_unsent(&self, cx: &Context, members: &Members, index: u32) -> bool {
        let batch = self.store.get(index);
        let is_left_behind = |id| self.flow.streams.is_left_behind(batch.origin, self.flow.links.get(id).peer.slot);
        !self.flow.own.is_released(batch.first)
            || self.gossip_queue.status(index).is_some_and(|(_, sends)| sends == 0)
            || self.flow.links.ids().any(|id| self.is_queued_on(cx, members, id, index) && !is_left_behind(id))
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
        // A member that is silent may only pause, so the wait lasts as long as one counts as up.
        if members.roster.up_len() == 0 {
            return (Confirmation::Missing, None);
        }
        let mut peer = [MemberSlot::NONE];
        // The question begins a walk, and only one runs at a time.
        let may_ask = now >= self.confirmed.asked_at + cx.params.gossip_interval && self.walks.peer().is_none();
        if may_ask && members.roster.sample(&mut cx.rng, &mut peer, |_| true) == 1 {
            self.confirmed.asked_at = now;
            return (Confirmation::Awaited, Some(peer[0]));
        }
        (Confirmation::Awaited, None)
    }
}

/// The confirmations of this node's own rumors, from the digests of other members.
#[derive(Debug)]
pub(crate) struct Confirmed {
    /// The highest watermark of a member that can supply these rumors.
    sequence: u64,
    /// The last time at which a member still lacked some.
    lacked_at: Instant,
    /// The highest watermark of any member, even if it does not retain these rumors any more.
    arrived: u64,
    /// The last time at which a member was asked for its digest.
    asked_at: Instant,
    /// Whether the farewells of this node carry its own digest.
    pub is_in_farewell: bool,
}

impl Confirmed {
    pub(crate) const NONE: Self = Self {
        sequence: 0,
        lacked_at: Instant::EARLIEST,
        arrived: 0,
        asked_at: Instant::EARLIEST,
        is_in_farewell: false,
    };
}

/// Lets the farewells of a leaving node show its last rumor, so that members report those that they never get. The program
/// has published `queued` more, which this node has not taken.
#[cfg(feature = "net")]
pub(crate) fn show_last_in_farewell(cx: &mut Context, members: &Members, rumors: &mut Rumors, queued: u32) {
    let Some(own) = rumors.origins.find(cx.me.id, cx.me.boot.tag()) else { return };
    rumors.origins.get_mut(own).withheld = 0;
    if queued > 0 {
        rumors.skip_earlier_rumors(cx, own, rumors.last_own() + u64::from(queued));
        rumors.note_origin_change(cx, members, own);
    }
    rumors.confirmed.is_in_farewell = true;
}
