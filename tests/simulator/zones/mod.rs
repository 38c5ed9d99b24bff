//! Tests clusters in several zones: what travels between the zones, and what happens if they lose each other.

mod cuts;
mod detours;
mod lost;
mod many;
mod sites;
mod slow_links;
mod support;
mod traffic;
mod watchers;
