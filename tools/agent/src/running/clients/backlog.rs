//! The encoded rumors that wait for one subscriber, up to a limit in bytes. If the subscriber is too slow, newer rumors are
//! dropped, and it is told how many. The writer never waits.

use std::collections::VecDeque;
use std::sync::{Condvar, Mutex, PoisonError};
use std::time::Instant;

use super::lines::Taken;
use crate::running::threads::locked;

/// The size of the pieces in which the bytes are kept and written to the socket.
const CHUNK: usize = 64 << 10;

/// A queue of bytes from one thread to another.
#[derive(Debug)]
pub struct Backlog {
    bytes_max: usize,
    state: Mutex<State>,
    filled: Condvar,
}

#[derive(Debug, Default)]
struct State {
    /// The waiting bytes. All chunks but the last are full, so an item may lie in several.
    chunks: VecDeque<Chunk>,
    /// An empty chunk that the reader has given back.
    spare: Vec<u8>,
    bytes: usize,
    /// The number of rumors that were dropped after the waiting ones.
    lost: u64,
    /// Since when bytes wait and the reader has taken none.
    unread_since: Option<Instant>,
    reader_sleeps: bool,
    is_closed: bool,
    is_cut: bool,
}

#[derive(Debug)]
struct Chunk {
    bytes: Vec<u8>,
    /// The number of first bytes that belong to an item which begins in an earlier chunk.
    continued: usize,
    /// The number of rumors that the items which begin in this chunk stand for.
    rumors: u64,
}

impl Backlog {
    /// Creates a queue for `bytes_max` bytes. A single longer item is still accepted if nothing else waits.
    pub fn new(bytes_max: usize) -> Self {
        Self { bytes_max, state: Mutex::default(), filled: Condvar::new() }
    }

    /// Adds items. Each comes with the number of rumors that are lost if there is no room for it.
    pub fn put<'a>(&self, items: impl Iterator<Item = (&'a [u8], u64)>) {
        let mut state = locked(&self.state);
        if state.is_closed {
            return;
        }
        for (item, rumors) in items {
            // After a loss, drop all later items as well until the reader has been told of the loss. Otherwise the
            // reader would receive newer items before the report.
            if state.lost > 0 || state.bytes > 0 && state.bytes + item.len() > self.bytes_max {
                state.lost = state.lost.saturating_add(rumors);
            } else {
                state.append(item, rumors);
            }
        }
        if state.bytes > 0 {
            state.unread_since.get_or_insert_with(Instant::now);
        }
        let wakes = state.bytes > 0 && std::mem::take(&mut state.reader_sleeps);
        drop(state);
        if wakes {
            self.filled.notify_one();
        }
    }

    /// Waits for the next bytes, or the number of rumors that were lost after the previous ones. Returns `None` if the
    /// queue is closed and empty. The memory of `spare` is reused.
    pub fn take(&self, spare: Vec<u8>) -> Option<Taken<Vec<u8>>> {
        let mut state = locked(&self.state);
        if state.spare.capacity() == 0 {
            state.spare = spare;
            state.spare.clear();
        }
        let sleeps = |state: &mut State| {
            state.reader_sleeps = state.bytes == 0 && state.lost == 0 && !state.is_closed;
            state.reader_sleeps
        };
        state = self.filled.wait_while(state, sleeps).unwrap_or_else(PoisonError::into_inner);
        if let Some(chunk) = state.chunks.pop_front() {
            state.bytes -= chunk.bytes.len();
            state.unread_since = (state.bytes > 0).then(Instant::now);
            return Some(Taken::One(chunk.bytes));
        }
        match std::mem::take(&mut state.lost) {
            0 => None,
            lost => Some(Taken::Lost(lost)),
        }
    }

    /// Accepts no more items. Those that wait can still be read.
    pub fn close(&self) {
        locked(&self.state).is_closed = true;
        self.filled.notify_one();
    }

    /// Counts the items that wait as lost. An item of which a part was taken stays.
    pub fn shed(&self) {
        locked(&self.state).shed();
    }

    /// Returns since when the reader has left bytes unread, unless they were shed.
    pub fn unread_since(&self) -> Option<Instant> {
        locked(&self.state).unread_since
    }

    /// Sheds the items that wait, and accepts no more.
    pub fn cut(&self) {
        let mut state = locked(&self.state);
        state.shed();
        (state.is_closed, state.is_cut) = (true, true);
        self.filled.notify_one();
    }

    /// Whether [`Backlog::cut`] was called.
    pub fn is_cut(&self) -> bool {
        locked(&self.state).is_cut
    }

    /// Returns the number of bytes that wait to be read.
    pub fn unread_bytes(&self) -> usize {
        locked(&self.state).bytes
    }
}

