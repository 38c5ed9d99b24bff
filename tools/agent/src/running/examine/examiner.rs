//! The state that an agent keeps for examinations: its own settings, and the time limits.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use bruit::net::Handle;

use super::settings::Reply;
use crate::config::AgentProfile;
use crate::config::{Compared, Settings};
use crate::running::threads::locked;

/// The default timeout of each step. [`PATIENCE_ROUNDS`] can raise it.
const PATIENCE: Duration = Duration::from_secs(2);

/// Each step waits for at least this many gossip rounds if the request has no time limit.
const PATIENCE_ROUNDS: u32 = 6;

/// The longest reply in bytes. It is short, so that it also arrives where long datagrams are lost.
const REPLY_MAX: usize = 500;

/// The length of the value that tests the network, in bytes. A value that does not fit into one datagram is sent in
/// pieces of this length.
const LONG_BYTES: usize = 1_024;

/// The data with which this agent examines the cluster, and replies to others that do.
#[derive(Debug)]
pub struct Examiner {
    pub handle: Handle,
    pub profile: AgentProfile,
    own: Mutex<Arc<OwnSettings>>,
    pub max_datagram: u32,
    pub long_bytes: usize,
    pub patience: Duration,
    /// Held during an examination, because the node has room for the questions of only one.
    pub running: Mutex<()>,
}

/// The settings of this agent that are compared with those of others.
#[derive(Debug)]
pub struct OwnSettings {
    pub compared: Compared,
    pub reply: Reply,
}

impl OwnSettings {
    fn new(settings: &Settings) -> Arc<Self> {
        let (compared, value_max) = (crate::config::compared(settings), settings.limits.state_value as usize);
        Arc::new(Self { reply: Reply::new(&compared, settings.profile, REPLY_MAX.min(value_max)), compared })
    }
}

impl Examiner {
    /// Updates the compared settings after a reload.
    pub fn note_settings(&self, settings: &Settings) {
        *locked(&self.own) = OwnSettings::new(settings);
    }

    pub fn own(&self) -> Arc<OwnSettings> {
        Arc::clone(&locked(&self.own))
    }

    /// Creates the examiner of a node that runs with these settings.
    pub fn new(handle: &Handle, settings: &Settings) -> Self {
        let value_max = settings.limits.state_value as usize;
        let round = settings.protocol.gossip_interval;
        Self {
            handle: handle.clone(),
            profile: settings.profile,
            own: Mutex::new(OwnSettings::new(settings)),
            max_datagram: settings.protocol.max_datagram,
            long_bytes: LONG_BYTES.min(value_max),
            patience: PATIENCE.max(round * PATIENCE_ROUNDS),
            running: Mutex::default(),
        }
    }
}
