//! Reads a file within a time limit, if it is a pipe or a device. The C library includes this file too.

use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::time::{Duration, Instant};

/// How long a named pipe may be without a writer.
const WRITER_WITHIN: Duration = Duration::from_secs(2);
/// How long a pipe or a device may take to deliver all of its content. Its writer may have to ask for a password.
const END_WITHIN: Duration = Duration::from_secs(30);
/// The pause between two attempts to read a pipe that is empty.
const PAUSE: Duration = Duration::from_millis(5);

/// A file that never makes its reader wait for ever, although it may be a pipe or a device.
#[derive(Debug)]
pub struct Opened {
    /// The file itself.
    pub file: File,
    since: Instant,
    /// Whether this is a pipe that has shown no sign of a writer yet.
    lacks_writer: bool,
}

impl Opened {
    /// Takes a file that has just been opened in non-blocking mode.
    pub(crate) fn new(file: File, is_pipe: bool) -> Self {
        Self { file, since: Instant::now(), lacks_writer: is_pipe }
    }
}

impl Read for Opened {
    fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        loop {
            match self.file.read(buf) {
                Ok(0) if self.lacks_writer => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => self.lacks_writer = false,
                result => {
                    self.lacks_writer = false;
                    return result;
                }
            }
            let (limit, what) = if self.lacks_writer {
                (WRITER_WITHIN, "it is a pipe to which nothing was written")
            } else {
                (END_WITHIN, "it has not ended")
            };
            if self.since.elapsed() >= limit {
                return Err(io::Error::new(ErrorKind::TimedOut, format!("{what} within {} s", limit.as_secs())));
            }
            std::thread::sleep(PAUSE);
        }
    }
}
