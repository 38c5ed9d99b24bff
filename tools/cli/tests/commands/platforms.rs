//! Tests agents on platforms as they are: in sandboxes, in containers with their volumes, and in other builds.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt, chown};
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::not_run::not_run;
use crate::support::{Agent, Outcome, TIMEOUT, bruit, command, command_of, file_in, run, scratch};

const BRUIT: &str = env!("CARGO_BIN_EXE_bruit");

fn text(path: &Path) -> &str {
    path.to_str().expect("a plain path")
}

/// Compiles a library that replaces a function of the C library by one that fails.
fn refusing(dir: &Path, function: &str, errno: &str) -> PathBuf {
    let source = format!("#include <errno.h>\nint {function}(void) {{ errno = {errno}; return -1; }}\n");
    let (source, library) = (file_in(dir, "refuse.c", &source), dir.join("refuse.so"));
    let compiled = Command::new("cc").args(["-shared", "-fPIC", "-o", text(&library), &source]).status();
    assert!(compiled.expect("a C compiler").success());
    library
}

/// Returns the arguments of an agent, and the path of its control socket.
fn arguments(dir: &Path, socket: &str, more: &[&str]) -> (Vec<String>, String) {
    let control = text(&dir.join(socket)).to_owned();
    let args = ["agent", "--bind", "127.0.0.1:0", "--profile", "local", "--log-format", "json", "--control", &control];
    (args.iter().chain(more).map(ToString::to_string).collect(), control)
}

fn start_with_library(dir: &Path, name: &str, library: Option<&Path>, more: &[&str]) -> Agent {
    let (args, control) = arguments(dir, name, &[&["--name", name], more].concat());
    let mut agent = command(&[]);
    agent.args(args).envs(library.map(|library| ("LD_PRELOAD", library)));
    Agent::run(agent, control)
}

/// Runs a script in a namespace with mounts of its own. `$0` is the command.
fn with_own_mounts(script: &str, args: &[&str]) -> Outcome {
    let shell = ["--user", "--map-root-user", "--mount", "sh", "-c", script, BRUIT];
    run(command_of(Path::new("unshare"), &[&shell, args].concat()), "")
}

#[test]
fn agents_need_no_socket_option() {
    let dir = scratch("no-options");
    let library = refusing(&dir, "setsockopt", "ENOPROTOOPT");
    let a = start_with_library(&dir, "a", Some(&library), &[]);
    let b = start_with_library(&dir, "b", Some(&library), &["--join", &a.addr]);
    b.wait(&["--members", "2"]);
    assert_eq!(b.ask(&["set", "k", "v", "--wait", "100%", "--timeout", TIMEOUT]).code, 0);
}

#[test]
fn a_voter_keeps_its_seat_in_a_build_without_creation_times() {
    let dir = scratch("other-build");
    // The standard library then behaves as it does with musl.
    let (library, folder) = (refusing(&dir, "statx", "ENOSYS"), dir.join("data"));
    let voter = ["--voters", "1", "--fence-ttl", "2s", "--leave-on-term=false", "--data-dir", text(&folder)];
    for library in [None, Some(&*library), None] {
        let mut a = start_with_library(&dir, "a", library, &voter);
        a.wait(&["--members", "1"]);
        assert_eq!(a.ask(&["set", "k", "v", "--timeout", TIMEOUT]).code, 0);
        assert_eq!(a.ask(&["info", "--json"]).json()["standing"], "majority");
        a.wait(&["--fence"]);
        a.signal("TERM");
        assert_eq!(a.end(), Some(0));
    }
}

/// A volume on which containers have their default data folders.
struct Volume(PathBuf);

