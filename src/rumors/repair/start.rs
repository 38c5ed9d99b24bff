//! Finds the sequence number at which each origin's rumors begin for a node that has just joined. For this, the node
//! fetches the digests of all origins from a member (see `walk`), first from its seed. Until then it can only guess,
//! and may miss rumors without a report.
//!
//! A member that has just joined as well knows too few origins. It does not answer, and the node tries another one. If
//! no member answers in time, the node assumes that all have just joined, and that nothing was published before. It
//! tries for longer if a header has shown that a member has rumors, since requests and answers may be lost.

use super::before_join::tolerated_delay;
use crate::bounded::MemberSlot;
use crate::context::Context;
use crate::members::Members;
use crate::rumors::Rumors;
use crate::types::Phase;

/// How long a new member tries to fetch digests if no peer seems to have rumors, in [`Members::settle_time`]s.
const TRY_FOR: u32 = 2;
/// Replaces [`TRY_FOR`] if a peer's header has shown that it has received rumors.
const TRY_FOR_IF_RUMORS: u32 = 10;

impl Rumors {
    /// Begins to receive rumors, because this node has become a member. If it rejoins after a lost name conflict, it
    /// continues after the rumors that it had received.
    ///
    /// The `seed` is asked first, since other members may have just joined too.
    pub(crate) fn begin_receiving_rumors(&mut self, cx: &mut Context, members: &Members, seed: Option<MemberSlot>) {
        debug_assert_eq!(cx.phase(), Phase::Joined);
        let now = cx.now();
        if self.joined_at.is_none() && seed.is_some() {
            self.join_is_blurred_until = now + tolerated_delay(cx);
        }
        if self.joined_at.is_none() {
            self.joined_at = Some(now);
            match seed.filter(|_| cx.params.rumor_digests) {
                Some(slot) => self.begin_rumor_walk(cx, members, slot, false),
                None => self.learn_start_positions(cx, members),
            }
        }
    }

    /// Begins to request the digests of all origins from a random member, or gives up if the time for this is over.
    pub(super) fn learn_start_positions(&mut self, cx: &mut Context, members: &Members) {
        debug_assert!(self.starting && self.joined_at.is_some());
        let now = cx.now();
        let try_for = members.settle_time() * if self.others_have_rumors { TRY_FOR_IF_RUMORS } else { TRY_FOR };
        let waited = self.joined_at.map_or(try_for, |joined_at| now.since(joined_at));
        let mut drawn = [MemberSlot::NONE; 1];
        let found = members.roster.sample(&mut cx.rng, &mut drawn, |_| true);
        if found == 0 || waited >= try_for || !cx.params.rumor_digests {
            self.starting = false;
        } else {
            self.begin_rumor_walk(cx, members, drawn[0], false);
        }
    }
}
