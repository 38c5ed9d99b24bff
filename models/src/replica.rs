//! One member's copy of the key: it writes, takes the writes of others, and folds an era.

use crate::records::{Checkpoint, Era, NO_CHECKPOINT, Records, Set, Unset, Value, Write};
use crate::rule::{Rule, Rules};

/// Whether a member has reported that a write of the key was dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use]
pub enum Notice {
    None,
    Dropped,
}

impl Notice {
    const fn when(is_dropped: bool) -> Self {
        if is_dropped { Self::Dropped } else { Self::None }
    }
}

/// The state of the key at one member. A disk stores the same.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Replica {
    /// The era in which the member writes. It is 0 until the member has met another one, or has founded a cluster.
    pub era: Era,
    pub checkpoint: u8,
    /// The writes of the eras after the checkpoint.
    pub held: Set,
    /// All writes that have reached the member, by themselves or in a checkpoint. Only the checker may look at this.
    pub reached: Set,
}

impl Replica {
    pub fn value(&self, rules: Rules, records: &Records) -> Value {
        records.value(rules, self.checkpoint, self.held)
    }

    /// Adds to the counter, or unsets it.
    pub fn write(&mut self, rules: Rules, records: &mut Records, stamp: u8, unsets: bool) {
        let value = self.value(rules, records);
        let unset = unsets.then_some(Unset { base: self.checkpoint, named: value.later, seen: value.all() });
        let index = Set::of(records.writes.len() as u8);
        records.writes.push(Write { stamp, era: self.era, unset });
        (self.held, self.reached) = (self.held | index, self.reached | index);
    }

    /// Returns whether a write could change this replica, now or after another checkpoint.
    pub fn lacks(&self, rules: Rules, records: &Records, index: u8) -> bool {
        let is_void = records.write(index).era <= records.checkpoint(self.checkpoint).through;
        !(self.held.has(index) || is_void && rules.has(Rule::FoldedErasAreVoid))
    }

    /// Takes a write that this replica [lacks](Self::lacks), unless it has to wait for a checkpoint.
    pub fn take_write(&mut self, rules: Rules, records: &Records, index: u8) -> Notice {
        let write = records.write(index);
        let base = write.unset.map_or(NO_CHECKPOINT, |unset| unset.base);
        if records.rank(base) > records.rank(self.checkpoint) && rules.has(Rule::CheckpointBeforeUnset) {
            return Notice::None;
        }
        self.reached = self.reached | Set::of(index);
        if self.held.iter().all(|other| records.write(other).stamp != write.stamp) {
            self.held = self.held | Set::of(index);
        }
        if rules.has(Rule::HighestEra) {
            self.era = self.era.max(write.era);
        }
        Notice::when(self.holds_a_late_unset(rules, records))
    }

    /// Returns whether a checkpoint would replace the one of this replica.
    pub fn prefers(&self, rules: Rules, records: &Records, index: u8) -> bool {
        let is_later = records.rank(index) > records.rank(self.checkpoint);
        is_later || index != self.checkpoint && !rules.has(Rule::LaterCheckpointWins)
    }

    /// Replaces the checkpoint by a complete other one, and drops the writes that are void then.
    pub fn take_checkpoint(&mut self, rules: Rules, records: &Records, index: u8) -> Notice {
        let (before, new) = (self.value(rules, records), records.checkpoint(index));
        let void = records.up_to(new.through, self.held);
        let is_rival = self.checkpoint != new.parent && self.checkpoint != NO_CHECKPOINT;
        (self.checkpoint, self.held, self.reached) = (index, self.held - void, self.reached | new.folded);
        self.era = self.era.max(new.through + 1);
        let is_dropped = if rules.has(Rule::TellByStamps) {
            is_rival || !(void - new.inputs).is_empty()
        } else {
            before.total() != self.value(rules, records).total()
        };
        Notice::when(is_dropped || self.holds_a_late_unset(rules, records))
    }

    fn holds_a_late_unset(&self, rules: Rules, records: &Records) -> bool {
        let checkpoint = records.checkpoint(self.checkpoint);
        let late = records.old_unsets((&checkpoint, Some(self.checkpoint)), self.held) - checkpoint.inputs;
        !late.is_empty() && rules.has(Rule::TellLateUnsets)
    }

    /// Returns the checkpoint that folds the oldest era. A member confirms it to a leader if both compute the same one.
    pub fn next_checkpoint(&self, rules: Rules, records: &Records) -> Checkpoint {
        let (parent, keeps_stamps) = (records.checkpoint(self.checkpoint), rules.has(Rule::KeepStampsOnce));
        let through = parent.through + 1;
        let summed_through = if keeps_stamps { parent.through } else { through };
        let of_the_era = records.up_to(through, self.held);
        let folded = parent.folded | of_the_era;
        let outline = Checkpoint { parent: self.checkpoint, through, summed_through, folded, ..Checkpoint::default() };
        let old_unsets = records.old_unsets((&outline, None), self.held);
        let inputs = if rules.has(Rule::ConfirmOldUnsets) { of_the_era | old_unsets } else { of_the_era };
        let value = records.value(rules, self.checkpoint, inputs);
        let kept = if keeps_stamps { value.later } else { Set::EMPTY };
        Checkpoint { sum: value.all() - kept, kept, inputs, ..outline }
    }
}
