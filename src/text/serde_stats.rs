//! Serializes those counters and measurements whose internal layout is not useful to a reader.

use serde::ser::{Serialize, SerializeStruct, Serializer};

use crate::averaging::{Aggregate, Estimate};
use crate::measure::{Counters, Histogram};
use crate::seal::SealDrops;
use crate::state::Coverage;
use crate::types::DropReason;
use crate::wire::{Kind, Progress};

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
