//! Runs commands and agents in tests. Each command has a time limit, and each process is ended by its own id.

use std::io::{BufRead, BufReader, ErrorKind, Read, Write};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{LazyLock, mpsc};
use std::time::{Duration, Instant};

use serde_json::Value;

/// The time limit for each command and each condition. Only a broken program reaches it, however busy the machine is.
pub const PATIENCE: Duration = Duration::from_secs(300);

/// The value of `--timeout` for commands that must succeed. It ends before [`PATIENCE`], so that the command can still
/// say what is missing.
pub const TIMEOUT: &str = "280s";
/// The longest time for which a test waits for a line in the log of an agent.
const LOG_WAIT: Duration = Duration::from_secs(280);

/// A configuration with which an agent sends hardly anything by itself, and declares nobody dead during a test.
pub const SLOW: &str = "[protocol]\nprobe_interval = \"2m\"\ngossip_interval = \"2m\"\n\
                        pause_to_forgive = \"3m\"\ndown_retention = \"10m\"\nrumor_retention = \"10m\"\n";

/// The default key of all commands.
const KEY: &str = "5d1f0a9be3c47268b01d94fa7c3e5862d7a40b19ce6f3285a9170dbe4c62f831";

/// The folder that commands have in place of the user's home.
static HOME: LazyLock<PathBuf> = LazyLock::new(|| {
    let home = scratch("home");
    std::fs::create_dir(home.join("bruit")).expect("a folder of our own");
    let file = file_in(&home, "bruit/cluster.key", KEY);
    std::fs::set_permissions(file, std::fs::Permissions::from_mode(0o600)).expect("our own file");
    home
});

/// Returns the default key of all commands. A node in this process needs it, or it would take that of the user.
pub fn key() -> bruit::seal::Key {
    KEY.parse().expect("a key")
}

/// The exit code and the output of a command.
#[derive(Debug)]
pub struct Outcome {
    /// The exit code, or -1 if a signal ended the command.
    pub code: i32,
    /// All of standard output.
    pub stdout: String,
    /// All of standard error.
    pub stderr: String,
}

impl Outcome {
    /// Parses standard output as one JSON document.
    pub fn json(&self) -> Value {
        serde_json::from_str(&self.stdout).unwrap_or_else(|e| panic!("{e}: {self:?}"))
    }
}

/// Returns a command that runs the binary under test, without the `BRUIT_` variables of this process.
pub fn command(args: &[&str]) -> Command {
    command_of(Path::new(env!("CARGO_BIN_EXE_bruit")), args)
}

/// Returns a command that runs `program`, such as a copy of the binary, without the `BRUIT_` variables of this process.
/// Its default key is [`key`], and it has a state folder that no other command has.
pub fn command_of(program: &Path, args: &[&str]) -> Command {
    static COMMANDS: AtomicU32 = AtomicU32::new(0);
    let mut command = Command::new(program);
    let state = HOME.join(format!("state-{}", COMMANDS.fetch_add(1, Ordering::Relaxed)));
    command.env("XDG_CONFIG_HOME", &*HOME).env("XDG_STATE_HOME", state).env_remove("STATE_DIRECTORY");
    for (name, _) in std::env::vars_os() {
        if name.to_string_lossy().starts_with("BRUIT_") {
            command.env_remove(name);
        }
    }
    command.args(args);
    command
}

/// Copies the binary under test to a path where other users can run it.
///
/// Another process does the copying. If this process had the copy open for writing while another test starts a child,
/// the child would inherit the descriptor, and the kernel refuses to run a file that is open for writing.
pub fn copy_binary(to: &Path) {
    let copied = Command::new("cp").arg(env!("CARGO_BIN_EXE_bruit")).arg(to).status();
    assert!(copied.expect("cp(1)").success(), "no room for a copy at {}", to.display());
}

/// Runs the binary under test with these arguments and this standard input until it ends.
pub fn bruit(args: &[&str], input: &str) -> Outcome {
    run(command(args), input)
}

