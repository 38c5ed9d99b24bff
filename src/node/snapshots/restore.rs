//! Restores a node from a snapshot, before it joins.
//!
//! [`origin`](super::origin) keeps the restored keys out of other clusters.

use zerocopy::little_endian::U64;

use super::expected::ExpectedMembers;
use super::majority::{absence_of, member_of};
use super::origin::Origin;
use crate::members::away::former::{Known, Presence};
use crate::members::table::encode_tags;
use crate::members::{LOCAL_SLOT, Tags, TagsError};
use crate::node::Node;
use crate::rumors::stored;
use crate::seal::KeyId;
use crate::snapshot as format;
use crate::snapshot::{Kind, RawBegin, RawOwn, Record, RestoreError};
use crate::state::disk::format_1;
use crate::state::disk::snapshot_pages::PageFault;
use crate::state::store::Budget;
use crate::types::{Incarnation, Instant, Name, Phase, Span};
use crate::wire::StatePage;

/// The records of which only one counts.
struct Frame<'a> {
    begin: RawBegin,
    own: RawOwn,
    configured_tags: &'a [u8],
    tags: &'a [u8],
    key_fingerprints: Option<&'a [u8]>,
    wall_ms: u64,
}

impl<'a> Frame<'a> {
    fn read(snapshot: &'a [u8]) -> Result<Self, RestoreError> {
        let (mut begin, mut own, mut wall_ms) = (None, None, 0);
        let (mut configured_tags, mut tags): (&[u8], &[u8]) = (&[], &[]);
        let mut key_fingerprints = None;
        format::read(snapshot, |record| {
            match record.kind {
                Kind::KeyFingerprints => key_fingerprints = Some(record.body),
                Kind::Begin => begin = Some(record.fields()?),
                Kind::Own => own = Some(record.fields()?),
                Kind::ConfiguredTags => configured_tags = record.body,
                Kind::Tags => tags = record.body,
                Kind::End => wall_ms = record.fields::<U64>()?.get(),
                Kind::Pledges
                | Kind::Member
                | Kind::MemberName
                | Kind::NewMembers
                | Kind::Clock
                | Kind::Page
                | Kind::Log
                | Kind::Removal => {}
                Kind::Missing | Kind::NamedSeats | Kind::Seating | Kind::LastRumor => {}
            }
            Ok(())
        })?;
        let has_next_generation = |own: &RawOwn| own.generation.get() < u32::MAX;
        let (begin, own) =
            begin.zip(own.filter(has_next_generation)).ok_or(RestoreError::Malformed { at: snapshot.len() })?;
        Ok(Self { begin, own, configured_tags, tags, key_fingerprints, wall_ms })
    }
}

/// Returns the value of a key in encoded tags.
fn tag_value<'a>(tags: &'a [u8], key: &str) -> Option<&'a str> {
    Tags::new(tags).find(|(other, _)| *other == key).map(|(_, value)| value)
}

fn page_of<'a>(record: &Record<'a>) -> Result<StatePage<'a>, RestoreError> {
    let page = record.body.split_first().and_then(|(count, body)| StatePage::checked(*count, body));
    page.ok_or(record.malformed())
}

