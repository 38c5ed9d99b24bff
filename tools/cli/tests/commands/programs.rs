//! Tests what programs in other languages use: the view, owners, bound attributes, and the client in Python.

use std::process::{Command, Stdio};

use serde_json::{Value, json};

use crate::not_run::not_run;
use crate::support::{Agent, Client, Subscription, bruit, cluster, command, run, scratch, until};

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
fn a_bound_attribute_stays_while_any_client_holds_it() {
    let [a] = cluster(&scratch("bound-shared"));
    let hold = |release: &str, own: &str| {
        let mut client = Client::new(&a);
        let set = json!({"ready": "true", "release": release, own: "1"});
        assert_eq!(client.ask(&json!({"cmd": "set_attributes", "set": set, "bound": true}).to_string())["bound"], true);
        client
    };
    let (mut first, second, third) = (hold("1", "a"), hold("2", "b"), hold("3", "c"));
    drop(third);
    until("the third has ended", || attributes(&a) == ["a=1", "b=1", "ready=true", "release=2"]);
    assert_eq!(first.ask(r#"{"cmd":"set_attributes","unset":["a","ready"],"bound":true}"#)["bound"], true);
    assert_eq!(attributes(&a), ["b=1", "ready=true", "release=2"]);
    drop(second);
    until("the second has ended", || attributes(&a) == ["release=1"]);

    let request = r#"{"cmd":"set","key":"release","value":"4","mine":true,"bound":true,"ttl_ms":9999999}"#;
    assert_eq!(first.ask(request)["key"], "release");
    drop(hold("5", "d"));
    until("the value is back with its time to live", || {
        let held = a.ask(&["get", "--mine", "release", "--json"]).json();
        held["value"] == "4" && held["ttl_ms"].is_u64()
    });
    drop(first);
    until("all have ended", || attributes(&a).is_empty());
}

#[test]
fn the_commands_ask_for_an_element_and_for_local_rumors() {
    let [a] = cluster(&scratch("contains-local"));
    assert_eq!(a.ask(&["set", "done", "--insert", "x"]).code, 0);
    assert_eq!(["x", "y"].map(|element| a.ask(&["get", "done", "--contains", element]).code), [0, 4]);
    assert_eq!(Client::new(&a).ask(r#"{"cmd":"contains","key":"done"}"#)["code"], 2);
    let mut subscription = Subscription::start("subscribe", &a, &["t", "--local"]);
    assert_eq!(bruit(&["publish", "t", "--lines", "--control", &a.control], "one\ntwo\n").code, 0);
    for payload in ["one", "two"] {
        let rumor = subscription.next();
        assert_eq!((&rumor["origin"], &rumor["payload"], &rumor["hops"]), (&json!("a"), &json!(payload), &json!(0)));
    }
}

#[test]
fn busy_clients_keep_their_answers() {
    let [a] = cluster(&scratch("busy"));
    let (mut answerer, mut asker, mut lister) = (Client::new(&a), Client::new(&a), Client::new(&a));
    // As JSON, the answer and the listing are each larger than the buffer of a socket.
    let long = "\u{1}".repeat(65_536);
    for key in 0..100 {
        assert!(
            lister.ask(&json!({"cmd": "set", "key": key.to_string(), "value": long[..900]}).to_string())["error"]
                .is_null()
        );
    }
    lister.send(r#"{"cmd":"keys"}"#);
    assert_eq!(answerer.ask(r#"{"cmd":"answer","topic":"t"}"#)["event"], "subscribed");
    asker.send(r#"{"cmd":"ask","topic":"t","timeout_ms":999000}"#);
    let id = answerer.line()["id"].clone();
    answerer.send(&json!({"cmd": "reply", "id": id, "payload": long}).to_string());
    // The pause is more than twice the time for which the commands wait for an answer.
    std::thread::sleep(std::time::Duration::from_secs(11));
    assert!(asker.line()["payload"] == long);
    assert_eq!(lister.line()["keys"].as_array().map(Vec::len), Some(100));
}

#[test]
fn bound_connections_leave_room_and_are_not_displaced() {
    let [a] = cluster(&scratch("bound-room"));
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
    assert_eq!((out.code, out.stdout.matches("passed: ").count()), (0, 8), "{}{}", out.stdout, out.stderr);
}
