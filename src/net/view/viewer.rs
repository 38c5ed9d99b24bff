//! Starts and runs the thread that builds the views of a node. It sleeps until the event loop sends changes, and ends with
//! the node. Handles read its views here, and writers wait until views show their writes.

use core::ops::Range;
use core::sync::atomic::Ordering::{Relaxed, SeqCst};
use core::sync::atomic::{AtomicBool, AtomicU64};
use core::time::Duration;

use std::sync::{Arc, Mutex, MutexGuard, Once};
use std::{io, thread};

use super::early::Early;
use super::latest::{Cursor, LatestView, Published};
use super::mirror::Mirror;
use super::readers::Views;
use super::{View, is_control};
use crate::config::Limits;
use crate::net::channels::calls::{AnyJob, Caller, ROOM, Spares, Turn};
use crate::net::channels::shared::Shared;
use crate::net::channels::view_feed::{Batch, FeedReader, Requests};
use crate::net::driven;
use crate::net::error::CommandError;
use crate::net::lock::Lock;
use crate::net::system::clock::wall_ms;
use crate::net::wakeups::mailbox::NoItem;
use crate::state::{AttributeChange, WriteAll, check_attribute};
use crate::types::{Instant, Phase, Refusal, Span};

/// The longest wait for the last view of a node that is told to end.
const LAST_VIEW_WITHIN: Duration = Duration::from_millis(100);

/// The views of one node.
#[derive(Debug)]
pub(crate) struct Viewer {
    common: Arc<Common>,
    limits: Limits,
    /// Whether the thread has been started.
    has_thread: Mutex<bool>,
    first_read: Once,
    first_own_read: Once,
    /// Whether the program has read a view since its last write.
    was_read: AtomicBool,
    /// The number of changes that the program knows of, although nobody has waited until the views show them.
    known: AtomicU64,
    /// The value of `known` for which a reader has waited.
    shown: AtomicU64,
}

impl Viewer {
    pub(crate) fn new(shared: &Arc<Shared>, state: Caller, feed: FeedReader, limits: &Limits) -> Self {
        let common = Common {
            shared: Arc::clone(shared),
            state,
            jobs: Spares::default(),
            feed,
            published: Arc::default(),
            early: Mutex::default(),
        };
        Self {
            common: Arc::new(common),
            limits: limits.clone(),
            has_thread: Mutex::new(false),
            first_read: Once::new(),
            first_own_read: Once::new(),
            was_read: AtomicBool::new(false),
            // The first reader waits until the thread has copied the keys.
            known: AtomicU64::new(1),
            shown: AtomicU64::new(0),
        }
    }

    /// Starts the thread with the attributes of a builder, and waits for the first view.
    pub(crate) fn start_with(&self, early: Early) -> io::Result<()> {
        *self.common.early() = early;
        self.common.feed.requests.want_all();
        self.start()?;
        self.show_known();
        Ok(())
    }

    /// Starts the thread, unless it has been started before.
    fn start(&self) -> io::Result<()> {
        let mut has_thread = self.has_thread.locked();
        if !*has_thread {
            let common = Arc::clone(&self.common);
            thread::Builder::new().name("bruit-view".to_owned()).spawn(move || ViewThread::run(common))?;
            *has_thread = true;
            self.common.feed.requests.ask(&self.common.shared);
        }
        Ok(())
    }

    pub(crate) fn view(&self) -> View {
        self.first_read.call_once(|| {
            self.common.feed.requests.want_all();
            if self.start().is_ok() {
                // From now on the items for the program wait for views. The earlier ones have not.
                let gate = &self.common.shared.view_gate;
                gate.note_read();
                self.wait_for(gate.before_arrivals());
            }
        });
        if !self.was_read.load(Relaxed) {
            self.was_read.store(true, Relaxed);
        }
        self.show_known();
        self.latest()
    }

    /// Returns a reader of the latest view for one thread. Its first view shows the program's writes so far.
    pub(crate) fn follow_latest(&self) -> LatestView {
        LatestView::new(&self.common.published, self.view())
    }

    /// Notes that the program knows of a change, so that the next view that it reads must show it.
    pub(crate) fn note_change(&self) {
        self.known.fetch_add(1, SeqCst);
    }

