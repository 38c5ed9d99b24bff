//! The votes on a fold, as a pure state machine. It reads an [`Input`], and returns an [`Output`].
//!
//! `models/tests/folds` compiles this folder, and checks it for three nodes. So it imports only plain values.

mod answers;
mod lead;
mod pledges;
mod vote;

pub(crate) use lead::Tally;
pub(crate) use pledges::Pledge;

use core::hash::{Hash, Hasher};

use crate::bounded::MemberSlot;
use crate::state::store::LogId;
use crate::types::{Instant, NodeId, Span};

/// The members and the logs, as the votes see them. A digest takes a pass through the store, which the caller makes
/// before the step that reads it.
pub(crate) trait View {
    /// Returns the other members that are up, with one bit for each slot.
    fn up(&self) -> &[u64];
    fn id_at(&self, slot: MemberSlot) -> NodeId;
    /// Returns the ids of the other members that are up and lower than `id`.
    fn ids_below(&self, id: NodeId) -> impl Iterator<Item = NodeId>;
    /// Returns a process that has been absent since `cutoff` or earlier.
    fn absent_before(&self, cutoff: Instant) -> Option<NodeId>;
    /// Returns a digest of the node ids and boot ids of all members that are up, including this node.
    fn members_digest(&self) -> u64;
    /// Whether the following digests can be read. If not, a voter [asks for them](Output::needs_digests). A leader's step
    /// always has them [when it needs them](Votes::digests_needed).
    fn has_digests(&self) -> bool {
        true
    }
    /// Returns a digest of how far this node has each log up to `era`, and of the totals in logs under members' names.
    /// It is stable once all members have stopped writing these logs, unless an absent one returns with further writes.
    ///
    /// Returns `None` while this node lacks a part of these logs or of its checkpoint.
    fn versions_digest(&self, era: u32) -> Option<u64>;
    /// Like [`View::versions_digest`], but uses the last stored version of each log. Members compare this digest,
    /// because their watermarks can differ permanently if the last entries of a log expired before reaching everyone.
    fn logs_digest(&self, era: u32) -> Option<u64>;
    /// Returns a digest of what a proposed checkpoint would replace: the entries of counters, maxima and minima, their
    /// unsets, and the empty logs of values. An unset that lists the proposal as overwritten is left out, because it
    /// takes effect whether or not the leader has it.
    fn totals_digest(&self, proposal: LogId) -> u64;
}

/// All that a step reads.
pub(crate) struct Input<V> {
    pub now: Instant,
    pub settle_time: Span,
    pub me: Process,
    pub installed: Option<LogId>,
    pub disk: Disk,
    pub view: V,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Process {
    pub id: NodeId,
    /// The lower half of the boot id.
    pub boot: u32,
}

/// Whether the last snapshot that an [`Output`] has asked for is on disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Disk {
    /// This node keeps no snapshots, or its disk fails.
    None,
    Writing,
    Stored,
}

/// All that a step wants done, in this order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Output {
    /// Stop writing the logs that this proposal covers.
    pub end_era: Option<LogId>,
    /// Write a snapshot, since there is a new pledge.
    pub store: bool,
    /// Tell the program that the fold waits for this member.
    pub notice: Option<NodeId>,
    /// Call [`Votes::on_timer`] at this time.
    pub timer: Option<Instant>,
    /// Compute the digests for the request, and pass it in again.
    pub needs_digests: bool,
    /// Answer the request with this vote.
    pub vote: Option<Vote>,
    /// Send [`Votes::request`] to the [asked](Votes::asked) members from this slot on, then call [`Votes::on_asked`].
    pub ask_from: Option<MemberSlot>,
    /// Write this checkpoint and install it.
    pub make: Option<LogId>,
}

impl Output {
    /// Whether this node may act on its latest pledge. After a restart from its disk, it must still have the pledge and
    /// the entries that it has confirmed.
    fn is_pledge_safe(&self, disk: Disk) -> bool {
        disk == Disk::None || disk == Disk::Stored && !self.store
    }
}

/// A leader's request to pledge a proposed checkpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Request {
    pub proposal: LogId,
    pub parent: Option<LogId>,
    /// The number of the proposal among those of its leader.
    pub number: u32,
    /// The leader's digests: see [`View`].
    pub logs: u64,
    pub totals: u64,
    pub members: u64,
    pub waits_for: Option<NodeId>,
}

/// A member's answer that it has pledged a proposal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Vote {
    pub proposal: LogId,
    /// An absent member that may have further writes. The vote confirms the proposal only if there is none.
    pub waits_for: Option<NodeId>,
}

/// This node's state as leader or voter of the next fold.
#[derive(Clone, Debug, Default)]
pub(crate) struct Votes {
    pledges: pledges::Pledges,
    /// This node's proposal, if it leads a fold.
    leading: Option<lead::Leading>,
    /// The number of proposals that this process has made.
    proposals: u32,
    /// The answer of each member to this node's proposal.
    answers: answers::Answers,
    /// The time of the last request of another leader.
    asked_at: Option<Instant>,
    /// A rate limit: the earliest time at which this node computes digests for a leader again.
    checks_from: Instant,
    /// The member for which the fold waits.
    waits_for: Option<NodeId>,
}

impl Votes {
    pub fn new(members: usize, now: Instant) -> Self {
        Self { answers: answers::Answers::new(members), checks_from: now, ..Self::default() }
    }

    pub const fn memory_bytes(members: usize) -> usize {
        answers::Answers::memory_bytes(members)
    }

    pub const fn waits_for(&self) -> Option<NodeId> {
        self.waits_for
    }

    /// Ends the present fold, because a checkpoint has been installed.
    pub fn on_installed(&mut self, checkpoint: LogId) {
        (self.waits_for, self.leading, self.asked_at) = (None, None, None);
        self.pledges.forget_below(checkpoint);
    }

    /// Handles the return of a member that has been absent since `since`. Resets the cutoffs from that time on, so that
    /// the fold waits for the member again if it fails before voting.
    pub fn on_member_return(&mut self, since: Instant) {
        for cutoff in self.pledges.cutoffs() {
            cutoff.take_if(|cutoff| *cutoff >= since);
        }
        if let Some(leading) = &mut self.leading {
            leading.proposal.on_member_return(since);
        }
    }
}

/// The model checker tells states apart by this hash. It leaves out the fields that only delay a step, or go into reports.
impl Hash for Votes {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        let Self { pledges, leading, proposals, answers, asked_at: _, checks_from: _, waits_for: _ } = self;
        (pledges, proposals, leading.map(|leading| (leading.proposal, answers))).hash(hasher);
    }
}
