//! Counts the rumors of one load test at this agent, and their ages. All memory is allocated when the count begins.

use std::time::{Duration, Instant};

use bruit::NodeId;
use bruit::net::{Delivery, Handle};

use super::clock;
use crate::protocol::load::{Run, Stamp, Tally};
use crate::protocol::measuring::counters::{of_node, since};
use crate::protocol::measuring::{Ages, Figures};
use crate::terminal::processor;

/// If the agent reads too slowly, deliveries are lost, and it cannot tell which rumors they were. Once no rumor of the
/// load test has arrived for this long, the agent assumes that the missing ones are among them.
const QUIET_FOR: Duration = Duration::from_secs(1);

/// The numbers that this agent has counted since the beginning of a run, which is one load test.
#[derive(Debug)]
pub struct Count {
    leader: NodeId,
    /// Whether other members than the leader publish too.
    has_several: bool,
    /// How far the leader's clock is ahead.
    offset_us: i64,
    run: u32,
    /// The sequence number of the leader's last rumor before the load test.
    after: u64,
    /// The sequence number of the leader's last rumor of the load test, or `u64::MAX` until it is known.
    last: u64,
    /// The number of rumors that the others have published, once it is known.
    published: Option<u64>,
    heard: Figures,
    /// The ages up to the last reply about the progress, and those since then.
    ages: Ages,
    recent: Ages,
    /// The ages that the node has estimated, if the run asks for them.
    transit: Option<Ages>,
    /// The times at which the first and the latest rumor of the load test arrived.
    arrived: Option<(Instant, Instant)>,
    /// The counters of the agent when the load test began. They are subtracted from later ones.
    before: Figures,
}

impl Count {
    /// Begins to count the rumors of a load test. `before` has the agent's present counters.
    pub fn new(before: Figures, leader: NodeId, offset_us: i64, run: &Run) -> Self {
        Self {
            leader,
            has_several: run.has_several,
            offset_us,
            run: run.run,
            after: run.after,
            last: u64::MAX,
            published: None,
            heard: Figures::default(),
            ages: Ages::default(),
            recent: Ages::default(),
            transit: run.with_transit.then(Ages::default),
            arrived: None,
            before,
        }
    }

    /// Begins to count traffic and processor time. `before` holds the present counters, which are subtracted from later
    /// ones.
    pub const fn begin(&mut self, before: Figures) {
        self.before = before;
    }

    /// Returns the time at which the latest rumor of the load test arrived.
    pub fn last_arrival(&self) -> Option<Instant> {
        self.arrived.map(|(_, last)| last)
    }

    /// Counts a rumor of the load test that the node delivers, or a loss that it reports.
    pub fn take(&mut self, delivery: &Delivery<&[u8]>) {
        match delivery {
            Delivery::Rumor(rumor) if rumor.id.origin != self.leader || rumor.id.sequence > self.after => {
                let Some(stamp) = Stamp::decode(rumor.payload).filter(|stamp| stamp.run == self.run) else { return };
                let now = Instant::now();
                self.heard.delivered += 1;
                self.arrived = Some((self.arrived.map_or(now, |(first, _)| first), now));
                self.recent.record(stamp.age(clock::micros_at(now).wrapping_add(self.offset_us)));
                if let Some(transit) = &mut self.transit {
                    transit.record(rumor.age);
                }
            }
            Delivery::Lost { origin, from, to, .. } if *origin == self.leader => {
                self.heard.lost += (to.min(&self.last) + 1).saturating_sub(*from.max(&(self.after + 1)));
            }
            Delivery::Lost { from, to, .. } if self.has_several => self.heard.lost += (to + 1).saturating_sub(*from),
            Delivery::Resync { lost } => self.heard.unread += lost,
            Delivery::Rumor(_) | Delivery::Lost { .. } | Delivery::Reread { .. } => {}
        }
    }

