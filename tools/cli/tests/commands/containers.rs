//! Tests commands that run in a container of their own, beside an agent.

use std::path::Path;
use std::process::{Command, Stdio};

use crate::support::{Agent, PATIENCE, command_of, end_of, run, scratch, until};

/// Returns the command as process 1 of a new namespace, from which it cannot see the agent's process.
fn contained(args: &[&str]) -> Command {
    let container = ["--user", "--map-root-user", "--pid", "--fork", "--kill-child", env!("CARGO_BIN_EXE_bruit")];
    command_of(Path::new("unshare"), &[&container, args].concat())
}

/// Returns the processes whose parent is `parent`, each with the letter of its state.
fn children(parent: u32) -> Vec<(u32, char)> {
    let child = |entry: std::io::Result<std::fs::DirEntry>| {
        let stat = std::fs::read_to_string(entry.ok()?.path().join("stat")).ok()?;
        let mut fields = stat.rsplit_once(") ")?.1.split(' ');
        let (state, its_parent) = (fields.next()?.chars().next()?, fields.next()?.parse::<u32>().ok()?);
        (parent == its_parent).then_some((stat.split(' ').next()?.parse().ok()?, state))
    };
    std::fs::read_dir("/proc").expect("a list of processes").filter_map(child).collect()
}

#[test]
fn a_sidecar_reaches_its_agent() {
    let agent = Agent::start(&scratch("sidecar"), "a", &[]);
    agent.wait(&["--members", "1"]);
    let members = run(contained(&["members", "--control", &agent.control]), "");
    assert!(members.code == 0 && members.stdout.contains("alive"), "{members:?}");
    let doctor = run(contained(&["doctor", "--local", "--control", &agent.control]), "");
    assert!(doctor.stdout.contains("scheduler") && !doctor.stdout.contains("quota"), "it cannot know: {doctor:?}");
}

#[test]
fn answer_collects_orphans_and_ends_at_a_signal() {
    let agent = Agent::start(&scratch("answer-init"), "a", &[]);
    agent.wait(&["--members", "1"]);
    let mut answer = contained(&["answer", "t", "--control", &agent.control, "--", "sh", "-c", "sleep 9 & cat"]);
    let mut outer = answer.stdout(Stdio::null()).spawn().expect("unshare starts");
    for _ in 0..3 {
        until("it answers", || agent.ask(&["ask", "t", "hello"]).stdout.contains("hello"));
    }
    let (first, _) = children(outer.id())[0];
    until("no zombie is left", || children(first).iter().all(|(_, state)| *state != 'Z'));
    assert!(Command::new("sh").args(["-c", &format!("kill -s TERM {first}")]).status().expect("a shell").success());
    assert_eq!(end_of(&mut outer, PATIENCE), Some(143));
}
