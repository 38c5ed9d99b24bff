//! Applies updates about members to the table, and spreads them: by eager push, in gossip rounds and piggybacked.

pub(crate) mod apply;
pub(crate) mod eager_push;
mod push_graph;
pub(crate) mod queue;
pub(crate) mod spread;

use crate::bounded::MemberSlot;
use crate::config::Sends;
use crate::context::{Context, Message, Timer};
use crate::members::Members;
use crate::members::sweeps::Sweep;
use crate::members::table::LOCAL_SLOT;
use crate::types::Phase;
use crate::wire::{Claim, Kind, RawClaim, State, Writer};
use apply::UpdateSource;
use queue::{ENDLESS, Form, UpdatePriority};

/// In a mass failure, recent deaths are gossiped again. Recent means within this many times the time that an update
/// needs to reach all members.
const LATEST_DEATHS: u32 = 8;

/// Queues updates about members for gossip, and decides how urgent each one is.
impl Members {
    /// Queues a received update for gossip, unless it comes from a copy of a peer's table and is marked not to spread.
    fn announce_received(
        &mut self,
        cx: &mut Context,
        slot: MemberSlot,
        form: Form,
        priority: UpdatePriority,
        source: UpdateSource,
    ) {
        match source {
            UpdateSource::Gossip { from } => self.announce_with_priority(cx, slot, form, priority, from),
            UpdateSource::TableCopy { spread: true, .. } => self.announce_with_priority(cx, slot, form, priority, None),
            UpdateSource::TableCopy { spread: false, .. } => {}
        }
    }

    /// Returns the form in which suspicions and their refutations are first sent. By default they are only piggybacked:
    /// most suspicions are refuted soon, and a live suspect answers the last probe before a verdict. Only a death has
    /// to reach all members quickly.
    ///
    /// Members that receive the refutation of a suspicion forward it in gossip rounds.
    fn suspicion_form(&self, cx: &Context) -> Form {
        if cx.params.loud_suspicions { Form::Claim } else { Form::Piggyback }
    }

    /// Queues an update about a suspect, or about this node after it has refuted a suspicion. `from` is the slot of the
    /// member that has sent the update, if any.
    pub(super) fn announce_suspicion(&mut self, cx: &mut Context, slot: MemberSlot, from: Option<MemberSlot>) {
        self.announce(cx, slot, self.suspicion_form(cx), from);
    }

    /// Queues an update about a member. It is sent in gossip rounds, and piggybacked on pings and acks. Unless it is a
    /// refutation, it is also pushed to a few members at once. If `form` is `Piggyback`, it is only piggybacked. `from`
    /// is the slot of the member that has sent the update, if any.
    pub(crate) fn announce(&mut self, cx: &mut Context, slot: MemberSlot, form: Form, from: Option<MemberSlot>) {
        let member = self.table.get(slot);
        self.announce_with_priority(cx, slot, form, UpdatePriority::of(member.state, member.incarnation), from);
    }

    /// Does the same as [`Members::announce`], with a given priority.
    fn announce_with_priority(
        &mut self,
        cx: &mut Context,
        slot: MemberSlot,
        form: Form,
        priority: UpdatePriority,
        from: Option<MemberSlot>,
    ) {
        let now = cx.now();
        if !matches!(cx.phase(), Phase::Joined | Phase::Leaving) || cx.division.only_rumors {
            return;
        }
        self.gossip.announce(slot, form, priority);
        if form == Form::Piggyback {
            return;
        }
        let next = cx.next_round();
        cx.arm_earlier(Timer::Gossip, next);
        let state = self.table.get(slot).state;
        if form == Form::Profile || state == State::Left || priority == UpdatePriority::Refutation {
            self.push.suspend_budget(now + self.settle_time());
        }
        if form == Form::Claim && state == State::Alive && !cx.params.loud_suspicions {
            // Refutations can wait for the next gossip round. One datagram then contains those of several members.
            return;
        }
        if self.topology().forwards_to_other_zones(cx, slot) {
            self.push.include_zones();
            self.gossip.for_zones.keep(cx, slot, form == Form::Profile);
        }
        self.push.note(from, !state.is_up());
    }

