//! The atomics of the code that loom checks. `models/loom` compiles that code with its own version of this module.

pub(crate) use core::hint::spin_loop;
pub(crate) use core::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, fence};
pub(crate) use std::thread::yield_now;

use zerocopy::FromZeros;

/// Allocates `n` words, all zero. The kernel provides zeroed pages on first use, so words that are never written take
/// no physical memory.
///
/// # Panics
/// When there is not enough memory.
pub(crate) fn zeroed_words(n: usize) -> Box<[AtomicU64]> {
    <[AtomicU64]>::new_box_zeroed_with_elems(n).expect("memory for the limits that are configured")
}
