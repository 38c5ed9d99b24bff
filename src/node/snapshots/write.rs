//! Produces a snapshot or an addition in parts, between which the node keeps running.

use xxhash_rust::xxh3::xxh3_64;
use zerocopy::IntoBytes;

use super::{ADDED_MIN, Base, Facts, Snapshots, Stage};
use crate::config::{Limits, PROFILE_BYTES_MAX};
use crate::members::LOCAL_SLOT;
use crate::members::away::former::KnownCursor;
use crate::node::Node;
use crate::rumors::stored::{self, StoreCursor};
use crate::seal::KeyId;
use crate::snapshot::{Kind, RECORD_HEAD, RawBegin, RawLog, RawMember, RawOwn, put};
use crate::state::disk::snapshot_pages::PAGE_BYTES;
use crate::state::store::{Budget, Store};
use crate::types::{Instant, NAME_MAX};
use crate::wire::{RawAddr, RawStatePage, STATE_ENTRY_MAX};

/// The upper bound on the length of the records at the beginning and at the end of a snapshot.
const FRAME_LEN_MAX: usize = 2 * PROFILE_BYTES_MAX as usize + 512 + super::majority::RECORDS_LEN_MAX;
/// If a snapshot grows beyond this multiple of the size of the node's data, keys change faster than they are copied.
/// The caller is then [asked](SnapshotPart::is_behind) to take the rest at once.
const BEHIND_FACTOR: u64 = 2;
/// A call may look at one entry for this many bytes of its buffer.
const BYTES_PER_LOOK: usize = 4;
/// If the wall clock has been set by more than this since a snapshot, its ages refer to a wrong time.
const CLOCK_STEP_MS: u64 = 1_000;

/// A part of a snapshot: the first `len` bytes of the buffer that was passed to [`Node::poll_snapshot`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct SnapshotPart {
    /// The length of the part in bytes.
    pub len: usize,
    /// Whether a snapshot begins with this part. If the previous one has not ended, discard it.
    pub is_first: bool,
    /// Whether this part continues the last stored snapshot, after its earlier additions. Only a node that
    /// [appends changes](Node::append_changes) has such parts. If a snapshot begins before the addition has ended,
    /// discard the addition.
    pub is_addition: bool,
    /// Whether the snapshot or the addition ends with this part. Store it, then call [`Node::snapshot_stored`].
    pub is_last: bool,
    /// Whether all remaining parts should be taken before the next input. Either the keys change faster than the parts
    /// are taken, so that the snapshot might never end, or it has ended and only its last bytes are left.
    pub is_behind: bool,
}

/// The progress of a snapshot or an addition.
#[derive(Clone, Copy, Debug)]
pub(super) struct Writing {
    step: Step,
    /// The snapshot that is continued, if this is an addition.
    pub base: Option<Base>,
    /// The time of the last record.
    at: Instant,
    /// The hash of the node's own records that count so far. `None` if they must be written.
    own_hash: Option<u64>,
    /// The node's data outside the replicated state when the snapshot began. If it changes, another snapshot follows.
    pub facts: Facts,
    pub began_at: Instant,
    /// The wall clock in the last [`Kind::Clock`] record.
    pub wall_ms: u64,
    /// The number of bytes of the snapshot that were handed out.
    pub len: u64,
    /// The number of bytes of earlier attempts, after which the snapshot had to begin again.
    discarded: u64,
    /// The number of bytes of [`Snapshots::records`] that were handed out.
    taken: usize,
}

impl Writing {
    /// Returns the snapshot as it is once this is stored.
    pub fn result(&self) -> Base {
        let own_hash = self.own_hash.unwrap_or_default();
        match self.base {
            Some(base) => Base { added: base.added + self.len, own_hash, ..base },
            None => Base { len: self.len, added: 0, clocks: (self.at, self.wall_ms), own_hash },
        }
    }
}

impl Base {
    /// Whether a new snapshot is better than a further addition.
    fn is_spent(&self, now: Instant, wall_ms: u64) -> bool {
        let expected_ms = self.clocks.1.saturating_add(now.since(self.clocks.0).as_millis());
        self.added >= self.len.max(ADDED_MIN) || wall_ms.abs_diff(expected_ms) > CLOCK_STEP_MS
    }
}

/// The records that come next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Members(KnownCursor),
    Rumors(StoreCursor),
    State,
    Ended,
}

/// Returns the capacity of [`Snapshots::records`].
pub(super) const fn records_len_max(limits: &Limits) -> usize {
    PAGE_BYTES + Store::entry_len_max(limits) + FRAME_LEN_MAX
}

/// Returns an upper bound on the length of a snapshot during which nothing changes, unless logs have gaps.
const fn snapshot_len(entries: usize, bytes: usize, logs: usize, members: usize) -> usize {
    let page = RECORD_HEAD + 1 + size_of::<RawStatePage>();
    let content = entries * STATE_ENTRY_MAX + bytes;
    content
        + (content / PAGE_BYTES + entries / 200) * page
        + logs * (page + RECORD_HEAD + size_of::<RawLog>())
        + members * (2 * RECORD_HEAD + size_of::<RawMember>() + size_of::<u64>() + NAME_MAX)
        + FRAME_LEN_MAX
}

