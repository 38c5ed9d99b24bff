//! Section kind 6, profiles: a complete record of each member, with its address, name, zone and tags.
//!
//! ```text
//!  0  claim (24 bytes, as in kind 5)      24  boot id u64           32  address (18 bytes)
//! 50  oldest protocol version u8          51  protocol version u8   52  name's length u8
//! 53  zone's length u8                    54  tags' length u16      56  name, zone, tags
//! ```
//! Tags are a sequence of pairs of a key and a value. Each key and each value has a length byte in front.

use core::mem::{offset_of, size_of};
use core::net::SocketAddr;

use zerocopy::little_endian::{U16, U64};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

use super::claims::{Claim, RawClaim};
use crate::types::{BootId, NAME_MAX, NodeId};
use crate::wire::RawAddr;
use crate::wire::sections::Kind;
use crate::wire::sections::body::Body;
use crate::wire::sections::writer::Writer;

/// The version of the protocol that this build speaks. Members of any other version are refused.
pub const PROTOCOL: u8 = 5;

/// The profile of a member. Its texts are borrowed, and its values are valid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Profile<'a> {
    /// The member's id, incarnation and state.
    pub claim: Claim,
    /// The member's boot id, the random id of one run of its process.
    pub boot: BootId,
    /// The address at which the member receives datagrams.
    pub addr: SocketAddr,
    /// The protocol version that the member speaks.
    pub protocol: u8,
    /// The name of the member. Its hash is the node id of the member.
    pub name: &'a str,
    /// The zone of the member; may be empty.
    pub zone: &'a str,
    /// The tags: pairs of a key and a value, each with a length byte in front.
    pub tags: &'a [u8],
}

impl Profile<'_> {
    /// Returns the number of bytes that name, zone and tags take in a member table.
    #[must_use]
    pub const fn text_len(&self) -> usize {
        self.name.len() + self.zone.len() + self.tags.len()
    }

    /// Adds the profile to a datagram. Returns `false`, and changes nothing, if it does not fit.
    #[must_use]
    pub fn write(&self, writer: &mut Writer<'_>) -> bool {
        let fixed = RawProfile {
            claim: RawClaim::new(&self.claim),
            boot: self.boot.as_u64().into(),
            addr: RawAddr::new(self.addr),
            oldest_protocol: self.protocol,
            protocol: self.protocol,
            name_len: self.name.len() as u8,
            zone_len: self.zone.len() as u8,
            tags_len: (self.tags.len() as u16).into(),
        };
        writer.push_parts(Kind::Profiles, fixed.as_bytes(), &[self.name.as_bytes(), self.zone.as_bytes(), self.tags])
    }

    /// Returns the number of bytes that [`Profile::write`] adds to a section.
    #[must_use]
    pub const fn wire_len(&self) -> usize {
        size_of::<RawProfile>() + self.text_len()
    }
}

/// The fixed part of a profile on the wire.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug)]
#[repr(C)]
pub struct RawProfile {
    claim: RawClaim,
    boot: U64,
    addr: RawAddr,
    oldest_protocol: u8,
    protocol: u8,
    name_len: u8,
    zone_len: u8,
    tags_len: U16,
}

const _: () = {
    assert!(size_of::<RawProfile>() == 56 && align_of::<RawProfile>() == 1);
    assert!(offset_of!(RawProfile, boot) == 24 && offset_of!(RawProfile, addr) == 32);
    assert!(offset_of!(RawProfile, name_len) == 52 && offset_of!(RawProfile, tags_len) == 54);
    assert!(NAME_MAX <= u8::MAX as usize, "the length of a name takes one byte");
};

/// An iterator over the profiles of one section.
#[derive(Clone, Copy, Debug)]
pub struct Profiles<'a> {
    count: u8,
    rest: &'a [u8],
}

impl<'a> Body<'a> for Profiles<'a> {
    const HOLDS_MANY: bool = true;

    fn read(count: u8, body: &'a [u8]) -> Option<Self> {
        (count > 0).then_some(Self { count, rest: body })
    }

    /// Returns whether the body consists of exactly `count` valid profiles.
    fn check(&self) -> bool {
        let mut rest = self.rest;
        for _ in 0..self.count {
            match read(rest) {
                Some((_, after)) => rest = after,
                None => return false,
            }
        }
        rest.is_empty()
    }
}

impl<'a> Iterator for Profiles<'a> {
    type Item = Profile<'a>;

    fn next(&mut self) -> Option<Profile<'a>> {
        let (profile, rest) = read(self.rest)?;
        self.rest = rest;
        Some(profile)
    }
}

/// Reads the profile at the beginning of `bytes`. Returns it and the bytes after it, or `None` if it is not valid.
fn read(bytes: &[u8]) -> Option<(Profile<'_>, &[u8])> {
    let (raw, rest) = RawProfile::ref_from_prefix(bytes).ok()?;
    let (name, rest) = rest.split_at_checked(usize::from(raw.name_len))?;
    let (zone, rest) = rest.split_at_checked(usize::from(raw.zone_len))?;
    let (tags, rest) = rest.split_at_checked(usize::from(raw.tags_len.get()))?;
    let claim = Some(&raw.claim).filter(|c| c.check())?.get()?;
    let profile = Profile {
        claim,
        boot: BootId::from_u64(raw.boot.get()),
        addr: raw.addr.get()?,
        protocol: raw.protocol,
        name: text(name).filter(|n| !n.is_empty() && n.len() <= NAME_MAX)?,
        zone: text(zone)?,
        tags: Some(tags).filter(|t| tags_are_whole(t))?,
    };
    let consistent = NodeId::from_name(profile.name) == claim.subject
        && profile.boot.short() == claim.boot
        && raw.oldest_protocol <= raw.protocol;
    consistent.then_some((profile, rest))
}

/// Returns the bytes as a text, or `None` if they are not UTF-8 or contain a control character.
fn text(bytes: &[u8]) -> Option<&str> {
    core::str::from_utf8(bytes).ok().filter(|t| !t.chars().any(char::is_control))
}

/// Returns whether `bytes` is a sequence of pairs of valid texts, each with a length byte in front.
pub(crate) fn tags_are_whole(bytes: &[u8]) -> bool {
    let mut rest = bytes;
    while !rest.is_empty() {
        let Some(after) = skip_text(rest).and_then(skip_text) else {
            return false;
        };
        rest = after;
    }
    true
}

/// Skips the text at the beginning of `bytes`, which has a length byte in front. Returns the bytes after it, or `None`
/// if the text is not valid.
fn skip_text(bytes: &[u8]) -> Option<&[u8]> {
    let (&len, rest) = bytes.split_first()?;
    let (part, rest) = rest.split_at_checked(usize::from(len))?;
    text(part).map(|_| rest)
}
