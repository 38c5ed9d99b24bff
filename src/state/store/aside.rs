//! Keeps the entries of a shared key that do not count for the moment in [lists](super::siblings) of their own.
//!
//! A search for a value then skips them without a look at them. That only saves time: the last few entries of a list stay
//! where they are, so a reader must still check each entry that it finds.

use super::Store;
use super::siblings::{FEW, OVERWRITTEN, Shape};
use crate::bounded::EntrySlot;

/// A reason for which an entry is set aside. Several may apply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Aside {
    /// The entry or its log is [doomed](super::hidden). It counts until all doomed entries are hidden.
    Doomed = 1,
    /// It is [held back](Store::is_held_back).
    HeldBack = 2,
    /// It has [lapsed](crate::state::disk::estimates).
    Lapsed = 4,
}

impl Shape {
    pub const fn is_aside(self, reason: Aside) -> bool {
        self.aside & reason as u8 != 0
    }
}

impl Store {
    /// Notes whether a reason applies to an entry. Does nothing unless that belongs to a shared key. Returns whether it has moved.
    #[inline]
    pub fn set_aside(&mut self, slot: EntrySlot, reason: Aside, applies: bool) -> bool {
        let Some(mut shape) = self.shape_of(slot).filter(|shape| shape.is_aside(reason) != applies) else {
            return false;
        };
        let moves = !applies || self.list_from(slot).nth(FEW / 2).is_some();
        if moves {
            shape.aside ^= reason as u8;
            shape.group = if shape.group == OVERWRITTEN { OVERWRITTEN } else { 0 };
            self.move_to(slot, shape, self.is_marked(slot));
        }
        moves
    }

    /// Panics if an entry is set aside for a reason that no longer applies. Reads would miss it.
    #[cfg(feature = "sim")]
    pub fn check_aside(&self, has_lapsed: impl Fn(EntrySlot) -> bool) {
        for (slot, sibling) in (0..).map(EntrySlot::new).zip(&self.records.siblings) {
            let Some(shape) = sibling.shape.filter(|shape| shape.aside != 0) else { continue };
            let reasons = [
                (Aside::Doomed, self.is_doomed(slot) || self.is_in_doomed_log(slot)),
                (Aside::HeldBack, self.is_held_back(slot)),
                (Aside::Lapsed, has_lapsed(slot)),
            ];
            for (reason, applies) in reasons {
                assert!(applies || !shape.is_aside(reason), "{:?} is no longer {reason:?}", self.stamp_of(slot));
            }
        }
    }
}
