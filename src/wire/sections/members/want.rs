//! Section kind 15, want: asks the receiver for the profiles of some members, which contain their names and addresses.
//! Each record is the id of one such member.
//!
//! ```text
//!  0  node id u64
//! ```

use zerocopy::little_endian::U64;
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

use crate::types::NodeId;
use crate::wire::sections::body::Record;

/// The node id of a member whose profile the sender does not have.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct RawWant {
    id: U64,
}

const _: () = assert!(size_of::<RawWant>() == 8);

impl RawWant {
    /// Returns the record that asks for the profile of the member `id`.
    #[must_use]
    pub fn new(id: NodeId) -> Self {
        Self { id: id.as_u64().into() }
    }

    /// Returns the id of the member whose profile is wanted.
    #[must_use]
    pub fn get(&self) -> NodeId {
        NodeId::from_u64(self.id.get())
    }
}

impl Record for RawWant {}
