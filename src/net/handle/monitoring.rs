//! The calls that observe a node: its health, counters, histograms and data folder, and the [`Tap`], through which tools
//! read along without taking anything from the program.

use core::sync::atomic::AtomicBool;
use core::sync::atomic::Ordering::SeqCst;
use core::time::Duration;

use super::Handle;
use crate::events::{Event, Notice};
use crate::net::channels::events::{TapQueue, TapQueues, WATCHES_MAX};
use crate::net::channels::loop_group::LoopGroup;
use crate::net::channels::reports::Figures;
use crate::net::channels::storage::Storage;
use crate::net::error::CommandError;
use crate::net::lock::Lock;
use crate::net::lock_free::on_demand::OnDemand;
use crate::net::values::{Change, Info, Ranges, Stats};
use crate::net::wakeups::reader_backoff::poll_until;
use crate::state::TappedKeys;
use crate::types::{Refusal, Span};
use crate::wire::KEY_MAX;

/// The time that a reader waits for the event loop to publish present values, such as its counters. After this time,
/// the reader uses the values that were published last.
const FIGURES_WITHIN: Duration = Duration::from_millis(100);

/// # Monitoring
impl Handle {
    /// Returns the node's identity, its health, and how full its tables and queues are. Waits up to 100 ms for the
    /// event loop to report how full they are. Everything else is read without the loop.
    #[must_use]
    pub fn info(&self) -> Info {
        let figures = self.figures();
        let shared = &*self.0.shared;
        let (fixed, vitals, now) = (&shared.fixed, &shared.vitals, shared.now());
        Info {
            name: fixed.name,
            id: fixed.id,
            boot: fixed.boot,
            cluster: fixed.cluster.locked().clone(),
            zone: fixed.zone.to_string(),
            addr: shared.advertised.get(),
            local_addr: fixed.local_addr,
            phase: vitals.phase(),
            health: vitals.health(),
            membership_fingerprint: vitals.fingerprint(),
            state_fingerprint: vitals.state_fingerprint(),
            uptime: shared.uptime().into(),
            since_last_round: now.since(vitals.round_at()).into(),
            limits: figures.usage,
            memory_bytes: self.memory_bytes(),
            io: vitals.io(),
            recv_buffer: fixed.recv_buffer,
            send_buffer: fixed.send_buffer,
            age: figures.stats.age,
        }
    }

    fn memory_bytes(&self) -> usize {
        let others = self.0.rumor_loops();
        let shared = if others.is_empty() { 0 } else { LoopGroup::memory_bytes() };
        self.0.shared.fixed.memory_bytes
            + self.0.shared.folder.get().map_or(0, |status| status.memory_bytes)
            + shared
            + others.iter().map(|other| other.memory_bytes() + shared).sum::<usize>()
    }

    /// Returns all counters and histograms. Asks the event loop for the present values and waits up to 100 ms for them.
    /// If the loop hangs or has ended, returns the last published values, with their age.
    #[must_use]
    pub fn stats(&self) -> Stats {
        self.figures().stats
    }

    /// Returns a histogram of each measured duration: the number of measurements in each range. To see what happened
    /// between two calls, subtract the earlier counts from the later ones. The quantiles that [`Handle::stats`] returns
    /// cannot be subtracted. Waits for the event loop as [`Handle::stats`] does.
    #[doc(hidden)]
    #[must_use]
    pub fn ranges(&self) -> Vec<Ranges> {
        self.refresh(&self.0.shared.reports.ranges);
        let mut ranges = self.0.shared.reports.read_ranges();
        for other in self.0.rumor_loops() {
            ranges.iter_mut().zip(&other.ranges()).for_each(|(all, some)| all.add(some));
        }
        ranges
    }

    /// Returns the state of the [data folder](crate::net::Builder::data_dir), or `None` if the node has none. Waits
    /// neither for the event loop nor for the disk.
    #[must_use]
    pub fn storage(&self) -> Option<Storage> {
        Some(self.0.shared.folder.get()?.read())
    }

    /// Returns the node's present counters and histograms, and how full its tables are. If the event loop does not
    /// answer in time, returns the values that were published last.
    fn figures(&self) -> Figures {
        let shared = &*self.0.shared;
        self.refresh(&shared.reports.figures);
        let mut figures = shared.reports.read_figures();
        figures.stats.age = shared.now().since(figures.at).into();
        self.0.rumor_loops().iter().for_each(|other| figures.add(&other.figures()));
        figures
    }

    /// Asks the event loop to publish fresh values, and waits until it has, but not longer than [`FIGURES_WITHIN`].
    pub(super) fn refresh(&self, values: &OnDemand) {
        let (shared, request) = (&*self.0.shared, values.request());
        shared.wake();
        poll_until(FIGURES_WITHIN, || (values.is_answered(request) || shared.has_stopped()).then_some(()));
    }

