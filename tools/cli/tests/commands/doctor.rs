//! Tests `bruit doctor` with agents on loopback. The tests that need a resolver or a network of their own are in `hosts`.

use std::net::UdpSocket;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bruit::Profile;
use bruit::net::{Builder, Handle};

use crate::support::{Agent, Outcome, SLOW, bruit, cluster, file_in, join_all, scratch, until};

/// Returns the results of one check in the output of `doctor --json`, each as a line `severity: text -> advice`.
pub fn said(out: &Outcome, check: &str) -> String {
    let report = out.json();
    let lines = report["checks"].as_array().expect("a list").iter().filter(|line| line["check"] == check);
    let text = |line: &serde_json::Value, key: &str| line[key].as_str().expect("text").to_owned();
    lines
        .map(|line| format!("{}: {} -> {}\n", text(line, "severity"), text(line, "text"), text(line, "advice")))
        .collect()
}

/// Runs `doctor --json` until a check has this text, and returns that run.
fn until_said(agent: &Agent, args: &[&str], check: &str, text: &str) -> Outcome {
    let mut last = None;
    until(text, || said(last.insert(agent.ask(&[&["doctor", "--json"], args].concat())), check).contains(text));
    last.expect("it has run")
}

#[test]
fn doctor_names_what_is_wrong() {
    let dir = scratch("doctor");
    let [a, b, c] = cluster(&dir);
    until("all is well", || {
        let out = a.ask(&["doctor"]);
        let lines = ["a member of the cluster test", "2 answered with the same settings", "has reached 2 of 2 other"];
        out.code == 0 && lines.iter().all(|line| out.stdout.contains(line))
    });
    if cfg!(target_os = "linux") {
        let table = said(&a.ask(&["doctor", "--json", "--local"]), "neighbour");
        assert!(table.starts_with("ok: ") && table.contains("enough for a cluster of 1 host"), "{table}");
    }
    drop(c);
    a.wait(&["--members", "1", "--state", "dead"]);
    let report = until_said(&a, &["--local"], "members", "critical: 1 member has failed: c");
    assert_eq!((report.code, report.json()["severity"].as_str()), (4, Some("critical")), "{report:?}");
    drop(b);
}

#[test]
fn doctor_names_settings_that_differ() {
    let dir = scratch("doctor-settings");
    let config = file_in(&dir, "b.toml", "[protocol]\nfanout = 2\n[limits]\nstate_keys = 99\noutbox = 99\n");
    let a = Agent::start_with(&dir, "a", &[], &["--voters", "3"]);
    let _b = Agent::start_with(&dir, "b", &[&a.addr], &["--voters", "5", "--config", &config]);
    let builder =
        Builder::new("program").expect("a name").key(crate::support::key()).cluster("test").profile(Profile::Local);
    let bind = "127.0.0.1:0".parse().expect("an address");
    let _program = builder.bind(bind).seed(a.addr.parse().expect("an address")).start().expect("it starts");
    a.wait(&["--members", "3"]);
    assert!(said(&a.ask(&["doctor", "--json", "--local"]), "settings").contains("not compared"));

    let out =
        until_said(&a, &["--timeout", "500ms"], "settings", "1 with different settings; 1 did not answer: program");
    let settings = said(&out, "settings");
    for line in [
        "critical: b: voters is 5 there and 3 here -> Harmful",
        "warning: b: limits.state_keys is 99 there and 4096 here -> Harmful",
        "warning: b: protocol.fanout is 2 there and 3 here -> Harmless",
    ] {
        assert!(settings.contains(line), "{line}: {settings}");
    }
    assert!(out.code == 4 && !settings.contains("outbox"), "{settings}");
}

/// Starts a node that joins the agent.
fn asker_at(agent: &Agent) -> Handle {
    let builder =
        Builder::new("asker").expect("a name").key(crate::support::key()).cluster("test").profile(Profile::Local);
    let bind = "127.0.0.1:0".parse().expect("an address");
    let asker = builder.bind(bind).seed(agent.addr.parse().expect("an address")).start().expect("it starts");
    until("the asker has joined", || asker.phase() == bruit::Phase::Joined);
    asker
}

#[test]
fn members_that_do_not_answer_are_untested() {
    let a = Agent::start(&scratch("doctor-untested"), "a", &[]);
    let _program = asker_at(&a);
    a.wait(&["--members", "2"]);
    let lines = [
        "untested network   long datagrams were not tested for 1 member; a value of 1024 bytes has reached 0 of 1",
        "untested settings  of 1 other member, 0 answered with the same settings; 1 did not answer: asker",
    ];
    until("doctor says so", || {
        let out = a.ask(&["doctor"]);
        out.code == 0 && lines.iter().all(|line| out.stdout.contains(line))
    });
    assert!(a.ask(&["doctor", "--local"]).stdout.contains("untested settings  not compared"));
    let report = until_said(&a, &[], "network", "ok: long datagrams were not tested for 1 member").json();
    assert_eq!(report["checks"][0].as_object().expect("a check").len(), 4, "{report}");
}

