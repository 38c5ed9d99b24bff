//! Remembers the [watermark](super::SequenceWindow) of each origin that was removed from the table of origins. If a
//! member sends rumors up to it again, they are neither delivered twice nor reported as lost.
//!
//! The watermarks are in a set-associative cache. If a set is full, its oldest entry is replaced.

use core::ops::Range;

use crate::bounded::{SlotSet, boxed_slice};
use crate::types::{Instant, NodeId, RumorId};
use crate::wire::RawSequence;

/// The number of cache entries for each slot of the table of origins. Each restart of a node needs another entry.
const ENTRIES_PER_ORIGIN: usize = 2;
/// The number of entries in each set of the set-associative cache.
const WAYS: usize = 8;
/// The number of sets that one search for recent entries reads.
const SETS_READ: usize = 128;

/// The cache entry for an origin that was removed from the table. In an unused entry, `complete` is 0.
#[derive(Clone, Copy, Debug)]
#[repr(C, packed(4))]
pub(super) struct ForgottenOrigin {
    id: NodeId,
    /// The lower half of the origin's boot id, which is random for each process.
    boot: u32,
    /// The watermark: all rumors up to this sequence number had arrived or were given up.
    complete: RawSequence,
    /// Whether this node has only adopted the entry, so that it has neither delivered nor reported these rumors.
    is_hearsay: bool,
    /// The time at which the last rumor was published.
    published_at: Instant,
}

/// The last rumor of an origin that was removed from the table of origins.
#[derive(Clone, Copy, Debug)]
pub struct End {
    /// The position in the cache.
    pub index: usize,
    /// The id of the rumor.
    pub last: RumorId,
    /// The time of its publication.
    pub published_at: Instant,
}

const _: () = assert!(size_of::<ForgottenOrigin>() == 28, "an entry is packed");

impl ForgottenOrigin {
    const fn is_of(self, id: NodeId, boot: u32) -> bool {
        self.id.as_u64() == id.as_u64() && self.boot == boot
    }
}

/// Remembers up to which sequence number the rumors of removed origins had arrived, so that none is delivered twice.
#[derive(Debug)]
pub struct ForgottenOrigins {
    entries: Box<[ForgottenOrigin]>,
    /// The sets that may have recent entries.
    recent: SlotSet,
    /// The latest publication time of the entries that were replaced by others.
    dropped_until: Option<Instant>,
}

const fn entries_for(origins: usize) -> usize {
    (origins * ENTRIES_PER_ORIGIN).next_multiple_of(WAYS)
}

impl ForgottenOrigins {
    /// Creates an empty cache. `origins` is the number of origins that this node can store at the same time.
    #[must_use]
    pub fn new(origins: usize) -> Self {
        let unused = ForgottenOrigin {
            id: NodeId::from_u64(0),
            boot: 0,
            complete: RawSequence::new(0),
            is_hearsay: false,
            published_at: Instant::ZERO,
        };
        let entries = entries_for(origins);
        Self { entries: boxed_slice(entries, unused), recent: SlotSet::new(entries / WAYS), dropped_until: None }
    }

    /// Returns the number of bytes that [`ForgottenOrigins::new`] allocates.
    #[must_use]
    pub const fn memory_bytes(origins: usize) -> usize {
        entries_for(origins) * size_of::<ForgottenOrigin>() + SlotSet::memory_bytes(entries_for(origins) / WAYS)
    }

    /// Returns the sequence number up to which the rumors of a removed origin had arrived or were given up, or 0 if
    /// none is cached. `boot` is the lower half of the origin's boot id.
    #[must_use]
    pub fn watermark(&self, id: NodeId, boot: u32) -> u64 {
        let set = &self.entries[self.set(id, boot)];
        set.iter().find(|entry| entry.is_of(id, boot)).map_or(0, |entry| entry.complete.get())
    }

