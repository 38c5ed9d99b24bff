//! The text forms of the settings [`Sends`] and [`Rule`].

use core::fmt;
use core::str::FromStr;

use super::digits::number;
use super::error::ParseError;
use crate::config::{Rule, Sends};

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
