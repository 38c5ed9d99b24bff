//! Tests the experiments of `bruit sim`: their documents, tables, pictures and error messages.

use serde_json::Value;

use crate::plan::number;
use crate::support::{self, bruit, file_in, scratch};

fn sim(args: &[&str]) -> Value {
    let out = bruit(&[&["sim"], args, &["--json"]].concat(), "");
    assert_eq!((out.code, out.stderr.as_str()), (0, ""), "{args:?}");
    let doc = out.json();
    assert_eq!((&doc["schema"], &doc["scenario"]), (&1.into(), &args[0].into()));
    doc
}

#[test]
fn spread_results_are_reproducible() {
    let args =
        ["spread", "--nodes", "30", "--fanout", "2", "--loss", "0.1", "--dead", "0.2", "--runs", "8", "--seed", "5"];
    let doc = sim(&args);
    for (key, value) in
        [("/nodes", 30.0), ("/fanout", 2.0), ("/loss", 0.1), ("/dead", 0.2), ("/runs", 8.0), ("/seed", 5.0)]
    {
        assert_eq!(number(&doc, key), value, "{key}");
    }
    assert_eq!((&doc["mode"], &doc["engine"], &doc["living"]), (&"push".into(), &"node".into(), &24.into()));
    for goal in ["0.99", "0.999", "1"] {
        let [mean, p50, p99, max] =
            ["mean", "p50", "p99", "max"].map(|q| number(&doc, &format!("/rounds_to/{goal}/{q}")));
        assert!(1.0 <= p50 && p50 <= p99 && p99 <= max && mean <= max, "{goal}: {doc}");
        assert!(number(&doc, &format!("/theory/rounds_to/{goal}/mean")) > 1.0);
    }
    let coverage = doc["coverage"].as_array().expect("a list");
    assert_eq!((number(&coverage[0], "/round"), number(&coverage[0], "/p95")), (0.0, 1.0 / 24.0));
    assert_eq!(coverage.last().map(|last| number(last, "/mean")), Some(1.0));
    assert!(number(&doc, "/bytes_per_node") > 60.0 * number(&doc, "/datagrams_per_node"));
    assert_eq!(doc, sim(&args), "the same seed must give the same result");
}

#[test]
fn pulling_nodes_ask_every_round() {
    let args = ["spread", "--mode", "push-pull", "--fanout", "1", "--nodes", "50", "--runs", "5"];
    let doc = sim(&args);
    assert_eq!((&doc["engine"], &doc["mode"]), (&"node".into(), &"push-pull".into()));
    assert!(number(&doc, "/questions_per_node") >= number(&doc, "/rounds_to/1/mean"), "{doc}");
    assert!(doc["theory"]["closed"]["name"].as_str().is_some_and(|name| name.starts_with("Karp")), "{doc}");
    let told = bruit(&[&["sim"], &args[..]].concat(), "");
    assert!(told.stdout.contains("requests of a node") && told.stdout.contains("real nodes"), "{told:?}");
    assert_eq!(number(&sim(&["spread", "--nodes", "10", "--runs", "2"]), "/questions_per_node"), 0.0);
}

#[test]
fn several_sizes_share_one_document() {
    let picture = scratch("sim-sizes").join("n.svg");
    let path = picture.to_str().expect("a plain path");
    let doc = sim(&["spread", "--sizes", "5,20", "--runs", "3", "--svg", path]);
    let sizes = doc["sizes"].as_array().expect("a list");
    assert_eq!(sizes.iter().map(|one| number(one, "/nodes")).collect::<Vec<_>>(), [5.0, 20.0]);
    let svg = std::fs::read_to_string(&picture).expect("a picture");
    assert!(svg.starts_with("<svg ") && svg.contains("theory, p99") && svg.contains("measured, mean"), "{svg}");
}

