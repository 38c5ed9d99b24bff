//! Tests `bruit export` and `bruit import` with real agents.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};

use crate::support::{Agent, Outcome, TIMEOUT, bruit, cluster, file_in, scratch};

/// An export in version 1 of the format. Never change this file: every later version must import it whole.
const SAMPLE: &str = include_str!("../golden/keys-1.jsonl");

fn import(agent: &Agent, text: &str, more: &[&str]) -> Outcome {
    bruit(&[&["import", "--json", "--control", &agent.control], more].concat(), text)
}

/// Imports a text that must be accepted. Returns the numbers of created, changed, unchanged and expired keys.
fn imported(agent: &Agent, text: &str) -> [u64; 4] {
    let out = import(agent, text, &[]);
    assert_eq!(out.code, 0, "{out:?}");
    ["created", "changed", "unchanged", "expired"].map(|name| out.json()[name].as_u64().expect("a number"))
}

/// Returns the lines of an export that are keys.
fn exported(agent: &Agent) -> Vec<String> {
    let out = agent.ask(&["export"]);
    assert_eq!(out.code, 0, "{out:?}");
    out.stdout.lines().skip(1).map(str::to_owned).collect()
}

fn with_limits(dir: &Path, limits: &str) -> Agent {
    let config = file_in(dir, "limits.toml", &format!("[limits]\n{limits}"));
    Agent::start_with(dir, "a", &[], &["--config", &config])
}

#[test]
fn the_first_format_is_imported_whole_and_once() {
    let dir = scratch("export-sample");
    let [a, b] = cluster(&dir);
    let lasting: Vec<&str> = SAMPLE.lines().skip(1).filter(|line| !line.contains("expires")).collect();
    let keys = lasting.len() as u64;
    assert_eq!(import(&a, SAMPLE, &["--dry-run"]).json()["created"], keys);
    assert_eq!(exported(&a), [""; 0]);
    assert_eq!(imported(&a, SAMPLE), [keys, 0, 0, 2]);
    assert_eq!(imported(&b, SAMPLE), [0, 0, keys, 2], "the first import has waited for the other member");
    assert_eq!(import(&a, SAMPLE, &["--wait", "100%"]).json()["writes"], 0);
    assert_eq!(exported(&b), lasting);

    // A conflict also returns after it was settled.
    assert_eq!(b.ask(&["set", "mode", "lax"]).code, 0);
    assert_eq!(imported(&b, SAMPLE), [0, 1, keys - 1, 2]);
    assert_eq!(exported(&b), lasting);
}

