//! Tests the commands that read and write replicated state, with real agents on loopback.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::support::{Agent, Client, Subscription, TIMEOUT, bruit, command, file_in, join_all, run, scratch, until};

/// Starts three agents, the last one in another zone, and waits until they see each other.
fn three(dir: &Path) -> [Agent; 3] {
    join_all(|name, seeds| Agent::start_with(dir, name, seeds, &["--zone", if name == "c" { "us" } else { "eu" }]))
}

/// Runs a command, asserts that it succeeds, and returns its output.
fn done(agent: &Agent, args: &[&str]) -> String {
    let out = agent.ask(args);
    assert_eq!(out.code, 0, "{args:?}: {out:?}");
    out.stdout
}

fn json_of(agent: &Agent, args: &[&str]) -> Value {
    let text = done(agent, &[args, &["--json"]].concat());
    let doc: Value = serde_json::from_str(&text).unwrap_or_else(|e| panic!("{e}: {text}"));
    assert_eq!(doc["schema"], 1, "{args:?}: {doc}");
    doc
}

fn held_by_all(agent: &Agent, args: &[&str]) -> Value {
    let doc = json_of(agent, &[args, &["--wait", "100%", "--timeout", TIMEOUT]].concat());
    assert_eq!((&doc["held"]["held"], &doc["held"]["of"]), (&json!(3), &json!(3)), "{doc}");
    doc
}

#[test]
fn written_keys_are_readable_everywhere() {
    let dir = scratch("state");
    let [a, b, c] = three(&dir);
    let written = held_by_all(&a, &["set", "color", "red"]);
    for (key, value) in [("key", json!("color")), ("shared", json!(true)), ("owner", json!("a")), ("version", json!(1))]
    {
        assert_eq!(written[key], value, "{key}: {written}");
    }
    let zones = json!([{"zone": "eu", "held": 2, "of": 2}, {"zone": "us", "held": 1, "of": 1}]);
    assert_eq!((&written["held"]["by_zone"], &written["held"]["met"]), (&zones, &json!(true)));
    assert!(written["held"]["datagrams"].as_u64().is_some_and(|n| n >= 2), "two others were asked");
    for agent in [&a, &b, &c] {
        assert_eq!(done(agent, &["get", "color"]), "red\n");
    }
    let got = json_of(&c, &["get", "color"]);
    let expected =
        [("value", json!("red")), ("owner", json!("a")), ("rule", json!("conflict")), ("conflict", json!(false))];
    expected.into_iter().for_each(|(key, value)| assert_eq!(got[key], value, "{key}: {got}"));
    assert!(got["age_ms"].is_u64() && got["writers"][0]["writer"] == "a", "{got}");

    // An attribute and a shared key can have the same name.
    held_by_all(&b, &["set", "color", "green", "--mine", "--ttl", "1h", "--class", "urgent"]);
    assert_eq!(done(&c, &["get", "color", "--of", "b"]), "green\n");
    assert_eq!(
        (done(&b, &["get", "color", "--mine"]), done(&b, &["get", "color"])),
        ("green\n".into(), "red\n".into())
    );
    let listed = json_of(&a, &["keys", "col"])["keys"].clone();
    let listed: Vec<_> =
        listed.as_array().expect("a list").iter().map(|key| (&key["shared"], &key["ttl_ms"])).collect();
    assert_eq!(listed, [(&json!(true), &Value::Null), (&json!(false), &json!(3_600_000))]);
    assert!(done(&a, &["keys"]).contains("2 keys, 1 of them shared, as a holds them"));
    assert_eq!(json_of(&a, &["keys", "--of", "b"])["keys"].as_array().map(Vec::len), Some(1));

    // Any member that has seen the current value can unset the key without causing a conflict.
    done(&c, &["unset", "color"]);
    until("the key is gone", || a.ask(&["get", "color"]).code == 1);
    assert_eq!((a.ask(&["unset", "color"]).code, c.ask(&["unset", "color", "--mine"]).code), (1, 1));
    done(&b, &["unset", "color", "--mine"]);
    until("the attribute is gone", || c.ask(&["get", "color", "--of", "b"]).code == 1);
}