    /// Stores how many rumors were published, and the sequence number of the last one, as far as `run` says so. This
    /// agent does not receive its `own` rumors.
    pub fn learn(&mut self, run: &Run, own: u64) {
        self.published = run.published.map(|all| all.saturating_sub(own));
        self.last = run.last.unwrap_or(u64::MAX);
    }

    /// Whether every published rumor has arrived or is known to be lost. `since` is the time at which this agent
    /// learned that the publisher had finished.
    pub fn is_complete(&self, since: Instant, now: Instant) -> bool {
        let Some(missing) = self.missing() else { return false };
        let last = self.arrived.map_or(since, |(_, last)| last.max(since));
        missing == 0 || missing <= self.heard.unread && now.duration_since(last) >= QUIET_FOR
    }

    /// Returns the number of published rumors that have not arrived and were not reported as lost, once it is known how
    /// many were published.
    fn missing(&self) -> Option<u64> {
        Some(self.published?.saturating_sub(self.heard.delivered + self.heard.lost))
    }

    /// Returns the number of lost rumors of the load test. The reported ranges can include rumors of other topics.
    fn lost(&self) -> u64 {
        self.heard.lost.min(self.published.unwrap_or(u64::MAX).saturating_sub(self.heard.delivered))
    }

    /// Returns the number of deliveries so far, and the ages since the last call.
    pub fn progress(&mut self) -> Tally {
        self.ages.merge(&self.recent);
        let figures = Figures { delivered: self.heard.delivered, ..Figures::default() };
        Tally { figures, ages: std::mem::take(&mut self.recent), ..Tally::default() }
    }

    /// Returns all that this agent has counted in the load test so far.
    pub fn tally(&self, handle: &Handle) -> Tally {
        let mut ages = self.ages.clone();
        ages.merge(&self.recent);
        let span = self.arrived.map_or(Duration::ZERO, |(first, last)| last.duration_since(first));
        let figures = Figures {
            delivered: self.heard.delivered,
            lost: self.lost(),
            // Some deliveries were lost because the agent read too slowly. Count at most as many of them as rumors of
            // the load test are missing, because the rest were other rumors.
            unread: self.missing().map_or(self.heard.unread, |missing| missing.min(self.heard.unread)),
            span_us: micros(span),
            ..since(counters(handle), self.before)
        };
        Tally { figures, ages, transit: self.transit.clone().unwrap_or_default(), ..Tally::default() }
    }
}

/// Returns the processor time that this process has used so far, in microseconds. Returns 0 if the system does not
/// report it.
pub fn cpu_us() -> u64 {
    micros(processor::process_time().unwrap_or_default())
}

fn micros(time: Duration) -> u64 {
    u64::try_from(time.as_micros()).unwrap_or(u64::MAX)
}

/// Returns the agent's counters of rumors, traffic and processor time, counted from its start.
pub fn counters(handle: &Handle) -> Figures {
    let of_node = of_node(&handle.stats());
    Figures { cpu_us: cpu_us(), ..of_node }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::load::Phase;

    #[test]
    fn unread_rumors_of_others_do_not_complete_a_run() {
        let publisher = NodeId::from_u64(1);
        let run = Run {
            run: 1,
            phase: Phase::Report,
            after: 0,
            last: Some(9),
            published: Some(9),
            by_leader: 9,
            patience_ms: 0,
            with_transit: false,
            has_several: false,
            share: None,
        };
        let mut count = Count::new(Figures::default(), publisher, 0, &run);
        count.learn(&run, 0);
        let begin = Instant::now();
        let lost = |from, to| Delivery::Lost { origin: publisher, boot: 1, from, to };
        count.take(&lost(1, 4));
        count.take(&Delivery::Resync { lost: 1_000 });
        assert!(!count.is_complete(begin, begin), "five rumors may still arrive");
        assert!(count.is_complete(begin, begin + QUIET_FOR), "they were among the unread ones");
        count.take(&lost(5, 9));
        assert!(count.is_complete(begin, begin));
        count.learn(&Run { published: Some(6), ..run }, 0);
        assert_eq!(count.lost(), 6, "the other three had other topics");
    }
}
