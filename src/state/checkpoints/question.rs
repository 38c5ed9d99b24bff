//! Asks all members before a [fold](super), and answers that question.
//!
//! The *leader* sends a digest of its logs. A member that has the same one confirms, and tells its own
//! [horizon](super::selection). It promises nothing and stores nothing, so another leader can begin at any time.
//!
//! Any member may lead. The longest-running one knows of the most absences, so it wins against other leaders, and takes
//! over from one that has started too late to know an absence.
//!
//! # The digest
//! The digest has the installed checkpoint and the id of each writer log up to an era, because a checkpoint voids those
//! that it does not list. If the writer is not up, it also has the last version. A log that grows during the pass does no
//! harm: at the leader, it is then too young for the fold.

use super::checksums::UnsetsOfTotals;
use super::need::{Change, Check, Outcome};
use super::selection::{Horizon, Logs};
use super::{Folds, Job};
use crate::bounded::{Marks, MemberSlot, marked};
use crate::context::{Context, Sender};
use crate::events::Notice;
use crate::members::Members;
use crate::state::States;
use crate::state::messages::fold_request::{Asking, RawFoldRequest};
use crate::state::messages::fold_vote::RawFoldVote;
use crate::state::store::{Budget, LogId, LogPass, Stop};
use crate::types::{Instant, Name, NodeId, Span};
use crate::wire::shared_hash;

/// The maximum number of members that are asked in a gossip interval.
const ASKED_PER_INTERVAL: usize = 128;
/// The number of rounds that follow each other after a quarter of a settle time. A member that has not confirmed by then
/// is said to hold up the fold.
const QUICK_ROUNDS: u32 = 32;
/// While a fold is held up, its leader asks all members again after this many settle times. They then know that it runs.
const SLOW_ROUND: u32 = 4;
/// A member does not lead for this many settle times after a request.
const SILENCE: u32 = 2 * SLOW_ROUND;
/// A node computes the digest for a leader at most this many times in a settle time.
const DIGESTS_IN_SETTLE_TIME: u32 = 5;
/// The time between two notices that a fold waits for a member.
const NOTICE_PAUSE: Span = Span::secs(60);

/// The question that this node asks as the leader.
#[derive(Clone, Copy, Debug)]
pub(super) struct Question {
    pub nonce: u32,
    pub era: u32,
    digest: u64,
    /// The earliest horizon that the leader or a member has had.
    horizon: Horizon,
    rounds: u32,
    /// The next slot to ask, while a round is under way.
    next_slot: Option<MemberSlot>,
    /// The time at which the last round to all members began, and whether that is the present one.
    all_asked_at: Instant,
    asks_all: bool,
}

/// This node's part in the question before the next fold.
#[derive(Debug)]
pub(super) struct Asked {
    pub question: Option<Question>,
    /// The members that were up when the question began, and have not confirmed. A later one has copied from a member.
    unconfirmed: Marks<MemberSlot>,
    /// The nonce of the last question to which this node had the same digest, also as its leader.
    pub confirmed: Option<u32>,
    /// The earliest times at which this node computes a digest for a leader, and gives notice of a wait.
    digests_from: Instant,
    notices_from: Instant,
}

impl Asked {
    pub fn new(members: usize, now: Instant) -> Self {
        Self { question: None, unconfirmed: Marks::new(members), confirmed: None, digests_from: now, notices_from: now }
    }

    pub const fn memory_bytes(members: usize) -> usize {
        Marks::memory_bytes(members)
    }

    /// Returns the first member that has to confirm yet. The members of an unreachable zone are absent instead.
    fn first_unconfirmed(&self, members: &Members) -> Option<MemberSlot> {
        let words = self.unconfirmed.words().iter().zip(members.roster.up_marks().words()).map(|(a, b)| a & b);
        marked(words).find(|slot| !members.zones.is_unreachable(*slot))
    }

