//! Reads and changes the declared voters of a running node.

use super::Fences;
use super::electorate::Declared;
use super::seats::seating::Seating;
use crate::config::{SeenVoters, Voters, VotersError};
use crate::context::Context;
use crate::members::Members;
use crate::types::{NodeId, Phase};

impl Fences {
    /// Returns the agreed list of voters, as this node knows it.
    pub(crate) const fn seating(&self) -> &Seating {
        self.agreement.seating()
    }

    /// Returns the members that have seats.
    pub(crate) fn seated(&self) -> &[NodeId] {
        self.electorate.seated()
    }

    /// Returns this node as a voter.
    #[cfg(feature = "sim-hooks")]
    pub(crate) const fn own_seat(&self) -> super::seats::seating::Seat {
        self.voter.seat()
    }

    /// Changes the declared number or tag of the voters.
    pub(crate) fn declare(&mut self, cx: &mut Context, members: &Members, voters: &Voters) -> Result<(), VotersError> {
        let (declared, max) = (Declared::from(voters), cx.params.limits.members);
        if voters.count() > max {
            return Err(VotersError::TooMany { got: voters.count(), max });
        }
        self.electorate.declare(members, &declared);
        self.read_tags(cx, members);
        if cx.phase() == Phase::Joined {
            self.hurry(cx);
        }
        Ok(())
    }

    /// Returns how many voters there are, and how many of them this node sees.
    pub(crate) fn seen_voters(&self) -> SeenVoters {
        self.former_count.map_or(self.electorate.seen(), |(seen, _)| seen)
    }

    /// Whether a member has a seat although the member table has forgotten it, and it was not removed.
    pub(crate) fn has_forgotten_voters(&self, members: &Members) -> bool {
        self.electorate.forgotten(members).next().is_some()
    }

    /// Treats such members as if they had left, so that a majority may give up their seats. Returns whether there were any.
    pub(crate) fn remove_forgotten_voters(
        &mut self,
        cx: &mut Context,
        members: &Members,
        is_removed: impl Fn(NodeId) -> bool,
    ) -> bool {
        let has_removed = self.electorate.remove_forgotten(members, is_removed);
        self.recount(cx, members);
        has_removed
    }
}
