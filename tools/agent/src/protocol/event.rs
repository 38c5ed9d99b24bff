//! Formats events: as JSON objects for scripts, and as sentences for people.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bruit::{Event, JoinRefusal, MemberRef};
use serde_json::Value;

use super::state::spelling::{said, spelled};
use super::view::Pairs;
use crate::terminal::shell;

/// The event in the last line of a subscription, if the node has left the cluster.
pub const ENDED: &str = "ended";

/// How much attention an event or a notice deserves.
pub use bruit::Severity as Level;

/// Returns the current wall-clock time, for people and logs. No decision depends on it.
pub fn timestamp() -> String {
    printable(SystemTime::now()).to_string()
}

/// Formats a time as RFC 3339 does. A time before 1970 or after 9999 is shown as the nearest one in these years.
pub(crate) fn printable(time: SystemTime) -> humantime::Rfc3339Timestamp {
    const LATEST: Duration = Duration::from_millis(253_402_300_799_999);
    humantime::format_rfc3339_millis(time.clamp(UNIX_EPOCH, UNIX_EPOCH + LATEST))
}

/// Returns one line of a subscription: the schema version, the time, the name of the event, and then `fields`.
pub fn headed<'a>(name: &str, fields: impl IntoIterator<Item = (&'a str, Value)>) -> Pairs<Value> {
    let head = [("schema", Value::from(1)), ("time", timestamp().into()), ("event", name.into())];
    head.into_iter().chain(fields).collect()
}

/// Returns the JSON document for an event.
pub fn document(event: &Event) -> Pairs<Value> {
    headed(event.name(), fields(event))
}

/// Returns the fields of an event without its name.
pub fn fields(event: &Event) -> Vec<(&'static str, Value)> {
    match event {
        Event::Joined { members } => vec![("members", (*members).into())],
        Event::JoinRefused { reason, by } => vec![("reason", reason_name(*reason).into()), ("by", text(by))],
        Event::Up(m)
        | Event::Suspected(m)
        | Event::Refuted(m)
        | Event::Failed(m)
        | Event::Left(m)
        | Event::Forgotten(m) => member(m),
        Event::SelfRefuted { incarnation } | Event::SelfRemoved { incarnation } => {
            vec![("incarnation", incarnation.as_u64().into()), ("life", incarnation.generation().into())]
        }
        Event::NameConflict { name, ours, theirs, kept } => {
            vec![("name", text(name)), ("ours", text(ours)), ("theirs", text(theirs)), ("kept", (*kept).into())]
        }
        Event::TableFilling { capacity, used, max } => {
            vec![("capacity", capacity.name().into()), ("used", (*used).into()), ("max", (*max).into())]
        }
        Event::TableFull { refused, capacity, max } => {
            vec![("refused", text(refused)), ("capacity", capacity.name().into()), ("max", (*max).into())]
        }
        Event::LeaveDone { told } => vec![("told", (*told).into())],
        Event::Rumor(rumor) => vec![
            ("origin", text(&rumor.id.origin)),
            ("topic", text(&rumor.topic)),
            ("sequence", rumor.id.sequence.into()),
            ("class", rumor.class.name().into()),
            ("age_us", (rumor.age.as_micros()).into()),
            ("hops", rumor.hops.into()),
            ("bytes", rumor.len.into()),
        ],
        Event::RumorsLost { origin, from, to, .. } => {
            vec![("origin", text(origin)), ("from", (*from).into()), ("to", (*to).into())]
        }
        Event::Changed(changed) | Event::Conflict(changed) => {
            let (key, key_hex) = said(changed.key.as_bytes());
            let mut fields = vec![("key", key.into())];
            fields.extend(key_hex.map(|hex| ("key_hex", hex.into())));
            fields.extend([
                ("owner", text(&changed.owner)),
                ("life", changed.life.into()),
                ("version", changed.version.into()),
                ("removed", changed.removed.into()),
                ("shared", changed.shared.into()),
            ]);
            fields
        }
        Event::Diverged { peer, owner, comparisons } => vec![
            ("peer", text(peer)),
            ("owner", owner.map_or(Value::Null, |owner| text(&owner))),
            ("comparisons", (*comparisons).into()),
        ],
        Event::Resync { lost } => vec![("lost", (*lost).into())],
    }
}

fn text(value: &impl std::fmt::Display) -> Value {
    value.to_string().into()
}

/// Returns the fields that describe a member.
pub fn member(m: &MemberRef) -> Vec<(&'static str, Value)> {
    vec![
        ("name", text(&m.name)),
        ("id", text(&m.id)),
        ("addr", text(&m.addr)),
        ("boot_id", text(&m.boot)),
        ("incarnation", m.incarnation.as_u64().into()),
        ("life", m.incarnation.generation().into()),
    ]
}

const fn reason_name(reason: JoinRefusal) -> &'static str {
    match reason {
        JoinRefusal::Full => "full",
        JoinRefusal::NameTaken => "name_taken",
        JoinRefusal::ForeignFolder => "foreign_folder",
    }
}

/// Returns the event as a sentence for people, and its level. Most sentences come from the library. If a key is in
/// conflict, or the data of members stay different, the sentence also names the commands that help.
pub fn sentence(event: &Event) -> (Level, String) {
    let sentence = match event {
        Event::Conflict(changed) => {
            let key = spelled(changed.key.as_bytes());
            let argument = shell::key(&key);
            format!(
                "{key} was written concurrently; `bruit get {argument}` shows all values, and the next write settles the \
                 conflict"
            )
        }
        Event::Diverged { .. } => {
            format!(
                "{event}; the network may lose long datagrams, which `bruit doctor` tests; otherwise `bruit views` shows \
                 which members differ, and `bruit reset-state` rebuilds the state"
            )
        }
        other => other.to_string(),
    };
    (event.severity(), sentence)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_wall_clock_can_be_printed() {
        assert_eq!(printable(UNIX_EPOCH - Duration::from_secs(1)).to_string(), "1970-01-01T00:00:00.000Z");
        assert_eq!(printable(UNIX_EPOCH + Duration::from_secs(1 << 38)).to_string(), "9999-12-31T23:59:59.999Z");
    }
}