    /// Waits until views show the changes that the program knows of.
    fn show_known(&self) {
        let known = self.known.load(SeqCst);
        if self.shown.load(SeqCst) < known {
            self.catch_up();
            self.shown.fetch_max(known, SeqCst);
        }
    }

    /// Lets the last view show the writes of the program, since the node is about to end.
    pub(crate) fn catch_up_before_end(&self) {
        if self.shown.load(SeqCst) < self.known.load(SeqCst) {
            self.catch_up_within(LAST_VIEW_WITHIN);
        }
    }

    /// Returns a view for bruit's own use. It may lack the program's shared keys, and the program's latest writes.
    pub(crate) fn own_view(&self) -> View {
        self.first_own_read.call_once(|| {
            if self.start().is_ok() {
                self.catch_up();
            }
        });
        self.latest()
    }

    fn latest(&self) -> View {
        let mut view = self.common.published.view().unwrap_or_else(|| {
            // If the system had no thread to give, a later call tries again.
            let _ = self.start();
            Mirror::members_only(&self.common.shared)
        });
        view.is_ready &= !self.common.shared.has_stopped();
        view
    }

    /// Returns the views that show the keys with this prefix.
    pub(crate) fn views(&self, prefix: &[u8]) -> Views {
        let present = if is_control(prefix) { self.own_view() } else { self.view() };
        Views(Cursor::new(&self.common.published, present))
    }

    /// Asks the thread, if there is one, for a view of the node as it is now. Returns the number of the request.
    fn ask(&self) -> Option<u64> {
        let has_thread = *self.has_thread.locked();
        has_thread.then(|| self.common.feed.requests.ask(&self.common.shared))
    }

    /// Waits until views show all that the node has done so far. Gives up if the event loop hangs.
    pub(crate) fn catch_up(&self) {
        self.ask().into_iter().for_each(|request| self.wait_for(request));
    }

    /// Waits until views have answered a request. Gives up if the event loop hangs.
    pub(crate) fn wait_for(&self, request: u64) {
        self.common.shared.wait_for_view(request);
    }

    /// Whether views answer a request within `timeout`.
    pub(crate) fn shows(&self, request: u64, timeout: Duration) -> bool {
        self.common.shared.view_gate.wait(request, timeout)
    }

    /// Like [`Viewer::catch_up`], but waits for at most `timeout`.
    pub(crate) fn catch_up_within(&self, timeout: Duration) {
        if let Some(request) = self.ask() {
            self.shows(request, timeout);
        }
    }

    /// Makes all views that the program reads from now on show its last write. If it reads or follows views, the writer
    /// waits for that. In a series of writes nobody waits, except for the first reader after it.
    pub(crate) fn show_write(&self) {
        if self.writer_waits() { self.catch_up() } else { self.note_change() }
    }

    fn writer_waits(&self) -> bool {
        let has_followers = self.first_read.is_completed() && self.common.published.has_cursors();
        // The thread of a driver must not sleep in a write.
        has_followers || driven::this_thread() == 0 && self.was_read.swap(false, Relaxed)
    }

    /// Returns the requests for views if the writer of this key has to wait for one. The event loop then asks for it along
    /// with the write, which saves two wake-ups. Otherwise the writer must [note its change](Self::note_change).
    pub(crate) fn requests_for_write(&self, key: &[u8]) -> Option<Arc<Requests>> {
        let waits = (is_control(key) || self.writer_waits()) && *self.has_thread.locked();
        waits.then(|| Arc::clone(&self.common.feed.requests))
    }

    /// Waits until views show the write of a key, if anybody reads that key from them.
    pub(crate) fn catch_up_with(&self, key: &[u8]) {
        if is_control(key) { self.catch_up() } else { self.show_write() }
    }

    /// Writes an attribute by another call, which may make it durable or let it expire.
    pub(crate) fn write_by(
        &self,
        key: &[u8],
        write: impl FnOnce() -> Result<(), CommandError>,
    ) -> Result<(), CommandError> {
        // While early attributes wait, keep the thread from writing them: they must not overwrite this one.
        let waiting = Some(self.common.early()).filter(|early| !early.is_empty());
        write()?;
        let mut early = waiting.unwrap_or_else(|| self.common.early());
        if !early.is_empty() {
            early.forget(key);
        }
        early.note_change((key, None));
        drop(early);
        self.catch_up_with(key);
        Ok(())
    }

