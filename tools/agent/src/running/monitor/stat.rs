//! Builds the document with the counters and measurements.

use std::time::Duration;

use bruit::net::Stats;

use super::history::Monitor;
use super::minute;
use crate::protocol::view::{Distribution, Stat};
use crate::running::load;
use crate::running::shared::Shared;

/// Returns what the agent has counted and measured since its start, or in about the `last` time.
pub fn stat(shared: &Shared, monitor: &Monitor, last: Option<Duration>) -> Stat {
    let handle = &shared.cx.handle;
    let before = last.and_then(|last| monitor.minute.before(last));
    let (mut stats, uptime) = (handle.stats(), handle.info().uptime);
    let histograms = if let Some(before) = &before {
        subtract(&mut stats, &before.stats);
        let both = handle.ranges().into_iter().zip(&before.ranges);
        both.map(|(now, before)| (now.name, minute::between(Some(before), &now))).collect()
    } else {
        stats.histograms.iter().map(|figure| (figure.name, Distribution::new(figure.unit, figure.summary))).collect()
    };
    Stat {
        schema: 1,
        own: handle.name().to_string(),
        uptime_s: uptime.as_millis() as f64 / 1e3,
        over_s: before.map(|before| before.at.elapsed().as_millis() as f64 / 1e3),
        cpu_us: load::cpu_us(),
        counters: stats.counters.into_iter().collect(),
        io: stats.io.into_iter().collect(),
        drops: stats.drops.into_iter().map(|(reason, n)| (reason.name(), n)).collect(),
        received: stats.received.into_iter().map(|(kind, n)| (kind.name(), n)).collect(),
        sent: stats.sent.into_iter().map(|(kind, n)| (kind.name(), n)).collect(),
        histograms,
    }
}

fn subtract(now: &mut Stats, before: &Stats) {
    fn each<T>(now: &mut [(T, u64)], before: &[(T, u64)]) {
        now.iter_mut().zip(before).for_each(|((_, n), (_, earlier))| *n = n.saturating_sub(*earlier));
    }
    each(&mut now.counters, &before.counters);
    each(&mut now.io, &before.io);
    each(&mut now.drops, &before.drops);
    each(&mut now.received, &before.received);
    each(&mut now.sent, &before.sent);
}
