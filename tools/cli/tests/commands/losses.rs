//! Tests that commands and agents lose nothing in silence when they end, or when their reader is slow or gone.

use std::io::{BufRead, Write};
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
    assert_eq!(a.ask(&["set", "k", "v"]).code, 0);
    let left = a.ask(&["leave", "--timeout", "20s"]);
    assert!(left.stdout.contains("no member has confirmed"), "{left:?}");
    assert_eq!(b.ask(&["leave"]).code, 3, "an agent that hangs is not awaited for ever");
}

#[test]
fn the_last_member_is_told_that_no_other_is_up() {
    let dir = scratch("leave-last");
    let folder = dir.join("data");
    let with_folder = ["--data-dir", folder.to_str().expect("a plain path")];
    for (options, advice) in [(&[][..], "run them with --data-dir"), (&with_folder, "keep the data folder")] {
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
        let published = shell(&a, "$0 publish t --lines", &format!("{:0900}\n", 0).repeat(4_000));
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
