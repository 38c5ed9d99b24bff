//! Restores a node from a snapshot, before it joins.
//!
//! The stored keys must stay out of other clusters. [`belonging`](crate::life::belonging) has the rule.
//!
//! A joining node decides when it has the member list, before it has sent any key. One that has founded a cluster decides
//! at each hello and cookie of another cluster's member. If the cluster is not its own, it ends.

use arrayvec::ArrayVec;
use zerocopy::little_endian::U64;

use super::majority::{absence_of, member_of};
use crate::context::{Message, Sender};
use crate::events::{Event, JoinRefusal};
use crate::life::belonging::{Acquaintance, Found, KeyMatch};
use crate::members::away::former::{Known, Presence};
use crate::members::table::encode_tags;
use crate::members::{LOCAL_SLOT, Tags, TagsError};
use crate::node::Node;
use crate::rumors::stored;
use crate::seal::{KEYS_MAX, Key, KeyId};
use crate::snapshot as format;
use crate::snapshot::{Kind, RawBegin, RawOwn, Record, RestoreError, put_with};
use crate::state::disk::format_1;
use crate::state::disk::snapshot_pages::PageFault;
use crate::state::store::Budget;
use crate::state::{IMPORT_KEY, SharedValue};
use crate::types::{BootId, DropReason, Incarnation, Instant, Name, Phase, Span};
use crate::wire::{Held, Hello, SeedStatus, StatePage};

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
    /// [`JoinRefusal::ForeignFolder`] and leaves.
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
        if let Some(snapshots) = &mut self.snapshots {
            let has_keys = self.states.store.has_durable_entries();
            snapshots.origin = has_keys.then(|| Origin::new(frame.key_fingerprints, frame.own.key));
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
        let value = |tags, key: &str| Tags::new(tags).find(|(other, _)| *other == key).map(|(_, value)| value);
        let is_unchanged = |key: &str| value(configured, key) == value(frame.configured_tags, key);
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

/// A node ends if another cluster has had it as a seed for this long, and has not shown that it knows this node.
const GREETED_FOR: Span = Span::secs(10);

/// For this time after its start, a node waits for a seed that knows it. Another one may be new, and still alone.
const KNOWN_SEED_WITHIN: Span = Span::secs(2);

/// The origin of the keys that a node has restored.
#[derive(Clone, Debug)]
pub(super) struct Origin {
    /// The fingerprints of the encryption keys with which they were stored. Format 1 has only the id of one key, which
    /// stands in for its fingerprint.
    keys: ArrayVec<u64, KEYS_MAX>,
    /// Whether the node has not been in a cluster with others since.
    is_unconfirmed: bool,
    /// The facts from the member through which this node joins.
    supplier: Found,
    /// The time of the first and of the last hello from a cluster that may be another one.
    greeted: Option<(Instant, Instant)>,
    /// When this node has last asked such a cluster what it remembers.
    asked_at: Option<Instant>,
    /// The last process that has shown that it remembers this node.
    known: Option<BootId>,
}

impl Origin {
    /// Reads the record with the fingerprints, if there is one. `key_id` is the id of the key that sealed, or 0.
    pub fn new(record: Option<&[u8]>, key_id: u8) -> Self {
        let keys = match record {
            Some(body) => body.as_chunks().0.iter().map(|bytes| u64::from_le_bytes(*bytes)).take(KEYS_MAX).collect(),
            None => (key_id != 0).then_some(u64::from(key_id)).into_iter().collect(),
        };
        Self { keys, is_unconfirmed: true, supplier: Found::default(), greeted: None, asked_at: None, known: None }
    }

    /// Notes that the node is a member together with others.
    pub const fn confirm(&mut self) {
        self.is_unconfirmed = false;
    }

    /// Judges the key with which a cluster seals. `ring` has all keys of this node.
    fn key_match<'k>(&self, key: Option<&Key>, mut ring: impl Iterator<Item = &'k Key>, is_common: bool) -> KeyMatch {
        let is_stored =
            |key: &Key| self.keys.contains(&key.fingerprint().0) || self.keys.contains(&key.id().get().into());
        match key {
            _ if self.keys.is_empty() => KeyMatch::Common,
            Some(key) if is_stored(key) && is_common => KeyMatch::Common,
            Some(key) if is_stored(key) => KeyMatch::Own,
            Some(_) if ring.any(is_stored) => KeyMatch::Common,
            Some(_) | None => KeyMatch::Other,
        }
    }
}

impl Node {
    fn origin(&self) -> Option<&Origin> {
        self.snapshots.as_ref()?.origin.as_ref()
    }

    fn origin_mut(&mut self) -> Option<&mut Origin> {
        self.snapshots.as_mut()?.origin.as_mut()
    }

    /// Whether an import has made counters in this node's cluster.
    pub(crate) fn has_import(&self) -> bool {
        self.states.reader().shared(IMPORT_KEY).is_some_and(|(_, value)| !matches!(value, SharedValue::Absent))
    }

    /// Writes the fingerprints of the encryption keys. A node that has met nobody keeps those that it has restored, or a
    /// second restart would make any key its own.
    pub(super) fn write_key_fingerprints(&self, origin: Option<&Origin>, out: &mut Vec<u8>) {
        put_with(out, Kind::KeyFingerprints, |out| {
            let mut put = |fingerprint: u64| out.extend_from_slice(&fingerprint.to_le_bytes());
            if let Some(origin) = origin.filter(|origin| origin.is_unconfirmed) {
                origin.keys.iter().copied().for_each(put);
            } else if let Some(sealing) = self.sealing() {
                sealing.keys().iter().for_each(|key| put(key.fingerprint().0));
            }
        });
    }

