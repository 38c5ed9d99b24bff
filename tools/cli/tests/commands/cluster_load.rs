//! Tests `bruit load --cluster` with running agents on loopback: what it counts, whom it names, and that nothing of it
//! remains.

use std::io::{BufRead, BufReader};
use std::process::{Child, Stdio};
use std::time::Duration;

use bruit::net::{Options, start};
use bruit::{BootId, Config, Identity, Limits, Name, Params, Profile};
use serde_json::{Value, json};

use crate::support::{Agent, PATIENCE, bruit, cluster, command, end_of, file_in, scratch, until};

/// Whether the agent counts the rumors of a run now. It subscribes to their topic only meanwhile.
fn counts(agent: &Agent) -> bool {
    agent.ask(&["info", "--json"]).json()["limits"]["topics"]["used"] == json!(1)
}

/// Waits until the agents have forgotten the last run.
fn forget(agents: &[&Agent]) {
    for agent in agents {
        until("the agent forgets the run", || !counts(agent));
        let keys = || agent.ask(&["keys", "bruit.", "--json"]).json()["keys"].as_array().map(Vec::len);
        until("the keys of the run are gone", || keys() == Some(0));
    }
}

/// Starts a load test through this agent, and waits until `listener` counts.
fn begin(agent: &Agent, listener: &Agent, more: &[&str]) -> Child {
    let args = ["load", "--cluster", "--json", "--rate", "200", "--control", &agent.control];
    let mut command = command(&[&args[..], more].concat());
    let load = command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn();
    until("the agent counts", || counts(listener));
    load.expect("the binary runs")
}

fn names(list: &Value) -> Vec<&str> {
    list.as_array().into_iter().flatten().filter_map(|one| one["name"].as_str()).collect()
}

#[test]
fn all_agents_count_and_report() {
    let [a, b, _c] = cluster(&scratch("load-cluster"));
    let picture = scratch("load-cluster-svg").join("ages.svg");
    let load = ["load", "--cluster", "--rate", "400", "--duration", "500ms"];
    let svg = ["--json", "--svg", picture.to_str().expect("a path")];
    let out = b.ask(&[&load[..], &svg].concat());
    assert_eq!(out.code, 0, "{out:?}");
    let doc = out.json();
    assert_eq!((&doc["schema"], &doc["nodes"], &doc["agents"][0]), (&json!(1), &json!(3), &json!("b")), "{doc}");
    assert_eq!((&doc["published"], &doc["refused"], &doc["delivered"]), (&json!(200), &json!(0), &json!(400)));
    assert_eq!((&doc["delivered_share"], &doc["lost"], &doc["unread"]), (&json!(1.0), &json!(0), &json!(0)));
    assert_eq!((&doc["age_us"]["count"], &doc["agent_age_us"]), (&json!(400), &Value::Null), "{doc}");
    assert_eq!((names(&doc["hosts"]), &doc["silent"]), (vec!["b", "a", "c"], &json!([])), "{doc}");
    assert_eq!(doc["hosts"][0]["delivered"], Value::Null, "{doc}");
    for host in [&doc["hosts"][1], &doc["hosts"][2]] {
        assert_eq!((&host["delivered"], &host["missing"]), (&json!(200), &json!(0)), "{host}");
        assert_eq!(host["age_us"]["count"], json!(200), "{host}");
        assert!(["sent_bytes", "received_bytes"].iter().all(|key| host[key].as_u64() > Some(0)), "{host}");
    }
    assert!(!counts(&a), "a run ends with its report");
    assert_eq!(a.ask(&["keys", "bruit.", "--json"]).json()["keys"], json!([]), "questions need no keys");
    assert!(doc["overhead"]["bytes"].as_u64() > Some(0), "{doc}");
    assert!(std::fs::read_to_string(&picture).expect("the picture").contains("age, ms"));
}

#[test]
fn the_highest_rate_of_a_cluster_is_found() {
    let dir = scratch("load-cluster-max");
    // The publisher's store and budget are so small that it refuses rumors at the higher rates.
    let config = file_in(&dir, "a.toml", "[limits]\nrumors = 64\n[protocol]\nbytes_per_second = 100000\n");
    let a = Agent::start_with(&dir, "a", &[], &["--config", &config]);
    let b = Agent::start(&dir, "b", &[&a.addr]);
    [&a, &b].iter().for_each(|agent| agent.wait(&["--members", "2"]));
    let search = ["--find-max", "--rate", "200", "--duration", "200ms", "--size", "500", "--max-p99", "1h", "--json"];
    let out = a.ask(&[&["load", "--cluster"], &search[..]].concat());
    assert_eq!(out.code, 0, "{out:?}");
    let doc = out.json();
    let steps = doc["steps"].as_array().expect("a list");
    assert!(doc["max"].as_u64() >= Some(200) && steps.iter().any(|step| step["broke"] == "loss"), "{doc}");
    assert!(steps.iter().all(|step| step["agents"] == json!(["a", "b"])), "{doc}");
}

