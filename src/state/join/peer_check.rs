//! Checks that one member has the same state as this node, and repairs a difference at once. A node does this before it
//! reports that it is ready, and before it stops (the *handover*).
//!
//! The question is a survey. The answer has the member's full
//! fingerprint, which covers the [settled](crate::state) entries, and its watermark of one log, which also covers
//! unsettled ones.
//!
//! While many keys are written, two fingerprints are hardly ever equal. So a node is also ready if the member's listings
//! differ only in logs that are being written, and that this node follows without a gap. For a handover, the member must
//! also have their settled versions.

use crate::bounded::{LogSlot, MemberSlot};
use crate::context::Sender;
use crate::state::store::{EntryStage, Stamp, Store};
use crate::types::{BootId, Instant, NodeId, Rng, Span};
use crate::wire::{RawSurvey, RawSurveyed, ReadyStatus, StateWant};

/// The maximum number of logs that the search for the next question passes.
const LOGS_PER_STEP: usize = 256;

/// The entries that a check covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Scope {
    /// Both nodes hold the same settled entries.
    Settled,
    /// In addition, the member has the unsettled entries of this node and of owners that are not up.
    AlsoYoung,
}

/// The check of one member, if there is one.
#[derive(Debug, Default)]
pub(crate) struct PeerCheck(Option<Check>);

/// A check that is in progress, or has succeeded.
#[derive(Clone, Copy, Debug)]
struct Check {
    /// The slot and the instance of the member.
    slot: MemberSlot,
    boot: BootId,
    /// The nonce of the present question.
    nonce: u32,
    scope: Scope,
    step: Step,
    began_at: Instant,
    /// The time of the member's last sign of life: an answer, or an open request for pages during a handover.
    answered_at: Option<Instant>,
    /// The readiness that the member has shown last.
    status: Option<ReadyStatus>,
    /// No question is repeated before this time.
    paused_until: Instant,
    /// The member's latest listings cover all owners below this id, and show nothing that this node lacks or, in a
    /// handover, that the member lacks.
    listed_below: u64,
    /// Whether an earlier series of listings has covered all owners.
    was_listed: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    /// Asks whether the member holds the log in the slot `log` up to the write `last`.
    Log { log: LogSlot, last: Stamp },
    /// Asks for the member's fingerprint.
    Root,
    /// The member holds the same state.
    Agreed,
}

/// The result of a member's answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Finding {
    /// The member lacks these entries.
    Lacks(StateWant),
    /// The member holds the log. The next question has this nonce.
    HoldsLog { nonce: u32 },
    /// The fingerprints differ.
    Differs,
    /// The fingerprints are equal, so the check has succeeded.
    Agrees,
    /// The check had succeeded before.
    Repeated,
}

impl PeerCheck {
    /// Begins a check with a member, unless one with this instance is in progress. Returns the nonce of its question.
    pub(super) fn begin(
        &mut self,
        now: Instant,
        rng: &mut Rng,
        store: &Store,
        me: NodeId,
        (slot, boot): (MemberSlot, BootId),
        scope: Scope,
    ) -> u32 {
        self.0.take_if(|check| (check.slot, check.boot) != (slot, boot));
        let check = self.0.get_or_insert_with(|| {
            let step = if scope == Scope::AlsoYoung { step_from(store, me, LogSlot::FIRST) } else { Step::Root };
            Check {
                slot,
                boot,
                nonce: rng.next_u32(),
                scope,
                step,
                began_at: now,
                answered_at: None,
                status: None,
                paused_until: now,
                listed_below: 0,
                was_listed: false,
            }
        });
        check.nonce
    }

    /// Notes a sign of life of the member.
    pub(super) const fn note_alive(&mut self, now: Instant) {
        if let Some(check) = &mut self.0 {
            check.answered_at = Some(now);
        }
    }

    /// Leaves the budgets to a repair for a while, because the member has answered that it differs.
    pub(super) const fn pause(&mut self, until: Instant) {
        if let Some(check) = &mut self.0 {
            check.paused_until = until;
        }
    }

    /// Whether the next question has to wait.
    pub(super) fn is_paused(&self, now: Instant) -> bool {
        self.0.is_some_and(|check| now < check.paused_until)
    }

    /// Returns the slot of the member with which a check is in progress.
    pub fn peer(&self) -> Option<MemberSlot> {
        self.0.map(|check| check.slot)
    }

    /// Returns the member of the check, and the readiness that it has shown last.
    pub fn last_status(&self) -> Option<(MemberSlot, ReadyStatus)> {
        self.0.and_then(|check| Some((check.slot, check.status?)))
    }

    /// Returns the instance to which this node is handing its keys over.
    pub fn handover_peer(&self) -> Option<BootId> {
        self.0.filter(|check| check.scope == Scope::AlsoYoung).map(|check| check.boot)
    }

    /// Returns the time of the last answer in the check that is in progress.
    pub fn answered_at(&self) -> Option<Instant> {
        self.0?.answered_at
    }

    /// Whether a check is in progress whose member has not answered for `patience`.
    pub fn is_silent(&self, now: Instant, patience: Span) -> bool {
        self.0.is_some_and(|check| now.since(check.answered_at.unwrap_or(check.began_at)) >= patience)
    }

    /// Whether a check has been in progress for `patience`, and has repaired nothing for as long.
    pub(super) fn is_fruitless(&self, now: Instant, repaired_at: Instant, patience: Span) -> bool {
        self.0.is_some_and(|check| now.since(check.began_at.max(repaired_at)) >= patience)
    }

