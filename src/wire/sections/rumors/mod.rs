//! The sections with rumors, their digests and requests for them.

pub(crate) mod digests;
pub(crate) mod ids;
pub(crate) mod page;
pub(crate) mod payloads;
pub(crate) mod sync;
