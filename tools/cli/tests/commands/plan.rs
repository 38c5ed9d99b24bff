//! Tests `bruit plan`: the keys of its document, its exit codes, and demands that can and cannot be met.

use serde_json::Value;

use crate::support::{bruit, file_in, scratch};

fn plan(args: &[&str]) -> Value {
    let out = bruit(&[&["plan", "--json"], args].concat(), "");
    assert_eq!((out.code, out.stderr.as_str()), (0, ""), "{args:?}");
    out.json()
}

pub fn number(doc: &Value, path: &str) -> f64 {
    doc.pointer(path).and_then(Value::as_f64).unwrap_or_else(|| panic!("{path} in {doc}"))
}

#[test]
fn plan_document_has_all_keys() {
    let doc = plan(&[
        "--nodes",
        "1000",
        "--fanout",
        "3",
        "--mode",
        "push",
        "--interval",
        "2s",
        "--loss",
        "0.01",
        "--dead",
        "0",
    ]);
    assert_eq!(doc["schema"], 1);
    assert_eq!(
        (&doc["inputs"]["nodes"], &doc["inputs"]["mode"], &doc["inputs"]["timing"]),
        (&1000.into(), &"push".into(), &"rounds".into())
    );
    for goal in ["0.99", "0.999", "1"] {
        for quantile in ["p50", "p99", "mean"] {
            let rounds = number(&doc, &format!("/spread/rounds/{goal}/{quantile}"));
            let seconds = number(&doc, &format!("/spread/seconds/{goal}/{quantile}"));
            assert!((seconds - 2.0 * rounds).abs() < 1e-9, "{goal} {quantile}: {rounds} rounds, {seconds} s");
        }
    }
    assert_eq!((number(&doc, "/spread/rounds/1/p50"), number(&doc, "/spread/rounds/1/p99")), (8.0, 10.0));
    for milestone in ["first_s", "dead_s", "all_know_s"] {
        let at = |quantile| number(&doc, &format!("/detect/{milestone}/{quantile}"));
        assert!(0.0 < at("p50") && at("p50") < at("p99"), "{milestone}");
    }
    let numbers = [
        "false_positives_per_node_hour",
        "bytes_per_node_s",
        "bytes_cluster_s",
        "datagrams_per_node_s",
        "memory_bytes",
    ];
    assert!(numbers.iter().all(|key| number(&doc, &format!("/{key}")) > 0.0), "{doc}");
    // The plan expects no updates, so the average traffic is that of a quiet cluster. If there were an update, each
    // node would send it sixteen times, to three peers in each round.
    let traffic = |key: &str| number(&doc, &format!("/traffic/{key}"));
    assert_eq!(number(&doc, "/bytes_per_node_s"), traffic("quiet/bytes_per_node_s"));
    assert_eq!((traffic("news/bytes_per_node_s"), traffic("piece/bytes_per_node")), (0.0, 16.0 * 72.0));
    assert_eq!(traffic("rounds/bytes_per_node_s"), 3.0 * 72.0 / 2.0);
    assert!((number(&doc, "/bytes_cluster_s") / number(&doc, "/bytes_per_node_s") - 1000.0).abs() < 1e-6);
    assert!(doc["recommended"].is_null() && doc["binding"].is_null());
}

#[test]
fn gossip_interval_adjusts_related_settings() {
    let inputs = |args: &[&str]| {
        let doc = plan(args);
        ["interval_s", "probe_interval_s", "pause_to_forgive_s"].map(|key| number(&doc, &format!("/inputs/{key}")))
    };
    assert_eq!(inputs(&[]), [0.1, 1.0, 1.0], "the profile's");
    assert_eq!(inputs(&["--interval", "2s"]), [2.0; 3]);
    assert_eq!(inputs(&["--probe-interval", "50ms"]), [0.05, 0.05, 1.0]);
    // Pass the parameters that this plan recommends to a second plan. Both plans must predict the same detection times.
    let found = plan(&["--detect-within", "20s", "--confidence", "0.95"]);
    let given = ["interval_s", "probe_interval_s"].map(|key| format!("{}s", number(&found, &format!("/inputs/{key}"))));
    let whole = |key: &str| found["inputs"][key].to_string();
    let [fanout, helpers] = ["fanout", "helpers"].map(whole);
    let [interval, probe_interval] = &given;
    let args = ["--interval", interval, "--probe-interval", probe_interval, "--fanout", &fanout, "--helpers", &helpers];
    assert_eq!(plan(&args)["detect"], found["detect"]);
    // Suspicions spread only in gossip rounds, so a longer gossip interval delays detection.
    let all_know = |interval| number(&plan(&["--nodes", "200", "--interval", interval]), "/detect/all_know_s/p50");
    assert!(all_know("1s") > all_know("100ms") + 10.0, "{} {}", all_know("1s"), all_know("100ms"));
}

