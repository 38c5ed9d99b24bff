//! Tests the exit codes and messages for mistakes of the user, and commands that need no running agent.

use serde_json::json;

use crate::support::{self, bruit, command, file_in, run, scratch};

#[test]
fn invalid_command_lines_exit_with_2() {
    let cases: [&[&str]; 11] = [
        &[],
        &["frobnicate"],
        &["agent", "--bind", "nowhere"],
        &["agent", "--tag", "novalue"],
        &["agent", "--profile", "moon"],
        &["agent", "--http", "127.0.0.1"],
        &["agent", "--state-dir", "d"],
        &["wait"],
        &["wait", "--members", "2", "--state", "zombie"],
        &["join"],
        &["demo", "--nodes", "2"],
    ];
    for args in cases {
        let out = bruit(args, "");
        assert_eq!(out.code, 2, "{args:?}: {out:?}");
        assert!(!out.stderr.is_empty(), "{args:?}");
    }
}

#[test]
fn counters_take_only_whole_numbers() {
    let control = scratch("add-fraction").join("none.sock");
    let cases = [
        ("1.5", 2, "counters are whole numbers"),
        ("-0.5", 2, "counters are whole numbers"),
        ("9223372036854775808", 2, "a whole number from -9223372036854775808 to 9223372036854775807"),
        ("-9223372036854775808", 3, "none.sock"),
    ];
    for (number, code, said) in cases {
        let out = bruit(&["set", "hits", "--add", number, "--control", control.to_str().expect("a plain path")], "");
        assert!(out.code == code && out.stderr.contains(said), "{number}: {out:?}");
    }
}

#[test]
fn wrong_words_get_the_right_ones() {
    let state = bruit(&["members", "--state", "failed"], "").stderr;
    assert!(state.contains("dead") && !state.contains("similar"), "`alive` is no tip for it: {state}");
    assert!(bruit(&["memebrs"], "").stderr.contains("'members'"));
}

#[test]
fn help_lists_the_commands_in_groups() {
    let help = bruit(&["--help"], "").stdout;
    for part in
        ["<COMMAND>\n\nEveryday commands:\n  agent ", "\n\nMembership:\n  join ", "\n\nOptions:\n", "Exit codes"]
    {
        assert!(help.contains(part), "{part}: {help}");
    }
    for other in [bruit(&["-h"], "").stdout, bruit(&["help"], "").stdout, bruit(&[], "").stderr] {
        assert_eq!(other, help);
    }
    let out = bruit(&["help", "members"], "");
    assert!(out.code == 0 && out.stdout.starts_with("List the members"), "{out:?}");
}

#[test]
fn invalid_configurations_exit_with_5() {
    let dir = scratch("config");
    let file = dir.join("bruit.toml");
    let path = file.to_str().expect("a plain path");
    let cases = [
        (
            "[protocol]\nprob_interval = \"1s\"\n",
            ":2: unknown key `protocol.prob_interval`; the nearest is `protocol.probe_interval`",
        ),
        ("bind = 4100\n", ":1: bind: an address and port like \"10.0.0.1:4100\" is expected, not `4100`"),
        ("name = \n", ":1: "),
        ("[protocol]\nfanout = 99\n", "protocol.fanout is 99; it can be 1 to 16"),
        ("[net]\nbatch = 0\n", "net.batch is 0; it can be 1 to 1024"),
        ("[protocol]\nack_ceiling = \"9s\"\n", "protocol.ack_ceiling (9s) is above protocol.probe_interval (1s)"),
        ("name = \"\"\n", ":1: name is empty; it can have 1 to 64 bytes"),
    ];
    for (text, said) in cases {
        std::fs::write(&file, text).expect("a file in our folder");
        for args in [&["config", "check", "--config", path][..], &["agent", "--bind", "127.0.0.1:0", "--config", path]]
        {
            let out = bruit(args, "");
            assert_eq!(out.code, 5, "{text:?} {args:?}: {out:?}");
            assert!(out.stderr.contains(said), "{text:?}: {}", out.stderr);
        }
    }
    assert_eq!(bruit(&["config", "check", "--config", "/nonexistent/x.toml"], "").code, 5);
}

