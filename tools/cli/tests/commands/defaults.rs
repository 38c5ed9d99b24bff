//! The default key and the default data folder of an agent.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use serde_json::json;

use crate::support::{Agent, Outcome, TIMEOUT, command, file_in, run, scratch, until};

/// The home of one user on one host.
struct Home(PathBuf);

impl Home {
    fn key(&self) -> PathBuf {
        self.0.join(".config/bruit/cluster.key")
    }

    fn folder(&self, below: &str) -> PathBuf {
        self.0.join(".local/state/bruit").join(below)
    }

    fn command(&self, args: &[&str]) -> Command {
        let mut command = command(args);
        command.env("HOME", &self.0).env_remove("XDG_CONFIG_HOME").env_remove("XDG_STATE_HOME").stdin(Stdio::null());
        command
    }

    /// Returns the command of an agent, and the path of its control socket.
    fn agent(&self, name: &str, socket: &str, more: &[&str]) -> (Command, String) {
        let control = text(&self.0.join(socket)).to_owned();
        let args = ["agent", "--name", name, "--bind", "127.0.0.1:0", "--profile", "local", "--log-format", "json"];
        (self.command(&[&args[..], &["--control", &control], more].concat()), control)
    }

    fn start(&self, name: &str, more: &[&str]) -> Agent {
        let (command, control) = self.agent(name, &name.replace('/', ""), more);
        Agent::run(command, control)
    }

    /// Runs the agent `a`, which must not start.
    fn refusal(&self, more: &[&str], change: impl FnOnce(&mut Command) -> &mut Command) -> Outcome {
        let (mut command, _) = self.agent("a", "refused", more);
        change(&mut command);
        let out = run(command, "");
        assert_ne!(out.code, 0, "{out:?}");
        out
    }
}

fn text(path: &Path) -> &str {
    path.to_str().expect("a plain path")
}

fn store(agent: &Agent, value: &str) {
    let out = agent.ask(&["set", "k", value, "--wait", "100%", "--stored", "--timeout", TIMEOUT]);
    assert_eq!(out.code, 0, "{out:?}");
}

fn stop(mut agent: Agent) {
    agent.signal("TERM");
    assert_eq!(agent.end(), Some(0));
}

#[test]
fn another_host_joins_only_with_a_copy_of_the_key() {
    let (here, there) = (Home(scratch("default-here")), Home(scratch("default-there")));
    let mut a = here.start("a", &[]);
    let made = a.log("key_made").to_string();
    assert!(made.contains(text(&here.key())) && made.contains("other hosts need a copy"), "{made}");
    assert_eq!(fs::metadata(here.key()).expect("it is made").permissions().mode() & 0o777, 0o600);
    let _b = here.start("b", &["--join", &a.addr]);
    a.wait(&["--members", "2"]);

    let mut open = there.start("open", &["--join", &a.addr, "--unsealed"]);
    assert_eq!((&a.log("unsealed")["at"], &open.log("unknown_key")["at"]), (&json!(open.addr), &json!(a.addr)));
    assert!(!there.key().exists());
    drop(open);

    fs::create_dir_all(there.0.join(".config/bruit")).expect("our own folder");
    let other = run(there.command(&["keygen", text(&there.key()), "--beside", text(&here.key())]), "");
    assert_eq!(other.code, 0, "{other:?}");
    let mut c = there.start("c", &["--join", &a.addr]);
    assert_eq!((&a.log("unknown_key")["at"], &c.log("unknown_key")["at"]), (&json!(c.addr), &json!(a.addr)));
    until("doctor names the file", || c.ask(&["doctor", "--local"]).stdout.contains("cluster.key"));
    assert_eq!(a.ask(&["members", "--json"]).json()["members"].as_array().map(Vec::len), Some(2));
    fs::copy(here.key(), there.key()).expect("our own files");
    a.wait(&["--members", "3"]);
}

#[test]
fn a_seed_elsewhere_gets_no_new_key() {
    let home = Home(scratch("default-elsewhere"));
    let out = home.refusal(&["--join", "127.0.0.1", "--join", "192.0.2.1"], |it| it);
    let commands = ["scp 192.0.2.1:.config/bruit/cluster.key", &format!("bruit keygen {}", text(&home.key()))];
    assert!(out.code == 5 && commands.iter().all(|command| out.stderr.contains(command)), "{out:?}");
    let checked = run(home.command(&["config", "check", "--join", "192.0.2.1"]), "");
    assert!(checked.code == 0 && checked.stderr.contains("cluster.key is missing"), "{checked:?}");
    assert_eq!(fs::read_dir(&home.0).expect("a folder").count(), 0);
    assert_eq!(run(home.command(&["keygen", text(&home.key())]), "").code, 0);
}

