//! Section kind 76, fold-notes: what a joining node must know about folds. It comes with the first page of members.
//!
//! ```text
//!  0  highest era that has ended u32
//!  4  three pledges, each: 0 id of the proposal or zeros, 12 bytes   12 lower half of the leader's boot id u32
//!                          16 number of the proposal u32   20 milliseconds since the cutoff u32, or all ones
//! 76  absent members, each: 0 node id u64   8 milliseconds since it went u32   12 1 if it stands for further ones u8
//! ```

use zerocopy::little_endian::{U32, U64};
use zerocopy::{FromBytes, FromZeros, Immutable, IntoBytes, KnownLayout, Unaligned};

use super::{ExtensionKind, IncomingExtension};
use crate::error::DropReason;
use crate::id::NodeId;
use crate::node::outbox::Outgoing;
use crate::node::receive::Sender;
use crate::node::state::{PLEDGES_MAX, Pledge, States};
use crate::node::{Node, Phase};
use crate::state::{LogId, LogKind};
use crate::time::{Instant, Span};
use crate::wire::{Body, RawPageRequest, Writer, head_and_records};

/// The maximum number of absent members that are named. The latest of all stands for the others.
const NAMED_MAX: usize = 48;
const NO_CUTOFF: u32 = u32::MAX;

#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug)]
#[repr(C)]
pub(in crate::node) struct RawPledge {
    proposal: [u8; LogId::LEN],
    leader: U32,
    number: U32,
    cutoff_age_ms: U32,
}

/// The ended era and the pledges of a node. A snapshot stores them in the same form.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug)]
#[repr(C)]
pub(in crate::node) struct RawFoldNotes {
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

/// The notes of a seed, as a view into the datagram.
#[derive(Clone, Copy, Debug)]
pub struct FoldNotes<'a> {
    head: &'a RawFoldNotes,
    absent: &'a [RawAbsence],
}

fn age_ms(now: Instant, at: Instant) -> U32 {
    (now.since(at).as_millis().min(u64::from(NO_CUTOFF - 1)) as u32).into()
}

impl RawFoldNotes {
    pub(in crate::node) fn of(states: &States, now: Instant) -> Self {
        let mut notes = Self { ended_era: states.ended_era().into(), ..Self::new_zeroed() };
        for (raw, pledge) in notes.pledges.iter_mut().zip(states.folds.pledges.all()) {
            let cutoff_age_ms = pledge.cutoff.map_or(NO_CUTOFF.into(), |at| age_ms(now, at));
            let proposal = LogId::encode(Some(pledge.proposal));
            *raw = RawPledge { proposal, leader: pledge.leader.into(), number: pledge.number.into(), cutoff_age_ms };
        }
        notes
    }

    pub(in crate::node) const fn ended_era(&self) -> u32 {
        self.ended_era.get()
    }

    pub(in crate::node) fn pledges(&self, now: Instant) -> impl Iterator<Item = Pledge> + '_ {
        self.pledges.iter().filter_map(move |raw| {
            let proposal = LogId::decode(&raw.proposal).filter(|id| id.kind() == LogKind::Checkpoint)?;
            let age = Some(raw.cutoff_age_ms.get()).filter(|age| *age != NO_CUTOFF);
            let cutoff = age.map(|age| now - Span::millis(age.into()));
            Some(Pledge { proposal, leader: raw.leader.get(), number: raw.number.get(), cutoff, is_checked: false })
        })
    }
}

impl Node {
    /// Handles a request for pages of the member list. A node that begins to join is absent until it is a member: it may
    /// be cut off before any member hears of it, and then write.
    pub(in crate::node) fn on_page_request(&mut self, sender: Sender, raw: &RawPageRequest) -> Result<(), DropReason> {
        self.members.on_page_request(&mut self.cx, sender, raw)?;
        // A node whose name is taken may ask for ever. If it gets the name, the former holder is waited for.
        let is_taken =
            self.members.table.find(sender.id).is_some_and(|slot| self.members.table.get(slot).state.is_up());
        if raw.cursor.get() == 0 && sender.slot.is_none() && !is_taken && self.states.store.has_shared_keys() {
            self.members.note_absence(&self.cx, sender.id, self.cx.now, Some((sender.boot, sender.addr)));
        }
        Ok(())
    }

    /// Writes a page of the member list. The first one has the notes in place of members, if there are any.
    pub(in crate::node) fn write_page_with_notes(
        &mut self,
        outgoing: &Outgoing,
        page: (u64, u32, u8),
        writer: &mut Writer<'_>,
    ) {
        let has_absent =
            || self.states.store.has_shared_keys() && self.members.has_absent_besides(&self.cx, outgoing.to);
        let has_notes =
            page.1 == 0 && self.knows(ExtensionKind::FoldNotes) && (self.states.ended_era() > 0 || has_absent());
        self.members.write_page(&mut self.cx, outgoing, page, has_notes, writer);
        if has_notes {
            self.write_fold_notes(writer);
        }
    }

    fn write_fold_notes(&self, writer: &mut Writer<'_>) {
        let (now, absent) = (self.cx.now, || self.members.absent(&self.cx));
        let raw = |(id, since): (NodeId, Instant), stands_for_more: bool| RawAbsence {
            id: id.as_u64().into(),
            age_ms: age_ms(now, since),
            stands_for_more: stands_for_more.into(),
        };
        let has_more = absent().nth(NAMED_MAX).is_some() || self.members.has_unlisted_absences(&self.cx);
        let latest = absent().max_by_key(|(_, since)| *since).filter(|_| has_more);
        // A section needs a record, and this node is never absent to the joiner.
        let named = core::iter::once((self.cx.me.id, now)).chain(absent().take(NAMED_MAX));
        let records = latest.map(|latest| raw(latest, true)).into_iter().chain(named.map(|named| raw(named, false)));
        let _written =
            writer.push_extension(ExtensionKind::FoldNotes.code(), &RawFoldNotes::of(&self.states, now), records);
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

impl<'a> IncomingExtension<'a> for FoldNotes<'a> {
    fn process(&self, node: &mut Node, sender: Sender) {
        if node.cx.phase != Phase::Joining && node.members.join.walk().is_none_or(|walk| walk.peer.1 != sender.boot) {
            node.cx.counters.late_answers += 1;
            return;
        }
        node.states.on_fold_notes(&node.cx, self.head);
        for absence in self.absent {
            let (id, since) =
                (NodeId::from_u64(absence.id.get()), node.cx.now - Span::millis(absence.age_ms.get().into()));
            if id != sender.id || absence.stands_for_more == 1 {
                node.members.inherit_absence(&node.cx, (id, since), absence.stands_for_more == 1);
            }
        }
    }
}
