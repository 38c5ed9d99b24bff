//! Stores and restores the data from which a node knows a majority of its cluster: the missing members, and the voters.
//!
//! Their records are optional. Without them, the members of the snapshot give the number.

use zerocopy::little_endian::U32;
use zerocopy::{FromBytes, IntoBytes};

use crate::fences::Fences;
use crate::members::away::former::{Known, Presence};
use crate::members::away::missing::{Departure, NAMED_MAX};
use crate::members::messages::departures::RawDeparture;
use crate::node::Node;
use crate::snapshot as format;
use crate::snapshot::{Kind, RECORD_HEAD, RawMember, Record, RestoreError, put_with};
use crate::types::{BootId, Incarnation, NodeId, Span};

/// The most bytes that [`Node::write_majority`] appends.
pub(super) const RECORDS_LEN_MAX: usize =
    2 * RECORD_HEAD + size_of::<U32>() + NAMED_MAX * size_of::<RawDeparture>() + Fences::STORED_LEN_MAX;

pub(super) fn member_of(record: &Record<'_>) -> Result<Known, RestoreError> {
    let raw: RawMember = record.fields()?;
    Ok(Known {
        id: NodeId::from_u64(raw.id.get()),
        incarnation: Incarnation::from_u64(raw.incarnation.get()),
        boot: BootId::from_u64(raw.boot.get()),
        addr: raw.addr.get().ok_or(record.malformed())?,
        presence: *Presence::ALL.get(usize::from(raw.presence)).ok_or(record.malformed())?,
    })
}

/// Returns for how long the member in a record has been absent at the time `wall_ms`, if it was when the record was written.
pub(super) fn absence_of(record: &Record<'_>, wall_ms: u64) -> Option<Span> {
    let since = u64::from_le_bytes(*record.body.get(size_of::<RawMember>()..)?.first_chunk()?);
    // The clock may have gone back, or have been 0.
    Some(Span::millis(wall_ms.wrapping_sub(since).cast_signed().clamp(0, u32::MAX.into()).cast_unsigned()))
}

impl Node {
    /// Returns the wall clock at which the absence of a known member began, so that a restart does not renew it. Returns `None`
    /// for a member that is up, or has gone for good.
    pub(super) fn absent_since(&self, known: &Known, wall_ms: u64) -> Option<u64> {
        let Self { cx, members, .. } = self;
        if members.table.find(known.id).is_some_and(|slot| members.roster.is_up(slot)) {
            return None;
        }
        let age = members.absences.since(cx, &members.table, known.id, None).map(|since| cx.now().since(since));
        let age = age.or(known.presence.is_awaited().then_some(Span::millis(u32::MAX.into())))?;
        Some(wall_ms.wrapping_sub(age.as_millis()))
    }

    /// Tells the node that the snapshot from which it was [restored](Node::restore) is a copy or a backup. Call this before
    /// [`Node::join`]. [`folder`](crate::folder) does so by itself.
    ///
    /// The node is then a new voter, which gets a seat only from a majority. Under the stored id, it
    /// could break a later promise of its voter, or vote on the other side of a partition from the original.
    pub fn note_restored_copy(&mut self) {
        self.with_fences(|fences, _, _| fences.become_new_voter());
        self.count_voters();
    }

    pub(super) fn write_majority(&self, out: &mut Vec<u8>) {
        let missing = &self.members.missing;
        // After a restart, the members that are up now are missing too.
        let count = missing.count().saturating_add(self.members.reachable_count() - 1);
        put_with(out, Kind::Missing, |out| {
            out.extend_from_slice(&count.to_le_bytes());
            missing.all().for_each(|departure| out.extend_from_slice(RawDeparture::new(departure).as_bytes()));
        });
        if let Some(fences) = &self.fences {
            put_with(out, Kind::Seating, |out| fences.store_seating(out));
        }
    }

    pub(super) fn restore_majority(&mut self, snapshot: &[u8]) -> Result<(), RestoreError> {
        format::read(snapshot, |record| {
            let restored = match (record.kind, &mut self.fences) {
                (Kind::Member, _) => {
                    self.count_stored_member(member_of(&record)?);
                    Some(())
                }
                (Kind::Missing, _) => self.restore_missing(record.body),
                (Kind::Seating, Some(fences)) => fences.restore_seating(&mut self.cx, &self.members, record.body),
                (Kind::NamedSeats, Some(fences)) => {
                    fences.restore_named_seats(&mut self.cx, &self.members, record.body)
                }
                _ => Some(()),
            };
            restored.ok_or(record.malformed())
        })?;
        self.count_voters();
        Ok(())
    }

    fn count_stored_member(&mut self, Known { id, incarnation, presence, .. }: Known) {
        match presence {
            Presence::Up | Presence::Dead => self.count_stored(Departure::missing(id, incarnation)),
            Presence::Left => self.count_stored(Departure::left(id, incarnation)),
            Presence::Forgotten => {}
        }
    }

    fn restore_missing(&mut self, body: &[u8]) -> Option<()> {
        let (count, rest) = U32::ref_from_prefix(body).ok()?;
        <[RawDeparture]>::ref_from_bytes(rest).ok()?.iter().for_each(|raw| self.count_stored(raw.get()));
        self.members.missing.restore_count(count.get());
        Some(())
    }

    fn count_stored(&mut self, departure: Departure) {
        if departure.id != self.cx.me.id {
            self.members.missing.note_down(self.cx.now(), departure);
        }
    }
}