    /// Returns the question of the check, if it has this nonce.
    pub fn question(&self, me: NodeId, nonce: u32) -> Option<RawSurvey> {
        match self.0.filter(|check| check.nonce == nonce)?.step {
            Step::Log { last, .. } => Some(RawSurvey::new(nonce, last.owner, last.life)),
            Step::Root => Some(RawSurvey::new(nonce, me, 0)),
            Step::Agreed => None,
        }
    }

    /// Handles an answer to a survey. Returns `None` if it does not belong to the check.
    pub(super) fn on_answer(
        &mut self,
        now: Instant,
        store: &Store,
        me: NodeId,
        sender: Sender,
        raw: &RawSurveyed,
    ) -> Option<Finding> {
        let is_asked = |check: &&mut Check| (Some(check.slot), check.boot) == (sender.slot, sender.boot);
        let (check, theirs) = (self.0.as_mut().filter(is_asked).filter(|check| check.nonce == raw.nonce())?, raw.get());
        check.answered_at = Some(now);
        if check.step != Step::Agreed && check.status.replace(raw.readiness()) != Some(raw.readiness()) {
            // The listings so far may be from a time at which the member still lacked entries.
            check.listed_below = 0;
        }
        Some(match check.step {
            Step::Log { last: Stamp { owner, life: generation, version }, .. } if theirs.complete < version => {
                Finding::Lacks(StateWant { owner, life: generation, after: theirs.complete })
            }
            Step::Log { log, .. } => {
                (check.step, check.nonce) = (step_from(store, me, log.next()), check.nonce.wrapping_add(1));
                Finding::HoldsLog { nonce: check.nonce }
            }
            Step::Root if theirs.state == store.root() => {
                check.step = Step::Agreed;
                Finding::Agrees
            }
            Step::Root => Finding::Differs,
            Step::Agreed => Finding::Repeated,
        })
    }

    /// Handles a listing of the member, which covers the owners from `first` to `last`. Returns whether the check has
    /// succeeded by it.
    pub fn on_listing(&mut self, first: NodeId, last: NodeId, lacks_nothing: bool) -> bool {
        let Some(check) = self.0.as_mut().filter(|check| check.step == Step::Root) else { return false };
        let continues = lacks_nothing && (first.as_u64() == 0 || first.as_u64() == check.listed_below);
        let next = if continues { last.as_u64().checked_add(1) } else { Some(0) };
        match next {
            Some(next) => check.listed_below = next,
            // A listing leaves out the buckets whose sums have the same 16 bits. That is too little to stop on.
            None if check.scope == Scope::AlsoYoung && !check.was_listed => {
                (check.listed_below, check.was_listed) = (0, true)
            }
            None => check.step = Step::Agreed,
        }
        check.step == Step::Agreed
    }

    /// Restarts the questions about logs, because a [fold](crate::state::checkpoints) may have removed the present one.
    pub fn restart(&mut self, store: &Store, me: NodeId) {
        if let Some(check @ Check { step: Step::Log { .. }, .. }) = &mut self.0 {
            debug_assert_eq!(check.scope, Scope::AlsoYoung, "only a handover asks about logs");
            (check.step, check.nonce) = (step_from(store, me, LogSlot::FIRST), check.nonce.wrapping_add(1));
        }
    }

    /// Ends the check if it has succeeded, and returns the instance of its member.
    pub fn take_agreed(&mut self) -> Option<BootId> {
        self.0.take_if(|check| check.step == Step::Agreed).map(|check| check.boot)
    }

    /// Ends the check, whatever its progress.
    pub const fn end(&mut self) {
        self.0 = None;
    }
}

/// Returns the step for the next log, from the slot `first` on, that has unsettled entries and belongs to this node
/// or to an owner that is not up. Returns [`Step::Root`] if there is none. After [`LOGS_PER_STEP`] other logs, it asks
/// about the next one anyway, so that the search continues with the answer.
fn step_from(store: &Store, me: NodeId, first: LogSlot) -> Step {
    let logs = core::iter::successors(store.first_log_from(first), |log| store.first_log_from(log.next()));
    let young = logs.enumerate().find(|(nth, log)| {
        let record = store.log(*log);
        let last = || store.last_up_to(*log, record.complete);
        *nth == LOGS_PER_STEP
            || (record.owner == me || !record.owner_is_up)
                && last().is_some_and(|slot| store.get(slot).stage() == EntryStage::Settling)
    });
    young.map_or(Step::Root, |(_, log)| Step::Log { log, last: store.log(log).id().at(store.log(log).complete) })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Limits;

    #[test]
    fn only_listings_that_cover_all_owners_end_a_check() {
        let cases = [
            (Scope::Settled, 10, true, true, "the listings adjoin"),
            (Scope::Settled, 11, true, false, "a listing between them was lost"),
            (Scope::Settled, 10, false, false, "this node lacks entries"),
            (Scope::AlsoYoung, 10, true, false, "a handover needs a second comparison"),
        ];
        let (store, id) = (Store::new(&Limits::for_members(4)), NodeId::from_u64);
        for (scope, first, lacks_nothing, agrees, reason) in cases {
            let (mut check, peer) = (PeerCheck::default(), (MemberSlot::FIRST, BootId::from_u64(1)));
            check.begin(Instant::ZERO, &mut Rng::from_seed(1), &store, id(1), peer, scope);
            assert!(!check.on_listing(id(0), id(9), true));
            assert_eq!(check.on_listing(id(first), id(u64::MAX), lacks_nothing), agrees, "{reason}");
            assert_eq!(check.take_agreed().is_some(), agrees, "{reason}");
        }
    }
}
