//! Keeps the suspicions against members. The more independent accusers a suspicion has, the shorter is its timeout.
//!
//! Usually few members are suspected at once, so the suspicions share a pool of records. When half of a large cluster
//! fails, some suspects have to wait for a free record. They are suspects like the others: they may refute the
//! suspicion, and other members may declare them dead. But this node's own timeout for such a suspect begins only when
//! the suspect gets a record. So this node may declare it dead later than usual, but never with less evidence.

use core::num::NonZeroU16;

use crate::bounded::{MemberSlot, NONE, SlotSet, boxed_slice};
use crate::config::ACCUSERS_MAX;
use crate::members::table::Member;
use crate::types::{Instant, Span};
use crate::wire::{Claim, State};

/// Element `n` is 1,000 times ln(n + 1), for a suspicion with `n` confirmations.
const LN_MILLI: [u64; ACCUSERS_MAX] = [0, 693, 1_099, 1_386, 1_609, 1_792, 1_946, 2_079];

const _: () = {
    let mut n = 1;
    while n < LN_MILLI.len() {
        assert!(LN_MILLI[n - 1] < LN_MILLI[n], "each confirmation shortens the timeout");
        n += 1;
    }
};

/// Returns the suspicion timeout: the time to wait before a suspect is declared dead. `confirmations` is the number of
/// accusers after the first one, and `expected` is the number of confirmations that leads to the shortest timeout.
///
/// This is `max - (max - min) · ln(c + 1) / ln(k + 1)` for `c` confirmations of `k` expected ones, or `min` if none is
/// expected: Lifeguard (Dadgar, Phillips, Currey 2018) §III.B. There are two differences from the paper. The arithmetic
/// uses integers, so that every machine gets the same result. And `min` and `max` follow from the time that an update
/// needs to reach all members.
#[must_use]
pub fn timeout(min: Span, max: Span, confirmations: u32, expected: u32) -> Span {
    debug_assert!(min <= max);
    if confirmations >= expected {
        return min;
    }
    let ln = |n: u32| LN_MILLI[(n as usize).min(LN_MILLI.len() - 1)];
    let share = ln(confirmations) * 1_000 / ln(expected);
    max.saturating_sub(max.saturating_sub(min).permille(share))
}

/// The evidence that this node itself has against a suspect, from none to enough to declare it dead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Evidence {
    /// This node has no evidence of its own. Only other members have accused the suspect.
    Hearsay,
    /// A probe that this node has sent to the suspect has failed.
    ProbeFailed,
    /// The last probe before the suspect is declared dead is running, or failed while this node may have been cut off.
    LastProbe,
    /// The last probe before this node declares the suspect dead has failed too.
    LastProbeFailed,
}

/// One suspicion: the suspect, the time at which the suspicion began, and the accusers.
#[derive(Clone, Copy, Debug)]
pub struct Suspicion {
    /// The slot of the suspect. In a free record, this is the index of the next free record.
    slot: MemberSlot,
    /// The time from which the timeout counts. If this node's own failed probe began the suspicion, this is the time at
    /// which that probe began.
    pub since: Instant,
    /// The evidence that this node itself has against the suspect.
    pub evidence: Evidence,
    /// The number of hosts, this one and its helpers, that got an ICMP port unreachable for the suspect.
    pub closed_port_reports: u8,
    /// Whether the timer was last put off because this node was paused.
    pub has_waited: bool,
    /// The accusers, each as the upper 32 bits of its id, as in a claim. A collision only delays declaring the suspect
    /// dead.
    accusers: [u32; ACCUSERS_MAX],
    accuser_count: u8,
}

impl Suspicion {
    /// A record without any accuser.
    const BLANK: Self = Self {
        slot: MemberSlot::NONE,
        since: Instant::ZERO,
        evidence: Evidence::Hearsay,
        closed_port_reports: 0,
        has_waited: false,
        accusers: [0; ACCUSERS_MAX],
        accuser_count: 0,
    };

    /// Returns the slot of the suspect.
    #[must_use]
    pub const fn slot(&self) -> MemberSlot {
        self.slot
    }

