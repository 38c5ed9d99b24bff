//! The metrics of a node, for Prometheus and compatible systems.
//!
//! Every label has a bounded number of values: a node knows at most 32 zones, and an event loop has at most 192 links.
//! The other labels have the values of enums.

pub(crate) mod format;

use core::fmt;
use core::time::Duration;
use std::collections::{BTreeMap, HashSet};
use std::sync::{Arc, Mutex};
use std::time::UNIX_EPOCH;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, MetricEncoder, NoLabelSet};
use prometheus_client::metrics::MetricType;
use prometheus_client::registry::Unit;

use super::handle::{Handle, Links};
use super::values::{Info, Ranges, Stats, Zone};
use crate::config::{SeenVoters, Standing};
use crate::measure::{Counters, Refused};
use crate::net::lock::Lock;
use crate::net::system::counters::IoCounters;
use crate::rumors::LinkStats;
use crate::seal::SealDrop;
use crate::types::{Class, Phase};
use format::{Out, classic, open_metrics};

/// The description of the metric `bruit_joined`.
pub const JOINED_HELP: &str = "Whether the node is a member of a cluster.";
/// If the event loop has not run for this long, a collection skips all calls that would wait for it.
pub const SLOW_AFTER: Duration = Duration::from_millis(500);

/// The metrics of a node, which `docs/metrics.md` lists. This is a [`Collector`] for the crate `prometheus-client`, and
/// [`Metrics::text`] serves other registries. It needs no thread, and does not keep the node alive.
///
/// Each collection reads the present values. It waits for the event loop, usually for less than a millisecond. If the loop
/// hangs or has ended, it has the last known values, and `bruit_last_round_age_seconds` grows.
///
/// ```
/// # let network = bruit::testing::Network::new();
/// # let node = network.builder("a").start()?;
/// let metrics = bruit::net::Metrics::new(&node);
/// assert!(metrics.text().contains("bruit_members{"));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug)]
pub struct Metrics {
    handle: Handle,
    last_zones: Arc<Mutex<Vec<Zone>>>,
}

impl Metrics {
    /// Returns the metrics of a node.
    #[must_use]
    pub fn new(node: &Handle) -> Self {
        Self { handle: node.as_guest(), last_zones: Arc::default() }
    }

    /// Returns the metrics in the text format 0.0.4 of Prometheus. Serve it, or append it to the text of another registry.
    #[must_use]
    pub fn text(&self) -> String {
        classic(&open_metrics([Box::new(self.clone())]))
    }

    /// Writes the metrics, with this count of the voters.
    #[doc(hidden)]
    pub fn write(&self, out: &mut Out<'_>, voters: Option<SeenVoters>) -> fmt::Result {
        let scrape = self.scrape();
        scrape.node(out)?;
        scrape.standing(out, voters)?;
        scrape.storage(out)?;
        scrape.members(out)?;
        scrape.zones(out)?;
        scrape.links(out)?;
        scrape.limits(out)?;
        scrape.counters(out)?;
        scrape.histograms(out)
    }

    fn scrape(&self) -> Scrape<'_> {
        let (handle, info) = (&self.handle, self.handle.info());
        let answers = info.since_last_round < SLOW_AFTER;
        let present_zones = answers.then(|| handle.zones().ok()).flatten();
        let fold_waits = answers && handle.folding().is_ok_and(|folding| folding.waits_for.is_some());
        let links = answers.then(|| handle.links().ok()).flatten().unwrap_or_default();
        let (stats, ranges) = (handle.stats(), handle.ranges());
        let mut zones = self.last_zones.locked();
        if let Some(present) = present_zones {
            *zones = present;
            zones.sort_by(|a, b| a.name.cmp(&b.name));
        }
        Scrape { handle, info, stats, ranges, zones: zones.clone(), links, fold_waits }
    }
}

impl Collector for Metrics {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> fmt::Result {
        self.write(&mut Out(encoder), self.handle.seen_voters())
    }
}

/// The values that one collection has got from the event loop. The others can be read without it.
struct Scrape<'a> {
    handle: &'a Handle,
    info: Info,
    stats: Stats,
    ranges: Vec<Ranges>,
    zones: Vec<Zone>,
    links: Links,
    fold_waits: bool,
}

