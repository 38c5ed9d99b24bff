//! Removes whole logs: the [ephemeral](crate::state) entries of owners that go down or are forgotten, and the logs that
//! are [hidden](crate::state::store) for good. Tells the program of the writes that go with them.

use crate::bounded::{EntrySlot, LogSlot, Marks, MemberSlot};
use crate::context::Context;
use crate::members::{LOCAL_SLOT, Members};
use crate::state::chores::{Chore, Chores, OwnerChange, unwanted_generation};
use crate::state::store::{Budget, Log, LogId, Store, sample_logs};
use crate::state::{Reader, States};
use crate::types::{Instant, NodeId};

/// An empty log is kept for at least this many settle times after its owner has gone, unless a new log needs its slot.
/// Other members may still send the owner's last entries, and only the log shows that they were dropped here.
const EMPTY_LOG_SETTLE_TIMES: u32 = 2;
/// The number of logs that one search for an empty log visits.
const SEARCHED_LOGS: usize = 64;
/// The maximum number of empty logs that are released for one new log.
const RELEASED_AT_ONCE: usize = 2;

/// A search for room gives up after this many hidden logs that have only stubs.
const LOGS_TRIED: u32 = 64;

impl States {
    /// Returns the log of one generation of an owner, and adds it if there is none. Once there are
    /// `limits.state_owners` logs, a new log replaces an empty one whose owner has been gone for a while. If there is
    /// no such empty log, the new log is added beyond this limit. If no slot is left at all, the new log replaces any
    /// other empty one. Returns `None` if the search finds none.
    pub(crate) fn log_of(
        &mut self,
        cx: &mut Context,
        members: &Members,
        owner: NodeId,
        generation: u32,
    ) -> Option<LogSlot> {
        self.log_leaving(cx, members, LogId { owner, generation }, 0)
    }

    /// Like [`Self::log_of`], but leaves `spare` slots free.
    pub(crate) fn log_leaving(
        &mut self,
        cx: &mut Context,
        members: &Members,
        id: LogId,
        spare: usize,
    ) -> Option<LogSlot> {
        let (now, LogId { owner, generation }) = (cx.now(), id);
        if let Some(log) = self.store.find_log(owner, generation) {
            return Some(log);
        }
        self.release_old_logs(cx, members);
        let added =
            self.store.has_room_for_logs(spare + 1).then(|| self.store.add_log(owner, generation, now)).flatten();
        let log = match added {
            None if self.free_log_slot(cx, id) => {
                self.sweep_logs(cx, &mut Budget::new(SEARCHED_LOGS as u32));
                self.store.add_log(owner, generation, now)?
            }
            Some(_) | None => added?,
        };
        let is_up = is_owner_up(cx, members, owner, generation);
        self.store.set_owner_up(log, is_up);
        Some(log)
    }

    /// Gives up some log for the new log `id`. Returns whether a slot is free, at the latest after a sweep.
    fn free_log_slot(&mut self, cx: &mut Context, id: LogId) -> bool {
        let (now, me) = (cx.now(), cx.me.id);
        // Without the empty log of a member that is up, this node may accept a late copy of a key that the member has
        // removed. The next comparison with a node that still has the log, such as the member itself, removes it again.
        self.release_oldest_log(|log| !log.owner_is_up && log.owner_down_since <= now)
            || self.release_oldest_log(|log| log.owner != me && log.owner_down_since < now)
            || self.store.first_garbage().is_some()
            || self.evict_for_checkpoint(cx, id)
    }

    /// Releases a few empty logs whose owners have been gone for a while, unless there are fewer than `limits.state_owners`.
    pub(super) fn release_old_logs(&mut self, cx: &Context, members: &Members) {
        let recent = cx.now() - members.settle_time() * EMPTY_LOG_SETTLE_TIMES;
        // The logs from a snapshot or a seed are all recent.
        let owners_max = if cx.is_member() { cx.params.limits.state_owners } else { u32::MAX };
        // A log that has forgotten tombstones stays longer, because only its record shows a stale replica that a key
        // was removed.
        let ample = Store::own_logs_max(&cx.params.limits) / 2;
        for _ in 0..RELEASED_AT_ONCE {
            let is_short = self.store.log_count() as usize >= ample;
            // A datagram can bring dozens of new logs. While there is room, one search in vain serves them all.
            let has_searched = !is_short && self.searched_logs_at == cx.now();
            if self.store.log_count() < owners_max || has_searched {
                break;
            }
            let may_go = |log: &Log| !log.owner_is_up && log.owner_down_since <= recent && (log.floor == 0 || is_short);
            if !self.release_oldest_log(may_go) {
                self.searched_logs_at = cx.now();
                break;
            }
        }
    }

