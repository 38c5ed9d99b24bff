//! Tests whether agents know if they see a majority of the voters.

use serde_json::json;

use crate::support::{Agent, TIMEOUT, bruit, file_in, scratch, until};

#[test]
fn minorities_know_their_standing() {
    let dir = scratch("standing");
    let voters = ["--voters", "3", "--minority-writes", "refuse"];
    let mut a = Agent::start_with(&dir, "a", &[], &voters);
    let b = Agent::start_with(&dir, "b", &[&a.addr], &voters);
    let c = Agent::start_with(&dir, "c", &[&a.addr], &voters);
    a.wait(&["--standing", "majority", "--members", "3"]);
    let info = a.ask(&["info", "--json"]).json();
    assert_eq!((&info["standing"], &info["voters"]["up"]), (&json!("majority"), &json!(3)), "{info}");
    assert_eq!(a.ask(&["set", "color", "red", "--wait", "100%", "--timeout", TIMEOUT]).code, 0);

    for lost in [&b, &c] {
        lost.signal("KILL");
    }
    a.wait(&["--standing", "minority"]);
    let event = a.log("standing");
    assert_eq!(event["voters"], 3, "{event}");
    let refused = a.ask(&["set", "color", "blue"]);
    assert_eq!(refused.code, 4, "{refused:?}");
    assert!(refused.stderr.contains("only 1 of 3 voters are up"), "{refused:?}");
    assert!(a.ask(&["get", "color"]).stdout.contains("red"));
    // An attribute belongs to the agent alone, so a partition cannot cause a conflict.
    assert_eq!(a.ask(&["set", "load", "7", "--mine"]).code, 0);
}

#[test]
fn isolated_agents_know_it_before_they_declare_deaths() {
    let dir = scratch("isolated");
    // A busy machine takes long to suspect all others. With long suspicions, none of them ends before that.
    let config = file_in(&dir, "patient.toml", "[protocol]\nsuspicion_factor = 100\n");
    let voters = ["--voters", "5", "--config", &config];
    let a = Agent::start_with(&dir, "a", &[], &voters);
    let others = ["b", "c", "d", "e"].map(|name| Agent::start_with(&dir, name, &[&a.addr], &voters));
    a.wait(&["--standing", "majority", "--members", "5"]);
    Agent::signal_all(&others, "STOP");
    a.wait(&["--standing", "minority"]);
    let info = a.ask(&["info", "--json"]).json();
    assert_eq!((&info["voters"]["up"], &info["members"]["dead"]), (&json!(1), &json!(0)), "{info}");
    Agent::signal_all(&others, "CONT");
    a.wait(&["--standing", "majority"]);
}

#[test]
fn waits_count_against_the_declared_voters() {
    let dir = scratch("standing-wait");
    let a = Agent::start_with(&dir, "a", &[], &["--voters", "3", "--voter-tag", "role=db", "--tag", "role=db"]);
    let b = Agent::start_with(&dir, "b", &[&a.addr], &["--tag", "role=web"]);
    b.wait(&["--members", "2"]);
    let short = a.ask(&["set", "color", "red", "--wait", "100%", "--timeout", "1s", "--json"]);
    let held = &short.json()["held"];
    assert_eq!((short.code, &held["held"], &held["of"]), (4, &json!(1), &json!(3)), "{short:?}");
    assert_eq!(
        b.ask(&["set", "color", "blue", "--wait", "100%", "--timeout", TIMEOUT]).code,
        0,
        "b declares no voters"
    );
    let wrong = a.ask(&["wait", "--standing", "majority", "--timeout", "100ms"]);
    assert!(wrong.stderr.contains("the standing of a is minority (1 of 3 voters up) and not majority"), "{wrong:?}");
    b.wait(&["--standing", "undeclared"]);
}

