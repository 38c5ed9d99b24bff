//! The calls that wait until a node has joined, and those that end it.
//!
//! A node that leaves first hands its keys and rumors over, and then sends its farewell, so that the other members do not take its
//! end for a crash. The event loop removes the node when enough members have acknowledged the farewell, or after a
//! timeout.

use core::fmt;
use core::time::Duration;
use std::io::Write;

use super::Handle;
use crate::net::channels::ending;
use crate::net::channels::shared::Shared;
use crate::net::error::CommandError;
use crate::net::wakeups::reader_backoff::poll_until;
use crate::node::Input;
use crate::types::Phase;

/// The longest time for which the drop of the last handle waits until the leave message is sent. An event loop that is
/// not busy takes microseconds. On a crowded machine, it may have to wait for a core.
const FAREWELL_WITHIN: Duration = Duration::from_secs(1);
/// The longest time for which [`Handle::shutdown`] waits for a node that it has stopped.
const STOPPED_WITHIN: Duration = Duration::from_millis(100);

/// The longest time for handing keys and rumors over to another member, if the caller names no limit.
const HANDOVER_WITHIN: Duration = Duration::from_millis(500);

/// The longest time for which a call about the shared keys waits for the node to get ready. It is shorter than the time for which
/// the clients of an agent wait.
const READY_WITHIN: Duration = Duration::from_secs(4);

/// How a node has ended, as [`Handle::shutdown`] reports it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum Shutdown {
    /// The node has handed its keys and rumors over, has left the cluster, and then ended. A node that was its whole cluster had
    /// nothing to hand over.
    Left {
        /// The number of members that have acknowledged the departure. These members tell the others. If the number is
        /// 0 although other members were up, the other members may take the departure for a crash.
        told: u32,
    },
    /// The node has left and ended, but no member has confirmed that it holds its keys, rumors and answers. **The last ones may
    /// be lost**, although their calls have succeeded. A data folder still has the keys.
    Unconfirmed {
        /// As in [`Shutdown::Left`].
        told: u32,
    },
    /// The node has ended without leaving: the timeout had passed, or another handle had stopped the node. The other
    /// members may take that for a crash.
    Stopped,
    /// The event loop hangs, or was never run. The node ends when the loop goes on.
    Hangs,
}

impl Shutdown {
    /// Turns all but [`Shutdown::Left`] into an error, for `?`.
    ///
    /// # Errors
    /// When the last writes and rumors of the node may be lost, or the others may take its end for a crash.
    pub const fn into_result(self) -> Result<(), Self> {
        if matches!(self, Self::Left { .. }) { Ok(()) } else { Err(self) }
    }
}

impl core::error::Error for Shutdown {}

/// # Joining and leaving
impl Handle {
    /// Returns the phase of the node (for example joining, joined or leaving). It is at least as recent as any event
    /// that has been read. Does not wait.
    #[must_use]
    pub fn phase(&self) -> Phase {
        self.0.shared.vitals.phase()
    }

    /// Whether the node is a member that holds the keys of its cluster (see [`Node::is_ready`](crate::Node::is_ready)),
    /// and has learned which rumors are older than it. Does not wait.
    #[must_use]
    pub fn is_ready(&self) -> bool {
        let shared = &*self.0.shared;
        self.are_loops_ready() && shared.vitals.phase() == Phase::Joined && !shared.has_stopped()
    }

    /// Each event loop learns by itself which rumors of its publishers are older than the node.
    fn are_loops_ready(&self) -> bool {
        let hears_all = |other: &Self| other.0.shared.vitals.knows_where_rumors_begin();
        self.0.shared.vitals.is_ready() && self.0.rumor_loops().iter().all(hears_all)
    }

    /// Waits until the node is a member and [ready](Handle::is_ready), or until `timeout`. Returns whether it is a
    /// member. Before that, the node refuses to publish.
    #[must_use]
    pub fn wait_joined(&self, timeout: Duration) -> bool {
        let shared = &*self.0.shared;
        self.wait_ready(timeout) || shared.vitals.phase_after_round() == Phase::Joined && !shared.has_stopped()
    }

    /// Waits until the node is [ready](Handle::is_ready), or until `timeout`. Returns whether it is. Its
    /// [view](Handle::view) then has the members and keys that it has copied from the cluster.
    #[must_use]
    pub fn wait_ready(&self, timeout: Duration) -> bool {
        let (shared, began) = (&*self.0.shared, std::time::Instant::now());
        let is_ready = poll_until(timeout, || match shared.vitals.phase_after_round() {
            // A node that has ended keeps its last phase, which may be `Joined`. So check first whether it has ended.
            _ if shared.has_stopped() => Some(false),
            Phase::Joined => self.are_loops_ready().then_some(true),
            Phase::Leaving | Phase::Left => Some(false),
            Phase::Idle | Phase::Joining => None,
        })
        .unwrap_or(false);
        if is_ready {
            self.0.viewer.catch_up_within(timeout.saturating_sub(began.elapsed()));
        }
        is_ready
    }

