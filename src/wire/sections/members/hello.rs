//! Section kind 8, hello: a joining node asks to be let in, or a member asks which node runs at an address.
//!
//! ```text
//!  0  nonce u64                             8  incarnation, or protocol version u64  16  uptime in milliseconds u64
//! 24  phase u8 (0 joining, 1 joined)       25  imported u8    26  zero [u8; 62]
//! ```
//! A joining node has no incarnation, and sends its protocol version in that place.
//!
//! A hello is as long as its answer, so that an attacker cannot use a node to amplify traffic.

use core::mem::offset_of;

use zerocopy::little_endian::U64;
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

use crate::types::Incarnation;
use crate::wire::PROTOCOL;
use crate::wire::sections::body::Record;

/// The content of a hello.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Hello {
    /// A random number that the answer (a cookie section) repeats.
    pub nonce: u64,
    /// The sender's incarnation; zero if it has none yet, or if it is a member that looks for a lost one.
    pub incarnation: Incarnation,
    /// The time in milliseconds for which the sender has been running. If two processes have the same name, and both or
    /// neither are members, the one with the higher number keeps the name. A member that knows that it writes to
    /// such a process sends its rank instead, as `docs/protocol.md` describes.
    pub uptime_ms: u64,
    /// Whether the sender is already a member. Members send hellos to find the other part of a partitioned cluster, or
    /// to ask whether the table of another member has room for them.
    pub joined: bool,
}

impl Hello {
    /// Whether the sender searches for a lost member of its cluster, at an address that is no seed.
    pub(crate) fn is_search(&self) -> bool {
        self.joined && self.incarnation == Incarnation::default()
    }
}

/// A hello on the wire.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct RawHello {
    nonce: U64,
    incarnation: U64,
    uptime_ms: U64,
    phase: u8,
    imported: u8,
    zero: [u8; 62],
}

const _: () = {
    assert!(size_of::<RawHello>() == size_of::<super::cookie::RawCookie>());
    assert!(offset_of!(RawHello, uptime_ms) == 16 && offset_of!(RawHello, phase) == 24);
};

impl RawHello {
    /// Returns the hello in its wire form.
    #[must_use]
    pub fn new(hello: &Hello) -> Self {
        Self {
            nonce: hello.nonce.into(),
            incarnation: if hello.joined { hello.incarnation.as_u64() } else { PROTOCOL.into() }.into(),
            uptime_ms: hello.uptime_ms.into(),
            phase: u8::from(hello.joined),
            imported: 0,
            zero: [0; 62],
        }
    }

    /// Returns the same hello of a node in whose cluster an import has made counters, or has not.
    #[must_use]
    pub const fn with_import(self, has_import: bool) -> Self {
        Self { imported: has_import as u8, ..self }
    }

    /// Whether an import has made counters in the sender's cluster.
    #[must_use]
    pub const fn has_import(&self) -> bool {
        self.imported == 1
    }

    /// Returns the content of the hello.
    #[must_use]
    pub fn get(&self) -> Hello {
        Hello {
            nonce: self.nonce.get(),
            incarnation: Incarnation::from_u64(if self.phase == 1 { self.incarnation.get() } else { 0 }),
            uptime_ms: self.uptime_ms.get(),
            joined: self.phase == 1,
        }
    }

    /// Returns the protocol version of a joining sender. It is 0 for the versions below 5, which do not send it.
    #[must_use]
    pub fn protocol(&self) -> Option<u8> {
        (self.phase == 0).then(|| u8::try_from(self.incarnation.get()).unwrap_or(0))
    }
}

impl Record for RawHello {
    fn check(&self) -> bool {
        self.phase <= 1 && self.imported <= 1 && self.zero == [0; 62]
    }
}
