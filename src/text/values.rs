//! The text forms of ids, names, keys, spans of time, settings, summaries and writes.

use core::fmt;
use core::str::FromStr;
use core::time::Duration;

use super::ParseError;
use crate::config::{Rule, Sends};
use crate::events::Key;
use crate::measure::Summary;
use crate::seal::KeyId;
use crate::state::{SharedContribution, SharedOp, SharedValue, Stamp, Write};
use crate::types::{
    BootId, ClusterKey, Excerpt, Incarnation, NAME_MAX, Name, NodeId, RumorId, Span, Topic, debug_with_excerpt,
};
use crate::wire::KEY_MAX;

macro_rules! hex_ids {
    ($($type:ty, $what:literal;)*) => {$(
        impl FromStr for $type {
            type Err = ParseError;

            fn from_str(text: &str) -> Result<Self, ParseError> {
                let number = hex(text, 16).ok_or_else(|| ParseError::new(text, $what, "16 hexadecimal digits"))?;
                Ok(Self::from_u64(number))
            }
        }
    )*};
}
hex_ids! {
    NodeId, "id of a node";
    BootId, "boot id";
    ClusterKey, "id of a cluster";
}

/// Reads what `Display` prints: the hash, and not the name of the topic. For a name, use [`Topic::new`].
///
/// Names are not accepted. Otherwise a mistyped hash would be read as the name of another topic.
impl FromStr for Topic {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        let form = "16 hexadecimal digits, or call Topic::new to get the topic with this name";
        hex(text, 16).map(Self::from_u64).ok_or_else(|| ParseError::new(text, "hash of a topic", form))
    }
}

impl FromStr for KeyId {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        // Leave long input out of the error: the user may have pasted the secret key instead of its id.
        let shown = if text.len() <= 4 { text } else { "…" };
        let id = hex(text, 2).and_then(|id| Self::new(id as u8));
        id.ok_or_else(|| ParseError::new(shown, "id of a key", "two hexadecimal digits, from 01 to ff"))
    }
}

impl FromStr for Incarnation {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        let parts =
            text.split_once('.').and_then(|(generation, refutation)| Some((number(generation)?, number(refutation)?)));
        let (generation, refutation) = parts.ok_or_else(|| {
            ParseError::new(text, "incarnation", "the generation, a point and the refutation, such as 3.0")
        })?;
        Ok(Self::new(generation, refutation))
    }
}

impl FromStr for RumorId {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        let read = || {
            let mut parts = text.split('.');
            let (origin, boot) = (hex(parts.next()?, 16)?, hex(parts.next()?, 8)?);
            let id = Self { origin: NodeId::from_u64(origin), boot: boot as u32, sequence: number(parts.next()?)? };
            parts.next().is_none().then_some(id)
        };
        let form = "origin, boot id and sequence number, such as 7c2f5a9c41d3e8b0.5eed0001.17";
        read().ok_or_else(|| ParseError::new(text, "id of a rumor", form))
    }
}

/// Prints the owner, its generation and the version, separated by points.
impl fmt::Display for Stamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}", self.owner, self.life, self.version)
    }
}

impl FromStr for Stamp {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        let read = || {
            let mut parts = text.split('.');
            let owner = NodeId::from_u64(hex(parts.next()?, 16)?);
            let stamp = Self { owner, life: number(parts.next()?)?, version: number(parts.next()?)? };
            parts.next().is_none().then_some(stamp)
        };
        let form = "owner, generation and version, such as 7c2f5a9c41d3e8b0.1.17";
        read().ok_or_else(|| ParseError::new(text, "write", form))
    }
}

/// The reason why a text is not the name of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum NameError {
    /// The text is empty.
    Empty,
    /// The text is too long.
    TooLong {
        /// The length of the text in bytes.
        got: usize,
        /// The limit in bytes: [`NAME_MAX`].
        max: usize,
    },
    /// The text contains a control character.
    ControlCharacter {
        /// The character.
        found: char,
        /// The position of the character in bytes.
        at: usize,
    },
}

impl fmt::Display for NameError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Empty => write!(f, "a node needs a name of 1 to {NAME_MAX} bytes, and this one is empty"),
            Self::TooLong { got, max } => write!(f, "the name has {got} bytes, and the limit is {max}; shorten it"),
            Self::ControlCharacter { found, at } => {
                write!(f, "the name contains the control character {found:?} at byte {at}; leave it out")
            }
        }
    }
}

impl core::error::Error for NameError {}

impl FromStr for Name {
    type Err = NameError;

    fn from_str(text: &str) -> Result<Self, NameError> {
        if let Some((at, found)) = text.char_indices().find(|(_, character)| character.is_control()) {
            return Err(NameError::ControlCharacter { found, at });
        }
        let too_long = NameError::TooLong { got: text.len(), max: NAME_MAX };
        Self::new(text).ok_or(if text.is_empty() { NameError::Empty } else { too_long })
    }
}

/// Prints the key as text. Bytes that are not printable ASCII are escaped, as in `\xff`.
impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.as_bytes().escape_ascii().fmt(f)
    }
}

/// Reads what `Display` prints. Text that is not ASCII may also stand for itself, without escapes.
impl FromStr for Key {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        unescape(text).and_then(|bytes| Self::new(&bytes)).ok_or_else(|| {
            ParseError::new(text, "key", &format!(r"at most {KEY_MAX} bytes, with escapes such as \\, \n and \xff"))
        })
    }
}

