//! Implements serde's traits for the types that have a text form, and for the counters and measurements whose internal
//! layout is not useful to a reader.

use core::fmt;
use core::str::FromStr;

use serde::de;
use serde::ser::{Serialize, SerializeStruct, Serializer};

use crate::averaging::{Aggregate, Estimate};
use crate::config::{Rule, Sends};
use crate::events::Key;
use crate::measure::{Counters, Histogram};
use crate::seal::SealDrops;
use crate::state::{Coverage, Stamp};
use crate::types::{BootId, ClusterKey, DropReason, Incarnation, Name, NodeId, RumorId, Span, Topic};
use crate::wire::{KEY_MAX, Kind, Progress};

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
    |(owner, generation, version)| Some(Self { owner: NodeId::from_u64(owner), life: generation, version })
}

/// Serializes names with their counts as a map.
pub(crate) fn as_map<K: Serialize, S: Serializer>(counts: &[(K, u64)], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_map(counts.iter().map(|(name, count)| (name, count)))
}

/// Serializes four maps from names to counts, as `net::Stats` has them: `counters`, `drops`, `received` and `sent`.
impl Serialize for Counters {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        #[derive(serde::Serialize)]
        #[serde(rename = "Counters")]
        struct Maps {
            #[serde(serialize_with = "as_map")]
            counters: Vec<(&'static str, u64)>,
            #[serde(serialize_with = "as_map")]
            drops: Vec<(DropReason, u64)>,
            #[serde(serialize_with = "as_map")]
            received: Vec<(Kind, u64)>,
            #[serde(serialize_with = "as_map")]
            sent: Vec<(Kind, u64)>,
        }
        let maps = Maps {
            counters: self.named().collect(),
            drops: DropReason::ALL.iter().map(|reason| (*reason, self.dropped(*reason))).collect(),
            received: Kind::ALL.iter().map(|kind| (*kind, self.received(*kind))).collect(),
            sent: Kind::ALL.iter().map(|kind| (*kind, self.sent(*kind))).collect(),
        };
        maps.serialize(serializer)
    }
}

/// Serializes a map from the names of the reasons to their counts.
impl Serialize for SealDrops {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.named())
    }
}

/// Serializes the [`Summary`](crate::Summary) instead of the hundreds of counts behind it.
impl Serialize for Histogram {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.summary().serialize(serializer)
    }
}

/// Serializes the results of the methods without arguments, except for the sketch.
impl Serialize for Aggregate {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut fields = serializer.serialize_struct("Aggregate", 7)?;
        fields.serialize_field("owners", &self.owners())?;
        fields.serialize_field("not_numbers", &self.not_numbers())?;
        fields.serialize_field("count", &self.count())?;
        fields.serialize_field("sum", &self.sum())?;
        fields.serialize_field("mean", &self.mean())?;
        fields.serialize_field("min", &self.min())?;
        fields.serialize_field("max", &self.max())?;
        fields.end()
    }
}

/// Serializes all fields of a struct. The compiler refuses a list that lacks one.
macro_rules! serialize_fields {
    ($($type:ident { $($field:ident),* })*) => {$(
        impl Serialize for $type {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                let Self { $($field),* } = self;
                let mut fields = serializer.serialize_struct(stringify!($type), [$(stringify!($field)),*].len())?;
                $(fields.serialize_field(stringify!($field), $field)?;)*
                fields.end()
            }
        }
    )*};
}
serialize_fields! {
    Coverage { owner, life, version, held, of, asked, running, settle }
    Estimate { mean, sum, count, rounds }
    Progress { complete, membership, rumors, state }
}
