//! Reads arbitrary texts as key files.
//!
//! If a text has valid keys, they are the same after they have been written as `bruit keygen` writes them. Otherwise the
//! error names the line with the mistake, and does not contain the text of the line.

use bruit::internals::key_text::{parse, write};

/// Reads the input as a key file, and checks the result. Returns whether it has valid keys.
pub fn run(input: &[u8]) -> bool {
    let Ok(text) = core::str::from_utf8(input) else { return false };
    match parse(text) {
        Ok(keys) => {
            let written: String = text.lines().map(word_of).filter(|word| !word.is_empty()).map(rewritten).collect();
            assert_eq!(parse(&written), Ok(keys));
            true
        }
        Err(why) => {
            let number = why.strip_prefix("line ").and_then(|rest| rest.split(':').next()?.parse::<usize>().ok());
            match number {
                Some(number) => {
                    let line = text.lines().nth(number - 1).expect("a line of the text");
                    let word = word_of(line);
                    assert!(!word.is_empty() || line.contains('\r'), "{why}");
                    // The message has no word of this length itself.
                    assert!(word.len() < 32 || word.contains(' ') || !why.contains(word), "{why}");
                }
                None => assert!(why == "there is no key" && text.lines().all(|line| word_of(line).is_empty()), "{why}"),
            }
            false
        }
    }
}

/// Returns the part of a line that is a key, or should be one.
fn word_of(line: &str) -> &str {
    line.split('#').next().unwrap_or_default().trim()
}

/// Returns the lines that `bruit keygen` would write for this valid key.
fn rewritten(key: &str) -> String {
    // The name of a cipher may precede the digits.
    let digits = &key[key.len() - 64..];
    let byte = |at: usize| u8::from_str_radix(&digits[2 * at..2 * at + 2], 16).expect("two digits");
    write(&key.parse().expect("a valid key"), &core::array::from_fn(byte)).to_string()
}
