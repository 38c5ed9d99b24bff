//! Checks that one member has the same state as this node, and repairs a difference at once. A node does this before it
//! reports that it is ready, and before it stops (the *handover*).
//!
//! The question is a survey, which members of all protocol versions answer. The answer has the member's full
//! fingerprint, which covers the [settled](crate::state) entries, and its watermark of one log, which also covers
//! unsettled ones.
//!
//! While many keys are written, two fingerprints are hardly ever equal. So a node is also ready if the member's listings
//! differ only in logs that are being written, and that this node follows without a gap.

use crate::bounded::{LogSlot, MemberSlot};
use crate::context::{Context, Message, Sender, Timer};
use crate::members::Members;
use crate::state::States;
use crate::state::store::EntryStage;
use crate::types::{BootId, Instant, NodeId, Span};
use crate::wire::{Progress, RawSurvey, State, StateWant};

/// The entries that a check covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Scope {
    /// Both nodes hold the same settled entries.
    Settled,
    /// In addition, the member has the unsettled entries of this node and of owners that are not up.
    AlsoYoung,
}

/// A check that is in progress, or has succeeded.
#[derive(Clone, Copy, Debug)]
pub(in crate::state) struct PeerCheck {
    /// The slot and the instance of the member.
    peer: (MemberSlot, BootId),
    /// The nonce of the present question.
    nonce: u32,
    scope: Scope,
    step: Step,
    began_at: Instant,
    /// The time of the member's last sign of life: an answer, or an open request for pages during a handover.
    answered_at: Option<Instant>,
    /// The member's latest listings cover all owners below this id, and show nothing that this node lacks.
    listed_below: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    /// Asks whether the member holds the log in the slot `log` up to a version.
    Log { log: LogSlot, owner: NodeId, generation: u32, version: u64 },
    /// Asks for the member's fingerprint.
    Root,
    /// The member holds the same state.
    Agreed,
}

impl States {
    /// Sends the member at a slot the next question, and begins a check with it if none is in progress. Call this until
    /// [`Self::take_agreed_peer`] returns the member. [`Timer::StateCheck`] fires when the check succeeds.
    pub(crate) fn check_peer(&mut self, cx: &mut Context, members: &Members, slot: MemberSlot, scope: Scope) {
        let peer = members.peer_at(slot);
        if self.peer_check.is_none_or(|check| check.peer != peer) {
            let step = if scope == Scope::AlsoYoung { self.step_from(cx, LogSlot::FIRST) } else { Step::Root };
            self.peer_check = Some(PeerCheck {
                peer,
                nonce: cx.rng.next_u32(),
                scope,
                step,
                began_at: cx.now(),
                answered_at: None,
                listed_below: 0,
            });
        }
        let is_fetching = self.handover_peer().is_some_and(|boot| self.serving.open_to(boot).is_some());
        let Some(check) = &mut self.peer_check else { return };
        if is_fetching {
            // The member is fetching pages, so it is alive. A question and the resulting repair would only take budget
            // from these pages.
            check.answered_at = Some(cx.now());
        } else {
            if scope == Scope::AlsoYoung {
                // A node that stops cannot wait for its next probe of the member.
                members.repeat_introduction(cx, slot);
            }
            cx.push(members.outgoing(slot, Message::Survey { nonce: check.nonce }));
        }
    }

    /// Returns the instance to which this node is handing its keys over.
    pub(in crate::state) fn handover_peer(&self) -> Option<BootId> {
        self.peer_check.filter(|check| check.scope == Scope::AlsoYoung).map(|check| check.peer.1)
    }

    /// Returns the member of the present check, if it is alive and has not been silent for `patience`. Otherwise
    /// returns a random member that is alive, a near one if possible.
    pub(crate) fn peer_to_check(&self, cx: &mut Context, members: &Members, patience: Span) -> Option<MemberSlot> {
        let is_alive = |slot: MemberSlot| members.table.at(slot).is_some_and(|member| member.state == State::Alive);
        let present = self.checked_peer().filter(|slot| is_alive(*slot));
        if present.is_some() && !self.is_peer_silent(cx.now(), patience) {
            return present;
        }
        let mut found = [MemberSlot::NONE];
        let is_other = |slot: MemberSlot| is_alive(slot) && Some(slot) != present;
        let is_found = members.roster.sample(&mut cx.rng, &mut found, |slot| is_other(slot) && !members.is_far(slot))
            == 1
            || members.roster.sample(&mut cx.rng, &mut found, is_other) == 1;
        is_found.then_some(found[0]).or(present)
    }

    /// Returns the slot of the member with which a check is in progress.
    pub(crate) fn checked_peer(&self) -> Option<MemberSlot> {
        self.peer_check.map(|check| check.peer.0)
    }

    /// Whether a check is in progress whose member has not answered for `patience`.
    pub(crate) fn is_peer_silent(&self, now: Instant, patience: Span) -> bool {
        self.peer_check.is_some_and(|check| now.since(check.answered_at.unwrap_or(check.began_at)) >= patience)
    }

