//! Writes this voter's id and its [`Seating`] into a snapshot, and restores them.

use zerocopy::IntoBytes;

use super::messages::seating::{LEN_MAX, RawSeat, RawSeating, SeatingSection};
use super::seats::seating::Seating;
use super::{Fences, format_1};
use crate::context::Context;
use crate::members::Members;
use crate::types::Phase;
use crate::wire::Body;

/// A value that changes when the seating must be stored again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StoredMark(u64);

impl Fences {
    /// The most bytes that [`Fences::store_seating`] appends.
    pub(crate) const STORED_LEN_MAX: usize = LEN_MAX;

    /// Notes that this node keeps snapshots. From now on, its promises and acceptances wait for them.
    pub(crate) const fn use_folder(&mut self) {
        self.voter.use_folder();
    }

    pub(crate) const fn stored_mark(&self) -> StoredMark {
        StoredMark(self.voter.changes())
    }

    /// Notes that a snapshot is stored which has begun at this mark. A ballot may have waited for it.
    pub(crate) fn note_stored(&mut self, cx: &mut Context, members: &Members, StoredMark(changes): StoredMark) {
        self.voter.note_stored(changes);
        if cx.phase() == Phase::Joined {
            self.continue_ballots(cx, members);
        }
    }

    /// Appends the body of a section `seating`.
    pub(crate) fn store_seating(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(RawSeating::new(self.seating(), self.voter.seat().voter, 0).as_bytes());
        RawSeat::all_of(self.seating()).for_each(|seat| out.extend_from_slice(seat.as_bytes()));
    }

    /// Restores what [`Fences::store_seating`] has written. Returns `None` if it is malformed.
    pub(crate) fn restore_seating(&mut self, cx: &mut Context, members: &Members, body: &[u8]) -> Option<()> {
        let section = SeatingSection::read(1, body).filter(SeatingSection::check)?;
        self.voter.resume(section.voter());
        self.restore(cx, members, &section.seating());
        Some(())
    }

    /// Restores the seats of a folder of format 1, which are names. Returns `None` if they are malformed.
    pub(crate) fn restore_named_seats(&mut self, cx: &mut Context, members: &Members, body: &[u8]) -> Option<()> {
        let seating = format_1::seating(body)?;
        if seating.has_seats() {
            self.voter.resume(self.voter.seat().voter.as_heir());
        }
        self.restore(cx, members, &seating);
        Some(())
    }

    fn restore(&mut self, cx: &mut Context, members: &Members, seating: &Seating) {
        let replaced = self.agreement.restore(seating);
        self.note_seating(cx, members, replaced);
    }

    /// Makes this node a new voter, because the restored snapshot may not be the last one of its voter.
    pub(crate) const fn become_new_voter(&mut self) {
        self.voter.start_anew();
    }
}
