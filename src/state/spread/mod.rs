//! Sends changes to other members as pages, and applies the pages that arrive.

pub(crate) mod gossip;
pub(crate) mod long_entries;
pub(super) mod own_pages;
pub(crate) mod page_allowance;
pub(crate) mod receive_pages;
pub(crate) mod store_entries;
