//! Keeps encryption keys out of messages, if somebody has given one in place of a path or another value.

/// A run of this many hexadecimal digits may be half of a key or more.
const DIGITS_MIN: usize = 32;

/// Returns the text without the runs of hexadecimal digits that may be a key, or a part of one.
pub fn hidden(text: &str) -> String {
    let (mut shown, mut rest) = (String::new(), text);
    while let Some(begin) = rest.find(|c: char| c.is_ascii_hexdigit()) {
        let len = rest[begin..].bytes().take_while(u8::is_ascii_hexdigit).count();
        shown += &rest[..begin];
        shown += if len >= DIGITS_MIN { "[hidden: it may be a key]" } else { &rest[begin..begin + len] };
        rest = &rest[begin + len..];
    }
    shown + rest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_long_runs_of_digits_are_hidden() {
        let digits = "0123456789abcdefABCDEF0123456789";
        assert_eq!(
            hidden(&format!("ü `{digits}`, {digits}0")),
            "ü `[hidden: it may be a key]`, [hidden: it may be a key]"
        );
        for text in ["", "node 4e267b7daab746bc", &digits[1..]] {
            assert_eq!(hidden(text), text);
        }
    }
}
