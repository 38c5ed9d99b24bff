//! Answers hellos, handles the cookies with which other nodes answer, and finally begins the membership.

use super::progress::JoinStep;
use super::targets::{LeadsBack, TargetKind};
use crate::context::{Context, Message, Sender, Timer};
use crate::events::Capacity;
use crate::members::Members;
use crate::members::table::LOCAL_SLOT;
use crate::members::updates::queue::Form;
use crate::types::{DropReason, Incarnation, Instant, Span};
use crate::wire::{Cookie, Hello, SeedStatus};

impl Members {
    /// Answers a hello with this status. `missing` is the capacity that the table lacks for the sender.
    pub(crate) fn answer_hello(
        &mut self,
        cx: &mut Context,
        sender: Sender,
        hello: Hello,
        status: SeedStatus,
        missing: Option<Capacity>,
    ) -> Result<(), DropReason> {
        let now = cx.now();
        // A node that was restored from a snapshot already has a cluster, and founds none with another joiner.
        if status == SeedStatus::Joining && !hello.joined && !self.recall.may_found {
            // The sender is joining as well, so this node may found a cluster with it.
            let answer = Some((sender.id, now, SeedStatus::Joining));
            let index = self.join.targets.add(sender.addr, TargetKind::Joiner);
            let target = index.and_then(|index| self.join.targets.get_mut(index));
            if let Some(target) = target {
                (target.answer, target.joiner) = (answer, Some(sender.boot));
                // Resetting the nonce permits one more hello to this address: one in return for each received.
                target.nonce = 0;
            }
            self.note_other_joiner(cx);
        } else if status == SeedStatus::Joining && hello.joined {
            self.note_greeter(cx, sender.addr);
        }
        if !cx.admit_stranger(sender.addr) {
            return Err(DropReason::OverBudget);
        }
        if let Some(capacity) = missing.filter(|_| status == SeedStatus::Full) {
            self.refuse_member(cx, sender.id, capacity);
        }
        cx.counters.hellos_answered += 1;
        cx.answer(sender, Message::Cookie { nonce: hello.nonce, asker: sender.id, status })
    }

    /// Passes the answer to a hello (a cookie) to the code that sent the hello, found by its nonce. Returns whether the
    /// answer comes from a join target, or from a member that searches for a lost one.
    pub(crate) fn note_cookie(&mut self, cx: &mut Context, sender: Sender, cookie: Cookie) -> bool {
        let (now, id) = (cx.now(), sender.id);
        if self.reachability.on_cookie(cx, &self.table, sender, &cookie) {
            return false;
        }
        if self.join.walk().is_some_and(|walk| walk.next_nonce == Some(cookie.nonce)) {
            if sender.slot.is_some() {
                self.note_held_by(cx, &cookie);
            }
            self.continue_walk_at(cx, sender, &cookie);
            return false;
        }
        if self.admission.take_answer(&cookie, sender.addr, cx.params.limits.members) {
            return false;
        }
        let awaited_seeds = self.awaits_seeds(cx);
        let Some(target) = self.join.targets.by_nonce(cookie.nonce) else {
            if self.is_from_searcher(cx, &sender, &cookie) {
                return true;
            }
            cx.counters.late_answers += 1;
            return false;
        };
        target.nonce = 0;
        target.answer = Some((id, now, cookie.status));
        target.unopened_at = None;
        target.leads_back = LeadsBack::No;
        let is_up = sender.slot.is_some_and(|slot| self.table.get(slot).state.is_up());
        if is_up {
            self.greetings.end(id, target.addr);
        }
        target.wanted &= match cookie.status {
            SeedStatus::Joined => !is_up,
            SeedStatus::Joining => true,
            SeedStatus::Full | SeedStatus::Taken => false,
        };
        self.recall.note_answer(&sender, target.addr, &cookie);
        if awaited_seeds && self.recall.is_confirmed() && cookie.status == SeedStatus::Joining {
            self.greet_recalled(cx);
        }
        true
    }

    /// Ends the joining, and makes this node alive in its own table.
    pub(crate) fn take_incarnation(&mut self, cx: &mut Context, incarnation: Incarnation) {
        self.join.step = JoinStep::HELLOS;
        if let Some((_, boot)) = self.join.namesake.take() {
            self.join.seniority.replace_silent(cx.now(), boot.short(), incarnation.generation() - 1);
        }
        cx.disarm(Timer::Join);
        self.join.targets.retain(|target| target.kind == TargetKind::Seed);
        let member = self.table.get_mut(LOCAL_SLOT);
        member.incarnation = incarnation;
        member.state = crate::wire::State::Alive;
    }

    /// Announces this node, and starts the timers of a member. Returns the time at which all members should know it.
    pub(crate) fn begin_membership(&mut self, cx: &mut Context) -> Instant {
        let now = cx.now();
        self.update_fingerprint(cx, LOCAL_SLOT);
        self.note_changed(LOCAL_SLOT);
        self.announce(cx, LOCAL_SLOT, Form::Profile, None);
        self.join.known_from = now + self.settle_time();
        self.schedule_admission_check(cx);
        // A random offset keeps the nodes of a cluster from all probing at the same time.
        let offset = Span::nanos(cx.rng.next_u64() % cx.params.probe_interval.as_nanos().max(1));
        cx.arm(Timer::Probe, self.next_on_grid(now + offset));
        if cx.params.ring_watch {
            let first = self.next_on_grid(now + cx.params.probe_interval);
            cx.arm(Timer::Predecessor, first);
        }
        self.begin_fast_watch(cx);
        cx.arm(Timer::Reconnect, now + cx.params.revive_interval + offset);
        if self.zones.uses_bridges() {
            cx.arm_earlier(Timer::Zones, now);
        }
        let known_at = self.join.known_from;
        self.reachability.begin(now, known_at);
        known_at
    }

    /// Introduces this node to the seeds that have answered.
    pub(crate) fn introduce_to_seeds(&mut self, cx: &mut Context) {
        for index in 0..self.join.targets.capacity() {
            let answered = self.join.targets.get_mut(index).and_then(|target| Some((target.answer?.0, target.addr)));
            answered.into_iter().for_each(|(id, addr)| self.send_introduction(cx, id, addr));
        }
    }
}
