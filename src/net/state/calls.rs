//! The calls with which handles read and write replicated state through the event loop, and the answers to them.

use core::time::Duration;

use crossbeam_channel::{Receiver, SendTimeoutError, Sender, TryRecvError};

use super::encode::In;
use super::{Change, SharedKey, Surveyed, Value};
use crate::aggregate::Aggregate;
use crate::class::Class;
use crate::id::NodeId;
use crate::merge_rule::MergeRule;
use crate::net::error::CommandError;
use crate::net::handle::{ANSWER_WITHIN, receive};
use crate::net::stats::{Suspicion, Zone};
use crate::net::waiting::take_within;
use crate::node::{Estimate, Folding, Inability, SharedOp, SharedWrite, Write};
use crate::state::StateRef;
use crate::time::Span;
use crate::wire::MAX_MAX_DATAGRAM;

/// The room for the keys and values of one answer, in bytes. A longer list comes in several answers.
const ROOM: usize = 64 << 10;
/// The highest number of requests to read or write replicated state that wait for the event loop.
pub(super) const CALLS: usize = 16;

const _: () = assert!(ROOM > 2 * MAX_MAX_DATAGRAM, "an answer has room for any entry, which fits one datagram");

/// A request to read or write replicated state. Its key, value or prefix is in [`Call::said`].
#[derive(Clone, Copy, Debug)]
pub(super) enum Ask {
    Write {
        key_len: usize,
        removed: bool,
        class: Class,
        durable: bool,
        ttl: Option<Span>,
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
    Of {
        owner: NodeId,
    },
    At(StateRef),
    /// Read the entries whose keys begin with the prefix in [`Call::said`], from slot `place` of the store on.
    From {
        place: u32,
    },
    Shared,
    /// Begin a survey, which asks all members whether they hold a write. `None` stands for this node's last write.
    Survey(Option<(NodeId, u32, u64)>),
    /// The same for the disks of the members.
    SurveyStored(Option<(NodeId, u32, u64)>),
    Surveyed,
    UnableToStore,
    EndSurvey,
    Reset,
    /// Aggregate the values of a key over all members, or over those of one zone. [`Call::said`] contains the key, then
    /// the name of the zone.
    Aggregate {
        key_len: usize,
        zone: bool,
    },
    Zones,
    Suspicions,
    Contribute(Option<f64>),
    Estimate,
    Folding,
}

/// An operation on a shared key, without the value or element that it writes.
#[derive(Clone, Copy, Debug)]
pub(super) enum OpKind {
    Set,
    Unset,
    Add(i64),
    Insert,
    Remove,
}

/// A request of a handle to read or write replicated state, on its way to the event loop.
#[derive(Debug)]
pub(super) struct Call {
    pub ask: Ask,
    /// The bytes that belong to `ask`: a key and its value, or a prefix.
    pub said: Vec<u8>,
    /// The buffer for the answer. The event loop never makes it larger, because it allocates no memory.
    pub room: Vec<u8>,
    pub reply: Sender<Answer>,
}

#[derive(Debug)]
pub(super) struct Answer {
    /// The slot of the store at which the next call has to continue; `None` when the answer is complete.
    pub result: Result<Option<u32>, CommandError>,
    pub room: Vec<u8>,
    /// [`Call::said`], returned to the caller so that the event loop need not free it.
    pub _said: Vec<u8>,
}

/// The handles' side of two queues: one for requests about replicated state, one for changes of watched keys.
#[derive(Debug)]
pub(in crate::net) struct Client {
    calls: Sender<Call>,
    changes: Receiver<Change>,
}

/// The event loop's side of two queues: one for requests about replicated state, one for changes of watched keys.
#[derive(Debug)]
pub(in crate::net) struct LoopSide {
    pub(super) calls: Receiver<Call>,
    pub(super) changes: Sender<Change>,
    /// The number of lost changes that the reader has not been told of yet.
    pub(super) lost: u64,
}

/// Makes the queues for requests about replicated state and for changes of watched keys. The second queue has room for
/// `changes` changes.
pub(in crate::net) fn channel(changes: usize) -> (Client, LoopSide) {
    let (calls_in, calls) = crossbeam_channel::bounded(CALLS);
    let (changes_in, changes) = crossbeam_channel::bounded(changes);
    (Client { calls: calls_in, changes }, LoopSide { calls, changes: changes_in, lost: 0 })
}

impl Client {
    /// Writes a key that only this node can write.
    pub fn write(&self, wake: impl Fn(), write: &Write<'_>) -> Result<(), CommandError> {
        let Write { key, value, class, durable, ttl } = *write;
        let ask = Ask::Write { key_len: key.len(), removed: value.is_none(), class, durable, ttl };
        self.ask(&wake, ask, &[key, value.unwrap_or(&[])], 0).map(|_| ())
    }

