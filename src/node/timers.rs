//! Runs the timers that are due: the table from each timer to its handler.

use super::Node;
use crate::context::Timer;
use crate::fences::Fences;
use crate::members::sweeps::continue_sweeps;
use crate::types::{Instant, Span};

/// Returns the part of the budget of a step that a timer takes. Hundreds of suspicions or relays can be due at once, and
/// the timer of rumors is due again at once while it has steps left.
const fn cost_of(timer: Timer) -> u32 {
    if matches!(timer, Timer::Rumors) {
        256
    } else if matches!(timer, Timer::Suspicion(_)) {
        32
    } else if matches!(timer, Timer::Relay(_)) {
        8
    } else {
        0
    }
}

impl Node {
    /// Runs the timers that are due, and then a step of the [jobs](crate::state::jobs).
    pub(super) fn on_tick(&mut self) {
        let now = self.cx.now();
        let Some(due) = self.cx.next_due().filter(|due| *due <= now) else { return };
        if let Some(next) = self.emptying {
            self.yielded_at = now;
            return self.empty_table_from(next);
        }
        let lag = now.since(due.max(self.yielded_at));
        self.cx.histograms.lateness.record(lag);
        if self.cx.params.lag_grace && lag > self.cx.params.lag_tolerance && !self.cx.division.only_rumors {
            self.on_late_timers();
        }
        self.states.jobs.refill();
        let (mut has_work, mut has_sweeps) = (false, false);
        let mut budget = self.states.jobs.step();
        // The bound guarantees termination. Few timers are due again at once.
        for _ in 0..2 * (self.cx.timer_count() + self.cx.params.limits.members as usize) {
            let Some((due, timer)) = self.cx.pop_due(&self.access) else { break };
            has_work |= timer == Timer::StateWork;
            has_sweeps |= timer == Timer::Sweeps;
            self.on_timer(due, timer);
            budget.spend(cost_of(timer));
            if self.emptying.is_some() || !budget.take(0) {
                self.yielded_at = now;
                break;
            }
        }
        debug_assert!(
            self.yielded_at == now || self.poll_timeout().is_none_or(|next| next > now),
            "no timer is due at once for ever"
        );
        if has_sweeps && self.cx.phase() != crate::Phase::Left {
            continue_sweeps(&mut self.cx, &mut self.members);
            self.report_changes();
            self.questions.continue_listing(&mut self.cx, &self.members);
            self.states.survey.continue_round(&mut self.cx, &self.members);
            self.with_fences(Fences::take_step);
        }
        if self.states.is_damaged {
            self.stop_after_damage();
        } else if has_work {
            let has_majority = self.minority().is_none();
            self.states.on_work_timer(&mut self.cx, &self.members, has_majority);
        }
    }

    /// Treats this node as short of processor time. The timer of fast suspicion does not count: it is due so often that
    /// it would notice every short delay, and the node would slow its probes far more than without it.
    fn on_late_timers(&mut self) {
        let now = self.cx.now();
        let lag =
            self.cx.next_due_except(Timer::FastWatch).map_or(Span::ZERO, |due| now.since(due.max(self.yielded_at)));
        if lag > self.cx.params.lag_tolerance {
            self.members.on_lag(&mut self.cx, lag);
            self.report_changes();
            self.members.probe_after_pause(&mut self.cx, lag);
        }
    }

    fn on_timer(&mut self, due: Instant, timer: Timer) {
        match timer {
            Timer::Probe => self.on_probe_timer(due),
            Timer::Gossip => self.on_gossip_timer(),
            Timer::Settle => self.members.on_settle_timer(&mut self.cx),
            Timer::Reconnect => self.members.on_reconnect_timer(&mut self.cx),
            Timer::CutOff => self.on_cut_off_timer(),
            Timer::Greet => self.members.on_greet_timer(&mut self.cx),
            Timer::StateCheck => self.on_state_check_timer(),
            Timer::RumorHandover => self.continue_rumor_handover(),
            Timer::Recall => self.on_recall_timer(),
            Timer::Contest => self.on_contest_timer(),
            Timer::Fold => self.states.jobs.wake(&mut self.cx),
            Timer::Join => self.on_join_timer(),
            Timer::Leave => self.members.on_leave_timer(&mut self.cx),
            Timer::CatchUp => {
                let Self { cx, members, .. } = self;
                members.repair.on_catch_up_timer(cx, &members.table, &members.roster, members.settle_time());
            }
            Timer::Rumors => self.rumors.on_rumors_timer(&mut self.cx, &self.members),
            Timer::StreamHoles => self.rumors.on_holes_timer(&mut self.cx, &self.members),
            Timer::StreamTails => self.rumors.on_tails_timer(&mut self.cx, &self.members),
            Timer::Streams => self.rumors.flow.on_streams_timer(&mut self.rumors.origins, &mut self.cx, &self.members),
            Timer::RumorWalk => self.rumors.on_rumor_walk_timer(&mut self.cx, &self.members),
            // The jobs take one step in each tick, after all other timers.
            Timer::StateWork | Timer::Emptying | Timer::Sweeps => {}
            Timer::AgeCheck => {
                let is_stranded = self.minority().is_some();
                self.states.on_age_check_timer(&mut self.cx, &self.members, is_stranded);
            }
            Timer::StateWalk => {
                self.states.on_state_walk_timer(&mut self.cx);
                self.serve_state_requests();
            }
            Timer::Survey => self.states.on_survey_timer(&mut self.cx, &self.members),
            Timer::Keeping => self.on_keeping_timer(),
            Timer::Averages => self.averaging.on_averages_timer(&mut self.cx, &self.members),
            Timer::StateResend => {
                self.states.resets.on_timer();
                self.states.jobs.wake(&mut self.cx);
            }
            Timer::StateComparison => self.states.on_state_comparison_timer(&mut self.cx, &self.members),
            Timer::StateFetch => self.states.on_state_fetch_timer(&mut self.cx, &self.members),
            Timer::Admission => self.on_admission_timer(),
            Timer::Fence => self.with_fences(Fences::on_fence_timer),
            Timer::Questions => self.questions.on_timer(&mut self.cx, &self.members),
            Timer::Release => self.with_fences(Fences::on_release_timer),
            // These timers only wake the driver, mostly because a rate limit has refilled. Its next `poll_transmit` does the work.
            Timer::RumorPush | Timer::StatePush => {}
            Timer::ProbeInFlight(index) => {
                self.members.on_flight_timer(&mut self.cx, index);
                self.replace_lost_bridges();
            }
            Timer::Relay(index) => self.members.on_relay_timer(&mut self.cx, index),
            Timer::Suspicion(record) => self.members.on_suspicion_timer(&mut self.cx, record),
            Timer::Forget => self.members.on_forget_timer(&mut self.cx),
            Timer::Zones => self.on_zones_timer(),
            Timer::FastWatch => self.members.on_fast_timer(&mut self.cx),
            Timer::Predecessor => self.members.on_predecessor_timer(&mut self.cx),
        }
        self.report_changes();
    }

