//! The orders to use and to forget keys. They are shared keys, so a member that starts later still follows them. The order
//! to use a key expires after a day, so that it does not contradict keys that are changed by hand long after. A
//! [removal](crate::seal::removal) stays.

use std::collections::{BTreeMap, BTreeSet};

use crate::net::error::CommandError;
use crate::net::handle::Handle;
use crate::net::view::snapshot::View;
use crate::seal::{KeyFingerprint, KeyId, removal};
use crate::state::{SharedOp, SharedWrite};
use crate::types::{Class, MergeRule, Span};

/// The prefix of all orders.
pub(super) const PREFIX: &str = "bruit.keyring.";
/// Names the key to use. The value is its id, a space, and a number that differs for each order.
const USE: &str = "bruit.keyring.use";
const USE_TTL: Span = Span::secs(86_400);

/// The orders that are in force.
#[derive(Debug, Default)]
pub(super) struct Orders {
    /// The value of the order to use a key, and that key.
    pub first: Option<(Vec<u8>, KeyId)>,
    /// The fingerprints of the removed keys, by their ids.
    pub removed: BTreeMap<KeyId, Vec<KeyFingerprint>>,
}

impl Orders {
    pub(super) fn of(view: &View) -> Self {
        let value = view.control_keys(USE).find(|(key, _)| *key == USE.as_bytes()).map(|(_, value)| value.as_bytes());
        let first =
            value.and_then(|value| Some((value.to_vec(), parse_id(value.split(|byte| *byte == b' ').next()?)?)));
        let removed = view.control_keys(removal::PREFIX).filter_map(|(key, value)| {
            Some((parse_id(&key[removal::PREFIX.len()..])?, removal::fingerprints(value.as_bytes()).collect()))
        });
        Self { first, removed: removed.collect() }
    }
}

/// Orders all members to encrypt with a key.
pub(super) fn write_use(handle: &Handle, id: KeyId) -> Result<(), CommandError> {
    // The time makes each value different, so that members follow the same order a second time.
    let now = std::time::UNIX_EPOCH.elapsed().unwrap_or_default();
    handle.write_shared_with(&order(USE, &format!("{id} {}", now.as_millis())), Some(USE_TTL), false)
}

/// Orders all members to forget the keys with these fingerprints, which have this id.
pub(super) fn write_remove(handle: &Handle, id: KeyId, keys: &BTreeSet<KeyFingerprint>) -> Result<(), CommandError> {
    let value = keys.iter().map(ToString::to_string).collect::<Vec<_>>().join(" ");
    handle.write_shared(&order(&removal::name(id), &value))
}

fn order<'a>(key: &'a str, value: &'a str) -> SharedWrite<'a> {
    let (key, op) = (key.as_bytes(), SharedOp::Set(value.as_bytes()));
    SharedWrite { key, op, rule: Some(MergeRule::Latest), class: Class::Urgent, wall_ms: 0 }
}

/// Parses the id of a key, such as `7a`.
pub(super) fn parse_id(digits: &[u8]) -> Option<KeyId> {
    let digit = |byte: &u8| char::from(*byte).to_digit(16);
    let [high, low] = digits else { return None };
    KeyId::new((digit(high)? * 16 + digit(low)?) as u8)
}