    /// Whether the stored keys must not enter a cluster.
    fn is_other_cluster(&self, found: Found) -> bool {
        let Some(origin) = self.origin() else { return false };
        if origin.is_unconfirmed {
            let id = self.members.sender_key_id();
            let keys = || self.sealing().into_iter().flat_map(|sealing| sealing.keys().iter());
            let key = keys().find(|key| Some(key.id()) == id);
            !found.is_own_cluster(origin.key_match(key, keys(), self.cx.params.has_common_key))
        } else {
            // Several old folders may have found each other first.
            !found.is_own_cluster(KeyMatch::Own) && !self.has_import()
        }
    }

    fn found_at(&self, sender: &Sender, held: Option<Held>, has_import: bool) -> Found {
        let members = &self.members;
        let acquaintance = members.join.acquaintance(&self.cx, &members.table, &members.former, sender, held);
        Found { acquaintance, has_import }
    }

    /// Takes the cookie of a member. Returns `false` if that may be of another cluster, and this node waits or has ended.
    pub(crate) fn accept_cookie(&mut self, sender: &Sender, held: Option<Held>, has_import: bool) -> bool {
        if self.origin().is_none() {
            return true;
        }
        let (found, is_walking) = (self.found_at(sender, held, has_import), self.members.join.walk().is_some());
        if self.cx.phase() == Phase::Joined && self.is_other_cluster(found) {
            self.end_in_other_cluster(sender.addr);
            return false;
        }
        let has_other_seed = self.members.join.targets.iter().any(|target| target.addr != sender.addr);
        if has_other_seed && !is_walking && self.cx.uptime() < KNOWN_SEED_WITHIN && self.is_other_cluster(found) {
            return false;
        }
        if !is_walking && let Some(origin) = self.origin_mut() {
            origin.supplier = found;
        }
        true
    }

    /// Decides whether this node becomes a member of the cluster whose list it has. If not, it ends.
    pub(crate) fn accept_member_list(&mut self) -> bool {
        let (Some(origin), Some(slot)) = (self.origin(), self.members.roster.up().first()) else { return true };
        let acquaintance = origin.supplier.acquaintance.max(self.members.join.recall.met());
        let is_other = origin.is_unconfirmed && self.is_other_cluster(Found { acquaintance, ..origin.supplier });
        if is_other {
            self.end_in_other_cluster(self.members.table.addr(*slot));
        } else if let Some(origin) = self.origin_mut() {
            origin.confirm();
        }
        !is_other
    }

    /// Notes that the sender of a cookie has shown that it remembers this node, if it has.
    pub(crate) fn note_memory_of(&mut self, sender: &Sender, held: Option<Held>) {
        let is_known =
            self.origin().is_some() && self.found_at(sender, held, false).acquaintance == Acquaintance::Process;
        if is_known && let Some(origin) = self.origin_mut() {
            origin.known = Some(sender.boot);
        }
    }

    /// Answers a hello if it comes from a member of a cluster that may be another one. Returns `None` for other hellos.
    ///
    /// The answer admits nobody, but shows what this node remembers. A hello in return asks what the sender remembers. If
    /// its cluster keeps greeting this node as a seed, the node ends.
    pub(crate) fn answer_doubtful_hello(
        &mut self,
        sender: Sender,
        hello: Hello,
        has_import: bool,
    ) -> Option<Result<(), DropReason>> {
        let is_of_stranger = hello.joined && sender.id != self.cx.me.id && self.origin()?.known != Some(sender.boot);
        if !is_of_stranger || !self.is_joined_apart_from(&sender, has_import) {
            return None;
        }
        let (now, interval) = (self.cx.now(), self.cx.params.hello_interval);
        let pause_max = self.cx.params.revive_interval * 2 + GREETED_FOR;
        // A node at an address that this one greets asks back with a hello too.
        let is_unasked =
            !hello.is_search() && !self.members.join.targets.iter().any(|target| target.addr == sender.addr);
        let origin = self.origin_mut()?;
        let first = origin.greeted.filter(|(_, last)| now.since(*last) < pause_max).map_or(now, |(first, _)| first);
        if is_unasked {
            origin.greeted = Some((first, now));
        }
        // Two nodes in doubt must not answer each other's hellos with hellos for ever.
        let asks = origin.asked_at.is_none_or(|at| now.since(at) >= interval);
        if asks {
            origin.asked_at = Some(now);
        }
        if is_unasked && now.since(first) >= GREETED_FOR {
            self.end_in_other_cluster(sender.addr);
            return Some(Ok(()));
        }
        if !self.cx.admit_stranger(sender.addr) {
            return Some(Err(DropReason::OverBudget));
        }
        // A stranger gets one datagram for each of its own, so that it cannot multiply traffic.
        Some(if asks {
            self.members.join.question_searcher(&mut self.cx, &self.members.table, &sender)
        } else {
            self.cx
                .answer(sender, Message::Cookie { nonce: hello.nonce, asker: sender.id, status: SeedStatus::Joining })
        })
    }

    /// Whether this node is a member, and a hello alone does not show that its sender is of the same cluster.
    fn is_joined_apart_from(&self, sender: &Sender, has_import: bool) -> bool {
        self.cx.phase() == Phase::Joined && self.is_other_cluster(self.found_at(sender, None, has_import))
    }

    fn end_in_other_cluster(&mut self, by: core::net::SocketAddr) {
        self.cx.emit(Event::JoinRefused { reason: JoinRefusal::ForeignFolder, by });
        let is_leaving = self.on_leave().is_ok();
        debug_assert!(is_leaving, "the node was joining or a member");
    }
}
