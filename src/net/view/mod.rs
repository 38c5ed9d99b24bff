//! Views: the usable members with their attributes, and the shared keys, as one immutable value.
//!
//! ```text
//!  event loop --changed slots--> thread: mirror, attributes --View--> published --> Handle::view, Views, Watch
//! ```
//! Successive views share all that has not changed (`map.rs`), so a change costs the same in a large store as in a
//! small one, and so does the difference of two views.

mod attributes;
pub(crate) mod early;
#[cfg(feature = "sim-hooks")]
pub(crate) mod follower;
#[cfg(feature = "serde")]
pub(crate) mod json;
mod map;
pub(crate) mod member;
pub(crate) mod merge;
mod mirror;
mod published;
pub(crate) mod readers;
pub(crate) mod selection;
pub(crate) mod snapshot;
mod thread;
pub(crate) mod value;
pub(crate) mod viewer;

use crate::net::channels::view_feed::is_control;

/// The attribute by which a member announces that it will leave. Any value counts.
#[doc(hidden)]
pub const DEPARTURE_KEY: &str = crate::owners::LEAVING;

/// Whether bruit uses a key for itself. Views do not show such keys.
pub fn is_reserved(key: &[u8]) -> bool {
    key.starts_with(&[0]) || is_control(key)
}
