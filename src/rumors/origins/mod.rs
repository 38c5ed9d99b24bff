//! The table of origins: the nodes that publish rumors. Each instance (process) of a node has its own entry, because it
//! numbers its rumors from 1 again (rule R9 in `CONTRIBUTING.md`).

mod marks;
mod requests;
mod settling;
mod stream_links;
mod targets;
mod window;

use core::num::NonZeroU64;

use zerocopy::FromZeros;

use crate::bounded::{Index, OriginSlot, SlotSet};
use crate::context::Context;
use crate::members::Members;
use crate::types::{Instant, NodeId, RumorId};
use crate::wire::RawDigest;
use stream_links::StreamLinks;
use window::Bitmaps;

pub(crate) use marks::{ENDS_MIN, Instance, Mark, Marks, Standing, settled_sum};
pub(crate) use requests::{Cause, LossReports, RumorRequests, Waits};
pub(crate) use settling::FreshOrigins;
pub(crate) use stream_links::Via;
pub(crate) use window::SequenceWindow;

/// The maximum distance between a sequence number and the highest known one. A higher number is taken for corrupt. A
/// node may meet an origin at any age, and one that publishes 200,000 rumors a second needs 11 years to get so far.
pub(super) const PLAUSIBLE_AHEAD: u64 = 1 << 46;

/// The first gap in the sequence numbers of an origin: rumors are missing, although later ones have arrived or are
/// known from a digest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Gap {
    /// The time at which this node noticed the gap.
    pub since: Instant,
    /// The last sequence number before the gap. All rumors up to it have arrived or were given up.
    pub after: u64,
    /// The highest sequence number of this origin that this node knew when it noticed the gap. It is never 0, so
    /// an `Option<Gap>` is no larger than a `Gap`.
    pub highest: NonZeroU64,
}

/// Whether this node knows which rumors of an origin were published before it joined. These are not reported as lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Start {
    /// This node waits for the origin to say which rumors predate the join, before it gives up missing rumors.
    Awaited,
    /// The origin has not said in time which rumors predate the join. Missing rumors may be given up, but the report of
    /// their loss may be deferred.
    Overdue,
    /// [`Origin::maybe_before_join`] is final, so later missing rumors can be reported as lost at once.
    Known,
}

/// The receive state for one origin: one instance of a node that publishes rumors.
#[derive(Clone, Debug)]
pub struct Origin {
    /// The id of the origin.
    pub id: NodeId,
    /// The lower half of the origin's boot id, which is random for each process.
    pub boot: u32,
    /// The number of this origin's batches that this node retains for other members.
    pub retained: u32,
    /// The sequence numbers of the rumors that have arrived.
    pub window: SequenceWindow,
    /// This node cannot supply the rumors up to this sequence number: they were evicted, have expired, or were never
    /// stored. Updated whenever a digest is computed.
    pub supplied_after: u64,
    /// The expiry of the cached `digest`. Every mutable access resets it, so no change of the origin can be overlooked.
    digest_expires: Instant,
    /// The time at which the last new rumor arrived at this node.
    pub last_arrival: Instant,
    /// The latest publication time of all rumors that have arrived.
    pub last_published: Instant,
    /// The hash that this origin adds to the fingerprint of the rumors, see [`settled_sum`]. 0 while its last rumors
    /// may still be spreading, and after the origin has gone and its rumors have expired.
    pub in_fingerprint: u64,
    /// Whether the origin is in [`FreshOrigins`]: it has new rumors, and its digest is not queued yet.
    pub is_fresh: bool,
    /// Whether this slot of the table holds an origin. If not, the other fields have no meaning.
    is_used: bool,
    /// Whether this node knows for certain which rumors of the origin were published before it joined.
    pub start: Start,
    /// The number of tail loss probes that are still to follow the last rumor that this node has forwarded.
    pub probes_left: u8,
    /// The number of retained batches that are not delivered yet, because an earlier rumor is missing.
    pub held: u16,
    /// The number of this node's own last rumors that wait for their release. Digests do not show them, since members would
    /// request them in vain.
    pub withheld: u16,
    /// The usual number of rumors in its batches. Requests for missing rumors are measured in this unit.
    pub batch_len: u8,
    /// The Plumtree links for this origin, used while it publishes steadily.
    pub links: StreamLinks,
    /// The cached digest. A node sends the same digest about a dozen times, to several peers in several rounds.
    digest: RawDigest,
    /// The first gap in the sequence numbers that have arrived, if there is one.
    pub gap: Option<Gap>,
    /// Rumors up to this sequence number may have been published before this node became a member. If they cannot be
    /// obtained, they are not reported as lost.
    pub maybe_before_join: u64,
    /// The time by which the rumor with the highest known sequence number was published, if it has not arrived.
    pub shown_at: Instant,
    /// The requests for missing rumors.
    pub requests: RumorRequests,
    /// The members that have reported that they cannot supply the missing rumors.
    pub loss_reports: LossReports,
}

