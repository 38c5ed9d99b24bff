//! The text forms of the public types: `Display` writes them, and `FromStr` reads them. With the feature `serde`,
//! formats for people, such as JSON, have the same text.

mod events;
pub(crate) mod key_path;
#[cfg(feature = "serde")]
pub(crate) mod serde_forms;
#[cfg(test)]
mod tests;
mod values;

pub use events::Severity;
#[cfg(all(feature = "serde", feature = "net"))]
pub(crate) use serde_forms::number_or_word;
#[cfg(feature = "serde")]
pub(crate) use serde_forms::serde_form;
pub use values::NameError;

use core::fmt;

use crate::config::{Profile, RumorStart, Standing};
use crate::events::{Capacity, JoinRefusal};
use crate::proposals::ProposalOutcome;
use crate::rumors::Order;
use crate::seal::{Cipher, SealDrop};
use crate::types::{Class, DropReason, MergeRule, Phase};
use crate::wire::{Kind, Mode, State};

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
    JoinRefusal, "reason to refuse a node", [JoinRefusal::Full, JoinRefusal::NameTaken, JoinRefusal::ForeignFolder];
    Capacity, "capacity", [Capacity::Members, Capacity::TextBytes, Capacity::Origins];
    Order, "order", [Order::Arrival, Order::Origin];
    RumorStart, "start of rumors", [RumorStart::Now, RumorStart::Retained];
    Severity, "severity", *Severity::ALL;
    Cipher, "cipher", *Cipher::ALL;
    SealDrop, "reason to drop a sealed datagram", *SealDrop::ALL;
    ProposalOutcome, "outcome of a proposal",
        [ProposalOutcome::CarriedOut, ProposalOutcome::Refused, ProposalOutcome::GivenUp];
}
