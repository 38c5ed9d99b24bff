//! The life of a node, from its creation to its farewell, as one state machine.
//!
//! ```text
//!  Idle --> Joining ------------> Member --------------------------------> Leaving --> Left
//!           |  ^  hellos          |  founding --> catching up --> ready      |
//!           |  |  member list     |     `---------------------------^        |
//!           |  |  copy of keys    |  in each of these: stranded or not,      |
//!           |  |                  |  and handing over or not                 |
//!           |  `--- name is lost -'                                          |
//!           |  `--- the others have no room for this member -----------------'
//!           `--> Left
//! ```
//!
//! The rules here read plain values and return a decision. `src/node/lifecycle` gathers those values from the components,
//! and carries the decision out. The steps within `Joining` belong to `src/members/join` and `src/state/join`, because a
//! member takes them too when it unites with another part of its cluster.

pub(crate) mod belonging;
pub(crate) mod handover;
pub(crate) mod readiness;
pub(crate) mod stranding;

use crate::types::{Instant, Phase};
use crate::wire::ReadyStatus;
use handover::Handing;
use readiness::{Readiness, Source};
use stranding::Stranding;

/// The stage of a node, and the things that outlast a stage.
#[derive(Debug, Default)]
pub(crate) struct Life {
    stage: Stage,
    /// The program must learn that the node is stranded no more, also if it has to join again.
    pub stranding: Stranding,
    /// A handover can be asked for in any stage, and its result is still read when the node has left.
    pub handover: Option<Handing>,
    pub ending: Ending,
    /// When the store was last full after it had refused an entry, unless the node has caught up since. It is not ready meanwhile.
    pub refused_at: Option<Instant>,
}

/// Whether a node has begun its last handover. It then takes no more writes, since the handover would not cover them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Ending {
    #[default]
    No,
    /// Its driver makes it leave afterwards.
    #[cfg_attr(not(feature = "net"), expect(dead_code))]
    ByDriver,
    /// It leaves as soon as the handover has ended.
    AfterHandover,
}

// The tag is read for every datagram, so it must not be hidden in the data of a variant.
#[derive(Clone, Copy, Debug)]
#[repr(u8)]
enum Stage {
    Idle(Source),
    /// The node looks for a member, and copies the list of members and the keys from it.
    Joining(Source),
    Member(Readiness),
    /// The node tells the others that it leaves. It may join again, if they had no room for it.
    Leaving(Readiness),
    Left,
}

impl Default for Stage {
    fn default() -> Self {
        Self::Idle(Source::NONE)
    }
}

impl Life {
    /// Returns the stage as programs see it.
    pub const fn phase(&self) -> Phase {
        match self.stage {
            Stage::Idle(_) => Phase::Idle,
            Stage::Joining(_) => Phase::Joining,
            Stage::Member(_) => Phase::Joined,
            Stage::Leaving(_) => Phase::Leaving,
            Stage::Left => Phase::Left,
        }
    }

    /// Moves to another stage. A new member is not ready before [`Readiness::begin`] says so.
    pub const fn enter(&mut self, phase: Phase) {
        let source = match self.stage {
            Stage::Left => Source::NONE,
            Stage::Idle(source) | Stage::Joining(source) => source,
            Stage::Member(member) | Stage::Leaving(member) => member.source.for_next_join(),
        };
        let new = Readiness::new(source);
        debug_assert!(!matches!(self.stage, Stage::Left) || matches!(phase, Phase::Left), "no node returns");
        self.stage = match (phase, self.stage) {
            (Phase::Idle, _) => Stage::Idle(source),
            (Phase::Joining, _) => Stage::Joining(source),
            (Phase::Joined, _) => Stage::Member(new),
            (Phase::Leaving, Stage::Member(member)) => Stage::Leaving(member),
            // An event loop for rumors follows the first one, and can miss a stage.
            (Phase::Leaving, _) => Stage::Leaving(new),
            (Phase::Left, _) => Stage::Left,
        };
    }

    /// Whether the node is a member, or a leaving one, that is ready or has stalled. Folds wait for no more than that, since
    /// they make room in an overfull store.
    pub const fn has_caught_up(&self) -> bool {
        matches!(&self.stage, Stage::Member(member) | Stage::Leaving(member) if member.is_ready() || member.has_stalled())
    }

    /// Returns what this node tells others about its readiness.
    pub const fn ready_status(&self) -> ReadyStatus {
        match &self.stage {
            Stage::Member(member) | Stage::Leaving(member) if member.is_ready() && self.refused_at.is_some() => {
                ReadyStatus::Starting
            }
            Stage::Member(member) | Stage::Leaving(member) => member.status(),
            Stage::Idle(_) | Stage::Joining(_) | Stage::Left => ReadyStatus::Starting,
        }
    }

    /// Returns the progress of a member that is not leaving.
    pub const fn readiness(&mut self) -> Option<&mut Readiness> {
        if let Stage::Member(member) = &mut self.stage { Some(member) } else { None }
    }

    /// Returns where the keys of this node come from.
    pub const fn source(&self) -> &Source {
        match &self.stage {
            Stage::Idle(source) | Stage::Joining(source) => source,
            Stage::Member(member) | Stage::Leaving(member) => &member.source,
            Stage::Left => &Source::NONE,
        }
    }

    /// Changes where the keys of this node come from, unless it leaves.
    pub fn change_source(&mut self, change: impl FnOnce(&mut Source)) {
        match &mut self.stage {
            Stage::Idle(source) | Stage::Joining(source) => change(source),
            Stage::Member(member) => change(&mut member.source),
            Stage::Leaving(_) | Stage::Left => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_membership_catches_up_anew() {
        let mut life = Life::default();
        life.enter(Phase::Joining);
        life.change_source(|source| source.has_refused_entry = true);
        life.enter(Phase::Joined);
        assert!(life.source().has_refused_entry && !life.has_caught_up());
        life.readiness().expect("a member").finish();
        life.enter(Phase::Leaving);
        assert!(life.has_caught_up() && life.readiness().is_none());
        life.enter(Phase::Joining);
        life.enter(Phase::Joined);
        assert!(!life.source().has_refused_entry && !life.has_caught_up());
    }
}
