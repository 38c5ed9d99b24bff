//! Records which versions of which [logs](crate::state::store::Log) are missing here, so that they can be requested.
//!
//! With these records, pages can be applied in any order. If a datagram is lost, only the pages in it are requested
//! again, and not the ones after it. An urgent write is applied while earlier writes of its owner are still on their
//! way. All memory is allocated at the start. If the table is full, versions that are already held are requested again.

use crate::bounded::{LogSlot, MemberSlot};
use crate::context::Sender;
use crate::state::messages::state_fetch::StateRange;
use crate::state::store::{Log, LogId, Store};
use crate::types::{Instant, NodeId};
use crate::wire::{LogDigest, UNLISTED};

/// The maximum number of logs for which missing versions are recorded. A single listing of a peer never makes this node
/// request more logs than this.
pub(super) const LOGS_MAX: usize = 128;
/// The maximum number of gaps (ranges of missing versions) in all logs together.
const GAPS_MAX: usize = 256;

/// A log of which some versions are missing here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct IncompleteLog {
    /// The owner of the log. If the log is known only from a listing, which has just the first bits of the id, this is
    /// the lowest id with these bits.
    pub owner: NodeId,
    /// The generation of the owner. If the log is known only from a listing, these are the lowest bits of the
    /// generation.
    pub generation: u32,
    /// The slot of the member from which the missing versions are requested.
    pub supplier: MemberSlot,
    /// The version after which the lowest gap began when it was recorded. Nothing up to this version is requested.
    pub held_upto: u64,
    /// The highest known version. Each version after `held_upto` and up to this one is either held or in a gap.
    pub known_upto: u64,
    /// The lowest version up to which a sender had forgotten tombstones, among the pages that have arrived since the
    /// gaps of this log were recorded, and that go on after this version.
    pub floor: u64,
    /// Whether a peer no longer has some entries of the log, which stay here until all missing versions have arrived.
    pub has_maybe_removed: bool,
    fallback: Fallback,
}

/// Whether to ask the owner of a log as soon as one request to the supplier times out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fallback {
    /// No. The supplier has the missing versions, so the request or the answer was probably lost.
    None,
    /// Yes. The supplier may lack the missing versions too, because it has forwarded an urgent write.
    Owner,
    /// The owner, which has this slot, was asked.
    Asked(MemberSlot),
}

impl IncompleteLog {
    const fn id(&self) -> LogId {
        LogId { owner: self.owner, generation: self.generation }
    }

    /// Whether the log is known only from a peer's digest, which has just a part of its owner's id.
    const fn is_known_from_listing(&self) -> bool {
        self.owner.as_u64() & UNLISTED == 0
    }
}

/// A range of missing versions: those after `after` and up to `upto`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Gap {
    /// The index of the log in [`Gaps::logs`].
    log: usize,
    after: u64,
    upto: u64,
}

/// The versions that are missing here, of all logs.
#[derive(Debug)]
pub(crate) struct Gaps {
    logs: Vec<IncompleteLog>,
    gaps: Vec<Gap>,
    /// The supplier that has got the last request.
    asked: MemberSlot,
    /// Increases each time that a part of a gap is filled, or a chunk of a long entry arrives, in a log that `asked`
    /// is to supply. So if the number has changed since a request, the request was useful.
    fills: u32,
    /// The time until which received pages do not lead to requests.
    paused_until: Instant,
}

impl Gaps {
    pub fn new(now: Instant) -> Self {
        let (logs, gaps) = (Vec::with_capacity(LOGS_MAX), Vec::with_capacity(GAPS_MAX));
        Self { logs, gaps, asked: MemberSlot::NONE, fills: 0, paused_until: now }
    }

    pub const fn memory_bytes() -> usize {
        LOGS_MAX * size_of::<IncompleteLog>() + GAPS_MAX * size_of::<Gap>()
    }

    pub fn is_empty(&self) -> bool {
        self.logs.is_empty()
    }

    /// Returns the first log that has gaps. A log stays in the table without any until its watermark has caught up.
    pub fn first(&self) -> Option<&IncompleteLog> {
        self.gaps.iter().map(|gap| gap.log).min().map(|index| &self.logs[index])
    }

    pub fn get(&self, index: usize) -> &IncompleteLog {
        &self.logs[index]
    }

    pub fn get_mut(&mut self, index: usize) -> &mut IncompleteLog {
        &mut self.logs[index]
    }

    /// Whether a log has gaps.
    pub fn has(&self, id: LogId) -> bool {
        self.logs.iter().any(|log| log.id() == id)
    }