    /// Like [`Self::watermark`], but returns 0 unless the origin's last rumor was published before the given time.
    #[must_use]
    pub fn watermark_before(&self, id: NodeId, boot: u32, time: Instant) -> u64 {
        let set = &self.entries[self.set(id, boot)];
        set.iter()
            .find(|entry| entry.is_of(id, boot) && { entry.published_at } < time)
            .map_or(0, |entry| entry.complete.get())
    }

    /// Remembers that all rumors of an origin up to the sequence number `complete` have arrived or were given up,
    /// and when the last one was published.
    pub fn remember(&mut self, id: NodeId, boot: u32, complete: u64, published_at: Instant) {
        debug_assert!(self.watermark(id, boot) <= complete, "the watermark of an instance never falls");
        let range = self.set(id, boot);
        self.recent.insert((range.start / WAYS) as u32);
        let set = &mut self.entries[range];
        let last = set.len() - 1;
        let at = set.iter().position(|entry| entry.is_of(id, boot)).unwrap_or(last);
        let replaced = set[at];
        if replaced.complete.get() > 0 && !replaced.is_of(id, boot) {
            self.dropped_until = self.dropped_until.max(Some(replaced.published_at));
        }
        set.copy_within(..at, 1);
        set[0] = ForgottenOrigin {
            id,
            boot,
            complete: RawSequence::new(complete.min(RawSequence::MAX)),
            is_hearsay: false,
            published_at,
        };
    }

    /// Like [`Self::remember`], for an origin that this node knows only from others. It displaces no entry, and is the
    /// first to be displaced. Returns whether anything has changed.
    pub fn adopt(&mut self, RumorId { origin: id, boot, sequence }: RumorId, published_at: Instant) -> bool {
        let range = self.set(id, boot);
        self.recent.insert((range.start / WAYS) as u32);
        let place = self.entries[range].iter_mut().find(|entry| entry.is_of(id, boot) || entry.complete.get() == 0);
        let Some(entry) = place.filter(|entry| entry.complete.get() < sequence) else { return false };
        let is_hearsay = entry.is_hearsay || entry.complete.get() == 0;
        *entry = ForgottenOrigin { id, boot, complete: RawSequence::new(sequence), is_hearsay, published_at };
        true
    }

    /// Returns whether an origin was only [adopted](Self::adopt). From now on, it counts as known.
    pub fn take_hearsay(&mut self, id: NodeId, boot: u32) -> bool {
        let range = self.set(id, boot);
        self.entries[range].iter_mut().any(|entry| entry.is_of(id, boot) && core::mem::take(&mut entry.is_hearsay))
    }

    /// Removes an origin that was only [adopted](Self::adopt).
    pub fn drop_hearsay(&mut self, id: NodeId, boot: u32) {
        let range = self.set(id, boot);
        if let Some(entry) = self.entries[range].iter_mut().find(|entry| entry.is_of(id, boot) && entry.is_hearsay) {
            (entry.complete, entry.is_hearsay) = (RawSequence::new(0), false);
        }
    }

    /// Returns the latest publication time among the entries evicted from this cache, or `None` if none was evicted.
    #[must_use]
    pub const fn dropped_until(&self) -> Option<Instant> {
        self.dropped_until
    }

    /// Takes a step of noting that only the origins that have published after a time are recent. Returns whether there
    /// may be any.
    pub fn has_recent(&mut self, time: Instant) -> bool {
        for _ in 0..SETS_READ {
            let Some(set) = self.recent.pop() else { break };
            let entries = &self.entries[set as usize * WAYS..][..WAYS];
            if entries.iter().any(|entry| entry.complete.get() > 0 && time < { entry.published_at }) {
                self.recent.insert(set);
            }
        }
        !self.recent.is_empty()
    }

    /// Returns the last rumors of recent origins that have published after a time. Begins at the index `first`, and wraps
    /// around. Of a large cache, it reads only a part.
    pub fn published_after(&self, time: Instant, first: usize) -> impl Iterator<Item = End> + Clone {
        self.recent_from(first).take(SETS_READ * WAYS).filter_map(move |index| {
            let ForgottenOrigin { id, boot, complete, published_at, .. } = self.entries[index];
            let last = RumorId { origin: id, boot, sequence: complete.get() };
            (last.sequence > 0 && time < published_at).then_some(End { index, last, published_at })
        })
    }

