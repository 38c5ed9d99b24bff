//! The orders to use and to forget keys. They are shared keys that expire after a day. So a member that starts later
//! still follows them, and they do not contradict keys that are changed by hand long after.

use std::collections::BTreeSet;

use crate::net::error::CommandError;
use crate::net::handle::Handle;
use crate::net::view::snapshot::View;
use crate::seal::KeyId;
use crate::state::{SharedOp, SharedWrite};
use crate::types::{Class, MergeRule, Span};

/// The prefix of all orders.
pub(super) const PREFIX: &str = "bruit.keyring.";
/// Names the key to use. The value is its id, a space, and a number that differs for each order.
const USE: &str = "bruit.keyring.use";
/// The prefix of the orders to forget a key. Its id follows.
const REMOVE: &str = "bruit.keyring.remove.";
const TTL: Span = Span::secs(86_400);

/// The orders that are in force.
#[derive(Debug, Default)]
pub(super) struct Orders {
    /// The value of the order to use a key, and that key.
    pub first: Option<(Vec<u8>, KeyId)>,
    pub removed: BTreeSet<KeyId>,
}

impl Orders {
    pub(super) fn of(view: &View) -> Self {
        let value = view.control_keys(USE).find(|(key, _)| *key == USE.as_bytes()).map(|(_, value)| value.as_bytes());
        let first =
            value.and_then(|value| Some((value.to_vec(), parse_id(value.split(|byte| *byte == b' ').next()?)?)));
        let removed = view.control_keys(REMOVE).filter_map(|(key, _)| parse_id(&key[REMOVE.len()..]));
        // The key to use cannot be removed. So if both orders are given at the same time, all members follow the same one.
        let removed = removed.filter(|id| first.as_ref().is_none_or(|(_, first)| first != id)).collect();
        Self { first, removed }
    }
}

/// Orders all members to encrypt with a key.
pub(super) fn write_use(handle: &Handle, id: KeyId) -> Result<(), CommandError> {
    // The time makes each value different, so that members follow the same order a second time.
    let now = std::time::UNIX_EPOCH.elapsed().unwrap_or_default();
    write(handle, USE, &format!("{id} {}", now.as_millis()))
}

/// Orders all members to forget a key.
pub(super) fn write_remove(handle: &Handle, id: KeyId) -> Result<(), CommandError> {
    write(handle, &format!("{REMOVE}{id}"), "1")
}

fn write(handle: &Handle, key: &str, value: &str) -> Result<(), CommandError> {
    let (key, op) = (key.as_bytes(), SharedOp::Set(value.as_bytes()));
    let write = SharedWrite { key, op, rule: Some(MergeRule::Latest), class: Class::Urgent, wall_ms: 0 };
    handle.write_shared_with_ttl(&write, TTL)
}

/// Parses the id of a key, such as `7a`.
pub(super) fn parse_id(digits: &[u8]) -> Option<KeyId> {
    let digit = |byte: &u8| char::from(*byte).to_digit(16);
    let [high, low] = digits else { return None };
    KeyId::new((digit(high)? * 16 + digit(low)?) as u8)
}
