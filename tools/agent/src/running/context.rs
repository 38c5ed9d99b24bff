//! The node and the outputs that nearly all parts of the agent use.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bruit::net::Handle;
use serde_json::Value;

use crate::protocol::event::{self, Level};
use crate::running::clients::subscribers::Subscribers;
use crate::running::log::Log;

/// The running node, the log and the subscribers of events; cheap to clone.
#[derive(Clone, Debug)]
pub struct Context {
    pub handle: Handle,
    pub log: Log,
    pub subscribers: Arc<Subscribers>,
    /// Set when the node's event loop ends.
    pub ended: Arc<AtomicBool>,
}

impl Context {
    /// Whether the node's event loop has ended.
    pub fn has_ended(&self) -> bool {
        self.ended.load(Ordering::Relaxed)
    }

    /// Sends an event to the subscribers, and then logs it.
    pub fn report(&self, level: Level, name: &str, fields: Vec<(&'static str, Value)>, sentence: &str) {
        self.subscribers.tell(1, || event::headed(name, fields.clone()));
        self.log.event(level, name, fields, sentence);
    }
}
