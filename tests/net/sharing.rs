//! Tests several nodes that share one event loop. They must behave like nodes that have an event loop each. All nodes
//! run on loopback, and every wait has a time limit.

use std::net::UdpSocket;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use bruit::net::{self, CommandError, Delivery, Handle, Loop, Options, StartError};
use bruit::wire::MAX_MAX_DATAGRAM;
use bruit::{Class, Config, DropReason, Event, Identity, Order, Params, Phase, Profile, Topic};

use crate::common::params::{params, tuned};
use crate::common::real::{alive, counter, fresh_identity, io, loopback, on_loopback, until_all_see};
use crate::common::waiting::{PATIENCE, until};

fn local() -> Params {
    params(Profile::Local, 32)
}

fn identity(name: &str) -> Identity<'static> {
    fresh_identity(name, "net_sharing", loopback())
}

/// Creates an event loop that runs `nodes` nodes. The first node founds the cluster.
fn shared(nodes: usize, options: &Options) -> (Loop, Vec<Handle>) {
    let identity = |name: &str| Identity { addr: options.bind, ..identity(name) };
    let (mut looped, first) = Loop::new(local(), &identity("n0"), &[], options).expect("a free port");
    let seeds = [first.local_addr()];
    let mut handles = vec![first];
    for n in 1..nodes {
        let added = looped.add(local(), &identity(&format!("n{n}")), &seeds, options);
        handles.push(added.expect("a free port"));
    }
    (looped, handles)
}

fn run(looped: Loop) -> JoinHandle<std::io::Result<()>> {
    std::thread::spawn(move || looped.run())
}

#[test]
fn nodes_sharing_a_loop_are_members() {
    for spin in [Duration::ZERO, Duration::from_millis(2)] {
        let (looped, mut nodes) = shared(4, &Options { spin, ..on_loopback() });
        let running = run(looped);
        let seeds = [nodes[0].local_addr()];
        nodes.push(net::start(local(), &identity("alone"), &seeds, &on_loopback()).expect("a free port"));
        until_all_see(&nodes, alive);
        for node in &nodes {
            until("a probe is answered", || counter(&node.stats(), "probes_answered") > 0);
            assert_eq!(node.info().phase, Phase::Joined, "{}", node.name());
            assert_eq!(io(&node.stats(), "lost_full") + io(&node.stats(), "kernel_drops"), 0, "{}", node.name());
        }
        // A rumor of the first node reaches all other nodes, each through its own handle.
        for node in &nodes[1..] {
            node.subscribe(None, Order::Origin).expect("room");
        }
        let id = nodes[0].publish(Topic::new("t"), Class::Urgent, b"heard").expect("room");
        for node in &nodes[1..] {
            let heard = node.next_rumor(PATIENCE);
            assert!(matches!(&heard, Some(Delivery::Rumor(r)) if r.id == id), "{}: {heard:?}", node.name());
        }
        assert_eq!(nodes[0].next_rumor(Duration::ZERO), None);
        nodes.iter().for_each(Handle::stop);
        assert!(running.join().expect("no panic").is_ok());
    }
}

#[test]
fn loops_end_with_their_last_node() {
    let (looped, mut nodes) = shared(4, &Options { bind: crate::address_of(4), ..on_loopback() });
    let running = run(looped);
    until_all_see(&nodes, alive);
    let gone = nodes.remove(1);
    gone.stop();
    assert!(gone.wait_stopped(PATIENCE));
    until("the port is free again", || UdpSocket::bind(gone.local_addr()).is_ok());
    assert_eq!(gone.leave(), Err(CommandError::Stopped));
    until("the others find out", || nodes.iter().all(|node| alive(node) == 3));
    // The handle of the stopped node can still be read. It does not keep the event loop running.
    assert_eq!(gone.stats().io.iter().find(|(name, _)| *name == "rounds").map(|(_, n)| *n > 0), Some(true));
    drop(nodes.remove(0));
    until("the loss of the last handle is an end as well", || nodes.iter().all(|node| alive(node) == 2));
    assert!(!running.is_finished());
    assert_eq!(nodes[0].leave(), Ok(()));
    nodes.iter().for_each(Handle::stop);
    assert!(running.join().expect("no panic").is_ok());
}

