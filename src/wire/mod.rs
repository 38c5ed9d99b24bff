//! The wire format. A datagram has one header, sections of records and one checksum. Each datagram can be read without
//! any other.
//!
//! ```text
//!  0                36          44                         len-8      len
//!  +----------------+-----------+---------+---------+- - - -+----------+
//!  | header         | extension | section | section |       | XXH3-64  |
//!  +----------------+-----------+---------+---------+- - - -+----------+
//!                    only with INTRO
//! ```
//! The sections here are those of the kinds up to 30, which every build knows. Later kinds are in
//! [`extensions`](crate::extensions).
//!
//! All numbers are little-endian, and nothing is aligned. All records of one kind have the same size, except for texts
//! and values of variable length. Bytes are read through `zerocopy` views: a slice of claims in a datagram *is* a
//! `&[RawClaim]`. `docs/wire.md` is the normative text. Compile-time assertions and tests with fixed bytes check that
//! the code has the layouts of that text.
//!
//! The order of checks is part of the format: length, magic, version, suite, flags, cluster, sender, receiver,
//! checksum, the structure of *all* sections, and only then their meaning. No section of a datagram that fails one of
//! these checks is processed. A datagram can be sealed (`sealed.rs`). Then its sections are encrypted, and a tag is in
//! the place of the checksum.

mod addr;
mod header;
mod sealed;
mod sections;

pub use addr::RawAddr;
pub(crate) use addr::usable;
#[cfg(feature = "net")]
pub(crate) use header::EVENT_LOOP_AT;
pub use header::{
    Binding, Datagram, FLAG_BOUND, FLAG_INTRO, Header, MAGIC, OVERHEAD, OVERHEAD_INTRO, OVERHEAD_SEALED, SUITE_PLAIN,
    SUITE_SEALED, VERSION,
};
pub(crate) use sections::CheckExtension;
pub use sections::averages::{Flows, RawAverages, RawFlow};
pub(crate) use sections::body::{Body, Record, head_and_records};
pub use sections::members::ack::RawAck;
pub use sections::members::claims::{Claim, RawClaim, State};
pub use sections::members::cookie::{Cookie, Held, RawCookie, SeedStatus};
pub use sections::members::hello::{Hello, RawHello};
pub use sections::members::leave::RawLeave;
pub use sections::members::listing::{Listing, RawListing};
pub use sections::members::nack::{NackReason, RawNack};
pub use sections::members::page::RawPage;
pub use sections::members::page_request::RawPageRequest;
pub use sections::members::ping::RawPing;
pub use sections::members::ping_request::RawPingRequest;
pub use sections::members::profiles::{PROTOCOL, Profile, Profiles, RawProfile};
pub use sections::members::sums::{BUCKETS, RawSums, bucket_of, bucket_range};
pub use sections::members::want::RawWant;
pub use sections::members::whois::RawWhois;
pub use sections::rumors::digests::{Digest, RawDigest};
pub use sections::rumors::ids::{RawRumorIds, RumorIds};
pub use sections::rumors::page::{RawRumorPage, RumorPage};
pub(crate) use sections::rumors::payloads::RumorView;
pub use sections::rumors::payloads::{RawRumor, Rumor, Rumors};
pub use sections::rumors::sync::RawRumorSync;
pub use sections::sequence::RawSequence;
pub use sections::state::entry::{Draft, KEY_MAX, Nature, STORED_KEY_MAX};
pub(crate) use sections::state::entry::{TTL_LEN, key_hash, shared_hash};
pub use sections::state::listing::{LogDigest, RawStateListing, StateListing, UNLISTED};
pub use sections::state::mode::Mode;
pub(crate) use sections::state::page::{Checks, WholePage};
pub use sections::state::page::{RawStatePage, STATE_ENTRY_MAX, StateEntries, StateEntry, StateHead, StatePage};
pub use sections::state::sums::{
    RawStateSums, STATE_BUCKETS, StateBuckets, salted, state_bucket_of, state_bucket_range,
};
pub use sections::state::survey::{Progress, RawSurvey, RawSurveyed, ReadyStatus};
pub use sections::state::walk::{RawStateSpan, RawStateWalk, StatePoint};
pub use sections::state::wants::{RawStateWant, StateWant};
pub use sections::writer::Writer;
pub use sections::{Kind, RawExtension, SECTION_HEADER, Section, Sections};

/// The smallest permitted value of `max_datagram`, the setting that limits the length of datagrams. A datagram of this
/// length fits every IPv6 path (1,280 bytes less the IP and UDP headers). It also has room for a [`RawSums`] or
/// [`RawStateSums`] section, which cannot be split. Probes never exceed it, so no verdict depends on the path MTU.
pub const MIN_MAX_DATAGRAM: usize = 1_200;
/// The number of bytes that an unsealed datagram with a single rumor has at most in addition to the payload.
pub(crate) const RUMOR_OVERHEAD: usize = OVERHEAD_INTRO + SECTION_HEADER + size_of::<RawRumor>();

/// The largest permitted value of `max_datagram`, the setting that limits the length of datagrams: a 9,000-byte
/// Ethernet frame less the IP and UDP headers, rounded down.
pub const MAX_MAX_DATAGRAM: usize = 8_900;

const _: () = {
    const IPV6_UDP: usize = 40 + 8;
    assert!(MIN_MAX_DATAGRAM + IPV6_UDP <= 1_280 && MAX_MAX_DATAGRAM + IPV6_UDP <= 9_000);
    assert!(MAX_MAX_DATAGRAM <= u16::MAX as usize, "the length of a section is sent in 16 bits");
};
