//! The timers of a node. `src/node/timers.rs` runs those that are due.

use core::num::NonZeroU16;

use super::Context;
use super::read_only::NodeAccess;
use crate::config::Limits;
use crate::types::{Instant, Span};

/// Maps each timer to a dense index, which is its key in the heap of deadlines.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TimerKeys {
    /// The key of the first [`Timer::ProbeInFlight`].
    probes: u32,
    /// The key of the first [`Timer::Relay`], the timer of a ping that this node sends for another member.
    relays: u32,
    /// The key of the first [`Timer::Suspicion`].
    suspicions: u32,
    /// The key of [`Timer::Forget`], which is the last one.
    forget: u32,
}

impl TimerKeys {
    pub(crate) fn new(limits: &Limits) -> Self {
        let probes = FIXED.len() as u32;
        let relays = probes + limits.probes;
        let suspicions = relays + limits.relays;
        Self { probes, relays, suspicions, forget: suspicions + limits.suspects }
    }

    /// Returns the number of timers, each of which has a key of its own.
    pub(crate) const fn count(&self) -> usize {
        self.forget as usize + 1
    }

    /// Returns the timer with this key.
    const fn timer(&self, key: u32) -> Timer {
        match key {
            key if key < self.probes => FIXED[key as usize],
            key if key < self.relays => Timer::ProbeInFlight(key - self.probes),
            key if key < self.suspicions => Timer::Relay(key - self.relays),
            key => match NonZeroU16::new((key - self.suspicions + 1) as u16) {
                Some(record) if key < self.forget => Timer::Suspicion(record),
                Some(_) | None => Timer::Forget,
            },
        }
    }
}

/// A timer. Each variant says what the node does when it is due.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Timer {
    /// Probe the next members.
    Probe,
    /// Run a gossip round.
    Gossip,
    /// Add to the member table's fingerprint the changes that are old enough to have reached all members.
    Settle,
    /// Try to reach a dead member, a forgotten member or a seed.
    Reconnect,
    /// Continue joining: send hellos, request the next page of members, or stop waiting for another instance with this
    /// node's name.
    Join,
    /// Repeat the leave message, or finish leaving.
    Leave,
    /// Compare the member table with that of a random peer, because many members have joined at once.
    CatchUp,
    /// Request missing rumors, add idle publishers to the rumor fingerprint, and forget those that are idle for long.
    Rumors,
    /// Request the next page of rumor digests again, because the peer has not answered.
    RumorWalk,
    /// Take a step of the jobs on the replicated state, and handle the entries whose deadline has come.
    StateWork,
    /// Request the next page of the replicated state again, because the peer has not answered.
    StateWalk,
    /// Handle a timeout in a comparison of the replicated state: repeat the last message, or give up.
    StateComparison,
    /// Request missing entries of the replicated state again, because they have not arrived.
    StateFetch,
    /// Send urgent state changes that a rate limit has delayed, and the next pages of the state that members have
    /// requested.
    StatePush,
    /// Send all of this node's own keys again, because the cluster rebuilds its replicated state.
    StateResend,
    /// Ask the next members whether they have received a write, or ask again. Only runs during a survey.
    Survey,
    /// Ask a member whether it holds this node's writes. Only runs while a program waits until they are kept.
    Keeping,
    /// Exchange values with another member, to compute cluster-wide averages by gossip.
    Averages,
    /// Send rumors that a rate limit has delayed.
    RumorPush,
    /// Request the rumors that are missing from streams.
    StreamHoles,
    /// Send tail loss probes for the urgent streams that have paused.
    StreamTails,
    /// Ask other members whether their member tables have room for this node, or try again to join.
    Admission,
    /// Renew this node's fence (its proof that it belongs to the majority of the voters), and report if it has expired.
    Fence,
    /// Ask the voters whether a member that is down still holds a fence (a lease granted by their majority).
    Release,
    /// Continue the probe at this index, because no ack has arrived in time: ping again, ask helpers, or suspect the
    /// member.
    ProbeInFlight(u32),
    /// Continue the ping that this node sends for another member: ping again, send a nack, or give up.
    Relay(u32),
    /// Decide whether to declare a suspect dead. The value identifies the record of the suspicion that has timed out.
    Suspicion(NonZeroU16),
    /// Remove the members that have been down for long enough from the member table.
    Forget,
    /// Ping the zones that are due, and report the members of zones that have become unreachable or reachable.
    Zones,
    /// Probe the predecessor in the ring of members, if no ping from it has arrived for a while.
    Predecessor,
    /// Continue the check whether this node still reaches a majority of the members.
    CutOff,
    /// Send hellos to the addresses of members that have just died or left.
    Greet,
    /// Take the next step towards being ready, or of handing the replicated state over before this node stops.
    StateCheck,
    /// Send hellos to the next members that were listed in the restored snapshot.
    Recall,
    /// Repeat the hello to another instance that others hold under this node's name, or stop waiting for its answer.
    Contest,
    /// Check whether the logs of shared keys must be compacted into a checkpoint (a fold), or continue leading a fold.
    Fold,
    /// Repeat sections of questions that got no response, and end the questions whose deadline has come.
    Questions,
    /// Ping the neighbours of fast suspicion, act on their silence, and forward suspicions and refutations.
    FastWatch,
    /// Check whether the rumors of this node have reached another member, because it is about to stop.
    RumorHandover,
    /// Ask members for the ages of the entries whose age rests on a wall clock.
    AgeCheck,
    /// Repeat the polls of links and streams that wait, and leave slow members behind.
    Streams,
    /// Free more slots of the member table, in order to join again.
    Emptying,
    /// Take the next step of the walks over the member table.
    Sweeps,
}

