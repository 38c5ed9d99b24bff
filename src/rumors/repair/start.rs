//! Finds out which rumor of each origin is the first that a node must receive after it has joined. For this, the node
//! requests the digests of all origins from a member (a walk, see `sync`).
//!
//! A member that has just joined as well knows too few origins. It does not answer, and the node tries another one. If
//! no member answers for twice the time in which an update reaches all members, the node assumes that all have just
//! joined, and that nothing was published before. If a datagram has shown that a member has received rumors, the node
//! tries for longer, since requests and answers may be lost.

use crate::context::Context;
use crate::members::Members;
use crate::rumors::Rumors;
use crate::types::Phase;

/// The time for which a node that has just joined tries to get digests, in multiples of the time in which an update
/// reaches all members. This value applies if no other member seems to have received rumors.
const TRY_FOR: u32 = 2;
/// The time for which a node that has just joined tries to get digests, in the same unit as [`TRY_FOR`]. This value
/// applies if a datagram has shown that another member has received rumors.
const TRY_FOR_IF_RUMORS: u32 = 10;

impl Rumors {
    /// Begins to receive rumors, because this node has become a member. If it was a member before, and had to give up
    /// its name in between, it continues after the rumors that it had received.
    pub(crate) fn begin_receiving_rumors(&mut self, cx: &mut Context, members: &Members) {
        debug_assert_eq!(cx.phase(), Phase::Joined);
        let now = cx.now();
        if self.joined_at.is_none() {
            self.joined_at = Some(now);
            self.learn_start_positions(cx, members);
        }
    }

    /// Begins to request the digests of all origins from a random member, or gives up if the time for this is over.
    pub(super) fn learn_start_positions(&mut self, cx: &mut Context, members: &Members) {
        debug_assert!(self.starting && self.joined_at.is_some());
        let now = cx.now();
        let try_for = members.settle_time() * if self.others_have_rumors { TRY_FOR_IF_RUMORS } else { TRY_FOR };
        let waited = self.joined_at.map_or(try_for, |joined_at| now.since(joined_at));
        let mut drawn = [0; 1];
        let found = members.roster.sample(&mut cx.rng, &mut drawn, |_| true);
        if found == 0 || waited >= try_for || !cx.params.rumor_digests {
            self.starting = false;
        } else {
            self.begin_rumor_walk(cx, members, drawn[0], false);
        }
    }
}