#[test]
fn without_a_home_the_agent_names_its_flags() {
    let home = Home(scratch("default-homeless"));
    assert!(home.refusal(&[], |it| it.env_remove("HOME")).stderr.contains("--key-file"));
    assert!(home.refusal(&[], |it| it.env("HOME", "/dev/null")).stderr.contains("--key-file"));
    assert!(home.refusal(&["--unsealed"], |it| it.env_remove("HOME")).stderr.contains("--in-memory"));
    for state in ["/dev/null", "/proc/none"] {
        assert!(home.refusal(&[], |it| it.env("XDG_STATE_HOME", state)).stderr.contains("--in-memory"), "{state}");
    }
    let (mut agent, control) = home.agent("a", "a", &[]);
    agent.env_remove("HOME").env("BRUIT_UNSEALED", "true").env("BRUIT_IN_MEMORY", "true");
    let started = Agent::run(agent, control).started;
    assert!(started["data_dir"].is_null() && started["key_file"].is_null(), "{started}");
}

#[test]
fn keyring_leaves_the_default_key_alone() {
    let home = Home(scratch("default-keyring"));
    let a = home.start("a", &[]);
    let (before, new) = (fs::read(home.key()).expect("it is made"), home.0.join("new.key"));
    assert_eq!(run(home.command(&["keygen", text(&new), "--beside", text(&home.key())]), "").code, 0);
    // The command has another home than the agent, as under `sudo`.
    let out = a.ask(&["keyring", "install", text(&new)]);
    assert!(out.code != 0 && out.stderr.contains("a file of its own"), "{out:?}");
    assert_eq!(fs::read(home.key()).ok(), Some(before));
}

#[test]
fn an_agent_keeps_its_keys_unless_it_is_in_memory() {
    let home = Home(scratch("default-folder"));
    let a = home.start("a", &[]);
    assert_eq!(a.started["data_dir"], text(&home.folder("default/a")));
    store(&a, "v");
    let twin = home.refusal(&[], |it| it);
    assert!(twin.stderr.contains("in use") && twin.stderr.contains("--in-memory"), "{twin:?}");
    drop(a);
    assert!(home.start("a", &["--in-memory"]).started["data_dir"].is_null());
    assert_eq!(home.start("a", &[]).ask(&["get", "k"]).stdout, "v\n");

    let odd = home.start("../b", &["--cluster", ".."]);
    assert_eq!(odd.started["data_dir"], text(&home.folder("%2E%2E/%2E.%2Fb")));
    let (mut agent, control) = home.agent("c", "c", &[]);
    agent.env("STATE_DIRECTORY", format!("{}:/other", text(&home.0))).env("XDG_STATE_HOME", "/dev/null");
    assert_eq!(Agent::run(agent, control).started["data_dir"], text(&home.0.join("bruit/default/c")));
}

#[test]
fn the_default_folder_follows_the_label() {
    let home = Home(scratch("default-label"));
    let configure = |text: &str| file_in(&home.0, "a.toml", text);
    let config = configure("cluster = 'one'");
    let a = home.start("a", &["--config", &config]);
    store(&a, "v");
    fs::create_dir_all(home.folder("taken/a")).expect("our own folder");
    configure("cluster = 'taken'");
    assert!(a.ask(&["reload"]).stderr.contains("the data folder of another cluster"));
    for label in ["two", "one", "three"] {
        configure(&format!("cluster = '{label}'"));
        let reloaded = a.ask(&["reload"]);
        assert!(reloaded.code == 0 && !reloaded.stdout.contains("data_dir"), "{reloaded:?}");
    }
    assert!(home.refusal(&["--config", &config], |it| it).stderr.contains("in use"));
    stop(a);

    let a = home.start("a", &["--config", &config]);
    assert_eq!(a.started["data_dir"], text(&home.folder("three/a")));
    assert_eq!(a.ask(&["get", "k"]).stdout, "v\n");
    stop(a);
    let a = home.start("a", &["--cluster", "four", "--accept-cluster", "three"]);
    assert_eq!(a.ask(&["get", "k"]).stdout, "v\n");
    assert!(["one/a", "two/a", "three/a"].iter().all(|former| !home.folder(former).exists()));
}