    /// Sends this node's refutation in gossip rounds. These stay in its zone, so it also sends the refutation to a random
    /// member of each far zone.
    pub(super) fn repeat_refutation(&mut self, cx: &mut Context) {
        self.announce_with_priority(cx, LOCAL_SLOT, Form::Claim, UpdatePriority::Refutation, None);
        self.gossip.for_zones.keep(cx, LOCAL_SLOT, false);
        for at in (0..self.zones.all().len()).filter(|at| self.zones.is_far_zone(*at)) {
            let Some(slot) = self.topology().random_in(&mut cx.rng, self.zones.groups_at(at), |_| true) else {
                continue;
            };
            if cx.budgets.eager.spend(cx.now(), 1) {
                cx.push(self.table.outgoing(slot, Message::Gossip { continues: false }));
            } else {
                self.push.hold_for_zones();
            }
        }
    }

    /// Queues the recent deaths again during a mass failure. Many of the first transmissions went to members that were
    /// dead too, so some live members have missed them.
    pub(crate) fn repeat_latest_deaths(&mut self, cx: &mut Context) {
        if !self.sweeps.is_withdrawing() {
            Sweep::RepeatDeaths(cx.now() - self.settle_time() * LATEST_DEATHS).begin(cx, self);
        }
    }
}

/// The classes of updates, the most urgent first. Each has a share of every datagram, so that no class can crowd out
/// another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum UpdateClass {
    /// The claim that the receiver is suspected or dead, so that it can refute the claim (Lifeguard's buddy system),
    /// and this node's own refutation.
    Refutation,
    /// Claims about members whose profiles the receivers know.
    Claims,
    /// The profiles of members that are new or have begun another generation.
    Profiles,
    /// The updates that this node forwards to other zones, even if they have left the queue. They have no share.
    ForZones,
}

impl UpdateClass {
    /// The classes in order of priority, each with its share of the room in the first pass, in thousandths. In a second
    /// pass, every class may use the remaining room.
    pub(crate) const SHARES: [(Self, usize); 3] =
        [(Self::Refutation, 1_000), (Self::Claims, 500), (Self::Profiles, 500)];
}

impl Members {
    /// Returns the claim to send about the member at a slot.
    pub(super) fn claim_to_send(&self, slot: MemberSlot, sends: u32) -> Claim {
        self.suspicions.claim_about(self.table.get(slot), sends)
    }

    /// Returns the maximum numbers of transmissions of an update: `[as a claim, as a profile]`.
    pub(crate) fn sends(&self, cx: &Context) -> [u32; 2] {
        // In a mass failure, half of the datagrams may go to dead members. And with more claims, it is more likely that
        // one of them misses a member. So each claim is sent more often.
        let together = self.gossip.claims_together().map_or(1, |claims| claims.saturating_pow(2));
        let derived = || self.spread.sends(self.roster.up_count().saturating_mul(together));
        match cx.params.sends {
            Sends::Derived => [derived(); 2],
            Sends::Times(n) => [n; 2],
            Sends::Endless => [ENDLESS, derived()],
        }
    }

    /// Adds updates of one class until they fill about `room` bytes.
    pub(crate) fn fill_class(
        &mut self,
        cx: &mut Context,
        writer: &mut Writer<'_>,
        class: UpdateClass,
        receiver: MemberSlot,
        room: usize,
        limits: [u32; 2],
    ) {
        let reserved = writer.remaining().saturating_sub(room);
        match class {
            UpdateClass::Refutation => self.fill_refutations(cx, writer, receiver, limits),
            UpdateClass::Claims => self.fill_form(cx, writer, Form::Claim, reserved, limits),
            UpdateClass::Profiles => self.fill_form(cx, writer, Form::Profile, reserved, limits),
            UpdateClass::ForZones => {
                for (slot, is_profile) in self.gossip.for_zones.clone().due(cx.now()) {
                    let form = if is_profile { Form::Profile } else { Form::Claim };
                    if !self.gossip.is_in_burst(slot) && !self.sweeps.is_withdrawing() {
                        self.write_update(cx, writer, slot, form, 0, limits);
                    }
                }
            }
        }
    }

