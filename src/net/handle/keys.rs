//! The detailed calls for replicated state, and those for aggregates, zones and suspicions. `get`, `set` and `add` are in `views`.

use core::time::Duration;
use std::sync::Arc;

use super::{Handle, reads};
use crate::averaging::{Aggregate, Estimate};
use crate::events::StateRef;
use crate::net::channels::calls::{AnyJob, Turn};
use crate::net::channels::view_feed::Requests;
use crate::net::error::CommandError;
use crate::net::system::clock::wall_ms;
use crate::net::values::{Change, SharedKey, Suspicion, Value, Zone};
use crate::net::view::viewer::Viewer;
use crate::net::wakeups::reader_backoff::take_within;
use crate::node::Input;
use crate::state::{SharedOp, SharedWrite, Write};
use crate::types::{NodeId, Refusal, Span};

/// # Replicated state in detail, and aggregates
impl Handle {
    /// Writes a key of the node's own map, of which every member holds a copy. Returns when this node has stored the
    /// write. [`Handle::set_attribute`] is shorter, and also works before the join.
    ///
    /// # Errors
    /// When the node refuses the write, for example because it has not joined yet (see [`Handle::wait_joined`]), or the
    /// event loop does not accept or answer the request.
    pub fn write(&self, write: &Write<'_>) -> Result<(), CommandError> {
        let Write { key, value, class, durable, ttl } = *write;
        let (key, value) = (key.to_vec(), value.map(<[u8]>::to_vec));
        let wall_ms = wall_ms();
        self.0.viewer.write_by(write.key, || {
            self.0.state.request(move |turn| {
                turn.node.set_wall_clock(wall_ms);
                turn.input(Input::Write(Write { key: &key, value: value.as_deref(), class, durable, ttl }))
            })
        })
    }

    /// Writes a shared key, which every member may write. Returns when this node has stored the write.
    /// [`Handle::set`] and [`Handle::set_with`] are shorter, unless you choose the class.
    ///
    /// # Errors
    /// When the node refuses the write, for example because it does not get [ready](Handle::wait_ready) in time, or the
    /// event loop does not accept or answer the request.
    pub fn write_shared(&self, write: &SharedWrite<'_>) -> Result<(), CommandError> {
        self.write_shared_with(write, None, false)
    }

    /// Like [`Handle::write_shared`], but the value may expire, as with
    /// [`Node::write_shared_with_ttl`](crate::Node::write_shared_with_ttl). With `is_beside`, it does not replace the
    /// present values of the key.
    ///
    /// All later views show the write. A write without a wall time gets the present one.
    ///
    /// # Errors
    /// As [`Handle::write_shared`].
    pub fn write_shared_with(
        &self,
        write: &SharedWrite<'_>,
        ttl: Option<Span>,
        is_beside: bool,
    ) -> Result<(), CommandError> {
        self.let_get_ready();
        let fill = |job: &mut SharedJob| job.fill(&self.0.viewer, write, ttl, is_beside);
        let (done, request) = self.0.state.call_reusing(&self.0.shared_jobs, fill, SharedJob::outcome)?;
        request.map_or_else(|| self.0.viewer.note_change(), |request| self.0.viewer.wait_for(request));
        match (done, write.op) {
            (None, SharedOp::Remove(element)) => {
                self.remove_in_steps(&dated(write, wall_ms()), element).inspect(|()| self.0.viewer.show_write())
            }
            (done, _) => done.unwrap_or(Ok(())).map_err(CommandError::Refused),
        }
    }

    /// Returns the status of the compaction (*folding*) of shared keys. See [`Node::folding`](crate::Node::folding).
    ///
    /// # Errors
    /// When the event loop does not accept or answer the request.
    #[doc(hidden)]
    pub fn folding(&self) -> Result<crate::state::Folding, CommandError> {
        self.0.state.call(|turn| turn.node.folding())
    }

    /// Returns the value of an owner's key, or `None` when this node has no value for the key.
    ///
    /// # Errors
    /// When the event loop does not accept or answer the request.
    pub fn value(&self, owner: NodeId, key: &[u8]) -> Result<Option<Value>, CommandError> {
        let key = key.to_vec();
        reads::value(&self.0.state, move |node, now| node.state(now, owner, &key))
    }

    /// Returns the value that a change reported, or `None` when the key has changed again since.
    ///
    /// # Errors
    /// When the event loop does not accept or answer the request.
    pub fn value_at(&self, changed: &StateRef) -> Result<Option<Value>, CommandError> {
        let changed = *changed;
        reads::value(&self.0.state, move |node, now| node.state_at(now, &changed))
    }

