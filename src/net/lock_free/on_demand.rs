//! Values that the event loop publishes only when a reader asks for them, because they change too often to be published
//! each time.
//!
//! A reader makes a request and wakes the event loop. At the end of its round, the loop writes the values under a
//! [`seqlock`] and marks the request as answered. If the loop hangs, the reader gets the values that were published
//! last.

use core::sync::atomic::Ordering::{Acquire, Relaxed, Release, SeqCst};

use super::atomic::{AtomicU64, zeroed_words};
use super::seqlock;

/// A list of words with one writer, which is refreshed on request.
#[derive(Debug)]
pub(crate) struct OnDemand {
    /// The number of requests so far, and how many of them the last publication has answered.
    requested: AtomicU64,
    answered: AtomicU64,
    version: AtomicU64,
    len: AtomicU64,
    words: Box<[AtomicU64]>,
}

/// A write that ends also if the source of its values panics, so that no reader waits for ever.
struct Writing<'a>(&'a AtomicU64);

impl<'a> Writing<'a> {
    fn begin(version: &'a AtomicU64) -> Self {
        seqlock::begin(version);
        Self(version)
    }
}

impl Drop for Writing<'_> {
    fn drop(&mut self) {
        seqlock::end(self.0);
    }
}

impl OnDemand {
    /// Allocates room for `capacity` words. The list is empty at first.
    pub(crate) fn new(capacity: usize) -> Self {
        let [requested, answered, version, len] = [0; 4].map(AtomicU64::new);
        Self { requested, answered, version, len, words: zeroed_words(capacity) }
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        size_of_val(&*self.words)
    }

    /// Requests fresh values. Returns the number to pass to [`OnDemand::is_answered`].
    pub(crate) fn request(&self) -> u64 {
        self.requested.fetch_add(1, SeqCst) + 1
    }

    /// Whether values were published after this request was made.
    pub(crate) fn is_answered(&self, request: u64) -> bool {
        self.answered.load(Acquire) >= request
    }

    /// Whether a reader waits for fresh values.
    pub(crate) fn is_requested(&self) -> bool {
        self.requested.load(Relaxed) != self.answered.load(Relaxed)
    }

    /// Replaces the list, and answers all requests so far. Only one thread may call this.
    pub(crate) fn publish(&self, mut values: impl Iterator<Item = u64>) {
        let requested = self.requested.load(SeqCst);
        let writing = Writing::begin(&self.version);
        let mut len = 0;
        for (word, value) in self.words.iter().zip(&mut values) {
            word.store(value, Relaxed);
            len += 1;
        }
        debug_assert!(values.next().is_none(), "each value has a word");
        self.len.store(len, Relaxed);
        drop(writing);
        self.answered.store(requested, Release);
    }

    /// Returns the list that was published last.
    pub(crate) fn read(&self) -> Vec<u64> {
        let copy = || self.words[..self.len.load(Relaxed) as usize].iter().map(|word| word.load(Relaxed)).collect();
        seqlock::read(&self.version, copy)
    }
}
