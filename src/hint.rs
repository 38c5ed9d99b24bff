//! Tells the compiler which branches are rare.
//!
//! The compiler then puts the code of the usual case in one straight line. This matters most after a thread has slept,
//! when the processor has forgotten both the code and where its branches lead.

/// Marks the branch in which it is called as rare. `core::hint::cold_path` does the same from Rust 1.95 on.
#[cold]
#[inline(always)]
pub(crate) const fn cold_path() {}
