//! Compares decimal numbers exactly, however many digits they have, and without allocating.

use core::cmp::Ordering;

/// A number in the syntax of `f64`, such as `-12`, `0.5`, `1e9` or `inf`. `NaN` is no number.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Decimal<'a> {
    sign: Ordering,
    /// The power of ten of the first digit, plus one. Infinity has the highest.
    magnitude: i128,
    /// The digits from the first that is not 0. They may include the decimal point.
    digits: &'a str,
}

impl<'a> Decimal<'a> {
    /// Reads a number, which may have white space around it.
    pub fn parse(bytes: &'a [u8]) -> Option<Self> {
        let text = core::str::from_utf8(bytes).ok()?.trim();
        let sign = if text.starts_with('-') { Ordering::Less } else { Ordering::Greater };
        let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
        if unsigned.eq_ignore_ascii_case("inf") || unsigned.eq_ignore_ascii_case("infinity") {
            return Some(Self { sign, magnitude: i128::MAX, digits: "" });
        }
        let (mantissa, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
        let exponent: i64 = exponent.parse().ok()?;
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let count = whole.len() + fraction.len();
        if count == 0 || !whole.bytes().chain(fraction.bytes()).all(|byte| byte.is_ascii_digit()) {
            return None;
        }
        let digits = mantissa.trim_start_matches(['0', '.']);
        if digits.is_empty() {
            return Some(Self { sign: Ordering::Equal, magnitude: 0, digits });
        }
        let leading_zeros = count - significant(digits).count();
        Some(Self { sign, magnitude: i128::from(exponent) + whole.len() as i128 - leading_zeros as i128, digits })
    }

    /// Compares the values. Two spellings of one number are equal.
    pub fn compare(self, other: Self) -> Ordering {
        let digits = |number: Self| significant(number.digits.trim_end_matches(['0', '.']));
        let by_size = self.magnitude.cmp(&other.magnitude).then_with(|| digits(self).cmp(digits(other)));
        self.sign.cmp(&other.sign).then(if self.sign.is_lt() { by_size.reverse() } else { by_size })
    }
}

fn significant(digits: &str) -> impl Iterator<Item = u8> {
    digits.bytes().filter(u8::is_ascii_digit)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_compare_by_their_exact_values() {
        let ascending: [&[&str]; 13] = [
            &["-inf", "-Infinity"],
            &["-1e400"],
            &["-9007199254740993"],
            &["-9007199254740992"],
            &["-0.5", "-.50", "-5e-1"],
            &["0", "-0", "+0.00", "0e9"],
            &["1e-400"],
            &["0.05", "00.050", "5E-2"],
            &["1", "1.", "1.0", " 1\n", "0.001e+3"],
            &["10.01", "1001e-2"],
            &["99999999999999999"],
            &["100000000000000000", "1e17"],
            &["inf", "+INF"],
        ];
        let ranked = || ascending.iter().enumerate().flat_map(|(rank, all)| all.iter().map(move |text| (rank, *text)));
        let number = |text: &'static str| Decimal::parse(text.as_bytes()).expect(text);
        for (rank, text) in ranked() {
            for (other_rank, other) in ranked() {
                assert_eq!(number(text).compare(number(other)), rank.cmp(&other_rank), "{text} and {other}");
            }
        }
    }

    #[test]
    fn other_texts_are_no_numbers() {
        for text in ["", ".", "-", "nan", "12ms", "1e", "e5", "1.2.3", "--1", "0x10", "1_000", "1 2", "2031-05-17"] {
            assert!(Decimal::parse(text.as_bytes()).is_none(), "{text}");
        }
    }
}