    /// Returns the index of a log that has gaps. If the log was known only from a listing, records its full identity.
    pub fn find(&mut self, owner: NodeId, generation: u32) -> Option<usize> {
        let index = self.logs.iter().position(|log| log.id() == LogId { owner, generation });
        if index.is_some() || self.logs.is_empty() {
            return index;
        }
        let listed = (LogDigest::alike(owner).0, u32::from(LogDigest::life_of(generation)));
        let index =
            self.logs.iter().position(|log| log.is_known_from_listing() && (log.owner, log.generation) == listed)?;
        (self.logs[index].owner, self.logs[index].generation) = (owner, generation);
        Some(index)
    }

    /// Records that the versions after `after` and up to `upto` are missing, except for those that are already recorded
    /// as held. `supplier` is the member that has them. Returns `false` if the table is full.
    pub fn add_missing(&mut self, id: LogId, after: u64, upto: u64, supplier: MemberSlot) -> bool {
        let LogId { owner, generation } = id;
        let Some(index) = self.find(owner, generation) else {
            if after >= upto {
                // The peer lists a log of which it holds nothing.
                return true;
            }
            if self.logs.len() == LOGS_MAX || self.gaps.len() == GAPS_MAX {
                return false;
            }
            let log = IncompleteLog {
                owner,
                generation,
                supplier,
                held_upto: after,
                known_upto: upto,
                floor: u64::MAX,
                has_maybe_removed: false,
                fallback: Fallback::None,
            };
            self.logs.push(log);
            return self.add_gap(self.logs.len() - 1, after, upto);
        };
        let IncompleteLog { held_upto, known_upto, .. } = self.logs[index];
        if after < held_upto {
            if !self.add_gap(index, after, held_upto) {
                return false;
            }
            self.logs[index].held_upto = after;
        }
        if upto > known_upto {
            if !self.add_gap(index, known_upto, upto) {
                return false;
            }
            let log = &mut self.logs[index];
            log.known_upto = upto;
            // The owner is more likely to have all versions than any other member, so it stays the supplier.
            if log.fallback != Fallback::Asked(log.supplier) {
                log.supplier = supplier;
            }
        }
        true
    }

    /// Like [`Self::add_missing`], for versions before a page of `sender`. Returns `false` also if there was no room
    /// for an entry lately. The versions that a listing shows are requested even then. These requests stay few, because
    /// comparisons that repair nothing become more and more rare.
    pub fn add_before_page(&mut self, now: Instant, sender: Sender, id: LogId, after: u64, upto: u64) -> bool {
        if now < self.paused_until {
            let covers = |log: &IncompleteLog| log.held_upto <= after && upto < log.known_upto;
            return self.find(id.owner, id.generation).is_some_and(|index| covers(&self.logs[index]));
        }
        self.add_missing(id, after, upto, sender.slot.unwrap_or(MemberSlot::NONE))
    }

    /// Records the gap of a log that has entries above its watermark, unless the log is recorded already. Returns
    /// whether it was added.
    pub fn add_gap_of(&mut self, store: &Store, slot: LogSlot, supplier: MemberSlot) -> bool {
        let (log, last) = (store.log(slot), store.last_version(slot));
        last > log.complete
            && self.find(log.owner, log.generation).is_none()
            && self.add_missing(log.id(), log.complete, last, supplier)
    }

    /// Lets received pages lead to no requests before this time.
    pub const fn pause_until(&mut self, at: Instant) {
        self.paused_until = at;
    }

    /// Stops requesting a log, and [pauses](Self::pause_until), because there is no room for more of its entries, or a
    /// long page was of no use.
    pub fn give_up(&mut self, log: LogId, until: Instant) {
        self.pause_until(until);
        self.forget_log(log);
    }

    /// Forgets which versions of a log are missing here. The next comparison finds them again.
    pub fn forget_log(&mut self, log: LogId) {
        if let Some(index) = self.find(log.owner, log.generation) {
            self.forget(index);
        }
    }

    /// Notes that a member is asked for the logs that it is to supply.
    pub(super) const fn note_request(&mut self, supplier: MemberSlot) {
        self.asked = supplier;
    }

    /// Notes that something missing of a log has arrived. Other logs than the requested ones are no progress. A
    /// supplier that sends only those would otherwise be asked for ever, and no other supplier would get its turn.
    fn note_arrival(&mut self, index: usize) {
        self.fills = self.fills.wrapping_add(u32::from(self.logs[index].supplier == self.asked));
    }