#[test]
fn doctor_names_a_clock_that_is_hours_off() {
    let [a, _b] = cluster(&scratch("doctor-clock"));
    until_said(&a, &[], "clock", "ok: the clocks of 1 other member agree");
    // This member answers as an agent does whose clock is two hours ahead.
    let member = asker_at(&a);
    let questions = member.answer("bruit.doctor").expect("a free topic");
    let answering = std::thread::spawn(move || {
        for asked in questions {
            let clock = SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970") + Duration::from_secs(7_215);
            let _ = asked.reply(format!(r#"{{"clock_ms":{}}}"#, clock.as_millis()));
        }
    });
    until_said(&a, &[], "clock", "warning: the clock of asker is 2h ahead of this agent's");
    member.stop();
    answering.join().expect("no panic");
}

#[test]
fn keyring_points_to_doctor_if_members_do_not_answer() {
    let dir = scratch("doctor-keyring");
    let (key, config) = (dir.join("key").to_str().expect("a plain path").to_owned(), file_in(&dir, "slow.toml", SLOW));
    assert_eq!(bruit(&["keygen", &key], "").code, 0);
    let [a, b] =
        join_all(|name, seeds| Agent::start_with(&dir, name, seeds, &["--key-file", &key, "--config", &config]));
    let id = a.ask(&["info", "--json"]).json()["seal"]["keys"][0].as_str().expect("an id").to_owned();
    b.signal("STOP");
    until("it has asked b in vain", || {
        let out = a.ask(&["keyring", "use", &id, "--timeout", "1ms"]);
        let is_silent = out.stderr.contains("no answer from b");
        assert!(!is_silent || out.stderr.contains("`bruit doctor`") && !out.stderr.contains("install"), "{out:?}");
        is_silent
    });
}

#[test]
fn unreachable_agents_are_critical() {
    let dir = scratch("doctor-address");
    let deaf = UdpSocket::bind("127.0.0.1:0").expect("a free port");
    let addr = deaf.local_addr().expect("it is bound").to_string();
    let a = Agent::start(&dir, "a", &[]);
    let b = Agent::start_with(&dir, "b", &[&a.addr], &["--advertise", &addr]);
    let out = until_said(&b, &["--local"], "address", &format!("critical: Members cannot reach this agent at {addr}"));
    assert_eq!(out.code, 4, "{out:?}");
}

#[test]
fn doctor_blames_a_silent_seed_and_not_the_load() {
    let silent = UdpSocket::bind("127.0.0.1:0").expect("a free port");
    let seed = silent.local_addr().expect("it is bound").to_string();
    let agent = Agent::start(&scratch("doctor-seed"), "a", &[&seed]);
    // A member with that many late timers would count as unhealthy until probes are answered.
    until("timers were late", || {
        agent.signal("STOP");
        std::thread::sleep(Duration::from_millis(300));
        agent.signal("CONT");
        agent.ask(&["stat", "--json"]).json()["counters"]["lag_extensions"].as_u64().expect("a counter") >= 3
    });
    let out = until_said(&agent, &[], "process", "ok: ");
    assert!(said(&out, "joined").contains(&format!("still joining -> Check that its seeds ({seed}) run")), "{out:?}");
    assert!(!out.stdout.contains("load of its host"), "{out:?}");
}

#[test]
fn doctor_names_the_obstacle_to_joining() {
    let dir = scratch("doctor-joining");
    let key = dir.join("key").to_str().expect("a plain path").to_owned();
    assert_eq!(bruit(&["keygen", &key], "").code, 0);
    let a = Agent::start_with(&dir, "a", &[], &["--key-file", &key]);
    let keyless = Agent::start(&dir, "b", &[&a.addr]);
    let twin = Agent::start_with(&scratch("doctor-twin"), "a", &[&a.addr], &["--key-file", &key]);
    for (agent, advice) in [(&keyless, "The cluster encrypts with a key"), (&twin, "Another agent has its name")] {
        let out = until_said(agent, &[], "joined", &format!("still joining -> {advice}"));
        assert!(!said(&out, "joined").contains("join address"), "{out:?}");
    }
}

#[test]
fn a_member_without_a_zone_among_zones_is_named() {
    let dir = scratch("doctor-zones");
    let a = Agent::start_with(&dir, "a", &[], &["--zone", "eu"]);
    let _b = Agent::start(&dir, "b", &[&a.addr]);
    a.wait(&["--members", "2"]);
    until("doctor names it", || a.ask(&["doctor", "--local"]).stdout.contains("but these have none: b"));
}
