//! Parses one line of a file of shared keys. An error is the cause with its remedy, and shows no value of a key.

use std::collections::BTreeSet;
use std::fmt;

use bruit::KEY_MAX;
use bruit_agent::protocol::hex::from_hex;
use bruit_agent::protocol::state::asked::Rule;
use bruit_agent::protocol::state::spelling::spelled;
use jiff::Timestamp;
use jiff::fmt::temporal::Pieces;
use serde::de::{Deserialize, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::value::RawValue;

use super::room::PER_ELEMENT;
use super::{Content, Expiry, FORMAT, Value, is_command, rule_name, rule_named, sort};
use crate::time::millis;
use crate::words::shortened;

/// The longest time to live of a shared key, in milliseconds: 49 days.
pub const TTL_MAX_MS: u64 = u32::MAX as u64;
/// The longest element of a set, in bytes.
const ELEMENT_MAX: usize = 255;
/// The highest value of `limits.state_value`.
const VALUE_MAX: usize = 64_000;
/// The most values of one conflict. Each has a writer of its own.
const VALUES_MAX: usize = 65_536;
/// The most fields of one object.
const FIELDS_MAX: usize = 32;

const EXAMPLE: &str = r#"each line is one JSON object, such as {"key":"color","value":"red"}"#;
const OF_VALUE: [&str; 4] = ["value", "value_hex", "expires", "ttl"];
const OF_KEY: [&str; 10] =
    ["key", "key_hex", "rule", "value", "value_hex", "values", "elements", "expires", "ttl", "lasting"];

/// One line of a file.
#[derive(Debug, PartialEq, Eq)]
pub enum Line {
    /// The first line of an export: the version of the format, and the number of keys that follow.
    Head {
        version: u64,
        keys: u64,
    },
    Key(Vec<u8>, Content),
}

/// Parses a line that is not empty. `has_end` says whether a line feed has followed it. A set may take
/// `set_bytes_max` bytes at the agent.
pub fn parse(text: &str, has_end: bool, set_bytes_max: usize) -> Result<Line, String> {
    if text.starts_with('[') {
        return Err(format!("a list begins here, but {EXAMPLE}; `jq -c '.[]'` converts a list"));
    }
    if !text.starts_with('{') {
        return Err(format!("this is no JSON object; {EXAMPLE}"));
    }
    let fields: Fields<'_> = serde_json::from_str(text).map_err(|error| match (error.is_eof(), has_end) {
        (true, false) => "the file is truncated in the middle of this line".to_owned(),
        (true, true) => "the object does not end in this line; `jq -c .` puts each object on one line".to_owned(),
        (false, _) => format!("{} in column {}; {EXAMPLE}", cause(&error), error.column()),
    })?;
    if let Some(format) = fields.get("format") {
        return head(&fields, format);
    }
    fields.permit(&OF_KEY)?;
    let key = fields.bytes("key")?.ok_or_else(|| format!("\"key\" is missing; {EXAMPLE}"))?;
    if key.is_empty() || key.len() > KEY_MAX {
        return Err(format!("the key has {} bytes; it can have 1 to {KEY_MAX}", key.len()));
    }
    if key[0] == 0 || is_command(&key) {
        return Err(format!("the key `{}` is reserved for bruit itself; remove the line", spelled(&key)));
    }
    Ok(Line::Key(key, content(&fields, set_bytes_max)?))
}

/// Returns the text of an error without its position.
fn cause(error: &serde_json::Error) -> String {
    let text = error.to_string();
    text.rsplit_once(" at line ").map_or(text.as_str(), |(cause, _)| cause).to_owned()
}

/// Parses the first line. It may have further fields, so that a later version of the format is recognized.
fn head(fields: &Fields<'_>, format: &RawValue) -> Result<Line, String> {
    let format = text("format", format)?;
    if !format.trim().eq_ignore_ascii_case(FORMAT) {
        return Err(format!("the format is `{}`, and not `{FORMAT}`", shortened(&format)));
    }
    let number = |name| -> Result<Option<u64>, String> {
        let parsed = |text: String| text.trim().parse().map_err(|_| format!("\"{name}\" must be a whole number"));
        fields.text(name)?.map(parsed).transpose()
    };
    let version = number("version")?.filter(|version| *version > 0).ok_or("\"version\" must be 1 or more")?;
    Ok(Line::Head { version, keys: number("keys")?.unwrap_or(0) })
}

