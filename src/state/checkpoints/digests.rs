//! Computes digests of the input of a [fold](super), by which the leader and a voter compare their data.

use crate::bounded::LogSlot;
use crate::members::{LOCAL_SLOT, Members};
use crate::state::States;
use crate::state::encoding::Checkpoint;
use crate::state::shared::overwriting::is_total;
use crate::state::shared::values::Held;
use crate::state::store::{LogId, LogKind, Stamp};
use crate::wire::shared_hash;

/// Returns a digest of the node ids and boot ids of all members that are up.
pub(super) fn members_digest(members: &Members) -> u64 {
    let up = members.roster.up().iter().chain(&[LOCAL_SLOT]).map(|slot| members.table.get(*slot));
    up.map(|member| hash([member.id.as_u64(), member.boot.as_u64()].map(u64::to_le_bytes).as_flattened()))
        .fold(0, u64::wrapping_add)
}

fn hash(bytes: &[u8]) -> u64 {
    shared_hash(bytes).as_u64()
}

/// Whether a checkpoint of the logs opened up to the time `era` would include this write to a counter, max or min.
pub(super) fn is_covered(write: &Stamp, era: u32) -> bool {
    write.log().kind() != LogKind::Values && write.log().era() <= era
}

impl States {
    /// Returns a hash of the input of a compaction: how far this node has each log opened up to the time `era`, and the
    /// counters, maxima and minima in logs under members' names. The hash is stable once all members have stopped
    /// writing these logs, unless an absent member returns with further writes.
    ///
    /// Returns `None` while this node lacks a part of these logs or of its checkpoint.
    pub(super) fn versions_digest(&self, era: u32) -> Option<u64> {
        self.digest_with(era, |log| self.store.log(log).complete)
    }

    /// Like [`States::versions_digest`], but uses the last stored version of each log. Members compare this digest,
    /// because their watermarks can differ permanently if the last entries of a log expired before reaching everyone.
    pub(super) fn logs_digest(&self, era: u32) -> Option<u64> {
        let store = &self.store;
        self.digest_with(era, |log| store.entries_after(log, 0).last().map_or(0, |slot| store.get(slot).version()))
    }

    fn digest_with(&self, era: u32, version_of: impl Fn(LogSlot) -> u64) -> Option<u64> {
        let store = &self.store;
        if self.folds.installed.is_some_and(|installed| Checkpoint::in_log(store, installed.log) != Some(installed)) {
            return None;
        }
        let mut digest = 0_u64;
        for log in store.logs() {
            let (id, complete) = (store.log(log).id(), store.log(log).complete);
            if id.kind() == LogKind::Named {
                let totals =
                    store.entries_after(log, 0).filter(|slot| self.held_at(*slot).is_some_and(|held| is_total(&held)));
                digest = totals.map(|slot| store.get(slot).check).fold(digest, u64::wrapping_add);
            } else if id.kind().is_of_writer() && id.era() <= era {
                store.first_after(log, complete).is_none().then_some(())?;
                digest = digest.wrapping_add(if complete > 0 { hash(&id.at(version_of(log)).to_bytes()) } else { 0 });
            }
        }
        Some(digest)
    }

    /// Returns a hash of what a proposed checkpoint would replace: the entries of counters, maxima and minima, their
    /// unsets, and the empty logs of values. An unset that lists the proposal as overwritten is left out, because it
    /// takes effect whether or not the leader has it.
    pub(super) fn totals_digest(&self, proposal: LogId) -> u64 {
        let (store, era) = (&self.store, proposal.era());
        let matters = |held: &Held<'_>| {
            is_total(held) && is_covered(&held.stamp, era)
                || held.named_stamps().any(|named| is_covered(&named, era))
                    && !held.named_stamps().any(|named| named.log() == proposal)
        };
        let logs =
            store.logs().filter(|log| matches!(store.log(*log).id().kind(), LogKind::Totals | LogKind::Checkpoint));
        let held = logs.flat_map(|log| store.entries_after(log, 0)).filter_map(|slot| self.held_at(slot));
        let is_empty = |log: &LogSlot| {
            let record = store.log(*log);
            record.id().kind() == LogKind::Values
                && record.id().era() <= era
                && record.complete > 0
                && store.entries_after(*log, 0).all(|slot| self.held_at(slot).is_none())
        };
        let empty = store.logs().filter(is_empty).map(|log| hash(&store.log(log).id().at(0).to_bytes()));
        held.filter(matters).map(|held| store.get(held.slot).check).chain(empty).fold(0, u64::wrapping_add)
    }
}
