//! Tests the answers of an agent over HTTP: the page, the status document, the metrics, the targets, health checks, and
//! refusals.

use std::io::{Read, Write};
use std::net::TcpStream;

use serde_json::{Value, json};

use crate::support::{Agent, PATIENCE, TIMEOUT, bruit, cluster, scratch, until};

/// The response to a request.
#[derive(Debug)]
pub struct Answer {
    pub status: u16,
    head: String,
    pub body: String,
}

/// Sends the bytes to the agent, and returns its response.
fn send(addr: &str, request: &str) -> Answer {
    let mut stream = TcpStream::connect(addr).expect("the agent listens");
    stream.set_read_timeout(Some(PATIENCE)).expect("not zero");
    stream.write_all(request.as_bytes()).expect("the agent reads");
    let mut answer = String::new();
    stream.read_to_string(&mut answer).expect("text");
    let (head, body) = answer.split_once("\r\n\r\n").unwrap_or_else(|| panic!("{answer:?}"));
    let status = head.split(' ').nth(1).and_then(|status| status.parse().ok()).expect("a number");
    Answer { status, head: head.to_owned(), body: body.to_owned() }
}

pub fn get(addr: &str, path: &str) -> Answer {
    send(addr, &format!("GET {path} HTTP/1.1\r\nHost: localhost\r\n\r\n"))
}

pub fn address(agent: &Agent) -> String {
    agent.started["http"].as_str().expect("the agent listens").to_owned()
}

const LISTEN: [&str; 2] = ["--http", "127.0.0.1:0"];
/// Several `Accept` headers count as one list.
const ASKS_FOR_OPEN_METRICS: &str =
    "GET /metrics HTTP/1.0\r\nAccept: text/plain;q=0.5\r\naccept: application/openmetrics-text\r\n\r\n";

#[test]
fn agents_answer_over_http() {
    let dir = scratch("http");
    let a = Agent::start_with(&dir, "a", &[], &LISTEN);
    let b = Agent::start_with(&dir, "b", &[&a.addr], &["--zone", "\"eu\"\\", "--tag", "x=<script>"]);
    a.wait(&["--members", "2"]);
    assert_eq!(b.ask(&["publish", "t", "hello", "--class", "urgent"]).code, 0);
    let addr = address(&a);
    assert_eq!(a.ask(&["info", "--json"]).json()["http"], addr.as_str());

    let page = get(&addr, "/");
    let nonce = page.head.split("script-src 'nonce-").nth(1).and_then(|rest| rest.get(..32)).expect("a policy");
    assert!(page.body.contains(&format!("<script nonce=\"{nonce}\">")) && !page.body.contains("NONCE"));
    assert_ne!(page.body, get(&addr, "/").body, "each answer has its own number");
    let head = send(&addr, "HEAD / HTTP/1.0\r\n\r\n");
    assert_eq!((head.status, head.body.as_str()), (200, ""));

    let read = || serde_json::from_str::<Value>(&get(&addr, "/status.json").body).expect("JSON");
    until("nothing is wrong", || read()["severity"] == "ok");
    let status = read();
    assert_eq!(status["schema"], 1);
    assert_eq!(status["members"][1]["tags"]["x"], "<script>");
    let top = a.ask(&["top", "--json"]).json();
    let keys = |document: &Value| document.as_object().expect("an object").keys().cloned().collect::<Vec<_>>();
    assert_eq!(keys(&top), keys(&status));
    until("the overview shows both", || {
        let shown = a.ask(&["top"]).stdout;
        shown.contains("2 of 2 alive") && shown.contains("\nb ")
    });

    let metrics = send(&addr, ASKS_FOR_OPEN_METRICS);
    assert!(metrics.head.contains("application/openmetrics-text; version=1.0.0") && metrics.body.ends_with("# EOF\n"));
    for line in [
        "bruit_members{zone=\"\\\"eu\\\"\\\\\",state=\"alive\"} 1",
        "bruit_joined 1",
        "bruit_rumor_age_seconds_count{class=\"urgent\"}",
        "bruit_dropped_datagrams_total{reason=\"corrupt\"}",
    ] {
        assert!(metrics.body.contains(line), "{line}: {}", metrics.body);
    }
    assert_eq!(get(&addr, "/healthz").status, 200);
    until("the founder is ready", || get(&addr, "/readyz?verbose").status == 200);
    assert_eq!(get(&addr, "/secret").status, 404);
}

