//! The place of a node in a network in memory. A [`Builder`](super::Builder) that has one opens no socket.

use core::fmt::Debug;
use core::net::SocketAddr;
use core::panic::{RefUnwindSafe, UnwindSafe};
use std::thread::JoinHandle;

use crate::config::{Identity, Params};
use crate::net::error::StartError;
use crate::net::event_loop::Loop;
use crate::net::handle::Handle;
use crate::net::options::Options;

/// A host of a network in memory, on which one node runs at a time.
pub(crate) trait Host: Debug + Send + Sync + UnwindSafe + RefUnwindSafe {
    /// Returns the address of the host.
    fn addr(&self) -> SocketAddr;

    /// Returns the key of the nodes that are given no other.
    #[cfg(feature = "seal")]
    fn key(&self) -> crate::seal::Key;

    /// Makes the event loop of a node on this host. `seeds` are those that the program has named.
    fn event_loop(
        &self,
        params: Params,
        identity: &Identity<'_>,
        seeds: &[SocketAddr],
        options: &Options,
    ) -> Result<(Loop, Handle), StartError>;

    /// Takes the thread that runs the event loop, to wait for it at the end.
    fn adopt(&self, thread: JoinHandle<()>);
}
