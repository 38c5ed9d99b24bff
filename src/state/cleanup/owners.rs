//! Handles owners that come up, go down or are forgotten, and their [ephemeral](crate::state) entries.

use crate::bounded::{LogSlot, MemberSlot};
use crate::context::Context;
use crate::members::{LOCAL_SLOT, Members};
use crate::state::States;
use crate::state::store::{Log, LogId, Store};
use crate::types::{Instant, NodeId};

/// An empty log is kept for at least this many settle times after its owner has gone, unless a new log needs its slot.
/// Other members may still send the owner's last entries, and only the log shows that they were dropped here.
const EMPTY_LOG_SETTLE_TIMES: u32 = 2;
/// The upper bound on the amortized number of logs that the search for empty logs visits for each new log.
const SEARCHED_LOGS: u32 = 2_048;

impl States {
    /// Returns the log of one generation of an owner, and adds it if there is none. Once there are
    /// `limits.state_owners` logs, a new log replaces an empty one whose owner has been gone for a while. If there is
    /// no such empty log, the new log is added beyond this limit. If no slot is left at all, the new log replaces any
    /// other empty one. Returns `None` if all slots have logs with entries.
    pub(in crate::state) fn log_of(
        &mut self,
        cx: &mut Context,
        members: &Members,
        owner: NodeId,
        generation: u32,
    ) -> Option<LogSlot> {
        let now = cx.now();
        if let Some(log) = self.store.find_log(owner, generation) {
            return Some(log);
        }
        // The search scans all logs, so in a large store it runs only for some of the new logs.
        let count = self.store.log_count();
        if count % (count / SEARCHED_LOGS + 1).next_power_of_two() == 0 {
            self.release_old_logs(cx, members);
        }
        let added = self.store.add_log(owner, generation, now);
        let (me, id) = (cx.me.id, LogId { owner, generation });
        // Without the empty log of a member that is up, this node may accept a late copy of a key that the member has
        // removed. The next comparison with a node that still has the log, such as the member itself, removes it again.
        let log = match added {
            None if self.release_oldest_log(|log| !log.owner_is_up && log.owner_down_since <= now)
                || self.release_oldest_log(|log| log.owner != me && log.owner_down_since < now)
                || self.make_room_for_checkpoint(cx, id) =>
            {
                self.store.add_log(owner, generation, now)?
            }
            Some(_) | None => added?,
        };
        let is_up = is_owner_up(cx, members, owner, generation);
        self.store.set_owner_up(log, is_up);
        Some(log)
    }

    /// Releases empty logs whose owners have been gone for a while, until there are fewer than `limits.state_owners`.
    pub(super) fn release_old_logs(&mut self, cx: &Context, members: &Members) {
        let recent = cx.now() - members.settle_time() * EMPTY_LOG_SETTLE_TIMES;
        // All restored logs are recent, and a search for each of them would take quadratic time.
        let owners_max = if self.first_copy.is_restoring() { u32::MAX } else { cx.params.limits.state_owners };
        // A log that has forgotten tombstones stays longer, because only its record shows a stale replica that a key
        // was removed.
        let ample = Store::own_logs_max(&cx.params.limits) / 2;
        while self.store.log_count() >= owners_max {
            let is_short = self.store.log_count() as usize >= ample;
            if !self.release_oldest_log(|log| {
                !log.owner_is_up && log.owner_down_since <= recent && (log.floor == 0 || is_short)
            }) {
                break;
            }
        }
    }

    /// Releases the empty log for which `may_go` returns `true`. If there are several, takes the one whose owner has
    /// been gone for longest, or that was added first if the owner is up. Returns whether there was one.
    fn release_oldest_log(&mut self, may_go: impl Fn(&Log) -> bool) -> bool {
        let (mut at, mut longest) = (LogSlot::FIRST, None);
        while let Some(log) = self.store.first_log_from(at) {
            at = log.next();
            let record = self.store.log(log);
            let empty = record.is_empty() && record.ghosts == 0 && may_go(record) && !self.installed.is(record.id());
            if empty && longest.is_none_or(|(since, _)| record.owner_down_since < since) {
                longest = Some((record.owner_down_since, log));
            }
        }
        let Some((_, log)) = longest else { return false };
        self.release_log(log);
        true
    }

