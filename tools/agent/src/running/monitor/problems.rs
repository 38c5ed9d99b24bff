//! Finds the problems of the agent and its cluster, so that a person sees them at the first glance.

use std::collections::BTreeSet;
use std::time::Duration;

use super::history::Monitor;
use super::snapshot::Snapshot;
use crate::protocol::status::{Line, Problem, SeedName, Severity, Status};
use crate::protocol::view::Stranded;
use crate::running::log::recent::Recent;
use crate::running::network::families;
use crate::running::state::folds;
use crate::running::threads::locked;
use crate::terminal::output::{count, micros, named, named_of, percent};
use crate::terminal::shell;

/// How long a problem is shown after the node has last reported it by a notice. The node repeats the notice while the
/// cause lasts, at growing intervals.
const NOTICE_FOR: Duration = Duration::from_secs(600);
/// A lookup of a name is slow if it takes this many milliseconds. A resolver needs so long if a name server does not
/// answer.
const SLOW_LOOKUP_MS: u64 = 1_000;
/// The notices and events that explain why an agent cannot join, each with the remedy. If there are several, the first
/// in this list counts.
const OBSTACLES: [(&str, &str); 6] = [
    ("name_conflict", "Another agent has its name. Give this one another --name, or end the other one"),
    (
        "unknown_key",
        "The cluster encrypts with a key that this agent lacks. Copy the key file of a member, by default \
         ~/.config/bruit/cluster.key",
    ),
    (
        "unsealed",
        "This agent has a key, but its seed does not encrypt. Run the seed without --unsealed, with a copy of the key file",
    ),
    ("join_refused", "A member has refused it. The line about the refusal says why"),
    ("other_cluster", "Its seed has another cluster label. Give both the same --cluster"),
    (
        "other_protocol",
        "A node that it has asked speaks another version of the protocol. Stop all older agents, and start the new ones",
    ),
];
/// The notices and events that report a lasting problem. Other problems are found by looking at the values of the
/// status document.
const NOTICES: [&str; 17] = [
    "no_seed_answers",
    "other_cluster",
    "other_protocol",
    "unknown_key",
    "key_refused",
    "unsealed",
    "unreachable",
    "setting_too_small",
    "narrow_path",
    "name_conflict",
    "join_refused",
    "table_full",
    "diverged",
    "state_incomplete",
    "file_damaged",
    "write_dropped",
    "more_writes_dropped",
];

/// Collects problems.
struct Found(Vec<Problem>);

impl Found {
    fn add(&mut self, severity: Severity, kind: &str, text: String, advice: &str) {
        self.0.push(Problem { severity, kind: kind.to_owned(), text, advice: advice.to_owned() });
    }
}