#[test]
fn extreme_loss_shows_the_whole_spread() {
    let doc = plan(&["--loss", "0.999"]);
    assert_eq!(doc["dissemination"]["piggyback_only_99_s"], Value::Null);
    let coverage = doc["spread"]["coverage"].as_array().expect("a list");
    let (first, last) = (&coverage[0], &coverage[coverage.len() - 1]);
    assert!((50..=62).contains(&coverage.len()), "{}", coverage.len());
    assert_eq!((number(first, "/round"), number(last, "/round")), (0.0, number(&doc, "/spread/rounds/1/p99")));
    assert!(number(last, "/mean") > 0.999, "{last}");
}

#[test]
fn timing_selects_rounds_or_events() {
    let rounds = plan(&["--timing", "rounds", "--fanout", "3"]);
    let event = plan(&["--timing", "event", "--fanout", "3"]);
    let mean = |doc: &Value| number(doc, "/spread/rounds/1/mean");
    assert!(
        (mean(&rounds) - 8.2).abs() < 0.1 && (mean(&event) - 5.0).abs() < 0.1,
        "{} {}",
        mean(&rounds),
        mean(&event)
    );
    assert_eq!((&rounds["spread"]["timing"], &event["spread"]["timing"]), (&"rounds".into(), &"event".into()));
    for (timing, said) in
        [("rounds", "rounds, all at once, until"), ("event", "intervals, each in its own phase, until")]
    {
        let out = bruit(&["plan", "--timing", timing], "");
        assert!(out.code == 0 && out.stdout.contains(said), "{out:?}");
    }
}

#[test]
fn feasible_demands_get_cheapest_settings() {
    let demand = ["--nodes", "1000", "--detect-within", "20s", "--confidence", "0.95"];
    let doc = plan(&demand);
    assert_eq!((&doc["recommended"]["met"], &doc["binding"]), (&true.into(), &"detect_within".into()));
    let reached = number(&doc, "/recommended/reached_s");
    assert!((19.0..=20.0).contains(&reached), "{reached}");
    // All predictions in the document are for the recommended settings.
    for (input, recommended) in [
        ("/inputs/probe_interval_s", "/recommended/probe_interval_s"),
        ("/inputs/interval_s", "/recommended/gossip_interval_s"),
        ("/inputs/fanout", "/recommended/fanout"),
        ("/inputs/helpers", "/recommended/helpers"),
        ("/bytes_per_node_s", "/recommended/bytes_per_node_s"),
        ("/traffic/quiet/bytes_per_node_s", "/recommended/quiet_bytes_per_node_s"),
    ] {
        assert_eq!(number(&doc, input), number(&doc, recommended), "{input}");
    }
    let expecting = plan(&[&demand[..], &["--news-per-second", "1"]].concat());
    let at = |key: &str| number(&expecting, &format!("/recommended/{key}"));
    assert!(at("quiet_bytes_per_node_s") + 300.0 < at("bytes_per_node_s"), "{expecting}");
    assert!(
        at("busy_bytes_per_node_s") < number(&doc, "/recommended/busy_bytes_per_node_s"),
        "expected updates make busy rounds cheaper: {expecting}"
    );
    let out = bruit(&[&["plan"], &demand[..]].concat(), "");
    assert!(out.code == 0 && out.stdout.starts_with("all members know that a silent host is dead within "), "{out:?}");
    assert!(out.stdout.contains("the limit is the time of 20 s: cheaper parameters are too slow"), "{}", out.stdout);
}

#[test]
fn given_settings_are_kept() {
    let demand = ["--detect-within", "20s"];
    let free = number(&plan(&demand), "/recommended/quiet_bytes_per_node_s");
    let given = ["--fanout", "6", "--interval", "900ms", "--helpers", "2"];
    let doc = plan(&[&demand[..], &given[..]].concat());
    let kept = ["fanout", "gossip_interval_s", "helpers"].map(|key| number(&doc, &format!("/recommended/{key}")));
    assert_eq!(kept, [6.0, 0.9, 2.0]);
    let few = plan(&["--nodes", "3", "--detect-within", "20s"]);
    assert!(number(&few, "/recommended/fanout") <= 2.0, "{few}");
    assert!(number(&doc, "/recommended/quiet_bytes_per_node_s") > free, "{doc}");
}

