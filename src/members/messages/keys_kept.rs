//! Section kind 77, keys-kept: the sender leaves with shared keys on its disk that no member has confirmed. It has no
//! body.
//!
//! If the members compacted the shared keys meanwhile (a fold), the sender could not tell after a restart whether its
//! keys were included, and would have to report them as dropped. So a fold waits for it, as for a dead member.

use crate::context::{Context, Sender};
use crate::members::Members;
use crate::wire::{Body, State};

/// The code of the section on the wire.
pub(crate) const CODE: u8 = 77;

/// The empty body of the section.
#[derive(Clone, Copy, Debug)]
pub struct KeysKept;

impl Body<'_> for KeysKept {
    fn read(count: u8, body: &[u8]) -> Option<Self> {
        (count == 1 && body.is_empty()).then_some(Self)
    }

    fn check(&self) -> bool {
        true
    }
}

impl Members {
    /// Notes that a member has left with unconfirmed shared keys on its disk, so that it counts as absent.
    pub(crate) fn on_keys_kept(&mut self, cx: &Context, sender: Sender) {
        if sender.slot.is_some_and(|slot| self.table.get(slot).state == State::Left) {
            self.absences.note_keys_kept(cx, sender.id);
        }
    }
}
