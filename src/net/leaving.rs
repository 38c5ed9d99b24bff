//! Lets a node leave the cluster before it ends, so that the other members do not take its end for a crash.
//!
//! A handle tells the node to leave and then to end. The event loop goes on until enough members have acknowledged the
//! farewell, or the time for that is over, and then removes the node. The caller need not wait for the end of the node.

use core::sync::atomic::Ordering::{Relaxed, SeqCst};
use core::sync::atomic::{AtomicBool, AtomicU32};
use core::time::Duration;
use std::sync::Arc;

use super::buffers::Buffers;
use super::ending;
use super::endpoint::Endpoint;
use super::handle::Handle;
use super::shared::{Shared, wait};
use crate::event::Event;
use crate::node::{Input, Phase};
use crate::time::Instant;

/// The longest time for which the drop of the last handle waits until the farewell is on its way. An event loop that is
/// not busy takes microseconds. On a crowded machine, it may have to wait for a core.
const FAREWELL_WITHIN: Duration = Duration::from_secs(1);
/// The longest time for which [`Handle::shutdown`] waits for a node that it has stopped.
const STOPPED_WITHIN: Duration = Duration::from_millis(100);

/// How a node has ended, as [`Handle::shutdown`] reports it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum Shutdown {
    /// The node has left the cluster, and then ended.
    Left {
        /// The number of members that have acknowledged the departure. These members tell the others. If the number is
        /// 0 although other members were up, the other members may take the departure for a crash.
        told: u32,
    },
    /// The node has ended without leaving: the timeout had passed, or another handle had stopped the node. The other
    /// members may take that for a crash.
    Stopped,
    /// The event loop hangs, or was never run. The node ends when the loop goes on.
    Hangs,
}

/// The command to leave the cluster and then to end, and its outcome.
#[derive(Debug, Default)]
pub(super) struct Departure {
    told_to: AtomicBool,
    /// The number of members that have acknowledged the departure.
    acks: AtomicU32,
}

impl Departure {
    /// Tells the node to leave and then to end. The caller then has to wake the event loop.
    pub(super) fn begin(&self) {
        self.told_to.store(true, SeqCst);
    }

    /// Notes how many members have acknowledged the departure, if the event says so.
    pub(super) fn note(&self, event: &Event) {
        if let Event::LeaveDone { told } = event {
            self.acks.store(*told, Relaxed);
        }
    }
}

impl Endpoint {
    /// Makes the node leave, if a handle has told it to leave and then to end.
    pub(super) fn leave_if_told(&mut self, now: Instant, buffers: &mut Buffers) {
        if !self.shared.departure.told_to.load(Relaxed) {
            return;
        }
        match self.node.phase() {
            Phase::Idle | Phase::Joining | Phase::Joined => {
                let left = self.node.handle_input(now, Input::Leave);
                debug_assert!(left.is_ok(), "only a node that is leaving or has left refuses this");
                self.take_output(now, buffers);
            }
            Phase::Leaving | Phase::Left => {}
        }
    }

    /// Whether the event loop has to remove the node. This is the case if a handle has stopped the node. It is also the
    /// case if a handle has told the node to leave and then to end, and the node has left.
    pub(super) fn is_over(&self) -> bool {
        let departs = self.shared.departure.told_to.load(Relaxed);
        self.shared.is_stopping() || departs && self.node.phase() == Phase::Left
    }
}

impl Handle {
    /// Returns the phase of the node (for example joining, joined or leaving). It is at least as recent as any event
    /// that has been read. Does not wait.
    #[must_use]
    pub fn phase(&self) -> Phase {
        self.0.shared.vitals.phase()
    }

    /// Waits until the node is a member, or until `timeout`. Returns whether it is one. Before that, the node refuses
    /// to publish and to write.
    #[must_use]
    pub fn wait_joined(&self, timeout: Duration) -> bool {
        let shared = &*self.0.shared;
        wait(timeout, || match shared.vitals.phase_after_round() {
            // A node that has ended keeps its last phase, which may be `Joined`. So check first whether it has ended.
            _ if shared.has_stopped() => Some(false),
            Phase::Joined => Some(true),
            Phase::Leaving | Phase::Left => Some(false),
            Phase::Idle | Phase::Joining => None,
        })
        .unwrap_or(false)
    }

    /// Leaves the cluster, waits until enough members know, and ends the node. Returns how it has ended.
    ///
    /// This takes about one round trip, and at most three gossip intervals. After the time `timeout`, the node ends
    /// even if it has not left. All handles of the node stay valid: they return its last members and counters.
    pub fn shutdown(&self, timeout: Duration) -> Shutdown {
        let shared = &self.0.shared;
        ending::leave(shared);
        if !shared.wait_stopped(timeout) {
            ending::stop(shared);
            if !shared.wait_stopped(STOPPED_WITHIN) {
                return Shutdown::Hangs;
            }
        }
        match shared.vitals.phase() {
            Phase::Left => Shutdown::Left { told: shared.departure.acks.load(Relaxed) },
            Phase::Idle | Phase::Joining | Phase::Joined | Phase::Leaving => Shutdown::Stopped,
        }
    }
}

/// Makes a node leave and then end, without waiting for the end. Returns when the farewell is on its way, so that the
/// process may exit at once.
pub(super) fn say_farewell(shared: &Arc<Shared>) {
    ending::leave(shared);
    wait(FAREWELL_WITHIN, || match shared.vitals.phase_after_round() {
        Phase::Leaving | Phase::Left => Some(()),
        Phase::Idle | Phase::Joining | Phase::Joined => shared.has_stopped().then_some(()),
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn documents_name_the_wait_for_the_farewell() {
        let limit = format!(" {} s", FAREWELL_WITHIN.as_secs_f32());
        let promises = [
            ("src/net/builder.rs", "the drop waits up to"),
            ("src/net/builder.rs", "microseconds and at most"),
            ("tokio/src/lib.rs", "block the thread for up to"),
            ("c/src/node.rs", "farewell first, which takes at most"),
            ("c/include/bruit.h", "farewell first, which takes at most"),
        ];
        for (file, promise) in promises {
            // The published crate has only some of these files.
            let Ok(text) = std::fs::read_to_string(format!("{}/{file}", env!("CARGO_MANIFEST_DIR"))) else { continue };
            assert!(text.contains(&format!("{promise}{limit}")), "{file} should say: {promise}{limit}");
        }
    }
}
