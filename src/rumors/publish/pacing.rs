//! Flow control: a fast publisher waits for members that are still fetching the rumors that it would evict.
//!
//! A full store holds a few milliseconds of the fastest stream, which is less than the repair of a burst of lost datagrams
//! takes. So the publisher polls some near members, its *followers*, for their watermarks.

use arrayvec::ArrayVec;

use crate::bounded::{MemberSlot, OriginSlot};
use crate::config::Limits;
use crate::context::{Context, Message};
use crate::members::Members;
use crate::rumors::store::RumorStore;
use crate::types::Instant;

/// In a larger cluster, the followers are a random sample.
const FOLLOWERS_MAX: usize = 16;
/// The followers are polled this often while the publisher fills its store once.
const POLLS_PER_STORE: u32 = 8;
/// A publisher that waits polls this often in a gossip interval.
const POLLS_PER_INTERVAL: u32 = 32;
/// Nobody waits for a follower that has been silent for this many gossip intervals.
const SILENT_INTERVALS: u32 = 2;
/// Nobody waits to keep a rumor that is this many gossip intervals old.
const KEPT_INTERVALS: u32 = 10;
/// A poll requests a rumor that is this far in the future. Whoever lacks a requested rumor answers with its digest.
const POLL_AHEAD: u64 = 1 << 24;

/// The rumors that this node has published.
#[derive(Clone, Copy)]
pub(crate) struct OwnStream<'a> {
    pub store: &'a RumorStore,
    pub origin: OriginSlot,
    /// The last sequence number.
    pub last: u64,
}

impl OwnStream<'_> {
    /// Returns how many rumors may be under way. A member that holds one for in-order delivery stores the missing earlier
    /// ones after it, and as many later ones. So this is less than half a store.
    fn window(self, limits: &Limits) -> u64 {
        let mean_len = self.store.bytes_used().div_ceil(self.store.len().max(1)).max(1);
        let capacity = limits.rumors.min(limits.rumor_bytes / mean_len);
        u64::from((capacity * 7 / 16).min(limits.rumor_window))
    }

    /// Whether a rumor is retained, and recent enough to wait for its repair.
    fn keeps(self, cx: &Context, sequence: u64) -> bool {
        let is_recent = |index| self.store.get(index).age(cx.now()) < cx.params.gossip_interval * KEPT_INTERVALS;
        self.store.find(self.origin, sequence).is_some_and(is_recent)
    }
}

#[derive(Debug)]
struct Follower {
    slot: MemberSlot,
    /// Its watermark, or `u64::MAX` if it lacks a rumor that is evicted already: then it is too late to wait.
    complete: u64,
    /// The time of the first poll that it has not answered.
    silent_since: Option<Instant>,
}

#[derive(Debug, Default)]
pub(crate) struct Pacing {
    followers: ArrayVec<Follower, FOLLOWERS_MAX>,
    /// The last own sequence number at the last poll of all followers.
    polled_after: u64,
    /// The bytes of the publications since then.
    bytes_since: usize,
    polled_at: Instant,
}

impl Pacing {
    /// Notes the watermark of a member, from its digest of this node's own rumors.
    pub(in crate::rumors) fn note_watermark(&mut self, own: OwnStream<'_>, member: MemberSlot, complete: u64) {
        if let Some(follower) = self.followers.iter_mut().find(|follower| follower.slot == member) {
            let is_too_late = complete < own.last && own.store.find(own.origin, complete + 1).is_none();
            (follower.complete, follower.silent_since) = (if is_too_late { u64::MAX } else { complete }, None);
        }
    }

    /// Must precede each publication of a stream. If a payload of `len` bytes has to wait for a follower, returns the time
    /// at which to try again, unless a datagram arrives earlier.
    pub(crate) fn pace(
        &mut self,
        cx: &mut Context,
        members: &Members,
        own: OwnStream<'_>,
        len: usize,
    ) -> Option<Instant> {
        let (now, interval, limits) = (cx.now(), cx.params.gossip_interval, &cx.params.limits);
        if own.last.saturating_sub(self.polled_after) >= u64::from(limits.rumors.div_ceil(POLLS_PER_STORE))
            || self.bytes_since >= (limits.rumor_bytes / POLLS_PER_STORE) as usize
        {
            (self.polled_after, self.bytes_since) = (own.last, 0);
            self.choose_followers(cx, members);
            self.poll(cx, members, own, |_| true);
        }
        let at_risk = own.last.saturating_sub(own.window(&cx.params.limits));
        let waits_for = |follower: &Follower| {
            follower.complete < at_risk
                && follower.silent_since.is_none_or(|at| now.since(at) < interval * SILENT_INTERVALS)
        };
        if !self.followers.iter().any(waits_for) || !own.keeps(cx, at_risk) {
            self.bytes_since += len;
            return None;
        }
        let pause = interval / POLLS_PER_INTERVAL;
        if now.since(self.polled_at) >= pause {
            self.poll(cx, members, own, waits_for);
        }
        Some(self.polled_at + pause)
    }

    /// Replaces the followers that are no longer near and up.
    fn choose_followers(&mut self, cx: &mut Context, members: &Members) {
        self.followers.retain(|follower| members.roster.is_up(follower.slot) && !members.zones.is_far(follower.slot));
        let mut chosen = [MemberSlot::NONE; FOLLOWERS_MAX];
        let is_new = |slot| self.followers.iter().all(|follower| follower.slot != slot);
        let found = members.roster.sample(&mut cx.rng, &mut chosen[..self.followers.remaining_capacity()], is_new);
        let new = |slot: &MemberSlot| Follower { slot: *slot, complete: 0, silent_since: None };
        self.followers.extend(chosen[..found].iter().map(new));
    }

    fn poll(&mut self, cx: &mut Context, members: &Members, own: OwnStream<'_>, is_asked: impl Fn(&Follower) -> bool) {
        let message = Message::StreamWants { origin: own.origin, base: own.last + POLL_AHEAD, which: 1 };
        self.polled_at = cx.now();
        for follower in self.followers.iter_mut().filter(|follower| is_asked(follower)) {
            follower.silent_since.get_or_insert(cx.now());
            if members.roster.is_up(follower.slot) {
                let _or_next_time = cx.try_push(members.table.outgoing(follower.slot, message));
            }
        }
    }
}
