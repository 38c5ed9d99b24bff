//! Selects the lines that a checkpoint inherits from the manifest of its parent.
//!
//! A member that has missed several [folds](super) holds logs and a checkpoint that the newest one did not replace
//! itself. Only inherited lines show it that its writes are contained. Without them it must report them all as dropped.

use core::cmp::Reverse;
use std::collections::BinaryHeap;

use crate::config::Limits;
use crate::state::manifest::{Checkpoint, Fate, Line};
use crate::state::store::{Budget, LogKind, Store};

/// The maximum number of earlier checkpoints that a manifest inherits.
const ANCESTORS_MAX: usize = 48;
/// A manifest may inherit one writer log for this many keys of `limits.state_keys`.
const KEYS_PER_LOG: usize = 2;
/// The inherited writer logs take at most `limits.state_bytes` divided by this number.
const BYTES_PART: usize = 32;

/// Orders the lines by the fold that replaced their logs, and then by era. A log that ran for long has an early era.
fn rank(line: &Line) -> u64 {
    u64::from(!line.repeats) << 32 | u64::from(line.upto.log().era())
}

/// The [ranks](rank) from which on a manifest inherits lines. The oldest lines go first, so its length is bounded.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Lineage {
    checkpoints_from: u64,
    logs_from: u64,
}

impl Lineage {
    /// Whether the new manifest repeats a line of the parent's.
    pub fn inherits(self, line: &Line) -> bool {
        match line.upto.log().kind() {
            // A log under a member's own name has no era by which a checkpoint could tell that it was replaced. So all
            // later checkpoints list it.
            LogKind::Named => true,
            LogKind::Checkpoint => rank(line) >= self.checkpoints_from,
            LogKind::Values | LogKind::Totals => line.fate == Fate::Folded && rank(line) >= self.logs_from,
        }
    }
}

/// Returns the maximum number of writer logs that a manifest inherits.
const fn logs_max(limits: &Limits) -> usize {
    let (of_keys, of_bytes) =
        (limits.state_keys as usize / KEYS_PER_LOG, limits.state_bytes as usize / BYTES_PART / Line::LEN);
    let wanted = if of_keys > ANCESTORS_MAX { of_keys } else { ANCESTORS_MAX };
    if wanted < of_bytes { wanted } else { of_bytes }
}

/// The newest ranks of the lines that were read so far, the oldest of them on top.
#[derive(Debug)]
pub(super) struct Ranks {
    checkpoints: BinaryHeap<Reverse<u64>>,
    logs: BinaryHeap<Reverse<u64>>,
}

impl Ranks {
    pub fn new(limits: &Limits) -> Self {
        Self {
            checkpoints: BinaryHeap::with_capacity(ANCESTORS_MAX + 1),
            logs: BinaryHeap::with_capacity(logs_max(limits) + 1),
        }
    }

    pub const fn memory_bytes(limits: &Limits) -> usize {
        (ANCESTORS_MAX + logs_max(limits) + 2) * size_of::<u64>()
    }
}

/// A [job](crate::state::jobs) that selects the lines of the parent.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Inheritance {
    next_line: u32,
    found: Lineage,
}

impl Inheritance {
    pub fn new(ranks: &mut Ranks) -> Self {
        ranks.checkpoints.clear();
        ranks.logs.clear();
        Self::default()
    }

    /// Takes a step. Returns the result after the last one.
    pub fn step(
        &mut self,
        parent: &Checkpoint,
        store: &Store,
        limits: &Limits,
        ranks: &mut Ranks,
        budget: &mut Budget,
    ) -> Option<Lineage> {
        while let Some(line) = parent.line(store, self.next_line) {
            budget.take(Budget::SEARCH).then_some(())?;
            self.next_line += 1;
            let (rank, Lineage { checkpoints_from, logs_from }) = (rank(&line), &mut self.found);
            match (line.fate, line.upto.log().kind()) {
                (Fate::Kept, _) | (_, LogKind::Named) => {}
                (_, LogKind::Checkpoint) => add_rank(
                    rank,
                    ANCESTORS_MAX.min(Store::own_logs_max(limits)),
                    &mut ranks.checkpoints,
                    checkpoints_from,
                ),
                (_, LogKind::Values | LogKind::Totals) => {
                    add_rank(rank, logs_max(limits).min(Store::own_logs_max(limits)), &mut ranks.logs, logs_from)
                }
            }
        }
        Some(self.found)
    }
}

/// Adds a rank to the newest ones, and raises `first` so that at most `max` of all ranks are as high.
fn add_rank(rank: u64, max: usize, newest: &mut BinaryHeap<Reverse<u64>>, first: &mut u64) {
    newest.push(Reverse(rank));
    if let Some(Reverse(dropped)) = (newest.len() > max).then(|| newest.pop()).flatten() {
        *first = dropped.saturating_add(1).max(*first);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_ranks_stay() {
        let cases: [(&[u64], u64, &str); 4] = [
            (&[], 0, "there are none"),
            (&[5, 3, 4], 0, "all fit"),
            (&[5, 3, 4, 3], 4, "equal ranks go together"),
            (&[9, 1, 8, 2, 7, 3, 6, 4, 5, 10], 8, "they come in any order"),
        ];
        for (ranks, expected, reason) in cases {
            let (mut newest, mut first) = (BinaryHeap::new(), 0);
            ranks.iter().for_each(|rank| add_rank(*rank, 3, &mut newest, &mut first));
            assert_eq!((first, newest.len()), (expected, ranks.len().min(3)), "{reason}");
        }
    }
}