/// An agent of that commit has written the folder and the export, after a fold. Never change these files.
#[test]
fn the_folder_and_the_export_of_aecdbd24_open_whole() {
    let (dir, sample) =
        (scratch("export-released"), Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden/aecdbd24"));
    let export = fs::read_to_string(sample.join("export.jsonl")).expect("it is committed");
    let keys: Vec<&str> = export.lines().skip(1).collect();
    let config = file_in(&dir, "limits.toml", "[limits]\nstate_value = 16000");
    let config = ["--config", &config];
    fs::create_dir(dir.join("a")).expect("our own folder");
    for file in ["state-a", "state-b"] {
        fs::copy(sample.join(file), dir.join("a").join(file)).expect("it is committed");
    }
    let a = crate::data_folder::start(&dir, "a", &[], &[&config[..], &["--tag", "role=db"]].concat());
    assert_eq!(exported(&a), keys);
    assert!(a.ask(&["keys"]).stdout.contains("rack"), "a durable attribute of a former member");
    assert_eq!(a.ask(&["tags"]).stdout, "role=db\nstate=draining\n");

    let empty = Agent::start_with(&dir, "empty", &[], &config);
    let out = import(&empty, &export, &[]);
    assert!(out.json()["created"] == keys.len(), "{out:?}");
    assert_eq!(exported(&empty), keys);
    assert_eq!(import(&empty, &export, &[]).json()["writes"], 0, "no counter is new");
}

#[test]
fn an_import_writes_the_differences() {
    let dir = scratch("export-differences");
    let [a] = cluster(&dir);
    let before = r#"{"key":"c","rule":"counter","value":9223372036854775807}
        {"key":"d","rule":"counter","value":50}
        {"key":"l","rule":"latest","value":"x"}
        {"key":"m","rule":"max","value":10}
        {"key":"n","rule":"min","value":10}
        {"key":"s","elements":["a",1.50]}"#;
    assert_eq!(imported(&a, before), [6, 0, 0, 0]);
    let after = r#"{"key":"c","rule":"counter","value":-9223372036854775808}
        {"key":"d","rule":"counter","value":"36"}
        {"key":"l","value":true}
        {"key":"m","rule":"max","value":9}
        {"key":"n","value":9}
        {"key":"s","elements":["b"]}"#;
    // Several imports at one agent may run at the same time.
    std::thread::scope(|scope| (0..3).for_each(|_| drop(scope.spawn(|| imported(&a, after)))));
    assert_eq!(imported(&a, after), [0, 0, 6, 0]);
    let values = ["c", "d", "l", "m", "n", "s"].map(|key| a.ask(&["get", key]).stdout);
    assert_eq!(values, ["-9223372036854775808\n", "36\n", "true\n", "10\n", "9\n", "1.50\na\nb\n"]);
}

#[test]
fn a_time_to_live_goes_on_in_a_backup() {
    let dir = scratch("export-ttl");
    let (a, other) = (Agent::start(&dir, "a", &[]), Agent::start(&dir, "other", &[]));
    let seed = r#"{"key":"lease","value":"a","ttl":"10h"}"#;
    assert_eq!([imported(&a, seed), imported(&a, seed)], [[1, 0, 0, 0], [0, 0, 1, 0]]);
    let path = file_in(&dir, "backup.jsonl", "the previous backup");
    assert_eq!(a.ask(&["export", &path, "--json"]).json()["keys"], 1);
    assert_eq!(imported(&other, &fs::read_to_string(&path).expect("a file")), [1, 0, 0, 0]);
    let ttl = other.ask(&["get", "lease", "--json"]).json()["ttl_ms"].as_u64().expect("a time to live");
    assert!((35_000_000..=36_001_000).contains(&ttl), "{ttl}");
    assert_eq!(imported(&other, r#"{"key":"lease","value":"a"}"#), [0, 1, 0, 0]);
    assert_eq!(other.ask(&["get", "lease", "--json"]).json()["ttl_ms"], Value::Null);
}

#[test]
fn a_counter_keeps_its_lasting_and_its_expiring_amounts() {
    let (dir, other_dir) = (scratch("export-counters"), scratch("export-counters-again"));
    let ([a], [b]) = (cluster(&dir), cluster(&other_dir));
    for args in
        [&["window", "--add", "3", "--ttl", "1h"][..], &["both", "--add", "5"], &["both", "--add", "2", "--ttl", "1h"]]
    {
        assert_eq!(a.ask(&[&["set"], args].concat()).code, 0);
    }
    let text = exported(&a).join("\n");
    assert_eq!((imported(&b, &text), imported(&b, &text)), ([2, 0, 0, 0], [0, 0, 2, 0]));
    let keys: Vec<Value> = exported(&b).iter().map(|line| serde_json::from_str(line).expect("JSON")).collect();
    let parts = keys.iter().map(|key| (key["value"].as_str(), key["lasting"].as_str(), key["expires"].is_string()));
    assert_eq!(parts.collect::<Vec<_>>(), [(Some("7"), Some("5"), true), (Some("3"), None, true)]);
    let listed = b.ask(&["keys"]).stdout;
    let row = |key| listed.lines().find(|line| line.starts_with(key)).expect("a row").trim_end();
    assert!(
        row("both").contains("1 writer ") && row("both").ends_with('-') && !row("window").ends_with('-'),
        "{listed}"
    );

    let lasts = |ttl| json!({"key": "k", "rule": "counter", "value": "5", "ttl": ttl}).to_string();
    assert_eq!((imported(&b, &lasts("1h")), imported(&b, &lasts("1h"))), ([1, 0, 0, 0], [0, 0, 1, 0]));
    let refused = b.ask(&["import", &file_in(&dir, "longer.jsonl", &lasts("2h"))]);
    assert!(refused.code != 0 && refused.stderr.contains("expires otherwise"), "{refused:?}");

    let over =
        json!({"key": "old", "rule": "counter", "value": "9", "lasting": "4", "expires": "2001-01-01T00:00:00Z"});
    assert_eq!(imported(&b, &over.to_string()), [1, 0, 0, 0]);
    assert!(exported(&b).contains(&r#"{"key":"old","rule":"counter","value":"4"}"#.to_owned()));
}

#[test]
fn an_agent_without_keys_replaces_no_backup_unasked() {
    let dir = scratch("export-empty");
    let a = Agent::start(&dir, "a", &[]);
    let path = file_in(&dir, "backup.jsonl", SAMPLE);
    let refused = a.ask(&["export", &path]);
    assert!(refused.code == 1 && refused.stderr.contains("--allow-empty"), "{refused:?}");
    assert_eq!(fs::read_to_string(&path).expect("a file"), SAMPLE);
    fs::write(&path, format!("\u{feff}{SAMPLE}").encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>())
        .expect("a file");
    assert_eq!(a.ask(&["export", &path]).code, 1, "UTF-16 can be imported too");
    assert_eq!(a.ask(&["export", &path, "--allow-empty", "--json"]).json()["keys"], 0);
    assert_eq!(a.ask(&["export", &path]).code, 0, "an empty export may replace an empty one");
}

#[test]
fn each_value_of_a_conflict_keeps_its_own_expiry() {
    let dir = scratch("export-expiries");
    let [a] = cluster(&dir);
    let lease = json!({"value": "lease", "ttl": "1h"});
    let lines = [json!({"key": "p", "values": ["forever", lease]}), json!({"key": "q", "values": [lease, "lasting"]})];
    assert_eq!(imported(&a, &format!("{}\n{}\n", lines[0], lines[1])), [2, 0, 0, 0]);
    let lines = exported(&a);
    let keys = lines.iter().map(|line| serde_json::from_str::<Value>(line).expect("JSON"));
    let values: Vec<Value> = keys.flat_map(|key| key["values"].as_array().expect("a conflict").clone()).collect();
    assert_eq!(values.len(), 4);
    assert!(values.iter().all(|value| value["expires"].is_string() == (value["value"] == "lease")), "{lines:?}");
}

#[test]
fn files_are_read_as_people_save_them() {
    let dir = scratch("export-saved");
    let [a] = cluster(&dir);
    let plain = "{\"key\":\"ü\",\"rule\":\"counter\",\"value\":3}\n{\"key\":\"v\",\"value\":\"x\"}\n";
    assert_eq!(imported(&a, plain), [2, 0, 0, 0]);
    let marked = || "\u{feff}".encode_utf16().chain(plain.encode_utf16());
    let forms: [Vec<u8>; 8] = [
        format!("\u{feff}{plain}").into(),
        plain.replace('\n', "\r\n").into(),
        plain.replace('\n', "\r").into(),
        plain.trim_end().into(),
        format!("# a comment\n\n{}", plain.replace('\n', " \t\n \n")).into(),
        plain.replace("key", "Key").replace("counter", "COUNTER").into(),
        marked().flat_map(u16::to_le_bytes).collect(),
        marked().flat_map(u16::to_be_bytes).collect(),
    ];
    let path = dir.join("keys.jsonl");
    for form in forms {
        fs::write(&path, &form).expect("a file");
        let out = import(&a, "", &[path.to_str().expect("a plain path")]);
        assert!(out.code == 0 && out.json()["unchanged"] == 2, "{form:?}: {out:?}");
    }
    fs::write(&path, b"\n{\"key\":\"\xfc\",\"value\":1}").expect("a file");
    assert!(import(&a, "", &[path.to_str().expect("a plain path")]).stderr.contains("line 2 is not text in UTF-8"));
}

#[test]
fn a_mistake_in_any_line_writes_nothing() {
    let dir = scratch("export-mistakes");
    let a = with_limits(&dir, "state_keys = 32\nstate_bytes = 4096");
    imported(&a, r#"{"key":"hits","rule":"counter","value":1}"#);
    let line = |key: &str, len| format!("{}\n", json!({"key": key, "value": "x".repeat(len)}));
    let many = |keys: usize, len| (0..keys).map(|i| line(&format!("k{i}"), len)).collect::<String>();
    let cases = [
        (r#"{"key":"k","val"#, "line 2: the file is truncated"),
        ("{\n\"key\":\"k\"}", "line 2: the object does not end in this line"),
        (r#"[{"key":"k","value":1}]"#, "line 2: a list begins here"),
        ("k=v", "line 2: this is no JSON object"),
        (r#"{"key":"k","value":1},"#, "line 2: trailing characters in column 22"),
        (r#"{"key":"k","valeu":1}"#, "line 2: unknown field \"valeu\""),
        (r#"{"key":"k","value":1,"VALUE":2}"#, "line 2: a second field \"value\""),
        (r#"{"key":"k","value":null}"#, "line 2: exactly one of"),
        (r#"{"key":"k","value":{"a":1}}"#, "line 2: \"value\" is a list or an object"),
        (r#"{"key":"first","value":2}"#, "line 2: the key `first` is in line 1 too"),
        (r#"{"key":"hits","value":"x"}"#, "line 2: `hits` has the rule counter in the cluster"),
        (r#"{"key":"k","rule":"sum","value":1}"#, "line 2: there is no such rule"),
        (r#"{"key":"k","rule":"counter","value":9223372036854775808}"#, "line 2: a counter is a whole number"),
        (
            r#"{"key":"k","rule":"max","value":1,"ttl":"1s"}"#,
            "line 2: only keys with the rule conflict, latest or counter",
        ),
        (r#"{"key":"k","value":1,"expires":"2031-05-17 08:30:00"}"#, "line 2: \"expires\" is a time with its zone"),
        (
            r#"{"key":"k","value":1,"expires":"2020-05-17T08:30:00+99:99"}"#,
            "line 2: \"expires\" is a time with its zone",
        ),
        (r#"{"key":"k","value":1,"expires":"2999-05-17T08:30:00+02:00"}"#, "line 2: `k` expires in more than 49 days"),
        (r#"{"key_hex":"00","value":1}"#, "line 2: the key `\\x00` is reserved"),
        (r#"{"key":"bruit.keyring.use","value":1}"#, "line 2: the key `bruit.keyring.use` is reserved"),
        (r#"{"format":"bruit-keys","version":2,"more":1}"#, "line 2: the format has version 2"),
        (r#"{"format":"bruit-keys","version":1,"keys":2}"#, "is truncated: it ends in line 2 with 1 key"),
        (&line(&"k".repeat(65), 1), "line 2: the key has 65 bytes"),
        (&line("k", 1_013), "line 2: `k` has a value of 1013 bytes, but limits.state_value is 1024"),
        (&json!({"key": "k", "elements": ["x".repeat(256)]}).to_string(), "line 2: element 1 has 256 bytes"),
        (&many(31, 1), "limits.state_keys is 32"),
        (&json!({"key": "k", "values": (0..25).collect::<Vec<_>>()}).to_string(), "limits.state_keys is 32"),
        (&many(5, 1_000), "limits.state_bytes is 4096"),
        (&"x\n".repeat(30), "and 10 further mistakes"),
    ];
    for (text, cause) in cases {
        let out = import(&a, &format!("{}{text}", line("first", 1)), &[]);
        assert!(out.code == 1 && out.stderr.contains(cause) && out.stderr.contains("nothing was written"), "{out:?}");
    }
    assert!(import(&a, "\n", &[]).stderr.contains("has no keys"));
    assert_eq!(exported(&a).len(), 1);

    // The greatest import that the check accepts fits.
    let most = (1..32).rev().find(|keys| import(&a, &many(*keys, 1), &["--dry-run"]).code == 0).expect("some fit");
    assert!(most >= 24, "{most}");
    assert_eq!(imported(&a, &many(most, 1)), [most as u64, 0, 0, 0]);
}

#[test]
fn an_import_waits_until_replaced_values_make_room() {
    let dir = scratch("export-room");
    let a = with_limits(&dir, "state_keys = 64");
    let config = dir.join("limits.toml");
    let b = Agent::start_with(&dir, "b", &[&a.addr], &["--config", config.to_str().expect("a plain path")]);
    b.wait(&["--members", "2"]);
    for (agent, total) in [(&a, 1), (&b, 2), (&a, 3)] {
        let rule = |i: usize| ["counter", "conflict", "latest", "conflict"][i % 4];
        let lines: Vec<String> =
            (0..56).map(|i| format!(r#"{{"key":"k{i:02}","rule":"{}","value":"{total}"}}"#, rule(i))).collect();
        let out = import(agent, &lines.join("\n"), &["--wait", "100%", "--timeout", TIMEOUT]);
        assert!(out.code == 0 && exported(&b) == lines, "{out:?}");
    }
}

#[test]
fn many_keys_and_long_values_return_unchanged() {
    let dir = scratch("export-many");
    let a = with_limits(&dir, "state_keys = 4096\nstate_value = 64000");
    let mut lines: Vec<String> =
        (0..3_000).map(|i| format!(r#"{{"key":"k{i:04}","rule":"counter","value":"{i}"}}"#)).collect();
    lines.push(format!(r#"{{"key":"long","rule":"latest","value":"{}"}}"#, "\\u0001".repeat(63_988)));
    assert_eq!(imported(&a, &lines.join("\n")), [3_001, 0, 0, 0]);
    assert!(exported(&a) == lines);
}

#[test]
fn a_file_of_another_kind_gets_one_cause() {
    let agent = Agent::start(&scratch("export-kind"), "a", &[]);
    for text in ["[\n  {\n    \"key\": \"a\"\n  }\n]\n", "{\n  \"key\": \"a\"\n}\n", "key,value\na,1\nb,2\n"] {
        let out = bruit(&["import", "-", "--control", &agent.control], text);
        assert_eq!((out.code, out.stderr.lines().count()), (1, 2), "{out:?}");
    }
}

#[test]
fn a_long_file_is_refused_at_the_limits_of_the_agent() {
    let agent = with_limits(&scratch("import-long"), "state_keys = 256\nstate_bytes = 65536");
    let list = |name, item: &dyn Fn(usize) -> String, count| {
        format!(r#"{{"key":"a","{name}":[{}]}}"#, (0..count).map(item).collect::<Vec<_>>().join(","))
    };
    let long = "x".repeat(200);
    let keys: String = (0..20_000).map(|n| format!("{{\"key\":\"{n}\",\"value\":\"{long}\"}}\n")).collect();
    let cases = [
        (keys, "limits.state_keys is 256, and standard input exceeds that in line 257"),
        (list("elements", &|n| format!("\"{long}{n}\""), 25_000), "the set does not fit"),
        (list("values", &|_| "1".to_owned(), 70_000), "more than 65536 items"),
    ];
    for (text, cause) in cases {
        let out = import(&agent, &text, &[]);
        assert!(out.code == 1 && out.stderr.contains(cause) && out.stderr.lines().count() == 2, "{}", out.stderr);
    }
}

#[test]
fn a_listing_waits_for_a_slow_reader() {
    let agent = with_limits(&scratch("keys-slow"), "state_keys = 4096\nstate_bytes = 4194304");
    let long = "x".repeat(900);
    imported(&agent, &(0..1_000).map(|n| format!("{{\"key\":\"{n}\",\"value\":\"{long}\"}}\n")).collect::<String>());
    let mut listing = crate::support::command(&["keys", "--json", "--control", &agent.control]);
    let listing = listing.stdout(std::process::Stdio::piped()).spawn().expect("the binary runs");
    // The agent gives up on a client that reads nothing for 10 s.
    std::thread::sleep(std::time::Duration::from_secs(12));
    let out = listing.wait_with_output().expect("it ends");
    let doc: serde_json::Value = serde_json::from_slice(&out.stdout).expect("a whole document");
    assert_eq!((out.status.code(), doc["keys"].as_array().map(Vec::len)), (Some(0), Some(1_000)));
}
