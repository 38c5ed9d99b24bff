//! Prints writes and values, and shortens long ones, because a value can have 64,000 bytes.

use core::fmt;

use crate::state::{SharedContribution, SharedOp, SharedValue, Write};
use crate::types::{Excerpt, debug_with_excerpt};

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
