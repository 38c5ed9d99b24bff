//! The key that all nodes of a cluster share, and its id.

#[cfg(feature = "seal")]
pub use text::KeyError;

use core::fmt;
use core::num::NonZeroU8;
use std::sync::Arc;

use super::cipher::{Cipher, Nonce, Secret, TAG_LEN};

/// The id of a [`Key`], which follows from the key. It is not secret: each sealed datagram contains it, so that the
/// receiver knows which of its keys to use. It is printed as two hexadecimal digits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct KeyId(NonZeroU8);

impl KeyId {
    /// Returns the id with this numeric value, or `None` for 0, which stands for "no key" in datagrams.
    #[must_use]
    pub const fn new(id: u8) -> Option<Self> {
        match NonZeroU8::new(id) {
            Some(id) => Some(Self(id)),
            None => None,
        }
    }

    /// Returns the numeric value.
    #[must_use]
    pub const fn get(self) -> u8 {
        self.0.get()
    }
}

impl fmt::Display for KeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:02x}", self.0)
    }
}

impl fmt::Debug for KeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

#[cfg(feature = "serde")]
impl serde::Serialize for KeyId {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

#[cfg(feature = "serde")]
impl<'de> serde::Deserialize<'de> for KeyId {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(serde::de::Error::custom)
    }
}

/// Identifies a [`Key`] among all keys, and reveals nothing about it. It is printed as 16 hexadecimal digits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct KeyFingerprint(pub(crate) u64);

impl fmt::Display for KeyFingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

/// A key that all nodes of a cluster share: 32 random bytes for one [`Cipher`]. An attacker that has the key can read and
/// forge all datagrams of the cluster.
///
/// As text, a key is 64 hexadecimal digits. The name of the cipher and a space precede them, as in `aes-256-gcm 00ff…`,
/// unless it is AEGIS-128L. `parse` also accepts the contents of a key file with one key, as `bruit keygen` writes it.
///
/// Clones share one copy in memory, which is wiped when the last of them is dropped. `Debug` prints only the id. A key
/// cannot be serialized, so that it never ends up in a log or a copy of the settings.
#[derive(Clone)]
pub struct Key {
    id: KeyId,
    secret: Arc<Secret>,
}

impl Key {
    /// Returns the id of the key.
    #[must_use]
    pub const fn id(&self) -> KeyId {
        self.id
    }

    /// Returns the cipher for which the key was made.
    #[must_use]
    pub fn cipher(&self) -> Cipher {
        self.secret.cipher()
    }

    /// Encrypts `text` in place. Returns the tag that authenticates it together with `context`, which is not encrypted.
    pub(crate) fn seal(&self, nonce: &Nonce, context: &[u8], text: &mut [u8]) -> [u8; TAG_LEN] {
        self.secret.seal(nonce, context, text)
    }

    /// Returns 128 bits for the instance with this boot id, which only holders of the key can compute.
    pub(crate) fn secret_of(&self, boot: u64) -> u128 {
        u128::from_le_bytes(self.secret.secret_of(boot))
    }

    /// Returns the fingerprint of the key. Unlike the [id](Key::id), it differs from that of every other key.
    #[must_use]
    pub fn fingerprint(&self) -> KeyFingerprint {
        KeyFingerprint(u128::from_le_bytes(self.secret.fingerprint()) as u64)
    }

    /// Decrypts `text` in place. Returns `false` if the tag is wrong; `text` is erased then.
    pub(crate) fn open(&self, nonce: &Nonce, context: &[u8], text: &mut [u8], tag: &[u8; TAG_LEN]) -> bool {
        self.secret.open(nonce, context, text, tag)
    }
}

impl PartialEq for Key {
    fn eq(&self, other: &Self) -> bool {
        self.id == other.id && *self.secret == *other.secret
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Key({})", self.id)
    }
}

#[cfg(feature = "seal")]
mod text {
    use core::fmt;
    use core::str::FromStr;
    use std::sync::Arc;

    use zeroize::Zeroizing;

    use super::{Key, KeyId};
    use crate::seal::cipher::aegis::{self, Aegis};
    #[cfg(feature = "aes")]
    use crate::seal::cipher::aes::Aes;
    use crate::seal::cipher::{Cipher, KEY_LEN, Secret};

    /// The number of hexadecimal digits in a key.
    const DIGITS: usize = 2 * KEY_LEN;

    /// The reason why a text is no key. The error message never contains the text, because it may be a mistyped key.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
    #[non_exhaustive]
    pub enum KeyError {
        /// The key does not have 64 characters, or the text has no key or several.
        Length {
            /// The number of characters: 0 if there is no key, and those of all keys if there are several.
            got: usize,
        },
        /// A character is no hexadecimal digit.
        NoDigit {
            /// The position of the character, counted from 1.
            at: usize,
        },
        /// All bytes are the same, so this is a placeholder and no random number.
        NotRandom,
        /// The key is for a cipher that this build does not have.
        UnknownCipher,
    }