    /// Waits for a few seconds if the node is about to become ready. Returns at once if it has tried for long.
    #[doc(hidden)]
    pub fn let_get_ready(&self) {
        let shared = &*self.0.shared;
        if shared.vitals.is_getting_ready() {
            poll_until(READY_WITHIN, || (!shared.vitals.is_getting_ready() || shared.has_stopped()).then_some(()));
            self.0.viewer.catch_up_within(READY_WITHIN / 8);
        }
    }

    /// Checks that the node can answer for the shared keys, after [`Handle::let_get_ready`].
    ///
    /// # Errors
    /// As [`Node::check_ready`](crate::Node::check_ready), and when the event loop does not answer.
    #[doc(hidden)]
    pub fn check_ready(&self) -> Result<(), CommandError> {
        self.let_get_ready();
        self.check_ready_now()
    }

    /// Like [`Handle::check_ready`], without the wait.
    ///
    /// # Errors
    /// As [`Handle::check_ready`].
    #[doc(hidden)]
    pub fn check_ready_now(&self) -> Result<(), CommandError> {
        if self.is_ready() { Ok(()) } else { self.0.state.request(|turn| turn.node.check_ready()) }
    }

    /// Waits until other members hold all keys that this node holds and the rumors that it has published, or until
    /// `timeout`; see
    /// [`Node::hand_over`](crate::Node::hand_over). Also waits until the [answers](super::Asked::reply) that the
    /// program has given have arrived. Returns whether all this has happened. Call this before [`Handle::stop`]. The calls
    /// that leave the cluster do it themselves.
    #[must_use]
    pub fn hand_over(&self, timeout: Duration) -> bool {
        hand_over(&self.0.shared, timeout)
    }

    /// Returns how many rumors the node had accepted but not sent when it left or ended, because the time of the
    /// [handover](Handle::hand_over) was too short for them. It is an upper bound, as in
    /// [`Node::unsent_rumors`](crate::Node::unsent_rumors). Returns 0 before that. Does not wait.
    #[must_use]
    pub fn unsent_rumors(&self) -> u32 {
        self.0.shared.departure.unsent()
    }

    /// Tells the others that this node leaves. Returns as soon as the node has begun to leave;
    /// [`Event::LeaveDone`](crate::Event::LeaveDone) reports that it has left. The event loop keeps the node until
    /// [`Handle::stop`] or [`Handle::shutdown`], so that its counters stay readable. To leave and end the node in one
    /// call, use [`Handle::shutdown`] alone.
    ///
    /// The node first [hands its keys and rumors over](Handle::hand_over), for at most half a second. It skips that if
    /// a handover has failed in the last half second. [`Handle::shutdown`] then says whether that has succeeded.
    ///
    /// # Errors
    /// When the node refuses the request, or the loop does not accept or answer it.
    pub fn leave(&self) -> Result<(), CommandError> {
        self.hand_over_briefly();
        let left = self.0.commands.call_in_steps(|turn| {
            (!turn.node.is_amid_write()).then(|| {
                turn.workers.close(turn.now, turn.node);
                turn.input(Input::LeaveAtOnce)
            })
        });
        left?.map_err(CommandError::Refused)
    }

    /// Ends the node at once, without telling the other members. To them, the node seems to have crashed. The event
    /// loop ends together with the last of its nodes. The rumors that the node still misses are reported as lost.
    ///
    /// Returns before the loop has closed the socket. [`Handle::wait_stopped`] waits for that, and so does a
    /// [`start`](crate::net::start) on the same port.
    pub fn stop(&self) {
        self.0.viewer.catch_up_before_end();
        ending::stop(&self.0.shared);
    }

    /// Waits until the node has ended and its socket is closed, or until `timeout`. Returns whether it has ended. A
    /// node with a data folder has ended when its last snapshot is written.
    #[must_use]
    pub fn wait_stopped(&self, timeout: Duration) -> bool {
        let began = std::time::Instant::now();
        self.0.shared.wait_stopped(timeout) && self.0.shared.wait_closed(timeout.saturating_sub(began.elapsed()))
    }

