//! Section kind 16, rumors: messages of users, with their payloads.
//!
//! ```text
//!  0  origin's node id u64      8  topic u64                  16  origin's boot id, low half u32
//! 20  sequence, 6 bytes        26  payload's length u16       28  age in microseconds u32
//! 32  hops u8                  33  priority class u8          34  payload
//! ```
//! If bit 7 of the class is set, a receiver that already had the rumor must report this.

use core::mem::{offset_of, size_of};

use zerocopy::little_endian::{U16, U32, U64};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

use crate::types::{Class, NodeId, RumorId, Topic};
use crate::wire::fields::RawSequence;
use crate::wire::sections::writer::{Records, Writer};
use crate::wire::sections::{Body, Kind};

/// A flag in the byte of the priority class. If it is set, a receiver that already had the rumor must report this.
const ASKS: u8 = 0x80;

/// A rumor (a message of a user) with all fields that are sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rumor<'a> {
    /// The id of the rumor: the node that published it, and its sequence number.
    pub id: RumorId,
    /// The topic on which the rumor was published.
    pub topic: Topic,
    /// The priority of the rumor.
    pub class: Class,
    /// The time in microseconds since the rumor was published. Each node that forwards the rumor adds the time for
    /// which it held the rumor, and half of the round-trip time to the node from which the rumor came. Saturates.
    pub age_us: u32,
    /// The number of times that the rumor has been forwarded; saturates. It is 0 if the publisher itself sent the
    /// datagram.
    pub hops: u8,
    /// Whether a receiver that already had the rumor must report this.
    pub asks: bool,
    /// The content of the message.
    pub payload: &'a [u8],
}

impl Rumor<'_> {
    /// Adds the rumor to a datagram. Returns `false`, and changes nothing, if it does not fit.
    #[must_use]
    pub fn write(&self, writer: &mut Writer<'_>) -> bool {
        writer.push_with(Kind::Rumors, &self.fixed_part(), self.payload)
    }

    /// Does the same as [`Rumor::write`] for one of many rumors.
    #[must_use]
    pub(crate) fn add_to(&self, records: &mut Records<'_>) -> bool {
        records.push(&self.fixed_part(), self.payload)
    }

    fn fixed_part(&self) -> RawRumor {
        RawRumor {
            origin: self.id.origin.as_u64().into(),
            topic: self.topic.as_u64().into(),
            boot: self.id.boot.into(),
            sequence: RawSequence::new(self.id.sequence),
            len: (self.payload.len() as u16).into(),
            age: self.age_us.into(),
            hops: self.hops,
            class: self.class as u8 | if self.asks { ASKS } else { 0 },
        }
    }
}

/// The fixed part of a rumor on the wire.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug)]
#[repr(C)]
pub struct RawRumor {
    origin: U64,
    topic: U64,
    boot: U32,
    sequence: RawSequence,
    len: U16,
    age: U32,
    hops: u8,
    class: u8,
}

/// A rumor in a section. Its values may be invalid until the section is checked. Unlike [`Rumor`], it reads each field
/// only when it is needed.
#[derive(FromBytes, KnownLayout, Immutable, Unaligned, Debug)]
#[repr(C)]
pub(crate) struct RumorView {
    raw: RawRumor,
    /// See [`Rumor::payload`].
    pub payload: [u8],
}

impl RumorView {
    /// Returns [`Rumor::id`].
    pub fn id(&self) -> RumorId {
        let (origin, boot) = (NodeId::from_u64(self.raw.origin.get()), self.raw.boot.get());
        // Reading the sequence number together with the length after it takes one load instead of two.
        let bytes = self.raw.as_bytes()[offset_of!(RawRumor, sequence)..].first_chunk().expect("the length follows");
        RumorId { origin, boot, sequence: u64::from_le_bytes(*bytes) & RawSequence::MAX }
    }

    /// Returns [`Rumor::topic`].
    pub const fn topic(&self) -> Topic {
        Topic::from_u64(self.raw.topic.get())
    }

    /// Returns [`Rumor::class`].
    pub const fn class(&self) -> Class {
        match self.raw.class & !ASKS {
            0 => Class::Urgent,
            1 => Class::Normal,
            _ => Class::Bulk,
        }
    }

    /// Whether the rumor is of this class.
    pub const fn is_of(&self, class: Class) -> bool {
        self.raw.class & !ASKS == class as u8
    }

    /// Returns [`Rumor::age_us`].
    pub const fn age_us(&self) -> u32 {
        self.raw.age.get()
    }

    /// Returns [`Rumor::hops`].
    pub const fn hops(&self) -> u8 {
        self.raw.hops
    }

