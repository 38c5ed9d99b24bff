//! A datagram that a node has just sent. A test can look at it, and decide whether it is dropped, delayed or
//! duplicated.

use core::net::SocketAddr;

use bruit::internals::wire::{
    FLAG_INTRO, Kind, OVERHEAD, OVERHEAD_INTRO, SECTION_HEADER, SUITE_PLAIN, SUITE_SEALED, Sections,
};
use bruit::{Instant, Span};

use super::spec::HostId;

/// The size of the checksum at the end of a datagram, in bytes.
pub const CHECKSUM_BYTES: usize = 8;
/// The position of the byte that says how a datagram is protected (the suite).
const SUITE_AT: usize = 2;
/// The position of the flags in a datagram, in bytes.
const FLAGS_AT: usize = 4;

/// A datagram that a node has just sent.
#[derive(Clone, Copy, Debug)]
pub struct Passing<'a> {
    /// The virtual time at which it was sent.
    pub at: Instant,
    /// The host that sent it.
    pub from: HostId,
    /// The host that has the receiver's address, or had it last. `None` if no host ever had this address.
    pub to: Option<HostId>,
    /// The sender's address.
    pub from_addr: SocketAddr,
    /// The receiver's address.
    pub to_addr: SocketAddr,
    /// The UDP payload.
    pub bytes: &'a [u8],
}

impl<'a> Passing<'a> {
    /// Returns whether the datagram has a section of this kind.
    #[must_use]
    pub fn has(&self, kind: Kind) -> bool {
        has_kind(self.bytes, kind)
    }

    /// Returns the sections of the datagram; `None` if they are malformed.
    #[must_use]
    pub fn sections(&self) -> Option<Sections<'a>> {
        sections_of(self.bytes)
    }
}

/// Returns whether a datagram has a section of this kind. Does not check whether datagram and section are valid.
pub(super) fn has_kind(bytes: &[u8], kind: Kind) -> bool {
    has_code(body_of(bytes), |code| code == kind.code())
}

/// Returns whether a datagram is encrypted, so that its sections cannot be read.
pub fn is_sealed(bytes: &[u8]) -> bool {
    bytes.get(SUITE_AT) == Some(&SUITE_SEALED)
}

/// Returns whether `is_wanted` accepts the code of a section in the [body](body_of) of a datagram.
pub fn has_code(body: &[u8], is_wanted: impl Fn(u8) -> bool) -> bool {
    let mut rest = body;
    while let Some((head, after)) = rest.split_at_checked(SECTION_HEADER) {
        if is_wanted(head[0]) {
            return true;
        }
        let len = usize::from(u16::from_le_bytes([head[2], head[3]]));
        rest = after.get(len..).unwrap_or(&[]);
    }
    false
}

/// Returns the sections of a datagram without checking the checksum; `None` if they are malformed.
pub(super) fn sections_of(bytes: &[u8]) -> Option<Sections<'_>> {
    Sections::check(body_of(bytes)).ok()
}

/// Returns the part of a datagram that contains its sections: everything between the header and the checksum. Returns
/// an empty slice if the datagram is encrypted.
pub fn body_of(bytes: &[u8]) -> &[u8] {
    if bytes.get(SUITE_AT) != Some(&SUITE_PLAIN) {
        return &[];
    }
    let intro = bytes.get(FLAGS_AT).is_some_and(|flags| flags & FLAG_INTRO != 0);
    let begin = if intro { OVERHEAD_INTRO } else { OVERHEAD } - CHECKSUM_BYTES;
    bytes.get(begin..bytes.len().saturating_sub(CHECKSUM_BYTES)).unwrap_or(&[])
}

/// The fate that a test chooses for a datagram. After that, the network can still lose, delay or duplicate the
/// datagram.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// The datagram is sent as usual.
    Pass,
    /// The datagram is lost.
    Drop,
    /// The datagram arrives with this additional delay.
    Delay(Span),
    /// The datagram is sent as usual, and a copy of it arrives with this additional delay.
    Twice(Span),
    /// The datagram is held back until [`World::release`](super::world::World::release) sends it.
    Hold,
    /// The datagram is sent as usual. A copy is held back until [`World::release`](super::world::World::release) sends it.
    Copy,
}
