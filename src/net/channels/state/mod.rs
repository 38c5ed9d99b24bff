//! Lets a program read and write replicated state. Each call brings the buffer for its answer: the caller allocates
//! it, the event loop fills it, and the two never share memory. Changes have a queue of their own, so that a flood of
//! them displaces no membership event.

pub(crate) mod calls;
pub(crate) mod encode;
pub(crate) mod loop_side;
