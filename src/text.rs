//! The text forms of the public types: `Display` writes them, and `FromStr` reads them. With the feature `serde`,
//! formats for people, such as JSON, have the same text.

use core::fmt;
use core::str::FromStr;
use core::time::Duration;

use crate::class::Class;
use crate::config::{Mode, Profile, RumorStart, Sends};
use crate::error::DropReason;
use crate::id::{BootId, ClusterKey, Incarnation, NAME_MAX, Name, NodeId, RumorId, Topic};
use crate::measure::Summary;
use crate::membership::{Capacity, JoinRefusal};
use crate::merge_rule::MergeRule;
use crate::node::Phase;
use crate::proposals::ProposalOutcome;
use crate::rumor::{Order, Rule};
use crate::seal::{Cipher, KeyId, SealDrop};
use crate::sentences::Severity;
use crate::state::{Key, Stamp};
use crate::time::Span;
use crate::voters::Standing;
use crate::wire::{KEY_MAX, Kind, State};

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

/// The error for a text that cannot be read as a value. It contains the text, and the form that the text should have.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ParseError {
    got: Box<str>,
    what: &'static str,
    expected: Box<str>,
}

impl ParseError {
    fn new(got: &str, what: &'static str, expected: &str) -> Self {
        Self { got: got.into(), what, expected: expected.into() }
    }

    /// Returns the text that could not be read.
    #[must_use]
    pub fn got(&self) -> &str {
        &self.got
    }
}

impl fmt::Display for ParseError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} is no {}; write {}", self.got, self.what, self.expected)
    }
}

impl core::error::Error for ParseError {}

/// Returns the value in `all` whose name is `text`. The error lists the permitted names.
pub(crate) fn named<T: Copy>(
    text: &str,
    what: &'static str,
    all: &[T],
    name: impl Fn(T) -> &'static str,
) -> Result<T, ParseError> {
    let found = all.iter().copied().find(|value| name(*value) == text);
    found.ok_or_else(|| {
        ParseError::new(text, what, &all.iter().map(|value| name(*value)).collect::<Vec<_>>().join(" or "))
    })
}

/// Implements the text form of enums, which is the name of the variant.
macro_rules! named_variants {
    ($($type:ty, $what:literal, $all:expr;)*) => {$(
        impl core::fmt::Display for $type {
            fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
                f.pad(self.name())
            }
        }

        impl core::str::FromStr for $type {
            type Err = $crate::text::ParseError;

            fn from_str(text: &str) -> Result<Self, Self::Err> {
                $crate::text::named(text, $what, &$all, Self::name)
            }
        }

        #[cfg(feature = "serde")]
        $crate::text::serde_form! {
            $type, u8,
            |value| $all.iter().position(|other| other == value).map_or(u8::MAX, |at| at as u8),
            |at| $all.get(usize::from(at)).copied()
        }
    )*};
}
#[cfg(feature = "net")]
pub(crate) use named_variants;

named_variants! {
    Class, "class", *Class::ALL;
    MergeRule, "merge rule", *MergeRule::ALL;
    State, "state of a member", *State::ALL;
    Standing, "standing", *Standing::ALL;
    DropReason, "reason to drop a datagram", *DropReason::ALL;
    Kind, "kind of section", *Kind::ALL;
    Profile, "profile", Profile::ALL;
    Mode, "mode", Mode::ALL;
    Phase, "phase", [Phase::Idle, Phase::Joining, Phase::Joined, Phase::Leaving, Phase::Left];
    JoinRefusal, "reason to refuse a node", [JoinRefusal::Full, JoinRefusal::NameTaken];
    Capacity, "capacity", [Capacity::Members, Capacity::TextBytes, Capacity::Origins];
    Order, "order", [Order::Arrival, Order::Origin];
    RumorStart, "start of rumors", [RumorStart::Now, RumorStart::Retained];
    Severity, "severity", *Severity::ALL;
    Cipher, "cipher", *Cipher::ALL;
    SealDrop, "reason to drop a sealed datagram", *SealDrop::ALL;
    ProposalOutcome, "outcome of a proposal",
        [ProposalOutcome::CarriedOut, ProposalOutcome::Refused, ProposalOutcome::GivenUp];
}

