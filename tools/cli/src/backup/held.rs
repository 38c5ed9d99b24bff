//! Reads all shared keys of an agent.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use bruit_agent::protocol::hex::from_hex;
use bruit_agent::protocol::listing::read_keys;
use bruit_agent::protocol::state::asked::{self, Rule};
use bruit_agent::protocol::state::documents::{Key, Said};
use bruit_agent::protocol::view::Info;
use bruit_agent::protocol::{Client, NOT_STARTED, Request};
use bruit_agent::terminal::failure::{Code, Failure};
use bruit_agent::terminal::progress::Line;

use super::room::Size;
use super::{Content, Counter, Expiry, Value, is_command, now_ms, rule_named, sort};
use crate::time::Time;

/// The pause between two questions whether the agent is ready.
const ASK_EVERY: Duration = Duration::from_millis(50);
/// How long the agent may take to begin its list of keys.
const LISTED_WITHIN: Duration = Duration::from_secs(60);

/// The keys that an agent holds.
#[derive(Debug)]
pub struct Held {
    pub keys: BTreeMap<Vec<u8>, HeldKey>,
    /// The room that the present values of all keys take, also those of attributes.
    pub size: Size,
}

/// A shared key that an agent holds.
#[derive(Debug)]
pub struct HeldKey {
    pub content: Content,
    /// The time to live of the last write, in milliseconds.
    pub ttl_ms: Option<u64>,
    /// Whether the agent is one of the writers.
    pub is_own: bool,
}

/// The shared key that shows that an import has made counters in a cluster.
pub const IMPORT_MARK: &str = "bruit.imported";

/// Waits until the agent holds the keys of its cluster, and returns its description.
pub fn ready(client: &mut Client, timeout: Time, progress: &Line) -> Result<Info, Failure> {
    let began = Instant::now();
    loop {
        match client.ask::<Info>(&Request::Info {}) {
            Ok(info) if info.ready => return Ok(info),
            Err(no) if !no.cause.starts_with(NOT_STARTED) => return Err(no),
            Ok(_) | Err(_) => {}
        }
        if began.elapsed() >= *timeout {
            let cause = format!("the agent is not ready after {timeout}, and may lack keys of its cluster");
            return Err(Failure::new(Code::NotMet, cause).advise("nothing was written; `bruit doctor` says why"));
        }
        progress.show_text(|| "waiting until the agent is ready".to_owned());
        std::thread::sleep(ASK_EVERY);
    }
}

/// Reads the shared keys that `is_wanted` selects.
pub fn read(client: &mut Client, progress: &Line, is_wanted: impl Fn(&[u8]) -> bool) -> Result<Held, Failure> {
    let mut keys = BTreeMap::new();
    let mut size = visit(client, progress, |name, key| {
        if is_wanted(&name) {
            keys.insert(name, key);
        }
    })?;
    // No listing shows this key, but it takes room.
    let mark = Request::Get(asked::Named { key: IMPORT_MARK.to_owned(), ..asked::Named::default() });
    if client.ask::<serde_json::Value>(&mark).is_ok() {
        size += Size { keys: 1, entries: 1, bytes: IMPORT_MARK.len() + super::room::HEAD };
    }
    Ok(Held { keys, size })
}

/// Calls `each` with every shared key, in the order of their bytes. Returns [`Held::size`].
pub fn visit(client: &mut Client, progress: &Line, mut each: impl FnMut(Vec<u8>, HeldKey)) -> Result<Size, Failure> {
    progress.show_text(|| "reading the keys of the agent".to_owned());
    client.patience(Some(LISTED_WITHIN))?;
    let (now, mut size) = (now_ms(), Size::default());
    read_keys(client.ask_for_stream(&Request::Keys(asked::Keys::default()))?, |own, key| {
        let name = key.key_hex.as_deref().and_then(from_hex).unwrap_or_else(|| key.key.clone().into_bytes());
        if !key.shared {
            size += Size { keys: 1, entries: 1, bytes: name.len() + bytes(&key.said).len() };
            return Ok(());
        }
        let content = content(&key, now).ok_or_else(|| {
            Failure::new(Code::Failed, format_args!("this version cannot read the key {:?} of the agent", key.key))
                .advise("use the `bruit` of the agent's version")
        })?;
        size += Size::of(&name, &content, key.writers.len());
        if !is_command(&name) {
            let is_own = key.writers.iter().any(|writer| writer.writer == own);
            each(name, HeldKey { content, ttl_ms: key.ttl_ms, is_own });
        }
        Ok(())
    })?;
    Ok(size)
}

fn bytes(said: &Said) -> Vec<u8> {
    let text = || said.value.clone().unwrap_or_default().into_bytes();
    said.value_hex.as_deref().and_then(from_hex).unwrap_or_else(text)
}

fn counter(key: &Key, now: u64) -> Option<Counter> {
    let number = |said: &Said| said.value.as_deref()?.parse::<i64>().ok();
    let (total, writers) = (number(&key.said)?, key.writers.iter().filter(|writer| !writer.absent));
    let Some(left) = writers.clone().filter_map(|writer| writer.left_ms).max() else { return Some(total.into()) };
    let (expiring, lasting): (Vec<_>, Vec<_>) = writers.partition(|writer| writer.left_ms.is_some());
    let rest = expiring.iter().try_fold(total, |rest, writer| Some(rest.saturating_sub(number(&writer.said)?)))?;
    Some(Counter {
        total,
        expiry: Expiry::At(now.saturating_add(left)),
        lasting: (!lasting.is_empty()).then_some(rest),
    })
}

/// Returns the content of a key that was listed at the time `now`.
fn content(key: &Key, now: u64) -> Option<Content> {
    let rule = rule_named(key.rule.as_deref()?)?;
    match rule {
        Rule::Counter => return counter(key, now).map(Content::Counter),
        Rule::Set => return Some(Content::Set(key.elements.as_ref()?.iter().map(bytes).collect())),
        Rule::Conflict | Rule::Latest | Rule::Max | Rule::Min => {}
    }
    let value = |said, left: Option<u64>| Value {
        bytes: bytes(said),
        expiry: left.map_or(Expiry::Never, |left| Expiry::At(now.saturating_add(left))),
    };
    let counting = key.writers.iter().filter(|writer| !writer.absent && (key.conflict || writer.said == key.said));
    let mut counting: Vec<_> = counting.collect();
    counting.sort_by_cached_key(|writer| (writer.written_at_ms, bytes(&writer.said)));
    let mut values: Vec<Value> = counting.iter().map(|writer| value(&writer.said, writer.left_ms)).collect();
    if values.is_empty() {
        values.push(value(&key.said, None));
    }
    sort(&mut values);
    let has_unset = key.conflict && key.writers.iter().any(|writer| writer.absent);
    Some(Content::Values { rule: Some(rule), values, has_unset })
}
