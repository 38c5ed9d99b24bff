//! Runs many nodes in this process, with real sockets, in this or in other network namespaces. Each event loop has its
//! own thread, and runs one or several nodes.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use bruit::net::{self, Handle, Loop, Options, StartError};
use bruit::wire::State;
use bruit::{Config, Event, Limits, MemberRef, Name, Params};
use bruit_agent::nodes::{LOOPBACK, Nodes, Prepared, Setup};
use bruit_agent::terminal::failure::Failure;

use super::{Cluster, LABEL, member, name};
use crate::views::{ViewChange, ViewReport};
use crate::{encryption, network};

/// A node's queue of unread events has room for this many, plus four for each member.
const EVENTS: usize = 1_024;
/// The member table has this many more slots than the cluster has members.
const SPARE: u32 = 8;
/// How long the event loop of a node may take to end.
const END_WITHIN: Duration = Duration::from_secs(5);

/// The address and the network namespace of a node.
#[derive(Clone, Debug)]
pub struct Location {
    /// The address to bind. Port 0 stands for any free port.
    pub bind: SocketAddr,
    /// The file of the node's network namespace, or `None` for the one of this process.
    pub namespace: Option<PathBuf>,
}

impl Location {
    /// Returns the loopback address with any free port, in the network namespace of this process.
    #[must_use]
    pub const fn loopback() -> Self {
        Self { bind: LOOPBACK, namespace: None }
    }

    /// Calls `start` in the network namespace of this node. The sockets that `start` creates remain in that namespace.
    fn enter<T: Send>(&self, start: impl FnOnce() -> Result<T, StartError> + Send) -> Result<T, Failure> {
        let Some(path) = &self.namespace else { return start().map_err(Failure::because) };
        network::within(path, || start().map_err(Failure::because))
    }
}

/// A cluster of nodes in this process. Dropping this value ends all nodes.
#[derive(Debug)]
pub struct Loops {
    locations: Vec<Location>,
    nodes: Nodes,
}

impl Loops {
    /// Binds one node for each entry in `locations`, then starts all of them at the same time. The first node founds a
    /// cluster, and the others join through it.
    ///
    /// # Errors
    /// If a node does not start.
    pub fn start(config: &Config, locations: Vec<Location>) -> Result<Self, Failure> {
        let loops = locations.len();
        Self::start_sharing(config, locations, loops)
    }

    /// Like [`Loops::start`], but on only `loops` threads, which share the nodes evenly.
    ///
    /// # Errors
    /// If a node does not start.
    pub fn start_sharing(config: &Config, locations: Vec<Location>, loops: usize) -> Result<Self, Failure> {
        let members = u32::try_from(locations.len()).map_err(Failure::doing("counting the members"))?;
        let limits = &Limits::for_members(members + SPARE);
        let mut nodes = Nodes::new(Setup {
            cluster: LABEL,
            tags: &[],
            params: encryption::params(Params::new(config, limits).map_err(Failure::because)?)?,
            options: Options { events: EVENTS + 4 * locations.len(), ..Options::default() },
            loops: net::Loops::ONE,
            run,
        });
        let mut prepared: Vec<Option<Prepared>> = (0..loops).map(|_| None).collect();
        for (member, location) in locations.iter().enumerate() {
            let name = Name::new(&name(member)).ok_or_else(|| Failure::because("the name of a node is not valid"))?;
            location.enter(|| nodes.prepare(name, location.bind, &mut prepared[member % loops]))?;
        }
        nodes.run(prepared.into_iter().flatten()).map_err(Failure::because)?;
        Ok(Self { locations, nodes })
    }

    /// Returns the handles of the running nodes.
    pub fn handles(&self) -> impl Iterator<Item = &Handle> {
        self.nodes.iter()
    }

    fn handle(&self, member: usize) -> Result<&Handle, Failure> {
        self.nodes.get(member).ok_or_else(|| Failure::because(format_args!("{} does not run", name(member))))
    }
}

/// Runs an event loop on this thread until the loop ends, and counts its allocations.
fn run(looped: Loop) {
    if let Err(error) = bruit_agent::allocations::count(|| looped.run()) {
        eprintln!("a loop has ended: {error}");
    }
}

impl Cluster for Loops {
    fn members(&self) -> usize {
        self.locations.len()
    }

    fn take_reports(&mut self, reports: &mut Vec<ViewReport>) {
        let at = Instant::now();
        for by in 0..self.locations.len() {
            while let Some(event) = self.nodes.get(by).and_then(|node| node.next_event(Duration::ZERO)) {
                reports.extend(view_change(&event).map(|change| ViewReport { at, by, change }));
            }
        }
    }

    fn member_table(&mut self, member: usize) -> Result<Vec<(usize, State)>, Failure> {
        let members = self.handle(member)?.members();
        Ok(members.iter().filter_map(|m| Some((super::member(m.name.as_str())?, m.state))).collect())
    }
}

/// Returns how an event changes a node's view of a member, or `None` if it does not.
fn view_change(event: &Event) -> Option<ViewChange> {
    let is = |m: &MemberRef, state| Some(ViewChange::State(member(m.name.as_str())?, state));
    match event {
        Event::Up(m) | Event::Refuted(m) => is(m, Some(State::Alive)),
        Event::Suspected(m) => is(m, Some(State::Suspect)),
        Event::Failed(m) => is(m, Some(State::Dead)),
        Event::Left(m) => is(m, Some(State::Left)),
        Event::Forgotten(m) => is(m, None),
        Event::Resync { .. } => Some(ViewChange::ReportsLost),
        Event::Joined { .. }
        | Event::JoinRefused { .. }
        | Event::SelfRefuted { .. }
        | Event::SelfRemoved { .. }
        | Event::NameConflict { .. }
        | Event::TableFilling { .. }
        | Event::TableFull { .. }
        | Event::LeaveDone { .. }
        | Event::Rumor(_)
        | Event::RumorsLost { .. }
        | Event::Changed(_)
        | Event::Conflict(_)
        | Event::Diverged { .. } => None,
    }
}

impl Drop for Loops {
    fn drop(&mut self) {
        self.handles().for_each(Handle::stop);
        let late = self.handles().filter(|handle| !handle.wait_stopped(END_WITHIN)).count();
        if late > 0 {
            eprintln!("{late} loops have not ended within {} s", END_WITHIN.as_secs());
        }
    }
}
