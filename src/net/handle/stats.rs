//! The calls that report on a node: its health, counters, histograms and data folder.

use core::time::Duration;
use std::sync::PoisonError;

use super::Handle;
use crate::net::channels::loop_group::LoopGroup;
use crate::net::channels::reports::Figures;
use crate::net::channels::storage::Storage;
use crate::net::lock_free::on_demand::OnDemand;
use crate::net::values::stats::{Info, Ranges, Stats};
use crate::net::wakeups::reader_backoff::poll_until;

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
            cluster: fixed.cluster.lock().unwrap_or_else(PoisonError::into_inner).clone(),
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
}
