//! Methods of a [`World`] that read the state of the simulated cluster: hosts and nodes, member lists, clocks, and the
//! events that nodes have reported.

use core::fmt;
use core::net::SocketAddr;

use bruit::net::View;
use bruit::wire::State;
use bruit::{Event, Instant, Node, NodeId, Phase, Span};

use super::World;
use super::host::{Process, Starvation};
use crate::{HostId, Spec};

impl<O: ?Sized> World<O> {
    /// Returns all hosts, in the order in which they were first started.
    pub fn hosts(&self) -> impl Iterator<Item = HostId> + use<O> {
        (0..self.hosts.len() as u32).map(HostId)
    }

    /// Returns the hosts whose process runs normally and whose node has not left the cluster. Hosts with a paused,
    /// blocked or starved process are left out.
    pub fn running(&self) -> impl Iterator<Item = (HostId, &Node)> {
        self.hosts().filter_map(|id| {
            let node = self.node(id).filter(|node| node.phase() != Phase::Left)?;
            (self.hosts[id.index()].process == Process::Up).then_some((id, node))
        })
    }

    /// Returns the node of a host; `None` while its process is down.
    #[must_use]
    pub fn node(&self, host: HostId) -> Option<&Node> {
        self.hosts[host.index()].node.as_deref()
    }

    /// Returns the node of a host for a call that no observer sees. The world takes its output with the next input.
    pub fn node_mut(&mut self, host: HostId) -> Option<&mut Node> {
        self.hosts[host.index()].node.as_deref_mut()
    }

    /// Returns the last view of a host's node, if the world [builds views](World::with_views).
    #[must_use]
    pub fn view(&self, host: HostId) -> Option<&View> {
        self.hosts[host.index()].views.as_ref().map(|views| views.view())
    }

    /// Returns the settings with which a host starts its processes.
    #[must_use]
    pub fn spec(&self, host: HostId) -> &Spec {
        &self.hosts[host.index()].spec
    }

    /// Returns the settings of the first host, if there is one.
    #[must_use]
    pub fn first_spec(&self) -> Option<&Spec> {
        self.hosts.first().map(|host| &*host.spec)
    }

    /// Returns the seeds through which a host's node joins.
    #[must_use]
    pub fn seeds(&self, host: HostId) -> &[SocketAddr] {
        &self.hosts[host.index()].seeds
    }

    /// Returns whether the speed of a host's uplink is limited.
    #[must_use]
    pub fn has_cable(&self, host: HostId) -> bool {
        self.hosts[host.index()].uplink.cable.is_some()
    }

    /// Returns the address of a host.
    #[must_use]
    pub fn addr(&self, host: HostId) -> SocketAddr {
        self.hosts[host.index()].addr
    }

    /// Returns the name of a host's node.
    #[must_use]
    pub fn name(&self, host: HostId) -> &str {
        &self.hosts[host.index()].spec.name
    }

    /// Returns the zone of a host's node.
    #[must_use]
    pub fn zone(&self, host: HostId) -> &str {
        &self.hosts[host.index()].spec.zone
    }

    /// Returns whether a process is paused, blocked or starved, or the speed of an uplink or the MTU is limited.
    pub fn is_hindered(&self) -> bool {
        self.is_hindered_beyond_quotas() || self.hosts.iter().any(|host| matches!(host.process, Process::Starved(_)))
    }

    /// Like [`World::is_hindered`], but leaves out the processes that are only [throttled](World::throttle).
    pub fn is_hindered_beyond_quotas(&self) -> bool {
        let is_slow =
            |process| !matches!(process, Process::Up | Process::Down | Process::Starved(Starvation::Quota { .. }));
        self.network.has_mtu() || self.hosts.iter().any(|host| host.uplink.cable.is_some() || is_slow(host.process))
    }

    /// Returns whether the process of a host is paused.
    pub fn is_paused(&self, host: HostId) -> bool {
        self.hosts[host.index()].process == Process::Paused
    }

    /// Returns the id of a host's node.
    #[must_use]
    pub fn id(&self, host: HostId) -> NodeId {
        NodeId::from_name(self.name(host))
    }

    /// Returns the time that a host's monotonic clock shows. The node gets its time from this clock.
    #[must_use]
    pub fn clock(&self, host: HostId) -> Span {
        self.hosts[host.index()].clock_time(self.now).since(Instant::ZERO)
    }

    /// Returns the time that a host's wall clock shows, in seconds since the beginning of the simulation. It includes
    /// all steps by [`World::step_wall_clock`].
    #[must_use]
    pub fn wall_clock_s(&self, host: HostId) -> i64 {
        let passed = i64::try_from(self.now.as_nanos() / 1_000_000_000).unwrap_or(i64::MAX);
        passed.saturating_add(self.hosts[host.index()].wall_offset_s)
    }

    /// Returns the time that a host's wall clock shows, in milliseconds since 1970. The simulation begins at the start
    /// of 2026. Tests pass the result to writes that need a wall-clock time.
    #[must_use]
    pub fn wall_clock_ms(&self, host: HostId) -> u64 {
        const START_MS: i64 = 1_767_225_600_000;
        let passed = i64::try_from(self.now.as_nanos() / 1_000_000).unwrap_or(i64::MAX);
        let offset = self.hosts[host.index()].wall_offset_s.saturating_mul(1_000);
        START_MS.saturating_add(passed).saturating_add(offset).try_into().unwrap_or(0)
    }

    /// Returns the last events that a host's node has reported, each with its virtual time, oldest first. At most
    /// [`Bounds::events`](super::Bounds::events) are kept.
    pub fn events(&self, host: HostId) -> impl Iterator<Item = (Instant, Event)> + '_ {
        self.hosts[host.index()].events.iter().copied()
    }

    /// Returns how many events of a host were dropped to make room for later ones.
    #[must_use]
    pub fn events_forgotten(&self, host: HostId) -> u64 {
        self.hosts[host.index()].events_forgotten
    }

    /// Returns the state of `member` in the member list of `host`. `None` if `host` does not know the member, or is
    /// down.
    #[must_use]
    pub fn sees(&self, host: HostId, member: NodeId) -> Option<State> {
        self.node(host)?.member(member).map(|m| m.state)
    }

    /// Returns how many members are up according to the node of `host`, which counts itself too. Returns 0 if the node
    /// is not a member or is down.
    #[must_use]
    pub fn up_at(&self, host: HostId) -> usize {
        match self.node(host) {
            Some(node) if node.phase() == Phase::Joined => node.members_up() as usize,
            Some(_) | None => 0,
        }
    }

    /// Returns whether the node of every [running](World::running) host is a member and sees exactly `n` members as up.
    #[must_use]
    pub fn all_see(&self, n: usize) -> bool {
        self.running().all(|(id, _)| self.up_at(id) == n)
    }
}

impl<O: ?Sized> fmt::Debug for World<O> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("World")
            .field("seed", &self.seed())
            .field("now", &self.now())
            .field("hosts", &self.hosts.len())
            .field("under_way", &self.flights.len())
            .field("tally", &self.tally)
            .finish_non_exhaustive()
    }
}
