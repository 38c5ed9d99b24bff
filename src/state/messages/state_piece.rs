//! Section kind 37, state piece: a part of a state page that is too long for one datagram.
//!
//! ```text
//!  0  owner's node id u64       8  its generation u32
//! 12  base, 6 bytes            18  upto, 6 bytes
//! 24  length of the page u16   26  number of the first chunk u8      27  zero
//! 28  chunks
//! ```
//! The page has a single entry, the one with the version `upto`. It is divided into chunks of 1,024 bytes; the last one
//! may be shorter. A piece has one or more successive chunks. When a receiver has all of them, it has the body of a
//! [state page](crate::wire::StatePage), and applies it like any other page.

use zerocopy::little_endian::{U16, U32, U64};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

use crate::types::NodeId;
use crate::wire::{Body, RawSequence, StateHead, Writer};

/// The code of the section on the wire.
pub(crate) const CODE: u8 = 37;

/// A long state page is divided into chunks of this many bytes.
pub const CHUNK: usize = 1_024;
/// The maximum number of chunks in a state page.
pub const CHUNKS_MAX: usize = (u16::MAX as usize).div_ceil(CHUNK);

#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug)]
#[repr(C)]
struct RawStatePiece {
    owner: U64,
    generation: U32,
    base: RawSequence,
    upto: RawSequence,
    whole: U16,
    first: u8,
    zero: u8,
}

const _: () = assert!(size_of::<RawStatePiece>() == 28 && CHUNKS_MAX <= u64::BITS as usize);

/// A part of a long state page, as a view into the datagram.
#[derive(Clone, Copy, Debug)]
pub struct StatePiece<'a> {
    raw: &'a RawStatePiece,
    chunks: &'a [u8],
}

impl<'a> StatePiece<'a> {
    /// Writes as many chunks of a page as fit, from the chunk `first` on. `parts` are the bytes of the page, one after
    /// the other. Returns the number of chunks written.
    #[must_use]
    pub(crate) fn write(writer: &mut Writer<'_>, head: &StateHead, first: u8, parts: &[&[u8]]) -> u8 {
        let whole = parts.iter().map(|part| part.len()).sum::<usize>();
        let begin = usize::from(first) * CHUNK;
        let (Ok(len), Some(left)) = (u16::try_from(whole), whole.checked_sub(begin)) else { return 0 };
        let raw = RawStatePiece {
            owner: head.owner.as_u64().into(),
            generation: head.life.into(),
            base: RawSequence::new(head.base),
            upto: RawSequence::new(head.upto),
            whole: len.into(),
            first,
            zero: 0,
        };
        let room = writer.extension_room(size_of::<RawStatePiece>());
        let fits = if left <= room { left } else { room / CHUNK * CHUNK };
        let Some(mut unwritten) =
            Some(fits).filter(|fits| *fits > 0).and_then(|fits| writer.push_long_extension(CODE, &raw, fits))
        else {
            return 0;
        };
        let mut skipped = begin;
        for part in parts {
            let before = skipped.min(part.len());
            skipped -= before;
            let part = &part[before..];
            let (here, rest) = unwritten.split_at_mut(part.len().min(unwritten.len()));
            here.copy_from_slice(&part[..here.len()]);
            unwritten = rest;
        }
        fits.div_ceil(CHUNK) as u8
    }

    /// Returns the owner whose writes the page contains, and the generation in which it made them.
    #[must_use]
    pub const fn log(&self) -> (NodeId, u32) {
        (NodeId::from_u64(self.raw.owner.get()), self.raw.generation.get())
    }

    /// Returns the range of versions that the page covers. The first number is the version before the range, the second
    /// is the last version in it.
    #[must_use]
    pub const fn versions(&self) -> (u64, u64) {
        (self.raw.base.get(), self.raw.upto.get())
    }

    /// Returns the length of the whole page in bytes.
    #[must_use]
    pub const fn whole(&self) -> usize {
        self.raw.whole.get() as usize
    }

    /// Returns the number of the first chunk in this piece, and the bytes of all its chunks.
    #[must_use]
    pub const fn chunks(&self) -> (usize, &'a [u8]) {
        (self.raw.first as usize, self.chunks)
    }
}

