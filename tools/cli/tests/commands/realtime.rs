//! Tests the profile `realtime` with real agents, and the commands that know it. No test asserts a time.

use std::path::Path;

use crate::doctor::said;
use crate::support::{Agent, bruit, command, scratch, until};

/// Starts an agent that forgives every pause of a test. Its ordinary probes are so rare that only fast suspicion notices.
fn start(dir: &Path, name: &str, join: &[&str]) -> Agent {
    let (config, control) = (dir.join(format!("{name}.toml")), dir.join(format!("{name}.sock")));
    let text = "profile = \"realtime\"\n[protocol]\nprobe_interval = \"10s\"\npause_to_forgive = \"5min\"\n";
    std::fs::write(&config, text).expect("a file");
    let mut agent = command(&["agent", "--name", name, "--bind", "127.0.0.1:0", "--log-format", "json"]);
    agent.arg("--config").arg(&config).arg("--control").arg(&control);
    for seed in join {
        agent.args(["--join", seed]);
    }
    Agent::run(agent, control.to_str().expect("a plain path").to_owned())
}

fn counter(agent: &Agent, name: &str) -> u64 {
    agent.ask(&["stat", "--json"]).json()["counters"][name].as_u64().expect("a counter")
}

#[test]
fn a_stopped_agent_is_suspected_and_taken_back() {
    let dir = scratch("realtime");
    let a = start(&dir, "a", &[]);
    let [b, c] = ["b", "c"].map(|name| start(&dir, name, &[&a.addr]));
    let owns = |agent: &Agent| {
        let out = agent.ask(&["owner", "key", "--count", "3", "--skip-suspects", "--json"]);
        out.stdout.contains("\"c\"")
    };
    for agent in [&a, &b] {
        agent.wait(&["--members", "3"]);
        until("it watches", || counter(agent, "fast_pings") > 200 && owns(agent));
    }
    // On an overloaded machine, an ordinary probe may come first.
    until("a fast suspicion", || {
        c.signal("STOP");
        for agent in [&a, &b] {
            agent.wait(&["--members", "1", "--state", "suspect"]);
            until("it is no owner", || !owns(agent));
        }
        c.signal("CONT");
        until("it is an owner again", || owns(&a) && owns(&b));
        counter(&a, "fast_suspicions") + counter(&b, "fast_suspicions") > 0
    });
    assert_eq!(counter(&a, "deaths_declared") + counter(&b, "deaths_declared"), 0);
    assert_eq!(a.ask(&["info", "--json"]).json()["profile"], "realtime");
    assert!(said(&a.ask(&["doctor", "--local", "--json"]), "scheduler").contains("woke an ordinary thread"));
}

#[test]
fn wrong_settings_are_named() {
    let check = |variable: &str, value: &str| {
        let mut check = command(&["config", "check", "--profile", "realtime"]);
        check.env(variable, value);
        crate::support::run(check, "")
    };
    assert_eq!(check("BRUIT_FAST_SILENCE", "30ms").code, 0);
    let cases = [
        ("BRUIT_FAST_SILENCE", "2s", "BRUIT_FAST_SILENCE: fast_silence is 2s; it can be 30ms to 1s"),
        ("BRUIT_FAST_INTERVAL", "20ms", "BRUIT_FAST_INTERVAL: 3 * fast_interval (60ms) is above fast_silence (50ms)"),
        ("BRUIT_REALTIME_PRIORITY", "100", "BRUIT_REALTIME_PRIORITY: realtime_priority is 100; it can be 0 to 99"),
        ("BRUIT_DSCP", "64", "a number from 0 to 63, or a name such as"),
    ];
    for (variable, value, said) in cases {
        let out = check(variable, value);
        assert!(out.code != 0 && out.stderr.contains(said), "{out:?}");
    }
}

#[test]
fn the_plan_agrees_with_the_simulator() {
    let plan = |profile| bruit(&["plan", "--nodes", "20", "--fanout", "4", "--profile", profile, "--json"], "").json();
    let (lan, realtime) = (plan("lan"), plan("realtime"));
    assert!(lan.get("fast_suspicion").is_none() && lan["detect"] == realtime["detect"], "{realtime}");
    let sim = bruit(&["sim", "fast-suspicion", "-n", "20", "--runs", "1", "--watch", "1s", "--json"], "").json();
    let number = |value: &serde_json::Value| value.as_f64().unwrap_or_else(|| panic!("{realtime}\n{sim}"));
    let planned_ms = 1e3 * number(&realtime["fast_suspicion"]["all_suspect_p50_s"]);
    assert!((planned_ms - number(&sim["suspected_ms"]["p50"])).abs() < 3.0, "{planned_ms} {sim}");
    let datagrams = number(&realtime["datagrams_per_node_s"]);
    assert!((datagrams - number(&sim["datagrams_per_node_s"]["mean"])).abs() < 5.0, "{datagrams} {sim}");
}
