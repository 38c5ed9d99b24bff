//! The calls with which a program reads and writes replicated state through its [`Handle`].

use core::time::Duration;

use super::Handle;
use crate::averaging::{Aggregate, Estimate};
use crate::events::StateRef;
use crate::net::channels::state::calls::{ANSWER_LEN, OpKind, Query, StateRequest, Update};
use crate::net::channels::state::encode::Decoder;
use crate::net::error::CommandError;
use crate::net::values::keys::{Change, SharedKey, Value};
use crate::net::values::stats::{Suspicion, Zone};
use crate::net::wakeups::reader_backoff::take_within;
use crate::state::{SharedOp, SharedWrite, Write};
use crate::types::{NodeId, Span};

impl Handle {
    /// Writes a key of the node's own map, of which every member holds a copy. Returns when this node has stored the
    /// write. [`Handle::set_attribute`] is shorter, and also works before the join.
    ///
    /// # Errors
    /// When the node refuses the write, for example because it has not joined yet (see [`Handle::wait_joined`]), or the
    /// event loop does not accept or answer the request.
    pub fn write(&self, write: &Write<'_>) -> Result<(), CommandError> {
        let Write { key, value, class, durable, ttl } = *write;
        let update = Update::Write { key_len: key.len(), removed: value.is_none(), class, durable, ttl };
        self.update(update, &[key, value.unwrap_or(&[])]).inspect(|()| self.0.viewer.note_written(key))
    }

    /// Writes a shared key, which every member may write. Returns when this node has stored the write.
    /// [`Handle::set`] and [`Handle::set_with`] are shorter, unless you choose the class.
    ///
    /// # Errors
    /// When the node refuses the write, for example because it has not joined yet (see [`Handle::wait_joined`]), or the
    /// event loop does not accept or answer the request.
    pub fn write_shared(&self, write: &SharedWrite<'_>) -> Result<(), CommandError> {
        self.update_shared(write, None, false)
    }

    /// Writes a shared key that expires. Returns when this node has stored the write. See
    /// [`Node::write_shared_with_ttl`](crate::Node::write_shared_with_ttl).
    ///
    /// # Errors
    /// When the node refuses the write, or the event loop does not accept or answer the request.
    pub fn write_shared_with_ttl(&self, write: &SharedWrite<'_>, ttl: Span) -> Result<(), CommandError> {
        self.update_shared(write, Some(ttl), false)
    }

    /// Adds a value to a shared key without replacing its present values, as a concurrent writer would. See
    /// [`Node::write_shared_beside`](crate::Node::write_shared_beside).
    ///
    /// # Errors
    /// When the node refuses the write, or the event loop does not accept or answer the request.
    pub fn write_shared_beside(&self, write: &SharedWrite<'_>, ttl: Option<Span>) -> Result<(), CommandError> {
        self.update_shared(write, ttl, true)
    }

    /// Returns the status of the compaction (*folding*) of shared keys. See [`Node::folding`](crate::Node::folding).
    ///
    /// # Errors
    /// When the event loop does not accept or answer the request.
    pub fn folding(&self) -> Result<crate::Folding, CommandError> {
        Ok(Decoder(&self.query(Query::Folding, &[])?).folding().unwrap_or_default())
    }

    /// Returns the value of an owner's key, or `None` when this node has no value for the key.
    ///
    /// # Errors
    /// When the event loop does not accept or answer the request.
    pub fn value(&self, owner: NodeId, key: &[u8]) -> Result<Option<Value>, CommandError> {
        Ok(Decoder(&self.query(Query::ValueOf(owner), &[key])?).value())
    }

    /// Returns the value that a change reported, or `None` when the key has changed again since.
    ///
    /// # Errors
    /// When the event loop does not accept or answer the request.
    pub fn value_at(&self, changed: &StateRef) -> Result<Option<Value>, CommandError> {
        Ok(Decoder(&self.query(Query::ValueAt(*changed), &[])?).value())
    }

    /// Returns all keys that begin with `prefix`, of all owners, sorted by key. Also returns what each member has
    /// written to shared keys. The event loop returns the keys in several pieces, so a write during the call may be
    /// included or not.
    ///
    /// # Errors
    /// When the loop does not accept or answer the request.
    pub fn values(&self, prefix: &[u8]) -> Result<Vec<Value>, CommandError> {
        let (mut values, mut next) = (Vec::new(), Some(0));
        while let Some(slot) = next {
            let request = StateRequest::Query(Query::ValuesFrom(slot));
            let (after, answer) = self.0.state.call(&self.0.shared, request, &[prefix], ANSWER_LEN)?;
            values.extend(decode_all(&answer, Decoder::value));
            next = after;
        }
        values.sort_unstable_by(|a, b| (&a.key, a.owner, a.life).cmp(&(&b.key, b.owner, b.life)));
        Ok(values)
    }

