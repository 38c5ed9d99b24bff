//! This agent's part in one load test: its subscription, its count, and its report.

use std::time::{Duration, Instant};

use bruit::{NodeId, Order, Topic};

use super::Loads;
use super::count::{self, Count};
use crate::protocol::load::{Phase, Reply, Run, TOPIC};
use crate::running::clients::rumor_subscriptions::RumorSubscription;
use crate::running::threads::locked;

/// How often to look whether all rumors have arrived, once the publisher has finished.
pub const SETTLE_EVERY: Duration = Duration::from_millis(20);

/// Dropping this value ends the subscription and deletes the count.
pub struct Part<'a> {
    loads: &'a Loads,
    _subscription: RumorSubscription<'a>,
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
    pub fn begin(loads: &'a Loads, publisher: NodeId, run: &Run) -> Result<Self, String> {
        if run.phase != Phase::Prepare {
            return Err("restarted or cut off during the run".to_owned());
        }
        let subscription = loads.subscriptions.add_silent(&loads.cx.handle, Topic::new(TOPIC), Order::Arrival);
        let subscription = subscription.map_err(|error| error.to_string())?;
        let (before, mut count) = (count::counters(&loads.cx.handle), locked(&loads.count));
        if count.is_some() {
            return Err("it takes part in another load test".to_owned());
        }
        *count = Some(Count::new(before, publisher, run));
        Ok(Self { loads, _subscription: subscription, reports_since: None })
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
        count.learn(run);
        if !count.is_complete(since, now) && now.duration_since(since) < Duration::from_millis(run.patience_ms) {
            return None;
        }
        Some(Reply { run: run.run, cannot: None, tally: Some(count.tally(&self.loads.cx.handle)) })
    }
}
