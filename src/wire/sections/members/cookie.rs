//! Section kind 9, cookie: the answer to a hello. It tells the asker, mostly a joining node, about the cluster.
//!
//! ```text
//!  0  nonce u64 of the hello     8  cookie u64              16  sender's uptime in milliseconds u64
//! 24  held incarnation u64      32  held boot id u64        40  members u32         44  end of the member list u32
//! 48  held address (18 bytes)   66  observed address (18 bytes)
//! 84  status u8                 85  held state u8 (255: nothing is held)            86  ready u8     87  imported u8
//! ```
//! The cookie is a number that the receiver must return when it requests the list of members. This proves that it
//! receives datagrams at its address. `held` is the last record that the sender has of a member with the receiver's
//! name. The status says whether the sender can admit the receiver (see [`SeedStatus`]).

use core::mem::offset_of;
use core::net::SocketAddr;

use zerocopy::little_endian::{U32, U64};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

use super::claims::State;
use crate::types::{BootId, Incarnation, closed_enum};
use crate::wire::RawAddr;
use crate::wire::sections::body::Record;

closed_enum! {
    /// The status of a node that answers a hello.
    SeedStatus {
        /// The node is joining too, and is no member yet.
        Joining = "joining",
        /// The node is a member, and can send its list of members.
        Joined = "joined",
        /// The node is a member, but its member table has no room for the asking node.
        Full = "full",
        /// The node has the same name as the asking node, and keeps it. So the asking node cannot join.
        Taken = "taken",
    }
}

/// The last record that the answering node has of a member with the name of the asking node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Held {
    /// The last incarnation of the member that the answering node knows.
    pub incarnation: Incarnation,
    /// The boot id (the random id of a run of the process) that belongs to this incarnation.
    pub boot: BootId,
    /// The last known state of the member.
    pub state: State,
    /// The last known address of the member; `None` if the answering node remembers only the incarnation.
    pub addr: Option<SocketAddr>,
}

impl Held {
    /// The placeholder for the boot id if the answering node knows the asker's name only from keys in the replicated
    /// state.
    pub(crate) const NO_BOOT: BootId = BootId::from_u64(0);
}

/// The content of a cookie section, the answer to a hello.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cookie {
    /// The nonce of the hello that this answers.
    pub nonce: u64,
    /// A value that the asking node must return when it requests members. It proves that the asking node receives
    /// datagrams at its address.
    pub cookie: u64,
    /// The time in milliseconds for which the answering node has been running.
    pub uptime_ms: u64,
    /// Whether the answering node holds the replicated state of its cluster.
    pub is_ready: bool,
    /// Whether the answering node is a member and can admit the asking node.
    pub status: SeedStatus,
    /// The last record that the answering node has of a member with the asking node's name, if there is one.
    pub held: Option<Held>,
    /// The number of members that the answering node knows to be up, or `u32::MAX` if its program has refused the
    /// asking node.
    pub members: u32,
    /// The position at which the answering node's list of members ends. The asking node requests this list page by
    /// page.
    pub end: u32,
    /// The address from which the hello came, as the answering node saw it.
    pub observed: SocketAddr,
}

/// A cookie section on the wire.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct RawCookie {
    nonce: U64,
    cookie: U64,
    uptime_ms: U64,
    held_incarnation: U64,
    held_boot: U64,
    members: U32,
    end: U32,
    held_addr: RawAddr,
    observed: RawAddr,
    status: u8,
    held_state: u8,
    ready: u8,
    imported: u8,
}

/// The code in the field `held_state` if the answering node has no record of the asking node's name.
const NOTHING_HELD: u8 = 255;

const _: () = {
    assert!(size_of::<RawCookie>() == 88 && align_of::<RawCookie>() == 1);
    assert!(offset_of!(RawCookie, held_incarnation) == 24 && offset_of!(RawCookie, members) == 40);
    assert!(offset_of!(RawCookie, held_addr) == 48 && offset_of!(RawCookie, observed) == 66);
    assert!(offset_of!(RawCookie, status) == 84 && offset_of!(RawCookie, held_state) == 85);
    assert!(State::ALL.len() <= NOTHING_HELD as usize);
};

impl RawCookie {
    /// Returns the same cookie of a node in whose cluster an import has made counters, or has not.
    #[must_use]
    pub const fn with_import(self, has_import: bool) -> Self {
        Self { imported: has_import as u8, ..self }
    }

    /// Whether an import has made counters in the sender's cluster.
    #[must_use]
    pub const fn has_import(&self) -> bool {
        self.imported == 1
    }

    /// Returns the cookie section in its wire form.
    #[must_use]
    pub fn new(cookie: &Cookie) -> Self {
        let held = cookie.held;
        Self {
            nonce: cookie.nonce.into(),
            cookie: cookie.cookie.into(),
            uptime_ms: cookie.uptime_ms.into(),
            held_incarnation: held.map_or(0, |h| h.incarnation.as_u64()).into(),
            held_boot: held.map_or(0, |h| h.boot.as_u64()).into(),
            members: cookie.members.into(),
            end: cookie.end.into(),
            held_addr: held.and_then(|h| h.addr).map_or(RawAddr::NONE, RawAddr::new),
            observed: RawAddr::new(cookie.observed),
            status: cookie.status as u8,
            held_state: held.map_or(NOTHING_HELD, |h| h.state as u8),
            ready: u8::from(cookie.is_ready),
            imported: 0,
        }
    }

    /// Returns the content of the section, or `None` if a value is invalid.
    #[must_use]
    pub fn get(&self) -> Option<Cookie> {
        let held = match self.held_state {
            NOTHING_HELD => None,
            code => Some(Held {
                incarnation: Incarnation::from_u64(self.held_incarnation.get()),
                boot: BootId::from_u64(self.held_boot.get()),
                state: *State::ALL.get(usize::from(code))?,
                addr: self.held_addr.get(),
            }),
        };
        Some(Cookie {
            nonce: self.nonce.get(),
            cookie: self.cookie.get(),
            uptime_ms: self.uptime_ms.get(),
            is_ready: self.ready == 1,
            status: *SeedStatus::ALL.get(usize::from(self.status))?,
            held,
            members: self.members.get(),
            end: self.end.get(),
            observed: self.observed.get()?,
        })
    }
}

impl Record for RawCookie {
    fn check(&self) -> bool {
        let nothing_held =
            (self.held_incarnation, self.held_boot, self.held_addr) == (U64::ZERO, U64::ZERO, RawAddr::NONE);
        self.imported <= 1
            && self.ready <= 1
            && self.held_addr.check_optional()
            && (self.held_state != NOTHING_HELD || nothing_held)
            && self.get().is_some()
    }
}
