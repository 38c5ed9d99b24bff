//! Computes digests of the input of a [fold](super), by which the leader and a voter compare their data.
//!
//! The store changes during the pass. Removals do no harm, as they can also follow a vote. But a voter must not confirm
//! a digest that lacks a write which it holds, and a leader must not fold writes that its digest lacks. So a pass
//! [watches](Watch) for additions.

use super::votes::View;
use crate::bounded::{LogSlot, MemberSlot};
use crate::context::Context;
use crate::members::table::{Direction, Groups};
use crate::members::{LOCAL_SLOT, Members};
use crate::state::manifest::Checkpoint;
use crate::state::reader::Reader;
use crate::state::shared::overwriting::is_total;
use crate::state::shared::values::Held;
use crate::state::store::{Budget, LogId, LogKind, Stamp, Stop, Tour};
use crate::types::{Instant, NodeId};
use crate::wire::shared_hash;

fn hash(bytes: &[u8]) -> u64 {
    shared_hash(bytes).as_u64()
}

/// Whether a checkpoint of the logs opened up to the time `era` would include this write to a counter, max or min.
pub(super) fn is_covered(write: &Stamp, era: u32) -> bool {
    write.log().kind() != LogKind::Values && write.log().era() <= era
}

/// Notices whether the input of a fold has grown since a job began.
#[derive(Clone, Copy, Debug)]
pub(super) struct Watch {
    pub era: u32,
    /// The proposed checkpoint, unless it has no id yet.
    pub proposal: Option<LogId>,
    has_new_writes: bool,
    has_new_unsets: bool,
}

impl Watch {
    pub const fn new(era: u32, proposal: Option<LogId>) -> Self {
        Self { era, proposal, has_new_writes: false, has_new_unsets: false }
    }

    pub const fn has_changed(&self) -> bool {
        self.has_new_writes || self.has_new_unsets
    }

    /// Notes that a log has got an entry, has a higher watermark, or has gone.
    pub const fn note_log(&mut self, log: LogId) {
        self.has_new_writes |= log.kind().is_of_writer() && log.era() <= self.era;
    }

    /// Notes a contribution that has just taken effect.
    pub fn note_contribution(&mut self, held: &Held<'_>) {
        match held.stamp.log().kind() {
            LogKind::Named => self.has_new_writes |= is_total(held),
            LogKind::Totals | LogKind::Checkpoint => self.has_new_unsets |= self.changes_totals(held, self.proposal),
            LogKind::Values => {}
        }
    }

    /// Whether a contribution is a total that the fold covers, or unsets one without listing `proposal` too.
    fn changes_totals(&self, held: &Held<'_>, proposal: Option<LogId>) -> bool {
        is_total(held) && is_covered(&held.stamp, self.era)
            || held.named_stamps().any(|named| is_covered(&named, self.era))
                && !held.named_stamps().any(|named| Some(named.log()) == proposal)
    }
}

/// A [job](crate::state::jobs) that computes the digests of [`View`], and then their values.
#[derive(Clone, Copy, Debug)]
pub(super) struct Digests {
    pub watch: Watch,
    tour: Tour,
    /// Whether this node has the covered logs and its checkpoint without a gap.
    is_whole: bool,
    versions: u64,
    logs: u64,
    /// The digest of the totals for the watched proposal, and for one that no unset lists.
    totals: [u64; 2],
}

impl Digests {
    pub fn new(era: u32, proposal: Option<LogId>) -> Self {
        Self {
            watch: Watch::new(era, proposal),
            tour: Tour::default(),
            is_whole: true,
            versions: 0,
            logs: 0,
            totals: [0; 2],
        }
    }

    /// Takes a step. Returns `Some` after the last one.
    pub fn step(&mut self, keys: Reader<'_>, budget: &mut Budget) -> Option<()> {
        let store = keys.store;
        loop {
            match self.tour.next(store, budget)? {
                Stop::Log(log) => self.add_log(keys, log, budget),
                Stop::Entry(slot) => {
                    let Some(held) = keys.held_at(slot) else { continue };
                    budget.spend(1 + held.named_stamps().count() as u32);
                    self.add_entry(&held, store.get(slot).check);
                }
                Stop::EndOfLog(log) if store.log(log).id().kind() == LogKind::Values => {
                    let empty = hash(&store.log(log).id().at(0).to_bytes());
                    self.totals = self.totals.map(|sum| sum.wrapping_add(empty));
                }
                Stop::EndOfLog(_) => {}
                Stop::End => {
                    let is_intact = |installed: Checkpoint| Checkpoint::in_log(store, installed.log) == Some(installed);
                    self.is_whole &= keys.installed.get().is_none_or(is_intact);
                    return Some(());
                }
            }
        }
    }