    /// Releases an empty log for which `may_go` returns `true`. Among those that it finds, takes the one whose owner has
    /// been gone for longest, or that was added first if the owner is up. Returns whether there was one.
    pub(super) fn release_oldest_log(&mut self, may_go: impl Fn(&Log) -> bool) -> bool {
        let mut longest = None;
        sample_logs(&self.store, &mut self.next_released, SEARCHED_LOGS, |log| {
            let record = self.store.log(log);
            if record.is_vacant() && may_go(record) && !self.installed.is(record.id()) {
                longest = longest.into_iter().chain([(record.owner_down_since, log)]).min();
            }
        });
        let Some((_, log)) = longest else { return false };
        self.release_log(log);
        true
    }

    /// Releases an ephemeral log whose generation is not up, once nothing is left of it.
    pub(crate) fn release_if_ended(&mut self, log: LogSlot) {
        let record = self.store.log(log);
        let has_ended = record.is_ephemeral() && !record.owner_is_up && !self.chores.has(log, Chore::Renew);
        if has_ended && record.is_vacant() {
            self.release_log(log);
        }
    }

    /// Releases a log that has no entries.
    pub(crate) fn release_log(&mut self, log: LogSlot) {
        self.folds.forget_log(log);
        self.chores.forget_log(&self.store, log);
        self.gossip.remove(log);
        self.gaps.forget_log(self.store.log(log).id());
        self.store.release_log(log);
    }

    /// Handles a member that is up, perhaps in another generation than before. The ephemeral entries of earlier
    /// generations are dropped.
    pub(crate) fn on_owner_up(&mut self, cx: &mut Context, members: &Members, slot: MemberSlot) {
        self.survey.forget_answer(slot);
        if self.store.log_count() == 0 {
            return;
        }
        let member = members.table.get(slot);
        let (id, generation) = (member.id, member.incarnation.generation());
        while let Some(log) = self.store.up_log_of(id) {
            self.store.set_owner_up(log, false);
        }
        if let Some(log) = self.store.find_log(id, generation) {
            self.store.set_owner_up(log, true);
        }
        let former = LogId { owner: id, generation: generation.saturating_sub(1) };
        if self.chores.note_change_upto(&mut self.store, cx.now(), former, OwnerChange::Up) > 0 {
            self.jobs.wake(cx);
        }
    }

    /// Handles a member that is not up any more. From now on, the fingerprint does not include its ephemeral entries,
    /// and they cannot be read. Those of a dead member are kept while there is room, since it may be alive.
    pub(crate) fn on_owner_down(&mut self, cx: &mut Context, members: &Members, id: NodeId) {
        let now = cx.now();
        if self.store.log_count() == 0 {
            return;
        }
        let root = self.root();
        if end_owner(&mut self.store, &mut self.chores, now, id, OwnerChange::Down) {
            self.jobs.wake(cx);
            if unwanted_generation(&self.store, cx, members, id).is_some() {
                self.on_owner_forgotten(cx, id);
            }
        }
        self.note_root_change(now, root);
    }

    /// Drops the ephemeral entries of a member that was removed from the member table, or of this node itself if it has
    /// to join again.
    pub(crate) fn on_owner_forgotten(&mut self, cx: &mut Context, id: NodeId) {
        if self.store.log_count() == 0 {
            return;
        }
        if id == cx.me.id {
            self.chores.cancel_renewals();
        }
        if end_owner(&mut self.store, &mut self.chores, cx.now(), id, OwnerChange::Forgotten) {
            self.jobs.wake(cx);
        }
    }
}

/// Notes that an owner is up in no generation. Returns whether that has led to chores.
fn end_owner(store: &mut Store, chores: &mut Chores, now: Instant, owner: NodeId, change: OwnerChange) -> bool {
    while let Some(log) = store.up_log_of(owner) {
        store.set_owner_up(log, false);
    }
    chores.note_change_upto(store, now, LogId { owner, generation: u32::MAX }, change) > 0
}

/// Whether an owner is up in this generation. This node itself always counts as up.
fn is_owner_up(cx: &Context, members: &Members, owner: NodeId, generation: u32) -> bool {
    let slot = if owner == cx.me.id { Some(LOCAL_SLOT) } else { members.table.find(owner) };
    slot.is_some_and(|slot| {
        let member = members.table.get(slot);
        (slot == LOCAL_SLOT || member.state.is_up()) && member.incarnation.generation() == generation
    })
}