/// Returns all problems, the worst first.
///
/// The text of a problem changes only if the problem does, because a screen reader reads out each new text. Figures
/// that change all the time, such as durations, are in the advice instead.
pub fn find(status: &Status, snapshot: &Snapshot, monitor: &Monitor, recent: &Recent) -> Vec<Problem> {
    let mut found = Found(Vec::new());
    if let Some(key) = snapshot.missing_key {
        let text = format!("This agent is locked out: the other members encrypt with the key {key}, which it lacks");
        let advice = "Run `bruit keyring install FILE` on its host, or in Kubernetes add the key to its Secret";
        found.add(Severity::Critical, "locked_out", text, advice);
    }
    if let Some(why) = &snapshot.key_file_error {
        let why = why.lines().map(str::trim).collect::<Vec<_>>().join("; ");
        let advice = "Correct the file before the agent restarts. Until then, it keeps the keys that it has";
        found.add(Severity::Warning, "bad_key_file", format!("This agent cannot use its key file: {why}"), advice);
    }
    let lines = recent.warnings(&NOTICES, NOTICE_FOR);
    let obstacle = OBSTACLES.iter().find(|(event, _)| lines.iter().any(|line| line.event == *event));
    let unreachable = monitor.reachability.advice(snapshot);
    if let Some(advice) = &unreachable {
        let text = format!("Members cannot reach this agent at {}, the address that it advertises", status.agent.addr);
        found.add(Severity::Critical, "unreachable", text, advice);
    }
    if let Some(mismatch) = families::mismatch(snapshot.info.local_addr, snapshot.info.addr, &snapshot.members) {
        found.add(Severity::Critical, "address_family", mismatch.text, mismatch.advice);
    }
    of_agent(status, &snapshot.seeds, obstacle.map(|(_, remedy)| *remedy), &mut found);
    of_seeds(&status.seed_names, Severity::Warning, &mut found);
    of_standing(snapshot, &mut found);
    of_members(status, &snapshot.failed_lately, &mut found);
    of_unreturned(status, snapshot, &mut found);
    of_routes(status, &mut found);
    of_links(status, &monitor.linked_zones, &mut found);
    of_data(status, &mut found);
    of_folder(snapshot, monitor, &mut found);
    of_shared_keys(snapshot, &mut found);
    let is_joining = status.agent.phase == "joining";
    let is_member = |addr| snapshot.members.iter().any(|member| member.addr == addr && member.state.is_up());
    let is_apart = snapshot.missing_key.is_none() && locked(&monitor.apart_from).is_some_and(|addr| !is_member(addr));
    let applies = |line: &Line| match line.event.as_str() {
        // Each of the `OBSTACLES` proves that a seed has answered.
        "no_seed_answers" => is_joining && obstacle.is_none(),
        "join_refused" => is_joining,
        "unknown_key" | "key_refused" | "unsealed" => is_joining || is_apart,
        "unreachable" => unreachable.is_none(),
        _ => true,
    };
    for line in lines.into_iter().filter(applies) {
        let is_dropped = matches!(line.event.as_str(), "write_dropped" | "more_writes_dropped");
        let advice = if is_dropped { "This is only the last such report. The agent's log has all of them" } else { "" };
        found.add(Severity::Warning, &line.event, line.text, advice);
    }
    found.0.sort_by_key(|problem| std::cmp::Reverse(problem.severity));
    found.0
}

/// Returns the problems of an agent whose node has not started, because of `join_delay` or because no seed has an address.
pub fn without_node(seeds: &[SeedName], is_delayed: bool) -> Vec<Problem> {
    let mut found = Found(Vec::new());
    of_seeds(seeds, Severity::Critical, &mut found);
    let (text, advice) = if is_delayed {
        ("This agent has not begun to join, because of join_delay", "Wait, or restart it with a shorter delay")
    } else {
        (
            "This agent cannot begin to join, because no seed has an address",
            "It goes on trying, and needs no restart when a name begins to resolve. After a change of `join`, run `bruit reload`",
        )
    };
    found.add(Severity::Critical, "not_joined", text.to_owned(), advice);
    found.0.sort_by_key(|problem| std::cmp::Reverse(problem.severity));
    found.0
}

/// Finds names of seeds that have no address, which is a problem of the given severity, and slow lookups.
fn of_seeds(seeds: &[SeedName], severity: Severity, found: &mut Found) {
    for seed in seeds {
        let (name, time) = (&seed.name, micros(seed.took_ms * 1_000));
        match &seed.error {
            Some(why) => found.add(
                severity,
                "unresolved",
                format!("The seed {name} does not resolve: {why}"),
                "Correct the name in `join`, or check the resolver of the agent's host with `getent hosts NAME`",
            ),
            None if seed.took_ms < SLOW_LOOKUP_MS => {}
            None if seed.addresses == 0 => found.add(
                severity,
                "unresolved",
                format!("The resolver does not answer for the seed {name}"),
                &format!("The lookup has lasted for {time}. Check the name servers of the agent's host"),
            ),
            None => found.add(
                Severity::Warning,
                "slow_resolver",
                format!("The resolver is slow for the seed {name}"),
                &format!("A lookup took {time}. Check the name servers and the search domains of the agent's host"),
            ),
        }
    }
}

