//! Section kind 76, fold-notes: tells a joining node what to expect of its seed's state. It comes with the first page of
//! members.
//!
//! ```text
//!  0  id of the sender's checkpoint, or zeros, 12 bytes
//! 12  1 if the ages of the sender's entries may be estimates, otherwise 0, u8
//! ```

use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

use crate::context::Context;
use crate::state::States;
use crate::state::store::{LogId, LogKind};
use crate::wire::Record;

/// The code of the section on the wire.
pub(crate) const CODE: u8 = 76;

/// The notes of a seed for a joining node.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct RawFoldNotes {
    checkpoint: [u8; LogId::LEN],
    has_estimates: u8,
}

const _: () = assert!(size_of::<RawFoldNotes>() == 13);

impl Record for RawFoldNotes {
    fn check(&self) -> bool {
        self.has_estimates <= 1 && LogId::decode(&self.checkpoint).is_none_or(|id| id.kind() == LogKind::Checkpoint)
    }
}

impl States {
    /// Returns the notes for a joining node, unless there is nothing to say.
    pub(crate) fn fold_notes(&self) -> Option<RawFoldNotes> {
        let (checkpoint, has_estimates) = (self.installed.id(), self.estimates.has_any());
        let notes = RawFoldNotes { checkpoint: LogId::encode(checkpoint), has_estimates: has_estimates.into() };
        (checkpoint.is_some() || has_estimates).then_some(notes)
    }

    /// Takes the notes of the member whose list this node is fetching.
    pub(crate) fn on_fold_notes(&mut self, cx: &Context, notes: &RawFoldNotes) {
        if let Some(checkpoint) = LogId::decode(&notes.checkpoint) {
            self.folds.checkpoint_of_seed = Some(checkpoint);
            self.writers.end_era(checkpoint.era());
        }
        if notes.has_estimates == 1 {
            self.estimates.note_doubting_seed(cx.now() + cx.params.down_retention);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fold_notes_have_the_specified_bytes() {
        let notes = RawFoldNotes { checkpoint: LogId::encode(Some(LogId::of_checkpoint(7, 3, 9))), has_estimates: 1 };
        assert_eq!(notes.as_bytes(), b"\x07\0\0\0\x09\0\0\0\x03\xc0\x0f\0\x01");
        assert!(notes.check() && !RawFoldNotes { checkpoint: [1; 12], ..notes }.check());
    }
}