impl Scrape<'_> {
    fn node(&self, out: &mut Out<'_>) -> fmt::Result {
        let info = &self.info;
        let labels = [("version", env!("CARGO_PKG_VERSION"))];
        out.family("bruit_build", "The version of bruit.", None, MetricType::Info)?.encode_info(&labels)?;
        let labels = [("name", info.name.as_str()), ("cluster", info.cluster.as_str()), ("zone", info.zone.as_str())];
        out.family("bruit_agent", "The identity of the node.", None, MetricType::Info)?.encode_info(&labels)?;

        let joined = u64::from(info.phase == Phase::Joined);
        out.gauge("bruit_joined", JOINED_HELP, None, joined)?;
        let help = "The local health score of Lifeguard; 0 is healthy.";
        out.gauge("bruit_health_score", help, None, u64::from(info.health))?;
        out.seconds("bruit_uptime", "The time since the start of the node.", info.uptime.as_secs_f64())?;
        let help = "The time since the last round of the event loop. More than a few seconds mean that it is stuck.";
        out.seconds("bruit_last_round_age", help, info.since_last_round.as_secs_f64())?;
        let help = "The age of all counters here. It grows while the event loop stands still.";
        out.seconds("bruit_data_age", help, self.stats.age.as_secs_f64())?;
        let memory = info.memory_bytes as u64;
        let help = "The memory that the node allocated at its start.";
        out.gauge("bruit_allocated", help, Some(&Unit::Bytes), memory)?;
        let waits = u64::from(self.fold_waits);
        out.gauge("bruit_fold_waits", "Whether a fold of the shared keys waits for a member.", None, waits)?;
        let stranded = u64::from(self.handle.stranded().is_some());
        out.gauge("bruit_stranded", "Whether the node sees half of its cluster or less.", None, stranded)
    }

    /// Writes how many voters the node sees, if it declares any, and the state of its fence, if it has one.
    fn standing(&self, out: &mut Out<'_>, voters: Option<SeenVoters>) -> fmt::Result {
        let setup = self.handle.setup();
        if let Some((seen, declared)) = voters.zip(setup.voters) {
            let majority = u64::from(seen.standing() == Standing::Majority);
            out.gauge("bruit_majority", "Whether the node sees a majority of the voters.", None, majority)?;
            out.gauge("bruit_voters_up", "Voters that are up.", None, u64::from(seen.up))?;
            out.gauge("bruit_voters_declared", "The declared number of voters.", None, u64::from(declared.count()))?;
        }
        if setup.fence_ttl.is_some() {
            let help = "The time until the fence ends, unless voters answer again. 0 if it is not valid.";
            out.seconds("bruit_fence_remaining", help, self.handle.fence().remaining().as_secs_f64())?;
        }
        Ok(())
    }

    /// Writes the state of the data folder, if the node has one.
    fn storage(&self, out: &mut Out<'_>) -> fmt::Result {
        let Some(storage) = self.handle.storage() else { return Ok(()) };
        let stored_at = storage.stored_at.and_then(|at| at.duration_since(UNIX_EPOCH).ok()).unwrap_or_default();
        let help = "When the state was last stored, since 1970; 0 if it never was. A quiet node stores nothing.";
        out.seconds("bruit_storage_stored_timestamp", help, stored_at.as_millis() as f64 / 1e3)?;
        let help = "Whether the data folder has all changes.";
        out.gauge("bruit_storage_current", help, None, u64::from(storage.is_current))?;
        let help = "Whether the last attempt to store the state has failed, as on a full, read-only or hanging disk.";
        out.gauge("bruit_storage_failing", help, None, u64::from(storage.is_failing))?;
        out.gauge("bruit_storage_snapshot", "The size of the last snapshot.", Some(&Unit::Bytes), storage.bytes)?;
        out.counter("bruit_storage_snapshots", "Snapshots that were stored.", None, storage.stored)?;
        out.counter("bruit_storage_failures", "Attempts to store the state that failed.", None, storage.failures)
    }

    fn members(&self, out: &mut Out<'_>) -> fmt::Result {
        const STATES: [&str; 5] = ["alive", "suspect", "dead", "left", "unreachable"];
        let unreachable: HashSet<_> = self.handle.unreachable_members().into_iter().collect();
        let mut zones: BTreeMap<&str, [u64; 5]> = self.zones.iter().map(|zone| (zone.name.as_str(), [0; 5])).collect();
        self.handle.visit_members(|member| {
            let state = if unreachable.contains(&member.id) { "unreachable" } else { member.state.name() };
            // A node distinguishes only a limited number of zones. Members of further ones count as having none.
            let zone = zones.get_key_value(member.zone).map_or("", |(zone, _)| zone);
            if let Some(index) = STATES.iter().position(|known| *known == state) {
                zones.entry(zone).or_default()[index] += 1;
            }
        });
        let mut family = out.family("bruit_members", "Members by zone and state.", None, MetricType::Gauge)?;
        for (zone, counts) in zones {
            for (state, count) in STATES.into_iter().zip(counts) {
                family.encode_family(&[("zone", zone), ("state", state)])?.encode_gauge(&count)?;
            }
        }
        Ok(())
    }

    /// Writes the traffic with each zone. The traffic with nodes that belong to no zone is under an empty name.
    fn zones(&self, out: &mut Out<'_>) -> fmt::Result {
        let datagrams = [("sent", true), ("received", false)];
        for (way, is_sent) in datagrams {
            let (name, help) = (format!("bruit_zone_{way}_datagrams"), format!("Datagrams {way}, by zone."));
            let counted = self.zones.iter().map(|zone| {
                let traffic = &zone.traffic;
                (zone.name.as_str(), if is_sent { traffic.sent_datagrams } else { traffic.received_datagrams })
            });
            out.counters(&name, &help, None, "zone", counted)?;
            let (name, help) = (format!("bruit_zone_{way}"), format!("Bytes of UDP payload {way}, by zone."));
            let counted = self.zones.iter().map(|zone| {
                let traffic = &zone.traffic;
                (zone.name.as_str(), if is_sent { traffic.sent_bytes } else { traffic.received_bytes })
            });
            out.counters(&name, &help, Some(&Unit::Bytes), "zone", counted)?;
        }
        Ok(())
    }

    /// Writes the figures of each link that was measured lately, and the members that were left behind.
    fn links(&self, out: &mut Out<'_>) -> fmt::Result {
        let mut gauges = |name, help, unit, figure: fn(&LinkStats) -> Option<f64>| {
            let mut family = out.family(name, help, unit, MetricType::Gauge)?;
            let mut figures = self.links.to.values().filter_map(|link| Some((link.member.as_str(), figure(link)?)));
            figures.try_for_each(|(name, value)| family.encode_family(&[("member", name)])?.encode_gauge(&value))
        };
        let help = "The share of packets to a member that were lost in the last minute.";
        gauges("bruit_link_loss_ratio", help, None, LinkStats::loss)?;
        let help = "The round trip to a member, with the queues on the way.";
        gauges("bruit_link_round_trip", help, Some(&Unit::Seconds), |link| {
            Some(link.round_trip?.as_nanos() as f64 / 1e9)
        })?;
        let help = "The present rate of rumors to a member.";
        gauges("bruit_link_bytes_per_second", help, None, |link| Some(link.bytes_per_second as f64))?;
        let help = "1 for each member that a stream has left behind within the last minute.";
        let mut family = out.family("bruit_left_behind", help, None, MetricType::Gauge)?;
        let mut names = Vec::new();
        self.handle
            .visit_members(|it| names.extend(self.links.left_behind.contains_key(&it.id).then(|| it.name.to_owned())));
        names.iter().try_for_each(|name| family.encode_family(&[("member", name.as_str())])?.encode_gauge(&1))
    }

    fn limits(&self, out: &mut Out<'_>) -> fmt::Result {
        let limits = &self.info.limits;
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
        let stats = &self.stats;
        let drops = stats.drops.iter().map(|(reason, n)| (reason.name(), *n));
        let help = "Received datagrams that the node dropped, by reason.";
        out.counters("bruit_dropped_datagrams", help, None, "reason", drops)?;
        let received = stats.received.iter().map(|(kind, n)| (kind.name(), *n));
        out.counters("bruit_messages_received", "Messages received, by kind.", None, "kind", received)?;
        let sent = stats.sent.iter().map(|(kind, n)| (kind.name(), *n));
        out.counters("bruit_messages_sent", "Messages sent, by kind.", None, "kind", sent)?;
        let seal = SealDrop::ALL.iter().map(|reason| reason.meaning());
        let comments = Counters::COMMENTS.iter().copied().chain(seal).chain(Refused::COMMENTS.iter().copied());
        for ((name, n), help) in stats.counters.iter().zip(comments.map(help_from)) {
            match name.strip_prefix("bytes_") {
                Some(way) => out.counter(&format!("bruit_{way}"), &help, Some(&Unit::Bytes), *n)?,
                None => out.counter(&format!("bruit_{name}"), &help, None, *n)?,
            }
        }
        for ((name, n), comment) in stats.io.iter().zip(IoCounters::COMMENTS) {
            out.counter(&format!("bruit_loop_{name}"), &help_from(comment), None, *n)?;
        }
        Ok(())
    }

    fn histograms(&self, out: &mut Out<'_>) -> fmt::Result {
        let class = |ranges: &Ranges| ranges.name.strip_prefix("rumor_age_");
        let help =
            "The estimated age of rumors when they arrived, by class. It lacks the time in queues of the network.";
        let mut family = out.family("bruit_rumor_age", help, Some(&Unit::Seconds), MetricType::Histogram)?;
        for ranges in &self.ranges {
            if let Some(class) = class(ranges) {
                debug_assert!(Class::ALL.iter().any(|known| known.name() == class));
                histogram(&mut family.encode_family(&[("class", class)])?, ranges)?;
            }
        }
        for ranges in self.ranges.iter().filter(|ranges| class(ranges).is_none()) {
            let help = match ranges.name {
                "probe_rtt" => "The time from a ping to its ack.",
                "timer_lateness" => "The delay with which timers of the node fired.",
                "round" => "The time that the event loop needed for a round.",
                "encode" => "The time to write a datagram.",
                "wake_lateness" => "The delay with which the operating system woke the event loop.",
                "change_age" => "The estimated age of changes of keys when they arrived.",
                _ => "A duration that the node measures.",
            };
            let name = format!("bruit_{}", ranges.name);
            histogram(&mut out.family(&name, help, Some(&Unit::Seconds), MetricType::Histogram)?, ranges)?;
        }
        Ok(())
    }
}

