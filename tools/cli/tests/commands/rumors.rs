//! Tests `bruit publish` and `bruit subscribe` with real agents on loopback.

use std::io::{BufRead, BufReader, Write};
use std::os::unix::net::UnixStream;
use std::process::{Command, Stdio};
use std::time::Duration;

use serde_json::{Value, json};

use crate::bursts::pair_with;
use crate::support::{Agent, Client, PATIENCE, Subscription, bruit, cluster, command, end_of, run, scratch, until};

/// A configuration with room for a little more than 1,000 rumors of [`long_request`] for each subscriber.
const SMALL_BUFFER: &str = "subscriber_buffer = 262144\n";

fn long_request() -> String {
    format!("{}\n", json!({ "cmd": "publish", "topic": "t", "class": "urgent", "payload": "x".repeat(200) }))
}

fn topics_subscribed(agent: &Agent) -> Value {
    agent.ask(&["info", "--json"]).json()["limits"]["topics"]["used"].clone()
}

#[test]
fn subscriptions_outlast_pauses_of_the_agent() {
    let dir = scratch("paused-subscriptions");
    let a = Agent::start(&dir, "a", &[]);
    let mut listeners: Vec<Subscription> =
        (0..6).map(|n| Subscription::start("subscribe", &a, &[&format!("t{n}")])).collect();
    let before = topics_subscribed(&a);
    // The agent looks once a second, for a moment, whether an idle subscriber has gone. Some pause hits that moment.
    let pauses = format!("while read -r _; do kill -STOP {0}; kill -CONT {0}; done", a.pid());
    let mut shell = Command::new("sh").args(["-c", &pauses]).stdin(Stdio::piped()).spawn().expect("a shell");
    let mut ticks = shell.stdin.take().expect("a pipe");
    for _ in 0..2_000 {
        ticks.write_all(b"\n").expect("the shell reads");
        std::thread::sleep(Duration::from_millis(1));
    }
    drop(ticks);
    assert_eq!(end_of(&mut shell, PATIENCE), Some(0));
    assert_eq!(topics_subscribed(&a), before);
    for listener in &mut listeners {
        assert_eq!(listener.child.0.try_wait().expect("a child"), None, "it still listens");
    }
}

#[test]
fn rumors_reach_all_subscribers() {
    let dir = scratch("rumors");
    let [a, b, c] = cluster(&dir);
    let mut named = Subscription::start("subscribe", &b, &["prices", "--count", "2"]);
    let mut all = Subscription::start("subscribe", &c, &["--order", "origin"]);
    let published = a.ask(&["publish", "prices", "up 3", "--class", "urgent", "--json"]).json();
    let (origin, boot) = (&a.started["id"], a.started["boot_id"].as_str().expect("an id")[8..].to_owned());
    let id = format!("{}.{boot}.1", origin.as_str().expect("an id"));
    assert_eq!((&published["schema"], &published["id"], &published["sequence"]), (&json!(1), &json!(id), &json!(1)));
    for key in ["origin", "origin_id", "boot", "topic", "topic_id", "class", "bytes"] {
        assert!(!published[key].is_null(), "{key}");
    }
    for (listener, topic) in [(&mut named, json!("prices")), (&mut all, published["topic_id"].clone())] {
        let heard = listener.next();
        assert_eq!((&heard["schema"], &heard["event"], &heard["topic"]), (&json!(1), &json!("rumor"), &topic));
        for key in ["origin", "origin_id", "boot", "topic_id", "sequence", "class", "bytes"] {
            assert_eq!(heard[key], published[key], "{key}: {heard}");
        }
        assert_eq!((&heard["payload"], &heard["payload_hex"]), (&json!("up 3"), &Value::Null));
        assert!(heard["age_us"].is_u64() && heard["hops"].as_u64().is_some_and(|n| n >= 1), "{heard}");
    }

    // Payloads may have several lines, or bytes that are not text. Only the listener `all` has subscribed to the topic
    // `other`.
    let input = command(&["publish", "other", "-", "--class", "urgent", "--control", &a.control]);
    assert_eq!(run(input, "two\nlines").stdout, format!("{}2\n", &id[..id.len() - 1]));
    assert_eq!(all.next()["payload"], "two\nlines");
    let mut stream = UnixStream::connect(&a.control).expect("the socket");
    let request = r#"{"cmd":"publish","topic":"prices","class":"urgent","payload_hex":"ff00"}"#;
    stream.write_all(format!("{request}\n").as_bytes()).expect("the agent reads");
    for listener in [&mut named, &mut all] {
        let heard = listener.next();
        assert_eq!(
            (&heard["sequence"], &heard["payload_hex"], &heard["bytes"]),
            (&json!(3), &json!("ff00"), &json!(2))
        );
    }
    assert_eq!(named.end(), Some(0), "it ends after `--count` rumors");
}

