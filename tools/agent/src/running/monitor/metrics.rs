//! Writes the metrics in the OpenMetrics format, for Prometheus and compatible systems. The classic format is derived
//! from that text.
//!
//! Every label has a bounded number of values: a node knows at most 32 zones, and the other labels have the values of
//! enums of the library. No label contains the name of another member.

use std::collections::BTreeMap;
use std::fmt;

use bruit::internals::net::Ranges;
use bruit::{Class, Phase, Standing};
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeGaugeValue, MetricEncoder, NoLabelSet, text};
use prometheus_client::metrics::MetricType;
use prometheus_client::registry::{Registry, Unit};

use super::history::Monitor;
use super::snapshot::Snapshot;
use crate::protocol::status::Counts;
use crate::running::load;
use crate::running::shared::Shared;
use crate::terminal::memory;

/// The description of the metric `bruit_joined`.
const JOINED_HELP: &str = "Whether the agent is a member of a cluster.";

/// Returns the present metrics.
///
/// # Errors
/// Never in practice: text is written into memory.
pub fn metrics(shared: &Shared, monitor: &Monitor) -> Result<String, fmt::Error> {
    encoded([Box::new(Scrape::new(shared, monitor)), Box::new(Process)])
}

/// Returns the metrics of an agent whose node has not started.
///
/// # Errors
/// Never in practice: text is written into memory.
pub fn metrics_without_node() -> Result<String, fmt::Error> {
    encoded([Box::new(WithoutNode), Box::new(Process)])
}

/// Returns the text of these collectors.
pub(super) fn encoded<const N: usize>(collectors: [Box<dyn Collector>; N]) -> Result<String, fmt::Error> {
    let mut registry = Registry::default();
    collectors.into_iter().for_each(|collector| registry.register_collector(collector));
    let mut text = String::with_capacity(64 << 10);
    text::encode(&mut text, &registry)?;
    Ok(text)
}

/// The metrics of an agent whose node has not started.
#[derive(Debug)]
struct WithoutNode;

impl Collector for WithoutNode {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> fmt::Result {
        Out(encoder).gauge("bruit_joined", JOINED_HELP, None, 0)
    }
}

/// The metrics of the process.
#[derive(Debug)]
struct Process;

impl Collector for Process {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> fmt::Result {
        process(&mut Out(encoder))
    }
}

/// The values from which the answer to one request for the metrics is written.
#[derive(Debug)]
pub(super) struct Scrape {
    snapshot: Snapshot,
    /// The seconds for which the node's fence is still valid, or `None` if the node has no fence. A fence is valid
    /// while a majority of the voters answers the node.
    fence: Option<f64>,
    /// The number of voters that the configuration declares.
    declared: u32,
}

impl Collector for Scrape {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let mut out = Out(encoder);
        self.agent(&mut out)?;
        self.standing(&mut out)?;
        self.storage(&mut out)?;
        self.members(&mut out)?;
        self.zones(&mut out)?;
        self.limits(&mut out)?;
        self.counters(&mut out)?;
        self.histograms(&mut out)
    }
}

impl Scrape {
    /// Reads the present values.
    pub(super) fn new(shared: &Shared, monitor: &Monitor) -> Self {
        let snapshot = Snapshot::new(shared, &monitor.last_known, &monitor.conflicts);
        let fence = shared.has_fence.then(|| shared.cx.handle.fence().remaining().as_secs_f64());
        Self { snapshot, fence, declared: shared.standings.declared() }
    }

