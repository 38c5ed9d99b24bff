//! Selects the lines that a checkpoint inherits from the manifest of its parent.
//!
//! A member that has missed several [folds](super) holds logs and a checkpoint that the newest one did not replace
//! itself. Only inherited lines show it that its writes are contained. Without them it must report them all as dropped.

use crate::config::Limits;
use crate::state::encoding::{Checkpoint, Fate, Line};
use crate::state::store::{LogKind, Store};

/// The maximum number of earlier checkpoints that a manifest inherits.
const ANCESTORS_MAX: usize = 48;
/// A manifest may inherit one writer log for this many keys of `limits.state_keys`.
const KEYS_PER_LOG: usize = 2;
/// The inherited writer logs take at most `limits.state_bytes` divided by this number.
const BYTES_PART: usize = 32;

/// The eras from which on a manifest inherits lines. The oldest lines go first, so its length is bounded.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Lineage {
    checkpoints_from: u32,
    logs_from: u32,
}

impl Lineage {
    /// Selects the lines of `parent`. `eras` is scratch space, and its capacity limits the result too.
    pub fn of(parent: &Checkpoint, store: &Store, limits: &Limits, eras: &mut Vec<u32>) -> Self {
        let logs_max = (limits.state_keys as usize / KEYS_PER_LOG)
            .max(ANCESTORS_MAX)
            .min(limits.state_bytes as usize / BYTES_PART / Line::LEN);
        let eras_of = |is_wanted: fn(LogKind) -> bool| {
            let lines = (0..parent.seal.lines).map_while(|index| parent.line(store, index));
            let folded = lines.filter(|line| line.fate == Fate::Folded).map(|line| line.upto.log());
            folded.filter(move |log| is_wanted(log.kind())).map(|log| log.era())
        };
        Self {
            checkpoints_from: first_era(eras_of(|kind| kind == LogKind::Checkpoint), ANCESTORS_MAX, eras),
            logs_from: first_era(eras_of(LogKind::is_of_writer), logs_max, eras),
        }
    }

    /// Whether the new manifest repeats a line of the parent's.
    pub fn inherits(self, line: &Line) -> bool {
        let log = line.upto.log();
        match log.kind() {
            // A log under a member's own name has no era by which a checkpoint could tell that it was replaced. So all
            // later checkpoints list it.
            LogKind::Named => true,
            LogKind::Checkpoint => log.era() >= self.checkpoints_from,
            LogKind::Values | LogKind::Totals => line.fate == Fate::Folded && log.era() >= self.logs_from,
        }
    }
}

/// Returns the lowest era from which on there are at most `max` of these eras.
fn first_era(all: impl Iterator<Item = u32>, max: usize, kept: &mut Vec<u32>) -> u32 {
    let (max, mut first) = (max.min(kept.capacity() / 2), 0);
    let mut trim = |kept: &mut Vec<u32>| {
        if kept.len() > max {
            let (_, newest_dropped, _) = kept.select_nth_unstable_by_key(max, |era| !era);
            first = first.max(newest_dropped.saturating_add(1));
            kept.truncate(max);
        }
    };
    kept.clear();
    for era in all {
        if kept.len() == kept.capacity() {
            trim(kept);
        }
        kept.push(era);
    }
    trim(kept);
    first
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_eras_stay() {
        let cases: [(&[u32], u32, &str); 4] = [
            (&[], 0, "there are none"),
            (&[5, 3, 4], 0, "all fit"),
            (&[5, 3, 4, 3], 4, "equal eras go together"),
            (&[9, 1, 8, 2, 7, 3, 6, 4, 5, 10], 8, "there are more than the scratch space holds"),
        ];
        for (eras, first, reason) in cases {
            let mut scratch = Vec::with_capacity(6);
            assert_eq!(first_era(eras.iter().copied(), 3, &mut scratch), first, "{reason}");
            assert_eq!(scratch.capacity(), 6);
        }
    }
}
