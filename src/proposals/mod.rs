//! Proposes changes to the members of a consensus group, such as the voters of a Raft cluster.
//!
//! Each node has its own view of who is up, and two views can differ. So gossip must not decide who votes: the group
//! decides that itself, by consensus. This module only turns what a node sees into proposals for the group.

use core::fmt;
use core::time::Duration;

use crate::config::Standing;
use crate::types::{ConfigError, Incarnation, Instant, NodeId, Span, in_range};
use crate::wire::State;

/// [`Proposals::observe`] should be called at least this many times within `stable_for`. If the time between two calls
/// is longer than `stable_for` divided by this number, only that much of it counts, because members may have changed
/// unnoticed.
const CALLS_PER_STABLE_TIME: u32 = 4;
/// Each failure of a member doubles the time for which it must be up before it is added or promoted, but only up to
/// this number of failures.
const FAILURES_MAX: u32 = 20;

/// A change to the members of a consensus group, for the group to decide on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Proposal {
    /// Add this member as a learner: it receives the log, but has no vote.
    AddLearner {
        /// The new member.
        member: NodeId,
    },
    /// Make this learner a voter. Refuse this while the learner lacks much of the log.
    Promote {
        /// The learner.
        member: NodeId,
    },
    /// Make this learner a voter and remove a voter that has been down for `gone_for`, both in one change (joint
    /// consensus). If your library can only change one voter at a time, first add the new one, and then remove the old
    /// one.
    Replace {
        /// The learner.
        member: NodeId,
        /// The voter to remove.
        gone: NodeId,
    },
    /// Remove this voter or learner, which has been down for `gone_for`.
    Remove {
        /// The member to remove.
        member: NodeId,
    },
}

impl Proposal {
    /// Returns the member to add, to promote or to remove. For [`Proposal::Replace`], this is the new voter.
    #[must_use]
    pub const fn member(self) -> NodeId {
        match self {
            Self::AddLearner { member }
            | Self::Promote { member }
            | Self::Replace { member, .. }
            | Self::Remove { member } => member,
        }
    }
}

/// Prints the change as a request, for example `promote 7c2f5a9c41d3e8b0 to a voter`.
impl fmt::Display for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::AddLearner { member } => write!(f, "add {member} as a learner"),
            Self::Promote { member } => write!(f, "promote {member} to a voter"),
            Self::Replace { member, gone } => write!(f, "replace the voter {gone} with {member}"),
            Self::Remove { member } => write!(f, "remove {member}"),
        }
    }
}

/// The outcome of a proposal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ProposalOutcome {
    /// The group has made the change.
    CarriedOut,
    /// The group or an operator does not want the change now. The waiting time of the [member](Proposal::member) starts
    /// over. Before the same change is proposed again, the member must stay up for at least `stable_for` (to be added
    /// or promoted), or down for `gone_for` (to be removed).
    Refused,
    /// The outcome is not known, or this node does not lead the group any more. If the change is still needed, it is
    /// proposed again.
    GivenUp,
}

impl ProposalOutcome {
    /// The name under which the outcome is printed.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::CarriedOut => "carried_out",
            Self::Refused => "refused",
            Self::GivenUp => "given_up",
        }
    }
}

/// The present members of a consensus group, given by their ids.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
pub struct ConsensusGroup<'a> {
    /// The members that vote.
    pub voters: &'a [NodeId],
    /// The members that receive the log but do not vote. Leave out those that must never vote.
    pub learners: &'a [NodeId],
}

/// The rules by which [`Proposals`] suggests changes.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(deny_unknown_fields))]
pub struct ProposalRules {
    /// The number of voters that the group should have. An odd number is best: four voters survive the failure of one,
    /// and so do three.
    pub voters: u32,
    /// The time for which a member must be up without any change before it is added or promoted. Default: 30 s. At
    /// least 100 ms.
    #[cfg_attr(feature = "serde", serde(default = "defaults::stable_for", with = "crate::types::human_duration"))]
    pub stable_for: Duration,
    /// The time for which a member must be down before it is replaced or removed. Default: 10 min. At least
    /// `stable_for`. Choose a time in which a host that can return usually has returned.
    #[cfg_attr(feature = "serde", serde(default = "defaults::gone_for", with = "crate::types::human_duration"))]
    pub gone_for: Duration,
    /// The number of members to keep track of. Default: 1,024, like [`Limits::members`](crate::Limits::members).
    /// Further members are ignored, except for those of the group.
    #[cfg_attr(feature = "serde", serde(default = "defaults::members"))]
    pub members: u32,
}

/// The values of missing fields. The number of voters has no default, so [`ProposalRules`] as a whole has none.
#[cfg(feature = "serde")]
mod defaults {
    use super::{Duration, ProposalRules};

