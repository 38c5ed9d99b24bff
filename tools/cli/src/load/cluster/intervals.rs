//! The figures of a load test for each interval, while it runs.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use bruit_agent::protocol::load::Reply;
use bruit_agent::protocol::measuring::{Ages, Published};
use bruit_agent::protocol::view::Distribution;
use bruit_agent::terminal::failure::{Code, Failure};
use bruit_agent::terminal::output::{self, micros};
use serde::Serialize;

use super::inquiry::Inquiry;
use super::member::Participant;
use super::shares::Shares;

/// The longest wait for the replies about an interval.
const REPLY_WITHIN: Duration = Duration::from_secs(2);

/// The figures of one interval.
#[derive(Debug, Serialize)]
pub struct Interval {
    /// Its end, in seconds since the first publication.
    until_s: f64,
    /// The rumors of all publishers.
    published_per_s: f64,
    /// The deliveries at all agents.
    delivered_per_s: f64,
    /// The ages of these deliveries.
    age_us: Distribution,
    /// The number of agents whose replies were late. Their deliveries count in a later interval.
    late: usize,
}

impl Interval {
    /// The line above those of the intervals.
    const HEAD: &str = "    time  published/s  delivered/s       p50       p99       max  late agents\n";

    /// Returns the figures as a line.
    fn line(&self) -> String {
        let Self { until_s, published_per_s, delivered_per_s, age_us, late } = self;
        let [p50, p99, max] =
            [age_us.p50, age_us.p99, age_us.max].map(|us| if age_us.count > 0 { micros(us) } else { "-".to_owned() });
        format!("{until_s:6.1} s {published_per_s:12.0} {delivered_per_s:12.0} {p50:>9} {p99:>9} {max:>9} {late:12}\n")
    }
}

/// The intervals so far, and the counts at the end of the last one.
#[derive(Debug)]
pub struct Intervals {
    pub all: Vec<Interval>,
    every: Duration,
    prints: bool,
    start: Instant,
    last_end: Duration,
    next_end: Duration,
    published: u64,
    delivered: BTreeMap<String, u64>,
}

impl Intervals {
    /// Begins the first interval, for these agents. With `prints`, each interval is printed when it ends.
    pub fn begin(every: Duration, agents: &[Participant], prints: bool) -> Result<Self, Failure> {
        if prints {
            output::print(Interval::HEAD)?;
        }
        let delivered = agents.iter().map(|agent| (agent.name.clone(), 0)).collect();
        let (start, last_end) = (Instant::now(), Duration::ZERO);
        Ok(Self { all: Vec::new(), every, prints, start, last_end, next_end: every, published: 0, delivered })
    }

    /// Takes the progress of the leader, and asks the agents about the present interval if that has ended. The last one
    /// ends with the leader's rumors, unless it is too short for a rate.
    pub fn follow(&mut self, inquiry: &mut Inquiry, shares: &mut Shares, leader: &Published) -> Result<(), Failure> {
        let now = self.start.elapsed();
        let has_ended = if leader.over { now >= self.last_end + self.every / 2 } else { now >= self.next_end };
        if !has_ended {
            return Ok(());
        }
        let replies = match inquiry.progress((self.every / 2).min(REPLY_WITHIN)) {
            // The leader has had no room for the question in time. The test goes on, and the interval with it.
            Err(no) if no.code == Code::Failed => return Ok(()),
            replies => replies?,
        };
        shares.note(&replies)?;
        let line = self.add(now, shares.with(leader).published, &replies).line();
        if self.prints { output::print(&line) } else { Ok(()) }
    }

    /// Adds the interval up to `end`. `published` counts from the start.
    fn add(&mut self, end: Duration, published: u64, replies: &BTreeMap<String, Reply>) -> &Interval {
        let (mut delivered, mut ages, mut late) = (0, Ages::default(), 0);
        for (name, before) in &mut self.delivered {
            let Some(tally) = replies.get(name).and_then(|reply| reply.tally.as_ref()) else {
                late += 1;
                continue;
            };
            delivered += tally.figures.delivered.saturating_sub(*before);
            *before = tally.figures.delivered;
            ages.merge(&tally.ages);
        }
        let seconds = end.saturating_sub(self.last_end).as_secs_f64();
        let interval = Interval {
            until_s: end.as_secs_f64(),
            published_per_s: published.saturating_sub(self.published) as f64 / seconds,
            delivered_per_s: delivered as f64 / seconds,
            age_us: ages.distribution(),
            late,
        };
        self.published = published;
        self.last_end = end;
        while self.next_end <= self.start.elapsed() {
            self.next_end += self.every;
        }
        self.all.push_mut(interval)
    }
}
