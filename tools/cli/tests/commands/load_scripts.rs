//! Runs `bruit load --agents` and the jobs in `contrib/load` on loopback, with stubs of the programs that start them on
//! several hosts.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use serde_json::{Value, json};

use crate::support::{self, Outcome, PATIENCE, Running, bruit, end_of, run, scratch, until};

const AGENTS: usize = 3;
const LOAD: &str = "--rate 100 --duration 200ms --json";

fn script_file(file: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../contrib/load").join(file)
}

/// Returns the first three bytes of the addresses for one test. Every address of 127.0.0.0/8 is on this host, so that
/// each agent can use the same port, as on hosts of its own.
fn hosts(test: u8) -> String {
    format!("127.{}.{test}", 1 + std::process::id() % 250)
}

/// Returns a command that finds the binary under test and the programs in `dir`, without the `BRUIT_` variables of this
/// process. It ends the program and its agents after 50 seconds.
fn command(program: &str, dir: &Path) -> Command {
    let binary = Path::new(env!("CARGO_BIN_EXE_bruit")).parent().expect("a folder");
    let path = std::env::var("PATH").unwrap_or_default();
    let mut command = crate::support::command_of("timeout".as_ref(), &[]);
    command.args(["50", program]);
    command.env("PATH", format!("{}:{}:{path}", dir.display(), binary.display()));
    command
}

fn check(document: &str) {
    let doc: Value = serde_json::from_str(document).unwrap_or_else(|e| panic!("{e}: {document:?}"));
    let delivered = (&doc["nodes"], &doc["published"], &doc["delivered"], &doc["silent"]);
    assert_eq!(delivered, (&json!(AGENTS), &json!(20), &json!(40), &json!([])), "{doc}");
}

#[test]
fn slurm_script_prints_one_report() {
    let dir = scratch("load-slurm");
    let hosts = hosts(1);
    let stubs = [
        (
            "scontrol",
            format!(
                "case $* in\n'show hostnames nodes') printf '%s\\n' c1 c2 c3 ;;\n\
                 'show node c1') echo NodeName=c1 NodeAddr={hosts}.1 NodeHostName=n1 ;;\n*) exit 1 ;;\nesac\n"
            ),
        ),
        (
            "srun",
            format!(
                "while [[ $1 == --* ]]; do shift; done\nexport SLURM_NTASKS={AGENTS}\nfor i in 0 1 2; do\n  \
                 SLURM_PROCID=$i BRUIT_BIND={hosts}.$((i + 1)):20007 \"$@\" &\n  tasks+=($!)\ndone\n\
                 for task in \"${{tasks[@]}}\"; do wait \"$task\"; done\n"
            ),
        ),
    ];
    for (name, text) in stubs {
        let path = dir.join(name);
        fs::write(&path, format!("#!/usr/bin/env bash\nset -e\n{text}")).expect("a folder of our own");
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).expect("our file");
    }
    let mut script = command("bash", &dir);
    script.arg(script_file("slurm.sh")).args(LOAD.split(' ')).env("TMPDIR", &dir);
    script.env("SLURM_JOB_ID", "7").env("SLURM_JOB_NODELIST", "nodes");
    let out = run(script, "");
    assert_eq!(out.code, 0, "{out:?}");
    check(&out.stdout);
    let left = fs::read_dir(&dir).expect("a folder of our own").count();
    assert_eq!(left, 2, "only the stubs remain");
}

/// A task of a job, which is killed when this value is dropped.
struct Task {
    child: Running,
    control: PathBuf,
}

impl Task {
    /// Starts the task with this index in the cluster of one test.
    fn start(dir: &Path, (test, index): (u8, usize), args: &[&str]) -> Self {
        let (hosts, control) = (hosts(test), dir.join(format!("{index}.sock")));
        let mut task = support::command(args);
        task.env("BRUIT_NAME", format!("task-{index}")).env("BRUIT_CLUSTER", "bruit-load");
        task.env("BRUIT_BIND", format!("{hosts}.{}:4100", index + 1)).env("BRUIT_JOIN", format!("{hosts}.1"));
        task.env("BRUIT_CONTROL", &control).stdin(Stdio::null());
        let file = |ending| fs::File::create(control.with_extension(ending)).expect("a folder of our own");
        Self { child: Running::start(task.stdout(file("out")).stderr(file("err"))), control }
    }

    /// Starts all tasks of a job, and waits until they count rumors.
    fn start_all(dir: &Path, test: u8, duration: &str) -> [Self; AGENTS] {
        let args = ["load", "--cluster", "--agents", "3", "--rate", "10", "--duration", duration];
        let tasks = [0, 1, 2].map(|index| Self::start(dir, (test, index), &args));
        until("the agents count", || tasks[1..].iter().all(Self::counts));
        tasks
    }

