//! The rules of the design.

/// One rule of the design. The comment of each variant says what members do if it is switched off.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
    /// A process goes on writing a log that it finds on its disk.
    WriterIsProcess,
    /// A member that has met nobody may write in any era.
    FounderUsesClock,
    /// A member drops an overwritten entry even if that entry names others.
    UnsetsStay,
    /// A member takes writes of a log that its checkpoint has folded.
    FoldedLogsAreVoid,
    /// A member installs any checkpoint that arrives.
    HigherCheckpointWins,
    /// A member takes an unset before it has a checkpoint as late as that of the writer.
    CheckpointBeforeUnset,
    /// A member takes late datagrams of a process whose successor it knows.
    RefuseFormerProcesses,
    /// A member confirms although it holds an unset of a later era that the leader lacks.
    SameUnsets,
    /// A member confirms although it has dropped an entry that the leader holds.
    SameEntries,
    /// A leader keeps its votes when it gets another version of a log to be folded.
    NewLogsVoidVotes,
    /// A checkpoint folds a log with an unset whose target it does not fold.
    KeepUnsetsOfLiveLogs,
    /// A member replaces an entry with an unset from before a pledge or a checkpoint.
    PledgeEndsLogWithUnset,
    /// An unset does not name the checkpoints that its writer has pledged.
    UnsetNamesPledges,
    /// A member forgets its other pledges when it installs a checkpoint.
    PledgesOutliveRivals,
    /// A member drops an entry because of an unset that names a pledge.
    PledgedUnsetsDropNothing,
    /// A member silently drops a write that the manifest does not list.
    TellBeyondManifest,
    /// A member does not report an unset that came too late for its checkpoint.
    TellLateUnsets,
    /// A member silently drops a checkpoint that is not the parent of the new one.
    TellRivals,
    /// A member reports a rival although the manifest of the winner lists all that the rival has folded.
    CoveredRivalIsNoLoss,
}

impl Rule {
    /// All rules.
    pub const ALL: [Self; 19] = [
        Self::WriterIsProcess,
        Self::FounderUsesClock,
        Self::UnsetsStay,
        Self::FoldedLogsAreVoid,
        Self::HigherCheckpointWins,
        Self::CheckpointBeforeUnset,
        Self::RefuseFormerProcesses,
        Self::SameUnsets,
        Self::SameEntries,
        Self::NewLogsVoidVotes,
        Self::KeepUnsetsOfLiveLogs,
        Self::PledgeEndsLogWithUnset,
        Self::UnsetNamesPledges,
        Self::PledgesOutliveRivals,
        Self::PledgedUnsetsDropNothing,
        Self::TellBeyondManifest,
        Self::TellLateUnsets,
        Self::TellRivals,
        Self::CoveredRivalIsNoLoss,
    ];
}

/// The rules that members follow: all, or all but one.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rules {
    pub without: Option<Rule>,
}

impl Rules {
    pub fn has(self, rule: Rule) -> bool {
        self.without != Some(rule)
    }
}
