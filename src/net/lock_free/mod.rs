//! Lock-free data structures, which know nothing of the protocol. `tests/loom` checks them with loom.

pub(crate) mod atomic;
pub(crate) mod on_demand;
pub(crate) mod payloads;
pub(crate) mod queue;
pub(crate) mod seqlock;