    /// Writes a shared key. With a time to live, the value expires.
    pub fn write_shared(
        &self,
        wake: impl Fn(),
        write: &SharedWrite<'_>,
        ttl: Option<Span>,
        is_beside: bool,
    ) -> Result<(), CommandError> {
        let SharedWrite { key, op, rule, class, wall_ms } = *write;
        let (op, said): (_, &[u8]) = match op {
            SharedOp::Set(value) => (OpKind::Set, value),
            SharedOp::Unset => (OpKind::Unset, &[]),
            SharedOp::Add(delta) => (OpKind::Add(delta), &[]),
            SharedOp::Insert(element) => (OpKind::Insert, element),
            SharedOp::Remove(element) => (OpKind::Remove, element),
        };
        let host_ms = std::time::UNIX_EPOCH.elapsed().map_or(0, |wall| wall.as_millis() as u64);
        let ask = Ask::WriteShared { key_len: key.len(), op, rule, class, wall_ms, host_ms, is_beside, ttl };
        self.ask(&wake, ask, &[key, said], 0).map(|_| ())
    }

    pub fn watch(&self, wake: impl Fn(), prefix: &[u8], on: bool) -> Result<(), CommandError> {
        self.ask(&wake, if on { Ask::Watch } else { Ask::Unwatch }, &[prefix], 0).map(|_| ())
    }

    pub fn watch_key(&self, wake: impl Fn(), key: &[u8], on: bool) -> Result<(), CommandError> {
        self.ask(&wake, if on { Ask::WatchKey } else { Ask::UnwatchKey }, &[key], 0).map(|_| ())
    }

    pub fn value(&self, wake: impl Fn(), owner: NodeId, key: &[u8]) -> Result<Option<Value>, CommandError> {
        let (_, room) = self.ask(&wake, Ask::Of { owner }, &[key], ROOM)?;
        Ok(In(&room).value())
    }

    pub fn value_at(&self, wake: impl Fn(), changed: &StateRef) -> Result<Option<Value>, CommandError> {
        let (_, room) = self.ask(&wake, Ask::At(*changed), &[], ROOM)?;
        Ok(In(&room).value())
    }

    pub fn values(&self, wake: impl Fn(), prefix: &[u8]) -> Result<Vec<Value>, CommandError> {
        let (mut values, mut next) = (Vec::new(), Some(0));
        while let Some(place) = next {
            let (after, room) = self.ask(&wake, Ask::From { place }, &[prefix], ROOM)?;
            let mut room = In(&room);
            values.extend(core::iter::from_fn(|| room.value()));
            next = after;
        }
        values.sort_unstable_by(|a, b| (&a.key, a.owner, a.life).cmp(&(&b.key, b.owner, b.life)));
        Ok(values)
    }

    pub fn shared(&self, wake: impl Fn(), key: &[u8]) -> Result<Option<SharedKey>, CommandError> {
        let mut size = ROOM;
        loop {
            let (more, room) = self.ask(&wake, Ask::Shared, &[key], size)?;
            if more.is_none() {
                return Ok(In(&room).shared());
            }
            // The answer does not fit, because the key has many writers. Ask again with more room, so that one answer
            // has everything as of one moment.
            size *= 4;
        }
    }

    pub fn reset(&self, wake: impl Fn()) -> Result<(), CommandError> {
        self.ask(&wake, Ask::Reset, &[], 0).map(|_| ())
    }

    pub fn survey(&self, wake: impl Fn(), of: Option<(NodeId, u32, u64)>) -> Result<(), CommandError> {
        self.ask(&wake, Ask::Survey(of), &[], 0).map(|_| ())
    }

    pub fn survey_stored(&self, wake: impl Fn(), of: Option<(NodeId, u32, u64)>) -> Result<(), CommandError> {
        self.ask(&wake, Ask::SurveyStored(of), &[], 0).map(|_| ())
    }

