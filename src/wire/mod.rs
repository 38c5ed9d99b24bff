//! The few values of the wire format that programs see. `docs/spec/wire.md` specifies the format.

// The wire format. A datagram has one header, sections of records and one checksum. Each datagram can be read without
// any other.
//
// ```text
//  0                36          44                         len-8      len
//  +----------------+-----------+---------+---------+- - - -+----------+
//  | header         | extension | section | section |       | XXH3-64  |
//  +----------------+-----------+---------+---------+- - - -+----------+
//                    only with INTRO
// ```
// The sections here are those of the kinds up to 30, which every build knows. Later kinds are in
// [`extensions`](crate::internals::extensions).
//
// All numbers are little-endian, and nothing is aligned. All records of one kind have the same size, except for texts
// and values of variable length. Bytes are read through `zerocopy` views: a slice of claims in a datagram *is* a
// `&[RawClaim]`. `docs/spec/wire.md` is the normative text. Compile-time assertions and tests with fixed bytes check that
// the code has the layouts of that text.
//
// The order of checks is part of the format: length, magic, version, suite, flags, cluster, sender, receiver,
// checksum, the structure of *all* sections, and only then their meaning. No section of a datagram that fails one of
// these checks is processed. A datagram can be sealed (`header.rs`). Then its sections are encrypted, and a tag is in
// the place of the checksum.

pub(crate) mod fields;
pub(crate) mod header;
pub(crate) mod sections;

pub(crate) use fields::usable;
pub(crate) use fields::{RawAddr, RawSequence};
#[cfg(feature = "net")]
pub(crate) use header::EVENT_LOOP_AT;
pub(crate) use header::{Binding, Datagram, Header, OVERHEAD, OVERHEAD_INTRO, OVERHEAD_SEALED};
pub use sections::Kind;
pub(crate) use sections::averages::{Flows, RawAverages, RawFlow};
pub(crate) use sections::join::{
    Cookie, Held, Hello, RawCookie, RawHello, RawPage, RawPageRequest, RawWhois, SeedStatus,
};
pub(crate) use sections::member_repair::{BUCKETS, Listing, RawListing, RawSums, RawWant, bucket_of, bucket_range};
pub(crate) use sections::probes::{NackReason, RawAck, RawLeave, RawNack, RawPing, RawPingRequest};
pub(crate) use sections::rumor_repair::{
    Digest, RawDigest, RawRumorIds, RawRumorPage, RawRumorSync, RumorIds, RumorPage,
};
pub(crate) use sections::rumors::{BATCH_MAX, Batch, Batches, Contents, RUMOR_HEAD, RawBatch, rumor_len, write_rumor};
pub(crate) use sections::state_page::{Checks, TTL_LEN, WholePage, key_hash, shared_hash};
pub(crate) use sections::state_page::{
    Draft, KEY_MAX, Nature, RawStatePage, STATE_ENTRY_MAX, STORED_KEY_MAX, StateEntry, StateHead, StatePage,
};
pub(crate) use sections::state_repair::{
    LogDigest, Mode, RawStateListing, RawStateSums, RawStateWant, STATE_BUCKETS, StateBuckets, StateListing, StateWant,
    UNLISTED, salted, state_bucket_of, state_bucket_range,
};
pub(crate) use sections::state_walk::{RawStateSpan, RawStateWalk, StatePoint};
pub use sections::survey::Progress;
pub(crate) use sections::survey::{RawSurvey, RawSurveyed, ReadyStatus};
pub use sections::updates::State;
pub(crate) use sections::updates::{Claim, PROTOCOL, Profile, RawClaim, RawProfile};
pub(crate) use sections::writer::Writer;
pub(crate) use sections::{Body, CheckExtension, Record, head_and_records};
pub(crate) use sections::{RawExtension, SECTION_HEADER, Section, Sections};

/// The smallest permitted value of `max_datagram`, the setting that limits the length of datagrams. A datagram of this
/// length fits every IPv6 path (1,280 bytes less the IP and UDP headers). It also has room for the sums that begin a repair,
/// which cannot be split. Probes never exceed it, so no verdict depends on the path MTU.
pub const MIN_MAX_DATAGRAM: usize = 1_200;
/// The length of the longest body of a section that fits into every datagram, whatever its header and its path.
pub(crate) const BODY_ON_EVERY_PATH: usize = MIN_MAX_DATAGRAM - OVERHEAD_INTRO - OVERHEAD_SEALED - SECTION_HEADER;
/// The number of bytes that an unsealed datagram with a single rumor has at most in addition to the payload.
pub(crate) const RUMOR_OVERHEAD: usize = OVERHEAD_INTRO + SECTION_HEADER + size_of::<RawBatch>() + RUMOR_HEAD;

/// The largest permitted value of `max_datagram`, the setting that limits the length of datagrams: a 9,000-byte
/// Ethernet frame less the IP and UDP headers, rounded down.
pub const MAX_MAX_DATAGRAM: usize = 8_900;

const _: () = {
    const IPV6_UDP: usize = 40 + 8;
    assert!(MIN_MAX_DATAGRAM + IPV6_UDP <= 1_280 && MAX_MAX_DATAGRAM + IPV6_UDP <= 9_000);
    assert!(MAX_MAX_DATAGRAM <= u16::MAX as usize, "the length of a section is sent in 16 bits");
};
