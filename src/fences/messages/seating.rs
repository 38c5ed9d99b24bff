//! Section kind 58, seating: the agreed list of voters, and the Paxos state for the next list. See [`Seating`].
//!
//! ```text
//!  0  voter id of the sender u64
//!  8  origin of the lineage u64
//! 16  times forced u32       20  number of seats u8     21  flags u8     22  zero, 2 bytes
//! 24  epoch u64
//! 32  highest ballot u64
//! 40  ballot of the proposal u64
//! 48  the voters that have resigned u64: one bit for each seat, and from bit 32 on for each proposed one
//! 56  the seats, then those of the proposal: node id u64, voter id u64
//! ```
//! The section's count is 1. Each list is in the ascending order of its node ids.

pub use crate::fences::seats::seating::{Lineage, Seat, Seating, Seats, VoterId};

use zerocopy::little_endian::{U32, U64};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, TryFromBytes, Unaligned};

use crate::context::{QueuedExtension, SendMode};
use crate::fences::Fences;
use crate::fences::seats::seating::SEATS_MAX;
use crate::types::{Instant, NodeId};
use crate::wire::{Body, MIN_MAX_DATAGRAM, OVERHEAD_INTRO, OVERHEAD_SEALED, SECTION_HEADER, Writer};

/// The code of the section on the wire.
pub(crate) const CODE: u8 = 58;

/// Flag: the sender leads the highest ballot, and waits for a binding answer.
pub const LEADS: u8 = 1;
/// Flag: the sender wants the receiver's seating in answer.
pub const ASKS: u8 = 2;
/// Flag: the leader of a Paxos ballot may count the section as the sender's promise or acceptance.
pub const BINDING: u8 = 4;
/// Flag: the sender leaves, and no process will have its voter id again.
pub const RESIGNS: u8 = 8;

/// The length of the longest body.
pub(crate) const LEN_MAX: usize = size_of::<RawSeating>() + 2 * SEATS_MAX * size_of::<RawSeat>();

/// The fixed part of the section, in front of the seats.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug)]
#[repr(C)]
pub(crate) struct RawSeating {
    voter: U64,
    origin: U64,
    forced: U32,
    seats: u8,
    flags: u8,
    zero: [u8; 2],
    epoch: U64,
    promised: U64,
    proposed: U64,
    resigned: U64,
}

#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug)]
#[repr(C)]
pub(crate) struct RawSeat {
    member: U64,
    voter: U64,
}

const _: () = assert!(size_of::<RawSeating>() == 56 && core::mem::offset_of!(RawSeating, epoch) == 24);
const _: () = assert!(OVERHEAD_INTRO + OVERHEAD_SEALED + SECTION_HEADER + LEN_MAX <= MIN_MAX_DATAGRAM);

/// A member's list of voters and its Paxos state, as a view into the datagram.
#[derive(Clone, Copy, Debug)]
pub struct SeatingSection<'a> {
    head: &'a RawSeating,
    seats: &'a [RawSeat],
    proposal: &'a [RawSeat],
}

impl RawSeating {
    pub(crate) fn new(seating: &Seating, voter: VoterId, flags: u8) -> Self {
        Self {
            voter: voter.0.into(),
            origin: seating.lineage.origin.into(),
            forced: seating.lineage.forced.into(),
            seats: seating.seats.len() as u8,
            flags,
            zero: [0; 2],
            epoch: seating.epoch.into(),
            promised: seating.promised.into(),
            proposed: seating.proposed.into(),
            resigned: seating.resigned.into(),
        }
    }
}

impl RawSeat {
    /// Returns the seats, and then the proposed ones.
    pub(crate) fn all_of(seating: &Seating) -> impl Iterator<Item = Self> + '_ {
        let raw = |seat: &Seat| Self { member: seat.member.as_u64().into(), voter: seat.voter.0.into() };
        seating.seats.iter().chain(&seating.proposal).map(raw)
    }

    fn get(&self) -> Seat {
        Seat { member: NodeId::from_u64(self.member.get()), voter: VoterId(self.voter.get()) }
    }
}

impl SeatingSection<'_> {
    /// Adds the seating of the sender, which has the id `voter`, to a datagram. Returns whether there was room.
    #[must_use]
    pub fn write(writer: &mut Writer<'_>, seating: &Seating, voter: VoterId, flags: u8) -> bool {
        let head = RawSeating::new(seating, voter, flags);
        let len = (seating.seats.len() + seating.proposal.len()) * size_of::<RawSeat>();
        let Some(room) = writer.push_long_extension(CODE, &head, len) else { return false };
        for (bytes, seat) in room.as_chunks_mut::<{ size_of::<RawSeat>() }>().0.iter_mut().zip(RawSeat::all_of(seating))
        {
            bytes.copy_from_slice(seat.as_bytes());
        }
        true
    }

    /// Returns the sender's list of voters and its Paxos state.
    #[must_use]
    pub fn seating(&self) -> Seating {
        let list = |raw: &[RawSeat]| raw.iter().take(SEATS_MAX).map(RawSeat::get).collect();
        Seating {
            lineage: Lineage { forced: self.head.forced.get(), origin: self.head.origin.get() },
            epoch: self.head.epoch.get(),
            seats: list(self.seats),
            promised: self.head.promised.get(),
            proposed: self.head.proposed.get(),
            proposal: list(self.proposal),
            resigned: self.head.resigned.get(),
        }
    }

    /// Returns the id of the sender as a voter.
    #[must_use]
    pub fn voter(&self) -> VoterId {
        VoterId(self.head.voter.get())
    }

    /// Whether the section has this flag.
    #[must_use]
    pub const fn has(&self, flag: u8) -> bool {
        self.head.flags & flag != 0
    }
}

