//! Keeps the latest updates that this node forwards to other zones, until it has written to all its bridges.
//!
//! An update leaves the queue after about a dozen transmissions, but a node can have 60 bridges.

use arrayvec::ArrayVec;

use crate::bounded::MemberSlot;
use crate::context::Context;
use crate::types::Instant;

/// The most updates that are kept. If more come at once, some zones get the first ones by comparing their tables.
const KEPT_MAX: usize = 32;

/// The slots of the members, each with whether its update is a profile, and the time until which it is sent.
#[derive(Clone, Debug, Default)]
pub struct ForZones(ArrayVec<(MemberSlot, bool, Instant), KEPT_MAX>);

impl ForZones {
    /// Keeps an update until after the next gossip round, which sends what a budget has held back.
    pub(crate) fn keep(&mut self, cx: &Context, slot: MemberSlot, is_profile: bool) {
        self.0.retain(|(other, _, until)| *other != slot && cx.now() < *until);
        if self.0.is_full() {
            self.0.remove(0);
        }
        self.0.push((slot, is_profile, cx.now() + cx.params.gossip_interval * 2));
    }

    pub fn forget(&mut self, slot: MemberSlot) {
        self.0.retain(|(other, ..)| *other != slot);
    }

    /// Returns the updates that are still sent, the newest first.
    pub fn due(&self, now: Instant) -> impl Iterator<Item = (MemberSlot, bool)> + '_ {
        self.0.iter().rev().filter(move |(.., until)| now < *until).map(|(slot, is_profile, _)| (*slot, *is_profile))
    }
}