#[test]
fn mongering_includes_published_figures() {
    let doc = sim(&["mongering", "--rule", "pull-feedback-counter", "-k", "2", "--runs", "2"]);
    assert_eq!((&doc["rows"][0]["engine"], number(&doc, "/rows/0/paper/residue")), (&"model".into(), 5.8e-4));
    assert_eq!(number(&doc, "/rows/0/paper/t_avg"), 10.07);
    assert!(number(&doc, "/rows/0/t_avg/mean") < number(&doc, "/rows/0/t_last/mean"), "{doc}");
    let doc = sim(&["mongering", "--rule", "push-blind-counter", "-k", "2", "--nodes", "100", "--runs", "5"]);
    assert_eq!((&doc["rows"][0]["engine"], &doc["rows"][0]["paper"]), (&"node".into(), &Value::Null));
    // Each node that has received the rumor sends it twice.
    let (traffic, residue) = (number(&doc, "/rows/0/traffic/mean"), number(&doc, "/rows/0/residue/mean"));
    assert!((traffic - 2.0 * (1.0 - residue)).abs() < 1e-9, "{doc}");
}

#[test]
fn rumor_experiments_account_for_every_delivery() {
    let doc = sim(&["rumors", "--nodes", "20", "--runs", "3", "--rule", "feedback-coin-2"]);
    assert_eq!((&doc["rows"][0]["rule"], number(&doc, "/rows/0/missed")), (&"feedback-coin-2".into(), 0.0));
    assert!(number(&doc, "/planned/all_ms/p50") > 0.0 && number(&doc, "/rows/0/copies_per_node/mean") > 0.9, "{doc}");
    let doc = sim(&["rumors", "--nodes", "20", "--runs", "3", "--class", "urgent", "--latency", "100us"]);
    assert_eq!((&doc["rows"][0]["rule"], number(&doc, "/rows/0/residue/max")), (&Value::Null, 0.0));
    let out = bruit(&["sim", "rumors", "--rule", "blind-counter"], "");
    assert!(out.code == 2 && out.stderr.contains("feedback-counter-2"), "{out:?}");
}

#[test]
fn detect_and_loss_report_all_figures() {
    let dir = scratch("sim-detect");
    let (one, two) = (dir.join("d.svg"), dir.join("l.svg"));
    let [one, two] = [&one, &two].map(|path| path.to_str().expect("a plain path"));
    let doc = sim(&["detect", "--nodes", "8", "--runs", "4", "--svg", one]);
    for key in ["first_pinged_ms", "first_detected_ms", "declared_ms", "all_detected_ms"] {
        assert!(number(&doc, &format!("/{key}/p50")) > 0.0, "{key}");
    }
    assert_eq!((number(&doc, "/false_positives"), number(&doc, "/missed")), (0.0, 0.0));
    assert_eq!(number(&doc, "/memory_bytes"), 8.0 * number(&doc, "/memory_bytes_per_node"));
    let doc = sim(&["loss", "--runs", "1", "--svg", two]);
    let names: Vec<_> = doc["rows"].as_array().expect("a list").iter().map(|row| row["name"].clone()).collect();
    assert_eq!(names, ["basic", "infection", "suspicion + infection", "bruit"]);
    assert_eq!(number(&doc, "/rows/3/stable/mean"), 17.0);
    for path in [one, two] {
        assert!(std::fs::read_to_string(path).expect("a picture").starts_with("<svg "), "{path}");
    }
}

#[test]
fn missing_events_have_no_figures() {
    let cases: [(&[&str], &str, &str); 1] =
        [(&["detect", "-n", "3", "--runs", "1", "--loss", "0.99"], "/all_detected_ms", "known to be dead by all")];
    for (args, path, name) in cases {
        let doc = sim(args);
        assert_eq!(number(&doc, &format!("{path}/count")), 0.0, "it happened after all: {doc}");
        for figure in ["mean", "standard_error", "min", "p5", "p50", "p95", "p99", "max"] {
            assert_eq!(doc.pointer(&format!("{path}/{figure}")), Some(&Value::Null), "{figure}: {doc}");
        }
        let shown = bruit(&[&["sim"], args].concat(), "").stdout;
        let line = shown.lines().find(|line| line.contains(name)).unwrap_or_else(|| panic!("{name} in {shown}"));
        assert!(line.split_whitespace().filter(|cell| *cell == "-").count() >= 2 && !line.contains("0 µs"), "{shown}");
    }
}