    /// Notes that a new chunk of a long entry has arrived.
    pub fn note_chunk(&mut self, log: LogId) {
        if let Some(index) = self.find(log.owner, log.generation) {
            self.note_arrival(index);
        }
    }

    /// Returns a number that changes whenever something arrives that was requested.
    pub(super) const fn fills(&self) -> u32 {
        self.fills
    }

    /// Records a range of missing versions, or extends a gap that ends or begins where the range begins or ends.
    /// Returns `false` if the table is full.
    fn add_gap(&mut self, log: usize, after: u64, upto: u64) -> bool {
        debug_assert!(log < self.logs.len() && after < upto);
        let touching = |gap: &&mut Gap| gap.log == log && (gap.upto == after || gap.after == upto);
        if let Some(gap) = self.gaps.iter_mut().find(touching) {
            (gap.after, gap.upto) = (gap.after.min(after), gap.upto.max(upto));
            return true;
        }
        let fits = self.gaps.len() < GAPS_MAX;
        if fits {
            self.gaps.push(Gap { log, after, upto });
        }
        fits
    }

    /// Records that a page with the versions after `base` and up to `upto` has arrived. `floor` is the version up to
    /// which the sender may have forgotten tombstones.
    pub fn fill(&mut self, index: usize, base: u64, upto: u64, floor: u64) {
        debug_assert!(base < upto);
        let known_upto = self.logs[index].known_upto;
        if base > known_upto && !self.add_gap(index, known_upto, base) {
            return;
        }
        for at in (0..self.gaps.len()).rev() {
            let gap = self.gaps[at];
            if gap.log != index || upto <= gap.after || base >= gap.upto {
                continue;
            }
            self.note_arrival(index);
            match (gap.after < base, upto < gap.upto) {
                (false, false) => _ = self.gaps.swap_remove(at),
                (true, false) => self.gaps[at].upto = base,
                (false, true) => self.gaps[at].after = upto,
                (true, true) if self.gaps.len() < GAPS_MAX => {
                    self.gaps[at].upto = base;
                    self.gaps.push(Gap { after: upto, ..gap });
                }
                // The page lies in the middle of the gap, and there is no room to record the two remaining parts. So
                // the gap stays as it is, and all of it is requested.
                (true, true) => {}
            }
        }
        let log = &mut self.logs[index];
        log.known_upto = log.known_upto.max(upto);
        // A page that lies below its floor sets no bound for later ones. The floor of a long page is cut off at its end.
        if floor < upto {
            log.floor = log.floor.min(floor);
        }
    }

    /// Returns the version up to which nothing of a log is missing. Without a gap, this is the highest known version.
    pub fn complete_upto(&self, index: usize) -> u64 {
        let gaps = self.gaps.iter().filter(|gap| gap.log == index).map(|gap| gap.after);
        gaps.min().unwrap_or(self.logs[index].known_upto)
    }

    /// Whether a log is recorded here, and no version after `after` and up to `upto` is missing.
    pub fn is_held(&self, id: LogId, after: u64, upto: u64) -> bool {
        let index = self.logs.iter().position(|log| log.id() == id);
        index.is_some_and(|index| upto <= self.logs[index].known_upto && !self.is_any_missing(index, after, upto))
    }

    /// Whether any version after `after` and up to `upto` is in a gap of a log.
    pub fn is_any_missing(&self, index: usize, after: u64, upto: u64) -> bool {
        self.gaps.iter().any(|gap| gap.log == index && gap.after < upto && after < gap.upto)
    }

    /// Returns the last missing version of a log, or 0 if none is missing.
    pub fn last_gap(&self, index: usize) -> u64 {
        let gaps = self.gaps.iter().filter(|gap| gap.log == index).map(|gap| gap.upto);
        gaps.max().unwrap_or(0)
    }

    /// Removes a log and its gaps from the table.
    pub fn forget(&mut self, index: usize) {
        self.gaps.retain(|gap| gap.log != index);
        self.logs.swap_remove(index);
        let moved = self.logs.len();
        self.gaps.iter_mut().filter(|gap| gap.log == moved).for_each(|gap| gap.log = index);
        debug_assert!(self.gaps.iter().all(|gap| gap.log < self.logs.len()), "each gap belongs to a log");
    }

    /// Removes all logs that were to be requested from a member. The next comparison finds the missing versions again.
    pub fn forget_all_from(&mut self, supplier: MemberSlot) {
        while let Some(index) = self.logs.iter().position(|log| log.supplier == supplier) {
            self.forget(index);
        }
    }

