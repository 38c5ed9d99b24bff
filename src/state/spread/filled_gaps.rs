//! Applies the effects that had to wait while a log had gaps.

use crate::bounded::LogSlot;
use crate::context::Context;
use crate::members::Members;
use crate::state::States;
use crate::state::chores::Chore;
use crate::state::store::LogKind;
use crate::wire::RawSequence;

impl States {
    /// Advances the [watermark](crate::state) of a log to its first remaining gap, after a page of the log was applied.
    /// It passes at most `entries_max` entries, and leaves the others to a [chore](Chore::Advance). Returns how many it has
    /// passed, or `entries_max` if it has spent a step on a [chain](crate::state::chains).
    pub(in crate::state) fn advance_over_gaps(
        &mut self,
        cx: &mut Context,
        members: &Members,
        log: LogSlot,
        entries_max: usize,
    ) -> usize {
        let record = *self.store.log(log);
        let gaps = &mut self.gaps;
        let Some(index) = gaps.find(record.owner, record.generation) else { return 0 };
        let (log_gaps, mut reached) = (*gaps.get(index), gaps.complete_upto(index));
        debug_assert!(log_gaps.held_upto <= reached && reached <= log_gaps.known_upto);
        if log_gaps.held_upto > record.complete {
            // Since the gaps were recorded, this node has dropped the log, or a part of it. So forget the gaps. The
            // next comparison finds everything that is missing.
            gaps.forget(index);
            return 0;
        }
        // Most pages leave the first gap open, and need no search for the watermark.
        let advances = reached > record.complete;
        if advances {
            let _bookmarked = self.store.go_to_version(log, record.complete);
        }
        let entries = advances.then(|| self.store.entries_after(log, record.complete));
        let versions = entries.into_iter().flatten().map(|slot| self.store.get(slot).version());
        let (passed, last) = (1..)
            .zip(versions.take_while(|version| *version <= reached))
            .take(entries_max + 1)
            .last()
            .unwrap_or_default();
        if passed > entries_max {
            reached = last - 1;
        }
        let has_advanced = self.advance_watermark(cx, members, log, reached);
        if passed > entries_max || !has_advanced {
            self.chores.add(log, Chore::Advance, RawSequence::MAX);
            self.jobs.wake(cx);
        }
        if !has_advanced {
            return entries_max;
        }
        let is_filled = reached == log_gaps.known_upto;
        if is_filled {
            self.gaps.forget_log(record.id());
        }
        // A missing version may be the write that replaced an omitted entry. So omitted entries count as removed only
        // when no gap is left, except in a log under a member's name.
        if is_filled || record.id().kind() == LogKind::Named {
            let record = self.store.log_mut(log);
            record.floor = record.floor.max(log_gaps.floor.min(reached).min(record.complete));
        }
        if is_filled {
            if log_gaps.has_maybe_removed {
                self.chores.add(log, Chore::DropOmitted, 0);
            }
            self.gossip.resume(&self.store, log);
            self.chores.add(log, Chore::CheckTargets, log_gaps.held_upto);
            self.jobs.wake(cx);
        }
        passed
    }
}