#[test]
fn metrics_have_the_classic_format_unless_the_client_asks() {
    let agent = Agent::start_with(&scratch("formats"), "a", &[], &LISTEN);
    let addr = address(&agent);
    let series = |answer: &Answer| -> Vec<String> {
        let samples = answer.body.lines().filter(|line| !line.starts_with('#'));
        samples.map(|line| line.rsplit_once(' ').expect("a value").0.to_owned()).collect()
    };
    // The zones are missing while the event loop is late.
    until("both have the same series", || {
        series(&get(&addr, "/metrics")) == series(&send(&addr, ASKS_FOR_OPEN_METRICS))
    });
    let (classic, open) = (get(&addr, "/metrics"), send(&addr, ASKS_FOR_OPEN_METRICS));
    assert!(classic.head.contains("Content-Type: text/plain; version=0.0.4"), "{}", classic.head);
    assert!([&classic, &open].iter().all(|answer| answer.head.contains("\r\nVary: Accept")));
    assert!(open.body.contains("# TYPE bruit_build info\n"), "{}", open.body);
    for line in ["# TYPE bruit_build_info gauge\nbruit_build_info{", "# TYPE bruit_probes_total counter\n"] {
        assert!(classic.body.contains(line), "{line}: {}", classic.body);
    }
    assert!(!classic.body.contains("# EOF") && !classic.body.contains("# UNIT"), "{}", classic.body);
}

#[test]
fn agents_are_ready_only_as_members_of_the_majority() {
    let dir = scratch("ready");
    let joining = Agent::start_with(&dir, "joining", &["127.0.0.1:9"], &LISTEN);
    let alone = Agent::start_with(&dir, "alone", &[], &[&LISTEN[..], &["--voters", "3"]].concat());
    for (agent, why) in [(joining, "still joining"), (alone, "in the minority: it sees 1 of 3 voters")] {
        let addr = address(&agent);
        until("it says why it is not ready", || {
            let ready = get(&addr, "/readyz");
            ready.status == 503 && ready.body.contains(why)
        });
        let targets = get(&addr, "/targets.json");
        assert!(targets.status == 503 && targets.body.contains(why), "Prometheus must keep its list: {targets:?}");
        assert_eq!(get(&addr, "/healthz").status, 200);
    }
}

/// Waits until the agent lists exactly these targets, each as `NAME STATE ADDRESS`.
fn until_targets(agent: &Agent, query: &str, expected: &[&str]) {
    let line = |group: &Value| {
        let parts =
            [&group["labels"]["__meta_bruit_name"], &group["labels"]["__meta_bruit_state"], &group["targets"][0]];
        parts.map(|part| part.as_str().expect("text")).join(" ")
    };
    until(&format!("the targets are {expected:?}"), || {
        let answer = get(&address(agent), &format!("/targets.json{query}"));
        answer.status == 200
            && serde_json::from_str::<Vec<Value>>(&answer.body)
                .expect("JSON")
                .iter()
                .map(line)
                .eq(expected.iter().copied())
    });
}

