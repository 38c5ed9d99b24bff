//! The AEAD AEGIS-128L (RFC 10032), the default cipher, by the crate `aegis`. Its nonce has room for the whole boot id
//! and packet counter, so nothing has to be derived or cached for each sender.
//!
//! The crate is used with its C code, which finds out at run time whether the processor has AES instructions. The same
//! crate can do without C (its feature `pure-rust`), but then it uses AES instructions only if they are enabled at
//! compile time. In a build for any x86-64 processor, the Rust code is about 200 times slower.
//! To build for a platform without a C compiler, depend on `aegis` with the feature `pure-rust` in addition to `bruit`.

use aegis::aegis128l::{Aegis128L, Aegis128LMac};
use aegis::aegis256::Aegis256;
use zeroize::Zeroize;

use super::{FINGERPRINT, KEY_LEN, Nonce, TAG_LEN};

/// The nonces with which AEGIS-256 derives the values for each purpose from a cluster key. Data folders hold ids and
/// fingerprints, so the last two never change.
const FOR_DATAGRAMS: &[u8; 32] = b"bruit datagrams                 ";
const FOR_SECRETS: &[u8; 32] = b"bruit secrets of instances      ";
const FOR_FINGERPRINT: &[u8; 32] = b"bruit suite 1: AEGIS-128L key   ";
const FOR_ID: &[u8; 32] = b"bruit key id                    ";

/// The keys that are derived from a cluster key, one for each purpose. They are wiped when they are dropped.
#[derive(Default)]
pub struct Aegis {
    for_datagrams: [u8; 16],
    for_secrets: [u8; 16],
    for_fingerprint: [u8; 16],
}

impl Drop for Aegis {
    fn drop(&mut self) {
        self.for_datagrams.zeroize();
        self.for_secrets.zeroize();
        self.for_fingerprint.zeroize();
    }
}

/// Fills `bytes` with pseudorandom bytes, which depend only on the cluster key and a label. They reveal nothing about
/// the key, nor about the bytes for other labels.
fn derive(key: &[u8; KEY_LEN], label: &[u8; 32], bytes: &mut [u8]) {
    Aegis256::<16>::new(key, label).stream(bytes);
}

/// Returns a byte that is derived from a cluster key, and serves as the id of the key unless it is 0.
pub fn id_byte(key: &[u8; KEY_LEN]) -> u8 {
    let mut byte = [0];
    derive(key, FOR_ID, &mut byte);
    byte[0]
}

impl Aegis {
    /// Replaces the keys by those that are derived from a cluster key. They are written in place, so that no copy of
    /// them stays on the stack.
    pub fn set(&mut self, key: &[u8; KEY_LEN]) {
        derive(key, FOR_DATAGRAMS, &mut self.for_datagrams);
        derive(key, FOR_SECRETS, &mut self.for_secrets);
        derive(key, FOR_FINGERPRINT, &mut self.for_fingerprint);
    }

    pub const fn key(&self) -> &[u8; 16] {
        &self.for_datagrams
    }

    /// Returns the nonce of the cipher.
    #[cfg(target_arch = "x86_64")]
    fn bytes_of(nonce: &Nonce) -> [u8; 16] {
        // The cipher reads all 16 bytes at once, immediately after they are written. If they were written as two halves, the
        // processor would first have to wait until both are in the cache, for about 10 ns. `black_box` makes the compiler
        // keep them in one register.
        let both: core::arch::x86_64::__m128i = zerocopy::transmute!(nonce.words());
        zerocopy::transmute!(core::hint::black_box(both))
    }

    /// Returns the nonce of the cipher.
    #[cfg(not(target_arch = "x86_64"))]
    fn bytes_of(nonce: &Nonce) -> [u8; 16] {
        zerocopy::transmute!(nonce.words().map(u64::to_le_bytes))
    }

    fn cipher(&self, nonce: &Nonce) -> Aegis128L<TAG_LEN> {
        Aegis128L::new(&self.for_datagrams, &Self::bytes_of(nonce))
    }

    pub fn seal(&self, nonce: &Nonce, context: &[u8], text: &mut [u8]) -> [u8; TAG_LEN] {
        self.cipher(nonce).encrypt_in_place(text, context)
    }

    pub fn open(&self, nonce: &Nonce, context: &[u8], text: &mut [u8], tag: &[u8; TAG_LEN]) -> bool {
        self.cipher(nonce).decrypt_in_place(text, tag, context).is_ok()
    }

    pub fn secret_of(&self, boot: u64) -> [u8; 16] {
        let mut secret = [0; 16];
        Aegis128L::<TAG_LEN>::new(&self.for_secrets, &u128::from(boot).to_le_bytes()).stream(&mut secret);
        secret
    }

    pub fn fingerprint(&self) -> [u8; TAG_LEN] {
        let (nonce, text) = FINGERPRINT;
        let mut mac = Aegis128LMac::new_with_nonce(&self.for_fingerprint, &Self::bytes_of(&nonce));
        mac.update(text);
        mac.finalize()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::seal::Salt;

    /// Test vector 1 of the RFC for AEGIS-128L.
    #[test]
    fn the_cipher_is_that_of_the_rfc() {
        let mut cipher = Aegis::default();
        cipher.for_datagrams[..2].copy_from_slice(&[0x10, 0x01]);
        let boot = u64::from_le_bytes([0x10, 0x00, 0x02, 0, 0, 0, 0, 0]);
        let (nonce, mut text) = (Nonce { boot, counter: boot.wrapping_neg(), sender: 0, salt: Salt(0) }, [0; 16]);
        let tag = cipher.seal(&nonce, &[], &mut text);
        assert_eq!(u128::from_be_bytes(text), 0xc1c0_e58b_d913_006f_eba0_0f4b_3cc3_594e);
        assert_eq!(u128::from_be_bytes(tag), 0xabe0_ece8_0c24_868a_226a_35d1_6bda_e37a);
    }
}
