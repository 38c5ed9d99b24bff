//! A snapshot of all processes in a simulated cluster, with the member list of each. It is used to check the rules that
//! hold once all faults are repaired and all updates have spread.

use core::net::SocketAddr;

use bruit::wire::State;
use bruit::{BootId, Incarnation, Limits, Node, NodeId, Params, Phase};
use bruit_sim::{HostId, Observer, World};

/// A node holds the keys of others up to this many times `limits.state_keys`.
const CAPACITY_FACTOR: u32 = 3;

/// All processes of the simulated cluster that are not down, ordered by host. This includes paused ones.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Census(pub Vec<ProcessView>);

/// A process, and the member list of its node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ProcessView {
    pub host: HostId,
    pub name: String,
    pub id: NodeId,
    pub boot: BootId,
    pub phase: Phase,
    /// Whether the process runs normally: it is not paused, blocked or starved, and has not left the cluster.
    pub runs_normally: bool,
    /// A number for the side of the partition on which this process is. A process gets the number of the first earlier
    /// process in the census with which it can exchange datagrams, or a new number if there is none.
    pub side: usize,
    /// The fingerprint of the member list.
    pub fingerprint: u64,
    /// The fingerprint of the rumors.
    pub rumor_root: u64,
    /// The fingerprint of the replicated state.
    pub state_root: u64,
    /// Whether the process holds as many keys as it has room for.
    pub state_full: bool,
    /// The member list of the process, which includes the process itself.
    pub members: Vec<MemberRecord>,
}

/// One member as it appears in the member list of a process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct MemberRecord {
    pub id: NodeId,
    pub boot: BootId,
    pub incarnation: Incarnation,
    pub state: State,
    pub name: String,
    pub attributes: Attributes,
}

/// The attributes of a member other than its name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Attributes {
    pub addr: SocketAddr,
    pub zone: String,
    pub tags: Vec<u8>,
}

/// Returns whether a store is smaller than by default, so that a test may fill it.
pub(super) fn has_small_store(params: &Params) -> bool {
    let (limits, default) = (params.limits(), Limits::default());
    limits.state_keys < default.state_keys || limits.state_bytes < default.state_bytes
}

/// Returns whether a node has a small store, and tells its program that it lacks entries for want of room.
pub(super) fn is_store_full(node: &Node) -> bool {
    has_small_store(node.params()) && node.lacks_room()
}

/// Returns whether a node has a small store that cannot take this many further entries.
pub(super) fn lacks_room_for(node: &Node, entries: u32) -> bool {
    has_small_store(node.params())
        && node.state_used().0 + entries > CAPACITY_FACTOR * node.params().limits().state_keys
}

impl Census {
    /// Takes a snapshot of all processes in a world.
    pub fn take<O: Observer>(world: &World<O>) -> Self {
        let mut all: Vec<ProcessView> = Vec::new();
        let running: Vec<HostId> = world.running().map(|(host, _)| host).collect();
        for host in world.hosts() {
            let Some(node) = world.node(host) else { continue };
            let exchanges_datagrams = |other: &&ProcessView| {
                world.network.connects(host, other.host) && world.network.connects(other.host, host)
            };
            let side = all.iter().find(exchanges_datagrams).map_or(all.len(), |other| other.side);
            let record = |m: bruit::MemberView<'_>| MemberRecord {
                id: m.id,
                boot: m.boot,
                incarnation: m.incarnation,
                state: m.state,
                name: m.name.to_owned(),
                attributes: Attributes { addr: m.addr, zone: m.zone.to_owned(), tags: m.raw_tags.to_vec() },
            };
            all.push(ProcessView {
                host,
                name: world.name(host).to_owned(),
                id: node.me().id,
                boot: node.me().boot,
                phase: node.phase(),
                runs_normally: running.binary_search(&host).is_ok(),
                side,
                fingerprint: node.membership_fingerprint(),
                rumor_root: node.rumor_root(),
                state_root: node.state_root(),
                state_full: is_store_full(node),
                members: node.members().map(record).collect(),
            });
        }
        Self(all)
    }

    /// Returns the processes that run normally and have joined the cluster. Only these must agree with each other.
    pub fn members(&self) -> impl Iterator<Item = &ProcessView> {
        self.0.iter().filter(|process| process.runs_normally && process.phase == Phase::Joined)
    }
}
