//! Queues updates about members for gossip, and decides how urgent each one is.

use super::apply::UpdateSource;
use super::queue::{Form, UpdatePriority};
use crate::bounded::MemberSlot;
use crate::context::{Context, Message, Timer};
use crate::members::Members;
use crate::members::sweeps::Sweep;
use crate::members::table::LOCAL_SLOT;
use crate::types::Phase;
use crate::wire::State;

impl Members {
    /// Queues a received update for gossip, unless it comes from a copy of a peer's table and is marked not to spread.
    pub(super) fn announce_received(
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
    pub(super) fn suspicion_form(&self, cx: &Context) -> Form {
        if cx.params.loud_suspicions { Form::Claim } else { Form::Piggyback }
    }

    /// Queues an update about a suspect, or about this node after it has refuted a suspicion. `from` is the slot of the
    /// member that has sent the update, if any.
    pub(in crate::members) fn announce_suspicion(
        &mut self,
        cx: &mut Context,
        slot: MemberSlot,
        from: Option<MemberSlot>,
    ) {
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
    pub(in crate::members) fn repeat_refutation(&mut self, cx: &mut Context) {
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

/// In a mass failure, recent deaths are gossiped again. Recent means within this many times the time that an update
/// needs to reach all members.
const LATEST_DEATHS: u32 = 8;
