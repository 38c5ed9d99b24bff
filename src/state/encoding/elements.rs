//! Reads and writes the content of a contribution to a set: the elements that its writer has added, and the elements of
//! other members that it has removed.
//!
//! ```text
//!  0  number of elements u8     1  number of removals u8
//!  2  elements, each: 0 generation u32   4 tag u32   8 length u8   9 the element
//! ..  removals, each: 0 id of the member that added the element u64   8 its generation u32   12 tag u32
//! ..  ids of departed members, each u64: see below
//! ..  the byte 1, if there are removals: see below
//! ```
//!
//! The tag is the version of the write that added the element. Together with the member and its generation, it
//! identifies the addition. A member that removes an element removes only the additions that it knows of. So a
//! concurrent addition stays (an observed-remove set).
//!
//! An entry from an old data folder may have taken over the elements of departed members, and lists them after its own.
//! The ids at the end say who added each of them. A removal refers to the member that added the element, and the byte 1
//! shows this. Without that byte it is *inexact*, and may refer to the member that has taken the element over.

use super::ids::LogId;
use crate::types::NodeId;

/// A format marker after the removals of an encoded set. It says that each removal identifies its element by the member
/// that added it. Old data folders can have removals without it.
const EXACT_REMOVALS: u8 = 1;

/// Reads the elements of a contribution to a set, but not which members have added them.
#[derive(Clone, Copy, Debug)]
pub struct Elements<'a> {
    left: u8,
    rest: &'a [u8],
}

/// Reads the removals of a contribution to a set. Each one identifies the addition that it undoes.
#[derive(Clone, Copy, Debug)]
pub struct Removals<'a> {
    left: u8,
    rest: &'a [u8],
}

/// Identifies one addition of an element to a set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Dot {
    /// The member that added the element.
    pub owner: NodeId,
    /// The generation of this member, which increases with each restart.
    pub generation: u32,
    /// The version of the write that added the element.
    pub tag: u32,
}

impl Dot {
    /// Returns the log in which the element was added.
    #[must_use]
    pub const fn log(self) -> LogId {
        LogId { owner: self.owner, generation: self.generation }
    }
}

/// Returns the elements in the content of a contribution to a set, each with the identity of the write that added it.
/// `writer` is the member that has written the contribution.
pub fn elements_of(writer: NodeId, content: &[u8]) -> impl Iterator<Item = (Dot, &[u8])> {
    let mut removals = Removals::of(content);
    while removals.next().is_some() {}
    let owners = removals.rest.as_chunks().0;
    let elements = Elements::of(content);
    let own = usize::from(elements.left).saturating_sub(owners.len());
    let owners = owners.iter().map(|id| NodeId::from_u64(u64::from_le_bytes(*id)));
    let owners = core::iter::repeat_n(writer, own).chain(owners);
    elements.zip(owners).map(|((generation, tag, element), owner)| (Dot { owner, generation, tag }, element))
}

impl<'a> Elements<'a> {
    #[must_use]
    pub fn of(content: &'a [u8]) -> Self {
        match content {
            [elements, _, rest @ ..] => Self { left: *elements, rest },
            _ => Self { left: 0, rest: &[] },
        }
    }
}

impl<'a> Iterator for Elements<'a> {
    /// The generation of the member that added the element, the version of the write that did it, and the element.
    type Item = (u32, u32, &'a [u8]);

    fn next(&mut self) -> Option<Self::Item> {
        self.left = self.left.checked_sub(1)?;
        let ([a, b, c, d, e, f, g, h, len], rest) = self.rest.split_first_chunk()?;
        let (element, rest) = rest.split_at_checked(usize::from(*len))?;
        self.rest = rest;
        Some((u32::from_le_bytes([*a, *b, *c, *d]), u32::from_le_bytes([*e, *f, *g, *h]), element))
    }
}

impl<'a> Removals<'a> {
    #[must_use]
    pub fn of(content: &'a [u8]) -> Self {
        let mut elements = Elements::of(content);
        while elements.next().is_some() {}
        Self { left: content.get(1).copied().unwrap_or(0), rest: elements.rest }
    }

    /// Whether the content has any removal.
    #[must_use]
    pub fn any_in(content: &[u8]) -> bool {
        content.get(1).is_some_and(|count| *count > 0)
    }

    /// Returns the removals if they lack the marker, and none otherwise. Such removals may
    /// identify an element by the member that stores it, instead of the member that added it.
    #[must_use]
    pub fn inexact_of(content: &'a [u8]) -> Self {
        let removals = Self::of(content);
        // Removals and ids take multiples of eight bytes, so one byte left over can be the format marker.
        let is_exact = removals.rest.len() % size_of::<u64>() == 1 && removals.rest.last() == Some(&EXACT_REMOVALS);
        if is_exact { Self { left: 0, ..removals } } else { removals }
    }
}

impl Iterator for Removals<'_> {
    type Item = Dot;

    fn next(&mut self) -> Option<Dot> {
        self.left = self.left.checked_sub(1)?;
        let ([a, b, c, d, e, f, g, h, i, j, k, l, m, n, o, p], rest) = self.rest.split_first_chunk()?;
        self.rest = rest;
        let owner = NodeId::from_u64(u64::from_le_bytes([*a, *b, *c, *d, *e, *f, *g, *h]));
        let (generation, tag) = (u32::from_le_bytes([*i, *j, *k, *l]), u32::from_le_bytes([*m, *n, *o, *p]));
        Some(Dot { owner, generation, tag })
    }
}