    /// Sends the request to the members of the present round. Returns the pause before the next step.
    fn ask(&mut self, cx: &mut Context, members: &Members) -> Option<Span> {
        let question = self.question.as_mut()?;
        let (first, asks_all) = (question.next_slot?, question.asks_all);
        let words = (0..).zip(members.roster.up_marks().words().iter().zip(self.unconfirmed.words()));
        let words = words.map(|(nth, (up, unconfirmed)): (u32, _)| {
            let from_first = u64::MAX.checked_shl(first.number().saturating_sub(64 * nth)).unwrap_or(0);
            up & from_first & if asks_all { u64::MAX } else { *unconfirmed }
        });
        let mut slots = marked::<MemberSlot>(words).filter(|slot| !members.zones.is_unreachable(*slot)).enumerate();
        // Asks one member after the other, and stops at the first one for which the budget or the outbox has no room.
        let rest = slots.find(|(nth, slot)| {
            let has_budget =
                *nth < ASKED_PER_INTERVAL && cx.has_budget() && cx.budgets.datagrams.covers(cx.now(), *nth as u32 + 1);
            !has_budget || !cx.try_push(members.table.outgoing(*slot, Asking.into()))
        });
        question.next_slot = rest.map(|(_, slot)| slot);
        Some(match rest {
            Some(_) => cx.params.gossip_interval,
            None if question.rounds < QUICK_ROUNDS => members.settle_time() / 4,
            None => members.settle_time(),
        })
    }
}

/// Returns a random wait before a node checks whether it should lead. The number of nodes whose wait is over doubles in
/// each settle time, so one of them usually silences the others. A node that has only just started waits longer.
pub(super) fn wait_before_leading(cx: &mut Context, members: &Members) -> Span {
    let (settle, rank) = (members.settle_time(), cx.rng.below(members.roster.up_count()) + 1);
    let youth = (settle * SLOW_ROUND).saturating_sub(cx.uptime());
    youth + settle / 2 + settle * rank.ilog2() + settle.permille(cx.rng.below(250).into())
}

impl Folds {
    /// Sets the time of the next check or round.
    pub(super) fn lead_after(&mut self, cx: &mut Context, wait: Span) {
        self.leads_at = Some(cx.now() + wait);
        self.arm(cx);
    }

    /// Records the member that holds up the fold, and tells the program now and then.
    fn note_wait(&mut self, cx: &mut Context, members: &Members, waits_for: Option<NodeId>) {
        self.status.waits_for = waits_for;
        if let Some(member) = waits_for
            && cx.now() >= self.asked.notices_from
        {
            let name = members.table.find(member).and_then(|slot| Name::accepted(members.table.name(slot)));
            cx.notify(Notice::FoldWaits { member, name });
            self.asked.notices_from = cx.now() + NOTICE_PAUSE;
        }
    }

    /// Gives up this node's own plans for a while, because another member leads.
    fn follow(&mut self, cx: &mut Context, members: &Members) {
        self.asked.question = None;
        if !matches!(self.job, Job::Answer(..) | Job::Make(..)) {
            self.job = Job::None;
        }
        let wait = members.settle_time() * SILENCE + wait_before_leading(cx, members);
        self.lead_after(cx, wait);
    }

    /// Returns the request of the fold that this node leads.
    pub(crate) fn request(&self, cx: &Context) -> Option<RawFoldRequest> {
        let Question { nonce, era, digest, .. } = self.asked.question?;
        Some(RawFoldRequest::new(nonce, era, digest, cx.uptime(), self.status.waits_for))
    }

