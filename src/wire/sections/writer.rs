//! Writes a datagram: a header, as many sections as fit, and a checksum.

use zerocopy::{Immutable, IntoBytes};

use super::{Kind, RawSection, SECTION_HEADER};
use crate::seal::{Key, KeyId, Salt};
use crate::wire::header::check_len;
use crate::wire::{Binding, Header, header};

/// Writes a single datagram. Methods that add something return whether there was room. A record that does not fit is
/// left out as a whole.
#[derive(Debug)]
pub struct Writer<'b> {
    buf: &'b mut [u8],
    len: usize,
    max: usize,
    /// The length of the checksum that will follow the sections, or of the authentication tag if the datagram is
    /// encrypted.
    check: usize,
    /// The length of the header in bytes.
    header: usize,
    /// The length in bytes that a datagram needs for the longest record that did not fit into this one, or 0 if every
    /// record fitted. Entries of the replicated state count in `needed_for_entry` instead.
    needed: usize,
    /// The length in bytes that a datagram needs for the longest entry of the replicated state that did not fit into
    /// this one. It is 0 if every entry fitted, and returns to 0 when the entry is sent in several parts instead.
    needed_for_entry: usize,
    /// The last section, to which records can still be added. Its header is written when the section ends.
    open: Option<OpenSection>,
}

#[derive(Debug)]
struct OpenSection {
    /// The offset of the section in the datagram.
    at: usize,
    /// The code of the section's kind.
    kind: u8,
    /// The number of records.
    count: u8,
}

/// The free room of a datagram, to which [`Writer::push_records`] lets its caller add records of one kind.
#[derive(Debug)]
pub(crate) struct Records<'a> {
    rest: &'a mut [u8],
    /// The number of further records that the section can count.
    left: u8,
}

impl Records<'_> {
    /// Returns the number of bytes that are still free.
    pub(crate) const fn remaining(&self) -> usize {
        self.rest.len()
    }

    /// Adds a record that consists of a fixed part and a part of variable length. Returns `false`, and changes nothing,
    /// if it does not fit.
    #[must_use]
    pub(crate) fn push<T: IntoBytes + Immutable>(&mut self, fixed: &T, tail: &[u8]) -> bool {
        let len = size_of::<T>() + tail.len();
        if self.left == 0 || len > self.rest.len() {
            return false;
        }
        let (record, rest) = core::mem::take(&mut self.rest).split_at_mut(len);
        let (head, end) = record.split_at_mut(size_of::<T>());
        head.copy_from_slice(fixed.as_bytes());
        end.copy_from_slice(tail);
        (self.rest, self.left) = (rest, self.left - 1);
        true
    }
}

impl<'b> Writer<'b> {
    /// Begins a datagram of at most `max` bytes in `buf`. Returns `None` if `buf` is shorter than `max`, or if `max` is
    /// below the smallest permitted size.
    #[must_use]
    pub fn new(buf: &'b mut [u8], max: usize, header: &Header) -> Option<Self> {
        Self::sealed_by(None, buf, max, header)
    }

    /// Like [`Writer::new`], but with room for the tag of an encrypted datagram if there is a `key`. In this case, end
    /// the datagram with [`Writer::seal`].
    #[must_use]
    pub fn sealed_by(key: Option<KeyId>, buf: &'b mut [u8], max: usize, header: &Header) -> Option<Self> {
        if buf.len() < max || max < crate::wire::MIN_MAX_DATAGRAM {
            return None;
        }
        let (len, check) = (header::write(header, buf), check_len(key));
        if let Some(key) = key {
            header::name_key(key, buf);
        }
        Some(Self { buf, len, max: max - check, check, header: len, needed: 0, needed_for_entry: 0, open: None })
    }

    /// Sets which event loop of the receiver shall get the datagram, if the receiver has several. Otherwise it is the
    /// first one.
    pub fn set_event_loop(&mut self, index: u8) {
        header::name_event_loop(index, self.buf);
    }