    pub(crate) const fn stable_for() -> Duration {
        ProposalRules::new(1).stable_for
    }

    pub(crate) const fn gone_for() -> Duration {
        ProposalRules::new(1).gone_for
    }

    pub(crate) const fn members() -> u32 {
        ProposalRules::new(1).members
    }
}

impl ProposalRules {
    /// Returns the defaults for a group that should have this many voters.
    #[must_use]
    pub const fn new(voters: u32) -> Self {
        Self { voters, stable_for: Duration::from_secs(30), gone_for: Duration::from_secs(600), members: 1_024 }
    }

    fn check(&self) -> Result<(), ConfigError> {
        let nanos = |time: Duration| Span::from(time).as_nanos();
        let day = Span::secs(86_400).as_nanos();
        in_range("members", self.members.into(), 1, 1 << 20)?;
        in_range("voters", self.voters.into(), 1, self.members.into())?;
        in_range("stable_for", nanos(self.stable_for), Span::millis(100).as_nanos(), day)?;
        in_range("gone_for", nanos(self.gone_for), Span::millis(100).as_nanos(), 365 * day)?;
        if self.stable_for > self.gone_for {
            return Err(ConfigError::Contradiction {
                less: "stable_for",
                less_is: nanos(self.stable_for),
                more: "gone_for",
                more_is: nanos(self.gone_for),
            });
        }
        Ok(())
    }
}

/// Proposes changes to the members of a consensus group, one at a time.
///
/// Members that are up and stable are added as learners and then promoted, until the group has as many voters as
/// [`ProposalRules::voters`] says. When a voter is gone, another member becomes a learner, and then takes its place. So
/// a host that was replaced by one with a new name is removed only when the new one is ready.
///
/// **Only the leader of the group should act on proposals**, since it alone can change the group. But call
/// [`Proposals::observe`] on every node: a new leader then already knows how long the others have been up or down.
///
/// - While this node is in the minority, or sees half of the group's voters or fewer, nothing is proposed, and the
///   times for which members have been down begin again.
/// - A voter that is up is never removed. A voter that is gone is removed without a replacement only if the group has
///   more voters than [`ProposalRules::voters`] says.
/// - A member whose state keeps changing is neither added nor removed. Each failure doubles the time for which it must
///   be stable, up to `gone_for`. Its failures are forgotten once it has been up for `gone_for`.
///
/// ```
/// use bruit::wire::State::{Alive, Dead};
/// use bruit::{ConsensusGroup, Incarnation, Instant, NodeId, Span, Standing};
/// use bruit::{Proposal, ProposalOutcome, ProposalRules, Proposals};
///
/// let [a, b, c, d] = ["a", "b", "c", "d"].map(NodeId::from_name);
/// let mut proposals = Proposals::new(&ProposalRules::new(3))?;
/// let mut now = Instant::ZERO;
/// let mut next = |learners: &[NodeId]| {
///     loop {
///         // Usually the list comes from `Handle::members`, and the group from your consensus library.
///         let members = [(a, Alive), (b, Alive), (c, Dead), (d, Alive)];
///         let members = members.map(|(id, state)| (id, state, Incarnation::FIRST));
///         let group = ConsensusGroup { voters: &[a, b, c], learners };
///         now += Span::secs(1);
///         proposals.observe(now, Standing::Majority, members, group);
///         if let Some(proposal) = proposals.take() {
///             // Here the leader of the group makes the change.
///             proposals.finish(ProposalOutcome::CarriedOut);
///             return proposal;
///         }
///     }
/// };
/// assert_eq!(next(&[]), Proposal::AddLearner { member: d });
/// assert_eq!(next(&[d]), Proposal::Replace { member: d, gone: c });
/// # Ok::<(), bruit::ConfigError>(())
/// ```
#[derive(Clone)]
pub struct Proposals {
    /// The number of voters that the group should have.
    voters: usize,
    stable_for: Span,
    gone_for: Span,
    /// The members of the cluster and of the group at the last call of [`Proposals::observe`], in the order of their
    /// ids. Allocated once, for `capacity` members.
    watched: Vec<Watched>,
    capacity: usize,
    /// The time for which this node has watched the members. Of a long pause between two calls of
    /// [`Proposals::observe`], only a part counts.
    clock: Span,
    last_call: Option<Instant>,
    /// The proposal that [`Proposals::take`] returns next.
    next: Option<Proposal>,
    /// The proposal that was taken and is not finished yet.
    open: Option<Proposal>,
}

