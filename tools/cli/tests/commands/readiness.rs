//! Tests that an agent which has not caught up gives no wrong answer about shared keys.

use crate::support::{Agent, Client, TIMEOUT, bruit, cluster, file_in, scratch};

#[test]
fn a_first_agent_that_restarts_in_memory_answers_with_the_keys_of_its_cluster() {
    let dir = scratch("ready-founder");
    // A slower machine must not let the wait end before the other agent has had its turn.
    let config = file_in(&dir, "a.toml", "[protocol]\nprobe_interval = \"2500ms\"\n");
    let [a, _b] = cluster(&dir);
    assert_eq!(a.ask(&["set", "color", "red", "--wait", "100%", "--timeout", TIMEOUT]).code, 0);
    let addr = a.addr.clone();
    drop(a);
    let a = Agent::start_with(&dir, "a", &[], &["--bind", &addr, "--config", &config]);
    let got = a.ask(&["get", "color"]);
    assert!(got.stdout == "red\n" || got.code == 4 && got.stderr.contains("not ready"), "{got:?}");
}

#[test]
fn an_agent_without_room_for_the_keys_only_lists_unsets_and_exports_them() {
    let dir = scratch("ready-no-room");
    let a = Agent::start(&dir, "a", &[]);
    for nth in 0..120 {
        assert_eq!(a.ask(&["set", &format!("k{nth}"), "v"]).code, 0);
    }
    let config = file_in(&dir, "b.toml", "[limits]\nstate_keys = 16\n");
    let mut b = Agent::start_with(&dir, "b", &[&a.addr], &["--config", &config]);
    b.log("state_incomplete");
    for request in [&["get", "k119"][..], &["set", "k0", "new"], &["export", "--timeout", "100ms"]] {
        let refused = b.ask(request);
        assert!(refused.code == 4 && refused.stderr.contains("not ready"), "{request:?}: {refused:?}");
    }
    let listed = b.ask(&["keys", "--shared", "--json"]).json();
    assert_eq!(listed["ready"], false);
    assert!(b.ask(&["keys"]).stderr.contains("not ready"));
    let key = listed["keys"][0]["key"].as_str().expect("it holds some keys");
    assert!(bruit(&["export", "--allow-unready", "--control", &b.control], "").stdout.contains(key));
    assert!(!b.ask(&["unset", key]).stderr.contains("not ready"));
}

#[test]
fn a_watch_before_the_join_waits_for_the_keys() {
    let dir = scratch("ready-watch");
    let a = Agent::start(&dir, "a", &[]);
    assert_eq!(a.ask(&["set", "color", "red"]).code, 0);
    a.signal("STOP");
    let b = Agent::start(&dir, "b", &[&a.addr]);
    let mut watcher = Client::new(&b);
    let subscribed = watcher.ask(r#"{"cmd":"watch"}"#);
    a.signal("CONT");
    let (key, current) = (watcher.line(), watcher.line());
    assert!(key["event"] == "state" && key["value"] == "red", "{key}");
    assert!(current["event"] == "current" && current["keys"] == 1, "{current}");
    assert_eq!(subscribed["ready"], false);
}
