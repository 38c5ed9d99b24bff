//! Adds seeds and sends rounds of hellos to them. The seeds decide to which cluster a starting node belongs.
//!
//! A host may have been moved to another cluster with the same label. Its former cluster still greets its address, and
//! its snapshot still lists the former members. So a joining node ignores both while it waits for its seeds. If these
//! lead to a cluster that has nothing in common with the snapshot, the node forgets the former members. If it has
//! stored keys, it joins only if [they belong there](crate::life::belonging).

use core::net::SocketAddr;

use super::hellos::{DOUBLINGS_MAX, EAGER_ROUNDS, answer_lifetime};
use super::recall::Round;
use super::targets::{Answer, BACKOFF_MAX, JoinTarget, LeadsBack, TargetKind};
use super::{JoinStep, Joining};
use crate::context::{Context, Timer};
use crate::members::away::former::FormerMembers;
use crate::members::table::{LOCAL_SLOT, Table};
use crate::types::{Phase, Refusal};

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
        self.is_founder = false;
        self.silence_notice_at = None;
        self.step = JoinStep::HELLOS;
        self.hello_rounds = 0;
        cx.arm(Timer::Join, now);
    }

    /// Forgets the join targets and the other joining nodes whose answers are too old.
    pub(crate) fn review_join_targets(&mut self, cx: &Context) {
        let (now, lifetime) = (cx.now(), answer_lifetime(cx));
        self.targets.retain(|target| match target.kind {
            TargetKind::Seed | TargetKind::Recalled => true,
            // The hello in return may have been deferred.
            TargetKind::Joiner if target.nonce == 0 => true,
            TargetKind::Joiner => target.answer_within(now, lifetime).is_some(),
            // Each hello from a member permits only one hello in return.
            TargetKind::Greeter => target.nonce == 0 && target.answer.is_none(),
            TargetKind::Namesake | TargetKind::Lost => false,
        });
        if !self.targets.iter().filter_map(|target| target.answer_within(now, lifetime)).any(Answer::is_joining) {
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

    /// Returns the seeds that may lead to other nodes.
    pub(super) fn other_seeds(&self) -> impl Iterator<Item = &JoinTarget> {
        self.targets.iter().filter(|target| target.kind == TargetKind::Seed && !target.leads_back_directly())
    }

    /// Whether any seed has ever answered this node.
    pub(super) fn has_seed_answered(&self) -> bool {
        self.other_seeds().any(|seed| seed.answer.is_some())
    }

    /// Whether a seed that has not answered has the address of a member in the snapshot, and of no member in the table.
    fn is_recalled_seed_silent(&self, table: &Table) -> bool {
        let is_in_table = |seed: &JoinTarget| table.has_addr(seed.addr);
        self.other_seeds().any(|seed| seed.answer.is_none() && self.recall.has_addr(seed.addr) && !is_in_table(seed))
    }

    /// Whether this node is joining, and must not try other ways into a cluster than its seeds yet.
    pub(super) fn awaits_seeds(&self, cx: &Context, table: &Table) -> bool {
        if cx.phase() != Phase::Joining || self.recall.is_confirmed() || self.other_seeds().next().is_none() {
            return false;
        }
        let (now, params) = (cx.now(), &cx.params);
        let counts_for = params.hello_interval * (2 * BACKOFF_MAX);
        let mut answers = self.other_seeds().filter_map(|seed| seed.answer_within(now, counts_for));
        let wait = if self.is_recalled_seed_silent(table) {
            params.hello_interval
        } else if self.has_seed_answered() {
            // The seed is joining too, and may found a cluster after `cold_start_wait`.
            params.cold_start_wait * 2
        } else {
            params.cold_start_wait
        };
        answers.any(|answer| !answer.is_joining()) || now.since(self.started_at) < wait
    }

    /// Whether this node must not send hellos to other joining nodes yet. They may have asked for a former owner of its
    /// address. If a seed is joining too, no cluster exists yet, and any of them may found it.
    fn defers_joiners(&self, cx: &Context, table: &Table) -> bool {
        let is_joining = |seed: &JoinTarget| seed.was_joining() || seed.leads_back != LeadsBack::No;
        self.awaits_seeds(cx, table) && !self.other_seeds().any(is_joining)
    }

    /// Forgets the members and the earlier instances in the snapshot, if the seeds have led to another cluster. Must be
    /// called when this node becomes a member, before it introduces itself.
    pub(crate) fn forget_cluster_if_moved(&mut self, table: &Table, former: &mut FormerMembers) {
        if self.recall.is_in_doubt() && self.has_seed_answered() && !self.is_recalled_seed_silent(table) {
            self.recall.abandon(&mut self.names.predecessors);
            former.remove_recalled();
        }
    }

    /// Sends hellos to the next recalled members, once the seeds have had their time.
    pub(super) fn greet_recalled(&mut self, cx: &mut Context, table: &Table, former: &mut FormerMembers) {
        if !self.recall.is_restored() {
            return;
        }
        if self.awaits_seeds(cx, table) {
            return cx.arm(Timer::Recall, cx.now() + cx.params.hello_interval);
        }
        let room =
            self.targets.capacity() - self.targets.iter().filter(|target| target.kind == TargetKind::Seed).count();
        let Round { addrs, wait } = self.recall.next_round(cx, former, room);
        self.targets.retain(|target| target.kind != TargetKind::Recalled || addrs.contains(&target.addr));
        let Some(wait) = wait else { return };
        for addr in addrs {
            let is_new = self.targets.index_of(addr).is_none();
            let is_target = !is_new || self.targets.add(addr, TargetKind::Recalled).is_some();
            // A joining node sends hellos to all its targets anyway.
            let needs_hello = is_new || cx.phase() == Phase::Joined;
            if is_target && needs_hello && addr != table.addr(LOCAL_SLOT) {
                self.send_hello(cx, addr);
            }
        }
        cx.arm(Timer::Recall, cx.now() + wait);
    }
}
