//! The rules of the design.

/// One rule of the design. The comment of each variant says what members do if it is switched off.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
    /// A restarted member uses the stamps of its former process again.
    WriterIsInstance,
    /// A member forgets an unset or an expired write by a timer.
    RemovalsStay,
    /// A member takes a write without taking its era.
    HighestEra,
    /// A member that has met nobody begins in the first era.
    FounderUsesClock,
    /// A member takes writes of an era that its checkpoint has folded.
    FoldedErasAreVoid,
    /// A member takes any checkpoint that arrives.
    LaterCheckpointWins,
    /// A leader writes its checkpoint without waiting for a member that has not been away for long.
    AllConfirm,
    /// A member goes on writing in an era that it has confirmed.
    ConfirmationEndsEra,
    /// A member confirms although it knows other processes than the leader.
    ConfirmSameInstances,
    /// A member confirms what it has not stored on its disk.
    ConfirmOnlyStored,
    /// A confirmation does not cover the unsets of later eras that name what will be added up.
    ConfirmOldUnsets,
    /// A member takes late datagrams of a process whose successor it knows.
    RefuseFormerInstances,
    /// A checkpoint adds up the writes of its own era at once.
    KeepStampsOnce,
    /// An unset that names a checkpoint does not apply to the next one.
    UnsetReachesChild,
    /// A member takes an unset before the checkpoint that it names.
    CheckpointBeforeUnset,
    /// A member looks for dropped writes by comparing the value before and after a checkpoint.
    TellByStamps,
    /// A member does not report an unset that came too late for its checkpoint.
    TellLateUnsets,
}

impl Rule {
    /// All rules.
    pub const ALL: [Self; 17] = [
        Self::WriterIsInstance,
        Self::RemovalsStay,
        Self::HighestEra,
        Self::FounderUsesClock,
        Self::FoldedErasAreVoid,
        Self::LaterCheckpointWins,
        Self::AllConfirm,
        Self::ConfirmationEndsEra,
        Self::ConfirmSameInstances,
        Self::ConfirmOnlyStored,
        Self::ConfirmOldUnsets,
        Self::RefuseFormerInstances,
        Self::KeepStampsOnce,
        Self::UnsetReachesChild,
        Self::CheckpointBeforeUnset,
        Self::TellByStamps,
        Self::TellLateUnsets,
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