    impl fmt::Display for KeyError {
        fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            const OTHER: &str = if cfg!(feature = "aes") { " or `aes-256-gcm`" } else { "" };
            match self {
                Self::Length { got } => {
                    let advice = if got % DIGITS == 0 { "; give exactly one key" } else { "" };
                    write!(f, "a key has {DIGITS} hexadecimal digits, not {got} characters{advice}")
                }
                Self::NoDigit { at } => write!(f, "character {at} of the key is no hexadecimal digit"),
                Self::NotRandom => f.write_str("the key consists of equal bytes; a key must be random"),
                Self::UnknownCipher => {
                    write!(f, "this build does not know the cipher before the key; it knows `aegis-128l`{OTHER}")
                }
            }
        }
    }

    impl core::error::Error for KeyError {}

    impl KeyId {
        /// Returns the id for a byte that is derived from a key. The id 0 stands for "no key", so a key whose id would
        /// be 0 gets the id 255.
        fn of(byte: u8) -> Self {
            Self::new(byte).or(Self::new(u8::MAX)).expect("255 is not 0")
        }
    }

    impl Key {
        /// Returns the key for AEGIS-128L with these bytes. The bytes must be random. They must not be a passphrase, or
        /// be derived from one.
        #[must_use]
        pub fn from_bytes(bytes: &[u8; KEY_LEN]) -> Self {
            let key = derive_aegis(bytes);
            wipe_stack();
            key
        }

        /// Draws a new key for AEGIS-128L, for nodes that all run in this process.
        ///
        /// # Errors
        /// If the system has no random bytes to give.
        #[cfg(feature = "net")]
        pub fn random() -> std::io::Result<Self> {
            let mut bytes = Zeroizing::new([0; KEY_LEN]);
            getrandom::fill(&mut *bytes).map_err(|error| std::io::Error::other(error.to_string()))?;
            Ok(Self::from_bytes(&bytes))
        }

        /// Returns the key for a cipher with these bytes. They must be as random as those for [`Key::from_bytes`], and
        /// must not be those of another key.
        ///
        /// # Errors
        /// Returns [`KeyError::UnknownCipher`] if this build does not have the cipher.
        pub fn for_cipher(cipher: Cipher, bytes: &[u8; KEY_LEN]) -> Result<Self, KeyError> {
            match cipher {
                Cipher::Aegis128L => Ok(Self::from_bytes(bytes)),
                #[cfg(feature = "aes")]
                Cipher::Aes256Gcm => {
                    let key = expand_aes(bytes);
                    wipe_stack();
                    Ok(key)
                }
                #[cfg(not(feature = "aes"))]
                Cipher::Aes256Gcm => Err(KeyError::UnknownCipher),
            }
        }
    }

    /// Returns the key for AEGIS-128L. Leaves copies of it on the stack, below the frame of the caller.
    // Not inlined, so that the copies lie where `wipe_stack` reaches them.
    #[inline(never)]
    fn derive_aegis(bytes: &[u8; KEY_LEN]) -> Key {
        let mut secret = Arc::new(Secret::Aegis(Aegis::default()));
        if let Some(Secret::Aegis(key)) = Arc::get_mut(&mut secret) {
            key.set(bytes);
        }
        Key { id: KeyId::of(aegis::id_byte(bytes)), secret }
    }

    /// Returns the key for AES-256-GCM. Leaves copies of it on the stack, below the frame of the caller.
    #[cfg(feature = "aes")]
    // Not inlined, so that the copies lie where `wipe_stack` reaches them.
    #[inline(never)]
    fn expand_aes(bytes: &[u8; KEY_LEN]) -> Key {
        let key = Aes::new(bytes);
        Key { id: KeyId::of(key.id_byte()), secret: Arc::new(Secret::Aes(key)) }
    }

    /// Overwrites the stack that the last call has used. A later value with unused bytes could otherwise carry a copy of
    /// a key from there into the heap, where it would outlast the key.
    // Not inlined, so that its frame lies where the frame of the last call was.
    #[inline(never)]
    fn wipe_stack() {
        const WORDS: usize = 4_096;
        zeroize::Zeroize::zeroize(&mut [0_u64; WORDS][..]);
    }

    impl FromStr for Key {
        type Err = KeyError;

        /// Reads 64 hexadecimal digits, after the name of the cipher if there is one. Upper and lower case are the same.
        ///
        /// As in a key file, a byte order mark, empty lines, blanks around the key and everything after a `#` are skipped.
        fn from_str(text: &str) -> Result<Self, KeyError> {
            // Before the text is split, because a line end may separate the name of the cipher from the digits.
            if let Ok(key) = parse_bare(text) {
                return Ok(key);
            }
            let lines = text.trim_start_matches('\u{feff}').lines();
            let bare = lines.map(|line| line.split('#').next().unwrap_or_default().trim());
            let (mut last, mut count) = (None, 0);
            for line in bare.filter(|line| !line.is_empty()) {
                last = Some(parse_bare(line)?);
                count += 1;
            }
            match last {
                Some(key) if count == 1 => Ok(key),
                Some(_) | None => Err(KeyError::Length { got: count * DIGITS }),
            }
        }
    }

    /// Reads a key that has no comment and no blanks around it.
    fn parse_bare(text: &str) -> Result<Key, KeyError> {
        let (cipher, text) = match text.split_once(char::is_whitespace) {
            // Digits before a blank are a part of the key, and no name of a cipher.
            Some((name, digits)) if !name.bytes().all(|byte| byte.is_ascii_hexdigit()) => {
                let cipher = Cipher::ALL.iter().find(|cipher| cipher.name().eq_ignore_ascii_case(name));
                (*cipher.ok_or(KeyError::UnknownCipher)?, digits.trim_start())
            }
            Some(_) | None => (Cipher::Aegis128L, text),
        };
        let got = text.chars().count();
        if got != DIGITS {
            return Err(KeyError::Length { got });
        }
        let mut bytes = Zeroizing::new([0; KEY_LEN]);
        for (at, char) in text.chars().enumerate() {
            let digit = char.to_digit(16).ok_or(KeyError::NoDigit { at: at + 1 })?;
            bytes[at / 2] = bytes[at / 2] << 4 | digit as u8;
        }
        if bytes.iter().all(|byte| *byte == bytes[0]) {
            return Err(KeyError::NotRandom);
        }
        Key::for_cipher(cipher, &bytes)
    }
}

