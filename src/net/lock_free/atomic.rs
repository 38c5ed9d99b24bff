//! The atomics and thread calls of the code that loom checks. `tests/loom` replaces this module.

pub(crate) use core::hint::spin_loop;
pub(crate) use core::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, fence};
pub(crate) use std::sync::OnceLock;
pub(crate) use std::thread::{Thread, current, yield_now};

use zerocopy::FromZeros;

pub(crate) use crate::net::driven::park_timeout;

/// Allocates `n` words, all zero. The kernel provides zeroed pages on first use, so words that are never written take
/// no physical memory.
///
/// # Panics
/// When there is not enough memory.
pub(crate) fn zeroed_words(n: usize) -> Box<[AtomicU64]> {
    <[AtomicU64]>::new_box_zeroed_with_elems(n).expect("memory for the limits that are configured")
}