    /// Records a member's answer to this node's question.
    pub(crate) fn on_vote(&mut self, cx: &mut Context, members: &Members, sender: Sender, raw: &RawFoldVote) {
        let question = self.asked.question.as_mut().filter(|question| question.nonce == raw.nonce.get());
        let Some((slot, question)) = sender.slot.zip(question) else {
            cx.counters.late_answers += 1;
            return;
        };
        if raw.takes_lead() {
            self.status.waits_for = raw.absent();
            return self.follow(cx, members);
        }
        question.horizon = question.horizon.earlier(Horizon { at: cx.now() - raw.horizon_age(), absent: raw.absent() });
        let is_between_rounds = question.next_slot.is_none() && matches!(self.job, Job::None);
        self.asked.unconfirmed.remove(slot);
        if is_between_rounds && self.asked.first_unconfirmed(members).is_none() {
            self.lead_after(cx, Span::ZERO);
        }
    }
}

/// Takes this node's steps towards a fold, as its leader or as a member that is asked.
pub(crate) struct FoldSteps<'a> {
    states: &'a mut States,
    cx: &'a mut Context,
    members: &'a Members,
}

impl States {
    pub(crate) const fn fold_steps<'a>(&'a mut self, cx: &'a mut Context, members: &'a Members) -> FoldSteps<'a> {
        FoldSteps { states: self, cx, members }
    }
}

