//! Builds the status document.

use std::collections::HashMap;
use std::time::Duration;

use bruit::internals::net::{Ranges, Zone};
use bruit::{DropReason, NodeId};

use super::history::Monitor;
use super::rates::Window;
use super::snapshot::Snapshot;
use super::{minute, problems};
use crate::protocol::event::timestamp;
use crate::protocol::status::{
    About, Counts, Drops, Limit, Line, Member, Messages, Problem, Rounds, SeedName, Severity, Status, Traffic,
    ZoneStatus,
};
use crate::protocol::view::{Distribution, Usage};
use crate::running::convert;
use crate::running::membership::departures;
use crate::running::network::seeds;
use crate::running::shared::Shared;
use crate::terminal::output::count;

/// The kinds of messages whose age is measured at their arrival, with the names of their histograms.
const MESSAGES: [(&str, &str); 4] = [
    ("urgent", "rumor_age_urgent"),
    ("normal", "rumor_age_normal"),
    ("bulk", "rumor_age_bulk"),
    ("changes", "change_age"),
];
/// The limits at which the node refuses new entries. When another limit is reached, old entries make room for new ones,
/// or the node waits a moment.
const REFUSING: [&str; 7] = ["members", "text_bytes", "topics", "state_keys", "state_bytes", "watches", "averages"];
/// The event loop's counters of lost datagrams, each with the reason in words.
const LOST: [(&str, &str); 9] = [
    ("kernel_drops", "arrived faster than the agent read them; raise net.recv_buffer"),
    ("lost_forbidden", "not sent: a firewall on this host forbids it"),
    ("lost_no_buffers", "not sent: the kernel had no memory, or the network device no room"),
    ("lost_too_long", "not sent: longer than the network interface takes"),
    ("lost_no_route", "not sent: there is no route to the receiver"),
    ("lost_refused", "not sent: no process listens on the port"),
    ("lost_full", "not sent: the buffer of the socket was full"),
    ("lost_family", "not sent: the address is IPv6, but the socket is IPv4"),
    ("lost_other", "not sent, for another reason"),
];

/// Returns what the agent knows about itself and its cluster.
pub fn status(shared: &Shared, monitor: &Monitor) -> Status {
    let snapshot = Snapshot::new(shared, &monitor.last_known, &monitor.conflicts);
    let lost = lost(&snapshot);
    let drops = snapshot.stats.drops.iter().map(|(_, n)| *n).chain(lost.iter().map(|(.., n)| *n)).collect();
    let window = monitor.rates.window(&snapshot, drops);
    let members = members(shared, &snapshot);
    let mut counts = Counts::default();
    for member in &members {
        if let Some(count) = counts.of_mut(&member.state) {
            *count += 1;
        }
    }
    let status = Status {
        counts,
        members,
        zones: snapshot.zones.iter().map(|zone| with_rates(zone, &window)).collect(),
        traffic: traffic(&window),
        messages: MESSAGES.iter().map(|(kind, histogram)| messages(&snapshot, &window, kind, histogram)).collect(),
        rounds: rounds(&snapshot, monitor),
        drops: dropped(&snapshot, &lost, &window),
        limits: snapshot.info.limits.iter().map(limit).collect(),
        conflicts: snapshot.conflicts.keys.clone(),
        conflict_count: snapshot.conflicts.count,
        recent: shared.cx.log.recent().lines(),
        seed_names: seeds::names(shared.seeds.names()),
        ..empty(about(shared, &snapshot))
    };
    let problems = problems::find(&status, &snapshot, monitor, &shared.cx.log.recent());
    judged(status, problems)
}

/// Returns the status of an agent whose node has not started, because no seed has an address.
pub fn status_without_node(agent: About, recent: Vec<Line>, seed_names: Vec<SeedName>, is_delayed: bool) -> Status {
    let status = Status { recent, seed_names, ..empty(agent) };
    let problems = problems::without_node(&status.seed_names, is_delayed);
    judged(status, problems)
}

