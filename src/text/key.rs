//! The text form of a key of the replicated state, with escapes for bytes that are not printable.

use core::fmt;
use core::str::FromStr;

use super::digits::hex;
use super::error::ParseError;
use crate::events::Key;
use crate::wire::KEY_MAX;

/// Prints the key as text. Bytes that are not printable ASCII are escaped, as in `\xff`.
impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.as_bytes().escape_ascii().fmt(f)
    }
}

/// Reads what `Display` prints. Text that is not ASCII may also stand for itself, without escapes.
impl FromStr for Key {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        unescape(text).and_then(|bytes| Self::new(&bytes)).ok_or_else(|| {
            ParseError::new(text, "key", &format!(r"at most {KEY_MAX} bytes, with escapes such as \\, \n and \xff"))
        })
    }
}

/// Undoes `escape_ascii`. Returns `None` for an escape that it does not write.
fn unescape(mut text: &str) -> Option<Vec<u8>> {
    let mut bytes = Vec::new();
    while let Some((plain, escape)) = text.split_once('\\') {
        bytes.extend(plain.bytes());
        let (byte, len) = match escape.bytes().next()? {
            b'x' => (hex(escape.get(1..3)?, 2)? as u8, 3),
            b'n' => (b'\n', 1),
            b'r' => (b'\r', 1),
            b't' => (b'\t', 1),
            byte @ (b'\\' | b'\'' | b'"') => (byte, 1),
            _ => return None,
        };
        bytes.push(byte);
        text = &escape[len..];
    }
    bytes.extend(text.bytes());
    Some(bytes)
}
