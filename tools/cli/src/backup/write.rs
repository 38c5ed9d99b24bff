//! Writes shared keys as JSON lines.

use std::io::{self, Write};
use std::time::{Duration, UNIX_EPOCH};

use bruit_agent::protocol::hex::to_hex;
use bruit_agent::terminal::output::json;
use bruit_agent::terminal::screen::is_unprintable;
use serde::{Serialize, Serializer};

use super::{Content, Expiry, FORMAT, VERSION, Value, rule_name};

/// The last second that RFC 3339 can express.
const SECONDS_MAX: u64 = 253_402_300_799;

/// The lines of an export. They are collected, because the first line has their number.
#[derive(Debug, Default)]
pub struct Export {
    lines: String,
    pub keys: usize,
}

impl Export {
    /// Adds the line for a key.
    pub fn add(&mut self, key: &[u8], held: &Content) {
        let rule = held.rule().map(|rule| text("rule", rule_name(rule)));
        let line = Json::Object([field("key", key)].into_iter().chain(rule).chain(content(held)).collect());
        // Also escape the characters that a terminal or an editor would interpret. They occur only within strings.
        for c in json(&line).chars() {
            if is_unprintable(c) || c == '\u{feff}' {
                self.lines.extend(c.encode_utf16(&mut [0; 2]).iter().map(|unit| format!("\\u{unit:04x}")));
            } else {
                self.lines.push(c);
            }
        }
        self.lines.push('\n');
        self.keys += 1;
    }

    /// Writes the first line, and then those of the keys.
    pub fn write(&self, mut out: impl Write) -> io::Result<()> {
        let number = |name: &str, number| (name.to_owned(), Json::Number(number));
        let head = vec![text("format", FORMAT), number("version", VERSION), number("keys", self.keys as u64)];
        writeln!(out, "{}", json(&Json::Object(head)))?;
        out.write_all(self.lines.as_bytes())?;
        out.flush()
    }
}

/// A value of JSON whose fields keep their order, unlike those of [`serde_json::Value`].
#[derive(Serialize)]
#[serde(untagged)]
enum Json {
    Null,
    Number(u64),
    Text(String),
    List(Vec<Self>),
    Object(#[serde(serialize_with = "in_order")] Vec<Field>),
}

type Field = (String, Json);

fn in_order<S: Serializer>(fields: &[Field], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_map(fields.iter().map(|(name, value)| (name, value)))
}

fn content(content: &Content) -> Vec<Field> {
    match content {
        // A string, because many programs round numbers of more than 53 bits.
        Content::Counter(counter) => {
            let mut fields = value(&Value { bytes: counter.total.to_string().into_bytes(), expiry: counter.expiry });
            fields.extend(counter.lasting.map(|lasting| text("lasting", lasting)));
            fields
        }
        Content::Set(elements) => {
            let element = |bytes: &Vec<u8>| match str::from_utf8(bytes) {
                Ok(text) => Json::Text(text.to_owned()),
                Err(_) => Json::Object(vec![field("value", bytes)]),
            };
            vec![("elements".to_owned(), Json::List(elements.iter().map(element).collect()))]
        }
        Content::Values { values, has_unset: false, .. } if let [one] = &values[..] => value(one),
        Content::Values { values, has_unset, .. } => {
            let all = values.iter().map(value).map(Json::Object).chain(has_unset.then_some(Json::Null));
            vec![("values".to_owned(), Json::List(all.collect()))]
        }
    }
}

fn value(value: &Value) -> Vec<Field> {
    let bytes = field("value", &value.bytes);
    match value.expiry {
        Expiry::Never => vec![bytes],
        Expiry::After(ms) => vec![bytes, text("ttl", format_args!("{ms}ms"))],
        Expiry::At(ms) => {
            // Whole seconds, so that two exports of the same keys are nearly always equal.
            let time = UNIX_EPOCH + Duration::from_secs((ms.saturating_add(500) / 1_000).min(SECONDS_MAX));
            vec![bytes, text("expires", humantime::format_rfc3339_seconds(time))]
        }
    }
}

/// Returns the field `name` if the bytes are UTF-8, and else the field `name_hex`.
fn field(name: &str, bytes: &[u8]) -> Field {
    str::from_utf8(bytes).map_or_else(|_| text(&format!("{name}_hex"), to_hex(bytes)), |value| text(name, value))
}

fn text(name: &str, value: impl ToString) -> Field {
    (name.to_owned(), Json::Text(value.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backup::line;

    #[test]
    fn version_1_is_written_byte_for_byte() {
        let escaped = r#"{"format":"bruit-keys","version":1,"keys":1}
{"key":"\u007f\u0085\u202e\u2028\ufeff","rule":"latest","value":"😀","ttl":"5ms"}
"#;
        let stored = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/golden/keys-1.jsonl"));
        for file in [&stored.expect("it is committed"), escaped] {
            let (mut export, mut written) = (Export::default(), Vec::new());
            for text in file.lines() {
                if let line::Line::Key(key, content) = line::parse(text, true, usize::MAX).expect(text) {
                    export.add(&key, &content);
                }
            }
            export.write(&mut written).expect("room");
            assert_eq!(String::from_utf8_lossy(&written), file);
        }
    }
}
