//! The counters that a load test reports. When they are read from a node or an agent, those about single rumors stay 0:
//! a reader counts them.

use bruit::net::Stats;
use bruit::wire::Kind;
use serde::{Deserialize, Serialize};

use crate::protocol::view::Stat;

/// The name of the histogram that says how late timers fired.
const LATENESS: &str = "timer_lateness";

const fn is_zero(n: &u64) -> bool {
    *n == 0
}

/// Declares the struct `Figures` from a list of names with doc comments. A figure that is 0 is left out of the JSON
/// text.
macro_rules! figures {
    ($($(#[$doc:meta])* $name:ident,)*) => {
        /// The figures that one agent has counted during a load test.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
        #[serde(default)]
        pub struct Figures {
            $($(#[$doc])* #[serde(skip_serializing_if = "is_zero")] pub $name: u64,)*
        }
    };
}

figures! {
    /// Rumors of the load test that arrived at the agent.
    delivered,
    /// Rumors of the load test that the node reported as lost, because no member had them any more.
    lost,
    /// Rumors that were lost because the agent read too slowly.
    unread,
    /// Microseconds from the arrival of the first rumor of the load test to that of the last.
    span_us,
    /// Rumors of any publisher that arrived for the first time.
    new,
    /// Received copies of rumors that the node already had.
    known,
    /// Received datagrams with rumors.
    with_rumors,
    /// Datagrams sent.
    datagrams,
    /// Bytes of UDP payload sent.
    sent,
    /// Bytes of UDP payload received.
    received,
    /// Datagrams that the kernel dropped because the event loop was too slow.
    kernel_drops,
    /// Microseconds of processor time of the agent's process.
    cpu_us,
    /// How late timers have run since the start of the agent: the 99th percentile, in microseconds.
    late_p99_us,
    /// How late timers have run since the start of the agent: the maximum, in microseconds.
    late_max_us,
}

/// Returns the counters of a node in this process since its start, without processor time.
pub fn of_node(stats: &Stats) -> Figures {
    let late = stats.histograms.iter().find(|figure| figure.name == LATENESS).map(|figure| figure.summary);
    Figures {
        // The rumors of a datagram normally share one section.
        with_rumors: stats.received.iter().find(|(kind, _)| *kind == Kind::Rumors).map_or(0, |(_, n)| *n),
        kernel_drops: named(&stats.io, "kernel_drops"),
        late_p99_us: late.map_or(0, |late| late.p99),
        late_max_us: late.map_or(0, |late| late.max),
        ..traffic(&stats.counters)
    }
}

/// Returns the counters of an agent since its start, from its `stat` document.
pub fn of_agent(stat: &Stat) -> Figures {
    let late = stat.histograms.get(LATENESS);
    Figures {
        with_rumors: named(&stat.received.0, Kind::Rumors.name()),
        kernel_drops: named(&stat.io.0, "kernel_drops"),
        cpu_us: stat.cpu_us,
        late_p99_us: late.map_or(0, |late| late.p99),
        late_max_us: late.map_or(0, |late| late.max),
        ..traffic(&stat.counters.0)
    }
}

fn traffic(counters: &[(impl AsRef<str>, u64)]) -> Figures {
    Figures {
        new: named(counters, "rumors_new"),
        known: named(counters, "rumors_known"),
        datagrams: named(counters, "datagrams_sent"),
        sent: named(counters, "bytes_sent"),
        received: named(counters, "bytes_received"),
        ..Figures::default()
    }
}

/// Returns the counter with this name, or 0 if there is none.
pub fn named(counters: &[(impl AsRef<str>, u64)], name: &str) -> u64 {
    counters.iter().find(|(known, _)| known.as_ref() == name).map_or(0, |(_, n)| *n)
}

/// Returns how much the counters have grown since an earlier moment. The lateness of timers is that of `now`.
pub fn since(now: Figures, earlier: Figures) -> Figures {
    combine(now, earlier, u64::saturating_sub)
}

/// Returns the sum of the counters of two nodes. Each span of time is the longer of the two.
pub fn sum(a: Figures, b: Figures) -> Figures {
    let (late_p99_us, late_max_us) = (a.late_p99_us.max(b.late_p99_us), a.late_max_us.max(b.late_max_us));
    Figures { span_us: a.span_us.max(b.span_us), late_p99_us, late_max_us, ..combine(a, b, u64::saturating_add) }
}

fn combine(a: Figures, b: Figures, both: fn(u64, u64) -> u64) -> Figures {
    Figures {
        delivered: both(a.delivered, b.delivered),
        lost: both(a.lost, b.lost),
        unread: both(a.unread, b.unread),
        new: both(a.new, b.new),
        known: both(a.known, b.known),
        with_rumors: both(a.with_rumors, b.with_rumors),
        datagrams: both(a.datagrams, b.datagrams),
        sent: both(a.sent, b.sent),
        received: both(a.received, b.received),
        kernel_drops: both(a.kernel_drops, b.kernel_drops),
        cpu_us: both(a.cpu_us, b.cpu_us),
        ..a
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lateness_is_neither_added_nor_subtracted() {
        let of = |sent, late_max_us| Figures { sent, late_max_us, ..Figures::default() };
        assert_eq!(sum(of(5, 20), of(3, 30)), of(8, 30));
        assert_eq!(since(of(5, 30), of(3, 20)), of(2, 30));
        assert_eq!(since(of(3, 20), of(5, 30)), of(0, 20), "an agent has restarted");
    }
}
