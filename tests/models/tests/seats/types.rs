//! The stand-in for `crate::types` of the library.

pub use bruit::{Instant, Span};

/// The number of a host. One byte in place of eight keeps the states small.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeId(u8);

impl NodeId {
    pub fn from_u64(n: u64) -> Self {
        Self(n.try_into().expect("a small number"))
    }

    pub fn as_u64(self) -> u64 {
        self.0.into()
    }
}
