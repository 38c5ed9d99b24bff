//! Adds seeds, and sends rounds of hellos to them.

use core::net::SocketAddr;

use super::hellos::{DOUBLINGS_MAX, EAGER_ROUNDS};
use super::progress::{JoinStep, Joining};
use super::targets::{BACKOFF_MAX, JoinTarget, TargetKind};
use crate::context::{Context, Timer};
use crate::members::table::{LOCAL_SLOT, Table};
use crate::types::{Phase, Refusal};
use crate::wire::SeedStatus;

impl Joining {
    /// Adds seeds, and sends them hellos unless this node is idle.
    pub(crate) fn add_seeds(&mut self, cx: &mut Context, table: &Table, seeds: &[SocketAddr]) -> Result<(), Refusal> {
        let now = cx.now();
        match cx.phase() {
            Phase::Idle | Phase::Joining | Phase::Joined => {}
            Phase::Leaving | Phase::Left => return Err(Refusal::NotRunning),
        }
        let own_addr = table.addr(LOCAL_SLOT);
        let max = cx.params.limits.seeds;
        let patience = cx.params.cold_start_wait;
        let mut any_new = false;
        for seed in seeds.iter().filter(|seed| **seed != own_addr) {
            let is_new = self.targets.name_seed(*seed, now, patience).ok_or(Refusal::TooManySeeds { max })?;
            any_new |= is_new;
            match cx.phase() {
                Phase::Joined => self.mark_wanted(*seed),
                Phase::Joining if is_new => self.send_hello(cx, *seed),
                Phase::Idle | Phase::Joining | Phase::Leaving | Phase::Left => {}
            }
        }
        match cx.phase() {
            Phase::Joined => {
                self.hello_rounds = 0;
                self.send_hellos_to_wanted(cx);
            }
            // The hello to the new seed may be lost, and the next one may be due only after a long interval.
            Phase::Joining if any_new => self.send_hellos_soon(cx),
            Phase::Idle | Phase::Joining | Phase::Leaving | Phase::Left => {}
        }
        Ok(())
    }

    /// Removes the seeds that have not answered for `cold_start_wait`.
    pub(crate) fn forget_silent_seeds(&mut self, cx: &mut Context) {
        let now = cx.now();
        let patience = cx.params.cold_start_wait;
        self.targets.retain(|target| {
            target.kind != TargetKind::Seed || target.answers_unreadably(cx) || !target.is_silent(now, patience)
        });
        if cx.phase() == Phase::Joining {
            self.send_hellos_soon(cx);
        }
    }

    /// Resets the progress of joining.
    pub(super) fn begin(&mut self, cx: &mut Context) {
        debug_assert_eq!(cx.phase(), Phase::Joining);
        let now = cx.now();
        self.started_at = now;
        self.silence_notice_at = None;
        self.step = JoinStep::HELLOS;
        self.hello_rounds = 0;
        cx.arm(Timer::Join, now);
    }

    /// Forgets the join targets and the other joining nodes whose answers are too old.
    pub(crate) fn review_join_targets(&mut self, cx: &Context) {
        let now = cx.now();
        let answers_count_for = cx.params.hello_interval * (2 * EAGER_ROUNDS) + cx.params.ack_ceiling;
        self.targets.retain(|target| match target.kind {
            TargetKind::Seed | TargetKind::Recalled => true,
            // The hello in return may have been deferred.
            TargetKind::Joiner if target.nonce == 0 => true,
            TargetKind::Joiner => target.answer.is_some_and(|(_, at, _)| now.since(at) <= answers_count_for),
            // Each hello from a member permits only one hello in return.
            TargetKind::Greeter => target.nonce == 0 && target.answer.is_none(),
            TargetKind::Namesake | TargetKind::Lost => false,
        });
        let is_joining = |target: &JoinTarget| {
            target
                .answer
                .is_some_and(|(_, at, status)| status == SeedStatus::Joining && now.since(at) <= answers_count_for)
        };
        if !self.targets.iter().any(is_joining) {
            self.set_other_joiner(None);
        }
    }

    /// Sends hellos to the join targets, and plans the next round.
    pub(super) fn send_round(&mut self, cx: &mut Context, table: &Table) {
        let now = cx.now();
        self.report_silent_seeds(cx);
        let defers_joiners = self.defers_joiners(cx, table);
        // An address that is only known from a received hello gets just one hello until it answers. This prevents
        // amplification of forged hellos.
        let is_skipped = |target: &JoinTarget| {
            target.leads_back_directly() || target.kind == TargetKind::Joiner && (defers_joiners || target.nonce != 0)
        };
        for target in self.targets.iter_mut().filter(|target| !is_skipped(target)) {
            target.send_hello(cx);
        }
        let doubled = self.hello_rounds.saturating_sub(EAGER_ROUNDS).min(DOUBLINGS_MAX);
        let wait = cx.params.hello_interval * (1 << doubled).min(BACKOFF_MAX);
        self.hello_rounds = self.hello_rounds.saturating_add(1);
        // The jitter keeps nodes that were started together from sending their hellos together for ever.
        let jitter = wait.permille(u64::from(cx.rng.below(250)));
        cx.arm(Timer::Join, now + wait + jitter);
    }
}