    fn agent(&self, out: &mut Out<'_>) -> fmt::Result {
        let info = &self.snapshot.info;
        let labels = [("version", env!("CARGO_PKG_VERSION"))];
        out.family("bruit_build", "The version of the program.", None, MetricType::Info)?.encode_info(&labels)?;
        let labels = [("name", info.name.as_str()), ("cluster", info.cluster.as_str()), ("zone", info.zone.as_str())];
        out.family("bruit_agent", "The identity of the agent.", None, MetricType::Info)?.encode_info(&labels)?;

        let joined = u64::from(info.phase == Phase::Joined);
        out.gauge("bruit_joined", JOINED_HELP, None, joined)?;
        let help = "The local health score of Lifeguard; 0 is healthy.";
        out.gauge("bruit_health_score", help, None, u64::from(info.health))?;
        out.seconds("bruit_uptime", "The time since the start of the agent.", info.uptime.as_secs_f64())?;
        let help = "The time since the last round of the event loop. More than a few seconds mean that it is stuck.";
        out.seconds("bruit_last_round_age", help, info.since_last_round.as_secs_f64())?;
        let help = "The age of all counters here. It grows while the event loop stands still.";
        out.seconds("bruit_data_age", help, self.snapshot.stats.age.as_secs_f64())?;
        let memory = info.memory_bytes as u64;
        let help = "The memory that the node allocated at its start.";
        out.gauge("bruit_allocated", help, Some(&Unit::Bytes), memory)?;
        let help = "Always 0: all members speak one version of the protocol.";
        out.gauge("bruit_older_members", help, None, 0)?;
        let waits = u64::from(self.snapshot.fold_waits_for.is_some());
        out.gauge("bruit_fold_waits", "Whether a fold of the shared keys waits for a member.", None, waits)?;
        let stranded = u64::from(self.snapshot.stranded.is_some());
        out.gauge("bruit_stranded", "Whether the agent sees half of its cluster or less.", None, stranded)?;
        let conflicts = self.snapshot.conflicts.count as u64;
        out.gauge("bruit_conflicts", "Shared keys that are in conflict now.", None, conflicts)
    }

    /// Writes how many voters the agent sees, if its configuration declares any. If the agent has a fence, which is
    /// valid while a majority of the voters answers it, also writes the state of the fence.
    fn standing(&self, out: &mut Out<'_>) -> fmt::Result {
        if let Some(seen) = self.snapshot.voters {
            let majority = u64::from(seen.standing() == Standing::Majority);
            out.gauge("bruit_majority", "Whether the agent sees a majority of the voters.", None, majority)?;
            out.gauge("bruit_voters_up", "Voters that are up.", None, u64::from(seen.up))?;
            out.gauge("bruit_voters_declared", "The declared number of voters.", None, u64::from(self.declared))?;
        }
        if let Some(remaining) = self.fence {
            let help = "The time until the fence ends, unless voters answer again. 0 if it is not valid.";
            out.seconds("bruit_fence_remaining", help, remaining)?;
        }
        Ok(())
    }

    /// Writes the state of the data folder, if the agent has one.
    fn storage(&self, out: &mut Out<'_>) -> fmt::Result {
        let Some(storage) = &self.snapshot.storage else { return Ok(()) };
        let help = "When the state was last stored, since 1970; 0 if it never was. A quiet agent stores nothing.";
        out.seconds("bruit_storage_stored_timestamp", help, storage.stored_at_ms.unwrap_or(0) as f64 / 1e3)?;
        let help = "Whether the data folder has all changes.";
        out.gauge("bruit_storage_current", help, None, u64::from(storage.current))?;
        let help = "Whether the last attempt to store the state has failed, as on a full, read-only or hanging disk.";
        out.gauge("bruit_storage_failing", help, None, u64::from(storage.failing))?;
        out.gauge("bruit_storage_snapshot", "The size of the last snapshot.", Some(&Unit::Bytes), storage.bytes)?;
        out.counter("bruit_storage_snapshots", "Snapshots that were stored.", None, storage.snapshots)?;
        out.counter("bruit_storage_failures", "Attempts to store the state that failed.", None, storage.failures)
    }

