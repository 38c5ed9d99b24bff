//! Reads the sections of a datagram. Each section has a kind, and a number of records of this kind.
//!
//! ```text
//!  0  kind u8    1  count u8    2  length of the body u16    4  body
//! ```
//! A receiver skips a section whose kind it does not know, and counts it. So newer peers can send sections that this
//! build does not know. This file has the kinds up to 30, which every build knows. Later kinds are extensions:
//! [`Sections`] yields them as unknown, and [`Sections::extensions`] returns their bytes.

pub(crate) mod averages;
pub(crate) mod join;
pub(crate) mod member_repair;
pub(crate) mod probes;
pub(crate) mod rumor_repair;
pub(crate) mod rumors;
pub(crate) mod state_page;
pub(crate) mod state_repair;
pub(crate) mod state_walk;
pub(crate) mod survey;
pub(crate) mod updates;
pub(crate) mod writer;

use core::mem::{offset_of, size_of};

use zerocopy::little_endian::U16;
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

use super::header::{Binding, Datagram};
use crate::types::{DropReason, NodeId, closed_enum};
use averages::Flows;
use join::{RawCookie, RawHello, RawPage, RawPageRequest, RawWhois};
use member_repair::{Listing, RawSums, RawWant};
use probes::{RawAck, RawLeave, RawNack, RawPing, RawPingRequest};
use rumor_repair::{RawDigest, RawRumorIds, RawRumorSync, RumorPage};
use rumors::Batches;
use state_page::StatePage;
use state_repair::{RawStateSums, RawStateWant, StateListing};
use state_walk::{RawStateSpan, RawStateWalk};
use survey::{RawSurvey, RawSurveyed};
use updates::{Profiles, RawClaim};