    /// Returns all keys that begin with `prefix`, of all owners, sorted by key. Also returns what each member has
    /// written to shared keys. The event loop returns the keys in several pieces, so a write during the call may be
    /// included or not. A node that is not [ready](Handle::is_ready) lists the keys that it has so far.
    ///
    /// # Errors
    /// When the loop does not accept or answer the request.
    pub fn values(&self, prefix: &[u8]) -> Result<Vec<Value>, CommandError> {
        let mut values = reads::values(&self.0.state, prefix)?;
        values.sort_unstable_by(|a, b| (&a.key, a.owner, a.life).cmp(&(&b.key, b.owner, b.life)));
        Ok(values)
    }

    /// Returns the merged value of a shared key and the value that each writer has contributed to it. Returns `None`
    /// when this node holds no write of the key, and [`Merged::Absent`](crate::net::Merged::Absent) after a recent unset.
    ///
    /// # Errors
    /// When the node does not get [ready](Handle::wait_ready) within a few seconds, or the event loop does not accept or
    /// answer the request.
    pub fn shared(&self, key: &[u8]) -> Result<Option<SharedKey>, CommandError> {
        self.check_ready()?;
        Ok(super::shared_reads::shared(&self.0, key)?.map(|(key, _)| key))
    }

    /// Makes every member drop its copies of the keys of other owners, and every owner send its own keys again. Shared
    /// keys and durable attributes are kept.
    ///
    /// # Errors
    /// When the node refuses the request, or the event loop does not accept or answer it.
    #[doc(hidden)]
    pub fn reset_state(&self) -> Result<(), CommandError> {
        self.0.state.request(|turn| turn.input(Input::ResetState))
    }

    /// Aggregates the values that members hold under a key, over all members that are up or over those of one zone; see
    /// [`Node::aggregate`](crate::Node::aggregate). The event loop visits 256 members at a time, so a change during
    /// the call may be included or not.
    ///
    /// # Errors
    /// When the loop does not accept or answer the request.
    pub fn aggregate(&self, key: &[u8], zone: Option<&str>) -> Result<Aggregate, CommandError> {
        reads::aggregate(&self.0.state, key, zone)
    }

    /// Returns the zones of the cluster: their members by state, whether they can be reached, and this node's traffic
    /// with them. The members that are in no zone come last. Costs a look at each member in the event loop.
    ///
    /// # Errors
    /// When the loop does not accept or answer the request.
    #[doc(hidden)]
    pub fn zones(&self) -> Result<Vec<Zone>, CommandError> {
        reads::zones(&self.0.state)
    }

    /// Returns the suspected members, each with the members that accuse it. If there are more than 1,024 suspects, only
    /// the first ones are returned.
    ///
    /// # Errors
    /// When the event loop does not accept or answer the request.
    #[doc(hidden)]
    pub fn suspicions(&self) -> Result<Vec<Suspicion>, CommandError> {
        reads::suspicions(&self.0.state)
    }

    /// Returns for each member the highest packet counter in its authentic datagrams, or 0 if none has arrived. Unlike
    /// [`Handle::last_heard`], this changes only with a datagram of the member itself. It is for the agent's page.
    ///
    /// # Errors
    /// When the event loop does not accept or answer the request.
    #[doc(hidden)]
    pub fn packet_counters(&self, members: &[NodeId]) -> Result<Vec<u64>, CommandError> {
        reads::packet_counters(&self.0.state, members)
    }

    /// Sets the value that this node contributes to a number that gossip averages over all members. `None` withdraws
    /// the contribution.
    ///
    /// # Errors
    /// When the node refuses the request, or the event loop does not accept or answer it.
    #[doc(hidden)]
    pub fn contribute(&self, name: &[u8], value: Option<f64>) -> Result<(), CommandError> {
        let name = name.to_vec();
        self.0.state.request(move |turn| turn.input(Input::Contribute { name: &name, value }))
    }

    /// Returns this node's estimate of a number that gossip averages over all members, or `None` when no member is
    /// known to contribute to it.
    ///
    /// # Errors
    /// When the event loop does not accept or answer the request.
    #[doc(hidden)]
    pub fn estimate(&self, name: &[u8]) -> Result<Option<Estimate>, CommandError> {
        let name = name.to_vec();
        self.0.state.call(move |turn| turn.node.estimate(&name))
    }