fn content(fields: &Fields<'_>, set_bytes_max: usize) -> Result<Content, String> {
    let unknown = "there is no such rule; use conflict, latest, max, min, counter or set";
    let rule = fields.text("rule")?.map(|name| rule_named(&name).ok_or(unknown)).transpose()?;
    let given: Vec<&str> =
        ["value", "value_hex", "values", "elements"].into_iter().filter(|name| fields.get(name).is_some()).collect();
    let [given] = given[..] else {
        return Err("exactly one of \"value\", \"value_hex\", \"values\" and \"elements\" is expected".to_owned());
    };
    let expiry = fields.expiry()?;
    let can_expire = given != "elements" && matches!(rule, None | Some(Rule::Conflict | Rule::Latest | Rule::Counter));
    if expiry != Expiry::Never && !can_expire {
        return Err(
            "only keys with the rule conflict, latest or counter expire; remove \"expires\" or \"ttl\"".to_owned()
        );
    }
    if fields.get("lasting").is_some() && (rule != Some(Rule::Counter) || expiry == Expiry::Never) {
        return Err("only a counter that expires has \"lasting\"; remove it".to_owned());
    }
    match (given, rule) {
        ("elements", None | Some(Rule::Set)) => elements(fields, set_bytes_max),
        ("values", None | Some(Rule::Conflict)) => conflict(fields, expiry),
        ("value", Some(Rule::Counter)) => {
            let total = amount(&fields.text("value")?.unwrap_or_default())?;
            let lasting = fields.text("lasting")?.as_deref().map(amount).transpose()?;
            Ok(Content::Counter(super::Counter { total, expiry, lasting }))
        }
        ("value" | "value_hex", None | Some(Rule::Conflict | Rule::Latest | Rule::Max | Rule::Min)) => {
            Ok(Content::Values { rule, values: vec![value(fields, expiry)?], has_unset: false })
        }
        (given, rule) => {
            let expected = if rule == Some(Rule::Set) { "elements" } else { "value" };
            Err(format!("a key with the rule {} has \"{expected}\", and not \"{given}\"", rule.map_or("", rule_name)))
        }
    }
}

fn amount(text: &str) -> Result<i64, String> {
    text.trim().parse().map_err(|_| format!("a counter is a whole number from {} to {}", i64::MIN, i64::MAX))
}

fn value(fields: &Fields<'_>, expiry: Expiry) -> Result<Value, String> {
    let bytes = fields.bytes("value")?.ok_or("\"value\" or \"value_hex\" is missing")?;
    if bytes.len() > VALUE_MAX {
        return Err(format!("the value has {} bytes; no agent takes more than {VALUE_MAX}", bytes.len()));
    }
    Ok(Value { bytes, expiry })
}

/// Parses an item of a list: a text, or an object with the `permitted` fields.
fn item(raw: &RawValue, permitted: &[&str], of_key: Expiry) -> Result<Value, String> {
    let fields = if raw.get().starts_with('{') {
        serde_json::from_str(raw.get()).map_err(|error| cause(&error))?
    } else {
        Fields(vec![("value".to_owned(), raw)])
    };
    fields.permit(permitted)?;
    let own = fields.expiry()?;
    value(&fields, if own == Expiry::Never { of_key } else { own })
}

fn elements(fields: &Fields<'_>, bytes_max: usize) -> Result<Content, String> {
    let (mut elements, mut bytes) = (BTreeSet::new(), 0);
    fields.visit_list("elements", |nth, raw| {
        let element =
            item(raw, &OF_VALUE[..2], Expiry::Never).map_err(|cause| format!("element {nth}: {cause}"))?.bytes;
        let len = element.len();
        if len > ELEMENT_MAX {
            return Err(format!("element {nth} has {len} bytes; it can have up to {ELEMENT_MAX}"));
        }
        // A repeated element counts too, so that the time for a list is bounded by the store.
        bytes += PER_ELEMENT + len;
        elements.insert(element);
        if bytes > bytes_max {
            return Err(format!("the set does not fit: limits.state_bytes is {bytes_max}; raise it at every agent"));
        }
        Ok(())
    })?;
    Ok(Content::Set(elements))
}

fn conflict(fields: &Fields<'_>, expiry: Expiry) -> Result<Content, String> {
    let (mut values, mut has_unset) = (Vec::new(), false);
    fields.visit_list("values", |nth, raw| {
        if nth > VALUES_MAX {
            return Err(format!("\"values\" has more than {VALUES_MAX} items; use \"elements\" for a set"));
        } else if raw.get() == "null" {
            has_unset = true;
        } else {
            values.push(item(raw, &OF_VALUE, expiry)?);
        }
        Ok(())
    })?;
    if values.is_empty() {
        return Err("\"values\" has no value; remove the line".to_owned());
    }
    sort(&mut values);
    Ok(Content::Values { rule: Some(Rule::Conflict), values, has_unset })
}

/// Returns a string, or a number or boolean exactly as it was typed.
fn text(name: &str, raw: &RawValue) -> Result<String, String> {
    match raw.get().as_bytes().first() {
        Some(b'"') => serde_json::from_str(raw.get()).map_err(|error| format!("\"{name}\": {}", cause(&error))),
        Some(b'[') if name == "value" => {
            Err("\"value\" is a list; use \"elements\" for a set, or make it a string".into())
        }
        Some(b'[' | b'{') => Err(format!("\"{name}\" is a list or an object; make it a string")),
        _ => Ok(raw.get().to_owned()),
    }
}

/// Parses a time as in RFC 3339, and returns the milliseconds since 1970, or 0 for an earlier time.
fn time(text: &str) -> Option<u64> {
    // `Timestamp` also takes offsets of 24 and 25 hours, which RFC 3339 does not have.
    Pieces::parse(text).ok()?.to_numeric_offset().filter(|offset| offset.seconds().abs() < 24 * 60 * 60)?;
    Some(text.parse::<Timestamp>().ok()?.as_millisecond().try_into().unwrap_or(0))
}

