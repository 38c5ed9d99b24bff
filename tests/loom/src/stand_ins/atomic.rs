//! Replaces `src/net/lock_free/atomic.rs`.
//!
//! Two parts of loom's memory model are weaker than Rust's, and would report executions that cannot occur:
//!
//! - Loom treats `SeqCst` accesses as acquire and release. So a fence is put between a `SeqCst` write and the next
//!   `SeqCst` read of the same thread. If one of the two is weakened, there is no fence.
//! - Loom does not order a store with a concurrent read-modify-write. So flags store by swapping.

use std::cell::Cell;
use std::sync::atomic::Ordering::{self, Relaxed, Release, SeqCst};

pub(crate) use loom::hint::spin_loop;
pub(crate) use loom::sync::atomic::{AtomicUsize, fence};
pub(crate) use loom::thread::yield_now;

pub(crate) use super::parking::{OnceLock, Thread, current, park_timeout};

loom::thread_local! {
    /// Whether this thread has made a `SeqCst` write since its last `SeqCst` read.
    static HAS_WRITTEN: Cell<bool> = Cell::new(false);
}

fn read<T>(order: Ordering, access: impl FnOnce() -> T) -> T {
    if order == SeqCst && HAS_WRITTEN.with(Cell::take) {
        fence(SeqCst);
    }
    access()
}

fn write<T>(order: Ordering, access: impl FnOnce() -> T) -> T {
    if order == SeqCst {
        HAS_WRITTEN.with(|has_written| has_written.set(true));
    }
    access()
}

fn read_and_write<T>(order: Ordering, access: impl FnOnce() -> T) -> T {
    read(order, || write(order, access))
}

pub(crate) fn zeroed_words(n: usize) -> Box<[AtomicU64]> {
    (0..n).map(|_| AtomicU64::new(0)).collect()
}

#[derive(Debug, Default)]
pub(crate) struct AtomicBool(loom::sync::atomic::AtomicBool);

impl AtomicBool {
    pub(crate) fn new(value: bool) -> Self {
        Self(loom::sync::atomic::AtomicBool::new(value))
    }

    pub(crate) fn load(&self, order: Ordering) -> bool {
        read(order, || self.0.load(order))
    }

    pub(crate) fn store(&self, value: bool, order: Ordering) {
        // A store acquires nothing.
        write(order, || self.0.swap(value, if order == Relaxed { Relaxed } else { Release }));
    }

    pub(crate) fn swap(&self, value: bool, order: Ordering) -> bool {
        read_and_write(order, || self.0.swap(value, order))
    }
}

#[derive(Debug, Default)]
pub(crate) struct AtomicU64(loom::sync::atomic::AtomicU64);

impl AtomicU64 {
    pub(crate) fn new(value: u64) -> Self {
        Self(loom::sync::atomic::AtomicU64::new(value))
    }

    pub(crate) fn load(&self, order: Ordering) -> u64 {
        read(order, || self.0.load(order))
    }

    pub(crate) fn store(&self, value: u64, order: Ordering) {
        write(order, || self.0.store(value, order));
    }

    pub(crate) fn swap(&self, value: u64, order: Ordering) -> u64 {
        read_and_write(order, || self.0.swap(value, order))
    }

    pub(crate) fn fetch_add(&self, value: u64, order: Ordering) -> u64 {
        read_and_write(order, || self.0.fetch_add(value, order))
    }

    pub(crate) fn fetch_or(&self, value: u64, order: Ordering) -> u64 {
        read_and_write(order, || self.0.fetch_or(value, order))
    }

    pub(crate) fn fetch_and(&self, value: u64, order: Ordering) -> u64 {
        read_and_write(order, || self.0.fetch_and(value, order))
    }

    pub(crate) fn compare_exchange(&self, old: u64, new: u64, order: Ordering, failure: Ordering) -> Result<u64, u64> {
        read_and_write(order, || self.0.compare_exchange(old, new, order, failure))
    }
}