    /// Requests all logs from the member `to` that were to be requested from the member `from`.
    pub fn change_supplier(&mut self, from: MemberSlot, to: MemberSlot) {
        debug_assert_ne!(from, to, "another member is asked");
        for log in self.logs.iter_mut().filter(|log| log.supplier == from) {
            log.supplier = to;
        }
    }

    /// Notes that an urgent write has arrived after a gap. Members forward such a write even if they lack earlier ones.
    pub fn note_urgent(&mut self, index: usize) {
        let log = &mut self.logs[index];
        if log.fallback == Fallback::None {
            log.fallback = Fallback::Owner;
        }
    }

    /// Replaces the supplier `from` by the owner in each log that [`Gaps::note_urgent`] has marked. `slot_of` returns
    /// the slot of an owner that may be asked. This happens once for each log, because a new supplier resets the count
    /// of fruitless requests.
    pub fn ask_owners(&mut self, from: MemberSlot, slot_of: impl Fn(NodeId) -> Option<MemberSlot>) {
        for log in self.logs.iter_mut().filter(|log| log.supplier == from && log.fallback == Fallback::Owner) {
            if let Some(owner) = slot_of(log.owner) {
                (log.supplier, log.fallback) = (owner, Fallback::Asked(owner));
            }
        }
    }

    /// Whether anything is to be requested from a member.
    pub fn has_any_from(&self, supplier: MemberSlot) -> bool {
        self.gaps.iter().any(|gap| self.logs[gap.log].supplier == supplier)
    }