#[test]
fn membership_experiments_report_all_figures() {
    let common = ["--nodes", "20", "--runs", "1"];
    let play = |name: &str, more: &[&str]| sim(&[&[name], &common[..], more].concat());
    let storm = play("join-storm", &[]);
    assert_eq!((number(&storm, "/unfinished"), number(&storm, "/suspicions")), (0.0, 0.0));
    for key in ["half_joined_ms", "all_joined_ms", "all_know_all_ms", "late_knows_all_ms", "late_known_by_all_ms"] {
        assert_eq!(number(&storm, &format!("/{key}/count")), 1.0, "{key}");
    }
    let cut = play("partition", &["--split", "30/70", "--held", "60s"]);
    assert_eq!((number(&cut, "/side_percent"), number(&cut, "/held_s")), (30.0, 60.0));
    assert_eq!((number(&cut, "/unfinished"), number(&cut, "/one_view_ms/count")), (0.0, 1.0));
    let steady = play("steady", &["--watch", "20s"]);
    assert!((2.1..=2.4).contains(&number(&steady, "/datagrams_per_node_s/mean")), "{steady}");
}

/// Asserts that a file is a well-formed plot: it has one root, all elements are closed, and all coordinates are finite.
fn assert_is_picture(path: &std::path::Path) {
    let svg = std::fs::read_to_string(path).unwrap_or_else(|e| panic!("{}: {e}", path.display()));
    assert!(svg.starts_with("<svg xmlns=") && svg.ends_with("</svg>\n"), "{svg}");
    let mut open = Vec::new();
    for tag in svg.split('<').skip(1) {
        let (tag, _) = tag.split_once('>').unwrap_or_else(|| panic!("an open tag: {tag}"));
        let name = tag.trim_start_matches('/').split([' ', '/']).next().unwrap_or("");
        if tag.starts_with('/') {
            assert_eq!(open.pop(), Some(name), "{svg}");
        } else if !tag.ends_with('/') {
            open.push(name);
        }
        assert_eq!(tag.matches('"').count() % 2, 0, "{tag}");
    }
    assert!(open.is_empty(), "{open:?}: {svg}");
    // A text may contain "inf", but no coordinate may begin with it.
    assert!(!["NaN", "\"inf", ",inf", "-inf"].iter().any(|number| svg.contains(number)), "{svg}");
    assert!(svg.contains("<polyline ") || svg.contains("<circle "), "nothing is drawn: {svg}");
}

#[test]
fn every_experiment_draws_a_picture() {
    let folder = scratch("sim-pictures");
    let cases: [(&str, &[&str]); 10] = [
        ("spread", &["--nodes", "20", "--runs", "2"]),
        ("mongering", &["--nodes", "50", "--runs", "2", "-k", "1,2"]),
        ("rumors", &["--nodes", "12", "--runs", "2", "--rule", "blind-counter-1,blind-counter-4"]),
        ("detect", &["--nodes", "6", "--runs", "2"]),
        ("loss", &["--nodes", "5", "--runs", "1"]),
        ("lifeguard", &["--nodes", "8", "--starved", "1", "--pause", "2s", "--interval", "1s"]),
        ("join-storm", &["--nodes", "12", "--runs", "2"]),
        ("partition", &["--nodes", "12", "--runs", "2", "--held", "60s"]),
        ("steady", &["--sizes", "4,8", "--watch", "5s"]),
        ("steady", &["--nodes", "4", "--watch", "5s"]),
    ];
    let nowhere = folder.join("none").join("x.svg");
    for (name, args) in cases {
        let picture = folder.join(format!("{name}.svg"));
        for path in [&picture, &nowhere] {
            let path = path.to_str().expect("a plain path");
            let out = bruit(&[&["sim", name], args, &["--svg", path]].concat(), "");
            if path.ends_with("/none/x.svg") {
                assert!(
                    out.code == 1 && out.stderr.starts_with("error: cannot write"),
                    "{name} was played although its picture cannot be written: {out:?}"
                );
                assert!(out.stderr.contains("name a file in a folder that you may write to"), "{name}: {out:?}");
            } else {
                let is_its_cost = |line: &str| line.starts_with("wall clock");
                assert!(out.code == 0 && out.stderr.lines().all(is_its_cost), "{name}: {out:?}");
            }
        }
        assert_is_picture(&picture);
    }
}