    /// Returns the first index that [`Self::published_after`] does not read, if there is one.
    pub fn first_unread(&self, first: usize) -> Option<usize> {
        self.recent_from(first).nth(SETS_READ * WAYS)
    }

    /// Returns the indices of all entries in the recent sets, from `first` on and around.
    fn recent_from(&self, first: usize) -> impl Iterator<Item = usize> + Clone {
        let from = move |index: usize| {
            let first_set = self.recent.first_from((index / WAYS) as u32);
            let sets = core::iter::successors(first_set, |set| self.recent.first_from(set + 1));
            sets.flat_map(|set| set as usize * WAYS..(set as usize + 1) * WAYS).filter(move |other| *other >= index)
        };
        from(first).chain(from(0).take_while(move |index| *index < first))
    }

    /// Returns the indices of the cache entries that may hold this instance of an origin.
    fn set(&self, id: NodeId, boot: u32) -> Range<usize> {
        let sets = self.entries.len() / WAYS;
        let first = (id.as_u64() as usize ^ boot as usize) % sets * WAYS;
        first..first + WAYS
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_search_finds_the_recent_ends_among_many_old_ones() {
        let (mut forgotten, recent) = (ForgottenOrigins::new(20_000), Instant::from_nanos(9));
        let id = |nth: u64| NodeId::from_u64(nth);
        (0..10_000).for_each(|nth| forgotten.remember(id(nth), 0, 1, Instant::ZERO));
        [7, 4_000, 4_999].into_iter().for_each(|nth| forgotten.remember(id(nth), 0, 2, recent));
        assert_eq!(forgotten.first_unread(WAYS), Some((1 + SETS_READ) * WAYS));
        assert!((0..40).all(|_| forgotten.has_recent(Instant::ZERO)), "each call drops some old sets");
        let ends: Vec<_> = forgotten.published_after(Instant::ZERO, 100).map(|end| end.last.origin).collect();
        assert_eq!(ends, [4_000, 4_999, 7].map(id));
        assert!(!forgotten.has_recent(recent));
    }
    use crate::types::Span;

    #[test]
    fn a_full_set_forgets_its_oldest() {
        for origins in [1, 2, 100] {
            let mut forgotten = ForgottenOrigins::new(origins);
            // Each boot id belongs to one set of the cache. Find boot ids that all belong to the same set: one more
            // than the set can hold.
            let (id, at) = (NodeId::from_u64(7), Instant::ZERO + Span::secs(1));
            let set = forgotten.set(id, 0);
            let boots: Vec<u32> = (0..).filter(|boot| forgotten.set(id, *boot) == set).take(WAYS + 1).collect();
            for boot in &boots {
                forgotten.remember(id, *boot, u64::from(*boot) + 1, at);
            }
            let found = boots.iter().filter(|boot| forgotten.watermark(id, **boot) == u64::from(**boot) + 1).count();
            assert_eq!((found, forgotten.watermark(id, boots[0])), (WAYS, 0), "{origins} origins");
            assert_eq!(forgotten.dropped_until(), Some(at));
            assert_eq!([Instant::ZERO, at].map(|time| forgotten.published_after(time, 3).count()), [WAYS, 0]);
            let kept = boots[1];
            let later = forgotten.watermark(id, kept) + 5;
            forgotten.remember(id, kept, later, at);
            forgotten.remember(id, 1 << 31, 9, at);
            assert_eq!(
                (forgotten.watermark(id, kept), forgotten.watermark(id, 1 << 31)),
                (later, 9),
                "an entry that is written again is the newest"
            );
            assert_eq!(forgotten.watermark(NodeId::from_u64(8), kept), 0);
        }
    }
}
