//! The text of a key file: one key in each line, as 64 hexadecimal digits. A key for AES-256-GCM has `aes-256-gcm` before
//! them. Empty lines are skipped, and so is everything after a `#`.
//!
//! A node encrypts its datagrams with the first key. It accepts datagrams that are encrypted with any of the keys.

use std::fmt::Write;

use zeroize::Zeroizing;

use super::cipher::Cipher;
use super::key::Key;
use super::keyring::{Keyring, KeyringError};

/// Returns the lines of a key file for a key: a comment with its id, and the key, which has these bytes.
#[must_use]
pub fn write(key: &Key, bytes: &[u8; 32]) -> Zeroizing<String> {
    // There is room for all of the text. A string that grows would leave copies of the key in memory.
    let mut text = Zeroizing::new(String::with_capacity(128));
    text.push_str(&format!("# key {}\n", key.id()));
    // The default cipher is not named.
    if key.cipher() != Cipher::Aegis128L {
        text.push_str(key.cipher().name());
        text.push(' ');
    }
    for byte in bytes {
        // Writing to a string cannot fail.
        let _ = write!(text, "{byte:02x}");
    }
    text.push('\n');
    text
}

/// Reads the keys from the text of a key file.
///
/// # Errors
/// A sentence that names the line with the mistake, but never has its text. If the text has no key at all, it names no
/// line.
pub fn parse(text: &str) -> Result<Keyring, String> {
    let mut keys: Vec<Key> = Vec::new();
    let mut ring = Err(KeyringError::Empty);
    for (number, line) in text.lines().enumerate() {
        let wrong = |error: &dyn std::fmt::Display| format!("line {}: {error}", number + 1);
        // A comment would otherwise hide the keys that follow it.
        if line.trim().contains('\r') {
            return Err(wrong(&"it ends with a carriage return alone; save the file with Unix line ends"));
        }
        let word = line.split('#').next().unwrap_or_default().trim();
        if word.is_empty() {
            continue;
        }
        let key = word.parse().map_err(|error| wrong(&error))?;
        if !keys.contains(&key) {
            keys.push(key);
            ring = Ok(Keyring::new(keys.iter().cloned()).map_err(|error| wrong(&error))?);
        }
    }
    ring.map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEYS: [&str; 2] = [
        "000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f",
        "f00102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f",
    ];

    #[test]
    fn key_files_are_read_as_people_save_them() {
        let [new, old] = KEYS;
        let ids = |text: &str| parse(text).map(|ring| ring.ids().collect::<Vec<_>>());
        let both = ids(&format!("{new}\n{old}\n")).expect("two keys");
        assert_eq!(both.len(), 2);
        let texts = [
            format!("{new}\n{old}"),
            format!("# the new key\r\n{new}\r\n\r\n  {old}  # until Friday\r\n"),
            format!("\t{}\n{old}\n{new}\n", new.to_uppercase()),
        ];
        for text in texts {
            assert_eq!(ids(&text).as_ref(), Ok(&both), "{text}");
        }
    }

    #[test]
    fn the_library_reads_a_file_with_one_key() {
        let bytes = std::array::from_fn(|at| at as u8);
        for cipher in Cipher::ALL.iter() {
            let Ok(key) = Key::for_cipher(*cipher, &bytes) else { continue };
            let file = write(&key, &bytes).to_string();
            for text in [file.clone(), file.replace('\n', "\r\n"), format!("\n \t{}  # new\n\n", file.trim_end())] {
                assert_eq!(parse(&text), Ok(Keyring::new([key.clone()]).expect("one key")), "{text}");
                assert_eq!(text.parse().as_ref(), Ok(&key), "{text}");
                assert_eq!(format!("\u{feff}{text}").parse().as_ref(), Ok(&key), "{text}");
            }
        }
        assert!(format!("aegis-128l\n{}", KEYS[0]).parse::<Key>().is_ok());
    }

    #[test]
    fn the_library_says_why_a_file_is_not_one_key() {
        let [new, old] = KEYS;
        let cases = [
            ("# nothing yet\n".to_owned(), "not 0 characters; give exactly one key"),
            (format!("# new\n{new}\n# old\n{old}\n"), "not 128 characters; give exactly one key"),
            (format!("# new\n{}\n", &new[1..]), "not 63 characters"),
            (format!("{}\n{}\n", &new[..32], &new[32..]), "not 32 characters"),
            (format!("{new} new\n"), "not 68 characters"),
            (format!("# new\r\nx{}\r\n", &new[1..]), "character 1 of the key is no hexadecimal digit"),
            (format!("# new\nrot13 {new}\n"), "does not know the cipher"),
        ];
        for (text, cause) in cases {
            let error = text.parse::<Key>().expect_err(&text).to_string();
            assert!(error.contains(cause), "{text}: {error}");
        }
    }

    #[test]
    fn errors_name_the_line() {
        let [new, old] = KEYS;
        let five = (b'1'..=b'5').map(|byte| format!("# new\n{byte:02x}{}\n", &old[2..]));
        let cases = [
            ("# nothing yet\n".to_owned(), "there is no key"),
            (format!("{new}\n\n{}\n", &old[1..]), "line 3: a key has 64 hexadecimal digits, not 63 characters"),
            (
                format!("{new} # new\r{old}\r"),
                "line 1: it ends with a carriage return alone; save the file with Unix line ends",
            ),
            (five.collect(), "line 10: there are more than 4 keys; remove those that no node seals with"),
        ];
        for (text, error) in cases {
            assert_eq!(parse(&text).map(drop), Err(error.to_owned()));
        }
    }
}
