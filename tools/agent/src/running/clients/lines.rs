//! A bounded queue of lines for one reader. If the reader is too slow, newer lines are dropped, and the reader is told
//! how many. The writer never waits.

use std::collections::VecDeque;
use std::sync::mpsc::RecvTimeoutError;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use bruit::Event;

use crate::protocol::event;
use crate::running::threads::locked;
use crate::terminal::output;

/// The most lines that wait for one reader.
const WAITING_MAX: usize = 1_024;
/// The most bytes that wait for one reader. A single longer line is still accepted if nothing else waits.
pub const BYTES_MAX: usize = 4 << 20;

/// An item that can wait in a queue.
pub trait Waiting: Clone {
    /// Returns the bytes that the item takes in memory, besides its slot in the queue.
    fn bytes(&self) -> usize;
}

impl Waiting for Arc<str> {
    fn bytes(&self) -> usize {
        self.len()
    }
}

/// The writing end of a queue.
#[derive(Debug)]
pub struct Writer<T = Arc<str>>(Arc<Queue<T>>);

/// The reading end of a queue. Dropping it drops all waiting items.
#[derive(Debug)]
pub struct Reader<T = Arc<str>>(Arc<Queue<T>>);

#[derive(Debug)]
struct Queue<T> {
    capacity: usize,
    state: Mutex<State<T>>,
    filled: Condvar,
}

#[derive(Debug)]
struct State<T> {
    waiting: VecDeque<T>,
    /// The bytes of all waiting items.
    bytes: usize,
    /// The number of items that were dropped since the newest waiting item was added.
    lost: u64,
    reader_sleeps: bool,
    reader_has_gone: bool,
    writer_has_gone: bool,
}

/// The result of reading from a queue.
#[derive(Debug, PartialEq, Eq)]
pub enum Taken<T> {
    /// The next item in the queue.
    One(T),
    /// The number of items that were dropped between the previous item and the next one.
    Lost(u64),
}

/// Creates a queue of lines and returns its two ends.
pub fn lines() -> (Writer, Reader) {
    queue(WAITING_MAX)
}

/// Creates a queue for at most `capacity` items and returns its two ends.
pub fn queue<T>(capacity: usize) -> (Writer<T>, Reader<T>) {
    let state = State {
        waiting: VecDeque::new(),
        bytes: 0,
        lost: 0,
        reader_sleeps: false,
        reader_has_gone: false,
        writer_has_gone: false,
    };
    let queue = Arc::new(Queue { capacity, state: Mutex::new(state), filled: Condvar::new() });
    (Writer(Arc::clone(&queue)), Reader(queue))
}

impl<T> Queue<T> {
    fn state(&self) -> MutexGuard<'_, State<T>> {
        locked(&self.state)
    }
}

impl<T: Waiting> Writer<T> {
    /// Adds an item. Returns whether the reader still exists.
    pub fn put(&self, one: &T) -> bool {
        self.put_for(one, 1)
    }

    /// Adds an item that counts as `several` lost items if the queue has no room for it. For example, a line that
    /// reports five lost events counts as five. Returns whether the reader still exists.
    pub fn put_for(&self, one: &T, several: u64) -> bool {
        let mut state = self.0.state();
        if state.reader_has_gone || state.writer_has_gone {
            return false;
        }
        let bytes = one.bytes();
        let has_room =
            state.waiting.is_empty() || state.waiting.len() < self.0.capacity && state.bytes + bytes <= BYTES_MAX;
        // After a loss, drop all later items as well until the reader has been told of the loss. Otherwise the reader
        // would receive newer items before the report.
        if state.lost > 0 || !has_room {
            state.lost = state.lost.saturating_add(several);
            return true;
        }
        state.waiting.push_back(one.clone());
        state.bytes += bytes;
        if state.reader_sleeps {
            self.0.filled.notify_one();
        }
        true
    }
}

impl<T> Writer<T> {
    /// Offers the waiting items to `merge`, newest first, until it returns `true`. Returns whether it has. `merge` must
    /// not change the bytes that an item takes.
    pub fn merge_into_waiting(&self, merge: impl FnMut(&mut T) -> bool) -> bool {
        self.0.state().waiting.iter_mut().rev().any(merge)
    }

    /// Whether this writer and `reader` are the two ends of the same queue.
    pub fn is_of(&self, reader: &Reader<T>) -> bool {
        Arc::ptr_eq(&self.0, &reader.0)
    }

    /// Returns the number of bytes that wait to be read.
    pub fn unread_bytes(&self) -> usize {
        self.0.state().bytes
    }
}

