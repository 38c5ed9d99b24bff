//! The answer to a reload of the configuration.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The answer to `bruit reload --json`. As text, it is the sentence that the agent logs.
#[derive(Debug, Serialize, Deserialize)]
pub struct Reloaded {
    /// The schema version: 1.
    pub schema: u32,
    /// The keys of the changed settings that are in effect.
    pub applied: Vec<String>,
    /// The keys of the changed settings that take effect only after a restart.
    pub needs_restart: Vec<String>,
    /// Whether the key file has other keys than before.
    pub keys_changed: bool,
    /// Whether no seed has an address yet. The agent applies other settings than `join` when one has.
    pub waiting: bool,
}

impl fmt::Display for Reloaded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (applied, later) = (self.applied.join(", "), self.needs_restart.join(", "));
        match (applied.is_empty(), later.is_empty()) {
            _ if self.waiting => write!(f, "reloaded: {applied}; other changes follow when a seed has an address"),
            (true, true) if self.keys_changed => f.write_str("reloaded the key file"),
            (true, true) => f.write_str("reloaded; nothing has changed"),
            (false, true) => write!(f, "reloaded: {applied}"),
            (true, false) => write!(f, "these changes need a restart: {later}"),
            (false, false) => write!(f, "reloaded: {applied}; these changes need a restart: {later}"),
        }
    }
}