impl<'a> Body<'a> for StatePiece<'a> {
    fn read(count: u8, body: &'a [u8]) -> Option<Self> {
        let (raw, chunks) = RawStatePiece::ref_from_prefix(body).ok()?;
        (count == 1).then_some(Self { raw, chunks })
    }

    /// Returns whether the piece lies within the page, and ends where a chunk ends.
    fn check(&self) -> bool {
        let end = usize::from(self.raw.first) * CHUNK + self.chunks.len();
        let (base, upto) = self.versions();
        let is_whole = end == self.whole() || end < self.whole() && self.chunks.len().is_multiple_of(CHUNK);
        is_whole && !self.chunks.is_empty() && self.raw.zero == 0 && self.raw.generation.get() > 0 && base < upto
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::BootId;
    use crate::wire::{Header, MIN_MAX_DATAGRAM, SECTION_HEADER};

    const HEAD: StateHead = StateHead { owner: NodeId::from_u64(7), life: 2, base: 4, upto: 5, floor: 0, beyond: 0 };

    fn header() -> Header {
        let boot = BootId::from_u64(1);
        let intro = Some((boot.high(), 0));
        let (receiver, sender) = (Some(boot.short()), NodeId::from_u64(1));
        Header { cluster: 0, sender, boot_tag: 1, intro, receiver, counter: 1, membership: 0, rumors: 0, state: 0 }
    }

    #[test]
    fn pieces_add_up_to_the_page() {
        let page: Vec<u8> = (0..5_000_u32).map(|n| (n % 251) as u8).collect();
        for (max, cuts) in [(MIN_MAX_DATAGRAM, [1, 300]), (3_000, [0, 1_024]), (8_900, [2_000, 2_000])] {
            let parts = [&page[..cuts[0]], &page[cuts[0]..cuts[1]], &page[cuts[1]..]];
            let (mut got, mut first, mut buf) = (vec![0; page.len()], 0, vec![0; max]);
            while usize::from(first) * CHUNK < page.len() {
                let mut writer = Writer::new(&mut buf, max, &header()).expect("room");
                let begin = writer.len();
                let written = StatePiece::write(&mut writer, &HEAD, first, &parts);
                assert!(written > 0, "{max}: chunk {first}");
                let end = writer.len();
                let piece = StatePiece::read(1, &buf[begin + SECTION_HEADER..end]).expect("a piece");
                assert!(piece.check());
                assert_eq!((piece.log(), piece.versions(), piece.whole()), ((HEAD.owner, 2), (4, 5), page.len()));
                let (at, chunks) = piece.chunks();
                got[at * CHUNK..at * CHUNK + chunks.len()].copy_from_slice(chunks);
                first += written;
            }
            assert!(got == page, "{max}");
        }
    }

    #[test]
    fn pieces_replace_only_the_note_about_the_entry() {
        let (page, mut buf) = ([0; 4_000], [0; MIN_MAX_DATAGRAM]);
        let mut writer = Writer::new(&mut buf, MIN_MAX_DATAGRAM, &header()).expect("room");
        assert!(writer.note_left_out(2_000), "a rumor that is too long");
        let for_rumor = writer.needed();
        assert!(writer.note_entry_left_out(page.len()));
        assert_eq!(writer.needed(), for_rumor + 2_000);
        assert!(StatePiece::write(&mut writer, &HEAD, 0, &[&page[..]; 3]) > 0);
        assert_eq!(writer.needed(), for_rumor, "the rumor still needs a longer datagram");
    }

    #[test]
    fn pieces_outside_of_the_page_are_invalid() {
        let raw = |whole: u16, first: u8| RawStatePiece {
            owner: 7.into(),
            generation: 2.into(),
            base: RawSequence::new(4),
            upto: RawSequence::new(5),
            whole: whole.into(),
            first,
            zero: 0,
        };
        let cases = [
            (2_000, 0, 1_024, true, "the first chunk"),
            (2_000, 1, 976, true, "the last chunk"),
            (2_000, 0, 2_000, true, "both"),
            (2_000, 0, 1_000, false, "a part of a chunk"),
            (2_000, 1, 1_024, false, "beyond the end"),
            (2_000, 2, 10, false, "behind the end"),
            (2_000, 0, 0, false, "nothing"),
        ];
        for (whole, first, len, valid, why) in cases {
            let body = [raw(whole, first).as_bytes(), &vec![0; len]].concat();
            assert_eq!(StatePiece::read(1, &body).is_some_and(|piece| piece.check()), valid, "{why}");
        }
    }
}