#[test]
fn know_within_works_without_detect_within() {
    let to_all = plan(&["--know-within", "5s", "--loss", "0.01"]);
    let to_most = plan(&["--know-within", "5s", "--loss", "0.01", "--coverage", "0.99"]);
    for doc in [&to_all, &to_most] {
        assert_eq!((&doc["binding"], &doc["recommended"]["reached_s"]), (&"know_within".into(), &Value::Null));
        assert!((4.5..=5.0).contains(&number(doc, "/recommended/known_s")), "{doc}");
    }
    assert_eq!(number(&to_most, "/recommended/known_s"), number(&to_most, "/spread/seconds/0.99/p99"));
    let busy = |doc| number(doc, "/recommended/busy_bytes_per_node_s");
    assert!(busy(&to_most) < busy(&to_all));
    let out = bruit(&["plan", "--know-within", "5s", "--coverage", "0.99"], "");
    assert!(out.stdout.starts_with("an update is known to 99 % of the living members within "), "{}", out.stdout);
}

#[test]
fn impossible_demands_show_nearest_alternative() {
    let cases: [(&[&str], &str, &str); 7] = [
        (
            &["--detect-within", "9999s", "--max-bytes-per-node", "50"],
            "max_bytes_per_node",
            "raise --max-bytes-per-node to at least 74",
        ),
        (
            &["--detect-within", "9999s", "--max-false-positives", "0", "--loss", "0.1"],
            "max_false_positives",
            "raise --max-false-positives to at least 7.3e-13",
        ),
        (&["--detect-within", "1s"], "pause_to_forgive", "lower --pause-to-forgive to 830ms, or"),
        (
            &["--detect-within", "20s", "--max-bytes-per-node", "220"],
            "max_bytes_per_node",
            "raise --max-bytes-per-node",
        ),
        (&["--detect-within", "60s", "--loss", "0.5"], "max_false_positives", "raise --max-false-positives"),
        (&["--detect-within", "50ms"], "detect_within", "allow more time"),
        (&["--know-within", "10ms"], "know_within", "allow more time"),
    ];
    for (args, binding, advice) in cases {
        let out = bruit(&[&["plan", "--json"], args].concat(), "");
        let doc = out.json();
        assert_eq!(
            (out.code, &doc["binding"], &doc["recommended"]["met"]),
            (4, &binding.into(), &false.into()),
            "{args:?}"
        );
        let reached = ["reached_s", "known_s"].iter().find_map(|key| doc["recommended"][key].as_f64());
        assert!(reached.is_some_and(|t| t > 0.05), "{doc}");
        let said_which_would_do = !doc["recommended"]["pause_to_forgive_max_s"].is_null();
        assert_eq!(said_which_would_do, binding == "pause_to_forgive", "{doc}");
        assert!(out.stderr.contains("the nearest possible result: ") && out.stderr.contains(advice), "{}", out.stderr);
        let out = bruit(&[&["plan"], args].concat(), "");
        assert_eq!((out.code, out.stdout.as_str()), (4, ""), "{args:?}");
    }
    let out = bruit(&["plan", "--detect-within", "1s", "--pause-to-forgive", "830ms"], "");
    assert_eq!(out.code, 0, "{}", out.stderr);
}

#[test]
fn invalid_arguments_exit_with_2() {
    let cases: [(&[&str], &str); 21] = [
        (&["--news-per-second=-1"], "it can be 0 to 1000000"),
        (&["--detect-within", "9s", "--coverage", "0"], "coverage is 0"),
        (&["--know-within", "9s", "--max-false-positives", "1"], "--detect-within"),
        (&["--detect-within", "9s", "--interval", "2s", "--pause-to-forgive", "1s"], "is above pause_to_forgive"),
        (&["--interval", "2s", "--probe-interval", "1s"], "`gossip_interval` is --interval here"),
        (&["--loss", "-0.1"], "loss is -0.1; it can be 0 to 1"),
        (&["--mtu", "0"], "it can be 68 to 65535"),
        (&["--interval", "0s"], "it can be 1us to 1day"),
        (&["--nodes", "10", "--dead", "0.9"], "fewer than two nodes are alive"),
        (&["--mode", "pull", "--loss", "0.99", "--fanout", "1", "--timing", "event"], "it must be at least 0.002"),
        (&["--loss", "1"], "with a loss of 1, no datagram ever arrives"),
        (&["--loss", "1.5"], "loss is 1.5; it can be 0 to 1"),
        (&["--dead", "1"], "with a dead share of 1, fewer than two nodes are alive"),
        (&["--nodes", "1"], "nodes is 1; it can be 2 to 1048576"),
        (&["--nodes", "3", "--fanout", "3"], "there are only 2 other nodes"),
        (&["--mode", "shout"], "[possible values: push, pull, push-pull]"),
        (&["--helpers", "99"], "helpers is 99; it can be 0 to 8"),
        (&["--confidence", "0.9"], "--detect-within <TIME>|--know-within <TIME>"),
        (&["--detect-within", "9s", "--confidence", "1"], "confidence is 1"),
        (&["--sweep", "colour=1..2"], "`colour` cannot be compared"),
        (&["--sweep", "fanout=2..4", "--detect-within", "9s"], "cannot be used with"),
    ];
    for (args, said) in cases {
        let out = bruit(&[&["plan"], args].concat(), "");
        assert_eq!(out.code, 2, "{args:?}: {out:?}");
        assert!(out.stderr.contains(said), "{args:?}: {}", out.stderr);
    }
}

