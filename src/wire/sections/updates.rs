//! The sections that carry updates about members.
//!
//! Section kind 5, claims: statements about the state of members. They contain no names or addresses. A receiver that
//! lacks the profile of such a member requests it.
//!
//! ```text
//!  0  subject's node id u64                    8  subject's incarnation u64
//! 16  accuser's node id, high half u32        20  subject's boot id, low 16 bits u16
//! 22  state u8 (0 alive, 1 suspect, 2 dead, 3 left)                              23  zero u8
//! ```
//!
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

use zerocopy::little_endian::{U16, U32, U64};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

use crate::types::{BootId, Incarnation, NAME_MAX, NodeId, closed_enum};
use crate::wire::RawAddr;
use crate::wire::sections::writer::Writer;
use crate::wire::sections::{Body, Kind, Record};

closed_enum! {
    /// The state of a member according to a claim. Of two claims about the same incarnation, the one whose state comes
    /// later in this list wins.
    State {
        /// The member answers probes.
        Alive = "alive",
        /// The member has not answered a probe by another member.
        Suspect = "suspect",
        /// The member is considered to have failed.
        Dead = "dead",
        /// The member has left, or was removed after its death. It can return only with a new generation.
        Left = "left",
    }
}

impl State {
    /// Returns whether a member in this state takes part in the cluster: it is probed, receives gossip, and is counted.
    #[must_use]
    pub const fn is_up(self) -> bool {
        match self {
            Self::Alive | Self::Suspect => true,
            Self::Dead | Self::Left => false,
        }
    }

    fn from_code(code: u8) -> Option<Self> {
        Self::ALL.get(usize::from(code)).copied()
    }
}

/// A claim: a statement that a member is in a certain state, in a certain incarnation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Claim {
    /// The member that the claim is about.
    pub subject: NodeId,
    /// The incarnation of the subject to which the claim refers.
    pub incarnation: Incarnation,
    /// The state of the subject.
    pub state: State,
    /// The upper half of the node id of the member that suspects the subject or has declared it dead. It is 0 if nobody
    /// accuses the subject.
    /// On a page of the member list, a dead member has the milliseconds since its death here.
    pub accuser: u32,
    /// The lowest 16 bits of the subject's boot id, which each run of a process chooses at random. They distinguish two
    /// runs under the same name that have taken the same generation.
    pub boot: u16,
}

/// A claim on the wire.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct RawClaim {
    subject: U64,
    incarnation: U64,
    accuser: U32,
    boot: U16,
    state: u8,
    zero: u8,
}

const _: () = {
    assert!(size_of::<RawClaim>() == 24 && align_of::<RawClaim>() == 1);
    assert!(offset_of!(RawClaim, subject) == 0 && offset_of!(RawClaim, incarnation) == 8);
    assert!(
        offset_of!(RawClaim, accuser) == 16 && offset_of!(RawClaim, boot) == 20 && offset_of!(RawClaim, state) == 22
    );
};

impl RawClaim {
    /// Returns the claim in its wire form.
    #[must_use]
    pub fn new(claim: &Claim) -> Self {
        Self {
            subject: claim.subject.as_u64().into(),
            incarnation: claim.incarnation.as_u64().into(),
            accuser: claim.accuser.into(),
            boot: claim.boot.into(),
            state: claim.state as u8,
            zero: 0,
        }
    }

    /// Returns the id of the member that the claim is about.
    #[must_use]
    pub const fn subject(&self) -> NodeId {
        NodeId::from_u64(self.subject.get())
    }

    /// Whether the claim says that the member has this incarnation and this state.
    #[must_use]
    pub fn says(&self, incarnation: Incarnation, state: State) -> bool {
        self.incarnation.get() == incarnation.as_u64() && self.state == state as u8
    }

    /// Returns the claim, or `None` if the state is invalid.
    #[must_use]
    pub fn get(&self) -> Option<Claim> {
        Some(Claim {
            subject: NodeId::from_u64(self.subject.get()),
            incarnation: Incarnation::from_u64(self.incarnation.get()),
            state: State::from_code(self.state)?,
            accuser: self.accuser.get(),
            boot: self.boot.get(),
        })
    }
}

impl Record for RawClaim {
    fn check(&self) -> bool {
        usize::from(self.state) < State::ALL.len() && self.zero == 0
    }
}

/// The version of the protocol that this build speaks. Members of any other version are refused.
pub const PROTOCOL: u8 = 6;

/// The profile of a member. Its texts are borrowed, and its values are valid.
///
/// It is unrelated to [`crate::Profile`], which selects the default parameters.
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
fn tags_are_whole(bytes: &[u8]) -> bool {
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
