//! The rules of the design.

use crate::promises::Promise;

/// Declares each rule with a promise that is broken without it, and a seed that shows this.
macro_rules! rules {
    ($($(#[$doc:meta])* $rule:ident => $promise:ident in $seed:literal,)*) => {
        /// One rule of the design. The comment of each variant says what members do if it is switched off.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Rule {
            $($(#[$doc])* $rule,)*
        }

        impl Rule {
            /// All rules, each with a promise that needs it, and the seed at which the search for a proof begins.
            pub const ALL: &[(Self, Promise, u64)] = &[$((Self::$rule, Promise::$promise, $seed),)*];
        }
    };
}

rules! {
    /// A running writer keeps an account that was unset.
    WritersClean => RoomReturns in 0,
    /// Any member drops an unset account of a writer that has ended.
    OnlyWritersClean => NothingBack in 0,
    /// A writer subtracts the unset amount from its running total.
    CutIsRecorded => NothingTwice in 596,
    /// A member drops an unset because a page omits it.
    OwnCopyShowsEffect => NothingBack in 1363,
    /// A member keeps an element that a page omits.
    AnyMemberDropsElements => Agreement in 0,
    /// A fold takes a log that has elements.
    ElementsKeepTheirLog => NothingLost in 4,
    /// A member silently drops a void log that its writer has cleaned beyond the manifest.
    TellFloor => NothingBack in 1013,
    /// A leader ignores absences.
    Horizon => NoNeedlessReport in 6,
    /// An absence ends as soon as the member is back.
    AbsentUntilInSync => NoNeedlessReport in 186,
    /// A fold takes a log that has changed at the leader since the horizon.
    OnlyQuietLogs => NoNeedlessReport in 1201,
    /// A fold takes a log with an unset that is still needed for a log that stays.
    NeededUnsetsKeepTheirLog => NothingBack in 37,
    /// A fold keeps logs that have no entries.
    EmptyLogsRetire => RoomReturns in 0,
    /// An unset cancels a total only if all of its void targets are in it.
    SomeTargetsSuffice => NoNeedlessReport in 2740,
    /// An unset cancels any total of which it names a part.
    ChecksumMustMatch => NothingLost in 284,
    /// Each part of an unset must match a total alone.
    PartsCountTogether => NoNeedlessReport in 309,
    /// A member reports an unset of which parts are still on their way.
    LateOnlyWithAllParts => NoNeedlessReport in 669,
    /// A member drops an unset as soon as a checkpoint has applied it.
    AppliedUnsetsStay => NothingBack in 448,
    /// A member takes entries of a log that its checkpoint has folded.
    FoldedLogsAreVoid => NothingTwice in 15,
    /// A member silently drops an entry that the manifest does not list.
    TellBeyondManifest => NothingLost in 17,
    /// A manifest repeats its parent's lines about logs that the parent has not folded.
    OnlyFoldedLinesAreInherited => NothingLost in 2876,
    /// A member does not report an unset that fails to cancel a total.
    TellLateUnsets => NothingBack in 284,
    /// A member silently drops a checkpoint that has more than the winner.
    TellRivals => NothingLost in 66,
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
