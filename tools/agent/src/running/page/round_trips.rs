//! Remembers how the smoothed round-trip times have changed. The node measures them by its probes, so this sends nothing.

use std::collections::{HashMap, VecDeque};
use std::time::{Duration, Instant};

use bruit::NodeId;
use bruit::net::Handle;
use serde::Serialize;

use crate::running::convert;

/// The time between two looks at the member table.
const EVERY: Duration = Duration::from_secs(5);
/// This many changes are kept, for all members together.
const KEPT: usize = 8_192;
/// The most changes of one member in an answer.
const SHOWN: usize = 120;

/// The last changes of the round-trip times, in microseconds.
#[derive(Debug, Default)]
pub struct RoundTrips {
    due: Option<Instant>,
    /// The times at the last look.
    last: HashMap<NodeId, u64>,
    /// The changes, the oldest first.
    changes: VecDeque<(NodeId, Instant, u64)>,
}

/// A round-trip time, as the page gets it.
#[derive(Debug, Serialize)]
pub struct Point {
    ago_ms: u64,
    rtt_us: u64,
}

impl RoundTrips {
    /// Looks at the member table if that is due. Returns when it is due again.
    pub fn sample(&mut self, handle: &Handle) -> Instant {
        let now = Instant::now();
        if let Some(due) = self.due.filter(|due| *due > now) {
            return due;
        }
        let mut times = HashMap::with_capacity(self.last.len());
        handle.visit_members(|member| times.extend(member.rtt.map(|rtt| (member.id, rtt.as_micros()))));
        self.note(times, now);
        *self.due.insert(now + EVERY)
    }

    /// Notes the times that have changed. An unchanged one has not been measured again.
    fn note(&mut self, times: HashMap<NodeId, u64>, now: Instant) {
        for (id, time) in times.iter().filter(|(id, time)| self.last.get(id) != Some(time)) {
            if self.changes.len() == KEPT {
                self.changes.pop_front();
            }
            self.changes.push_back((*id, now, *time));
        }
        self.last = times;
    }

    /// Returns the last changes of a member, the newest first.
    pub fn of(&self, member: NodeId) -> Vec<Point> {
        let changes = self.changes.iter().rev().filter(|(id, ..)| *id == member).take(SHOWN);
        changes.map(|(_, at, rtt_us)| Point { ago_ms: convert::millis(at.elapsed()), rtt_us: *rtt_us }).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_bounded_number_of_changes_is_kept() {
        let (mut trips, [steady, changing]) = (RoundTrips::default(), [1, 2].map(NodeId::from_u64));
        let mut note = |times: std::ops::Range<u64>| {
            times.for_each(|time| trips.note([(steady, 7), (changing, time)].into(), Instant::now()));
            (trips.changes.len(), trips.of(steady).len(), trips.of(changing).len())
        };
        assert_eq!(note(0..3), (4, 1, 3));
        assert_eq!(note(3..2 * KEPT as u64), (KEPT, 0, SHOWN));
    }
}