impl Node {
    /// Restores this node from a snapshot of an earlier node with the same name, followed by its additions, and
    /// [keeps snapshots](Node::keep_snapshots) from now on. Call this before [`Node::join`]. `wall_ms` is the wall
    /// clock in milliseconds since 1970: entries also age while a node is down. If that clock is wrong, this node shows
    /// wrong times to live until it has met a member. No other member loses a key.
    ///
    /// The node then looks for its cluster at the stored addresses as well as at its seeds, and founds a cluster if no
    /// member answers. It fetches only the keys that have changed. Changes of the tags that were made while running are
    /// applied to the tags of its [`Identity`](crate::Identity), except to those that are configured differently now. The
    /// node forgets the encryption keys that the snapshot shows as removed from the cluster.
    ///
    /// If the node has restored keys, and finds a cluster that they do not come from, it reports
    /// [`JoinRefusal::ForeignFolder`](crate::JoinRefusal::ForeignFolder) and leaves.
    ///
    /// A voter must be given the last snapshot that it has stored. After any other, call [`Node::note_restored_copy`].
    ///
    /// # Errors
    /// [`RestoreError`] says what to do. The node may hold a part of the snapshot then, so drop it.
    pub fn restore(&mut self, now: Instant, wall_ms: u64, snapshot: &[u8]) -> Result<(), RestoreError> {
        if self.cx.phase() != Phase::Idle || self.members.join.names.highest_held().is_some() {
            return Err(RestoreError::Started);
        }
        self.set_now(now);
        let frame = Frame::read(snapshot)?;
        self.check_identity(&frame.begin)?;
        let (stored_len, converted) = (snapshot.len() as u64, format_1::convert(snapshot)?);
        let snapshot = converted.as_deref().unwrap_or(snapshot);
        self.set_wall_clock(wall_ms);
        self.keep_snapshots();
        self.restore_tags(&frame)?;
        self.restore_own(&frame.own);
        self.restore_majority(snapshot)?;
        let stored = self.stored_members(snapshot)?;
        self.expected = ExpectedMembers::read(&stored, snapshot)?;
        self.members.begin_recall(&self.cx, stored);
        // Apply the pages as a joining node would. The counters are restored afterwards, since nothing was received.
        let counters = self.cx.counters.clone();
        self.members.set_phase(&mut self.cx, Phase::Joining);
        self.states.begin_restore(&mut self.cx);
        // Even if the clock has gone back, the time between a page and the last addition has passed.
        let wall_ms = wall_ms.max(frame.wall_ms);
        let restored =
            self.restore_records(&frame, wall_ms, snapshot).and_then(|()| self.add_downtime(wall_ms, snapshot));
        self.hide_expired();
        self.states.end_restore(&mut self.cx);
        self.members.set_phase(&mut self.cx, Phase::Idle);
        self.cx.counters = counters;
        let origin = Origin::new(frame.key_fingerprints, frame.own.key, self.sealing());
        if let Some(snapshots) = &mut self.snapshots {
            snapshots.origin = self.states.store.has_durable_entries().then_some(origin);
            let status = &mut snapshots.status;
            (status.stored_wall_ms, status.bytes) = (Some(frame.wall_ms), stored_len);
            status.restored_keys = self.states.reader().live_len();
        }
        restored.and_then(|()| self.forget_removed_keys())
    }

    /// Checks that the snapshot has this node's name and cluster. While the cluster label is being changed, one common
    /// label is enough.
    fn check_identity(&self, begin: &RawBegin) -> Result<(), RestoreError> {
        let me = &self.cx.me;
        let name = begin.name.get(..usize::from(begin.name_len)).and_then(|name| core::str::from_utf8(name).ok());
        let stored = name.and_then(Name::new).ok_or(RestoreError::Malformed { at: 0 })?;
        let mut ours = [Some(me.cluster), me.also_accepted].into_iter().flatten();
        if !ours.any(|key| begin.clusters.contains(&key.as_u64().into())) {
            Err(RestoreError::OtherCluster)
        } else if stored != me.name {
            Err(RestoreError::OtherName { stored })
        } else {
            Ok(())
        }
    }

    /// Applies the stored changes of the tags to the configured ones.
    fn restore_tags(&mut self, frame: &Frame<'_>) -> Result<(), RestoreError> {
        let (name, zone, configured) = self.members.table.texts(LOCAL_SLOT);
        let is_unchanged = |key: &str| tag_value(configured, key) == tag_value(frame.configured_tags, key);
        let kept = Tags::new(frame.tags).filter(|(key, _)| is_unchanged(key));
        let changed = Tags::new(configured).filter(|(key, _)| !is_unchanged(key));
        let max = self.cx.params.limits.profile_bytes as usize;
        if frame.tags == frame.configured_tags {
            return Ok(());
        }
        let tags = encode_tags(kept.chain(changed), name.len() + zone.len(), max).map_err(RestoreError::Tags)?;
        let (got, left) = (name.len() + zone.len() + tags.len(), self.members.table.room_for_next_profile(LOCAL_SLOT));
        if got > left {
            return Err(RestoreError::Tags(TagsError::TableFull { got, left }));
        }
        self.members.table.set_own_tags(&tags);
        self.members.note_changed(LOCAL_SLOT);
        self.count_voters();
        Ok(())
    }

    fn restore_own(&mut self, own: &RawOwn) {
        self.members.join.names.note_own(Incarnation::new(own.generation.get(), 0));
        for short in own.instances.iter().take(usize::from(own.instance_count)) {
            self.members.join.names.predecessors.note(&self.cx, short.get());
        }
        // If the configuration names another key than at the last start, it is newer than the snapshot.
        if self.members.sender_key_id() == KeyId::new(own.configured_key) {
            self.members.resume_key(KeyId::new(own.key));
        }
    }

