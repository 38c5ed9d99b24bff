//! Section kind 49, loops: how many event loops the sender has.
//!
//! ```text
//!  0  number of event loops u8
//! ```
//! The receiver can then address each rumor directly to the event loop that handles its origin.

use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

use crate::context::{Context, QueuedExtension, SendMode, Sender};
use crate::rumors::Rumors;
use crate::types::LOOPS_MAX;
use crate::wire::Record;

/// The code of the section on the wire.
pub(crate) const CODE: u8 = 49;

/// The number of event loops of the sender.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct RawLoops {
    count: u8,
}

impl RawLoops {
    pub(crate) const fn new(count: u8) -> Self {
        Self { count }
    }

    /// Returns the number of event loops.
    #[must_use]
    pub const fn count(&self) -> u8 {
        self.count
    }
}

impl Record for RawLoops {
    fn check(&self) -> bool {
        (1..=LOOPS_MAX).contains(&self.count)
    }
}

impl QueuedExtension for RawLoops {
    const CODE: u8 = CODE;
    const MODE: SendMode = SendMode::Alone;
}

impl Rumors {
    /// Notes the number of event loops of a member.
    pub(crate) fn on_loops(&mut self, cx: &mut Context, sender: Sender, loops: RawLoops) {
        cx.pass_to_all();
        if sender.slot.is_some() {
            self.flow.links.peer_loops.note(sender.boot, loops.count);
        }
    }
}
