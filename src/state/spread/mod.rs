//! Sends changes to other members as pages, and applies the pages that arrive.

mod filled_gaps;
pub(crate) mod gossip;
pub(crate) mod long_entries;
mod omissions;
mod own_pages;
pub(crate) mod pending;
pub(crate) mod receive_pages;
pub(crate) mod store_entries;
