//! Tests that every file and stream that a command reads has a limit, and that the refusal names cause and remedy.

use std::fs::{self, File};
use std::process::Command;

use crate::support::{Outcome, bruit, run, scratch};

/// Runs a line of the shell with little memory. `$0` is the binary under test.
fn shell(line: &str) -> Outcome {
    let mut command = Command::new("sh");
    command.args(["-c", &format!("ulimit -v 1000000; {line}"), env!("CARGO_BIN_EXE_bruit")]);
    run(command, "")
}

fn assert_refused(line: &str, code: i32, cause: &str) {
    let out = shell(line);
    assert!(out.code == code && out.stderr.contains(cause), "{line}: {out:?}");
    assert_eq!(out.stderr.lines().count(), 2, "{line}: a cause and a remedy: {out:?}");
}

#[test]
fn endless_inputs_are_refused() {
    let dir = scratch("inputs-endless");
    File::create(dir.join("experiments.md")).and_then(|file| file.set_len(2 << 30)).expect("a sparse file");
    let dir = dir.display();
    let cases = [
        ("$0 config check --config /dev/zero".to_owned(), 5, "more than 1048576 bytes"),
        (format!("$0 agent --config '{dir}/experiments.md'"), 5, "too long for a configuration"),
        ("$0 decode --key-file /dev/zero".to_owned(), 5, "more than 65536 bytes"),
        ("$0 keyring install - </dev/zero".to_owned(), 5, "too long for a key file"),
        ("$0 publish topic - </dev/zero".to_owned(), 1, "too long for a rumor"),
        ("$0 set key - </dev/zero".to_owned(), 1, "too long for a value"),
        ("$0 import /dev/zero".to_owned(), 1, "too long for a file of keys"),
        (format!("$0 import '{dir}/experiments.md'"), 1, "too long for a file of keys"),
        ("$0 decode /dev/zero".to_owned(), 1, "line 1 has more than 1048576 bytes"),
        (format!("$0 decode '{dir}/experiments.md'"), 1, "too long for a datagram"),
        (r"(printf '\377\376'; cat /dev/zero 2>&-) | $0 decode".to_owned(), 1, "too long for a text in UTF-16"),
        (format!("$0 sim all --out '{dir}'"), 1, "too long for a document of experiments"),
    ];
    for (line, code, cause) in cases {
        assert_refused(&line, code, cause);
    }
}

#[test]
fn folders_and_pipes_without_a_writer_are_refused() {
    let dir = scratch("inputs-kinds");
    let dir = dir.display();
    for (command, code) in [("config check --config", 5), ("decode --key-file", 5), ("decode", 1)] {
        assert_refused(&format!("$0 {command} '{dir}'"), code, "it is a folder");
    }
    assert_eq!(shell(&format!("mkfifo -m 600 '{dir}/pipe'")).code, 0);
    for command in ["config check --config", "decode --key-file"] {
        assert_refused(&format!("$0 {command} '{dir}/pipe'"), 5, "a pipe to which nothing was written");
    }
    let late = shell("(sleep 0.2; echo 'zone = \"late\"') | $0 config check --config /dev/stdin");
    assert!(late.code == 0 && late.stdout.contains("late"), "{late:?}");
}

#[test]
fn files_that_are_no_configuration_get_a_short_answer() {
    let file = scratch("inputs-other").join("other");
    let keys: String = (0..50_000).map(|n| format!("k{n} = 1\n")).collect();
    for (text, said) in
        [("x y\n".repeat(100_000), "more lines"), (keys, "keys are unknown"), ("x".repeat(1 << 20), "is not TOML")]
    {
        fs::write(&file, text).expect("a file");
        let out = bruit(&["config", "check", "--config", file.to_str().expect("a plain path")], "");
        assert!(out.code == 5 && out.stderr.len() < 50_000 && out.stderr.contains(said), "{said}: {:.500}", out.stderr);
    }
}

#[test]
fn typographic_characters_are_named() {
    for (text, said) in [("name =\u{a0}\"a\"\n", "U+00A0"), ("name = “a”\n", "U+201C")] {
        let out = bruit(&["config", "check", "--config", "/dev/stdin"], text);
        assert!(out.code == 5 && out.stderr.contains(said), "{out:?}");
    }
}
