//! The ciphers that can seal datagrams. `docs/spec/wire.md` specifies how they are used.

#[cfg(feature = "seal")]
pub(super) mod aegis;
#[cfg(feature = "aes")]
pub(super) mod aes;

use super::Salt;
use crate::types::closed_enum;
#[cfg(feature = "seal")]
use aegis::Aegis;
#[cfg(feature = "aes")]
use aes::Aes;

/// The length of the tag that proves that a datagram is authentic, in bytes.
pub const TAG_LEN: usize = 16;
/// The number of random bytes of a cluster key.
#[cfg(feature = "seal")]
pub const KEY_LEN: usize = 32;

closed_enum! {
    /// The cipher for which a [`Key`](super::key::Key) is made.
    #[non_exhaustive]
    Cipher {
        /// AEGIS-128L (RFC 10032), the default.
        Aegis128L = "aegis-128l",
        /// AES-256-GCM (NIST SP 800-38D), for those who must use approved ciphers. For a short datagram, it takes
        /// longer. A key for it can only be made with the feature `aes`.
        Aes256Gcm = "aes-256-gcm",
    }
}

impl Cipher {
    /// Returns the instructions that this processor lacks to run the cipher at full speed: `AES` or `AVX`.
    #[doc(hidden)]
    #[must_use]
    pub fn missing_instructions(self) -> Option<&'static str> {
        core::cfg_select! {
            any(target_arch = "x86", target_arch = "x86_64") => {
                self.missing_of(std::is_x86_feature_detected!("aes"), std::is_x86_feature_detected!("avx"))
            }
            target_arch = "aarch64" => self.missing_of(std::arch::is_aarch64_feature_detected!("aes"), true),
            _ => self.missing_of(true, true),
        }
    }

    /// The crate `aegis` uses the AES instructions of x86 only together with AVX.
    const fn missing_of(self, has_aes: bool, has_avx: bool) -> Option<&'static str> {
        match self {
            Self::Aegis128L | Self::Aes256Gcm if !has_aes => Some("AES"),
            Self::Aegis128L if !has_avx => Some("AVX"),
            Self::Aegis128L | Self::Aes256Gcm => None,
        }
    }
}

/// The values that make a datagram different from all others that are sealed with the same key.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(not(feature = "aes"), expect(dead_code, reason = "the nonces of other ciphers are shorter"))]
pub struct Nonce {
    /// The boot id of the sender, a random number.
    pub boot: u64,
    /// The whole packet counter of the sender, which never repeats under one boot id.
    pub counter: u64,
    /// The node id of the sender.
    pub sender: u64,
    /// Sets apart the copies of one instance, which have the same boot id and counters.
    pub salt: Salt,
}

#[cfg(feature = "seal")]
impl Nonce {
    /// Returns the 128 bits of the nonce. The second word never repeats within an instance, whatever its salts are. It
    /// begins at the boot id, so that other instances hardly ever reach the same values. Without salt, the first word
    /// sets instances apart.
    const fn words(&self) -> [u64; 2] {
        [self.boot ^ self.salt.0, self.boot.wrapping_add(self.counter)]
    }
}

/// The nonce and the text that are authenticated for the fingerprint of a key. Data folders hold fingerprints, so these
/// never change.
#[cfg(feature = "seal")]
const FINGERPRINT: (Nonce, &[u8]) =
    (Nonce { boot: 0, counter: u64::MAX, sender: 0, salt: Salt(0) }, b"bruit key fingerprint");

/// The key of a cipher. Without the feature `seal` no key can exist, so this type has no values.
#[cfg_attr(feature = "aes", expect(clippy::large_enum_variant, reason = "a node has at most four keys"))]
pub enum Secret {
    #[cfg(feature = "seal")]
    Aegis(Aegis),
    #[cfg(feature = "aes")]
    Aes(Aes),
}

#[cfg_attr(not(feature = "seal"), expect(unused_variables, reason = "there is no key"))]
impl Secret {
    /// Encrypts `text` in place. Returns the tag that authenticates it together with `context`, which is not encrypted.
    /// No two calls with one key may have the same nonce.
    pub fn seal(&self, nonce: &Nonce, context: &[u8], text: &mut [u8]) -> [u8; TAG_LEN] {
        match *self {
            #[cfg(feature = "seal")]
            Self::Aegis(ref key) => key.seal(nonce, context, text),
            #[cfg(feature = "aes")]
            Self::Aes(ref key) => key.seal(nonce, context, text),
        }
    }

    /// Checks the tag and decrypts `text` in place. If the tag is wrong, returns `false`, and `text` is erased.
    #[must_use]
    pub fn open(&self, nonce: &Nonce, context: &[u8], text: &mut [u8], tag: &[u8; TAG_LEN]) -> bool {
        match *self {
            #[cfg(feature = "seal")]
            Self::Aegis(ref key) => key.open(nonce, context, text, tag),
            #[cfg(feature = "aes")]
            Self::Aes(ref key) => key.open(nonce, context, text, tag),
        }
    }

    /// Derives 128 secret bits for the instance with this boot id.
    pub fn secret_of(&self, boot: u64) -> [u8; 16] {
        match *self {
            #[cfg(feature = "seal")]
            Self::Aegis(ref key) => key.secret_of(boot),
            #[cfg(feature = "aes")]
            Self::Aes(ref key) => key.secret_of(boot),
        }
    }

    /// Returns bits that identify the key, and reveal nothing about it.
    pub fn fingerprint(&self) -> [u8; TAG_LEN] {
        match *self {
            #[cfg(feature = "seal")]
            Self::Aegis(ref key) => key.fingerprint(),
            #[cfg(feature = "aes")]
            Self::Aes(ref key) => key.seal(&FINGERPRINT.0, FINGERPRINT.1, &mut []),
        }
    }

    /// Returns the cipher of the key.
    pub const fn cipher(&self) -> Cipher {
        match *self {
            #[cfg(feature = "seal")]
            Self::Aegis(_) => Cipher::Aegis128L,
            #[cfg(feature = "aes")]
            Self::Aes(_) => Cipher::Aes256Gcm,
        }
    }
}

impl PartialEq for Secret {
    fn eq(&self, other: &Self) -> bool {
        match (self, other) {
            #[cfg(feature = "seal")]
            (Self::Aegis(one), Self::Aegis(other)) => is_same(one.key(), other.key()),
            #[cfg(feature = "aes")]
            (Self::Aes(one), Self::Aes(other)) => is_same(one.key(), other.key()),
            #[cfg(any(feature = "aes", not(feature = "seal")))]
            _ => false,
        }
    }
}

/// Compares all bytes of two keys, so that the time taken does not reveal where they first differ.
#[cfg(feature = "seal")]
fn is_same<const N: usize>(one: &[u8; N], other: &[u8; N]) -> bool {
    one.iter().zip(other).fold(0, |differs, (a, b)| differs | (a ^ b)) == 0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_default_cipher_needs_avx() {
        let cases =
            [(true, true, None, None), (true, false, Some("AVX"), None), (false, true, Some("AES"), Some("AES"))];
        for (has_aes, has_avx, aegis, gcm) in cases {
            assert_eq!(Cipher::Aegis128L.missing_of(has_aes, has_avx), aegis);
            assert_eq!(Cipher::Aes256Gcm.missing_of(has_aes, has_avx), gcm);
        }
    }
}