    /// Leaves the cluster, waits until enough members know, and ends the node. Returns how it has ended.
    ///
    /// The node first [hands its keys, rumors and answers over](Handle::hand_over), for at most half of `timeout`, and
    /// refuses further writes. If no member confirms them, the result is [`Shutdown::Unconfirmed`]. Leaving then takes about
    /// one round trip, and at most three gossip intervals. If more rumors wait than their queue holds, the program gets
    /// up to half a second to read them. After the time `timeout`, the node ends even if it has not
    /// left. All handles of the node stay valid: they return its last members and counters. A node with a data folder then
    /// gets up to 10 s for its last snapshot.
    pub fn shutdown(&self, timeout: Duration) -> Shutdown {
        let shared = &self.0.shared;
        let began = std::time::Instant::now();
        self.0.viewer.catch_up_before_end();
        self.hand_over_last(|| hand_over(shared, timeout / 2));
        shared.departure.note_reported();
        ending::leave(shared);
        if !shared.wait_stopped(timeout.saturating_sub(began.elapsed())) {
            ending::stop(shared);
            if !shared.wait_stopped(STOPPED_WITHIN) {
                return Shutdown::Hangs;
            }
        }
        ending::wait_for_last_snapshot(shared);
        match shared.vitals.phase() {
            Phase::Left if shared.departure.is_unconfirmed() => Shutdown::Unconfirmed { told: shared.departure.acks() },
            Phase::Left => Shutdown::Left { told: shared.departure.acks() },
            Phase::Idle | Phase::Joining | Phase::Joined | Phase::Leaving => Shutdown::Stopped,
        }
    }

    /// Whether the node is a member, and no other one is up or awaited.
    #[doc(hidden)]
    #[must_use]
    pub fn is_whole_cluster(&self) -> bool {
        let mut is_other_up = false;
        self.visit_members(|member| is_other_up |= member.state.is_up() && !member.is_self);
        !is_other_up && self.stranded().is_none() && self.phase() == Phase::Joined
    }

    /// Runs the handover of a node that is about to leave, and notes its failure.
    fn hand_over_last(&self, hand_over: impl FnOnce() -> bool) {
        let shared = &*self.0.shared;
        // A node whose loop has never run has nothing, and one that has left or ended has its result.
        let is_open = matches!(self.phase(), Phase::Joining | Phase::Joined) && !shared.has_stopped();
        shared.departure.expect_last_handover();
        let is_done = hand_over();
        if is_open && !is_done && !self.is_whole_cluster() {
            shared.departure.note_unconfirmed();
        }
    }

    /// Makes a node that is about to leave hand its keys over, unless the program has just tried that without success.
    fn hand_over_briefly(&self) {
        let shared = &*self.0.shared;
        self.hand_over_last(|| {
            !shared.departure.has_failed_within(HANDOVER_WITHIN) && hand_over(shared, HANDOVER_WITHIN)
        });
    }

    /// Makes the node leave and then end, without waiting for the end. Returns when the farewell is sent, since the process may
    /// exit right afterwards. A drop has no result, so this reports a failed handover on the standard error.
    pub(super) fn say_farewell(&self) {
        let (shared, began) = (&self.0.shared, std::time::Instant::now());
        self.hand_over_briefly();
        // After a failed handover, only the farewell tells the members of the unsent rumors. A full link may drop it, so
        // wait until it is acknowledged or has been repeated.
        let is_cut_short = shared.departure.handover_result() == Some(false);
        ending::leave(shared);
        poll_until(FAREWELL_WITHIN.saturating_sub(began.elapsed()), || match shared.vitals.phase_after_round() {
            Phase::Leaving if !is_cut_short => Some(()),
            Phase::Left => Some(()),
            Phase::Idle | Phase::Joining | Phase::Joined | Phase::Leaving => shared.has_stopped().then_some(()),
        });
        if shared.departure.is_unconfirmed() && shared.departure.note_reported() {
            let (name, end) = (self.name(), Shutdown::Unconfirmed { told: 0 });
            let advice = "call Handle::shutdown or bruit_leave, which wait longer and return the result";
            let line = format!("bruit: the node {name} has {end}; {advice}");
            // Tests capture the output of `eprintln`, but it panics if the pipe is broken.
            if self.is_in_memory() {
                eprintln!("{line}");
            } else {
                let _nobody_reads = writeln!(std::io::stderr(), "{line}");
            }
        }
    }
}

/// Makes a node hand its keys over, and waits for the result, but not longer than `timeout`. Returns whether another
/// member holds them.
fn hand_over(shared: &Shared, timeout: Duration) -> bool {
    shared.departure.request_handover(timeout);
    shared.wake();
    let result =
        poll_until(timeout, || shared.departure.handover_result().or_else(|| shared.has_stopped().then_some(false)));
    let is_done = result == Some(true);
    shared.departure.stop_waiting(is_done);
    is_done
}

/// Prints a sentence without a full stop.
impl fmt::Display for Shutdown {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Left { told } => write!(f, "left the cluster; members that acknowledged it: {told}"),
            Self::Unconfirmed { .. } => f.write_str(
                "left the cluster, but no member has confirmed its keys and rumors, so the last ones may be lost",
            ),
            Self::Stopped => f.write_str("ended without leaving the cluster; the other members may see a crash"),
            Self::Hangs => f.write_str("the event loop hangs, or was never run; the node ends when the loop goes on"),
        }
    }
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
