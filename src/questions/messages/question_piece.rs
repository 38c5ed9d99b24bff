//! Section kind 79, question piece: a part of the payload of a question or an answer.
//!
//! ```text
//!  0  receiver's number of the exchange u64      8  sender's number of the exchange u64
//! 16  length of the whole payload u32           20  index of the piece u8      21  three zeros
//! 24  bytes
//! ```
//! Each piece has 1,024 bytes, except that the last one may be shorter. An empty payload has one empty piece. For a
//! payload of several pieces, the index 0 without bytes is an *announcement*: the receiver shall request the pieces.

use zerocopy::little_endian::{U32, U64};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

use crate::config::QUESTION_PAYLOAD_MAX;
use crate::context::{QueuedExtension, SendMode};
use crate::wire::{Body, MIN_MAX_DATAGRAM, OVERHEAD_INTRO, OVERHEAD_SEALED, SECTION_HEADER, Writer};

/// The code of the section on the wire.
pub(crate) const CODE: u8 = 79;

/// A payload is divided into pieces of this many bytes.
pub const PIECE: usize = 1_024;

/// The fixed part of a piece.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct RawPiece {
    /// The number that the receiver has given to the exchange; never 0.
    pub to: U64,
    /// The number that the sender has given to the exchange; never 0.
    pub from: U64,
    /// The length of the whole payload in bytes.
    pub len: U32,
    /// The index of the piece.
    pub index: u8,
    /// Reserved.
    pub zero: [u8; 3],
}

const _: () = {
    assert!(size_of::<RawPiece>() == 24 && QUESTION_PAYLOAD_MAX == PIECE * u64::BITS as usize);
    let overhead = OVERHEAD_INTRO + OVERHEAD_SEALED + SECTION_HEADER + size_of::<RawPiece>();
    assert!(overhead + PIECE <= MIN_MAX_DATAGRAM, "a piece fits every path");
};

/// A piece, as a view into the datagram.
#[derive(Clone, Copy, Debug)]
pub struct Piece<'a> {
    /// The fixed part.
    pub head: &'a RawPiece,
    /// The bytes of the payload from `index` times [`PIECE`] on.
    pub bytes: &'a [u8],
}

impl<'a> Piece<'a> {
    /// Returns the piece in the body of a section, if that is long enough.
    #[must_use]
    pub fn parse(body: &'a [u8]) -> Option<Self> {
        RawPiece::ref_from_prefix(body).ok().map(|(head, bytes)| Self { head, bytes })
    }

    /// Whether the section only announces a payload of several pieces.
    #[must_use]
    pub const fn is_announcement(&self) -> bool {
        self.bytes.is_empty() && self.head.index == 0 && self.head.len.get() as usize > PIECE
    }

    /// Adds the piece to a datagram. Returns whether there was room.
    pub(crate) fn write(&self, writer: &mut Writer<'_>) -> bool {
        let room = writer.push_long_extension(CODE, self.head, self.bytes.len());
        room.map(|room| room.copy_from_slice(self.bytes)).is_some()
    }
}

impl<'a> Body<'a> for Piece<'a> {
    fn read(count: u8, body: &'a [u8]) -> Option<Self> {
        if count == 1 { Self::parse(body) } else { None }
    }

    /// Returns whether the piece lies within the payload, and is complete.
    fn check(&self) -> bool {
        let RawPiece { to, from, len, index, zero } = *self.head;
        let (len, begin) = (len.get() as usize, usize::from(index) * PIECE);
        let is_complete = begin < len.max(1) && self.bytes.len() == (len - begin).min(PIECE);
        let has_numbers = to.get() != 0 && from.get() != 0;
        has_numbers && len <= QUESTION_PAYLOAD_MAX && zero == [0; 3] && (is_complete || self.is_announcement())
    }
}

/// A piece that is about to be written. Its bytes are still in the buffer of the exchange.
#[derive(FromBytes, IntoBytes, Immutable, Clone, Copy, Debug)]
#[repr(C)]
pub(crate) struct NextPiece {
    pub head: RawPiece,
    pub is_announcement: u8,
}

impl QueuedExtension for NextPiece {
    const CODE: u8 = CODE;
    const MODE: SendMode = SendMode::Alone;
}

#[cfg(test)]
mod tests {
    use super::*;

    fn head(len: u32, index: u8) -> RawPiece {
        RawPiece { to: 0x0400_0000.into(), from: 0x0400_0080.into(), len: len.into(), index, zero: [0; 3] }
    }

    #[test]
    fn the_bytes_are_as_documented() {
        let piece = Piece::read(1, b"\0\0\0\x04\0\0\0\0\x80\0\0\x04\0\0\0\0\x04\0\0\0\0\0\0\0ping").expect("a piece");
        assert_eq!((*piece.head, piece.bytes, piece.check()), (head(4, 0), &b"ping"[..], true));
    }

    #[test]
    fn pieces_outside_of_the_payload_are_invalid() {
        let cases = [
            (0, 0, 0, true, "an empty payload"),
            (1_024, 0, 0, false, "one piece is never announced"),
            (1_025, 0, 0, true, "an announcement"),
            (1_025, 1, 0, false, "an announcement with an index"),
            (1_025, 1, 1, true, "the last piece"),
            (1_024, 1, 0, false, "behind the end"),
            (2_000, 0, 1_000, false, "a part of a piece"),
            (2_000, 1, 1_024, false, "beyond the end"),
            (65_536, 63, 1_024, true, "the end of the longest payload"),
            (65_537, 64, 1, false, "too long a payload"),
        ];
        for (len, index, bytes, is_valid, why) in cases {
            assert_eq!(Piece { head: &head(len, index), bytes: &vec![0; bytes] }.check(), is_valid, "{why}");
        }
    }
}
