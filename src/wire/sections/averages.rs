//! Section kind 30, averages: two nodes that compute averages by gossip give each other parts of their numbers.
//!
//! To average a number, each node begins with its own value as the sum and 1 as the count. Each node then exchanges
//! parts of both with a few other nodes, its neighbours, until sum / count is the same everywhere. A *flow* is the
//! total that one node has given to a neighbour.
//!
//! ```text
//!  0  flags u8      1  zero [u8; 3]      4  records, each:
//!      0  hash of the number's name u64      8  version u64
//!     16  given: part of the sum f64        24  given: part of the count f64
//!     32  left: part of the sum f64         40  left: part of the count f64
//! ```
//! The section's count is the number of records plus one, because the flags count as a record. The flags are:
//!
//! - 1: the section is an answer.
//! - 2: the sender has chosen the receiver as a neighbour.
//! - 4: the link between the two no longer exists. The section has no records.
//! - 8: the section only announces the numbers. It transfers nothing, and the receiver does not answer.
//!
//! `given` is the total that the sender has given to the receiver, as far as the sender knows. It is negative if the
//! sender has received more than it has given. `version` increases whenever one of the two nodes changes this total.
//! `left` is the share that the sender keeps. All doubles are finite and at most 1e40 in magnitude.

use core::mem::offset_of;

use zerocopy::little_endian::{F64, U64};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

use super::Body;
use crate::types::{Flow, FlowReport, Mass};

/// The flags of the section: it answers another one, its sender has chosen the receiver as a neighbour, the two are no
/// longer neighbours, or it only announces numbers.
const ANSWER: u8 = 1;
const PICKED: u8 = 2;
const END: u8 = 4;
const NOTICE: u8 = 8;
/// The largest magnitude of a value on the wire. Nodes contribute values of at most 1e30, and transfers are not much
/// larger than these values.
const LARGEST: f64 = 1e40;

/// The fixed part of the section, in front of its records.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct RawAverages {
    flags: u8,
    zero: [u8; 3],
}

const _: () = {
    assert!(size_of::<RawAverages>() == 4);
    assert!(ANSWER + PICKED + END + NOTICE == 0b1111, "each flag has a bit of its own");
};

impl RawAverages {
    /// Returns the fixed part of a section that transfers parts of the averaged numbers. `answer` says whether the
    /// section answers another one, and `picked` whether the sender has chosen the receiver as a neighbour.
    #[must_use]
    pub const fn new(answer: bool, picked: bool) -> Self {
        Self { flags: if answer { ANSWER } else { 0 } | if picked { PICKED } else { 0 }, zero: [0; 3] }
    }

    /// Returns the fixed part of a section that only announces which numbers the sender averages.
    #[must_use]
    pub const fn notice() -> Self {
        Self { flags: NOTICE, zero: [0; 3] }
    }

    /// Returns the fixed part of a section that says that sender and receiver are no longer neighbours.
    #[must_use]
    pub const fn end() -> Self {
        Self { flags: ANSWER | END, zero: [0; 3] }
    }
}

/// The record of one averaged number: the share that the sender has given to the receiver so far, and the share that
/// the sender keeps.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, PartialEq)]
#[repr(C)]
pub struct RawFlow {
    id: U64,
    version: U64,
    given: [F64; 2],
    left: [F64; 2],
}

const _: () = {
    assert!(size_of::<RawFlow>() == 48 && align_of::<RawFlow>() == 1);
    assert!(offset_of!(RawFlow, version) == 8 && offset_of!(RawFlow, given) == 16 && offset_of!(RawFlow, left) == 32);
};

impl RawFlow {
    pub(crate) fn new(id: u64, report: &FlowReport) -> Self {
        let pair = |mass: Mass| [mass.sum, mass.count];
        let FlowReport { flow, share } = report;
        Self::of(id, flow.version, pair(flow.given), pair(*share))
    }

    /// Returns the record of one averaged number. `given` is the sum and the count that the sender has given to the
    /// receiver, `left` is the sum and the count that it keeps, and `version` counts the changes of `given`.
    #[must_use]
    pub fn of(id: u64, version: u64, given: [f64; 2], left: [f64; 2]) -> Self {
        let [given, left] = [given, left].map(|pair| pair.map(F64::new));
        Self { id: id.into(), version: version.into(), given, left }
    }

    /// Returns the version of the amounts that the sender has given to the receiver. It increases when they change.
    #[must_use]
    pub const fn version(&self) -> u64 {
        self.version.get()
    }