/// Finds the problems of the agent itself. `obstacle` is the remedy for the reason why it cannot join, if that is known.
fn of_agent(status: &Status, seeds: &[String], obstacle: Option<&str>, found: &mut Found) {
    let agent = &status.agent;
    let seeds = if seeds.is_empty() { String::new() } else { format!(" ({})", named(seeds)) };
    if u128::from(agent.since_last_round_ms) >= super::snapshot::STILL_AFTER.as_millis() {
        let time = micros(agent.since_last_round_ms * 1_000);
        found.add(
            Severity::Critical,
            "loop_stands_still",
            "The event loop of this agent stands still, and all values here are old".to_owned(),
            &format!("It has not run for {time}. Check whether the process gets processor time. If so, restart it"),
        );
    }
    match agent.phase.as_str() {
        "idle" | "joining" => found.add(
            Severity::Critical,
            "not_joined",
            "This agent is still joining".to_owned(),
            obstacle.unwrap_or(&format!(
                "Check that its seeds{seeds} run, have the same cluster label and keys, and can be reached over UDP"
            )),
        ),
        "leaving" | "left" => {
            found.add(Severity::Warning, "leaving", "This agent is leaving the cluster".to_owned(), "");
        }
        _ => {}
    }
    if let Some(voters) = agent.voters.filter(|_| agent.standing == "minority") {
        let of = voters.known.max(voters.declared);
        let (seen, remedy) = match voters.lost_seats() {
            Some(remedy) => (voters.seen(), format!("Waiting may not help: {remedy}")),
            None => {
                let stranded = Stranded { up: voters.up, of, counts_voters: true };
                (format!("it sees {}", stranded.seen()), stranded.remedy().to_owned())
            }
        };
        found.add(Severity::Critical, "minority", format!("This agent is in the minority: {seen}"), &remedy);
    }
    if agent.fence.is_some_and(|fence| !fence.valid) {
        found.add(
            Severity::Critical,
            "no_fence",
            "The fence is not valid: no majority of the voters has answered in time".to_owned(),
            "Programs that need the fence must not work here. Check the voters, and the network to them. The first fence needs all \
             declared voters; if some are gone for good, run `bruit force-voters-gone`",
        );
    }
    if agent.health >= 3 {
        found.add(
            Severity::Warning,
            "unhealthy",
            format!("This agent gets too few answers in time (health score {})", agent.health),
            "Check the load of its host, and its network",
        );
    }
}

/// Finds that the agent is stranded. With voters, this is the problem `minority`.
fn of_standing(snapshot: &Snapshot, found: &mut Found) {
    if let Some(stranded) = snapshot.stranded.filter(|stranded| !stranded.counts_voters) {
        let text = format!("This agent is stranded: it sees {}, so its keys may be old", stranded.seen());
        found.add(Severity::Critical, "stranded", text, stranded.remedy());
    }
}

fn of_members(status: &Status, failed_lately: &[String], found: &mut Found) {
    let in_state = |state: &str| -> Vec<String> {
        let members = status.members.iter().filter(|member| member.state == state);
        members.map(|member| with_zone(&member.name, &member.zone)).collect()
    };
    for zone in status.zones.iter().filter(|zone| zone.zone.unreachable_ms.is_some()) {
        let time = micros(zone.zone.unreachable_ms.unwrap_or_default() * 1_000);
        found.add(
            Severity::Critical,
            "zone_unreachable",
            format!(
                "The zone {} cannot be reached: none of {} answers",
                zone.zone.zone,
                count(zone.zone.unreachable, "member")
            ),
            &format!(
                "This has lasted for {time}. Check the network between the zones. If the zone is lost for good, use \
                 `bruit remove {}`",
                shell::option("--zone", &zone.zone.zone)
            ),
        );
    }
    for zone in status.zones.iter().map(|zone| &zone.zone) {
        let Some(through) = &zone.through else { continue };
        let zone_of = |name: &str| status.members.iter().find(|member| member.name == name).map(|member| &member.zone);
        let advice = if zone_of(through) == zone_of(&status.agent.name) {
            "The fault is probably at this host. Check its routes and its firewall"
        } else {
            "Check the link between the two zones. Until it works, data takes longer between them"
        };
        let text = format!("The zone {} does not answer this agent, but it answers {through}", zone.zone);
        found.add(Severity::Warning, "zone_detour", text, advice);
    }
    let dead = in_state("dead");
    if !dead.is_empty() {
        found.add(
            Severity::Critical,
            "failed",
            format!("{} failed: {}", have(&dead), named(&dead)),
            "Check the process and its host. If it will not come back, use `bruit remove NAME`",
        );
    }
    let is_forgotten = |name: &&String| status.members.iter().all(|member| member.name != **name);
    let forgotten: Vec<String> = failed_lately.iter().filter(is_forgotten).cloned().collect();
    if !forgotten.is_empty() {
        found.add(
            Severity::Warning,
            "missing",
            format!("{} failed within the last hour and not come back: {}", have(&forgotten), named(&forgotten)),
            "Start it again. If it is not needed any more, do nothing: this line ends an hour after the failure",
        );
    }
    let suspects = in_state("suspect");
    if !suspects.is_empty() {
        let are = if suspects.len() == 1 { "1 member is" } else { &format!("{} members are", suspects.len()) };
        found.add(
            Severity::Warning,
            "suspected",
            format!("{are} suspected to have failed: {}", named(&suspects)),
            "Wait some seconds: a suspect either answers or is declared dead",
        );
    }
}

