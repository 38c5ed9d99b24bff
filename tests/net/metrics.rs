//! Tests the metrics that a program gets without an agent.

use bruit::net::Metrics;
use bruit::net::prometheus_client::encoding::text::encode;
use bruit::net::prometheus_client::registry::Registry;
use bruit::testing::Network;

use crate::common::waiting::{PATIENCE, until};

#[test]
fn metrics_follow_the_node_and_do_not_keep_it_alive() {
    let network = Network::new();
    let [a, b] = ["a", "b"].map(|name| network.builder(name).zone("eu").start().expect("it starts"));
    assert!(a.wait_ready(PATIENCE));
    let (of_a, of_b) = (Metrics::new(&a), Metrics::new(&b));
    let has = |line: &str| until(line, || of_a.text().lines().any(|shown| shown == line));
    has(r#"bruit_members{zone="eu",state="alive"} 2"#);

    let (mut registry, mut text) = (Registry::default(), String::new());
    registry.register_collector(Box::new(of_a.clone()));
    encode(&mut text, &registry).expect("text");
    assert!(text.contains("\nbruit_joined 1\n") && text.ends_with("# EOF\n"), "{text}");

    drop(b);
    has(r#"bruit_members{zone="eu",state="left"} 1"#);
    assert!(of_b.text().contains("\nbruit_sent_bytes_total "), "the last values stay");
}
