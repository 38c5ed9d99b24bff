//! Tests `bruit reload`, and how the commands of a service of systemd reach its agent.

use std::fs;
use std::io::Write;
use std::path::Path;
use std::process::Stdio;

use serde_json::json;

use crate::support::{Agent, Outcome, Running, bruit, command, command_of, run, scratch, until};

pub fn text(path: &Path) -> &str {
    path.to_str().expect("a plain path")
}

fn assert_refused(out: &Outcome, cause: &str) {
    assert!(out.code == 5 && out.stderr.contains(cause), "{cause}: {out:?}");
}

#[test]
fn a_reload_is_applied_or_refused() {
    let dir = scratch("reload-command");
    let file = dir.join("b.toml");
    let configure = |text: &str| fs::write(&file, text).expect("a file");
    let fence = "voters = 3\nvoter_tag = \"votes=yes\"\nfence_ttl = \"1s\"\n";
    configure(fence);
    let b = Agent::start_with(&dir, "b", &[], &["--config", text(&file)]);
    assert_eq!(b.ask(&["reload"]).stdout, "reloaded; nothing has changed\n");

    configure(&format!("{fence}tags = {{ role = \"db\" }}\nzone = \"eu\""));
    let expected =
        json!({"schema": 1, "applied": ["tags"], "needs_restart": ["zone"], "keys_changed": false, "waiting": false});
    assert_eq!(b.ask(&["reload", "--json"]).json(), expected);
    assert_eq!(b.ask(&["tags"]).stdout, "role=db\n", "the command has waited");

    configure(&format!("{fence}tags = {{ role = \"web\" }}\nzon = 1"));
    assert_refused(&b.ask(&["reload"]), "b.toml:5: unknown key `zon`");
    assert_eq!(b.ask(&["tags"]).stdout, "role=db\n");

    // Only the running node knows the tags that the command has set, which leave no room.
    let long = "x".repeat(150);
    assert_eq!(b.ask(&["tags", "--set", &format!("note={long}")]).code, 0);
    configure(&format!("{fence}tags = {{ role = \"{long}\" }}\nleave_delay = \"1s\""));
    let partly = b.ask(&["reload"]);
    assert_refused(&partly, "the tags are not changed: ");
    assert_refused(&partly, "\n  reloaded: leave_delay\n");
    assert_refused(&b.ask(&["reload"]), "the tags are not changed: ");
    assert_eq!(b.ask(&["tags"]).stdout, format!("note={long}\nrole=db\n"));
}

#[test]
fn a_skipped_step_of_the_label_changes_nothing() {
    let dir = scratch("reload-label");
    let (a, file, control) = (Agent::start(&dir, "a", &[]), dir.join("b.toml"), dir.join("b.sock"));
    fs::write(&file, "cluster = \"test\"").expect("a file");
    let mut started = command(&["agent", "--name", "b", "--bind", "127.0.0.1:0", "--log-format", "json"]);
    started.args(["--join", &a.addr, "--config", text(&file), "--control", text(&control)]).stdin(Stdio::null());
    let b = Agent::run(started, text(&control).to_owned());
    b.wait(&["--members", "2"]);
    fs::write(&file, "cluster = \"other\"\ntags = { role = \"db\" }").expect("a file");
    assert_refused(&b.ask(&["reload"]), "this would split the cluster");
    assert_eq!(b.ask(&["tags"]).stdout, "");
}

