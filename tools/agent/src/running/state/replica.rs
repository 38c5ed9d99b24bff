//! The data that all requests about replicated state share.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use bruit::net::Handle;

use super::bindings::Bindings;
use super::surveys::Surveys;
use super::watchers::Watchers;
use crate::running::clients::unread::Unread;
use crate::running::log::Log;
use crate::running::membership::standing::Standings;

/// This node's copy of the replicated state, with the locks and limits for the clients that use it.
#[derive(Debug)]
pub struct Replica {
    pub handle: Handle,
    pub log: Log,
    pub standings: Arc<Standings>,
    pub surveys: Arc<Surveys>,
    pub watchers: Watchers,
    /// The memory of listings that clients have not read yet.
    pub unread: Unread,
    pub bindings: Bindings,
    /// Set when the agent begins to hand its keys over.
    pub is_ending: AtomicBool,
}
