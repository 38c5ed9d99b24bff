//! Tests clusters on a network in memory, as the tests of a program would use them.

use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use bruit::Event;
use bruit::net::Incoming;
use bruit::testing::Network;
use bruit_tokio::Node;
use tokio::time::{sleep, timeout};

use crate::PATIENCE;

const TESTS: usize = 50;

async fn until(what: &str, holds: impl Fn() -> bool) {
    let wait = async {
        while !holds() {
            sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(PATIENCE, wait).await.expect(what);
}

/// Waits until each of the nodes counts as many members as up as there are nodes.
async fn agree(nodes: &[Node]) {
    let up = |node: &Node| node.members().iter().filter(|member| member.state.is_up()).count();
    until("the nodes agree", || nodes.iter().all(|node| up(node) == nodes.len())).await;
}

/// Starts five nodes, and waits until `tests` calls have come so far. Then crashes one node, cuts one off, and heals.
async fn crash_cut_and_heal(formed: &AtomicUsize, tests: usize) {
    let network = Network::new();
    let mut nodes = Vec::new();
    for name in ["a", "b", "c", "d", "e"] {
        nodes.push(bruit_tokio::start(network.builder(name)).await.expect("it starts"));
    }
    agree(&nodes).await;
    formed.fetch_add(1, Relaxed);
    until("all clusters have formed", || formed.load(Relaxed) == tests).await;
    #[cfg(target_os = "linux")]
    assert!(std::fs::read_dir("/proc/self/fd").expect("a folder").count() < 512, "the nodes need no descriptors");

    network.crash("a");
    let is_failure =
        |item| matches!(item, Incoming::Event(Event::Failed(member)) if member.id == nodes[0].handle().id());
    timeout(PATIENCE, async { while !is_failure(nodes[1].next().await.expect("it runs")) {} }).await.expect("an event");
    network.isolate("b");
    agree(&nodes[2..]).await;
    network.heal();
    agree(&nodes[1..]).await;
}

#[tokio::test]
async fn a_cluster_runs_on_one_thread_of_the_runtime() {
    crash_cut_and_heal(&AtomicUsize::new(0), 1).await;
}

#[test]
fn fifty_clusters_run_side_by_side() {
    let formed = AtomicUsize::new(0);
    std::thread::scope(|scope| {
        for _ in 0..TESTS {
            scope.spawn(|| {
                let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
                runtime.block_on(crash_cut_and_heal(&formed, TESTS));
            });
        }
    });
}
