//! Tests that every file and stream that a command reads has a limit, and that the refusal names cause and remedy.

use std::fs::{self, File};
use std::io::Write;

use crate::support::{Agent, Outcome, bruit, command, file_in, run, scratch};

/// Runs a line of the shell with little memory. `$0` is the binary under test.
fn shell(line: &str) -> Outcome {
    let mut command = crate::support::command_of("sh".as_ref(), &[]);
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
        (r"(printf '\377\376'; cat /dev/zero 2>&-) | $0 decode".to_owned(), 1, "too long for a datagram"),
        (format!("$0 sim all --out '{dir}'"), 1, "too long for a document of experiments"),
    ];
    for (line, code, cause) in cases {
        assert_refused(&line, code, cause);
    }
}

#[test]
fn folders_are_refused_and_pipes_are_read() {
    let dir = scratch("inputs-kinds");
    let dir = dir.display();
    for (command, code) in [("config check --config", 5), ("decode --key-file", 5), ("decode", 1)] {
        assert_refused(&format!("$0 {command} '{dir}'"), code, "it is a folder");
    }
    assert_eq!(shell(&format!("mkfifo -m 600 '{dir}/pipe'")).code, 0);
    let named = shell(&format!("(sleep 0.2; $0 keygen >'{dir}/pipe') & $0 config check --key-file '{dir}/pipe'"));
    assert_eq!(named.code, 0, "{named:?}");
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

#[test]
fn a_configuration_from_a_pipe_is_not_reloaded() {
    let control = scratch("inputs-pipe").join("a.sock").display().to_string();
    let (reader, mut writer) = std::io::pipe().expect("a pipe");
    writer.write_all(b"tags = { role = 'db' }").expect("room");
    drop(writer);
    let mut started = command(&["agent", "--bind", "127.0.0.1:0", "--log-format", "json", "--control", &control]);
    started.args(["--config", "/dev/stdin"]).stdin(reader);
    let agent = Agent::run(started, control);
    let out = agent.ask(&["reload"]);
    assert!(out.code == 5 && out.stderr.contains("can be read only once"), "{out:?}");
    assert_eq!(agent.ask(&["tags"]).stdout, "role=db\n");
}

#[test]
fn the_variable_for_the_configuration_loses_its_quotes() {
    let file = file_in(&scratch("inputs-quoted"), "a.toml", "zone = 'found'");
    let mut check = command(&["config", "check"]);
    check.env("BRUIT_CONFIG", format!("\"{file}\"\r"));
    let out = run(check, "");
    assert!(out.code == 0 && out.stdout.contains("found"), "{out:?}");
}

#[test]
fn the_variable_for_the_socket_loses_its_quotes() {
    let agent = Agent::start(&scratch("inputs-socket"), "a", &[]);
    let mut info = command(&["info"]);
    info.env("BRUIT_CONTROL", format!("'{}'", agent.control));
    assert_eq!(run(info, "").code, 0);
}

#[test]
fn paths_that_no_shell_has_read_get_their_cause() {
    let dir = scratch("inputs-paths");
    let commands = [
        ("config check --config", 5),
        ("decode --key-file", 5),
        ("decode", 1),
        ("import", 1),
        ("export", 1),
        ("keygen", 1),
        ("man --dir", 1),
        ("info --control", 3),
    ];
    for (words, code) in commands {
        for (path, cause) in [("~/x", "write the full path"), ("\"x\"/y", "has quotes"), ("$HOME/x", "has a variable")]
        {
            let mut command = command(&words.split(' ').collect::<Vec<_>>());
            command.arg(path).current_dir(&dir).env("BRUIT_CONTROL", "none.sock");
            let out = run(command, "");
            assert!(out.code == code && out.stderr.contains(cause), "{words} {path}: {out:?}");
        }
    }
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "other systems do not enforce `ulimit -v`")]
fn limits_beyond_the_memory_are_named() {
    let control = scratch("inputs-memory").join("a.sock");
    let agent = format!("agent --bind 127.0.0.1:0 --control '{}'", control.display());
    let cases = [
        ("BRUIT_LIMITS_STATE_BYTES=1073741824", "config check", "limits.state_bytes"),
        ("BRUIT_LIMITS_STATE_BYTES=1073741824", &agent, "limits.state_bytes"),
        ("BRUIT_LIMITS_RUMOR_BYTES=100000000 BRUIT_LOOPS=16", &agent, "limits.rumor_bytes"),
        ("BRUIT_LIMITS_MEMBERS=1048576 BRUIT_LIMITS_TEXT_BYTES=1000", &agent, "limits.members"),
        ("BRUIT_NET_RUMORS=1048576", &agent, "net.rumors"),
        ("BRUIT_NET_RUMORS=1048576", "config check", "net.rumors"),
    ];
    for (variables, command, setting) in cases {
        let out = shell(&format!("{variables} timeout 100 $0 {command}"));
        assert!(out.code == 5 && out.stderr.contains("MB of memory") && out.stderr.contains(setting), "{out:?}");
    }
}