    /// Returns the other members in a snapshot, as many as the limits permit. A subset is enough, since any member leads to
    /// the others.
    fn stored_members(&self, snapshot: &[u8]) -> Result<Vec<Known>, RestoreError> {
        let limits = &self.cx.params.limits;
        let mut stored = Vec::new();
        format::read(snapshot, |record| {
            if record.kind == Kind::Member && stored.len() < (limits.members + limits.book) as usize {
                stored.push(member_of(&record)?);
            }
            Ok(())
        })?;
        stored.retain(|known| known.id != self.cx.me.id);
        Ok(stored)
    }

    /// Applies the absences and the replicated state, as they were when the snapshot was written.
    fn restore_records(&mut self, frame: &Frame<'_>, wall_ms: u64, snapshot: &[u8]) -> Result<(), RestoreError> {
        format::read(snapshot, |record| {
            match record.kind {
                Kind::Member => {
                    let known = member_of(&record)?;
                    if known.id != self.cx.me.id {
                        if known.presence == Presence::Up {
                            self.states.estimates.add_witness(known.id, known.boot);
                        }
                        if let Some(age) = absence_of(&record, wall_ms) {
                            self.members.absences.note_member(&self.cx, known.id, self.cx.now() - age);
                        } else if known.presence.is_awaited() {
                            self.members.absences.note_recalled(&self.cx, known.id);
                        }
                    }
                }
                Kind::Page => match self.states.restore_page(&mut self.cx, &self.members, &page_of(&record)?) {
                    Ok(()) => {}
                    Err(PageFault::Damaged) => return Err(record.malformed()),
                    Err(fault) => return Err(self.too_large(&frame.begin, fault).unwrap_or(record.malformed())),
                },
                Kind::Log => self.states.restore_log(&record.fields()?),
                Kind::Removal => self.states.restore_removal(&mut self.cx, &record.fields()?),
                Kind::Begin
                | Kind::MemberName
                | Kind::NewMembers
                | Kind::Clock
                | Kind::Own
                | Kind::ConfiguredTags
                | Kind::Tags
                | Kind::Pledges
                | Kind::KeyFingerprints
                | Kind::Missing
                | Kind::Seating
                | Kind::NamedSeats
                | Kind::LastRumor
                | Kind::End => {}
            }
            Ok(())
        })
    }

    /// Adds the node's downtime to the ages of the entries and of the last rumors. This is a second pass, because an expiring entry drops the
    /// entries that it has overwritten, which must all be restored by then.
    fn add_downtime(&mut self, wall_ms: u64, snapshot: &[u8]) -> Result<(), RestoreError> {
        let mut down = Span::ZERO;
        format::read(snapshot, |record| {
            if record.kind == Kind::Clock {
                down = Span::millis(wall_ms.saturating_sub(record.fields::<U64>()?.get()).min(u32::MAX.into()));
            } else if record.kind == Kind::Page {
                self.states.age_page(&mut self.cx, &page_of(&record)?, down);
            } else if record.kind == Kind::LastRumor {
                stored::restore_end(&mut self.rumors.marks, &self.cx, wall_ms, &record.fields()?);
            }
            Ok(())
        })
    }

    /// Returns the error that names the lowered limit, or `None` if no limit is lower than in the snapshot.
    fn too_large(&self, begin: &RawBegin, fault: PageFault) -> Option<RestoreError> {
        let limits = &self.cx.params.limits;
        let [keys, bytes, value, owners] = begin.limits.map(|limit| limit.get());
        let keys = ("limits.state_keys", limits.state_keys, keys);
        let bytes = ("limits.state_bytes", limits.state_bytes, bytes);
        let value = ("limits.state_value", limits.state_value, value);
        let owners = ("limits.state_owners", limits.state_owners, owners);
        let causes = match fault {
            PageFault::TooLong => [value, bytes, keys, owners],
            PageFault::NoSlot => [keys, owners, bytes, value],
            PageFault::NoBytes | PageFault::Damaged => [bytes, keys, owners, value],
        };
        let (setting, ours, needed) = causes.into_iter().find(|(_, ours, stored)| ours < stored)?;
        Some(RestoreError::TooLarge { setting, ours, needed })
    }

    /// Hides the restored entries that have expired by the wall clock.
    fn hide_expired(&mut self) {
        // Deadlines are rounded up to whole milliseconds.
        let now = self.cx.now();
        self.set_now(Instant::from_nanos(now.as_nanos().next_multiple_of(Span::millis(1).as_nanos()).max(1_000_000)));
        self.states.handle_deadlines(&mut self.cx, &self.members, &mut Budget::new(u32::MAX));
        self.set_now(now);
    }
}
