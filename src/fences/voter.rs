//! This node as a voter: its id, and how long the memory behind that id lasts.
//!
//! A seat is safe only with a voter that never forgets what it has promised and accepted. Without a data folder, the id
//! therefore ends with the process. With one, the id is stored, and each answer waits until the seating is stored too.

use super::seats::seating::{Seat, VoterId};
use crate::types::{BootId, NodeId};

/// Where the seating of this voter is kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Memory {
    Process,
    /// Like `Process`, and the node is leaving.
    Resigned,
    /// A data folder, which has the seating as of this many changes.
    Folder {
        stored: u64,
    },
}

#[derive(Debug)]
pub(super) struct Voter {
    seat: Seat,
    /// The id that this process has drawn.
    drawn: VoterId,
    memory: Memory,
    /// The number of changes of the seating. The id counts as the first one.
    changes: u64,
}

impl Voter {
    pub const fn new(member: NodeId, boot: BootId) -> Self {
        let drawn = VoterId::new(boot.as_u64());
        Self { seat: Seat { member, voter: drawn }, drawn, memory: Memory::Process, changes: 1 }
    }

    pub const fn seat(&self) -> Seat {
        self.seat
    }

    /// Notes that the id will outlast this process.
    pub const fn use_folder(&mut self) {
        self.memory = Memory::Folder { stored: 0 };
    }

    /// Takes the id that an earlier process has stored.
    pub const fn resume(&mut self, id: VoterId) {
        self.seat.voter = id;
    }

    /// Takes a new id, because the folder may lack changes that were made under the stored one.
    pub const fn start_anew(&mut self) {
        self.seat.voter = self.drawn;
    }

    /// Whether an earlier process may have voted for this voter's seat.
    pub fn has_predecessor(&self) -> bool {
        self.seat.voter != self.drawn
    }

    pub const fn changes(&self) -> u64 {
        self.changes
    }

    pub const fn note_change(&mut self) {
        self.changes += 1;
    }

    /// Notes that the folder has the seating as of this many changes.
    pub const fn note_stored(&mut self, changes: u64) {
        if let Memory::Folder { stored } = &mut self.memory {
            *stored = changes;
        }
    }

    /// Whether every later process with this id will know the present seating.
    pub const fn is_stored(&self) -> bool {
        match self.memory {
            Memory::Process | Memory::Resigned => true,
            Memory::Folder { stored } => stored == self.changes,
        }
    }

    /// Notes that the node leaves. Returns whether the voter ends with it.
    pub fn resign(&mut self) -> bool {
        if self.memory == Memory::Process {
            self.memory = Memory::Resigned;
        }
        self.has_resigned()
    }

    pub fn has_resigned(&self) -> bool {
        self.memory == Memory::Resigned
    }
}