/// Finds the members of the data folder that have not come back. After a restart of all others, no table has them.
fn of_unreturned(status: &Status, snapshot: &Snapshot, found: &mut Found) {
    let is_unreported = |name: &&String| !snapshot.failed_lately.contains(name);
    let names: Vec<String> = snapshot.unreturned.iter().filter(is_unreported).cloned().collect();
    if !names.is_empty() && status.agent.phase == "joined" && status.agent.uptime_s < 3_600.0 {
        found.add(
            Severity::Warning,
            "missing",
            format!("{} not come back since this agent's start: {}", have(&names), named(&names)),
            "Start it again. If it is not needed any more, do nothing: this line ends an hour after the start",
        );
    }
}

/// Finds the members that are too slow for a stream, and the links that lose packets.
fn of_routes(status: &Status, found: &mut Found) {
    let up = || status.members.iter().filter(|member| matches!(member.state.as_str(), "alive" | "suspect"));
    let slow: Vec<String> = up().filter(|it| it.route.left_behind_ms.is_some()).map(|it| it.name.clone()).collect();
    if !slow.is_empty() {
        found.add(
            Severity::Warning,
            "left_behind",
            format!("{} been too slow for a stream, and may lose rumors: {}", have(&slow), named(&slow)),
            "The publisher no longer waits for such a member. Check its link and its processor, or publish less. This line \
             ends a minute after it has caught up",
        );
    }
    let (lossy, losses): (Vec<String>, Vec<f64>) =
        up().filter_map(|it| Some((it.name.clone(), it.route.high_loss()?))).unzip();
    if let Some(worst) = losses.into_iter().reduce(f64::max) {
        let text = format!("Packets are lost on the way to {}", named(&lossy));
        let advice =
            format!("Up to {} in the last minute. Check the network; `bruit members` shows each link", percent(worst));
        found.add(Severity::Warning, "lossy_link", text, &advice);
    }
}

/// Finds settings for links to zones without members. An agent cannot refuse them at its start, because the members may
/// start later.
fn of_links(status: &Status, linked_zones: &BTreeSet<String>, found: &mut Found) {
    let has_members = |name: &String| status.zones.iter().any(|zone| zone.zone.zone == *name);
    let empty: Vec<String> = linked_zones.iter().filter(|name| !has_members(name)).cloned().collect();
    if status.agent.phase != "joined" || empty.is_empty() {
        return;
    }
    let known: Vec<String> = status.zones.iter().map(|zone| zone.zone.zone.clone()).filter(|n| !n.is_empty()).collect();
    let known =
        if known.is_empty() { "No member has a zone".to_owned() } else { format!("Members are in {}", named(&known)) };
    found.add(
        Severity::Warning,
        "unknown_zone",
        format!("zones.links has settings for {}, but no member is there", named(&empty)),
        &format!("{known}. Correct the name, unless the first members of that zone will start later"),
    );
}