#[test]
fn shared_keys_merge_by_rule() {
    let dir = scratch("state-rules");
    let [a, b, c] = three(&dir);
    for (agent, n) in [(&a, "5"), (&b, "-2"), (&c, "4")] {
        held_by_all(agent, &["set", "n", "--add", n]);
        held_by_all(agent, &["set", "names", "--insert", n]);
    }
    held_by_all(&b, &["set", "names", "--remove", "5"]);
    for agent in [&a, &b, &c] {
        assert_eq!((done(agent, &["get", "n"]), done(agent, &["get", "names"])), ("7\n".into(), "-2\n4\n".into()));
    }
    assert_eq!(json_of(&a, &["get", "names"])["elements"], json!([{"value": "-2"}, {"value": "4"}]));
    held_by_all(&a, &["set", "top", "9", "--rule", "max"]);
    held_by_all(&b, &["set", "top", "10"]);
    held_by_all(&c, &["set", "top", "3"]);
    assert_eq!(done(&a, &["get", "top"]), "10\n");
    held_by_all(&a, &["set", "low", "-5", "--rule", "min"]);
    assert_eq!(done(&b, &["get", "low"]), "-5\n");
    let input = command(&["set", "text", "-", "--control", &a.control]);
    assert_eq!(run(input, "two\nlines").code, 0);
    assert_eq!(
        (done(&a, &["get", "text", "--raw"]), done(&a, &["get", "text"])),
        ("two\nlines".into(), "two\nlines\n".into())
    );
    for (agent, load) in [(&a, "0.5"), (&b, "1.5"), (&c, "none")] {
        held_by_all(agent, &["set", "load", load, "--mine"]);
    }
    let all = json_of(&c, &["agg", "load", "--by-zone"]);
    let figures = |of: &Value| ["count", "sum", "mean", "min", "max", "p50", "p99"].map(|name| of[name].as_f64());
    let expected = [2.0, 2.0, 1.0, 0.5, 1.5, 0.5, 1.5].map(Some);
    assert_eq!((figures(&all), &all["not_numbers"]), (expected, &json!(1)));
    assert_eq!((&all["by_zone"][0]["zone"], figures(&all["by_zone"][0])), (&json!("eu"), expected));
    assert_eq!(a.ask(&["agg", "nothing"]).code, 1);
}

#[test]
fn all_members_estimate_contributed_averages() {
    let dir = scratch("state-average");
    let [a, b, c] = three(&dir);
    let near = |count: f64, sum: f64| {
        [&a, &b, &c].iter().all(|agent| {
            let out = agent.ask(&["agg", "load", "--estimate", "--json"]);
            let is_near = |name: &str, expected: f64| {
                out.json()[name].as_f64().is_some_and(|found| (found - expected).abs() <= expected / 100.0)
            };
            out.code == 0 && is_near("count", count) && is_near("sum", sum) && is_near("mean", sum / count)
        })
    };
    assert_eq!(a.ask(&["agg", "load", "--estimate"]).code, 1, "nobody contributes yet");
    assert_eq!(json_of(&a, &["agg", "load", "--contribute", "7.5"])["contributes"], 7.5);
    assert!(done(&b, &["agg", "--contribute", "-1.5", "load"]).contains("contributes -1.5 to the average `load`"));
    until("all know the mean of two", || near(2.0, 6.0));
    assert_eq!(json_of(&b, &["agg", "load", "--withdraw"])["contributes"], Value::Null);
    until("only one contributes", || near(1.0, 7.5));
    assert!(done(&c, &["agg", "--estimate", "load"]).contains("rounds"));
    done(&a, &["agg", "load", "--withdraw"]);
    until("nobody contributes any more", || {
        [&a, &b, &c].iter().all(|agent| agent.ask(&["agg", "load", "--estimate"]).code == 1)
    });

    let too_high = a.ask(&["agg", "load", "--contribute", "1e31"]);
    assert_eq!((too_high.code, too_high.stderr.contains("at most 1e30")), (1, true), "{too_high:?}");
    for args in [&["--contribute", "NaN"][..], &["--contribute", "1", "--withdraw"], &["--estimate", "--by-zone"]] {
        assert_eq!(a.ask(&[&["agg", "load"], args].concat()).code, 2, "{args:?}");
    }
}

