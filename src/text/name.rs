//! Reads the name of a node, and says why a text is not one.

use core::fmt;
use core::str::FromStr;

use crate::types::{NAME_MAX, Name};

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
