//! Tests the documents behind the page: the details of a member, the keys, and the links. `hosts::links` has the
//! faulty links, and `tools/agent/tests/page.js` the page itself.

use std::net::SocketAddr;
use std::sync::mpsc;
use std::thread;
use std::time::Instant;

use bruit::Profile;
use bruit::net::{Builder, Handle};
use bruit_agent::Attach;
use serde_json::{Value, json};

use crate::http::{address, get};
use crate::support::{Agent, PATIENCE, scratch, until};

const LISTEN: [&str; 2] = ["--http", "127.0.0.1:0"];

fn read(addr: &str, path: &str) -> Value {
    let answer = get(addr, path);
    serde_json::from_str(&answer.body).unwrap_or_else(|e| panic!("{e}: {answer:?}"))
}

fn loopback() -> SocketAddr {
    "127.0.0.1:0".parse().expect("an address")
}

/// Starts the node of a program in this process.
fn program(name: &str, seed: &Agent) -> Handle {
    let builder = Builder::new(name)
        .expect("a name")
        .key(crate::support::key())
        .cluster("test")
        .profile(Profile::Local)
        .bind(loopback());
    let node = builder.seeds(seed.addr.parse::<SocketAddr>()).start().expect("it starts");
    assert!(node.wait_ready(PATIENCE));
    node
}

#[test]
fn members_have_a_history_and_round_trips() {
    let dir = scratch("page-member");
    let a = Agent::start_with(&dir, "a", &[], &LISTEN);
    let (addr, name) = (address(&a), "<b>/ä %.json");
    let detail = || read(&addr, "/members/%3Cb%3E%2F%C3%A4%20%25.json.json");
    let has = |text: &str| until(text, || detail()["history"].to_string().contains(text));
    let nothing = json!({"schema": 1, "name": name, "attributes": null, "round_trips": [], "history": []});
    assert_eq!(detail(), nothing);

    let node = program(name, &a);
    has(&format!("Seen at {}", node.addr()));
    until("a round trip is noted", || detail()["round_trips"][0]["rtt_us"].is_u64());
    node.stop();
    has("Declared dead");
    until("its attributes do not count", || detail()["attributes"].is_null());
    let node = program(name, &a);
    has(&format!("Restarted, at {}", node.addr()));
    assert_eq!(read(&addr, "/members/a.json")["round_trips"], json!([]), "an agent does not probe itself");

    let long = format!("/members/{}.json", "x".repeat(65));
    for path in ["/members/.json", "/members/%.json", "/members/%ff.json", "/members/%0a.json", &long, "/keys/%zz.json"]
    {
        let answer = get(&addr, path);
        assert!(answer.status == 400 && answer.body.contains(['%', ';']), "{path}: {answer:?}");
    }
    assert_eq!(get(&addr, "/members/a").status, 404);
}

#[test]
fn values_appear_only_with_the_setting() {
    let dir = scratch("page-values");
    let closed = Agent::start_with(&dir, "closed", &[], &LISTEN);
    let open = Agent::start_with(&dir, "open", &[&closed.addr], &[&LISTEN[..], &["--http-values"]].concat());
    let nodes = ["writer", "other"].map(|name| program(name, &closed));
    let attach = || Attach::new().without_control().http(loopback());
    let attached = [attach().to(&nodes[0]), attach().http_values().to(&nodes[1])].map(|it| it.expect("a free port"));
    let [closed_program, open_program] = attached.each_ref().map(|it| it.http().expect("it listens").to_string());
    let writer = &nodes[0];
    writer.set_attribute("token", b"secret\xff\n").expect("room");
    writer.set_attribute("wide", "secret".repeat(100)).expect("room");
    writer.set("a/key", "secret").expect("room");
    writer.insert("a/set", "secret").expect("room");
    writer.add("a/sum", 736_251_409).expect("room");
    (0..101).for_each(|n| writer.set(format!("many/{n:03}"), "secret").expect("room"));

    let entry = |key, kind, part: &str, cut| json!({"key": key, "kind": kind, "parts": [part], "cut": cut});
    let cut = &"secret".repeat(100)[..256];
    let attributes = json!([entry("token", "value", "secret\\xff\\x0a", false), entry("wide", "value", cut, true)]);
    let shared = [("a/key", "value", "secret"), ("a/set", "set", "secret"), ("a/sum", "value", "736251409")];
    let shared = json!(shared.map(|(key, kind, part)| entry(key, kind, part, false)));
    for addr in [address(&open), open_program] {
        until("it shows attributes", || read(&addr, "/members/writer.json")["attributes"]["keys"] == attributes);
        until("it shows shared keys", || read(&addr, "/keys/a%2F.json")["keys"] == shared);
        until("it has all keys", || read(&addr, "/keys/many.json")["more"] == true);
        assert_eq!(read(&addr, "/keys.json")["keys"].as_array().map(Vec::len), Some(100));
    }

    until("the keys have arrived", || closed.ask(&["get", "many/100"]).stdout.contains("secret"));
    let names = json!({"values": false, "keys": [{"key": "token"}, {"key": "wide"}], "more": false});
    for addr in [address(&closed), closed_program] {
        until("it shows names", || read(&addr, "/members/writer.json")["attributes"] == names);
        assert_eq!(read(&addr, "/keys.json"), json!({"schema": 1, "values": false, "keys": [], "more": false}));
        until("a round has ended", || read(&addr, "/links.json")["rounds"] != 0);
        let others = ["/", "/status.json", "/metrics", "/healthz", "/readyz", "/links.json"];
        for path in others.into_iter().chain(["/members/writer.json?values=true", "/keys.json", "/keys/a.json"]) {
            let body = get(&addr, path).body;
            assert!(
                ["secret", "736563726574", "736251409"].iter().all(|value| !body.contains(value)),
                "{path}: {body}"
            );
        }
    }
}