/// The fields of a JSON object, with their names in lower case.
struct Fields<'a>(Vec<(String, &'a RawValue)>);

impl<'a> Fields<'a> {
    /// Returns a field, unless it is missing or null.
    fn get(&self, name: &str) -> Option<&'a RawValue> {
        self.0.iter().find(|(found, raw)| found == name && raw.get() != "null").map(|(_, raw)| *raw)
    }

    fn permit(&self, known: &[&str]) -> Result<(), String> {
        match self.0.iter().find(|(name, _)| !known.contains(&name.as_str())) {
            Some((name, _)) => Err(format!("unknown field \"{}\"; these exist: {}", shortened(name), known.join(", "))),
            None => Ok(()),
        }
    }

    fn text(&self, name: &str) -> Result<Option<String>, String> {
        self.get(name).map(|raw| text(name, raw)).transpose()
    }

    /// Calls `each` with every item of a list and its number, counted from 1, until it fails.
    fn visit_list(&self, name: &str, each: impl FnMut(usize, &RawValue) -> Result<(), String>) -> Result<(), String> {
        let mut items = Items { each, result: Ok(()) };
        let list = self.get(name).map_or("", RawValue::get);
        let is_list = serde_json::Deserializer::from_str(list).deserialize_seq(&mut items).is_ok();
        items.result?;
        if is_list { Ok(()) } else { Err(format!("\"{name}\" must be a list, such as [\"a\",\"b\"]")) }
    }

    /// Returns the bytes in the field `name`, or in the field `name_hex`.
    fn bytes(&self, name: &str) -> Result<Option<Vec<u8>>, String> {
        match (self.text(name)?, self.text(&format!("{name}_hex"))?) {
            (Some(_), Some(_)) => Err(format!("\"{name}\" or \"{name}_hex\" is expected, not both")),
            (None, Some(hex)) => match from_hex(hex.trim()) {
                None => Err(format!("\"{name}_hex\" must consist of pairs of hexadecimal digits")),
                bytes => Ok(bytes),
            },
            (text, None) => Ok(text.map(String::into_bytes)),
        }
    }

    fn expiry(&self) -> Result<Expiry, String> {
        match (self.text("expires")?, self.text("ttl")?) {
            (Some(_), Some(_)) => Err("\"expires\" or \"ttl\" is expected, not both".to_owned()),
            (Some(text), None) => time(text.trim())
                .map(Expiry::At)
                .ok_or_else(|| "\"expires\" is a time with its zone, like \"2031-05-17T08:30:00Z\" or \"2031-05-17T10:30:00+02:00\"".to_owned()),
            (None, Some(text)) => match humantime::parse_duration(text.trim()).map(millis) {
                Ok(ms @ 1..=TTL_MAX_MS) => Ok(Expiry::After(ms)),
                _ => Err("\"ttl\" is a duration like \"10m\", from 1ms to 49 days".to_owned()),
            },
            (None, None) => Ok(Expiry::Never),
        }
    }
}

impl<'de> Deserialize<'de> for Fields<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Self(Vec::new()))
    }
}

impl<'de> Visitor<'de> for Fields<'de> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some((name, raw)) = map.next_entry::<String, &RawValue>()? {
            let name = name.trim().to_ascii_lowercase();
            if self.0.iter().any(|(earlier, _)| *earlier == name) {
                return Err(serde::de::Error::custom(format_args!("a second field \"{}\"", shortened(&name))));
            }
            if self.0.len() == FIELDS_MAX {
                return Err(serde::de::Error::custom(format_args!("more than {FIELDS_MAX} fields")));
            }
            self.0.push((name, raw));
        }
        Ok(self)
    }
}

/// Visits the items of a list without collecting them.
struct Items<F> {
    each: F,
    result: Result<(), String>,
}

impl<'de, F: FnMut(usize, &RawValue) -> Result<(), String>> Visitor<'de> for &mut Items<F> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<(), A::Error> {
        let mut nth = 0;
        while self.result.is_ok() {
            let Some(raw) = list.next_element()? else { break };
            nth += 1;
            self.result = (self.each)(nth, raw);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_follow_rfc_3339() {
        let forms = ["T00:00:00Z", "t00:00:00z", " 00:00:00.000-00:00", "T02:30:00+02:30", "T23:59:00+23:59"];
        for form in forms {
            assert_eq!(time(&format!("1970-01-02{form}")), Some(86_400_000), "{form}");
        }
        assert_eq!(time("1969-12-31T00:00:00Z"), Some(0));
        for zone in ["", "+99:99", "+24:00", "-25:59", "+02:60", "+2:00", "+-2:00", " CET"] {
            assert_eq!(time(&format!("2031-05-17T08:30:00{zone}")), None, "{zone}");
        }
        assert_eq!(time("2031-02-30T08:30:00Z"), None);
    }
}
