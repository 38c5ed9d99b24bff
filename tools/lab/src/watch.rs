//! Observes a cluster. Every 2 ms, the reports of the members are read, and the table of how members see each other is
//! updated. Measurements wait until this table meets a condition, such as that all members see a crash.

use std::time::{Duration, Instant};

use bruit_agent::terminal::failure::Failure;

use crate::cluster::Cluster;
use crate::interrupt;
use crate::views::{ViewChange, ViewErrors, ViewReport, Views};

/// The pause between two reads of the events of the nodes in this process. A time that is measured with these events
/// can be wrong by this much. Agents in other processes are measured more exactly, because a thread notes when each
/// line of their logs arrives.
pub const TICK: Duration = Duration::from_millis(2);
/// A member's table, which it returns on request, may differ for this long from the changes that it has reported,
/// because some reports may still be on their way.
const AGREE_WITHIN: Duration = Duration::from_secs(2);

/// A cluster that is being observed.
#[derive(Debug)]
pub struct Watch<C> {
    /// The observed cluster.
    pub cluster: C,
    /// The state in which each member sees the others, and the errors in these views.
    pub views: Views,
    reports: Vec<ViewReport>,
}

impl<C: Cluster> Watch<C> {
    /// Observes a cluster from its start.
    pub fn new(cluster: C) -> Self {
        let views = Views::new(cluster.members());
        Self { cluster, views, reports: Vec::new() }
    }

    /// Waits until a condition on the views is true, but not longer than `limit`. Returns the time at which the
    /// condition became true, or the present time if it was already true. Returns `None` if it did not become true in
    /// time.
    ///
    /// # Errors
    /// On Ctrl-C, or if a member does not answer.
    pub fn until(
        &mut self,
        limit: Duration,
        mut is_true: impl FnMut(&Views) -> bool,
    ) -> Result<Option<Instant>, Failure> {
        let began = Instant::now();
        if is_true(&self.views) {
            return Ok(Some(began));
        }
        loop {
            let last = began.elapsed() > limit;
            let mut came = None;
            self.step(|views, report| came = came.or_else(|| is_true(views).then_some(report.at)))?;
            if came.is_some() || last {
                return Ok(came);
            }
            std::thread::sleep(TICK);
        }
    }

    /// Observes the cluster for `time`. Calls `on` for each report of a member about how it sees another one, after the
    /// views have been updated.
    ///
    /// # Errors
    /// On Ctrl-C, or if a member does not answer.
    pub fn during(&mut self, time: Duration, mut on: impl FnMut(&Views, ViewReport)) -> Result<(), Failure> {
        let began = Instant::now();
        loop {
            let last = began.elapsed() >= time;
            self.step(&mut on)?;
            if last {
                return Ok(());
            }
            std::thread::sleep(TICK);
        }
    }

    /// Applies all new reports of the members to the views, and calls `on` for each report.
    fn step(&mut self, mut on: impl FnMut(&Views, ViewReport)) -> Result<(), Failure> {
        interrupt::check()?;
        let mut report = std::mem::take(&mut self.reports);
        self.cluster.take_reports(&mut report);
        let lost = report.iter().find(|report| report.change == ViewChange::ReportsLost).copied();
        for report in report.drain(..) {
            if self.views.apply(report) {
                on(&self.views, report);
            }
        }
        self.reports = report;
        if lost.is_some() {
            self.ask_all()?;
        }
        lost.into_iter().for_each(|lost| on(&self.views, lost));
        Ok(())
    }

    fn ask_all(&mut self) -> Result<(), Failure> {
        for by in self.views.present().collect::<Vec<_>>() {
            let answer = self.cluster.member_table(by)?;
            self.views.replace(by, &answer);
        }
        Ok(())
    }

    /// Returns the errors in the members' views so far, such as living members that were declared dead.
    pub fn view_errors(&mut self) -> Result<ViewErrors, Failure> {
        let disagreements = self.disagreements()?;
        Ok(self.views.view_errors(disagreements))
    }

    /// Compares the views, which are built from reports, with the member tables that the members return on request.
    /// Returns for how many pairs of members the two still differ after [`AGREE_WITHIN`]. It is 0 unless a member
    /// failed to report an event.
    fn disagreements(&mut self) -> Result<usize, Failure> {
        let began = Instant::now();
        loop {
            self.step(|_, _| {})?;
            let mut differ = 0;
            for by in self.views.present().collect::<Vec<_>>() {
                let answer = self.cluster.member_table(by)?;
                let of = |of: usize| answer.iter().find(|(member, _)| *member == of).map(|(_, state)| *state);
                differ += (0..self.views.members()).filter(|&m| m != by && of(m) != self.views.state(by, m)).count();
            }
            if differ == 0 || began.elapsed() > AGREE_WITHIN {
                return Ok(differ);
            }
            std::thread::sleep(Duration::from_millis(100));
        }
    }
}
