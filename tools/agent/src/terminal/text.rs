//! Reads text files as editors save them: UTF-8 with or without a byte order mark, or UTF-16 with one. The C library
//! includes this file too.

use zeroize::Zeroizing;

/// Decodes the contents of a text file.
///
/// # Errors
/// A sentence that names the first line that is no text, and the remedy.
pub fn decode(bytes: &[u8]) -> Result<String, String> {
    let (text, _, is_malformed) = encoding_rs::UTF_8.decode(bytes);
    // The text may have encryption keys.
    let mut text = Zeroizing::new(text.into_owned());
    let wrong = if is_malformed { char::REPLACEMENT_CHARACTER } else { '\0' };
    let Some(at) = text.find(wrong) else { return Ok(std::mem::take(&mut text)) };
    let line = text[..at].split('\n').count();
    Err(format!("line {line} is not text in UTF-8; save the file as UTF-8, without compression"))
}