impl Origin {
    /// Returns the id of the last rumor that this node knows of.
    #[must_use]
    pub const fn last(&self) -> RumorId {
        RumorId { origin: self.id, boot: self.boot, sequence: self.window.highest() }
    }

    /// Returns a time by which that rumor was published.
    #[must_use]
    pub fn published_by(&self) -> Instant {
        self.last_published.max(self.shown_at)
    }

    /// Returns the highest sequence number that a rumor or a digest may have. No other node knows of more of this node's
    /// own rumors than it does.
    #[must_use]
    pub fn highest_plausible(&self, cx: &Context) -> u64 {
        let ahead = if is_own(cx, self.id, self.boot) { 0 } else { PLAUSIBLE_AHEAD };
        self.window.highest().saturating_add(ahead)
    }

    /// Whether no rumor is missing, and no gap or request is still recorded.
    #[must_use]
    pub const fn lacks_none(&self) -> bool {
        !self.window.has_gap() && self.gap.is_none() && self.requests.is_empty()
    }

    /// Notes a batch of `count` new rumors. If the previous one arrived before `pause_cutoff`, resets the [`StreamLinks`]
    /// first. See [`StreamLinks::note_rumors`] for `from`.
    pub fn note_rumors(
        &mut self,
        now: Instant,
        published_at: Instant,
        pause_cutoff: Instant,
        count: u8,
        from: Option<Via>,
    ) {
        self.batch_len = count.max(self.batch_len - self.batch_len.div_ceil(16));
        if self.last_arrival < pause_cutoff {
            self.links.end_stream();
        }
        self.links.note_rumors(now, count, from);
        (self.last_arrival, self.last_published) = (now, self.last_published.max(published_at));
    }

    /// Notes a rumor that arrives right after this node has joined. Earlier ones may be from before the join, so they
    /// are not reported as lost.
    pub fn note_rumor_while_starting(&mut self, sequence: u64) {
        self.note_before_join(sequence - 1);
    }

    /// Notes that the rumors up to a sequence number may be from before the join, and are not to be reported as lost.
    pub fn note_before_join(&mut self, sequence: u64) {
        self.maybe_before_join = self.maybe_before_join.max(sequence);
    }

    /// Stops waiting to learn which rumors predate the join, because the missing rumors are given up now.
    pub fn end_wait_for_start(&mut self) {
        if self.start == Start::Awaited {
            self.start = Start::Overdue;
        }
    }

    /// Notes that the batch that ends with a sequence number is no longer retained.
    pub fn note_eviction(&mut self, sequence: u64) {
        self.supplied_after = self.supplied_after.max(sequence);
        self.retained -= 1;
        debug_assert!(u32::from(self.held) <= self.retained, "the payloads of held rumors are retained");
    }

    /// Whether this instance of an origin is up. The origin can be this node itself.
    pub(crate) fn is_up(&self, cx: &Context, members: &Members) -> bool {
        is_instance_up(cx, members, self.id, self.boot)
    }
}

/// The table of origins. The slot of an origin does not change while the origin is in the table.
#[derive(Debug)]
pub struct Origins {
    /// The origins by slot. Memory for `capacity` origins is allocated at the start. The operating system provides a
    /// page of it only when the page is first used.
    list: Vec<Origin>,
    capacity: usize,
    bitmaps: Bitmaps,
    /// Finds the slot of an origin by its node id and boot id.
    index: Index<OriginSlot>,
    /// The slots of `list` that hold no origin.
    freed: SlotSet<OriginSlot>,
    /// The origins whose last rumor has changed since a snapshot has taken it.
    unstored: SlotSet<OriginSlot>,
    len: u32,
}

