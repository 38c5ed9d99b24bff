//! Reads and changes the voters, and reads the fence.

use crate::config::{SeenVoters, Voters, VotersError};
use crate::fences::Fences;
use crate::node::Node;
use crate::types::{Instant, NodeId, Phase, Refusal};

impl Node {
    /// Returns how many voters there are, and how many of them this node sees. `None` if its parameters declare
    /// [no voters](crate::Params::with_voters).
    ///
    /// Once the voters have agreed on their seats, only those with a seat are counted. While
    /// there are fewer seats than declared voters, [`SeenVoters::declared`] is the number of seats.
    #[doc(hidden)]
    #[must_use]
    pub fn seen_voters(&self) -> Option<SeenVoters> {
        let fences = self.fences.as_ref()?;
        let seen = fences.seen_voters();
        if self.cut_off.reached().is_none() {
            return Some(seen);
        }
        // No member answers, although the table holds them as up.
        Some(SeenVoters { up: seen.up.min(fences.is_voter().into()), ..seen })
    }

    /// Returns the members that have a *seat*: those in the list on which the voters have agreed, as far as this node
    /// knows. A fence needs the votes of more than half of them. The list is empty until all declared voters have met.
    ///
    /// A seat belongs to a node's [snapshots](Node::keep_snapshots) or, without them, to its process. Any other node of that
    /// name is a new voter, which gets the seat only from a majority.
    #[doc(hidden)]
    #[must_use]
    pub fn seated_voters(&self) -> &[NodeId] {
        self.fences.as_deref().map_or(&[], Fences::seated)
    }

    /// Returns this node as a voter, and its seating.
    #[cfg(feature = "sim-hooks")]
    pub(crate) fn seats(
        &self,
    ) -> Option<(crate::node::extensions::seating::Seat, &crate::node::extensions::seating::Seating)> {
        self.fences.as_ref().map(|fences| (fences.own_seat(), fences.seating()))
    }

    /// Goes on after the majority of the voters is lost: gives all seats to the voters that this node
    /// sees, and returns their number. Further voters get seats from them. Call this once, at one node.
    ///
    /// **The caller vouches that the other voters are gone for good**: they are off, and none starts again where it cannot
    /// reach these. If they still run behind a partition, both sides hold fences until it ends.
    ///
    /// # Errors
    /// If this node is no member, if it sees a majority of the seats or the first ones are still being agreed, or if it
    /// sees no voter.
    pub fn force_voters_gone(&mut self, now: Instant) -> Result<u32, Refusal> {
        self.set_now(now);
        crate::members::leave::may_remove(self.cx.phase())?;
        self.fences.as_mut().ok_or(Refusal::NoVoterIsUp)?.force_voters_gone(&mut self.cx, &self.members)
    }

    /// Changes the declared number or tag of the voters, without a restart. Call this at every node, in any order.
    ///
    /// The call changes no majority by itself: the voters first agree on new seats. A new voter
    /// gets a seat as soon as it votes. A departed voter loses its seat once the declared number is reached without it.
    ///
    /// Once the member table has had more than 256 members, another tag takes effect after some ticks, which read their
    /// tags. Until then, the fence is not extended, no member is released, and the voters are counted as before.
    ///
    /// # Errors
    /// If the node was started without voters, or if it has no room for that many members.
    #[doc(hidden)]
    pub fn set_voters(&mut self, now: Instant, voters: &Voters) -> Result<(), VotersError> {
        self.set_now(now);
        let fences = self.fences.as_mut().ok_or(VotersError::Undeclared)?;
        fences.declare(&mut self.cx, &self.members, voters)?;
        self.count_voters();
        Ok(())
    }

    /// Recounts the voters without the usual delay.
    pub(crate) fn count_voters(&mut self) {
        self.with_fences(Fences::recount);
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
        match &self.fences {
            Some(fences) if self.cx.phase() == Phase::Joined => fences.valid_until,
            Some(_) | None => Instant::ZERO,
        }
    }

    /// Returns whether a member may hold a valid fence now. `false` means that a majority of the voters has confirmed
    /// that it holds none, so its work can be taken over. That is also right for a member that this node has never seen.
    ///
    /// The answer is `true` for a member that is up, and while this node has no valid fence itself. For any other member
    /// the call asks the voters, and returns `true` until they have answered: call it again a round trip later. After
    /// their confirmation, the member gets no new fence for 1.25 times the fence's time to live.
    pub fn may_hold_fence(&mut self, now: Instant, member: NodeId) -> bool {
        self.set_now(now);
        let mut may_hold = true;
        self.with_fences(|fences, cx, members| may_hold = fences.may_hold_fence(cx, members, member));
        may_hold
    }
}
