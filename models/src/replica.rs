//! One member's copy of the key: it writes, takes the writes of others, pledges, folds and reports.

use crate::records::{Checkpoint, Era, NO_CHECKPOINT, Records, Write};
use crate::rule::{Rule, Rules};
use crate::set::Set;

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
    pub checkpoint: u8,
    /// The versions up to which it has the logs that are not void.
    pub known: Set,
    /// The versions whose entries it has dropped. Their logs show the absence.
    pub dropped: Set,
    /// The last write of the log that this process may continue.
    pub open: Option<u8>,
    /// The checkpoints that it has pledged, or whose pledges it has inherited.
    pub pledges: Set,
    /// All writes that have reached it, by themselves or in a checkpoint. Only the checker may look at this.
    pub reached: Set,
    /// All entries that it has ever dropped as overwritten. Only the checker may look at this.
    pub seen_gone: Set,
    /// The writes that had reached the members whose pledges it has inherited. Only the checker may look at this.
    pub heard_of: Set,
}

impl Replica {
    pub fn entries(&self, records: &Records) -> Set {
        records.latest(self.known) - self.dropped
    }

    /// Returns the sum of the checkpoint, unless it was unset.
    pub fn sum(&self, records: &Records) -> Set {
        let unset = self.entries(records).flat_map(|index| records.write(index).named_checkpoints());
        if unset.has(self.checkpoint) { Set::EMPTY } else { records.checkpoint(self.checkpoint).sum }
    }

    /// Returns the entries that no other one overwrites.
    pub fn counting(&self, records: &Records) -> Set {
        let entries = self.entries(records);
        entries - records.named(entries)
    }

    /// Returns the additions that count.
    pub fn value(&self, records: &Records) -> Set {
        self.sum(records) | records.accounts(self.counting(records))
    }

    /// Returns the lowest era in which it may write.
    pub fn lowest_era(&self, records: &Records) -> Era {
        (self.pledges | Set::of(self.checkpoint))
            .iter()
            .map(|index| records.checkpoint(index).through)
            .fold(0, Era::max)
            + 1
    }

    /// Finishes the open log if a new pledge or checkpoint demands it.
    fn finish_log(&mut self, rules: Rules, records: &Records) {
        let Some(last) = self.open.map(|index| records.write(index)) else { return };
        if last.era < self.lowest_era(records) || last.has_unset() && rules.has(Rule::PledgeEndsLogWithUnset) {
            self.open = None;
        }
    }

    /// Adds to the counter or unsets it, in a new log of the given era or else in the open one.
    pub fn write(&mut self, rules: Rules, records: &mut Records, unsets: bool, new_log: Option<Era>) {
        let index = records.writes.len() as u8;
        let mut write = match new_log {
            Some(era) => Write { era, ..Write::default() },
            None => records.write(self.open.expect("only an open log is continued")),
        };
        if unsets {
            let others = self.entries(records) - write.versions;
            write.names = write.names | others.flat_map(|other| records.write(other).versions);
            (write.account, write.base) = (Set::EMPTY, self.checkpoint);
            if rules.has(Rule::UnsetNamesPledges) {
                write.pledges = self.pledges - Set::of(self.checkpoint);
            }
        } else {
            write.account = records.accounts(self.counting(records) & write.versions) | Set::of(index);
        }
        write.versions = write.versions | Set::of(index);
        records.writes.push(write);
        self.open = Some(index);
        self.add_versions(records, index);
    }

    fn add_versions(&mut self, records: &Records, index: u8) {
        let versions = records.write(index).versions;
        (self.known, self.reached) = (self.known | versions, self.reached | versions);
        self.dropped = self.dropped & records.latest(self.known);
    }

    /// Returns the entries that it may drop without asking anybody.
    pub fn droppable(&self, rules: Rules, records: &Records) -> Set {
        let entries = self.entries(records);
        let drops = |index| records.write(index).pledges.is_empty() || !rules.has(Rule::PledgedUnsetsDropNothing);
        let overwritten = entries & records.named(entries.filter(drops));
        overwritten.filter(|index| !(records.write(index).has_unset() && rules.has(Rule::UnsetsStay)))
    }

    /// Drops an entry, because it is overwritten or because another member's copy of its log shows the absence.
    pub fn drop_entry(&mut self, records: &Records, index: u8) {
        self.add_versions(records, index);
        let entry = Set::of(index) & records.latest(self.known);
        (self.dropped, self.seen_gone) = (self.dropped | entry, self.seen_gone | entry);
    }

    /// Returns those of the writes that it does not refuse as void.
    pub fn not_void(&self, rules: Rules, records: &Records, writes: Set) -> Set {
        let void = records.void(records.checkpoint(self.checkpoint), writes);
        if rules.has(Rule::FoldedLogsAreVoid) { writes - void } else { writes }
    }

