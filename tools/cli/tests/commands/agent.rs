//! Tests the operation of agents on loopback: client commands, signals, control sockets and joining.

use std::io::{BufRead, BufReader, Write};
use std::net::UdpSocket;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;
use std::process::Stdio;

use bruit_agent::protocol::{Client, Request};
use serde_json::{Value, json};

use crate::support::{Agent, PATIENCE, SLOW, TIMEOUT, bruit, command, end_of, file_in, run, scratch, signal, until};

/// Starts three agents and waits until each of them sees all three.
fn three(dir: &Path) -> [Agent; 3] {
    let a = Agent::start_with(dir, "a", &[], &["--zone", "eu", "--tag", "role=cache", "--tag", "rack=7"]);
    let b = Agent::start(dir, "b", &[&a.addr]);
    let c = Agent::start(dir, "c", &[&a.addr, &b.addr]);
    for agent in [&a, &b, &c] {
        agent.wait(&["--members", "3"]);
    }
    [a, b, c]
}

fn names(members: &Value, state: &str) -> Vec<String> {
    let list = members["members"].as_array().expect("a list");
    list.iter().filter(|m| m["state"] == state).map(|m| m["name"].as_str().expect("a name").to_owned()).collect()
}

#[test]
fn status_commands_have_all_documented_keys() {
    let dir = scratch("keys");
    let [a, b, _c] = three(&dir);

    let mut members = Value::Null;
    until("all are alive, itself first, then by name", || {
        members = b.ask(&["members", "--json"]).json();
        names(&members, "alive") == ["b", "a", "c"]
    });
    assert_eq!((&members["schema"], &members["self"]), (&json!(1), &json!("b")));
    let first = &members["members"][1];
    assert_eq!((&first["name"], &first["addr"], &first["zone"]), (&json!("a"), &json!(a.addr), &json!("eu")));
    // The low half counts refutations. On a busy machine, the agent may have been suspected.
    assert_eq!((&first["life"], first["incarnation"].as_u64().map(|whole| whole >> 32)), (&json!(1), Some(1)));
    assert_eq!(first["tags"], json!({"rack": "7", "role": "cache"}));
    assert_eq!((&first["id"], &first["boot_id"]), (&a.started["id"], &a.started["boot_id"]));
    assert!(first["rtt_us"].is_u64() || first["rtt_us"].is_null());
    assert!(first["last_heard_ms"].is_u64(), "b has joined through a: {first}");
    assert_eq!(members["members"][0].get("last_heard_ms"), Some(&Value::Null), "the agent itself");
    assert_eq!(members["membership_fingerprint"].as_str().map(str::len), Some(16));

    let mut info = Value::Null;
    until("all members are counted, and none is suspected", || {
        info = a.ask(&["info", "--json"]).json();
        let limits = &info["limits"];
        limits["members"] == json!({"used": 3, "max": 1_024}) && limits["suspects"] == json!({"used": 0, "max": 512})
    });
    assert_eq!((&info["schema"], &info["name"], &info["cluster"]), (&json!(1), &json!("a"), &json!("test")));
    assert_eq!((&info["addr"], &info["zone"], &info["phase"]), (&json!(a.addr), &json!("eu"), &json!("joined")));
    assert_eq!((&info["pid"], &info["id"]), (&json!(a.pid()), &a.started["id"]));
    assert!(["mmsg", "single"].contains(&info["io"].as_str().expect("a mode")));
    assert!(info["memory_bytes"].as_u64().is_some_and(|n| n > 100_000));
    assert_eq!(info["limits"]["text_bytes"]["max"], json!(1_024 * 64));
    assert_eq!(info["limits"].as_object().map(serde_json::Map::len), Some(18));
    assert_eq!(info["limits"]["averages"], json!({"used": 0, "max": 8}));
    assert_eq!(info["limits"]["state_keys"], json!({"used": 0, "max": 4_096}));
    assert_eq!(info["fingerprints"]["state"], json!("0000000000000000"), "nobody has written anything");
    assert_eq!(info["fingerprints"]["membership"].as_str().map(str::len), Some(16));
    let counted = json!(bruit_agent::allocations::counted().map(|_| 0));
    assert_eq!(info["allocations_after_start"], counted);
    for key in
        ["boot_id", "uptime_s", "health", "version", "bind", "socket", "control", "profile", "since_last_round_ms"]
    {
        assert!(!info[key].is_null(), "{key}");
    }

    let stat = a.ask(&["stat", "--json"]).json();
    assert_eq!((&stat["schema"], &stat["self"]), (&json!(1), &json!("a")));
    assert!(stat["counters"]["datagrams_received"].as_u64().is_some_and(|n| n > 0));
    assert!(stat["sent"]["profiles"].as_u64().is_some_and(|n| n > 0));
    assert_eq!(stat["drops"]["corrupt"], json!(0), "reasons with a count of 0 are listed as well");
    let rtt = &stat["histograms"]["probe_rtt"];
    assert_eq!(rtt["unit"], "us");
    for key in ["count", "min", "p50", "p90", "p99", "p999", "max"] {
        assert!(rtt[key].is_u64(), "{key}");
    }
    assert_eq!(a.ask(&["set", "color", "red", "--wait", "100%", "--timeout", TIMEOUT]).code, 0);
    let arrived = |agent: &Agent| agent.ask(&["stat", "--json"]).json()["histograms"]["change_age"].clone();
    until("the change is counted", || arrived(&b)["count"] == 1);
    assert_eq!(arrived(&a)["count"], 0, "the writer gets no change");
    assert!(arrived(&b)["max"].as_u64().is_some_and(|us| u128::from(us) < PATIENCE.as_micros()), "{}", arrived(&b));
    for table in ["members", "info", "stat"] {
        let out = a.ask(&[table]);
        assert_eq!((out.code, out.stderr.as_str()), (0, ""), "{table}");
        assert!(!out.stdout.contains('\u{1b}'), "no colour in a pipe: {}", out.stdout);
        assert!(out.stdout.lines().all(|l| l.chars().count() <= 80), "{}", out.stdout);
    }
}