impl<T> Reader<T> {
    /// Returns a function with which another thread ends the queue. The items that wait can still be read.
    pub fn closer(&self) -> impl FnOnce() + use<T> {
        let writer = Writer(Arc::clone(&self.0));
        move || drop(writer)
    }
}

impl<T: Waiting> Reader<T> {
    /// Returns the next item, or how many were lost after the previous one.
    ///
    /// # Errors
    /// If no item comes within `patience`, or if the writer has gone and all items have been taken.
    pub fn take(&self, patience: Duration) -> Result<Taken<T>, RecvTimeoutError> {
        let end = Instant::now() + patience;
        let mut state = self.0.state();
        loop {
            if let Some(one) = state.waiting.pop_front() {
                state.bytes -= one.bytes();
                return Ok(Taken::One(one));
            }
            if state.lost > 0 {
                return Ok(Taken::Lost(std::mem::take(&mut state.lost)));
            }
            if state.writer_has_gone {
                return Err(RecvTimeoutError::Disconnected);
            }
            let left = end.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return Err(RecvTimeoutError::Timeout);
            }
            state.reader_sleeps = true;
            state = self.0.filled.wait_timeout(state, left).unwrap_or_else(PoisonError::into_inner).0;
            state.reader_sleeps = false;
        }
    }
}

impl Reader {
    /// Returns the next line. If lines were lost, returns a line that says how many.
    ///
    /// # Errors
    /// If no line comes within `patience`.
    pub fn next(&self, patience: Duration) -> Result<Arc<str>, RecvTimeoutError> {
        Ok(match self.take(patience)? {
            Taken::One(line) => line,
            Taken::Lost(lost) => output::json(&event::document(&Event::Resync { lost })).into(),
        })
    }
}

impl<T> Drop for Writer<T> {
    fn drop(&mut self) {
        self.0.state().writer_has_gone = true;
        self.0.filled.notify_one();
    }
}

impl<T> Drop for Reader<T> {
    fn drop(&mut self) {
        let mut state = self.0.state();
        state.reader_has_gone = true;
        state.waiting = VecDeque::new();
        state.bytes = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_readers_get_a_loss_count() {
        let (writer, reader) = lines();
        let next = || reader.next(Duration::ZERO);
        for n in 0..WAITING_MAX + 3 {
            assert!(writer.put(&n.to_string().into()));
        }
        assert_eq!(next().as_deref(), Ok("0"));
        assert!(writer.put(&"not before the marker".into()));
        for n in 1..WAITING_MAX {
            assert_eq!(next().as_deref(), Ok(n.to_string().as_str()));
        }
        assert!(next().is_ok_and(|line| line.contains(r#""event":"resync","lost":4"#)));
        assert_eq!(next(), Err(RecvTimeoutError::Timeout));
        assert!(writer.put(&"last".into()));
        assert_eq!(next().as_deref(), Ok("last"));
        drop(reader);
        assert!(!writer.put(&"nobody".into()));
    }

    #[test]
    fn lost_markers_add_their_counts() {
        let (writer, reader) = queue::<Arc<str>>(1);
        writer.put(&"the only one with a place".into());
        writer.put_for(&"5000 were lost".into(), 5_000);
        writer.put(&"one more".into());
        assert!(matches!(reader.take(Duration::ZERO), Ok(Taken::One(_))));
        assert_eq!(reader.take(Duration::ZERO), Ok(Taken::Lost(5_001)));
    }

    #[test]
    fn unread_lines_are_limited_by_bytes() {
        let (writer, reader) = lines();
        let half: Arc<str> = "x".repeat(BYTES_MAX / 2).into();
        for _ in 0..3 {
            writer.put(&half);
        }
        assert_eq!(writer.unread_bytes(), BYTES_MAX);
        assert_eq!(reader.take(Duration::ZERO), Ok(Taken::One(Arc::clone(&half))));
        assert_eq!(reader.take(Duration::ZERO), Ok(Taken::One(half)));
        assert_eq!(reader.take(Duration::ZERO), Ok(Taken::Lost(1)));
        writer.put(&"x".repeat(2 * BYTES_MAX).into());
        assert_eq!(writer.unread_bytes(), 2 * BYTES_MAX);
        drop(reader);
        assert_eq!(writer.unread_bytes(), 0, "nothing is kept for a reader that has gone");
    }

    #[test]
    fn new_lines_wake_the_reader() {
        let (writer, reader) = lines();
        let reading = std::thread::spawn(move || reader.next(Duration::from_secs(60)));
        assert!(writer.put(&"good morning".into()));
        assert_eq!(reading.join().expect("no panic").as_deref(), Ok("good morning"));
    }
}
