//! Tests what an agent tells other programs by itself: events to the program of `--on-event`, and its state to systemd.

use std::fs;
use std::os::unix::net::UnixDatagram;
use std::path::Path;
use std::process::Stdio;

use serde_json::Value;

use crate::support::{Agent, PATIENCE, Running, command, scratch, until};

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

/// Returns the state of a process, such as `Z` for a zombie, or `None` if there is no such process.
fn state(pid: &str) -> Option<char> {
    fs::read_to_string(format!("/proc/{pid}/stat")).ok()?.rsplit_once(") ")?.1.chars().next()
}

#[test]
fn programs_do_not_outlive_the_agent() {
    for signal in ["TERM", "KILL"] {
        let dir = scratch(&format!("on-event-{signal}"));
        let file = dir.join("pids");
        // The first program leaves a process behind. The second one hangs as well. None of them heeds SIGTERM.
        let program = format!("trap '' TERM; sleep 600 & echo $! $$ >>'{}'; test $1 = joined || wait", file.display());
        let mut a = Agent::start_with(&dir, "a", &[], &["--on-event", &program]);
        let _b = Agent::start(&dir, "b", &[&a.addr]);
        let pids = || fs::read_to_string(&file).unwrap_or_default();
        until("two programs have run", || pids().lines().count() >= 2);
        assert!(pids().split(' ').next().and_then(state).is_some_and(|state| state != 'Z'), "it lives until the end");
        a.signal(signal);
        assert!(a.end().is_some());
        until("all have ended", || pids().split_whitespace().all(|pid| state(pid).is_none_or(|state| state == 'Z')));
    }
}

#[test]
fn process_one_collects_orphans() {
    let dir = scratch("on-event-init");
    let (file, control) = (dir.join("runs"), dir.join("bruit.sock").to_str().expect("a plain path").to_owned());
    // `kill -0` succeeds for a zombie, so the program ends only when its orphan has been collected.
    let program = format!(
        "orphan=$(sleep 0.1 >&2 & echo $!); while kill -0 $orphan 2>&-; do sleep 0.05; done; echo >'{}'; exit 7",
        file.display()
    );
    let mut init = crate::support::command_of("unshare".as_ref(), &[]);
    init.args(["--user", "--map-root-user", "--pid", "--fork", "--kill-child", env!("CARGO_BIN_EXE_bruit"), "agent"]);
    init.args(["--bind", "127.0.0.1:0", "--log-format", "json", "--control", &control, "--on-event", &program]);
    init.stdin(Stdio::null());
    let mut agent = Agent::run(init, control);
    assert_eq!(agent.started["pid"], 1);
    let said = agent.log("message");
    assert_eq!(said["message"], "the program of on_event has failed (exit status: 7) for `joined`");
    assert!(file.exists());
}

#[test]
fn the_service_starts_and_reloads_without_a_seed() {
    let dir = scratch("systemd-alone");
    let silent = std::net::UdpSocket::bind("127.0.0.1:0").expect("a free port");
    let seed = Agent::start(&dir, "seed", &[]);
    // The second seed has no address, and needs no name server to find that out.
    for (name, join) in [("a", silent.local_addr().expect("it is bound").to_string()), ("b", "no..name".to_owned())] {
        let [socket, config, control] = ["notify", "toml", "sock"].map(|ending| dir.join(name).with_extension(ending));
        let next = systemd(&socket);
        fs::write(&config, format!("join = [\"{join}\"]")).expect("a file");
        let mut started = command(&["agent", "--name", name, "--bind", "127.0.0.1:0", "--cluster", "test"]);
        started.arg("--config").arg(&config).arg("--control").arg(control).stdin(Stdio::null()).stderr(Stdio::null());
        started.env("NOTIFY_SOCKET", &socket).env("WATCHDOG_USEC", "600000");
        let agent = Running::start(&mut started);
        until("the start is over", || next().starts_with("READY=1\nSTATUS=still joining"));
        until("it reports that it is healthy", || next() == "WATCHDOG=1\n");
        fs::write(&config, format!("join = [\"{}\"]", seed.addr)).expect("a file");
        agent.signal("HUP");
        until("it joins through the new seed", || next().contains("STATUS=member of a cluster"));
    }
}

/// Listens at `socket` as systemd does. Returns a function that waits for the next message.
fn systemd(socket: &Path) -> impl Fn() -> String + use<> {
    let systemd = UnixDatagram::bind(socket).expect("a free path");
    systemd.set_read_timeout(Some(PATIENCE)).expect("a good timeout");
    move || {
        let mut buf = [0; 1_024];
        let len = systemd.recv(&mut buf).expect("a message");
        String::from_utf8(buf[..len].to_vec()).expect("text")
    }
}

#[test]
fn systemd_is_told_of_the_state() {
    let dir = scratch("systemd");
    let socket = dir.join("notify");
    let next = systemd(&socket);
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