/// Defines [`Kind`] and [`Section`] from a table with one line for each kind of section: its name, and the type that
/// reads its body.
macro_rules! sections {
    ($($(#[$doc:meta])* $name:ident($body:ty) = $text:literal,)*) => {
        closed_enum! {
            /// The kinds of sections that every build knows. The code on the wire is the position in the list,
            /// starting from 1. Later kinds are [extensions](crate::internals::extensions).
            Kind { $($(#[$doc])* $name = $text,)* }
        }

        /// One section of a datagram, as views into the datagram.
        #[derive(Clone, Copy, Debug)]
        pub enum Section<'a> {
            $($(#[$doc])* $name($body),)*
            /// A section whose code is not from 1 to 30: an [extension](crate::internals::extensions), or a kind that this build
            /// does not know.
            Unknown(u8),
        }

        impl<'a> Section<'a> {
            /// Returns the kind of the section, or `None` if its code is not from 1 to 30.
            #[must_use]
            pub const fn kind(&self) -> Option<Kind> {
                match self {
                    $(Self::$name(_) => Some(Kind::$name),)*
                    Self::Unknown(_) => None,
                }
            }

            const fn holds_many(kind: Kind) -> bool {
                match kind { $(Kind::$name => <$body as Body<'a>>::HOLDS_MANY,)* }
            }

            /// Reads the body of a section. Returns `None` if its length does not match the kind and `count`, the
            /// number of records.
            fn read(code: u8, count: u8, body: &'a [u8]) -> Option<Self> {
                let Some(kind) = Kind::from_code(code) else { return Some(Self::Unknown(code)) };
                match kind { $(Kind::$name => Some(Self::$name(Body::read(count, body)?)),)* }
            }

            /// Checks the structure of a section and every value in its records. `check_extension` does this for kinds
            /// above 30.
            fn check(
                code: u8,
                count: u8,
                body: &'a [u8],
                check_extension: impl CheckExtension,
            ) -> Result<(), DropReason> {
                let Some(kind) = Kind::from_code(code) else {
                    return check_extension(RawExtension { code, count, body });
                };
                let is_valid = match kind {
                    $(Kind::$name => <$body as Body<'a>>::read(count, body).ok_or(DropReason::BadSection)?.check(),)*
                };
                if is_valid { Ok(()) } else { Err(DropReason::BadRecord) }
            }
        }
    };
}

sections! {
    /// Asks whether the receiver is alive.
    Ping(&'a RawPing) = "ping",
    /// Answers a ping or a leave. Also answers a ping-request if its target has answered.
    Ack(&'a [RawAck]) = "ack",
    /// Asks the receiver to ping another member.
    PingRequest(&'a RawPingRequest) = "ping_request",
    /// Answers a ping-request whose target has not answered or could not be pinged.
    Nack(&'a RawNack) = "nack",
    /// States of members, without their names and addresses.
    Claims(&'a [RawClaim]) = "claims",
    /// The complete records of some members, with their names and addresses.
    Profiles(Profiles<'a>) = "profiles",
    /// Says that the sender leaves the cluster.
    Leave(&'a RawLeave) = "leave",
    /// A request of a joining node to be let in, or a member's question which node runs at an address.
    Hello(&'a RawHello) = "hello",
    /// The answer to a hello.
    Cookie(&'a RawCookie) = "cookie",
    /// Asks for the part of the receiver's member list that begins at a cursor.
    PageRequest(&'a RawPageRequest) = "page_request",
    /// Says which part of the sender's member list the profiles in the same datagram cover.
    Page(&'a RawPage) = "page",
    /// Asks the receiver to introduce itself, because the sender does not know it.
    Whois(&'a RawWhois) = "whois",
    /// The sender's membership fingerprints: one for each range of node ids. They show in which ranges two nodes know
    /// different members.
    Sums(&'a RawSums) = "sums",
    /// All members that the sender knows in one range of node ids.
    Listing(Listing<'a>) = "listing",
    /// Asks for the complete records of some members.
    Want(&'a [RawWant]) = "want",
    /// Rumors with their payloads.
    Rumors(Batches<'a>) = "rumors",
    /// Says which rumors of each publisher the sender has received.
    RumorDigests(&'a [RawDigest]) = "rumor_digests",
    /// Tells a node which of the rumors that it sent were unnecessary, because the sender of this section already had
    /// them.
    RumorFeedback(&'a [RawRumorIds]) = "rumor_feedback",
    /// Asks for missing rumors.
    RumorWants(&'a [RawRumorIds]) = "rumor_wants",
    /// Asks which rumors of each publisher the receiver has.
    RumorSync(&'a RawRumorSync) = "rumor_sync",
    /// Says which rumors the sender has received from all publishers in one range of node ids.
    RumorPage(RumorPage<'a>) = "rumor_page",
    /// The sender's fingerprints of the replicated state. The members that write keys (owners) are divided by node id
    /// into groups, and each group has one fingerprint. They show in which groups two nodes hold different entries.
    StateSums(&'a RawStateSums) = "state_sums",
    /// Says up to which version the sender has the writes of each key owner, for some ranges of owner ids.
    StateListing(StateListing<'a>) = "state_listing",
    /// Asks for everything that some owners have written after a certain version.
    StateWants(&'a [RawStateWant]) = "state_wants",
    /// Contains what one owner has written to the replicated state.
    StatePage(StatePage<'a>) = "state_page",
    /// Asks for the replicated state of all owners, beginning at a certain point.
    StateWalk(&'a RawStateWalk) = "state_walk",
    /// Says which part of the replicated state the pages in the same datagram cover.
    StateSpan(&'a RawStateSpan) = "state_span",
    /// Asks up to which version the receiver has the writes of one owner, and for the receiver's fingerprints.
    Survey(&'a RawSurvey) = "survey",
    /// Says up to which version the sender has the writes of one owner, in answer to a survey section.
    Surveyed(&'a RawSurveyed) = "surveyed",
    /// Transfers parts of sums and counts between two nodes that compute averages by gossip.
    Averages(Flows<'a>) = "averages",
}

impl Kind {
    /// Returns the code that stands for this kind of section on the wire.
    #[must_use]
    pub const fn code(self) -> u8 {
        self as u8 + 1
    }

    /// Returns whether a section of this kind can hold several records. If not, each record is sent in a section of its
    /// own.
    #[must_use]
    pub const fn holds_many(self) -> bool {
        Section::holds_many(self)
    }

    fn from_code(code: u8) -> Option<Self> {
        Self::ALL.get(usize::from(code).checked_sub(1)?).copied()
    }
}

#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy)]
#[repr(C)]
pub(super) struct RawSection {
    pub kind: u8,
    pub count: u8,
    pub len: U16,
}

/// The length in bytes of the header of a section.
pub const SECTION_HEADER: usize = size_of::<RawSection>();

const _: () = {
    assert!(SECTION_HEADER == 4 && align_of::<RawSection>() == 1);
    assert!(offset_of!(RawSection, count) == 1 && offset_of!(RawSection, len) == 2);
    // A ping and its ack take at most 104 bytes together, if no updates are piggybacked.
    assert!(2 * (super::OVERHEAD + SECTION_HEADER + 4) <= 104);
    assert!(Kind::ALL.len() == 30, "higher kinds are extensions");
};

impl<'a> Section<'a> {
    /// Returns the content of the section if it is a state page.
    #[must_use]
    pub const fn state_page(self) -> Option<StatePage<'a>> {
        if let Self::StatePage(page) = self { Some(page) } else { None }
    }

    /// Returns whether the section may be in a datagram whose sender does not know the receiver's boot id yet. Such
    /// datagrams only introduce nodes to each other, so they may hold a hello, a whois and the sender's own profile.
    #[must_use]
    pub fn introduces(&self, sender: NodeId) -> bool {
        match self {
            Self::Profiles(profiles) => profiles.into_iter().all(|profile| profile.claim.subject == sender),
            section => matches!(section, Self::Hello(_) | Self::Whois(_)),
        }
    }
}

/// A section of a kind above 30, as it is in the datagram. Its content has not been checked.
#[derive(Clone, Copy, Debug)]
pub struct RawExtension<'a> {
    /// The code of the section's kind.
    pub code: u8,
    /// The number of records in the section.
    pub count: u8,
    /// The content of the section.
    pub body: &'a [u8],
}

/// An iterator over the sections of one datagram. All sections of kinds up to 30 have been checked.
#[derive(Clone, Copy, Debug)]
pub struct Sections<'a> {
    rest: &'a [u8],
}

/// Checks a section of a kind above 30. The reason for an error is why the datagram is dropped.
pub(crate) trait CheckExtension: Copy + Fn(RawExtension<'_>) -> Result<(), DropReason> {}

impl<T: Copy + Fn(RawExtension<'_>) -> Result<(), DropReason>> CheckExtension for T {}

impl<'a> Sections<'a> {
    /// Checks the structure of every section in `body` and every value in every record. Sections of kinds above 30 are
    /// checked by [`extensions::check`](crate::internals::extensions::check).
    ///
    /// # Errors
    /// Returns [`DropReason::BadSection`] or [`DropReason::BadRecord`]. The datagram is then dropped as a whole.
    pub fn check(body: &'a [u8]) -> Result<Self, DropReason> {
        Self::check_all(body, |_| Ok(()))
    }

    /// Does the same as [`Sections::check`], and checks sections of kinds above 30 as well.
    pub(crate) fn check_all(body: &'a [u8], check_extension: impl CheckExtension) -> Result<Self, DropReason> {
        let mut rest = body;
        while !rest.is_empty() {
            let (kind, count, section, after) = split(rest).ok_or(DropReason::BadSection)?;
            Section::check(kind, count, section, check_extension)?;
            rest = after;
        }
        Ok(Self { rest: body })
    }

    /// Returns whether the first section is of this kind.
    #[must_use]
    pub(crate) fn begin_with(&self, kind: Kind) -> bool {
        self.rest.first() == Some(&kind.code())
    }

    /// Returns the sections whose kind is not from 1 to 30.
    pub fn extensions(self) -> impl Iterator<Item = RawExtension<'a>> {
        let mut rest = self.rest;
        let sections = core::iter::from_fn(move || {
            let (code, count, body, after) = split(rest)?;
            rest = after;
            Some(RawExtension { code, count, body })
        });
        sections.filter(|section| Kind::from_code(section.code).is_none())
    }
}

impl<'a> Iterator for Sections<'a> {
    type Item = Section<'a>;

    fn next(&mut self) -> Option<Section<'a>> {
        let (kind, count, body, rest) = split(self.rest)?;
        self.rest = rest;
        Section::read(kind, count, body)
    }
}

/// Returns the kind, the number of records and the body of the first section, and the bytes after this section.
fn split(bytes: &[u8]) -> Option<(u8, u8, &[u8], &[u8])> {
    let (raw, rest) = RawSection::ref_from_prefix(bytes).ok()?;
    let (body, rest) = rest.split_at_checked(usize::from(raw.len.get()))?;
    Some((raw.kind, raw.count, body, rest))
}

impl<'a> Datagram<'a> {
    /// Verifies the checksum, then the structure of every section. A sealed datagram has a tag in place of the
    /// checksum, and is always refused here.
    ///
    /// # Errors
    /// Returns [`DropReason::Corrupt`], [`DropReason::BadSection`] or [`DropReason::BadRecord`].
    pub fn open(&self, binding: &Binding) -> Result<Sections<'a>, DropReason> {
        Sections::check(self.verify(binding)?)
    }
}

/// A record of fixed size in a section.
pub trait Record: FromBytes + KnownLayout + Immutable + Unaligned {
    /// Whether every value in the record is valid. By default it is, because most records cannot hold an invalid value.
    fn check(&self) -> bool {
        true
    }
}

/// The content of a section, as a view into the datagram.
pub trait Body<'a>: Sized {
    /// Whether a section of this kind can hold several records. If not, each record is sent in a section of its own.
    const HOLDS_MANY: bool = false;

    /// Returns a view of the body, or `None` if its length does not match `count`, the number of records in the section
    /// header.
    fn read(count: u8, body: &'a [u8]) -> Option<Self>;

    /// Whether every value in the body is valid.
    fn check(&self) -> bool;
}

impl<'a, T: Record> Body<'a> for &'a T {
    fn read(count: u8, body: &'a [u8]) -> Option<Self> {
        if count == 1 { T::ref_from_bytes(body).ok() } else { None }
    }

    fn check(&self) -> bool {
        (**self).check()
    }
}

impl<'a, T: Record> Body<'a> for &'a [T] {
    const HOLDS_MANY: bool = true;

    fn read(count: u8, body: &'a [u8]) -> Option<Self> {
        <[T]>::ref_from_bytes(body).ok().filter(|records| records.len() == usize::from(count) && count > 0)
    }

    fn check(&self) -> bool {
        self.iter().all(T::check)
    }
}

/// Splits the body of a section into a fixed part and the `count` records after it. Returns `None` if the body is
/// longer or shorter than that.
pub fn head_and_records<H, R>(count: u8, body: &[u8]) -> Option<(&H, &[R])>
where
    H: FromBytes + KnownLayout + Immutable + Unaligned,
    R: FromBytes + Immutable + Unaligned,
{
    let (head, rest) = H::ref_from_prefix(body).ok()?;
    let records = <[R]>::ref_from_bytes(rest).ok()?;
    (records.len() == usize::from(count)).then_some((head, records))
}
