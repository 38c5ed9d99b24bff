//! Two sections that name sets of rumors: kind 18, rumor feedback, names rumors that the sender already had when they
//! arrived. Kind 19, rumor wants, names rumors that the sender asks for.
//!
//! ```text
//!  0  origin's node id u64    8  origin's boot id, low half u32    12  base, 6 bytes
//! 18  bitmap of the 64 sequence numbers after the base u64, bit 0 the first
//! ```

use core::mem::offset_of;

use zerocopy::little_endian::{U32, U64};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

use crate::types::NodeId;
use crate::wire::sections::body::Record;
use crate::wire::sections::sequence::RawSequence;

/// A set of up to 64 rumors of one origin with neighbouring sequence numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RumorIds {
    /// The node that published the rumors.
    pub origin: NodeId,
    /// The low half of the boot id that the origin had when it published the rumors. Each run of a process has its own
    /// boot id.
    pub boot: u32,
    /// The sequence number just before the first one in the bitmap.
    pub base: u64,
    /// A bitmap of the 64 sequence numbers after `base`. The lowest bit is the first number. At least one bit is set.
    pub which: u64,
}

impl RumorIds {
    /// Returns the sequence numbers in the set, in ascending order.
    pub fn sequences(&self) -> impl Iterator<Item = u64> + use<> {
        let (base, mut left) = (self.base, self.which);
        core::iter::from_fn(move || {
            let bit = left.trailing_zeros();
            (left != 0).then(|| {
                left &= left - 1;
                base + 1 + u64::from(bit)
            })
        })
    }
}

/// A set of rumor ids on the wire.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct RawRumorIds {
    origin: U64,
    boot: U32,
    base: RawSequence,
    which: U64,
}

const _: () = {
    assert!(size_of::<RawRumorIds>() == 26 && align_of::<RawRumorIds>() == 1);
    assert!(offset_of!(RawRumorIds, base) == 12 && offset_of!(RawRumorIds, which) == 18);
};

impl RawRumorIds {
    /// Returns the set in its wire form.
    #[must_use]
    pub fn new(ids: &RumorIds) -> Self {
        Self {
            origin: ids.origin.as_u64().into(),
            boot: ids.boot.into(),
            base: RawSequence::new(ids.base),
            which: ids.which.into(),
        }
    }

    /// Returns the set of ids.
    #[must_use]
    pub fn get(&self) -> RumorIds {
        RumorIds {
            origin: NodeId::from_u64(self.origin.get()),
            boot: self.boot.get(),
            base: self.base.get(),
            which: self.which.get(),
        }
    }
}

impl Record for RawRumorIds {
    fn check(&self) -> bool {
        self.which.get() != 0
    }
}
