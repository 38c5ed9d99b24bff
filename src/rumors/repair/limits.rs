//! The size of a request for missing rumors, and the waits for its answer.

use crate::bounded::MemberSlot;
use crate::context::Context;
use crate::members::Members;
use crate::rumors::origins::Waits;
use crate::types::Span;

/// The maximum number of records for one origin in a request. Each is a bitmap of 64 successive sequence numbers.
pub(super) const RUNS_MAX: usize = 4;
/// The longest wait before the next request for an origin's missing rumors, in gossip intervals.
const LONGEST_WAIT_INTERVALS: u32 = 64;

/// Returns the inputs of the backoff after a request for missing rumors to the member at `slot`.
///
/// The first wait follows the round-trip time to the member, but takes at least an eighth and at most half of a gossip
/// interval. It can be shorter than the wait for an ack, because an unnecessary request only costs a second copy of
/// some rumors.
pub(super) fn waits_for(cx: &Context, members: &Members, slot: Option<MemberSlot>) -> Waits {
    let interval = cx.params.gossip_interval;
    let [floor, prior, ceiling] = [8, 4, 2].map(|part| interval / part);
    let first = slot.map_or(prior, |slot| members.table.contact(slot).rtt.timeout(floor, prior, ceiling));
    let round_trip = slot.map_or(Span::ZERO, |slot| {
        // An event loop that handles only rumors sends no pings, and never learns the round-trip time to a zone.
        let prior = match members.zones.far_timeout(slot) {
            Span::ZERO if members.zones.is_far(slot) => cx.params.ack_ceiling,
            of_zone => of_zone,
        };
        members.table.contact(slot).rtt.timeout(Span::ZERO, prior, cx.params.ack_ceiling)
    });
    Waits { first, round_trip, longest: interval * LONGEST_WAIT_INTERVALS }
}