#[test]
fn a_service_reloads_while_no_seed_has_an_address() {
    let dir = scratch("reload-service");
    let (file, socket) = (dir.join("a.toml"), dir.join("bruit.sock"));
    // This seed has no address, and needs no name server to find that out.
    fs::write(&file, "join = [\"no..name\"]").expect("a file");
    let mut started = command(&["agent", "--name", "a", "--bind", "127.0.0.1:0", "--config", text(&file)]);
    started.arg("--control").arg(dir.join("other.sock")).stdin(Stdio::null()).stderr(Stdio::null());
    started.env("NOTIFY_SOCKET", dir.join("notify")).env("RUNTIME_DIRECTORY", &dir);
    let _agent = Running::start(&mut started);
    let ask = |command| bruit(&[command, "--control", text(&socket)], "");
    until("the socket of the service answers", || ask("top").code == 0);
    assert_eq!(ask("reload").stdout, "reloaded: join; other changes follow when a seed has an address\n");
    fs::write(&file, "zon = 1").expect("a file");
    assert_refused(&ask("reload"), "unknown key `zon`");
    fs::write(&file, "tags = { role = \"db\" }").expect("a file");
    assert_eq!(ask("reload").code, 0);
    until("the other changes follow", || ask("tags").stdout == "role=db\n");
}

#[test]
fn a_reload_warns_of_a_seed_that_cannot_be_used() {
    let dir = scratch("reload-seed");
    let file = dir.join("a.toml");
    fs::write(&file, "").expect("a file");
    let mut a = Agent::start_with(&dir, "a", &[], &["--config", text(&file)]);
    fs::write(&file, "join = [\"127.0.0.1:99999\"]").expect("a file");
    assert_refused(&a.ask(&["reload"]), "no seed can be used");
    assert!((0..20).any(|_| a.log("message").to_string().contains("not reloaded")));
    fs::write(&file, format!("join = [\"127.0.0.1:99999\", {:?}]", a.addr)).expect("a file");
    assert_eq!(a.ask(&["reload"]).code, 0);
    let mut before = (0..20).map(|_| a.log("message").to_string()).take_while(|line| !line.contains("reloaded"));
    assert!(before.any(|line| line.contains("a port is a number up to 65535")));
}

#[test]
fn keys_from_a_pipe_are_read_once() {
    let control = scratch("reload-pipe").join("a.sock");
    let (key, options) = (bruit(&["keygen"], "").stdout, ["--bind", "127.0.0.1:0", "--key-file", "/dev/stdin"]);
    assert_eq!(bruit(&[&["config", "check"], &options[..]].concat(), &key).code, 0);
    let (reader, mut writer) = std::io::pipe().expect("a pipe");
    writer.write_all(key.as_bytes()).expect("room");
    drop(writer);
    let mut started = command(&["agent", "--name", "a", "--log-format", "json", "--control", text(&control)]);
    started.args(options).stdin(reader);
    let a = Agent::run(started, text(&control).to_owned());
    assert_eq!(a.ask(&["reload"]).stdout, "reloaded; nothing has changed\n");
}

#[test]
fn commands_name_the_socket_of_the_service() {
    let dir = scratch("service-socket");
    // Runs `bruit members` with an empty /run of its own, after a line of shell code.
    let members = |before: &str, args: &str| {
        let script = format!(
            "mount -t tmpfs run /run && mkdir /run/bruit && cd /run/bruit && {before} && \
             exec setpriv --bounding-set=-all --inh-caps=-all \"$0\" members {args}"
        );
        let args = ["--user", "--map-root-user", "--mount", "sh", "-c", &script, env!("CARGO_BIN_EXE_bruit")];
        let mut members = command_of(Path::new("unshare"), &args);
        members.env("XDG_RUNTIME_DIR", &dir);
        run(members, "")
    };
    let named = "--control /run/bruit/bruit.sock";
    let cases = [
        ("true", "", "start one with `bruit agent`"),
        ("true", named, "systemctl status bruit"),
        ("touch bruit.sock", "", "`export BRUIT_CONTROL=/run/bruit/bruit.sock`"),
        ("touch bruit.sock && chmod 0 bruit.sock", "", "only root may use it"),
        ("touch bruit.sock && chmod 0 bruit.sock", named, "only root may use it"),
    ];
    for (before, args, advice) in cases {
        let out = members(before, args);
        assert!(out.code == 3 && out.stderr.contains(advice), "{before}, {args}: {out:?}");
    }
}
