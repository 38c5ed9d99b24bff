//! Forwards new batches: at once along a graph or a tree (`eager_push`), or in gossip rounds (`gossip`). This file chooses
//! the route of a batch, and schedules a gossip round.

mod eager_push;
mod gossip;
pub(crate) mod tails;

use crate::bounded::MemberSlot;
use crate::context::{Context, Timer};
use crate::members::Members;
use crate::rumors::Rumors;
use crate::types::{Class, Span};

/// The first gossip round after an urgent rumor comes within a gossip interval divided by this number.
const EARLY_ROUND_PART: u32 = 4;

/// Whether a rumor is forwarded by eager push to fixed peers, instead of to random peers in gossip rounds.
///
/// This holds for urgent rumors. It also holds for all rumors of a [stream](crate::rumors#terms), which saves copies and
/// keeps them in order, unless the configured stopping rule uses feedback. The origin first collects those that are not
/// urgent, for up to a gossip interval.
pub(super) fn has_fixed_links(cx: &Context, class: Class, is_stream: bool) -> bool {
    class == Class::Urgent || is_stream && !cx.params.rumor_rule.feedback
}

impl Rumors {
    /// Queues the new batch at `index` for its route. `sender` is the slot of the member that has sent it.
    pub(super) fn spread(&mut self, cx: &mut Context, members: &Members, index: u32, sender: Option<MemberSlot>) {
        let batch = self.store.get(index);
        let (class, is_own) = (batch.class, batch.hops == 0);
        let is_gossiped = !has_fixed_links(cx, class, self.origins.get(batch.origin).links.is_stream());
        if is_gossiped {
            self.gossip_queue.put(index, class as usize, 0);
        }
        if !is_gossiped || is_own {
            self.push(cx, members, index, sender, is_gossiped);
        }
        if class == Class::Urgent && !cx.is_armed(Timer::Gossip) {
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
