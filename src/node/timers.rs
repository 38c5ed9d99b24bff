//! Defines the timers, runs those that are due, and reacts if they fire late.

use core::num::NonZeroU16;

use crate::limits::Limits;
use crate::membership::LOCAL_SLOT;
use crate::node::context::Context;
use crate::node::members::Members;
use crate::node::{Node, Phase};
use crate::time::{Instant, Span};
use crate::voters::Standing;
use crate::wire::State;

/// Maps each timer to a number, from 0 on without gaps. The heap of deadlines uses this number as its key.
#[derive(Clone, Copy, Debug)]
pub(super) struct TimerKeys {
    /// The key of the first [`Timer::ProbeInFlight`].
    probes: u32,
    /// The key of the first [`Timer::Relay`].
    relays: u32,
    /// The key of the first [`Timer::Suspicion`].
    suspicions: u32,
    /// The key of [`Timer::Forget`], which is the last one.
    forget: u32,
}

/// A timer. Each variant says what the node does when it is due.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Timer {
    /// Probe the next members.
    Probe,
    /// Run a gossip round.
    Gossip,
    /// Update the membership fingerprint with the changes that are old enough to have reached all members.
    Settle,
    /// Try to reach a dead member, a forgotten member or a seed.
    Reconnect,
    /// Continue joining: send hellos, request the next page of members, or take over this node's name from a process
    /// that does not answer any more.
    Join,
    /// Send the messages that announce the departure of this node again, or finish leaving.
    Leave,
    /// Compare the member table with that of a random peer, because many members have joined at once.
    CatchUp,
    /// Check the origins (nodes that publish rumors) for which this is due. Missing rumors are requested from another
    /// member. An origin that has published nothing for a while is included in the rumor fingerprint, and later
    /// forgotten.
    Rumors,
    /// Request the next page of rumor digests again, because the peer has not answered.
    RumorWalk,
    /// Process the entries of the replicated state that have reached a certain age. Depending on the age, an entry is
    /// included in the fingerprint, expires, or is forgotten.
    StateAges,
    /// Request the next page of the replicated state again, because the peer has not answered.
    StateWalk,
    /// Take the next step in a comparison of the replicated state, because the peer has sent nothing for a while:
    /// repeat the last message, or end the comparison.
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
    /// Exchange amounts with another member, to compute averages over the whole cluster.
    Averages,
    /// Send rumors that a rate limit has delayed.
    RumorPush,
    /// Ask other members whether their member tables have room for this node, or try again to join.
    Admission,
    /// Ask the voters again for the fence of this node (the proof that it belongs to their majority), and report if the
    /// fence has expired.
    Fence,
    /// Ask the voters whether a member that is down still holds a fence, the proof that it belongs to their majority.
    Release,
    /// Continue the probe at this index, because no ack has arrived in time: ping again, ask helpers, or suspect the
    /// member.
    ProbeInFlight(u32),
    /// Continue the indirect probe that this node makes for another member: ping the target again, send a nack, or give
    /// up. The number is the index of the relay.
    Relay(u32),
    /// Decide whether to declare a suspect dead, because the suspicion has timed out. The number identifies the record
    /// of the suspicion.
    Suspicion(NonZeroU16),
    /// Remove the members that have been down for long enough from the member table.
    Forget,
    /// Contact the other zones whose turn it is, and report the members of those that were lost or are back.
    Zones,
    /// Probe the predecessor in the ring of members, if no ping from it has arrived for a while.
    Predecessor,
    /// Send hellos to the addresses of members that have just gone.
    Greet,
    /// Take the next step towards being ready, or of handing the replicated state over before this node stops.
    StateCheck,
    /// Send hellos to the next members that a snapshot remembers.
    Recall,
    /// Look whether the shared keys need a fold, or take the next step as its leader.
    Fold,
}

/// The number of timers whose key does not depend on the limits of the node. They have the lowest keys.
const FIXED: u32 = 27;

const _: () = {
    let keys = TimerKeys { probes: FIXED, relays: FIXED, suspicions: FIXED, forget: FIXED };
    assert!(keys.key(Timer::Fold) + 1 == FIXED, "all other keys follow the fixed ones");
};

impl TimerKeys {
    pub(super) fn new(limits: &Limits) -> Self {
        let probes = FIXED;
        let relays = probes + limits.probes;
        let suspicions = relays + limits.relays;
        Self { probes, relays, suspicions, forget: suspicions + limits.suspects }
    }

    /// Returns the number of timers, each of which has a key of its own.
    pub(super) const fn count(&self) -> usize {
        self.forget as usize + 1
    }

