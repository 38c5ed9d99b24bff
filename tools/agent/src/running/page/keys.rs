//! Turns keys and values into short text. No other code puts a value into an answer over HTTP.

use bruit::net::{View, ViewValue};
use serde::Serialize;

use crate::protocol::state::spelling::spelled;

/// The most keys in an answer.
const KEYS_MAX: usize = 100;
/// The most bytes of one key's value that are shown.
const VALUE_MAX: usize = 256;
/// The most elements of a set, or values of a conflict, that are shown.
const PARTS_MAX: usize = 16;

/// The first keys of a list.
#[derive(Debug, Serialize)]
pub struct Keys {
    /// Whether the agent shows values.
    values: bool,
    keys: Vec<Key>,
    /// Whether there are further keys.
    more: bool,
}

#[derive(Debug, Serialize)]
struct Key {
    key: String,
    #[serde(flatten)]
    value: Option<Value>,
}

#[derive(Debug, PartialEq, Eq, Serialize)]
struct Value {
    /// `value`, `set` or `conflict`.
    kind: &'static str,
    /// The value, the elements of the set, or the values in conflict.
    parts: Vec<String>,
    /// Whether bytes or parts are left out at the end. A value in conflict that is cut ends with an ellipsis itself.
    cut: bool,
}

impl Keys {
    pub fn new<'a>(mut all: impl Iterator<Item = (&'a [u8], &'a ViewValue)>, values: bool) -> Self {
        let key = |(key, value)| Key { key: spelled(key), value: values.then(|| Value::of(value)) };
        Self { values, keys: all.by_ref().take(KEYS_MAX).map(key).collect(), more: all.next().is_some() }
    }
}

impl Value {
    fn of(value: &ViewValue) -> Self {
        match value.conflict() {
            Some(values) => Self::of_conflict(values),
            None if value.elements().next().is_some() => Self::new("set", value.elements()),
            None => Self::new("value", std::iter::once(value.as_bytes())),
        }
    }

    /// Gives each value an equal share of the room, so that a long one hides no other.
    fn of_conflict<'a>(all: impl Iterator<Item = &'a [u8]>) -> Self {
        let mut values: Vec<_> = all.take(PARTS_MAX + 1).collect();
        let cut = values.len() > PARTS_MAX;
        values.truncate(PARTS_MAX);
        let room = VALUE_MAX / values.len().max(1);
        let shown = |value: &&[u8]| readable(beginning(value, room)) + if value.len() > room { "…" } else { "" };
        Self { kind: "conflict", parts: values.iter().map(shown).collect(), cut }
    }

    fn new<'a>(kind: &'static str, all: impl Iterator<Item = &'a [u8]>) -> Self {
        let (mut parts, mut room) = (Vec::new(), VALUE_MAX);
        for part in all {
            if parts.len() == PARTS_MAX {
                return Self { kind, parts, cut: true };
            }
            if part.len() > room {
                let shown = beginning(part, room);
                parts.extend((!shown.is_empty()).then(|| readable(shown)));
                return Self { kind, parts, cut: true };
            }
            parts.push(readable(part));
            room -= part.len();
        }
        Self { kind, parts, cut: false }
    }
}

/// Returns at most `room` bytes of a value. They end before a character, and not inside of it.
fn beginning(value: &[u8], room: usize) -> &[u8] {
    if value.len() <= room {
        return value;
    }
    &value[..(room.saturating_sub(3)..=room).rfind(|at| value[*at] & 0xc0 != 0x80).unwrap_or(room)]
}

/// Returns a value as text. Unlike a key, it is never read back, so its backslashes stay single.
fn readable(value: &[u8]) -> String {
    value.split(|byte| *byte == b'\\').map(spelled).collect::<Vec<_>>().join("\\")
}

/// Returns the shared keys that begin with `typed`, either as they are or as they are spelled.
pub fn beginning_with<'a>(view: &'a View, typed: &'a [u8]) -> impl Iterator<Item = (&'a [u8], &'a ViewValue)> {
    // Both forms are the same up to the first backslash.
    let common = typed.split(|byte| *byte == b'\\').next().unwrap_or_default();
    view.keys(common).filter(move |(key, _)| key.starts_with(typed) || spelled(key).as_bytes().starts_with(typed))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_cut_at_their_bounds() {
        let shown = |parts: &[&str]| {
            let Value { parts, cut, .. } = Value::new("set", parts.iter().map(|part| part.as_bytes()));
            (parts, cut)
        };
        let full = "x".repeat(VALUE_MAX);
        assert_eq!(shown(&[&full]), (vec![full.clone()], false));
        assert_eq!(shown(&[&full, "y"]), (vec![full.clone()], true));
        assert_eq!(shown(&[&"€".repeat(VALUE_MAX)]), (vec!["€".repeat(VALUE_MAX / 3)], true));
        assert_eq!(shown(&["a"; PARTS_MAX]), (vec!["a".to_owned(); PARTS_MAX], false));
        assert_eq!(shown(&["a"; PARTS_MAX + 1]), (vec!["a".to_owned(); PARTS_MAX], true));
    }
}
