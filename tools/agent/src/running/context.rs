//! The node and the outputs that nearly all parts of the agent use.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bruit::internals::net::Tap;
use bruit::net::{Change, CommandError, Handle};
use bruit::{Event, Notice};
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
    /// The source of events, notices and changes if the node belongs to a program. The handle's queues, watches and
    /// subscriptions are then that program's.
    pub tap: Option<Arc<Tap>>,
}

impl Context {
    /// Whether the node's event loop has ended, or its program has detached the agent's parts.
    pub fn has_ended(&self) -> bool {
        self.ended.load(Ordering::Relaxed) || self.tap.as_ref().is_some_and(|tap| tap.has_ended())
    }

    /// Whether the node belongs to a program, which has attached the agent's parts to it.
    pub const fn is_attached(&self) -> bool {
        self.tap.is_some()
    }

    /// Waits for the next event.
    pub fn next_event(&self, timeout: Duration) -> Option<Event> {
        self.tap.as_ref().map_or_else(|| self.handle.next_event(timeout), |tap| tap.next_event(timeout))
    }

    /// Waits for the next notice.
    pub fn next_notice(&self, timeout: Duration) -> Option<Notice> {
        self.tap.as_ref().map_or_else(|| self.handle.next_notice(timeout), |tap| tap.next_notice(timeout))
    }

    /// Waits for the next conflict, or change of a watched key.
    pub fn next_change(&self, timeout: Duration) -> Option<Change> {
        self.tap.as_ref().map_or_else(|| self.handle.next_change(timeout), |tap| tap.next_change(timeout))
    }

    /// Begins or ends to watch a prefix.
    pub fn set_watched(&self, prefix: &[u8], is_watched: bool) -> Result<(), CommandError> {
        match &self.tap {
            Some(tap) => tap.set_watched(prefix, is_watched),
            None if is_watched => self.handle.watch_prefix(prefix),
            None => self.handle.unwatch_prefix(prefix),
        }
    }

    /// Sends an event to the subscribers, and then logs it.
    pub fn report(&self, level: Level, name: &str, fields: Vec<(&'static str, Value)>, sentence: &str) {
        self.subscribers.tell(1, || event::headed(name, fields.clone()));
        self.log.event(level, name, fields, sentence);
    }
}
