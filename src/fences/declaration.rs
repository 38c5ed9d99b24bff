//! Changes the declared voters of a running node.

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

    /// Whether members may become voters or stop being voters while they run.
    ///
    /// Without an agreed list of voters, the votes of a former voter may still count for a while, and those of a new
    /// voter would count at once. So more votes could count at the same time than are declared. This cannot happen
    /// after a restart, because a voter first waits until the votes of its earlier instance have expired.
    fn may_change_voters(&self, phase: Phase) -> bool {
        phase == Phase::Idle || self.ttl.is_none() || !self.seating().is_void
    }

    /// Returns the key of the voters' tag if changing the tags from `former` to `new` would change whether this node is
    /// a voter, and that is unsafe now.
    pub(crate) fn forbidding_tag(&self, phase: Phase, former: &[u8], new: &[u8]) -> Option<&str> {
        let declared = self.electorate.declared();
        let (key, _) = declared.tag.as_ref()?;
        (declared.includes(former) != declared.includes(new) && !self.may_change_voters(phase)).then_some(key)
    }

    /// Changes the declared number or tag of the voters.
    pub(crate) fn declare(&mut self, cx: &mut Context, members: &Members, voters: &Voters) -> Result<(), VotersError> {
        let (declared, max) = (Declared::from(voters), cx.params.limits.members);
        if voters.count() > max {
            return Err(VotersError::TooMany { got: voters.count(), max });
        }
        if declared.tag != self.electorate.declared().tag && !self.may_change_voters(cx.phase()) {
            return Err(VotersError::NoSeats);
        }
        self.electorate.declare(members, &declared);
        self.read_tags(cx, members);
        if cx.phase() == Phase::Joined {
            self.hurry(cx);
        }
        Ok(())
    }

    /// Recounts the voters without the usual delay.
    pub(crate) fn recount(&mut self, cx: &mut Context, members: &Members) {
        self.is_outdated = true;
        self.refresh(cx, members);
    }

    /// Returns how many voters there are, and how many of them this node sees.
    pub(crate) fn seen_voters(&self) -> SeenVoters {
        self.former_count.map_or(self.electorate.seen(), |(seen, _)| seen)
    }

    /// Removes all voters that the member table has forgotten, but that still count.
    pub(crate) fn remove_forgotten_voters(&mut self, cx: &mut Context, members: &Members) {
        self.electorate.remove_forgotten(members);
        self.recount(cx, members);
    }

    /// Removes a voter that the member table has forgotten, but that still counts. Returns whether there was one.
    pub(crate) fn remove_voter(&mut self, id: NodeId) -> bool {
        self.electorate.remove(id)
    }
}
