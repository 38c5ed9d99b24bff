//! Tests what an agent tells other programs by itself: events to the program of `--on-event`, and its state to systemd.

use std::fs;
use std::os::unix::net::UnixDatagram;
use std::process::Stdio;

use serde_json::Value;

use crate::support::{Agent, PATIENCE, command, scratch, until};

#[test]
fn events_run_a_program() {
    let dir = scratch("on-event");
    let log = dir.join("events");
    // The program asks its agent, so the event must not wait for it.
    let program = format!(
        "cat >>'{0}'; bruit=$(\"{1}\" members --json | wc -c); test $bruit -gt 10 && echo \"$1\" >>'{0}'",
        log.display(),
        env!("CARGO_BIN_EXE_bruit")
    );
    let a = Agent::start_with(&dir, "a", &[], &["--on-event", &program]);
    let _b = Agent::start(&dir, "b", &[&a.addr]);
    let told = || fs::read_to_string(&log).unwrap_or_default();
    until("both events arrive", || told().lines().any(|line| line == "up"));
    let told = told();
    let lines: Vec<&str> = told.lines().collect();
    let [joined, "joined", up, "up", ..] = lines[..] else { panic!("{told}") };
    let event = |line: &str| serde_json::from_str::<Value>(line).expect("JSON");
    assert_eq!((&event(joined)["event"], &event(up)["name"]), (&"joined".into(), &"b".into()));
}

#[test]
fn systemd_is_told_of_the_state() {
    let dir = scratch("systemd");
    let socket = dir.join("notify");
    let systemd = UnixDatagram::bind(&socket).expect("a free path");
    systemd.set_read_timeout(Some(PATIENCE)).expect("a good timeout");
    let next = || {
        let mut buf = [0; 1_024];
        let len = systemd.recv(&mut buf).expect("a message");
        String::from_utf8(buf[..len].to_vec()).expect("text")
    };
    let control = dir.join("bruit.sock").to_str().expect("a plain path").to_owned();
    let args = ["agent", "--name", "a", "--bind", "127.0.0.1:0", "--profile", "local", "--log-format", "json"];
    let mut started = command(&[&args[..], &["--control", &control]].concat());
    started.env("NOTIFY_SOCKET", &socket).env("WATCHDOG_USEC", "60000").stdin(Stdio::null());
    let mut agent = Agent::run(started, control);
    until("it reports that it is a member", || next().starts_with("READY=1\n"));
    until("it reports that its event loop runs", || next() == "WATCHDOG=1\n");
    agent.signal("TERM");
    until("it reports that it ends", || next().starts_with("STOPPING=1\n"));
    assert_eq!(agent.end(), Some(0));
}

#[test]
fn the_systemd_unit_permits_pinned_loops() {
    let unit = include_str!("../../../../contrib/systemd/bruit.service");
    let mut filters = unit.lines().filter_map(|line| line.strip_prefix("SystemCallFilter="));
    // The last line that names a call or its group decides.
    let last = filters.rfind(|filter| filter.contains("@resources") || filter.contains("sched_setaffinity"));
    assert!(last.is_some_and(|filter| !filter.starts_with('~')), "{last:?}");
}
