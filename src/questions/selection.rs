//! Walks over the members that a question is for. The walk can pause, so a question to many members needs no record for
//! each of them at once.

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::values::{Question, QuestionError, TAGS_MAX};
use crate::bounded::MemberSlot;
use crate::members::Members;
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
    tags: [u64; TAGS_MAX],
    tag_count: u8,
}

fn hash_of((key, value): (&str, &str)) -> u64 {
    xxh3_64_with_seed(value.as_bytes(), xxh3_64(key.as_bytes()))
}

impl Selection {
    /// Selects the members of a question. There is at least one.
    pub(super) fn new(members: &Members, question: &Question<'_>) -> Result<Self, QuestionError> {
        let named = question.to.map(|id| members.table.find(id).ok_or(QuestionError::UnknownMember)).transpose()?;
        let mut selection = Self {
            slots: named.map_or((0, members.table.end()), |slot| (slot.number(), slot.number() + 1)),
            expected: 0,
            is_by_name: named.is_some(),
            zone: question.zone.map(|zone| xxh3_64(zone.as_bytes())),
            tags: core::array::from_fn(|nth| question.tags().get(nth).map_or(0, |tag| hash_of(*tag))),
            tag_count: question.tags().len() as u8,
        };
        selection.expected = selection.rest(members).count() as u32;
        if selection.expected == 0 { Err(QuestionError::NoMatch) } else { Ok(selection) }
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
        let member = members.table.entry(slot);
        self.zone.is_none_or(|zone| zone == xxh3_64(member.zone.as_bytes()))
            && self.tags[..self.tag_count.into()].iter().all(|wanted| member.tags().any(|tag| hash_of(tag) == *wanted))
    }
}