    fn members(&self, out: &mut Out<'_>) -> fmt::Result {
        let mut zones: BTreeMap<&str, Counts> =
            self.snapshot.zones.iter().map(|zone| (zone.name.as_str(), Counts::default())).collect();
        for (member, state) in self.snapshot.members_by_state() {
            // A node distinguishes only a limited number of zones. Members of further zones are counted as if they had
            // no zone.
            let zone = if zones.contains_key(member.zone.as_str()) { member.zone.as_str() } else { "" };
            if let Some(count) = zones.entry(zone).or_default().of_mut(state) {
                *count += 1;
            }
        }
        let mut family = out.family("bruit_members", "Members by zone and state.", None, MetricType::Gauge)?;
        for (zone, mut counts) in zones {
            for state in ["alive", "suspect", "dead", "left", "unreachable"] {
                let count = counts.of_mut(state).map_or(0, |count| *count);
                family.encode_family(&[("zone", zone), ("state", state)])?.encode_gauge(&u64::from(count))?;
            }
        }
        Ok(())
    }

    /// Writes the traffic with each zone. The traffic with nodes that belong to no zone is under an empty name.
    fn zones(&self, out: &mut Out<'_>) -> fmt::Result {
        let datagrams = [("sent", true), ("received", false)];
        for (way, is_sent) in datagrams {
            let (name, help) = (format!("bruit_zone_{way}_datagrams"), format!("Datagrams {way}, by zone."));
            let counted = self.snapshot.zones.iter().map(|zone| {
                let traffic = &zone.traffic;
                (zone.name.as_str(), if is_sent { traffic.sent_datagrams } else { traffic.received_datagrams })
            });
            out.counters(&name, &help, None, "zone", counted)?;
            let (name, help) = (format!("bruit_zone_{way}"), format!("Bytes of UDP payload {way}, by zone."));
            let counted = self.snapshot.zones.iter().map(|zone| {
                let traffic = &zone.traffic;
                (zone.name.as_str(), if is_sent { traffic.sent_bytes } else { traffic.received_bytes })
            });
            out.counters(&name, &help, Some(&Unit::Bytes), "zone", counted)?;
        }
        Ok(())
    }

    fn limits(&self, out: &mut Out<'_>) -> fmt::Result {
        let limits = &self.snapshot.info.limits;
        let help = "How much of a limit is used, in the unit of the limit.";
        let mut family = out.family("bruit_limit_used", help, None, MetricType::Gauge)?;
        for limit in limits {
            family.encode_family(&[("limit", limit.name)])?.encode_gauge(&u64::from(limit.used))?;
        }
        let mut family = out.family("bruit_limit_max", "The limit.", None, MetricType::Gauge)?;
        for limit in limits {
            family.encode_family(&[("limit", limit.name)])?.encode_gauge(&u64::from(limit.max))?;
        }
        Ok(())
    }

    fn counters(&self, out: &mut Out<'_>) -> fmt::Result {
        let stats = &self.snapshot.stats;
        let drops = stats.drops.iter().map(|(reason, n)| (reason.name(), *n));
        let help = "Received datagrams that the node dropped, by reason.";
        out.counters("bruit_dropped_datagrams", help, None, "reason", drops)?;
        let received = stats.received.iter().map(|(kind, n)| (kind.name(), *n));
        out.counters("bruit_messages_received", "Messages received, by kind.", None, "kind", received)?;
        let sent = stats.sent.iter().map(|(kind, n)| (kind.name(), *n));
        out.counters("bruit_messages_sent", "Messages sent, by kind.", None, "kind", sent)?;
        for (name, n) in &stats.counters {
            let words = name.replace('_', " ");
            match name.strip_prefix("bytes_") {
                Some(way) => {
                    let help = format!("Bytes of UDP payload {way}.");
                    out.counter(&format!("bruit_{way}"), &help, Some(&Unit::Bytes), *n)?;
                }
                None => out.counter(&format!("bruit_{name}"), &format!("Counted by the node: {words}."), None, *n)?,
            }
        }
        for (name, n) in &stats.io {
            let help = format!("Counted by the event loop: {}.", name.replace('_', " "));
            out.counter(&format!("bruit_loop_{name}"), &help, None, *n)?;
        }
        if let Some(allocations) = crate::allocations::counted() {
            let help = "Allocations of the event loop after its start. There should be none.";
            out.counter("bruit_loop_allocations", help, None, allocations)?;
        }
        Ok(())
    }