    /// Returns [`Rumor::asks`].
    pub const fn asks(&self) -> bool {
        self.raw.class & ASKS != 0
    }

    /// Returns all fields.
    pub fn get(&self) -> Rumor<'_> {
        let (id, topic, class) = (self.id(), self.topic(), self.class());
        Rumor { id, topic, class, age_us: self.age_us(), hops: self.hops(), asks: self.asks(), payload: &self.payload }
    }

    /// Whether the sequence number and the class are valid.
    pub fn is_valid(&self) -> bool {
        self.id().sequence > 0 && usize::from(self.raw.class & !ASKS) < Class::ALL.len()
    }
}

const _: () = {
    assert!(size_of::<RawRumor>() == 34 && align_of::<RawRumor>() == 1);
    assert!(offset_of!(RawRumor, topic) == 8 && offset_of!(RawRumor, sequence) == 20);
    assert!(offset_of!(RawRumor, boot) == 16 && offset_of!(RawRumor, len) == 26);
    assert!(offset_of!(RawRumor, age) == 28 && offset_of!(RawRumor, class) == 33);
    assert!(Class::ALL.len() <= ASKS as usize, "no class uses the bit of the flag");
    assert!(Class::ALL.len() == 3 && Class::Urgent as u8 == 0 && Class::Normal as u8 == 1, "as in `RumorView::class`");
};

/// An iterator over the rumors of one section.
#[derive(Clone, Copy, Debug)]
pub struct Rumors<'a> {
    count: u8,
    rest: &'a [u8],
}

impl<'a> Body<'a> for Rumors<'a> {
    const HOLDS_MANY: bool = true;

    fn read(count: u8, body: &'a [u8]) -> Option<Self> {
        (count > 0).then_some(Self { count, rest: body })
    }

    /// Returns whether the body consists of exactly `count` valid rumors.
    fn check(&self) -> bool {
        let mut rest = self.rest;
        for _ in 0..self.count {
            match read(rest) {
                Some((_, after)) => rest = after,
                None => return false,
            }
        }
        rest.is_empty()
    }
}

impl<'a> Rumors<'a> {
    /// Whether no rumor is left.
    pub(crate) const fn is_empty(&self) -> bool {
        self.rest.is_empty()
    }

    /// Returns an upper bound of the number of rumors that are left.
    pub(crate) const fn len_max(&self) -> usize {
        self.count as usize
    }

    /// Returns the length in bytes of the rumors that are left.
    pub(crate) const fn bytes(&self) -> usize {
        self.rest.len()
    }

    /// Returns the next rumor without taking it. The section must have been checked.
    pub(crate) fn first(&self) -> Option<&'a RumorView> {
        split(self.rest).map(|(rumor, _)| rumor)
    }

    /// Whether the next `count` rumors have the same origin. The section must have been checked.
    pub(crate) fn begins_with_one_origin(&self, count: usize) -> bool {
        let Some((first, mut rest)) = split(self.rest) else { return false };
        (1..count).all(|_| match split(rest) {
            Some((rumor, after)) => {
                rest = after;
                rumor.raw.origin == first.raw.origin
            }
            None => false,
        })
    }

    /// Passes rumors to `takes` until it returns `false`, and removes those that it has taken. If the section has not
    /// been checked, the rumors may be invalid.
    pub(crate) fn take_leading(&mut self, mut takes: impl FnMut(&'a RumorView) -> bool) {
        let mut rest = self.rest;
        while let Some((rumor, after)) = split(rest) {
            if !takes(rumor) {
                break;
            }
            rest = after;
        }
        self.rest = rest;
    }
}

impl<'a> Iterator for Rumors<'a> {
    type Item = Rumor<'a>;

    fn next(&mut self) -> Option<Rumor<'a>> {
        let (rumor, rest) = read(self.rest)?;
        self.rest = rest;
        Some(rumor)
    }
}

/// Splits `bytes` into a rumor and the bytes after it.
fn split(bytes: &[u8]) -> Option<(&RumorView, &[u8])> {
    let (raw, _) = RawRumor::ref_from_prefix(bytes).ok()?;
    RumorView::ref_from_prefix_with_elems(bytes, usize::from(raw.len.get())).ok()
}

/// Reads the rumor at the beginning of `bytes`. Returns it and the bytes after it, or `None` if it is not valid.
fn read(bytes: &[u8]) -> Option<(Rumor<'_>, &[u8])> {
    let (view, rest) = split(bytes).filter(|(view, _)| view.is_valid())?;
    Some((view.get(), rest))
}
