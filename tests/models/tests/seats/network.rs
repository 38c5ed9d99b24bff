//! Sets of hosts, and the seatings on the network. Both are packed, and print hosts as letters.

use core::fmt;

use crate::seats::seating::{Lineage, Seat, Seating, Seats, VoterId};
use crate::types::NodeId;

/// The host that runs under the name of B, as its successor or beside it.
pub const NAMESAKE: u8 = 5;

/// Returns the voter on a host.
pub fn seat(host: u8) -> Seat {
    let name = if host == NAMESAKE { 1 } else { host };
    Seat { member: NodeId::from_u64(name.into()), voter: VoterId::new(host.into()) }
}

pub fn host_of(seat: Seat) -> u8 {
    (seat.voter.0 >> 2) as u8
}

/// A set of hosts, one bit each.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Hosts(pub u8);

impl Hosts {
    pub const fn has(self, host: u8) -> bool {
        self.0 >> host & 1 != 0
    }

    pub fn iter(self) -> impl Iterator<Item = u8> {
        (0..8 - self.0.leading_zeros() as u8).filter(move |host| self.has(*host))
    }

    pub const fn len(self) -> usize {
        self.0.count_ones() as usize
    }

    pub fn subsets(self) -> impl Iterator<Item = Self> {
        (0..=self.0).filter(move |bits| bits & !self.0 == 0).map(Self)
    }

    pub fn seats(self) -> Seats {
        let mut seats: Seats = self.iter().map(seat).collect();
        seats.sort_unstable();
        seats
    }
}

impl FromIterator<u8> for Hosts {
    fn from_iter<I: IntoIterator<Item = u8>>(hosts: I) -> Self {
        Self(hosts.into_iter().fold(0, |bits, host| bits | 1 << host))
    }
}

impl fmt::Debug for Hosts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{{{}}}", self.iter().map(|host| char::from(b'A' + host)).collect::<String>())
    }
}

/// A [`Seating`] that no operator has forced. Each half of a ballot number takes four bits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Packed {
    pub epoch: u8,
    pub seats: Hosts,
    pub promised: u8,
    proposed: u8,
    proposal: Hosts,
    origin: u8,
    pub resigned: Hosts,
}

impl Packed {
    pub fn new(seating: &Seating) -> Self {
        let hosts = |seats: &Seats| seats.iter().copied().map(host_of).collect();
        let listed = seating.seats.iter().chain(&seating.proposal).copied();
        let ballot = |number: u64| (number >> 28 | number) as u8;
        let packed = Self {
            epoch: seating.epoch as u8,
            seats: hosts(&seating.seats),
            promised: ballot(seating.promised),
            proposed: ballot(seating.proposed),
            proposal: hosts(&seating.proposal),
            origin: seating.lineage.origin as u8,
            resigned: listed.filter(|seat| seating.has_resigned(*seat)).map(host_of).collect(),
        };
        assert_eq!(&packed.unpack(), seating, "packing loses nothing");
        packed
    }

    pub fn unpack(self) -> Seating {
        let ballot = |packed: u8| u64::from(packed >> 4) << 32 | u64::from(packed & 15);
        let seating = Seating {
            lineage: Lineage { forced: 0, origin: self.origin.into() },
            epoch: self.epoch.into(),
            seats: self.seats.seats(),
            promised: ballot(self.promised),
            proposed: ballot(self.proposed),
            proposal: self.proposal.seats(),
            resigned: 0,
        };
        seating.with_resigned(|seat| self.resigned.has(host_of(seat)))
    }
}

impl fmt::Debug for Packed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { epoch, seats, promised, proposed, proposal, resigned, .. } = self;
        write!(
            f,
            "epoch {epoch} {seats:?}, ballot {promised:x}, proposal {proposal:?} of {proposed:x}, resigned {resigned:?}"
        )
    }
}

/// A seating that a host has held. It may have been sent to any other host, and may arrive at any time, or again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Message {
    pub seating: Packed,
    pub from: u8,
    pub is_binding: bool,
    pub resigns: bool,
}