/// A member as it was at the last call of [`Proposals::observe`].
#[derive(Clone, Copy, Debug)]
struct Watched {
    id: NodeId,
    state: State,
    /// The incarnation. If the member is in the group but was never in the member list, this is the default value.
    incarnation: Incarnation,
    /// The time on `clock` at which the member last changed its state or its incarnation.
    since: Span,
    /// How often the member has come back or restarted since it was last up without a change for `gone_for`.
    failures: u32,
    /// Whether the member was in the member list at the last call of [`Proposals::observe`].
    listed: bool,
}

/// Prints the proposals, and how many members are watched.
impl fmt::Debug for Proposals {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Proposals")
            .field("voters", &self.voters)
            .field("watched", &self.watched.len())
            .field("next", &self.next)
            .field("open", &self.open)
            .finish_non_exhaustive()
    }
}

impl Proposals {
    /// Creates a source of proposals. All memory is allocated here.
    ///
    /// # Errors
    /// If a rule is out of range, or if `stable_for` is longer than `gone_for`. The error contains the values.
    pub fn new(rules: &ProposalRules) -> Result<Self, ConfigError> {
        rules.check()?;
        Ok(Self {
            voters: rules.voters as usize,
            stable_for: rules.stable_for.into(),
            gone_for: rules.gone_for.into(),
            watched: Vec::with_capacity(rules.members as usize),
            capacity: rules.members as usize,
            clock: Span::ZERO,
            last_call: None,
            next: None,
            open: None,
        })
    }

    /// Takes note of the members that this node sees now, and of the present members of the group. Then decides what to
    /// propose.
    ///
    /// `members` is the whole list, each member with its state and incarnation. Leave out members that must never vote.
    /// If several members qualify, the first one in the list is proposed. A member of the group that is missing in the
    /// list counts as down. `group` is the last committed configuration.
    ///
    /// Call this about once a second, and at least four times in `stable_for`. Longer pauses do not count in full,
    /// because the members may have changed in the meantime. After a pause of more than `stable_for`, the times for
    /// which members have been down begin again, since they may have been back meanwhile.
    pub fn observe(
        &mut self,
        now: Instant,
        standing: Standing,
        members: impl IntoIterator<Item = (NodeId, State, Incarnation)>,
        group: ConsensusGroup<'_>,
    ) {
        let passed = now.since(self.last_call.replace(now).unwrap_or(now));
        self.clock = self.clock + passed.min(self.stable_for / CALLS_PER_STABLE_TIME);
        self.watched.iter_mut().for_each(|member| member.listed = false);
        let in_group = |id: &NodeId| group.voters.contains(id) || group.learners.contains(id);
        // Members of the group come first. If there is no room for them, forget all others.
        for id in group.voters.iter().chain(group.learners) {
            if self.watch(*id).is_none() {
                self.watched.retain(|member| in_group(&member.id));
                self.watch(*id);
            }
        }
        let mut newcomer = None;
        for (id, state, incarnation) in members {
            let Some(at) = self.watch(id) else { continue };
            self.update(at, state, incarnation);
            self.watched[at].listed = true;
            if newcomer.is_none() && !in_group(&id) && self.is_stable(id) {
                newcomer = Some(id);
            }
        }
        self.watched.retain(|member| member.listed || in_group(&member.id));
        for at in 0..self.watched.len() {
            if !self.watched[at].listed {
                self.update(at, State::Dead, self.watched[at].incarnation);
            }
        }
        let up = group.voters.iter().filter(|id| self.find(**id).is_some_and(|member| member.state.is_up())).count();
        let is_in_minority = standing == Standing::Minority || up * 2 <= group.voters.len();
        if is_in_minority || passed > self.stable_for {
            // This node may be cut off from members that are up, or was paused while they were. It needs some time to
            // learn of that, or never does. So the time for which members have been down begins again.
            for member in self.watched.iter_mut().filter(|member| !member.state.is_up()) {
                member.since = self.clock;
            }
        }
        self.next = if self.open.is_none() && !is_in_minority { self.choose(group, newcomer) } else { None };
    }

    /// Takes the proposal that follows from the last call of [`Proposals::observe`], if there is one. There is no other
    /// proposal until [`Proposals::finish`] is called.
    pub const fn take(&mut self) -> Option<Proposal> {
        let next = self.next.take();
        if next.is_some() {
            self.open = next;
        }
        next
    }

    /// Returns the proposal that was taken, and for which [`Proposals::finish`] has not been called yet.
    #[must_use]
    pub const fn open(&self) -> Option<Proposal> {
        self.open
    }

    /// Reports what has become of the open proposal. Does nothing if there is none.
    pub fn finish(&mut self, outcome: ProposalOutcome) {
        let Some(proposal) = self.open.take() else { return };
        if let (ProposalOutcome::Refused, Ok(at)) = (outcome, self.position(proposal.member())) {
            self.watched[at].since = self.clock;
        }
    }