#[test]
fn members_are_filtered() {
    let dir = scratch("filters");
    let a = Agent::start_with(&dir, "a", &[], &["--zone", "eu", "--tag", "role=cache", "--tag", "rack=7"]);
    let b = Agent::start_with(&dir, "b", &[&a.addr], &["--zone", "eu", "--tag", "role=cache"]);
    let mut c = Agent::start(&dir, "c", &[&a.addr]);
    a.wait(&["--members", "3"]);
    assert_eq!(c.ask(&["leave"]).code, 0);
    assert_eq!(c.end(), Some(0));
    a.wait(&["--members", "1", "--state", "left"]);
    a.wait(&["--members", "2"]);
    let cases: [(&[&str], &[&str]); 9] = [
        (&["--zone", "eu"], &["a", "b"]),
        (&["--zone", ""], &["c"]),
        (&["--tag", "role=cache"], &["a", "b"]),
        (&["--tag", "role=cache", "--tag", "rack=7"], &["a"]),
        (&["--tag", "rack=8"], &[]),
        (&["--state", "left"], &["c"]),
        (&["--state", "left", "--state", "alive"], &["a", "b", "c"]),
        (&["--state", "dead"], &[]),
        (&["--state", "left", "--zone", "eu"], &[]),
    ];
    for (filter, expected) in cases {
        let json = a.ask(&[&["members", "--json"], filter].concat());
        let listed = json.json()["members"].as_array().expect("a list").clone();
        let listed: Vec<_> = listed.iter().filter_map(|member| member["name"].as_str()).collect();
        assert_eq!((json.code, listed.as_slice()), (0, expected), "{filter:?}");
        let table = a.ask(&[&["members"], filter].concat());
        let rows = if expected.is_empty() { 0 } else { 1 + expected.len() };
        assert_eq!((table.code, table.stdout.lines().count()), (0, rows), "{filter:?}: {}", table.stdout);
    }
    let misspelt = a.ask(&["members", "--state", "alve"]);
    assert_eq!(misspelt.code, 2);
    assert!(misspelt.stderr.contains("alive, suspect, dead, left"), "{}", misspelt.stderr);
    assert_eq!(b.ask(&["members", "--tag", "role"]).code, 2);
}