/// Runs a command until it ends. Kills it and panics after [`PATIENCE`].
pub fn run(mut command: Command, input: &str) -> Outcome {
    let mut child =
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("the binary runs");
    let mut stdin = child.stdin.take().expect("a pipe");
    let mut stdout = child.stdout.take().expect("a pipe");
    let mut stderr = child.stderr.take().expect("a pipe");
    let input = input.to_owned();
    let feed = std::thread::spawn(move || drop(stdin.write_all(input.as_bytes())));
    let out = std::thread::spawn(move || {
        let mut text = String::new();
        stdout.read_to_string(&mut text).expect("text");
        text
    });
    let err = std::thread::spawn(move || {
        let mut text = String::new();
        stderr.read_to_string(&mut text).expect("text");
        text
    });
    let code = end_of(&mut child, PATIENCE).unwrap_or_else(|| {
        let _ = (child.kill(), child.wait());
        panic!("does not end")
    });
    feed.join().expect("no panic");
    Outcome { code, stdout: out.join().expect("no panic"), stderr: err.join().expect("no panic") }
}

/// Waits until the process ends, and returns its exit code. Returns `None` if it takes longer than `patience`.
pub fn end_of(child: &mut Child, patience: Duration) -> Option<i32> {
    let end = Instant::now() + patience;
    loop {
        if let Some(status) = child.try_wait().expect("our child") {
            return Some(status.code().unwrap_or(-1));
        }
        if Instant::now() > end {
            return None;
        }
        std::thread::sleep(Duration::from_millis(5));
    }
}