#[cfg(target_os = "linux")]
#[test]
fn full_disk_preserves_the_figures() {
    let cases: [(&str, &[&str]); 4] = [
        ("detect", &["--nodes", "6", "--runs", "2"]),
        ("spread", &["--nodes", "20", "--runs", "2"]),
        ("steady", &["--nodes", "4", "--watch", "5s"]),
        ("lifeguard", &["--nodes", "8", "--starved", "1", "--pause", "2s", "--interval", "1s"]),
    ];
    for (name, args) in cases {
        let out = bruit(&[&["sim", name], args, &["--svg", "/dev/full", "--json"]].concat(), "");
        assert!(out.code == 1 && out.json()["trace_hash"].is_string(), "{name}: {out:?}");
        assert!(out.stderr.contains("make room there, or name a file on another disk"), "{name}: {out:?}");
    }
}

#[cfg(target_os = "linux")]
#[test]
fn oversized_clusters_are_refused_early() {
    let program = env!("CARGO_BIN_EXE_bruit");
    for args in
        ["detect -n 5000 --runs 1", "steady -n 100000", "partition -n 20000 --runs 1", "spread -n 100000 --runs 1"]
    {
        let line = format!("ulimit -v 1500000; exec '{program}' sim {args}");
        let out = support::run(support::command_of(std::path::Path::new("sh"), &["-c", &line]), "");
        assert!(out.code == 2 && out.stdout.is_empty(), "{args}: {out:?}");
        assert!(out.stderr.contains(" GB of memory, but only "), "{args}: {out:?}");
    }
}

#[test]
fn tables_show_inputs_and_trace_hash() {
    let cases: [(&str, &[&str], &str); 5] = [
        ("detect", &["--nodes", "6", "--runs", "2"], "6 nodes, loss 0 %, 2 runs from seed 1"),
        (
            "spread",
            &["--sizes", "5,8", "--runs", "2"],
            "by size, push, rounds, fanout 3, 0 % dead, loss 0 %, 2 runs from seed 1",
        ),
        (
            "steady",
            &["--sizes", "4,8", "--watch", "5s", "--seed", "7"],
            "by size, loss 0 %, watched 5s, 1 run from seed 7",
        ),
        ("mongering", &["--nodes", "50", "--runs", "2", "-k", "1,2"], "50 nodes, loss 0 %, 2 runs from seed 1"),
        ("aggregate", &["--nodes", "20", "--runs", "1"], "20 nodes, 0 % crash, 40 rounds, 1 run from seed 1"),
    ];
    for (name, args, played) in cases {
        let out = bruit(&[&["sim", name], args].concat(), "");
        assert_eq!(out.stdout.lines().next(), Some(format!("{name}: {played}").as_str()), "{out:?}");
        let doc = sim(&[&[name], args].concat());
        let sizes = doc["sizes"].as_array().cloned().unwrap_or_else(|| vec![doc]);
        for document in sizes {
            let hash = document["trace_hash"].as_str().expect("each has one");
            assert!(out.stdout.contains(hash), "{name}: {hash} in {out:?}");
            let rows_say = matches!(name, "mongering" | "aggregate");
            assert_eq!(document["engine"].is_null(), rows_say, "{name}: {document}");
        }
    }
}

#[test]
fn out_of_range_times_have_units() {
    let out = bruit(&["sim", "steady", "--probe-interval", "0s"], "");
    assert_eq!((out.code, out.stderr.contains("probe_interval is 0s; it can be 1us to 1d")), (2, true), "{out:?}");
}

