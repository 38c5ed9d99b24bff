//! Runs the scripts in `contrib/load` on loopback, with stubs of the programs that start them on several hosts.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use serde_json::{Value, json};

use crate::support::{run, scratch};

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
    let mut command = Command::new("timeout");
    command.args(["50", program]);
    for (name, _) in std::env::vars_os().filter(|(name, _)| name.to_string_lossy().starts_with("BRUIT_")) {
        command.env_remove(name);
    }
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

#[test]
fn kubernetes_pods_print_one_report() {
    let dir = scratch("load-kubernetes");
    let manifest = fs::read_to_string(script_file("kubernetes.yaml")).expect("the manifest");
    let (_, script) = manifest.split_once("args:\n            - |\n").expect("the script of the container");
    let script: Vec<&str> = script.lines().map_while(|line| line.strip_prefix("              ")).collect();
    let hosts = hosts(2);
    let pods: Vec<_> = (0..AGENTS)
        .map(|index| {
            let mut pod = command("/bin/sh", &dir);
            pod.args(["-euc", &script.join("\n")]);
            pod.env("AGENTS", AGENTS.to_string()).env("LOAD", LOAD).env("JOB_COMPLETION_INDEX", index.to_string());
            pod.env("BRUIT_NAME", format!("bruit-load-{index}")).env("BRUIT_CLUSTER", "bruit-load");
            pod.env("BRUIT_BIND", format!("{hosts}.{}:4100", index + 1)).env("BRUIT_JOIN", format!("{hosts}.1"));
            pod.env("BRUIT_CONTROL", dir.join(format!("{index}.sock")));
            pod.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("a shell")
        })
        .collect();
    for (index, pod) in pods.into_iter().enumerate() {
        let out = pod.wait_with_output().expect("our child");
        let (stdout, stderr) = (String::from_utf8_lossy(&out.stdout), String::from_utf8_lossy(&out.stderr));
        assert!(out.status.success(), "{index}: {stdout}{stderr}");
        if index == 0 { check(&stdout) } else { assert_eq!(stdout, "", "{index}") }
    }
}