/// Returns a status that has only the present time and the description of the agent.
fn empty(agent: About) -> Status {
    Status {
        schema: 1,
        time: timestamp(),
        severity: Severity::Ok,
        summary: String::new(),
        problems: Vec::new(),
        agent,
        counts: Counts::default(),
        members: Vec::new(),
        zones: Vec::new(),
        traffic: Traffic::default(),
        messages: Vec::new(),
        rounds: None,
        drops: Vec::new(),
        limits: Vec::new(),
        conflicts: Vec::new(),
        conflict_count: 0,
        recent: Vec::new(),
        seed_names: Vec::new(),
    }
}

/// Adds the problems to the status, with the severity and the summary that follow from them.
fn judged(mut status: Status, problems: Vec<Problem>) -> Status {
    status.problems = problems;
    status.severity = status.problems.first().map_or(Severity::Ok, |worst| worst.severity);
    status.summary = summary(&status);
    status
}

/// Returns the state of the cluster in one sentence: the worst problem, or how many members are up.
fn summary(status: &Status) -> String {
    match &status.problems[..] {
        [] if status.counts.reachable.alive == 1 => "The only member is up".to_owned(),
        [] => format!("All {} are up", count(status.counts.reachable.alive, "member")),
        [problem] => problem.text.clone(),
        [worst, others @ ..] => format!("{}, and {}", worst.text, count(others.len() as u64, "other problem")),
    }
}

