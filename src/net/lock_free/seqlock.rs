//! A sequence lock over atomic words, which lets readers copy a record at any time. The writer never waits. A reader
//! notices if the record was written during its copy, and then copies it again.
//!
//! The version is odd while the words are being written. A reader that copies during a write gets a mix of old and new
//! words, and sees from the version that it has to copy again. This is no undefined behaviour, because the words are
//! atomics. The fences are those of Boehm, "Can seqlocks get along with programming language memory models?" (2012):
//! with `Relaxed` words, `Release` between the odd version and the words, `Acquire` between the words and the second
//! look at the version.

use core::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use core::time::Duration;

use super::atomic::{AtomicU64, fence, spin_loop, yield_now};

/// The number of attempts before a reader begins to sleep. The writer needs well under a microsecond for a record, so
/// this many failures show that it was preempted.
const TRIES: usize = 1_000;
/// A reader with a higher priority than the writer lets it run only by sleeping.
const SLEEP: Duration = Duration::from_micros(100);

/// Marks the beginning of a write. There must be only one writer, and it must reach [`end`], since readers wait for that.
pub(crate) fn begin(version: &AtomicU64) {
    debug_assert_eq!(version.load(Relaxed) & 1, 0, "the last write has ended");
    version.store(version.load(Relaxed) | 1, Relaxed);
    fence(Release);
}

/// Marks the end of a write.
pub(crate) fn end(version: &AtomicU64) {
    debug_assert_eq!(version.load(Relaxed) & 1, 1, "a write has begun");
    version.store((version.load(Relaxed) | 1) + 1, Release);
}

/// Returns the version before a read, or `None` while a write is going on.
pub(crate) fn before(version: &AtomicU64) -> Option<u64> {
    let seen = version.load(Acquire);
    (seen & 1 == 0).then_some(seen)
}

/// Whether nothing was written since [`before`] returned `seen`.
pub(crate) fn undisturbed(version: &AtomicU64, seen: u64) -> bool {
    fence(Acquire);
    version.load(Relaxed) == seen
}

/// Calls `read` once, unless a write is going on. Returns `None` if a write has disturbed it.
pub(crate) fn try_read<T>(version: &AtomicU64, read: impl FnOnce() -> T) -> Option<T> {
    let seen = before(version)?;
    let value = read();
    undisturbed(version, seen).then_some(value)
}

/// Calls `read` until no write disturbs it. This waits for the writer, so an event loop calls [`try_read`] instead.
pub(crate) fn read<T>(version: &AtomicU64, mut read: impl FnMut() -> T) -> T {
    let mut tries = 0;
    loop {
        if let Some(value) = try_read(version, &mut read) {
            return value;
        }
        tries += 1;
        match tries {
            TRIES.. => std::thread::sleep(SLEEP),
            _ if tries.is_multiple_of(64) => yield_now(),
            _ => spin_loop(),
        }
    }
}

/// Stores `values` into the first words, one value in each.
pub(crate) fn store(words: &[AtomicU64], values: &[u64]) {
    debug_assert!(values.len() <= words.len(), "no value is left out");
    for (word, value) in words.iter().zip(values) {
        word.store(*value, Relaxed);
    }
}

/// Loads as many words as `values` has elements.
pub(crate) fn load(words: &[AtomicU64], values: &mut [u64]) {
    debug_assert!(values.len() <= words.len());
    for (word, value) in words.iter().zip(values) {
        *value = word.load(Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unfinished_writes_are_never_read() {
        let version = AtomicU64::new(0);
        assert_eq!(try_read(&version, || 1), Some(1));
        begin(&version);
        assert_eq!(try_read(&version, || 1), None);
        end(&version);
        assert_eq!(try_read(&version, || 1), Some(1));
    }

    #[test]
    fn a_reader_outlasts_a_preempted_writer() {
        let (version, mut reads) = (AtomicU64::new(0), 0);
        let disturbed_for_long = || {
            reads += 1;
            if reads <= TRIES + 10 {
                begin(&version);
                end(&version);
            }
            reads
        };
        assert_eq!(read(&version, disturbed_for_long), TRIES + 11);
    }

    #[test]
    fn concurrent_writes_repeat_the_read() {
        let version = AtomicU64::new(0);
        let mut reads = 0;
        let got = read(&version, || {
            reads += 1;
            if reads < 3 {
                begin(&version);
                end(&version);
            }
            reads
        });
        assert_eq!(got, 3);
    }
}
