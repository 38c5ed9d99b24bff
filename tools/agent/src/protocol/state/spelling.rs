//! Writes a key as text, and reads it back. Text stays as it is, and other bytes are escaped.
//!
//! A byte that is not part of UTF-8 is written as `\xNN`. So is a control character, because a terminal would interpret
//! it. A backslash is doubled. So different keys never have the same spelling, every spelling can be read back, and
//! most keys are spelled as they are.

use crate::protocol::hex::{from_hex, to_hex};
use crate::terminal::screen::is_unprintable;

/// Returns a key as text, in which control characters, backslashes and bytes that are not UTF-8 are escaped.
pub fn spelled(key: &[u8]) -> String {
    let mut text = String::with_capacity(key.len());
    let escaped = |bytes: &[u8]| bytes.iter().map(|byte| format!("\\x{byte:02x}")).collect::<String>();
    for chunk in key.utf8_chunks() {
        for c in chunk.valid().chars() {
            match c {
                '\\' => text += "\\\\",
                c if is_unprintable(c) => text += &escaped(c.encode_utf8(&mut [0; 4]).as_bytes()),
                c => text.push(c),
            }
        }
        text += &escaped(chunk.invalid());
    }
    text
}

/// Returns the bytes of a key from its text, in which `\xNN` stands for a byte and `\\` for a backslash.
///
/// # Errors
/// If `text` contains a backslash that starts no valid escape.
pub fn read(text: &str) -> Result<Vec<u8>, String> {
    let mut key = Vec::with_capacity(text.len());
    let mut rest = text.split('\\');
    key.extend_from_slice(rest.next().unwrap_or_default().as_bytes());
    while let Some(escaped) = rest.next() {
        if escaped.is_empty() {
            // Two backslashes stand for one. The text after them is not escaped.
            let Some(plain) = rest.next() else { return Err(advice(text)) };
            key.push(b'\\');
            key.extend_from_slice(plain.as_bytes());
            continue;
        }
        let byte = escaped.strip_prefix('x').and_then(|digits| digits.split_at_checked(2));
        let Some((byte, plain)) = byte.and_then(|(digits, plain)| Some((from_hex(digits)?, plain))) else {
            return Err(advice(text));
        };
        key.extend(byte);
        key.extend_from_slice(plain.as_bytes());
    }
    Ok(key)
}

fn advice(text: &str) -> String {
    format!("invalid escape in `{text}`: write \\xNN for a byte, with two hexadecimal digits, and \\\\ for a backslash")
}

/// Returns the two fields for a key in a document: its text, and its hexadecimal digits if it is not text. A key that
/// is text is returned without escapes, and any other key with escapes.
pub fn said(key: &[u8]) -> (String, Option<String>) {
    match std::str::from_utf8(key) {
        Ok(text) => (text.to_owned(), None),
        Err(_) => (spelled(key), Some(to_hex(key))),
    }
}

/// Returns the escaped text of a key from a JSON document. `key` and `hex` are the two fields that the document has for
/// the key.
pub fn shown(key: &str, hex: Option<&str>) -> String {
    if hex.is_some() { key.to_owned() } else { spelled(key.as_bytes()) }
}

/// A key, or a prefix of keys, as a person typed it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Spelled(Vec<u8>);

impl std::str::FromStr for Spelled {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        read(text).map(Self)
    }
}

impl Spelled {
    /// Returns the two fields for the key in a request: its text, or its hexadecimal digits if it is not text.
    pub fn fields(&self) -> (String, Option<String>) {
        match std::str::from_utf8(&self.0) {
            Ok(text) => (text.to_owned(), None),
            Err(_) => (String::new(), Some(to_hex(&self.0))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spelled_keys_are_read_back() {
        let cases: [(&[u8], &str); 7] = [
            (b"zone", "zone"),
            ("größe/π 2".as_bytes(), "größe/π 2"),
            (b"", ""),
            (b"C:\\x41", "C:\\\\x41"),
            (b"\xff\x00a", "\\xff\\x00a"),
            (b"a\n\\", "a\\x0a\\\\"),
            ("é\u{85}".as_bytes(), "é\\xc2\\x85"),
        ];
        for (key, text) in cases {
            assert_eq!((spelled(key), read(text)), (text.to_owned(), Ok(key.to_vec())));
        }
        for first in 0..=u8::MAX {
            for second in [0, b'\\', b'x', 0x80, 0xc3, 0xff] {
                let key = [b'k', first, second, first];
                assert_eq!(read(&spelled(&key)).as_deref(), Ok(&key[..]));
            }
        }
        assert_eq!(read("\\x41\\xFF"), Ok(b"A\xff".to_vec()), "unnecessary escapes are accepted");
        for none in ["\\", "a\\", "\\x", "\\x4", "\\xg0", "\\n", "\\\\\\", "\\xé"] {
            assert!(read(none).is_err(), "{none}");
        }
    }

    #[test]
    fn documents_add_hex_for_binary_keys() {
        assert_eq!(said(b"a\\\n"), ("a\\\n".to_owned(), None));
        assert_eq!(said(b"\xffa"), ("\\xffa".to_owned(), Some("ff61".to_owned())));
        for key in [&b"a\\\n"[..], b"\xffa"] {
            let (text, hex) = said(key);
            assert_eq!(shown(&text, hex.as_deref()), spelled(key));
        }
    }

    #[test]
    fn requests_have_text_or_hex_keys() {
        let fields = |text: &str| text.parse::<Spelled>().map(|key| key.fields());
        assert_eq!(fields("a\\\\"), Ok(("a\\".to_owned(), None)));
        assert_eq!(fields("\\xffa"), Ok((String::new(), Some("ff61".to_owned()))));
    }
}