impl Origins {
    /// Creates an empty table for `origins` origins, with `wide` bitmaps of `window` bits.
    #[must_use]
    pub fn new(origins: usize, wide: usize, window: usize) -> Self {
        Self {
            list: Vec::with_capacity(origins),
            capacity: origins,
            bitmaps: Bitmaps::new(origins, wide, window),
            index: Index::sparse(origins).for_ranges(),
            freed: SlotSet::new(origins),
            unstored: SlotSet::new(origins),
            len: 0,
        }
    }

    /// Returns the number of bytes that [`Origins::new`] allocates.
    #[must_use]
    pub const fn memory_bytes(origins: usize, wide: usize, window: usize) -> usize {
        origins * size_of::<Origin>()
            + Bitmaps::memory_bytes(origins, wide, window)
            + Index::memory_bytes_for_ranges(Index::sparse_memory_bytes(origins))
            + 2 * SlotSet::memory_bytes(origins)
    }

    /// Returns the number of origins in the table. Several instances of a node count separately.
    #[must_use]
    pub const fn len(&self) -> u32 {
        self.len
    }

    /// Returns the index after the last slot that has ever held an origin.
    #[must_use]
    pub fn end(&self) -> u32 {
        self.list.len() as u32
    }

    /// Returns the slot of the origin with this node id and this lower half of the boot id.
    #[must_use]
    pub fn find(&self, id: NodeId, boot: u32) -> Option<OriginSlot> {
        let is_it = |origin: &Origin| origin.id == id && origin.boot == boot;
        self.index.find_untagged(key(id, boot), |slot| self.list.get(slot.index()).is_some_and(is_it))
    }

    /// Returns the origin at a slot, if there is one.
    #[must_use]
    pub fn at(&self, slot: OriginSlot) -> Option<&Origin> {
        self.list.get(slot.index()).filter(|origin| origin.is_used)
    }

    /// Returns the origin at a slot, which must not be free.
    #[must_use]
    pub fn get(&self, slot: OriginSlot) -> &Origin {
        debug_assert!(self.at(slot).is_some(), "the slot holds an origin");
        &self.list[slot.index()]
    }

    /// Returns a mutable reference to the origin at a slot, which must not be free.
    pub fn get_mut(&mut self, slot: OriginSlot) -> &mut Origin {
        debug_assert!(self.at(slot).is_some(), "the slot holds an origin");
        let origin = &mut self.list[slot.index()];
        origin.digest_expires = Instant::EARLIEST;
        origin
    }

    /// Returns the digest that [`Origins::keep_digest`] has stored for an origin, if it is still valid.
    #[must_use]
    pub fn kept_digest(&self, slot: OriginSlot, now: Instant) -> Option<&RawDigest> {
        let origin = self.get(slot);
        (now < origin.digest_expires).then_some(&origin.digest)
    }

    /// Stores the digest of an origin. It is valid before the time `expires`, unless the origin changes.
    pub fn keep_digest(&mut self, slot: OriginSlot, digest: RawDigest, expires: Instant) {
        let origin = self.get_mut(slot);
        (origin.digest, origin.digest_expires) = (digest, expires);
    }

    /// Returns mutable references to the origin at a slot, which must not be free, and to its bitmap.
    pub fn with_bits(&mut self, slot: OriginSlot) -> (&mut Origin, &mut [u64]) {
        let at = slot.index();
        debug_assert!(self.at(slot).is_some(), "the slot holds an origin");
        let origin = &mut self.list[at];
        origin.digest_expires = Instant::EARLIEST;
        (origin, self.bitmaps.get_mut(slot))
    }

    /// Returns the bitmap of the origin at a slot: which of its latest rumors have arrived.
    #[must_use]
    pub fn bits(&self, slot: OriginSlot) -> &[u64] {
        self.bitmaps.get(slot)
    }

    /// Makes the bitmap of an origin as long as the window, if a sequence number needs that. Returns `false` if all long
    /// bitmaps are in use.
    #[must_use]
    pub fn widen_for(&mut self, slot: OriginSlot, sequence: u64) -> bool {
        let list = &self.list;
        let complete = list[slot.index()].window.complete();
        self.bitmaps.widen_for(slot, complete, sequence, |other| list[other.index()].window.has_gap())
    }