/// Whether the seats are few enough and sorted, and `resigned` has bits only for them.
fn is_list(seats: &[RawSeat], resigned: u64) -> bool {
    seats.len() <= SEATS_MAX
        && seats.is_sorted_by(|a, b| a.member.get() < b.member.get())
        && resigned >> seats.len() == 0
}

impl<'a> Body<'a> for SeatingSection<'a> {
    fn read(count: u8, body: &'a [u8]) -> Option<Self> {
        let (head, rest) = RawSeating::ref_from_prefix(body).ok()?;
        let (seats, proposal) = <[RawSeat]>::ref_from_bytes(rest).ok()?.split_at_checked(head.seats.into())?;
        (count == 1).then_some(Self { head, seats, proposal })
    }

    fn check(&self) -> bool {
        let RawSeating { voter, origin, forced, flags, zero, epoch, promised, proposed, resigned, .. } = *self.head;
        zero == [0; 2]
            && flags & !(LEADS | ASKS | BINDING | RESIGNS) == 0
            && voter.get() != VoterId::UNBOUND.0
            && is_list(self.seats, resigned.get() & u64::from(u32::MAX))
            && is_list(self.proposal, resigned.get() >> SEATS_MAX)
            && (epoch.get() == 0) == self.seats.is_empty()
            && (epoch.get() > 0 || origin.get() == 0 && forced.get() == 0)
            && (proposed.get() == 0) == self.proposal.is_empty()
            && proposed.get() <= promised.get()
    }
}

/// The outbox entry for this node's [`Seating`], which is read when the datagram is written.
#[derive(IntoBytes, TryFromBytes, Immutable, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub(crate) struct OwnSeating {
    /// Whether the receiver is to answer with its own list of voters.
    pub asks: bool,
}

impl QueuedExtension for OwnSeating {
    const CODE: u8 = CODE;
    // Send at once: a member cannot renew its fence while it lacks the list of voters.
    const MODE: SendMode = SendMode::Immediate;
}

impl Fences {
    /// Writes this node's list of voters and its Paxos state. With `asks`, the receiver answers with its own.
    pub(crate) fn write_seating(&self, now: Instant, asks: bool, writer: &mut Writer<'_>) {
        let flags = [
            (LEADS, self.agreement.is_leading()),
            (ASKS, asks),
            (BINDING, self.agreement.is_binding(self.restraints(now))),
            (RESIGNS, self.voter.has_resigned()),
        ];
        let flags = flags.into_iter().filter(|(_, is_set)| *is_set).map(|(flag, _)| flag).sum();
        let written = SeatingSection::write(writer, self.seating(), self.voter.seat().voter, flags);
        debug_assert!(written, "the datagram is still empty");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seatings_have_the_specified_bytes() {
        let words = |words: &[u64]| words.iter().flat_map(|word| word.to_le_bytes()).collect::<Vec<u8>>();
        let bytes = words(&[6, 11, 0x0602_0000_0001, 3, 9, 8, 1 << 32 | 2, 10, 11, 20, 21, 30, 31]);
        let section = SeatingSection::read(1, &bytes).expect("a whole section");
        let list =
            |ids: &[u64]| ids.iter().map(|id| Seat { member: NodeId::from_u64(*id), voter: VoterId(id + 1) }).collect();
        let (lineage, seats, proposal) = (Lineage { forced: 1, origin: 11 }, list(&[10, 20]), list(&[30]));
        let expected = Seating { lineage, epoch: 3, seats, promised: 9, proposed: 8, proposal, resigned: 1 << 32 | 2 };
        assert_eq!((section.seating(), section.voter(), section.check()), (expected, VoterId(6), true));
        assert_eq!([LEADS, ASKS, BINDING, RESIGNS].map(|flag| section.has(flag)), [false, true, true, false]);

        let too_many: Vec<u64> = [6, 0, 33 << 32, 3, 0, 0, 0].into_iter().chain(0..66).collect();
        let wrong: [(&[u64], &str); 11] = [
            (&[6, 0, 2 << 32, 3, 0, 0, 0, 10, 11], "fewer ids than seats"),
            (&[6, 0, 2 << 32, 3, 0, 0, 0, 10, 11, 10, 12], "one member twice"),
            (&[6, 0, 0, 3, 0, 0, 0], "an epoch without seats"),
            (&[6, 0, 1 << 32, 0, 0, 0, 0, 10, 11], "seats without an epoch"),
            (&[6, 0, 1, 0, 0, 0, 0], "a lineage without an epoch"),
            (&[6, 0, 1 << 32, 3, 9, 0, 0, 10, 11, 20, 21], "a proposal without a ballot"),
            (&[6, 0, 1 << 32, 3, 7, 8, 0, 10, 11, 20, 21], "a proposal above the highest ballot"),
            (&[6, 0, 0x1001 << 32, 3, 0, 0, 0, 10, 11], "an unknown flag"),
            (&[6, 0, 1 << 32, 3, 0, 0, 2, 10, 11], "a resignation of a voter that is not listed"),
            (&[0, 0, 1 << 32, 3, 0, 0, 0, 10, 11], "a sender without an id"),
            (&too_many, "too many seats"),
        ];
        for (section, why) in wrong {
            assert!(!SeatingSection::read(1, &words(section)).is_some_and(|section| section.check()), "{why}");
        }
    }
}