/// The progress of removing hidden logs, and what the program must learn of them.
#[derive(Debug)]
pub(crate) struct Garbage {
    /// The logs whose writes must be reported as dropped.
    unreported: Marks<LogSlot>,
    /// The former checkpoint, if the present one may have other totals.
    pub changed_checkpoint: Option<LogId>,
    /// Whether a page has removed an entry of a shared key from a log under a member's name. Its sender may have merged
    /// that entry, so the next checkpoint can change a value even if it is expected.
    pub has_dropped_early: bool,
    next_stub: EntrySlot,
    /// The log at which the next search for room begins.
    next_log: LogSlot,
}

impl Garbage {
    pub fn new(logs: usize) -> Self {
        Self {
            unreported: Marks::new(logs),
            changed_checkpoint: None,
            has_dropped_early: false,
            next_stub: EntrySlot::FIRST,
            next_log: LogSlot::FIRST,
        }
    }

    pub const fn memory_bytes(logs: usize) -> usize {
        Marks::memory_bytes(logs)
    }

    /// Notes that the writes in a discarded log may be lost.
    pub fn report_later(&mut self, log: LogSlot) {
        self.unreported.insert(log);
    }

    /// Whether the value of a key may have changed when the log of this entry was hidden. That is so even if the checkpoint
    /// includes the entry: its leader may have had other unsets than this node.
    fn changes_value(&self, keys: Reader<'_>, slot: EntrySlot) -> bool {
        let stamp = keys.store.stamp_of(slot);
        let has_counted = stamp.log().kind().is_of_writer() || self.changed_checkpoint == Some(stamp.log());
        has_counted && keys.decoded(slot).is_some()
    }
}

impl States {
    /// Removes entries of hidden logs, and releases the logs that are empty.
    pub(crate) fn sweep_logs(&mut self, cx: &mut Context, budget: &mut Budget) {
        while let Some(log) = self.store.first_garbage().filter(|_| budget.take(1)) {
            Garbage::sweep_log(self, cx, log, budget);
        }
    }
}

impl Garbage {
    /// Removes one entry of a hidden log, or releases one that is empty. Returns whether it has found either.
    pub(super) fn free_one(states: &mut States, cx: &mut Context) -> bool {
        for _ in 0..LOGS_TRIED {
            let Some(log) = states.store.garbage_from(states.garbage.next_log).or_else(|| states.store.first_garbage())
            else {
                return false;
            };
            let has_freed = Self::sweep_log(states, cx, log, &mut Budget::new(Budget::CHANGE));
            states.garbage.next_log = if has_freed { log } else { log.next() };
            if has_freed {
                return true;
            }
        }
        false
    }

    /// Whether [`Self::free_one`] may have left out a log.
    pub(super) fn has_untried(store: &Store) -> bool {
        let mut logs = core::iter::successors(store.garbage_from(LogSlot::FIRST), |log| store.garbage_from(log.next()));
        logs.nth(LOGS_TRIED as usize).is_some()
    }

    /// Removes an entry of a hidden log, or else looks for one of its stubs, or else releases it. Returns whether that
    /// has freed room, which a stub does not take.
    fn sweep_log(states: &mut States, cx: &mut Context, log: LogSlot, budget: &mut Budget) -> bool {
        // The header goes last, since it names the writer of the other entries.
        if let Some(slot) = states.store.last_up_to(log, u64::MAX) {
            budget.spend_on(&states.store, slot);
            if states.garbage.unreported.contains(log) {
                let (folds, keys) = states.folds_and_keys();
                folds.dropped.report_unless_overwritten(&mut cx.counters, keys, slot, |_| false);
            }
            if states.is_watched(slot) && states.garbage.changes_value(states.reader(), slot) {
                states.report_change(cx, slot, true);
            }
            states.drop_entry(cx.now(), slot);
        } else if let Some(stub) =
            states.store.next_stub(states.garbage.next_stub).filter(|_| states.store.log(log).stubs > 0)
        {
            states.garbage.next_stub = stub.next();
            if states.store.is_garbage(stub) {
                budget.spend(Budget::SEARCH);
                states.deadlines.cancel(stub);
                states.store.release_stub(stub);
            }
            return false;
        } else {
            budget.spend(Budget::CHANGE);
            states.garbage.unreported.remove(log);
            states.release_log(log);
        }
        true
    }
}
