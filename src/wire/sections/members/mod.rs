//! The sections about members: probes, updates, joining, leaving and repair.

pub(crate) mod ack;
pub(crate) mod claims;
pub(crate) mod cookie;
pub(crate) mod hello;
pub(crate) mod leave;
pub(crate) mod listing;
pub(crate) mod nack;
pub(crate) mod page;
pub(crate) mod page_request;
pub(crate) mod ping;
pub(crate) mod ping_request;
pub(crate) mod profiles;
pub(crate) mod sums;
pub(crate) mod want;
pub(crate) mod whois;
