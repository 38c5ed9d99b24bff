//! Counts the calls of the event loop with which an agent reads and writes keys.

use serde_json::{Value, json};

use crate::support::{Agent, Client, bruit, file_in, scratch};

/// Returns the calls of the event loop during `work`. The agent's own threads make some too.
fn calls_during(agent: &Agent, work: impl FnOnce()) -> u64 {
    let calls = || Client::new(agent).ask(r#"{"cmd":"stat"}"#)["io"]["commands"].as_u64().expect("a number");
    let before = calls();
    work();
    calls() - before
}

#[test]
fn the_calls_for_a_key_do_not_grow_with_the_store() {
    const KEYS: u64 = 8_000;
    const TIMES: u64 = 50;
    let dir = scratch("key-costs");
    let config = file_in(&dir, "limits.toml", "[limits]\nstate_keys = 10000\nstate_bytes = 1000000");
    let a = Agent::start_with(&dir, "a", &[], &["--config", &config]);
    let line = |n| match n % 2 {
        0 => format!("{}\n", json!({ "key": format!("k{n}"), "value": "v" })),
        _ => format!("{}\n", json!({ "key": format!("k{n}"), "rule": "counter", "value": n })),
    };
    let lines: String = (0..KEYS).map(line).collect();
    let calls = calls_during(&a, || assert_eq!(bruit(&["import", "--control", &a.control], &lines).code, 0));
    assert!(calls < KEYS / 4, "{calls} calls for the import");

    let mut client = Client::new(&a);
    let cases = [
        (r#"{"cmd":"get","key":"k7"}"#, 2),
        (r#"{"cmd":"set","key":"k0","value":"w","quick":true}"#, 1),
        // A further call confirms that the write is kept.
        (r#"{"cmd":"set","key":"k0","value":"w"}"#, 2),
        (r#"{"cmd":"set","key":"k1","add":1,"quick":true}"#, 1),
        (r#"{"cmd":"set","key":"k1","total":5,"quick":true}"#, 1),
        (r#"{"cmd":"set","key":"s","insert":"e","quick":true}"#, 1),
        (r#"{"cmd":"unset","key":"k#","quick":true}"#, 3),
    ];
    for (request, each) in cases {
        let mut ask = |n: u64| assert_eq!(client.ask(&request.replace('#', &n.to_string()))["error"], Value::Null);
        let calls = calls_during(&a, || (0..TIMES).for_each(&mut ask));
        assert!(calls < (each + 1) * TIMES, "{calls} calls for {TIMES} times {request}");
    }
}

#[test]
fn writes_that_arrive_together_are_answered_in_order() {
    let dir = scratch("key-batches");
    let a = Agent::start(&dir, "a", &[]);
    let cases = [
        (json!({ "cmd": "set", "key": "s", "insert": "x" }), "rule", json!("set")),
        (json!({ "cmd": "set", "key": "s", "insert": "y" }), "version", json!(2)),
        (json!({ "cmd": "set", "key": "s", "add": 1 }), "key", Value::Null),
        (json!({ "cmd": "set", "key": "s" }), "key", Value::Null),
        (json!({ "cmd": "set", "key": "c", "total": 7, "brief": true }), "version", json!(0)),
        (json!({ "cmd": "set", "key": "c", "add": 1 }), "rule", json!("counter")),
        (json!({ "cmd": "get", "key": "c" }), "value", json!("8")),
        (json!({ "cmd": "set", "key": "c", "total": 2 }), "key", json!("c")),
        (json!({ "cmd": "set", "key": "c", "value": "own", "mine": true }), "shared", json!(false)),
        (json!({ "cmd": "set", "key": "c", "add": 1, "stored": true }), "key", Value::Null),
        (json!({ "cmd": "get", "key": "c" }), "value", json!("2")),
    ];
    let mut client = Client::new(&a);
    client.send(&cases.iter().map(|(request, ..)| request.to_string()).collect::<Vec<_>>().join("\n"));
    for (request, field, expected) in cases {
        assert_eq!(client.line()[field], expected, "{request}");
    }
}

#[test]
fn all_writes_that_arrive_together_share_a_sync() {
    const WRITES: u64 = 200;
    let dir = scratch("key-syncs");
    let a = Agent::start_with(&dir, "a", &[], &["--data-dir", dir.join("data").to_str().expect("a plain path")]);
    let syncs = || a.ask(&["info", "--json"]).json()["storage"]["snapshots"].as_u64().expect("a number");
    let mut client = Client::new(&a);
    let cases = [
        r#"{"cmd":"set","key":"k#","value":"v","timeout_ms":60000}"#,
        r#"{"cmd":"unset","key":"k#","timeout_ms":60000}"#,
        r#"{"cmd":"set","key":"k#","value":"v","mine":true,"durable":true,"timeout_ms":60000}"#,
        r#"{"cmd":"unset","key":"k#","mine":true,"timeout_ms":60000}"#,
    ];
    for request in cases {
        let before = syncs();
        client.send(&(0..WRITES).map(|n| request.replace('#', &n.to_string())).collect::<Vec<_>>().join("\n"));
        (0..WRITES).for_each(|_| assert_eq!(client.line()["error"], Value::Null, "{request}"));
        let taken = syncs() - before;
        assert!((1..WRITES / 2).contains(&taken), "{taken} syncs for {WRITES} times {request}");
    }
}

#[cfg(target_os = "linux")]
#[test]
fn a_start_from_the_folder_takes_no_more_memory() {
    let dir = scratch("key-memory");
    let config = file_in(&dir, "limits.toml", "[limits]\nstate_keys = 100000\nstate_bytes = 10000000");
    let folder = dir.join("data");
    let options = ["--config", &config, "--data-dir", folder.to_str().expect("a plain path")];
    let resident = |agent: &Agent| {
        let status = std::fs::read_to_string(format!("/proc/{}/status", agent.pid())).expect("it runs");
        let line = status.lines().find_map(|line| line.strip_prefix("RssAnon:")).expect("Linux has it");
        line.trim_end_matches("kB").trim().parse::<u64>().expect("a number")
    };
    let a = Agent::start_with(&dir, "a", &[], &options);
    let lines: String = (0..8_000).map(|n| format!("{}\n", json!({ "key": format!("k{n}"), "value": "v" }))).collect();
    assert_eq!(bruit(&["import", "--control", &a.control], &lines).code, 0);
    let before = resident(&a);
    drop(a);
    let a = Agent::start_with(&dir, "a", &[], &options);
    assert_eq!(a.ask(&["set", "k0", "w", "--timeout", "60s"]).code, 0);
    let after = resident(&a);
    assert!(after < before * 5 / 4, "{before} kB, and {after} kB after the restart");
}

#[test]
fn config_check_and_info_show_the_same_memory() {
    let dir = scratch("same-memory");
    let config = file_in(&dir, "limits.toml", "[limits]\nstate_keys = 16384\nstate_bytes = 2097152");
    let folder = dir.join("data");
    let options = ["--config", &config, "--data-dir", folder.to_str().expect("a plain path")];
    let bytes = |doc: Value| doc["memory_bytes"].as_f64().expect("a number");
    let checked = bytes(bruit(&[&["config", "check", "--json"], &options[..]].concat(), "").json());
    let shown = bytes(Agent::start_with(&dir, "a", &[], &options).ask(&["info", "--json"]).json());
    assert!((shown / checked - 1.0).abs() < 0.02, "{checked} and {shown} bytes");
}
