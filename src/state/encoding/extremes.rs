//! Compares the values of shared keys for the rules "max" and "min", and encodes their *steps*: the later, less extreme
//! values that the writer of a maximum or a minimum has written.
//!
//! An unset names the last write that it has seen. The account must then read as the extreme of the writes after that one,
//! and so keeps each value that no later one has reached. A step has 6 bytes with the version at which the value before it
//! was last written, then one byte of length, and its value.

use core::cmp::Ordering;

use arrayvec::ArrayVec;

use super::Decimal;
use crate::types::MergeRule;

impl MergeRule {
    /// Whether a key with this rule takes in a concurrent value whose writer knew no rule.
    pub(crate) const fn adopts_plain_values(self) -> bool {
        matches!(self, Self::Latest | Self::Max | Self::Min)
    }

    /// Whether writing `new` changes a key with this rule and the value `held`. Always `false` unless the rule is
    /// [`MergeRule::Max`] or [`MergeRule::Min`]. Two decimal numbers are compared by their exact values, and other values
    /// and ties bytewise. With both rules, a number wins against any other value. So this is a total order.
    #[must_use]
    pub fn prefers(self, new: &[u8], held: &[u8]) -> bool {
        let wanted = match self {
            Self::Max => Ordering::Greater,
            Self::Min => Ordering::Less,
            Self::Conflict | Self::Latest | Self::Counter | Self::Set => return false,
        };
        match (Decimal::parse(new), Decimal::parse(held)) {
            (Some(number), Some(other)) => number.compare(other).then_with(|| new.cmp(held)) == wanted,
            (Some(_), None) => true,
            (None, Some(_)) => false,
            (None, None) => new.cmp(held) == wanted,
        }
    }
}

const VERSION: usize = 6;
const STEP_HEAD: usize = VERSION + 1;
/// Beyond this many bytes, the oldest steps are left out. A concurrent unset may then leave a less extreme value.
const STEPS_WANTED: usize = 96;
const STEPS_MAX: usize = u8::MAX as usize;

/// The value that an account has once an unset names this version or a later one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Step<'a> {
    pub from: u64,
    pub value: &'a [u8],
}

/// Encoded steps.
pub type Steps = ArrayVec<u8, STEPS_MAX>;

/// Decodes steps, as far as they are whole.
pub fn steps_in(mut bytes: &[u8]) -> impl Iterator<Item = Step<'_>> + Clone {
    core::iter::from_fn(move || {
        let (&[a, b, c, d, e, f, len], rest) = bytes.split_first_chunk::<STEP_HEAD>()?;
        let value;
        (value, bytes) = rest.split_at_checked(len.into())?;
        Some(Step { from: u64::from_le_bytes([a, b, c, d, e, f, 0, 0]), value })
    })
}

/// Encodes steps in at most `room` bytes. Returns `None` if not even the last one fits.
pub fn encode_steps<'a>(steps: impl Iterator<Item = Step<'a>> + Clone, room: usize) -> Option<Steps> {
    let len = |step: Step<'_>| STEP_HEAD + step.value.len();
    let last = steps.clone().last().map_or(0, len);
    (last <= room.min(STEPS_MAX)).then_some(())?;
    let (mut left, mut out, mut from) = (steps.clone().map(len).sum::<usize>(), Steps::new(), None);
    for step in steps {
        // A step takes the place of those that are left out before it.
        let version = *from.get_or_insert(step.from);
        if left <= room.min(STEPS_WANTED).max(last) {
            out.extend(
                version.to_le_bytes()[..VERSION].iter().chain(&[step.value.len() as u8]).chain(step.value).copied(),
            );
            from = None;
        }
        left -= len(step);
    }
    Some(out)
}

/// Returns the steps of an account after a write of `new`, which is less extreme than the account's value. `last` is the version
/// of the previous write.
pub fn steps_with<'a>(
    rule: MergeRule,
    steps: impl Iterator<Item = Step<'a>> + Clone,
    new: &'a [u8],
    last: u64,
) -> impl Iterator<Item = Step<'a>> + Clone {
    let stays = move |step: &Step<'_>| rule.prefers(step.value, new);
    let from = steps.clone().find(|step| !stays(step)).map_or(last, |step| step.from);
    steps.take_while(stays).chain([Step { from, value: new }])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_order_is_numeric_and_total() {
        let (max, min) = (MergeRule::Max, MergeRule::Min);
        assert!(max.prefers(b"10", b"9") && max.prefers(b"b", b"a") && max.prefers(b"0", b"zzz"));
        assert!(min.prefers(b"9", b"10") && min.prefers(b"a", b"b") && min.prefers(b"0", b""));
        // Of two spellings of the same number, one wins. All nodes agree on which one.
        let all: [&[u8]; 8] = [b"", b"1", b"1.0", b"2", b"nan", b"inf", b"x", b"\xff"];
        for (a, b) in all.iter().flat_map(|a| all.iter().map(move |b| (*a, *b))) {
            for rule in [max, min] {
                assert_eq!(u8::from(rule.prefers(a, b)) + u8::from(rule.prefers(b, a)), u8::from(a != b));
            }
        }
    }

    fn step(from: u64, value: &str) -> Step<'_> {
        Step { from, value: value.as_bytes() }
    }

    #[test]
    fn a_write_replaces_the_steps_that_it_reaches() {
        let held = [step(2, "50"), step(4, "30"), step(7, "10")];
        let after = |new: &'static str| steps_with(MergeRule::Max, held.into_iter(), new.as_bytes(), 9);
        assert!(after("5").eq([held[0], held[1], held[2], step(9, "5")]));
        assert!(after("30").eq([held[0], step(4, "30")]));
        assert!(after("60").eq([step(2, "60")]));
    }

    #[test]
    fn the_first_version_stays_if_steps_are_left_out() {
        let all = [step(2, "50"), step(4, "30"), step(7, "10")];
        let encoded = |room| encode_steps(all.into_iter(), room);
        assert!(steps_in(&encoded(27).expect("room")).eq(all));
        assert!(steps_in(&encoded(26).expect("room")).eq([step(2, "30"), all[2]]));
        assert!(steps_in(&encoded(9).expect("room")).eq([step(2, "10")]));
        assert_eq!(encoded(8), None);
    }
}
