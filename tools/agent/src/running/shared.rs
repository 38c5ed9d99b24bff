//! All parts of the agent together, for the threads that answer requests or dispatch the output of the node.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::mpsc::Sender;
use std::sync::{Arc, Mutex};

use bruit::internals::net::seeds::Seeds;

use crate::config::AgentProfile;
use crate::protocol::names::Names;
use crate::running::clients::quotas::Connections;
use crate::running::clients::rumor_subscriptions::RumorSubscriptions;
use crate::running::context::Context;
use crate::running::encryption::following::Following;
use crate::running::examine::examiner::Examiner;
use crate::running::inbox::Message;
use crate::running::links::Links;
use crate::running::load::Loads;
use crate::running::membership::failures::Failures;
use crate::running::membership::partitions::Partitions;
use crate::running::membership::standing::Standings;
use crate::running::membership::tags;
use crate::running::network::advertising::Advertising;
use crate::running::network::families::Families;
use crate::running::page::Page;
use crate::running::state::replica::Replica;
use crate::running::threads::locked;

/// The data that the threads of the agent share.
pub struct Shared {
    pub cx: Context,
    pub profile: AgentProfile,
    /// How many event loops work for the node.
    pub loops: usize,
    /// The size of the receive buffer that the settings ask for.
    pub recv_buffer: usize,
    /// The setting `limits.state_value`.
    pub value_max: u32,
    /// Whether the node has a fence, which is valid while a majority of the voters answers the node.
    pub has_fence: bool,
    /// The metrics of the node.
    pub metrics: bruit::net::Metrics,
    /// The second label that the node accepts, while the cluster changes its label.
    pub accept_cluster: Mutex<Option<String>>,
    /// The path of the control socket.
    pub control: PathBuf,
    /// The address at which the agent answers HTTP requests, if it does.
    pub http: Option<SocketAddr>,
    pub connections: Arc<Connections>,
    pub subscriptions: RumorSubscriptions,
    pub names: Names,
    pub seeds: Arc<Seeds>,
    pub advertising: Arc<Advertising>,
    pub families: Families,
    pub standings: Arc<Standings>,
    pub partitions: Partitions,
    pub failures: Arc<Failures>,
    pub tags: tags::Editor,
    pub replica: Replica,
    pub following: Arc<Following>,
    pub loads: Arc<Loads>,
    pub examiner: Arc<Examiner>,
    pub links: Arc<Links>,
    pub page: Page,
    /// The inbox of the main thread.
    pub main: Sender<Message>,
}

impl Shared {
    /// Returns the second label that the node accepts.
    pub fn accept_cluster(&self) -> Option<String> {
        locked(&self.accept_cluster).clone()
    }
}
