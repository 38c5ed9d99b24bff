//! Selects the logs that one comparison looks at, among those whose owners have the same *prefix*: the part of an id that
//! a listing has. A listing cannot divide a prefix, and an owner may have thousands of generations with entries.
//!
//! A *turn* has the latest logs of a prefix, and the others from a point that the salt of the listing selects. So each log is
//! compared sooner or later. Members that hold nearly the same logs select nearly the same ones.

use core::cmp::Reverse;

use arrayvec::ArrayVec;

use crate::bounded::LogSlot;
use crate::state::store::{LogId, Store};
use crate::types::{NodeId, Rng};
use crate::wire::LogDigest;

/// The maximum number of logs in a listing, and in a turn.
pub(super) const LISTED_MAX: usize = u8::MAX as usize - 1;
/// The number of latest logs that are in each turn. A listing with fewer logs of one prefix has left none of them out.
pub(super) const SURELY_LISTED: usize = 16;

/// Some or all logs of one prefix.
#[derive(Debug, Default)]
pub(super) struct Turn {
    pub logs: ArrayVec<LogSlot, LISTED_MAX>,
    /// Whether the prefix has further logs.
    pub is_partial: bool,
}

impl Turn {
    /// Selects the logs of the first prefix that has any in a range of owners. Returns the last id of that prefix.
    pub fn select(&mut self, store: &Store, (first, last): (NodeId, NodeId), salt: u32) -> Option<NodeId> {
        let id = |log: LogSlot| store.log(log).id();
        self.logs.clear();
        self.is_partial = false;
        let mut all = store.logs_in(first, last).peekable();
        let oldest = id(*all.peek()?);
        let last = last.min(LogDigest::alike(oldest.owner).1);
        self.logs.extend(all.take_while(|log| id(*log).owner <= last).take(SURELY_LISTED + 1));
        if self.logs.len() > SURELY_LISTED {
            self.logs.clear();
            let mut latest = store.logs_back_from(LogId { owner: last, generation: u32::MAX }, first);
            self.logs.extend(latest.by_ref().take(SURELY_LISTED));
            self.logs.reverse();
            let end = latest.next().map_or(oldest, id);
            let point = draw(store, (oldest, end), salt);
            let from =
                |at: LogId| store.logs_between(LogId { generation: at.generation.saturating_sub(1), ..at }, last);
            let wrapped = from(oldest).take_while(|log| id(*log) < point);
            let mut older = from(point).take_while(|log| id(*log) <= end).chain(wrapped);
            self.logs.extend(older.by_ref().take(self.logs.remaining_capacity()));
            self.is_partial = older.next().is_some();
        }
        Some(last)
    }

    /// Selects the logs with the prefix of `owner`, in the order that [`Turn::matching`] needs.
    pub fn select_to_match(&mut self, store: &Store, owner: NodeId, salt: u32) {
        self.select(store, LogDigest::alike(owner), salt);
        self.logs.sort_unstable_by_key(|log| (life_of(store, *log), Reverse(store.log(*log).id())));
    }

    /// Returns the logs whose generations end with the bits `life`, the latest first.
    pub fn matching(&self, store: &Store, life: u8) -> &[LogSlot] {
        let rest = &self.logs[self.logs.partition_point(|log| life_of(store, *log) < life)..];
        &rest[..rest.partition_point(|log| life_of(store, *log) == life)]
    }
}

fn life_of(store: &Store, log: LogSlot) -> u8 {
    LogDigest::life_of(store.log(log).generation)
}

/// Draws one of the logs from `low` to `high`. It halves the range of their ids again and again, and drops the empty ends of
/// each half. So a long run of generations without logs does not attract the draws.
fn draw(store: &Store, (mut low, mut high): (LogId, LogId), salt: u32) -> LogId {
    let number = |id: LogId| u128::from(id.owner.as_u64()) << u32::BITS | u128::from(id.generation);
    let mut rng = Rng::from_seed(salt.into());
    while low < high {
        let middle = (number(low) + number(high)) / 2;
        let middle = LogId { owner: NodeId::from_u64((middle >> u32::BITS) as u64), generation: middle as u32 };
        if rng.below(2) == 0 {
            high = store.logs_back_from(middle, low.owner).next().map_or(low, |log| store.log(log).id());
        } else {
            low = store.logs_between(middle, high.owner).next().map_or(high, |log| store.log(log).id());
        }
    }
    low
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::config::Limits;
    use crate::types::Instant;

    #[test]
    fn each_log_gets_its_turn() {
        let cases = [
            (vec![(1, 1..17)], "all are among the latest"),
            (vec![(1, 1..255)], "all fit"),
            (vec![(1, 1..2_000)], "one owner"),
            (vec![(1, 1..3), (1, 5_000..5_500), (1, 900_000..900_500)], "most generations have left no log"),
            (vec![(1, 1..500), (2, 7..8), (1 << 40, 1..500)], "several owners have the prefix"),
        ];
        for (runs, reason) in cases {
            let (mut store, mut turn) = (Store::new(&Limits::default()), Turn::default());
            let mut add = |owner, nth| store.add_log(NodeId::from_u64(owner), nth, Instant::ZERO).expect("room");
            add(u64::MAX, 1);
            let ids = runs.into_iter().flat_map(|(owner, generations)| generations.map(move |nth| (owner, nth)));
            let logs: Vec<_> = ids.map(|(owner, nth)| add(owner, nth)).collect();
            let mut listed = BTreeSet::new();
            for salt in 0..300 {
                turn.select(&store, (NodeId::from_u64(0), NodeId::from_u64(u64::MAX)), salt);
                assert_eq!(turn.logs[..SURELY_LISTED], logs[logs.len() - SURELY_LISTED..], "{reason}");
                assert_eq!(BTreeSet::from_iter(&turn.logs).len(), logs.len().min(LISTED_MAX), "{reason}");
                assert_eq!(turn.is_partial, logs.len() > LISTED_MAX, "{reason}");
                // The smallest datagram has room for more.
                listed.extend(turn.logs.iter().copied().take(100));
            }
            assert_eq!(listed, BTreeSet::from_iter(logs), "{reason}");
        }
    }
}