    /// Watches the keys that begin with `prefix`, or all keys when it is empty. [`Handle::next`] returns their changes.
    ///
    /// # Errors
    /// When the node refuses the request, or the event loop does not accept or answer it.
    pub fn watch_prefix(&self, prefix: &[u8]) -> Result<(), CommandError> {
        let prefix = prefix.to_vec();
        self.0.state.request(move |turn| turn.input(Input::Watch(&prefix)))
    }

    /// Stops watching the keys that begin with `prefix`.
    ///
    /// # Errors
    /// When the event loop does not accept or answer the request.
    pub fn unwatch_prefix(&self, prefix: &[u8]) -> Result<(), CommandError> {
        let prefix = prefix.to_vec();
        self.0.state.request(move |turn| turn.input(Input::Unwatch(&prefix)))
    }

    /// Returns the next change of a watched key; waits up to `timeout` for it. If several handles read changes, each
    /// change goes to only one of them.
    #[must_use]
    pub fn next_change(&self, timeout: Duration) -> Option<Change> {
        take_within(&self.0.changes, timeout).ok().inspect(|_| self.0.viewer.note_change())
    }
}

/// The write of a shared key on its way through the event loop.
#[derive(Default)]
pub(super) struct SharedJob {
    /// The write without its key and its value or element, which are in the next two fields.
    write: Option<SharedWrite<'static>>,
    key: Vec<u8>,
    bytes: Vec<u8>,
    ttl: Option<Span>,
    is_beside: bool,
    host_ms: u64,
    /// The result, or `None` for a removal that needs steps.
    done: Option<Result<(), Refusal>>,
    /// The requests for views, if the writer waits for a view, and the number of its request.
    views: Option<Arc<Requests>>,
    request: Option<u64>,
}

impl SharedJob {
    pub(super) fn fill(&mut self, viewer: &Viewer, write: &SharedWrite<'_>, ttl: Option<Span>, is_beside: bool) {
        (self.ttl, self.is_beside, self.host_ms) = (ttl, is_beside, wall_ms());
        write.key.clone_into(&mut self.key);
        let op = replace_bytes(write.op, |bytes| {
            bytes.clone_into(&mut self.bytes);
            &[]
        });
        let SharedWrite { rule, class, wall_ms, .. } = dated(write, self.host_ms);
        self.write = Some(SharedWrite { key: &[], op, rule, class, wall_ms });
        self.views = viewer.requests_for_write(write.key);
    }

    /// Returns the result, and the request for the view that shows the write.
    pub(super) const fn outcome(&self) -> (Option<Result<(), Refusal>>, Option<u64>) {
        (self.done, self.request)
    }
}

/// Returns the write with the time `host_ms`, unless it has a wall time.
const fn dated<'a>(write: &SharedWrite<'a>, host_ms: u64) -> SharedWrite<'a> {
    SharedWrite { wall_ms: if write.wall_ms == 0 { host_ms } else { write.wall_ms }, ..*write }
}

impl AnyJob for SharedJob {
    fn run(&mut self, turn: &mut Turn<'_>) -> bool {
        let Some(write) = self.write else { return true };
        let write = SharedWrite { key: &self.key, op: replace_bytes(write.op, |_| &self.bytes), ..write };
        turn.node.set_wall_clock(self.host_ms);
        self.done = match (self.ttl, write.op) {
            (None, SharedOp::Remove(element)) if turn.node.has_many_additions(write.key, element) => None,
            _ if self.is_beside => Some(turn.node.write_shared_beside(turn.now, &write, self.ttl)),
            (Some(ttl), _) => Some(turn.node.write_shared_with_ttl(turn.now, &write, ttl)),
            (None, _) => Some(turn.input(Input::WriteShared(write))),
        };
        self.request = self.views.as_deref().map(Requests::ask_in_round);
        true
    }
}

/// Returns the same operation with another value or element, if it has one.
fn replace_bytes<'a>(op: SharedOp<'_>, replace: impl FnOnce(&[u8]) -> &'a [u8]) -> SharedOp<'a> {
    match op {
        SharedOp::Set(value) => SharedOp::Set(replace(value)),
        SharedOp::Unset => SharedOp::Unset,
        SharedOp::Add(delta) => SharedOp::Add(delta),
        SharedOp::Insert(element) => SharedOp::Insert(replace(element)),
        SharedOp::Remove(element) => SharedOp::Remove(replace(element)),
    }
}