impl FoldSteps<'_> {
    /// Continues the pass over the store that a fold waits for, and then takes the step that has waited. `has_majority`
    /// is `false` if this node is [stranded](crate::Node::stranded).
    pub(crate) fn continue_fold(&mut self, has_majority: bool, budget: &mut Budget) {
        if self.states.folds.reports_at.is_some_and(|at| at <= self.cx.now())
            && UnsetsOfTotals::new(self.states, self.cx, self.members).report_late_unsets(budget).is_some()
        {
            self.states.folds.arm(self.cx);
        }
        while budget.left() > 0 && !self.states.folds.is_installing() {
            match core::mem::take(&mut self.states.folds.job) {
                Job::None if self.states.folds.leads_at.take_if(|at| *at <= self.cx.now()).is_none() => {
                    return self.states.folds.arm(self.cx);
                }
                Job::None => self.lead(has_majority),
                Job::Check(mut check) => {
                    let (logs, marks, _) = self.states.logs_and_marks(self.cx, self.members);
                    match check.step(logs, marks, budget) {
                        Some(outcome) => self.on_checked(has_majority, check.horizon(), outcome),
                        None => self.states.folds.job = Job::Check(check),
                    }
                }
                Job::Ask(mut job) => match job.step(self.states.logs_and_marks(self.cx, self.members).0, budget) {
                    Some(digest) => self.begin_round(digest),
                    None => self.states.folds.job = Job::Ask(job),
                },
                Job::Answer(mut job, leader, raw) => {
                    match job.step(self.states.logs_and_marks(self.cx, self.members).0, budget) {
                        Some(digest) => self.on_digest(leader, &raw, digest),
                        None => self.states.folds.job = Job::Answer(job, leader, raw),
                    }
                }
                Job::Make(maker, log) => self.states.continue_checkpoint(self.cx, self.members, maker, log, budget),
            }
        }
    }

    /// Takes the next step as the leader, or begins to check whether a fold is needed.
    fn lead(&mut self, has_majority: bool) {
        let Folds { asked, need, marks, job, status, .. } = &mut self.states.folds;
        if !has_majority || !self.cx.is_member() {
            asked.question = None;
        }
        let horizon = Horizon::of(self.cx, self.members);
        let Some(question) = asked.question else {
            if let Some(has_refused) = need.begin_check(&self.states.store, &self.cx.params.limits)
                && self.cx.is_member()
            {
                *job = Job::Check(Check::new(horizon, None, has_refused, marks));
            } else {
                status.waits_for = None;
            }
            return;
        };
        match asked.first_unconfirmed(self.members) {
            // Members may have died since the question began, so the logs are selected again.
            None => {
                let horizon = question.horizon.earlier(horizon);
                *job = Job::Check(Check::new(horizon, Some(question.era), need.has_refused(), marks));
            }
            Some(_) if question.next_slot.is_some() => self.continue_round(),
            Some(slot) => {
                *job = Job::Ask(Digest::new(question.era));
                if question.rounds >= QUICK_ROUNDS {
                    self.states.folds.note_wait(self.cx, self.members, Some(self.members.table.get(slot).id));
                }
            }
        }
    }

    /// Asks the members, writes the checkpoint if they have confirmed, or says why there is no fold yet.
    fn on_checked(&mut self, may_lead: bool, horizon: Horizon, outcome: Outcome) {
        let folds = &mut self.states.folds;
        match (outcome, folds.asked.question.take()) {
            (Outcome::Needless, _) => {
                folds.need.forget_refusal();
                folds.status.waits_for = None;
            }
            (Outcome::Fold(reach), Some(question)) if may_lead => {
                folds.asked.confirmed = Some(question.nonce);
                self.states.begin_checkpoint(
                    self.cx,
                    self.members,
                    reach.id(self.members.roster.up_count(), question.nonce),
                    horizon.at,
                );
            }
            (Outcome::Fold(reach), None) if may_lead => self.begin_question(reach.era(), horizon),
            (Outcome::Fold(_) | Outcome::Later, _) => self.put_off(may_lead, horizon),
        }
    }

    /// Begins to ask all members that are up about a fold of the logs up to an era.
    fn begin_question(&mut self, era: u32, horizon: Horizon) {
        let folds = &mut self.states.folds;
        folds.asked.question = Some(Question {
            nonce: self.cx.rng.next_u32(),
            era,
            digest: 0,
            horizon,
            rounds: 0,
            next_slot: None,
            all_asked_at: Instant::EARLIEST,
            asks_all: true,
        });
        let up = self.members.roster.up_marks();
        folds.asked.unconfirmed.assign(up, up, |up, _| up);
        folds.job = Job::Ask(Digest::new(era));
        self.states.writers.end_era(era);
    }

    /// Schedules the next check for a fold that is needed but not possible, and names the member that holds it up.
    fn put_off(&mut self, may_lead: bool, horizon: Horizon) {
        let (folds, settle) = (&mut self.states.folds, self.members.settle_time());
        // With voters, the return of a missing member need not help.
        let waits_for_missing = !may_lead && self.cx.params.voters.is_none();
        let missing = if waits_for_missing { self.members.missing.named().next() } else { None };
        let obstacle = horizon.absent.or(missing.map(|missing| missing.id));
        // Each joiner is absent for a moment.
        let is_held_up = !may_lead || self.cx.now().since(horizon.at) >= settle * SILENCE;
        folds.note_wait(self.cx, self.members, if is_held_up { obstacle } else { None });
        folds.lead_after(self.cx, if is_held_up { settle * SLOW_ROUND } else { settle });
    }

    fn begin_round(&mut self, digest: u64) {
        let Some(question) = &mut self.states.folds.asked.question else { return };
        question.asks_all = question.all_asked_at <= self.cx.now() - self.members.settle_time() * SLOW_ROUND;
        if question.asks_all {
            question.all_asked_at = self.cx.now();
        }
        (question.digest, question.next_slot) = (digest, Some(MemberSlot::FIRST));
        question.rounds = question.rounds.saturating_add(1);
        self.continue_round();
    }

    fn continue_round(&mut self) {
        if let Some(pause) = self.states.folds.asked.ask(self.cx, self.members) {
            self.states.folds.lead_after(self.cx, pause);
        }
    }

    /// Handles the question of a leader. Begins to compute the digest, unless this node can answer without it.
    pub fn on_fold_request(&mut self, leader: Sender, raw: &RawFoldRequest) {
        // A node that is about to have another checkpoint cannot judge the request. The leader asks again.
        let is_busy = self.states.folds.is_installing() || matches!(self.states.folds.job, Job::Make(..));
        let are_members = self.cx.is_member() && leader.slot.is_some();
        if is_busy || !are_members {
            return;
        }
        let (nonce, settle) = (raw.nonce.get(), self.members.settle_time());
        // Uptimes within a settle time of each other count as equal, and the lower id then wins.
        let is_older = self.cx.uptime() > raw.uptime() + settle;
        let wins = is_older || raw.uptime() <= self.cx.uptime() + settle && self.cx.me.id < leader.id;
        let is_better_leader = wins && self.states.folds.asked.question.is_some();
        // The leader cannot know an absence that began before it started.
        let unknown = self.members.absences.listed_before(self.cx, self.cx.now() - raw.uptime()).filter(|_| is_older);
        if unknown.is_some() || is_better_leader {
            self.states.note_need(self.cx, self.members, Change::Other);
            return answer(self.cx, leader, RawFoldVote::taking_lead(nonce, unknown));
        }
        let folds = &mut self.states.folds;
        folds.follow(self.cx, self.members);
        folds.status.waits_for = raw.waits_for();
        self.states.writers.end_era(raw.era.get());
        if folds.asked.confirmed == Some(nonce) {
            return confirm(self.cx, self.members, leader, nonce);
        }
        match &mut folds.job {
            Job::Answer(job, asker, asked) if job.era == raw.era.get() => (*asker, *asked) = (leader, *raw),
            _ if self.cx.now() < folds.asked.digests_from => {}
            job => {
                *job = Job::Answer(Digest::new(raw.era.get()), leader, *raw);
                folds.asked.digests_from = self.cx.now() + settle / DIGESTS_IN_SETTLE_TIME;
                self.states.jobs.wake(self.cx);
            }
        }
    }

    /// Confirms a request if this node has the leader's digest.
    fn on_digest(&mut self, leader: Sender, raw: &RawFoldRequest, digest: u64) {
        let is_there = |slot: MemberSlot| self.members.table.at(slot).is_some_and(|member| member.boot == leader.boot);
        if digest == raw.digest.get() && leader.slot.is_some_and(is_there) {
            self.states.folds.asked.confirmed = Some(raw.nonce.get());
            confirm(self.cx, self.members, leader, raw.nonce.get());
        }
    }
}