fn of_data(status: &Status, found: &mut Found) {
    if !status.conflicts.is_empty() {
        let all = status.conflict_count;
        let are = if all == 1 { "1 shared key is" } else { &format!("{all} shared keys are") };
        found.add(
            Severity::Warning,
            "conflict",
            format!("{are} in conflict: {}", named_of(&status.conflicts, all)),
            "`bruit conflicts` shows all values. The next write of a key settles its conflict",
        );
    }
    for limit in status.limits.iter().filter(|limit| limit.fills_up()) {
        let (used, max) = (limit.usage.used, limit.usage.max);
        // In a store above its limits, `max` is the amount in use, and not the setting.
        let (state, amount) = if used < max {
            ("nearly reached", format!("{used} of {max} are used"))
        } else {
            ("reached", format!("{used} are used, and more may be refused"))
        };
        let advice = format!("{amount}. Raise it in the configuration of every agent, one after the other");
        found.add(Severity::Warning, "limit", format!("limits.{} is {state}", limit.name), &advice);
    }
    // The rate covers the time since an earlier request for the status. If that was long ago, the rate says nothing
    // about the present.
    let is_recent = status.traffic.over_s < NOTICE_FOR.as_secs_f64();
    for drops in status.drops.iter().filter(|drops| is_recent && drops.reason == "kernel_drops" && drops.per_s > 0.0) {
        found.add(
            Severity::Warning,
            "kernel_drops",
            "The kernel drops datagrams, because the agent reads them too slowly".to_owned(),
            &format!("{:.1} a second. Raise net.recv_buffer, or give the agent more processor time", drops.per_s),
        );
    }
}

/// Finds a data folder that fails, or has lately lost its files.
fn of_folder(snapshot: &Snapshot, monitor: &Monitor, found: &mut Found) {
    let Some(storage) = &snapshot.storage else { return };
    if storage.failing {
        let why = storage.error.as_deref().unwrap_or("the disk refuses writes");
        found.add(
            Severity::Critical,
            "store_failed",
            format!("This agent cannot store its state in {}: {why}", storage.dir),
            "A restart of all agents may lose the latest writes. Make room, or make the folder writable; the agent \
             tries again by itself",
        );
    } else if locked(&monitor.files_lost_at).is_some_and(|at| at.elapsed() <= NOTICE_FOR) {
        found.add(
            Severity::Warning,
            "files_lost",
            format!("Files in {} were deleted or overwritten; this agent has stored its state again", storage.dir),
            "Find out what has changed the folder, such as a job that cleans up, and exclude the folder from it",
        );
    }
}

/// Finds the conditions under which shared keys are less safe than usual.
fn of_shared_keys(snapshot: &Snapshot, found: &mut Found) {
    if let Some(member) = &snapshot.fold_waits_for {
        let text = format!("The shared keys need a fold to make room, and it waits for {member}");
        found.add(Severity::Warning, "fold_waits", text, snapshot.stranded.map_or(folds::REMEDY, |it| it.remedy()));
    }
}

fn have(members: &[String]) -> String {
    format!("{} {}", count(members.len() as u64, "member"), if members.len() == 1 { "has" } else { "have" })
}

fn with_zone(name: &str, zone: &str) -> String {
    if zone.is_empty() { name.to_owned() } else { format!("{name} ({zone})") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failed_and_slow_lookups_are_problems() {
        let cases = [
            (1, None, SLOW_LOOKUP_MS - 1, None),
            (0, None, SLOW_LOOKUP_MS - 1, None),
            (1, None, SLOW_LOOKUP_MS, Some("slow_resolver")),
            (0, None, SLOW_LOOKUP_MS, Some("unresolved")),
            (0, Some("no such name"), 0, Some("unresolved")),
        ];
        for (addresses, error, took_ms, kind) in cases {
            let seed = SeedName { name: "s:1".to_owned(), addresses, error: error.map(str::to_owned), took_ms };
            let mut found = Found(Vec::new());
            of_seeds(std::slice::from_ref(&seed), Severity::Warning, &mut found);
            assert_eq!(found.0.first().map(|problem| problem.kind.as_str()), kind, "{seed:?}");
        }
    }
}
