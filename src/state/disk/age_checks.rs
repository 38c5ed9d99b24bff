//! Asks members for the ages of the entries that have [estimates](super::estimates), and applies their answers. The
//! question is an ordinary request for versions.

use super::estimates::Estimates;
use crate::bounded::{EntrySlot, MemberSlot};
use crate::context::{Context, Sender, Timer};
use crate::members::Members;
use crate::state::States;
use crate::state::spread::receive_pages::is_expired;
use crate::state::store::{Born, LogId, Stamp};
use crate::types::{BootId, Rng, Span};
use crate::wire::WholePage;

/// A round looks this many times in a gossip interval whether the requested logs have arrived.
const POLLS: u32 = 4;
/// The pause between two steps of the search for the entries to request.
const STEP_PAUSE: Span = Span::millis(1);

impl States {
    /// Begins to ask for ages, because this node has become a member. That is not needed if all its entries come from a
    /// seed that knows their true ages.
    pub(crate) fn begin_checking_ages(&mut self, cx: &mut Context, has_seed: bool) {
        if has_seed && !self.estimates.has_source() {
            self.estimates.end_doubt();
            self.jobs.wake(cx);
        } else if self.estimates.is_in_doubt() {
            cx.arm(Timer::AgeCheck, cx.now() + cx.params.gossip_interval / POLLS);
        }
    }

    /// Schedules further rounds, because a member has come up.
    pub(crate) fn ask_newcomer_for_ages(&mut self, cx: &mut Context) {
        self.estimates.note_newcomer();
        if self.estimates.has_any() && cx.is_member() {
            cx.arm_earlier(Timer::AgeCheck, cx.now() + cx.params.gossip_interval);
        }
    }

    /// Whether an entry that arrives from this process with this age may have an estimate. An entry that has not settled
    /// cannot be much too old, and asking for it would hold up its spreading.
    pub(in crate::state) fn may_be_estimate(&self, cx: &Context, members: &Members, sender: BootId, age: Span) -> bool {
        let is_old = || self.first_copy.is_restoring() || age >= cx.uptime().max(members.settle_time());
        self.estimates.is_in_doubt() && !self.estimates.trusts(sender) && is_old()
    }

    /// Takes the next step of asking for ages, or ends the doubt. `is_stranded` says whether this node is cut off from
    /// most of its cluster. All members that it reaches may then have the same wrong estimates.
    pub(crate) fn on_age_check_timer(&mut self, cx: &mut Context, members: &Members, is_stranded: bool) {
        if !self.estimates.is_in_doubt() || !cx.is_member() {
            return;
        }
        let (now, pause, poll) = (cx.now(), cx.params.revive_interval, cx.params.gossip_interval / POLLS);
        if let Some(peer) = self.estimates.asked_member() {
            // The next logs are requested once the last ones have arrived.
            let gaps = &mut self.gaps;
            if gaps.has_any_from(peer) {
                return cx.arm(Timer::AgeCheck, now + poll);
            }
            let request = |log: LogId, versions| gaps.add_missing((log.owner, log.generation), versions, peer);
            let mut budget = self.jobs.step();
            if self.estimates.request_next(&self.store, &mut budget, request) {
                self.continue_fetching(cx, members);
                return cx.arm(Timer::AgeCheck, now + if budget.left() == 0 { poll.min(STEP_PAUSE) } else { poll });
            }
            self.estimates.end_round(now + pause);
        }
        let next_round_at =
            if self.estimates.recount(&self.store, &mut self.jobs.step()) && members.roster.up_count() > 1 {
                self.estimates.next_round_at()
            } else {
                None
            };
        // A member that was met may have gone again before it was asked.
        let cutoff = if self.estimates.has_any() { now } else { self.joined_at };
        let is_any_absent = || self.estimates.awaits_strangers(now) || members.absent_before(cx, cutoff).is_some();
        match next_round_at {
            Some(at) if at > now => cx.arm(Timer::AgeCheck, at),
            Some(_) => {
                let has_begun = begin_round(&mut self.estimates, &mut cx.rng, members, is_stranded);
                cx.arm(Timer::AgeCheck, now + if has_begun { poll } else { pause });
            }
            None if is_stranded || !cx.life.has_caught_up() || is_any_absent() => {
                cx.arm(Timer::AgeCheck, now + pause);
            }
            None => {
                self.estimates.end_doubt();
                self.jobs.wake(cx);
            }
        }
    }

    /// Corrects the estimates of the entries that a member's page has too. `transit` is the time that the page took.
    pub(in crate::state) fn compare_ages(
        &mut self,
        cx: &mut Context,
        members: &Members,
        (sender, transit): (Sender, Span),
        page: &WholePage<'_>,
    ) {
        let (now, head, root) = (cx.now(), page.head(), self.root());
        for entry in page.entries() {
            let write = Stamp { owner: head.owner, life: head.life, version: entry.draft.version };
            let held = self.store.find_write(entry.draft.key_hash(head.owner), write);
            let Some((slot, age_ms)) = held.zip(entry.age_ms) else { continue };
            if self.estimates.is_estimated(slot) && self.store.get(slot).check == entry.draft.check {
                let (ours, theirs) = (self.store.get(slot).born.age(now), Span::millis(age_ms.into()) + transit);
                // A member sends an expired entry only if its own age is an estimate, perhaps the one of this node.
                if !is_expired(cx, &entry.draft, theirs) {
                    let age = self.estimates.merge(slot, sender.boot, ours, theirs);
                    self.set_age(cx, members, slot, age);
                }
            }
        }
        self.estimates.note_answer();
        self.note_root_change(now, root);
    }

    /// Changes the age of an entry. A lapsed entry is shown again if it has time left.
    fn set_age(&mut self, cx: &mut Context, members: &Members, slot: EntrySlot, age: Span) {
        self.store.set_born(slot, Born::ago(cx.now(), age));
        self.store.track_age(slot);
        self.store.mark_changed(slot);
        if self.estimates.has_lapsed(slot) && !is_expired(cx, &self.store.draft(slot), age) {
            self.estimates.set_lapsed(&mut self.store, slot, false);
            if !self.store.get(slot).is_tombstone() {
                self.emit_changed(cx, slot, false);
                self.reader().emit_conflict(cx, slot);
            }
        }
        self.settle_or_schedule(cx, members, slot);
    }
}

/// Begins a round with a witness if one is up, and otherwise with a random member. Returns `false` if there is none.
fn begin_round(estimates: &mut Estimates, rng: &mut Rng, members: &Members, is_stranded: bool) -> bool {
    let is_witness = |slot: MemberSlot| {
        let member = members.table.get(slot);
        !is_stranded && estimates.witnesses().contains(&(member.id, member.boot))
    };
    let witnesses = estimates.witnesses().iter().filter_map(|(id, _)| members.table.find(*id));
    let usable = witnesses.filter(|slot| members.roster.is_up(*slot) && is_witness(*slot));
    let near = usable.clone().filter(|slot| !members.zones.is_far(*slot));
    let mut peer = [MemberSlot::NONE];
    if let Some(slot) = near.chain(usable).find(|slot| members.is_reachable(*slot)) {
        estimates.begin_round(members.table.peer_at(slot), true);
    } else if members.roster.sample(rng, &mut peer, |slot| members.is_reachable(slot)) == 1 {
        estimates.begin_round(members.table.peer_at(peer[0]), false);
    }
    estimates.asked_member().is_some()
}