    fn histograms(&self, out: &mut Out<'_>) -> fmt::Result {
        let class = |ranges: &Ranges| ranges.name.strip_prefix("rumor_age_");
        let help = "The age of rumors when they arrived, by class. It needs no synchronized clocks.";
        let mut family = out.family("bruit_rumor_age", help, Some(&Unit::Seconds), MetricType::Histogram)?;
        for ranges in &self.snapshot.ranges {
            if let Some(class) = class(ranges) {
                debug_assert!(Class::ALL.iter().any(|known| known.name() == class));
                histogram(&mut family.encode_family(&[("class", class)])?, ranges)?;
            }
        }
        for ranges in self.snapshot.ranges.iter().filter(|ranges| class(ranges).is_none()) {
            let help = match ranges.name {
                "probe_rtt" => "The time from a ping to its ack.",
                "timer_lateness" => "The delay with which timers of the node fired.",
                "round" => "The time that the event loop needed for a round.",
                "encode" => "The time to write a datagram.",
                "wake_lateness" => "The delay with which the operating system woke the event loop.",
                "change_age" => "The age of changes of keys when they arrived. It needs no synchronized clocks.",
                _ => "A duration that the node measures.",
            };
            let name = format!("bruit_{}", ranges.name);
            histogram(&mut out.family(&name, help, Some(&Unit::Seconds), MetricType::Histogram)?, ranges)?;
        }
        Ok(())
    }
}

fn histogram(encoder: &mut MetricEncoder<'_>, ranges: &Ranges) -> fmt::Result {
    let bounded = ranges.counts.iter().map(|(bound, count)| (bound.as_secs_f64(), *count));
    let buckets: Vec<(f64, u64)> = bounded.chain([(f64::INFINITY, ranges.longer)]).collect();
    let count = buckets.iter().map(|(_, count)| *count).sum();
    encoder.encode_histogram::<NoLabelSet>(ranges.sum.as_secs_f64(), count, &buckets, None)
}

/// Writes the metrics of the process, under the names that are usual for all programs.
fn process(out: &mut Out<'_>) -> fmt::Result {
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

/// Writes gauges and counters. A family is a group of metrics with the same name and different labels.
struct Out<'a>(DescriptorEncoder<'a>);

impl Out<'_> {
    fn family<'s>(
        &'s mut self,
        name: &'s str,
        help: &str,
        unit: Option<&'s Unit>,
        kind: MetricType,
    ) -> Result<MetricEncoder<'s>, fmt::Error> {
        self.0.encode_descriptor(name, help, unit, kind)
    }

    fn gauge(&mut self, name: &str, help: &str, unit: Option<&Unit>, value: impl EncodeGaugeValue) -> fmt::Result {
        self.family(name, help, unit, MetricType::Gauge)?.encode_gauge(&value)
    }

    fn seconds(&mut self, name: &str, help: &str, value: f64) -> fmt::Result {
        self.gauge(name, help, Some(&Unit::Seconds), value)
    }

    fn counter(&mut self, name: &str, help: &str, unit: Option<&Unit>, value: u64) -> fmt::Result {
        self.family(name, help, unit, MetricType::Counter)?.encode_counter::<NoLabelSet, _, f64>(&value, None)
    }

    /// Writes a family of counters that differ in one label.
    fn counters<'v>(
        &mut self,
        name: &str,
        help: &str,
        unit: Option<&Unit>,
        label: &str,
        values: impl Iterator<Item = (&'v str, u64)>,
    ) -> fmt::Result {
        let mut family = self.family(name, help, unit, MetricType::Counter)?;
        for (value, n) in values {
            family.encode_family(&[(label, value)])?.encode_counter::<NoLabelSet, _, f64>(&n, None)?;
        }
        Ok(())
    }
}
