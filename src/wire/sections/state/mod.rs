//! The sections with replicated state, its digests, requests for it and surveys.

pub(crate) mod entry;
pub(crate) mod listing;
pub(crate) mod mode;
pub(crate) mod page;
pub(crate) mod sums;
pub(crate) mod survey;
pub(crate) mod walk;
pub(crate) mod wants;