#[test]
fn failed_additions_change_nothing() {
    let (mut looped, mut nodes) = shared(2, &on_loopback());
    let taken = Options { bind: nodes[0].local_addr(), ..on_loopback() };
    let refused = looped.add(local(), &identity("n2"), &[], &taken).expect_err("the port is taken");
    assert!(matches!(refused, StartError::PortTaken(at) if at == taken.bind), "{refused}");
    let none = Options { batch: 0, ..on_loopback() };
    assert!(matches!(looped.add(local(), &identity("n2"), &[], &none), Err(StartError::Config(_))));
    let seeds = [nodes[0].local_addr()];
    nodes.push(looped.add(local(), &identity("n2"), &seeds, &on_loopback()).expect("a free port"));
    let running = run(looped);
    until_all_see(&nodes, alive);
    drop(nodes);
    assert!(running.join().expect("no panic").is_ok());
}

#[test]
fn every_node_receives_the_longest_datagrams() {
    let larger = tuned(Profile::Local, 32, |config| config.max_datagram += 200);
    let (mut looped, small) = Loop::new(local(), &identity("small"), &[], &on_loopback()).expect("a free port");
    let large = looped.add(larger, &identity("large"), &[], &on_loopback()).expect("a free port");
    let running = run(looped);
    let stranger = UdpSocket::bind(loopback()).expect("a free port");
    let dropped = |node: &Handle, reason| node.stats().drops.iter().find(|(r, _)| *r == reason).map(|(_, n)| *n);
    for (len, reason, too_long) in
        [(MAX_MAX_DATAGRAM, DropReason::NotBruit, false), (MAX_MAX_DATAGRAM + 1, DropReason::Long, true)]
    {
        for node in [&small, &large] {
            until("it is dropped", || {
                stranger.send_to(&vec![7; len], node.local_addr()).expect("loopback takes it");
                dropped(node, reason) > Some(0)
            });
            assert_eq!(dropped(node, DropReason::Long) > Some(0), too_long, "{len} bytes to {}", node.name());
            assert_eq!(io(&node.stats(), "received_too_long") > 0, too_long, "{len} bytes to {}", node.name());
        }
    }
    drop((small, large));
    assert!(running.join().expect("no panic").is_ok());
}

#[test]
fn nodes_of_a_loop_share_buffers() {
    let (mut looped, nodes) = shared(2, &on_loopback());
    let memory = |node: &Handle| node.info().memory_bytes;
    let batch = 2 * Options::default().batch * Config::new(Profile::Local).max_datagram as usize;
    assert!(memory(&nodes[0]) - memory(&nodes[1]) > batch, "{} and {}", memory(&nodes[0]), memory(&nodes[1]));
    let larger = Options { batch: 2 * Options::default().batch, ..on_loopback() };
    let third = looped.add(local(), &identity("n2"), &[], &larger).expect("a free port");
    assert!(memory(&third) - memory(&nodes[1]) > batch, "as many again");
}

#[test]
fn events_reach_the_right_handle() {
    let (looped, nodes) = shared(3, &on_loopback());
    let running = run(looped);
    until_all_see(&nodes, alive);
    nodes[2].stop();
    for node in &nodes[..2] {
        let began = Instant::now();
        let failed = |event: Event| matches!(event, Event::Failed(m) if m.id == nodes[2].id());
        while !node.next_event(Duration::from_millis(100)).is_some_and(failed) {
            assert!(began.elapsed() < PATIENCE, "{} has not seen the end", node.name());
        }
    }
    drop(nodes);
    assert!(running.join().expect("no panic").is_ok());
}
