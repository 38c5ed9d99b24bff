//! Tests `bruit load` with running agents on loopback whose control sockets are listed.

use std::process::Stdio;

use serde_json::json;

use crate::support::{Agent, PATIENCE, bruit, cluster, command, end_of, scratch, until};

#[test]
fn agent_load_is_delivered_and_measured() {
    let dir = scratch("load-agents");
    let [a, b, c] = cluster(&dir);
    let _unlisted = Agent::start(&dir, "d", &[&a.addr]);
    a.wait(&["--members", "4"]);
    let picture = scratch("load-agents-svg").join("ages.svg");
    let controls = ["--control", &a.control, "--control", &c.control, "--control", &b.control];
    let args = ["load", "--rate", "400", "--duration", "500ms", "--json", "--svg", picture.to_str().expect("a path")];
    let out = bruit(&[&args[..], &controls].concat(), "");
    assert_eq!(out.code, 0, "{out:?}");
    let doc = out.json();
    assert_eq!((&doc["schema"], &doc["agents"]), (&json!(1), &json!(["a", "c", "b"])));
    assert_eq!((&doc["nodes"], &doc["publishers"], &doc["class"]), (&json!(3), &json!(1), &json!("urgent")));
    assert_eq!((&doc["published"], &doc["refused"], &doc["delivered"]), (&json!(200), &json!(0), &json!(400)));
    assert_eq!((&doc["delivered_share"], &doc["lost"], &doc["unread"]), (&json!(1.0), &json!(0), &json!(0)));
    for key in ["age_us", "agent_age_us"] {
        assert_eq!((&doc[key]["count"], &doc[key]["unit"]), (&json!(400), &json!("us")), "{key}: {doc}");
    }
    for key in ["copies_per_node", "datagrams_per_node_s", "bytes_per_node_s", "rumors_per_datagram", "arrived_per_s"] {
        assert!(doc[key].as_f64().is_some_and(|n| n > 0.0), "{key}: {doc}");
    }
    for key in ["kernel_drops", "timer_lateness_p99_us", "timer_lateness_max_us", "latest_us", "duplicates"] {
        assert!(doc[key].is_u64(), "{key}: {doc}");
    }
    assert_eq!((&doc["delivered_by_node"], &doc["refused_because"]), (&json!([200, 200]), &json!(null)));
    let counted = json!(bruit_agent::allocations::counted().map(|_| 0));
    assert_eq!(doc["allocations_after_start"], counted);
    let svg = std::fs::read_to_string(&picture).expect("the picture");
    assert!(svg.contains("until read") && svg.contains("as estimated by nodes"), "{svg}");
}

#[test]
fn single_agent_load_omits_delivery_figures() {
    let [a] = cluster(&scratch("load-alone"));
    let args = ["load", "--rate", "200", "--duration", "100ms", "--control", &a.control];
    let doc = bruit(&[&args[..], &["--json"]].concat(), "").json();
    assert_eq!((&doc["agents"], &doc["published"], &doc["refused"]), (&json!(["a"]), &json!(20), &json!(0)));
    for key in ["delivered", "delivered_share", "lost", "unread", "copies_per_node", "age_us", "agent_age_us"] {
        assert!(doc[key].is_null() && doc.as_object().is_some_and(|doc| doc.contains_key(key)), "{key}: {doc}");
    }
    let out = bruit(&args, "");
    assert_eq!(out.code, 0, "{out:?}");
    assert!(out.stdout.starts_with("agent a publishes 200 urgent rumors of 64 B a second"), "{}", out.stdout);
    let delivered = out.stdout.lines().find(|line| line.starts_with("delivered")).expect("a row");
    assert!(delivered.ends_with(" -"), "{delivered:?}");
    assert!(out.stdout.lines().all(|line| line.chars().count() <= 80), "{}", out.stdout);
}

#[test]
fn unusable_agents_are_explained() {
    let [a, _b] = cluster(&scratch("load-refused"));
    let dir = scratch("load-strangers");
    let stranger = Agent::start(&dir, "stranger", &[]);
    let alone = Agent::start(&dir, "alone", &["127.0.0.1:9"]);
    stranger.wait(&["--members", "1"]);
    let nobody = dir.join("none");
    let nobody = nobody.to_str().expect("a path");
    let cases: [(&[&str], i32, &str); 5] = [
        (&["--control", &a.control, "--control", &a.control], 2, "belong to the same agent, `a`"),
        (&["--control", nobody], 3, "no agent has this socket"),
        (&["--control", &a.control, "--control", &stranger.control], 1, "`a` does not see `stranger`"),
        (&["--control", &alone.control], 1, "`alone` has not joined the cluster yet: it is joining"),
        (&["--control", &a.control, "--size", "1025"], 1, "the limit is 1024"),
    ];
    for (args, code, said) in cases {
        let out = bruit(&[&["load"], args].concat(), "");
        assert_eq!((out.code, out.stderr.contains(said)), (code, true), "{args:?}: {out:?}");
    }
}

#[test]
fn lost_agents_end_the_load() {
    for listener_goes in [true, false] {
        let [a, b] = cluster(&scratch(if listener_goes { "load-listener" } else { "load-publisher" }));
        let args = ["load", "--duration", "60s", "--control", &a.control, "--control", &b.control];
        let mut load = command(&args).stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("the binary runs");
        until("a rumor arrives", || b.ask(&["stat", "--json"]).json()["counters"]["rumors_new"] != json!(0));
        let (goes, _stays) = if listener_goes { (b, a) } else { (a, b) };
        drop(goes);
        assert_eq!(end_of(&mut load, PATIENCE), Some(3), "the listener goes: {listener_goes}");
    }
}