    /// Returns the key of a timer.
    pub(super) const fn key(&self, timer: Timer) -> u32 {
        match timer {
            Timer::Probe => 0,
            Timer::Gossip => 1,
            Timer::Settle => 2,
            Timer::Reconnect => 3,
            Timer::Join => 4,
            Timer::Leave => 5,
            Timer::CatchUp => 6,
            Timer::Rumors => 7,
            Timer::RumorWalk => 8,
            Timer::StateAges => 9,
            Timer::StateWalk => 10,
            Timer::Survey => 11,
            Timer::StateResend => 12,
            Timer::Averages => 13,
            Timer::StateComparison => 14,
            Timer::RumorPush => 15,
            Timer::Admission => 16,
            Timer::StateFetch => 17,
            Timer::StatePush => 18,
            Timer::Fence => 19,
            Timer::Release => 20,
            Timer::Zones => 21,
            Timer::Predecessor => 22,
            Timer::Greet => 23,
            Timer::StateCheck => 24,
            Timer::Recall => 25,
            Timer::Fold => 26,
            Timer::ProbeInFlight(index) => self.probes + index,
            Timer::Relay(index) => self.relays + index,
            // Suspicion records are numbered from 1 on.
            Timer::Suspicion(record) => self.suspicions + record.get() as u32 - 1,
            Timer::Forget => self.forget,
        }
    }

    /// Returns the timer with this key.
    pub(super) const fn timer(&self, key: u32) -> Timer {
        match key {
            0 => Timer::Probe,
            1 => Timer::Gossip,
            2 => Timer::Settle,
            3 => Timer::Reconnect,
            4 => Timer::Join,
            5 => Timer::Leave,
            6 => Timer::CatchUp,
            7 => Timer::Rumors,
            8 => Timer::RumorWalk,
            9 => Timer::StateAges,
            10 => Timer::StateWalk,
            11 => Timer::Survey,
            12 => Timer::StateResend,
            13 => Timer::Averages,
            14 => Timer::StateComparison,
            15 => Timer::RumorPush,
            16 => Timer::Admission,
            17 => Timer::StateFetch,
            18 => Timer::StatePush,
            19 => Timer::Fence,
            20 => Timer::Release,
            21 => Timer::Zones,
            22 => Timer::Predecessor,
            23 => Timer::Greet,
            24 => Timer::StateCheck,
            25 => Timer::Recall,
            26 => Timer::Fold,
            key if key < self.relays => Timer::ProbeInFlight(key - self.probes),
            key if key < self.suspicions => Timer::Relay(key - self.relays),
            key => match NonZeroU16::new((key - self.suspicions + 1) as u16) {
                Some(record) if key < self.forget => Timer::Suspicion(record),
                Some(_) | None => Timer::Forget,
            },
        }
    }
}

impl Members {
    /// Whether the datagrams that the node reads now may have waited in the socket for longer than `pause_to_forgive`,
    /// because the process was paused.
    ///
    /// After a pause, datagrams are read before the timers run. So an overdue timer is also a sign of a pause.
    pub(super) fn reads_old_datagrams(&self, cx: &Context) -> bool {
        let overdue = cx.timers.first().map_or(Span::ZERO, |(due, _)| cx.now.since(due));
        cx.now < self.reads_old_until || overdue >= cx.params.pause_to_forgive
    }

    /// Whether this node must not declare a suspect dead now, because its own timers have fired late. If so, sets
    /// `timer` to the time at which it may do so again.
    pub(super) fn wait_after_lag(&mut self, cx: &mut Context, timer: Timer) -> bool {
        let now = cx.now;
        let must_wait = now < self.grace_until;
        if must_wait {
            cx.arm(timer, self.grace_until);
        }
        must_wait
    }
}

impl Node {
    /// Runs the timers that are due.
    pub(super) fn on_tick(&mut self) {
        let now = self.cx.now;
        let Some((due, _)) = self.cx.timers.first().filter(|(due, _)| *due <= now) else { return };
        let lag = now.since(due);
        self.cx.histograms.lateness.record(lag);
        if self.cx.params.lag_grace && lag > self.cx.params.lag_tolerance && !self.cx.division.only_rumors {
            self.on_lag(lag);
        }
        // The bound makes sure that the loop ends. Nearly all timers that fire are due again only later, or never. A
        // few may be due again at once, such as `Forget` if more members have to be removed.
        for _ in 0..2 * (self.cx.timer_keys.count() + self.cx.params.limits.members as usize) {
            let Some((due, key)) = self.cx.timers.pop_due(now) else { break };
            self.on_timer(due, self.cx.timer_keys.timer(key));
        }
        debug_assert!(self.poll_timeout().is_none_or(|next| next > now), "no timer is due at once for ever");
    }

