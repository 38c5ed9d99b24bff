//! Parses a value as a number: decimal text, with or without a sign, a point and an exponent.

/// Returns the number in a value, or `None` if it is not one. Infinity does not count as a number, and neither does
/// text with spaces around it, because programs that publish numbers do not write these.
#[must_use]
pub fn number(value: &[u8]) -> Option<f64> {
    let text = core::str::from_utf8(value).ok()?;
    text.parse::<f64>().ok().filter(|number| number.is_finite())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_finite_decimals_are_numbers() {
        for (text, says) in [("0", 0.0), ("-3", -3.0), ("+2.5", 2.5), ("1e3", 1e3), (".5", 0.5), ("7.", 7.0)] {
            assert_eq!(number(text.as_bytes()), Some(says), "{text}");
        }
        for text in ["", " 1", "1 ", "1,5", "0x10", "inf", "-infinity", "NaN", "1e999", "ten", "1 2"] {
            assert_eq!(number(text.as_bytes()), None, "{text:?}");
        }
        assert_eq!(number(&[0xff, b'1']), None, "not UTF-8");
    }
}
