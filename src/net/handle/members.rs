//! The calls that read the member table, join a cluster, and remove members.

use core::net::SocketAddr;
use core::time::Duration;

use super::Handle;
use crate::members::MemberView;
use crate::net::channels::member_snapshot;
use crate::net::error::CommandError;
use crate::net::values::Member;
use crate::node::{Input, Removal};
use crate::types::{NodeId, Refusal};

/// The highest number of seeds that one command carries. A longer list takes several commands.
const SEEDS_PER_COMMAND: usize = 16;
/// The time for which [`Handle::may_hold_fence`] waits for the voters.
const VOTES_WITHIN: Duration = Duration::from_secs(1);

/// # The member table, seeds and the removal of members
impl Handle {
    /// Returns every member in the table, this node included, in no particular order. Reads a snapshot that the event
    /// loop keeps up to date. This takes no lock, and works even when the loop hangs or has ended.
    #[must_use]
    pub fn members(&self) -> Vec<Member> {
        let mut members = Vec::new();
        self.0.shared.snapshot.read(&mut members);
        members
    }

    /// Like [`Handle::members`], but copies only those for which `is_wanted` holds.
    #[doc(hidden)]
    pub fn members_among(&self, is_wanted: impl Fn(NodeId) -> bool) -> Vec<Member> {
        let mut members = Vec::new();
        self.visit_members(|member| {
            members.extend(is_wanted(member.id).then(|| member_snapshot::owned(member)).flatten())
        });
        members
    }

