//! Measures the round-trip time to each other zone.
//!
//! A node rarely pings the same far member twice, so it knows the round-trip time of few of them. The waits in the
//! configuration are meant for the node's own zone, and can be shorter than a round trip to another one. So all members
//! of a zone share one estimate, which also learns from acks that have come too late.

use super::table::Zones;
use super::topology::Topology;
use crate::bounded::MemberSlot;
use crate::context::Context;
use crate::members::Members;
use crate::members::table::Rtt;
use crate::types::Span;

/// The longest wait for an answer that the round-trip time to a zone can cause.
const WAIT_MAX: Span = Span::secs(4);

/// Returns the wait that an estimate gives. A ping to another large zone is not repeated, so that is a quarter longer than the
/// round-trip time even if it hardly varies.
fn timeout_by(estimate: Rtt) -> Span {
    let floor = estimate.smoothed().map_or(Span::ZERO, |rtt| (rtt + rtt / 4).min(WAIT_MAX));
    estimate.timeout(floor, Span::ZERO, WAIT_MAX)
}

impl Zones {
    /// Returns the time that an answer from a member's zone may take. Returns zero if the member is near, or if no
    /// round trip to its zone has been measured.
    pub(crate) fn far_timeout(&self, slot: MemberSlot) -> Span {
        self.is_far(slot).then(|| self.get(slot)).flatten().map_or(Span::ZERO, |zone| timeout_by(zone.rtt))
    }

    /// Adds a round-trip time to the estimate for a member's zone, if that zone and this node's are distinct and large.
    ///
    /// Samples come rarely, so a few slow acks would delay the verdict about a lost zone for minutes. The estimate therefore
    /// begins again if it gives a longer wait than `ack_ceiling`, and than this sample alone.
    pub(in crate::members) fn note_far_round_trip(&mut self, cx: &Context, slot: MemberSlot, rtt: Span) {
        if !self.is_far(slot) {
            return;
        }
        let Some(zone) = self.get_mut(slot) else { return };
        let mut alone = Rtt::UNKNOWN;
        alone.add_sample(rtt);
        zone.rtt.add_sample(rtt);
        if timeout_by(zone.rtt) > timeout_by(alone).max(cx.params.ack_ceiling) {
            zone.rtt = alone;
        }
    }
}

impl Topology<'_> {
    /// Returns the time to wait for an ack of a member, computed from the measured round-trip times.
    pub(crate) fn ack_timeout(&self, cx: &Context, slot: MemberSlot) -> Span {
        let p = &cx.params;
        self.table.contact(slot).rtt.timeout(p.ack_floor, p.ack_prior, p.ack_ceiling).max(self.zones.far_timeout(slot))
    }
}

impl Members {
    /// Handles an ack that belongs to no probe in flight. If it answers a ping to a far member that has timed out, it
    /// raises the round-trip estimate of the zone.
    pub(in crate::members) fn on_late_ack(&mut self, cx: &mut Context, slot: MemberSlot) {
        cx.counters.late_answers += 1;
        let rtt = self.zones.take_unanswered_ping(slot).map(|pinged_at| cx.now().since(pinged_at));
        if let Some(rtt) = rtt.filter(|rtt| *rtt <= WAIT_MAX) {
            // Limit the sample, because the member may have been paused.
            self.zones.note_far_round_trip(cx, slot, rtt.min(self.topology().ack_timeout(cx, slot) * 2));
        }
    }
}
