//! The error for a text that cannot be read as a value.

use core::fmt;

/// The error for a text that cannot be read as a value. It contains the text, and the form that the text should have.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ParseError {
    got: Box<str>,
    what: &'static str,
    expected: Box<str>,
}

impl ParseError {
    pub(super) fn new(got: &str, what: &'static str, expected: &str) -> Self {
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