    /// Returns how much the sender has given to the receiver so far: a part of the sum of all values, and a part of
    /// their count.
    #[must_use]
    pub fn given(&self) -> [f64; 2] {
        self.given.map(F64::get)
    }

    /// Returns how much the sender keeps: a part of the sum of all values, and a part of their count. The quotient is
    /// its estimate of the average.
    #[must_use]
    pub fn left(&self) -> [f64; 2] {
        self.left.map(F64::get)
    }

    /// Returns the id of the averaged number: the hash of the name under which members contribute to it.
    #[must_use]
    pub const fn id(&self) -> u64 {
        self.id.get()
    }

    pub(crate) fn report(&self) -> FlowReport {
        let mass = |[sum, count]: [F64; 2]| Mass { sum: sum.get(), count: count.get() };
        FlowReport { flow: Flow { given: mass(self.given), version: self.version.get() }, share: mass(self.left) }
    }

    fn check(&self) -> bool {
        let fits = |double: &F64| double.get().abs() <= LARGEST;
        self.given.iter().chain(&self.left).all(fits)
    }
}

/// An averages section, as views into the datagram.
#[derive(Clone, Copy, Debug)]
pub struct Flows<'a> {
    head: RawAverages,
    /// One record for each averaged number that the section is about.
    pub records: &'a [RawFlow],
}

impl<'a> Flows<'a> {
    /// Returns whether this section answers another one.
    #[must_use]
    pub const fn is_answer(&self) -> bool {
        self.head.flags & ANSWER != 0
    }

    /// Returns whether the sender has chosen the receiver as a neighbour, with which it computes the averages.
    #[must_use]
    pub const fn is_picked(&self) -> bool {
        self.head.flags & PICKED != 0
    }

    /// Returns whether the section says that sender and receiver are no longer neighbours.
    #[must_use]
    pub const fn is_end(&self) -> bool {
        self.head.flags & END != 0
    }

    /// Returns whether the section only announces the averaged numbers, without transferring anything.
    #[must_use]
    pub const fn is_notice(&self) -> bool {
        self.head.flags & NOTICE != 0
    }
}

impl<'a> Body<'a> for Flows<'a> {
    fn read(count: u8, body: &'a [u8]) -> Option<Self> {
        let (head, rest) = RawAverages::read_from_prefix(body).ok()?;
        let records = <[RawFlow]>::ref_from_bytes(rest).ok()?;
        (records.len() + 1 == usize::from(count)).then_some(Self { head, records })
    }

    fn check(&self) -> bool {
        let asks = self.head.flags & !(ANSWER | PICKED) == 0 && self.head.zero == [0; 3];
        let ends = self.head == RawAverages::end();
        let known = asks || ends || self.head == RawAverages::notice();
        known && ends == self.records.is_empty() && self.records.iter().all(RawFlow::check)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use xxhash_rust::xxh3::xxh3_64;
    use zerocopy::IntoBytes;

    fn body() -> Vec<u8> {
        let flow = Flow { given: Mass { sum: 2.5, count: 0.5 }, version: 3 };
        let report = FlowReport { flow, share: Mass { sum: 7.5, count: 0.5 } };
        [RawAverages::new(false, true).as_bytes(), RawFlow::new(xxh3_64(b"load"), &report).as_bytes()].concat()
    }

    #[test]
    fn malformed_sections_are_refused() {
        let good = body();
        let opens = |count: u8, body: &[u8]| Flows::read(count, body).is_some_and(|flows| flows.check());
        assert!(opens(2, &good));
        assert!(!opens(1, &good) && !opens(3, &good) && !opens(2, &good[..51]), "count and length agree");
        let with = |at: usize, bytes: &[u8]| {
            let mut bad = good.clone();
            bad[at..at + bytes.len()].copy_from_slice(bytes);
            opens(2, &bad)
        };
        let flags = |flags: u8| with(0, &[flags]);
        let known: Vec<u8> = (0..=u8::MAX).filter(|bits| flags(*bits)).collect();
        assert_eq!(known, [0, 1, 2, 3, 8], "an end has no records");
        assert!(opens(1, RawAverages::end().as_bytes()) && !opens(1, RawAverages::notice().as_bytes()));
        assert!(!with(3, &[1]));
        for at in [20, 28, 36, 44] {
            assert!(!with(at, &f64::NAN.to_le_bytes()) && !with(at, &2e40_f64.to_le_bytes()), "at {at}");
            assert!(with(at, &(-1e40_f64).to_le_bytes()), "at {at}");
        }
    }
}
