//! Compares the wall clock of a member with this agent's.

use std::time::{SystemTime, UNIX_EPOCH};

/// Smaller differences are not reported. Synchronized clocks are much closer.
const TOLERANCE_MS: u64 = 1_000;

/// Returns the wall clock, in milliseconds since 1970.
pub fn now_ms() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |time| time.as_millis() as i64)
}

/// Returns by how much a member's clock is ahead at least, or behind if negative, unless that is tolerable. The member
/// has read `theirs` at some time between `asked_at` and `arrived_at` by this clock, so a delay never counts as an error.
pub fn ahead_ms(theirs: i64, asked_at: i64, arrived_at: i64) -> Option<i64> {
    let ahead = theirs.saturating_sub(theirs.max(asked_at).min(arrived_at));
    (ahead.unsigned_abs() >= TOLERANCE_MS).then_some(ahead)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_proven_differences_count() {
        let cases = [
            (12_500, None, "a slow answer"),
            (15_999, None, "a little ahead"),
            (16_000, Some(1_000), "ahead of the arrival"),
            (9_001, None, "a little behind"),
            (9_000, Some(-1_000), "behind the question"),
            (i64::MIN, Some(i64::MIN), "nonsense"),
        ];
        for (theirs, expected, why) in cases {
            assert_eq!(ahead_ms(theirs, 10_000, 15_000), expected, "{why}");
        }
    }
}