    /// Returns the change that the group needs most, if any. `newcomer` is the first stable member outside of the
    /// group.
    fn choose(&self, group: ConsensusGroup<'_>, newcomer: Option<NodeId>) -> Option<Proposal> {
        let (have, wanted) = (group.voters.len(), self.voters);
        let is_gone = |id: &NodeId| self.is_gone(*id);
        let gone = group.voters.iter().copied().find(is_gone);
        let mut ready = group.learners.iter().copied().filter(|id| self.is_stable(*id));
        match (gone, ready.next()) {
            (Some(member), _) if have > wanted => return Some(Proposal::Remove { member }),
            (Some(gone), Some(member)) => return Some(Proposal::Replace { member, gone }),
            (None, Some(member)) if have < wanted => {
                // The number of voters should be odd, since four voters survive no more failures than three. So a
                // promotion may make the number even only while all voters are up. In addition, another learner must be
                // ready to be promoted next, or the promotion must complete the wanted number.
                let may_be_even = self.all_up(group.voters) && (have + 1 == wanted || ready.next().is_some());
                if have % 2 == 0 || may_be_even {
                    return Some(Proposal::Promote { member });
                }
            }
            (_, _) => {}
        }
        if let Some(member) = group.learners.iter().copied().find(is_gone) {
            return Some(Proposal::Remove { member });
        }
        // Count the voters that the group will have once its learners are promoted. A learner that keeps failing does
        // not count, since it might never become a voter.
        let usable = |id: &&NodeId| self.is_stable(**id) || self.find(**id).is_some_and(|member| member.failures == 0);
        let future_voters =
            group.voters.iter().filter(|id| !is_gone(id)).count() + group.learners.iter().filter(usable).count();
        let member = newcomer?;
        (future_voters < wanted).then_some(Proposal::AddLearner { member })
    }

    fn position(&self, id: NodeId) -> Result<usize, usize> {
        self.watched.binary_search_by_key(&id, |member| member.id)
    }

    fn find(&self, id: NodeId) -> Option<&Watched> {
        self.position(id).ok().map(|at| &self.watched[at])
    }

    /// Returns the index of a member in `watched`, and adds the member if it is new. Returns `None` if there is no room
    /// for it.
    fn watch(&mut self, id: NodeId) -> Option<usize> {
        match self.position(id) {
            Ok(at) => Some(at),
            Err(_) if self.watched.len() == self.capacity => None,
            Err(at) => {
                let (state, incarnation) = (State::Dead, Incarnation::default());
                let new = Watched { id, state, incarnation, since: self.clock, failures: 0, listed: false };
                self.watched.insert(at, new);
                Some(at)
            }
        }
    }

    /// Stores the present state and incarnation of a member. Each time it has come back or restarted, its number of
    /// failures grows by one. The number starts again from 0 after the member was up without a change for `gone_for`.
    fn update(&mut self, at: usize, state: State, incarnation: Incarnation) {
        let (clock, gone_for) = (self.clock, self.gone_for);
        let member = &mut self.watched[at];
        let (was_up, is_up) = (member.state.is_up(), state.is_up());
        let returned = is_up && (!was_up || incarnation.generation() != member.incarnation.generation());
        let changed = if was_up || is_up {
            (state, incarnation) != (member.state, member.incarnation)
        } else {
            // The member is still down. A higher incarnation shows that it was up for a while since the last call of
            // `observe`.
            incarnation > member.incarnation
        };
        if was_up && clock.saturating_sub(member.since) >= gone_for {
            member.failures = 0;
        }
        if returned && member.incarnation != Incarnation::default() {
            member.failures = member.failures.saturating_add(1);
        }
        if changed {
            member.since = clock;
        }
        (member.state, member.incarnation) = (state, incarnation);
    }

    fn all_up(&self, ids: &[NodeId]) -> bool {
        ids.iter().all(|id| self.find(*id).is_some_and(|member| member.state.is_up()))
    }

    /// Returns whether a member has been up without any change for long enough.
    fn is_stable(&self, id: NodeId) -> bool {
        self.find(id).is_some_and(|member| {
            let wait = (self.stable_for * (1 << member.failures.min(FAILURES_MAX))).min(self.gone_for);
            member.state == State::Alive && self.clock.saturating_sub(member.since) >= wait
        })
    }

    /// Returns whether a member has been down for long enough.
    fn is_gone(&self, id: NodeId) -> bool {
        self.find(id)
            .is_some_and(|member| !member.state.is_up() && self.clock.saturating_sub(member.since) >= self.gone_for)
    }
}