    fn add_log(&mut self, keys: Reader<'_>, log: LogSlot, budget: &mut Budget) {
        let (store, id, complete) = (keys.store, keys.store.log(log).id(), keys.store.log(log).complete);
        let is_covered = id.kind().is_of_writer() && id.era() <= self.watch.era;
        if is_covered {
            budget.spend(Budget::SEARCH);
            let last = store.last_version(log);
            self.is_whole &= last <= complete;
            if complete > 0 {
                self.versions = self.versions.wrapping_add(hash(&id.at(complete).to_bytes()));
                self.logs = self.logs.wrapping_add(hash(&id.at(last).to_bytes()));
            }
        }
        if id.kind() != LogKind::Values || is_covered && complete > 0 {
            self.tour.enter(store, log, 0);
        }
    }

    fn add_entry(&mut self, held: &Held<'_>, check: u64) {
        match held.stamp.log().kind() {
            LogKind::Named if is_total(held) => {
                (self.versions, self.logs) = (self.versions.wrapping_add(check), self.logs.wrapping_add(check));
            }
            LogKind::Named => {}
            // A log of values counts only if it is empty.
            LogKind::Values => self.tour.leave(),
            LogKind::Totals | LogKind::Checkpoint => {
                for (sum, proposal) in self.totals.iter_mut().zip([self.watch.proposal, None]) {
                    *sum = sum.wrapping_add(if self.watch.changes_totals(held, proposal) { check } else { 0 });
                }
            }
        }
    }

    /// Returns the result for a voter, who confirms nothing if the input has grown during the pass.
    pub const fn for_voter(self) -> Self {
        Self { is_whole: self.is_whole && !self.watch.has_changed(), ..self }
    }

    /// Returns the result for a leader, who must be able to propose while members still write. If they have, the
    /// versions get a part that no other pass has, `nonce`. So a proposal is repeated, and not carried out.
    pub const fn for_leader(self, nonce: u64) -> Self {
        Self { versions: self.versions.wrapping_add(if self.watch.has_new_writes { nonce } else { 0 }), ..self }
    }
}

/// The members and the logs of this node, as the votes read them.
pub(super) struct Facts<'a> {
    pub cx: &'a Context,
    pub members: &'a Members,
    /// The digests, if a pass has just ended.
    pub digests: Option<Digests>,
}

impl Facts<'_> {
    fn whole_digests(&self, era: u32) -> Option<Digests> {
        debug_assert!(self.digests.is_some_and(|digests| digests.watch.era == era), "the step waits for its digests");
        self.digests.filter(|digests| digests.is_whole)
    }
}

impl View for Facts<'_> {
    fn up(&self) -> &[u64] {
        self.members.roster.up_marks().words()
    }

    fn id_at(&self, slot: MemberSlot) -> NodeId {
        self.members.table.get(slot).id
    }

    fn ids_below(&self, id: NodeId) -> impl Iterator<Item = NodeId> {
        let Members { table, zones, .. } = self.members;
        let below = move |of: &NodeId| {
            let slot = zones.ring().neighbour(table, *of, Direction::Backward, Groups::ALL, |_| true)?;
            Some(table.get(slot).id).filter(|id| id < of)
        };
        core::iter::successors(below(&id), below)
    }

    fn absent_before(&self, cutoff: Instant) -> Option<NodeId> {
        self.members.absent_before(self.cx, cutoff)
    }

    fn members_digest(&self) -> u64 {
        self.members.roster.instances_up().wrapping_add(self.members.table.get(LOCAL_SLOT).instance_hash())
    }

    fn has_digests(&self) -> bool {
        self.digests.is_some()
    }

    fn versions_digest(&self, era: u32) -> Option<u64> {
        Some(self.whole_digests(era)?.versions)
    }

    fn logs_digest(&self, era: u32) -> Option<u64> {
        Some(self.whole_digests(era)?.logs)
    }

    fn totals_digest(&self, proposal: LogId) -> u64 {
        self.digests.map_or(0, |digests| digests.totals[usize::from(digests.watch.proposal != Some(proposal))])
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::checkpoints::fixture::{Keys, checkpoint_of, finish};

    #[test]
    fn a_write_during_the_pass_stops_a_vote_and_a_fold() {
        for (era, is_exact, reason) in [(1, false, "the fold covers the log"), (2, true, "the log is too new")] {
            let mut keys = Keys::new(64);
            let log = keys.write_log(era, [(0, 1)]);
            let pass = |keys: &Keys, mut digests: Digests| {
                finish(|budget| digests.step(keys.reader(), budget).map(|()| digests))
            };
            let mut digests = Digests::new(1, Some(checkpoint_of(1)));
            keys.add(log, 1, 1);
            digests.watch.note_log(keys.store.log(log).id());
            let (disturbed, quiet) = (pass(&keys, digests), pass(&keys, Digests::new(1, Some(checkpoint_of(1)))));
            assert_eq!((disturbed.for_voter().is_whole, quiet.for_voter().is_whole), (is_exact, true), "{reason}");
            assert_eq!(disturbed.for_leader(7).versions == quiet.for_leader(8).versions, is_exact, "{reason}");
        }
    }
}
