//! Adds seeds, and sends rounds of hellos to them.

use core::net::SocketAddr;

use super::hellos::{DOUBLINGS_MAX, EAGER_ROUNDS};
use super::progress::JoinStep;
use super::targets::{BACKOFF_MAX, JoinTarget, TargetKind};
use crate::context::{Context, Timer};
use crate::members::Members;
use crate::members::table::LOCAL_SLOT;
use crate::types::{Phase, Refusal};
use crate::wire::SeedStatus;

impl Members {
    /// Adds seeds, and sends them hellos unless this node is idle.
    pub(crate) fn add_seeds(&mut self, cx: &mut Context, seeds: &[SocketAddr]) -> Result<(), Refusal> {
        let now = cx.now();
        match cx.phase() {
            Phase::Idle | Phase::Joining | Phase::Joined => {}
            Phase::Leaving | Phase::Left => return Err(Refusal::NotRunning),
        }
        let own_addr = self.table.addr(LOCAL_SLOT);
        let max = cx.params.limits.seeds;
        let patience = cx.params.cold_start_wait;
        let mut any_new = false;
        for seed in seeds.iter().filter(|seed| **seed != own_addr) {
            let is_new = self.join.targets.name_seed(*seed, now, patience).ok_or(Refusal::TooManySeeds { max })?;
            any_new |= is_new;
            match cx.phase() {
                Phase::Joined => self.mark_wanted(*seed),
                Phase::Joining if is_new => self.send_hello(cx, *seed),
                Phase::Idle | Phase::Joining | Phase::Leaving | Phase::Left => {}
            }
        }
        match cx.phase() {
            Phase::Joined => {
                self.join.hello_rounds = 0;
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
        self.join.targets.retain(|target| {
            target.kind != TargetKind::Seed || target.answers_unreadably(cx) || !target.is_silent(now, patience)
        });
        if cx.phase() == Phase::Joining {
            self.send_hellos_soon(cx);
        }
    }

    /// Resets the progress of joining.
    pub(crate) fn begin_joining(&mut self, cx: &mut Context) {
        debug_assert_eq!(cx.phase(), Phase::Joining);
        let now = cx.now();
        self.join.started_at = now;
        self.join.silence_notice_at = None;
        self.join.step = JoinStep::HELLOS;
        self.join.hello_rounds = 0;
        cx.arm(Timer::Join, now);
        self.restart_recall(cx);
    }

    /// Forgets the join targets and the other joining nodes whose answers are too old.
    pub(crate) fn review_join_targets(&mut self, cx: &Context) {
        let now = cx.now();
        let answers_count_for = cx.params.hello_interval * (2 * EAGER_ROUNDS) + cx.params.ack_ceiling;
        self.join.targets.retain(|target| match target.kind {
            TargetKind::Seed | TargetKind::Recalled => true,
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
        if !self.join.targets.iter().any(is_joining) {
            self.join.note_other_joiner(None);
        }
    }

    /// Sends hellos to the join targets, and plans the next round.
    pub(crate) fn send_hello_round(&mut self, cx: &mut Context) {
        let now = cx.now();
        self.report_silent_seeds(cx);
        self.try_other_key(cx);
        for index in 0..self.join.targets.capacity() {
            // An address that is only known from a received hello gets just one hello until it answers. This prevents
            // amplification of forged hellos.
            let is_skipped = |target: &JoinTarget| {
                target.leads_back_directly() || target.kind == TargetKind::Joiner && target.nonce != 0
            };
            let addr = self.join.targets.get_mut(index).filter(|target| !is_skipped(target)).map(|target| target.addr);
            addr.into_iter().for_each(|addr| self.send_hello(cx, addr));
        }
        let doubled = self.join.hello_rounds.saturating_sub(EAGER_ROUNDS).min(DOUBLINGS_MAX);
        let wait = cx.params.hello_interval * (1 << doubled).min(BACKOFF_MAX);
        self.join.hello_rounds = self.join.hello_rounds.saturating_add(1);
        // The jitter keeps nodes that were started together from sending their hellos together for ever.
        let jitter = wait.permille(u64::from(cx.rng.below(250)));
        cx.arm(Timer::Join, now + wait + jitter);
    }
}
