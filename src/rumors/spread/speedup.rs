//! Congestion control: a stream may exceed the default budgets for as long as its receivers miss almost nothing.
//!
//! Of every `factor` datagrams that push a stream to near members, only one is charged to the budgets. So a storm, which
//! causes losses, falls back to the budgets, and all other traffic keeps its share of them.

use crate::config::Params;
use crate::context::Context;
use crate::types::{Instant, Span};

/// With the default budgets, this is a stream of about 3 Gb/s.
const FACTOR_MAX: u32 = 32;
/// The factor changes at most this often in a gossip interval.
const STEPS_PER_INTERVAL: u32 = 16;
/// The link counts as congested if peers have requested more than one rumor for this many that were pushed.
const PUSHED_PER_REQUESTED: u64 = 32;

#[derive(Debug, Default)]
pub(crate) struct Speedup {
    /// 0 if the budgets are a ceiling.
    factor: u32,
    /// The number of further datagrams that the last charged one has paid for.
    prepaid: u32,
    /// Whether the datagram that is being written is one of these.
    pub is_prepaid: bool,
    /// The number of rumors that near members have requested, also in vain.
    pub requested: u64,
    stepped_at: Instant,
    /// The counts of pushed and of requested rumors then.
    pushed_before: u64,
    requested_before: u64,
    /// Whether the budgets have held a datagram back since then.
    was_held: bool,
    /// The last time at which the factor was too low or was lowered.
    needed_at: Instant,
}

impl Speedup {
    /// Returns the control for a node whose streams have flow control. Budgets that the user has chosen stay a ceiling.
    /// So do those of a node with fast detection, whose pings must not queue behind a stream.
    #[cfg_attr(not(any(feature = "net", test)), expect(dead_code, reason = "only an event loop has flow control"))]
    pub(crate) fn with_flow_control(params: &Params) -> Self {
        Self { factor: (params.has_default_budgets && params.fast.is_none()).into(), ..Self::default() }
    }

    /// Decides whether the next datagram is prepaid. `is_stream` says that it pushes a stream to a near member.
    pub(super) fn take_prepaid(&mut self, cx: &Context, is_stream: bool) -> bool {
        self.is_prepaid = is_stream && self.prepaid > 0 && !cx.is_congested();
        self.prepaid -= u32::from(self.is_prepaid);
        self.is_prepaid
    }

    /// Notes that a datagram of a stream was charged to the budgets, or is held back by them.
    pub(super) fn note_charge(&mut self, cx: &Context, is_covered: bool) {
        self.was_held |= !is_covered && !cx.is_congested();
        self.adapt(cx.now(), cx.params.gossip_interval, cx.counters.rumors_pushed);
        if is_covered {
            self.prepaid = self.factor.saturating_sub(1);
        }
    }

    /// Raises the factor by half if it was too low. Halves it at losses, and for each interval in which it was enough.
    fn adapt(&mut self, now: Instant, interval: Span, pushed: u64) {
        if self.factor == 0 || now.since(self.stepped_at) < interval / STEPS_PER_INTERVAL {
            return;
        }
        let has_losses = (self.requested - self.requested_before) * PUSHED_PER_REQUESTED > pushed - self.pushed_before;
        let (was_held, unneeded_for) = (core::mem::take(&mut self.was_held), now.since(self.needed_at));
        (self.stepped_at, self.pushed_before, self.requested_before) = (now, pushed, self.requested);
        self.factor = match (has_losses, was_held) {
            (false, true) => FACTOR_MAX.min(self.factor + self.factor.div_ceil(2)),
            (false, false) if unneeded_for < interval => return,
            (false, false) if unneeded_for >= interval * FACTOR_MAX.ilog2() => 1,
            (true, _) | (false, false) => self.factor.div_ceil(2),
        };
        self.needed_at = now;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{Config, Profile};

    /// Returns the factor after each step: its milliseconds, whether the stream was held back, and its requested rumors of 1,000.
    fn factors<const N: usize>(config: &Config, steps: [(u64, bool, u64); N]) -> [u32; N] {
        let params = Params::try_from(config.clone()).expect("consistent");
        let (mut speedup, mut now, mut pushed) = (Speedup::with_flow_control(&params), Instant::ZERO, 0);
        steps.map(|(millis, was_held, requested)| {
            (now, pushed) = (now + Span::millis(millis), pushed + 1_000);
            speedup.requested += requested;
            speedup.was_held |= was_held;
            speedup.adapt(now, params.gossip_interval, pushed);
            speedup.factor
        })
    }

    #[test]
    fn a_stream_speeds_up_until_it_loses_or_has_enough() {
        let (lan, held, lossy) = (Config::new(Profile::Lan), (10, true, 10), (10, true, 50));
        assert_eq!(factors(&lan, [held; 9]), [2, 3, 5, 8, 12, 18, 27, 32, 32]);
        assert_eq!(factors(&lan, [held, held, held, lossy, lossy, lossy, lossy]), [2, 3, 5, 3, 2, 1, 1]);
        assert_eq!(factors(&lan, [held, held, held, (50, false, 0), (50, false, 0)]), [2, 3, 5, 5, 3]);
        assert_eq!(factors(&lan, [held, held, held, (500, false, 0)]), [2, 3, 5, 1], "after a pause");
        assert_eq!(factors(&lan, [held, (1, true, 0)]), [2, 2], "losses need time to show");
    }

    #[test]
    fn chosen_budgets_are_a_ceiling() {
        let lan = Config::new(Profile::Lan);
        let bytes = Config { bytes_per_second: 20_000_000, ..lan.clone() };
        for config in [bytes, Config { datagrams_per_second: 10_000, ..lan }, Config::new(Profile::Wan)] {
            assert_eq!(factors(&config, [(100, true, 0); 2]), [0, 0]);
        }
    }
}