    /// Returns the time at which this node last got an old entry that it had lacked.
    pub(crate) const fn repaired_at(&self) -> Instant {
        self.sync.repaired_at
    }

    /// Whether a check is in progress whose member has had nothing for this node for `patience`.
    pub(crate) fn is_peer_fruitless(&self, now: Instant, patience: Span) -> bool {
        let is_old = |check: PeerCheck| now.since(check.began_at.max(self.repaired_at())) >= patience;
        self.peer_check.is_some_and(is_old) && !self.fetching.is_under_way()
    }

    /// Handles a listing of the member that is being checked, which covers the owners from `first` to `last`.
    pub(in crate::state) fn on_listing_of_checked_peer(
        &mut self,
        cx: &mut Context,
        (first, last): (NodeId, NodeId),
        lacks_nothing: bool,
    ) {
        let Some(check) = self.peer_check.as_mut().filter(|check| check.scope == Scope::Settled) else { return };
        let adjoins = first.as_u64() == 0 || first.as_u64() == check.listed_below;
        match last.as_u64().checked_add(1) {
            _ if !(adjoins && lacks_nothing) => check.listed_below = 0,
            Some(next) => check.listed_below = next,
            None => {
                check.step = Step::Agreed;
                cx.arm(Timer::StateCheck, cx.now());
            }
        }
    }

    /// Returns the time of the last answer in the check that is in progress.
    pub(crate) fn peer_answered_at(&self) -> Option<Instant> {
        self.peer_check?.answered_at
    }

    /// Ends the check if it has succeeded, and returns the instance of its member.
    pub(crate) fn take_agreed_peer(&mut self) -> Option<BootId> {
        self.peer_check.take_if(|check| check.step == Step::Agreed).map(|check| check.peer.1)
    }

    /// Ends the check, whatever its progress.
    pub(crate) const fn end_peer_check(&mut self) {
        self.peer_check = None;
    }

    /// Restarts the questions about logs, because a [fold](crate::state::checkpoints) may have removed the present one.
    pub(in crate::state) fn restart_peer_check(&mut self, cx: &Context) {
        let step = self.step_from(cx, LogSlot::FIRST);
        if let Some(check) = self.peer_check.as_mut().filter(|check| matches!(check.step, Step::Log { .. })) {
            (check.step, check.nonce) = (step, check.nonce.wrapping_add(1));
        }
    }

    /// Returns the step for the next log, from the slot `first` on, that has unsettled entries and belongs to this node
    /// or to an owner that is not up. Returns [`Step::Root`] if there is none.
    fn step_from(&self, cx: &Context, first: LogSlot) -> Step {
        let store = &self.store;
        let mut logs = core::iter::successors(store.first_log_from(first), |log| store.first_log_from(log.next()));
        let young = logs.find(|log| {
            let record = store.log(*log);
            let last = || store.last_up_to(*log, record.complete);
            (record.owner == cx.me.id || !record.owner_is_up)
                && last().is_some_and(|slot| store.get(slot).stage() == EntryStage::Settling)
        });
        young.map_or(Step::Root, |log| {
            let record = store.log(log);
            Step::Log { log, owner: record.owner, generation: record.generation, version: record.complete }
        })
    }

    /// Returns the question of the check, if it has this nonce.
    pub(in crate::state) fn question_of_check(&self, cx: &Context, nonce: u32) -> Option<RawSurvey> {
        match self.peer_check.filter(|check| check.nonce == nonce)?.step {
            Step::Log { owner, generation, .. } => Some(RawSurvey::new(nonce, owner, generation)),
            Step::Root => Some(RawSurvey::new(nonce, cx.me.id, 0)),
            Step::Agreed => None,
        }
    }

    /// Handles an answer to a survey. Returns `false` if it does not belong to the check.
    pub(in crate::state) fn on_answer_to_check(
        &mut self,
        cx: &mut Context,
        members: &Members,
        sender: Sender,
        (nonce, theirs): (u32, Progress),
    ) -> bool {
        let now = cx.now();
        let is_asked =
            |check: &PeerCheck| check.nonce == nonce && Some(check.peer) == sender.slot.zip(Some(sender.boot));
        let Some(mut check) = self.peer_check.filter(is_asked) else { return false };
        check.answered_at = Some(now);
        match check.step {
            Step::Log { owner, generation, version, .. } if theirs.complete < version => {
                self.send_state_pages(cx, sender, StateWant { owner, life: generation, after: theirs.complete });
            }
            Step::Log { log, .. } => {
                (check.step, check.nonce) = (self.step_from(cx, log.next()), nonce.wrapping_add(1));
                cx.push(members.outgoing(check.peer.0, Message::Survey { nonce: check.nonce }));
            }
            Step::Root if theirs.state == self.root() => {
                check.step = Step::Agreed;
                cx.arm(Timer::StateCheck, now);
            }
            Step::Root if self.comparison.is_none() && cx.budgets.repair.spend(now, 1) => {
                self.begin_comparison(cx, members, check.peer.0);
            }
            Step::Root | Step::Agreed => {}
        }
        self.peer_check = Some(check);
        true
    }
}
