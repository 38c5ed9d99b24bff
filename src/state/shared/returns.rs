//! Reports an element or an amount that comes back, because a longer account has turned up after this node has dropped the
//! shorter one, and has forgotten the removal. That takes an old folder, or a writer that was away for `down_retention`.
//!
//! The members that hold the longer account keep the removal if they have it, so the report waits for them.

use arrayvec::ArrayVec;

use super::cleaning::CATCH_UP_SETTLE_TIMES;
use super::values::{Held, is_set};
use crate::bounded::{EntrySlot, LogSlot};
use crate::context::Context;
use crate::events::Key;
use crate::members::Members;
use crate::state::States;
use crate::state::encoding::{Contribution, elements_of};
use crate::state::reader::Reader;
use crate::state::store::Stamp;
use crate::types::{Instant, MergeRule};
use crate::wire::Draft;

/// The number of accounts that can wait for their verdict. Further ones are judged at once.
const WAITING_MAX: usize = 16;

/// The accounts that repeat something from below the floor of their log, each with that floor and the time of its verdict.
#[derive(Debug, Default)]
pub(in crate::state) struct Returns(ArrayVec<(Key, Stamp, Instant), WAITING_MAX>);

impl<'a> Reader<'a> {
    /// Whether an account that arrives repeats something from below the floor of its log, and replaces no entry.
    pub(in crate::state) fn repeats_dropped_part(self, log: LogSlot, draft: &Draft<'_>) -> bool {
        let record = self.store.log(log);
        let may_repeat = draft.nature.shared && record.floor > 0 && record.id().kind().is_of_writer();
        let Some(new) = may_repeat.then(|| Contribution::read(draft.value)).flatten() else { return false };
        let elements = if new.head.rule == MergeRule::Set { new.content } else { &[] };
        let mut versions = elements_of(record.owner, elements).map(|(dot, _)| dot.tag.into()).chain(new.since());
        versions.any(|version| version <= record.floor)
            && self.store.contributions_by(record.id(), draft.key).next().is_none()
    }

    /// Whether an element or an amount counts that an account has had since `floor` or earlier.
    fn counts_from(self, held: Held<'a>, floor: u64) -> bool {
        if is_set(&held) {
            return self.elements_left(held).any(|found| u64::from(found.dot.tag) <= floor);
        }
        self.counted(held).is_some_and(|held| held.unset_upto.is_none() && held.since().is_some_and(|it| it <= floor))
    }
}

impl States {
    /// Notes a new entry that [repeats a dropped part](Reader::repeats_dropped_part).
    pub(in crate::state) fn note_return(&mut self, cx: &mut Context, members: &Members, slot: EntrySlot) {
        let Some(key) = Key::new(self.store.key(slot)) else { return };
        let log = self.store.log(self.store.get(slot).log());
        let (floor, at) = (log.id().at(log.floor), cx.now() + members.settle_time() * CATCH_UP_SETTLE_TIMES);
        if self.returns.0.try_push((key, floor, at)).is_err() {
            Returns::judge(self, cx, slot, floor.version);
        }
    }
}

impl Returns {
    /// Reports the accounts whose removal has not come in time.
    pub(in crate::state) fn report_due(states: &mut States, cx: &mut Context) {
        if let Some(due) = states.returns.0.iter().position(|(.., at)| *at <= cx.now()) {
            let (key, floor, _) = states.returns.0.remove(due);
            let slot = states.store.contributions_by(floor.log(), key.as_bytes()).next();
            if let Some(slot) = slot.filter(|slot| !states.store.get(*slot).is_tombstone()) {
                Self::judge(states, cx, slot, floor.version);
            }
        }
    }

    /// Reports an account if something counts that it has had since `floor`, or if it still waits behind a gap.
    fn judge(states: &mut States, cx: &mut Context, slot: EntrySlot, floor: u64) {
        let (folds, keys) = states.folds_and_keys();
        if keys.held_at(slot).is_none_or(|held| keys.counts_from(held, floor)) {
            folds.dropped.report(&mut cx.counters, keys, slot);
        }
    }
}