#[test]
fn concurrent_writes_conflict_until_overwritten() {
    let dir = scratch("state-conflict");
    let [mut a, b] = ["a", "b"].map(|name| Agent::start(&dir, name, &[]));
    for (agent, value) in [(&a, "left"), (&b, "right")] {
        agent.wait(&["--members", "1"]);
        done(agent, &["set", "way", value]);
    }
    assert_eq!(done(&a, &["conflicts"]), "no shared key is in conflict\n");
    let mut watcher = Subscription::start("watch", &b, &["way"]);
    assert_eq!((&watcher.next()["value"], &watcher.next()["event"]), (&json!("right"), &json!("current")));
    let mut events = command(&["events", "--control", &b.control]).stdout(Stdio::piped()).spawn().expect("it runs");
    let mut lines = BufReader::new(events.stdout.take().expect("a pipe")).lines();
    let mut next_event =
        || -> Value { serde_json::from_str(&lines.next().expect("a line").expect("text")).expect("an object") };
    assert_eq!(next_event()["event"], "subscribed");
    done(&b, &["join", &a.addr]);
    until("both see the conflict", || {
        [&a, &b].iter().all(|agent| {
            let found = agent.ask(&["conflicts", "--json"]);
            let keys = found.json()["keys"].as_array().map(Vec::len);
            assert_eq!(found.code, if keys == Some(0) { 0 } else { 4 }, "{found:?}");
            keys == Some(1)
        })
    });
    let listed = a.ask(&["conflicts"]);
    assert!(listed.code == 4 && listed.stdout.contains("left") && listed.stdout.contains("right"), "{listed:?}");
    assert!(listed.stderr.contains("1 shared key in conflict"), "{listed:?}");
    let reported = std::iter::repeat_with(next_event).find(|event| event["event"] == "conflict").expect("endless");
    let logged = a.log("conflict");
    for conflict in [&reported, &logged] {
        assert_eq!((&conflict["key"], &conflict["shared"]), (&json!("way"), &json!(true)), "{conflict}");
    }
    let _ = (events.kill(), events.wait());
    for agent in [&a, &b] {
        until("it is counted once", || json_of(agent, &["stat"])["counters"]["state_conflicts"] == 1);
    }
    let seen = watcher.next();
    assert_eq!((&seen["event"], &seen["key"], &seen["conflict"]), (&json!("changed"), &json!("way"), &json!(true)));
    for agent in [&a, &b] {
        let got = json_of(agent, &["get", "way"]);
        let mut values: Vec<_> =
            got["writers"].as_array().expect("a list").iter().map(|w| w["value"].as_str()).collect();
        values.sort_unstable();
        assert_eq!(values, [Some("left"), Some("right")]);
        assert_eq!((&got["conflict"], &got["value"]), (&json!(true), &Value::Null));
        let raw = agent.ask(&["get", "--raw", "way"]);
        assert_eq!((raw.code, raw.stdout.as_str(), raw.stderr.contains("in conflict")), (0, "right", true));
        let text = done(agent, &["get", "way"]);
        assert!(
            text.starts_with("in conflict: the key has 2 values") && text.contains("left") && text.contains("right"),
            "{text}"
        );
    }
    done(&a, &["set", "way", "up"]);
    until("the last write stands", || done(&b, &["get", "way"]) == "up\n");
    assert_eq!(json_of(&b, &["conflicts"])["keys"], json!([]));
    assert_eq!(watcher.next()["value"], "up");
}

#[test]
fn waits_for_stopped_members_time_out() {
    let dir = scratch("state-wait");
    let [a, b, c] = three(&dir);
    held_by_all(&a, &["set", "k", "1"]);
    let traced = json_of(&b, &["trace", "k", "--timeout", TIMEOUT]);
    let holders = traced["writes"][0]["members"].as_array().expect("a list");
    let holders: Vec<_> = holders.iter().map(|m| (m["name"].as_str(), &m["holds"], &m["zone"])).collect();
    let yes = &json!(true);
    assert_eq!(
        holders,
        [(Some("b"), yes, &json!("eu")), (Some("a"), yes, &json!("eu")), (Some("c"), yes, &json!("us"))]
    );
    // The fingerprint includes an entry only once the entry is settled, which means old enough that all members should
    // have it. Wait for that, because the fingerprints do not change afterwards.
    until("all agree, and count the key", || {
        let views = json_of(&a, &["views"]);
        let differs = views["members"].as_array().expect("a list").iter().filter(|m| m["differs"] != json!([])).count();
        views["answered"] == 3 && differs == 0 && views["majority"]["state"] != "0000000000000000"
    });
    let views = json_of(&a, &["views", "--peers", "1", "--timeout", TIMEOUT]);
    assert!(views["answered"].as_u64().is_some_and(|n| n >= 2), "{views}");
    assert_eq!(views["majority"]["state"], json_of(&a, &["info"])["fingerprints"]["state"]);
    assert!(done(&a, &["views", "--timeout", TIMEOUT]).contains("3 of 3 answered a"));

    c.signal("STOP");
    let out = a.ask(&["set", "k", "2", "--wait", "100%", "--timeout", "20ms", "--json"]);
    let doc = out.json();
    c.signal("CONT");
    assert_eq!((out.code, &doc["held"]["met"]), (4, &json!(false)), "{out:?}");
    assert!(out.stderr.contains("the write continues to spread"), "{out:?}");
    // `--wait 0.6` waits until 60 % of the members hold the write. Two of three members are enough for that.
    until("it catches up", || c.ask(&["get", "k"]).stdout == "2\n");
    assert_eq!(a.ask(&["set", "k", "3", "--wait", "0.6", "--timeout", TIMEOUT]).code, 0);
}

