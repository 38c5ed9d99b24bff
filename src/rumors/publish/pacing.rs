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
use crate::wire::Digest;

/// In a larger cluster, the followers are a random sample.
const FOLLOWERS_MAX: usize = 16;
/// The followers are polled this often while the publisher fills its window once.
const POLLS_PER_WINDOW: u64 = 3;
/// The window is divided among at most this many streams.
const STREAMS_MAX: u64 = 16;
/// A publisher that waits polls this often in a gossip interval.
const POLLS_PER_INTERVAL: u32 = 32;
/// Nobody waits for a follower that has been silent for this many gossip intervals.
const SILENT_INTERVALS: u32 = 2;
/// Nobody waits to keep a rumor that is this many gossip intervals old.
const KEPT_INTERVALS: u32 = 10;
/// A poll requests a rumor that is this far in the future. The follower lacks it, and so answers with its digest.
pub(in crate::rumors) const POLL_AHEAD: u64 = 1 << 24;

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
    /// ones after it, and as many later ones. Another stream may add a window meanwhile, so this is less than a third of a store.
    fn window(self, limits: &Limits) -> u64 {
        let mean_len = self.store.bytes_used().div_ceil(self.store.len().max(1)).max(1);
        let capacity = limits.rumors.min(limits.rumor_bytes / mean_len);
        u64::from((capacity * 5 / 16).min(limits.rumor_window))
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
    /// The numbers of own and of other rumors at the last poll of all followers.
    polled_after: (u64, u64),
    /// How many streams as fast as the own one have filled the store before that poll. 0 before the first.
    streams: u64,
    polled_at: Instant,
    /// As a follower: a stream of which rumors are missing, and the time of its last poll.
    behind: Option<(OriginSlot, Instant)>,
    /// The last own sequence number before this node fell behind. Its own rumors evict held ones too.
    last_in_step: u64,
}

impl Pacing {
    /// Notes a member's digest of this node's own rumors. If it retains none, it is [busy](Self::is_busy).
    pub(in crate::rumors) fn note_digest(&mut self, own: OwnStream<'_>, member: MemberSlot, digest: &Digest) {
        let Some(follower) = self.followers.iter_mut().find(|follower| follower.slot == member) else { return };
        follower.silent_since = None;
        if digest.complete < own.last && own.store.find(own.origin, digest.complete + 1).is_none() {
            follower.complete = u64::MAX;
        } else if digest.kept > 0 || follower.complete == u64::MAX {
            follower.complete = digest.complete;
        }
    }

    /// Notes a poll of an origin. Returns whether that has to wait, since its rumors would evict those that this node holds
    /// back for another stream.
    pub(in crate::rumors) fn is_busy(&mut self, cx: &Context, origin: OriginSlot, has_gap: bool) -> bool {
        let other = self.recently_behind(cx).filter(|(behind, _)| *behind != origin);
        self.behind = other.or(has_gap.then_some((origin, cx.now())));
        other.is_some()
    }

    fn recently_behind(&self, cx: &Context) -> Option<(OriginSlot, Instant)> {
        self.behind.filter(|(_, at)| cx.now().since(*at) < cx.params.gossip_interval / 2)
    }

    /// Must precede each publication of a stream. If it has to wait for a follower, returns the time
    /// at which to try again, unless a datagram arrives earlier.
    pub(crate) fn pace(&mut self, cx: &mut Context, members: &Members, own: OwnStream<'_>) -> Option<Instant> {
        let (now, interval) = (cx.now(), cx.params.gossip_interval);
        let window = own.window(&cx.params.limits).div_ceil(if self.streams == 0 { STREAMS_MAX } else { self.streams });
        let published = own.last.saturating_sub(self.polled_after.0);
        if published > window / POLLS_PER_WINDOW {
            let all = published + cx.counters.rumors_new - self.polled_after.1;
            self.streams = (all - published / 8).div_ceil(published).clamp(self.streams / 2, STREAMS_MAX);
            self.polled_after = (own.last, cx.counters.rumors_new);
            self.choose_followers(cx, members);
            self.poll(cx, members, own, |_| true);
        }
        let at_risk = own.last.saturating_sub(window);
        let waits_for = |follower: &Follower| {
            follower.complete < at_risk
                && follower.silent_since.is_none_or(|at| now.since(at) < interval * SILENT_INTERVALS)
        };
        if self.recently_behind(cx).is_none() {
            self.last_in_step = own.last;
        }
        if self.last_in_step >= at_risk && !self.followers.iter().any(waits_for) || !own.keeps(cx, at_risk) {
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
