//! Copies the members from the first event loop of a node to a rumor loop, which handles only rumors.

use super::LOCAL_SLOT;
use super::member::Rtt;
use super::view::MemberView;
use crate::bounded::MemberSlot;
use crate::context::Context;
use crate::members::Members;
use crate::types::NodeId;
use crate::wire::{Claim, PROTOCOL, Profile, State};

impl Members {
    /// Mirrors one slot of the first event loop's table. `before` is the member that the slot held at the last call.
    /// `member` is its current member, with the upper 32 bits of that member's packet counter.
    pub(crate) fn copy_member(
        &mut self,
        cx: &mut Context,
        before: Option<NodeId>,
        member: Option<(&MemberView<'_>, u32)>,
    ) {
        let gone = before.filter(|id| member.is_none_or(|(member, _)| member.id != *id));
        if let Some(slot) = gone.and_then(|id| self.table.find(id)).filter(|slot| *slot != LOCAL_SLOT) {
            self.free_slot(cx, slot);
        }
        let Some((member, counter_high)) = member.filter(|(member, _)| !member.is_self) else { return };
        let Some(slot) = self.slot_for_copy(cx, member) else { return };
        // Suspects count as alive here: they get rumors, and the first event loop finds out whether they have died.
        let state = if member.state.is_up() { State::Alive } else { member.state };
        let was = self.table.get(slot).state;
        let copy = self.table.get_mut(slot);
        (copy.state, copy.incarnation, copy.has_acked) = (state, member.incarnation, member.verified);
        // Only the upper half of the counter is copied. Go to the middle of the lower half, from where `whole_counter`
        // can expand any value in a header.
        copy.counter = copy.counter.max(u64::from(counter_high) << 32 | 1 << 31);
        match state {
            _ if state == was => {}
            State::Alive | State::Suspect => self.list_up(cx, slot),
            State::Dead | State::Left => self.list_down(cx, slot, cx.now()),
        }
        let contact = self.table.contact_mut(slot);
        if contact.rtt.smoothed() != member.rtt {
            contact.rtt = Rtt::UNKNOWN;
            member.rtt.into_iter().for_each(|rtt| contact.rtt.add_sample(rtt));
        }
    }

    /// Returns the slot of `member` in this loop's table, and inserts this instance if it is new. Returns `None` if the
    /// table is full, which the first event loop reports.
    fn slot_for_copy(&mut self, cx: &mut Context, member: &MemberView<'_>) -> Option<MemberSlot> {
        if let Some(slot) = self.table.find(member.id) {
            let held = self.table.get(slot);
            let is_same = held.boot == member.boot && held.incarnation.generation() == member.incarnation.generation();
            if is_same {
                return Some(slot);
            }
            self.free_slot(cx, slot);
        }
        let profile = Profile {
            claim: Claim {
                subject: member.id,
                incarnation: member.incarnation,
                state: State::Alive,
                accuser: 0,
                boot: member.boot.short(),
            },
            boot: member.boot,
            addr: member.addr,
            protocol: PROTOCOL,
            name: member.name,
            zone: member.zone,
            tags: member.raw_tags,
        };
        let slot = self.table.insert(&profile).ok()?;
        self.list_up(cx, slot);
        Some(slot)
    }
}