fn confirm(cx: &mut Context, members: &Members, leader: Sender, nonce: u32) {
    let Horizon { at, absent } = Horizon::of(cx, members);
    answer(cx, leader, RawFoldVote::confirming(nonce, cx.now().since(at), absent));
}

fn answer(cx: &mut Context, leader: Sender, vote: RawFoldVote) {
    if let Err(reason) = cx.answer(leader, vote.into()) {
        cx.counters.count_drop(reason);
    }
}

/// A [job](crate::state::jobs) that computes the digest.
#[derive(Clone, Copy, Debug)]
pub(super) struct Digest {
    pub era: u32,
    pass: LogPass,
    sum: u64,
}

impl Digest {
    pub fn new(era: u32) -> Self {
        Self { era, pass: LogPass::default(), sum: 0 }
    }

    /// Takes a step. Returns the digest after the last one.
    pub fn step(&mut self, logs: Logs<'_>, budget: &mut Budget) -> Option<u64> {
        let store = logs.keys.store;
        while let Stop::Log(log) = self.pass.next(store, budget)? {
            let (id, complete) = (store.log(log).id(), store.log(log).complete);
            let is_in_fold = id.kind().is_of_writer() && id.era() <= self.era;
            if is_in_fold && complete > 0 {
                budget.spend(2 * Budget::SEARCH);
                // Watermarks can differ for good, if the last entries of a log have expired before they reached everyone.
                let last = store.last_up_to(log, complete).filter(|_| !logs.is_running(log));
                let stamp = id.at(last.map_or(0, |slot| store.get(slot).version()));
                self.sum = self.sum.wrapping_add(shared_hash(&stamp.to_bytes()).as_u64());
            }
        }
        Some(self.sum.wrapping_add(shared_hash(&LogId::encode(logs.keys.installed.id())).as_u64()))
    }
}