impl Node {
    /// Writes the next part of a snapshot or an addition into `buf`, which may have any length but 0. Returns `None` if none is
    /// [due](Node::snapshot_due). `wall_ms` is the wall clock in milliseconds since 1970.
    ///
    /// The work of a call is bounded by the length of `buf`, so a part may be short or empty although more follow.
    /// The node may get inputs between two parts, unless a part [is behind](SnapshotPart::is_behind). The finished
    /// snapshot has the keys as they were at its last part. After that part, call [`Node::snapshot_stored`] or
    /// [`Node::snapshot_failed`].
    #[must_use]
    pub fn poll_snapshot(&mut self, now: Instant, wall_ms: u64, buf: &mut [u8]) -> Option<SnapshotPart> {
        self.set_now(now);
        if buf.is_empty() || self.snapshot_due()? > now {
            return None;
        }
        let mut snapshots = self.snapshots.take()?;
        let mut writing = match snapshots.stage {
            Stage::Writing(writing) => writing,
            Stage::Idle | Stage::Storing(_) => match self.base_to_continue(&snapshots, &self.facts(&snapshots)) {
                Some(base) if !base.is_spent(now, wall_ms) => self.begin_addition(&mut snapshots, base),
                Some(_) | None => self.begin_snapshot(&mut snapshots, now, 0),
            },
        };
        // A longer buffer asks for more work.
        let allowed = self.states.jobs.step().left().max(u32::try_from(buf.len() / BYTES_PER_LOOK).unwrap_or(u32::MAX));
        let (mut len, mut budget) = (0, Budget::new(allowed));
        let is_last = loop {
            if writing.step != Step::Ended && self.states.store.is_copy_spoiled() {
                writing = self.begin_snapshot(&mut snapshots, writing.began_at, writing.discarded + writing.len);
                len = 0;
            }
            let rest = &snapshots.records[writing.taken..];
            let taken = rest.len().min(buf.len() - len);
            buf[len..len + taken].copy_from_slice(&rest[..taken]);
            (len, writing.taken, writing.len) = (len + taken, writing.taken + taken, writing.len + taken as u64);
            if taken < rest.len() || writing.step == Step::Ended {
                break taken == rest.len();
            }
            if budget.left() == 0 || self.states.is_damaged {
                // The search for changes can be outrun too.
                writing.discarded += u64::from(allowed).saturating_sub(len as u64);
                break false;
            }
            // These jobs report dropped writes. If the snapshot lacked the writes, the reports could be lost with the node.
            // Nor may it have half of an unset.
            let states = &mut self.states;
            let is_dropping = states.folds.is_installing() || states.store.first_garbage().is_some();
            if writing.step == Step::State && (is_dropping || states.store.has_marks()) {
                states.continue_visible_jobs(&mut self.cx, &self.members, &mut states.jobs.step());
                break false;
            }
            snapshots.records.clear();
            writing.taken = 0;
            self.write_next_records(&mut snapshots, &mut writing, wall_ms, &mut budget);
            debug_assert!(snapshots.records.len() <= records_len_max(&self.cx.params.limits), "nothing is allocated");
        };
        let store = &self.states.store;
        let members = (self.members.table.len() + self.members.former.len()) as usize;
        let held = snapshot_len(store.len() as usize, store.bytes_used(), store.log_count() as usize, members)
            + stored::len_max(&self.cx.params.limits);
        let is_outrun = writing.discarded + writing.len > BEHIND_FACTOR * held as u64;
        let is_behind = !is_last && (is_outrun || writing.step == Step::Ended);
        snapshots.stage = if is_last { Stage::Storing(writing) } else { Stage::Writing(writing) };
        self.snapshots = Some(snapshots);
        let is_addition = writing.base.is_some();
        Some(SnapshotPart { len, is_first: !is_addition && writing.len == len as u64, is_addition, is_last, is_behind })
    }

    /// Returns an upper bound on the length of a snapshot during which nothing changes.
    #[cfg(feature = "net")]
    pub(crate) fn snapshot_len_max(limits: &crate::config::Limits) -> usize {
        let members = 2 * (limits.members + limits.book) as usize;
        snapshot_len(Store::entry_slots(limits), Store::bytes_max(limits), Store::log_slots(limits), members)
            + stored::len_max(limits)
    }

