//! The program that a host runs: how many event loops it has, whether it has a data folder and fast suspicion,
//! and how quickly it does long work.

use std::sync::Arc;

use bruit::internals::{FastParams, LOOPS_MAX, NodeHooks, ParamsFields, ParamsHooks, STEP};
use bruit::{Node, Params, Span};

/// The pause between two steps of a node that [works slowly](Build::with_step).
const STEP_PAUSE: Span = Span::millis(1);

/// The program that a host runs. The default is this build with one event loop and no data folder.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Build {
    loops: u8,
    folder: bool,
    fast_interval: Option<Span>,
    step: Option<u32>,
    packets_sent: u64,
}

impl Default for Build {
    fn default() -> Self {
        Self { loops: 1, folder: false, fast_interval: None, step: None, packets_sent: 0 }
    }
}

impl Build {
    /// Lets several event loops work for the node. Numbers outside of 1 to 32 are replaced by the nearest of these.
    #[must_use]
    pub fn with_loops(self, loops: u8) -> Self {
        Self { loops: loops.clamp(1, LOOPS_MAX), ..self }
    }

    /// Gives the node a data folder on a simulated disk. A process that
    /// [dies silently](super::spec::Death::Silent) takes the power from the disk.
    #[must_use]
    pub const fn with_folder(self, folder: bool) -> Self {
        Self { folder, ..self }
    }

    /// Gives the node [fast suspicion](bruit::FastSuspicion) with this interval and a silence of three intervals.
    /// An interval below 1 ms is replaced by that.
    #[must_use]
    pub fn with_fast_interval(self, interval: Option<Span>) -> Self {
        Self { fast_interval: interval.map(|interval| interval.max(Span::millis(1))), ..self }
    }

    /// Lets the node do long work, such as a fold, in steps of this many entries, one step in each millisecond. So faults
    /// meet that work halfway, even in a small store. With `None`, steps have their usual size and take no time.
    #[must_use]
    pub fn with_step(self, entries: Option<u32>) -> Self {
        Self { step: entries.map(|entries| entries.max(1)), ..self }
    }

    /// Lets the node begin as if it had sent this many datagrams, at most 2^48. A header has only 32 bits of that number.
    #[must_use]
    pub fn with_packets_sent(self, count: u64) -> Self {
        Self { packets_sent: count.min(1 << 48), ..self }
    }

    /// Returns the value of [`Build::with_packets_sent`].
    pub const fn packets_sent(self) -> u64 {
        self.packets_sent
    }

    /// Returns the value of [`Build::with_step`].
    pub const fn slow_step(self) -> Option<u32> {
        self.step
    }

    /// Returns the budget of a step.
    pub(super) fn step(self) -> u32 {
        self.step.unwrap_or(STEP)
    }

    /// Sets the pace of a node's work.
    pub(super) fn pace(self, node: &mut Node) {
        if let Some(step) = self.step {
            node.set_pace(step, STEP_PAUSE);
        }
    }

    /// Returns the interval of fast suspicion, if this program adds it to the parameters of the node.
    #[must_use]
    pub const fn fast_interval(self) -> Option<Span> {
        self.fast_interval
    }

    /// Returns whether the node has a data folder.
    #[must_use]
    pub const fn has_folder(self) -> bool {
        self.folder
    }

    /// Returns the number of event loops.
    #[must_use]
    pub const fn loops(self) -> u8 {
        self.loops
    }

    /// Returns the parameters of the first event loop.
    pub(super) fn apply(self, params: &Arc<Params>) -> Arc<Params> {
        if self.with_folder(false).with_step(None).with_packets_sent(0) == Self::default() {
            return Arc::clone(params);
        }
        let mut params = Params::clone(params);
        let added = self.fast_interval.map(|interval| FastParams { interval, silence: interval * 3 });
        params.set_fast(added.or(params.fast()));
        if self.loops > 1 {
            params.divide_budgets(self.loops.into());
        }
        Arc::new(params)
    }
}
