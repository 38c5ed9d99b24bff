//! The calls with which handles read and write replicated state through the event loop, and the answers to them.

use crossbeam_channel::{Receiver, Sender};

use crate::events::StateRef;
use crate::net::channels::shared::Shared;
use crate::net::error::CommandError;
use crate::net::values::keys::Change;
use crate::state::AttributeChange;
use crate::types::{Class, MergeRule, NodeId, Span};
use crate::wire::MAX_MAX_DATAGRAM;

/// The usual capacity of the buffer for an answer, in bytes. A longer list comes in several answers.
pub(crate) const ANSWER_LEN: usize = 64 << 10;
/// The highest number of requests to read or write replicated state that wait for the event loop.
pub(super) const CALLS: usize = 16;

const _: () = assert!(ANSWER_LEN > 2 * MAX_MAX_DATAGRAM, "an answer has room for any entry, which fits one datagram");

/// A request to read or write replicated state. Its key, value or prefix is in [`Call::payload`].
#[derive(Clone, Copy, Debug)]
pub(crate) enum StateRequest {
    Update(Update),
    Query(Query),
}

/// A request that changes the node. Its answer has no content.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Update {
    Write {
        key_len: usize,
        removed: bool,
        class: Class,
        durable: bool,
        ttl: Option<Span>,
    },
    /// Write all attributes of the payload, or none; see [`attribute_changes`].
    WriteAll {
        is_group: bool,
    },
    WriteShared {
        key_len: usize,
        op: OpKind,
        rule: Option<MergeRule>,
        class: Class,
        wall_ms: u64,
        /// The wall clock of the host when the request was made.
        host_ms: u64,
        is_beside: bool,
        ttl: Option<Span>,
    },
    Watch,
    Unwatch,
    WatchKey,
    UnwatchKey,
    /// Begin a survey, which asks all members whether they hold a write. `None` stands for this node's last write.
    Survey(Option<(NodeId, u32, u64)>),
    /// Begin a survey, which asks all members whether they have a write on disk.
    SurveyStored(Option<(NodeId, u32, u64)>),
    EndSurvey,
    Reset,
    Contribute(Option<f64>),
}

/// A request that only reads. Its answer is in [`Call::answer_buffer`].
#[derive(Clone, Copy, Debug)]
pub(crate) enum Query {
    ValueOf(NodeId),
    ValueAt(StateRef),
    /// Read the entries whose keys begin with the payload, from this slot of the store on.
    ValuesFrom(u32),
    Shared,
    Surveyed,
    UnableToStore,
    /// Aggregate the values of a key over all members, or over those of one zone. The payload is the key, then the name
    /// of the zone.
    Aggregate {
        key_len: usize,
        zone: bool,
    },
    Zones,
    Suspicions,
    Estimate,
    Folding,
    /// Ask whether a member may hold a fence. The answer is one byte if it may, and empty otherwise.
    MayHoldFence(NodeId),
    /// Read the packet counters of members. The payload is their ids, 8 bytes each.
    PacketCounters,
}

/// An operation on a shared key, without the value or element that it writes.
#[derive(Clone, Copy, Debug)]
pub(crate) enum OpKind {
    Set,
    Unset,
    Add(i64),
    Insert,
    Remove,
}

/// A request of a handle to read or write replicated state, on its way to the event loop.
#[derive(Debug)]
pub(super) struct Call {
    pub request: StateRequest,
    /// The bytes that belong to `request`: a key and its value, or a prefix.
    pub payload: Vec<u8>,
    /// The buffer for the answer. The event loop never makes it larger, because it allocates no memory.
    pub answer_buffer: Vec<u8>,
    pub reply: Sender<Answer>,
}

#[derive(Debug)]
pub(super) struct Answer {
    /// The slot of the store at which the next call has to continue; `None` when the answer is complete. An answer that
    /// cannot be continued and does not fit gives `Some(0)`.
    pub result: Result<Option<u32>, CommandError>,
    pub answer_buffer: Vec<u8>,
    /// [`Call::payload`], returned to the caller so that the event loop need not free it.
    pub _payload: Vec<u8>,
}

/// The handles' side of two queues: one for requests about replicated state, one for changes of watched keys.
#[derive(Clone, Debug)]
pub(crate) struct Client {
    calls: Sender<Call>,
    pub changes: Receiver<Change>,
}

/// The event loop's side of two queues: one for requests about replicated state, one for changes of watched keys.
#[derive(Debug)]
pub(crate) struct LoopSide {
    pub(super) calls: Receiver<Call>,
    pub(super) changes: Sender<Change>,
    /// The number of lost changes that the reader has not been told of yet.
    pub(super) lost: u64,
}

/// Makes the queues for requests about replicated state and for changes of watched keys. The second queue has room for
/// `changes` changes.
pub(crate) fn channel(changes: usize) -> (Client, LoopSide) {
    let (calls_in, calls) = crossbeam_channel::bounded(CALLS);
    let (changes_in, changes) = crossbeam_channel::bounded(changes);
    (Client { calls: calls_in, changes }, LoopSide { calls, changes: changes_in, lost: 0 })
}

impl Client {
    /// Sends a request, wakes the event loop, and waits for the answer, which has at most `capacity` bytes. Returns
    /// [`Answer::result`] and these bytes.
    pub(crate) fn call(
        &self,
        shared: &Shared,
        request: StateRequest,
        payload: &[&[u8]],
        capacity: usize,
    ) -> Result<(Option<u32>, Vec<u8>), CommandError> {
        let (reply, answer) = crossbeam_channel::bounded(1);
        let call = Call { request, payload: payload.concat(), answer_buffer: Vec::with_capacity(capacity), reply };
        shared.send(&self.calls, call)?;
        let Answer { result, answer_buffer, .. } = shared.receive(&answer)?;
        result.map(|next| (next, answer_buffer))
    }

    /// Writes ephemeral attributes, whose keys and values must have valid lengths: all of them, or none.
    pub(crate) fn write_all<'a>(
        &self,
        shared: &Shared,
        changes: impl Iterator<Item = AttributeChange<'a>>,
        is_group: bool,
    ) -> Result<(), CommandError> {
        let mut payload = Vec::new();
        for (key, value) in changes {
            let [low, high] = (value.map_or(0, <[u8]>::len) as u16).to_le_bytes();
            payload.extend([key.len() as u8, u8::from(value.is_some()), low, high]);
            payload.extend(key.iter().chain(value.unwrap_or(&[])));
        }
        self.call(shared, StateRequest::Update(Update::WriteAll { is_group }), &[&payload], 0).map(drop)
    }
}

/// Reads the payload that [`Client::write_all`] has written.
pub(super) fn attribute_changes(mut payload: &[u8]) -> impl Iterator<Item = AttributeChange<'_>> + Clone {
    core::iter::from_fn(move || {
        let (&[key_len, has_value, low, high], rest) = payload.split_first_chunk()?;
        let (key, rest) = rest.split_at_checked(key_len.into())?;
        let (value, rest) = rest.split_at_checked(u16::from_le_bytes([low, high]).into())?;
        payload = rest;
        Some((key, (has_value != 0).then_some(value)))
    })
}
