//! Reports what happens to a node as events of the crate `tracing`, so that it appears in the log of the program.
//!
//! Nobody who sends datagrams can flood that log. Events and notices have a budget, dropped datagrams and errors of the
//! socket are only reported as sums, and rumors and changes of keys are left out. While no subscriber is interested,
//! nothing is formatted.

use tracing::field::display;

use crate::bounded::TokenBucket;
use crate::config::Standing;
use crate::events::{Event, Notice};
use crate::net::system::counters::IoCounters;
use crate::node::Node;
use crate::text::Severity;
use crate::types::{DropReason, Instant, Name, Span};

/// The target under which all reports appear in `tracing`.
const TARGET: &str = "bruit";
/// The number of events and notices that are reported in a second, after the first [`AT_ONCE`].
const PER_SECOND: u32 = 10;
/// The number of events and notices that are reported at once. When a cluster of up to this many members starts, the
/// log has no gap.
const AT_ONCE: u32 = 500;
/// The time between two reports about one counter.
const SUMS_EVERY: Span = Span::secs(10);

/// Reads one counter of the event loop.
type ReadCounter = fn(&IoCounters) -> u64;

/// The counters of the event loop that show an error of the socket, with their names.
const SOCKET_ERRORS: [(&str, ReadCounter); 9] = [
    ("kernel_drops", |io| io.kernel_drops),
    ("receive_errors", |io| io.receive_errors),
    ("lost_forbidden", |io| io.lost_forbidden),
    ("lost_no_buffers", |io| io.lost_no_buffers),
    ("lost_too_long", |io| io.lost_too_long),
    ("lost_no_route", |io| io.lost_no_route),
    ("lost_family", |io| io.lost_family),
    ("lost_other", |io| io.lost_other),
    ("errors_other", |io| io.errors_other),
];

/// Emits an event with the level for a severity. `tracing` requires a constant level at each call, so each severity has
/// a call of its own.
macro_rules! emit {
    ($severity:expr, $($rest:tt)+) => {
        match $severity {
            Severity::Info => tracing::info!(target: TARGET, $($rest)+),
            Severity::Warn => tracing::warn!(target: TARGET, $($rest)+),
            Severity::Error => tracing::error!(target: TARGET, $($rest)+),
        }
    };
}

/// Whether a subscriber is interested in events of this severity.
fn is_wanted(severity: Severity) -> bool {
    match severity {
        Severity::Info => tracing::enabled!(target: TARGET, tracing::Level::INFO),
        Severity::Warn => tracing::enabled!(target: TARGET, tracing::Level::WARN),
        Severity::Error => tracing::enabled!(target: TARGET, tracing::Level::ERROR),
    }
}

/// The state of a node's logging: its rate limit, and the counter values that were logged last.
#[derive(Debug)]
pub(crate) struct Traces {
    node: Name,
    budget: TokenBucket,
    standing: Option<Standing>,
    /// The number of events and notices that were not reported, because too many came in a short time.
    left_out: u64,
    left_out_sum: Sum,
    dropped: [Sum; DropReason::ALL.len()],
    socket_errors: [Sum; SOCKET_ERRORS.len()],
}

/// The last report about a counter.
#[derive(Clone, Copy, Debug)]
struct Sum {
    /// The value of the counter at the last report about it.
    reported: u64,
    /// The time before which this counter is not reported again.
    not_before: Instant,
}

impl Sum {
    const NOTHING: Self = Self { reported: 0, not_before: Instant::ZERO };

    /// Returns by how much the counter has grown since the last report. Returns `None` if it has not grown, or if the
    /// last report was a short while ago.
    fn next(&mut self, now: Instant, value: u64) -> Option<u64> {
        if value <= self.reported || now < self.not_before {
            return None;
        }
        self.not_before = now + SUMS_EVERY;
        Some(value - core::mem::replace(&mut self.reported, value))
    }
}

impl Traces {
    pub(crate) fn new(node: Name) -> Self {
        Self {
            node,
            budget: TokenBucket::new(PER_SECOND, AT_ONCE),
            standing: None,
            left_out: 0,
            left_out_sum: Sum::NOTHING,
            dropped: [Sum::NOTHING; DropReason::ALL.len()],
            socket_errors: [Sum::NOTHING; SOCKET_ERRORS.len()],
        }
    }

