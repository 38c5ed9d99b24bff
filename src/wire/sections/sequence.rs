//! A sequence number or a version in six bytes.

use zerocopy::little_endian::{U16, U32};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

/// A sequence number on the wire. It has 48 bits, which last for 44 years at 200,000 rumors a second.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[repr(C)]
pub struct RawSequence {
    low: U32,
    high: U16,
}

impl RawSequence {
    /// The highest sequence number. A node that has published this many rumors must restart to publish more.
    pub const MAX: u64 = (1 << 48) - 1;

    /// Returns the wire form of a sequence number, which must be at most [`RawSequence::MAX`].
    #[must_use]
    pub const fn new(n: u64) -> Self {
        Self { low: U32::new(n as u32), high: U16::new((n >> 32) as u16) }
    }

    /// Returns the sequence number.
    #[must_use]
    pub const fn get(self) -> u64 {
        self.low.get() as u64 | (self.high.get() as u64) << 32
    }
}