impl State {
    fn shed(&mut self) {
        self.unread_since = None;
        let mut continues = true;
        for mut chunk in std::mem::take(&mut self.chunks) {
            self.lost = self.lost.saturating_add(chunk.rumors);
            let kept = if continues { chunk.continued } else { 0 };
            continues &= kept == chunk.bytes.len();
            self.bytes -= chunk.bytes.len() - kept;
            chunk.bytes.truncate(kept);
            if kept > 0 {
                self.chunks.push_back(Chunk { rumors: 0, ..chunk });
            }
        }
    }

    fn append(&mut self, item: &[u8], rumors: u64) {
        self.bytes += item.len();
        let mut rest = item;
        while !rest.is_empty() {
            match self.chunks.back_mut() {
                Some(last) if last.bytes.len() < CHUNK => {
                    let (fitting, later) = rest.split_at(rest.len().min(CHUNK - last.bytes.len()));
                    last.bytes.extend_from_slice(fitting);
                    if rest.len() == item.len() {
                        last.rumors = last.rumors.saturating_add(rumors);
                    } else {
                        last.continued = fitting.len();
                    }
                    rest = later;
                }
                Some(_) | None => {
                    self.spare.reserve_exact(CHUNK);
                    self.chunks.push_back(Chunk { bytes: std::mem::take(&mut self.spare), continued: 0, rumors: 0 });
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn next(backlog: &Backlog) -> Option<Taken<Vec<u8>>> {
        backlog.take(b"old".to_vec())
    }

    #[test]
    fn losses_are_reported_in_their_place() {
        let backlog = Backlog::new(5);
        backlog.put([(&b"abc"[..], 1), (b"de", 1), (b"f", 1), (b"40 were lost", 40)].into_iter());
        assert_eq!((backlog.unread_bytes(), next(&backlog)), (5, Some(Taken::One(b"abcde".to_vec()))));
        backlog.put([(&b"g"[..], 1)].into_iter());
        assert_eq!(next(&backlog), Some(Taken::Lost(42)));
        assert_eq!(backlog.unread_bytes(), 0);
        backlog.put([(&b"longer than the limit"[..], 1)].into_iter());
        backlog.close();
        backlog.put([(&b"late"[..], 1)].into_iter());
        assert_eq!(next(&backlog), Some(Taken::One(b"longer than the limit".to_vec())));
        assert_eq!(next(&backlog), None);
    }

    #[test]
    fn memory_follows_the_bytes() {
        let backlog = Backlog::new(3 * CHUNK);
        let all: Vec<u8> = (0..3 * CHUNK).map(|at| (at % 251) as u8).collect();
        backlog.put(all.chunks(CHUNK / 2 + 1).map(|item| (item, 1)));
        assert_eq!(locked(&backlog.state).chunks.iter().map(|chunk| chunk.bytes.capacity()).sum::<usize>(), all.len());
        assert!(all.chunks(CHUNK).all(|chunk| next(&backlog) == Some(Taken::One(chunk.to_vec()))));
    }

    #[test]
    fn a_cut_completes_the_item_that_was_begun() {
        let backlog = Backlog::new(9 * CHUNK);
        let long = vec![7; 2 * CHUNK + 5];
        backlog.put([(&long[..], 1), (b"a", 1), (&long, 1), (b"40 were lost", 40)].into_iter());
        assert_eq!(next(&backlog), Some(Taken::One(vec![7; CHUNK])));
        backlog.cut();
        let rest = [Taken::One(vec![7; CHUNK]), Taken::One(vec![7; 5]), Taken::Lost(42)];
        assert!(std::iter::from_fn(|| next(&backlog)).eq(rest) && backlog.unread_bytes() == 0);
    }

    #[test]
    fn new_items_wake_the_reader() {
        let backlog = Backlog::new(5);
        std::thread::scope(|scope| {
            let reading = scope.spawn(|| backlog.take(Vec::new()));
            backlog.put([(&b"up"[..], 1)].into_iter());
            assert_eq!(reading.join().expect("no panic"), Some(Taken::One(b"up".to_vec())));
        });
    }
}