#[test]
fn config_check_shows_values_and_origins() {
    let dir = scratch("check");
    let file = file_in(&dir, "bruit.toml", "zone = \"eu\"\n\n[protocol]\nhelpers = 2\n");
    let mut check = command(&["config", "check", "--json", "--changed", "--name", "n", "--config"]);
    check.arg(&file).env("BRUIT_LEAVE_TIMEOUT", "7s").env("BRUIT_PROFIL", "wan");
    let doc = run(check, "").json();
    assert_eq!((&doc["schema"], &doc["valid"]), (&json!(1), &json!(true)));
    let keys = doc["keys"].as_array().expect("a list");
    let rows: Vec<[&str; 3]> =
        keys.iter().map(|k| ["key", "value", "from"].map(|f| k[f].as_str().expect("text"))).collect();
    assert_eq!(
        rows,
        [
            ["name", "n", "flag"],
            ["zone", "eu", "file, line 1"],
            ["leave_timeout", "7s", "BRUIT_LEAVE_TIMEOUT"],
            ["protocol.helpers", "2", "file, line 4"],
        ]
    );
    assert!(doc["warnings"][0].as_str().is_some_and(|w| w.contains("the nearest name is BRUIT_PROFILE")), "{doc}");
    assert!(doc["memory_bytes"].as_u64().is_some_and(|n| n > 100_000));
}

#[test]
fn wait_may_start_before_its_agent() {
    let dir = scratch("early");
    let control = dir.join("bruit-a.sock");
    let mut wait = command(&["wait", "--members", "1", "--control"]).arg(&control).spawn().expect("the binary runs");
    // `wait` must not give up while there is no agent. In 300 ms, it normally tries to connect at least once. On a
    // slower machine, it may not have tried yet, and this check proves little.
    assert_eq!(support::end_of(&mut wait, std::time::Duration::from_millis(300)), None, "it has given up");
    let _agent = support::Agent::start(&dir, "a", &[]);
    assert_eq!(support::end_of(&mut wait, support::PATIENCE), Some(0));
}

#[test]
fn closed_output_is_no_failure() {
    let mut child = command(&["man"]).stdout(std::process::Stdio::piped()).spawn().expect("the binary runs");
    drop(child.stdout.take());
    assert_eq!(support::end_of(&mut child, support::PATIENCE), Some(0));
}

#[test]
fn completions_and_manual_pages_exist() {
    for shell in ["bash", "zsh", "fish"] {
        let out = bruit(&["completions", shell], "");
        assert!(out.code == 0 && out.stdout.contains("members"), "{shell}");
    }
    for page in [&["man"][..], &["man", "agent"], &["man", "config", "check"]] {
        let out = bruit(page, "");
        assert!(out.code == 0 && out.stdout.contains(".SH NAME"), "{page:?}: {out:?}");
    }
    assert_eq!(bruit(&["man", "nothing"], "").code, 2);
}

#[test]
fn all_manual_pages_are_written_at_once() {
    let dir = scratch("man").join("man1");
    let out = bruit(&["man", "--dir", dir.to_str().expect("a plain path")], "");
    assert_eq!(out.code, 0, "{out:?}");
    let page = |name: &str| std::fs::read_to_string(dir.join(name)).unwrap_or_else(|error| panic!("{name}: {error}"));
    assert!(page("bruit.1").contains(".SH \"EXIT STATUS\"") && !page("bruit.1").contains("EXTRA"));
    assert!(page("bruit-config-check.1").contains("changed") && page("bruit-load.1").contains("publishers"));
    assert!(!dir.join("bruit-help.1").exists());
}

#[test]
fn http_addresses_are_explained() {
    for (given, advice) in [("9464", "write 127.0.0.1:9464"), (":80", "0.0.0.0:80"), ("web:80", "as in 127.0.0.1:9464")]
    {
        let out = bruit(&["config", "check", "--http", given], "");
        assert!(out.code == 2 && out.stderr.contains(advice) && !out.stderr.contains("4100"), "{out:?}");
    }
}

#[test]
fn commas_separate_seeds_but_not_tags() {
    let out = bruit(&["config", "check", "--json", "--join", "127.0.0.1:1, 127.0.0.1:0", "--tag", "a=1,b=2"], "");
    assert!(out.code == 5 && out.stderr.contains("`127.0.0.1:0` has port 0"), "{out:?}");
    let out = bruit(&["config", "check", "--json", "--join", "127.0.0.1:1,127.0.0.1:2", "--tag", "a=1,b=2"], "");
    let warning = r#""a" is one tag with the value "1,b=2"; for several tags, give each by itself"#;
    assert_eq!(out.json()["warnings"], json!([warning]));
}

#[test]
fn the_check_predicts_the_memory_of_the_agent() {
    let agent = support::Agent::start(&scratch("predicted"), "a", &[]);
    let predicted = bruit(&["config", "check", "--json", "--profile", "local", "--in-memory"], "").json();
    let [predicted, used] = [predicted, agent.ask(&["info", "--json"]).json()].map(|it| it["memory_bytes"].as_u64());
    assert!(
        predicted.zip(used).is_some_and(|(predicted, used)| predicted.abs_diff(used) < used / 100),
        "{predicted:?}"
    );
}
