//! Copies bytes to and from atomic words, so that a copy that races with a write is no undefined behaviour.

use core::sync::atomic::Ordering::Relaxed;

use super::atomic::AtomicU64;

pub(crate) const WORD: usize = size_of::<u64>();

/// Copies bytes into the first of these words. There must be enough words.
pub(crate) fn store_bytes(words: &[AtomicU64], bytes: &[u8]) {
    let (whole, rest) = bytes.as_chunks::<WORD>();
    for (word, bytes) in words.iter().zip(whole) {
        word.store(u64::from_le_bytes(*bytes), Relaxed);
    }
    if !rest.is_empty() {
        words[whole.len()].store(word_of(rest), Relaxed);
    }
}

/// Fills `into` with the bytes of the first of these words. There must be enough words.
pub(crate) fn load_bytes(words: &[AtomicU64], into: &mut [u8]) {
    // Copy whole words first. Their length is known to the compiler, so each takes one instruction and no call.
    let (whole, rest) = into.as_chunks_mut::<WORD>();
    for (word, bytes) in words.iter().zip(&mut *whole) {
        *bytes = word.load(Relaxed).to_le_bytes();
    }
    if !rest.is_empty() {
        rest.copy_from_slice(&words[whole.len()].load(Relaxed).to_le_bytes()[..rest.len()]);
    }
}

fn word_of(bytes: &[u8]) -> u64 {
    let mut word = [0; WORD];
    word[..bytes.len()].copy_from_slice(bytes);
    u64::from_le_bytes(word)
}
