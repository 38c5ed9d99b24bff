//! Estimates the room that keys take at an agent, so that an import that cannot fit is refused before it begins.

use std::collections::BTreeMap;
use std::ops::AddAssign;

use bruit_agent::protocol::view::Info;
use bruit_agent::terminal::failure::{Code, Failure};

use super::Content;

/// The bytes that each contribution to a shared key needs besides its content.
pub const HEAD: usize = 12;
/// The bytes with which a contribution names another one that it replaces.
pub const STAMP: usize = 18;
/// The bytes that a contribution to a set needs besides its elements.
pub const SET_HEAD: usize = HEAD + 2;
/// The bytes that each element of a set needs besides its own.
pub const PER_ELEMENT: usize = 9;
/// The most elements in one contribution.
pub const ELEMENTS_MAX: usize = 255;

/// The logs that an import usually opens, and the bytes that each one needs for itself.
const LOGS: usize = 2;
const LOG_HEADER: usize = 64;

/// Room in the store of an agent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Size {
    /// Counts against `limits.state_keys`.
    pub keys: usize,
    /// The contributions to the keys. They may exceed that limit by three eighths.
    pub entries: usize,
    /// Counts against `limits.state_bytes`.
    pub bytes: usize,
}

impl Size {
    pub const UNLIMITED: Self = Self { keys: usize::MAX, entries: usize::MAX, bytes: usize::MAX };

    /// Returns the size of an agent's store.
    pub fn of_store(info: &Info) -> Self {
        let max = |name| info.limits.0.iter().find(|(found, _)| found == name).map(|(_, usage)| usage.max as usize);
        let keys = max("state_keys").unwrap_or(usize::MAX);
        Self { keys, entries: keys, bytes: max("state_bytes").unwrap_or(usize::MAX) }
    }

    /// Returns the least room that a key takes with so many contributions.
    pub fn of(key: &[u8], content: &Content, entries: usize) -> Self {
        let bytes = match content {
            Content::Values { values, .. } => values.iter().map(|value| value.bytes.len()).sum(),
            Content::Counter(_) => entries * size_of::<i64>(),
            Content::Set(elements) => {
                entries * (SET_HEAD - HEAD) + elements.iter().map(|element| PER_ELEMENT + element.len()).sum::<usize>()
            }
        };
        Self { keys: 1, entries, bytes: bytes + entries * (key.len() + HEAD) }
    }
}

impl AddAssign for Size {
    fn add_assign(&mut self, other: Self) {
        self.keys += other.keys;
        self.entries += other.entries;
        self.bytes += other.bytes;
    }
}

/// Checks that the keys of a file up to a line would fit into an empty store.
pub fn check_file(file: &str, line: usize, size: Size, store: Size) -> Result<(), Failure> {
    let exceeded = [("state_keys", size.keys, store.keys), ("state_bytes", size.bytes, store.bytes)];
    let Some((name, _, max)) = exceeded.into_iter().find(|(_, needed, max)| needed > max) else { return Ok(()) };
    Err(too_large(&format!("limits.{name} is {max}, and {file} exceeds that in line {line}")))
}

fn too_large(why: &str) -> Failure {
    Failure::new(Code::Failed, format_args!("the keys do not fit: {why}"))
        .advise("nothing was written; raise the limit in the configuration of every agent, and leave a third to spare")
}

/// Checks that the agent has room for `needed` besides `held`. The agent's own count may be higher than `held`, because
/// it includes removed keys, which make room when it is needed.
pub fn check(info: &Info, held: Size, needed: Size) -> Result<(), Failure> {
    let headers = if needed.entries > 0 { LOGS * LOG_HEADER } else { 0 };
    let limits = [
        ("state_keys", held.keys, needed.keys, 8),
        ("state_keys", held.entries, needed.entries, 11),
        ("state_bytes", held.bytes, needed.bytes + headers, 8),
    ];
    let mut short = BTreeMap::new();
    for (name, held, needed, eighths) in limits {
        let Some((_, usage)) = info.limits.0.iter().find(|(found, _)| found == name) else { continue };
        let (used, max) = (held.min(usage.used as usize), usage.max as usize);
        if needed > 0 && used + needed > max * eighths / 8 {
            let text = format!("limits.{name} is {max}, {used} are used, and the import needs {needed} more");
            short.entry(name).or_insert(text);
        }
    }
    let short: Vec<String> = short.into_values().collect();
    if short.is_empty() {
        return Ok(());
    }
    Err(too_large(&short.join("; ")))
}
