//! Decides by [`Config::state_mode`](crate::Config::state_mode) which of two nodes starts the transfer of a change: the
//! one that has it (push), or the one that lacks it (pull) (Demers et al., PODC 1987 §1.3 and §1.4).
//!
//! A node that pushes sends changes in its gossip rounds. A node that only pulls asks for them in its rounds, once its
//! fingerprint differs from that of another member. The request is a ping, because the ack has room for changes, and
//! its header shows whether the fingerprints are equal now. This ping does not serve failure detection: if no ack
//! comes, nobody is suspected.

use super::gossip::sends_per_entry;
use crate::bounded::MemberSlot;
use crate::config::Sends;
use crate::context::{Context, Message};
use crate::members::Members;
use crate::state::States;
use crate::types::Phase;
use crate::wire::Mode;

impl States {
    /// Whether this node sends changes without a request.
    pub(super) fn pushes_state(&self, cx: &Context) -> bool {
        cx.params.state_mode.pushes()
    }

    /// Whether there are changes to send, and a datagram with this message may contain them. A node that only pulls
    /// adds changes only to its answers.
    pub(crate) fn may_add_state_to(&self, cx: &Context, message: Message) -> bool {
        (self.pushes_state(cx) || message.is_answer()) && !self.has_gossiped_all()
    }

    /// Whether this node asks for changes in its gossip rounds. With [`Sends::Endless`], it does so even if no
    /// fingerprint differs.
    pub(crate) fn pulls_state(&self, cx: &Context) -> bool {
        let endless = cx.params.sends == Sends::Endless;
        cx.phase() == Phase::Joined && cx.params.state_mode.pulls() && (endless || self.pull_rounds_left > 0)
    }

    /// Asks some members for changes in a gossip round.
    pub(crate) fn pull_state_from(&mut self, cx: &mut Context, members: &Members, peers: &[MemberSlot]) {
        self.pull_rounds_left = self.pull_rounds_left.saturating_sub(1);
        for slot in peers {
            cx.counters.state_asks += 1;
            cx.push(members.outgoing(*slot, Message::PingForUpdates));
        }
    }

    /// If this node only pulls, makes it ask for changes in its next gossip rounds, because its fingerprint differs
    /// from that of a peer. It asks in as many rounds as a node that pushes would use to send a change.
    pub(in crate::state) fn begin_pulling(&mut self, cx: &mut Context, members: &Members) {
        if cx.params.state_mode == Mode::Pull {
            self.pull_rounds_left = sends_per_entry(cx, members);
            cx.arm_gossip_round();
        }
    }

    /// Stops asking for changes, because a peer has the same fingerprint.
    pub(in crate::state) const fn end_pulling(&mut self) {
        self.pull_rounds_left = 0;
    }
}