/// Reads a number of exactly `digits` hexadecimal digits. Returns `None` for any other text.
fn hex(text: &str, digits: usize) -> Option<u64> {
    let is_hex = text.len() == digits && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    u64::from_str_radix(text, 16).ok().filter(|_| is_hex)
}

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

impl FromStr for Incarnation {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        let parts = text.split_once('.').and_then(|(life, refutation)| Some((number(life)?, number(refutation)?)));
        let (life, refutation) = parts.ok_or_else(|| {
            ParseError::new(text, "incarnation", "the generation, a point and the refutation, such as 3.0")
        })?;
        Ok(Self::new(life, refutation))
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

/// Reads a decimal number. Unlike `parse`, refuses a sign.
fn number<T: FromStr>(text: &str) -> Option<T> {
    text.parse().ok().filter(|_| text.bytes().all(|byte| byte.is_ascii_digit()))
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

#[cfg(feature = "serde")]
mod forms {
    use serde::de;

    use super::*;

    /// Implements serde's traits. Formats for people, such as JSON, get the same text as `Display` and `FromStr` have.
    /// Other formats get a compact form, which `$make` returns and `$read` reads.
    macro_rules! serde_form {
        ($type:ty, $compact:ty, $make:expr, $read:expr) => {
            impl serde::Serialize for $type {
                fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                    let make: fn(&Self) -> $compact = $make;
                    if serializer.is_human_readable() {
                        serializer.collect_str(self)
                    } else {
                        make(self).serialize(serializer)
                    }
                }
            }

            impl<'de> serde::Deserialize<'de> for $type {
                fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                    use serde::de::Error;
                    let read: fn($compact) -> Option<Self> = $read;
                    if deserializer.is_human_readable() {
                        String::deserialize(deserializer)?.parse().map_err(D::Error::custom)
                    } else {
                        let compact = <$compact>::deserialize(deserializer)?;
                        read(compact).ok_or_else(|| D::Error::custom(concat!("no valid ", stringify!($type))))
                    }
                }
            }
        };
    }
    pub(crate) use serde_form;