#[test]
fn a_value_behind_a_later_unset_can_be_unset() {
    let dir = scratch("state-hidden");
    let [a, b] = ["a", "b"].map(|name| Agent::start(&dir, name, &[]));
    for agent in [&a, &b] {
        done(agent, &["set", "k", "v", "--rule", "latest", "--wait", "100%", "--timeout", TIMEOUT]);
    }
    done(&b, &["unset", "k"]);
    done(&b, &["join", &a.addr]);
    until("the unset wins", || a.ask(&["get", "k"]).code == 1);
    done(&a, &["unset", "k"]);
    assert!(a.ask(&["unset", "k"]).stderr.contains("there is no shared key"));
}

#[test]
fn an_expired_overwrite_is_not_confirmed() {
    let dir = scratch("state-expired");
    let flags = ["--voters", "2"];
    let a = Agent::start_with(&dir, "a", &[], &flags);
    a.wait(&["--members", "1"]);
    done(&a, &["set", "k", "old", "--quick"]);
    let set = |key, ttl| ["set", key, "new", "--ttl", ttl, "--wait", "100%", "--timeout", TIMEOUT];
    let overwrite = command(&[&set("k", "20ms")[..], &["--control", &a.control]].concat());
    let overwrite = std::thread::spawn(|| run(overwrite, ""));
    until("the write expires", || a.ask(&["get", "k"]).code == 1);
    let _b = Agent::start_with(&dir, "b", &[&a.addr], &flags);
    let out = overwrite.join().expect("it has run");
    assert!(out.code == 4 && out.stderr.contains("has expired before it was confirmed"), "{out:?}");
    // No value can return if there was none, or if the write is confirmed in time.
    for (key, ttl) in [("first", "1ms"), ("lasting", "1h"), ("lasting", "1h")] {
        done(&a, &set(key, ttl));
    }
}

#[test]
fn only_an_import_writes_keys_that_views_hide() {
    let a = Agent::start(&scratch("state-reserved"), "a", &[]);
    a.wait(&["--members", "1"]);
    for write in [&["red"][..], &["red", "--mine"], &["--add", "1"]] {
        let out = a.ask(&[&["set", "bruit.color"], write].concat());
        assert!(out.code == 1 && out.stderr.contains("are reserved"), "{out:?}");
    }
    let imported = run(command(&["import", "--control", &a.control]), "{\"key\":\"bruit.color\",\"value\":\"red\"}\n");
    assert_eq!((imported.code, &*done(&a, &["get", "bruit.color"])), (0, "red\n"), "{imported:?}");
    done(&a, &["unset", "bruit.color"]);
}

#[test]
fn requests_end_with_their_client() {
    let dir = scratch("state-gone");
    let [a, b, c] = three(&dir);
    held_by_all(&a, &["set", "k", "1"]);
    let surveys = || json_of(&a, &["stat"])["sent"]["survey"].as_u64().unwrap_or_default();
    c.signal("STOP");
    let before = surveys();
    let mut asks = command(&["trace", "k", "--timeout", "10m", "--control", &a.control]);
    let mut asks = asks.stdout(Stdio::null()).spawn().expect("bruit runs");
    until("members are asked", || surveys() > before);
    asks.kill().expect("it runs");
    asks.wait().expect("it has ended");
    // The agent serves one `trace` or `views` request at a time. The killed `trace` command would have taken ten
    // minutes, so `views` succeeds only if the agent has dropped that request.
    until("the next question has its turn", || a.ask(&["views", "--timeout", "100ms"]).code == 0);
    c.signal("CONT");
    assert_eq!(b.ask(&["trace", "k", "--timeout", TIMEOUT]).code, 0);
}

#[test]
fn binary_keys_are_escaped_everywhere() {
    let dir = scratch("state-spelled");
    let [a, b, _c] = three(&dir);
    for key in ["\\xffraw\\x00", "C:\\\\x41"] {
        held_by_all(&a, &["set", key, "1"]);
        held_by_all(&a, &["set", key, "2", "--mine"]);
        assert_eq!((done(&b, &["get", key]), done(&b, &["get", key, "--of", "a"])), ("1\n".into(), "2\n".into()));
        assert_eq!(done(&b, &["keys", key]).matches(key).count(), 2, "listed as it is spelled");
        assert_eq!(json_of(&b, &["agg", key])["sum"], 2.0);
        assert_eq!(json_of(&b, &["trace", key, "--timeout", TIMEOUT])["writes"][0]["held"], 3);
    }
    let mut watcher = Subscription::start("watch", &b, &["\\xff"]);
    let state = watcher.next();
    assert_eq!((&state["key"], &state["key_hex"]), (&json!("\\xffraw\\x00"), &json!("ff72617700")));
    until("the text shows the key", || {
        b.ask(&["watch", "\\xff", "--timeout", "1s"]).stdout.contains("\\xffraw\\x00 = 1")
    });
    let got = json_of(&b, &["get", "C:\\\\x41"]);
    assert_eq!((&got["key"], &got["key_hex"]), (&json!("C:\\x41"), &Value::Null), "text stands in JSON as it is");
    let none = b.ask(&["get", "\\xfe"]);
    assert_eq!((none.code, none.stderr.contains("there is no shared key `\\xfe`")), (1, true), "{none:?}");
    for key in ["\\xffraw\\x00", "C:\\\\x41"] {
        done(&b, &["unset", key]);
        assert_eq!(b.ask(&["get", key]).code, 1);
    }
    for key in ["\\", "\\n", "\\x4"] {
        let out = b.ask(&["get", key]);
        assert_eq!((out.code, out.stderr.contains("\\xNN")), (2, true), "{out:?}");
    }
}

