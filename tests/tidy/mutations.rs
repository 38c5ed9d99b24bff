//! Checks the patches in `tests/mutations`. Each patch plants a bug, which a certain check or test must find. The patches must
//! still apply, and docs/rules.md must list each of them with its test. `.ci/mutations` applies them and runs these
//! tests.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

fn patches() -> Vec<PathBuf> {
    let folder = fs::read_dir(root().join("tests/mutations")).expect("the folder is there");
    let mut all: Vec<PathBuf> = folder.map(|entry| entry.expect("a readable folder").path()).collect();
    all.sort();
    assert!(!all.is_empty());
    all
}

#[test]
fn each_patch_applies() {
    if Command::new("git").arg("--version").stdout(Stdio::null()).status().is_err() {
        crate::not_run::not_run("there is no git here");
        return;
    }
    for patch in patches() {
        let mut git = Command::new("git");
        let applies = git.args(["apply", "--check"]).arg(&patch).current_dir(root()).status().expect("it runs");
        assert!(applies.success(), "{} does not apply any more", patch.display());
    }
}

#[test]
fn rules_page_lists_every_patch() {
    let rules = fs::read_to_string(root().join("docs/rules.md")).expect("it is there");
    for patch in patches() {
        let text = fs::read_to_string(&patch).expect("it is text");
        let name = patch.file_stem().and_then(|name| name.to_str()).expect("a plain name");
        let mut lines = text.lines();
        let mut next = || lines.next().and_then(|line| line.split_once(": ")).expect("what it is stands above it");
        let ((rule, bug), (_, seeds), (_, check)) = (next(), next(), next());
        let row = format!("| {rule} | `{name}` | {bug} |");
        let row = rules.lines().find(|line| line.starts_with(&row));
        let found = format!("| {seeds} | {check} |");
        assert!(
            row.is_some_and(|row| row.ends_with(&found)),
            "{name}: {rule} {bug}, found by {check} in the seeds {seeds}"
        );
    }
}
