//! A stand-in for the netlink notifications of changed interfaces, on systems other than Linux.

use std::io;
use std::time::Duration;

/// This type has no values, so it can never be created.
#[derive(Debug)]
pub enum Announcements {}

impl Announcements {
    /// Returns an error, so the caller looks for changes from time to time.
    ///
    /// # Errors
    /// Always.
    pub fn new() -> io::Result<Self> {
        Err(io::ErrorKind::Unsupported.into())
    }

    pub const fn wait(&self, _patience: Duration) -> io::Result<()> {
        match *self {}
    }

    pub const fn skip(&self) {
        match *self {}
    }
}
