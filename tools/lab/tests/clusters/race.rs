//! Runs a very small race in which no peer is installed, and checks what it reports and writes.

use std::fs;
use std::path::Path;
use std::process::{Command, Output};

use bruit_lab::folder::Folder;
use bruit_lab::network::Network;
use serde_json::Value;

const LAB: &str = env!("CARGO_BIN_EXE_bruit-lab");
const PAGES: [&str; 2] = ["README.md", "docs/benchmarks.md"];

fn race(args: &[&str]) -> Output {
    // Without a search path, the programs of other systems are not found.
    Command::new(LAB).env("PATH", "/nonexistent").arg("race").args(args).output().expect("it runs")
}

#[test]
fn bruit_races_alone_and_the_others_are_named_as_not_run() {
    if !Path::new(LAB).with_file_name("bruit").is_file() {
        return crate::not_run::not_run("the command `bruit` is not built; `cargo test --workspace` builds it");
    }
    let copy = Folder::make("race-pages").expect("a folder");
    fs::create_dir(copy.path().join("docs")).expect("a folder");
    for page in PAGES {
        fs::copy(Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(page), copy.path().join(page))
            .expect("a copy");
    }
    let small = "--only membership,burst,messages --nodes 4 --messages 300 --runs 1 --seconds 1 --json --write";
    let out = race(&small.split(' ').chain(copy.path().to_str()).collect::<Vec<_>>());
    let printed = String::from_utf8_lossy(&out.stdout);
    assert!(out.status.success(), "{printed}{}", String::from_utf8_lossy(&out.stderr));
    let document: Value = serde_json::from_str(&printed).expect("one document");
    // The part with namespaces does not find `ip`.
    assert!(["Serf", "NATS", "messages"].iter().all(|name| document["not_run"][name].is_string()), "{document}");
    for (table, count) in [("agents", 8), ("burst", 4)] {
        let rows = document["tables"][table]["rows"].as_array().expect("a list");
        assert_eq!(rows.iter().filter(|row| row["systems"]["bruit"]["median"].is_f64()).count(), count, "{rows:?}");
    }
    let [readme, benchmarks] = PAGES.map(|page| fs::read_to_string(copy.path().join(page)).expect("a page"));
    assert!(benchmarks.contains("| not delivered | 0 | not run | "), "{benchmarks}");
    let headline = readme.lines().find(|line| line.starts_with("| one of 4 agents is killed: all others know | "));
    assert!(headline.is_some_and(|line| line.ends_with("s | Serf not run |")), "{readme}");
}

#[test]
fn programs_that_embed_bruit_deliver_each_stream() {
    if let Some(why) = Network::unavailable_because() {
        return crate::not_run::not_run(&why);
    }
    // A copy has no program of Zenoh beside it.
    let alone = Folder::make("race-alone").expect("a folder");
    let lab = alone.path().join("bruit-lab");
    assert!(Command::new("cp").arg(LAB).arg(&lab).status().is_ok_and(|status| status.success()));
    let small = "race --only embedded --receivers 2 --runs 1 --seconds 1 --json --client";
    let out =
        Command::new(lab).args(small.split(' ')).arg(env!("CARGO_BIN_EXE_bruit-client")).output().expect("it runs");
    let printed = String::from_utf8_lossy(&out.stdout);
    assert!(out.status.success(), "{printed}{}", String::from_utf8_lossy(&out.stderr));
    let document: Value = serde_json::from_str(&printed).expect("one document");
    let streams = document["embedded_streams"].as_array().expect("a list").iter();
    let steady = streams.filter(|stream| stream["steady"] == true);
    let counts: Vec<_> = steady.map(|stream| (stream["condition"].as_str(), stream["delivered"].as_u64())).collect();
    assert_eq!(counts, [(Some("encrypted"), Some(2_000)), (Some("not encrypted"), Some(2_000))]);
    assert_eq!(document["tables"]["embedded"]["rows"].as_array().map(Vec::len), Some(8), "{document}");
}

#[test]
fn wrong_arguments_are_explained_before_the_race() {
    let cases: [(&[&str], &str); 4] = [
        (&["--write", "/nonexistent"], "give --write the folder of a checkout"),
        (&["--only", "libraries", "--libraries", "/nonexistent/peers"], "or correct --libraries"),
        (&["--only", "all"], "membership, burst, messages, libraries"),
        (&["--receivers", "8,65"], "1..=64"),
    ];
    for (args, advice) in cases {
        let out = race(args);
        let said = String::from_utf8_lossy(&out.stderr);
        assert!(!out.status.success() && said.contains(advice), "{args:?}: {said}");
    }
}

#[test]
fn floods_arrive_whole_through_bruit_and_the_floor() {
    if let Some(why) = Network::unavailable_because() {
        return crate::not_run::not_run(&why);
    }
    let args = "race --only rates --cases 1x2:1000,2x1:64 --runs 1 --json";
    let out = Command::new(LAB).args(args.split(' ')).output().expect("it runs");
    let printed = String::from_utf8_lossy(&out.stdout);
    assert!(out.status.success(), "{printed}{}", String::from_utf8_lossy(&out.stderr));
    let document: Value = serde_json::from_str(&printed).expect("one document");
    let has_rate = |row: usize, system: &str| {
        document["tables"]["rates"]["rows"][row]["systems"][system]["median"].as_f64() > Some(0.0)
    };
    assert!(has_rate(0, "bruit") && has_rate(0, "floor") && has_rate(1, "bruit"), "{document}");
}
