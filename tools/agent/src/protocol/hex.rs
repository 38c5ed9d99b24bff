//! Hexadecimal digits, the form in which JSON carries bytes that are not text.

use std::borrow::Cow;

use crate::terminal::failure::{Code, Failure};

/// Returns bytes as pairs of hexadecimal digits.
pub fn to_hex(bytes: &[u8]) -> String {
    hex::encode(bytes)
}

/// Appends bytes as pairs of hexadecimal digits.
pub fn append_hex(out: &mut Vec<u8>, bytes: &[u8]) {
    let begin = out.len();
    out.resize(begin + 2 * bytes.len(), 0);
    hex::encode_to_slice(bytes, &mut out[begin..]).expect("there are two digits for each byte");
}

/// Parses pairs of hexadecimal digits. Returns `None` if the text contains anything else.
pub fn from_hex(text: &str) -> Option<Vec<u8>> {
    hex::decode(text).ok()
}

/// Like [`from_hex`], but replaces the content of `bytes`.
pub fn parse_hex(text: &str, bytes: &mut Vec<u8>) -> Option<()> {
    bytes.resize(text.len() / 2, 0);
    hex::decode_to_slice(text, bytes).ok()
}

/// Returns the two payload fields of a request: text if the payload is UTF-8, and hexadecimal digits otherwise.
pub fn payload_fields(payload: Vec<u8>) -> (Option<String>, Option<String>) {
    match String::from_utf8(payload) {
        Ok(text) => (Some(text), None),
        Err(error) => (None, Some(to_hex(error.as_bytes()))),
    }
}

/// Returns the bytes that a request has in `field` as text, or in `field_hex` as digits. Without both, there are none.
///
/// # Errors
/// [`Code::Usage`] if both are present, or if the digits are not valid.
pub fn text_or_hex<'a>(field: &str, text: Option<&'a str>, hex: Option<&str>) -> Result<Cow<'a, [u8]>, Failure> {
    match (text, hex) {
        (text, None) => Ok(Cow::Borrowed(text.unwrap_or_default().as_bytes())),
        (None, Some(hex)) => from_hex(hex).map(Cow::Owned).ok_or_else(|| {
            Failure::new(Code::Usage, format_args!("{field}_hex must consist of pairs of hexadecimal digits"))
        }),
        (Some(_), Some(_)) => {
            Err(Failure::new(Code::Usage, format_args!("{field} or {field}_hex is expected, not both")))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hex_requires_pairs_of_digits() {
        assert_eq!(from_hex("00fF"), Some(vec![0, 255]));
        assert_eq!((from_hex("0"), from_hex("0g"), from_hex("")), (None, None, Some(Vec::new())));
        assert_eq!(payload_fields(vec![0x80]), (None, Some("80".to_owned())));
    }
}
