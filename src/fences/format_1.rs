//! Reads the seats in a data folder of format 1, which are names of members.
//!
//! ```text
//!  0  epoch u64      8  highest ballot u64      16  ballot of the proposal u64
//! 24  number of seats u8     25  flags u8: 1 void     26  6 bytes that are ignored
//! 32  node ids u64: the seats, then those of the proposal
//! ```

use zerocopy::little_endian::U64;
use zerocopy::{FromBytes, Immutable, KnownLayout, Unaligned};

use super::seats::seating::{SEATS_MAX, Seat, Seating, Seats, VoterId};
use crate::types::NodeId;

/// Flag: the seats were not in force.
const VOID: u8 = 1;

#[derive(FromBytes, KnownLayout, Immutable, Unaligned)]
#[repr(C)]
struct RawHead {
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
pub(super) fn seating(body: &[u8]) -> Option<Seating> {
    let (head, ids) = RawHead::ref_from_prefix(body).ok()?;
    let (seats, proposal) = <[U64]>::ref_from_bytes(ids).ok()?.split_at_checked(head.seats.into())?;
    let (seats, proposal) = (unbound(seats)?, unbound(proposal)?);
    let [epoch, promised, proposed] = [head.epoch, head.promised, head.proposed].map(U64::get);
    if head.flags & VOID != 0 {
        return Some(Seating::default());
    }
    let is_valid = epoch > 0 && !seats.is_empty() && (proposed == 0) == proposal.is_empty() && proposed <= promised;
    is_valid.then_some(Seating { epoch, seats, promised, proposed, proposal, ..Seating::default() })
}
