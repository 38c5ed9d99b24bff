//! Applies the effects that had to wait while a log had gaps.

use crate::bounded::LogSlot;
use crate::context::Context;
use crate::members::Members;
use crate::state::States;
use crate::state::store::{EntryStage, LogKind, MAYBE_REMOVED};

impl States {
    /// Advances the [watermark](crate::state) of a log to its first remaining gap, after a page of the log was applied.
    pub(super) fn advance_over_gaps(&mut self, cx: &mut Context, members: &Members, log: LogSlot) {
        let record = *self.store.log(log);
        let gaps = &mut self.gaps;
        let Some(index) = gaps.find(record.owner, record.generation) else { return };
        let (log_gaps, reached) = (*gaps.get(index), gaps.complete_upto(index));
        debug_assert!(log_gaps.held_upto <= reached && reached <= log_gaps.known_upto);
        if log_gaps.held_upto > record.complete {
            // Since the gaps were recorded, this node has dropped the log, or a part of it. So forget the gaps. The
            // next comparison finds everything that is missing.
            gaps.forget(index);
            return;
        }
        let is_filled = reached == log_gaps.known_upto;
        if is_filled {
            gaps.forget(index);
        }
        self.advance_watermark(cx, members, log, reached);
        // A missing version may be the write that replaced an omitted entry. So omitted entries count as removed only
        // when no gap is left, except in a log under a member's name.
        if is_filled || record.id().kind() == LogKind::Named {
            let record = self.store.log_mut(log);
            record.floor = record.floor.max(log_gaps.floor.min(reached).min(record.complete));
        }
        if is_filled && log_gaps.has_maybe_removed {
            self.drop_maybe_removed(cx, log);
        }
        if is_filled {
            self.gossip.resume(&self.store, log);
            self.recheck_superseded(cx, log, log_gaps.held_upto);
        }
    }

    /// Drops the entries of a log that have the mark [`MAYBE_REMOVED`]. All missing versions have arrived, and have not
    /// replaced these entries. So the keys were removed, or have expired.
    fn drop_maybe_removed(&mut self, cx: &mut Context, log: LogSlot) {
        let mut next = self.store.first_after(log, 0);
        while let Some(slot) = next {
            next = self.store.next_in_log(slot);
            if self.store.get(slot).sends == MAYBE_REMOVED {
                self.drop_omitted(cx, slot);
            }
        }
    }

    /// Schedules the removal of the entries of shared keys that a log's writes after the version `after` have
    /// overwritten. They had to stay while the log had gaps.
    fn recheck_superseded(&mut self, cx: &mut Context, log: LogSlot, after: u64) {
        let mut next = self.store.first_after(log, after);
        while let Some(slot) = next {
            next = self.store.next_in_log(slot);
            let entry = self.store.get(slot);
            if entry.is_shared() && !entry.is_tombstone() && entry.stage() == EntryStage::Settled {
                self.schedule_obsolete_checks(cx, slot);
            }
        }
        self.arm_deadlines(cx);
    }
}
