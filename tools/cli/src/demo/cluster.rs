//! The nodes of the demo. They run in this process, each on its own port.

use std::time::{Duration, Instant};

use bruit::net::{Handle, Loops, Member, Options, StartError};
use bruit::seal::Key;
use bruit::{Config, Name, Params, Profile};
use bruit_agent::allocations;
use bruit_agent::nodes::{Nodes, Setup};
use bruit_agent::terminal::failure::{Code, Failure};

use super::report::Snapshot;

/// The pause between two checks of a condition. It is short compared with the times that the demo measures, and long
/// enough to leave the cores to the nodes.
const LOOK_EVERY: Duration = Duration::from_micros(500);
/// A label for the demo alone, so that its nodes and those of other clusters never join each other.
const CLUSTER: &str = "bruit demo";

/// Creates the cluster, which has no nodes yet. Its key exists only in this process.
pub fn empty() -> Result<Nodes, Failure> {
    let key = Key::random().map_err(Failure::doing("making a key"))?;
    let params = Params::try_from(Config::new(Profile::Local)).and_then(|params| params.with_sealing(key.into()));
    Ok(Nodes::new(Setup {
        cluster: CLUSTER,
        tags: &[("role", "demo")],
        params: params.expect("the values of a profile are valid"),
        options: Options::default(),
        loops: Loops::ONE,
        run: |looped| drop(allocations::count(|| looped.run())),
    }))
}

/// Returns the failure of a node that cannot start.
pub fn not_started(name: Name) -> impl FnOnce(StartError) -> Failure {
    move |error| Failure::new(Code::Failed, format_args!("cannot start {name}: {error}"))
}

/// Returns how many members a node considers up.
pub fn up(node: &Handle) -> usize {
    node.members().iter().filter(|m| m.state.is_up()).count()
}

/// Returns the member with this name from the member table of `node`.
pub fn member(node: &Handle, name: Name) -> Option<Member> {
    node.members().into_iter().find(|m| m.name == name)
}

/// Returns all running nodes except this one.
pub fn others(nodes: &Nodes, node: &Handle) -> Vec<Handle> {
    nodes.iter().filter(|other| other.boot() != node.boot()).cloned().collect()
}

/// Checks the nodes again and again, until `holds` has been true at each of them once, or until `end`. Calls `told` for
/// each node as soon as `holds` is true there. Returns the names of the nodes at which `holds` was never true.
pub fn until_all(
    nodes: &[Handle],
    end: Instant,
    holds: impl Fn(&Handle) -> bool,
    mut told: impl FnMut(&Handle) -> Result<(), Failure>,
) -> Result<Vec<String>, Failure> {
    let mut waiting: Vec<&Handle> = nodes.iter().collect();
    while Instant::now() < end {
        let (done, rest): (Vec<&Handle>, Vec<&Handle>) = waiting.into_iter().partition(|node| holds(node));
        done.into_iter().try_for_each(&mut told)?;
        waiting = rest;
        if waiting.is_empty() {
            break;
        }
        std::thread::sleep(LOOK_EVERY);
    }
    Ok(waiting.iter().map(|node| node.name().to_string()).collect())
}

/// Returns the summed counters and the measurements of all running nodes.
pub fn snapshot(nodes: &Nodes) -> Snapshot {
    let mut all = Snapshot::default();
    nodes.iter().for_each(|node| all.add(node));
    all
}