#[test]
fn sweeps_give_table_document_and_picture() {
    let svg = scratch("plan").join("sweep.svg");
    let path = svg.to_str().expect("a plain path");
    let args = ["plan", "--sweep", "fanout=2..10", "--svg", path];
    let out = bruit(&args, "");
    assert_eq!((out.code, out.stdout.lines().count()), (0, 10), "{out:?}");
    let picture = std::fs::read_to_string(&svg).expect("written");
    assert!(picture.starts_with("<svg ") && picture.contains("fanout") && picture.contains("all, p99"), "{picture}");
    let doc = plan(&args[1..]);
    let rows = doc["rows"].as_array().expect("rows");
    assert_eq!((&doc["schema"], &doc["sweep"], rows.len()), (&1.into(), &"fanout".into(), 9));
    let means: Vec<f64> = rows.iter().map(|row| number(row, "/spread/rounds/1/mean")).collect();
    assert!(means.windows(2).all(|w| w[0] > w[1]), "a larger fanout needs fewer rounds: {means:?}");
    assert!(rows.iter().all(|row| row["inputs"]["fanout"].as_f64() == row["value"].as_f64()), "{doc}");
    // The number of rounds does not depend on the interval, so the picture must show seconds instead.
    let out = bruit(&["plan", "--sweep", "interval=100ms,1s,10s", "--svg", path], "");
    let picture = std::fs::read_to_string(&svg).expect("written");
    assert!(out.code == 0 && picture.contains("interval, s") && picture.contains(">seconds<"), "{picture}");
    let out = bruit(&["plan", "--svg", "/nonexistent/x.svg"], "");
    assert!(out.code == 1 && out.stderr.contains("cannot write /nonexistent/x.svg"), "{out:?}");
}

#[test]
fn large_payloads_show_fragments_and_datagrams() {
    let args = ["--fanout", "4", "--payload", "10KB", "--loss", "0.01"];
    let doc = plan(&args);
    assert_eq!((&doc["payload"]["whole"]["fragments"], &doc["payload"]["pages"]), (&7.into(), &9.into()));
    assert!((number(&doc, "/payload/whole/lost") - (1.0 - 0.99_f64.powi(7))).abs() < 1e-9);
    let out = bruit(&[&["plan"], &args[..]].concat(), "");
    assert!(out.stdout.contains("10.0 kB in one datagram are 7 fragments at an MTU of 1500"), "{}", out.stdout);
    let out = bruit(&["plan", "--payload", "100kB"], "");
    assert!(
        out.stdout.contains("100 kB do not fit into one datagram: the limit of UDP is 65507 bytes."),
        "{}",
        out.stdout
    );
}

#[test]
fn a_plan_has_the_settings_of_an_agent() {
    let file = "profile = 'wan'\n[protocol]\nfanout = 7\nhelpers = 5\n";
    let config = file_in(&scratch("plan-config"), "a.toml", file);
    let cases = [&["--profile", "lan"][..], &["--profile", "local"], &["--config", &config]];
    for args in cases {
        let checked = bruit(&[&["config", "check", "--json"], args].concat(), "").json();
        let keys = checked["keys"].as_array().expect("a list");
        let inputs = &plan(args)["inputs"];
        for (input, key) in [("fanout", "protocol.fanout"), ("helpers", "protocol.helpers"), ("profile", "profile")] {
            let value = &keys.iter().find(|found| found["key"] == key).expect(key)["value"];
            assert_eq!(Some(inputs[input].to_string().trim_matches('"')), value.as_str(), "{args:?}");
        }
    }
    assert_eq!(plan(&["--config", &config, "--fanout", "2"])["inputs"]["fanout"], 2);
}
