//! Tests what programs in other languages use: the view, owners, bound attributes, and the client in Python.

use std::process::{Command, Stdio};

use serde_json::{Value, json};

use crate::not_run::not_run;
use crate::support::{Agent, Client, cluster, command, run, scratch, until};

/// Returns the attributes of the first member of an agent's view, as `KEY=VALUE`.
fn attributes(agent: &Agent) -> Vec<String> {
    let view = Client::new(agent).ask(r#"{"cmd":"view"}"#);
    let pair = |entry: &Value| ["key", "value"].map(|field| entry[field].as_str().expect("text")).join("=");
    view["members"][0]["attributes"].as_array().expect("a list").iter().map(pair).collect()
}

#[test]
fn all_agents_name_the_same_owners() {
    let dir = scratch("owner");
    let a = Agent::start_with(&dir, "a", &[], &["--tag", "role=cache", "--zone", "eu"]);
    let b = Agent::start(&dir, "b", &[&a.addr]);
    b.wait(&["--members", "2"]);
    assert_eq!(b.ask(&["set", "--mine", "ready", "true"]).code, 0);
    let owners = |agent: &Agent, args: &[&str]| agent.ask(&[&["owner", "user:42", "--json"], args].concat()).json();
    until("both name both", || {
        let doc = owners(&a, &["--count", "3"]);
        doc["owners"][1].is_object() && doc == owners(&b, &["--count", "3"])
    });
    let doc = owners(&b, &["--tag", "role=cache", "--count", "2"]);
    let view = Client::new(&b).ask(r#"{"cmd":"view"}"#)["view"].clone();
    let only = json!([{"name": "a", "addr": a.addr, "zone": "eu"}]);
    assert_eq!(doc, json!({"schema": 1, "key": "user:42", "view": view, "owners": only}));
    assert_eq!(owners(&a, &[])["owners"], json!([owners(&a, &["--count", "2"])["owners"][0]]));
    assert_eq!(owners(&a, &["--attribute", "ready=true"])["owners"][0]["name"], "b");
    assert_eq!(owners(&a, &["--attribute", "ready=true", "--tag", "role=cache"])["owners"], json!([]));
    let out = a.ask(&["owner", "\\xff", "--skip-suspects", "--tag", "role=cache"]);
    assert!(out.stdout.contains(&a.addr) && out.stdout.contains("1 owner of \\xff in the view"), "{out:?}");
}

#[test]
fn a_follower_gets_the_views_that_differ_within_its_prefix() {
    let [a] = cluster(&scratch("view-follow"));
    let mut follower = Client::new(&a);
    assert_eq!(follower.ask(r#"{"cmd":"view","follow":true,"prefix":"p/"}"#)["event"], "subscribed");
    assert_eq!(follower.line()["keys"], json!([]));
    assert_eq!(a.ask(&["set", "other", "1"]).code, 0);
    assert_eq!(a.ask(&["set", "p/\\xff", "--insert", "\"x\""]).code, 0);
    let view = follower.line();
    assert_eq!(view["keys"], json!([{"key": "p/\\xff", "key_hex": "702fff", "elements": [{"value": "\"x\""}]}]));
    assert_eq!(
        (&view["event"], &view["self"], &view["members"][0]["addr"]),
        (&json!("view"), &json!("a"), &json!(a.addr))
    );
}

#[test]
fn bound_attributes_end_with_their_connection_unless_overwritten() {
    let [a] = cluster(&scratch("bound"));
    let (mut first, mut second) = (Client::new(&a), Client::new(&a));
    let set = first.ask(r#"{"cmd":"set_attributes","set":{"gone":"1","plain":"1","taken":"1"},"bound":true}"#);
    assert_eq!(set, json!({"schema": 1, "set": ["gone", "plain", "taken"], "unset": [], "bound": true}));
    assert_eq!(a.ask(&["set", "--mine", "plain", "1"]).code, 0);
    assert_eq!(second.ask(r#"{"cmd":"set","key":"taken","value":"1","mine":true,"bound":true}"#)["key"], "taken");
    // New tags begin a new generation, in which all attributes have new versions.
    assert_eq!(a.ask(&["tags", "--set", "k=v"]).code, 0);
    drop(first);
    until("the first has ended", || attributes(&a) == ["plain=1", "taken=1"]);
    for (request, code) in [
        (r#"{"cmd":"set","key":"k","value":"1","bound":true}"#, 2),
        (r#"{"cmd":"set","key":"k","value":"1","mine":true,"durable":true,"bound":true}"#, 2),
        (r#"{"cmd":"set","key":"bruit.k","value":"1","mine":true,"bound":true}"#, 1),
        (r#"{"cmd":"set_attributes","set":{"k":"1"},"unset":["k"]}"#, 2),
        (r#"{"cmd":"set_attributes","set":{"k":"1","":"1"}}"#, 1),
    ] {
        assert_eq!(second.ask(request)["code"], code, "{request}");
    }
    drop(second);
    until("the second has ended", || attributes(&a) == ["plain=1"]);

    let args = ["set", "--mine", "--bound", "ready", "true", "--control", &a.control];
    let mut holder = command(&args).stdout(Stdio::null()).spawn().expect("the binary runs");
    until("it is set", || attributes(&a) == ["plain=1", "ready=true"]);
    holder.kill().and_then(|()| holder.wait()).expect("our child");
    until("it has ended", || attributes(&a) == ["plain=1"]);
}

#[test]
fn bound_connections_leave_room_and_are_not_displaced() {
    // `cluster` would wait with a reader, whose slot is free only a second later.
    let a = Agent::start(&scratch("bound-room"), "a", &[]);
    let bind = |n: usize| {
        let mut client = Client::new(&a);
        let answer =
            client.ask(&json!({"cmd": "set_attributes", "set": {n.to_string(): "1"}, "bound": true}).to_string());
        (client, answer)
    };
    let holders: Vec<_> = (0..64).map(bind).collect();
    assert!(holders.iter().all(|(_, answer)| answer["bound"] == true));
    assert_eq!(bind(64).1["code"], 1);
    for request in [r#"{"cmd":"answer","topic":"t"}"#, r#"{"cmd":"view","follow":true}"#] {
        assert_eq!(Client::new(&a).ask(request)["code"], 1, "{request}");
    }
    let _idle: Vec<Client> = (0..110).map(|_| Client::new(&a)).collect();
    assert_eq!(a.ask(&["members"]).code, 0);
    assert_eq!(attributes(&a).len(), 64);
}

#[test]
fn the_python_client_works() {
    if Command::new("python3").arg("--version").output().is_err() {
        return not_run("python3 is not installed");
    }
    let [a, b] = cluster(&scratch("python"));
    let mut python = Command::new("python3");
    python.args(["-B", concat!(env!("CARGO_MANIFEST_DIR"), "/tests/python_client.py"), &a.control, &b.control]);
    let out = run(python, "");
    assert_eq!((out.code, out.stdout.matches("passed: ").count()), (0, 7), "{}{}", out.stdout, out.stderr);
}
