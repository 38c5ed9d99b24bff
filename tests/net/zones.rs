//! Tests a cluster of real nodes in three zones. Each zone has its own range of loopback addresses and its own event loop.

use std::thread::JoinHandle;

use bruit::internals::net::Zone;
use bruit::net::{Delivery, Handle, Loop, Options};
use bruit::{Class, Identity, Order, Params, Profile, Topic};

use crate::common::params::params;
use crate::common::real::{defaults, fresh_identity};
use crate::common::waiting::{PATIENCE, until};

const ZONES: [&str; 3] = ["eu", "us", "ap"];
/// The number of nodes in each zone.
const EACH: usize = 100;
/// The length of a ping, and of the head of a datagram with a rumor.
const SMALL: i64 = 60;

fn lan() -> Params {
    params(Profile::Lan, 320)
}

fn identity(zone: usize, nth: usize) -> Identity<'static> {
    Identity { zone: ZONES[zone], ..fresh_identity(&format!("{}{nth}", ZONES[zone]), "net_zones", options(zone).bind) }
}

fn options(zone: usize) -> Options {
    Options { bind: ([127, 20, zone as u8, 1], 0).into(), ..defaults() }
}

/// Starts the nodes of a zone, which join through `seed`.
fn start(zone: usize, seed: Option<&Handle>) -> (Vec<Handle>, JoinHandle<std::io::Result<()>>) {
    let mut seeds: Vec<_> = seed.iter().map(|seed| seed.local_addr()).collect();
    let first = Loop::new(lan(), &identity(zone, 0), &seeds, &options(zone));
    let (mut looped, first) = first.expect("a free port");
    seeds = vec![seed.unwrap_or(&first).local_addr()];
    let mut nodes = vec![first];
    for nth in 1..EACH {
        nodes.push(looped.add(lan(), &identity(zone, nth), &seeds, &options(zone)).expect("a free port"));
    }
    (nodes, std::thread::spawn(move || looped.run()))
}

/// Returns the traffic that all nodes have sent to other zones, in bytes, without [`SMALL`] bytes of each datagram.
fn crossed(nodes: &[Handle]) -> i64 {
    let zones = nodes.iter().flat_map(|node| {
        let zones = node.zones().expect("the loop answers");
        zones.into_iter().filter(|zone| !node.name().as_str().starts_with(&zone.name))
    });
    zones.map(|zone| zone.traffic.sent_bytes as i64 - SMALL * zone.traffic.sent_datagrams as i64).sum()
}

/// Publishes rumors at the first node, and reads them at all others. Returns how many copies of each have entered another
/// zone.
fn copies_crossed(nodes: &[Handle]) -> f64 {
    const RUMORS: u64 = 20;
    let (before, payload) = (crossed(nodes), [7; 1_000]);
    for _ in 0..RUMORS {
        let id = nodes[0].publish(Topic::new("t"), Class::Urgent, &payload).expect("room");
        for node in &nodes[1..] {
            let heard = node.next_rumor(PATIENCE);
            assert!(matches!(&heard, Some(Delivery::Rumor(r)) if r.id == id), "{}: {heard:?}", node.name());
        }
    }
    (crossed(nodes) - before) as f64 / 1_000.0 / RUMORS as f64
}

/// The members are more than one step of a read visits.
fn reads_cover_all_members(nodes: &[Handle]) {
    let (first, all) = (&nodes[0], nodes.len());
    let is_whole = |zone: &Zone| (zone.alive + zone.suspect) as usize == EACH;
    until("each zone has its members", || first.zones().expect("it runs").iter().map(is_whole).eq([true; 3]));
    first.set("color", "red").expect("room");
    let surveyed = first.wait_held(1.0, PATIENCE).expect("it runs");
    assert_eq!([surveyed.coverage.held as usize, surveyed.coverage.of as usize, surveyed.members.len()], [all; 3]);
    until("all have answered", || first.last_heard().len() == all - 1);
    first.survey_stored(None).expect("it runs");
    until("none has a data folder", || first.unable_to_store().expect("it runs").len() == all);
}

#[test]
fn two_copies_of_a_rumor_enter_each_zone() {
    let (mut nodes, mut loops) = (Vec::new(), Vec::new());
    for zone in 0..ZONES.len() {
        let (started, running) = start(zone, nodes.first());
        nodes.extend(started);
        loops.push(running);
    }
    until("all see all", || nodes.iter().all(|node| node.members().len() == nodes.len()));
    for node in &nodes[1..] {
        node.subscribe(None, Order::Arrival).expect("room");
    }
    // Nearly all of the remaining bytes are payload: two copies to each of the two other zones. Without zones, about 800
    // copies would cross. At first, news about the members cross as well, and a busy machine takes long to spread them.
    until("two copies of a rumor enter each zone", || {
        let copies = copies_crossed(&nodes);
        println!("{copies} copies of a rumor have crossed");
        (3.9..4.5).contains(&copies)
    });
    reads_cover_all_members(&nodes);
    nodes.iter().for_each(Handle::stop);
    for running in loops {
        assert!(running.join().expect("no panic").is_ok());
    }
}