/// Undoes `escape_ascii`. Returns `None` for an escape that it does not write.
fn unescape(mut text: &str) -> Option<Vec<u8>> {
    let mut bytes = Vec::new();
    while let Some((plain, escape)) = text.split_once('\\') {
        bytes.extend(plain.bytes());
        let (byte, len) = match escape.bytes().next()? {
            b'x' => (hex(escape.get(1..3)?, 2)? as u8, 3),
            b'n' => (b'\n', 1),
            b'r' => (b'\r', 1),
            b't' => (b'\t', 1),
            byte @ (b'\\' | b'\'' | b'"') => (byte, 1),
            _ => return None,
        };
        bytes.push(byte);
        text = &escape[len..];
    }
    bytes.extend(text.bytes());
    Some(bytes)
}

/// Prints the span as [`Duration`] does, for example `1.5s`, `200ms` or `40µs`.
impl fmt::Display for Span {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&Duration::from(*self), f)
    }
}

/// Reads what `Display` prints. Also accepts `us` for microseconds, `min` or `m` for minutes, `h` and `d`.
impl FromStr for Span {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        let form = "a number with a unit: ns, us, ms, s, min, h or d, such as 1.5s";
        span(text).ok_or_else(|| ParseError::new(text, "span", form))
    }
}

fn span(text: &str) -> Option<Span> {
    const SECOND: u128 = 1_000_000_000;
    let (amount, unit) = text.split_at(text.find(char::is_alphabetic)?);
    let unit = match unit {
        "ns" => 1,
        "µs" | "us" => 1_000,
        "ms" => 1_000_000,
        "s" => SECOND,
        "min" | "m" => 60 * SECOND,
        "h" => 3_600 * SECOND,
        "d" => 86_400 * SECOND,
        _ => return None,
    };
    let (whole, fraction) = amount.split_once('.').unwrap_or((amount, "0"));
    let scale = 10_u128.checked_pow(u32::try_from(fraction.len()).ok()?)?;
    let (whole, part) = (u128::from(number::<u64>(whole)?) * unit, u128::from(number::<u64>(fraction)?) * unit);
    let nanos = u64::try_from(whole + part / scale).ok()?;
    // Refuse a fraction of a nanosecond, as in "1.5ns".
    (part % scale == 0).then_some(Span::nanos(nanos))
}

/// Prints `derived`, `endless` or the number.
impl fmt::Display for Sends {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Derived => f.pad("derived"),
            Self::Times(times) => times.fmt(f),
            Self::Endless => f.pad("endless"),
        }
    }
}

impl FromStr for Sends {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        match text {
            "derived" => Ok(Self::Derived),
            "endless" => Ok(Self::Endless),
            _ => number(text)
                .map(Self::Times)
                .ok_or_else(|| ParseError::new(text, "number of sends", "derived or endless or a number")),
        }
    }
}

/// The words for [`Rule::feedback`] and [`Rule::coin`]: first for `false`, then for `true`.
const RULE_WORDS: [[&str; 2]; 2] = [["blind", "feedback"], ["counter", "coin"]];

/// Prints the rule in the terms of Demers et al., for example `blind-counter-6` or `feedback-coin-2`.
impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [feedback, coin] = RULE_WORDS;
        write!(f, "{}-{}-{}", feedback[usize::from(self.feedback)], coin[usize::from(self.coin)], self.k)
    }
}

impl FromStr for Rule {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        let read = || {
            let mut parts = text.splitn(3, '-');
            let [feedback, coin] = RULE_WORDS.map(|words| {
                let part = parts.next()?;
                words.contains(&part).then_some(part == words[1])
            });
            Some(Self { feedback: feedback?, coin: coin?, k: number(parts.next()?)? })
        };
        let form = "feedback or blind, counter or coin, and a number, such as blind-counter-6";
        read().ok_or_else(|| ParseError::new(text, "rule for rumors", form))
    }
}

/// Prints the count, the median, the 99th percentile and the maximum.
impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "count {}, p50 {}, p99 {}, max {}", self.count, self.p50, self.p99, self.max)
    }
}

debug_with_excerpt! { SharedContribution<'_>, "SharedContribution" { stamp, rule, absent, dominated, wall_ms; said } }

impl fmt::Debug for Write<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { key, value, class, durable, ttl } = self;
        f.debug_struct("Write")
            .field("key", &Excerpt(key))
            .field("value", &value.map(Excerpt))
            .field("class", class)
            .field("durable", durable)
            .field("ttl", ttl)
            .finish()
    }
}

impl fmt::Debug for SharedOp<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Set(value) => f.debug_tuple("Set").field(&Excerpt(value)).finish(),
            Self::Unset => f.write_str("Unset"),
            Self::Add(amount) => f.debug_tuple("Add").field(amount).finish(),
            Self::Insert(element) => f.debug_tuple("Insert").field(&Excerpt(element)).finish(),
            Self::Remove(element) => f.debug_tuple("Remove").field(&Excerpt(element)).finish(),
        }
    }
}

impl fmt::Debug for SharedValue<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Absent => f.write_str("Absent"),
            Self::Bytes(bytes) => f.debug_tuple("Bytes").field(&Excerpt(bytes)).finish(),
            Self::Number(number) => f.debug_tuple("Number").field(number).finish(),
            Self::Set => f.write_str("Set"),
            Self::Conflict => f.write_str("Conflict"),
        }
    }
}

/// Reads a number of exactly `digits` hexadecimal digits. Returns `None` for any other text.
fn hex(text: &str, digits: usize) -> Option<u64> {
    let is_hex = text.len() == digits && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    if is_hex { u64::from_str_radix(text, 16).ok() } else { None }
}

/// Reads a decimal number. Unlike `parse`, refuses a sign.
pub(super) fn number<T: FromStr>(text: &str) -> Option<T> {
    if text.bytes().all(|byte| byte.is_ascii_digit()) { text.parse().ok() } else { None }
}
