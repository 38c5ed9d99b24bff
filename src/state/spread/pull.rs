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

/// Says whether this node requests entries, sends them, or both, if a peer's [listing](crate::state) shows a
/// difference.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::state) struct Directions {
    /// Whether this node requests the entries that it lacks.
    pub requests: bool,
    /// Whether this node sends the entries that the peer lacks, without a request.
    pub sends: bool,
}

impl Directions {
    /// Decides by the modes of both nodes what this node does. It requests entries if it pulls or the peer does not
    /// push. It sends entries if it pushes or the peer does not pull. So any mixture of modes converges, even a node
    /// that only pulls with one that only pushes.
    pub(in crate::state) const fn between(ours: Mode, theirs: Mode) -> Self {
        Self { requests: ours.pulls() || !theirs.pushes(), sends: ours.pushes() || !theirs.pulls() }
    }
}

const _: () = {
    let mut pair = 0;
    while pair < Mode::ALL.len() * Mode::ALL.len() {
        let (ours, theirs) = (Mode::ALL[pair / Mode::ALL.len()], Mode::ALL[pair % Mode::ALL.len()]);
        let (here, there) = (Directions::between(ours, theirs), Directions::between(theirs, ours));
        assert!(here.requests || there.sends, "each missing entry is requested or sent");
        pair += 1;
    }
};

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_pair_of_modes_exchanges_changes() {
        for (ours, theirs) in Mode::ALL.into_iter().flat_map(|ours| Mode::ALL.map(|theirs| (ours, theirs))) {
            let (here, there) = (Directions::between(ours, theirs), Directions::between(theirs, ours));
            assert!(here.requests || there.sends, "{ours:?} lacks what {theirs:?} has");
            assert!(here.sends || there.requests, "{theirs:?} lacks what {ours:?} has");
        }
    }

    #[test]
    fn modes_determine_requests_and_pushes() {
        let cases = [
            // This node's mode, the peer's mode, and two answers: whether this node requests entries, and whether it
            // sends them.
            (Mode::Push, Mode::Push, (false, true)),
            (Mode::Push, Mode::Pull, (true, true)),
            (Mode::Push, Mode::PushPull, (false, true)),
            (Mode::Pull, Mode::Push, (true, true)),
            (Mode::Pull, Mode::Pull, (true, false)),
            (Mode::Pull, Mode::PushPull, (true, false)),
            (Mode::PushPull, Mode::Push, (true, true)),
            (Mode::PushPull, Mode::Pull, (true, true)),
            (Mode::PushPull, Mode::PushPull, (true, true)),
        ];
        for (ours, theirs, (requests, sends)) in cases {
            assert_eq!(Directions::between(ours, theirs), Directions { requests, sends }, "{ours:?} with {theirs:?}");
        }
    }
}
