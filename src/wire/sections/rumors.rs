//! Section kind 16, rumors: messages of users. They travel in *batches* of up to 64 consecutive rumors of one origin.
//!
//! ```text
//!  0  origin's node id u64           8  topic u64                 16  origin's boot id, low half u32
//! 20  first sequence, 6 bytes       26  age in microseconds u32   30  hops, 7 bits | asks, 1 bit
//! 31  count - 1, 6 bits | class, 2 bits                           32  the rumors
//!
//! a rumor:  length, 15 bits | has a topic, 1 bit      [topic u64]      payload
//! ```
//! A rumor without a topic has that of the rumor before it, or that of the header. A receiver must report a duplicate of
//! a batch that *asks*. The count of the section is that of its batches.

use core::mem::{offset_of, size_of};

use zerocopy::little_endian::{U32, U64};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

use crate::types::{Class, NodeId, RumorId, Topic};
use crate::wire::fields::RawSequence;
use crate::wire::sections::writer::Writer;
use crate::wire::sections::{Body, Kind};

/// The most rumors in a batch. So a `u64` has a bit for each.
pub const BATCH_MAX: u8 = 64;
/// The number of bytes before the payload of a rumor without a topic.
pub const RUMOR_HEAD: usize = 2;
/// The flag in the length of a rumor that has a topic.
const HAS_TOPIC: u16 = 1 << 15;
/// The flag in the byte of the hops.
const ASKS: u8 = 1 << 7;
/// The position of the class in the byte of the count.
const CLASS_SHIFT: u32 = 6;

/// Consecutive rumors of one origin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Batch<'a> {
    /// The id of the first rumor.
    pub id: RumorId,
    /// The priority of the rumors.
    pub class: Class,
    /// The time in microseconds since their publication. Each node that forwards them adds the time for which it held
    /// them, and half of the round-trip time to the node from which they came. Saturates.
    pub age_us: u32,
    /// The number of times that the batch has been forwarded; saturates at 127. It is 0 if the origin has sent the datagram.
    pub hops: u8,
    /// Whether a receiver that already had the rumors must report this.
    pub asks: bool,
    /// The topics and payloads. There is at least one.
    pub contents: Contents<'a>,
}

impl<'a> Batch<'a> {
    /// Returns the sequence number of the last rumor.
    #[must_use]
    pub const fn last(&self) -> u64 {
        self.id.sequence + self.contents.count as u64 - 1
    }

    /// Returns the number of bytes that the batch takes in a section.
    #[must_use]
    pub const fn wire_len(&self) -> usize {
        size_of::<RawBatch>() + self.contents.bytes.len()
    }

    /// Returns the rumors with the sequence numbers `first..=last`, which the batch must have.
    #[must_use]
    pub fn part(&self, first: u64, last: u64) -> Self {
        debug_assert!(self.id.sequence <= first && first <= last && last <= self.last());
        let contents = self.contents.part((first - self.id.sequence) as u8, (last - first + 1) as u8);
        Self { id: RumorId { sequence: first, ..self.id }, contents, ..*self }
    }

    /// Adds the batch to a datagram. Returns `false`, and changes nothing, if it does not fit.
    #[must_use]
    pub fn write(&self, writer: &mut Writer<'_>) -> bool {
        debug_assert!((1..=BATCH_MAX).contains(&self.contents.count));
        let raw = RawBatch {
            origin: self.id.origin.as_u64().into(),
            topic: self.contents.topic.as_u64().into(),
            boot: self.id.boot.into(),
            sequence: RawSequence::new(self.id.sequence),
            age: self.age_us.into(),
            hops: self.hops.min(ASKS - 1) | if self.asks { ASKS } else { 0 },
            count: (self.contents.count - 1) | (self.class as u8) << CLASS_SHIFT,
        };
        writer.push_with(Kind::Rumors, &raw, self.contents.bytes)
    }

    /// Reads the batch at the beginning of `bytes`. Returns it and the bytes after it, or `None` if it is not valid.
    fn read(bytes: &'a [u8]) -> Option<(Self, &'a [u8])> {
        let (raw, rest) = RawBatch::ref_from_prefix(bytes).ok()?;
        let count = raw.count % BATCH_MAX + 1;
        let contents = Contents::leading(Topic::from_u64(raw.topic.get()), rest, count, usize::MAX);
        let batch = Self {
            id: RumorId {
                origin: NodeId::from_u64(raw.origin.get()),
                boot: raw.boot.get(),
                sequence: raw.sequence.get(),
            },
            class: Class::from_code(raw.count >> CLASS_SHIFT)?,
            age_us: raw.age.get(),
            hops: raw.hops & !ASKS,
            asks: raw.hops & ASKS != 0,
            contents,
        };
        let is_valid = contents.count == count && batch.id.sequence > 0 && batch.last() <= RawSequence::MAX;
        is_valid.then(|| (batch, &rest[contents.bytes.len()..]))
    }
}