#[test]
fn logarithmic_pictures_show_zero() {
    let picture = scratch("sim-none").join("x.svg");
    let path = picture.to_str().expect("a plain path");
    let rules = "blind-counter-1,blind-counter-2,blind-counter-4";
    sim(&["rumors", "--nodes", "6", "--runs", "2", "--rule", rules, "--svg", path]);
    let svg = std::fs::read_to_string(&picture).expect("a picture");
    assert!(svg.contains(">0</text>") && svg.matches("<circle ").count() >= 3, "{svg}");
}

#[test]
fn partial_runs_preserve_other_sections() {
    let folders = ["one", "two"].map(|name| scratch("sim-all").with_extension(name));
    let read = |folder: &std::path::Path, file: &str| std::fs::read_to_string(folder.join(file)).expect("a file");
    for folder in &folders {
        let _ = std::fs::remove_dir_all(folder);
        let path = folder.to_str().expect("a plain path");
        let out = bruit(&["sim", "all", "--only", "loss", "--out", path], "");
        assert_eq!((out.code, out.stderr.as_str()), (0, "bruit sim loss\n"), "{out:?}");
        assert_is_picture(&folder.join("experiments/loss.svg"));
    }
    let text = read(&folders[0], "experiments.md");
    assert!(
        text.contains("from seed 1 and") && text.contains("| bruit as it is | 17.0 |") && !text.contains("{{"),
        "{text}"
    );
    for file in ["experiments.md", "experiments/loss.svg"] {
        assert_eq!(read(&folders[0], file), read(&folders[1], file), "{file}");
    }
    // `--only` keeps the text of all other sections, even if a user has changed it.
    let changed = text.replace("| bruit as it is |", "| bruit |");
    std::fs::write(folders[0].join("experiments.md"), changed + "\n## More: `steady`\n\nKept.\n").expect("our own");
    let path = folders[0].to_str().expect("a plain path");
    let out = bruit(&["sim", "all", "--only", "loss", "--out", path, "--seed", "2"], "");
    assert!(out.code == 1 && out.stderr.contains("was written with another seed"), "{out:?}");
    let out = bruit(&["sim", "all", "--only", "loss", "--out", path, "--json"], "");
    assert_eq!(out.json()["sections"]["loss"][0]["rows"][3]["stable"]["mean"], 17.0, "{out:?}");
    assert_eq!(read(&folders[0], "experiments.md"), text + "\n## More: `steady`\n\nKept.\n");
}

#[test]
fn sim_all_checks_arguments_first() {
    let out = bruit(&["sim", "all", "--out", "x", "--only", "lose"], "");
    assert_eq!(out.code, 2, "{out:?}");
    for name in ["spread", "mongering", "partition", "steady"] {
        assert!(out.stderr.contains(name), "{name}: {}", out.stderr);
    }
    assert_eq!(bruit(&["sim", "all"], "").code, 2, "neither a folder nor --json");
    let file = file_in(&scratch("sim-no-folder"), "file", "");
    let out = bruit(&["sim", "all", "--only", "loss", "--out", &file], "");
    assert!(out.code == 1 && out.stderr.contains("name a folder that you may write to"), "{out:?}");
    assert!(!out.stderr.contains("bruit sim loss"), "before anything is played: {out:?}");
}