    /// Releases a log that has no entries.
    pub(in crate::state) fn release_log(&mut self, log: LogSlot) {
        self.writers.finish(self.store.log(log).id());
        self.gossip.remove(log);
        self.gaps.forget_log(self.store.log(log).id());
        self.store.release_log(log);
    }

    /// Handles a member that is up, perhaps in another generation than before. The ephemeral entries of earlier
    /// generations are dropped.
    pub(crate) fn on_owner_up(&mut self, members: &Members, slot: MemberSlot) {
        self.survey.forget_answer(slot);
        if self.store.log_count() == 0 {
            return;
        }
        let member = members.table.get(slot);
        let (id, generation) = (member.id, member.incarnation.generation());
        let mut previous = None;
        while let Some(log) = self.store.next_log_of(id, previous) {
            previous = Some(log);
            let log_generation = self.store.log(log).generation;
            self.store.set_owner_up(log, log_generation == generation);
            let record = self.store.log_mut(log);
            if log_generation == generation && core::mem::take(&mut record.partial) {
                // This log lacks ephemeral entries that were dropped while the owner seemed to be down. The owner still
                // has them, so fetch the whole log again.
                record.begin_refetch();
                self.gaps.forget_log(self.store.log(log).id());
            } else if log_generation < generation {
                record.end_refetch();
                self.drop_ephemeral_entries(log);
            }
        }
    }

    /// Handles a member that is not up any more. From now on, the fingerprint does not include its ephemeral entries,
    /// and they cannot be read. They are kept, in case the member was declared dead by mistake.
    pub(crate) fn on_owner_down(&mut self, cx: &mut Context, id: NodeId) {
        let now = cx.now();
        if self.store.log_count() == 0 {
            return;
        }
        let root = self.root();
        let mut previous = None;
        while let Some(log) = self.store.next_log_of(id, previous) {
            previous = Some(log);
            self.store.set_owner_up(log, false);
            let record = self.store.log_mut(log);
            record.owner_down_since = now;
            record.end_refetch();
            self.schedule_contribution_checks(cx, log);
        }
        self.note_root_change(now, root);
    }

    /// Drops the ephemeral entries of a member that was removed from the member table, or of this node itself if it has
    /// to join again.
    pub(crate) fn on_owner_forgotten(&mut self, now: Instant, id: NodeId) {
        if self.store.log_count() == 0 {
            return;
        }
        let mut previous = None;
        while let Some(log) = self.store.next_log_of(id, previous) {
            previous = Some(log);
            self.store.set_owner_up(log, false);
            self.store.log_mut(log).owner_down_since = now;
            self.drop_ephemeral_entries(log);
        }
    }

    /// Drops the ephemeral entries of a log, and records that the log lacks them now.
    pub(super) fn drop_ephemeral_entries(&mut self, log: LogSlot) {
        debug_assert!(!self.store.log(log).owner_is_up, "only the owner removes its ephemeral entries while it is up");
        let mut next = self.store.first_after(log, 0);
        while let Some(slot) = next {
            next = self.store.next_in_log(slot);
            if self.store.get(slot).is_ephemeral() {
                // The fingerprint does not include the ephemeral entries of an owner that is not up, so it stays the
                // same.
                self.deadlines.cancel(slot);
                self.store.remove(slot);
                self.store.log_mut(log).partial = true;
            }
        }
    }
}

/// Whether an owner is up in this generation. This node itself always counts as up.
fn is_owner_up(cx: &Context, members: &Members, owner: NodeId, generation: u32) -> bool {
    let slot = if owner == cx.me.id { Some(LOCAL_SLOT) } else { members.table.find(owner) };
    slot.is_some_and(|slot| {
        let member = members.table.get(slot);
        (slot == LOCAL_SLOT || member.state.is_up()) && member.incarnation.generation() == generation
    })
}
