//! A queue of short records from one worker to the event loop. Neither side ever waits.
//!
//! The loop can close it. Each record is then either one that the loop still takes, or one whose sender is told so.

use core::sync::atomic::AtomicU64;
use core::sync::atomic::Ordering::SeqCst;
use std::sync::Arc;

use rtrb::{Consumer, Producer, RingBuffer};

use crate::net::lock_free::queue::Rejected;
use crate::net::wakeups::loop_waker::{WakeFlag, WakeHandle};

const CLOSED: u64 = 1 << 63;
/// The length of the field that precedes a record, and has its length.
const LEN: usize = size_of::<u16>();

#[derive(Debug, Default)]
struct Common {
    /// The number of records that were queued, and the flag [`CLOSED`].
    count: AtomicU64,
    woken: WakeFlag,
}

/// The worker's end.
#[derive(Debug)]
pub(super) struct Sender {
    ring: Producer<u8>,
    common: Arc<Common>,
    draft: Box<[u8]>,
    waker: WakeHandle,
}

/// The event loop's end.
#[derive(Debug)]
pub(super) struct Receiver {
    ring: Consumer<u8>,
    common: Arc<Common>,
    /// The first record and its length, once it has left the ring.
    first: Box<[u8]>,
    len: Option<usize>,
    /// The number of records that were removed.
    taken: u64,
    /// The number of records that were queued before the lane was closed.
    end: Option<u64>,
    /// The number of records that had been queued at the last [mark](Self::mark).
    marked: u64,
}

/// Makes a lane with room for `records` records of the greatest length.
pub(super) fn lane(records: usize, len_max: usize, waker: WakeHandle) -> (Sender, Receiver) {
    let bytes = records * (LEN + len_max);
    let (mut producer, mut ring) = RingBuffer::new(bytes);
    // Touch all pages now, since a thread can sleep in a page fault.
    producer.write_chunk(bytes).expect("the ring is empty").commit_all();
    ring.read_chunk(bytes).expect("the ring is full").commit_all();
    let common = Arc::<Common>::default();
    let sender = Sender { ring: producer, common: Arc::clone(&common), draft: vec![0; LEN + len_max].into(), waker };
    (sender, Receiver { ring, common, first: vec![0; len_max].into(), len: None, taken: 0, end: None, marked: 0 })
}

impl Sender {
    pub(super) fn is_closed(&self) -> bool {
        self.common.count.load(SeqCst) & CLOSED != 0
    }

    /// Queues the record that consists of these parts, and wakes the event loop unless it knows of earlier ones.
    pub(super) fn push<const N: usize>(&mut self, parts: [&[u8]; N]) -> Result<(), Rejected> {
        if self.is_closed() {
            return Err(Rejected::Closed);
        }
        let mut end = LEN;
        for part in parts {
            self.draft[end..][..part.len()].copy_from_slice(part);
            end += part.len();
        }
        self.draft[..LEN].copy_from_slice(&((end - LEN) as u16).to_le_bytes());
        self.ring.push_entire_slice(&self.draft[..end]).map_err(|_| Rejected::Full)?;
        if self.common.count.fetch_add(1, SeqCst) & CLOSED != 0 {
            return Err(Rejected::Closed);
        }
        if self.common.woken.set() {
            self.waker.wake();
        }
        Ok(())
    }
}

impl Receiver {
    fn queued(&self) -> u64 {
        self.end.unwrap_or_else(|| self.common.count.load(SeqCst))
    }

    /// Returns the number of records that wait.
    pub(super) fn len(&self) -> u64 {
        self.queued() - self.taken
    }

    /// Whether no record waits. Then the next one wakes the event loop.
    pub(super) fn is_idle(&self) -> bool {
        if self.len() == 0 {
            self.common.woken.clear();
        }
        self.len() == 0
    }

    /// Whether the worker is gone, and has left nothing.
    pub(super) fn is_finished(&self) -> bool {
        self.ring.is_abandoned() && self.len() == 0
    }

    /// Marks the records that wait now.
    pub(super) fn mark(&mut self) {
        self.marked = self.queued();
    }

    pub(super) const fn has_marked(&self) -> bool {
        self.taken < self.marked
    }

    /// Refuses all further records.
    pub(super) fn close(&mut self) {
        self.end.get_or_insert_with(|| self.common.count.fetch_or(CLOSED, SeqCst));
    }

    /// Returns the next record, which stays the first until [`Self::remove_first`].
    pub(super) fn first(&mut self) -> Option<&[u8]> {
        if self.len.is_none() && self.len() > 0 {
            let mut len = [0; LEN];
            self.ring.pop_entire_slice(&mut len).expect("a record is counted after it is queued");
            let len = *self.len.insert(u16::from_le_bytes(len).into());
            self.ring.pop_entire_slice(&mut self.first[..len]).expect("a record is queued as a whole");
        }
        Some(&self.first[..self.len?])
    }

    pub(super) const fn remove_first(&mut self) {
        self.len = None;
        self.taken += 1;
    }
}

impl Drop for Receiver {
    fn drop(&mut self) {
        self.close();
    }
}