impl Volume {
    fn agent(&self, host: &str, more: &[&str]) -> (Command, String) {
        let (args, control) = arguments(&self.0, host, more);
        let container =
            ["--user", "--map-root-user", "--uts", "sh", "-c", r#"hostname "$0" && exec "$@""#, host, BRUIT];
        let mut agent = command_of(Path::new("unshare"), &container);
        agent.args(args).env("XDG_STATE_HOME", &self.0);
        (agent, control)
    }

    fn start(&self, host: &str, more: &[&str]) -> Agent {
        let (agent, control) = self.agent(host, more);
        Agent::run(agent, control)
    }

    /// Runs an agent that stores a key, and ends it.
    fn leave_key(&self, host: &str, more: &[&str]) {
        assert_eq!(self.start(host, more).ask(&["set", "k", "v", "--timeout", TIMEOUT]).code, 0);
    }
}

#[test]
fn a_renamed_host_does_not_go_on_without_its_keys() {
    let volume = Volume(scratch("renamed"));
    volume.leave_key("old", &[]);
    let empty = volume.start("empty", &["--in-memory"]);
    for (host, seeds) in
        [("alone", &[][..]), ("joiner", &["--join", &empty.addr]), ("joiner", &["--join", &empty.addr])]
    {
        let out = run(volume.agent(host, seeds).0, "");
        let said = out.stderr + &out.stdout;
        assert!(out.code == 1 && said.contains("bruit/default/old") && said.contains("--name old"), "{host}: {said}");
    }
    drop(empty);
    assert_eq!(volume.start("new", &["--name", "old"]).ask(&["get", "k"]).stdout, "v\n");
}

#[test]
fn hosts_that_share_a_home_start() {
    let volume = Volume(scratch("shared-home"));
    volume.leave_key("x", &["--name", "named"]);
    volume.leave_key("stopped", &[]);
    let seed = volume.start("seed", &["--name", "named"]);
    let mut new = volume.start("new", &["--join", &seed.addr]);
    new.wait(&["--members", "2"]);
    assert_eq!(new.ask(&["get", "k"]).stdout, "v\n");
    new.signal("TERM");
    assert_eq!(new.end(), Some(0));
    assert_eq!(volume.start("stopped", &[]).ask(&["get", "k"]).stdout, "v\n");
}

#[test]
fn a_key_may_belong_to_the_group_of_its_volume() {
    if !rustix::process::geteuid().is_root() {
        return not_run("only root can give files to other groups");
    }
    let dir = scratch("fs-group");
    let key = dir.join("cluster.key");
    assert_eq!(bruit(&["keygen", text(&key)], "").code, 0);
    let cases = [
        ((7, 7), 0o660, 0o755, "7", true, "the private group of the user"),
        ((7, 8), 0o660, 0o2775, "8", true, "an fsGroup"),
        ((0, 8), 0o660, 0o2775, "8", true, "an fsGroup of a pod that runs as root"),
        ((7, 8), 0o640, 0o755, "8", false, "a group of many users"),
        ((7, 8), 0o660, 0o2775, "9", false, "the volume of another group"),
        ((7, 7), 0o664, 0o2775, "7", false, "all may read"),
    ];
    for ((owner, group), mode, folder_mode, own_group, is_taken, why) in cases {
        for (path, mode) in [(&key, mode), (&dir, folder_mode)] {
            chown(path, Some(owner), Some(group)).expect("we are root");
            fs::set_permissions(path, Permissions::from_mode(mode)).expect("we are root");
        }
        let check = ["--groups", own_group, BRUIT, "config", "check", "--key-file", text(&key)];
        let out = run(command_of(Path::new("setpriv"), &check), "");
        assert_eq!((out.code == 0, out.stderr.contains("others may read")), (is_taken, !is_taken), "{why}: {out:?}");
    }
}

#[test]
fn a_read_only_key_gets_advice_that_can_be_followed() {
    let key = scratch("read-only-key").join("cluster.key");
    assert_eq!(bruit(&["keygen", text(&key)], "").code, 0);
    fs::set_permissions(&key, Permissions::from_mode(0o644)).expect("our own file");
    let out = with_own_mounts(r#"mount --bind -o ro "$1" "$1" && "$0" config check --key-file "$1""#, &[text(&key)]);
    assert!(out.code == 5 && out.stderr.contains("defaultMode") && !out.stderr.contains("chmod"), "{out:?}");
}

#[test]
fn an_export_fills_a_file_that_is_mounted_by_itself() {
    let dir = scratch("mounted-export");
    let a = Agent::start(&dir, "a", &[]);
    assert_eq!(a.ask(&["set", "k", "v"]).code, 0);
    let inside = file_in(&dir, "inside", "");
    for former in ["short", &"long".repeat(100)] {
        let outside = file_in(&dir, "outside", former);
        let script = r#"mount --bind "$1" "$2" && "$0" export "$2" --control "$3""#;
        let out = with_own_mounts(script, &[&outside, &inside, &a.control]);
        assert_eq!(out.code, 0, "{out:?}");
        assert_eq!(fs::read_to_string(outside).ok(), Some(a.ask(&["export"]).stdout));
    }
}

#[test]
fn addresses_get_advice_that_can_be_followed() {
    let cases = [
        (&["--advertise", "fd77::2:4100"][..], "[fd77::2]:4100"),
        (&["--advertise", "fd77::2:25100"], "[fd77::2]:25100"),
        (&["--advertise", "fd77::2:7946", "--bind", "[::]:7946"], "[fd77::2]:7946"),
        (&["--join", "fd77::2:4100"], "[fd77::2]:4100"),
        (&["--join", "fd77::2:7946", "--bind", "[::]:7946"], "[fd77::2]:7946"),
        (&["--bind", ":4100"], "0.0.0.0:4100"),
        (&["--advertise", "10.0.0.7/24"], "IP:PORT"),
        (&["--http", "10.0.0.7/24"], "IP:PORT"),
    ];
    for (args, advice) in cases {
        let out = bruit(&[&["config", "check"], args].concat(), "");
        assert!(out.code != 0 && out.stderr.contains(advice) && !out.stderr.contains("HOST"), "{args:?}: {out:?}");
    }
    for address in ["fd77::2", "fd77::2:23", "fd77::2:5000", "[fd77::2:4100]:4100"] {
        let out = bruit(&["config", "check", "--advertise", address, "--join", address], "");
        assert_eq!(out.code, 0, "{address}: {out:?}");
    }
}

#[test]
fn empty_variables_leave_the_file_in_force() {
    let config = "cluster = 'orders'\njoin = ['127.0.0.1:9']\ndata_dir = '/data'\nzone = 'eu'\ntags = { role = 'db' }";
    let config = file_in(&scratch("empty-variables"), "a.toml", config);
    let check = || command(&["config", "check", "--json", "--config", &config]);
    let mut with_empty = check();
    with_empty.envs(["CLUSTER", "JOIN", "DATA_DIR", "ZONE", "TAGS"].map(|name| (format!("BRUIT_{name}"), "")));
    assert_eq!(run(with_empty, "").json()["keys"], run(check(), "").json()["keys"]);
}
