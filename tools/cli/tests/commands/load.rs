//! Tests `bruit load` with small loads on real sockets.

use serde_json::{Value, json};

use crate::support::{bruit, scratch};

#[test]
fn loads_can_be_encrypted() {
    let out = bruit(&["load", "--nodes", "2", "--rate", "100", "--duration", "200ms", "--json"], "");
    assert_eq!((&out.json()["encrypted"], &out.json()["delivered"]), (&json!(true), &json!(20)), "{out:?}");
    assert_eq!(bruit(&["load", "--cluster", "--encrypt"], "").code, 2);
}

#[test]
fn light_load_arrives_completely() {
    let arrives_whole = |class: &str| {
        let args =
            ["load", "--nodes", "3", "--publishers", "2", "--rate", "400", "--duration", "500ms", "--class", class];
        let out = bruit(&[&args[..], &["--size", "100", "--json"]].concat(), "");
        assert_eq!(out.code, 0, "{out:?}");
        let doc = out.json();
        assert_eq!((&doc["schema"], &doc["nodes"], &doc["class"]), (&json!(1), &json!(3), &json!(class)));
        assert_eq!((&doc["published"], &doc["refused"], &doc["delivered"]), (&json!(200), &json!(0), &json!(400)));
        assert_eq!((&doc["delivered_share"], &doc["lost"], &doc["unread"]), (&json!(1.0), &json!(0), &json!(0)));
        let age = &doc["age_us"];
        assert_eq!((&age["count"], &age["unit"]), (&json!(400), &json!("us")));
        assert!(age["p50"].as_u64() <= age["p99"].as_u64() && age["p99"].as_u64() <= age["max"].as_u64(), "{age}");
        assert!(doc["copies_per_node"].as_f64().is_some_and(|n| n >= 1.0), "{doc}");
        for key in ["datagrams_per_node_s", "bytes_per_node_s", "rumors_per_datagram", "cpu_us_per_delivery"] {
            assert!(doc[key].as_f64().is_some_and(|n| n > 0.0), "{key}: {doc}");
        }
        assert!(doc["arrived_per_s"].as_f64().is_some_and(|n| n > 0.0), "{doc}");
        for key in ["agents", "agent_age_us", "refused_because"] {
            assert!(doc[key].is_null(), "{key} must be null without agents and refusals: {doc}");
        }
        for key in ["kernel_drops", "timer_lateness_p99_us", "timer_lateness_max_us", "latest_us", "duplicates"] {
            assert!(doc[key].is_u64(), "{key}: {doc}");
        }
        let counted = json!(bruit_agent::allocations::counted().map(|_| 0));
        assert_eq!(doc["allocations_after_start"], counted);
    };
    // Run the loads of all three classes at once, since they spend nearly all of their time waiting.
    std::thread::scope(|scope| {
        for class in ["urgent", "normal", "bulk"] {
            scope.spawn(move || arrives_whole(class));
        }
    });
}

#[test]
fn flat_out_accounts_for_every_rumor() {
    let args = ["load", "--flat-out", "--nodes", "4", "--publishers", "2", "--duration", "300ms", "--json"];
    let out = bruit(&args, "");
    assert_eq!(out.code, 0, "{out:?}");
    let doc = out.json();
    let number = |key: &str| doc[key].as_u64().unwrap_or_else(|| panic!("{key}: {doc}"));
    assert_eq!((&doc["rate"], number("refused")), (&Value::Null, 0), "{doc}");
    let told_of = number("delivered") + number("lost") + number("unread");
    assert!(number("delivered") > 0 && told_of == number("published") * 3, "{doc}");
    let by_node: Vec<u64> =
        doc["delivered_by_node"].as_array().expect("a list").iter().filter_map(Value::as_u64).collect();
    assert_eq!((by_node.len(), by_node.iter().sum()), (4, number("delivered")), "{doc}");
    for key in ["delivered_per_s", "delivered_per_core_s", "cores_busy"] {
        assert!(doc[key].as_f64().is_some_and(|n| n > 0.0), "{key}: {doc}");
    }
}

#[test]
fn spinning_nodes_deliver_every_rumor() {
    let args = ["load", "--nodes", "2", "--rate", "400", "--duration", "250ms", "--spin", "50us", "--json"];
    let out = bruit(&args, "");
    assert_eq!(out.code, 0, "{out:?}");
    let doc = out.json();
    assert_eq!((&doc["delivered"], &doc["lost"], &doc["unread"]), (&json!(100), &json!(0), &json!(0)), "{doc}");
}

