//! Writes shared keys as JSON lines.

use std::io::{self, Write};
use std::time::{Duration, UNIX_EPOCH};

use bruit_agent::protocol::hex::to_hex;
use bruit_terminal::screen::is_unprintable;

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
        let rule = held.rule().map(|rule| format!(r#","rule":"{}""#, rule_name(rule))).unwrap_or_default();
        self.lines += &format!("{{{}{rule},{}}}\n", field("key", key), content(held));
        self.keys += 1;
    }

    /// Writes the first line, and then those of the keys.
    pub fn write(&self, mut out: impl Write) -> io::Result<()> {
        writeln!(out, r#"{{"format":"{FORMAT}","version":{VERSION},"keys":{}}}"#, self.keys)?;
        out.write_all(self.lines.as_bytes())?;
        out.flush()
    }
}

fn content(content: &Content) -> String {
    match content {
        // A string, because many programs round numbers of more than 53 bits.
        Content::Counter(total) => format!(r#""value":"{total}""#),
        Content::Set(elements) => {
            let element = |bytes: &Vec<u8>| {
                std::str::from_utf8(bytes).map_or_else(|_| format!("{{{}}}", field("value", bytes)), quoted)
            };
            format!(r#""elements":[{}]"#, elements.iter().map(element).collect::<Vec<_>>().join(","))
        }
        Content::Values { values, has_unset: false, .. } if values.len() == 1 => value(&values[0]),
        Content::Values { values, has_unset, .. } => {
            let all = values.iter().map(|one| format!("{{{}}}", value(one))).chain(has_unset.then(|| "null".into()));
            format!(r#""values":[{}]"#, all.collect::<Vec<_>>().join(","))
        }
    }
}

fn value(value: &Value) -> String {
    let expiry = match value.expiry {
        Expiry::Never => String::new(),
        Expiry::After(ms) => format!(r#","ttl":"{ms}ms""#),
        Expiry::At(ms) => {
            // Whole seconds, so that two exports of the same keys are nearly always equal.
            let time = UNIX_EPOCH + Duration::from_secs((ms.saturating_add(500) / 1_000).min(SECONDS_MAX));
            format!(r#","expires":"{}""#, humantime::format_rfc3339_seconds(time))
        }
    };
    field("value", &value.bytes) + &expiry
}

/// Returns the field `name` if the bytes are UTF-8, and else the field `name_hex`.
fn field(name: &str, bytes: &[u8]) -> String {
    match std::str::from_utf8(bytes) {
        Ok(text) => format!(r#""{name}":{}"#, quoted(text)),
        Err(_) => format!(r#""{name}_hex":"{}""#, to_hex(bytes)),
    }
}

/// Returns a JSON string. It also escapes the characters that a terminal or an editor would interpret.
fn quoted(text: &str) -> String {
    let mut quoted = String::with_capacity(text.len() + 2);
    for c in bruit_terminal::output::json(&text).chars() {
        if is_unprintable(c) || matches!(c, '\u{2028}' | '\u{2029}' | '\u{feff}') {
            quoted.extend(c.encode_utf16(&mut [0; 2]).iter().map(|unit| format!("\\u{unit:04x}")));
        } else {
            quoted.push(c);
        }
    }
    quoted
}
