//! Tests the output of `bruit-lab swarm`, and that the same seeds give the same simulated histories in another process.

use std::process::{Command, Stdio};

use bruit_histories::swarm::{Setup, Size, run};
use serde_json::Value;

#[derive(Debug)]
struct Outcome {
    code: i32,
    stdout: String,
}

fn swarm(args: &[&str]) -> Outcome {
    let mut command = Command::new(env!("CARGO_BIN_EXE_bruit-lab"));
    let out = command.arg("swarm").args(args).stderr(Stdio::inherit()).output().expect("it runs");
    Outcome { code: out.status.code().expect("no signal"), stdout: String::from_utf8(out.stdout).expect("text") }
}

#[test]
fn histories_repeat_across_processes() {
    let out = swarm(&["--seeds", "1..9", "--nodes", "6", "--acts", "12", "--json"]);
    assert_eq!(out.code, 0, "{out:?}");
    let document: Value = serde_json::from_str(&out.stdout).expect("one document");
    let report = run(&Setup { seeds: 1..9, size: Size { nodes: 6, acts: 12 } }, &|_, _| ());
    assert_eq!(document["trace_hash"], format!("{:016x}", report.trace_hash));
    assert_eq!((&document["schema"], &document["played"]), (&1.into(), &8.into()));
    assert_eq!(document["failed"], Value::Array(vec![]));
    let (group, name, n) = report.coverage.rows().into_iter().find(|(.., n)| *n > 0).expect("something was counted");
    assert_eq!(document["coverage"][group][name], n);
}

#[test]
fn text_report_shows_the_coverage() {
    let out = swarm(&["--seeds", "4..6", "--nodes", "4", "--acts", "4"]);
    assert_eq!(out.code, 0, "{out:?}");
    for said in ["network", "suspicions", "plans", "played", "trace hash"] {
        assert!(out.stdout.contains(said), "{said}: {}", out.stdout);
    }
}

#[test]
fn a_search_says_that_it_has_found_nothing() {
    let out = swarm(&["--seeds", "4..6", "--nodes", "4", "--acts", "4", "--find", "replicas", "--first"]);
    assert_eq!((out.code, out.stdout.as_str()), (0, "none of 4..6 breaks replicas\n"));
}

#[test]
fn invalid_seed_ranges_exit_with_2() {
    for seeds in ["7", "9..3", "a..b"] {
        let out = swarm(&["--seeds", seeds]);
        assert_eq!(out.code, 2, "{seeds}: {out:?}");
    }
    assert_eq!(swarm(&["--nodes", "2"]).code, 2);
}