#[test]
fn watchers_see_state_then_changes() {
    let dir = scratch("state-watch");
    let [a, b, mut c] = three(&dir);
    held_by_all(&b, &["set", "load", "1", "--mine"]);
    held_by_all(&c, &["set", "load", "2", "--mine"]);
    let mut watcher = Subscription::start("watch", &a, &["lo"]);
    let mut other = Subscription::start("watch", &a, &["x"]);
    let there = [watcher.next(), watcher.next()].map(|line| (line["event"].clone(), line["owner"].clone()));
    assert_eq!(there[0].0, "state");
    assert!(there.iter().any(|(_, owner)| owner == "b") && there.iter().any(|(_, owner)| owner == "c"), "{there:?}");
    assert_eq!((&watcher.next()["keys"], &other.next()["keys"]), (&json!(2), &json!(0)));
    done(&b, &["set", "load", "3", "--mine"]);
    let seen = watcher.next();
    assert_eq!((&seen["event"], &seen["value"], &seen["owner"]), (&json!("changed"), &json!("3"), &json!("b")));
    done(&b, &["unset", "load", "--mine"]);
    let seen = watcher.next();
    assert_eq!((&seen["event"], &seen["key"], &seen["owner"]), (&json!("removed"), &json!("load"), &json!("b")));
    done(&b, &["set", "lock", "x", "--mine", "--ttl", "300ms"]);
    assert_eq!((&watcher.next()["event"], &watcher.next()["event"]), (&json!("changed"), &json!("removed")));
    c.signal("KILL");
    c.end();
    let seen = watcher.next();
    assert_eq!((&seen["event"], &seen["owner"]), (&json!("owner_gone"), &json!("c")));
    assert_eq!(a.ask(&["get", "load", "--of", "c"]).code, 1);
    done(&a, &["set", "xyz", "1"]);
    let heard = [other.next(), other.next()];
    assert_eq!(
        (&heard[0]["event"], &heard[1]["key"]),
        (&json!("owner_gone"), &json!("xyz")),
        "it receives no other changes"
    );
    let watches = || json_of(&a, &["info"])["limits"]["watches"]["used"].clone();
    assert_eq!(watches(), 2);
    drop((watcher, other));
    until("the watches end", || watches() == 0);
}

#[test]
fn watchers_get_the_attributes_of_an_owner_that_was_gone_at_their_start() {
    let dir = scratch("state-watch-late");
    let [mut a, b] = crate::support::cluster(&dir);
    done(&b, &["set", "load", "1", "--mine"]);
    until("a has the attribute", || a.ask(&["get", "load", "--of", "b"]).code == 0);
    b.signal("STOP");
    a.log("failed");
    let mut watcher = Subscription::start("watch", &a, &["lo"]);
    assert_eq!(watcher.next()["keys"], 0);
    b.signal("CONT");
    a.log("refuted");
    done(&a, &["set", "lock", "x", "--mine"]);
    let seen = watcher.next();
    assert_eq!((&seen["event"], &seen["key"], &seen["owner"]), (&json!("changed"), &json!("load"), &json!("b")));
}

#[test]
fn watchers_learn_that_attributes_have_ended_with_a_quick_restart() {
    let dir = scratch("state-watch-restart");
    let [a, mut b] = crate::support::cluster(&dir);
    done(&b, &["set", "ready", "true", "--mine", "--wait", "100%"]);
    let mut watcher = Subscription::start("watch", &a, &[]);
    assert_eq!((&watcher.next()["key"], &watcher.next()["keys"]), (&json!("ready"), &json!(1)));
    // A paused process refuses no datagram, so its successor is there before it counts as dead.
    b.signal("STOP");
    let _successor = Agent::start(&scratch("state-watch-successor"), "b", &[&a.addr]);
    let seen = watcher.next();
    assert!(seen["event"] == "removed" || seen["event"] == "owner_gone", "{seen}");
    assert_eq!(seen["owner"], "b");
    b.signal("KILL");
    b.end();
}

