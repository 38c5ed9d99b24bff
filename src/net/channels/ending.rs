//! Tracks the nodes of this process that are stopping, so that a new node can wait for their ports and data folders.
//!
//! A node ends in a round of its event loop, shortly after its last handle was dropped. A program that starts another
//! node on the same port at once must not be told that the port is taken. So the start of the second node waits until
//! the port is free. Dropping a handle does not wait for that, because most programs never start a second node.
//!
//! The port may stay taken for some milliseconds after the node has closed its socket: a child process that this
//! process is just starting has a copy of the socket until it executes its program.

use core::net::SocketAddr;
use core::time::Duration;
use std::sync::{Arc, Mutex, Weak};
use std::thread;
use std::time::Instant;

use super::shared::Shared;
use super::storage::LAST_SNAPSHOT_WITHIN;
use crate::net::error::StartError;
use crate::net::lock::Lock;
use crate::types::Phase;

/// The longest time for which the start of a node waits until another node has freed its port. An event loop takes
/// microseconds for a round. If it takes this long, it hangs, or was never run.
const RELEASE_WITHIN: Duration = Duration::from_secs(2);

/// The time between two attempts to bind a port that no node of this process uses any more.
const PAUSE: Duration = Duration::from_millis(1);

static ENDING: Mutex<Vec<Ending>> = Mutex::new(Vec::new());

/// A node that was told to end.
struct Ending {
    local_addr: SocketAddr,
    told: Instant,
    node: Weak<Shared>,
}

impl Ending {
    /// Returns the node unless it has stopped.
    fn running(&self) -> Option<Arc<Shared>> {
        self.node.upgrade().filter(|node| !node.has_stopped())
    }

    /// Whether the port of the node may still be taken. Even after the node has ended, a child process may have a copy
    /// of its socket for a moment.
    fn may_hold_its_port(&self) -> bool {
        self.told.elapsed() < RELEASE_WITHIN || self.running().is_some()
    }

    /// Whether a socket cannot be bound to `bind` while the socket of this node is open.
    fn blocks(&self, bind: SocketAddr) -> bool {
        let at = self.local_addr;
        let same_ip = at.ip().to_canonical() == bind.ip().to_canonical();
        at.port() == bind.port() && (same_ip || at.ip().is_unspecified() || bind.ip().is_unspecified())
    }
}

/// Tells a node to end.
pub(crate) fn stop(shared: &Arc<Shared>) {
    remember(shared);
    shared.stop();
}

/// Tells a node to leave the cluster, and then to end.
pub(crate) fn leave(shared: &Arc<Shared>) {
    remember(shared);
    shared.departure.begin();
    shared.wake();
}

/// Adds a node to those that are about to free their ports.
fn remember(shared: &Arc<Shared>) {
    let mut ending = ENDING.locked();
    ending.retain(|other| {
        let same = core::ptr::eq(other.node.as_ptr(), Arc::as_ptr(shared));
        !same && other.may_hold_its_port()
    });
    ending.push(Ending { local_addr: shared.fixed.local_addr, told: Instant::now(), node: Arc::downgrade(shared) });
}

/// Waits until the nodes that were told to end have freed their data folders.
pub(crate) fn wait_for_last_snapshots() {
    let ending: Vec<_> = ENDING.locked().iter().filter_map(|one| one.node.upgrade()).collect();
    ending.iter().for_each(|node| wait_for_last_snapshot(node));
}

/// Waits for the last snapshot of a node that was told to end, if it has a data folder and its event loop runs.
pub(crate) fn wait_for_last_snapshot(shared: &Shared) {
    if shared.folder.get().is_some() && shared.vitals.phase() != Phase::Idle && shared.wait_stopped(RELEASE_WITHIN) {
        shared.wait_closed(LAST_SNAPSHOT_WITHIN);
    }
}

/// Binds a socket to the address `bind` by calling `attempt`. If the port is taken, and a node of this process that was
/// told to end may be the reason, waits for that node and tries again.
pub(crate) fn bind_after(
    bind: SocketAddr,
    mut attempt: impl FnMut() -> Result<(), StartError>,
) -> Result<(), StartError> {
    let began = Instant::now();
    loop {
        let bound = attempt();
        if !matches!(bound, Err(StartError::PortTaken(_))) || began.elapsed() >= RELEASE_WITHIN {
            return bound;
        }
        let (blocked, running) = {
            let mut ending = ENDING.locked();
            ending.retain(Ending::may_hold_its_port);
            let mut blocking = ending.iter().filter(|node| node.blocks(bind)).peekable();
            // The lock is released before the wait, so that other nodes can be told to end during it.
            (blocking.peek().is_some(), blocking.find_map(Ending::running))
        };
        match running {
            _ if !blocked => return bound,
            Some(node) => {
                // If the node is still leaving, end it without waiting for acknowledgements: it has announced its
                // departure already.
                node.stop();
                let _ = node.wait_stopped(RELEASE_WITHIN.saturating_sub(began.elapsed()));
            }
            None => thread::sleep(PAUSE),
        }
    }
}
