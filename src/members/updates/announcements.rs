//! Queues updates about members for gossip, and decides how urgent each one is.

use super::apply::UpdateSource;
use super::queue::{Form, UpdatePriority};
use crate::context::{Context, Timer};
use crate::members::{Members, UnpushedUpdates};
use crate::types::Phase;
use crate::wire::State;

impl Members {
    /// Queues an update that this node has received. Does nothing if the update comes from a copy of another member's
    /// table, and the other members should have it already.
    pub(super) fn announce_received(
        &mut self,
        cx: &mut Context,
        slot: u32,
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

    /// Returns the form in which suspicions are sent, and in which a suspect sends its refutation. By default they are
    /// only piggybacked, because most suspicions are refuted soon. Each member probes a suspect once more before
    /// declaring it dead, and a live suspect answers. Only the claim that a member is dead has to reach all members
    /// soon.
    ///
    /// Members that receive the refutation of a suspicion forward it in gossip rounds.
    pub(super) fn suspicion_form(&self, cx: &Context) -> Form {
        if cx.params.loud_suspicions { Form::Claim } else { Form::Piggyback }
    }

    /// Queues an update about a suspect, or about this node after it has refuted a suspicion. `from` is the slot of the
    /// member that has sent the update, if any.
    pub(in crate::members) fn announce_suspicion(&mut self, cx: &mut Context, slot: u32, from: Option<u32>) {
        self.announce(cx, slot, self.suspicion_form(cx), from);
    }

    /// Queues an update about a member. It is sent in gossip rounds, and piggybacked on pings and acks. Unless it is a
    /// refutation, it is also pushed to a few members at once. If `form` is `Piggyback`, it is only piggybacked. `from`
    /// is the slot of the member that has sent the update, if any.
    pub(crate) fn announce(&mut self, cx: &mut Context, slot: u32, form: Form, from: Option<u32>) {
        let member = self.table.get(slot);
        self.announce_with_priority(cx, slot, form, UpdatePriority::of(member.state, member.incarnation), from);
    }

    /// Does the same as [`Members::announce`], with a given priority.
    fn announce_with_priority(
        &mut self,
        cx: &mut Context,
        slot: u32,
        form: Form,
        priority: UpdatePriority,
        from: Option<u32>,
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
            self.claims_unlimited_until = now + self.settle_time();
        }
        if form == Form::Claim && state == State::Alive && !cx.params.loud_suspicions {
            // Refutations can wait for the next gossip round. One datagram then contains those of several members.
            return;
        }
        self.has_updates_for_zones |= self.forwards_to_other_zones(cx, slot);
        let earlier = self.unpushed.unwrap_or(UnpushedUpdates { from, has_down_member: false });
        self.unpushed = Some(UnpushedUpdates {
            from: if earlier.from == from { from } else { None },
            has_down_member: earlier.has_down_member || !state.is_up(),
        });
    }

    /// Queues the claims about the latest deaths once more, because many members seem to have died at once. The first
    /// claims were sent to members that were dead too, so some members have missed them.
    pub(crate) fn repeat_latest_deaths(&mut self, cx: &Context) {
        let since = cx.now() - self.settle_time() * LATEST_DEATHS;
        let Self { roster, table, gossip, zones, .. } = self;
        for slot in roster.down() {
            let member = table.get(*slot);
            let is_missing = member.state == State::Dead && gossip.get(*slot).is_none() && !zones.is_given_up(*slot);
            if is_missing && member.settles_or_down_at > since {
                gossip.announce(*slot, Form::Claim, UpdatePriority::Urgent);
            }
        }
    }
}

/// If many members die at once, the claims about deaths of the last so many settle times are sent once more. The settle
/// time is the time in which an update reaches all members.
const LATEST_DEATHS: u32 = 8;
