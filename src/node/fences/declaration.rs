//! Lets the embedder read and change the voters of a running node, and read its fence.

use super::electorate::Declared;
use super::{Fences, Seating};
use crate::error::Refusal;
use crate::id::NodeId;
use crate::node::{Node, Phase};
use crate::time::Instant;
use crate::voters::{SeenVoters, Voters, VotersError};

impl Fences {
    /// Returns the seats as this node knows them.
    pub(in crate::node) const fn seating(&self) -> &Seating {
        &self.seating
    }

    /// Whether members may become voters or stop being voters while they run.
    ///
    /// Without seats, the votes of a former voter may still count for a while, and those of a new voter would count at
    /// once. So more votes could count at the same time than are declared. This cannot happen after a restart, because
    /// a voter first waits until the votes of its earlier instance have expired.
    fn may_change_voters(&self, phase: Phase) -> bool {
        phase == Phase::Idle || self.ttl.is_none() || !self.seating.is_void
    }

    /// Returns the key of the voters' tag, if this node must not go from the tags `former` to `new` because of it.
    pub(in crate::node) fn forbidding_tag(&self, phase: Phase, former: &[u8], new: &[u8]) -> Option<&str> {
        let declared = &self.electorate.declared;
        let (key, _) = declared.tag.as_ref()?;
        (declared.includes(former) != declared.includes(new) && !self.may_change_voters(phase)).then_some(key)
    }
}

impl Node {
    /// Returns how many voters there are, and how many of them this node sees. `None` if its parameters declare
    /// [no voters](crate::Params::with_voters).
    ///
    /// Once the voters have agreed on their seats, only those with a seat are counted. While there are fewer seats than
    /// declared voters, [`SeenVoters::declared`] is the number of seats.
    #[must_use]
    pub fn seen_voters(&self) -> Option<SeenVoters> {
        self.fences.as_ref().map(|fences| fences.former_count.map_or(fences.electorate.seen(), |(seen, _)| seen))
    }

    /// Returns the voters that have a seat, as far as this node knows. A fence needs the votes of more than half of
    /// them. The list is empty while the voters have not agreed on seats.
    #[must_use]
    pub fn seated_voters(&self) -> &[NodeId] {
        let seating = self.fences.as_deref().map(Fences::seating);
        seating.filter(|seating| !seating.is_void).map_or(&[], |seating| &seating.seats)
    }

    /// Declares another number or tag of the voters, without a restart. Do so at every node, in any order.
    ///
    /// The call changes no majority by itself. The voters agree on their seats: a new voter gets one as soon as it
    /// votes, and one that is gone loses its seat when the declared number is reached without it.
    ///
    /// # Errors
    /// If the node was started without voters, if it has no room for that many members, or if the tag would change
    /// while the node has a fence and the voters have no seats.
    pub fn set_voters(&mut self, now: Instant, voters: &Voters) -> Result<(), VotersError> {
        self.cx.now = now;
        let fences = self.fences.as_mut().ok_or(VotersError::Undeclared)?;
        let (declared, max) = (Declared::from(voters), self.cx.params.limits.members);
        if voters.count() > max {
            return Err(VotersError::TooMany { got: voters.count(), max });
        }
        if declared.tag != fences.electorate.declared.tag && !fences.may_change_voters(self.cx.phase) {
            return Err(VotersError::NoSeats);
        }
        fences.electorate.declared = declared;
        if self.cx.phase == Phase::Joined {
            fences.agreement.hurry(&mut self.cx);
        }
        self.count_voters();
        Ok(())
    }

    /// Counts the voters at once.
    pub(in crate::node) fn count_voters(&mut self) {
        if let Some(fences) = &mut self.fences {
            fences.is_outdated = true;
            fences.refresh(&mut self.cx, &self.members);
        }
    }

    /// Removes a dead member on the operator's command. It may also be a voter that only has its seat left, or a member
    /// that is known only as one for which a fold waits.
    pub(in crate::node) fn on_remove_command(&mut self, id: NodeId) -> Result<(), Refusal> {
        let is_awaited =
            self.states.store.has_shared_keys() && self.members.absent(&self.cx).any(|(absent, _)| absent == id);
        let mut result = self.members.on_remove_command(&mut self.cx, id);
        let is_forgotten = matches!(result, Err(Refusal::UnknownMember));
        // If the name is up, a fold may wait for another process of it.
        let is_namesake = result == Err(Refusal::StillAlive) && self.folding().waits_for == Some(id);
        if is_awaited && (result.is_ok() || is_forgotten || is_namesake) {
            self.members.give_up_absent(&self.cx, id);
            result = result.or(self.states.announce_removal(&mut self.cx, &self.members, id));
        }
        if is_forgotten && self.fences.as_mut().is_some_and(|fences| fences.electorate.remove(id)) {
            self.count_voters();
            return Ok(());
        }
        result
    }

    /// Returns the time until which the fence of this node is valid, by the clock of `now`. The fence is not valid if
    /// this time has passed, or if the node has no fence (see [`Params::with_fence`](crate::Params::with_fence)).
    ///
    /// As long as the fence is valid, a majority of the voters has answered requests that this node sent less than the
    /// configured time ago. Compare the deadline with your clock before each step that only one side of a partition may
    /// take.
    ///
    /// Fences need a clock that includes the time for which the machine was suspended, such as `CLOCK_BOOTTIME` on
    /// Linux. Hand in each datagram with a time that you have read after receiving it. If you read the time first, and
    /// the machine is paused before the datagram is received, this node may vote too early that other members hold no
    /// fence.
    #[must_use]
    pub fn fence_deadline(&self) -> Instant {
        let fences = self.fences.as_ref().filter(|_| self.cx.phase == Phase::Joined);
        fences.map_or(Instant::ZERO, |fences| fences.valid_until)
    }
}