    /// Restarts the suspicion with `accuser` as its only accuser, or with none if `accuser` is 0.
    pub fn begin(&mut self, since: Instant, accuser: u32) {
        *self = Self { slot: self.slot, since, ..Self::BLANK };
        self.add(accuser);
    }

    /// Returns the members that accuse the suspect, each as the upper 32 bits of its id.
    #[must_use]
    pub fn accusers(&self) -> &[u32] {
        &self.accusers[..usize::from(self.accuser_count)]
    }

    /// Returns the accuser to name in the next claim about the suspect. `sent` counts the earlier transmissions. The
    /// accusers rotate, so that all members learn of each.
    #[must_use]
    pub fn accuser_to_name(&self, sent: u32) -> u32 {
        match self.accuser_count {
            0 => 0,
            n => self.accusers[sent as usize % usize::from(n)],
        }
    }

    /// Returns the number of confirmations, which are the accusers after the first one.
    #[must_use]
    pub fn confirmations(&self) -> u32 {
        u32::from(self.accuser_count).saturating_sub(1)
    }

    /// Adds an accuser. Returns `false` if the suspicion has this accuser already, if `accuser` is 0 (none), or if the
    /// record is full.
    pub fn add(&mut self, accuser: u32) -> bool {
        if accuser == 0 || self.accusers().contains(&accuser) || usize::from(self.accuser_count) == ACCUSERS_MAX {
            return false;
        }
        self.accusers[usize::from(self.accuser_count)] = accuser;
        self.accuser_count += 1;
        true
    }

    /// Whether the last probe before the suspect is declared dead has begun.
    pub(crate) fn is_in_last_probe(&self) -> bool {
        self.evidence == Evidence::LastProbe
    }
}

/// The records of suspicions, and the suspects that wait for a free record.
#[derive(Debug)]
pub struct Suspicions {
    records: Box<[Suspicion]>,
    /// The first free record. Each free record holds the index of the next free one.
    free: u32,
    in_use: u32,
    /// The suspects that wait for a free record.
    waiting: SlotSet<MemberSlot>,
}

impl Suspicions {
    /// Creates records for up to `records` suspicions, for a member table with `members` slots.
    #[must_use]
    pub fn new(records: usize, members: usize) -> Self {
        assert!(0 < records && records <= usize::from(u16::MAX), "records are numbered from 1 with 16 bits");
        let mut pool = boxed_slice(records, Suspicion::BLANK);
        for (next, record) in (1..records as u32).zip(&mut pool) {
            record.slot = MemberSlot::new(next);
        }
        Self { records: pool, free: 0, in_use: 0, waiting: SlotSet::new(members) }
    }

    /// Returns the number of bytes that [`Suspicions::new`] allocates.
    #[must_use]
    pub const fn memory_bytes(records: usize, members: usize) -> usize {
        records * size_of::<Suspicion>() + SlotSet::memory_bytes(members)
    }

    /// Returns the number of records in use.
    #[must_use]
    pub const fn len(&self) -> u32 {
        self.in_use
    }

    /// Takes a record for the suspect at a slot. Returns `None` if none is free; the suspect then waits for one.
    pub fn open(&mut self, slot: MemberSlot) -> Option<NonZeroU16> {
        if self.free == NONE {
            self.waiting.insert(slot);
            return None;
        }
        let index = self.free;
        let record = &mut self.records[index as usize];
        self.free = record.slot.number();
        *record = Suspicion { slot, ..Suspicion::BLANK };
        self.in_use += 1;
        debug_assert_eq!(self.free == NONE, self.in_use as usize == self.records.len());
        NonZeroU16::new(index as u16 + 1)
    }

    /// Ends the suspicion of a slot: frees its record, or removes it from the suspects that wait for one.
    pub fn close(&mut self, slot: MemberSlot, record: Option<NonZeroU16>) {
        match record {
            Some(record) => {
                let index = u32::from(record.get()) - 1;
                debug_assert_eq!(self.records[index as usize].slot, slot, "a record belongs to one suspect");
                self.records[index as usize].slot = MemberSlot::new(self.free);
                self.free = index;
                self.in_use -= 1;
            }
            None => self.waiting.remove(slot),
        }
    }

