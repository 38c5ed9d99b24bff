//! Tests the fences of real agents: they end during a pause, and those of a killed agent are released.

use serde_json::json;

use crate::support::{Agent, scratch, until};

const FENCED: [&str; 4] = ["--voters", "3", "--fence-ttl", "1s"];

#[test]
fn fences_end_with_contact_to_the_majority() {
    let dir = scratch("fence");
    let mut a = Agent::start_with(&dir, "a", &[], &FENCED);
    let b = Agent::start_with(&dir, "b", &[&a.addr], &FENCED);
    let mut c = Agent::start_with(&dir, "c", &[&a.addr], &FENCED);
    for agent in [&a, &b, &c] {
        agent.wait(&["--fence"]);
    }
    let info = a.ask(&["info", "--json"]).json();
    assert!(info["fence"]["remaining_ms"].as_u64().is_some_and(|left| left <= 1_000), "{info}");
    assert_eq!(c.log("fence")["valid"], true);

    c.signal("STOP");
    std::thread::sleep(std::time::Duration::from_secs(2));
    c.signal("CONT");
    // If the fence is valid again by now, voters have renewed it. Then the log first says that it had ended.
    let first = c.ask(&["info", "--json"]).json();
    assert!(first["fence"]["valid"].is_boolean(), "{first}");
    assert_eq!([c.log("fence"), c.log("fence")].map(|event| event["valid"] == true), [false, true], "first: {first}");

    b.signal("KILL");
    for agent in [&mut a, &mut c] {
        // The other agents may have declared `c` dead during its pause, and released it.
        while agent.log("released")["name"] != "b" {}
    }
    ["b", "never-seen"].iter().for_each(|name| c.wait(&["--released", name]));
    let id = c.ask(&["info", "--json"]).json()["id"].as_str().expect("an id").to_owned();
    for slip in ["C", "c ", "c\r", "", &id] {
        assert_eq!(c.ask(&["wait", "--released", slip]).code, 2, "{slip:?}");
    }
    let waited = c.ask(&["wait", "--released", "c", "--fence", "--timeout", "100ms"]);
    assert_eq!(waited.code, 4, "{waited:?}");
    a.signal("KILL");
    assert_eq!(c.log("fence")["valid"], false);
    // On a busy machine, that may have been the end of an earlier fence.
    let fence = || c.ask(&["info", "--json"]).json()["fence"].clone();
    until("the fence has ended", || fence() == json!({"valid": false, "remaining_ms": 0}));
    let waited = c.ask(&["wait", "--fence", "--timeout", "100ms"]);
    assert!(waited.code == 4 && waited.stderr.contains("the fence of c is not valid after 100ms"), "{waited:?}");
}

#[test]
fn only_the_force_command_goes_on_after_a_lost_majority() {
    let dir = scratch("force");
    let a = Agent::start_with(&dir, "a", &[], &FENCED);
    let others = ["b", "c"].map(|name| Agent::start_with(&dir, name, &[&a.addr], &FENCED));
    a.wait(&["--fence"]);
    for (command, cause) in
        [(&["force-voters-gone"][..], "sees a majority"), (&["remove", "--missing"], "no member is missing")]
    {
        let refused = a.ask(command);
        assert!(refused.code == 1 && refused.stderr.contains(cause), "{refused:?}");
    }

    others.iter().for_each(|agent| agent.signal("KILL"));
    a.wait(&["--members", "2", "--state", "dead"]);
    until("the dead are removed", || a.ask(&["remove", "--missing"]).stderr.contains("force-voters-gone"));
    until("the fence has ended", || a.ask(&["info", "--json"]).json()["fence"]["valid"] == false);
    let waited = a.ask(&["wait", "--fence", "--timeout", "2s"]);
    assert!(waited.code == 4 && waited.stderr.contains("force-voters-gone"), "{waited:?}");
    assert!(a.ask(&["doctor"]).stdout.contains("force-voters-gone"));

    assert_eq!(a.ask(&["force-voters-gone", "--json"]).json(), json!({"schema": 1, "seats": 1}));
    a.wait(&["--fence", "--standing", "majority"]);
}

#[test]
fn running_agents_change_their_voters() {
    let dir = scratch("voters");
    let file = dir.join("all.toml");
    let declare = |voters: u32| {
        let text = format!("voters = {voters}\nvoter_tag = \"votes=yes\"\nfence_ttl = \"2s\"\n");
        std::fs::write(&file, text).expect("a file");
    };
    declare(1);
    let config = ["--config", file.to_str().expect("a path")];
    let a = Agent::start_with(&dir, "a", &[], &[&config[..], &["--tag", "votes=yes"]].concat());
    let b = Agent::start_with(&dir, "b", &[&a.addr], &config);
    b.wait(&["--fence"]);
    let voters = || b.ask(&["info", "--json"]).json()["voters"].clone();

    assert_eq!(b.ask(&["tags", "--set", "votes=yes"]).code, 0);
    until("both have seats", || voters() == json!({"up": 2, "known": 2, "declared": 1}));
    assert_eq!(a.ask(&["tags", "--unset", "votes"]).code, 0);
    until("a has given up its seat", || voters() == json!({"up": 1, "known": 1, "declared": 1}));

    declare(3);
    [&a, &b].iter().for_each(|agent| agent.signal("HUP"));
    until("the number is reloaded", || voters()["declared"] == 3);
    until("doctor finds the same settings", || !b.ask(&["doctor"]).stdout.contains(" there and "));
    a.signal("KILL");
    b.wait(&["--standing", "majority", "--fence"]);
}
