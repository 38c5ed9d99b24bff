//! The layouts of datagrams, for the decoder, the planner, and the tests that forge datagrams.

pub use crate::wire::fields::{RawAddr, RawSequence};
pub use crate::wire::header::{
    Binding, Datagram, FLAG_BOUND, FLAG_INTRO, Header, MAGIC, OVERHEAD, OVERHEAD_INTRO, OVERHEAD_SEALED, SUITE_PLAIN,
    SUITE_SEALED, VERSION,
};
pub use crate::wire::sections::averages::{Flows, RawAverages, RawFlow};
pub use crate::wire::sections::join::{
    Cookie, Held, Hello, RawCookie, RawHello, RawPage, RawPageRequest, RawWhois, SeedStatus,
};
pub use crate::wire::sections::member_repair::{
    BUCKETS, Listing, RawListing, RawSums, RawWant, bucket_of, bucket_range,
};
pub use crate::wire::sections::probes::{NackReason, RawAck, RawLeave, RawNack, RawPing, RawPingRequest};
pub use crate::wire::sections::rumor_repair::{
    Digest, RawDigest, RawRumorIds, RawRumorPage, RawRumorSync, RumorIds, RumorPage,
};
pub use crate::wire::sections::rumors::{
    BATCH_MAX, Batch, Batches, Contents, RUMOR_HEAD, RawBatch, rumor_len, write_rumor,
};
pub use crate::wire::sections::state_page::{
    Draft, KEY_MAX, Nature, RawStatePage, STATE_ENTRY_MAX, STORED_KEY_MAX, StateEntries, StateEntry, StateHead,
    StatePage,
};
pub use crate::wire::sections::state_repair::{
    LogDigest, Mode, RawStateListing, RawStateSums, RawStateWant, STATE_BUCKETS, StateBuckets, StateListing, StateWant,
    UNLISTED, salted, state_bucket_of, state_bucket_range,
};
pub use crate::wire::sections::state_walk::{RawStateSpan, RawStateWalk, StatePoint};
pub use crate::wire::sections::survey::{Progress, RawSurvey, RawSurveyed, ReadyStatus};
pub use crate::wire::sections::updates::{Claim, PROTOCOL, Profile, Profiles, RawClaim, RawProfile, State};
pub use crate::wire::sections::writer::Writer;
pub use crate::wire::sections::{Kind, RawExtension, SECTION_HEADER, Section, Sections};
pub use crate::wire::{MAX_MAX_DATAGRAM, MIN_MAX_DATAGRAM};

use crate::types::{RumorId, Topic};

/// Writes rumors into `room`, and returns them as the contents of a batch.
///
/// # Panics
/// If there is none, or if they do not fit.
pub fn contents_of<'a>(room: &mut [u8], rumors: impl IntoIterator<Item = (Topic, &'a [u8])>) -> Contents<'_> {
    let mut rumors = rumors.into_iter().peekable();
    let first = rumors.peek().expect("a batch has a rumor").0;
    let (mut len, mut before) = (0, first);
    for (topic, payload) in rumors {
        len += write_rumor(&mut room[len..], Some(topic).filter(|topic| *topic != before), payload);
        before = topic;
    }
    Contents::leading(first, &room[..len], BATCH_MAX, usize::MAX)
}

/// Returns the ids of all rumors in a section.
pub fn rumor_ids(batches: Batches<'_>) -> impl Iterator<Item = RumorId> {
    batches.flat_map(|batch| (batch.id.sequence..=batch.last()).map(move |sequence| RumorId { sequence, ..batch.id }))
}
