//! Flow control: a fast publisher waits for members that are still fetching the rumors that it would evict.
//!
//! A full store holds a few milliseconds of the fastest stream, which is less than the repair of a burst of lost datagrams
//! takes. So the publisher polls some near members, its *followers*, for their watermarks. Gaps in their answers
//! show congestion, and shrink the window of rumors that may be under way.

use arrayvec::ArrayVec;

use crate::bounded::{MemberSlot, OriginSlot};
use crate::config::Limits;
use crate::context::{Context, Message};
use crate::members::Members;
use crate::rumors::Rumors;
use crate::rumors::spread::has_fixed_links;
use crate::rumors::store::RumorStore;
use crate::types::{Instant, Span};
use crate::wire::{Digest, RawRumor};

/// In a larger cluster, the followers are a random sample.
const FOLLOWERS_MAX: usize = 16;
/// The followers are polled this often while the publisher fills its window once.
const POLLS_PER_WINDOW: u64 = 3;
/// The window is divided among at most this many streams.
const STREAMS_MAX: u64 = 16;
/// A publisher that waits polls this often in a gossip interval.
const POLLS_PER_INTERVAL: u32 = 32;
/// Nobody waits for a follower that has sent nothing for this many gossip intervals, although it was polled.
const SILENT_INTERVALS: u32 = 2;
/// The same for one that sends other datagrams. Congestion can drop many polls in a row.
const UNANSWERED_INTERVALS: u32 = 10;
/// The window before the first poll, in rumors. The smallest store has room for it.
const FIRST_WINDOW: u64 = 18;
/// Congestion shrinks the windows until all their copies have this many bytes, which the buffer of a switch can hold.
const BYTES_UNDER_WAY_MIN: u64 = 96_000;
/// The range of the least window of one stream, in bytes on the wire.
const LEAST_WINDOW: (u64, u64) = (2_800, 12_000);
/// A window that the stream does not fill grows only to this many least ones, since nothing shows that the link takes more.
const UNTRIED_WINDOWS: u64 = 2;
/// A wait shows congestion if it takes a gossip interval divided by the first number, and the second one of travel times.
const TIMEOUT_PART: u32 = 4;
const TIMEOUT_HOPS: u32 = 4;
/// Nobody waits to keep a rumor that is this many gossip intervals old.
const KEPT_INTERVALS: u32 = 30;
/// A poll requests a rumor that is this far in the future. The follower lacks it, and so answers with its digest.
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
    /// Returns how many rumors all streams together may have under way. The store gives a few more a second chance.
    fn window(self, limits: &Limits) -> u64 {
        let capacity = limits.rumors.min(limits.rumor_bytes / self.mean_len());
        u64::from((capacity * 5 / 16).min(limits.rumor_window))
    }

    /// Whether the stream travels along a tree, and not in gossip rounds.
    fn is_pushed(self, cx: &Context) -> bool {
        let last = self.store.find(self.origin, self.last);
        last.is_none_or(|index| has_fixed_links(cx, self.store.get(index).class, true))
    }

    fn mean_len(self) -> u32 {
        self.store.bytes_used().div_ceil(self.store.len().max(1)).max(1)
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

impl Follower {
    /// Whether the follower may still answer its polls.
    fn is_awaited(&self, cx: &Context, members: &Members) -> bool {
        let (now, interval) = (cx.now(), cx.params.gossip_interval);
        self.silent_since.is_none_or(|polled_at| {
            let silence = now.since(polled_at.max(members.table.get(self.slot).heard_at));
            silence < interval * SILENT_INTERVALS && now.since(polled_at) < interval * UNANSWERED_INTERVALS
        })
    }
}

/// The congestion window, in rumors.
#[derive(Debug)]
struct Congestion {
    window: u64,
    /// Whether a follower has shown a gap since the last step.
    has_gap: bool,
    /// The time at which the publisher has first had to wait since then. If it has not, the stream leaves room on its link,
    /// and gaps are random losses.
    waited_from: Option<Instant>,
    waited_until: Instant,
    /// Gaps up to this sequence number have shrunk the window already.
    shrunk_at: u64,
}

impl Default for Congestion {
    fn default() -> Self {
        Self { window: FIRST_WINDOW, has_gap: false, waited_from: None, waited_until: Instant::ZERO, shrunk_at: 0 }
    }
}

impl Congestion {
    /// Halves the window at congestion. Otherwise raises it, quickly until the first congestion. It never exceeds `max`.
    /// `copies` is the number of streams times that of their receivers. A wait that is longer than `timeout` is congestion.
    fn step(&mut self, cx: &Context, own: OwnStream<'_>, timeout: Span, copies: u64, max: u64) {
        let (has_gap, waited_from) = (core::mem::take(&mut self.has_gap), self.waited_from.take());
        let least_bytes = (BYTES_UNDER_WAY_MIN / copies.max(1)).clamp(LEAST_WINDOW.0, LEAST_WINDOW.1);
        let min = least_bytes.div_ceil(u64::from(own.mean_len()) + size_of::<RawRumor>() as u64);
        if !own.is_pushed(cx) {
            // Gossip rounds are slow and keep no order, so waits and gaps say nothing.
            self.window = max;
        } else if waited_from.is_some_and(|at| has_gap || self.waited_until.since(at) > timeout) {
            (self.window, self.shrunk_at) = (self.window / 2, own.last);
        } else if waited_from.is_some() || self.window < min * UNTRIED_WINDOWS {
            self.window += self.window.div_ceil(if self.shrunk_at == 0 { 8 } else { 16 });
        }
        self.window = self.window.max(min).min(max);
    }
}

impl Rumors {
    /// Must precede each publication of a stream. If it has to wait for a follower, returns the time at which to try
    /// again, unless a datagram arrives earlier.
    pub(crate) fn pace(&mut self, cx: &mut Context, members: &Members) -> Option<Instant> {
        let last = self.published?;
        let origin = self.origins.find(last.origin, last.boot)?;
        let waits_until = self.pacing.pace(cx, members, OwnStream { store: &self.store, origin, last: last.sequence });
        if self.pacing.polled_at == cx.now() {
            // The collected rumors precede the poll. A wait for their gossip round would look like congestion.
            self.push_collected();
        }
        waits_until
    }
}

#[derive(Debug, Default)]
pub(crate) struct Pacing {
    followers: ArrayVec<Follower, FOLLOWERS_MAX>,
    /// The numbers of own and of other rumors at the last poll of all followers.
    polled_after: (u64, u64),
    /// How many streams as fast as the own one have filled the store before that poll.
    streams: u64,
    polled_at: Instant,
    congestion: Congestion,
}

impl Pacing {
    /// Notes a member's digest of this node's own rumors.
    pub(crate) fn note_digest(&mut self, own: OwnStream<'_>, member: MemberSlot, digest: &Digest) {
        let Some(follower) = self.followers.iter_mut().find(|follower| follower.slot == member) else { return };
        follower.silent_since = None;
        self.congestion.has_gap |= digest.seen != 0 && digest.complete >= self.congestion.shrunk_at;
        let is_too_late = digest.complete < own.last && own.store.find(own.origin, digest.complete + 1).is_none();
        follower.complete = if is_too_late { u64::MAX } else { digest.complete };
    }

    /// Polls the followers if that is due. If the next rumor has to wait for one, returns the time of the next poll.
    fn pace(&mut self, cx: &mut Context, members: &Members, own: OwnStream<'_>) -> Option<Instant> {
        let (now, interval) = (cx.now(), cx.params.gossip_interval);
        let published = own.last.saturating_sub(self.polled_after.0);
        if published > self.congestion.window / POLLS_PER_WINDOW {
            let all = published + cx.counters.rumors_new - self.polled_after.1;
            self.streams = (all - published / 8).div_ceil(published).clamp(self.streams / 2, STREAMS_MAX);
            self.choose_followers(cx, members);
            let copies = self.streams * u64::from(members.roster.up_len());
            let timeout = self.timeout(cx, members);
            self.congestion.step(cx, own, timeout, copies, own.window(&cx.params.limits).div_ceil(self.streams));
            self.polled_after = (own.last, cx.counters.rumors_new);
            self.poll(cx, members, own, |_, _| true);
        }
        let at_risk = own.last.saturating_sub(self.congestion.window);
        let waits_for =
            |cx: &Context, follower: &Follower| follower.complete < at_risk && follower.is_awaited(cx, members);
        if !self.followers.iter().any(|it| waits_for(cx, it)) || !own.keeps(cx, at_risk) {
            return None;
        }
        self.congestion.waited_from.get_or_insert(now);
        self.congestion.waited_until = now;
        let pause = interval / POLLS_PER_INTERVAL;
        if now.since(self.polled_at) >= pause {
            self.poll(cx, members, own, waits_for);
        }
        Some(self.polled_at + pause)
    }

    /// Returns the wait that shows congestion.
    fn timeout(&self, cx: &Context, members: &Members) -> Span {
        let farthest = self.followers.iter().filter_map(|follower| members.table.travel_time(follower.slot)).max();
        cx.params.gossip_interval / TIMEOUT_PART + farthest.unwrap_or_default() * TIMEOUT_HOPS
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

    fn poll(
        &mut self,
        cx: &mut Context,
        members: &Members,
        own: OwnStream<'_>,
        is_asked: impl Fn(&Context, &Follower) -> bool,
    ) {
        let message = Message::StreamWants { origin: own.origin, base: own.last + POLL_AHEAD, which: 1 };
        self.polled_at = cx.now();
        for follower in &mut self.followers {
            if !is_asked(cx, follower) {
                continue;
            }
            follower.silent_since.get_or_insert(cx.now());
            if members.roster.is_up(follower.slot) {
                let _or_next_time = cx.try_push(members.table.outgoing(follower.slot, message));
            }
        }
    }
}
