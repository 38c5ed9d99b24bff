//! The choices that define a search: its bounds, and a planted fault.

/// How much may happen in one history.
#[derive(Clone, Copy, Debug)]
pub struct Bounds {
    /// The most writes, up to 4.
    pub writes: u8,
    /// The most proposals, by any members.
    pub proposals: u8,
    /// The number of eras that can be folded, up to 2.
    pub eras: u32,
    /// How often a member may declare another one dead, rightly or not.
    pub verdicts: u8,
    pub restarts: u8,
    /// Whether the host that restarts first has a data folder.
    pub has_disk: bool,
}

/// A planted fault in what the node gives to the votes, or in what it does for them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The voter takes the leader's digest of the logs for its own.
    LogsNotCompared,
    /// The voter takes the leader's digest of the members for its own.
    MembersNotCompared,
    /// The votes see no absent member.
    AbsencesHidden,
    /// The votes are told that each snapshot is stored at once.
    DiskNotAwaited,
    /// A member goes on writing in an era that it has pledged.
    EraNotEnded,
    /// A joiner gets no notes from its seed.
    NothingInherited,
    /// The leader is not told that a process has come up, so the vote of its predecessor counts.
    NewProcessIgnored,
    /// The leader is told that each process has voted before it was replaced, so it repeats no proposal.
    FormerVoteAssumed,
    /// A seed does not wait for a joiner whose predecessor it lists as up.
    SuccessorUnnoticed,
}
