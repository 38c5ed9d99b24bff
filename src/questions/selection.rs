//! Finds the members that a question is for, in two walks over the member table. The first one counts them. The second one
//! lists them as records become free, so a question to many members needs no record for each of them at once. Both
//! walks take steps.

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::exchange::Peer;
use super::values::{Question, QuestionError, TAGS_MAX};
use crate::bounded::MemberSlot;
use crate::config::Params;
use crate::members::Members;
use crate::members::table::raw_tags;
use crate::types::Span;
use crate::wire::State;

/// A repeat can come this many times sooner than a second ping, since a needless one accuses nobody.
const FLOOR_PART: u32 = 5;

/// Returns the time that a response of a member may take, if a round trip to it or to its zone has been measured.
pub(super) fn measured_wait(params: &Params, members: &Members, slot: MemberSlot) -> Option<Span> {
    let own = members.table.contact(slot).rtt.timeout(params.ack_floor / FLOOR_PART, Span::ZERO, params.ack_ceiling);
    Some(own.max(members.zones.far_timeout(slot))).filter(|wait| *wait > Span::ZERO)
}

/// The progress of counting the members of a question.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Search {
    next_slot: u32,
    count: u32,
    /// The first and the last member that match.
    ends: Option<(MemberSlot, Peer)>,
    /// The longest measured wait for a near one of them. In a large cluster, a node has pinged few members. It expects
    /// the others of its zone to be like these.
    pub(super) near_wait: Option<Span>,
}

/// The members that match a question and are not listed yet, in the order of their slots. There is at least one.
#[derive(Clone, Copy, Debug)]
pub(super) struct Selection {
    filter: Filter,
    next_slot: u32,
    /// The last member. It gets an outcome even if it no longer matches, since its outcome may have to end the question.
    last: Peer,
    /// The number of them that matched when they were counted.
    expected: u32,
}

/// The conditions of a question. It keeps hashes of the zone and the tags.
#[derive(Clone, Copy, Debug)]
struct Filter {
    is_by_name: bool,
    zone: Option<u64>,
    tags: [TagHash; TAGS_MAX],
    tag_count: u8,
}

/// A tag in few bytes. Most tags differ in their lengths, and need not be hashed to tell that.
#[derive(Clone, Copy, Debug, Default)]
struct TagHash(u64);

impl TagHash {
    fn of(key: &[u8], value: &[u8]) -> Self {
        Self(xxh3_64_with_seed(value, xxh3_64(key)) << u8::BITS | u64::from(Self::len_of(key, value)))
    }

    const fn len_of(key: &[u8], value: &[u8]) -> u8 {
        (key.len() + value.len()) as u8
    }

    fn is_of(self, key: &[u8], value: &[u8]) -> bool {
        self.0 as u8 == Self::len_of(key, value) && self.0 == Self::of(key, value).0
    }
}

impl Search {
    /// Takes a step. Returns the members after the last one.
    pub(super) fn step(
        &mut self,
        params: &Params,
        members: &Members,
        question: &Question<'_>,
    ) -> Result<Option<Selection>, QuestionError> {
        let named = question.to.map(|id| members.table.find(id).ok_or(QuestionError::UnknownMember)).transpose()?;
        let mut rest = named.map_or(self.next_slot..members.table.end(), |slot| slot.number()..slot.number() + 1);
        let filter = Filter::of(question);
        for slot in members.sweeps.take_step(&mut rest).filter(|slot| filter.matches(members, *slot)) {
            self.count += 1;
            self.ends = Some((self.ends.map_or(slot, |(first, _)| first), Peer::at(members, slot)));
            if members.table.contact(slot).rtt.smoothed().is_some() && !members.zones.is_far(slot) {
                self.near_wait = self.near_wait.max(measured_wait(params, members, slot));
            }
        }
        self.next_slot = rest.start;
        if !rest.is_empty() {
            return Ok(None);
        }
        let (first, last) = self.ends.ok_or(QuestionError::NoMatch)?;
        Ok(Some(Selection { filter, next_slot: first.number(), last, expected: self.count }))
    }
}

impl Selection {
    /// Returns about how many members are left; at least 1. It is exact unless members have changed.
    pub(super) fn count(&self) -> u32 {
        self.expected.max(1)
    }

    /// Whether a member that [`Selection::next`] has returned may be asked.
    pub(super) fn may_ask(&self, members: &Members, peer: Peer) -> bool {
        peer.is_up(members) && (peer != self.last || self.filter.matches(members, peer.slot))
    }

    /// Returns the next member, and whether it is the last one. Each slot that does not match takes one of `skips`.
    pub(super) fn next(&mut self, members: &Members, skips: &mut u32) -> Option<(Peer, bool)> {
        while self.next_slot < self.last.slot.number() {
            let slot = MemberSlot::new(self.next_slot);
            self.next_slot += 1;
            if self.filter.matches(members, slot) && members.table.get(slot).id != self.last.id {
                self.expected = self.expected.saturating_sub(1);
                return Some((Peer::at(members, slot), false));
            }
            *skips = skips.checked_sub(1)?;
        }
        let is_matching = self.filter.matches(members, self.last.slot);
        Some((if is_matching { Peer::at(members, self.last.slot) } else { self.last }, true))
    }
}

impl Filter {
    fn of(question: &Question<'_>) -> Self {
        let hash = |(key, value): &(&str, &str)| TagHash::of(key.as_bytes(), value.as_bytes());
        Self {
            is_by_name: question.to.is_some(),
            zone: question.zone.map(|zone| xxh3_64(zone.as_bytes())),
            tags: core::array::from_fn(|nth| question.tags().get(nth).map_or_else(TagHash::default, hash)),
            tag_count: question.tags().len() as u8,
        }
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
            && self.tags[..self.tag_count.into()]
                .iter()
                .all(|wanted| raw_tags(tags).any(|(key, value)| wanted.is_of(key, value)))
    }
}
