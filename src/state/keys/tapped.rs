//! A second list of watched prefixes, for a reader beside the program. Its changes do not pass through the queue of
//! events, so they cannot displace an event of the program.

use arrayvec::ArrayVec;

use super::watch::Watches;
use crate::events::StateRef;

/// The most changes that one input can report. Further ones are counted as lost.
const CHANGES_MAX: usize = 256;

/// The prefixes that the second reader watches, and the changes that the driver has not taken yet.
#[derive(Debug)]
pub(crate) struct TappedKeys {
    pub watches: Watches,
    pub changes: ArrayVec<StateRef, CHANGES_MAX>,
    pub lost: u64,
}

impl TappedKeys {
    /// Creates an empty list with room for `watches` prefixes.
    pub(crate) fn new(watches: usize) -> Box<Self> {
        Box::new(Self { watches: Watches::new(watches), changes: ArrayVec::new(), lost: 0 })
    }

    pub(super) fn note(&mut self, changed: StateRef) {
        self.lost += u64::from(self.changes.try_push(changed).is_err());
    }
}
