//! The failures of a command: an exit code, what went wrong, and what can be done about it.

use std::fmt;
use std::io;

use crate::terminal::secrets::hidden;

/// The exit codes that scripts rely on. Success is 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Code {
    /// The program that reads the output has closed the pipe. This is no error.
    PipeClosed = 0,
    /// The command was carried out but did not succeed.
    Failed = 1,
    /// The arguments of the command are wrong.
    Usage = 2,
    /// No agent or no other node answers.
    Unreachable = 3,
    /// A condition was not met, or not in time.
    NotMet = 4,
    /// A configuration, or a key in it, is invalid.
    Invalid = 5,
}

impl Code {
    /// Returns the text of a failure with this code. A wrong argument or setting may be an encryption key.
    fn shown(self, text: String) -> String {
        if matches!(self, Self::Usage | Self::Invalid) { hidden(&text) } else { text }
    }

    /// Returns the code with this number, which an agent has sent. Unknown numbers give [`Code::Failed`].
    pub fn from_number(n: u8) -> Self {
        match n {
            2 => Self::Usage,
            3 => Self::Unreachable,
            4 => Self::NotMet,
            5 => Self::Invalid,
            _ => Self::Failed,
        }
    }
}

/// The reason why a command failed, and advice for the user.
#[derive(Debug)]
pub struct Failure {
    /// The exit code.
    pub code: Code,
    /// A description of the failure, with names and numbers. It may have several lines.
    pub cause: String,
    /// A suggestion how the user can avoid the failure.
    pub advice: Option<String>,
}

impl Failure {
    /// Creates a failure without advice.
    pub fn new(code: Code, cause: impl fmt::Display) -> Self {
        Self { code, cause: code.shown(cause.to_string()), advice: None }
    }

    /// Creates a failure with [`Code::Failed`].
    pub fn because(cause: impl fmt::Display) -> Self {
        Self::new(Code::Failed, cause)
    }

    /// Returns a function for `map_err`. The failure's text says what was being done, and then gives the error.
    pub fn doing<E: fmt::Display>(what: impl fmt::Display) -> impl FnOnce(E) -> Self {
        move |error| Self::because(format_args!("{what}: {error}"))
    }

    /// Adds advice to the failure.
    pub fn advise(mut self, advice: impl fmt::Display) -> Self {
        self.advice = Some(self.code.shown(advice.to_string()));
        self
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.cause)?;
        self.advice.as_ref().map_or(Ok(()), |advice| write!(f, "\n  {advice}"))
    }
}

impl From<io::Error> for Failure {
    /// Converts an error from writing to standard output. Do not use this for other I/O errors: their messages must
    /// name the operation that failed.
    fn from(error: io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::BrokenPipe => Self::new(Code::PipeClosed, "the reader of the output went away"),
            _ => Self::new(Code::Failed, format_args!("cannot write the output: {error}")),
        }
    }
}