fn about(shared: &Shared, snapshot: &Snapshot) -> About {
    let info = &snapshot.info;
    let (standing, voters) = shared.standings.described(snapshot.voters);
    About {
        name: info.name.to_string(),
        cluster: info.cluster.clone(),
        accept_cluster: shared.accept_cluster(),
        zone: info.zone.clone(),
        addr: info.addr.to_string(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        phase: convert::phase(info.phase).to_owned(),
        uptime_s: info.uptime.as_millis() as f64 / 1e3,
        health: info.health,
        since_last_round_ms: convert::millis(info.since_last_round),
        data_age_ms: convert::millis(snapshot.stats.age),
        standing,
        voters,
        fence: shared.has_fence.then(|| convert::fence(shared.cx.handle.fence())),
        storage: snapshot.storage.clone(),
    }
}

fn members(shared: &Shared, snapshot: &Snapshot) -> Vec<Member> {
    let heard: HashMap<NodeId, Duration> = shared.cx.handle.last_heard().into_iter().collect();
    let mut found: Vec<_> = snapshot.members_by_state().collect();
    found.sort_by(|(a, _), (b, _)| b.is_self.cmp(&a.is_self).then_with(|| a.name.cmp(&b.name)));
    let view = shared.cx.handle.own_view();
    let accusers = |member: &bruit::net::Member| {
        let suspicion = snapshot.suspicions.iter().find(|suspicion| suspicion.suspect == member.name);
        suspicion.map_or_else(Vec::new, |suspicion| suspicion.accusers.iter().map(ToString::to_string).collect())
    };
    let member = |(member, state): (&bruit::net::Member, &str)| Member {
        name: member.name.to_string(),
        state: state.to_owned(),
        zone: member.zone.clone(),
        addr: member.addr.to_string(),
        rtt_us: member.rtt.map(|rtt| u64::try_from(rtt.as_micros()).unwrap_or(u64::MAX)),
        last_heard_ms: heard.get(&member.id).copied().map(convert::millis),
        tags: member.tags.iter().cloned().collect(),
        leaving: departures::is_leaving(&view, member),
        suspected_by: accusers(member),
        route: convert::route(&snapshot.links, member.id),
    };
    found.into_iter().map(member).collect()
}

fn with_rates(zone: &Zone, window: &Window) -> ZoneStatus {
    let (sent_bytes_s, received_bytes_s) = window.zone(&zone.name);
    ZoneStatus { zone: convert::zone(zone.clone()), sent_bytes_s, received_bytes_s }
}

fn traffic(window: &Window) -> Traffic {
    Traffic {
        over_s: window.seconds,
        sent_datagrams_s: window.counter("datagrams_sent"),
        sent_bytes_s: window.counter("bytes_sent"),
        received_datagrams_s: window.counter("datagrams_received"),
        received_bytes_s: window.counter("bytes_received"),
        dropped_datagrams_s: (0..DropReason::ALL.len() + LOST.len()).map(|at| window.drops(at)).sum(),
        published_s: window.counter("rumors_published"),
        written_s: window.counter("state_written"),
    }
}

fn rounds(snapshot: &Snapshot, monitor: &Monitor) -> Option<Rounds> {
    let (before, is_of_rounds) = (monitor.minute.before(minute::KEPT_FOR)?, |ranges: &&Ranges| ranges.name == "round");
    let recent = minute::between(before.ranges.iter().find(is_of_rounds), snapshot.ranges.iter().find(is_of_rounds)?);
    let Distribution { count, p50, p99, max, .. } = recent;
    (count > 0).then(|| Rounds {
        over_s: before.at.elapsed().as_secs_f64(),
        count,
        p50_us: p50,
        p99_us: p99,
        max_us: max,
    })
}

fn messages(snapshot: &Snapshot, window: &Window, kind: &str, histogram: &str) -> Messages {
    let total = snapshot.stats.histograms.iter().find(|figure| figure.name == histogram);
    let recent = window.durations(histogram).filter(|recent| recent.count > 0);
    Messages {
        kind: kind.to_owned(),
        total: total.map_or(0, |figure| figure.summary.count),
        per_s: recent.as_ref().map_or(0.0, |recent| recent.count as f64 / window.seconds),
        age_p50_us: recent.as_ref().map(|recent| recent.p50),
        age_p99_us: recent.as_ref().map(|recent| recent.p99),
    }
}

/// Returns the numbers of datagrams that the event loop has lost, with the reasons.
fn lost(snapshot: &Snapshot) -> Vec<(&'static str, &'static str, u64)> {
    let counted = |name: &str| snapshot.stats.io.iter().find(|(known, _)| *known == name).map_or(0, |(_, n)| *n);
    LOST.iter().map(|(name, meaning)| (*name, *meaning, counted(name))).collect()
}

fn dropped(snapshot: &Snapshot, lost: &[(&str, &str, u64)], window: &Window) -> Vec<Drops> {
    let by_node = snapshot.stats.drops.iter().map(|(reason, total)| (reason.name(), meaning(*reason), *total));
    let all = by_node.chain(lost.iter().copied()).enumerate().filter(|(_, (.., total))| *total > 0);
    all.map(|(at, (reason, meaning, total))| Drops {
        reason: reason.to_owned(),
        meaning: meaning.to_owned(),
        total,
        per_s: window.drops(at),
    })
    .collect()
}

/// Returns in words why a datagram was dropped.
const fn meaning(reason: DropReason) -> &'static str {
    match reason {
        DropReason::Short => "too short for a datagram of bruit",
        DropReason::Long => "too long for a datagram of bruit",
        DropReason::NotBruit => "not from bruit",
        DropReason::UnknownVersion => "another version of the protocol",
        DropReason::UnknownSuite => "protected in a way that this agent does not use",
        DropReason::ReservedBits => "reserved bits were not zero",
        DropReason::WrongCluster => "from a cluster with another label",
        DropReason::FromSelf => "the agent's own datagrams",
        DropReason::UnknownSender => "from an unknown sender, which was asked to introduce itself",
        DropReason::SenderOtherLife => "from an earlier or later process of a member",
        DropReason::OtherLife => "for another process than this one",
        DropReason::Corrupt => "damaged on the way, or for another cluster",
        DropReason::BadSection | DropReason::BadRecord => "malformed",
        DropReason::Unbound => "did not name its receiver",
        DropReason::NotRunning => "this agent had left, or not joined yet",
        DropReason::NoRoom => "the queue of answers was full",
        DropReason::OverBudget => "too many requests from strangers",
        DropReason::BadCookie => "an old or invalid cookie",
    }
}

fn limit(usage: &bruit::net::Usage) -> Limit {
    Limit {
        name: usage.name.to_owned(),
        usage: Usage { used: usage.used, max: usage.max },
        refuses: REFUSING.contains(&usage.name),
    }
}
