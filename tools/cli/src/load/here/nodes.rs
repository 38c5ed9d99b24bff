//! The nodes that run in this process during a load test. Their tables and queues have room for the rumors of several
//! seconds.

use std::time::{Duration, Instant};

use bruit::net::{Delivery, Handle, Loop, Options};
use bruit::seal::Key;
use bruit::{Class, Config, Limits, Name, Order, Params, Profile};
use bruit_agent::allocations;
use bruit_agent::nodes::{LOOPBACK, Nodes, Setup};
use bruit_agent::protocol::measuring::{Figures, counters};
use bruit_agent::terminal::failure::{Code, Failure};
use bruit_agent::terminal::processor;

use super::reader::GREETING;
use super::topic;
use crate::load::Load;

/// The cluster label of these nodes. Nodes with different labels never join each other, so no other cluster gets mixed
/// up with a load test.
const CLUSTER: &str = "bruit load";
/// The send limits of a node. They are higher than what two cores can send, so that the machine is the only limit.
const DATAGRAMS_PER_SECOND: u32 = 1_000_000;
const BYTES_PER_SECOND: u32 = 1_000_000_000;
/// The most unread rumors that a node keeps for its reader. Unread rumors accumulate while the reader's thread does not
/// run.
pub const UNREAD_MAX: usize = 16_384;
/// The most rumors that wait in a node's queue until its event loop publishes them.
const UNPUBLISHED_MAX: usize = 4_096;
/// How long to wait after the nodes have joined. A node that has just joined assumes that arriving rumors were
/// published before it joined, and does not deliver them.
const SETTLED_AFTER: Duration = Duration::from_secs(1);
/// The pause between two checks whether all nodes have joined.
const LOOK_EVERY: Duration = Duration::from_millis(5);

/// Starts the nodes. All others join through the first one.
pub fn start(load: &Load) -> Result<Nodes, Failure> {
    let mut nodes = Nodes::new(setup(load)?);
    for i in 1..=load.nodes {
        let name = Name::new(&format!("n{i}")).expect("our names are short");
        let failed = |error| Failure::new(Code::Failed, format_args!("cannot start {name}: {error}"));
        nodes.start(name, LOOPBACK).map_err(failed)?;
    }
    Ok(nodes)
}

/// Waits until every node sees all others, and has received a rumor from each of them.
pub fn get_ready(nodes: &Nodes, patience: Duration) -> Result<(), Failure> {
    let end = Instant::now() + patience;
    let late = |what: &str| Failure::new(Code::NotMet, format_args!("{what} within {patience:?}"));
    let count = nodes.iter().count();
    let sees_all = |node: &Handle| node.members().iter().filter(|m| m.state.is_up()).count() == count;
    while !nodes.iter().all(sees_all) {
        if Instant::now() > end {
            return Err(late("not all nodes have joined"));
        }
        std::thread::sleep(LOOK_EVERY);
    }
    std::thread::sleep(SETTLED_AFTER);
    let failed = |error| Failure::new(Code::Failed, error);
    for node in nodes.iter() {
        node.subscribe(Some(topic()), Order::Arrival).map_err(failed)?;
    }
    for teller in nodes.iter() {
        teller.publish(topic(), Class::Urgent, GREETING).map_err(failed)?;
        for node in nodes.iter().filter(|node| node.id() != teller.id()) {
            let read = node.next_rumor(end.saturating_duration_since(Instant::now()));
            let Some(Delivery::Rumor(_)) = read else {
                return Err(late("not all nodes have received the rumors of all others"));
            };
        }
    }
    Ok(())
}

/// Returns the summed counters of all nodes so far, with the processor time of the whole process: of loops,
/// publishers and readers.
pub fn counted(nodes: &Nodes) -> Figures {
    let cpu_us = processor::process_time().unwrap_or_default().as_micros() as u64;
    nodes
        .iter()
        .map(|node| counters::of_node(&node.stats()))
        .fold(Figures { cpu_us, ..Figures::default() }, counters::sum)
}

fn setup(load: &Load) -> Result<Setup, Failure> {
    let limits = Limits {
        rumors: 65_536,
        rumor_bytes: 16 << 20,
        rumor_window: 65_536,
        rumor_payload: load.size,
        ..Limits::for_members(load.nodes.max(2) as u32)
    };
    let protocol = Config {
        datagrams_per_second: DATAGRAMS_PER_SECOND,
        bytes_per_second: BYTES_PER_SECOND,
        ..Config::new(Profile::Local)
    };
    let invalid = |error| bruit_agent::config::invalid(&error);
    let params = Params::new(&protocol, &limits).map_err(invalid)?;
    let params = if load.encrypt {
        params.with_sealing(Key::random().map_err(Failure::doing("making a key"))?.into()).map_err(invalid)?
    } else {
        params.unsealed()
    };
    let options = Options { rumors: UNREAD_MAX, publications: UNPUBLISHED_MAX, spin: load.spin, ..Options::default() };
    let run = |looped: Loop| drop(allocations::count(|| looped.run()));
    Ok(Setup { cluster: CLUSTER, tags: &[], params, options, loops: load.loops, run })
}