    /// Whether any suspect waits for a record.
    #[must_use]
    pub fn is_any_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Removes and returns the next suspect that waits, if a record is free for it.
    pub fn next_waiting(&mut self) -> Option<MemberSlot> {
        if self.free == NONE { None } else { self.waiting.pop() }
    }

    /// Returns the suspicion in a record, or an empty one if there is no record.
    #[must_use]
    pub fn get(&self, record: Option<NonZeroU16>) -> &Suspicion {
        const EMPTY: &Suspicion = &Suspicion::BLANK;
        record.map_or(EMPTY, |record| &self.records[usize::from(record.get()) - 1])
    }

    /// Returns a mutable reference to the suspicion in a record, if there is a record.
    pub fn get_mut(&mut self, record: Option<NonZeroU16>) -> Option<&mut Suspicion> {
        record.map(|record| &mut self.records[usize::from(record.get()) - 1])
    }

    /// Checks that each record is either free or in use.
    #[cfg(feature = "sim-hooks")]
    pub fn check_invariants(&self) {
        let next = |record: &u32| Some(self.records[*record as usize].slot.number()).filter(|next| *next != NONE);
        let free = core::iter::successors(Some(self.free).filter(|first| *first != NONE), next);
        assert_eq!(free.take(self.records.len() + 1).count() + self.in_use as usize, self.records.len());
        self.waiting.check_invariants();
    }

    /// Returns the claim to send about a member. `sends` is the number of times that this update was sent before. If
    /// the member is suspected, successive transmissions name its accusers in turn.
    pub(crate) fn claim_about(&self, member: &Member, sends: u32) -> Claim {
        let claim = member.claim();
        match claim.state {
            State::Suspect => Claim { accuser: self.get(member.suspicion).accuser_to_name(sends), ..claim },
            State::Alive | State::Dead | State::Left => claim,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn confirmations_shorten_the_timeout() {
        let (min, max) = (Span::secs(2), Span::secs(6));
        let waits: Vec<u64> = (0..5).map(|c| timeout(min, max, c, 3).as_millis()).collect();
        assert_eq!(waits, [6_000, 4_000, 2_832, 2_000, 2_000]);
        assert_eq!(timeout(min, max, 0, 0), min, "nobody else could confirm");
    }

    #[test]
    fn each_accuser_counts_once() {
        let mut suspicion = Suspicion::BLANK;
        suspicion.begin(Instant::ZERO, 7);
        assert!(!suspicion.add(7) && !suspicion.add(0));
        assert!(suspicion.add(8));
        assert_eq!((suspicion.accusers(), suspicion.confirmations()), (&[7, 8][..], 1));
        assert_eq!(
            [suspicion.accuser_to_name(0), suspicion.accuser_to_name(1), suspicion.accuser_to_name(2)],
            [7, 8, 7]
        );
        for accuser in 9..100 {
            suspicion.add(accuser);
        }
        assert_eq!(suspicion.accusers().len(), ACCUSERS_MAX);
    }

    #[test]
    fn suspects_wait_for_free_records() {
        let mut all = Suspicions::new(2, 9);
        let first: Vec<_> = (0..2).map(|slot| all.open(MemberSlot::new(slot))).collect();
        assert!(first.iter().all(Option::is_some));
        assert_eq!((5..9).filter_map(|slot| all.open(MemberSlot::new(slot))).count(), 0);
        assert_eq!((all.len(), all.next_waiting()), (2, None), "nothing is free");
        all.close(MemberSlot::new(6), None);
        all.close(MemberSlot::new(1), first[1]);
        assert_eq!((all.next_waiting(), all.len()), (Some(MemberSlot::new(5)), 1));
        let again = all.open(MemberSlot::new(5));
        assert_eq!((all.get(again).slot(), all.get(again).accusers()), (MemberSlot::new(5), &[][..]));
        assert_eq!((again, all.next_waiting()), (first[1], None));
        all.close(MemberSlot::new(5), again);
        assert_eq!(
            [all.next_waiting(), all.next_waiting(), all.next_waiting()],
            [Some(MemberSlot::new(7)), Some(MemberSlot::new(8)), None]
        );
        all.check_invariants();
    }
}