#[test]
fn members_are_targets_until_they_leave_or_are_removed() {
    let dir = scratch("targets");
    let a = Agent::start_with(&dir, "a", &[], &LISTEN);
    let b =
        Agent::start_with(&dir, "b", &[&a.addr], &["--zone", "eu", "--tag", "http_port=81", "--tag", "my.role=\"db\""]);
    let c = Agent::start_with(&dir, "c", &[&a.addr], &["--tag", "http_port=82"]);
    let _d = Agent::start_with(&dir, "d", &[&a.addr], &["--tag", "http_port=none"]);
    let own = format!("a alive {}", address(&a));
    let all = ["a", "b", "c", "d"].map(|name| format!("{name} alive 127.0.0.1:9100"));
    until_targets(&a, "?port=9100", &all.each_ref().map(String::as_str));
    until_targets(&a, "", &[&own, "b alive 127.0.0.1:81", "c alive 127.0.0.1:82"]);

    let answer = get(&address(&a), "/targets.json");
    assert!(answer.head.contains("\r\nContent-Type: application/json\r\n"), "{answer:?}");
    let mut labels = serde_json::from_str::<Value>(&answer.body).expect("JSON")[1]["labels"].take();
    // On a busy machine, the member may be suspected by now.
    labels.as_object_mut().expect("an object").remove("__meta_bruit_state");
    let expected = json!({
        "__meta_bruit_name": "b", "__meta_bruit_zone": "eu", "__meta_bruit_cluster": "test",
        "__meta_bruit_tag_http_port": "81", "__meta_bruit_tag_my_role": "\"db\"",
    });
    assert_eq!(labels, expected);

    assert_eq!(b.ask(&["leave"]).code, 0);
    drop(c);
    until_targets(&a, "", &[&own, "c dead 127.0.0.1:82"]);
    assert_eq!(a.ask(&["remove", "c"]).code, 0);
    until_targets(&a, "", &[&own]);
}

#[test]
fn a_stranded_agent_gives_no_shortened_list() {
    let dir = scratch("targets-stranded");
    let folder = dir.join("data");
    let options = [&LISTEN[..], &["--data-dir", folder.to_str().expect("a plain path")]].concat();
    let a = Agent::start_with(&dir, "a", &[], &options);
    let b = Agent::start(&dir, "b", &[&a.addr]);
    until_targets(&a, "?port=1", &["a alive 127.0.0.1:1", "b alive 127.0.0.1:1"]);
    assert_eq!(a.ask(&["set", "color", "red", "--wait", "50%", "--stored", "--timeout", TIMEOUT]).code, 0);
    drop((a, b));

    let a = Agent::start_with(&dir, "a", &[], &options);
    until("it says why it refuses", || {
        let answer = get(&address(&a), "/targets.json");
        assert_eq!(answer.status, 503, "{answer:?}");
        answer.body.contains("only 1 of 2 members")
    });
    assert_eq!(a.ask(&["remove", "--missing"]).code, 0);
    until_targets(&a, "?port=1", &["a alive 127.0.0.1:1"]);
}

#[test]
fn failed_members_are_the_first_thing_to_see() {
    let dir = scratch("status");
    let [a, b, c] = cluster(&dir);
    drop(c);
    a.wait(&["--members", "1", "--state", "dead"]);
    let status = a.ask(&["top", "--json"]).json();
    assert_eq!(status["severity"], "critical");
    assert!(status["summary"].as_str().is_some_and(|text| text.starts_with("1 member has failed: c")), "{status}");
    assert!(status["recent"].to_string().contains("c at "), "{status}");
    drop(b);
}

