//! Sorts the problems that the agent itself reports into checks.

use bruit_agent::protocol::status::{Problem, Status};
use bruit_agent::terminal::output::{count, micros};

use super::Check;

/// Returns the problems that the agent has found, each under the name of a check. A check that found no problem is
/// listed as well, so that the reader sees what was checked.
pub fn checks(status: &Status) -> Vec<Check> {
    let agent = &status.agent;
    let voters = agent.voters.map(|voters| format!("a majority of the {} voters is up", voters.declared));
    let process = if has_node(status) {
        "the event loop runs, and members answer in time"
    } else {
        "the agent runs; its event loop starts when a seed has an address"
    };
    let with_node = |text: String| has_node(status).then_some(text);
    let also =
        agent.accept_cluster.as_ref().map(|label| format!(", and accepts the label {label} until the change is over"));
    let also = also.unwrap_or_default();
    let alive = count(status.counts.reachable.alive, "member");
    let storage = match &agent.storage {
        Some(storage) => format!("the data folder is {}: {}", storage.dir, storage.when()),
        None => "no data folder: if no member has one, a restart of all agents loses every key".to_owned(),
    };
    let groups: [(&str, &[&str], Option<String>); 11] = [
        ("process", &["loop_stands_still", "unhealthy"], Some(process.into())),
        (
            "joined",
            &[
                "not_joined",
                "leaving",
                "no_seed_answers",
                "other_cluster",
                "other_protocol",
                "join_refused",
                "unknown_key",
                "key_refused",
                "unsealed",
            ],
            Some(format!("the agent is a member of the cluster {}{also}", agent.cluster)),
        ),
        ("resolver", &["unresolved", "slow_resolver"], resolved(status)),
        (
            "address",
            &["unreachable", "address_family"],
            with_node(format!("no member has reported that it cannot reach {}", agent.addr)),
        ),
        ("name", &["name_conflict"], with_node(format!("no other agent is known to be called {}", agent.name))),
        (
            "members",
            &["stranded", "zone_unreachable", "zone_detour", "failed", "missing", "suspected", "unknown_zone"],
            with_node(format!("{alive} up, and no failure of the last hour has left one down")),
        ),
        ("voters", &["minority", "no_fence"], voters),
        ("limits", &["limit", "table_full", "setting_too_small"], with_node("no limit is nearly reached".into())),
        (
            "state",
            &["conflict", "diverged", "state_incomplete", "fold_waits", "write_dropped", "more_writes_dropped"],
            with_node("no shared key is in conflict".into()),
        ),
        ("storage", &["store_failed", "files_lost", "file_damaged", "bad_key_file"], with_node(storage)),
        (
            "network",
            &["narrow_path", "kernel_drops", "left_behind", "lossy_link"],
            with_node("the agent's socket has not overflowed lately".into()),
        ),
    ];
    let mut checks = Vec::new();
    for (check, kinds, fine) in &groups {
        let problems = status.problems.iter().filter(|problem| kinds.contains(&problem.kind.as_str()));
        let before = checks.len();
        checks.extend(problems.map(|problem| failed(check, problem)));
        if checks.len() == before {
            checks.extend(fine.as_ref().map(|text| Check::ok(check, text.as_str())));
        }
    }
    let is_known = |kind: &str| groups.iter().any(|(_, kinds, _)| kinds.contains(&kind));
    let others = status.problems.iter().filter(|problem| !is_known(&problem.kind));
    checks.extend(others.map(|problem| failed("other", problem)));
    checks
}

/// Whether the agent has started its node. It does that when one of its seeds has an address.
pub fn has_node(status: &Status) -> bool {
    !status.members.is_empty() || status.seed_names.is_empty()
}

fn failed(check: &'static str, problem: &Problem) -> Check {
    Check { severity: problem.severity, ..Check::warning(check, problem.text.clone(), &problem.advice) }
}

/// Describes the lookups of the seeds, if none has failed. Returns `None` if no seed is given by a name.
fn resolved(status: &Status) -> Option<String> {
    let names = &status.seed_names;
    let slowest = micros(names.iter().map(|seed| seed.took_ms).max()?.max(1) * 1_000);
    let found = names.iter().filter(|seed| seed.addresses > 0).count();
    Some(format!("{found} of {} resolved, within {slowest}", count(names.len(), "seed name")))
}
