//! Prints the types of `net`, such as rumors with their payload. The other types are printed by `src/text`.

use core::fmt;

use super::delivery::{Delivery, Rumor};
use super::keys::{Change, Merged};
use super::stats::{IoMode, Member, Usage};
use crate::text::named_variants;
use crate::types::Excerpt;

named_variants! {
    IoMode, "I/O mode", [IoMode::Mmsg, IoMode::Single];
}

/// Prints the id and the beginning of the payload.
impl fmt::Display for Rumor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "rumor {}: {:?}", self.id, Excerpt(&self.payload))
    }
}

impl fmt::Display for Delivery {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Rumor(rumor) => rumor.fmt(f),
            Self::Lost { origin, boot, from, to } => {
                write!(f, "rumors {from} to {to} of {origin}.{boot:08x} are lost")
            }
            Self::Resync { lost } => write!(f, "rumors were lost, because they were not read in time: {lost}"),
            Self::Reread { origin, boot, to } => {
                write!(f, "the rumors of {origin}.{boot:08x} up to {to} have been delivered again")
            }
        }
    }
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Changed(changed) if changed.removed => write!(f, "{} of {} was removed", changed.key, changed.owner),
            Self::Changed(changed) => write!(f, "{} of {} has changed", changed.key, changed.owner),
            Self::Conflict(written) => write!(f, "{} was written concurrently", written.key),
            Self::Resync { lost } => write!(f, "changes were lost, because they were not read in time: {lost}"),
        }
    }
}

/// Prints the name, the address and the state, for example `web-1 at 10.0.0.7:4100 is alive`.
impl fmt::Display for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at {} is {}", self.name, self.addr, self.state)
    }
}

/// Prints a value as text, a number, or the elements of a set.
impl fmt::Display for Merged {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Absent => f.write_str("no value"),
            Self::Bytes(bytes) => String::from_utf8_lossy(bytes).fmt(f),
            Self::Number(number) => number.fmt(f),
            Self::Set(elements) => {
                let elements = elements.iter().map(|element| String::from_utf8_lossy(element));
                f.debug_set().entries(elements).finish()
            }
            Self::Conflict => f.write_str("several values, which were written concurrently"),
        }
    }
}

/// Prints the name of the limit and its use, for example `members: 3 of 1024`.
impl fmt::Display for Usage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {} of {}", self.name, self.used, self.max)
    }
}
