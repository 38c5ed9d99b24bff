//! Computes digests of the input of a [fold](super), by which the leader and a voter compare their data.

use super::votes::View;
use crate::bounded::{LogSlot, MemberSlot};
use crate::context::Context;
use crate::members::{LOCAL_SLOT, Members};
use crate::state::encoding::Checkpoint;
use crate::state::reader::Reader;
use crate::state::shared::overwriting::is_total;
use crate::state::shared::values::Held;
use crate::state::store::{LogId, LogKind, Stamp};
use crate::types::{Instant, NodeId};
use crate::wire::shared_hash;

fn hash(bytes: &[u8]) -> u64 {
    shared_hash(bytes).as_u64()
}

/// Whether a checkpoint of the logs opened up to the time `era` would include this write to a counter, max or min.
pub(super) fn is_covered(write: &Stamp, era: u32) -> bool {
    write.log().kind() != LogKind::Values && write.log().era() <= era
}

/// The members and the logs of this node, as the votes read them.
pub(super) struct Digests<'a> {
    pub cx: &'a Context,
    pub members: &'a Members,
    pub keys: Reader<'a>,
}

impl Digests<'_> {
    fn digest_with(&self, era: u32, version_of: impl Fn(LogSlot) -> u64) -> Option<u64> {
        let store = self.keys.store;
        if self
            .keys
            .installed
            .get()
            .is_some_and(|installed| Checkpoint::in_log(store, installed.log) != Some(installed))
        {
            return None;
        }
        let mut digest = 0_u64;
        for log in store.logs() {
            let (id, complete) = (store.log(log).id(), store.log(log).complete);
            if id.kind() == LogKind::Named {
                let totals = self.keys.held_in(log).filter(is_total);
                digest = totals.map(|held| store.get(held.slot).check).fold(digest, u64::wrapping_add);
            } else if id.kind().is_of_writer() && id.era() <= era {
                store.first_after(log, complete).is_none().then_some(())?;
                digest = digest.wrapping_add(if complete > 0 { hash(&id.at(version_of(log)).to_bytes()) } else { 0 });
            }
        }
        Some(digest)
    }
}

impl View for Digests<'_> {
    fn up(&self) -> &[MemberSlot] {
        self.members.roster.up()
    }

    fn id_at(&self, slot: MemberSlot) -> NodeId {
        self.members.table.get(slot).id
    }

    fn absent_before(&self, cutoff: Instant) -> Option<NodeId> {
        self.members.absent_before(self.cx, cutoff)
    }

    fn members_digest(&self) -> u64 {
        let up = self.up().iter().chain(&[LOCAL_SLOT]).map(|slot| self.members.table.get(*slot));
        up.map(|member| hash([member.id.as_u64(), member.boot.as_u64()].map(u64::to_le_bytes).as_flattened()))
            .fold(0, u64::wrapping_add)
    }

    fn versions_digest(&self, era: u32) -> Option<u64> {
        self.digest_with(era, |log| self.keys.store.log(log).complete)
    }

    fn logs_digest(&self, era: u32) -> Option<u64> {
        let store = self.keys.store;
        self.digest_with(era, |log| store.entries_after(log, 0).last().map_or(0, |slot| store.get(slot).version()))
    }

    fn totals_digest(&self, proposal: LogId) -> u64 {
        let (store, era) = (self.keys.store, proposal.era());
        let matters = |held: &Held<'_>| {
            is_total(held) && is_covered(&held.stamp, era)
                || held.named_stamps().any(|named| is_covered(&named, era))
                    && !held.named_stamps().any(|named| named.log() == proposal)
        };
        let logs =
            store.logs().filter(|log| matches!(store.log(*log).id().kind(), LogKind::Totals | LogKind::Checkpoint));
        let held = logs.flat_map(|log| self.keys.held_in(log));
        let is_empty = |log: &LogSlot| {
            let record = store.log(*log);
            record.id().kind() == LogKind::Values
                && record.id().era() <= era
                && record.complete > 0
                && self.keys.held_in(*log).next().is_none()
        };
        let empty = store.logs().filter(is_empty).map(|log| hash(&store.log(log).id().at(0).to_bytes()));
        held.filter(matters).map(|held| store.get(held.slot).check).chain(empty).fold(0, u64::wrapping_add)
    }
}
