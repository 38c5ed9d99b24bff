//! Repairs what gossip has missed: differences between member tables, and lost contact.

pub(crate) mod anti_entropy;
pub(crate) mod reconnect;

use crate::bounded::MemberSlot;
use crate::context::{Context, FingerprintKind, FingerprintPair, Message, Sender, Timer};
use crate::members::Members;
use crate::members::updates::apply::UpdateSource;
use crate::types::{Instant, Phase, Span};
use crate::wire::{Claim, Listing, RawSums, State};
use anti_entropy::{Witness, answer_sums, listing_room};

/// The number of changes that settle in one call, and the pause before the next ones.
const SETTLED_AT_ONCE: usize = 256;
const PAUSE: Span = Span::micros(100);

impl Members {
    /// Handles a peer's bucket sums. Answers with listings of the buckets that differ.
    pub(crate) fn on_sums(&mut self, cx: &mut Context, sender: Sender, raw: &RawSums) {
        if cx.phase() == Phase::Joined
            && let Some(slot) = sender.slot
        {
            let room = listing_room(self.paths.datagram_max(cx, &self.table, slot) - self.seal_len());
            answer_sums(cx, &self.table, &self.fingerprint, sender, raw, room);
        }
    }

    /// Requests the profiles that a listing has shown to be missing here, and sends those that its sender lacks.
    pub(crate) fn answer_listing(
        &mut self,
        cx: &mut Context,
        slot: MemberSlot,
        listing: &Listing<'_>,
        source: UpdateSource,
    ) {
        if let Some(slot) = self.exchange.find_profiles_to_send(&self.table, &self.zones, listing) {
            let member = self.table.get(slot);
            let since = self.zones.get(slot).and_then(|zone| zone.reach.unreachable_since());
            if self.zones.is_unreachable(slot) && since.is_some_and(|at| at + cx.params.down_retention <= cx.now()) {
                // No probe can tell, and the sender has had the time to declare the member dead and to forget it.
                self.apply_listed_claim(cx, Claim { state: State::Dead, ..member.claim() }, source);
            } else {
                self.probe_to_accuse(cx, slot);
            }
        }
        self.exchange.answer_listing(cx, &self.table, slot);
    }

    /// Applies a claim of a listing, or notes that the profile of its subject is needed.
    pub(crate) fn apply_listed_claim(&mut self, cx: &mut Context, claim: Claim, source: UpdateSource) {
        let table = &self.table;
        let held = table.find(claim.subject);
        let is_newer_generation =
            held.is_none_or(|held| claim.incarnation.generation() > table.get(held).incarnation.generation());
        let lacks_profile =
            is_newer_generation || held.is_some_and(|held| self.table.is_namesake_in_generation(held, &claim));
        if lacks_profile && claim.state.is_up() && claim.subject != cx.me.id {
            self.exchange.add_wanted(claim.subject);
        } else if !is_newer_generation || claim.subject == cx.me.id {
            let before = cx.counters.claims_news;
            self.apply_claim(cx, &claim, source);
            cx.counters.repaired += cx.counters.claims_news - before;
        }
    }

    /// Returns the sums of all buckets of the member table.
    pub(crate) fn sums(&self) -> RawSums {
        RawSums { sums: core::array::from_fn(|bucket| self.fingerprint.bucket(bucket).into()) }
    }

    /// Compares a peer's fingerprint with this node's. If a repair is needed, sends the peer the sums of all buckets.
    pub(crate) fn compare_members(&mut self, cx: &mut Context, slot: MemberSlot, theirs: u32) {
        if cx.phase() != Phase::Joined {
            return;
        }
        let witness = || Witness::at(&self.zones, &self.probe_phase, slot);
        if self.fingerprint.root() as u32 == theirs {
            self.repair.note_agreement(cx.now(), witness);
            cx.differences.forget(FingerprintKind::Members, || self.table.peer_at(slot));
            return;
        }
        let (witness, settle) = (witness(), self.settle_time());
        let fingerprints = FingerprintPair::from_32_bits(self.fingerprint.root(), theirs);
        if self.repair.is_due(cx.now(), settle, self.fingerprint.stable_since(), fingerprints, witness) {
            let peer = self.table.peer_at(slot);
            if self.repair.try_begin(cx, &self.zones, settle, peer, fingerprints, witness) {
                cx.push(self.table.outgoing(slot, Message::Sums));
            }
        }
    }
}

/// Keeps the [`Fingerprint`](crate::members::table::Fingerprint) up to date: adds each change after the settle time.
impl Members {
    /// Updates the fingerprint after a change of the member at a slot. The caller must have called
    /// `remove_from_fingerprint` before the change.
    pub(super) fn update_fingerprint(&mut self, cx: &mut Context, slot: MemberSlot) {
        let now = cx.now();
        let settles_at = now + self.settle_time();
        let member = self.table.get_mut(slot);
        if member.state.is_up() {
            member.settles_or_down_at = settles_at;
            self.fingerprint.add(slot, member.id, member.incarnation, &mut member.inclusion);
        } else {
            self.fingerprint.queue_removal(slot);
        }
        cx.arm_earlier(Timer::Settle, settles_at);
    }

    /// Removes the member at a slot from the fingerprint, before the member changes.
    pub(super) fn remove_from_fingerprint(&mut self, now: Instant, slot: MemberSlot) {
        let member = self.table.get_mut(slot);
        self.fingerprint.remove(member.id, member.incarnation, &mut member.inclusion, now);
    }

    /// Adds those changes to the fingerprint of the membership that are old enough to have reached all members.
    pub(crate) fn on_settle_timer(&mut self, cx: &mut Context) {
        let now = cx.now();
        for _ in 0..SETTLED_AT_ONCE {
            let Some(slot) = self.fingerprint.settling_slot(0) else { return };
            let member = self.table.get_mut(slot);
            let due = member.settles_at();
            if due <= now {
                self.fingerprint.settle(member.id, member.incarnation, &mut member.inclusion, now);
                continue;
            }
            // If the first queued member has changed again, it may be due later than the next member. Move it to the
            // back, so that it does not delay the others.
            let next = self.fingerprint.settling_slot(1).map(|next| self.table.get(next).settles_at());
            if next.is_none_or(|next| next >= due) {
                cx.arm(Timer::Settle, due);
                return;
            }
            self.fingerprint.settle_later();
        }
        cx.arm(Timer::Settle, now + PAUSE);
    }
}