#[test]
fn dead_members_can_be_removed() {
    let dir = scratch("remove");
    let [a, b, mut c] = three(&dir);
    c.signal("KILL");
    assert_eq!(c.end(), Some(-1));
    for agent in [&a, &b] {
        agent.wait(&["--members", "1", "--state", "dead"]);
    }
    let alive = a.ask(&["remove", "b"]);
    assert_eq!(alive.code, 1);
    assert!(alive.stderr.contains("not dead"), "{}", alive.stderr);
    let nobody = a.ask(&["remove", "nobody"]);
    assert_eq!((nobody.code, nobody.stderr.contains("no member is called `nobody`")), (1, true), "{}", nobody.stderr);
    assert!(
        a.ask(&["remove", "\x1b[31mred"]).stderr.contains("`\u{fffd}[31mred`"),
        "a name cannot colour the terminal"
    );

    let id = c.started["id"].as_str().expect("an id");
    let removed = a.ask(&["remove", id, "--json"]);
    assert_eq!(removed.json(), json!({"schema": 1, "removed": "c", "id": id}));
    for agent in [&a, &b] {
        agent.wait(&["--members", "0", "--state", "dead", "--exactly"]);
        agent.wait(&["--members", "2", "--exactly"]);
    }
}

#[test]
fn leave_informs_others_and_exits() {
    let dir = scratch("leave");
    let [a, b, mut c] = three(&dir);
    let left = c.ask(&["leave", "--json"]).json();
    assert_eq!((&left["schema"], &left["left"]), (&json!(1), &json!(true)));
    assert!(left["told"].as_u64().is_some_and(|n| n >= 1), "{left}");
    assert_eq!(c.end(), Some(0));
    assert!(!Path::new(&c.control).exists(), "the control socket is gone");
    for agent in [&a, &b] {
        agent.wait(&["--members", "1", "--state", "left"]);
    }
}

/// Lets an agent leave without a delay. Returns whether another agent has shown it as leaving before it had left.
fn is_seen_leaving(a: &Agent, mut leaver: Agent) -> bool {
    let mut stream = UnixStream::connect(&a.control).expect("the agent listens");
    let mut lines = BufReader::new(stream.try_clone().expect("a descriptor")).lines();
    leaver.signal("TERM");
    let state = || {
        stream.write_all(b"{\"cmd\":\"members\"}\n").expect("the agent reads");
        let doc: Value = serde_json::from_str(&lines.next().expect("a line").expect("text")).expect("an object");
        let mut members = doc["members"].as_array().expect("a list").iter();
        let member = members.find(|member| member["name"] == "leaver").expect("it is known");
        (member["leaving"] == true, member["state"] == "alive")
    };
    let seen = std::iter::repeat_with(state).find(|(leaving, alive)| *leaving || !alive);
    assert_eq!(leaver.end(), Some(0));
    seen.is_some_and(|(leaving, _)| leaving)
}

#[test]
fn leaving_agents_are_seen_as_leaving() {
    let dir = scratch("seen-leaving");
    let a = Agent::start(&dir, "a", &[]);
    // The state lasts for a tenth of a second, so a busy machine can miss it.
    let seen = (0..10).any(|_| {
        let leaver = Agent::start(&dir, "leaver", &[&a.addr]);
        a.wait(&["--members", "2"]);
        is_seen_leaving(&a, leaver)
    });
    assert!(seen);
}