    /// Whether to report an event or a notice of this severity now.
    fn may_report(&mut self, now: Instant, severity: Severity) -> bool {
        let wanted = is_wanted(severity);
        let paid = wanted && self.budget.spend(now, 1);
        self.left_out += u64::from(wanted && !paid);
        paid
    }

    pub(crate) fn report_event(&mut self, now: Instant, event: &Event) {
        let is_data = matches!(event, Event::Rumor(_) | Event::Changed(_));
        if is_data || !self.may_report(now, event.severity()) {
            return;
        }
        let (node, member) = (self.node.as_str(), event.member());
        let (name, addr) = (member.map(|member| member.name.as_str()), member.map(|member| display(member.addr)));
        emit!(event.severity(), node, event = event.name(), member = name, addr, "{event}");
    }

    pub(crate) fn report_unsent(&self, rumors: u32) {
        let node = self.node.as_str();
        tracing::warn!(target: TARGET, node, event = "rumors_unsent", rumors, "rumors that end unsent with this node: {rumors}");
    }

    pub(crate) fn report_notice(&mut self, now: Instant, notice: &Notice) {
        if self.may_report(now, notice.severity()) {
            emit!(notice.severity(), node = self.node.as_str(), event = notice.name(), "{notice}");
        }
    }

    /// Reports whether the node has begun or ceased to see a majority of the voters, how many datagrams were dropped,
    /// and how many errors the socket had.
    pub(crate) fn report_sums(&mut self, now: Instant, node: &Node, io: &IoCounters) {
        if !is_wanted(Severity::Warn) {
            return;
        }
        self.report_standing(now, node);
        let name = self.node.as_str();
        for (reason, sum) in DropReason::ALL.iter().zip(&mut self.dropped) {
            if let Some(datagrams) = sum.next(now, node.counters().dropped(*reason)) {
                let reason = reason.name();
                emit!(Severity::Info, node = name, event = "dropped", reason, datagrams, "datagrams were dropped");
            }
        }
        for ((counter, value), sum) in SOCKET_ERRORS.iter().zip(&mut self.socket_errors) {
            if let Some(errors) = sum.next(now, value(io)) {
                emit!(Severity::Warn, node = name, event = "socket_errors", counter, errors, "the socket had errors");
            }
        }
        if let Some(events) = self.left_out_sum.next(now, self.left_out) {
            emit!(Severity::Warn, node = name, event = "left_out", events, "there were too many events to report all");
        }
    }

    fn report_standing(&mut self, now: Instant, node: &Node) {
        let (Some(seen), crate::types::Phase::Joined) = (node.seen_voters(), node.phase()) else { return };
        let standing = seen.standing();
        let severity = match standing {
            Standing::Majority | Standing::Undeclared => Severity::Info,
            Standing::Minority => Severity::Warn,
        };
        if self.standing.replace(standing) != Some(standing) && self.may_report(now, severity) {
            let (node, standing) = (self.node.as_str(), standing.name());
            emit!(severity, node, event = "standing", standing, "{seen}");
        }
    }
}

#[cfg(test)]
mod tests {
    use tracing::span::{Attributes, Id, Record};
    use tracing::{Metadata, Subscriber};

    use super::*;

    /// A subscriber that wants all events, and keeps none.
    struct Wanting;

    impl Subscriber for Wanting {
        fn enabled(&self, _: &Metadata<'_>) -> bool {
            true
        }
        fn new_span(&self, _: &Attributes<'_>) -> Id {
            Id::from_u64(1)
        }
        fn record(&self, _: &Id, _: &Record<'_>) {}
        fn record_follows_from(&self, _: &Id, _: &Id) {}
        fn event(&self, _: &tracing::Event<'_>) {}
        fn enter(&self, _: &Id) {}
        fn exit(&self, _: &Id) {}
    }

    #[test]
    fn many_events_at_once_are_only_counted() {
        let mut traces = Traces::new(Name::new("a").expect("a name"));
        let report = |traces: &mut Traces, at: u64| {
            (0..2_000).for_each(|_| traces.report_event(Instant::ZERO + Span::secs(at), &Event::Resync { lost: 1 }));
            core::mem::take(&mut traces.left_out)
        };
        assert_eq!(report(&mut traces, 100), 0, "without a subscriber, nothing is left out");
        tracing::subscriber::set_global_default(Wanting).expect("no other test sets one");
        assert_eq!(report(&mut traces, 100), 2_000 - u64::from(AT_ONCE));
        assert_eq!(report(&mut traces, 101), 2_000 - u64::from(PER_SECOND));
    }
}
