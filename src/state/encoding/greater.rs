//! Compares the values of shared keys for the rules "max" and "min".

use crate::types::MergeRule;

impl MergeRule {
    /// Whether a key with this rule takes in a concurrent value whose writer knew no rule.
    pub(crate) const fn adopts_plain_values(self) -> bool {
        matches!(self, Self::Latest | Self::Max | Self::Min)
    }

    /// Whether writing `new` changes a key with this rule and the value `held`. Always `false` unless the rule is
    /// [`MergeRule::Max`] or [`MergeRule::Min`]. Two numbers are compared numerically, other values bytewise, and a
    /// number is greater than any other value.
    #[must_use]
    pub fn prefers(self, new: &[u8], held: &[u8]) -> bool {
        match self {
            Self::Max => greater(new, held),
            Self::Min => greater(held, new),
            Self::Conflict | Self::Latest | Self::Counter | Self::Set => false,
        }
    }
}

/// Whether `a` is greater than `b`. Two numbers are compared as numbers, and other values as bytes. Numbers are greater
/// than everything else, so this is a total order.
#[must_use]
pub fn greater(a: &[u8], b: &[u8]) -> bool {
    let number = |bytes: &[u8]| {
        let number = core::str::from_utf8(bytes).ok()?.trim().parse::<f64>().ok()?;
        number.is_finite().then_some(number)
    };
    match (number(a), number(b)) {
        (Some(x), Some(y)) => x.total_cmp(&y).then_with(|| a.cmp(b)).is_gt(),
        (Some(_), None) => true,
        (None, Some(_)) => false,
        (None, None) => a > b,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_order_is_numeric_and_total() {
        assert!(greater(b"10", b"9") && greater(b"-1", b"-2") && greater(b"1.5", b"1"));
        assert!(greater(b"b", b"a") && greater(b"0", b"zzz") && !greater(b"zzz", b"0"));
        // Of two spellings of the same number, one is greater. All nodes agree on which one.
        assert!(greater(b"1.0", b"1") != greater(b"1", b"1.0"));
        let all: [&[u8]; 8] = [b"", b"1", b"1.0", b"2", b"nan", b"inf", b"x", b"\xff"];
        for (a, b) in all.iter().flat_map(|a| all.iter().map(move |b| (*a, *b))) {
            assert_eq!(a == b, !greater(a, b) && !greater(b, a));
        }
    }
}
