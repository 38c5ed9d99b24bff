//! Tests the priorities of the lines that go to the journal of systemd. A file stands for its stream.

use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use crate::support::{PATIENCE, Running, bruit, command, end_of, scratch, until};

/// A configuration with two mistakes, whose text tries to begin lines of its own.
const MISTAKES: &str = "leave_timeout = \"\\n<0>forged\"\n\"\\u0000<0>forged\" = 1\n";

/// Starts an agent with the file `a.toml`. Its output goes to the returned file, and `journal` is the journal.
fn start(dir: &Path, journal: &str, args: &[&str]) -> (Running, PathBuf) {
    let output = dir.join("output");
    let stream = File::create(&output).expect("a file");
    let journal = fs::metadata(dir.join(journal)).expect("it exists");
    let mut agent = command(&["agent", "--name", "a", "--bind", "127.0.0.1:0", "--config", "a.toml"]);
    agent.args(["--control", "a.sock"]).args(args).current_dir(dir);
    agent.env("JOURNAL_STREAM", format!("{}:{}", journal.dev(), journal.ino()));
    agent.stdin(Stdio::null()).stdout(stream.try_clone().expect("a descriptor")).stderr(stream);
    (Running::start(&mut agent), output)
}

/// Returns the log of an agent that logs its start with a line feed in a path, a warning and an error.
fn log(name: &str, journal: &str, args: &[&str]) -> String {
    let dir = scratch(name);
    let (file, control) = (dir.join("a.toml"), dir.join("a.sock"));
    fs::write(&file, "").expect("a file");
    fs::create_dir(dir.join("data\n<0>forged")).expect("a folder");
    let (_agent, output) = start(&dir, journal, &[args, &["--data-dir", "data\n<0>forged"]].concat());
    let ask = |args: &[&str]| bruit(&[args, &["--control", control.to_str().expect("a plain path")]].concat(), "").code;
    until("the agent answers", || ask(&["info"]) == 0);
    for (text, code) in [("zone = \"eu\"", 0), (MISTAKES, 5)] {
        fs::write(&file, text).expect("a file");
        assert_eq!(ask(&["reload"]), code);
    }
    let log = || fs::read_to_string(&output).expect("text");
    until("all is logged", || log().contains("unknown key"));
    log()
}

#[test]
fn each_line_has_the_priority_of_its_message() {
    for format in ["text", "json"] {
        let log = log(&format!("journal-{format}"), "output", &["--log-format", format]);
        let priorities = [("started", "<6>"), ("restart: zone", "<4>"), ("a.toml:1", "<3>"), ("a.toml:2", "<3>")];
        for (part, prefix) in priorities {
            assert!(log.lines().any(|line| line.contains(part) && line.starts_with(prefix)), "{part}: {log}");
        }
        assert!(log.lines().all(|line| matches!(line.get(..3), Some("<3>" | "<4>" | "<6>"))), "{log}");
        let is_whole = |line: &str| ["started", "a.toml:", "--data-dir:"].iter().any(|part| line.contains(part));
        assert!(log.lines().filter(|line| line.contains("forged")).all(is_whole) && !log.contains('\0'), "{log}");
    }
}

#[test]
fn other_streams_get_no_priorities() {
    let log = log("journal-inherited", "a.toml", &[]);
    assert!(log.lines().all(|line| !line.starts_with('<')), "{log}");
}

#[test]
fn a_failed_start_is_an_error() {
    let long = "<0>".repeat(20_000);
    for (text, args, code) in [(MISTAKES, &[][..], 5), ("", &["--profile", &long], 2), ("", &["--profile", "moon"], 2)]
    {
        let dir = scratch("journal-start");
        fs::write(dir.join("a.toml"), text).expect("a file");
        let (mut agent, output) = start(&dir, "output", args);
        assert_eq!(end_of(&mut agent.0, PATIENCE), Some(code));
        let log = fs::read_to_string(output).expect("text");
        assert!(log.starts_with("<3>error: ") && log.lines().count() > 1, "{log}");
        assert!(log.lines().skip(1).all(|line| line.starts_with("<3>  ")), "{log}");
        assert!(log.lines().all(|line| line.len() < 48 << 10), "the journal would split a line");
    }
}