    fn on_timer(&mut self, due: Instant, timer: Timer) {
        match timer {
            Timer::Probe => self.on_probe_timer(due),
            Timer::Gossip => self.on_gossip_timer(),
            Timer::Settle => self.members.on_settle_timer(&mut self.cx),
            Timer::Reconnect => self.members.on_reconnect_timer(&mut self.cx),
            Timer::Greet => self.members.on_greet_timer(&mut self.cx),
            Timer::StateCheck => self.on_state_check_timer(),
            Timer::Recall => self.on_recall_timer(),
            Timer::Fold => {
                let has_majority = self.seen_voters().is_none_or(|seen| seen.standing() == Standing::Majority);
                self.states.on_fold_timer(&mut self.cx, &self.members, has_majority);
            }
            Timer::Join => self.on_join_timer(),
            Timer::Leave => self.members.on_leave_timer(&mut self.cx),
            Timer::CatchUp => self.members.on_catch_up_timer(&mut self.cx),
            Timer::Rumors => self.rumors.on_rumors_timer(&mut self.cx, &self.members),
            Timer::RumorWalk => self.rumors.on_rumor_walk_timer(&mut self.cx, &self.members),
            Timer::StateAges => self.states.on_state_ages_timer(&mut self.cx, &self.members),
            Timer::StateWalk => {
                self.states.on_state_walk_timer(&mut self.cx);
                self.serve_state_requests();
            }
            Timer::Survey => self.states.on_survey_timer(&mut self.cx, &self.members),
            Timer::Averages => self.averaging.on_averages_timer(&mut self.cx, &self.members),
            Timer::StateResend => self.states.on_state_resend_timer(&mut self.cx),
            Timer::StateComparison => self.states.on_state_comparison_timer(&mut self.cx, &self.members),
            Timer::StateFetch => self.states.on_state_fetch_timer(&mut self.cx, &self.members),
            Timer::Admission => self.on_admission_timer(),
            Timer::Fence => {
                if let Some(fences) = &mut self.fences {
                    fences.on_fence_timer(&mut self.cx, &self.members);
                }
            }
            Timer::Release => {
                if let Some(fences) = &mut self.fences {
                    fences.on_release_timer(&mut self.cx, &self.members);
                }
            }
            // A rate limit permits more messages again. Nothing has to be done here, because the driver calls
            // `poll_transmit` after every input, which sends them.
            Timer::RumorPush | Timer::StatePush => {}
            Timer::ProbeInFlight(index) => {
                self.members.on_flight_timer(&mut self.cx, index);
                self.replace_lost_bridges();
            }
            Timer::Relay(index) => self.members.on_relay_timer(&mut self.cx, index),
            Timer::Suspicion(record) => self.members.on_suspicion_timer(&mut self.cx, record),
            Timer::Forget => self.members.on_forget_timer(&mut self.cx, due),
            Timer::Zones => self.on_zones_timer(),
            Timer::Predecessor => self.members.on_predecessor_timer(&mut self.cx),
        }
        self.report_changes();
    }

    /// Checks that the tables of the node agree with each other, and that everything that waits has a timer. This takes
    /// time in proportion to the number of members, so it is meant for simulations and tests.
    ///
    /// # Panics
    /// If they do not agree, which is a bug in this library. No peer and no driver can cause it.
    #[cfg(feature = "sim")]
    pub fn check_invariants(&self) {
        let (cx, members) = (&self.cx, &self.members);
        members.check_invariants();
        cx.timers.check_invariants();
        if cx.phase == Phase::Left {
            assert_eq!(cx.timers.first(), None, "a node that has left does nothing any more");
            return;
        }
        for slot in members.table.slots() {
            let member = members.table.get(slot);
            let waits =
                [member.probe.map(|index| Timer::ProbeInFlight(index.into())), member.suspicion.map(Timer::Suspicion)];
            assert!(waits.into_iter().flatten().all(|timer| cx.is_armed(timer)), "{waits:?} would wait for ever");
        }
        let relays = (0..cx.params.limits.relays).filter(|index| members.relays.get(*index).is_some());
        let timed = relays.filter(|index| cx.is_armed(Timer::Relay(*index))).count();
        assert_eq!(timed, members.relays.len() as usize, "a relay would wait for ever");
        assert_eq!(cx.is_armed(Timer::Forget), members.roster.down_len() > 0);
    }

    /// Reacts to timers that fired late by `lag`, which means that this node was paused. Other members may seem silent
    /// only because of the pause. So this node declares none of them dead for as long as the pause lasted, up to a
    /// limit. It also raises its own health score, so that it probes more slowly. After a long pause it probes a few
    /// members, to learn whether they suspect it.
    fn on_lag(&mut self, lag: Span) {
        let now = self.cx.now;
        let forgiven = self.cx.params.pause_to_forgive;
        let grace = lag.min(forgiven + self.cx.params.ack_ceiling);
        self.members.grace_until = self.members.grace_until.max(now + grace);
        self.cx.counters.lag_extensions += 1;
        self.members.health.worsen(1);
        if lag >= forgiven {
            self.members.reads_old_until = self.members.grace_until;
        }
        if lag >= forgiven && self.cx.phase == Phase::Joined {
            // After such a long pause, some members may already suspect this node or have declared it dead. Refute at
            // once, because it can take a while until their claims arrive.
            if let Some(above) = self.members.table.get(LOCAL_SLOT).incarnation.above() {
                self.members.raise_incarnation(&mut self.cx, above, State::Dead);
            }
            self.report_changes();
        }
        if lag >= forgiven / 2 && self.cx.phase == Phase::Joined {
            let mut drawn = [0; 3];
            let found = self.members.roster.sample(&mut self.cx.rng, &mut drawn, |_| true);
            drawn[..found].iter().for_each(|slot| self.members.probe(&mut self.cx, *slot));
        }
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
