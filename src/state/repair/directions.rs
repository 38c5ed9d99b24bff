//! Decides by the [modes](crate::Config::state_mode) of two nodes which of them starts the transfer of a difference.

use crate::wire::Mode;

/// Says whether this node requests entries, sends them, or both, if a peer's [listing](crate::state) shows a
/// difference.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Directions {
    /// Whether this node requests the entries that it lacks.
    pub requests: bool,
    /// Whether this node sends the entries that the peer lacks, without a request.
    pub sends: bool,
}

impl Directions {
    /// Decides by the modes of both nodes what this node does. It requests entries if it pulls or the peer does not
    /// push. It sends entries if it pushes or the peer does not pull. So any mixture of modes converges, even a node
    /// that only pulls with one that only pushes.
    pub(super) const fn between(ours: Mode, theirs: Mode) -> Self {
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
