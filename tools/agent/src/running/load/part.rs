//! This agent's part in one load test: its subscription, its count, its share of the rumors, and its report.

use std::time::{Duration, Instant};

use bruit::Name;

use super::Loads;
use super::clock::Offset;
use super::count::{self, Count};
use super::publish::Share;
use super::reading::Reading;
use crate::protocol::load::{Phase, Reply, Run, Tally};
use crate::protocol::view::Route;
use crate::running::convert;
use crate::running::threads::locked;

/// How often to look whether all rumors have arrived, once the publisher has finished.
pub const SETTLE_EVERY: Duration = Duration::from_millis(20);

/// Dropping this value ends the subscription and deletes the count.
pub struct Part<'a> {
    loads: &'a Loads,
    _subscription: Reading,
    leader: Name,
    /// The offset of the leader's clock at the beginning.
    offset: Offset,
    share: Option<Share>,
    /// When this agent was first asked for its report.
    reports_since: Option<Instant>,
}

impl Drop for Part<'_> {
    fn drop(&mut self) {
        *locked(&self.loads.count) = None;
    }
}

impl<'a> Part<'a> {
    /// Begins to count the rumors of a run, or says why not.
    pub fn begin(loads: &'a Loads, leader: Name, run: &Run) -> Result<Self, String> {
        if run.phase != Phase::Prepare {
            return Err("restarted or cut off during the run".to_owned());
        }
        let offset = Offset::measure(&loads.cx, leader).ok_or("it gets no answer to the question for the time")?;
        let (before, mut count) = (count::counters(&loads.cx.handle), locked(&loads.count));
        if count.is_some() {
            return Err("it takes part in another load test".to_owned());
        }
        let subscription = Reading::begin(loads)?;
        *count = Some(Count::new(before, leader.id(), offset.estimate(), run));
        Ok(Self { loads, _subscription: subscription, leader, offset, share: None, reports_since: None })
    }

    /// Begins to publish this agent's share, unless it has done so.
    pub fn publish(&mut self, run: &Run) -> Reply {
        let (None, Some(share)) = (&self.share, run.share) else { return self.reply(run, None) };
        match Share::begin(&self.loads.cx.handle, share, self.offset.estimate()) {
            Ok(share) => self.share = Some(share),
            Err(error) => return Reply { run: run.run, cannot: Some(error.to_string()), ..Reply::default() },
        }
        self.reply(run, None)
    }

    /// Whether this agent has got a share to publish.
    pub const fn has_share(&self) -> bool {
        self.share.is_some()
    }

    /// Returns the reply about the progress.
    pub fn progress(&self, run: &Run) -> Reply {
        let tally = locked(&self.loads.count).as_mut().map(Count::progress);
        self.reply(run, tally)
    }

    fn reply(&self, run: &Run, tally: Option<Tally>) -> Reply {
        match self.share.as_ref().map(Share::progress).transpose() {
            Ok(published) => Reply { run: run.run, cannot: None, tally, published },
            Err(why) => Reply { run: run.run, cannot: Some(why), ..Reply::default() },
        }
    }

    /// Returns the number of rumors that this agent has published itself.
    fn own_rumors(&self, run: &Run) -> u64 {
        if self.leader == self.loads.cx.handle.name() {
            return run.by_leader;
        }
        self.share.as_ref().and_then(|share| share.progress().ok()).map_or(0, |done| done.published)
    }

    /// Returns the time at which the latest rumor of the run arrived.
    pub fn last_arrival(&self) -> Option<Instant> {
        locked(&self.loads.count).as_ref()?.last_arrival()
    }

    /// Counts traffic and processor time from now on, unless rumors of the run have arrived already. So the figures leave
    /// out the preparation of the load test.
    pub fn restart_counters(&self) {
        // Read the counters before taking the lock: the loop may take a while to answer, and rumors arrive meanwhile.
        let before = count::counters(&self.loads.cx.handle);
        if let Some(count) = locked(&self.loads.count).as_mut().filter(|count| count.last_arrival().is_none()) {
            count.begin(before);
        }
    }

    /// Returns the report once all rumors have arrived, or the time limit for missing ones is over.
    pub fn report(&mut self, run: &Run) -> Option<Reply> {
        let since = *self.reports_since.get_or_insert_with(Instant::now);
        let mut counting = locked(&self.loads.count);
        let (count, now) = (counting.as_mut()?, Instant::now());
        count.learn(run, self.own_rumors(run));
        if !count.is_complete(since, now) && now.duration_since(since) < Duration::from_millis(run.patience_ms) {
            return None;
        }
        let tally = count.tally(&self.loads.cx.handle);
        drop(counting);
        let clock_error_us = self.offset.error_us(Offset::measure(&self.loads.cx, self.leader));
        Some(self.reply(run, Some(Tally { clock_error_us, routes: self.troubled_routes(), ..tally })))
    }

    fn troubled_routes(&self) -> Vec<(String, Route)> {
        let (handle, mut found) = (&self.loads.cx.handle, Vec::new());
        let links = handle.links().unwrap_or_default();
        handle.visit_members(|member| {
            let route = convert::route(&links, member.id);
            if route.left_behind_ms.is_some()
                || route.link.is_some_and(|link| link.lossy || link.congested_ms.is_some())
            {
                found.push((member.name.to_owned(), route));
            }
        });
        found
    }
}
