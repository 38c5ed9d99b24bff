//! Tests the figures of the recent past in `bruit top` and `bruit stat`.

use crate::support::{cluster, scratch, until};

#[test]
fn top_shows_the_rounds_and_what_is_published() {
    let [a, b] = cluster(&scratch("recent-top"));
    assert_eq!(a.ask(&["load", "--cluster", "--rate", "500", "--duration", "200ms"]).code, 0);
    let status = a.ask(&["top", "--json"]).json();
    let [median, most, longest] = ["p50_us", "p99_us", "max_us"].map(|key| status["rounds"][key].as_u64());
    assert!(Some(0) < median && median <= most && most <= longest, "{status}");
    assert!(status["traffic"]["published_s"].as_f64() > Some(0.0), "{status}");
    let top = b.ask(&["top"]).stdout;
    assert!(top.contains("loop rounds") && top.contains("longest") && top.contains("estimated age"), "{top}");
}

#[test]
fn stat_leaves_out_what_is_older_than_its_window() {
    let [a] = cluster(&scratch("recent-stat"));
    assert_eq!(a.ask(&["publish", "t", "x"]).code, 0);
    let published =
        |more: &[&str]| a.ask(&[&["stat", "--json"], more].concat()).json()["counters"]["rumors_published"].clone();
    until("it is counted", || published(&[]) == 1);
    until("it has left the window", || published(&["--last", "1s"]) == 0);
    assert_eq!(published(&[]), 1);
    let table = a.ask(&["stat"]).stdout;
    assert!(table.contains("loop rounds") && !table.lines().any(|line| line.starts_with("rounds")), "{table}");
}