#[test]
fn bad_requests_are_refused_with_a_reason() {
    let dir = scratch("refused");
    let agent = Agent::start_with(&dir, "a", &[], &LISTEN);
    let addr = address(&agent);
    let long = format!("GET / HTTP/1.1\r\nHost: localhost\r\nX: {}\r\n\r\n", "x".repeat(9_000));
    let cases = [
        ("GET / HTTP/1.1\r\nHost: example.com\r\n\r\n", 403, "only requests to localhost"),
        ("GET /targets.json HTTP/1.1\r\nHost: example.com\r\n\r\n", 403, "only requests to localhost"),
        ("GET /targets.json?port=http HTTP/1.0\r\n\r\n", 400, "as in /targets.json?port=9100"),
        ("POST / HTTP/1.1\r\nHost: localhost\r\nContent-Length: 2\r\n\r\nhi", 405, "only GET and HEAD"),
        ("GET / HTTP/1.1\r\n\r\n", 400, "`Host`"),
        ("\u{16}\u{3}\u{1}\r\n\r\n", 400, "not a valid HTTP request"),
        ("GET http://example.com/ HTTP/1.1\r\nHost: localhost\r\n\r\n", 403, "not to example.com"),
        (&format!("GET /{} HTTP/1.0\r\n\r\n", "x".repeat(9_000)), 414, "8192 bytes"),
        (&long, 431, "8192 bytes"),
    ];
    for (request, status, why) in cases {
        let answer = send(&addr, request);
        assert!(answer.status == status && answer.body.contains(why), "{request:.50}: {answer:?}");
    }

    let refused = send(&addr, "HEAD / HTTP/1.1\r\n\r\n");
    assert!(refused.status == 400 && refused.body.is_empty() && refused.head.contains("\r\nDate: "), "{refused:?}");

    let control = dir.join("second.sock");
    let second = ["agent", "--bind", "127.0.0.1:0", "--control", control.to_str().expect("a plain path"), "--http"];
    let taken = bruit(&[&second[..], &[&addr]].concat(), "");
    assert!(taken.code == 1 && taken.stderr.contains("choose another port with --http"), "{taken:?}");
    let portless = bruit(&[&second[..], &["127.0.0.1"]].concat(), "");
    assert!(
        portless.code == 2 && portless.stderr.contains("has no port; give one, as in 127.0.0.1:9464"),
        "{portless:?}"
    );
}

#[test]
fn idle_connections_never_crowd_out_health_checks() {
    let agent = Agent::start_with(&scratch("http-idle"), "a", &[], &LISTEN);
    let addr = address(&agent);
    // On a busy machine, this may take so long that the agent gives up the first idle connections by itself.
    until("the oldest connection is told why it is closed", || {
        let mut idle: Vec<TcpStream> =
            (0..200).map(|_| TcpStream::connect(&addr).expect("the agent listens")).collect();
        idle.iter_mut().skip(1).step_by(2).for_each(|slow| slow.write_all(b"GET /hea").unwrap_or_default());
        assert_eq!(get(&addr, "/healthz").status, 200);
        let mut answer = String::new();
        idle[0].read_to_string(&mut answer).expect("text");
        answer.starts_with("HTTP/1.1 503") && answer.contains("128 HTTP connections are open")
    });
    assert!(get(&addr, "/status.json").body.contains("128 HTTP connections are open"), "the log says so");
}

#[test]
fn pages_of_other_sites_get_no_documents() {
    let a = Agent::start_with(&scratch("http-sites"), "a", &[], &LISTEN);
    a.wait(&["--members", "1"]);
    let status = |path: &str, site: &str| {
        send(&address(&a), &format!("GET {path} HTTP/1.1\r\nHost: localhost\r\nSec-Fetch-Site: {site}\r\n\r\n")).status
    };
    for path in ["/links.json", "/keys.json", "/members/a.json"] {
        assert_eq!(
            ["cross-site", "same-site", "same-origin", "none"].map(|site| status(path, site)),
            [403, 403, 200, 200]
        );
    }
    assert_eq!(status("/targets.json", "cross-site"), 403);
    assert_eq!(status("/", "cross-site"), 200, "a link may lead to the page");
}

#[test]
fn settled_conflicts_hide_no_others() {
    let dir = scratch("many-conflicts");
    let [a, b] = ["a", "b"].map(|name| Agent::start(&dir, name, &[]));
    for (agent, value) in [(&a, "left"), (&b, "right")] {
        agent.wait(&["--members", "1"]);
        (0..34).for_each(|n| assert_eq!(agent.ask(&["set", &format!("k{n}"), value]).code, 0));
    }
    assert_eq!(b.ask(&["join", &a.addr]).code, 0);
    let listed = || a.ask(&["top", "--json"]).json()["conflicts"].as_array().expect("a list").clone();
    until("the list is full", || listed().len() == 32);
    for key in listed() {
        assert_eq!(a.ask(&["set", key.as_str().expect("a key"), "up"]).code, 0);
    }
    until("the other two are listed", || listed().len() == 2);
}