    /// Notes that a rumor exists that this node has not stored, and was published by the time `by`.
    pub fn note_shown(&mut self, slot: OriginSlot, sequence: u64, by: Instant) {
        let record = self.get_mut(slot);
        if sequence > record.window.highest() {
            record.window.note_used(sequence);
            record.shown_at = by;
            self.note_unstored(slot);
        }
    }

    /// Notes that an origin has a later rumor than the last snapshot says.
    pub fn note_unstored(&mut self, slot: OriginSlot) {
        self.unstored.insert(slot);
    }

    pub fn has_unstored(&self) -> bool {
        !self.unstored.is_empty()
    }

    /// Makes the next snapshot take all origins.
    pub fn note_none_stored(&mut self) {
        self.unstored.insert_below(self.list.len());
    }

    /// Returns the first changed slot from `from` on, which may be free. It counts as stored afterwards.
    pub fn take_unstored(&mut self, from: OriginSlot) -> Option<OriginSlot> {
        self.unstored.first_from(from).inspect(|slot| self.unstored.remove(*slot))
    }

    /// Adds a new origin, with `last_arrival` as both the publication and the arrival time of its last rumor. Returns
    /// its slot, or `None` if the table is full.
    #[must_use]
    pub fn add(&mut self, id: NodeId, boot: u32, window: SequenceWindow, last_arrival: Instant) -> Option<OriginSlot> {
        debug_assert!(self.find(id, boot).is_none(), "each instance has one entry");
        let free = self.freed.first_from(OriginSlot::FIRST).map_or(self.list.len(), OriginSlot::index);
        let origin = Origin {
            id,
            boot,
            window,
            supplied_after: window.complete(),
            digest: RawDigest::new_zeroed(),
            digest_expires: Instant::EARLIEST,
            is_used: true,
            is_fresh: false,
            start: Start::Awaited,
            probes_left: 0,
            retained: 0,
            held: 0,
            withheld: 0,
            batch_len: 1,
            last_arrival,
            last_published: last_arrival,
            in_fingerprint: 0,
            maybe_before_join: 0,
            shown_at: Instant::EARLIEST,
            gap: None,
            requests: RumorRequests::default(),
            loss_reports: LossReports::default(),
            links: StreamLinks::default(),
        };
        match self.list.get_mut(free) {
            Some(entry) => *entry = origin,
            None if free < self.capacity => self.list.push(origin),
            None => return None,
        }
        self.bitmaps.get_mut(OriginSlot::new(free as u32)).fill(0);
        self.unstored.insert(OriginSlot::new(free as u32));
        self.freed.remove(OriginSlot::new(free as u32));
        self.index.insert(key(id, boot), OriginSlot::new(free as u32));
        self.len += 1;
        debug_assert!(self.len as usize <= self.list.len() && self.list.len() <= self.capacity);
        Some(OriginSlot::new(free as u32))
    }

    /// Removes the origin at a slot. None of its rumors may be retained, and [`Origin::in_fingerprint`] must be 0.
    pub fn remove(&mut self, slot: OriginSlot) {
        let Some(origin) = self.at(slot) else { return };
        debug_assert!(origin.retained == 0 && origin.held == 0, "retained rumors refer to their origin");
        debug_assert!(!origin.is_fresh, "no list refers to a forgotten origin");
        debug_assert_eq!(origin.in_fingerprint, 0, "a forgotten origin does not count in the fingerprint");
        let removed = key(origin.id, origin.boot);
        let list = &self.list;
        let key_of = |slot: OriginSlot| key(list[slot.index()].id, list[slot.index()].boot);
        self.index.remove_slot(removed, slot, key_of);
        self.list[slot.index()].is_used = false;
        self.freed.insert(slot);
        self.len -= 1;
    }

    /// Returns the slots of all origins with ids from `first` to `last`, in no particular order.
    pub fn range(&self, first: NodeId, last: NodeId) -> impl Iterator<Item = OriginSlot> + '_ {
        self.index.near(first, last).filter(move |slot| self.at(*slot).is_some_and(|o| (first..=last).contains(&o.id)))
    }
}