    /// Makes a call about the survey. A node has only one, and the program takes precedence over a tap.
    pub(super) fn with_survey<T>(&self, call: impl FnOnce() -> Result<T, CommandError>) -> Result<T, CommandError> {
        let shared = &*self.0.shared;
        let mut surveyed_at = shared.surveyed_at.locked();
        if self.1.is_some() {
            *surveyed_at = Some(shared.now());
            drop(surveyed_at);
        } else if surveyed_at.is_some_and(|at| shared.now().since(at) < SURVEY_KEPT) {
            return Err(CommandError::SurveyInUse);
        }
        // A tap holds the lock during its call, so that the call cannot overtake one of the program.
        call()
    }
}

/// The survey belongs to the program for this time after each of its calls about it.
const SURVEY_KEPT: Span = Span::secs(2);

/// A second reader of a node. It gets copies of all events, notices and conflicts, and has watches of its own. If it
/// reads too slowly, it loses items as a program does. One thread can read each kind.
///
/// This is for the crate `bruit-agent`, and no stable part of the library.
#[derive(Debug)]
pub struct Tap {
    handle: Handle,
    is_interrupted: AtomicBool,
    is_closed: AtomicBool,
}

impl Tap {
    /// Begins to read. Returns `None` if the node has another tap.
    #[must_use]
    pub fn open(node: &Handle) -> Option<Self> {
        let queues = node.0.shared.tap.get_or_init(TapQueues::new);
        if queues.is_open.swap(true, SeqCst) {
            return None;
        }
        queues.clear();
        Some(Self {
            handle: node.as_guest(),
            is_interrupted: AtomicBool::new(false),
            is_closed: AtomicBool::new(false),
        })
    }

    /// Returns a handle that does not keep the node alive. While the program uses the node's survey, the calls of this
    /// handle about surveys fail with [`CommandError::SurveyInUse`].
    #[must_use]
    pub const fn handle(&self) -> &Handle {
        &self.handle
    }

    /// Like [`Handle::next_event`], but may return `None` early.
    #[must_use]
    pub fn next_event(&self, timeout: Duration) -> Option<Event> {
        self.take(&self.queues().events, timeout)
    }

    /// Like [`Handle::next_notice`], but may return `None` early.
    #[must_use]
    pub fn next_notice(&self, timeout: Duration) -> Option<Notice> {
        self.take(&self.queues().notices, timeout)
    }

    /// Like [`Handle::next_change`], but may return `None` early. Omits the keys that only follow their owner.
    #[must_use]
    pub fn next_change(&self, timeout: Duration) -> Option<Change> {
        self.take(&self.queues().changes, timeout)
    }

    /// Begins or ends to watch a prefix.
    ///
    /// # Errors
    /// As [`Handle::watch_prefix`], and when the tap [has ended](Tap::has_ended).
    pub fn set_watched(&self, prefix: &[u8], is_watched: bool) -> Result<(), CommandError> {
        if self.has_ended() {
            return Err(CommandError::Stopped);
        }
        if prefix.len() > KEY_MAX {
            return Err(CommandError::Refused(Refusal::KeyLength { got: prefix.len(), max: KEY_MAX }));
        }
        let prefix = prefix.to_vec();
        if !is_watched {
            return self.change_watches(move |keys| keys.watches.remove(&prefix));
        }
        let has_room = self.change_watches(move |keys| keys.watches.add(&prefix))?;
        has_room.then_some(()).ok_or(CommandError::Refused(Refusal::TooManyWatches { max: WATCHES_MAX }))
    }

    fn change_watches<R: Send + 'static>(
        &self,
        change: impl Fn(&mut TappedKeys) -> R + Send + 'static,
    ) -> Result<R, CommandError> {
        let changed =
            self.handle.0.commands.call(move |turn| turn.shared.tap.get()?.keys_in(turn.node).map(&change))?;
        changed.ok_or(CommandError::Stopped)
    }

    /// Whether the node has ended, or [`Tap::interrupt`] was called. No call waits from then on.
    #[must_use]
    pub fn has_ended(&self) -> bool {
        self.is_interrupted.load(SeqCst) || self.handle.0.shared.has_stopped()
    }

    /// Makes the threads that wait for an item return.
    pub fn interrupt(&self) {
        if !self.is_interrupted.swap(true, SeqCst) {
            self.queues().wake_readers();
        }
    }

    /// Ends the copies and the watches, so that the node can get another tap. Dropping the tap does this too.
    pub fn close(&self) {
        self.interrupt();
        if !self.is_closed.swap(true, SeqCst) {
            // Ignore an error: the node has ended, or its loop hangs and gets the request later.
            let _ = self.change_watches(|keys| keys.watches.clear());
            self.queues().is_open.store(false, SeqCst);
        }
    }

    fn queues(&self) -> &TapQueues {
        self.handle.0.shared.tap.get().expect("`open` has created them")
    }

    fn take<T>(&self, queue: &TapQueue<T>, timeout: Duration) -> Option<T> {
        if self.is_interrupted.load(SeqCst) {
            return None;
        }
        queue.take(if self.has_ended() { Duration::ZERO } else { timeout })
    }
}

impl Drop for Tap {
    fn drop(&mut self) {
        self.close();
    }
}