    /// Returns the versions to request from a member: log by log, the lowest versions first.
    pub fn ranges(&mut self, supplier: MemberSlot) -> impl Iterator<Item = StateRange> + '_ {
        self.gaps.sort_unstable_by_key(|gap| (gap.log, gap.after));
        let logs = &self.logs;
        self.gaps.iter().filter_map(move |gap| {
            let IncompleteLog { owner, generation, supplier: of, .. } = logs[gap.log];
            (of == supplier).then_some(StateRange { owner, life: generation, after: gap.after, upto: gap.upto })
        })
    }

    /// Whether no version of a log after `base` and up to `upto` is missing here.
    pub fn has_all_between(&self, log: &Log, base: u64, upto: u64) -> bool {
        upto <= log.complete || self.is_held(log.id(), base, upto)
    }

    /// Whether a long page with these versions has to be reassembled. That may be so even if its entry is stored: the
    /// page also shows which earlier entries are gone, and advances the watermark.
    pub fn needs_long_page(&mut self, log: &Log, base: u64, upto: u64) -> bool {
        let &Log { owner, generation, complete, .. } = log;
        match self.find(owner, generation) {
            Some(_) => !self.is_held(LogId { owner, generation }, base, upto),
            None => complete < upto,
        }
    }

    /// Records that a peer has sent back a part of this node's own log: the versions after `base` and up to `upto`. If
    /// this node has requested the log because the peer's copy differs, it does not request this part again.
    pub fn note_compared(&mut self, id: LogId, base: u64, upto: u64) {
        let Some(index) = self.find(id.owner, id.generation) else { return };
        let requested_upto = self.get(index).known_upto;
        let upto = upto.min(requested_upto);
        if base < upto {
            self.fill(index, base, upto, 0);
        }
        if self.complete_upto(index) == requested_upto {
            self.forget(index);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Rng;

    const SUPPLIER: MemberSlot = MemberSlot::new(3);

    fn log_of(n: u64) -> LogId {
        LogId { owner: owner(n), generation: 1 }
    }

    fn owner(n: u64) -> NodeId {
        // A listing omits the lowest bits of an id. They must not all be zero here.
        NodeId::from_u64(n << 50 | 7)
    }

    fn missing(gaps: &mut Gaps) -> Vec<(u64, u64)> {
        gaps.ranges(SUPPLIER).map(|range| (range.after, range.upto)).collect()
    }

    #[test]
    fn only_received_ranges_are_filled() {
        let cases = [
            // The versions 11 to 50 are missing. For each page: its versions, the gaps that it leaves, the version up
            // to which nothing is missing then, and the part of the gap that it fills, in words.
            ((10, 20), vec![(20, 50)], 20, "the begin"),
            ((40, 50), vec![(10, 40)], 10, "the end"),
            ((20, 30), vec![(10, 20), (30, 50)], 10, "the middle"),
            ((5, 60), vec![], 60, "all and more"),
            ((50, 60), vec![(10, 50)], 10, "what follows"),
            ((70, 80), vec![(10, 50), (50, 70)], 10, "what lies further on"),
            ((0, 10), vec![(10, 50)], 10, "what was held before"),
        ];
        for ((base, upto), left, reached, because) in cases {
            let mut gaps = Gaps::new(Instant::ZERO);
            assert!(gaps.add_missing(log_of(1), 10, 50, SUPPLIER));
            gaps.fill(0, base, upto, 0);
            // Two adjacent gaps are merged.
            let left = if left == [(10, 50), (50, 70)] { vec![(10, 70)] } else { left };
            assert_eq!((missing(&mut gaps), gaps.complete_upto(0)), (left, reached), "{because}");
        }
    }

    #[test]
    fn page_order_does_not_matter() {
        let mut rng = Rng::from_seed(11);
        for _ in 0..200 {
            let mut gaps = Gaps::new(Instant::ZERO);
            assert!(gaps.add_missing(log_of(1), 100, 1_100, SUPPLIER));
            let mut pages: Vec<(u64, u64)> = (0..100).map(|n| (100 + 10 * n, 110 + 10 * n)).collect();
            while !pages.is_empty() {
                let (base, upto) = pages.swap_remove(rng.below(pages.len() as u32) as usize);
                gaps.fill(0, base, upto, 0);
                let lowest = pages.iter().map(|(base, _)| *base).min().unwrap_or(1_100);
                assert_eq!(gaps.complete_upto(0), lowest);
            }
            assert_eq!(missing(&mut gaps), []);
        }
    }

    #[test]
    fn full_tables_still_request_every_gap() {
        let mut gaps = Gaps::new(Instant::ZERO);
        assert!(gaps.add_missing(log_of(1), 0, 10_000, SUPPLIER));
        (0..1_000).for_each(|n| gaps.fill(0, 10 * n + 5, 10 * n + 6, 0));
        assert_eq!(gaps.gaps.len(), GAPS_MAX);
        let asked = missing(&mut gaps);
        let is_asked = |version| asked.iter().any(|(after, upto)| (after + 1..=*upto).contains(&version));
        assert!((1..=10_000).filter(|version| version % 10 != 6).all(is_asked));
        let mut full = Gaps::new(Instant::ZERO);
        let opened = (1..=200).filter(|n| full.add_missing(log_of(*n), 0, 1, SUPPLIER)).count();
        assert_eq!(opened, LOGS_MAX);
    }

    #[test]
    fn closing_a_log_removes_its_gaps() {
        let mut gaps = Gaps::new(Instant::ZERO);
        (1..=3).for_each(|n| assert!(gaps.add_missing(log_of(n), 0, 10 * n, SUPPLIER)));
        gaps.forget(0);
        assert_eq!(missing(&mut gaps), [(0, 30), (0, 20)]);
        assert_eq!((gaps.find(owner(1), 1), gaps.find(owner(3), 1)), (None, Some(0)));
        gaps.change_supplier(SUPPLIER, MemberSlot::new(9));
        assert!(!gaps.has_any_from(SUPPLIER));
        gaps.forget_all_from(MemberSlot::new(9));
        assert!(gaps.is_empty() && gaps.gaps.is_empty());
    }

    #[test]
    fn the_first_page_identifies_the_log() {
        let mut gaps = Gaps::new(Instant::ZERO);
        let (id, generation) = (owner(5), 0x35);
        let listed = LogId { owner: LogDigest::alike(id).0, generation: LogDigest::life_of(generation).into() };
        assert!(gaps.add_missing(listed, 0, 70, SUPPLIER));
        assert_eq!(gaps.find(owner(6), generation), None);
        assert_eq!(gaps.find(id, generation + 1), None);
        let index = gaps.find(id, generation).expect("it is this one");
        assert_eq!((gaps.get(index).owner, gaps.get(index).generation), (id, generation));
    }

    #[test]
    fn only_the_logs_of_the_asked_supplier_are_progress() {
        let (mut gaps, suppliers) = (Gaps::new(Instant::ZERO), [MemberSlot::new(1), MemberSlot::new(2)]);
        for (n, supplier) in (1..).zip(suppliers) {
            assert!(gaps.add_missing(log_of(n), 0, 9, supplier));
        }
        gaps.note_request(suppliers[0]);
        for (index, n, fills) in [(1, 2, 0), (0, 1, 2)] {
            gaps.fill(index, 0, 1, 0);
            gaps.note_chunk(LogId { owner: owner(n), generation: 1 });
            assert_eq!(gaps.fills(), fills, "log {n}");
        }
    }
}
