//! Section kind 24, state wants: asks for everything that some owners have written after a certain version.
//!
//! ```text
//!  0  owner's node id u64       8  its life u32               12  after, 6 bytes
//! ```
//! The answer consists of state pages of the requested generation (`life`). The first page begins at `after` or
//! earlier.

use core::mem::offset_of;

use zerocopy::little_endian::{U32, U64};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

use crate::types::NodeId;
use crate::wire::sections::body::Record;
use crate::wire::sections::sequence::RawSequence;

/// Asks for what one generation of an owner has written after a certain version. This is the wire form.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct RawStateWant {
    owner: U64,
    generation: U32,
    after: RawSequence,
}

const _: () = {
    assert!(size_of::<RawStateWant>() == 18 && align_of::<RawStateWant>() == 1);
    assert!(offset_of!(RawStateWant, generation) == 8 && offset_of!(RawStateWant, after) == 12);
};

/// A request for what one generation of an owner has written after a certain version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StateWant {
    /// The member that wrote the entries.
    pub owner: NodeId,
    /// The generation of the owner, which increases with each restart.
    pub life: u32,
    /// The last version that the sender does not need: it asks for all later ones.
    pub after: u64,
}

impl RawStateWant {
    /// Returns the request in its wire form.
    #[must_use]
    pub fn new(want: &StateWant) -> Self {
        Self { owner: want.owner.as_u64().into(), generation: want.life.into(), after: RawSequence::new(want.after) }
    }

    /// Returns the request.
    #[must_use]
    pub fn get(&self) -> StateWant {
        StateWant { owner: NodeId::from_u64(self.owner.get()), life: self.generation.get(), after: self.after.get() }
    }
}

impl Record for RawStateWant {}