    /// Writes the first record of a snapshot.
    fn begin_snapshot(&mut self, snapshots: &mut Snapshots, began_at: Instant, discarded: u64) -> Writing {
        let (me, limits) = (&self.cx.me, &self.cx.params.limits);
        let (text, mut name) = (me.name.as_str().as_bytes(), [0; NAME_MAX]);
        name[..text.len()].copy_from_slice(text);
        let begin = RawBegin {
            clusters: [me.cluster, me.also_accepted.unwrap_or(me.cluster)].map(|key| key.as_u64().into()),
            limits: [limits.state_keys, limits.state_bytes, limits.state_value, limits.state_owners].map(Into::into),
            name_len: text.len() as u8,
            name,
        };
        snapshots.records.clear();
        put(&mut snapshots.records, Kind::Begin, &[begin.as_bytes(), &[crate::snapshot::FORMAT]]);
        self.states.store.begin_copy();
        self.rumors.origins.note_none_stored();
        self.rumors.marks.note_none_stored();
        let (step, facts) = (Step::Members(KnownCursor::FIRST), self.facts(snapshots));
        let (base, own_hash) = (None, None);
        Writing { step, base, at: began_at, own_hash, facts, began_at, wall_ms: 0, len: 0, discarded, taken: 0 }
    }

    /// Begins an addition. It lists the members again if anything outside the replicated state has changed.
    fn begin_addition(&self, snapshots: &mut Snapshots, base: Base) -> Writing {
        let (facts, now) = (self.facts(snapshots), self.cx.now());
        snapshots.records.clear();
        let (step, own_hash) = if snapshots.stored_facts == Some(facts) {
            (Step::Rumors(StoreCursor::FIRST), Some(base.own_hash))
        } else {
            put(&mut snapshots.records, Kind::NewMembers, &[]);
            (Step::Members(KnownCursor::FIRST), None)
        };
        let base = Some(base);
        Writing { step, base, at: now, own_hash, facts, began_at: now, wall_ms: 0, len: 0, discarded: 0, taken: 0 }
    }

    /// Takes the next step of a snapshot, which may write no record.
    fn write_next_records(
        &mut self,
        snapshots: &mut Snapshots,
        writing: &mut Writing,
        wall_ms: u64,
        budget: &mut Budget,
    ) {
        let out = &mut snapshots.records;
        match writing.step {
            Step::Members(cursor) => {
                let Some((known, next)) = self.members.former.next_known(&self.members.table, cursor) else {
                    writing.step = Step::Rumors(StoreCursor::FIRST);
                    return;
                };
                writing.step = Step::Members(next);
                let Some(known) = known else { return budget.spend(Budget::SEARCH) };
                let member = RawMember {
                    id: known.id.as_u64().into(),
                    incarnation: known.incarnation.as_u64().into(),
                    boot: known.boot.as_u64().into(),
                    addr: RawAddr::new(known.addr),
                    presence: known.presence as u8,
                };
                let absent_since = self.absent_since(&known, wall_ms).map(u64::to_le_bytes);
                put(out, Kind::Member, &[member.as_bytes(), absent_since.as_slice().as_flattened()]);
                self.write_member_name(&known, out);
            }
            Step::Rumors(cursor) => {
                budget.spend(Budget::SEARCH);
                writing.step = stored::store_next(
                    &mut self.rumors.origins,
                    &mut self.rumors.marks,
                    self.cx.now(),
                    wall_ms,
                    cursor,
                    out,
                )
                .map_or(Step::State, Step::Rumors);
            }
            Step::State => {
                if core::mem::replace(&mut writing.wall_ms, wall_ms) != wall_ms {
                    put(out, Kind::Clock, &[&wall_ms.to_le_bytes()]);
                }
                if self.is_copy || !self.states.copy_next(&mut self.cx, out, budget) {
                    self.write_last_records(snapshots, writing);
                }
            }
            Step::Ended => {}
        }
    }

    /// Writes the final records, once the pages of the snapshot equal the store.
    fn write_last_records(&mut self, snapshots: &mut Snapshots, writing: &mut Writing) {
        let begin = snapshots.records.len();
        self.write_own_records(snapshots);
        let out = &mut snapshots.records;
        let own_hash = Some(xxh3_64(&out[begin..]));
        if writing.own_hash == own_hash {
            out.truncate(begin);
        }
        put(out, Kind::End, &[&writing.wall_ms.to_le_bytes()]);
        (writing.step, writing.own_hash, writing.at) = (Step::Ended, own_hash, self.cx.now());
        self.states.end_copy();
    }

    /// Writes the small records of all components. An addition has them only if one has changed.
    fn write_own_records(&self, snapshots: &mut Snapshots) {
        let shorts = self.members.join.names.predecessors.with(self.cx.me.boot.short());
        let own = RawOwn {
            generation: self.members.table.get(LOCAL_SLOT).incarnation.generation().into(),
            reserved: 0,
            configured_key: snapshots.configured_key.map_or(0, KeyId::get),
            key: self.members.sender_key_id().map_or(0, KeyId::get),
            instance_count: shorts.len() as u8,
            instances: core::array::from_fn(|nth| shorts.get(nth).copied().unwrap_or(0).into()),
        };
        let out = &mut snapshots.records;
        put(out, Kind::Own, &[own.as_bytes()]);
        put(out, Kind::ConfiguredTags, &[&snapshots.configured_tags]);
        put(out, Kind::Tags, &[self.members.table.texts(LOCAL_SLOT).2]);
        self.write_majority(out);
        self.write_key_fingerprints(snapshots.origin.as_ref(), out);
    }
}
