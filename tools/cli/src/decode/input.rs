//! Finds the datagrams in an input. Its first bytes tell whether it is a packet capture or hexadecimal digits.

use std::io::{BufReader, Cursor, Read};

use bruit_agent::terminal::failure::Failure;
use encoding_rs_io::DecodeReaderBytes;

use super::Found;
use super::capture::{self, Capture};
use super::hex::Lines;
use super::unreadable;

/// The datagrams of an input. Each is returned as soon as it has arrived.
pub enum Datagrams {
    /// The input is a packet capture.
    Capture(Capture),
    /// The input is text with hexadecimal digits.
    Hex(Lines),
}

impl Datagrams {
    /// Recognizes the format of the input. With `port`, only packets of a capture from or to that port are returned.
    ///
    /// # Errors
    /// [`Code::Failed`] if the input cannot be read, or the header of the capture is not valid.
    pub fn open(mut input: Box<dyn Read + Send>, port: Option<u16>) -> Result<Self, Failure> {
        let mut begin = Vec::new();
        input.by_ref().take(4).read_to_end(&mut begin).map_err(|error| unreadable(&error))?;
        if let Some(magic) = begin.first_chunk::<4>().copied().filter(|magic| capture::is_capture(*magic)) {
            return Capture::open(magic, input, port).map(Self::Capture);
        }
        let text = DecodeReaderBytes::new(Cursor::new(begin).chain(input));
        Ok(Self::Hex(Lines::new(Box::new(BufReader::new(text)))))
    }

    /// Returns the next datagram, or `None` at the end of the input.
    ///
    /// # Errors
    /// [`Code::Failed`] with the position at which the input is not valid.
    pub fn next_datagram(&mut self) -> Result<Option<Found>, Failure> {
        match self {
            Self::Capture(capture) => capture.next(),
            Self::Hex(lines) => Ok(lines.next()?.map(|bytes| Found { bytes, route: None, time: None, missing: 0 })),
        }
    }

    /// Returns how many packets of a capture contained no datagram of bruit so far.
    pub fn skipped(&self) -> usize {
        match self {
            Self::Capture(capture) => capture.skipped,
            Self::Hex(_) => 0,
        }
    }
}