#[test]
fn invalid_arguments_exit_with_2() {
    let watch = "watch in s is 0; it may be 0.001 to 2678400";
    let runs = "runs is 0; it may be 1 to 1000000";
    let cases: [(&[&str], &str); 11] = [
        (&["detect", "-n", "5", "--runs", "0"], runs),
        (&["mongering", "-n", "50", "--runs", "0"], runs),
        (&["partition", "-n", "10", "--split", "1/99"], "one side of the split would have no node"),
        (&["aggregate", "--rounds", "0"], "rounds is 0; it may be 1 to 10000"),
        (&["spread", "-n", "10", "--runs", "0"], runs),
        (&["steady", "-n", "5", "--watch", "0"], watch),
        (&["spread", "--eager"], "forwarding at first receipt needs no rounds; choose event timing"),
        (
            &["spread", "--timing", "event", "--mode", "pull", "--eager"],
            "pulled updates are not forwarded at first receipt",
        ),
        (&["spread", "--nodes", "3"], "fanout is 3, but there are only 2 other nodes"),
        (&["mongering", "--loss", "0.1", "--rule", "pull-feedback-counter"], "leave the loss at 0"),
        (&["detect", "--nodes", "2"], "nodes is 2; it may be 3 to 100000"),
    ];
    for (args, said) in cases {
        let out = bruit(&[&["sim"], args].concat(), "");
        assert!(out.code == 2 && out.stderr.contains(said), "{args:?}: {out:?}");
    }
    // Values in lists are checked as well, before any run starts.
    let lists: [&[&str]; 2] =
        [&["steady", "--sizes", "10,0", "--watch", "2s"], &["spread", "--sizes", "10,0", "--runs", "2"]];
    for args in lists {
        let out = bruit(&[&["sim"], args].concat(), "");
        let errors: Vec<_> = out.stderr.lines().collect();
        assert!(out.code == 2 && errors.len() == 1 && errors[0].contains(" is 0; it may be "), "{args:?}: {out:?}");
    }
}

#[test]
fn lifeguard_includes_published_figures() {
    let folder = scratch("sim-lifeguard");
    let (wrong, latency) = (folder.join("wrong.svg"), folder.join("latency.svg"));
    let paths = [&wrong, &latency].map(|path| path.to_str().expect("a plain path"));
    let cell = ["--nodes", "16", "--starved", "2", "--pause", "16384ms", "--interval", "1024ms"];
    let doc = sim(&[&["lifeguard"], &cell[..], &["--svg", paths[0], "--svg-latency", paths[1]]].concat());
    let rows = doc["rows"].as_array().expect("a list");
    let names: Vec<_> = rows.iter().map(|row| row["name"].as_str().unwrap_or("")).collect();
    assert_eq!(names, ["swim", "swim+probes", "swim+suspicion", "swim+buddy", "lifeguard", "bruit"]);
    assert_eq!((&rows[4]["paper_percent"][0], &rows[5]["paper_percent"]), (&1.53.into(), &Value::Null));
    for row in rows {
        assert_eq!(number(row, "/cells/0/starved"), 2.0);
        assert_eq!(number(row, "/messages"), number(row, "/cells/0/messages"));
        assert!(number(row, "/bytes") > 52.0 * number(row, "/messages"), "{row}");
        assert!(number(row, "/first_detected_ms/count") > 0.0, "{row}");
    }
    for path in [wrong, latency] {
        assert!(std::fs::read_to_string(path).expect("a picture").starts_with("<svg "));
    }
    let bad = bruit(&["sim", "lifeguard", "--starved", "65"], "");
    assert_eq!((bad.code, bad.stderr.contains("it may be 1 to 64")), (2, true), "{bad:?}");
}

#[test]
fn protocol_parameters_can_be_set() {
    let steady = |more: &[&str]| sim(&[&["steady", "--nodes", "10", "--watch", "20s"], more].concat());
    let bytes = |doc: &Value| number(doc, "/bytes_per_node_s/mean");
    let (as_it_is, less) = (steady(&[]), steady(&["--set", "probe_interval=2s"]));
    assert!(bytes(&less) < bytes(&as_it_is) * 0.9, "{} < {}", bytes(&less), bytes(&as_it_is));
    let usage = |set: &str| bruit(&["sim", "steady", "--set", set], "");
    for (set, told) in
        [("fanuot=2", "the nearest is `fanout`"), ("fanout=two", "protocol.fanout"), ("fanout=99", "fanout")]
    {
        let out = usage(set);
        assert!(out.code == 2 && out.stderr.contains(told), "{set}: {out:?}");
    }
}
