//! Kills three agents with data folders at once, again and again, while clients write at all of them. The page cache
//! survives this; the simulator tests disks that lose what was not synced.

mod kept;

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use bruit_agent::protocol::state::asked::{Rule, Set};
use bruit_agent::protocol::state::documents::Written;
use bruit_agent::protocol::{Client, Request};

use crate::data_folder::start;
use crate::support::{Agent, PATIENCE, scratch, until};

const ROUNDS: u64 = if cfg!(debug_assertions) { 3 } else { 100 };
const NAMES: [&str; 3] = ["a", "b", "c"];
/// The most writes of each kind that a client makes in one round. Each addition is another power of four, so the sum
/// shows how often each one counts.
const STEPS: u64 = 10;

/// The steps that one client has begun, and those that `--stored` has confirmed.
#[derive(Debug, Default)]
struct Steps {
    begun: AtomicU64,
    confirmed: AtomicU64,
}

/// Returns the writes of one step. The last one waits until all members have stored them.
fn writes(round: u64, writer: usize, step: u64) -> [Set; 4] {
    let set = |key: String| Set { key, ..Set::default() };
    let wait = Set { wait: Some(1.0), stored: true, timeout_ms: Some(280_000), ..set(format!("last/{writer}")) };
    [
        Set { add: Some(1 << (2 * (STEPS * writer as u64 + step))), ..set(format!("bits/{round}")) },
        Set { add: Some(1), ..set("total".to_owned()) },
        Set { insert: Some(format!("{writer}.{step}")), ..set(format!("set/{round}")) },
        Set { value: Some((round * STEPS + step).to_string()), rule: Some(Rule::Latest), ..wait },
    ]
}

/// Writes until the agent is gone.
fn write(agent: &str, (round, writer): (u64, usize), steps: &Steps) {
    let Ok(mut client) = Client::open(agent.into()) else { return };
    client.patience(Some(PATIENCE)).expect("a valid timeout");
    for step in 0..STEPS {
        steps.begun.store(step + 1, Relaxed);
        for set in writes(round, writer, step) {
            match client.ask::<Written>(&Request::Set(set)) {
                Ok(written) if written.held.as_ref().is_some_and(|held| held.met) => {
                    steps.confirmed.store(step + 1, Relaxed)
                }
                Ok(_) => {}
                Err(no) => return assert_eq!(no.code, bruit_agent::terminal::failure::Code::Unreachable, "{no}"),
            }
        }
    }
}

/// Starts all agents, and waits until they hold the same keys. Returns them and their export.
fn restart(dir: &Path, addrs: &[String]) -> (Vec<Agent>, String) {
    let mut agents: Vec<Agent> = Vec::new();
    for (at, name) in NAMES.into_iter().enumerate() {
        let seeds: Vec<&str> = agents.iter().take(1).map(|agent| agent.addr.as_str()).collect();
        agents.push(start(dir, name, &seeds, &["--bind", addrs.get(at).map_or("127.0.0.1:0", String::as_str)]));
    }
    agents.iter().for_each(|agent| agent.wait(&["--members", "3"]));
    let mut exports = BTreeSet::new();
    until("all hold the same keys", || {
        exports = agents.iter().map(|agent| agent.ask(&["export"]).stdout).collect();
        exports.len() == 1 && !exports.contains("")
    });
    (agents, exports.pop_first().expect("there is one"))
}

#[test]
fn killing_all_agents_loses_nothing_that_was_stored() {
    let dir = scratch("power-cuts");
    let (mut agents, _) = restart(&dir, &[]);
    let addrs: Vec<String> = agents.iter().map(|agent| agent.addr.clone()).collect();
    let (mut earlier, mut total, mut all) = (BTreeSet::new(), 0, [0; 3]);
    for round in 0..ROUNDS {
        let steps: [Steps; 3] = Default::default();
        std::thread::scope(|scope| {
            let clients: Vec<_> = (0..3)
                .map(|writer| {
                    let (control, steps) = (&agents[writer].control, &steps[writer]);
                    scope.spawn(move || write(control, (round, writer), steps))
                })
                .collect();
            let leader = round as usize % 3;
            while steps[leader].confirmed.load(Relaxed) <= round % 4 && !clients[leader].is_finished() {
                std::thread::sleep(Duration::from_millis(1));
            }
            std::thread::sleep(Duration::from_micros(round * 7_919 % 30_000));
            Agent::signal_all(&agents, "KILL");
        });
        drop(agents);
        let export;
        (agents, export) = restart(&dir, &addrs);

        let get = |key: String| agents[0].ask(&["get", &key]).stdout;
        let number = |key| get(key).trim().parse::<u64>().unwrap_or(0);
        let (bits, set, present_total) =
            (number(format!("bits/{round}")), get(format!("set/{round}")), number("total".into()));
        let [mut begun_now, mut confirmed_now] = [0, 0];
        for (writer, steps) in steps.iter().enumerate() {
            let (begun, confirmed) = (steps.begun.load(Relaxed), steps.confirmed.load(Relaxed));
            for step in 0..STEPS {
                let permitted = u64::from(step < confirmed)..=u64::from(step < begun);
                let added = bits >> (2 * (STEPS * writer as u64 + step)) & 3;
                let inserted = set.lines().filter(|line| *line == format!("{writer}.{step}")).count() as u64;
                assert!(
                    permitted.contains(&added) && permitted.contains(&inserted),
                    "{round}.{writer}.{step}: {steps:?}\n{export}"
                );
            }
            let last = number(format!("last/{writer}"));
            assert!(confirmed == 0 || last >= round * STEPS + confirmed - 1, "{round}.{writer}: {steps:?}\n{export}");
            (begun_now, confirmed_now) = (begun_now + begun, confirmed_now + confirmed);
        }
        assert!(confirmed_now > 0, "round {round} has tested nothing");
        assert!(
            (total + confirmed_now..=total + begun_now).contains(&present_total),
            "{round}: {total} {steps:?}\n{export}"
        );
        let lines: BTreeSet<String> =
            export.lines().filter(|line| line.contains("bits/") || line.contains("set/")).map(str::to_owned).collect();
        assert!(earlier.is_subset(&lines), "{round}: these have changed: {:?}", earlier.difference(&lines));
        all = [all[0] + begun_now, all[1] + confirmed_now, all[2] + present_total - total];
        (earlier, total) = (lines, present_total);
    }
    println!("{ROUNDS} kills: {} steps begun, {} confirmed as stored, {} counted", all[0], all[1], all[2]);
}
