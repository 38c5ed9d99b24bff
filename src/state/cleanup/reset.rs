//! Resets the state of the whole cluster: every member forgets the entries of others, and every owner sends its own
//! entries again (rule R22 in `docs/rules.md`). Durable entries of owners that have gone are lost. The logs of shared
//! keys stay, since most of their writers have gone.
//!
//! The command to reset travels as an urgent entry under a reserved key. Each member carries it out if it arrives
//! within [`RESET_TTL`].

use crate::bounded::{EntrySlot, LogSlot};
use crate::context::{Context, Timer};
use crate::members::Members;
use crate::state::States;
use crate::state::store::LogKind;
use crate::types::{Class, Refusal, Span};
use crate::wire::{KEY_MAX, Nature};

/// The key of the command to reset. Keys that begin with a zero byte are reserved.
const RESET_KEY: &[u8] = b"\0reset";
const _: () = assert!(RESET_KEY[0] == 0 && RESET_KEY.len() <= KEY_MAX);
/// The time for which the command to reset is valid. A member that receives it later was away, and gets its state by
/// comparisons with other members.
const RESET_TTL: Span = Span::secs(30);

impl States {
    /// Resets the state of the whole cluster, at the request of the program.
    pub(crate) fn on_reset_command(&mut self, cx: &mut Context, members: &Members) -> Result<(), Refusal> {
        let now = cx.now();
        let nature = Nature { class: Class::Urgent, durable: false, shared: false, removed: false };
        let nonce = cx.rng.next_u64().to_le_bytes();
        self.write_own(cx, members, RESET_KEY, &nonce, nature, Some(RESET_TTL))?;
        self.forget_other_owners(cx, members, None);
        // Other members keep this node's log for half a settle time, to forward the command in it. Send this node's
        // entries again only when they have dropped the log.
        cx.arm(Timer::StateResend, now + members.settle_time());
        Ok(())
    }

    /// Carries out the command to reset, if the entry that was stored in `slot` is one and is not older than
    /// [`RESET_TTL`].
    pub(in crate::state) fn apply_reset(&mut self, cx: &mut Context, members: &Members, slot: EntrySlot) {
        let now = cx.now();
        let store = &self.store;
        let is_valid = store.get(slot).born.age(now) < RESET_TTL && !store.get(slot).is_tombstone();
        if is_valid && store.key(slot) == RESET_KEY && cx.is_member() {
            let command_log = store.get(slot).log();
            self.forget_other_owners(cx, members, Some(command_log));
        }
    }

    /// Forgets the entries of other owners, and schedules that this node sends its own entries again. The log
    /// `command_log` stays for now: it has the command to reset, which this node has to forward.
    fn forget_other_owners(&mut self, cx: &mut Context, members: &Members, command_log: Option<LogSlot>) {
        let now = cx.now();
        cx.counters.state_resets += 1;
        let root = self.root();
        let mut at = LogSlot::FIRST;
        while let Some(log) = self.store.first_log_from(at) {
            at = log.next();
            let is_named = self.store.log(log).id().kind() == LogKind::Named;
            if is_named && !self.store.is_own_log(cx.me.id, log) && Some(log) != command_log {
                self.forget_log(cx, log);
            }
        }
        self.note_root_change(now, root);
        // Send this node's entries again only when the command should have reached all members. A member that received
        // the command later would forget the entries that it had just received.
        cx.arm(Timer::StateResend, now + members.settle_time() / 2);
    }

    /// Forgets the log with the command to reset, and sends this node's own entries again.
    pub(crate) fn on_state_resend_timer(&mut self, cx: &mut Context) {
        let now = cx.now();
        let root = self.root();
        let mut at = EntrySlot::FIRST;
        while let Some(slot) = self.store.first_held_from(at) {
            at = slot.next();
            let log = self.store.get(slot).log();
            if self.store.key(slot) == RESET_KEY && !self.store.is_own_log(cx.me.id, log) {
                self.forget_log(cx, log);
            }
        }
        self.note_root_change(now, root);
        let mut at = LogSlot::FIRST;
        while let Some(log) = self.store.first_log_from(at) {
            at = log.next();
            if self.store.is_own_log(cx.me.id, log) {
                self.gossip.add_again(&mut self.store, log);
                cx.arm_gossip_round();
            }
        }
    }

    /// Drops all entries of a log, except for the command to reset.
    fn forget_log(&mut self, cx: &mut Context, log: LogSlot) {
        debug_assert!(!self.store.is_own_log(cx.me.id, log), "no other member could restore these entries");
        let mut next = self.store.first_after(log, 0);
        while let Some(slot) = next {
            next = self.store.next_in_log(slot);
            if self.store.key(slot) != RESET_KEY {
                // The key has no value until its owner sends it again.
                if !self.store.get(slot).is_tombstone() {
                    self.emit_changed(cx, slot, true);
                }
                self.deadlines.cancel(slot);
                self.store.remove(slot);
            }
        }
        self.gaps.forget_log(self.store.log(log).id());
        let record = self.store.log_mut(log);
        (record.complete, record.complete_before_refetch, record.floor, record.partial) = (0, 0, 0, false);
    }
}
