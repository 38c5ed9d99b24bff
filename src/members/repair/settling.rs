//! Keeps the [`Fingerprint`](crate::members::table::Fingerprint) up to date: adds each change after the settle time.

use crate::bounded::MemberSlot;
use crate::context::{Context, Timer};
use crate::members::Members;
use crate::types::{Instant, Span};

/// The number of changes that settle in one call, and the pause before the next ones.
const SETTLED_AT_ONCE: usize = 256;
const PAUSE: Span = Span::micros(100);

impl Members {
    /// Updates the fingerprint after a change of the member at a slot. The caller must have called
    /// `remove_from_fingerprint` before the change.
    pub(in crate::members) fn update_fingerprint(&mut self, cx: &mut Context, slot: MemberSlot) {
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
    pub(in crate::members) fn remove_from_fingerprint(&mut self, now: Instant, slot: MemberSlot) {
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