    /// Takes a write that is not void, unless it has to wait for a checkpoint.
    pub fn take_write(&mut self, rules: Rules, records: &Records, index: u8) -> Notice {
        let era_of = |checkpoint| records.checkpoint(checkpoint).through;
        if era_of(records.write(index).base) > era_of(self.checkpoint) && rules.has(Rule::CheckpointBeforeUnset) {
            return Notice::None;
        }
        self.add_versions(records, index);
        Notice::when(self.holds_a_late_unset(rules, records))
    }

    /// Returns whether it may pledge a proposal, as far as the state of the key is concerned.
    ///
    /// A request can be old. So the leader may have more unsets, and may have dropped more, than its request shows.
    pub fn agrees(&self, rules: Rules, records: &Records, leader: &Self, proposal: u8) -> bool {
        let old = |writes| records.up_to(records.checkpoint(proposal).through, writes);
        let unsets = records.unsets_before(proposal, self.entries(records));
        self.checkpoint == leader.checkpoint
            && old(self.known) == old(leader.known)
            && (unsets.is_within(leader.known) || !rules.has(Rule::SameUnsets))
            && (old(self.dropped).is_within(leader.dropped) || !rules.has(Rule::SameEntries))
    }

    pub fn pledge(&mut self, rules: Rules, records: &Records, proposal: u8) {
        self.pledges = self.pledges | Set::of(proposal);
        self.finish_log(rules, records);
    }

    /// Takes over the pledges of a member that it meets for the first time.
    pub fn inherit(&mut self, rules: Rules, records: &Records, other: &Self) {
        let through = records.checkpoint(self.checkpoint).through;
        let new = (other.pledges - self.pledges).filter(|pledge| records.checkpoint(pledge).through >= through);
        if !new.is_empty() {
            (self.pledges, self.heard_of) = (self.pledges | new, self.heard_of | other.reached | other.heard_of);
            self.finish_log(rules, records);
        }
    }

    /// Returns the checkpoint that adds up all that it holds of the eras up to `through`.
    pub fn fold(&self, rules: Rules, records: &Records, through: Era) -> Checkpoint {
        let mut new = Checkpoint { through, parent: self.checkpoint, listed: self.known, ..Checkpoint::default() };
        let old_entries = records.up_to(through, self.entries(records));
        // A log that is kept can be the target of another one, so each round may keep more.
        for _ in old_entries.iter().filter(|_| rules.has(Rule::KeepUnsetsOfLiveLogs)) {
            let names_a_live_log = |index| records.void(new, records.write(index).names) != records.write(index).names;
            new.kept = old_entries.filter(names_a_live_log).flat_map(|index| records.write(index).versions);
        }
        new.sum = self.sum(records) | records.accounts(records.void(new, self.counting(records)));
        new.folded = records.checkpoint(self.checkpoint).folded | records.void(new, self.known);
        new
    }

    /// Returns whether a checkpoint would replace the one of this replica.
    pub fn prefers(&self, rules: Rules, records: &Records, index: u8) -> bool {
        let is_higher = records.rank(index) > records.rank(self.checkpoint);
        is_higher || index != self.checkpoint && !rules.has(Rule::HigherCheckpointWins)
    }

    /// Replaces the checkpoint by a complete other one, and drops the logs that are void then.
    pub fn install(&mut self, rules: Rules, records: &Records, index: u8) -> Notice {
        let new = records.checkpoint(index);
        let void = records.void(new, self.known);
        let drops_a_write = !void.is_within(new.listed) && rules.has(Rule::TellBeyondManifest);
        let drops_a_rival = self.loses_by(rules, records, index) && rules.has(Rule::TellRivals);

        self.pledges = self.pledges.filter(|pledge| {
            pledge == index
                || records.checkpoint(pledge).through >= new.through && rules.has(Rule::PledgesOutliveRivals)
        });
        (self.checkpoint, self.known, self.dropped) = (index, self.known - void, self.dropped - void);
        self.reached = self.reached | new.folded;
        self.finish_log(rules, records);
        Notice::when(drops_a_write || drops_a_rival || self.holds_a_late_unset(rules, records))
    }

    /// Returns whether its checkpoint may have folded a write that another one lacks.
    fn loses_by(&self, rules: Rules, records: &Records, index: u8) -> bool {
        let (old, new) = (records.checkpoint(self.checkpoint), records.checkpoint(index));
        let is_covered =
            old.parent == new.parent && records.void(old, old.listed).is_within(records.void(new, new.listed));
        let is_harmless = self.checkpoint == NO_CHECKPOINT
            || self.checkpoint == new.parent
            || (old.sum | new.sum).is_empty()
            || is_covered && rules.has(Rule::CoveredRivalIsNoLoss);
        !is_harmless
    }

    fn holds_a_late_unset(&self, rules: Rules, records: &Records) -> bool {
        let Checkpoint { sum, listed, .. } = records.checkpoint(self.checkpoint);
        let late = records.unsets_before(self.checkpoint, self.entries(records) - listed);
        !sum.is_empty() && !late.is_empty() && rules.has(Rule::TellLateUnsets)
    }
}