/// Encodes the content of a contribution to a set. The elements come first, and then the removals.
#[derive(Debug)]
pub struct ElementsWriter<'b> {
    buf: &'b mut [u8],
    len: usize,
}

/// An entry grows by at most this many bytes with one removal, or with one element besides its own bytes.
pub const SET_GROWTH: usize = 2 + 16 + 1;

/// Returns the length of the longest element that fits into a content of this many bytes, if it is the only one.
pub fn element_len_max(content: usize) -> usize {
    // The two counts, and the generation, version and length of the element.
    content.saturating_sub(2 + 4 + 4 + 1).min(u8::MAX.into())
}

impl<'b> ElementsWriter<'b> {
    /// Begins to write into `buf`, without elements and removals so far. Returns `None` if `buf` has fewer than 2
    /// bytes.
    pub fn new(buf: &'b mut [u8]) -> Option<Self> {
        buf.get_mut(..2)?.fill(0);
        Some(Self { buf, len: 2 })
    }

    /// Writes an element, and the generation and the version of the write that added it. Returns `None` if it does not
    /// fit, or if a removal was written already, because all elements come first.
    pub fn add_element(&mut self, generation: u32, tag: u32, element: &[u8]) -> Option<()> {
        let (Ok(len), 0) = (u8::try_from(element.len()), self.buf[1]) else { return None };
        self.buf[0] = self.buf[0].checked_add(1)?;
        self.append(&generation.to_le_bytes())?;
        self.append(&tag.to_le_bytes())?;
        self.append(&[len])?;
        self.append(element)
    }

    /// Writes the removal of an element, unless it is there already. Returns `None` and changes nothing if there is no
    /// room.
    pub fn add_removal(&mut self, dot: Dot) -> Option<()> {
        if Removals::of(&self.buf[..self.len]).any(|other| other == dot) {
            return Some(());
        }
        // One byte stays free for `EXACT_REMOVALS`.
        if self.len + 16 >= self.buf.len() {
            return None;
        }
        self.buf[1] = self.buf[1].checked_add(1)?;
        self.append(&dot.owner.as_u64().to_le_bytes())?;
        self.append(&dot.generation.to_le_bytes())?;
        self.append(&dot.tag.to_le_bytes())
    }

    /// Ends the content, and returns its length.
    pub const fn finish(self) -> usize {
        if self.buf[1] == 0 {
            return self.len;
        }
        self.buf[self.len] = EXACT_REMOVALS;
        self.len + 1
    }

    fn append(&mut self, bytes: &[u8]) -> Option<()> {
        self.buf.get_mut(self.len..)?.get_mut(..bytes.len())?.copy_from_slice(bytes);
        self.len += bytes.len();
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const REMOVED: Dot = dot(3, 4, 5);

    const fn dot(owner: u64, generation: u32, tag: u32) -> Dot {
        Dot { owner: NodeId::from_u64(owner), generation, tag }
    }

    #[test]
    fn elements_and_removals_survive_a_round_trip() {
        let mut buf = [0xff; 64];
        let mut writer = ElementsWriter::new(&mut buf).expect("room");
        writer.add_element(1, 7, b"seven").expect("room");
        writer.add_element(1, 8, b"").expect("room");
        writer.add_removal(REMOVED).expect("room");
        assert_eq!(writer.add_element(1, 9, b"late"), None, "removals have begun");
        let len = writer.finish();
        let content = &buf[..len];
        assert_eq!(Elements::of(content).collect::<Vec<_>>(), [(1, 7, &b"seven"[..]), (1, 8, &b""[..])]);
        assert_eq!(Removals::of(content).collect::<Vec<_>>(), [REMOVED]);
        assert_eq!(Elements::of(&[]).count() + Removals::of(&[]).count(), 0);
        let found: Vec<_> = elements_of(NodeId::from_u64(9), content).map(|(dot, _)| dot).collect();
        assert_eq!(found, [dot(9, 1, 7), dot(9, 1, 8)]);
        // If the content is cut off anywhere, fewer elements are read, but never one that was not written.
        for cut in 0..len {
            assert!(Elements::of(&content[..cut]).count() <= 2 && Removals::of(&content[..cut]).count() <= 1);
        }
        // The writer has taken over the second element from the member 4.
        let elements = [&b"\x02\x01"[..], b"\x01\0\0\0\x07\0\0\0\x03own", b"\x05\0\0\0\x06\0\0\0\x04of 4"].concat();
        let taken_over = [&elements[..], &content[len - 17..len - 1], &4_u64.to_le_bytes(), &[EXACT_REMOVALS]].concat();
        let len = taken_over.len();
        let found: Vec<_> = elements_of(NodeId::from_u64(9), &taken_over[..len]).collect();
        let expected = [(dot(9, 1, 7), &b"own"[..]), (dot(4, 5, 6), b"of 4")];
        assert_eq!(found, expected);
        assert_eq!(Removals::inexact_of(&taken_over[..len]).count(), 0);
        assert_eq!(Removals::inexact_of(&taken_over[..len - 1]).collect::<Vec<_>>(), [REMOVED], "without the marker");
        let mut small = [0; 8];
        let mut writer = ElementsWriter::new(&mut small).expect("room");
        assert_eq!(writer.add_element(1, 1, b"too long"), None);
    }
}
