//! Walks over the members that a question is for. The walk can pause, so a question to many members needs no record for
//! each of them at once.

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::values::{Question, QuestionError, TAGS_MAX};
use crate::bounded::MemberSlot;
use crate::members::Members;
use crate::members::table::raw_tags;
use crate::wire::State;

/// The members that match a question, in the order of their slots. It keeps hashes of the question's zone and tags.
#[derive(Clone, Copy, Debug)]
pub(super) struct Selection {
    /// The slots that the walk has not passed.
    slots: (u32, u32),
    /// The number of them that matched when the question was asked.
    expected: u32,
    is_by_name: bool,
    zone: Option<u64>,
    tags: [TagHash; TAGS_MAX],
    tag_count: u8,
}

/// A tag in few bytes. Most tags differ in their lengths, and need not be hashed to tell that.
#[derive(Clone, Copy, Debug, Default)]
struct TagHash(u64);

impl TagHash {
    fn of(tag @ (key, value): (&[u8], &[u8])) -> Self {
        Self(xxh3_64_with_seed(value, xxh3_64(key)) << u8::BITS | u64::from(Self::len_of(tag)))
    }

    const fn len_of((key, value): (&[u8], &[u8])) -> u8 {
        (key.len() + value.len()) as u8
    }

    fn is_of(self, tag: (&[u8], &[u8])) -> bool {
        self.0 as u8 == Self::len_of(tag) && self.0 == Self::of(tag).0
    }
}

impl Selection {
    /// Selects the members of a question, and calls `visit` for each. There is at least one.
    pub(super) fn new(
        members: &Members,
        question: &Question<'_>,
        mut visit: impl FnMut(MemberSlot),
    ) -> Result<Self, QuestionError> {
        let hash = |(key, value): &(&str, &str)| TagHash::of((key.as_bytes(), value.as_bytes()));
        let named = question.to.map(|id| members.table.find(id).ok_or(QuestionError::UnknownMember)).transpose()?;
        let selection = Self {
            slots: named.map_or((0, members.table.end()), |slot| (slot.number(), slot.number() + 1)),
            expected: 0,
            is_by_name: named.is_some(),
            zone: question.zone.map(|zone| xxh3_64(zone.as_bytes())),
            tags: core::array::from_fn(|nth| question.tags().get(nth).map_or_else(TagHash::default, hash)),
            tag_count: question.tags().len() as u8,
        };
        let mut matching = selection.rest(members).inspect(|slot| visit(*slot));
        let first = matching.next().ok_or(QuestionError::NoMatch)?;
        let (expected, last) = matching.fold((1, first), |(count, _), slot| (count + 1, slot));
        Ok(Self { slots: (first.number(), last.number() + 1), expected, ..selection })
    }

    /// Returns about how many members are left; at least 1. It is exact unless members have changed.
    pub(super) fn count(&self) -> u32 {
        self.expected.max(1)
    }

    /// Returns the members that are left.
    pub(super) fn rest<'a>(&'a self, members: &'a Members) -> impl Iterator<Item = MemberSlot> + 'a {
        (self.slots.0..self.slots.1).map(MemberSlot::new).filter(|slot| self.matches(members, *slot))
    }

    /// Passes a member that [`Selection::rest`] has returned, and all slots before it.
    pub(super) const fn pass(&mut self, slot: MemberSlot) {
        (self.slots.0, self.expected) = (slot.number() + 1, self.expected.saturating_sub(1));
    }

    /// Whether a slot holds a member of the selection. Members that have left are asked only by name.
    fn matches(&self, members: &Members, slot: MemberSlot) -> bool {
        if !members.table.at(slot).is_some_and(|member| self.is_by_name || member.state != State::Left) {
            return false;
        }
        if self.zone.is_none() && self.tag_count == 0 {
            return true;
        }
        let (_, zone, tags) = members.table.text_parts(slot);
        self.zone.is_none_or(|wanted| wanted == xxh3_64(zone))
            && self.tags[..self.tag_count.into()].iter().all(|wanted| raw_tags(tags).any(|tag| wanted.is_of(tag)))
    }
}