    fn counts(&self) -> bool {
        let info = bruit(&["info", "--json", "--control", self.control.to_str().expect("a plain path")], "");
        info.code == 0 && info.json()["limits"]["topics"]["used"] == 1
    }

    fn end(mut self) -> Outcome {
        let code = end_of(&mut self.child.0, PATIENCE).expect("the task ends");
        assert!(!self.control.exists(), "the socket remains");
        let text = |ending| fs::read_to_string(self.control.with_extension(ending)).expect("our own file");
        Outcome { code, stdout: text("out"), stderr: text("err") }
    }

    fn fails(self, code: i32, cause: &str) -> Outcome {
        let out = self.end();
        assert!(out.code == code && out.stderr.contains(cause), "{out:?}");
        out
    }
}

#[test]
fn kubernetes_pods_print_one_report() {
    let dir = scratch("load-kubernetes");
    let manifest = fs::read_to_string(script_file("kubernetes.yaml")).expect("the manifest");
    let args = manifest.lines().find_map(|line| line.trim().strip_prefix("args: [")).expect("the arguments");
    let (args, _) = args.split_once(", \"4\", --rate").expect("the number of agents, and then the load");
    let agents = AGENTS.to_string();
    let args: Vec<&str> = args.split(", ").chain([agents.as_str()]).chain(LOAD.split(' ')).collect();
    let pods: Vec<Task> = (0..AGENTS).map(|index| Task::start(&dir, (2, index), &args)).collect();
    for (index, pod) in pods.into_iter().enumerate() {
        let out = pod.end();
        assert_eq!((out.code, out.stderr.as_str()), (0, ""), "{index}: {out:?}");
        if index == 0 { check(&out.stdout) } else { assert_eq!(out.stdout, "", "{index}") }
    }
}

#[test]
fn all_tasks_fail_if_the_publisher_is_ended() {
    let [publisher, others @ ..] = Task::start_all(&scratch("load-job-publisher"), 3, "1h");
    publisher.child.signal("TERM");
    assert_eq!(publisher.fails(3, "agent").stdout, "");
    for task in others {
        task.fails(3, "the publisher `task-0` has gone without a complete report");
    }
}

#[test]
fn all_tasks_fail_if_a_member_dies() {
    let [publisher, member, killed] = Task::start_all(&scratch("load-job-member"), 4, "8s");
    drop(killed);
    let out = publisher.fails(4, "the report lacks 1 of 3 agents, among them `task-2`");
    assert!(out.stdout.starts_with("2 agents, of which task-0 publishes"), "{out:?}");
    member.fails(3, "the publisher `task-0` has gone");
}

#[test]
fn a_surplus_task_is_refused() {
    let dir = scratch("load-job-surplus");
    let _running = Task::start_all(&dir, 6, "1h");
    let surplus = Task::start(&dir, (6, AGENTS), &["load", "--cluster", "--agents", "3"]);
    surplus.fails(4, "the cluster has 4 members, but --agents is 3");
}

#[test]
fn the_publisher_waits_until_all_members_are_ready() {
    let dir = scratch("load-job-ready");
    let member = Task::start(&dir, (7, 1), &["agent"]);
    let publisher = Task::start(&dir, (7, 0), &["load", "--cluster", "--agents", "2", "--duration", "1h"]);
    let control = member.control.to_str().expect("a plain path");
    until("the publisher is ready", || {
        bruit(&["members", "--json", "--control", control], "").stdout.contains("ready-for-load")
    });
    // The publisher looks at the members twice a second.
    std::thread::sleep(std::time::Duration::from_millis(1_500));
    assert!(!member.counts() && !publisher.counts());
    assert_eq!(bruit(&["tags", "--set", "ready-for-load=yes", "--control", control], "").code, 0);
    until("the member counts", || member.counts());
}

#[test]
fn a_task_says_why_it_cannot_begin() {
    let dir = scratch("load-job-alone");
    let args = ["load", "--cluster", "--agents", "2", "--timeout", "200ms"];
    Task::start(&dir, (5, 0), &args).fails(4, "this agent knows 1 of 2 agents after 200ms");
    let _taken = std::net::UdpSocket::bind(format!("{}.1:4100", hosts(5))).expect("an address of our own");
    Task::start(&dir, (5, 0), &args).fails(1, "in use");
    for wrong in [
        "--agents 2",
        "--agents 2 --find-max",
        "--timeout 1s --find-max",
        "--cluster --agents 1",
        "--cluster --timeout 1s",
    ] {
        let args: Vec<&str> = ["load"].into_iter().chain(wrong.split(' ')).collect();
        assert_eq!(bruit(&args, "").code, 2, "{wrong}");
    }
}
