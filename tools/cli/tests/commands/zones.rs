//! Tests agents in several zones.

use serde_json::{Value, json};

use crate::keyring::{OLD, key_file, present_key};
use crate::support::{Agent, TIMEOUT, bruit, file_in, scratch, until};

#[test]
fn stopped_zones_are_unreachable_but_not_dead() {
    let dir = scratch("zones");
    let config = dir.join("zones.toml");
    std::fs::write(&config, "[zones]\ninterval = \"500ms\"\n").expect("a file");
    let config = config.to_str().expect("a plain path");
    let keys = key_file(&dir, "all.key", OLD);
    let start = |name: &str, zone: &str, join: &[&str]| {
        let more = ["--zone", zone, "--voters", "6", "--config", config, "--key-file", &keys];
        Agent::start_with(&dir, name, join, &more)
    };
    let mut a = start("eu-1", "eu", &[]);
    let others = ["eu-2", "eu-3", "us-1", "us-2", "us-3"].map(|name| start(name, &name[..2], &[&a.addr]));
    a.wait(&["--members", "6"]);
    let zones = a.ask(&["zones", "--json"]).json();
    assert_eq!((&zones["self"], &zones["zones"][1]["alive"]), (&json!("eu"), &json!(3)), "{zones}");
    assert_eq!(zones["zones"][1]["bridges"].as_array().map(Vec::len), Some(2), "{zones}");
    assert_eq!(others[4].ask(&["set", "color", "red"]).code, 0);
    until("the key crosses", || a.ask(&["get", "color"]).stdout.contains("red"));
    for agent in [&others[0], &others[4]] {
        assert_eq!(agent.ask(&["set", "--mine", "load", "1"]).code, 0);
    }

    Agent::signal_all(&others[2..], "STOP");
    let event = a.log("zone_unreachable");
    assert_eq!((&event["zone"], &event["members"]), (&json!("us"), &json!(3)), "{event}");
    let table = a.ask(&["members", "--state", "unreachable"]).stdout;
    assert_eq!(table.lines().count(), 4, "{table}");
    a.wait(&["--standing", "minority"]); // Half of the voters cannot be reached.
    a.wait(&["--members", "3", "--exactly"]);
    a.wait(&["--members", "3", "--state", "dead"]);
    let counts = |zones: &Value| ["alive", "dead", "unreachable"].map(|key| zones["zones"][1][key].as_u64());
    assert_eq!(counts(&a.ask(&["zones", "--json"]).json()), [Some(0), Some(0), Some(3)]);

    Agent::signal_all(&others[2..], "CONT");
    assert_eq!(a.log("zone_reachable")["zone"], "us");
    until("they are alive", || counts(&a.ask(&["zones", "--json"]).json()) == [Some(3), Some(0), Some(0)]);
    assert_eq!(a.log("partition_healed")["members"], 3);
    let loads = || {
        serde_json::from_str::<Value>(&a.ask(&["agg", "load", "--json"]).stdout).unwrap_or_default()["count"].clone()
    };
    until("their attributes count", || loads() == 2);
    for (zone, cause) in [("us", "still answers"), ("eu", "is in the zone"), ("ap", "no member is in")] {
        let out = a.ask(&["remove", "--zone", zone]);
        assert!(out.code == 1 && out.stderr.contains(cause), "{zone}: {out:?}");
    }

    Agent::signal_all(&others[2..], "STOP");
    until("they are lost again", || counts(&a.ask(&["zones", "--json"]).json()) == [Some(0), Some(0), Some(3)]);
    until("their attributes do not count", || loads() == 1);
    let used = a.ask(&["keyring", "use", &present_key(&a), "--timeout", TIMEOUT]);
    assert!(used.code == 0 && used.stdout.contains("not reached: us-1, us-2, us-3;"), "{used:?}");
    assert_eq!(a.ask(&["remove", "us-1"]).code, 0);
    assert_eq!(a.ask(&["remove", "--zone", "us", "--json"]).json()["removed"], json!(["us-2", "us-3"]));
    let is_clean = |zones: Value| counts(&zones) == [Some(0); 3] && zones["zones"][1]["unreachable_ms"].is_null();
    until("no alert stays", || is_clean(others[0].ask(&["zones", "--json"]).json()));
}

#[test]
fn wrong_zone_settings_are_explained() {
    let dir = scratch("zone-settings");
    let config = dir.join("wrong.toml");
    let cases = [
        ("interval = \"1ms\"", "zones.interval is 1ms; it can be 100ms to 1day"),
        ("fanout = 99", "zones.fanout is 99; it can be 1 to 16"),
        ("links = [\"eu eu\"]", "zones.links: `eu eu`: the two zones must differ"),
        ("links = [\"eu us interval=1ms\"]", "zones.interval is 1ms"),
    ];
    for (line, message) in cases {
        std::fs::write(&config, format!("[zones]\n{line}\n")).expect("a file");
        let path = config.to_str().expect("a plain path");
        let out = bruit(&["config", "check", "--config", path], "");
        assert!(out.code == 5 && out.stderr.contains(message), "{line}: {out:?}");
    }
}

#[test]
fn links_to_zones_without_members_are_reported() {
    let dir = scratch("zone-links");
    let config = file_in(&dir, "zones.toml", "[zones]\nlinks = [\"eu us interval=30s\", \"eu ap\"]\n");
    let more = |zone| ["--zone", zone, "--config", &config];
    let a = Agent::start_with(&dir, "a", &[], &more("eu"));
    let _b = Agent::start_with(&dir, "b", &[&a.addr], &more("us"));
    a.wait(&["--members", "2"]);
    let out = a.ask(&["doctor"]).stdout;
    assert!(out.contains("zones.links has settings for ap, but no member is there"), "{out}");
    assert!(out.contains("Members are in eu, us"), "{out}");
}