/// Returns the index key of an origin: the node id, with the boot id XORed into its lower half. The upper half selects
/// the position in the index, so [`Origins::range`] finds all instances of a node together.
const fn key(id: NodeId, boot: u32) -> NodeId {
    NodeId::from_u64(id.as_u64() ^ boot as u64)
}

/// Whether an origin is this instance of this node.
pub(crate) fn is_own(cx: &Context, id: NodeId, boot: u32) -> bool {
    (id, boot) == (cx.me.id, cx.me.boot.tag())
}

/// Whether the member `id` is up, and the lower half of its boot id is `boot`.
pub(crate) fn is_instance_up(cx: &Context, members: &Members, id: NodeId, boot: u32) -> bool {
    if id == cx.me.id {
        // Also while this node is no member: it may join again, and then goes on with its sequence numbers.
        return boot == cx.me.boot.tag();
    }
    let member = members.table.find(id).map(|slot| members.table.get(slot));
    member.is_some_and(|member| member.state.is_up() && member.boot.tag() == boot)
}

/// The most runs of missing rumors in one step.
const RUNS_MAX: u32 = 256;

/// The next step in giving up the missing rumors of an origin.
#[derive(Clone, Copy, Debug)]
pub struct Step {
    pub origin: OriginSlot,
    /// The last sequence number of this step.
    pub end: u64,
    /// The last sequence number of all steps.
    pub to: u64,
}

impl Step {
    /// Returns the next step. It follows a small window, so that simulations with such limits take several.
    pub fn towards(cx: &Context, origins: &Origins, origin: OriginSlot, to: u64) -> Self {
        let runs = (cx.params.limits.rumor_window / 16).min(RUNS_MAX);
        Self { origin, end: origins.get(origin).window.end_of_runs(origins.bits(origin), runs, to), to }
    }

    pub const fn is_last(self) -> bool {
        self.end == self.to
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::types::Rng;

    #[test]
    fn only_a_long_pause_ends_a_stream() {
        let (last, now) = (Instant::from_nanos(100), Instant::from_nanos(200));
        for (cutoff, goes_on) in [(100, true), (101, false)] {
            let mut origins = Origins::new(1, 1, 64);
            let slot = origins.add(NodeId::from_u64(1), 1, SequenceWindow::default(), last).expect("there is room");
            let origin = origins.get_mut(slot);
            (0..20).for_each(|_| origin.note_rumors(last, last, Instant::ZERO, 1, None));
            origin.note_rumors(now, now, Instant::from_nanos(cutoff), 1, None);
            assert_eq!(origin.links.is_stream(), goes_on, "cutoff at {cutoff} ns");
        }
    }

    #[test]
    fn matches_an_ordered_map() {
        let mut rng = Rng::from_seed(8);
        let mut origins = Origins::new(30, 1, 128);
        let mut model: BTreeMap<(NodeId, u32), OriginSlot> = BTreeMap::new();
        for n in 0..20_000 {
            let (id, boot) = (NodeId::from_u64(u64::from(rng.below(15)) << 60), rng.below(4));
            match model.get(&(id, boot)) {
                Some(slot) if rng.below(2) == 0 => {
                    origins.remove(*slot);
                    model.remove(&(id, boot));
                }
                Some(slot) => {
                    let (origin, bits) = origins.with_bits(*slot);
                    let later = origin.window.complete() + 2 + n % 9;
                    if !origin.window.has(bits, later) {
                        origin.window.mark(bits, later, later);
                    }
                }
                None => {
                    let added = origins.add(id, boot, SequenceWindow::starting_after(n), Instant::ZERO);
                    assert_eq!(added.is_some(), model.len() < 30);
                    if let Some(slot) = added {
                        assert!(origins.bits(slot).iter().all(|word| *word == 0));
                        model.insert((id, boot), slot);
                    }
                }
            }
            assert_eq!(origins.find(id, boot), model.get(&(id, boot)).copied());
            assert_eq!(origins.len() as usize, model.len());
            let (a, b) = (NodeId::from_u64(3 << 60), NodeId::from_u64(9 << 60));
            let mut found: Vec<OriginSlot> = origins.range(a, b).collect();
            let mut expected: Vec<OriginSlot> = model.range((a, 0)..=(b, u32::MAX)).map(|(_, slot)| *slot).collect();
            found.sort_unstable();
            expected.sort_unstable();
            assert_eq!(found, expected);
        }
    }
}