    /// Returns the merged value of a shared key and the value that each writer has contributed to it. Returns `None`
    /// when this node has no value for the key.
    ///
    /// # Errors
    /// When the event loop does not accept or answer the request.
    pub fn shared(&self, key: &[u8]) -> Result<Option<SharedKey>, CommandError> {
        Ok(Decoder(&self.query(Query::Shared, &[key])?).shared())
    }

    /// Makes every member drop its copies of the keys of other owners, and every owner send its own keys again. Durable
    /// keys of owners that no longer run are lost.
    ///
    /// # Errors
    /// When the node refuses the request, or the event loop does not accept or answer it.
    pub fn reset_state(&self) -> Result<(), CommandError> {
        self.update(Update::Reset, &[])
    }

    /// Aggregates the values that members hold under a key, over all members that are up or over those of one zone; see
    /// [`Node::aggregate`](crate::Node::aggregate). Costs two look-ups in the event loop for each member.
    ///
    /// # Errors
    /// When the loop does not accept or answer the request.
    pub fn aggregate(&self, key: &[u8], zone: Option<&str>) -> Result<Aggregate, CommandError> {
        let query = Query::Aggregate { key_len: key.len(), zone: zone.is_some() };
        let answer = self.query(query, &[key, zone.unwrap_or_default().as_bytes()])?;
        Ok(Decoder(&answer).aggregate().unwrap_or_default())
    }

    /// Returns the zones of the cluster: their members by state, whether they can be reached, and this node's traffic
    /// with them. The members that are in no zone come last. Costs a look at each member in the event loop.
    ///
    /// # Errors
    /// When the loop does not accept or answer the request.
    pub fn zones(&self) -> Result<Vec<Zone>, CommandError> {
        Ok(decode_all(&self.query(Query::Zones, &[])?, Decoder::zone))
    }

    /// Returns the suspected members, each with the members that accuse it. If there are several hundred suspects, only
    /// the first ones are returned.
    ///
    /// # Errors
    /// When the event loop does not accept or answer the request.
    pub fn suspicions(&self) -> Result<Vec<Suspicion>, CommandError> {
        Ok(decode_all(&self.query(Query::Suspicions, &[])?, Decoder::suspicion))
    }

    /// Returns for each member the highest packet counter in its authentic datagrams, or 0 if none has arrived. Unlike
    /// [`Handle::last_heard`], this changes only with a datagram of the member itself. It is for the agent's page.
    ///
    /// # Errors
    /// When the event loop does not accept or answer the request.
    #[doc(hidden)]
    pub fn packet_counters(&self, members: &[NodeId]) -> Result<Vec<u64>, CommandError> {
        let ids: Vec<u8> = members.iter().flat_map(|id| id.as_u64().to_le_bytes()).collect();
        Ok(decode_all(&self.query(Query::PacketCounters, &[&ids])?, Decoder::word))
    }

    /// Sets the value that this node contributes to a number that gossip averages over all members. `None` withdraws
    /// the contribution.
    ///
    /// # Errors
    /// When the node refuses the request, or the event loop does not accept or answer it.
    pub fn contribute(&self, name: &[u8], value: Option<f64>) -> Result<(), CommandError> {
        self.update(Update::Contribute(value), &[name])
    }

    /// Returns this node's estimate of a number that gossip averages over all members, or `None` when no member is
    /// known to contribute to it.
    ///
    /// # Errors
    /// When the event loop does not accept or answer the request.
    pub fn estimate(&self, name: &[u8]) -> Result<Option<Estimate>, CommandError> {
        Ok(Decoder(&self.query(Query::Estimate, &[name])?).estimate())
    }

    /// Watches one key, of any owner. [`Handle::next`] returns its changes.
    ///
    /// # Errors
    /// When the node refuses the request, or the event loop does not accept or answer it.
    pub fn watch_key(&self, key: &[u8]) -> Result<(), CommandError> {
        self.update(Update::WatchKey, &[key])
    }

