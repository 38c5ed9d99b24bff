//! Tests bursts of rumors through the control sockets of real agents, and the compact framing.

use std::io::{BufRead, Read, Write};
use std::net::Shutdown;
use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};

use bruit::Class;
use bruit_agent::protocol::compact::Frame;
use serde_json::{Value, json};

use crate::support::{
    Agent, Client, PATIENCE, Subscription, TIMEOUT, cluster, command, end_of, file_in, join_all, run, scratch, until,
};

const BURST: u64 = 20_000;

/// Starts the agents `a` and `b` with this configuration.
pub fn pair_with(dir: &Path, config: &str) -> [Agent; 2] {
    let file = file_in(dir, "bruit.toml", config);
    join_all(|name, seeds| Agent::start_with(dir, name, seeds, &["--config", &file]))
}

/// Sends requests for the urgent rumors `1..=count` at once, each with its number as the payload. All must be accepted in
/// this order.
fn publish_burst(agent: &Agent, count: u64) {
    let mut client = Client::new(agent);
    let mut stream = client.0.get_ref().try_clone().expect("a second end");
    let request = |n| format!("{{\"cmd\":\"publish\",\"topic\":\"t\",\"class\":\"urgent\",\"payload\":\"{n:064}\"}}\n");
    let requests: String = (1..=count).map(request).collect();
    let sending = std::thread::spawn(move || stream.write_all(requests.as_bytes()).expect("the agent reads"));
    for (n, line) in (1..=count).zip(client.0.by_ref().lines()) {
        let line = line.expect("an answer");
        assert!(line.contains(&format!(r#""sequence":{n},"#)), "{n}: {line}");
    }
    sending.join().expect("no panic");
}

/// Reads a frame into `bytes`. Returns `None` at the end of the connection.
fn frame<'a>(client: &mut Client, bytes: &'a mut Vec<u8>) -> Option<Frame<'a>> {
    let mut len = [0; 4];
    client.0.read_exact(&mut len).ok()?;
    bytes.resize(u32::from_be_bytes(len) as usize, 0);
    client.0.read_exact(bytes).expect("the rest of the frame");
    Some(Frame::parse(bytes).expect("a valid frame"))
}

fn document(frame: Option<Frame<'_>>) -> Value {
    let Some(Frame::Document(text)) = frame else { panic!("{frame:?}") };
    serde_json::from_str(text).expect("JSON")
}

fn subscriber_of_frames(agent: &Agent) -> Client {
    let mut client = Client::new(agent);
    let first = client.ask(r#"{"cmd":"subscribe","topic":"t","order":"origin","framing":"compact"}"#);
    assert_eq!(first["event"], "subscribed");
    client
}

#[test]
fn bursts_survive_a_pause_of_an_agent_and_of_a_subscriber() {
    let [a, b, c] = cluster(&scratch("burst"));
    let count = BURST.to_string();
    let mut late = Subscription::start("subscribe", &b, &["t", "--count", &count, "--timeout", TIMEOUT]);
    let mut frames = subscriber_of_frames(&c);
    // As on an overloaded machine, one agent and both subscribers get no processor during the whole burst.
    c.signal("STOP");
    publish_burst(&a, BURST);
    c.signal("CONT");
    let mut bytes = Vec::new();
    for n in 1..=BURST {
        let read = frame(&mut frames, &mut bytes);
        let Some(Frame::Rumor(rumor)) = read else { panic!("{n}: {read:?}") };
        assert_eq!((rumor.id.sequence, rumor.payload), (n, format!("{n:064}").as_bytes()));
    }
    let number =
        |line: String| line.strip_suffix("\"}").and_then(|line| line.rsplit('"').next()?.parse().ok()).ok_or(line);
    let numbers: Result<Vec<u64>, String> = late.lines.by_ref().lines().map_while(Result::ok).map(number).collect();
    let mut numbers = numbers.expect("only rumors");
    numbers.sort_unstable();
    assert!(numbers.iter().copied().eq(1..=BURST), "{} arrived", numbers.len());
    assert_eq!(late.end(), Some(0));
}

#[test]
fn bursts_that_gossip_has_shuffled_arrive_in_order() {
    let [a, b] = cluster(&scratch("burst-ordered"));
    let mut subscriber = subscriber_of_frames(&b);
    // Gossip rounds do not send normal rumors in their order, so thousands wait behind a gap.
    let input = format!("{:064}\n", 0).repeat(BURST as usize);
    assert_eq!(
        run(command(&["publish", "t", "--lines", "--class", "normal", "--control", &a.control]), &input).code,
        0
    );
    let mut bytes = Vec::new();
    for n in 1..=BURST {
        let read = frame(&mut subscriber, &mut bytes);
        assert!(matches!(read, Some(Frame::Rumor(rumor)) if rumor.id.sequence == n), "{n}: {read:?}");
    }
}

#[test]
fn agents_send_their_rumors_before_they_leave() {
    // The budgets need more than a second for the burst, and more than twenty.
    for (timeout, is_enough) in [(TIMEOUT, true), ("6s", false)] {
        let budget = if is_enough { 2_000_000 } else { 100_000 };
        // The queue takes most of the burst, so that the publisher is far ahead of the network.
        let config = format!("[net]\npublications = 16384\n[protocol]\nbytes_per_second = {budget}\n");
        let [a, b] = pair_with(&scratch(&format!("burst-{budget}")), &config);
        let mut subscriber = subscriber_of_frames(&b);
        publish_burst(&a, BURST);
        let left = a.ask(&["leave", "--timeout", timeout, "--json"]);
        let left: Value = serde_json::from_str(&left.stdout).unwrap_or_else(|_| panic!("{left:?}"));
        assert_eq!(left["unsent"] == 0, is_enough, "{left}");
        let mut bytes = Vec::new();
        for n in 1..=if is_enough { BURST } else { 1 } {
            let read = frame(&mut subscriber, &mut bytes);
            assert!(matches!(read, Some(Frame::Rumor(rumor)) if rumor.id.sequence == n), "{n}: {read:?}");
        }
    }
}

#[test]
fn publishers_wait_for_room_and_keep_their_order() {
    // The budget lets through far fewer rumors than the client sends.
    let config = "[limits]\nrumors = 256\n[protocol]\nbytes_per_second = 200000\n";
    let [a, _b] = pair_with(&scratch("burst-waits"), config);
    publish_burst(&a, 3_000);
    let stat = || a.ask(&["stat", "--json"]).json();
    until("all are counted", || stat()["io"]["rumors_taken"] == 3_000);
}

#[test]
fn publishers_are_refused_if_no_room_comes() {
    // The only receiver confirms nothing, and probes are too rare to declare it dead meanwhile.
    let slow = ["probe_interval", "gossip_interval", "pause_to_forgive"].map(|key| format!("{key} = \"10s\"\n"));
    let config = format!("[limits]\nrumors = 64\n[protocol]\n{}", slow.concat());
    let [a, b] = pair_with(&scratch("burst-refused"), &config);
    b.signal("STOP");
    let args = ["publish", "t", "--lines", "--class", "bulk", "--control", &a.control];
    let out = run(command(&args), &format!("{:01000}\n", 0).repeat(2_000));
    b.signal("CONT");
    let (published, refused) = (out.stdout.lines().count(), out.stderr.matches("have not confirmed the last").count());
    assert!(out.code == 1 && published >= 64 && refused > 0 && published + refused == 2_000, "{published}, {refused}");
}

#[test]
fn stalled_subscribers_are_bounded_and_told_their_losses() {
    const BUFFER: u64 = 100_000;
    let [a, b] = pair_with(&scratch("burst-stalled"), &format!("subscriber_buffer = {BUFFER}\n"));
    let mut stalled = subscriber_of_frames(&b);
    deliver_burst(&a, &b);
    let unread = || b.ask(&["info", "--json"]).json()["clients"]["line_bytes"]["used"].as_u64().expect("a number");
    assert!(unread() <= BUFFER);
    assert!(lost_of_burst(&mut stalled) > 0 && unread() == 0);
}

#[test]
fn a_flood_and_stuck_clients_cost_another_client_nothing() {
    const BUFFER: u64 = 200_000;
    let [a, b, c] = {
        let dir = scratch("burst-independent");
        let file = file_in(&dir, "bruit.toml", &format!("subscriber_buffer = {BUFFER}\n"));
        join_all(|name, seeds| Agent::start_with(&dir, name, seeds, &["--config", &file]))
    };
    let mut stuck: Vec<Client> = (0..12).map(|_| subscriber_of_frames(&c)).collect();
    let (mut quiet, mut steady) = (Client::new(&c), Client::new(&b));
    assert_eq!(quiet.ask(r#"{"cmd":"subscribe","topic":"quiet"}"#)["order"], "arrival");
    std::thread::scope(|scope| {
        let flood = scope.spawn(|| publish_burst(&a, BURST));
        for sequence in (1..10_000).take_while(|sequence| *sequence <= 20 || !flood.is_finished()) {
            steady.ask(r#"{"cmd":"publish","topic":"quiet","class":"urgent"}"#);
            let line = quiet.line();
            assert_eq!((&line["topic"], &line["sequence"]), (&json!("quiet"), &json!(sequence)), "{line}");
        }
    });
    let unread = || c.ask(&["info", "--json"]).json()["clients"]["line_bytes"]["used"].as_u64().expect("a number");
    until("all have arrived", || {
        c.ask(&["stat", "--json"]).json()["counters"]["rumors_delivered"].as_u64() > Some(BURST)
    });
    until("the stuck clients share one limit", || (BUFFER..=8 * BUFFER).contains(&unread()));
    for client in &mut stuck {
        assert!(lost_of_burst(client) > 0);
    }
}

#[test]
fn each_client_has_its_own_topic_order_and_end() {
    let [a, b] = cluster(&scratch("burst-clients"));
    let (mut ordered, mut other, mut local) = (subscriber_of_frames(&b), Client::new(&b), Client::new(&a));
    assert_eq!(other.ask(r#"{"cmd":"subscribe","topic":"u","order":"arrival"}"#)["event"], "subscribed");
    assert_eq!(local.ask(r#"{"cmd":"subscribe","topic":"u","local":true}"#)["event"], "subscribed");
    publish_burst(&a, BURST);
    let published = Client::new(&a).ask(r#"{"cmd":"publish","topic":"u","class":"urgent"}"#);
    assert_eq!(lost_of_burst(&mut ordered), 0);
    for (client, hops) in [(&mut other, 1), (&mut local, 0)] {
        let line = client.line();
        assert_eq!((&line["origin"], &line["sequence"]), (&json!("a"), &published["sequence"]), "{line}");
        assert_eq!(line["hops"], hops);
        client.0.get_mut().write_all(b"{\"cmd\":\"unsubscribe\"}\n").expect("the agent reads");
        assert_eq!(client.0.by_ref().lines().count(), 0, "the agent closes the connection");
    }
    until("only `t` is left", || b.ask(&["info", "--json"]).json()["limits"]["topics"]["used"] == 1);
}

/// Reads a burst in its order, and returns the number of rumors that are reported as lost.
fn lost_of_burst(subscriber: &mut Client) -> u64 {
    let (mut next, mut lost, mut bytes) = (1, 0, Vec::new());
    while next <= BURST {
        match frame(subscriber, &mut bytes) {
            Some(Frame::Rumor(rumor)) => {
                assert_eq!(rumor.id.sequence, next, "each report stands in the place of its rumors");
                next += 1;
            }
            report => {
                let more = document(report)["lost"].as_u64().expect("a resync");
                (next, lost) = (next + more, lost + more);
            }
        }
    }
    assert_eq!(next, BURST + 1, "{lost} lost");
    lost
}

/// Publishes a burst, and waits until it has arrived at `b`.
fn deliver_burst(a: &Agent, b: &Agent) {
    publish_burst(a, BURST);
    until("all have arrived", || b.ask(&["stat", "--json"]).json()["counters"]["rumors_delivered"] == BURST);
}

#[test]
fn stalled_subscribers_are_told_their_losses_when_the_agent_leaves() {
    let [a, mut b] = cluster(&scratch("burst-stalled-end"));
    let mut stalled = Subscription::start("subscribe", &b, &["t"]);
    deliver_burst(&a, &b);
    b.signal("TERM");
    assert_eq!(b.end(), Some(0));
    let lines: Vec<Value> =
        stalled.lines.by_ref().lines().map(|line| serde_json::from_str(&line.expect("text")).expect("JSON")).collect();
    let (last, rumors) = lines.split_last().expect("some lines");
    assert!(rumors.iter().all(|line| line["event"] == "rumor"));
    assert_eq!((&last["event"], &last["lost"]), (&json!("resync"), &json!(BURST - rumors.len() as u64)));
    assert_eq!(stalled.end(), Some(0));
}

#[test]
fn a_timeout_drops_nothing_that_waits_for_the_output() {
    let [a, b] = cluster(&scratch("burst-timeout"));
    let mut slow = Subscription::start("subscribe", &b, &["t", "--timeout", "3s"]);
    // So the time ends during a pause, however long the burst takes.
    slow.child.signal("STOP");
    let stopped_at = Instant::now();
    deliver_burst(&a, &b);
    until("the time is over", || stopped_at.elapsed() > Duration::from_secs(3));
    slow.child.signal("CONT");
    assert_eq!((slow.lines.by_ref().lines().count() as u64, slow.end()), (BURST, Some(0)));
}

#[test]
fn frames_are_answered_in_order() {
    let [a, b] = cluster(&scratch("burst-frames"));
    let (mut subscriber, mut publisher) = (subscriber_of_frames(&b), Client::new(&a));
    let mut requests = b"{\"cmd\":\"publish_frames\"}\n".to_vec();
    let publish = |topic, payload| Frame::Publish { topic, class: Class::Urgent, payload };
    let (binary, long) = (&b"\xff\n\0"[..], &[0; 1_025][..]);
    for frame in [publish("t", binary), publish("", b""), publish("u", b""), publish("t", long), Frame::Unknown(9)] {
        frame.write(&mut requests);
    }
    publish("t", b"last").write(&mut requests);
    requests.extend([0; 4]);
    publisher.0.get_mut().write_all(&requests).expect("the agent reads");

    let (first, mut bytes) = (publisher.line(), Vec::new());
    assert_eq!((&first["event"], &first["origin_id"]), (&json!("publishing"), &a.started["id"]));
    let answers = [Ok(1), Err("is empty"), Ok(2), Err("1025 bytes"), Err("kind 2"), Ok(3), Err("bytes, not 0")];
    for answer in answers {
        let got = frame(&mut publisher, &mut bytes);
        match answer {
            Ok(first) => assert_eq!(got, Some(Frame::Published { first, count: 1 })),
            Err(cause) => assert!(document(got)["error"].as_str().is_some_and(|text| text.contains(cause)), "{got:?}"),
        }
    }
    assert_eq!(frame(&mut publisher, &mut bytes), None, "a wrong length ends the connection");
    for (sequence, payload) in [(1, binary), (3, b"last")] {
        let Some(Frame::Rumor(rumor)) = frame(&mut subscriber, &mut bytes) else { panic!("no rumor") };
        assert_eq!((rumor.origin, rumor.topic, rumor.class, rumor.payload), ("a", "t", Class::Urgent, payload));
        assert_eq!((rumor.id.sequence, json!(format!("{:08x}", rumor.id.boot))), (sequence, first["boot"].clone()));
    }

    let mut cut = Client::new(&a);
    cut.ask(r#"{"cmd":"publish_frames"}"#);
    cut.0.get_mut().write_all(&[0, 0, 0, 9, 2]).and(cut.0.get_ref().shutdown(Shutdown::Write)).expect("a socket");
    assert_eq!(document(frame(&mut cut, &mut bytes))["code"], 2);
    b.signal("TERM");
    assert_eq!(document(frame(&mut subscriber, &mut bytes))["event"], "ended");
}

#[test]
fn lines_go_from_one_pipe_to_another() {
    let [a, b] = cluster(&scratch("burst-pipes"));
    let args = ["subscribe", "t", "--payloads", "--order", "origin", "--count", "2002", "--timeout", TIMEOUT];
    let mut subscribe = command(&[&args[..], &["--control", &b.control]].concat());
    let mut subscriber = subscribe.stdout(Stdio::piped()).spawn().expect("the binary runs");
    until("it has subscribed", || b.ask(&["info", "--json"]).json()["limits"]["topics"]["used"] == 1);
    let publish = |input: &str| run(command(&["publish", "t", "--lines", "--control", &a.control]), input);
    let numbers: String = (0..2_000).map(|n| format!("{n}\n")).collect();
    let all = publish(&numbers);
    assert_eq!((all.code, all.stdout.lines().count()), (0, 2_000), "{}", all.stderr);
    let some = publish(&format!("\n{}\n\"end\"\t", "x".repeat(1_025)));
    assert_eq!((some.code, some.stdout.lines().count()), (1, 2), "{some:?}");
    assert!(some.stderr.contains("line 2: the payload has 1025") && some.stderr.contains("1 of 3 lines"), "{some:?}");
    assert!(some.stdout.ends_with(".2002\n") && some.stdout.starts_with(a.started["id"].as_str().expect("an id")));
    let mut printed = String::new();
    subscriber.stdout.take().expect("a pipe").read_to_string(&mut printed).expect("text");
    assert_eq!((printed, end_of(&mut subscriber, PATIENCE)), (numbers + "\n\"end\"\t\n", Some(0)));
    assert!(publish(&"x".repeat(300_000)).stderr.contains("line 1 has more than"));
    assert_eq!(a.ask(&["publish", "t", "x", "--lines"]).code, 2);
}

#[test]
fn lines_are_published_although_nobody_reads_their_ids() {
    let [a] = cluster(&scratch("burst-unread"));
    let mut publish = command(&["publish", "t", "--lines", "--control", &a.control]);
    let mut publisher = publish.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("the binary runs");
    drop(publisher.stdout.take());
    publisher.stdin.take().expect("a pipe").write_all("x\n".repeat(2_000).as_bytes()).expect("it reads");
    assert_eq!(end_of(&mut publisher, PATIENCE), Some(0));
    until("all are counted", || a.ask(&["stat", "--json"]).json()["io"]["rumors_taken"] == 2_000);
}