    /// Returns the number of bytes written so far, without the checksum.
    #[must_use]
    pub const fn len(&self) -> usize {
        self.len
    }

    /// Returns the length that the datagram has if nothing is added.
    pub(crate) const fn finished_len(&self) -> usize {
        self.len + self.check
    }

    /// Returns whether no section has been written.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.open.is_none()
    }

    /// Returns the number of bytes that can still be written before the checksum.
    #[must_use]
    pub const fn remaining(&self) -> usize {
        self.max - self.len
    }

    /// Returns the maximum length in bytes of a further record of `kind`.
    #[must_use]
    pub fn room(&self, kind: Kind) -> usize {
        let header = if self.can_join(kind) { 0 } else { SECTION_HEADER };
        self.remaining().saturating_sub(header)
    }

    /// Returns the maximum length of the datagram in bytes, with its checksum.
    #[must_use]
    pub const fn datagram_len(&self) -> usize {
        self.max + self.check
    }

    /// Returns the length in bytes that a datagram needs for the longest record that did not fit into this one. Returns
    /// 0 if every record fitted.
    #[must_use]
    pub const fn needed(&self) -> usize {
        if self.needed > self.needed_for_entry { self.needed } else { self.needed_for_entry }
    }

    /// Notes that a section of `section` bytes was left out because it did not fit. [`Writer::needed`] then takes it
    /// into account. Returns whether the section would be too long even if the datagram had no other sections.
    pub fn note_left_out(&mut self, section: usize) -> bool {
        let needed = self.len_with_only(section);
        self.needed = self.needed.max(needed);
        needed > self.datagram_len()
    }

    /// Does the same as [`Writer::note_left_out`] for a section with a single entry of the replicated state. The note
    /// is removed if the entry is then sent in several parts.
    pub fn note_entry_left_out(&mut self, section: usize) -> bool {
        let needed = self.len_with_only(section);
        self.needed_for_entry = self.needed_for_entry.max(needed);
        needed > self.datagram_len()
    }

    /// Returns the length in bytes of a datagram that has this header and a single section of `section` bytes.
    const fn len_with_only(&self, section: usize) -> usize {
        self.header + section + self.check
    }

    /// Adds one record. Returns `false`, and changes nothing, if it does not fit.
    #[must_use]
    pub fn push<T: IntoBytes + Immutable>(&mut self, kind: Kind, record: &T) -> bool {
        self.push_with(kind, record, &[])
    }

    /// Adds one record that consists of a fixed part and a part of variable length. Returns `false`, and changes
    /// nothing, if it does not fit.
    #[must_use]
    pub(super) fn push_with<T: IntoBytes + Immutable>(&mut self, kind: Kind, fixed: &T, tail: &[u8]) -> bool {
        let Some(bytes) = self.make_room(kind, size_of::<T>() + tail.len()) else { return false };
        let (head, rest) = bytes.split_at_mut(size_of::<T>());
        head.copy_from_slice(fixed.as_bytes());
        rest.copy_from_slice(tail);
        true
    }

    /// Lets `write` add records to one section of `kind`, and returns their number. This is faster than
    /// [`Writer::push`] for each of them, because the state of the writer changes only once. A section holds at most
    /// 255 records, so further ones are refused even if there is room.
    pub(crate) fn push_records(&mut self, kind: Kind, write: impl FnOnce(&mut Records<'_>)) -> u8 {
        debug_assert!(kind.holds_many());
        let held = match &self.open {
            Some(open) if self.can_grow(kind) => Some(open.count),
            Some(_) | None => None,
        };
        let begin = (self.len + if held.is_some() { 0 } else { SECTION_HEADER }).min(self.max);
        let room = u8::MAX - held.unwrap_or(0);
        let mut records = Records { rest: &mut self.buf[begin..self.max], left: room };
        write(&mut records);
        let (added, end) = (room - records.left, self.max - records.remaining());
        if added > 0 {
            if held.is_none() {
                self.begin_section(kind.code());
            }
            self.len = end;
            if let Some(open) = &mut self.open {
                open.count += added;
            }
        }
        added
    }

    /// Adds one record that consists of a fixed part and several parts of variable length. Returns `false`, and changes
    /// nothing, if it does not fit.
    #[must_use]
    pub fn push_parts(&mut self, kind: Kind, fixed: &[u8], tail: &[&[u8]]) -> bool {
        let size = fixed.len() + tail.iter().map(|part| part.len()).sum::<usize>();
        let Some(mut bytes) = self.make_room(kind, size) else { return false };
        for part in core::iter::once(&fixed).chain(tail) {
            let (here, rest) = bytes.split_at_mut(part.len());
            here.copy_from_slice(part);
            bytes = rest;
        }
        true
    }

    /// Adds one record of `len` bytes, for the caller to fill. Returns `None`, and changes nothing, if it does not fit.
    fn make_room(&mut self, kind: Kind, len: usize) -> Option<&mut [u8]> {
        if !self.can_join(kind) && !self.begin_section_for(kind, len) || len > self.remaining() {
            return None;
        }
        let begin = self.len;
        self.len += len;
        self.count_record();
        self.buf.get_mut(begin..begin + len)
    }

    /// Begins a new section if its header and a record of `len` bytes fit. Returns whether they do.
    fn begin_section_for(&mut self, kind: Kind, len: usize) -> bool {
        let fits = SECTION_HEADER + len <= self.remaining();
        if fits {
            self.begin_section(kind.code());
        }
        fits
    }

    /// Adds a record to the last section, which must be of `kind`. Returns `false` if the record does not fit.
    #[must_use]
    pub fn extend<T: IntoBytes + Immutable>(&mut self, kind: Kind, record: &T) -> bool {
        if !self.can_grow(kind) || size_of::<T>() > self.remaining() {
            return false;
        }
        self.append(record.as_bytes());
        self.count_record();
        true
    }

    /// Makes the last section, which must be of `kind`, longer by `len` bytes. Returns these bytes for the caller to
    /// fill, or `None` if they do not fit.
    #[must_use]
    pub(super) fn grow(&mut self, kind: Kind, len: usize) -> Option<&mut [u8]> {
        if !self.can_grow(kind) || len > self.remaining() {
            return None;
        }
        let begin = self.len;
        self.len += len;
        self.count_record();
        self.buf.get_mut(begin..begin + len)
    }

    /// Adds `number` to the 8-byte integer at offset `at` of the last section. Returns `false` if there is no section
    /// yet.
    #[must_use]
    pub(super) fn add_within(&mut self, at: usize, number: u64) -> bool {
        let Some(begin) = self.open.as_ref().map(|open| open.at) else { return false };
        let Some(bytes) = self.buf.get_mut(begin + at..).and_then(|rest| rest.first_chunk_mut()) else { return false };
        *bytes = u64::from_le_bytes(*bytes).wrapping_add(number).to_le_bytes();
        true
    }

    /// Fills the rest of the datagram with a section of this kind that contains only zeros. Does nothing if there is no
    /// room for a section header. Nothing can be added after that.
    pub(crate) fn pad(&mut self, kind: u8) {
        if self.remaining() < SECTION_HEADER {
            return;
        }
        self.end_section();
        self.open = Some(OpenSection { at: self.len, kind, count: 0 });
        self.buf[self.len..self.max].fill(0);
        self.len = self.max;
    }

    /// Adds a section with a fixed part and as many records as fit. Returns the number of records. If not even one
    /// record fits, it writes nothing and returns 0.
    #[must_use]
    pub(crate) fn push_extension<H, R>(&mut self, kind: u8, head: &H, records: impl Iterator<Item = R>) -> usize
    where
        H: IntoBytes + Immutable,
        R: IntoBytes + Immutable,
    {
        const { assert!(size_of::<R>() > 0, "a section without records is not written") };
        let room = self.remaining().saturating_sub(SECTION_HEADER + size_of::<H>()) / size_of::<R>();
        let mut written = 0;
        for record in records.take(room.min(usize::from(u8::MAX))) {
            if written == 0 {
                self.begin_section(kind);
                self.append(head.as_bytes());
            }
            self.append(record.as_bytes());
            self.count_record();
            written += 1;
        }
        written
    }

    /// Adds a section with `count` records that consists of these parts. Returns `false`, and changes nothing, if it does not fit.
    #[must_use]
    pub(crate) fn push_section(&mut self, kind: u8, count: u8, parts: &[&[u8]]) -> bool {
        if SECTION_HEADER + parts.iter().map(|part| part.len()).sum::<usize>() > self.remaining() {
            return false;
        }
        self.begin_section(kind);
        parts.iter().for_each(|part| self.append(part));
        (0..count).for_each(|_| self.count_record());
        true
    }

    /// Returns how many bytes fit into a new section after its header and a fixed part of `head` bytes.
    #[must_use]
    pub(crate) const fn extension_room(&self, head: usize) -> usize {
        self.remaining().saturating_sub(SECTION_HEADER + head)
    }

    /// Adds a section with a fixed part and `len` more bytes. Returns these bytes for the caller to fill, or `None` if
    /// they do not fit.
    #[must_use]
    pub(crate) fn push_long_extension<H: IntoBytes + Immutable>(
        &mut self,
        kind: u8,
        head: &H,
        len: usize,
    ) -> Option<&mut [u8]> {
        if SECTION_HEADER + size_of::<H>() + len > self.remaining() {
            return None;
        }
        // The entry that was too long for one datagram is now sent in parts.
        self.needed_for_entry = 0;
        self.begin_section(kind);
        self.append(head.as_bytes());
        let begin = self.len;
        self.len += len;
        self.count_record();
        self.buf.get_mut(begin..begin + len)
    }

    /// Writes the checksum and returns the length of the datagram.
    #[must_use]
    pub fn finish(mut self, binding: &Binding) -> usize {
        debug_assert!(self.len <= self.max);
        self.end_section();
        header::add_checksum(self.buf, self.len, binding.seed())
    }

    /// Encrypts the sections and writes the tag. Returns the length of the datagram.
    #[must_use]
    pub fn seal(mut self, binding: &Binding, key: &Key, salt: Salt) -> usize {
        debug_assert!(self.len <= self.max && self.check == check_len(Some(key.id())));
        self.end_section();
        header::seal(self.buf, self.header, self.len, binding, key, salt)
    }

    /// Returns whether a further record of `kind` can be added to the last section, without a new section header.
    fn can_join(&self, kind: Kind) -> bool {
        kind.holds_many() && self.can_grow(kind)
    }

    /// Returns whether the last section is of `kind` and has fewer than 255 records, the maximum.
    fn can_grow(&self, kind: Kind) -> bool {
        self.open.as_ref().is_some_and(|open| open.kind == kind.code() && open.count < u8::MAX)
    }

    /// Ends the last section, and begins a new one.
    fn begin_section(&mut self, kind: u8) {
        debug_assert!(self.len + SECTION_HEADER < self.max, "no section is empty");
        self.end_section();
        self.open = Some(OpenSection { at: self.len, kind, count: 0 });
        self.len += SECTION_HEADER;
    }

    /// Appends bytes to the last section.
    fn append(&mut self, bytes: &[u8]) {
        debug_assert!(self.len + bytes.len() <= self.max, "the checksum keeps its room");
        self.buf[self.len..][..bytes.len()].copy_from_slice(bytes);
        self.len += bytes.len();
    }

    /// Counts a record that was added to the last section.
    fn count_record(&mut self) {
        if let Some(open) = &mut self.open {
            open.count += 1;
        }
    }

    /// Writes the header of the last section, which ends here.
    fn end_section(&mut self) {
        let Some(open) = &self.open else { return };
        let len = (self.len - open.at - SECTION_HEADER) as u16;
        let header = RawSection { kind: open.kind, count: open.count, len: len.into() };
        self.buf[open.at..][..SECTION_HEADER].copy_from_slice(header.as_bytes());
    }
}
