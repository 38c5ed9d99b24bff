//! Sets of hosts, and the seatings on the network. Both are packed, and print hosts as letters.

use core::fmt;

use crate::seats::seating::{Seating, Seats};
use crate::types::NodeId;

pub fn id(host: u8) -> NodeId {
    NodeId::from_u64(host.into())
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

    pub const fn set(&mut self, host: u8, is_in: bool) {
        self.0 = self.0 & !(1 << host) | (is_in as u8) << host;
    }

    pub fn subsets(self) -> impl Iterator<Item = Self> {
        (0..=self.0).filter(move |bits| bits & !self.0 == 0).map(Self)
    }

    pub fn seats(self) -> Seats {
        self.iter().map(id).collect()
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

/// A [`Seating`] whose seats are void only before the first epoch. Each half of a ballot number takes four bits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Packed {
    pub epoch: u8,
    pub seats: Hosts,
    pub promised: u8,
    proposed: u8,
    proposal: Hosts,
}

impl Packed {
    pub fn new(seating: &Seating) -> Self {
        let hosts = |seats: &Seats| seats.iter().map(|id| id.as_u64() as u8).collect();
        let ballot = |number: u64| (number >> 28 | number) as u8;
        let packed = Self {
            epoch: seating.epoch as u8,
            seats: hosts(&seating.seats),
            promised: ballot(seating.promised),
            proposed: ballot(seating.proposed),
            proposal: hosts(&seating.proposal),
        };
        assert_eq!(&packed.unpack(), seating, "packing loses nothing");
        packed
    }

    pub fn unpack(self) -> Seating {
        let ballot = |packed: u8| u64::from(packed >> 4) << 32 | u64::from(packed & 15);
        Seating {
            epoch: self.epoch.into(),
            is_void: self.epoch == 0,
            seats: self.seats.seats(),
            promised: ballot(self.promised),
            proposed: ballot(self.proposed),
            proposal: self.proposal.seats(),
        }
    }
}

impl fmt::Debug for Packed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { epoch, seats, promised, proposed, proposal } = self;
        write!(f, "epoch {epoch} {seats:?}, ballot {promised:x}, proposal {proposal:?} of {proposed:x}")
    }
}

/// A seating that a host has held. It may have been sent to any other host, and may arrive at any time, or again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Message {
    pub seating: Packed,
    pub from: u8,
    pub is_binding: bool,
}
