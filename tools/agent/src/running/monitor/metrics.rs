//! Adds the metrics of the agent and of its process to [those of the node](bruit::net::Metrics).

use std::fmt;
use std::sync::{Arc, Weak};

use bruit::internals::metrics::{JOINED_HELP, Out, SLOW_AFTER, classic, open_metrics};

use super::history::Monitor;
use crate::prometheus_client::collector::Collector;
use crate::prometheus_client::encoding::{DescriptorEncoder, NoLabelSet};
use crate::prometheus_client::metrics::MetricType;
use crate::prometheus_client::registry::Unit;
use crate::running::load;
use crate::running::shared::Shared;
use crate::terminal::memory;

/// The media type of OpenMetrics.
pub const OPEN_METRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";
/// The media type of the classic text format of Prometheus.
pub const CLASSIC: &str = "text/plain; version=0.0.4; charset=utf-8";

/// The metrics of a node, without those of the process. This is a [`Collector`] for the crate `prometheus-client`, and
/// [`Metrics::text`] serves other registries. It has no metrics once the parts are detached.
///
/// Each collection reads the present values. It waits for the event loop, usually for less than a millisecond.
#[derive(Clone, Debug)]
pub struct Metrics {
    shared: Weak<Shared>,
    monitor: Arc<Monitor>,
}

impl Metrics {
    pub(crate) fn new(shared: &Arc<Shared>, monitor: &Arc<Monitor>) -> Self {
        Self { shared: Arc::downgrade(shared), monitor: Arc::clone(monitor) }
    }

    /// Returns the metrics in the text format 0.0.4 of Prometheus. Append it to the text of another registry.
    #[must_use]
    pub fn text(&self) -> String {
        classic(&open_metrics([Box::new(self.clone())]))
    }
}

impl Collector for Metrics {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let Some(shared) = self.shared.upgrade() else { return Ok(()) };
        let (mut out, handle, conflicts) = (Out(encoder), &shared.cx.handle, &self.monitor.conflicts);
        let answers = handle.info().since_last_round < SLOW_AFTER;
        shared.metrics.write(&mut out, if answers { shared.standings.seen(handle) } else { handle.seen_voters() })?;
        let conflicts = if answers { conflicts.still(&shared) } else { conflicts.last() };
        out.gauge("bruit_conflicts", "Shared keys that are in conflict now.", None, conflicts.count as u64)?;
        if let Some(allocations) = crate::allocations::counted() {
            let help = "Allocations of the event loop after its start. There should be none.";
            out.counter("bruit_loop_allocations", help, None, allocations)?;
        }
        Ok(())
    }
}

/// Returns the present metrics, with those of the process, in the format OpenMetrics.
pub fn metrics(shared: &Arc<Shared>, monitor: &Arc<Monitor>) -> String {
    open_metrics([Box::new(Metrics::new(shared, monitor)), Box::new(Process)])
}

/// Returns the metrics of an agent whose node has not started.
pub fn metrics_without_node() -> String {
    open_metrics([Box::new(WithoutNode), Box::new(Process)])
}

/// The metrics of an agent whose node has not started.
#[derive(Debug)]
struct WithoutNode;

impl Collector for WithoutNode {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> fmt::Result {
        Out(encoder).gauge("bruit_joined", JOINED_HELP, None, 0)
    }
}

/// The metrics of the process, under the names that are usual for all programs.
#[derive(Debug)]
struct Process;

impl Collector for Process {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let mut out = Out(encoder);
        let cpu = load::cpu_us() as f64 / 1e6;
        let help = "Processor time that the process has used.";
        let mut family = out.family("process_cpu", help, Some(&Unit::Seconds), MetricType::Counter)?;
        family.encode_counter::<NoLabelSet, _, f64>(&cpu, None)?;
        match memory::resident() {
            Some(bytes) => {
                let help = "Memory of the process that is in RAM.";
                out.gauge("process_resident_memory", help, Some(&Unit::Bytes), bytes)
            }
            None => Ok(()),
        }
    }
}
