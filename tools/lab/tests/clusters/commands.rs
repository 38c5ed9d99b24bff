//! Runs the measurements that do not need root, each with a small cluster. The tests check exit codes,
//! documents and counts, but no times.

use std::process::Command;

use serde_json::Value;

fn lab(args: &[&str]) -> Value {
    let out = Command::new(env!("CARGO_BIN_EXE_bruit-lab")).args(args).arg("--json").output().expect("it runs");
    let document = String::from_utf8_lossy(&out.stdout);
    assert!(out.status.success(), "{document}{}", String::from_utf8_lossy(&out.stderr));
    serde_json::from_str(&document).expect("one document")
}

#[test]
fn one_and_two_event_loops_receive_everything() {
    let document = lab(&["receive", "--rate", "20000", "--publishers", "16", "--seconds", "1"]);
    let runs = document["runs"].as_array().expect("a list");
    assert!(runs.iter().map(|run| run["loops"].as_u64()).eq([Some(1), Some(2)]), "{document}");
    assert!(runs.iter().all(|run| run["received"].as_u64() >= Some(20_000)), "{document}");
    assert!(runs.iter().all(|run| run["received"] == run["sent"]), "{document}");
}

#[test]
fn an_age_that_nobody_reaches_is_explained() {
    let run = |age_ms| {
        let args = ["receive", "--find-max", "--loops", "2", "--rate", "10000", "--seconds", "1", "--runs", "1"];
        Command::new(env!("CARGO_BIN_EXE_bruit-lab")).args(args).args(["--age-ms", age_ms]).output().expect("it runs")
    };
    let out = run("0.001");
    let said = String::from_utf8_lossy(&out.stdout);
    assert!(!out.status.success(), "{said}");
    assert!(said.contains("2 event loop(s) fail even at 10000 rumors a second: raise --age-ms"), "{said}");
    for wrong in ["0", "501", "NaN", "1ms"] {
        let said = String::from_utf8_lossy(&run(wrong).stderr).into_owned();
        assert!(said.contains("a number of milliseconds from 0.001 to 500 is expected"), "{wrong}: {said}");
    }
}

#[test]
fn restarted_agents_hold_all_keys() {
    if !std::path::Path::new(env!("CARGO_BIN_EXE_bruit-lab")).with_file_name("bruit").is_file() {
        return crate::not_run::not_run("the command `bruit` is not built; `cargo test --workspace` builds it");
    }
    let document = lab(&["restart", "--keys", "1000", "--runs", "1"]);
    assert!(["with_folder", "without_folder"].iter().all(|key| document[key]["ready_ms"]["count"] == 1), "{document}");
}

#[test]
fn missing_agent_binary_is_explained() {
    let out = Command::new(env!("CARGO_BIN_EXE_bruit-lab")).args(["suspect", "--bin", "/nonexistent/bruit"]).output();
    let out = out.expect("it runs");
    let said = String::from_utf8_lossy(&out.stderr);
    assert!(out.status.code() == Some(1) && said.contains("cargo build --release -p bruit-cli"), "{said}");
}
