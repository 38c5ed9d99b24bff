//! Finds the sequence number at which each origin's rumors begin for a node that has just joined. For this, the node
//! fetches the digests of all origins from a member (see `pages`), first from its seed. Until then it can only guess,
//! and may miss rumors without a report.
//!
//! A member that has just joined as well knows too few origins. It does not answer, and the node tries another one. If
//! no member answers in time, the node assumes that all have just joined, and that nothing was published before. It
//! tries for longer if a header has shown that a member has rumors, since requests and answers may be lost.

use super::before_join::time::tolerated_delay;
use crate::bounded::MemberSlot;
use crate::context::Context;
use crate::members::Members;
use crate::rumors::Rumors;
use crate::types::Phase;

impl Rumors {
    /// Begins to receive rumors, because this node has become a member. If it rejoins after a lost name conflict, it
    /// continues after the rumors that it had received.
    ///
    /// The `seed` is asked first, since other members may have just joined too.
    pub(crate) fn begin_receiving_rumors(&mut self, cx: &mut Context, members: &Members, seed: Option<MemberSlot>) {
        debug_assert_eq!(cx.phase(), Phase::Joined);
        if !self.before_join.note_join(cx.now()) {
            return;
        }
        self.hasten_ends(cx, members);
        if seed.is_some() {
            self.join_is_blurred_until = cx.now() + tolerated_delay(cx.params.gossip_interval);
        }
        match seed {
            Some(slot) if cx.params.rumor_digests => self.begin_rumor_walk(cx, members, slot, false, None),
            Some(_) | None => self.learn_start_positions(cx, members),
        }
    }

    /// Begins to request the digests of all origins from a random member, or gives up if the time for this is over.
    pub(super) fn learn_start_positions(&mut self, cx: &mut Context, members: &Members) {
        debug_assert!(self.starting);
        let mut drawn = [MemberSlot::NONE; 1];
        let found = members.roster.sample(&mut cx.rng, &mut drawn, |_| true);
        if found == 0 || !self.before_join.keeps_trying(cx.now(), members.settle_time()) || !cx.params.rumor_digests {
            self.starting = false;
        } else {
            self.begin_rumor_walk(cx, members, drawn[0], false, None);
        }
    }
}