#[test]
fn load_table_fits_the_terminal() {
    let out = bruit(&["load", "--nodes", "2", "--rate", "100", "--duration", "100ms"], "");
    assert_eq!((out.code, out.stderr.as_str()), (0, ""), "{out:?}");
    assert!(
        out.stdout.starts_with("2 nodes, 1 of them publishes 100 urgent rumors of 64 B a second"),
        "{}",
        out.stdout
    );
    assert!(out.stdout.lines().all(|line| line.chars().count() <= 80), "{}", out.stdout);
}

#[test]
fn invalid_load_options_are_refused() {
    let cases: [&[&str]; 16] = [
        &["--nodes", "1"],
        &["--size", "7"],
        &["--size", "1025"],
        &["--size", "1000000000", "--control", "none"],
        &["--nodes", "3", "--publishers", "4"],
        &["--duration", "0s"],
        &["--flat-out", "--rate", "1000"],
        &["--flat-out", "--find-max"],
        &["--control", "x", "--find-max"],
        &["--control", "x", "--nodes", "3"],
        &["--control", "x", "--publishers", "2"],
        &["--control", "x", "--spin", "50us"],
        &["--spin", "2h"],
        &["--max-loss", "0.1"],
        &["--find-max", "--max-loss", "1"],
        &["--find-max", "--max-p99", "soon"],
    ];
    for args in cases {
        let out = bruit(&[&["load"], args].concat(), "");
        assert_eq!((out.code, out.stderr.is_empty()), (2, false), "{args:?}: {out:?}");
    }
}

#[test]
fn load_ages_are_plotted_by_percentile() {
    let file = scratch("load-svg").join("ages.svg");
    let path = file.to_str().expect("a plain path");
    let out = bruit(&["load", "--nodes", "2", "--rate", "1000", "--duration", "100ms", "--svg", path], "");
    assert_eq!(out.code, 0, "{out:?}");
    let svg = std::fs::read_to_string(&file).expect("the picture");
    for text in [">0%<", ">90%<", ">99%<", "age, ms", "percentile"] {
        assert!(svg.contains(text), "{text}: {svg}");
    }
}

#[test]
fn unwritable_pictures_fail_before_the_load() {
    let dir = scratch("load-svg-nowhere");
    let path = dir.join("none/x.svg");
    let path = path.to_str().expect("a plain path");
    for args in [&["--rate", "1", "--duration", "1h"][..], &["--find-max"], &["--control", "x"]] {
        let out = bruit(&[&["load", "--svg", path], args].concat(), "");
        assert_eq!((out.code, out.stderr.contains("cannot write")), (1, true), "{args:?}: {out:?}");
    }
}

#[test]
fn highest_sustainable_rate_is_found() {
    let file = scratch("load-max").join("max.svg");
    let path = file.to_str().expect("a plain path");
    // The command first tries the given rate, which is the highest rate that it allows. This test tolerates nearly any
    // loss, so that rate passes at once. There is no higher one to test, so `beyond` is empty.
    let args = ["load", "--find-max", "--nodes", "2", "--rate", "10000000", "--duration", "50ms", "--json"];
    let out = bruit(&[&args[..], &["--max-loss", "0.9999", "--max-p99", "1h", "--svg", path]].concat(), "");
    assert_eq!(out.code, 0, "{out:?}");
    let doc = out.json();
    assert_eq!((&doc["schema"], &doc["max"]), (&json!(1), &json!(10_000_000)));
    assert_eq!((&doc["max_loss"], &doc["max_p99_us"]), (&json!(0.9999), &json!(3_600_000_000_u64)));
    let steps = doc["steps"].as_array().expect("a list");
    assert_eq!((steps.len(), &steps[0]["rate"], &steps[0]["broke"]), (1, &json!(10_000_000), &Value::Null));
    assert!(steps[0]["loss"].is_f64() && steps[0]["delivered"].as_u64().is_some_and(|n| n > 0), "{doc}");
    assert_eq!(doc["beyond"], json!([]));
    let svg = std::fs::read_to_string(&file).expect("the picture");
    for text in ["age, ms", "delivered, %", "arrived at each reader"] {
        assert!(svg.contains(text), "{text}: {svg}");
    }
}

#[test]
fn failed_searches_list_every_attempt() {
    let args = ["load", "--find-max", "--nodes", "2", "--rate", "20", "--duration", "100ms", "--max-p99", "0s"];
    let out = bruit(&args, "");
    assert_eq!(out.code, 4, "{out:?}");
    assert!(out.stderr.contains("no rate held, from 20 rumors per second down to 10"), "{out:?}");
    let rows: Vec<&str> = out.stdout.lines().skip(1).filter_map(|line| line.split_whitespace().next()).collect();
    assert_eq!(rows, ["20", "20", "10", "10"], "{}", out.stdout);
    assert!(out.stdout.lines().skip(1).all(|line| line.ends_with("p99") && line.chars().count() <= 80), "{out:?}");
}