#[test]
fn second_runs_are_refused_until_the_first_is_forgotten() {
    let [a, b, c] = cluster(&scratch("load-second"));
    let mut first = begin(&a, &c, &["--duration", "10m"]);
    for agent in [&a, &b, &c] {
        let out = agent.ask(&["load", "--cluster"]);
        assert_eq!((out.code, out.stderr.contains("is running through `a`")), (1, true), "{out:?}");
    }
    // Nothing can be tidied up after SIGKILL. The run expires.
    first.kill().and_then(|()| first.wait()).expect("our child");
    forget(&[&a, &b, &c]);
    let out = c.ask(&["load", "--cluster", "--rate", "400", "--duration", "100ms"]);
    assert_eq!((out.code, out.stderr.as_str()), (0, ""), "{out:?}");
    assert!(out.stdout.starts_with("3 agents, of which c publishes 400 urgent rumors of 64 B a second"), "{out:?}");
    assert!(out.stdout.lines().all(|line| line.chars().count() <= 80), "{}", out.stdout);
}

#[test]
fn runs_end_with_their_publisher() {
    let [a, b, c] = cluster(&scratch("load-publisher-dies"));
    let mut load = begin(&a, &c, &["--duration", "10m"]);
    drop(a);
    assert_eq!(end_of(&mut load, PATIENCE), Some(3));
    forget(&[&b, &c]);
}

#[test]
fn agents_without_a_report_are_named() {
    let dir = scratch("load-silent");
    let [a, b, c] = cluster(&dir);
    let _d = Agent::start(&dir, "d", &[&a.addr]);
    // A program that embeds the library is a member but does not count.
    let params = Params::new(&Config::new(Profile::Local), &Limits::for_members(16)).expect("valid parameters");
    let params = params.with_sealing(crate::support::key().into()).expect("it fits");
    let addr = "127.0.0.1:0".parse().expect("an address");
    let name = Name::new("plain").expect("a short name");
    let boot = BootId::from_u64(7);
    let identity = Identity { name, cluster: "test", addr, boot, zone: "", tags: &[] };
    let seed = [a.addr.parse().expect("an address")];
    let plain = start(params, &identity, &seed, &Options { bind: addr, ..Options::default() }).expect("a node");
    a.wait(&["--members", "5"]);

    let load = begin(&a, &c, &["--duration", "8s"]);
    let rumors = || c.ask(&["stat", "--json"]).json()["counters"]["rumors_new"].as_u64();
    until("the load has begun", || rumors() > Some(10));
    let seeds = [a.addr.as_str()];
    drop(b);
    let _b = Agent::start(&dir, "b", &seeds);
    c.signal("STOP");
    let out = load.wait_with_output().expect("our child");
    c.signal("CONT");
    assert_eq!(out.status.code(), Some(0));
    let doc: Value = serde_json::from_slice(&out.stdout).expect("one document");
    let mut silent = names(&doc["silent"]);
    silent.sort_unstable();
    assert_eq!((names(&doc["hosts"]), silent), (vec!["a", "d"], vec!["b", "c", "plain"]), "{doc}");
    assert_eq!((&doc["hosts"][1]["delivered"], &doc["delivered_share"]), (&doc["published"], &json!(1.0)), "{doc}");
    plain.stop();
}

#[test]
fn unusable_clusters_are_explained() {
    let dir = scratch("load-cluster-refused");
    let [a, _b] = cluster(&dir);
    let alone = Agent::start(&dir, "alone", &[]);
    let joining = Agent::start(&dir, "joining", &["127.0.0.1:9"]);
    alone.wait(&["--members", "1"]);
    let nobody = dir.join("none");
    let cases: [(&[&str], i32, &str); 7] = [
        (&["--control", &a.control, "--control", &alone.control], 2, "--cluster takes one --control, not 2"),
        (&["--control", nobody.to_str().expect("a path")], 3, "no agent has this socket"),
        (&["--control", &alone.control], 1, "`alone` sees no other member that is alive"),
        (&["--control", &joining.control], 1, "`joining` has not joined the cluster yet"),
        (&["--control", &a.control, "--size", "1025"], 1, "the limit is 1024"),
        (&["--control", &a.control, "--nodes", "3"], 2, "cannot be used with"),
        (&["--control", &a.control, "--publishers", "3"], 4, "3 publishers among 2 agents"),
    ];
    for (args, code, said) in cases {
        let out = bruit(&[&["load", "--cluster"], args].concat(), "");
        assert_eq!((out.code, out.stderr.contains(said)), (code, true), "{args:?}: {out:?}");
    }
}

