//! The public types that a [`Handle`](super::Handle) returns. They are owned copies, and do not refer to the memory of
//! the event loop.

pub(crate) mod answer;
pub(crate) mod delivery;
pub(crate) mod fence;
pub(crate) mod keys;
pub(crate) mod setup;
pub(crate) mod stats;
mod text;