    /// Writes attributes, whose keys must differ from each other, or keeps them until the node has joined.
    pub(crate) fn write_attributes(&self, changes: &[AttributeChange<'_>]) -> Result<(), CommandError> {
        changes.iter().try_for_each(|change| check_attribute(&self.limits, *change)).map_err(CommandError::Refused)?;
        let shared = &self.common.shared;
        let write = || self.common.write_all(changes.iter().copied(), changes.len() > 1);
        let mut early = self.common.early();
        let written = if early.is_empty() {
            drop(early);
            let written = write();
            early = self.common.early();
            written
        } else if matches!(shared.vitals.phase(), Phase::Idle | Phase::Joining) && !shared.has_stopped() {
            Err(CommandError::Refused(Refusal::NotJoined))
        } else {
            // The early attributes come first. If the store has no room for them, the thread tries again, but must not
            // overwrite these changes.
            let _ = self.common.write_early(&mut early);
            write().inspect(|()| changes.iter().for_each(|(key, _)| early.forget(key)))
        };
        if written == Err(CommandError::Refused(Refusal::NotJoined)) && self.start().is_ok() {
            early.keep(&self.limits, changes).map_err(CommandError::Refused)?;
        } else {
            written?;
        }
        changes.iter().for_each(|change| early.note_change(*change));
        drop(early);
        if changes.iter().any(|(key, _)| is_control(key)) {
            self.catch_up()
        } else {
            self.show_write()
        }
        Ok(())
    }
}

/// The number of records for which the first batch has room.
const FIRST_BATCH: usize = 256;
/// After this many full batches in a row, the batch gets twice the room. So one batch comes to hold all that changes
/// while the thread has it, however fast the node changes.
const FULL_BATCHES: u32 = 8;
/// The highest number of attributes from before the join that one call writes, unless some were set together.
const EARLY_PER_CALL: usize = 256;
/// The time between two attempts to write the attributes from before the join, while the store has no room for them.
const RETRY: Span = Span::secs(1);

/// The parts of a node's views that the thread shares with the handles. They do not keep the node alive.
#[derive(Debug)]
struct Common {
    shared: Arc<Shared>,
    state: Caller,
    jobs: Spares<AttributeJob>,
    feed: FeedReader,
    published: Arc<Published>,
    early: Mutex<Early>,
}

impl Common {
    fn early(&self) -> MutexGuard<'_, Early> {
        self.early.locked()
    }

    /// Writes ephemeral attributes: all of them, or none.
    fn write_all<'a>(
        &self,
        changes: impl Iterator<Item = AttributeChange<'a>>,
        is_group: bool,
    ) -> Result<(), CommandError> {
        let fill = |job: &mut AttributeJob| job.fill(changes, is_group);
        let written = self.state.call_reusing(&self.jobs, fill, |job| job.result)?;
        written.expect("a call runs before it is answered").map_err(CommandError::Refused)
    }

    /// Writes the attributes that have waited for the join.
    fn write_early(&self, early: &mut Early) -> Result<(), CommandError> {
        if early.is_empty() {
            return Ok(());
        }
        let values = early.in_order().map(|(key, value)| (key.to_vec(), Some(value.to_vec())));
        let all: Vec<_> = early.removals.iter().map(|key| (key.clone(), None)).chain(values).collect();
        for some in all.chunks(if early.is_group { all.len() } else { EARLY_PER_CALL }) {
            self.write_all(some.iter().map(|(key, value)| (&key[..], value.as_deref())), early.is_group)?;
            some.iter().for_each(|(key, _)| early.forget(key));
        }
        early.clear();
        Ok(())
    }
}

/// A write of attributes on its way through the event loop, in memory that serves the next one too.
#[derive(Default)]
struct AttributeJob {
    /// The places of each key and value in `bytes`.
    changes: Vec<(Range<usize>, Option<Range<usize>>)>,
    bytes: Vec<u8>,
    wall_ms: u64,
    write: Option<WriteAll>,
    result: Option<Result<(), Refusal>>,
}