    impl serde::Serialize for Key {
        fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
            if serializer.is_human_readable() {
                serializer.collect_str(self)
            } else {
                serializer.serialize_bytes(self.as_bytes())
            }
        }
    }

    impl<'de> serde::Deserialize<'de> for Key {
        fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
            if deserializer.is_human_readable() {
                String::deserialize(deserializer)?.parse().map_err(de::Error::custom)
            } else {
                deserializer.deserialize_bytes(KeyBytes)
            }
        }
    }

    /// Reads a key in a compact format.
    struct KeyBytes;

    impl de::Visitor<'_> for KeyBytes {
        type Value = Key;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            write!(f, "a key of at most {KEY_MAX} bytes")
        }

        fn visit_bytes<E: de::Error>(self, bytes: &[u8]) -> Result<Key, E> {
            Key::new(bytes).ok_or_else(|| E::invalid_length(bytes.len(), &self))
        }
    }

    /// Reads a setting that is a number or a word, in a format for people. `expected` describes both for errors.
    pub(crate) fn number_or_word<'de, T, D>(deserializer: D, expected: &'static str) -> Result<T, D::Error>
    where
        T: FromStr<Err: fmt::Display>,
        D: serde::Deserializer<'de>,
    {
        deserializer.deserialize_any(AsText(expected))?.parse().map_err(de::Error::custom)
    }

    /// Reads an integer or a string as text. Contains the description of what is expected.
    struct AsText(&'static str);

    impl de::Visitor<'_> for AsText {
        type Value = String;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str(self.0)
        }

        fn visit_u64<E: de::Error>(self, number: u64) -> Result<String, E> {
            Ok(number.to_string())
        }

        fn visit_i64<E: de::Error>(self, number: i64) -> Result<String, E> {
            Ok(number.to_string())
        }

        fn visit_str<E: de::Error>(self, text: &str) -> Result<String, E> {
            Ok(text.to_owned())
        }
    }

    /// The form of [`Sends`] in compact formats.
    #[derive(serde::Serialize, serde::Deserialize)]
    #[serde(remote = "Sends")]
    enum CompactSends {
        Derived,
        Times(u32),
        Endless,
    }

    impl serde::Serialize for Sends {
        fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
            match self {
                _ if !serializer.is_human_readable() => CompactSends::serialize(self, serializer),
                Self::Times(times) => serializer.serialize_u32(*times),
                Self::Derived | Self::Endless => serializer.collect_str(self),
            }
        }
    }

    impl<'de> serde::Deserialize<'de> for Sends {
        fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
            if deserializer.is_human_readable() {
                number_or_word(deserializer, "\"derived\", \"endless\" or a number")
            } else {
                CompactSends::deserialize(deserializer)
            }
        }
    }

    serde_form! {
        Rule, (bool, bool, u32),
        |rule| (rule.feedback, rule.coin, rule.k),
        |(feedback, coin, k)| Some(Self { feedback, coin, k })
    }
    serde_form! { ClusterKey, u64, |id| id.as_u64(), |number| Some(Self::from_u64(number)) }
    serde_form! { Name, String, |name| name.as_str().to_owned(), |text| Name::new(&text) }
    serde_form! { NodeId, u64, |id| id.as_u64(), |number| Some(Self::from_u64(number)) }
    serde_form! { BootId, u64, |id| id.as_u64(), |number| Some(Self::from_u64(number)) }
    serde_form! { Topic, u64, |topic| topic.as_u64(), |number| Some(Self::from_u64(number)) }
    serde_form! { Incarnation, u64, |incarnation| incarnation.as_u64(), |number| Some(Self::from_u64(number)) }
    serde_form! { Span, u64, |span| span.as_nanos(), |nanos| Some(Self::nanos(nanos)) }
    serde_form! {
        RumorId, (u64, u32, u64),
        |id| (id.origin.as_u64(), id.boot, id.sequence),
        |(origin, boot, sequence)| Some(Self { origin: NodeId::from_u64(origin), boot, sequence })
    }
    serde_form! {
        Stamp, (u64, u32, u64),
        |stamp| (stamp.owner.as_u64(), stamp.life, stamp.version),
        |(owner, life, version)| Some(Self { owner: NodeId::from_u64(owner), life, version })
    }
}
#[cfg(all(feature = "serde", feature = "net"))]
pub(crate) use forms::number_or_word;
#[cfg(feature = "serde")]
pub(crate) use forms::serde_form;

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks that `value` is printed as `text`, and that reading `text` returns `value` again.
    fn returns<T: fmt::Display + FromStr<Err: fmt::Debug> + PartialEq + fmt::Debug>(value: T, text: &str) {
        assert_eq!(value.to_string(), text);
        assert_eq!(text.parse::<T>().expect(text), value);
    }

    #[test]
    fn texts_are_read_back() {
        returns(Name::new("web-1").expect("a name"), "web-1");
        returns(NodeId::from_u64(0x1f), "000000000000001f");
        returns(BootId::from_u64(u64::MAX), "ffffffffffffffff");
        returns(Topic::from_u64(1), "0000000000000001");
        returns(Incarnation::new(3, 1), "3.1");
        returns(RumorId { origin: NodeId::from_u64(2), boot: 0x5eed, sequence: 17 }, "0000000000000002.00005eed.17");
        returns(Stamp { owner: NodeId::from_u64(2), life: 1, version: 17 }, "0000000000000002.1.17");
        returns(Class::Urgent, "urgent");
        returns(Phase::Joined, "joined");
        returns(Order::Origin, "origin");
        returns(ClusterKey::from_u64(0x1f), "000000000000001f");
        returns(KeyId::new(0x0a).expect("not 0"), "0a");
        returns(Severity::Warn, "warn");
        returns(Cipher::Aes256Gcm, "aes-256-gcm");
        returns(SealDrop::Forged, "seal_forged");
        returns(ProposalOutcome::GivenUp, "given_up");
        let spans =
            [(0, "0ns"), (1, "1ns"), (40_000, "40µs"), (1_500_000_000, "1.5s"), (1_000_000_001, "1.000000001s")];
        for (nanos, text) in spans {
            returns(Span::nanos(nanos), text);
        }
    }

    #[test]
    fn errors_show_the_text_and_the_form() {
        let error = "fast".parse::<Class>().expect_err("no class");
        assert_eq!(error.to_string(), r#""fast" is no class; write urgent or normal or bulk"#);
        let advice = "write 16 hexadecimal digits, or call Topic::new to get the topic with this name";
        let error = "prices".parse::<Topic>().expect_err("a name, and no number");
        assert_eq!(error.to_string(), format!(r#""prices" is no hash of a topic; {advice}"#));
        let cases = [
            (String::new(), NameError::Empty),
            ("x".repeat(65), NameError::TooLong { got: 65, max: NAME_MAX }),
            ("a\nb".to_owned(), NameError::ControlCharacter { found: '\n', at: 1 }),
        ];
        for (text, error) in cases {
            assert_eq!(text.parse::<Name>(), Err(error));
        }
    }

    #[test]
    fn almost_right_texts_are_refused() {
        for text in ["", "1f", "+00000000000001f", "000000000000001g", "0000000000000001f"] {
            assert!(text.parse::<NodeId>().is_err(), "{text}");
        }
        for text in ["3", "3.", "+3.0", "3.0.1", "4294967296.0"] {
            assert!(text.parse::<Incarnation>().is_err(), "{text}");
        }
        for text in ["5", "s", "1.5ns", "-1s", "1.s", "1.0000000001s", "99999999999999s", "1 s"] {
            assert!(text.parse::<Span>().is_err(), "{text}");
        }
        assert!("0000000000000002.5eed.17".parse::<RumorId>().is_err(), "the boot id has eight digits");
    }

    #[test]
    fn settings_are_read_back() {
        returns(Sends::Derived, "derived");
        returns(Sends::Endless, "endless");
        returns(Sends::Times(7), "7");
        returns(Rule { feedback: false, coin: false, k: 6 }, "blind-counter-6");
        returns(Rule { feedback: true, coin: false, k: 2 }, "feedback-counter-2");
        returns(Rule { feedback: false, coin: true, k: 1 }, "blind-coin-1");
        returns(RumorStart::Retained, "retained");
        for text in ["", "blind-coin", "coin-blind-1", "blind-coin-1-1", "blind-coin--1"] {
            assert!(text.parse::<Rule>().is_err(), "{text}");
        }
        for (text, seconds) in [("10min", 600), ("10m", 600), ("1.5h", 5_400), ("365d", 31_536_000)] {
            assert_eq!(text.parse(), Ok(Span::secs(seconds)), "{text}");
        }
    }

    #[test]
    fn every_byte_of_a_key_is_read_back() {
        for byte in 0..=u8::MAX {
            let key = Key::new(&[b'\\', byte, b'x']).expect("short");
            assert_eq!(key.to_string().parse(), Ok(key));
        }
        returns(Key::new(&[0xff; KEY_MAX]).expect("just short enough"), &r"\xff".repeat(KEY_MAX));
        assert_eq!("größe".parse().ok(), Key::new("größe".as_bytes()));
        for text in [r"a\", r"\x", r"\xf", r"\xfö", r"\x+f", r"\ö", r"\q", &"k".repeat(KEY_MAX + 1)] {
            assert!(text.parse::<Key>().is_err(), "{text}");
        }
    }

    #[test]
    fn the_error_for_a_key_id_shows_no_key() {
        assert_eq!("00".parse::<KeyId>().expect_err("it stands for no key").got(), "00");
        assert_eq!("5e".repeat(32).parse::<KeyId>().expect_err("a whole key").got(), "…");
    }
}
