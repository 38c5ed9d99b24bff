//! Divides the members into zones, and keeps the traffic between zones low.

pub(crate) mod bridges;
pub(crate) mod contacts;
pub(super) mod groups;
mod link_budget;
pub(crate) mod reach;
pub(crate) mod repair_lottery;
mod round_trips;
pub(crate) mod table;
pub(crate) mod topology;
mod unreachable;
pub(crate) mod view;
pub(crate) mod zone;