    /// Calls `visit` with every member in the table, this node included, in no particular order. Unlike
    /// [`Handle::members`], this allocates no memory. Each record is consistent in itself, but the records may be from
    /// slightly different moments.
    #[doc(hidden)]
    pub fn visit_members(&self, visit: impl FnMut(&MemberView<'_>)) {
        self.0.shared.snapshot.visit(visit);
    }

    /// Returns the members that [`Handle::members`] lists as dead only because their zone cannot be reached. They may be
    /// alive. Reads the same snapshot.
    #[must_use]
    pub fn unreachable_members(&self) -> Vec<NodeId> {
        let mut ids = Vec::new();
        self.0.shared.snapshot.visit_with_flags(|member, flags| {
            ids.extend((flags & member_snapshot::UNREACHABLE != 0).then_some(member.id));
        });
        ids
    }

    /// Returns the members that the node has heard from, each with the time since then. That is the time since the last
    /// authentic datagram of the member's present instance, or since another node last proved that the member acks
    /// pings. Members that the node knows only from others are missing, and so is the node itself.
    ///
    /// Waits up to 100 ms for the event loop to report the times. If the loop hangs or has ended, returns those that it
    /// reported last.
    #[doc(hidden)]
    #[must_use]
    pub fn last_heard(&self) -> Vec<(NodeId, Duration)> {
        let shared = &*self.0.shared;
        self.refresh(&shared.reports.last_heard);
        let now = shared.now();
        shared.reports.read_last_heard().into_iter().map(|(id, at)| (id, now.since(at).into())).collect()
    }

    /// Makes the node join through these addresses, in addition to the seeds that it already has. Returns when the node
    /// has stored the addresses; [`Event::Joined`](crate::Event::Joined) reports success.
    ///
    /// # Errors
    /// When the node refuses the request, or the event loop does not accept or answer it.
    pub fn join(&self, seeds: &[SocketAddr]) -> Result<(), CommandError> {
        if seeds.is_empty() {
            return self.join_through(&[]);
        }
        seeds.chunks(SEEDS_PER_COMMAND).try_for_each(|some| self.join_through(some))
    }

    /// Sends one command with those of the seeds that the node needs.
    fn join_through(&self, seeds: &[SocketAddr]) -> Result<(), CommandError> {
        let needed: Vec<_> = seeds.iter().copied().filter(|seed| self.0.shared.fixed.needs_seed(*seed)).collect();
        self.0.commands.request(move |turn| turn.input(Input::Join(&needed)))
    }

    /// Passes on the result of a later lookup of the seeds; see `Node::renew_seeds`.
    ///
    /// # Errors
    /// As for [`Handle::join`].
    pub(crate) fn renew_seeds(&self, seeds: &[SocketAddr], have_moved: bool) -> Result<(), CommandError> {
        seeds.chunks(SEEDS_PER_COMMAND).try_for_each(|some| {
            let needed: Vec<_> = some.iter().copied().filter(|seed| self.0.shared.fixed.needs_seed(*seed)).collect();
            self.0.commands.request(move |turn| turn.node.renew_seeds(turn.now, &needed, have_moved))
        })
    }

    /// Forgets the seeds that have not answered; see [`Node::forget_silent_seeds`](crate::Node::forget_silent_seeds).
    ///
    /// # Errors
    /// When the event loop does not accept or answer the request.
    pub(crate) fn forget_silent_seeds(&self) -> Result<(), CommandError> {
        self.0.commands.call(|turn| turn.node.forget_silent_seeds(turn.now))
    }

    /// Stops treating these addresses as seeds; see [`Node::forget_seeds`](crate::Node::forget_seeds).
    ///
    /// # Errors
    /// When the node is not a member, or the event loop does not accept or answer the request.
    pub(crate) fn forget_seeds(&self, seeds: &[SocketAddr]) -> Result<(), CommandError> {
        seeds.chunks(SEEDS_PER_COMMAND).map(<[_]>::to_vec).try_for_each(|some| {
            self.0.commands.request(move |turn| turn.node.forget_seeds(&some).then_some(()).ok_or(Refusal::NotJoined))
        })
    }

    /// Removes a member that is dead or in an unreachable zone: this node spreads the claim that the member has left.
    ///
    /// # Errors
    /// When the node refuses the request, or the event loop does not accept or answer it.
    pub fn remove(&self, id: NodeId) -> Result<(), CommandError> {
        self.0.commands.request(move |turn| turn.input(Input::Remove(id)))
    }

    /// Removes all members of a zone that is lost for good, as [`Handle::remove`] removes one.
    ///
    /// # Errors
    /// As for [`Node::remove_zone`](crate::Node::remove_zone), and when the event loop does not accept or answer the
    /// request.
    pub fn remove_zone(&self, zone: &str) -> Result<(), CommandError> {
        self.remove_many(Some(zone.to_owned()))
    }

    /// Returns `Some` if the node sees half of its cluster or less; see [`Node::stranded`](crate::Node::stranded).
    #[must_use]
    pub fn stranded(&self) -> Option<crate::Stranded> {
        self.0.shared.vitals.stranded()
    }

    /// Returns whether the member with this name may hold a valid fence. `false` means that a majority of the voters has
    /// confirmed that it held none during this call, so its work can be taken over. That is also right for a member that
    /// has died before this node joined, and for which it gets no [`Notice::Released`](crate::Notice::Released).
    ///
    /// The answer is `true` for a member that is up, and while this node has no valid fence itself. For any other name,
    /// the call asks the voters and waits up to a second for them. After their confirmation, that name gets no new fence
    /// for 1.25 times the fence's time to live. In that time they confirm at most 64 names that they do not know. The name
    /// must be exact: a misspelt one holds no fence.
    ///
    /// # Errors
    /// When the event loop does not accept or answer the request.
    pub fn may_hold_fence(&self, name: &str) -> Result<bool, CommandError> {
        let (id, began) = (NodeId::from_name(name), std::time::Instant::now());
        let mut pause = Duration::from_micros(250);
        while self.0.state.call(move |turn| turn.node.may_hold_fence(turn.now, id))? {
            let mut is_up = false;
            self.visit_members(|member| is_up |= member.id == id && member.state.is_up());
            if is_up || !self.fence().is_valid() || began.elapsed() >= VOTES_WITHIN {
                return Ok(true);
            }
            crate::net::driven::sleep(pause);
            pause = (2 * pause).min(VOTES_WITHIN / 20);
        }
        Ok(false)
    }

    /// Accepts the smaller cluster: removes all members that are not up. Call this only if they are gone for good.
    ///
    /// # Errors
    /// As for [`Node::remove_missing`](crate::Node::remove_missing), and when the event loop does not accept or answer the
    /// request.
    pub fn remove_missing(&self) -> Result<(), CommandError> {
        self.remove_many(None)
    }

    /// Goes on after a lost majority: gives all seats to the voters that are up, and returns their number. The caller vouches
    /// that the other voters are gone for good; see [`Node::force_voters_gone`](crate::Node::force_voters_gone).
    ///
    /// # Errors
    /// As for that call, and when the event loop does not accept or answer the request.
    pub fn force_voters_gone(&self) -> Result<u32, CommandError> {
        let forced = self.0.commands.call(|turn| {
            let forced = turn.node.force_voters_gone(turn.now);
            turn.shared.vitals.voters.store(turn.node);
            turn.shared.vitals.store_stranded(turn.node);
            forced
        });
        forced?.map_err(CommandError::Refused)
    }

    /// Returns the members of the data folder that have not come back since this node's start.
    ///
    /// # Errors
    /// When the event loop does not accept or answer the request.
    #[doc(hidden)]
    pub fn unreturned_members(&self) -> Result<Vec<crate::node::ExpectedMember>, CommandError> {
        let mut all = Vec::with_capacity(crate::members::away::missing::NAMED_MAX);
        self.0.commands.call(move |turn| {
            all.extend(turn.node.unreturned_members());
            core::mem::take(&mut all)
        })
    }

    /// Whether the node has stopped with [`Notice::RestoredCopy`](crate::Notice::RestoredCopy).
    #[doc(hidden)]
    #[must_use]
    pub fn is_restored_copy(&self) -> bool {
        self.0.shared.is_copy()
    }

    /// Removes the dead members of a zone or, with `None`, all missing members.
    fn remove_many(&self, zone: Option<String>) -> Result<(), CommandError> {
        let mut removal = Removal::NEW;
        let removed = self.0.commands.call_in_steps(move |turn| {
            let removed = turn.node.continue_removal(turn.now, zone.as_deref(), &mut removal);
            turn.shared.vitals.store_stranded(turn.node);
            removed.transpose()
        });
        removed?.map(drop).map_err(CommandError::Refused)
    }
}
