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

mod ack;
mod addr;
mod averages;
mod body;
mod claims;
mod cookie;
mod entry;
mod header;
mod hello;
mod leave;
mod listing;
mod mode;
mod nack;
mod page;
mod page_request;
mod ping;
mod ping_request;
mod profiles;
mod rumor_digests;
mod rumor_ids;
mod rumor_page;
mod rumor_sync;
mod rumors;
mod sealed;
mod section;
mod state_listing;
mod state_page;
mod state_sums;
mod state_walk;
mod state_wants;
mod sums;
mod survey;
mod want;
mod whois;
mod writer;

pub use ack::RawAck;
pub use addr::RawAddr;
pub(crate) use addr::usable;
pub use averages::{Flows, RawAverages, RawFlow};
pub(crate) use body::{Body, Record, head_and_records};
pub use claims::{Claim, RawClaim, State};
pub use cookie::{Cookie, Held, RawCookie, SeedStatus};
pub use entry::{Draft, KEY_MAX, Nature};
pub(crate) use entry::{TTL_LEN, key_hash, shared_hash};
#[cfg(feature = "net")]
pub(crate) use header::EVENT_LOOP_AT;
pub use header::{
    Binding, Datagram, FLAG_BOUND, FLAG_INTRO, Header, MAGIC, OVERHEAD, OVERHEAD_INTRO, OVERHEAD_SEALED, SUITE_PLAIN,
    SUITE_SEALED, VERSION,
};
pub use hello::{Hello, RawHello};
pub use leave::RawLeave;
pub use listing::{Listing, RawListing};
pub use mode::Mode;
pub use nack::{NackReason, RawNack};
pub use page::RawPage;
pub use page_request::RawPageRequest;
pub use ping::RawPing;
pub use ping_request::RawPingRequest;
pub use profiles::{Profile, Profiles, RawProfile};
pub use rumor_digests::{Digest, RawDigest};
pub use rumor_ids::{RawRumorIds, RumorIds};
pub use rumor_page::{RawRumorPage, RumorPage};
pub use rumor_sync::RawRumorSync;
pub(crate) use rumors::RumorView;
pub use rumors::{RawRumor, RawSequence, Rumor, Rumors};
pub use section::{Kind, RawExtension, SECTION_HEADER, Section, Sections};
pub use state_listing::{LogDigest, RawStateListing, StateListing, UNLISTED};
pub(crate) use state_page::{Checks, WholePage};
pub use state_page::{RawStatePage, STATE_ENTRY_MAX, StateEntries, StateEntry, StateHead, StatePage};
pub use state_sums::{RawStateSums, STATE_BUCKETS, StateBuckets, salted, state_bucket_of, state_bucket_range};
pub use state_walk::{RawStateSpan, RawStateWalk, StatePoint};
pub use state_wants::{RawStateWant, StateWant};
pub use sums::{BUCKETS, RawSums, bucket_of, bucket_range};
pub use survey::{Progress, RawSurvey, RawSurveyed};
pub use want::RawWant;
pub use whois::RawWhois;
pub(crate) use writer::Records;
pub use writer::Writer;

/// The smallest permitted value of `max_datagram`, the setting that limits the length of datagrams. A datagram of this
/// length fits every IPv6 path (1,280 bytes less the IP and UDP headers). It also has room for a [`RawSums`] or
/// [`RawStateSums`] section, which cannot be split.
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
