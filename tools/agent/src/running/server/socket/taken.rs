//! The reasons why the agent cannot listen at a path.

use std::io;
use std::time::Duration;

/// How long to try to connect to an existing socket, in order to find out whether a process listens on it.
pub const ALIVE_WITHIN: Duration = Duration::from_secs(1);

/// Why the agent cannot listen at a path.
#[derive(Debug)]
pub enum Taken {
    /// An agent of the same user listens there.
    ByAnAgent,
    /// The agent cannot listen there for another reason, which the text describes.
    No(String),
}

impl From<io::Error> for Taken {
    fn from(error: io::Error) -> Self {
        Self::No(error.to_string())
    }
}