#[test]
fn clients_leave_room_for_load_tests() {
    let dir = scratch("load-watches");
    let config = file_in(&dir, "a.toml", "[limits]\nwatches = 1\ntopics = 1\n");
    let a = Agent::start_with(&dir, "a", &[], &["--config", &config]);
    let b = Agent::start(&dir, "b", &[&a.addr]);
    [&a, &b].iter().for_each(|agent| agent.wait(&["--members", "2"]));
    let clients = [("watch", "raise limits.watches"), ("subscribe", "raise limits.topics")].map(|(verb, advice)| {
        let args = [verb, "x", "--json", "--control", &a.control];
        let mut client = command(&args).stdin(Stdio::null()).stdout(Stdio::piped()).spawn().expect("the binary runs");
        let mut lines = BufReader::new(client.stdout.take().expect("a pipe")).lines();
        assert!(lines.next().expect("a line").expect("text").contains("\"subscribed\""));
        let refused = a.ask(&[verb, "y"]);
        assert!(refused.code == 1 && refused.stderr.contains(advice), "{refused:?}");
        assert!(a.ask(&["top", "--json"]).stdout.contains(advice), "the log names the limit");
        (client, lines)
    });
    for publisher in [&a, &b] {
        let load = ["load", "--cluster", "--rate", "100", "--duration", "100ms", "--json"];
        until("both agents take part", || publisher.ask(&load).code == 0);
    }
    for (mut client, _lines) in clients {
        assert_eq!(client.try_wait().expect("our child"), None, "the client is still served");
        client.kill().and_then(|()| client.wait()).expect("our child");
    }
}

#[test]
fn several_agents_publish_and_all_count() {
    let [a, _b, _c] = cluster(&scratch("load-several"));
    let out = a.ask(&["load", "--cluster", "--publishers", "2", "--rate", "401", "--duration", "2s", "--json"]);
    assert_eq!(out.code, 0, "{out:?}");
    let doc = out.json();
    assert_eq!((&doc["published"], &doc["delivered_by_node"]), (&json!(802), &json!([400, 402, 802])), "{doc}");
    assert_eq!((&doc["delivered_share"], &doc["age_us"]["count"]), (&json!(1.0), &json!(1_604)), "{doc}");
    assert!(doc["hosts"].as_array().expect("a list").iter().all(|host| host["missing"] == 0), "{doc}");
}

#[test]
fn a_cluster_runs_flat_out_with_a_line_for_each_interval() {
    let [a, _b] = cluster(&scratch("load-flat-out"));
    let out = a.ask(&["load", "--cluster", "--flat-out", "--publishers", "2", "--duration", "3s", "--every", "500ms"]);
    let lines: Vec<&str> = out.stdout.lines().collect();
    assert!(out.code == 0 && lines[0].contains("published/s") && lines[1].contains(" s "), "{out:?}");
    assert!(out.stdout.contains("2 agents, 2 of them publish urgent rumors of 64 B for 3.00 s, flat out"), "{out:?}");
    assert!(lines.iter().all(|line| line.chars().count() <= 80), "{}", out.stdout);
}

#[test]
fn ages_include_the_time_in_a_queue() {
    const PAUSE: Duration = Duration::from_millis(300);
    let [a, b] = cluster(&scratch("load-queue"));
    let load = begin(&a, &b, &["--duration", "5s"]);
    until("the load has begun", || b.ask(&["stat", "--json"]).json()["counters"]["rumors_new"].as_u64() > Some(10));
    // Meanwhile the rumors wait in the socket, where no node sees them grow older.
    b.signal("STOP");
    std::thread::sleep(PAUSE);
    b.signal("CONT");
    let doc: Value = serde_json::from_slice(&load.wait_with_output().expect("our child").stdout).expect("a document");
    let [longest, error] = [&doc["age_us"]["max"], &doc["age_error_us"]].map(|us| us.as_u64().unwrap_or(0));
    assert!(u128::from(longest + error) >= PAUSE.as_micros() * 9 / 10 && error > 0, "{doc}");
}