#[test]
fn a_rumor_is_urgent_by_default() {
    let a = Agent::start(&scratch("rumors-default"), "a", &[]);
    assert_eq!(a.ask(&["publish", "t", "x", "--json"]).json()["class"], "urgent");
    assert_eq!(Client::new(&a).ask(r#"{"cmd":"publish","topic":"t"}"#)["class"], "urgent");
}

#[test]
fn several_event_loops_deliver_to_one_subscriber() {
    let dir = scratch("rumors-loops");
    let publishers: [Agent; 3] = cluster(&dir);
    let reader = Agent::start_with(&dir, "reader", &[&publishers[0].addr], &["--loops", "3", "--pin-loops"]);
    assert_eq!(reader.ask(&["info", "--json"]).json()["loops"], 3);
    reader.wait(&["--members", "4"]);
    let mut listener = Subscription::start("subscribe", &reader, &["prices", "--count", "3"]);
    for publisher in &publishers {
        assert_eq!(publisher.ask(&["publish", "prices", "up", "--class", "urgent"]).code, 0);
    }
    let mut origins: Vec<String> = (0..3).map(|_| listener.next()["origin"].to_string()).collect();
    origins.sort_unstable();
    origins.dedup();
    assert_eq!((origins.len(), listener.end()), (3, Some(0)));
}

#[test]
fn pipelined_requests_are_answered_in_order() {
    let dir = scratch("rumors-ahead");
    let [a, b] = cluster(&dir);
    let mut listener = Subscription::start("subscribe", &b, &["--order", "origin", "--count", "3"]);
    let asked = [
        r#"{"cmd":"publish","topic":"t","payload":"1"}"#,
        r#"{"cmd":"publish","topic":"t","payload":"x","payload_hex":"00"}"#,
        r#"{"cmd":"publish","topic":"t","payload":"2"}"#,
        r#"{"cmd":"info"}"#,
        r#"{"cmd":"publish","topic":"t","payload":"3"}"#,
        r#"{"cmd":"nothing"}"#,
    ];
    let mut stream = UnixStream::connect(&a.control).expect("the socket");
    stream.write_all(format!("{}\n", asked.join("\n")).as_bytes()).expect("the agent reads");
    let lines = BufReader::new(stream).lines().map_while(Result::ok).take(asked.len());
    let answers: Vec<Value> = lines.map(|line| serde_json::from_str(&line).expect("a document")).collect();
    let sequences: Vec<&Value> = answers.iter().map(|answer| &answer["sequence"]).collect();
    let no = Value::Null;
    assert_eq!(sequences, [&json!(1), &no, &json!(2), &no, &json!(3), &no]);
    assert!(answers[1]["error"].as_str().is_some_and(|no| no.contains("not both")), "{}", answers[1]);
    assert_eq!(answers[3]["name"], "a");
    assert!(answers[5]["error"].is_string());
    for expected in ["1", "2", "3"] {
        assert_eq!(listener.next()["payload"], expected);
    }
    assert_eq!(listener.end(), Some(0));
}

#[test]
fn subscribe_prints_one_line_per_rumor() {
    let dir = scratch("rumor-lines");
    let [a, b] = cluster(&dir);
    let mut listener = command(&["subscribe", "prices", "--count", "2", "--control", &b.control])
        .stdout(Stdio::piped())
        .spawn()
        .expect("the binary runs");
    until("one topic is subscribed to", || topics_subscribed(&b) == json!(1));
    for payload in ["up 3", ""] {
        assert_eq!(a.ask(&["publish", "prices", payload, "--class", "urgent"]).code, 0);
    }
    let lines = BufReader::new(listener.stdout.take().expect("a pipe")).lines().map_while(Result::ok);
    let lines: Vec<String> = lines.collect();
    assert!(lines[0].starts_with("a  prices  #1  ") && lines[0].ends_with("  1 hop  up 3"), "{lines:?}");
    assert_eq!((lines.len(), end_of(&mut listener, PATIENCE)), (2, Some(0)));
}

#[test]
fn invalid_rumors_are_refused_with_advice() {
    let dir = scratch("rumor-refusals");
    let a = Agent::start(&dir, "a", &[]);
    a.wait(&["--members", "1"]);
    let long = a.ask(&["publish", "t", &"x".repeat(1_025)]);
    assert_eq!(long.code, 1, "{long:?}");
    assert!(long.stderr.contains("1025 bytes") && long.stderr.contains("raise limits.rumor_payload"), "{long:?}");
    assert_eq!(a.ask(&["publish", "t", &"x".repeat(1_024)]).code, 0, "the other side of the bound");
    let huge = run(command(&["publish", "t", "-", "--control", &a.control]), &"x".repeat(300_000));
    assert_eq!((huge.code, huge.stderr.contains("too long for a rumor")), (1, true), "{huge:?}");
    for args in [&["publish"][..], &["publish", ""], &["subscribe", ""], &["subscribe", "--count", "0"]] {
        assert_eq!(a.ask(args).code, 2, "{args:?}");
    }
    for args in [&["publish", "t", "x", "--class", "loud"][..], &["subscribe", "--order", "none"]] {
        let out = a.ask(args);
        assert_eq!((out.code, out.stderr.contains("possible values")), (2, true), "{out:?}");
    }
    let nobody = dir.join("none");
    let nobody = nobody.to_str().expect("a path");
    for args in [&["publish", "t", "x", "--control", nobody][..], &["subscribe", "--control", nobody]] {
        assert_eq!(bruit(args, "").code, 3);
    }

    let alone = Agent::start(&dir, "b", &["127.0.0.1:9"]);
    let early = alone.ask(&["publish", "t", "x"]);
    assert_eq!(early.code, 1, "{early:?}");
    assert!(early.stderr.contains("has not joined the cluster yet; try again when it has"), "{early:?}");
}

#[test]
fn unmet_counts_exit_with_4() {
    let dir = scratch("rumor-timeout");
    let a = Agent::start(&dir, "a", &[]);
    let out = a.ask(&["subscribe", "t", "--count", "1", "--timeout", "50ms"]);
    assert_eq!((out.code, out.stderr.contains("received 0 rumors and not 1 within 50ms")), (4, true), "{out:?}");
    assert_eq!(a.ask(&["subscribe", "t", "--timeout", "50ms"]).code, 0);
}

#[test]
fn killed_listeners_lose_their_subscription() {
    let dir = scratch("rumor-killed");
    let [a, b] = cluster(&dir);
    let mut stays = Subscription::start("subscribe", &b, &["t"]);
    let mut killed = Subscription::start("subscribe", &b, &["of its own"]);
    until("two topics are subscribed to", || topics_subscribed(&b) == json!(2));
    killed.child.0.kill().expect("our child");
    killed.end();
    until("one topic is subscribed to", || topics_subscribed(&b) == json!(1));
    assert_eq!(a.ask(&["publish", "t", "x", "--class", "urgent"]).code, 0);
    assert_eq!(stays.next()["payload"], "x");
}

#[test]
fn slow_listeners_get_a_loss_count() {
    const N: u64 = 4_000;
    let dir = scratch("rumor-slow");
    let [a, b] = pair_with(&dir, SMALL_BUFFER);
    let connect = |agent: &Agent| {
        let stream = UnixStream::connect(&agent.control).expect("the socket");
        stream.set_read_timeout(Some(PATIENCE)).expect("a bound");
        (stream.try_clone().expect("a second end"), BufReader::new(stream).lines())
    };
    let (mut slow, mut slow_lines) = connect(&b);
    slow.write_all(b"{\"cmd\":\"subscribe\"}\n").expect("the agent reads");
    let mut next =
        || -> Value { serde_json::from_str(&slow_lines.next().expect("a line").expect("text")).expect("one") };
    assert_eq!(next()["event"], "subscribed");

    let (mut publisher, mut answers) = connect(&a);
    for _ in 0..N {
        publisher.write_all(long_request().as_bytes()).expect("the agent reads");
        let answer = answers.next().expect("an answer").expect("text");
        assert!(!answer.contains("error"), "{answer}");
    }
    let (mut heard, mut lost, mut last) = (0, 0, 0);
    while heard + lost < N {
        let line = next();
        if line["event"] == "resync" {
            lost += line["lost"].as_u64().expect("a number");
        } else {
            let sequence = line["sequence"].as_u64().expect("a number");
            assert!(sequence > last, "in order: {sequence} after {last}");
            (heard, last) = (heard + 1, sequence);
        }
    }
    assert!(lost > 0 && heard > 1_000, "{heard} heard, {lost} lost");
    assert_eq!(b.ask(&["info", "--json"]).json()["phase"], "joined", "the agent is unharmed");
}

#[test]
fn paused_listeners_stay_subscribed() {
    const N: u64 = 4_000;
    let dir = scratch("rumor-paused");
    let [a, b] = pair_with(&dir, SMALL_BUFFER);
    let mut paused = Subscription::start("subscribe", &b, &["t"]);
    paused.child.signal("STOP");
    let stream = UnixStream::connect(&a.control).expect("the socket");
    let (mut publisher, mut answers) = (stream.try_clone().expect("a second end"), BufReader::new(stream).lines());
    let mut publish = || {
        publisher.write_all(long_request().as_bytes()).expect("the agent reads");
        let answer = answers.next().expect("an answer").expect("text");
        assert!(!answer.contains("error"), "{answer}");
    };
    // The stopped listener reads nothing. Publish more rumors than its pipe, its socket and the agent's queue can hold,
    // so that some are lost.
    (0..N).for_each(|_| publish());
    paused.child.signal("CONT");
    let (mut heard, mut lost) = (0, 0);
    while heard + lost < N {
        let line = paused.next();
        match line["event"].as_str() {
            Some("rumor") => heard += 1,
            Some("resync") => lost += line["lost"].as_u64().expect("a number"),
            _ => panic!("{line}"),
        }
    }
    assert!(heard > 0 && lost > 0, "{heard} heard, {lost} lost");
    publish();
    assert_eq!(paused.next()["sequence"], N + 1, "it listens as before");
}