#[test]
fn departures_can_be_announced() {
    let dir = scratch("leaving");
    let [a, b, mut c] = three(&dir);
    let mut events = command(&["events", "--json", "--control", &a.control]);
    let mut events = events.stdout(Stdio::piped()).spawn().expect("the binary runs");
    let mut lines = BufReader::new(events.stdout.take().expect("a pipe")).lines().map_while(Result::ok);
    assert!(lines.next().is_some_and(|line| line.contains("subscribed")));
    let control = c.control.clone();
    let leaving = std::thread::spawn(move || bruit(&["leave", "--delay", "10m", "--json", "--control", &control], ""));
    let announced = |agent: &Agent| agent.ask(&["members", "--state", "leaving", "--json"]).json()["members"].clone();
    for agent in [&a, &b, &c] {
        until("all know of it", || announced(agent).as_array().is_some_and(|members| members.len() == 1));
        let c = &announced(agent)[0];
        assert_eq!((&c["name"], &c["state"], &c["leaving"]), (&json!("c"), &json!("alive"), &json!(true)));
    }
    assert!(lines.any(|line| line.contains(r#""event":"leaving","name":"c""#)));
    assert!(a.ask(&["top"]).stdout.contains("leaving"));
    let late = Agent::start(&dir, "late", &[&a.addr]);
    until("a new member learns it too", || announced(&late)[0]["name"] == "c");
    c.wait(&["--members", "4"]); // It still takes part.

    c.signal("TERM"); // The agent need not wait any longer.
    let left = leaving.join().expect("no panic").json();
    assert_eq!((&left["left"], c.end()), (&json!(true), Some(0)));
    a.wait(&["--members", "1", "--state", "left"]);
    assert_eq!(announced(&a), json!([]));
    let back = Agent::start(&dir, "c", &[&a.addr]);
    until("it is alive again, and not leaving", || {
        a.ask(&["wait", "--members", "4", "--timeout", "1s"]).code == 0 && announced(&a) == json!([])
    });

    let control = back.control.clone();
    let first = std::thread::spawn(move || bruit(&["leave", "--delay", "10m", "--json", "--control", &control], ""));
    until("it is announced", || announced(&a)[0]["name"] == "c");
    let second = back.ask(&["leave", "--json"]);
    let first = first.join().expect("no panic");
    assert_eq!((&second.json()["left"], &first.json()["left"]), (&json!(true), &json!(true)), "both are answered");
    events.kill().and_then(|()| events.wait()).expect("our child");
}

#[test]
fn termination_signals_leave_by_default() {
    let dir = scratch("signals");
    let [a, mut b, mut c] = three(&dir);
    b.signal("TERM");
    assert_eq!(b.end(), Some(0));
    c.signal("INT");
    assert_eq!(c.end(), Some(0));
    a.wait(&["--members", "2", "--state", "left"]);

    let mut d = Agent::start_with(&dir, "d", &[&a.addr], &["--leave-on-term=false"]);
    a.wait(&["--members", "2"]);
    d.signal("TERM");
    assert_eq!(d.end(), Some(0));
    a.wait(&["--members", "1", "--state", "dead"]); // To the others that is a crash.
}

#[test]
fn second_signal_ends_leaving_at_once() {
    let dir = scratch("second");
    let file = file_in(&dir, "slow.toml", SLOW);
    let config = ["--config", &file, "--leave-timeout", "10m"];
    for signals in [["TERM", "INT"], ["INT", "TERM"], ["TERM", "TERM"]] {
        let deaf = Agent::start(&dir, "deaf", &[]);
        let mut agent = Agent::start_with(&dir, "leaver", &[&deaf.addr], &config);
        agent.wait(&["--members", "2"]);
        // A stopped member does not acknowledge that the agent leaves. Without the second signal, the agent would wait
        // for this acknowledgement for three gossip intervals, which are 6 minutes.
        deaf.signal("STOP");
        agent.signal(signals[0]);
        assert_eq!(agent.log("message")["message"], "leaving");
        agent.signal(signals[1]);
        assert_eq!(agent.end(), Some(0), "{signals:?}");
        // If the signal has met the handover, a line about that comes first.
        let last = "ending before enough members have acknowledged the departure: a second signal came";
        assert!((0..2).any(|_| agent.log("message")["message"] == last));
        assert!(!Path::new(&agent.control).exists(), "the control socket is gone all the same");
    }
}

#[test]
fn restarted_members_return_with_next_generation() {
    let dir = scratch("restart");
    let a = Agent::start(&dir, "a", &[]);
    // No other test uses this address, so none can take the port before the new agent does.
    let mut c = Agent::start_with(&dir, "c", &[&a.addr], &["--bind", "127.0.11.1:0"]);
    a.wait(&["--members", "2"]);
    c.signal("KILL");
    c.end();
    a.wait(&["--members", "1", "--state", "dead"]);
    let addr = c.addr.clone();
    // The new agent replaces the socket that the killed one left behind, so it can use the same path.
    assert!(Path::new(&c.control).exists());
    let again = Agent::start_with(&dir, "c", &[&a.addr], &["--bind", &addr]);
    a.wait(&["--members", "2"]);
    let members = a.ask(&["members", "--json"]).json();
    let entry = members["members"].as_array().expect("a list").iter().find(|m| m["name"] == "c").expect("c");
    assert_eq!((&entry["life"], &entry["addr"]), (&json!(2), &json!(addr)));
    assert_eq!(entry["boot_id"], again.started["boot_id"]);
}

#[test]
fn events_are_streamed_as_json_lines() {
    let dir = scratch("events");
    let mut a = Agent::start(&dir, "a", &[]);
    a.log("joined");
    let mut events = command(&["events", "--count", "2", "--control", &a.control])
        .stdout(Stdio::piped())
        .spawn()
        .expect("the binary runs");
    let mut lines = BufReader::new(events.stdout.take().expect("a pipe")).lines();
    let mut next =
        || -> Value { serde_json::from_str(&lines.next().expect("a line").expect("text")).expect("an object") };
    let first = next();
    assert_eq!((&first["event"], &first["self"], &first["members"]), (&json!("subscribed"), &json!("a"), &json!(1)));
    let b = Agent::start(&dir, "b", &[&a.addr]);
    let up = next();
    assert_eq!((&up["schema"], &up["event"], &up["name"]), (&json!(1), &json!("up"), &json!("b")));
    assert_eq!((&up["addr"], &up["life"]), (&json!(b.addr), &json!(1)));
    let left = b.ask(&["leave"]);
    assert_eq!(left.code, 0, "{left:?}");
    assert_eq!(next()["event"], "left");
    assert_eq!(end_of(&mut events, PATIENCE), Some(0), "it ends after `--count` events");
    assert_eq!(a.ask(&["events", "--for", "10ms"]).code, 0, "it ends after the time of `--for`");
}

#[test]
fn wait_reports_timeouts_and_missing_agents() {
    let dir = scratch("wait");
    let a = Agent::start(&dir, "a", &[]);
    a.wait(&["--members", "1"]);
    let out = a.ask(&["wait", "--members", "2", "--timeout", "50ms"]);
    assert_eq!(out.code, 4, "{}", out.stderr);
    assert!(out.stderr.contains("a sees 1 member alive and not 2 after 50ms"), "{}", out.stderr);
    let met = a.ask(&["wait", "--members", "1", "--json"]);
    assert_eq!(met.json()["self"], "a");
    let nobody = bruit(
        &["wait", "--members", "1", "--timeout", "1ms", "--control", dir.join("none").to_str().expect("a path")],
        "",
    );
    assert_eq!(nobody.code, 3);
}

#[test]
fn join_merges_running_clusters() {
    let dir = scratch("join");
    let a = Agent::start(&dir, "a", &[]);
    let mut b = Agent::start(&dir, "b", &[]);
    assert_eq!(b.log("joined")["members"], 1, "a cluster of its own");
    let joined = b.ask(&["join", &a.addr, "--json"]);
    assert_eq!(joined.json(), json!({"schema": 1, "asked": [a.addr]}));
    for agent in [&a, &b] {
        agent.wait(&["--members", "2"]); // Two clusters have become one.
    }
    assert_eq!(b.ask(&["join", &b.addr]).code, 2, "itself");
    assert_eq!(b.ask(&["join", "no-such-host.invalid:1"]).code, 3);
}

#[test]
fn control_socket_answers_each_line() {
    let dir = scratch("socket");
    let a = Agent::start(&dir, "a", &[]);
    let mut stream = UnixStream::connect(&a.control).expect("the socket");
    let mut lines = BufReader::new(stream.try_clone().expect("a second end")).lines();
    let mut ask = |request: &str| -> Value {
        stream.write_all(format!("{request}\n").as_bytes()).expect("the agent reads");
        serde_json::from_str(&lines.next().expect("an answer").expect("text")).expect("an object")
    };
    assert_eq!(ask(r#"{"cmd":"members"}"#)["self"], "a");
    assert_eq!(ask(r#"{"cmd":"info"}"#)["name"], "a", "several questions on one connection");
    let cases = ["members", r#"{"cmd":"destroy"}"#, r#"{"cmd":"members","all":true}"#, r#"{"cmd":"join"}"#];
    for request in cases {
        let no = ask(request);
        assert_eq!((&no["schema"], &no["code"]), (&json!(1), &json!(2)), "{request}: {no}");
        assert!(no["error"].as_str().is_some_and(|e| e.starts_with("not a request")), "{no}");
    }
    assert_eq!(ask(r#"{"cmd":"stat"}"#)["schema"], 1, "a bad request does not end the connection");
}

#[test]
fn unavailable_sockets_and_addresses_are_refused() {
    let dir = scratch("taken");
    let a = Agent::start(&dir, "a", &[]);
    let control = a.control.as_str();
    let out = bruit(&["agent", "--name", "x", "--bind", "127.0.0.1:0", "--control", control], "");
    assert_eq!(out.code, 1);
    assert!(out.stderr.contains("an agent is running with the control socket"), "{}", out.stderr);
    assert_eq!(a.ask(&["info"]).code, 0, "and the first one is unharmed");

    let other = dir.join("x.sock");
    let other = other.to_str().expect("a plain path");
    let cases =
        [(a.addr.clone(), "is already in use"), ("203.0.113.1:4100".to_owned(), "no interface has the address")];
    for (bind, said) in cases {
        let out = bruit(&["agent", "--name", "x", "--bind", &bind, "--control", other], "");
        assert_eq!(out.code, 1, "{}", out.stderr);
        assert!(out.stderr.contains(said), "{}", out.stderr);
        assert!(!Path::new(other).exists(), "nothing is left behind");
    }
}

#[test]
fn control_flag_overrides_the_environment() {
    let dir = scratch("variable");
    let a = Agent::start(&dir, "a", &[]);
    let second = |args: &[&str]| {
        let mut agent =
            command(&[&["agent", "--name", "b", "--bind", "127.0.0.1:0", "--join", &a.addr], args].concat());
        agent.env("BRUIT_CONTROL", &a.control);
        agent
    };
    let out = run(second(&[]), "");
    assert_eq!(out.code, 1, "{}", out.stderr);
    assert!(out.stderr.contains(&format!("an agent is running with the control socket {}", a.control)));
    assert!(out.stderr.contains("BRUIT_CONTROL is set in the environment"), "{}", out.stderr);
    assert!(out.stderr.contains("`env -u BRUIT_CONTROL bruit agent ...`"), "{}", out.stderr);
    let mut info = command(&["info", "--json"]);
    info.env("BRUIT_CONTROL", &a.control);
    assert_eq!(run(info, "").json()["name"], "a", "the first one is unharmed, and found by it");

    let own = dir.join("b.sock");
    let args = ["--control", own.to_str().expect("a plain path"), "--cluster", "test", "--profile", "local"];
    let mut b = second(&args).stderr(Stdio::null()).spawn().expect("the binary runs");
    let met = a.ask(&["wait", "--members", "2"]).code;
    let _ = (b.kill(), b.wait());
    assert_eq!(met, 0, "with a socket of its own it starts");
}

#[test]
fn name_conflicts_reject_the_newer_node() {
    let dir = scratch("conflict");
    let mut a = Agent::start(&dir, "a", &[]);
    let b = Agent::start(&dir, "b", &[&a.addr]);
    b.wait(&["--members", "2"]);
    let control = dir.join("second.sock");
    let more = ["--control", control.to_str().expect("a plain path"), "--bind", "127.0.0.1:0", "--cluster", "test"];
    let args = [&["agent", "--name", "a", "--profile", "local", "--join", &b.addr, "--join-once"], &more[..]].concat();
    let second = bruit(&args, "");
    assert_eq!(second.code, 1, "{}", second.stderr);
    assert!(second.stderr.contains("an older node at") && second.stderr.contains(&a.addr), "{}", second.stderr);
    let conflict = a.log("name_conflict");
    assert_eq!((&conflict["name"], &conflict["kept"]), (&json!("a"), &json!(true)));
    b.wait(&["--members", "2", "--exactly"]); // Nothing has changed for the others.

    let mut loser = Agent::start(&scratch("conflict-loser"), "a", &[&b.addr]);
    loser.log("name_conflict");
    assert_eq!(loser.ask(&["wait", "--members", "2", "--timeout", "300ms"]).code, 4);
}

#[test]
fn seeds_are_looked_up_after_the_join_delay() {
    let dir = scratch("join-delay");
    let seed = Agent::start(&dir, "a", &[]);
    let name_of_seed = seed.addr.replace("127.0.0.1", "localhost");
    let start = |name: &str, delay: &str| {
        let control = dir.join(format!("{name}.sock")).to_str().expect("a plain path").to_owned();
        let args = ["agent", "--name", name, "--bind", "127.0.0.1:0", "--cluster", "test", "--control", &control];
        let mut agent = command(&[&args[..], &["--join", &name_of_seed, "--join-delay", delay]].concat());
        (agent.stderr(Stdio::null()).spawn().expect("the binary runs"), control)
    };
    let mut agents = [start("b", "1h"), start("c", "3s")];
    until("reloads do not put off the end of the delay", || {
        bruit(&["reload", "--control", &agents[1].1], "");
        seed.ask(&["members", "--json"]).json()["members"].get(1).is_some()
    });
    for command in ["members", "doctor"] {
        until("it names the delay", || {
            let out = bruit(&[command, "--control", &agents[0].1], "");
            (out.stdout + &out.stderr).contains("of join_delay")
        });
    }
    let members = seed.ask(&["members", "--json"]).json();
    for (agent, control) in &mut agents {
        until("the agent takes the request", || bruit(&["leave", "--control", control], "").code == 0);
        assert_eq!(end_of(agent, PATIENCE), Some(0));
    }
    assert_eq!((&members["members"][1]["name"], members["members"].get(2)), (&json!("c"), None), "{members}");
}

#[test]
fn only_join_once_gives_up() {
    // This socket is bound but never answers, so no ICMP error reports that the port is unreachable.
    let silent = UdpSocket::bind("127.0.0.1:0").expect("a port");
    let seed = silent.local_addr().expect("bound").to_string();
    let dir = scratch("once");
    let control = dir.join("a.sock");
    let common =
        ["agent", "--name", "a", "--profile", "local", "--bind", "127.0.0.1:0", "--join", &seed, "--join-once"];
    let out = bruit(&[&common[..], &["--control", control.to_str().expect("a path")]].concat(), "");
    assert_eq!(out.code, 3, "{}", out.stderr);
    assert!(out.stderr.contains("not joined within"), "{}", out.stderr);

    let patient = Agent::start(&dir, "p", &[&seed]);
    let info = patient.ask(&["info", "--json"]).json();
    assert_eq!(info["phase"], "joining", "no cluster of its own while there is a seed");
    assert_eq!(patient.ask(&["leave"]).code, 0, "and it can be ended");
}

#[test]
fn unresolved_seeds_prevent_a_new_cluster() {
    let dir = scratch("unresolved");
    let control = dir.join("a.sock");
    let args = ["agent", "--name", "a", "--bind", "127.0.0.1:0", "--join", "no-such-host.invalid:4100"];
    let mut child = command(&[&args[..], &["--control", control.to_str().expect("a path")]].concat())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the binary runs");
    let mut lines = BufReader::new(child.stderr.take().expect("a pipe")).lines();
    let said = lines.by_ref().map_while(Result::ok).find(|line| line.contains("no seed has an address"));
    assert!(said.is_some(), "it says what it waits for");
    let members = bruit(&["members", "--control", control.to_str().expect("a path")], "");
    assert!(members.code == 3 && members.stderr.contains("no seed has an address"), "{members:?}");
    signal("TERM", [child.id()]);
    assert_eq!(end_of(&mut child, PATIENCE), Some(0), "SIGTERM ends it here too");
    assert!(!control.exists());
    assert_eq!(bruit(&[&args[..], &["--join-once"]].concat(), "").code, 3);
}

#[test]
fn sighup_reloads_what_can_change() {
    let dir = scratch("reload");
    let a = Agent::start(&dir, "a", &[]);
    let file = file_in(&dir, "b.toml", "leave_timeout = \"1s\"\n");
    let mut b = Agent::start_with(&dir, "b", &[], &["--config", &file]);
    let text = format!("join = [\"{}\"]\nleave_timeout = \"2s\"\nzone = \"eu\"\n[protocol]\nhelpers = 1\n", a.addr);
    std::fs::write(&file, text).expect("a file");
    b.signal("HUP");
    let said = b.log("message");
    assert_eq!(said["message"], "reloaded: join, leave_timeout; these changes need a restart: zone, protocol.helpers");
    a.wait(&["--members", "2"]); // The new seed is joined through.
    std::fs::write(&file, "zon = 1\n").expect("a file");
    b.signal("HUP");
    assert!(b.log("message")["message"].as_str().is_some_and(|m| m.contains("unknown key `zon`")), "it is reported");
    assert_eq!(b.ask(&["info"]).code, 0);
}

#[test]
fn clients_find_the_only_agent() {
    let dir = scratch("found");
    let ask = || {
        let mut info = command(&["info", "--json"]);
        info.env("XDG_RUNTIME_DIR", &dir);
        run(info, "")
    };
    let none = ask();
    assert_eq!((none.code, none.stderr.contains("no agent has a control socket")), (3, true), "{}", none.stderr);
    let _a = Agent::start(&dir, "a", &[]);
    assert_eq!(ask().json()["name"], "a");
    let _b = Agent::start(&dir, "b", &[]);
    let two = ask();
    assert_eq!(two.code, 3);
    assert!(two.stderr.contains("2 agents run here") && two.stderr.contains("bruit-b.sock"), "{}", two.stderr);
}

#[test]
fn stopped_agents_do_not_block_clients() {
    let dir = scratch("stopped");
    let a = Agent::start(&dir, "a", &[]);
    a.signal("STOP");
    let out = a.ask(&["info"]);
    a.signal("CONT");
    assert_eq!(out.code, 3, "{}", out.stderr);
    assert!(out.stderr.contains("does not answer"), "{}", out.stderr);
}

#[test]
fn late_clients_learn_why_they_are_refused() {
    let path = scratch("late").join("full.sock");
    let listener = UnixListener::bind(&path).expect("a free path");
    let mut client = Client::open(path).expect("it listens");
    let (mut stream, _) = listener.accept().expect("the client");
    let refusal = r#"{"schema":1,"error":"there is no room","code":1,"advice":null}"#;
    writeln!(stream, "{refusal}").expect("room");
    drop(stream);
    let refused = client.ask_raw(&Request::Info {}).expect_err("the connection is closed");
    assert_eq!(refused.cause, "there is no room");
}