    pub fn end_survey(&self, wake: impl Fn()) -> Result<(), CommandError> {
        self.ask(&wake, Ask::EndSurvey, &[], 0).map(|_| ())
    }

    pub fn surveyed(&self, wake: impl Fn()) -> Result<Option<Surveyed>, CommandError> {
        Ok(In(&self.ask_about_members(wake, Ask::Surveyed)?).surveyed())
    }

    pub fn unable_to_store(&self, wake: impl Fn()) -> Result<Vec<(NodeId, Inability)>, CommandError> {
        let room = self.ask_about_members(wake, Ask::UnableToStore)?;
        let mut room = In(&room);
        Ok(core::iter::from_fn(|| room.unable()).collect())
    }

    /// Asks for a list with a line for each member, with more and more room until it fits.
    fn ask_about_members(&self, wake: impl Fn(), ask: Ask) -> Result<Vec<u8>, CommandError> {
        let mut size = ROOM;
        loop {
            let (more, room) = self.ask(&wake, ask, &[], size)?;
            if more.is_none() {
                return Ok(room);
            }
            size *= 4;
        }
    }

    pub fn aggregate(&self, wake: impl Fn(), key: &[u8], zone: Option<&str>) -> Result<Aggregate, CommandError> {
        let ask = Ask::Aggregate { key_len: key.len(), zone: zone.is_some() };
        let (_, room) = self.ask(&wake, ask, &[key, zone.unwrap_or_default().as_bytes()], ROOM)?;
        Ok(In(&room).aggregate().unwrap_or_default())
    }

    pub fn zones(&self, wake: impl Fn()) -> Result<Vec<Zone>, CommandError> {
        let (_, room) = self.ask(&wake, Ask::Zones, &[], ROOM)?;
        let mut room = In(&room);
        Ok(core::iter::from_fn(|| room.zone()).collect())
    }

    pub fn suspicions(&self, wake: impl Fn()) -> Result<Vec<Suspicion>, CommandError> {
        let (_, room) = self.ask(&wake, Ask::Suspicions, &[], ROOM)?;
        let mut room = In(&room);
        Ok(core::iter::from_fn(|| room.suspicion()).collect())
    }

    pub fn contribute(&self, wake: impl Fn(), name: &[u8], value: Option<f64>) -> Result<(), CommandError> {
        self.ask(&wake, Ask::Contribute(value), &[name], 0).map(|_| ())
    }

    pub fn estimate(&self, wake: impl Fn(), name: &[u8]) -> Result<Option<Estimate>, CommandError> {
        let (_, room) = self.ask(&wake, Ask::Estimate, &[name], ROOM)?;
        Ok(In(&room).estimate())
    }

    pub fn folding(&self, wake: impl Fn()) -> Result<Folding, CommandError> {
        let (_, room) = self.ask(&wake, Ask::Folding, &[], size_of::<[u64; 2]>())?;
        Ok(In(&room).folding().unwrap_or_default())
    }

    pub fn change(&self, timeout: Duration) -> Option<Change> {
        take_within(&self.changes, timeout).ok()
    }

    /// Takes a change out of the queue, if one waits. The error tells whether the node has ended.
    pub fn try_change(&self) -> Result<Change, TryRecvError> {
        self.changes.try_recv()
    }

    /// Whether a change waits to be read.
    pub fn has_changes(&self) -> bool {
        !self.changes.is_empty()
    }

    /// Returns the queue of changes, so that a thread can wait for it.
    pub const fn changes(&self) -> &Receiver<Change> {
        &self.changes
    }

    fn ask(
        &self,
        wake: &impl Fn(),
        ask: Ask,
        said: &[&[u8]],
        room: usize,
    ) -> Result<(Option<u32>, Vec<u8>), CommandError> {
        let (reply, answer) = crossbeam_channel::bounded(1);
        let call = Call { ask, said: said.concat(), room: Vec::with_capacity(room), reply };
        // Wait for room, because each caller waits for its answer anyway. Otherwise, many threads that read after the
        // same change would make the calls of all other threads fail.
        self.calls.send_timeout(call, ANSWER_WITHIN).map_err(|error| match error {
            SendTimeoutError::Timeout(_) => CommandError::QueueFull,
            SendTimeoutError::Disconnected(_) => CommandError::Stopped,
        })?;
        wake();
        let Answer { result, room, .. } = receive(&answer)?;
        result.map(|next| (next, room))
    }
}