impl AttributeJob {
    fn fill<'a>(&mut self, changes: impl Iterator<Item = AttributeChange<'a>>, is_group: bool) {
        if self.bytes.capacity() > ROOM {
            *self = Self::default();
        }
        self.changes.clear();
        self.bytes.clear();
        let mut store = |text: &[u8]| {
            self.bytes.extend_from_slice(text);
            self.bytes.len() - text.len()..self.bytes.len()
        };
        self.changes.extend(changes.map(|(key, value)| (store(key), value.map(&mut store))));
        self.wall_ms = wall_ms();
        self.write = Some(WriteAll::new(is_group));
    }
}

impl AnyJob for AttributeJob {
    fn run(&mut self, turn: &mut Turn<'_>) -> bool {
        let Some(write) = &mut self.write else { return true };
        let text = |range: &Range<usize>| &self.bytes[range.clone()];
        let change = |nth: usize| self.changes.get(nth).map(|(key, value)| (text(key), value.as_ref().map(text)));
        turn.node.set_wall_clock(self.wall_ms);
        self.result = turn.node.write_some(turn.now, write, change);
        self.result.is_some()
    }
}

/// The state of the thread.
struct ViewThread {
    common: Arc<Common>,
    mirror: Mirror,
    /// The [revision](Early::revision) of the early attributes that the mirror has.
    revision: u64,
    /// The time of the next attempt to write the early attributes, if the last one has failed.
    retry_at: Option<Instant>,
    /// The number of full batches in a row.
    full_batches: u32,
    /// Whether the node has been a member since it last began to join.
    was_member: bool,
}

impl ViewThread {
    /// Builds views until the node ends.
    fn run(common: Arc<Common>) {
        let mirror = Mirror::new(&common.shared);
        let mut thread = Self { common, mirror, revision: 0, retry_at: None, full_batches: 0, was_member: false };
        thread.take_early();
        let mut next = Some(Batch::new(FIRST_BATCH));
        while let Some(batch) = next {
            next = thread.exchange(batch).map(|batch| thread.take(batch));
        }
    }

    /// Lends the event loop a batch, and waits until it is filled. Returns `None` if the node has ended.
    fn exchange(&self, batch: Batch) -> Option<Batch> {
        let Common { shared, feed, .. } = &*self.common;
        feed.lend(shared, batch);
        let mut deadline = self.mirror.deadline().into_iter().chain(self.retry_at).min();
        loop {
            match feed.wait(deadline.map_or(Duration::MAX, |at| at.since(shared.now()).into())) {
                Ok(batch) => return Some(batch),
                Err(NoItem::Ended) => return None,
                Err(NoItem::Empty) => {
                    feed.requests.ask(shared);
                    deadline = None;
                }
            }
        }
    }

    /// Applies a batch, and publishes a view if it was the last. Returns the batch to fill next.
    fn take(&mut self, batch: Batch) -> Batch {
        self.mirror.apply(&batch);
        if !batch.is_last {
            self.full_batches += 1;
            let grows = batch.records.is_empty() || self.full_batches.is_multiple_of(FULL_BATCHES);
            return if grows { Batch::new(2 * batch.records.capacity()) } else { batch };
        }
        self.full_batches = 0;
        let now = batch.moment.now;
        self.was_member |= batch.is_joined;
        if !batch.is_joined {
            self.retry_at = None;
            if self.common.shared.vitals.phase() == Phase::Joining && core::mem::take(&mut self.was_member) {
                self.common.early().renew_given();
            }
        } else if self.retry_at.is_none_or(|at| at <= now) {
            self.retry_at = self.common.write_early(&mut self.common.early()).err().map(|_| now + RETRY);
        }
        if self.take_early() {
            // The attributes may have moved into the store after this batch was filled. A view would then lack them.
            self.common.feed.requests.ask(&self.common.shared);
        } else {
            let (view, is_new) = self.mirror.view(&batch.moment);
            let Common { published, shared, .. } = &*self.common;
            if is_new {
                published.publish(&view, &shared.view_gate);
            }
            if shared.view_gate.show(batch.request) {
                shared.wake();
            }
        }
        batch
    }

    /// Copies the early attributes into the mirror. Returns whether they have changed.
    fn take_early(&mut self) -> bool {
        let early = self.common.early();
        let has_changed = core::mem::replace(&mut self.revision, early.revision) != early.revision;
        if has_changed {
            self.mirror.set_early(early.in_order());
        }
        has_changed
    }
}

impl Drop for ViewThread {
    fn drop(&mut self) {
        self.common.published.end();
        self.common.shared.view_gate.show(u64::MAX);
    }
}