#[cfg(all(test, feature = "seal"))]
mod tests {
    use super::*;

    #[test]
    fn only_64_digits_are_a_key() {
        let key = |text: &str| text.parse::<Key>();
        let good = "00112233445566778899aabbccddeeff".repeat(2);
        assert_eq!(key(&good), key(&good.to_uppercase()));
        assert_ne!(key(&good), key(&good.replace('1', "2")));
        let cases = [
            ("", KeyError::Length { got: 0 }, "empty"),
            (&good[1..], KeyError::Length { got: 63 }, "a digit is missing"),
            (&good.replace('4', "g"), KeyError::NoDigit { at: 9 }, "g is no digit"),
            (&good.replace("00", "é0"), KeyError::NoDigit { at: 1 }, "characters count, not bytes"),
            (&"7".repeat(64), KeyError::NotRandom, "a placeholder"),
            (&format!("aes {good}"), KeyError::UnknownCipher, "no name of a cipher"),
            (&format!("aegis-128l {}", &good[1..]), KeyError::Length { got: 63 }, "only digits count"),
        ];
        for (text, error, why) in cases {
            assert_eq!(key(text), Err(error), "{why}");
        }
    }

    #[test]
    fn each_cipher_has_keys_of_its_own() {
        let digits = "00112233445566778899aabbccddeeff".repeat(2);
        let key = |cipher: &str| format!("{cipher} {digits}").parse::<Key>();
        assert_eq!(key("aegis-128l"), digits.parse());
        if cfg!(feature = "aes") {
            let aes = key("AES-256-GCM").expect("a key");
            assert_eq!(aes.cipher(), Cipher::Aes256Gcm);
            assert!(Ok(&aes) == key("aes-256-gcm").as_ref() && Ok(aes) != key("aegis-128l"));
        } else {
            assert_eq!(key("aes-256-gcm"), Err(KeyError::UnknownCipher));
        }
    }

    /// Data folders hold both, so they must be the same in every version.
    #[test]
    fn ids_and_fingerprints_never_change() {
        let digits = "000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f";
        for (cipher, expected) in [("aegis-128l", "91 f4e16734349603ed"), ("aes-256-gcm", "d3 a06d7ff3f767fa1e")] {
            let Ok(key) = format!("{cipher} {digits}").parse::<Key>() else { continue };
            assert_eq!(format!("{} {}", key.id(), key.fingerprint()), expected);
        }
    }

    #[test]
    fn keys_are_never_printed() {
        let text = "00112233445566778899aabbccddeeff".repeat(2);
        let key: Key = text.parse().expect("a key");
        assert_eq!(format!("{key:?}"), format!("Key({})", key.id()));
        for wrong in [&text[1..], &text.replace('f', "x")] {
            let error = wrong.parse::<Key>().expect_err("no key");
            assert!(!format!("{error} {error:?}").contains("2233"), "{error:?}");
        }
    }
}