    /// Checks that the tables of the node agree with each other, and that everything that waits has a timer. This takes
    /// time in proportion to the number of members and entries, so it is meant for simulations and tests.
    ///
    /// # Panics
    /// If they do not agree, which is a bug in this library. No peer and no driver can cause it.
    #[doc(hidden)]
    #[cfg(feature = "sim-hooks")]
    pub fn check_invariants(&self) {
        let (cx, members) = (&self.cx, &self.members);
        members.check_invariants();
        if let Some(fences) = &self.fences {
            fences.check_invariants(members);
        }
        self.questions.check_invariants();
        self.states.store.check_exclusions(|slot| self.states.estimates.seems_expired(slot));
        cx.check_timers();
        if cx.phase() == crate::Phase::Left {
            assert_eq!(cx.next_due(), None, "a node that has left does nothing any more");
            return;
        }
        members.check_timers(cx);
    }

    /// Runs the tasks of one probe interval, and plans the next one.
    fn on_probe_timer(&mut self, due: Instant) {
        self.members.schedule_probes(&mut self.cx, due);
        self.states.scrub_state(&mut self.cx, &self.members);
        self.members.reachability.review(&mut self.cx, &self.members.table, &self.members.roster);
        self.members.probe_next(&mut self.cx, &mut self.rumors.unmeasured);
        self.members.try_other_key(&mut self.cx);
        self.review_stranding();
        self.review_refusal();
    }

    /// Sends hellos to the next of the former members that this node has read from its snapshot on disk.
    fn on_recall_timer(&mut self) {
        let had_met_all = self.members.join.recall.has_met_all();
        self.members.greet_recalled(&mut self.cx);
        if !had_met_all && self.members.join.recall.has_met_all() {
            self.end_founder_wait();
        }
    }

    /// Contacts the other zones, and reports the members of zones that have become unreachable or reachable.
    fn on_zones_timer(&mut self) {
        if !self.cx.is_member() {
            return;
        }
        self.report_reach_of_members();
        self.members.contact_due_zones(&mut self.cx);
        self.members.give_up_lost_zones(&mut self.cx);
    }

    fn report_reach_of_members(&mut self) {
        let Self { cx, members, fences, questions, states, .. } = self;
        if members.zones.unreachable_len() == 0 && !members.zones.is_any_unreachable() {
            return;
        }
        let batch = (cx.params.limits.events / EVENTS_PART).min(EVENTS_AT_ONCE_MAX);
        let mut room = batch.min(EVENTS_IN_CALL);
        let pause = EVENTS_APART * room / batch.max(1);
        if let Some(until) = members.zones.newcomer_awaited_until(cx.now()) {
            cx.arm_earlier(Timer::Zones, until);
        }
        let mut slots = MARKS_FOR_SLOT * members.sweeps.slots_in_step();
        while members.zones.has_outdated_marks(cx.now()) {
            if room == 0 {
                return cx.arm_earlier(Timer::Zones, cx.now() + pause);
            }
            let Some(slot) = members.zones.next_outdated_mark(cx.now(), members.table.end(), &mut slots) else {
                return cx.arm_earlier(Timer::Zones, cx.now() + MARKS_APART);
            };
            room -= 1;
            let change = members.report_reach(cx, slot);
            states.emit_owner_changed(cx, members.table.get(slot).id, None);
            questions.on_member_change(cx);
            if let Some(fences) = fences {
                fences.on_change(cx, members, change);
            }
        }
    }
}

/// When a zone becomes unreachable or reachable, the events about its members come in batches. A batch is at most the
/// capacity of the event queue divided by this number.
const EVENTS_PART: u32 = 4;
/// The longest such batch. The queue of the driver behind a long event queue may be shorter.
const EVENTS_AT_ONCE_MAX: u32 = 256;
/// A longer batch is spread over several calls.
const EVENTS_IN_CALL: u32 = 64;
/// A mark is cheap to read, so the search for outdated ones visits this many times the slots of a sweep's step.
const MARKS_FOR_SLOT: u32 = 8;
/// The pause between two steps of that search.
const MARKS_APART: Span = Span::micros(100);

/// The delay between two batches of events about a zone's members, so that the program can drain the queue.
const EVENTS_APART: Span = Span::millis(10);
