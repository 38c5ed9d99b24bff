//! Runs the commands of the README in one shell, in their order. Also checks that each Rust program in the README is
//! the same as the last part of a file in `examples`.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use crate::support;
use crate::support::file_in;

/// A shell script that the test runs in place of cargo. It builds nothing, since the binary and the examples were built
/// together with this test.
const CARGO: &str = r#"#!/bin/sh
case "$*" in
build*|test*) exit ;;
run\ --release\ --example\ *)
    name=$4; shift 5
    [ -x "$EXAMPLES/$name" ] || "$REAL_CARGO" build --quiet --manifest-path "$ROOT/Cargo.toml" --example "$name" || exit
    exec "$EXAMPLES/$name" "$@" ;;
run\ --release\ --\ *) shift 3; exec bruit "$@" ;;
*) echo "the README calls cargo in a way that this test does not know: $*" >&2; exit 1 ;;
esac
"#;

/// Replaces the `sleep` of the README, which gives `bruit subscribe` a second to begin. A busy machine needs more time.
const SLEEP: &str = r#"
sleep() {
    until bruit info --json --control "$XDG_RUNTIME_DIR/bruit-c.sock" | grep -q '"topics":{"used":1,'; do
        command sleep 0.1
    done
}
"#;

/// Returns the language and the text of each code block in a page.
fn blocks(page: &str) -> Vec<(&str, &str)> {
    let mut parts = page.split("\n```").skip(1).step_by(2);
    std::iter::from_fn(|| parts.next()?.split_once('\n')).collect()
}

/// Replaces 127.0.0.1 by a loopback address that only this process uses. On 127.0.0.1, another test could already use
/// the ports of the README.
fn with_own_loopback_address(text: &str) -> String {
    let [_, high, middle, low] = std::process::id().to_be_bytes();
    text.replace("127.0.0.1:", &format!("127.{}.{middle}.{low}:", 100 + high))
}

#[test]
fn readme_commands_work_as_typed() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").canonicalize().expect("the repository");
    let readme = fs::read_to_string(root.join("README.md")).expect("the page");
    let bruit = Path::new(env!("CARGO_BIN_EXE_bruit"));
    let examples = bruit.with_file_name("examples");

    let mut typed = "set -eo pipefail\ntrap 'echo \"failed: $BASH_COMMAND\" >&2' ERR\n".to_owned();
    let mut programs = Vec::new();
    typed += SLEEP;
    for (language, text) in blocks(&readme) {
        match language {
            "sh" => typed += &format!("{text}\n"),
            "rust" => programs.push(text),
            other => panic!("nothing here runs a block of `{other}`: {text}"),
        }
    }
    for program in programs {
        let files = fs::read_dir(root.join("examples")).expect("the examples").flatten().map(|entry| entry.path());
        let same =
            |path: &std::path::PathBuf| fs::read_to_string(path).is_ok_and(|text| text.trim_end().ends_with(program));
        let example = files.into_iter().find(same);
        let example = example.unwrap_or_else(|| panic!("no file in examples/ ends with this program:\n{program}"));
        let name = example.file_stem().expect("a name").to_string_lossy().into_owned();
        assert!(typed.contains(&format!("--example {name} ")), "no command of the README runs the example {name}");
    }
    // A busy machine may need longer than the default of this command.
    typed = typed.replace("--wait 100%", &format!("--wait 100% --timeout {}", support::TIMEOUT));
    // Nor does `bruit answer` begin within a second there.
    let ask = "bruit ask upper hello --to a";
    typed = typed.replace(&format!("sleep 1\n{ask}"), &format!("until {ask}; do command sleep 0.1; done"));
    // Wait for the commands that the README starts in the background. They end by themselves, since their agents have
    // left.
    typed += "wait || true\n";

    let dir = support::scratch("readme");
    let release = dir.join("target/release");
    fs::create_dir_all(&release).expect("a folder of our own");
    symlink(bruit, release.join("bruit")).expect("a link in it");
    let cargo = file_in(&dir, "cargo", CARGO);
    fs::set_permissions(&cargo, fs::Permissions::from_mode(0o755)).expect("our own file");
    fs::write(dir.join("typed"), with_own_loopback_address(&typed)).expect("a file in it");

    let output = fs::File::create(dir.join("output")).expect("a file in it");
    let path = format!("{}:{}:{}", dir.display(), release.display(), std::env::var("PATH").unwrap_or_default());
    let mut shell = Command::new("bash");
    for (name, _) in std::env::vars_os().filter(|(name, _)| name.to_string_lossy().starts_with("BRUIT_")) {
        shell.env_remove(name);
    }
    shell.arg("typed").current_dir(&dir).stdin(Stdio::null()).process_group(0);
    shell.stdout(output.try_clone().expect("a descriptor")).stderr(output);
    shell.env("PATH", path).env("XDG_RUNTIME_DIR", &dir).env("EXAMPLES", examples);
    shell.env("ROOT", &root).env("REAL_CARGO", env!("CARGO"));
    let mut shell = shell.spawn().expect("bash runs");
    let code = support::end_of(&mut shell, Duration::from_secs(900));
    if code != Some(0) {
        // Kills the process group of the shell, which includes all agents that are still running.
        let _ = Command::new("kill").args(["-KILL", "--", &format!("-{}", shell.id())]).status();
        let _ = shell.wait();
    }
    let output = fs::read_to_string(dir.join("output")).expect("text");
    assert_eq!(code, Some(0), "{output}");
    let published =
        typed.lines().filter(|line| line.contains("bruit publish")).filter_map(|line| line.split('\'').nth(1));
    for said in published.chain(["visitor at 127.0.0.1:", "HELLO"]) {
        assert!(output.contains(said), "{said:?} was not printed:\n{output}");
    }
}