#[test]
fn keys_are_found_as_they_are_shown_and_as_they_are() {
    let dir = scratch("page-backslashes");
    let a = Agent::start_with(&dir, "a", &[], &[&LISTEN[..], &["--http-values"]].concat());
    let (addr, writer) = (address(&a), program("writer", &a));
    for key in [&b"dir\\a"[..], b"dir\\b", b"dir\xff"] {
        writer.set(key, b"C:\\temp\\\xff").expect("room");
    }
    let found = |typed: &str| read(&addr, &format!("/keys/{}.json", typed.replace('\\', "%5C")))["keys"].take();
    let entry = |key: &&str| json!({"key": key, "kind": "value", "parts": [r"C:\temp\\xff"], "cut": false});
    let entries = |keys: &[&str]| keys.iter().map(entry).collect::<Value>();
    let all = [r"dir\\a", r"dir\\b", r"dir\xff"];
    until("the keys have arrived", || found("dir") == entries(&all));
    let cases = [
        (r"dir\", &all[..]),
        (r"dir\\", &all[..2]),
        (r"dir\\a", &all[..1]),
        (r"dir\a", &all[..1]),
        (r"dir\xf", &all[2..]),
        (r"dir\c", &[]),
    ];
    for (typed, keys) in cases {
        assert_eq!(found(typed), entries(keys), "{typed}");
    }
}

#[test]
fn all_conflicts_are_counted() {
    let dir = scratch("page-conflicts");
    let [a, b] = ["a", "b"].map(|name| Agent::start_with(&dir, name, &[], &LISTEN));
    for (agent, value) in [(&a, "left"), (&b, "right")] {
        agent.wait(&["--members", "1"]);
        (0..41).for_each(|n| assert_eq!(agent.ask(&["set", &format!("k{n}"), value]).code, 0));
    }
    assert_eq!(b.ask(&["join", &a.addr]).code, 0);
    let addr = address(&a);
    let shows = |count: usize| {
        until("the status has the number", || read(&addr, "/status.json")["conflict_count"] == count);
        let problems = read(&addr, "/status.json")["problems"].to_string();
        let parts = [format!("{count} shared keys are in conflict"), format!(" and {} more", count - 5)];
        assert!(parts.iter().all(|part| problems.contains(part)), "{problems}");
        assert!(get(&addr, "/metrics").body.contains(&format!("\nbruit_conflicts {count}\n")));
    };
    shows(41);
    for (settled, left) in [(0..1, 40), (1..35, 6)] {
        settled.for_each(|n| assert_eq!(a.ask(&["set", &format!("k{n}"), "up"]).code, 0));
        shows(left);
    }
}

#[test]
fn a_restart_ends_the_findings_about_a_dead_member() {
    let dir = scratch("page-restart");
    let a = Agent::start_with(&dir, "a", &[], &LISTEN);
    let (addr, _other) = (address(&a), program("other", &a));
    let findings = || read(&addr, "/links.json")["picture"]["findings"].to_string();
    let victim = program("victim", &a);
    a.wait(&["--members", "3"]);
    victim.stop();
    until("it is dead", || read(&addr, "/status.json")["counts"]["dead"] == 1);
    until("the picture shows that", || findings().contains("victim"));
    let _victim = program("victim", &a);
    until("it is back", || read(&addr, "/status.json")["counts"]["alive"] == 3);
    assert!(!findings().contains("victim"), "{}", findings());
}

#[test]
fn links_are_tested_only_on_request_and_at_a_bounded_rate() {
    let dir = scratch("page-links");
    let a = Agent::start_with(&dir, "a", &[], &LISTEN);
    let programs = ["p", "q"].map(|name| program(name, &a));
    a.wait(&["--members", "3"]);
    let addr = address(&a);
    // `p` takes the calls itself, to tell them from the agent's other questions. `q` has no handler.
    let (calls, (tell, called)) = (programs[0].answer("bruit.links.call").expect("a free topic"), mpsc::channel());
    thread::spawn(move || calls.for_each(|call| _ = tell.send(call.reply(""))));
    for path in ["/", "/status.json", "/metrics", "/members/p.json", "/keys.json"] {
        assert_eq!(get(&addr, path).status, 200, "{path}");
    }
    let began = Instant::now();
    assert!(called.try_recv().is_err(), "nobody has asked for the links");
    assert_eq!(read(&addr, "/links.json"), json!({"schema": 1, "rounds": 0, "age_ms": null, "picture": null}));

    // Programs without an agent answer calls, but make none.
    let links = json!([["same", "hears", "hears"], ["hears", "same", "unknown"], ["hears", "unknown", "same"]]);
    let member = |name, part| json!({"name": name, "zone": "", "part": part});
    let members = [member("a", "reported"), member("p", "no_agent"), member("q", "no_agent")];
    let picture = json!({"total": 3, "members": members, "links": links, "findings": []});
    until("the picture is complete", || read(&addr, "/links.json")["picture"] == picture);
    until("the program was called", || called.try_recv().is_ok());
    let rounds = (0..200).filter_map(|_| read(&addr, "/links.json")["rounds"].as_u64()).max().expect("a number");
    assert!(rounds <= 1 + began.elapsed().as_secs() / 5, "{rounds} rounds in {:?}", began.elapsed());
}
