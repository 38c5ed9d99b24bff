//! The id of a host, the description of its node, and the ways in which it can die.

use core::net::SocketAddr;
use std::sync::Arc;

use bruit::internals::NodeHooks;
use bruit::{BootId, ConfigError, Identity, Instant, Name, Node, Params, Span};

/// The id of a host in a [`World`](super::world::World). Ids follow the order in which the hosts were first started.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct HostId(pub(super) u32);

impl HostId {
    /// Returns the host with this number. A world numbers its hosts from 0, in the order of their first start.
    #[must_use]
    pub const fn from_index(index: u32) -> Self {
        Self(index)
    }

    /// Returns the index of the host. Hosts are numbered from 0, in the order in which they were first started.
    #[must_use]
    pub const fn index(self) -> usize {
        self.0 as usize
    }
}

/// The way in which a process dies. Senders of datagrams to its address notice the difference.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Death {
    /// The host still runs. It reports to senders that no process listens on the port.
    Refusing,
    /// The whole host is gone, so senders get no reply at all.
    Silent,
}

/// The description of a node to start.
#[derive(Clone, Debug)]
pub struct Spec {
    /// The name of the node. If two hosts get the same name, there is a name conflict.
    pub name: String,
    /// The parameters of the node. Several nodes can share one copy. Without keys, the node is unsealed.
    pub params: Arc<Params>,
    /// The name of the cluster. Nodes ignore datagrams of other clusters. Default: "sim".
    pub cluster: String,
    /// The zone of the node. Default: empty, which means no zone.
    pub zone: String,
    /// The tags of the node, as pairs of key and value. Default: none.
    pub tags: Vec<(String, String)>,
    /// The address. `None` gives the host an address that follows from its index: 10.0.0.1 for the first host, 10.0.0.2
    /// for the second, and so on. The port is 4100.
    pub addr: Option<SocketAddr>,
    /// The time that the host's monotonic clock shows at the beginning of the simulation. `None`, the default, gives
    /// each new process a random clock. Half of these clocks show 0 when the process starts, like the clock of
    /// [`net`](bruit::net). The others show a time between 0 and 400 days at the beginning of the simulation.
    pub clock: Option<Span>,
}

impl Spec {
    /// Creates the description of a node with this name and the defaults of all other fields.
    #[must_use]
    pub fn new(name: &str, params: impl Into<Arc<Params>>) -> Self {
        Self {
            name: name.to_owned(),
            params: params.into(),
            cluster: "sim".to_owned(),
            zone: String::new(),
            tags: Vec::new(),
            addr: None,
            clock: None,
        }
    }

    /// Creates the node. `seed` is the seed of its random generator, and `now` the time that the host's clock shows.
    pub(super) fn create_node(
        &self,
        params: Arc<Params>,
        addr: SocketAddr,
        boot: BootId,
        seed: u64,
        now: Instant,
    ) -> Result<Box<Node>, ConfigError> {
        let tags: Vec<(&str, &str)> = self.tags.iter().map(|(k, v)| (k.as_str(), v.as_str())).collect();
        let identity = Identity {
            name: Name::new(&self.name).ok_or(ConfigError::BadText("name"))?,
            cluster: &self.cluster,
            addr,
            boot,
            zone: &self.zone,
            tags: &tags,
        };
        Node::create(params, &identity, seed, now).map(Box::new)
    }
}
