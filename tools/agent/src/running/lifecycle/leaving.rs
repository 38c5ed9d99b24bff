//! Leaves the cluster before the agent ends, and announces that to the other members.

use std::sync::atomic::Ordering;
use std::sync::mpsc::{RecvTimeoutError, sync_channel};
use std::time::{Duration, Instant};

use bruit::net::CommandError;
use bruit::{Event, Phase};

use super::agent::Agent;
use crate::protocol::event::Level;
use crate::protocol::view::Left;
use crate::running::convert;
use crate::running::inbox::{LeaveReply, Message, Signal};
use crate::running::membership::departures;
use crate::running::system::systemd;
use crate::terminal::failure::{Code, Failure};

/// The time that the last member gets at least to store its keys, before it answers that it has left.
const STORED_WITHIN: Duration = Duration::from_millis(500);

/// How a handover has ended.
struct Handover {
    is_unconfirmed: bool,
    is_kept: bool,
    is_interrupted: bool,
}

impl Agent {
    /// Ends the agent because of a signal. Leaves the cluster first, unless the settings say otherwise.
    pub fn terminate(&self) -> Result<(), Failure> {
        if self.settings.leave_on_term {
            self.leave(self.settings.leave_delay, self.settings.leave_timeout);
        } else {
            self.log.say(Level::Info, "stopping without leaving the cluster, because leave_on_term is false");
            self.hand_over(self.settings.leave_timeout, false);
        }
        Ok(())
    }

    /// Waits until other members hold the keys and rumors of this agent, but not longer than `timeout`. A signal stops
    /// the node, which ends the wait. If it `leaves`, it still sends its farewell.
    fn hand_over(&self, timeout: Duration, leaves: bool) -> Handover {
        let handle = &self.shared.cx.handle;
        self.shared.replica.is_ending.store(true, Ordering::SeqCst);
        let was_joining = handle.phase() == Phase::Joining;
        let (began, mut is_interrupted) = (Instant::now(), false);
        let is_done = std::thread::scope(|scope| {
            let work = || handle.hand_over(timeout);
            let Ok(handing) = std::thread::Builder::new().spawn_scoped(scope, work) else { return work() };
            while !handing.is_finished() {
                if let Ok(Message::Signal(Signal::End)) = self.inbox.recv_timeout(Duration::from_millis(1)) {
                    is_interrupted = true;
                    if leaves {
                        // After a failed handover, the leave makes none of its own.
                        let _ = (handle.hand_over(Duration::ZERO), handle.leave());
                    }
                    handle.stop();
                }
            }
            handing.join().unwrap_or(false)
        });
        let has_others =
            || handle.members().len() > 1 || handle.stranded().is_some() || handle.phase() == Phase::Joining;
        let is_unconfirmed = !is_done && has_others();
        if is_unconfirmed && !timeout.is_zero() {
            self.log.say(Level::Warn, self.why_unconfirmed(was_joining));
        }
        let is_stored = || handle.wait_kept(timeout.saturating_sub(began.elapsed()).max(STORED_WITHIN)) == Ok(true);
        let is_kept = is_done || handle.is_whole_cluster() && (handle.storage().is_none() || leaves && is_stored());
        Handover { is_unconfirmed, is_kept, is_interrupted }
    }

