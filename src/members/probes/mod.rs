//! Failure detection: chooses members to probe, pings them, and asks other members (*helpers*) for indirect probes.

mod direct;
pub(crate) mod fast_watch;
pub(crate) mod in_flight;
mod indirect;
pub(crate) mod nonce;
mod patience;
pub(crate) mod phase;
pub(crate) mod ping_margin;
pub(crate) mod relays;
pub(crate) mod ring_watch;
mod zone_helpers;
