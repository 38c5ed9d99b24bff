//! Section kind 80, question status: requests pieces, confirms them, refuses a question, or ends an exchange.
//!
//! ```text
//!  0  receiver's number of the exchange u64      8  sender's number of the exchange u64, or 0 if it has none
//! 16  wanted pieces u64, bit n for piece n      24  status u8      25  three zeros
//! ```

use zerocopy::little_endian::U64;
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

use crate::context::{QueuedExtension, SendMode};
use crate::wire::Record;

/// The code of the section on the wire.
pub(crate) const CODE: u8 = 80;

/// The state of an exchange at the sender.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Status {
    /// The sender has room for the payload, and requests pieces of it.
    Wanted = 0,
    /// The sender has the whole question.
    Received = 1,
    /// The sender has no room for the question yet.
    Busy = 2,
    /// The sender does not answer the topic.
    NoHandler = 3,
    /// The sender's program has taken the question, and will not answer it.
    Declined = 4,
    /// The exchange is over at the sender.
    Closed = 5,
}

impl Status {
    const ALL: [Self; 6] = [Self::Wanted, Self::Received, Self::Busy, Self::NoHandler, Self::Declined, Self::Closed];

    /// Returns the name under which the status is printed.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Wanted => "wanted",
            Self::Received => "received",
            Self::Busy => "busy",
            Self::NoHandler => "no_handler",
            Self::Declined => "declined",
            Self::Closed => "closed",
        }
    }
}

/// Tells the other side of an exchange how it stands.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct RawStatus {
    /// The number that the receiver has given to the exchange; never 0.
    pub to: U64,
    /// The number that the sender has given to the exchange, or 0.
    pub from: U64,
    /// The requested pieces; 0 unless the status is [`Status::Wanted`].
    pub wanted: U64,
    status: u8,
    zero: [u8; 3],
}

const _: () = assert!(size_of::<RawStatus>() == 28);

impl RawStatus {
    /// Returns the status in the body of a section, if that has the right length.
    #[must_use]
    pub fn parse(body: &[u8]) -> Option<&Self> {
        Self::ref_from_bytes(body).ok()
    }

    /// Returns a status that requests no pieces.
    #[must_use]
    pub fn new(to: u64, from: u64, status: Status) -> Self {
        Self { to: to.into(), from: from.into(), wanted: 0.into(), status: status as u8, zero: [0; 3] }
    }

    /// Returns a request for pieces.
    #[must_use]
    pub fn wanting(to: u64, from: u64, pieces: u64) -> Self {
        Self { wanted: pieces.into(), ..Self::new(to, from, Status::Wanted) }
    }

    /// Returns the status, or `None` if its code is invalid.
    #[must_use]
    pub fn status(&self) -> Option<Status> {
        Status::ALL.get(usize::from(self.status)).copied()
    }
}

impl Record for RawStatus {
    fn check(&self) -> bool {
        let is_consistent = match self.status() {
            Some(Status::Wanted) => self.wanted.get() != 0 && self.from.get() != 0,
            Some(_) => self.wanted.get() == 0,
            None => false,
        };
        is_consistent && self.to.get() != 0 && self.zero == [0; 3]
    }
}

impl QueuedExtension for RawStatus {
    const CODE: u8 = CODE;
    const MODE: SendMode = SendMode::Alone;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bytes_are_as_documented() {
        let status = RawStatus::wanting(0x0400_0080, 0x0400_0000, 1);
        assert_eq!(status.as_bytes(), b"\x80\0\0\x04\0\0\0\0\0\0\0\x04\0\0\0\0\x01\0\0\0\0\0\0\0\0\0\0\0");
        assert!(Status::ALL.into_iter().all(|status| RawStatus::new(1, 1, status).status() == Some(status)));
        let cases = [
            (status, true),
            (RawStatus::new(1, 0, Status::Busy), true),
            (RawStatus::new(0, 1, Status::Busy), false),
            (RawStatus::wanting(1, 0, 1), false),
            (RawStatus::wanting(1, 1, 0), false),
            (RawStatus { status: 1, ..status }, false),
            (RawStatus { status: 6, wanted: 0.into(), ..status }, false),
            (RawStatus { zero: [0, 0, 1], ..status }, false),
        ];
        cases.iter().for_each(|(status, is_valid)| assert_eq!(status.check(), *is_valid, "{status:?}"));
    }
}
