//! Forwards new rumors: at once along a graph or a tree (`eager_push`), or in gossip rounds (`gossip`). This file chooses
//! the route of a rumor, queues it, and schedules a gossip round.

pub(crate) mod eager_push;
mod gossip;
pub(crate) mod push_queue;
pub(super) mod speedup;
pub(crate) mod tails;

use crate::bounded::MemberSlot;
use crate::context::{Context, Timer};
use crate::members::Members;
use crate::rumors::Rumors;
use crate::rumors::origins::{Origin, Via};
use crate::rumors::store::NewRumor;
use crate::types::{Class, Span};

/// The first gossip round after an urgent rumor comes within a gossip interval divided by this number.
const EARLY_ROUND_PART: u32 = 4;

/// Whether a rumor is forwarded by eager push to fixed peers, instead of to random peers in gossip rounds.
///
/// This holds for urgent rumors. It also holds for all rumors of a [stream](crate::rumors#terms), which saves copies and
/// keeps them in order for flow control, unless the configured stopping rule uses feedback. The origin first batches those
/// that are not urgent, for up to a gossip interval.
pub(super) fn has_fixed_links(cx: &Context, class: Class, is_stream: bool) -> bool {
    class == Class::Urgent || is_stream && !cx.params.rumor_rule.feedback
}

/// How this node forwards a new rumor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Route {
    /// The rumor is not forwarded: this node is a leaf of the origin's Plumtree.
    EndsHere,
    /// The rumor is forwarded by eager push to fixed peers. See [`has_fixed_links`].
    FixedLinks,
    /// The rumor is forwarded to random peers, in gossip rounds.
    GossipRounds,
}

impl Route {
    /// Returns the route of a new rumor of `origin`. `sender` is the slot of the member that sent it.
    pub(super) fn of(
        cx: &Context,
        members: &Members,
        origin: &Origin,
        class: Class,
        sender: Option<MemberSlot>,
    ) -> Self {
        let links = &origin.links;
        let is_origin = |slot: MemberSlot| members.table.get(slot).id == origin.id;
        let has_tree = links.is_stream() && links.is_up_to_date(members.graph.version());
        if !has_fixed_links(cx, class, links.is_stream()) {
            Self::GossipRounds
        } else if has_tree && links.leads_only_back(sender, is_origin) {
            Self::EndsHere
        } else {
            Self::FixedLinks
        }
    }
}

impl Rumors {
    /// Queues a new rumor for its [`Route`]. Returns `false` if it waits for gossip rounds.
    pub(super) fn spread_rumor(
        &mut self,
        cx: &mut Context,
        members: &Members,
        index: u32,
        rumor: &NewRumor<'_>,
    ) -> bool {
        let route = Route::of(cx, members, self.origins.get(rumor.origin), rumor.class, rumor.sender);
        self.spread_on(cx, route, index, rumor.class)
    }

    /// Like [`Self::spread_rumor`], but first marks the rumor as received and updates its origin. The rumor must be the
    /// next in sequence of an origin without gaps. `index` is the index at which the caller stores it.
    pub(super) fn spread_next_rumor(
        &mut self,
        cx: &mut Context,
        members: &Members,
        index: u32,
        rumor: &NewRumor<'_>,
    ) -> bool {
        let origin = self.origins.get_mut(rumor.origin);
        debug_assert!(origin.window.is_next(rumor.sequence) && origin.lacks_none(), "no rumor of it is missing");
        origin.window.mark_next();
        let from = rumor.sender.map(|slot| Via { slot, hops: rumor.hops });
        origin.note_rumor(cx.now(), rumor.published_at, cx.now() - stream_pause_max(cx), from);
        let route = Route::of(cx, members, origin, rumor.class, rumor.sender);
        let amount = self.fresh_origins.add(rumor.origin, origin);
        self.subtract_from_fingerprint(cx.now(), amount);
        self.spread_on(cx, route, index, rumor.class)
    }

    /// Queues a new rumor for its route, and calls [`Self::hurry`] if it is urgent. Returns `false` if it waits for
    /// gossip rounds.
    fn spread_on(&mut self, cx: &mut Context, route: Route, index: u32, class: Class) -> bool {
        let is_pushed = self.queue_rumor(index, class, route);
        if class == Class::Urgent {
            self.hurry(cx);
        }
        is_pushed
    }

    /// Queues a new rumor for its route. Returns `false` if it waits for gossip rounds.
    pub(super) fn queue_rumor(&mut self, index: u32, class: Class, route: Route) -> bool {
        debug_assert!(self.gossip_queue.status(index).is_none(), "an evicted rumor has left the queue");
        let is_pushed = match route {
            Route::EndsHere => true,
            Route::FixedLinks => self.push_queue.admits(class) && self.push_queue.push(index),
            Route::GossipRounds => false,
        };
        if !is_pushed {
            self.gossip_queue.put(index, class as usize, 0);
        }
        is_pushed
    }

    /// Requests an immediate push of an urgent rumor. Also schedules an early gossip round if none is scheduled.
    pub(super) fn hurry(&mut self, cx: &mut Context) {
        self.push_now = true;
        if !cx.is_armed(Timer::Gossip) {
            arm_early_round(cx);
        }
    }
}

/// An origin stops being a [stream](crate::rumors#terms) if it publishes nothing for this many gossip intervals.
const STREAM_PAUSE_INTERVALS: u32 = 20;

/// Returns the longest pause between two rumors with which their origin still counts as publishing steadily.
pub(super) fn stream_pause_max(cx: &Context) -> Span {
    cx.params.gossip_interval * STREAM_PAUSE_INTERVALS
}

/// Schedules the first gossip round after an urgent rumor.
///
/// A member that the push has missed learns of the rumor only from a digest. It should not have to wait for a whole
/// gossip interval. The round comes at a random time, so that not all nodes send at once, unless all rounds of this
/// node have a fixed phase.
fn arm_early_round(cx: &mut Context) {
    let mut at = cx.next_round();
    if cx.params.gossip_phase.is_none() {
        let within = (cx.params.gossip_interval / EARLY_ROUND_PART).as_micros() as u32;
        at = cx.now() + Span::micros(u64::from(cx.rng.below(within.max(1))));
    }
    cx.arm(Timer::Gossip, at);
}
