//! Checks that no table of a node has more entries than [`Limits`](bruit::Limits) allows.

/// Returns an error message for the first table that holds more than its limit. `usage` is the result of
/// [`Node::usage`](bruit::Node::usage).
pub(super) fn exceeded(usage: &[(&'static str, u32, u32)]) -> Option<String> {
    let (name, used, max) = usage.iter().find(|(_, used, max)| used > max)?;
    Some(format!("{name}: {used} of {max} slots used"))
}
