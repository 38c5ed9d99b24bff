//! Repairs what gossip has missed: differences between member tables, and lost contact.

pub(crate) mod anti_entropy;
pub(crate) mod reconnect;

use core::net::SocketAddr;

use crate::bounded::MemberSlot;
use crate::context::{Context, FingerprintKind, FingerprintPair, Message, Sender, Timer};
use crate::members::Members;
use crate::members::join::targets::TargetKind;
use crate::members::updates::apply::UpdateSource;
use crate::types::{Instant, Phase, Span};
use crate::wire::{Claim, Listing, RawSums, State};
use anti_entropy::{Witness, answer_sums, listing_room};
use reconnect::{Lost, Reconnect};

/// A seed gets greetings if it has not answered for this many revive intervals. One that answers gets a hello at least that often.
const SILENT_AFTER: u32 = 10;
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

    /// Sends the due hellos to members that have gone.
    pub(crate) fn on_greet_timer(&mut self, cx: &mut Context) {
        for addr in self.greetings.addrs() {
            if self.greetings.take_turn(cx, addr, self.join.targets.is_seed(addr), self.roster.up_count()) {
                self.join.allow_more_hellos();
                self.join.send_hello_to_lost(cx, addr);
            }
        }
    }

    /// Sends hellos at the shortest interval to all seeds and to the members that have just gone, until a member that
    /// is up has answered at each address, or for a few rounds.
    pub(crate) fn greet_all(&mut self, cx: &mut Context) {
        self.join.want_seeds_and(cx, &self.greetings.promising());
    }

    /// Tries to reach one missing node: a dead member, a forgotten member or a seed. Only a member does so: the hello
    /// of a joining node would ask whoever has the address now to found a cluster with it.
    pub(crate) fn on_reconnect_timer(&mut self, cx: &mut Context) {
        if cx.phase() != Phase::Joined {
            return;
        }
        self.join.allow_more_hellos();
        let tried = self.reconnect.next_order().into_iter().any(|lost| self.try_to_reach(cx, lost));
        let has_room = self.table.missing_capacity(0).is_none() || self.roster.down_len() > 0;
        cx.counters.revivals_tried += u64::from(tried);
        let pause = Reconnect::pause(&mut cx.rng, cx.params.revive_interval, tried && has_room);
        cx.arm(Timer::Reconnect, cx.now() + pause);
    }

    /// Tries to reach the next missing node of one kind. Returns whether there was one.
    fn try_to_reach(&mut self, cx: &mut Context, lost: Lost) -> bool {
        match lost {
            Lost::Dead => {
                let Some(slot) = self.roster.next_dead() else { return false };
                self.probe(cx, slot);
                self.send_hello_once(cx, self.table.addr(slot));
                true
            }
            Lost::Forgotten => self.forgotten.next().is_some_and(|entry| self.send_hello_once(cx, entry.addr)),
            Lost::Seed => {
                let Some(addr) = self.join.targets.next_missing_seed(cx.now(), &self.table, &self.roster) else {
                    return false;
                };
                if !self.greetings.was_greeted(cx, addr) {
                    self.join.send_hello(cx, addr);
                }
                let patience = cx.params.revive_interval * SILENT_AFTER;
                if self.join.targets.iter().any(|seed| seed.addr == addr && seed.is_unanswered(cx.now(), patience)) {
                    self.greetings.greet_seed(cx, addr);
                }
                true
            }
        }
    }

    /// Sends one hello to a dead or forgotten member, in place of the join targets of earlier calls. Skips an address
    /// that has just had a hello. Returns `false` if there is no room for another join target.
    fn send_hello_once(&mut self, cx: &mut Context, addr: SocketAddr) -> bool {
        let greeted = self.greetings.addrs();
        self.join.targets.retain(|target| target.kind != TargetKind::Lost || greeted.contains(&target.addr));
        self.greetings.was_greeted(cx, addr) || self.join.send_hello_to_lost(cx, addr)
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
