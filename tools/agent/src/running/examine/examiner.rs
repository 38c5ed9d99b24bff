//! The state that an agent keeps for examinations: its own settings, and the time limits.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use super::settings::Description;
use crate::config::AgentProfile;
use crate::config::{Compared, Settings};
use crate::running::context::Context;
use crate::running::threads::locked;

/// The default timeout of each step. [`PATIENCE_ROUNDS`] can raise it.
const PATIENCE: Duration = Duration::from_secs(2);

/// Each step waits for at least this many gossip rounds if the request has no time limit.
const PATIENCE_ROUNDS: u32 = 6;

/// The longest description of the settings, in bytes. It is short, so that it also arrives where long datagrams are lost.
const DESCRIPTION_MAX: usize = 500;

/// The data with which this agent examines the cluster, and replies to others that do.
#[derive(Debug)]
pub struct Examiner {
    pub cx: Context,
    pub profile: AgentProfile,
    own: Mutex<Arc<OwnSettings>>,
    pub max_datagram: u32,
    pub patience: Duration,
    /// Held during an examination, because the node has room for the questions of only one.
    pub running: Mutex<()>,
}

/// The settings of this agent that are compared with those of others.
#[derive(Debug)]
pub struct OwnSettings {
    pub compared: Compared,
    pub description: Description,
}

impl OwnSettings {
    fn new(settings: &Settings) -> Arc<Self> {
        let compared = crate::config::compared(settings);
        Arc::new(Self { description: Description::new(&compared, settings.profile, DESCRIPTION_MAX), compared })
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
    pub fn new(cx: &Context, settings: &Settings) -> Self {
        let round = settings.protocol.gossip_interval;
        Self {
            cx: cx.clone(),
            profile: settings.profile,
            own: Mutex::new(OwnSettings::new(settings)),
            max_datagram: settings.protocol.max_datagram,
            patience: PATIENCE.max(round * PATIENCE_ROUNDS),
            running: Mutex::default(),
        }
    }
}
