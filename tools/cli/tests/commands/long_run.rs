//! Tests what an agent must survive if it runs for months: its terminal is closed, clients disconnect or do not read,
//! descriptors run out, and its socket is deleted.

use std::fs::{self, Permissions};
use std::io::Write;
use std::os::fd::OwnedFd;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};

use rustix::pty::{OpenptFlags, grantpt, ioctl_tiocgptpeer, openpt, unlockpt};

use crate::support::{Agent, Client, SLOW, cluster, command, command_of, copy_binary, file_in, run, scratch, until};

/// Opens a pseudo-terminal. Returns the side of the terminal emulator, and the side of the programs that run in the
/// terminal.
fn terminal() -> (OwnedFd, OwnedFd) {
    let flags = OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC;
    let shown = openpt(flags).expect("a terminal");
    grantpt(&shown).expect("it is ours");
    unlockpt(&shown).expect("it is ours");
    let inside = ioctl_tiocgptpeer(&shown, flags).expect("its other end");
    (shown, inside)
}

/// Starts an agent in the foreground of this terminal. `starter` is a command that runs the agent, such as `nohup`, or
/// empty.
fn agent_in(terminal: OwnedFd, dir: &Path, name: &str, starter: &[&str]) -> Agent {
    let control = dir.join(format!("bruit-{name}.sock")).to_str().expect("a plain path").to_owned();
    // `setsid --ctty` makes the terminal at standard input the controlling terminal.
    let mut command = crate::support::command_of("setsid".as_ref(), &[]);
    // If the tests run under nohup, the agent would otherwise inherit an ignored SIGHUP.
    command.args(["--ctty", "env", "--default-signal=HUP"]).args(starter).arg(env!("CARGO_BIN_EXE_bruit"));
    command.args(["agent", "--name", name, "--bind", "127.0.0.1:0", "--cluster", "test", "--profile", "local"]);
    command.args(["--log-format", "json", "--control", &control]);
    command.stderr(terminal.try_clone().expect("a descriptor")).stdin(terminal);
    Agent::run(command, control)
}

/// Returns the numbers of open descriptors and of threads of the agent's process.
fn open_resources(agent: &Agent) -> (usize, usize) {
    let count = |what| fs::read_dir(format!("/proc/{}/{what}", agent.pid())).expect("it runs").count();
    (count("fd"), count("task"))
}

