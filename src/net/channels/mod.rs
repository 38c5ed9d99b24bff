//! Everything that an event loop shares with other threads. All of it is bounded and allocated at start.
//!
//! | direction | queues | shared memory |
//! |---|---|---|
//! | handle to event loop | `calls`, `publications`, `questions`, `workers` | `departure` |
//! | event loop to handle | `deliveries`, `events`, `questions` | `member_snapshot`, `vitals`, `reports`, `storage` |
//! | event loop to the thread that builds views | `view_feed` | `view_gate` |
//! | between the event loops of a node | `loop_group` | `loop_group` |
//!
//! `shared` holds the shared memory of one node together, and `ending` tracks the nodes of the process that are stopping.

pub(crate) mod calls;
pub(crate) mod deliveries;
pub(crate) mod departure;
pub(crate) mod ending;
pub(crate) mod events;
pub(crate) mod loop_group;
pub(crate) mod member_snapshot;
pub(crate) mod publications;
pub(crate) mod questions;
pub(crate) mod reports;
pub(crate) mod shared;
pub(crate) mod storage;
pub(crate) mod view_feed;
pub(crate) mod view_gate;
pub(crate) mod vitals;
pub(crate) mod workers;
