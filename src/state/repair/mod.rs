//! Anti-entropy: compares fingerprints and digests with a peer, and fetches or sends the versions that are missing.

mod digests;
pub(crate) mod fetch;
mod forgotten_gaps;
mod missing_versions;
mod send_pages;
pub(crate) mod serve;
pub(crate) mod sync;
pub(crate) mod sync_session;
