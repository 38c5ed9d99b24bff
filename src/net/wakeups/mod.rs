//! How one thread wakes another, and how a thread waits.
//!
//! | sleeping thread | sleeps on | file |
//! |---|---|---|
//! | event loop | the selector (epoll) | `loop_waker.rs` |
//! | reader, caller, or helper thread | its parked thread | `doorbell.rs`; with a queue `mailbox.rs` |
//! | reader with its own selector or async runtime | a pipe | `readiness.rs` |
//!
//! All three avoid lost wake-ups in the same way: the sleeper announces its sleep and then checks for work once more,
//! while the waker queues the work and then checks for a sleeper. `tests/loom` checks this with loom.

pub(crate) mod doorbell;
pub(crate) mod loop_waker;
pub(crate) mod mailbox;
pub(crate) mod reader_backoff;
#[cfg_attr(not(unix), path = "no_readiness.rs")]
pub(crate) mod readiness;
