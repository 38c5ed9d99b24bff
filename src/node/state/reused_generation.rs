//! Prevents the loss of the first writes of a process that reuses the generation of an earlier process with its name.
//!
//! A joining node copies no empty logs, so it cannot see that a generation was used if all its entries are gone. But
//! members that remember such a log ignore the versions that it had. A contribution is *young* for one spreading time.
//! A member that ignores a young contribution sends its copy of the log to the owner. The owner then takes a higher
//! generation, in which it writes its young contributions again.
//!
//! This cannot wait for the next comparison. By then, the owner would conclude that its contribution was overwritten and
//! dropped, and would remove it too.

use crate::node::context::Context;
use crate::node::members::Members;
use crate::node::messages::Message;
use crate::node::state::States;
use crate::node::state::takeover::OtherAccounts;
use crate::state::Log;
use crate::time::Span;
use crate::wire::{StateEntry, StateWant, WholePage};

/// Whether a contribution of this age is too young to have been dropped. Members drop it only after the contribution
/// that has overwritten it has settled.
pub(super) fn is_too_young_to_drop(members: &Members, age: Span) -> bool {
    age < members.settle_time()
}

impl States {
    /// Sends a log to its owner if `page` has a young contribution that this node does not hold and will ignore.
    pub(super) fn show_log_if_reused(&self, cx: &mut Context, members: &Members, log: u32, page: &WholePage<'_>) {
        let &Log { owner, life, floor, owner_is_up, .. } = self.store.log(log);
        if page.head().base >= floor || !owner_is_up {
            return;
        }
        let is_ignored = |StateEntry { draft, age_ms, .. }: StateEntry<'_>| {
            let is_young = age_ms.is_some_and(|ms| is_too_young_to_drop(members, Span::millis(ms.into())));
            let is_contribution = draft.nature.shared && !draft.nature.removed;
            is_contribution
                && is_young
                && draft.version <= floor
                && self.store.find_version(log, draft.version).is_none()
        };
        if page.entries().any(is_ignored) {
            let Some(slot) = members.table.find(owner) else { return };
            cx.push(members.outgoing(slot, Message::StateReply { want: StateWant { owner, life, after: 0 } }));
        }
    }

    /// Writes a young contribution of this node's former generation again in the present one. Members may have dropped
    /// an older one because it was overwritten.
    pub(super) fn renew_if_young(&mut self, cx: &mut Context, members: &Members, slot: u32) {
        let entry = self.store.get(slot);
        if entry.is_tombstone() || !is_too_young_to_drop(members, entry.born.age(cx.now)) {
            return;
        }
        let is_overwritten = self.is_superseded(self.store.key(slot), slot);
        let Some(held) = self.contribution_at(slot).filter(|_| !is_overwritten) else { return };
        // An account must keep its stamp, so that members that have not ignored it count it only once.
        let is_written = if held.head.absent || held.head.rule.replaces() {
            self.write_again(cx, members, slot)
        } else {
            self.write_own_accounts_again(cx, members, slot, OtherAccounts::Keep)
        };
        cx.counters.state_refused += u64::from(!is_written);
    }
}