#[test]
fn watchers_learn_of_attributes_that_expire_during_the_listing() {
    const KEYS: usize = 600;
    let [a] = crate::support::cluster(&scratch("state-watch-expiry"));
    let (mut writer, mut watcher) = (Client::new(&a), Client::new(&a));
    for n in 0..KEYS {
        let request = json!({"cmd": "set", "key": format!("k{n}"), "value": "x".repeat(300), "mine": true});
        assert_eq!(writer.ask(&request.to_string())["error"], Value::Null);
    }
    done(&a, &["set", "lease", "1", "--mine", "--ttl", "3s"]);
    // The listing does not fit into the socket, so it waits for the reader.
    watcher.ask(r#"{"cmd": "watch"}"#);
    until("the lease expires", || a.ask(&["get", "lease", "--mine"]).code == 1);
    done(&a, &["set", "last", "1", "--mine"]);
    let lines: Vec<_> = (0..2 * KEYS).map(|_| watcher.line()).take_while(|line| line["key"] != "last").collect();
    let of_lease: Vec<_> = lines.iter().filter(|line| line["key"] == "lease").map(|line| &line["event"]).collect();
    assert!(lines.len() > KEYS, "{:?}", lines.last());
    assert_eq!(of_lease, ["state", "removed"]);
}

#[test]
fn a_burst_to_one_shared_key_takes_one_place_in_the_queue_of_a_watcher() {
    // Many times what the socket and the queue hold.
    const ELEMENTS: usize = 2_000;
    let [a] = crate::support::cluster(&scratch("state-watch-burst"));
    let (mut writer, mut watcher) = (Client::new(&a), Client::new(&a));
    watcher.ask(r#"{"cmd": "watch"}"#);
    assert_eq!(watcher.line()["event"], "current");
    for n in 0..ELEMENTS {
        let answer = writer.ask(&json!({"cmd": "set", "key": "set", "insert": n.to_string()}).to_string());
        assert!(answer["version"].is_u64(), "{answer}");
    }
    writer.ask(r#"{"cmd": "set", "key": "last", "value": "1"}"#);
    let lines: Vec<_> = (0..=ELEMENTS).map(|_| watcher.line()).take_while(|line| line["key"] != "last").collect();
    assert_eq!(lines.iter().find(|line| line["event"] != "changed"), None);
    assert_eq!(lines.last().and_then(|line| line["elements"].as_array()).map(Vec::len), Some(ELEMENTS));
}

#[test]
fn slow_watchers_resume_with_current_state() {
    const ROUNDS: u32 = 60;
    const KEYS: u32 = 40;
    let dir = scratch("state-slow");
    let [a, _b, _c] = three(&dir);
    let mut slow = Subscription::start("watch", &a, &[]);
    slow.child.signal("STOP");
    let stopped = Instant::now();
    let mut quick = Subscription::start("watch", &a, &["last"]);
    assert_eq!(quick.next()["event"], "current");
    let padding = "x".repeat(900);
    let mut stream = std::os::unix::net::UnixStream::connect(&a.control).expect("the socket");
    let mut answers = BufReader::new(stream.try_clone().expect("a descriptor"));
    for n in 0..ROUNDS * KEYS {
        let value = format!("{n} {padding}");
        let request =
            json!({"cmd": "set", "key": format!("k{}", n % KEYS), "value": value, "mine": true, "class": "urgent"});
        std::io::Write::write_all(&mut stream, format!("{request}\n").as_bytes()).expect("the agent reads");
        let mut answer = String::new();
        answers.read_line(&mut answer).expect("an answer");
        assert!(answer.contains("\"version\""), "{answer}");
    }
    held_by_all(&a, &["set", "last", "1", "--mine"]);
    assert_eq!(quick.next()["value"], "1", "a stopped watcher does not delay others");
    // A client may leave an answer unread for 5 s. This pause is longer.
    std::thread::sleep(Duration::from_millis(5_500).saturating_sub(stopped.elapsed()));
    slow.child.signal("CONT");
    let mut keys = std::collections::BTreeMap::new();
    let mut lost = 0;
    loop {
        let line = slow.next();
        match line["event"].as_str().expect("a name") {
            "resync" => {
                lost += line["lost"].as_u64().expect("a number");
                keys.clear();
            }
            "state" | "changed" => {
                let value = line["value"].as_str().expect("a text").split(' ').next().map(str::to_owned);
                keys.insert(line["key"].as_str().expect("a key").to_owned(), value.expect("a number"));
            }
            "current" => {}
            other => panic!("{other}: {line}"),
        }
        if keys.get("last").is_some_and(|last| last == "1") {
            break;
        }
    }
    assert!(lost > 0, "the slow watcher must have lost changes");
    let held = json_of(&a, &["keys", "k"])["keys"].clone();
    let held: Vec<_> =
        held.as_array().expect("a list").iter().map(|key| key["value"].as_str().expect("a text")).collect();
    assert_eq!(held.len(), KEYS as usize);
    let first_key = format!("{} {padding}", (ROUNDS - 1) * KEYS);
    assert!(held.contains(&first_key.as_str()));
    for n in 0..KEYS {
        assert_eq!(keys.get(&format!("k{n}")), Some(&((ROUNDS - 1) * KEYS + n).to_string()), "the last write");
    }
}

#[test]
fn state_reset_requires_confirmation() {
    let dir = scratch("state-reset");
    let [a, b, c] = three(&dir);
    held_by_all(&a, &["set", "k", "1"]);
    held_by_all(&b, &["set", "load", "2", "--mine"]);
    let out = a.ask(&["reset-state"]);
    assert_eq!((out.code, out.stderr.contains("are missing") && out.stderr.contains("--yes")), (2, true), "{out:?}");
    let reset = json_of(&a, &["reset-state", "--yes", "--timeout", TIMEOUT]);
    assert_eq!((&reset["in_step"], &reset["held"]), (&json!(true), &json!(3)), "{reset}");
    assert!(reset["took_ms"].is_number() && reset["bytes_sent"].as_u64().is_some_and(|n| n > 0), "{reset}");
    assert_eq!((done(&c, &["get", "k"]), done(&c, &["get", "load", "--of", "b"])), ("1\n".into(), "2\n".into()));
    for agent in [&a, &b, &c] {
        until("it is counted", || json_of(agent, &["stat"])["counters"]["state_resets"] == 1);
    }
    assert!(done(&b, &["reset-state", "--yes", "--timeout", TIMEOUT]).starts_with("all 3 members agree again after "));
}

#[test]
fn shared_keys_expire_unless_written_again() {
    let dir = scratch("state-ttl");
    let [a, b, mut c] = three(&dir);
    held_by_all(&a, &["set", "kept", "1", "--ttl", "5s"]);
    assert_eq!(json_of(&b, &["get", "kept"])["ttl_ms"], 5_000);
    held_by_all(&b, &["set", "kept", "2"]);
    // This key expires after the first write of the other one would have.
    held_by_all(&c, &["set", "lease", "c", "--ttl", "5s"]);
    c.signal("KILL");
    assert_eq!(c.end(), Some(-1));
    for agent in [&a, &b] {
        until("the key has expired", || agent.ask(&["get", "lease"]).code == 1);
        assert_eq!(done(agent, &["get", "kept"]), "2\n");
    }
    let out = a.ask(&["set", "brief", "1", "--ttl", "0s"]);
    assert!(out.code == 0 && out.stderr.contains("expires at once"), "{out:?}");
}

#[test]
fn values_longer_than_a_datagram_are_shared() {
    let dir = scratch("state-long");
    let file = file_in(&dir, "long.toml", "[limits]\nstate_value = 64000\nstate_bytes = 1000000\n");
    let config = ["--config", &file];
    let a = Agent::start_with(&dir, "a", &[], &config);
    let b = Agent::start_with(&dir, "b", &[&a.addr], &config);
    b.wait(&["--members", "2"]);
    let tokens: Vec<String> = (0..3_000_u64).map(|n| n.wrapping_mul(0x9e37_79b9_7f4a_7c15).to_string()).collect();
    let tokens = tokens.join(" ");
    assert!((50_000..63_000).contains(&tokens.len()), "{}", tokens.len());
    for args in [&["set", "tokens", "-"][..], &["set", "tokens", "-", "--mine"]] {
        let out = bruit(&[args, &["--control", &b.control]].concat(), &tokens);
        assert_eq!(out.code, 0, "{out:?}");
    }
    until("the value has arrived", || a.ask(&["get", "tokens", "--raw"]).stdout == tokens);
    until("the attribute too", || a.ask(&["get", "tokens", "--of", "b", "--raw"]).stdout == tokens);
    let more = bruit(&["set", "tokens", "-", "--control", &b.control], &"x".repeat(64_001));
    assert!(more.code == 1 && more.stderr.contains("64001 bytes, and the limit"), "{more:?}");
}

#[test]
fn invalid_state_commands_are_explained() {
    let dir = scratch("state-refusals");
    let a = Agent::start(&dir, "a", &[]);
    a.wait(&["--members", "1"]);
    let (long, longer) = ("k".repeat(64), "k".repeat(65));
    done(&a, &["set", &long, "x"]);
    done(&a, &["set", "n", "--add", "1"]);
    let value = "v".repeat(1_025);
    done(&a, &["set", "v", &value[1..], "--mine"]);
    let cases: [(&[&str], &str); 12] = [
        (&["set", "none", "x", "--rule", "counter"], "a counter takes --add"),
        (&["set", &longer, "x"], "65 bytes; it can have 1 to 64"),
        (&["set", "v", &value, "--mine"], "1025 bytes, and the limit for this key is 1024"),
        (&["set", "n", "x"], "has the merge rule counter"),
        (&["set", "n", "x", "--rule", "max"], "has the merge rule counter"),
        (&["set", "m", "1", "--rule", "max", "--ttl", "1s"], "the merge rule max cannot have a time to live"),
        (&["set", "new", "1", "--rule", "counter", "--ttl", "1s"], "a counter takes --add"),
        (&["get", "none"], "there is no shared key `none`"),
        (&["get", "none", "--of", "nobody"], "no member is called `nobody`"),
        (&["unset", "none"], "bruit keys --shared"),
        (&["trace", "none"], "there is no shared key `none`"),
        (&["watch", &longer], "65 bytes"),
    ];
    for (args, said) in cases {
        let out = a.ask(args);
        assert_eq!((out.code, out.stderr.contains(said)), (1, true), "{args:?}: {out:?}");
    }
    let usage: [&[&str]; 13] = [
        &["set", "", "x"],
        &["set", "k"],
        &["set", "k", "x", "--add", "1"],
        &["set", "s", "--insert", "x", "--ttl", "1s"],
        &["set", "k", "x", "--ttl", "50days"],
        &["set", "k", "x", "--mine", "--ttl", "50days"],
        &["set", "k", "x", "--ttl", "soon"],
        &["set", "k", "x", "--mine", "--rule", "max"],
        &["set", "k", "x", "--wait", "101%"],
        &["set", "k", "x", "--rule", "none"],
        &["get", "k", "--mine", "--of", "a"],
        &["keys", "--shared", "--of", "a"],
        &["watch", "--count", "0"],
    ];
    for args in usage {
        assert_eq!(a.ask(args).code, 2, "{args:?}");
    }
    assert_eq!(a.ask(&["watch", "none", "--count", "1", "--timeout", "50ms"]).code, 4);
    let nobody = dir.join("none");
    let nobody = nobody.to_str().expect("a path");
    for args in
        [&["set", "k", "v", "--control", nobody][..], &["keys", "--control", nobody], &["watch", "--control", nobody]]
    {
        assert_eq!(bruit(args, "").code, 3);
    }
    let alone = Agent::start(&dir, "b", &["127.0.0.1:9"]);
    let early = alone.ask(&["set", "k", "x"]);
    assert_eq!((early.code, early.stderr.contains("has not joined the cluster yet")), (1, true), "{early:?}");
    // A watcher ends after `--count` changes.
    let mut counted = Subscription::start("watch", &a, &["n", "--count", "1"]);
    done(&a, &["set", "n", "--add", "1"]);
    assert_eq!(counted.end(), Some(0));
}

#[test]
fn a_wait_counts_a_voter_that_joins_meanwhile() {
    let dir = scratch("state-late-voter");
    let a = Agent::start_with(&dir, "a", &[], &["--voters", "2"]);
    std::thread::scope(|scope| {
        let set = scope.spawn(|| a.ask(&["set", "color", "red", "--wait", "100%", "--timeout", TIMEOUT]));
        until("the write is made", || a.ask(&["get", "color"]).code == 0);
        let _b = Agent::start_with(&dir, "b", &[&a.addr], &["--voters", "2"]);
        let set = set.join().expect("no panic");
        assert!(set.code == 0 && set.stdout.contains("2 of 2 voters"), "{set:?}");
    });
}

#[test]
fn a_wait_that_meets_the_end_of_its_agent_does_not_hide_the_write() {
    for signal in ["TERM", "KILL"] {
        let a = Agent::start_with(&scratch(&format!("state-ends-{signal}")), "a", &[], &["--voters", "2"]);
        let set = std::thread::scope(|scope| {
            let set = scope.spawn(|| a.ask(&["set", "hits", "--add", "1", "--wait", "100%", "--timeout", TIMEOUT]));
            until("the write is made", || a.ask(&["get", "hits"]).code == 0);
            a.signal(signal);
            set.join().expect("no panic")
        });
        let is_made = set.code == 4 && set.stderr.contains("the write is made");
        assert!(is_made || set.code == 3 && set.stderr.contains("unknown whether the write was made"), "{set:?}");
    }
}

#[test]
fn a_suggested_command_has_quoted_arguments() {
    let a = Agent::start_with(&scratch("state-quoted"), "a", &[], &["--voters", "2"]);
    a.wait(&["--members", "1"]);
    until("the wait is not met", || {
        let set = a.ask(&["set", "a; $(b)", "red", "--wait", "100%", "--timeout", "10ms"]);
        set.code == 4 && set.stderr.contains("`bruit trace 'a; $(b)'`")
    });
}
