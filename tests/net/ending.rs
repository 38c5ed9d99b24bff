//! Tests that a node can always drain, and that its end hides no loss.

use std::process::Command;

use bruit::net::{CommandError, Shutdown};
use bruit::{Class, Refusal, Topic};

use crate::common::in_memory::in_memory;
use crate::common::waiting::{PATIENCE, until};

/// The environment variable that tells a test that it runs in the process that it has started.
const IS_CHILD: &str = "BRUIT_TEST_CHILD";

fn is_unconfirmed(end: Shutdown) -> bool {
    end.to_string().contains("no member has confirmed")
}

#[test]
fn shutdown_reports_what_nobody_has_confirmed() {
    let (network, [_a, writer, publisher, leaver]) = in_memory(["a", "writer", "publisher", "leaver"]);
    network.isolate("publisher");
    publisher.publish(Topic::new("news"), Class::Urgent, b"x").expect("a member publishes");
    assert!(is_unconfirmed(publisher.shutdown(PATIENCE / 10)));
    for node in [&writer, &leaver] {
        network.isolate(node.name().as_str());
        node.add("done", 1).expect("a member writes");
    }
    leaver.leave().expect("a member leaves");
    for node in [&writer, &writer, &leaver] {
        assert!(is_unconfirmed(node.shutdown(PATIENCE)), "{}", node.name());
    }
}

#[test]
fn the_last_member_has_nothing_to_report() {
    let (_network, [a, b]) = in_memory(["a", "b"]);
    b.add("done", 1).expect("a member writes");
    assert_eq!(b.shutdown(PATIENCE), Shutdown::Left { told: 1 });
    assert_eq!(a.shutdown(PATIENCE), Shutdown::Left { told: 0 });
}

#[test]
fn no_write_slips_between_the_handover_and_the_farewell() {
    let (network, [a, b]) = in_memory(["a", "b"]);
    network.delay(std::time::Duration::from_millis(5));
    b.add("hits", 1).expect("a member writes");
    let added = std::thread::scope(|scope| {
        let adder = scope.spawn(|| 1 + (0..10_000_000).take_while(|_| b.add("hits", 1).is_ok()).count());
        assert_eq!(b.shutdown(PATIENCE), Shutdown::Left { told: 1 });
        adder.join().expect("no panic")
    });
    until("all additions count", || a.get("hits").is_some_and(|hits| hits == *added.to_string()));
}

#[test]
fn a_drop_reports_what_nobody_has_confirmed() {
    if std::env::var_os(IS_CHILD).is_some() {
        let (network, [_a, b]) = in_memory(["a", "b"]);
        network.isolate("b");
        return b.add("done", 1).expect("a member writes");
    }
    let this = std::env::current_exe().expect("the path of this program");
    let name = std::thread::current().name().expect("a test has a name").to_owned();
    let child =
        Command::new(this).args(["--nocapture", "--exact", &name]).env(IS_CHILD, "1").output().expect("it starts");
    let said = String::from_utf8_lossy(&child.stderr);
    assert!(said.contains("the node b has left the cluster, but no member has confirmed"), "{said}");
}

#[test]
fn a_node_that_has_ended_shows_no_ready_view() {
    let (_network, [a]) = in_memory(["a"]);
    until("its view is ready", || a.view().is_ready());
    a.stop();
    assert!(a.wait_stopped(PATIENCE) && !a.view().is_ready());
}

#[test]
fn members_drain_when_the_store_is_full() {
    let (_network, nodes) = in_memory(["a", "b"]);
    let refusal = (0..100_000).find_map(|nth| nodes[0].add(format!("k{nth}"), 1).err());
    assert!(matches!(refusal, Some(CommandError::Refused(Refusal::StateFull { .. }))), "{refusal:?}");
    nodes[0].wait_held(1.0, PATIENCE).expect("it runs");
    assert_eq!(nodes.each_ref().map(|node| node.announce_departure()), [Ok(()); 2]);
    until("both know of both", || nodes.iter().all(|node| node.view().members().iter().all(|it| it.is_leaving())));
}