#[test]
fn a_wait_for_a_standing_says_that_voters_are_missing() {
    let a = Agent::start(&scratch("standing-undeclared"), "a", &[]);
    a.wait(&["--standing", "undeclared"]);
    for standing in ["majority", "minority"] {
        let out = a.ask(&["wait", "--standing", standing, "--timeout", "100ms"]);
        let says = |part| out.stderr.contains(part);
        assert!(out.code == 4 && says("a declares no voters") && says("--voters N"), "{out:?}");
    }
}

#[test]
fn spare_voters_confirm_nothing_in_a_minority() {
    let (dir, voters) = (scratch("standing-spare"), ["--voters", "2", "--fence-ttl", "2s"]);
    let a = Agent::start_with(&dir, "a", &[], &voters);
    let b = Agent::start_with(&dir, "b", &[&a.addr], &voters);
    b.wait(&["--members", "2"]);
    let spares = ["c", "d"].map(|name| Agent::start_with(&dir, name, &[&a.addr], &voters));
    spares.iter().for_each(|spare| spare.wait(&["--members", "4"]));
    let (lost, c) = ([a, b], &spares[0]);
    // The first seats may go to any three voters, of which the spares would be a majority.
    c.wait(&["--fence"]);
    until("all have seats", || c.ask(&["info", "--json"]).json()["voters"]["known"] == 4);
    assert_eq!(c.ask(&["set", "color", "blue", "--wait", "100%", "--timeout", "30s"]).code, 0, "the agent is ready");
    Agent::signal_all(&lost, "KILL");
    c.wait(&["--members", "2", "--state", "dead", "--standing", "minority"]);
    let out = c.ask(&["set", "color", "red", "--wait", "51%", "--timeout", "1s"]);
    assert!(out.code == 4 && out.stderr.contains("voters hold the write"), "{out:?}");
}

#[test]
fn contradictory_voters_are_refused() {
    let cases = [
        (["--voter-tag", "role=db"].as_slice(), "voter_tag needs voters"),
        (&["--minority-writes", "refuse"], "needs voters, the number of members that vote"),
        (&["--fence-ttl", "3s"], "fence_ttl needs voters, the number of members that vote"),
        (
            &["--voters", "3", "--fence-ttl", "900ms"],
            "protocol.probe_interval (1s) is above fence_ttl (900ms); lower the first or raise the second",
        ),
        (&["--voters", "0"], "voters is 0"),
        (&["--voters", "5000000"], "limits.members permits only"),
        (&["--voters", "3", "--voter-tag", "db"], "voter_tag: "),
    ];
    for (args, message) in cases {
        let out = bruit(&[&["agent", "--name", "x", "--bind", "127.0.0.1:0"], args].concat(), "");
        assert!(out.code != 0 && out.stderr.contains(message), "{args:?}: {out:?}");
    }
}

#[test]
fn a_restored_voter_is_told_that_it_has_no_seat() {
    let dir = scratch("standing-restored");
    let [folder, copy] = ["data", "copy"].map(|name| dir.join(name).to_str().expect("a plain path").to_owned());
    let start = |folder: &str| {
        let voter = ["--voters", "1", "--fence-ttl", "2s", "--minority-writes", "refuse", "--data-dir", folder];
        Agent::start_with(&dir, "a", &[], &voter)
    };
    let a = start(&folder);
    a.wait(&["--fence"]);
    assert_eq!(a.ask(&["set", "color", "red", "--timeout", TIMEOUT]).code, 0);
    drop(a);
    assert!(std::process::Command::new("cp").args(["-a", &folder, &copy]).status().expect("cp(1)").success());
    let a = start(&copy);
    a.wait(&["--members", "1", "--standing", "minority"]);
    until("it has joined", || a.ask(&["info", "--json"]).json()["phase"] == "joined");
    let refused = a.ask(&["set", "color", "blue"]);
    assert!(refused.code == 4 && refused.stderr.contains("force-voters-gone"), "{refused:?}");
    for said in [refused.stderr, a.ask(&["info"]).stdout, a.ask(&["doctor", "--local"]).stdout] {
        assert!(said.contains("0 of 1 seats held, 1 voter running without one"), "{said}");
    }
}
