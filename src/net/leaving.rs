//! Lets a node leave the cluster before it ends, so that the other members do not take its end for a crash.
//!
//! A handle tells the node to leave and then to end. The event loop goes on until enough members have acknowledged the
//! farewell, or the time for that is over, and then removes the node. The caller need not wait for the end of the node.
//! Before that, the node hands its keys over. This file also has the calls that wait until a node has joined.

use core::sync::atomic::Ordering::{Relaxed, SeqCst};
use core::sync::atomic::{AtomicBool, AtomicU8, AtomicU32, AtomicU64};
use core::time::Duration;
use std::sync::Arc;

use super::buffers::Buffers;
use super::ending;
use super::endpoint::Endpoint;
use super::handle::Handle;
use super::shared::{Shared, wait};
use crate::event::Event;
use crate::node::{Handover, Input, Node, Phase};
use crate::time::{Instant, Span};

/// The longest time for which the drop of the last handle waits until the farewell is on its way. An event loop that is
/// not busy takes microseconds. On a crowded machine, it may have to wait for a core.
const FAREWELL_WITHIN: Duration = Duration::from_secs(1);
/// The longest time for which [`Handle::shutdown`] waits for a node that it has stopped.
const STOPPED_WITHIN: Duration = Duration::from_millis(100);

/// The longest time for a handover if the caller names no limit.
const HANDOVER_WITHIN: Duration = Duration::from_millis(500);
/// The longest time for any handover.
const HANDOVER_MAX: Duration = Duration::from_secs(3_600);

/// The stages of a handover, as [`Departure`] stores them. Before the first one, it stores 0.
const ASKED: u8 = 1;
const RUNNING: u8 = 2;
const DONE: u8 = 3;
const FAILED: u8 = 4;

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
    /// The stage of the last handover.
    handover: AtomicU8,
    /// The time limit of the last handover, in nanoseconds.
    handover_within: AtomicU64,
}

impl Departure {
    /// Tells the node to leave and then to end. The caller then has to wake the event loop.
    pub(super) fn begin(&self) {
        self.told_to.store(true, SeqCst);
    }

    /// Notes the result of a handover that has ended.
    pub(super) fn note_handover(&self, node: &Node) {
        let result = match node.handover() {
            None | Some(Handover::Running) => return,
            Some(Handover::Done) => DONE,
            Some(Handover::Failed) => FAILED,
        };
        // This fails if the result is stored already, or if a handle has asked for the next handover.
        let _ = self.handover.compare_exchange(RUNNING, result, SeqCst, Relaxed);
    }

    /// Notes how many members have acknowledged the departure, if the event says so.
    pub(super) fn note(&self, event: &Event) {
        if let Event::LeaveDone { told } = event {
            self.acks.store(*told, Relaxed);
        }
    }
}

impl Endpoint {
    /// Makes the node hand its keys over, if a handle has asked for that.
    pub(super) fn hand_over_if_told(&mut self, now: Instant, buffers: &mut Buffers) {
        let departure = &self.shared.departure;
        if departure.handover.load(Relaxed) == ASKED {
            departure.handover.swap(RUNNING, SeqCst);
            self.node.hand_over(now, Span::nanos(departure.handover_within.load(SeqCst)));
            self.take_output(now, buffers);
        }
    }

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

    /// Whether the node is a member that holds the keys of its cluster; see [`Node::is_ready`]. Does not wait.
    #[must_use]
    pub fn is_ready(&self) -> bool {
        let shared = &*self.0.shared;
        shared.vitals.is_ready() && shared.vitals.phase() == Phase::Joined && !shared.has_stopped()
    }

    /// Waits until the node is a member and [ready](Handle::is_ready), or until `timeout`. Returns whether it is a
    /// member. Before that, the node refuses to publish and to write.
    ///
    /// A node that founds a cluster is a member at once, and ready after 3 s with the default settings.
    #[must_use]
    pub fn wait_joined(&self, timeout: Duration) -> bool {
        let shared = &*self.0.shared;
        self.wait_ready(timeout) || shared.vitals.phase_after_round() == Phase::Joined && !shared.has_stopped()
    }

    /// Waits until the node is [ready](Handle::is_ready), or until `timeout`. Returns whether it is.
    #[must_use]
    pub fn wait_ready(&self, timeout: Duration) -> bool {
        let shared = &*self.0.shared;
        wait(timeout, || match shared.vitals.phase_after_round() {
            // A node that has ended keeps its last phase, which may be `Joined`. So check first whether it has ended.
            _ if shared.has_stopped() => Some(false),
            Phase::Joined => shared.vitals.is_ready().then_some(true),
            Phase::Leaving | Phase::Left => Some(false),
            Phase::Idle | Phase::Joining => None,
        })
        .unwrap_or(false)
    }

    /// Waits until other members hold all keys that this node holds, or until `timeout`; see [`Node::hand_over`]. Returns
    /// whether one does. Call this before [`Handle::stop`]. The calls that leave the cluster do it themselves.
    #[must_use]
    pub fn hand_over(&self, timeout: Duration) -> bool {
        hand_over(&self.0.shared, timeout)
    }

    /// Leaves the cluster, waits until enough members know, and ends the node. Returns how it has ended.
    ///
    /// The node first [hands its keys over](Handle::hand_over), for at most half of `timeout`. Leaving then takes about
    /// one round trip, and at most three gossip intervals. After the time `timeout`, the node ends even if it has not
    /// left. All handles of the node stay valid: they return its last members and counters. A node with a data folder then
    /// gets up to 10 s for its last snapshot.
    pub fn shutdown(&self, timeout: Duration) -> Shutdown {
        let shared = &self.0.shared;
        let began = std::time::Instant::now();
        hand_over(shared, timeout / 2);
        ending::leave(shared);
        if !shared.wait_stopped(timeout.saturating_sub(began.elapsed())) {
            ending::stop(shared);
            if !shared.wait_stopped(STOPPED_WITHIN) {
                return Shutdown::Hangs;
            }
        }
        ending::wait_for_last_snapshot(shared);
        match shared.vitals.phase() {
            Phase::Left => Shutdown::Left { told: shared.departure.acks.load(Relaxed) },
            Phase::Idle | Phase::Joining | Phase::Joined | Phase::Leaving => Shutdown::Stopped,
        }
    }
}

/// Makes a node hand its keys over, and waits for the result, but not longer than `timeout`. Returns whether another
/// member holds them.
fn hand_over(shared: &Shared, timeout: Duration) -> bool {
    let departure = &shared.departure;
    departure.handover_within.store(Span::from(timeout.min(HANDOVER_MAX)).as_nanos(), SeqCst);
    departure.handover.store(ASKED, SeqCst);
    shared.wake();
    let result = wait(timeout, || match departure.handover.load(SeqCst) {
        DONE => Some(true),
        FAILED => Some(false),
        _ => shared.has_stopped().then_some(false),
    });
    result.unwrap_or(false)
}

/// Makes a node that is about to leave hand its keys over, unless the program has just tried that in vain.
pub(super) fn hand_over_briefly(shared: &Shared) {
    if shared.departure.handover.load(SeqCst) != FAILED {
        hand_over(shared, HANDOVER_WITHIN);
    }
}

/// Makes a node leave and then end, without waiting for the end. Returns when the farewell is on its way, so that the
/// process may exit at once.
pub(super) fn say_farewell(shared: &Arc<Shared>) {
    let began = std::time::Instant::now();
    hand_over_briefly(shared);
    ending::leave(shared);
    wait(FAREWELL_WITHIN.saturating_sub(began.elapsed()), || match shared.vitals.phase_after_round() {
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
