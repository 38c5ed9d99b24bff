//! Writes the seats of the voters into a snapshot, and restores them.
//!
//! A restored [`Seating`] is like one that arrives late from another member: it may be old, even from a backup. That is
//! safe, because the process is not *informed* until it has held a fence. Until then, its votes must also be a majority by
//! number, and its answers bind no ballot. So no answer has to wait for the disk.

use zerocopy::little_endian::U64;
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

use super::Fences;
use super::messages::seating::{RawSeating, SeatingSection};
use super::seats::seating::SEATS_MAX;
use crate::context::Context;
use crate::members::Members;
use crate::types::NodeId;
use crate::wire::Body;

/// The maximum number of voters in a snapshot. Of more, only the declared number is sure to count after a restart.
const VOTERS_MAX: usize = 256;

/// A voter that counts even if the member table lacks it.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug)]
#[repr(C)]
struct RawVoter {
    id: U64,
    is_gone: u8,
}

/// Values of which one changes when the voters must be stored again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StoredMark {
    /// The epoch of the seats.
    pub epoch: u64,
    digest: u32,
    counted: (usize, u32),
}

impl Fences {
    /// The most bytes that [`Fences::store_seating`] and [`Fences::store_voters`] append together.
    pub(crate) const STORED_LEN_MAX: usize =
        size_of::<RawSeating>() + 2 * SEATS_MAX * size_of::<U64>() + VOTERS_MAX * size_of::<RawVoter>();

    pub(crate) const fn stored_mark(&self) -> StoredMark {
        let counted = (self.electorate.counted(), self.electorate.seen().known);
        StoredMark { epoch: self.seating().epoch, digest: self.digests[0], counted }
    }

    /// Appends the body of a section `seating`.
    pub(crate) fn store_seating(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(
            RawSeating::new(self.seating(), self.electorate.left_proposal(), false, false).as_bytes(),
        );
        for id in self.seating().seats.iter().chain(&self.seating().proposal) {
            out.extend_from_slice(&id.as_u64().to_le_bytes());
        }
    }

    /// Appends the voters that count, which matter most while there are no seats.
    pub(crate) fn store_voters(&self, out: &mut Vec<u8>) {
        for (id, is_gone) in self.electorate.remembered().take(VOTERS_MAX) {
            out.extend_from_slice(RawVoter { id: id.as_u64().into(), is_gone: is_gone.into() }.as_bytes());
        }
    }

    /// Restores what [`Fences::store_seating`] has written. Returns `None` if it is malformed.
    pub(crate) fn restore_seating(&mut self, cx: &mut Context, members: &Members, body: &[u8]) -> Option<()> {
        let section = SeatingSection::read(1, body).filter(SeatingSection::check)?;
        let replaced = self.agreement.restore(&section.seating());
        self.note_seating(cx, members, replaced);
        self.learn_departures(members, &section);
        Some(())
    }

    /// Restores what [`Fences::store_voters`] has written. Returns `None` if it is malformed.
    pub(crate) fn restore_voters(&mut self, members: &Members, body: &[u8]) -> Option<()> {
        for voter in <[RawVoter]>::ref_from_bytes(body).ok()? {
            self.electorate.remember(members, NodeId::from_u64(voter.id.get()), voter.is_gone != 0);
        }
        Some(())
    }

    /// Counts a member that was up in a snapshot without voters, if all members vote.
    pub(crate) fn restore_member(&mut self, members: &Members, id: NodeId) {
        if self.electorate.declared().tag.is_none() {
            self.electorate.remember(members, id, false);
        }
    }
}
