//! The handles' side of views: starts the thread, reads views, and lets writers wait until views show their writes.

use core::sync::atomic::Ordering::{Relaxed, SeqCst};
use core::sync::atomic::{AtomicBool, AtomicU64};
use core::time::Duration;
use std::sync::{Arc, Mutex, Once, PoisonError};
use std::{io, thread};

use super::early::Early;
use super::is_control;
use super::mirror::Mirror;
use super::published::Cursor;
use super::readers::Views;
use super::snapshot::View;
use super::thread::{Common, ViewThread};
use crate::config::Limits;
use crate::net::channels::calls::Caller;
use crate::net::channels::shared::Shared;
use crate::net::channels::view_feed::{FeedReader, Requests};
use crate::net::error::CommandError;
use crate::state::{AttributeChange, check_attribute};
use crate::types::{Phase, Refusal};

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
        let common =
            Common { shared: Arc::clone(shared), state, feed, published: Arc::default(), early: Mutex::default() };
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
        let mut has_thread = self.has_thread.lock().unwrap_or_else(PoisonError::into_inner);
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
            let _or_later = self.start();
        });
        if !self.was_read.load(Relaxed) {
            self.was_read.store(true, Relaxed);
        }
        self.show_known();
        self.latest()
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
        self.common.published.view().unwrap_or_else(|| {
            // If the system had no thread to give, a later call tries again.
            let _ = self.start();
            Mirror::members_only(&self.common.shared)
        })
    }

    /// Returns the views that show the keys with this prefix.
    pub(crate) fn views(&self, prefix: &[u8]) -> Views {
        let present = if is_control(prefix) { self.own_view() } else { self.view() };
        Views(Cursor::new(&self.common.published, present))
    }

    /// Asks the thread, if there is one, for a view of the node as it is now. Returns the number of the request.
    fn ask(&self) -> Option<u64> {
        let has_thread = *self.has_thread.lock().unwrap_or_else(PoisonError::into_inner);
        has_thread.then(|| self.common.feed.requests.ask(&self.common.shared))
    }

    /// Waits until views show all that the node has done so far. Gives up if the event loop hangs.
    pub(crate) fn catch_up(&self) {
        self.ask().into_iter().for_each(|request| self.wait_for(request));
    }

    /// Waits until views have answered a request. Gives up if the event loop hangs.
    pub(crate) fn wait_for(&self, request: u64) {
        self.common.shared.while_running(|timeout| self.common.published.wait_for(request, timeout).then_some(()));
    }

    /// Like [`Viewer::catch_up`], but waits for at most `timeout`.
    pub(crate) fn catch_up_within(&self, timeout: Duration) {
        if let Some(request) = self.ask() {
            self.common.published.wait_for(request, timeout);
        }
    }

    /// Makes all views that the program reads from now on show its last write. If it reads or follows views, the writer
    /// waits for that. In a series of writes nobody waits, except for the first reader after it.
    pub(crate) fn show_write(&self) {
        if self.writer_waits() { self.catch_up() } else { self.note_change() }
    }

    fn writer_waits(&self) -> bool {
        let has_followers = self.first_read.is_completed() && Arc::strong_count(&self.common.published) > 1;
        has_followers || self.was_read.swap(false, Relaxed)
    }

    /// Returns the requests for views if the writer of this key has to wait for one. The event loop then asks for it along
    /// with the write, which saves two wake-ups. Otherwise the writer must [note its change](Self::note_change).
    pub(crate) fn requests_for_write(&self, key: &[u8]) -> Option<Arc<Requests>> {
        let waits =
            (is_control(key) || self.writer_waits()) && *self.has_thread.lock().unwrap_or_else(PoisonError::into_inner);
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
