//! Reads text files as editors save them: UTF-8 with or without a byte order mark, or UTF-16 with one.

use std::fmt;

/// The reason why a file is not readable text. The message also says how to correct the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NotText {
    /// A byte that is not valid UTF-8, because the file was saved in another encoding.
    Byte {
        /// The line of the byte, counted from 1.
        line: usize,
        /// The byte.
        byte: u8,
    },
    /// UTF-16 without a byte order mark, damaged UTF-16, or UTF-32.
    Utf16,
}

impl fmt::Display for NotText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Byte { line, byte } => write!(f, "line {line} has the byte {byte:#04x}, which is not UTF-8"),
            Self::Utf16 => f.write_str("the text looks like UTF-16, but cannot be read as that"),
        }?;
        f.write_str("; save the file as UTF-8")
    }
}

/// Returns whether a text that begins with these bytes has the byte order mark of UTF-16.
pub fn is_utf16(begin: &[u8]) -> bool {
    begin.starts_with(&[0xff, 0xfe]) || begin.starts_with(&[0xfe, 0xff])
}

/// Decodes the contents of a text file. Byte order marks at the beginning of a line are left out: `cat` puts them there
/// when it joins files. If all lines end with a carriage return alone, they get line feeds instead.
///
/// # Errors
/// [`NotText`] if the file has another encoding.
pub fn decode(bytes: &[u8]) -> Result<String, NotText> {
    if is_utf16(bytes) {
        let number = if bytes[0] == 0xff { u16::from_le_bytes } else { u16::from_be_bytes };
        let (pairs, rest) = bytes.as_chunks();
        let units = pairs.iter().copied().map(number);
        let chars = char::decode_utf16(units);
        // UTF-32 can begin with the same two bytes, and then has a zero beside each letter.
        if !rest.is_empty() || chars.clone().any(|c| matches!(c, Err(_) | Ok('\0'))) {
            return Err(NotText::Utf16);
        }
        return Ok(plain(chars.flatten()));
    }
    let text = std::str::from_utf8(bytes).map_err(|error| {
        let (before, from) = bytes.split_at(error.valid_up_to());
        NotText::Byte { line: before.iter().filter(|&&b| b == b'\n').count() + 1, byte: from[0] }
    })?;
    // English text in UTF-16 without a byte order mark is also valid UTF-8, but has a zero byte beside each letter.
    if text.contains('\0') { Err(NotText::Utf16) } else { Ok(plain(text.chars())) }
}

fn plain(chars: impl Iterator<Item = char> + Clone) -> String {
    let has_line_feeds = chars.clone().any(|c| c == '\n');
    // There is room for all of the text. A string that grows would leave copies of secret keys in memory.
    let mut text = String::with_capacity(chars.clone().map(char::len_utf8).sum());
    for c in chars {
        match c {
            '\u{feff}' if text.is_empty() || text.ends_with('\n') => {}
            '\r' if !has_line_feeds => text.push('\n'),
            c => text.push(c),
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "name = \"zoë\"\n";

    fn utf16(mark: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        mark.encode_utf16().chain(TEXT.encode_utf16()).flat_map(bytes).collect()
    }

    #[test]
    fn byte_order_mark_selects_the_encoding() {
        let files = [
            TEXT.as_bytes().to_vec(),
            ["\u{feff}", TEXT].concat().into_bytes(),
            utf16("\u{feff}", u16::to_le_bytes),
            utf16("\u{feff}", u16::to_be_bytes),
        ];
        for file in files {
            assert_eq!(decode(&file), Ok(TEXT.to_owned()), "{file:02x?}");
        }
    }

    #[test]
    fn joined_files_and_carriage_returns_are_read() {
        for (file, text) in [("\u{feff}a\n\u{feff}b\n", "a\nb\n"), ("a\rb\r", "a\nb\n"), ("a\r\nb", "a\r\nb")] {
            assert_eq!(decode(file.as_bytes()).as_deref(), Ok(text), "{file:?}");
        }
    }

    #[test]
    fn other_encodings_are_refused() {
        assert_eq!(decode(b"a = 1\nname = \"zo\xeb\"\n"), Err(NotText::Byte { line: 2, byte: 0xeb }));
        assert_eq!(decode(&utf16("", u16::to_le_bytes)[..12]), Err(NotText::Utf16));
        assert_eq!(decode(&utf16("\u{feff}", u16::to_le_bytes)[..7]), Err(NotText::Utf16));
        assert_eq!(decode(['\u{feff}', 'a'].map(|c| u32::from(c).to_le_bytes()).as_flattened()), Err(NotText::Utf16));
        let said = NotText::Byte { line: 2, byte: 0xeb }.to_string();
        assert_eq!(said, "line 2 has the byte 0xeb, which is not UTF-8; save the file as UTF-8");
    }
}
