//! Tests that commands and agents lose nothing in silence when they end, or when their reader is slow or gone.

use std::io::{BufRead, Write};
use std::net::UdpSocket;
use std::path::Path;
use std::time::Duration;

use crate::bursts::pair_with;
use crate::support::{Agent, Client, Outcome, Subscription, cluster, command_of, file_in, run, scratch, until};

/// Runs a script, in which `$0` is the command.
fn shell(agent: &Agent, script: &str, input: &str) -> Outcome {
    let mut shell = command_of(Path::new("sh"), &["-c", script, env!("CARGO_BIN_EXE_bruit")]);
    shell.env("BRUIT_CONTROL", &agent.control);
    run(shell, input)
}

fn log_until(agent: &mut Agent, text: &str) {
    until(text, || agent.log("message")["message"].as_str().is_some_and(|line| line.contains(text)));
}

#[test]
fn lines_in_utf16_are_refused() {
    let [a] = cluster(&scratch("lines-utf16"));
    let refused = shell(&a, r"printf '\377\376a\000\n\000' | $0 publish t --lines", "");
    assert!(refused.code == 2 && refused.stdout.is_empty() && refused.stderr.contains("UTF-16"), "{refused:?}");
}

#[test]
fn requests_that_are_not_utf8_are_refused() {
    let [a] = cluster(&scratch("latin-1"));
    let mut client = Client::new(&a);
    client.0.get_mut().write_all(b"{\"cmd\":\"set\",\"key\":\"k\",\"value\":\"gr\xfcn\"}\n").expect("it reads");
    assert!(client.line()["error"].as_str().is_some_and(|error| error.contains("UTF-8")));
    assert!(client.ask(r#"{"cmd":"get","key":"k"}"#)["error"].is_string());
}

#[test]
fn a_leave_reports_keys_that_nobody_has_confirmed() {
    let [a, b] = cluster(&scratch("leave-unconfirmed"));
    b.signal("STOP");
    assert_eq!(a.ask(&["set", "k", "v", "--quick"]).code, 0);
    let left = a.ask(&["leave", "--timeout", "20s"]);
    assert!(left.code == 4 && left.stdout.contains("no member has confirmed"), "{left:?}");
    assert_eq!(b.ask(&["leave"]).code, 3, "an agent that hangs is not awaited for ever");
}

/// Starts two agents that reach each other only through a relay. It drops each datagram that contains `dropped`.
fn pair_behind_relay(dir: &Path, config: &str, dropped: &'static [u8]) -> [Agent; 2] {
    // The relay reads the datagrams.
    let config = file_in(dir, "bruit.toml", &format!("unsealed = true\n{config}"));
    let fronts = [(); 2].map(|()| UdpSocket::bind("127.0.0.1:0").expect("a free port"));
    let [at_a, at_b] = fronts.each_ref().map(|front| front.local_addr().expect("it is bound").to_string());
    let agents = [
        Agent::start_with(dir, "a", &[], &["--config", &config, "--advertise", &at_a]),
        Agent::start_with(dir, "b", &[&at_a], &["--config", &config, "--advertise", &at_b]),
    ];
    for (nth, agent) in agents.iter().enumerate() {
        let bind = agent.ask(&["info", "--json"]).json()["bind"].as_str().expect("an address").to_owned();
        let [front, other] = [nth, 1 - nth].map(|nth| fronts[nth].try_clone().expect("a second end"));
        front.set_read_timeout(Some(Duration::from_secs(30))).expect("it is not zero");
        std::thread::spawn(move || {
            let mut buf = [0; 9_000];
            while let Ok(len) = front.recv(&mut buf) {
                if !buf[..len].windows(dropped.len()).any(|bytes| bytes == dropped) {
                    let _ = other.send_to(&buf[..len], &bind);
                }
            }
        });
    }
    agents.iter().for_each(|agent| agent.wait(&["--members", "2"]));
    agents
}

#[test]
fn an_agent_that_leaves_reports_missing_rumors_and_delivers_those_behind_them() {
    // They are more than the queue between the event loop and the agent holds.
    const HELD: u64 = 2_000;
    for loops in if cfg!(target_os = "linux") { &[1, 8][..] } else { &[1] } {
        let config = format!("loops = {loops}\n[protocol]\nmax_datagram = 1200\nrumor_retention = \"10m\"\n");
        let [a, mut b] = pair_behind_relay(&scratch(&format!("leave-gap-{loops}")), &config, b"missing!");
        let mut subscription = Subscription::start("subscribe", &b, &["t", "--order", "origin"]);
        until("a rumor arrives", || {
            assert_eq!(a.ask(&["publish", "other", "x", "--class", "urgent"]).code, 0);
            b.ask(&["stat", "--json"]).json()["counters"]["rumors_new"] != 0
        });
        let count = |agent: &Agent, name: &str| agent.ask(&["stat", "--json"]).json()["counters"][name].as_u64();
        let missing = count(&a, "rumors_published").expect("it is counted") + 1;
        // The first rumor is too long to share a datagram with another one.
        let publish = |lines: &str| assert_eq!(shell(&a, "$0 publish t --class urgent --lines", lines).code, 0);
        publish(&"missing!".repeat(125));
        // Short bursts fit into the relay's socket. Losses far behind an open gap would not be repaired.
        for published in (100..=HELD).step_by(100) {
            publish(&format!("{:0300}\n", 0).repeat(100));
            until("all others arrive", || count(&b, "rumors_new") == Some(missing - 1 + published));
        }
        let is_passed_on = b.ask(&["stat", "--json"]).json()["io"]["passed_on"] != 0;
        assert_eq!(is_passed_on, *loops > 1, "a rumor loop holds them");
        b.signal("TERM");
        let lines: Vec<_> = (0..=HELD).map(|_| subscription.next()).collect();
        assert!(lines[0]["event"] == "rumors_lost" && lines[0]["from"] == missing && lines[0]["to"] == missing);
        assert_eq!(lines[1..].iter().zip(missing + 1..).find(|(line, n)| line["sequence"] != *n), None);
        assert_eq!((subscription.end(), b.end()), (Some(0), Some(0)));
    }
}

#[test]
fn the_last_member_is_told_that_no_other_is_up() {
    let dir = scratch("leave-last");
    let folder = dir.join("data");
    let with_folder = ["--data-dir", folder.to_str().expect("a plain path")];
    for (options, advice) in [(&[][..], "give them data folders"), (&with_folder, "keep the data folder")] {
        let mut a = Agent::start_with(&dir, "a", &[], options);
        let mut b = Agent::start(&dir, "b", &[&a.addr]);
        b.wait(&["--members", "2"]);
        assert_eq!(a.ask(&["set", "k", "v"]).code, 0);
        b.signal("TERM");
        assert_eq!(b.end(), Some(0));
        a.wait(&["--members", "1", "--exactly"]);
        assert_eq!(a.ask(&["leave", "--json"]).json()["unconfirmed"], true);
        let warning = loop {
            let line = a.log("message")["message"].to_string();
            if line.contains("no other member") {
                break line;
            }
        };
        assert!(warning.contains("no other member is up") && warning.contains(advice), "{warning}");
        assert!(!warning.contains("leave_timeout"), "{warning}");
        assert_eq!(a.end(), Some(0));
    }
}

#[test]
fn an_agent_that_hands_over_refuses_writes_and_obeys_a_second_signal() {
    for leaves in [true, false] {
        let config =
            format!("leave_on_term = {leaves}\nleave_timeout = \"1h\"\n[protocol]\nbytes_per_second = 100000\n");
        let config = config + "[limits]\nrumor_bytes = 16000000\n";
        let [mut a, b] = pair_with(&scratch(&format!("handing-{leaves}")), &config);
        // The agent accepts these at once, and needs about ten seconds to send them.
        let published = shell(&a, "$0 publish t --lines", &format!("{:0900}\n", 0).repeat(1_000));
        assert_eq!(published.code, 0, "{}", published.stderr);
        a.signal("TERM");
        until("writes are refused", || a.ask(&["set", "k", "v"]).stderr.contains("is ending"));
        a.signal("TERM");
        log_until(&mut a, "no other member has confirmed");
        assert_eq!(a.end(), Some(0));
        b.wait(&["--members", "1", "--state", if leaves { "left" } else { "dead" }]);
    }
}

#[test]
fn events_for_which_the_program_has_not_run_are_counted() {
    let dir = scratch("events-left");
    let mut a = Agent::start_with(&dir, "a", &[], &["--on-event", "sleep 20"]);
    let _b = Agent::start(&dir, "b", &[&a.addr]);
    a.wait(&["--members", "2"]);
    a.signal("TERM");
    log_until(&mut a, "the program of on_event has not run for");
}

#[test]
fn a_watch_prints_what_has_waited_for_its_reader() {
    let [a] = cluster(&scratch("watch-slow"));
    let mut client = Client::new(&a);
    for n in 0..200 {
        assert!(client.ask(&format!(r#"{{"cmd":"set","key":"w{n}","value":"{n:0500}"}}"#))["error"].is_null());
    }
    let mut watch = Subscription::start("watch", &a, &["w", "--timeout", "2s"]);
    std::thread::sleep(Duration::from_secs(3));
    assert_eq!((&mut watch.lines).lines().count(), 201);
}

#[test]
fn a_slow_subscriber_notices_a_crash_of_its_agent() {
    let [a, mut b] = cluster(&scratch("subscribe-crash"));
    let mut subscription = Subscription::start("subscribe", &b, &["t", "--timeout", "8s"]);
    assert_eq!(shell(&a, "seq 3000 | $0 publish t --class urgent --lines", "").code, 0);
    std::thread::sleep(Duration::from_secs(1));
    b.signal("KILL");
    b.end();
    std::thread::sleep(Duration::from_secs(7));
    (&mut subscription.lines).lines().for_each(drop);
    assert_eq!(subscription.end(), Some(3));
}

#[test]
fn lines_are_published_although_nobody_reads_the_errors() {
    let [a] = cluster(&scratch("publish-unread"));
    let input = format!("{:02000}\n{}", 0, "x\n".repeat(3_000));
    let outcome = shell(&a, "(sleep 1; $0 publish t --lines 2>&1; echo $? >&2) | true", &input);
    assert_eq!(outcome.stderr, "1\n");
    until("all are published", || a.ask(&["stat", "--json"]).json()["io"]["rumors_taken"] == 3_000);
}

#[test]
fn an_export_to_standard_output_appends() {
    let dir = scratch("export-appends");
    let ([a], log) = (cluster(&dir), file_in(&dir, "log", "precious\n"));
    let outcome = shell(&a, &format!("$0 export /dev/stdout >>'{log}' && cat '{log}'"), "");
    assert!(outcome.stdout.starts_with("precious\n{"), "{outcome:?}");
    assert_eq!(a.ask(&["wait", "--members", "1", "--timeout", "9223372036854775807s"]).code, 0);
}
