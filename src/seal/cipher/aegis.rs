//! AEGIS-128L (RFC 10032), the default cipher, by the crate `aegis`. Its nonce has room for the whole boot id and
//! packet counter, so nothing has to be derived or cached for each sender.
//!
//! A restored virtual machine repeats its counters, and cannot know it. So the key stream depends on the text too, as in SIV
//! (Rogaway and Shrimpton, Eurocrypt 2006): the tag is the MAC of the text, and is then the nonce of the key stream. AEGIS
//! permits a repeated nonce in its MAC. Only a datagram that repeats in every byte is sealed to the same bytes.
//!
//! The crate is used with its C code, which finds out at run time whether the processor has AES instructions. The same
//! crate can do without C (its feature `pure-rust`), but then it uses AES instructions only if they are enabled at
//! compile time. In a build for any x86-64 processor, the Rust code is about 200 times slower.
//! To build for a platform without a C compiler, depend on `aegis` with the feature `pure-rust` in addition to `bruit`.

use aegis::aegis128l::{Aegis128L, Aegis128LMac};
use aegis::aegis256::Aegis256;
use zeroize::Zeroize;

use super::{KEY_LEN, Nonce, TAG_LEN};

/// The nonces with which AEGIS-256 derives the keys of the cipher and the key id from a cluster key.
const SUITE_1: &[u8; 32] = b"bruit suite 1: AEGIS-128L key   ";
const KEY_ID: &[u8; 32] = b"bruit key id                    ";

/// The keys of the MAC and of the key stream, which are derived from a cluster key. They are wiped when they are dropped.
#[derive(Default)]
pub struct Aegis([[u8; 16]; 2]);

impl Drop for Aegis {
    fn drop(&mut self) {
        self.0.zeroize();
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
    derive(key, KEY_ID, &mut byte);
    byte[0]
}

impl Aegis {
    /// Replaces the key by the one that is derived from a cluster key. The new key is written in place, so that no copy
    /// of it stays on the stack.
    pub fn set(&mut self, key: &[u8; KEY_LEN]) {
        derive(key, SUITE_1, self.0.as_flattened_mut());
    }

    pub const fn key(&self) -> &[u8; 16] {
        &self.0[0]
    }

    /// Returns the nonce of the cipher.
    #[cfg(target_arch = "x86_64")]
    fn bytes_of(nonce: &Nonce) -> [u8; 16] {
        // The cipher reads all 16 bytes at once, immediately after they are written. If they were written as two halves, the
        // processor would first have to wait until both are in the cache, for about 10 ns. `black_box` makes the compiler
        // keep them in one register.
        let both: core::arch::x86_64::__m128i = zerocopy::transmute!([nonce.boot, nonce.counter]);
        zerocopy::transmute!(core::hint::black_box(both))
    }

    /// Returns the nonce of the cipher.
    #[cfg(not(target_arch = "x86_64"))]
    fn bytes_of(nonce: &Nonce) -> [u8; 16] {
        (u128::from(nonce.counter) << 64 | u128::from(nonce.boot)).to_le_bytes()
    }

    /// Returns the MAC of a text and its context. All contexts of one nonce have the same length.
    fn mac(&self, nonce: &Nonce, context: &[u8], text: &[u8]) -> Aegis128LMac<TAG_LEN> {
        let mut mac = Aegis128LMac::new_with_nonce(&self.0[0], &Self::bytes_of(nonce));
        mac.update(context);
        mac.update(text);
        mac
    }

    fn apply_key_stream(&self, tag: &[u8; TAG_LEN], text: &mut [u8]) {
        Aegis128L::<TAG_LEN>::new(&self.0[1], tag).stream_xor_in_place(text);
    }

    pub fn seal(&self, nonce: &Nonce, context: &[u8], text: &mut [u8]) -> [u8; TAG_LEN] {
        let tag = self.mac(nonce, context, text).finalize();
        self.apply_key_stream(&tag, text);
        tag
    }

    pub fn open(&self, nonce: &Nonce, context: &[u8], text: &mut [u8], tag: &[u8; TAG_LEN]) -> bool {
        self.apply_key_stream(tag, text);
        let is_authentic = self.mac(nonce, context, text).verify(tag).is_ok();
        if !is_authentic {
            text.zeroize();
        }
        is_authentic
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repeated_nonce_repeats_no_key_stream() {
        let (mut cipher, nonce) = (Aegis::default(), Nonce { boot: 1, counter: 2, sender: 3 });
        cipher.set(&[7; KEY_LEN]);
        let [first, second] = [0, 1].map(|last| {
            let mut text = [0; 96];
            text[95] = last;
            let (tag, sealed) = (cipher.seal(&nonce, &[0; 64], &mut text), text);
            assert!(cipher.open(&nonce, &[0; 64], &mut text, &tag) && text[95] == last);
            sealed
        });
        assert!(first.chunks(16).zip(second.chunks(16)).all(|(a, b)| a != b));
    }
}