    /// Whether datagrams to a member must carry the claim about that member, so that it can refute. For a suspect, the
    /// setting `buddy` decides. A member that is down always gets the claim, because it receives few datagrams.
    pub(crate) fn needs_own_claim(&self, cx: &Context, receiver: MemberSlot) -> bool {
        match self.table.get(receiver).state {
            State::Alive => false,
            State::Suspect => cx.params.buddy,
            State::Dead | State::Left => true,
        }
    }

    /// Adds the claim about the receiver if the receiver must get it, and then this node's own refutation.
    fn fill_refutations(&mut self, cx: &mut Context, writer: &mut Writer<'_>, receiver: MemberSlot, limits: [u32; 2]) {
        if self.needs_own_claim(cx, receiver) && !self.gossip.is_in_burst(receiver) {
            let claim = self.claim_to_send(receiver, 0);
            if writer.push(Kind::Claims, &RawClaim::new(&claim)) {
                cx.counters.sent_one(Kind::Claims);
                self.gossip.note_sent(receiver, limits, UpdatePriority::of(claim.state, claim.incarnation));
            }
        }
        if let Some((form, sends)) = self.gossip.get(LOCAL_SLOT)
            && !self.gossip.is_in_burst(LOCAL_SLOT)
        {
            self.write_update(cx, writer, LOCAL_SLOT, form, sends, limits);
        }
    }

    /// Adds updates that are sent in one form, for example as profiles, until at most `reserved` bytes of the datagram
    /// remain free. The updates that were sent least often come first.
    pub(crate) fn fill_form(
        &mut self,
        cx: &mut Context,
        writer: &mut Writer<'_>,
        form: Form,
        reserved: usize,
        limits: [u32; 2],
    ) {
        while writer.remaining() > reserved && !self.sweeps.is_withdrawing() {
            let Some((slot, sends)) = self.gossip.least_sent(form) else { return };
            let is_written = match form {
                Form::Claim | Form::Piggyback => self.write_claims(cx, writer, form, reserved, limits),
                Form::Profile => self.write_update(cx, writer, slot, form, sends, limits),
            };
            if !is_written {
                return;
            }
        }
    }

    /// Writes the next group of claims. After the first claim, it stops when at most `reserved` bytes remain free.
    /// Returns `false` if no claim fits.
    fn write_claims(
        &mut self,
        cx: &mut Context,
        writer: &mut Writer<'_>,
        form: Form,
        reserved: usize,
        limits: [u32; 2],
    ) -> bool {
        let Self { gossip, table, suspicions, .. } = self;
        let priority_of = |slot| UpdatePriority::of(table.get(slot).state, table.get(slot).incarnation);
        let written = writer.push_records(Kind::Claims, |records| {
            // The first claim is written even if the header of the section has used up the share.
            let reserved = reserved.min(records.remaining().saturating_sub(1));
            gossip.send_group(form, limits, priority_of, |slot, sends| {
                debug_assert!(table.at(slot).is_some(), "the updates of a removed member are removed too");
                records.remaining() > reserved
                    && records.push(&RawClaim::new(&suspicions.claim_about(table.get(slot), sends)), &[])
            });
        });
        cx.counters.sent_many(Kind::Claims, u64::from(written));
        written > 0
    }

    /// Writes one update. Returns `false` if it does not fit.
    fn write_update(
        &mut self,
        cx: &mut Context,
        writer: &mut Writer<'_>,
        slot: MemberSlot,
        form: Form,
        sends: u32,
        limits: [u32; 2],
    ) -> bool {
        debug_assert!(self.table.at(slot).is_some(), "the updates of a removed member are removed too");
        let claim = self.claim_to_send(slot, sends);
        let (fits, kind) = match form {
            Form::Claim | Form::Piggyback => (writer.push(Kind::Claims, &RawClaim::new(&claim)), Kind::Claims),
            Form::Profile => (self.table.profile(slot, claim).write(writer), Kind::Profiles),
        };
        if fits {
            cx.counters.sent_one(kind);
            self.gossip.note_sent(slot, limits, UpdatePriority::of(claim.state, claim.incarnation));
        }
        fits
    }
}
