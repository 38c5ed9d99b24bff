//! Tells the compiler which branches are rare.
//!
//! The compiler then puts the code of the usual case in one straight line. This matters most after a thread has slept,
//! when the instruction cache and the branch predictor are cold.

/// Marks the branch in which it is called as rare. `core::hint::cold_path` does the same from Rust 1.95 on.
#[cold]
#[inline(always)]
pub(crate) const fn cold_path() {}