/// Returns the first sentence of a doc comment, without the markup of its links.
fn help_from(comment: &str) -> String {
    let first = comment.trim().split_inclusive(". ").next().unwrap_or_default().trim_end();
    let mut parts = first.split("](");
    let before = parts.next().into_iter();
    let after_links = parts.map(|part| part.split_once(')').map_or(part, |(_target, rest)| rest));
    before.chain(after_links).flat_map(|part| part.split(['[', ']'])).collect()
}

fn histogram(encoder: &mut MetricEncoder<'_>, ranges: &Ranges) -> fmt::Result {
    // Each bucket is a time series, so only the bounds 1, 2 and 5 times a power of ten remain, from 10 µs on.
    let is_kept =
        |micros: u128| micros >= 10 && [1, 2, 5].map(|first| first * 10_u128.pow(micros.ilog10())).contains(&micros);
    let merged = ranges.counts.split_inclusive(|(bound, _)| is_kept(bound.as_micros()));
    let bounded =
        merged.filter_map(|run| Some((run.last()?.0.as_secs_f64(), run.iter().map(|(_, count)| count).sum())));
    let buckets: Vec<(f64, u64)> = bounded.chain([(f64::INFINITY, ranges.longer)]).collect();
    let count = buckets.iter().map(|(_, count)| *count).sum();
    encoder.encode_histogram::<NoLabelSet>(ranges.sum.as_secs_f64(), count, &buckets, None)
}
