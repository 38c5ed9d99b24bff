//! Section kind 58, seating: the agreed list of voters, and the Paxos state for the next list. See [`Seating`].
//!
//! ```text
//!  0  epoch u64
//!  8  highest ballot u64
//! 16  ballot of the proposal u64
//! 24  number of seats u8     25  flags u8     26  zero, 2 bytes
//! 28  the proposed voters that have left u32, one bit each
//! 32  node ids u64: the seats, then those of the proposal
//! ```
//! The section's count is 1. Each list is in ascending order.

pub use crate::fences::seats::seating::{Seating, Seats};

use zerocopy::little_endian::{U32, U64};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, TryFromBytes, Unaligned};

use crate::context::{QueuedExtension, SendMode};
use crate::fences::Fences;
use crate::fences::seats::seating::SEATS_MAX;
use crate::types::{Instant, NodeId};
use crate::wire::{Body, Writer};

/// The code of the section on the wire.
pub(crate) const CODE: u8 = 58;

/// Flag for [`Seating::is_void`].
const VOID: u8 = 1;
/// Flag: the sender wants the receiver's list of voters in answer.
const ASKS: u8 = 2;
/// Flag: the leader of a Paxos ballot may count the section as the sender's promise or acceptance.
const BINDING: u8 = 4;

/// The fixed part of the section, in front of the ids.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug)]
#[repr(C)]
pub(in crate::fences) struct RawSeating {
    epoch: U64,
    promised: U64,
    proposed: U64,
    seats: u8,
    flags: u8,
    zero: [u8; 2],
    left: U32,
}

const _: () = assert!(size_of::<RawSeating>() == 32 && core::mem::offset_of!(RawSeating, seats) == 24);

/// A member's list of voters and its Paxos state, as a view into the datagram.
#[derive(Clone, Copy, Debug)]
pub struct SeatingSection<'a> {
    head: &'a RawSeating,
    seats: &'a [U64],
    proposal: &'a [U64],
}

impl RawSeating {
    pub(in crate::fences) fn new(seating: &Seating, left: &[NodeId], asks: bool, is_binding: bool) -> Self {
        let left = seating.proposal.iter().rev().fold(0, |bits, id| bits << 1 | u32::from(left.contains(id)));
        Self {
            epoch: seating.epoch.into(),
            promised: seating.promised.into(),
            proposed: seating.proposed.into(),
            seats: seating.seats.len() as u8,
            flags: (VOID * u8::from(seating.is_void)) | (ASKS * u8::from(asks)) | (BINDING * u8::from(is_binding)),
            zero: [0; 2],
            left: left.into(),
        }
    }
}

impl SeatingSection<'_> {
    /// Adds a list of voters and its Paxos state to a datagram. `left` names voters that have left. Returns whether
    /// there was room.
    #[must_use]
    pub fn write(writer: &mut Writer<'_>, seating: &Seating, left: &[NodeId], asks: bool, is_binding: bool) -> bool {
        let head = RawSeating::new(seating, left, asks, is_binding);
        let len = (seating.seats.len() + seating.proposal.len()) * size_of::<U64>();
        let Some(room) = writer.push_long_extension(CODE, &head, len) else { return false };
        for (bytes, id) in room.as_chunks_mut().0.iter_mut().zip(seating.seats.iter().chain(&seating.proposal)) {
            *bytes = id.as_u64().to_le_bytes();
        }
        true
    }

    /// Returns the sender's list of voters and its Paxos state.
    #[must_use]
    pub fn seating(&self) -> Seating {
        let ids = |raw: &[U64]| raw.iter().take(SEATS_MAX).map(|id| NodeId::from_u64(id.get())).collect();
        Seating {
            epoch: self.head.epoch.get(),
            is_void: self.head.flags & VOID != 0,
            seats: ids(self.seats),
            promised: self.head.promised.get(),
            proposed: self.head.proposed.get(),
            proposal: ids(self.proposal),
        }
    }

    /// Returns the proposed voters that have left, as far as the sender knows.
    pub fn left(&self) -> impl Iterator<Item = NodeId> + '_ {
        let proposal = self.proposal.iter().take(SEATS_MAX).enumerate();
        proposal.filter(|(nth, _)| self.head.left.get() >> nth & 1 != 0).map(|(_, id)| NodeId::from_u64(id.get()))
    }

    /// Whether the sender wants the receiver's list of voters in answer.
    #[must_use]
    pub const fn asks(&self) -> bool {
        self.head.flags & ASKS != 0
    }

    /// Whether the leader of a ballot may count the section as the sender's promise or acceptance.
    #[must_use]
    pub const fn is_binding(&self) -> bool {
        self.head.flags & BINDING != 0
    }
}

impl<'a> Body<'a> for SeatingSection<'a> {
    fn read(count: u8, body: &'a [u8]) -> Option<Self> {
        let (head, rest) = RawSeating::ref_from_prefix(body).ok()?;
        let (seats, proposal) = <[U64]>::ref_from_bytes(rest).ok()?.split_at_checked(head.seats.into())?;
        (count == 1).then_some(Self { head, seats, proposal })
    }

    fn check(&self) -> bool {
        let is_list = |ids: &[U64]| ids.len() <= SEATS_MAX && ids.is_sorted_by(|a, b| a.get() < b.get());
        let RawSeating { promised, proposed, flags, zero, left, .. } = *self.head;
        zero == [0; 2]
            && self.left().count() == left.get().count_ones() as usize
            && flags & !(VOID | ASKS | BINDING) == 0
            && is_list(self.seats)
            && is_list(self.proposal)
            && (flags & VOID != 0 || !self.seats.is_empty())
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
        let left = self.electorate.left_proposal();
        let written =
            SeatingSection::write(writer, self.seating(), left, asks, self.agreement.is_binding(self.voting(now)));
        debug_assert!(written, "the datagram is still empty");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seatings_have_the_specified_bytes() {
        let words = |words: &[u64]| words.iter().flat_map(|word| word.to_le_bytes()).collect::<Vec<u8>>();
        let bytes = words(&[3, 9, 8, 0x0001_0000_0602, 10, 20, 30]);
        let section = SeatingSection::read(1, &bytes).expect("a whole section");
        let ids = |ids: &[u64]| ids.iter().copied().map(NodeId::from_u64).collect();
        let (seats, proposal) = (ids(&[10, 20]), ids(&[30]));
        assert_eq!(section.seating(), Seating { epoch: 3, is_void: false, seats, promised: 9, proposed: 8, proposal });
        assert!(section.check() && section.asks() && section.is_binding());
        assert!(section.left().eq(ids(&[30])));

        let too_many: Vec<u64> = [3, 0, 0, 33].into_iter().chain(0..33).collect();
        let wrong: [(&[u64], &str); 8] = [
            (&[3, 0, 0, 2, 10], "fewer ids than seats"),
            (&[3, 0, 0, 2, 10, 10], "one voter twice"),
            (&[3, 0, 0, 0], "no seats, but in force"),
            (&[3, 9, 0, 1, 10, 20], "a proposal without a ballot"),
            (&[3, 7, 8, 1, 10, 20], "a proposal above the highest ballot"),
            (&[3, 0, 0, 0x0801, 10], "an unknown flag"),
            (&[3, 9, 8, 0x0002_0000_0001, 10, 20], "a departure of a voter that is not proposed"),
            (&too_many, "too many seats"),
        ];
        for (section, why) in wrong {
            assert!(!SeatingSection::read(1, &words(section)).is_some_and(|section| section.check()), "{why}");
        }
    }
}