    /// Watches the keys that begin with `prefix`, or all keys when it is empty. [`Handle::next`] returns their changes.
    ///
    /// # Errors
    /// When the node refuses the request, or the event loop does not accept or answer it.
    pub fn watch_prefix(&self, prefix: &[u8]) -> Result<(), CommandError> {
        self.update(Update::Watch, &[prefix])
    }

    /// Stops watching one key. If the key begins with a watched prefix, its changes are still reported.
    ///
    /// # Errors
    /// When the event loop does not accept or answer the request.
    pub fn unwatch_key(&self, key: &[u8]) -> Result<(), CommandError> {
        self.update(Update::UnwatchKey, &[key])
    }

    /// Stops watching the keys that begin with `prefix`.
    ///
    /// # Errors
    /// When the event loop does not accept or answer the request.
    pub fn unwatch_prefix(&self, prefix: &[u8]) -> Result<(), CommandError> {
        self.update(Update::Unwatch, &[prefix])
    }

    /// Watches the keys that begin with `prefix`.
    ///
    /// # Errors
    /// When the node refuses the request, or the event loop does not accept or answer it.
    #[deprecated(note = "call `watch_prefix`, or `watch_key` for a single key")]
    pub fn watch(&self, prefix: &[u8]) -> Result<(), CommandError> {
        self.watch_prefix(prefix)
    }

    /// Stops watching the keys that begin with `prefix`.
    ///
    /// # Errors
    /// When the event loop does not accept or answer the request.
    #[deprecated(note = "call `unwatch_prefix`, or `unwatch_key` for a single key")]
    pub fn unwatch(&self, prefix: &[u8]) -> Result<(), CommandError> {
        self.unwatch_prefix(prefix)
    }

    /// Returns the next change of a watched key; waits up to `timeout` for it. If several handles read changes, each
    /// change goes to only one of them.
    #[must_use]
    pub fn next_change(&self, timeout: Duration) -> Option<Change> {
        take_within(&self.0.state.changes, timeout).ok()
    }

    fn update_shared(&self, write: &SharedWrite<'_>, ttl: Option<Span>, is_beside: bool) -> Result<(), CommandError> {
        self.pass_shared_write(write, ttl, is_beside).inspect(|()| self.0.viewer.catch_up_with(write.key))
    }

    /// Passes the write of a shared key to the event loop. A write without a wall time gets the present one.
    pub(super) fn pass_shared_write(
        &self,
        write: &SharedWrite<'_>,
        ttl: Option<Span>,
        is_beside: bool,
    ) -> Result<(), CommandError> {
        let SharedWrite { key, op, rule, class, wall_ms } = *write;
        let (op, value): (_, &[u8]) = match op {
            SharedOp::Set(value) => (OpKind::Set, value),
            SharedOp::Unset => (OpKind::Unset, &[]),
            SharedOp::Add(delta) => (OpKind::Add(delta), &[]),
            SharedOp::Insert(element) => (OpKind::Insert, element),
            SharedOp::Remove(element) => (OpKind::Remove, element),
        };
        let host_ms = std::time::UNIX_EPOCH.elapsed().map_or(0, |wall| wall.as_millis() as u64);
        let wall_ms = if wall_ms == 0 { host_ms } else { wall_ms };
        let update = Update::WriteShared { key_len: key.len(), op, rule, class, wall_ms, host_ms, is_beside, ttl };
        self.update(update, &[key, value])
    }

    pub(super) fn update(&self, update: Update, payload: &[&[u8]]) -> Result<(), CommandError> {
        self.0.state.call(&self.0.shared, StateRequest::Update(update), payload, 0).map(drop)
    }

    /// Returns the encoded answer to a query. If it does not fit, repeats the query with a larger buffer, so that the
    /// whole answer is from one moment.
    pub(super) fn query(&self, query: Query, payload: &[&[u8]]) -> Result<Vec<u8>, CommandError> {
        let mut capacity = ANSWER_LEN;
        loop {
            match self.0.state.call(&self.0.shared, StateRequest::Query(query), payload, capacity)? {
                (None, answer) => return Ok(answer),
                (Some(_), _) => capacity *= 4,
            }
        }
    }
}

/// Decodes an answer that is a list of records.
pub(super) fn decode_all<'a, T>(answer: &'a [u8], decode: impl Fn(&mut Decoder<'a>) -> Option<T>) -> Vec<T> {
    let mut decoder = Decoder(answer);
    core::iter::from_fn(|| decode(&mut decoder)).collect()
}
