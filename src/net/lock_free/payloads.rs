//! Holds payloads in atomic words, so that no lock is held while one is copied, and a copy that races with a write is no
//! undefined behaviour.
//!
//! [`Payloads`] has one for each slot of a [queue](super::queue), in a slab that is allocated at start. The queue orders
//! the accesses of the two threads.

use core::sync::atomic::Ordering::Relaxed;

use super::atomic::{AtomicU64, zeroed_words};

/// Slots for payloads of limited length.
#[derive(Debug)]
pub(crate) struct Payloads {
    words: Box<[AtomicU64]>,
    /// The length of a slot in words.
    stride: usize,
}

impl Payloads {
    /// Makes `slots` slots for payloads of at most `len_max` bytes.
    pub(crate) fn new(slots: usize, len_max: usize) -> Self {
        let stride = len_max.div_ceil(WORD);
        Self { words: zeroed_words(slots * stride), stride }
    }

    pub(crate) const fn memory_bytes(slots: usize, len_max: usize) -> usize {
        slots * len_max.div_ceil(WORD) * WORD
    }

    /// Copies a payload into a slot, and returns its length.
    pub(crate) fn put(&self, slot: usize, payload: &[u8]) -> usize {
        debug_assert!(payload.len() <= self.stride * WORD, "longer ones are refused before");
        store_bytes(&self.words[slot * self.stride..], payload);
        payload.len()
    }

    /// Copies the payload in a slot into a buffer of its length.
    pub(crate) fn take(&self, slot: usize, into: &mut [u8]) {
        load_bytes(&self.words[slot * self.stride..], into);
    }
}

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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::net::lock_free::queue::Queue;

    fn taken(payloads: &Payloads, slot: usize, len: usize) -> Vec<u8> {
        let mut bytes = vec![0xff; len];
        payloads.take(slot, &mut bytes);
        bytes
    }

    #[test]
    fn payloads_are_read_unchanged() {
        for len_max in [0, 1, 7, 8, 9, 1_024] {
            let payloads = Payloads::new(2, len_max);
            for len in (0..=len_max.min(20)).chain([len_max]) {
                let both = [0, 1].map(|slot| (0..len).map(|i| (i + len + slot) as u8).collect::<Vec<_>>());
                assert_eq!([1, 0].map(|slot| payloads.put(slot, &both[slot])), [len; 2]);
                assert_eq!([0, 1].map(|slot| taken(&payloads, slot, len)), both);
            }
        }
    }

    #[test]
    fn threads_never_see_torn_payloads() {
        let (payloads, queue) = (Payloads::new(3, 64), Queue::new(3));
        let n: u64 = if cfg!(miri) { 200 } else { 5_000 };
        std::thread::scope(|scope| {
            scope.spawn(|| {
                for sent in 0..n {
                    while queue.push(|slot| payloads.put(slot, &[sent as u8; 61])).is_err() {
                        std::thread::yield_now();
                    }
                }
            });
            let mut wrong = 0;
            for nth in 0..n {
                while queue.is_empty() {
                    std::thread::yield_now();
                }
                wrong +=
                    usize::from(queue.pop_with(|slot, len| taken(&payloads, slot, len)) != Some(vec![nth as u8; 61]));
            }
            assert_eq!(wrong, 0);
        });
    }
}