/// Assigns the lowest keys, in this order, to the timers whose keys do not depend on the limits of the node.
macro_rules! fixed_timers {
    ($($name:ident)*) => {
        enum FixedKey { $($name,)* }

        const FIXED: &[Timer] = &[$(Timer::$name,)*];

        impl TimerKeys {
            /// Returns the key of a timer.
            const fn key(&self, timer: Timer) -> u32 {
                match timer {
                    $(Timer::$name => FixedKey::$name as u32,)*
                    Timer::ProbeInFlight(index) => self.probes + index,
                    Timer::Relay(index) => self.relays + index,
                    // Suspicion records are numbered from 1 on.
                    Timer::Suspicion(record) => self.suspicions + record.get() as u32 - 1,
                    Timer::Forget => self.forget,
                }
            }
        }
    };
}

fixed_timers! {
    Probe Gossip Settle Reconnect Join Leave CatchUp Rumors RumorWalk StateWork StateWalk
    Survey StateResend Averages StateComparison RumorPush Admission StateFetch StatePush Fence Contest
    Release Zones Predecessor Greet StateCheck Recall Fold Questions FastWatch StreamHoles StreamTails
    RumorHandover AgeCheck Streams Emptying Sweeps CutOff Keeping
}

impl Context {
    /// Sets a timer. If it is set already, the new time replaces the old one.
    pub(crate) fn arm(&mut self, timer: Timer, at: Instant) {
        debug_assert_eq!(self.timer_keys.timer(self.timer_keys.key(timer)), timer, "no two timers share a key");
        if self.division.needs(timer) {
            self.timers.set(self.timer_keys.key(timer), at);
        }
    }

    /// Sets a timer, unless it is set for an earlier time already.
    pub(crate) fn arm_earlier(&mut self, timer: Timer, at: Instant) {
        if self.division.needs(timer) {
            self.timers.set_earlier(self.timer_keys.key(timer), at);
        }
    }

    /// Lets a timer fire at once, unless it is armed already.
    pub(crate) fn start(&mut self, timer: Timer) {
        if !self.is_armed(timer) {
            self.arm(timer, self.now());
        }
    }

    pub(crate) fn is_armed(&self, timer: Timer) -> bool {
        self.timers.has(self.timer_keys.key(timer))
    }

    pub(crate) fn disarm(&mut self, timer: Timer) {
        self.timers.cancel(self.timer_keys.key(timer));
    }

    /// Returns the time of the next gossip round: one interval from now. If `gossip_phase` is set, the rounds have
    /// fixed times instead, and this is the next of them.
    pub(crate) fn next_round(&self) -> Instant {
        let (now, interval) = (self.now, self.params.gossip_interval);
        let Some(phase) = self.params.gossip_phase else { return now + interval };
        let first = self.me.started_at + phase;
        let ago = now.since(first).as_nanos();
        let next = first + Span::nanos((ago / interval.as_nanos() + 1) * interval.as_nanos());
        debug_assert!(now <= next, "a round never begins in the past");
        if now < first { first } else { next }
    }

    /// Makes sure that the next gossip round is scheduled, because there is something to send.
    pub(crate) fn arm_gossip_round(&mut self) {
        if !self.is_armed(Timer::Gossip) {
            self.arm(Timer::Gossip, self.next_round());
        }
        let due = || self.timers.get(self.timer_keys.key(Timer::Gossip));
        debug_assert!(due() <= Some(self.next_round()), "no round is scheduled more than an interval ahead");
    }

    /// Cancels all timers.
    pub(crate) fn disarm_all(&mut self) {
        self.timers.clear();
    }

    /// Returns the time at which the next timer is due.
    pub(crate) fn next_due(&self) -> Option<Instant> {
        self.timers.first().map(|(due, _)| due)
    }

    /// Returns the time at which the next timer other than `timer` is due.
    pub(crate) fn next_due_except(&mut self, timer: Timer) -> Option<Instant> {
        let key = self.timer_keys.key(timer);
        let Some(at) = self.timers.get(key) else { return self.next_due() };
        self.timers.cancel(key);
        let next = self.next_due();
        self.timers.set(key, at);
        next
    }

    /// Removes the earliest timer that is due, and returns it with its time.
    pub(crate) fn pop_due(&mut self, _: &NodeAccess) -> Option<(Instant, Timer)> {
        self.timers.pop_due(self.now).map(|(due, key)| (due, self.timer_keys.timer(key)))
    }

    /// Returns the number of timers, whether they are set or not.
    pub(crate) const fn timer_count(&self) -> usize {
        self.timer_keys.count()
    }

    /// Checks the heap of deadlines.
    #[cfg(feature = "sim-hooks")]
    pub(crate) fn check_timers(&self) {
        self.timers.check_invariants();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_and_timers_match_at_the_highest_limits() {
        let limits = Limits { suspects: u16::MAX.into(), ..Limits::default() };
        let keys = TimerKeys::new(&limits);
        assert_eq!(keys.timer(keys.key(Timer::Forget)), Timer::Forget);
        assert!((0..keys.count() as u32).all(|key| keys.key(keys.timer(key)) == key));
    }
}
