//! The sections by which a node joins a cluster, or introduces itself to a member.
//!
//! Section kind 8, hello: a joining node asks to be let in, or a member asks which node runs at an address.
//!
//! ```text
//!  0  nonce u64                             8  incarnation, or protocol version u64  16  uptime in milliseconds u64
//! 24  phase u8 (0 joining, 1 joined)       25  imported u8    26  zero [u8; 62]
//! ```
//! A joining node has no incarnation, and sends its protocol version in that place.
//!
//! A hello is as long as its answer, so that an attacker cannot use a node to amplify traffic.
//!
//! Section kind 9, cookie: the answer to a hello. It tells the asker, mostly a joining node, about the cluster.
//!
//! ```text
//!  0  nonce u64 of the hello     8  cookie u64              16  sender's uptime in milliseconds u64
//! 24  held incarnation u64      32  held boot id u64        40  members u32         44  end of the member list u32
//! 48  held address (18 bytes)   66  observed address (18 bytes)
//! 84  status u8                 85  held state u8 (255: nothing is held)            86  flags u8     87  imported u8
//! ```
//! Bit 0 of the flags says that the sender is ready, and bit 1 that it is a founder.
//! The cookie is a number that the receiver must return when it requests the list of members. This proves that it
//! receives datagrams at its address. `held` is the last record that the sender has of a member with the receiver's
//! name. The status says whether the sender can admit the receiver (see [`SeedStatus`]).
//!
//! Section kind 10, page request: asks for the part of the receiver's member list that begins at a cursor.
//!
//! ```text
//!  0  nonce u64 of the hello    8  cookie u64    16  cursor u32    20  maximum of pages u8    21  zero [u8; 3]
//! ```
//! A cursor is a position in the member list: the upper half of a node id. The cookie is a number that the receiver has
//! sent to the sender's address. It proves that the sender receives datagrams there.
//!
//! Section kind 11, page: a part of the sender's list of members. The profiles of these members follow in the same
//! datagram.
//!
//! A joining node requests the list page by page. The cursor of a member is the upper half of its node id, so the
//! joining node can request the next page from another member.
//!
//! ```text
//!  0  nonce u64 of the request    8  cursor u32    12  next cursor u32    16  end u32    20  zero u32
//! ```
//! The page covers the members from `cursor` up to but not including `next cursor`. The whole list ends at `end`.
//!
//! Section kind 12, whois: the sender could not read a datagram, because it does not know the node that sent it. It
//! asks that node to introduce itself.
//!
//! ```text
//!  0  packet counter u32 of the datagram that the sender could not read
//! ```

use core::mem::offset_of;
use core::net::SocketAddr;

use zerocopy::little_endian::{U32, U64};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

use super::updates::State;
use crate::types::{BootId, Incarnation, closed_enum};
use crate::wire::sections::Record;
use crate::wire::{PROTOCOL, RawAddr};

/// The content of a hello.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Hello {
    /// A random number that the answer (a cookie section) repeats.
    pub nonce: u64,
    /// The sender's incarnation; zero if it has none yet, or if it is a member that looks for a lost one.
    pub incarnation: Incarnation,
    /// The time in milliseconds for which the sender has been running. If two processes have the same name, and both or
    /// neither are members, the one with the higher number keeps the name. A member that knows that it writes to
    /// such a process sends its rank instead, as `docs/spec/protocol.md` describes.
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
    assert!(size_of::<RawHello>() == size_of::<RawCookie>());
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
    /// Whether the answering node has founded its cluster, alone or with other joining nodes, and had no snapshot.
    pub is_founder: bool,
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
    flags: u8,
    imported: u8,
}

/// The code in the field `held_state` if the answering node has no record of the asking node's name.
const NOTHING_HELD: u8 = 255;
/// The flags of a cookie.
const READY: u8 = 1;
const FOUNDER: u8 = 2;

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
            flags: (u8::from(cookie.is_ready) * READY) | (u8::from(cookie.is_founder) * FOUNDER),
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
            is_ready: self.flags & READY != 0,
            is_founder: self.flags & FOUNDER != 0,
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
            && self.flags & !(READY | FOUNDER) == 0
            && self.held_addr.check_optional()
            && (self.held_state != NOTHING_HELD || nothing_held)
            && self.get().is_some()
    }
}

/// A request for consecutive pages of the member list. It changes no state at the node that answers.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct RawPageRequest {
    /// The nonce of the hello with which the sender began to request members. Each page returns it.
    pub nonce: U64,
    /// The cookie that the receiver has issued to the sender's address, as a proof that the sender receives datagrams
    /// there.
    pub cookie: U64,
    /// The point in the member list at which to begin: 0, or the `next` of the last page received.
    pub cursor: U32,
    /// The maximum number of pages in the answer.
    pub pages: u8,
    zero: [u8; 3],
}

const _: () = {
    assert!(size_of::<RawPageRequest>() == 24);
    assert!(offset_of!(RawPageRequest, cursor) == 16 && offset_of!(RawPageRequest, pages) == 20);
};

impl RawPageRequest {
    /// Returns the request in its wire form.
    #[must_use]
    pub fn new(nonce: u64, cookie: u64, cursor: u32, pages: u8) -> Self {
        Self { nonce: nonce.into(), cookie: cookie.into(), cursor: cursor.into(), pages, zero: [0; 3] }
    }
}

impl Record for RawPageRequest {
    fn check(&self) -> bool {
        self.pages > 0 && self.zero == [0; 3]
    }
}

/// Says which part of the member list the following profiles cover: all members that are up according to the sender,
/// from `cursor` up to but not including `next`. The receiver has the whole list when its pages cover `0..end`.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct RawPage {
    /// The nonce of the request.
    pub nonce: U64,
    /// The position in the member list at which the page begins. The position of a member is the upper half of its node
    /// id.
    pub cursor: U32,
    /// The position in the member list at which the next page begins.
    pub next: U32,
    /// The position at which the member list ends.
    pub end: U32,
    zero: U32,
}

const _: () = {
    assert!(size_of::<RawPage>() == 24);
    assert!(offset_of!(RawPage, cursor) == 8 && offset_of!(RawPage, next) == 12 && offset_of!(RawPage, end) == 16);
};

impl RawPage {
    /// Returns the page in its wire form.
    #[must_use]
    pub fn new(nonce: u64, cursor: u32, next: u32, end: u32) -> Self {
        Self { nonce: nonce.into(), cursor: cursor.into(), next: next.into(), end: end.into(), zero: U32::ZERO }
    }
}

impl Record for RawPage {
    fn check(&self) -> bool {
        let (cursor, next, end) = (self.cursor.get(), self.next.get(), self.end.get());
        (cursor < next || cursor == end) && next <= end && self.zero == U32::ZERO
    }
}

/// Asks the receiver to introduce itself: its next datagram to the sender shall contain its full boot id, which
/// identifies this instance of the node.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct RawWhois {
    /// The packet counter in the header of the datagram that the sender could not read.
    pub counter: U32,
}

impl Record for RawWhois {}

const _: () = assert!(size_of::<RawWhois>() == 4);