/// The topics and payloads of consecutive rumors, in the form of the wire. The store and the queues between threads keep
/// this form, so a batch is copied as a whole.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Contents<'a> {
    /// The topic of the first rumor, unless that has its own.
    pub topic: Topic,
    /// The number of rumors.
    pub count: u8,
    /// Whether a rumor may have a topic of its own.
    pub is_mixed: bool,
    /// The rumors.
    pub bytes: &'a [u8],
}

impl<'a> Contents<'a> {
    /// Returns the whole rumors at the beginning of `bytes`: at most `count_max`, and after the first one only those that
    /// end within `len_max` bytes.
    #[must_use]
    #[inline]
    pub fn leading(topic: Topic, bytes: &'a [u8], count_max: u8, len_max: usize) -> Self {
        let (mut end, mut count, mut heads) = (0, 0, 0);
        while count < count_max
            && let Some(head) = bytes[end..].first_chunk().map(|head| u16::from_le_bytes(*head))
        {
            let next = end + rumor_len(head & HAS_TOPIC != 0, usize::from(head & !HAS_TOPIC));
            if next > bytes.len() || next > len_max && count > 0 {
                break;
            }
            end = next;
            count += 1;
            heads |= head;
        }
        Self { topic, count, is_mixed: heads & HAS_TOPIC != 0, bytes: &bytes[..end] }
    }

    /// Returns `count` of the rumors, after the first `skipped`.
    #[must_use]
    pub fn part(mut self, skipped: u8, count: u8) -> Self {
        if count == self.count {
            return self;
        }
        self.by_ref().take(skipped.into()).for_each(drop);
        Self::leading(self.topic, self.bytes, count, usize::MAX)
    }

    /// Returns the topic of the last rumor.
    #[must_use]
    pub fn last_topic(self) -> Topic {
        if self.is_mixed { self.last().map_or(self.topic, |(topic, _)| topic) } else { self.topic }
    }

    /// Returns a bit for each rumor, the lowest for the first.
    #[must_use]
    pub const fn all(&self) -> u64 {
        u64::MAX.unbounded_shr(u64::BITS - self.count as u32)
    }

    /// Returns the bits of the rumors whose topics are wanted.
    pub fn with_topics(self, is_wanted: impl Fn(Topic) -> bool) -> u64 {
        if !self.is_mixed {
            return if is_wanted(self.topic) { self.all() } else { 0 };
        }
        self.enumerate().fold(0, |bits, (nth, (topic, _))| bits | u64::from(is_wanted(topic)) << nth)
    }
}

impl<'a> Iterator for Contents<'a> {
    type Item = (Topic, &'a [u8]);

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        let (head, mut rest) = self.bytes.split_first_chunk()?;
        let head = u16::from_le_bytes(*head);
        if head & HAS_TOPIC != 0 {
            let (topic, after) = rest.split_first_chunk()?;
            self.topic = Topic::from_u64(u64::from_le_bytes(*topic));
            rest = after;
        }
        let (payload, after) = rest.split_at_checked(usize::from(head & !HAS_TOPIC))?;
        self.bytes = after;
        self.count = self.count.saturating_sub(1);
        Some((self.topic, payload))
    }
}

/// Returns the number of bytes that a rumor with a payload of `len` bytes takes in a batch.
#[must_use]
#[inline]
pub const fn rumor_len(has_topic: bool, len: usize) -> usize {
    RUMOR_HEAD + if has_topic { size_of::<u64>() } else { 0 } + len
}

/// Writes a rumor at the beginning of `room`, and returns its [length](rumor_len). `topic` is `None` if it has that of the
/// rumor before it.
#[inline]
pub fn write_rumor(room: &mut [u8], topic: Option<Topic>, payload: &[u8]) -> usize {
    debug_assert!(payload.len() < usize::from(HAS_TOPIC));
    let len = rumor_len(topic.is_some(), payload.len());
    let (head, rest) = room[..len].split_at_mut(len - payload.len());
    let flag = if topic.is_some() { HAS_TOPIC } else { 0 };
    head[..RUMOR_HEAD].copy_from_slice(&(payload.len() as u16 | flag).to_le_bytes());
    if let Some(topic) = topic {
        head[RUMOR_HEAD..].copy_from_slice(&topic.as_u64().to_le_bytes());
    }
    rest.copy_from_slice(payload);
    len
}