    /// Returns the warning about a handover that no member has confirmed.
    fn why_unconfirmed(&self, was_joining: bool) -> &'static str {
        let is_other_up = self.shared.cx.handle.members().iter().any(|member| member.state.is_up() && !member.is_self);
        // A joining agent does not know yet which members are up.
        if is_other_up || was_joining {
            "no other member has confirmed that it holds all keys and rumors; some may end with this agent. If members \
             are up and far away, raise leave_timeout"
        } else if self.settings.data_dir().is_some() {
            "no other member is up to take over the keys and rumors; keep the data folder, which may have the only copy \
             of the shared keys"
        } else {
            "no other member is up to take over the keys and rumors, so they may end with this agent. To keep shared \
             keys when all agents stop, give them data folders: --data-dir, or no --in-memory"
        }
    }

    /// Ends the node, without leaving.
    pub fn stop_node(&self) {
        self.shared.cx.handle.stop();
        // Do not wait longer: the process ends in any case, and the kernel then closes everything that is still open.
        let _ = self.shared.cx.handle.wait_stopped(Duration::from_millis(500));
    }

    /// Leaves the cluster because a client has asked for it.
    pub fn leave_asked(
        &self,
        timeout: Option<Duration>,
        delay: Option<Duration>,
        reply: &LeaveReply,
    ) -> Result<(), Failure> {
        let settings = &self.settings;
        let left = self.leave(delay.unwrap_or(settings.leave_delay), timeout.unwrap_or(settings.leave_timeout));
        let is_kept = left.kept;
        answer_leave(reply, left);
        // The program of a private agent has no other way to learn of the loss.
        if self.args.private.is_some() && !is_kept {
            return Err(Failure::new(Code::NotMet, "the last writes and rumors of this agent may have reached nobody"));
        }
        Ok(())
    }

    /// Announces the departure, and then waits for `delay` while the node still runs. A signal ends the wait early, and
    /// so does another request to leave. If a request has ended the wait, returns the time limit of the request and the
    /// channel for its reply.
    fn announce_departure(&self, delay: Duration) -> Option<(Option<Duration>, LeaveReply)> {
        let until = Instant::now() + delay;
        let after = humantime::format_duration(delay);
        match self.shared.cx.handle.announce_departure() {
            Ok(()) => self.log.say(Level::Info, &format!("leaving in {after}; the other members have been told")),
            Err(error) => self.log.say(
                Level::Warn,
                &format!("leaving in {after}, but the other members cannot be told of that yet: {error}"),
            ),
        }
        loop {
            match self.inbox.recv_timeout(until.saturating_duration_since(Instant::now())) {
                Ok(
                    Message::Event(_)
                    | Message::Resolved(_)
                    | Message::ReloadKeys(_)
                    | Message::Reload(_)
                    | Message::Signal(Signal::Reload),
                ) => {}
                Ok(Message::Leave { timeout, reply, .. }) => return Some((timeout, reply)),
                Ok(Message::Signal(Signal::End) | Message::Ended(_)) | Err(_) => return None,
            }
        }
    }

    /// Waits for `delay` after announcing the departure, and then leaves the cluster within `timeout`.
    fn leave(&self, delay: Duration, timeout: Duration) -> Left {
        let hurry = if delay.is_zero() {
            departures::announce_immediate(&self.shared.cx.handle);
            None
        } else {
            self.announce_departure(delay)
        };
        let Some((new_timeout, reply)) = hurry else { return self.leave_now(timeout) };
        let left = self.leave_now(new_timeout.unwrap_or(timeout));
        answer_leave(&reply, left.clone());
        left
    }

    /// Leaves the cluster within `timeout`. A second signal ends this early.
    fn leave_now(&self, timeout: Duration) -> Left {
        // Tell systemd only after the delay, because systemd kills a service that takes too long to stop after this
        // report.
        systemd::leaving();
        let start = Instant::now();
        let handle = &self.shared.cx.handle;
        self.log.say(Level::Info, "leaving");
        let handover = self.hand_over(timeout / 2, true);
        let done = |left: bool, told| {
            if !left {
                // The node counts its unsent rumors when it ends.
                self.stop_node();
            }
            let (unsent, took_ms) = (handle.unsent_rumors(), convert::millis(start.elapsed()));
            Left {
                schema: 1,
                left,
                told,
                unsent,
                took_ms,
                unconfirmed: handover.is_unconfirmed,
                kept: handover.is_kept,
            }
        };
        let give_up = |why: &str| {
            self.log.say(Level::Warn, &format!("ending before enough members have acknowledged the departure: {why}"));
            done(false, 0)
        };
        if handover.is_interrupted {
            return give_up("a second signal came");
        }
        match handle.leave() {
            // `NoAnswer` means that the node's loop is late, but the node will still leave. `Refused` means that the
            // node is already leaving. In both cases, `LeaveDone` follows.
            Ok(()) | Err(CommandError::NoAnswer | CommandError::Refused(_)) => {}
            Err(error) => {
                self.log.say(Level::Warn, &format!("cannot leave: {error}"));
                return done(false, 0);
            }
        }
        let why = loop {
            match self.inbox.recv_timeout((start + timeout).saturating_duration_since(Instant::now())) {
                Ok(Message::Event(Event::LeaveDone { told })) => return done(true, told),
                Ok(
                    Message::Event(_)
                    | Message::Resolved(_)
                    | Message::ReloadKeys(_)
                    | Message::Reload(_)
                    | Message::Leave { .. }
                    | Message::Signal(Signal::Reload),
                ) => {}
                Ok(Message::Signal(Signal::End)) => break "a second signal came",
                Ok(Message::Ended(_)) | Err(RecvTimeoutError::Disconnected) => break "the loop has ended",
                Err(RecvTimeoutError::Timeout) => break "the time limit is over",
            }
        };
        give_up(why)
    }
}

/// Passes the result of leaving to the thread that serves a client, and waits until that thread has written it.
fn answer_leave(reply: &LeaveReply, left: Left) {
    let (token, written) = sync_channel(1);
    if reply.try_send((left, token)).is_ok() {
        // The thread drops the token after it has written the answer, which ends this call.
        let _ = written.recv_timeout(Duration::from_secs(1));
    }
}