/// Waits until the condition `come_true` holds. Panics after [`PATIENCE`].
pub fn until(what: &str, mut come_true: impl FnMut() -> bool) {
    let began = Instant::now();
    while !come_true() {
        assert!(began.elapsed() < PATIENCE, "{what}: not within {PATIENCE:?}");
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// Creates an empty folder. Each test must use a different name.
pub fn scratch(name: &str) -> PathBuf {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("{name}-{}", std::process::id()));
    let _ = std::fs::remove_dir_all(&dir);
    std::fs::create_dir_all(&dir).expect("a folder of our own");
    dir
}

/// Writes a file into `dir`, and returns its path.
pub fn file_in(dir: &Path, name: &str, text: &str) -> String {
    let file = dir.join(name);
    std::fs::write(&file, text).expect("our own file");
    file.to_str().expect("a plain path").to_owned()
}

/// Sends the signal `name`, such as `TERM`, to all these processes at the same time.
pub fn signal(name: &str, pids: impl IntoIterator<Item = u32>) {
    let status =
        Command::new("kill").arg(format!("-{name}")).args(pids.into_iter().map(|pid| pid.to_string())).status();
    assert!(status.expect("kill(1)").success());
}

/// Reads a line with one JSON document.
fn json_line(lines: &mut impl BufRead) -> Value {
    let mut line = String::new();
    lines.read_line(&mut line).expect("a line");
    serde_json::from_str(&line).unwrap_or_else(|e| panic!("{e}: {line:?}"))
}

/// A process that is killed when this value is dropped.
pub struct Running(pub Child);

impl Running {
    pub fn start(command: &mut Command) -> Self {
        Self(command.spawn().expect("the binary runs"))
    }

    /// Starts a process, and returns it with its standard output.
    pub fn piped(command: &mut Command) -> (Self, BufReader<ChildStdout>) {
        let mut child = Self::start(command.stdout(Stdio::piped()));
        let lines = BufReader::new(child.0.stdout.take().expect("a pipe"));
        (child, lines)
    }

    /// Sends the process the signal `name`, such as `TERM`.
    pub fn signal(&self, name: &str) {
        signal(name, [self.0.id()]);
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // These calls fail only if the process has already ended.
        let _ = (self.0.kill(), self.0.wait());
    }
}

/// A running agent. Dropping this value kills the agent.
pub struct Agent {
    child: Running,
    /// The path of the agent's control socket.
    pub control: String,
    /// The address that the agent advertises.
    pub addr: String,
    /// The first log line of the agent.
    pub started: Value,
    lines: BufReader<ChildStdout>,
}

impl Agent {
    /// Starts an agent on a free loopback port, with its control socket in `dir`, and waits for its first log line.
    pub fn start(dir: &Path, name: &str, join: &[&str]) -> Self {
        Self::start_with(dir, name, join, &[])
    }

    /// Starts an agent as [`Agent::start`] does, and passes it the arguments `more` as well. It has a data folder only
    /// if they, or their configuration file, name one.
    pub fn start_with(dir: &Path, name: &str, join: &[&str], more: &[&str]) -> Self {
        let control = dir.join(format!("bruit-{name}.sock"));
        let control = control.to_str().expect("a plain path").to_owned();
        let mut args = vec!["agent", "--name", name, "--profile", "local", "--log-format", "json", "--cluster", "test"];
        if !more.contains(&"--bind") {
            args.extend(["--bind", "127.0.0.1:0"]);
        }
        let config = more.iter().skip_while(|word| **word != "--config").nth(1);
        let config = config.and_then(|path| std::fs::read_to_string(path).ok()).unwrap_or_default();
        if !more.iter().any(|word| word.starts_with("--data-dir")) && !config.contains("data_dir") {
            args.push("--in-memory");
        }
        args.extend(["--control", &control]);
        join.iter().for_each(|seed| args.extend(["--join", seed]));
        args.extend(more);
        let mut agent = command(&args);
        agent.stdin(Stdio::null());
        Self::run(agent, control)
    }

    /// Starts an agent with this command, which must make it log JSON. `control` is the path of its control socket.
    pub fn run(mut command: Command, control: String) -> Self {
        let (child, mut lines) = Running::piped(&mut command);
        // Close the descriptors that `command` holds for the child process, such as one end of a pseudo-terminal.
        drop(command);
        // Only warnings about seeds come before the line `started`.
        let started = loop {
            let mut line = String::new();
            lines.read_line(&mut line).expect("a line");
            match serde_json::from_str::<Value>(&line) {
                Ok(started) if started["event"] == "started" => break started,
                Ok(warning) if warning["message"].as_str().is_some_and(|text| text.starts_with("cannot resolve")) => {}
                Ok(_) | Err(_) => panic!("the agent has not started: {line:?}"),
            }
        };
        let addr = started["addr"].as_str().expect("an address").to_owned();
        Self { child, control, addr, started, lines }
    }

    /// Returns the process id of the agent.
    pub fn pid(&self) -> u32 {
        self.child.0.id()
    }

    /// Sends the agent the signal `name`, such as `TERM`.
    pub fn signal(&self, name: &str) {
        self.child.signal(name);
    }

    /// Sends several agents a signal at the same time, so that none of them sees the others change first.
    pub fn signal_all(agents: &[Self], name: &str) {
        signal(name, agents.iter().map(Self::pid));
    }

    /// Waits until the agent ends, and returns its exit code. Returns `None` after [`PATIENCE`].
    pub fn end(&mut self) -> Option<i32> {
        end_of(&mut self.child.0, PATIENCE)
    }

    /// Returns the next log line of the agent with this event, and skips the lines before it.
    pub fn log(&mut self, event: &str) -> Value {
        let parse = |line: String| serde_json::from_str(&line).unwrap_or_else(|e| panic!("{e}: {line:?}"));
        let found = self.read_log(|log| {
            log.lines().map(|line| parse(line.expect("a line"))).find(|doc: &Value| doc["event"] == event)
        });
        found.unwrap_or_else(|| panic!("the log has ended without `{event}`"))
    }

    /// Reads the rest of the log. Returns when the agent has ended.
    pub fn log_end(&mut self) {
        self.read_log(|log| log.read_to_string(&mut String::new())).expect("text");
    }

    /// Lets `read` wait for the log. Kills the agent and panics if that takes longer than [`LOG_WAIT`].
    fn read_log<T>(&mut self, read: impl FnOnce(&mut dyn BufRead) -> T) -> T {
        let (child, (done, is_done)) = (&mut self.child.0, mpsc::channel::<()>());
        std::thread::scope(|scope| {
            let watchdog = scope.spawn(move || {
                is_done.recv_timeout(LOG_WAIT) == Err(mpsc::RecvTimeoutError::Timeout) && child.kill().is_ok()
            });
            let result = {
                let _done = done;
                read(&mut self.lines)
            };
            assert!(!watchdog.join().expect("it does not panic"), "the log has not come within {LOG_WAIT:?}");
            result
        })
    }

    /// Waits until the condition of `bruit wait` is met, such as a number of members. Panics after [`TIMEOUT`].
    pub fn wait(&self, condition: &[&str]) {
        let out = self.ask(&[&["wait", "--timeout", TIMEOUT], condition].concat());
        assert_eq!(out.code, 0, "{condition:?}: {out:?}");
    }

    /// Runs a client command against this agent.
    pub fn ask(&self, args: &[&str]) -> Outcome {
        bruit(&[args, &["--control", &self.control]].concat(), "")
    }
}

/// Starts up to three agents, called `a`, `b` and `c`, and waits until they see each other.
pub fn cluster<const N: usize>(dir: &Path) -> [Agent; N] {
    join_all(|name, seeds| Agent::start(dir, name, seeds))
}

/// Starts agents as [`cluster`] does, through `start`, which gets the name of each and its seeds.
pub fn join_all<const N: usize>(start: impl Fn(&str, &[&str]) -> Agent) -> [Agent; N] {
    let mut first: Option<String> = None;
    let agents = std::array::from_fn(|nth| {
        let agent = start(["a", "b", "c"][nth], first.as_deref().as_slice());
        first.get_or_insert_with(|| agent.addr.clone());
        agent
    });
    agents.iter().for_each(|agent| agent.wait(&["--members", &N.to_string()]));
    agents
}

/// A client that speaks the protocol of the control socket directly.
pub struct Client(pub BufReader<UnixStream>);

impl Client {
    pub fn new(agent: &Agent) -> Self {
        let stream = UnixStream::connect(&agent.control).expect("the agent's socket");
        stream.set_read_timeout(Some(PATIENCE)).expect("not zero");
        Self(BufReader::new(stream))
    }

    pub fn send(&mut self, request: &str) {
        if let Err(error) = self.0.get_mut().write_all(format!("{request}\n").as_bytes()) {
            // An agent that refuses this client may have closed the connection already. Its answer still waits here.
            assert_eq!(error.kind(), ErrorKind::BrokenPipe, "the agent reads");
        }
    }

    pub fn line(&mut self) -> Value {
        json_line(&mut self.0)
    }

    pub fn ask(&mut self, request: &str) -> Value {
        self.send(request);
        self.line()
    }
}

/// A running `bruit subscribe --json` or `bruit watch --json` whose subscription has started.
pub struct Subscription {
    pub child: Running,
    pub lines: BufReader<ChildStdout>,
}

impl Subscription {
    pub fn start(name: &str, agent: &Agent, args: &[&str]) -> Self {
        Self::at(&agent.control, &[&[name], args].concat())
    }

    /// Runs a command that subscribes at the control socket `control`.
    pub fn at(control: &str, args: &[&str]) -> Self {
        let (child, lines) = Running::piped(&mut command(&[args, &["--json", "--control", control]].concat()));
        let mut subscription = Self { child, lines };
        assert_eq!(subscription.next()["event"], "subscribed");
        subscription
    }

    pub fn next(&mut self) -> Value {
        json_line(&mut self.lines)
    }

    pub fn end(&mut self) -> Option<i32> {
        end_of(&mut self.child.0, PATIENCE)
    }
}