/// If the first rumor in `bytes` has a topic, removes it for the header of a batch. The rumor then begins eight bytes later.
#[cfg(feature = "net")]
pub fn take_first_topic(bytes: &mut [u8]) -> Option<Topic> {
    let head = u16::from_le_bytes(*bytes.first_chunk()?);
    let rest = bytes.get_mut(RUMOR_HEAD..).filter(|_| head & HAS_TOPIC != 0)?.first_chunk_mut::<8>()?;
    let topic = Topic::from_u64(u64::from_le_bytes(*rest));
    rest[8 - RUMOR_HEAD..].copy_from_slice(&(head & !HAS_TOPIC).to_le_bytes());
    Some(topic)
}

/// The header of a batch on the wire.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug)]
#[repr(C)]
pub struct RawBatch {
    origin: U64,
    topic: U64,
    boot: U32,
    sequence: RawSequence,
    age: U32,
    hops: u8,
    count: u8,
}

const _: () = {
    assert!(size_of::<RawBatch>() == 32 && align_of::<RawBatch>() == 1);
    assert!(offset_of!(RawBatch, topic) == 8 && offset_of!(RawBatch, boot) == 16);
    assert!(offset_of!(RawBatch, sequence) == 20 && offset_of!(RawBatch, age) == 26);
    assert!(offset_of!(RawBatch, hops) == 30 && offset_of!(RawBatch, count) == 31);
    assert!(BATCH_MAX == 1 << CLASS_SHIFT && Class::ALL.len() <= 4, "the count and the class share a byte");
};

/// An iterator over the batches of one section.
#[derive(Clone, Copy, Debug)]
pub struct Batches<'a> {
    count: u8,
    rest: &'a [u8],
}

impl<'a> Body<'a> for Batches<'a> {
    const HOLDS_MANY: bool = true;

    fn read(count: u8, body: &'a [u8]) -> Option<Self> {
        (count > 0).then_some(Self { count, rest: body })
    }

    /// Returns whether the body consists of exactly `count` valid batches.
    fn check(&self) -> bool {
        let mut batches = *self;
        batches.by_ref().count() == usize::from(self.count) && batches.rest.is_empty()
    }
}

impl<'a> Iterator for Batches<'a> {
    type Item = Batch<'a>;

    fn next(&mut self) -> Option<Batch<'a>> {
        let (batch, rest) = Batch::read(self.rest)?;
        self.rest = rest;
        Some(batch)
    }
}

#[cfg(test)]
mod tests {
    use quickcheck::{Gen, QuickCheck};

    use super::*;

    fn encoded(rumors: &[(Topic, Vec<u8>)]) -> Vec<u8> {
        let (mut bytes, mut before) = (Vec::new(), Topic::from_u64(0));
        for (topic, payload) in rumors {
            let mut room = [0; 256];
            let len = write_rumor(&mut room, Some(*topic).filter(|topic| *topic != before), payload);
            bytes.extend_from_slice(&room[..len]);
            before = *topic;
        }
        bytes
    }

    #[test]
    fn each_part_has_the_rumors_that_were_written() {
        fn holds(drawn: Vec<(bool, Vec<u8>)>, skipped: u8, count: u8) -> bool {
            let rumors: Vec<_> =
                drawn.into_iter().map(|(topic, payload)| (Topic::from_u64(topic.into()), payload)).collect();
            let bytes = encoded(&rumors);
            let all = Contents::leading(Topic::from_u64(0), &bytes, BATCH_MAX, usize::MAX);
            let skipped = skipped % (all.count + 1);
            let count = count % (all.count - skipped + 1);
            let expected = rumors.iter().skip(skipped.into()).take(count.into());
            let part = all.part(skipped, count);
            let ones = expected.clone().enumerate().fold(0, |bits, (nth, (topic, _))| bits | topic.as_u64() << nth);
            part.eq(expected.map(|(topic, payload)| (*topic, &payload[..])))
                && part.with_topics(|topic| topic.as_u64() == 1) == ones
        }
        QuickCheck::new().rng(Gen::from_size_and_seed(64, 1)).quickcheck(holds as fn(_, _, _) -> bool);
    }

    #[test]
    fn only_whole_rumors_within_the_bounds_lead() {
        let bytes = encoded(&vec![(Topic::from_u64(0), vec![7; 8]); 3]);
        for (available, count_max, len_max, count, reason) in [
            (30, 64, 30, 3, "all fit"),
            (29, 64, 30, 2, "the last one is cut off"),
            (30, 2, 30, 2, "the count"),
            (30, 64, 29, 2, "the length"),
            (30, 64, 1, 1, "the first one may be longer"),
            (1, 64, 30, 0, "not even a length"),
        ] {
            let contents = Contents::leading(Topic::from_u64(0), &bytes[..available], count_max, len_max);
            assert_eq!((contents.count, contents.bytes.len()), (count, usize::from(count) * 10), "{reason}");
        }
    }
}
