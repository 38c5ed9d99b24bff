//! Tests the messages about missing permissions. If the tests run as root, the binary runs as the user `nobody`.

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::support::{Agent, Outcome, command_of, copy_binary, run};

const NOBODY: u32 = 65_534;

/// A folder that every user can read, with a copy of the binary. The original binary may be in a folder that only root
/// can read.
struct Place(PathBuf);

impl Place {
    fn new() -> Self {
        let dir = std::env::temp_dir().join(format!("bruit-permission-{}", std::process::id()));
        fs::create_dir_all(&dir).expect("a folder of our own");
        copy_binary(&dir.join("bruit"));
        let place = Self(dir);
        place.allow("", 0o755);
        place.allow("bruit", 0o755);
        place
    }

    fn path(&self, name: &str) -> String {
        self.0.join(name).to_str().expect("a plain path").to_owned()
    }

    fn allow(&self, name: &str, mode: u32) {
        fs::set_permissions(self.0.join(name), Permissions::from_mode(mode)).expect("our own file");
    }

    fn command(&self, args: &[&str]) -> Command {
        as_nobody(command_of(&self.0.join("bruit"), args))
    }

    /// Runs an agent that is expected to fail at its start. `control` is the name of its control socket.
    fn agent(&self, control: &str, args: &[&str]) -> Outcome {
        run(self.command(&[&["agent", "--name", "x", "--control", &self.path(control)], args].concat()), "")
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        // If this fails, the files remain in the temporary folder.
        let _ = fs::remove_dir_all(&self.0);
    }
}

fn as_nobody(mut command: Command) -> Command {
    // That user cannot read the key of the tests, and has no home.
    command.env("BRUIT_UNSEALED", "true").env("BRUIT_IN_MEMORY", "true");
    if fs::metadata("/proc/self").expect("this process").uid() == 0 {
        command.uid(NOBODY).gid(NOBODY);
    }
    command
}

/// Asserts that a command failed with this exit code, and that its error message contains both `lines`.
fn assert_refused(out: &Outcome, code: i32, lines: [&str; 2]) {
    assert_eq!(out.code, code, "{}", out.stderr);
    assert!(lines.iter().all(|line| out.stderr.contains(line)), "{lines:?} is not in {}", out.stderr);
}

#[test]
fn permission_errors_include_a_remedy() {
    let place = Place::new();
    if place.command(&["--version"]).output().is_err() {
        crate::not_run::not_run(&format!("nothing can be run as nobody in {}", place.0.display()));
        return;
    }
    let first_free = fs::read_to_string("/proc/sys/net/ipv4/ip_unprivileged_port_start");
    match first_free.ok().and_then(|text| text.trim().parse().ok()).unwrap_or(1_024_u16) {
        0 | 1 => crate::not_run::not_run("here everybody may listen on every port"),
        first => {
            place.allow("", 0o777);
            let bind = format!("127.0.0.1:{}", first - 1);
            let out = place.agent("x.sock", &["--bind", &bind]);
            assert_refused(
                &out,
                1,
                [&format!("cannot start: this process may not listen on {bind}"), "use a port above 1023"],
            );
            assert!(!Path::new(&place.path("x.sock")).exists(), "nothing is left behind");
        }
    }

    // The limits of the user are lowered first, so that the system refuses whatever they were.
    place.allow("", 0o777);
    let refusals = [
        ("--realtime-priority=1", ["cannot start: setting the real-time priority: ", "LimitRTPRIO"]),
        ("--lock-memory", ["cannot start: locking the memory: ", "LimitMEMLOCK=infinity"]),
    ];
    for (flag, lines) in refusals {
        let (bruit, control) = (place.path("bruit"), place.path("x.sock"));
        let limited =
            ["--rtprio=0", "--memlock=0", &bruit, "agent", "--bind", "127.0.0.1:0", "--control", &control, flag];
        assert_refused(&run(as_nobody(command_of(Path::new("prlimit"), &limited)), ""), 1, lines);
    }

    fs::create_dir(place.path("sealed")).expect("a folder in ours");
    place.allow("sealed", 0o555);
    let out = place.agent("sealed/x.sock", &["--bind", "127.0.0.1:0"]);
    assert_refused(&out, 1, ["/sealed/x.sock: Permission denied", "give another path with --control"]);

    fs::write(place.path("sealed.toml"), "zone = \"z\"\n").expect("a file in our folder");
    place.allow("sealed.toml", 0);
    let out = place.agent("x.sock", &["--config", &place.path("sealed.toml")]);
    assert_refused(&out, 5, ["cannot read the configuration", "/sealed.toml: Permission denied"]);

    let other = Agent::start(&place.0, "other", &[]);
    place.allow("bruit-other.sock", 0);
    // The message is the same if `--control` is missing and the command searches the folder for the socket of an agent.
    for args in [&["info", "--control", &other.control][..], &["info"]] {
        let mut info = place.command(args);
        info.env("XDG_RUNTIME_DIR", &place.0);
        assert_refused(&run(info, ""), 3, ["cannot reach an agent at", "run the command as that user"]);
    }
}