#[test]
fn disconnected_clients_leave_no_resources() {
    let dir = scratch("gone");
    let file = file_in(&dir, "slow.toml", SLOW);
    let deaf = Agent::start(&dir, "deaf", &[]);
    let config = ["--config", &file];
    let agent = Agent::start_with(&dir, "a", &[&deaf.addr], &config);
    agent.wait(&["--members", "2"]);
    // The agent has long probe intervals. So it considers the stopped member alive for a long time, and waits for
    // answers from it.
    deaf.signal("STOP");
    let watching = Client::new(&agent).ask(r#"{"cmd":"watch"}"#);
    assert_eq!(watching["event"], "subscribed", "the first watch starts a thread that stays");
    until("that one has gone", || agent.ask(&["info", "--json"]).json()["clients"]["connections"]["used"] == 1);
    let before = open_resources(&agent);

    let mut clients: Vec<Client> = (0..15).map(|_| Client::new(&agent)).collect();
    for three in clients.chunks_mut(3) {
        for (client, stream) in three.iter_mut().zip(["events", "subscribe", "watch"]) {
            assert_eq!(client.ask(&format!("{{\"cmd\":\"{stream}\"}}"))["event"], "subscribed");
        }
    }
    let set = r#"{"cmd":"set","key":"k","value":"v","wait":1.0,"timeout_ms":3600000}"#;
    let mut asking = Client::new(&agent);
    asking.send(set);
    clients.push(asking);
    // This client sends only a part of a request.
    let mut half = Client::new(&agent);
    half.0.get_mut().write_all(b"{\"cmd\":").expect("the agent reads");
    clients.push(half);
    until("all are there", || agent.ask(&["info", "--json"]).json()["clients"]["connections"]["used"] == 18);
    drop(clients);
    // The resources in `before` may include those of an earlier connection that had not ended yet. So lower numbers are
    // right as well.
    until("their threads and descriptors are free", || {
        let now = open_resources(&agent);
        now.0 <= before.0 && now.1 <= before.1
    });
    let info = agent.ask(&["info", "--json"]).json();
    assert_eq!(
        (&info["clients"]["connections"]["used"], &info["clients"]["line_bytes"]["used"]),
        (&1.into(), &0.into())
    );
}

#[test]
fn unread_answers_are_counted() {
    let dir = scratch("unread");
    let file = file_in(&dir, "large.toml", "[limits]\nstate_bytes = 8388608\n");
    let agent = Agent::start_with(&dir, "a", &[], &["--config", &file]);
    let mut writer = Client::new(&agent);
    for key in 0..3_000 {
        let value = "v".repeat(1_000);
        let written = writer.ask(&format!(r#"{{"cmd":"set","key":"k{key}","value":"{value}","mine":true}}"#));
        assert!(written["error"].is_null(), "{written}");
    }
    let mut unread = || {
        let bytes = &writer.ask(r#"{"cmd":"info"}"#)["clients"]["answer_bytes"];
        (bytes["used"].as_u64().expect("a number"), bytes["max"].as_u64().expect("a number"))
    };
    for request in [r#"{"cmd":"keys"}"#, r#"{"cmd":"watch"}"#] {
        let mut client = Client::new(&agent);
        client.send(request);
        // The buffers of the socket hold less than 3 MB, so the agent must keep a part of the answer in memory.
        until("the answer is made", || unread().0 > 3_000_000);
        let (used, max) = unread();
        assert!(used < max);
        drop(client);
        until("nothing is held any more", || unread().0 == 0);
    }

    // Together, their listings are larger than the memory for all clients. So the first ones give theirs up.
    let mut stalled = Vec::new();
    until("all of them watch", || {
        let mut client = Client::new(&agent);
        stalled.extend((client.ask(r#"{"cmd":"watch"}"#)["event"] == "subscribed").then_some(client));
        stalled.len() == 36
    });
    stalled.truncate(1);
    let current = std::iter::repeat_with(|| stalled[0].line()).take(9_000).find(|line| line["event"] == "current");
    assert_eq!(current.expect("it has kept its stream")["keys"], 3_000);
}

#[test]
fn clients_never_crowd_out_the_operator() {
    let dir = scratch("crowd");
    let mut agent = Agent::start(&dir, "a", &[]);
    let other = Agent::start(&dir, "b", &[&agent.addr]);
    [&agent, &other].iter().for_each(|agent| agent.wait(&["--members", "2"]));
    until("`wait` has gone", || agent.ask(&["info", "--json"]).json()["clients"]["connections"]["used"] == 1);
    let mut readers: Vec<Client> = (0..64).map(|_| Client::new(&agent)).collect();
    for (n, reader) in readers.iter_mut().enumerate() {
        let request =
            if n < 16 { format!(r#"{{"cmd":"watch","prefix":"{n}/"}}"#) } else { r#"{"cmd":"events"}"#.into() };
        assert_eq!(reader.ask(&request)["event"], "subscribed");
    }
    let refused = agent.ask(&["events"]);
    assert!(refused.code == 1 && refused.stderr.contains("64 clients read `events`"), "{refused:?}");
    until("the log says so", || agent.log("message")["message"].to_string().contains("is refused: 64 clients"));

    let mut idle: Vec<Client> = (0..200).map(|_| Client::new(&agent)).collect();
    assert!(idle[0].line()["error"].to_string().contains("160 control connections are open"));
    until("the log says so", || agent.log("message")["message"].to_string().contains("160 control connections"));
    assert_eq!(agent.ask(&["members", "--json"]).json()["self"], "a");
    assert!(agent.ask(&["doctor", "--json"]).json()["examination"].is_object());
    agent.wait(&["--members", "2"]);
    let load = ["load", "--cluster", "--rate", "100", "--duration", "100ms", "--json"];
    until("a load test works", || agent.ask(&load).code == 0);

    assert_eq!(other.ask(&["leave", "--delay", "1s"]).code, 0);
    until("the readers are still served", || readers[63].line()["event"] == "leaving");
    assert_eq!(agent.ask(&["leave"]).code, 0);
    assert_eq!(agent.end(), Some(0));
}

#[test]
fn waiting_clients_have_a_limit_of_their_own() {
    let dir = scratch("waiters");
    let file = file_in(&dir, "slow.toml", SLOW);
    let deaf = Agent::start(&dir, "deaf", &[]);
    let agent = Agent::start_with(&dir, "a", &[&deaf.addr], &["--config", &file]);
    agent.wait(&["--members", "2"]);
    deaf.signal("STOP");
    let mut waiters: Vec<Client> = (0..40).map(|_| Client::new(&agent)).collect();
    for waiter in &mut waiters {
        waiter.send(r#"{"cmd":"set","key":"k","value":"v","wait":1.0,"timeout_ms":3600000}"#);
    }
    until("the log names the limit", || agent.ask(&["top", "--json"]).stdout.contains("32 clients wait for other"));
    assert_eq!(Client::new(&agent).ask(r#"{"cmd":"events"}"#)["event"], "subscribed");
    assert_eq!(agent.ask(&["set", "other", "v", "--quick"]).code, 0);
}

#[test]
fn a_key_in_lasting_conflict_is_logged_rarely() {
    let dir = scratch("conflicts");
    let [mut a, b] = cluster(&dir);
    let mut events = Client::new(&a);
    assert_eq!(events.ask(r#"{"cmd":"events"}"#)["event"], "subscribed");
    let (mut writers, mut round) = ([&a, &b].map(Client::new), 0);
    let counter = std::thread::spawn(move || (0..).filter(|_| events.line()["event"] == "conflict").nth(49));
    until("`events` reports each conflict", || {
        round += 1;
        for (n, writer) in writers.iter_mut().enumerate() {
            writer.send(&format!(r#"{{"cmd":"set","key":"k","value":"{n}.{round}"}}"#));
        }
        writers.iter_mut().for_each(|writer| drop(writer.line()));
        counter.is_finished()
    });
    let (mut lines, mut conflicts) = (0, 0);
    while conflicts < 50 {
        lines += 1;
        conflicts += a.log("conflict")["repeated"].as_u64().unwrap_or(1);
    }
    assert!(lines <= 12, "{lines} lines for {conflicts} conflicts");
}

#[test]
fn long_requests_are_refused() {
    let agent = Agent::start(&scratch("bounds"), "a", &[]);
    let mut long = Client::new(&agent);
    long.send(&format!("{{\"cmd\":\"remove\",\"node\":\"{}\"}}", "x".repeat(600 << 10)));
    assert_eq!(long.line()["error"], "a request can have at most 524288 bytes");
}

#[test]
fn agent_survives_descriptor_exhaustion() {
    let dir = scratch("descriptors");
    let control = dir.join("bruit-a.sock").to_str().expect("a plain path").to_owned();
    let mut command = crate::support::command_of("sh".as_ref(), &[]);
    command.args(["-c", "ulimit -n 24; exec \"$0\" \"$@\"", env!("CARGO_BIN_EXE_bruit"), "agent", "--name", "a"]);
    command.args(["--bind", "127.0.0.1:0", "--profile", "local", "--log-format", "json", "--control", &control]);
    command.stdin(Stdio::null());
    let agent = Agent::run(command, control);
    let mut clients = Vec::new();
    let refused = loop {
        let mut client = Client::new(&agent);
        let answer = client.ask(r#"{"cmd":"info"}"#);
        if answer["name"] != "a" {
            break answer;
        }
        clients.push(client);
    };
    assert!(clients.len() < 24, "it has no more than it may have");
    assert!(
        refused["error"].as_str().is_some_and(|e| e.starts_with("the agent cannot open another file")),
        "{refused}"
    );
    drop(clients);
    until("descriptors are free again", || agent.ask(&["info"]).code == 0);
}

#[test]
fn deleted_control_sockets_are_recreated() {
    let dir = scratch("deleted");
    let run = dir.join("run");
    fs::create_dir(&run).expect("a folder in ours");
    let agent = Agent::start(&run, "a", &[]);
    fs::remove_dir_all(&run).expect("our own folder");
    assert_eq!(agent.ask(&["info"]).code, 3);
    until("it is there again", || agent.ask(&["info"]).code == 0);
}

#[test]
fn default_socket_is_private_but_discoverable() {
    let dir = scratch("private");
    let plain = |args: &[&str]| {
        let mut command = command(args);
        command.env_remove("XDG_RUNTIME_DIR").env("TMPDIR", &dir).stdin(Stdio::null());
        command
    };
    let args = ["agent", "--name", "a", "--bind", "127.0.0.1:0", "--profile", "local", "--log-format", "json"];
    let released = dir.join("bruit-a.sock");
    let mut agent = Agent::run(plain(&args), released.to_str().expect("a plain path").to_owned());
    let own = Path::new(agent.started["control"].as_str().expect("a path")).to_owned();
    let folder = fs::metadata(own.parent().expect("a folder")).expect("it is there");
    assert_eq!((folder.mode() & 0o777, fs::metadata(&own).expect("it is there").mode() & 0o777), (0o700, 0o600));
    assert_ne!(own, released);
    assert_eq!(agent.ask(&["info", "--json"]).json()["name"], "a", "scripts that know the old path reach it");
    assert_eq!(run(plain(&["info", "--json"]), "").json()["control"], own.to_str().expect("a plain path"));
    let again = run(plain(&args), "");
    assert!(again.stderr.contains("an agent is running with the control socket"), "{}", again.stderr);
    assert_eq!(agent.ask(&["leave"]).code, 0);
    assert_eq!(agent.end(), Some(0));
    assert!(!own.exists() && !released.exists());
}

#[test]
fn sockets_of_other_users_are_refused() {
    const NOBODY: u32 = 65_534;
    if fs::metadata("/proc/self").expect("this process").uid() != 0 {
        crate::not_run::not_run("only root can start an agent of another user");
        return;
    }
    // The agent runs as another user, who may be unable to read the usual folder of the tests. So use the temporary
    // folder.
    let dir = std::env::temp_dir().join(format!("bruit-strange-{}", std::process::id()));
    let _ = fs::remove_dir_all(&dir);
    fs::create_dir(&dir).expect("a folder in the temporary folder");
    fs::set_permissions(&dir, Permissions::from_mode(0o777)).expect("it is ours");
    copy_binary(&dir.join("bruit"));
    let control = dir.join("bruit-a.sock").to_str().expect("a plain path").to_owned();
    let mut strange = command_of(&dir.join("bruit"), &["agent", "--name", "a", "--bind", "127.0.0.1:0"]);
    strange.args(["--profile", "local", "--log-format", "json", "--control", &control]).stdin(Stdio::null());
    strange.env("XDG_CONFIG_HOME", dir.join("home")).env("BRUIT_IN_MEMORY", "true").uid(NOBODY).gid(NOBODY);
    let agent = Agent::run(strange, control);

    let refused = agent.ask(&["info"]);
    assert_eq!((refused.code, refused.stderr.contains("is a socket of user 65534")), (3, true), "{}", refused.stderr);
    let mut searching = command(&["info"]);
    searching.env_remove("XDG_RUNTIME_DIR").env("TMPDIR", &dir);
    let found = run(searching, "");
    assert_eq!((found.code, found.stderr.contains("belongs to another user")), (3, true), "{}", found.stderr);
    drop(agent);
    fs::remove_dir_all(&dir).expect("our own folder");
}

#[test]
fn closing_the_terminal_ends_the_agent() {
    let dir = scratch("terminal");
    // The first process in the terminal is the agent, or a shell that runs the agent.
    for starter in [&[][..], &["sh", "-c", "\"$0\" \"$@\"; true"]] {
        let (shown, inside) = terminal();
        let mut agent = agent_in(inside, &dir, "a", starter);
        let pid = agent.started["pid"].to_string();
        assert!(Command::new("kill").args(["-HUP", &pid]).status().expect("kill(1)").success());
        assert_eq!(agent.log("message")["message"], "reloaded; nothing has changed");
        drop(shown);
        assert_eq!(agent.log("message")["message"], "leaving", "started by {starter:?}");
        agent.log_end();
    }
}

#[test]
fn nohup_agents_outlive_their_terminal() {
    let dir = scratch("nohup");
    let (shown, inside) = terminal();
    let mut agent = agent_in(inside, &dir, "a", &["nohup"]);
    drop(shown);
    let read = |file| fs::read_to_string(format!("/proc/{}/{file}", agent.pid())).expect("it runs");
    // A process that another test is just starting can still hold the terminal open. The seventh field is `tty_nr`.
    until("the terminal is closed", || read("stat").split(' ').nth(6) == Some("0"));
    // While one SIGHUP is pending, a second one would be lost.
    until("the hang-up is delivered", || read("status").contains("ShdPnd:\t0000000000000000"));
    agent.signal("HUP");
    assert_eq!(agent.log("message")["message"], "reloaded; nothing has changed");
    assert_eq!(agent.ask(&["info"]).code, 0);
}

#[test]
fn exit_code_survives_write_errors() {
    let full = || std::fs::File::options().write(true).open("/dev/full").expect("Linux has it");
    let dir = scratch("full");
    let mut info = command(&["info", "--control", dir.join("none").to_str().expect("a plain path")]);
    let status = info.stdout(full()).stderr(full()).status().expect("the binary runs");
    assert_eq!(status.code(), Some(3));
}
