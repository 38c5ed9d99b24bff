//! Section kind 76, fold-notes: the pledges and absent members that a joining node inherits from its seed. It comes
//! with the first page of members.
//!
//! ```text
//!  0  highest era that has ended u32
//!  4  three pledges, each: 0 id of the proposal or zeros, 12 bytes   12 lower half of the leader's boot id u32
//!                          16 number of the proposal u32   20 milliseconds since the cutoff u32, or all ones
//! 76  absent members, each: 0 node id u64   8 milliseconds since it went u32   12 1 if it stands for further ones u8
//! ```
//!
//! The sender lists itself too, with 1 millisecond if it has estimated ages, and otherwise with 0.

use zerocopy::little_endian::{U32, U64};
use zerocopy::{FromBytes, FromZeros, Immutable, IntoBytes, KnownLayout, Unaligned};

use crate::context::Context;
use crate::members::Members;
use crate::members::leave::absences::has_unread_dead;
use crate::state::States;
use crate::state::store::{LogId, LogKind};
use crate::types::{Instant, NodeId, Span};
use crate::wire::{Body, Writer, head_and_records};

/// The code of the section on the wire.
pub(crate) const CODE: u8 = 76;

/// The maximum number of absent members that are listed. If there are more, the latest absence represents the rest.
const NAMED_MAX: usize = 48;
const NO_CUTOFF: u32 = u32::MAX;

#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug)]
#[repr(C)]
pub(crate) struct RawPledge {
    proposal: [u8; LogId::LEN],
    leader: U32,
    number: U32,
    cutoff_age_ms: U32,
}

/// The opening time up to which a node has stopped writing its logs, and the proposed checkpoints to which it has
/// agreed. A snapshot stores them in the same form.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug)]
#[repr(C)]
pub(crate) struct RawFoldNotes {
    ended_era: U32,
    pledges: [RawPledge; PLEDGES_MAX],
}

#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug)]
#[repr(C)]
struct RawAbsence {
    id: U64,
    age_ms: U32,
    stands_for_more: u8,
}

const _: () = assert!(size_of::<RawFoldNotes>() == 76 && size_of::<RawAbsence>() == 13);

/// The notes of a seed for a joining node about compactions in progress, as a view into the datagram.
#[derive(Clone, Copy, Debug)]
pub struct FoldNotes<'a> {
    head: &'a RawFoldNotes,
    absent: &'a [RawAbsence],
}

fn age_ms(now: Instant, at: Instant) -> U32 {
    (now.since(at).as_millis().min(u64::from(NO_CUTOFF - 1)) as u32).into()
}

impl RawFoldNotes {
    pub(crate) fn of(states: &States, now: Instant) -> Self {
        let mut notes = Self { ended_era: states.writers.ended_era.into(), ..Self::new_zeroed() };
        for (raw, pledge) in notes.pledges.iter_mut().zip(states.folds.pledges()) {
            let cutoff_age_ms = pledge.cutoff.map_or(NO_CUTOFF.into(), |at| age_ms(now, at));
            let proposal = LogId::encode(Some(pledge.proposal));
            *raw = RawPledge { proposal, leader: pledge.leader.into(), number: pledge.number.into(), cutoff_age_ms };
        }
        notes
    }

    pub(crate) const fn ended_era(&self) -> u32 {
        self.ended_era.get()
    }

    /// Returns each pledge with its proposal.
    pub(in crate::state) fn pledges(&self) -> impl Iterator<Item = (LogId, &RawPledge)> {
        let pledges = self.pledges.iter().filter_map(|raw| Some((LogId::decode(&raw.proposal)?, raw)));
        pledges.filter(|(proposal, _)| proposal.kind() == LogKind::Checkpoint)
    }
}

impl RawPledge {
    pub(in crate::state) const fn leader(&self) -> u32 {
        self.leader.get()
    }

    pub(in crate::state) const fn number(&self) -> u32 {
        self.number.get()
    }

    pub(in crate::state) fn cutoff(&self, now: Instant) -> Option<Instant> {
        let age = self.cutoff_age_ms.get();
        (age != NO_CUTOFF).then(|| now - Span::millis(age.into()))
    }
}

impl<'a> Body<'a> for FoldNotes<'a> {
    fn read(count: u8, body: &'a [u8]) -> Option<Self> {
        head_and_records(count, body).map(|(head, absent)| Self { head, absent })
    }

    fn check(&self) -> bool {
        self.absent.iter().all(|absence| absence.stands_for_more <= 1)
    }
}

/// The number of leaders whose proposals a node remembers. Usually there is only one.
pub(in crate::state) const PLEDGES_MAX: usize = 3;

impl States {
    /// Writes the notes for a node that joins.
    pub(crate) fn write_fold_notes(&self, cx: &Context, members: &Members, writer: &mut Writer<'_>) {
        let (now, absent) = (cx.now(), || members.absent(cx));
        let raw = |(id, since): (NodeId, Instant), stands_for_more: bool| RawAbsence {
            id: id.as_u64().into(),
            age_ms: age_ms(now, since),
            stands_for_more: stands_for_more.into(),
        };
        let has_more =
            absent().nth(NAMED_MAX).is_some() || members.absences.has_unlisted(cx) || has_unread_dead(&members.roster);
        let latest = if has_more { absent().max_by_key(|(_, since)| *since) } else { None };
        // A section needs at least one record, so list this node. The joiner never regards it as absent.
        let own = RawAbsence { age_ms: u32::from(self.estimates.has_any()).into(), ..raw((cx.me.id, now), false) };
        let named = core::iter::once(own).chain(absent().take(NAMED_MAX).map(|named| raw(named, false)));
        let records = latest.map(|latest| raw(latest, true)).into_iter().chain(named);
        let _written = writer.push_extension(CODE, &RawFoldNotes::of(self, now), records);
    }
}

impl FoldNotes<'_> {
    pub(crate) const fn head(&self) -> &RawFoldNotes {
        self.head
    }

    /// Whether the member `sender` says that the ages of its entries may be [estimates](crate::state::disk::estimates).
    pub(crate) fn has_estimates(&self, sender: NodeId) -> bool {
        let is_own = |raw: &&RawAbsence| raw.id.get() == sender.as_u64() && raw.stands_for_more == 0;
        self.absent.iter().find(is_own).is_some_and(|own| own.age_ms.get() > 0)
    }

    /// Returns each absent member with the start of its absence, and whether it also represents unlisted ones.
    pub(crate) fn absences(&self, now: Instant) -> impl Iterator<Item = ((NodeId, Instant), bool)> + '_ {
        self.absent.iter().map(move |raw| {
            let since = now - Span::millis(raw.age_ms.get().into());
            ((NodeId::from_u64(raw.id.get()), since), raw.stands_for_more == 1)
        })
    }
}
