//! This node as a voter: its id, and how long the memory behind that id lasts.
//!
//! A seat is safe only with a voter that never forgets what it has promised and accepted. Without a data folder, the id
//! therefore ends with the process. With one, the id is stored, and each answer waits until the seating is stored too.
//!
//! # Format 1
//! In a data folder of format 1, the seats are names of members:
//!
//! ```text
//!  0  epoch u64      8  highest ballot u64      16  ballot of the proposal u64
//! 24  number of seats u8     25  flags u8: 1 void     26  6 bytes that are ignored
//! 32  node ids u64: the seats, then those of the proposal
//! ```

use zerocopy::little_endian::U64;
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

use super::Fences;
use super::messages::seating::{LEN_MAX, RawSeat, RawSeating, SeatingSection};
use super::seats::seating::{SEATS_MAX, Seat, Seating, Seats, VoterId};
use crate::context::Context;
use crate::members::Members;
use crate::types::{BootId, NodeId, Phase};
use crate::wire::Body;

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

/// A value that changes when the seating must be stored again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StoredMark(u64);

impl Fences {
    /// The most bytes that [`Fences::store_seating`] appends.
    pub(crate) const STORED_LEN_MAX: usize = LEN_MAX;

    /// Notes that this node keeps snapshots. From now on, its promises and acceptances wait for them.
    pub(crate) const fn use_folder(&mut self) {
        self.voter.use_folder();
    }

    pub(crate) const fn stored_mark(&self) -> StoredMark {
        StoredMark(self.voter.changes())
    }

    /// Notes that a snapshot is stored which has begun at this mark. A ballot may have waited for it.
    pub(crate) fn note_stored(&mut self, cx: &mut Context, members: &Members, StoredMark(changes): StoredMark) {
        self.voter.note_stored(changes);
        if cx.phase() == Phase::Joined {
            self.continue_ballots(cx, members);
        }
    }

    /// Appends the body of a section `seating`.
    pub(crate) fn store_seating(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(RawSeating::new(self.seating(), self.voter.seat().voter, 0).as_bytes());
        RawSeat::all_of(self.seating()).for_each(|seat| out.extend_from_slice(seat.as_bytes()));
    }

    /// Restores what [`Fences::store_seating`] has written. Returns `None` if it is malformed.
    pub(crate) fn restore_seating(&mut self, cx: &mut Context, members: &Members, body: &[u8]) -> Option<()> {
        let section = SeatingSection::read(1, body).filter(SeatingSection::check)?;
        self.voter.resume(section.voter());
        self.restore(cx, members, &section.seating());
        Some(())
    }

    /// Restores the seats of a folder of format 1, which are names. Returns `None` if they are malformed.
    pub(crate) fn restore_named_seats(&mut self, cx: &mut Context, members: &Members, body: &[u8]) -> Option<()> {
        let seating = seating_of_format_1(body)?;
        if seating.has_seats() {
            self.voter.resume(self.voter.seat().voter.as_heir());
        }
        self.restore(cx, members, &seating);
        Some(())
    }

    fn restore(&mut self, cx: &mut Context, members: &Members, seating: &Seating) {
        let replaced = self.agreement.restore(seating);
        self.note_seating(cx, members, replaced);
    }

    /// Makes this node a new voter, because the restored snapshot may not be the last one of its voter.
    pub(crate) const fn become_new_voter(&mut self) {
        self.voter.start_anew();
    }
}

/// A flag of format 1: the seats were not in force.
const VOID: u8 = 1;

#[derive(FromBytes, KnownLayout, Immutable, Unaligned)]
#[repr(C)]
struct RawFormat1 {
    epoch: U64,
    promised: U64,
    proposed: U64,
    seats: u8,
    flags: u8,
    ignored: [u8; 6],
}

fn unbound(ids: &[U64]) -> Option<Seats> {
    let seat = |id: &U64| Seat { member: NodeId::from_u64(id.get()), voter: VoterId::UNBOUND };
    (ids.len() <= SEATS_MAX && ids.is_sorted_by(|a, b| a.get() < b.get())).then(|| ids.iter().map(seat).collect())
}

/// Returns the seating in the body of a record, or `None` if it is malformed. Void seats are none.
fn seating_of_format_1(body: &[u8]) -> Option<Seating> {
    let (head, ids) = RawFormat1::ref_from_prefix(body).ok()?;
    let (seats, proposal) = <[U64]>::ref_from_bytes(ids).ok()?.split_at_checked(head.seats.into())?;
    let (seats, proposal) = (unbound(seats)?, unbound(proposal)?);
    let [epoch, promised, proposed] = [head.epoch, head.promised, head.proposed].map(U64::get);
    if head.flags & VOID != 0 {
        return Some(Seating::default());
    }
    let is_valid = epoch > 0 && !seats.is_empty() && (proposed == 0) == proposal.is_empty() && proposed <= promised;
    is_valid.then_some(Seating { epoch, seats, promised, proposed, proposal, ..Seating::default() })
}
