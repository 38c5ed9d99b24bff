//! Tracks the entries whose age is only an *estimate*, because it includes a downtime that a wall clock has measured.
//!
//! An entry that ends at a member is soon removed at all others, because that member's pages omit it. A wrong clock must
//! not cause this. So an entry whose estimated age reaches its end only *seems expired*: the program does not see it, but the
//! store keeps and sends it. Meanwhile the node asks members for their ages, in *rounds*:
//!
//! - A *witness* is a process that has run since before the restart. Its ages are true, and replace the estimates.
//! - Any other member may have estimates too. The lower age then counts, so one right clock saves a key.
//!
//! The remaining estimates count as true once several rounds have ended, and no member that might know better is missing.
//! A node without a snapshot can get estimates from others, so every node begins with this *doubt*. It ends at the join,
//! unless the seed says that it has estimates. Such a node cannot know who was missing before it, and assumes that one was.
//!
//! The question for the ages is an ordinary request for versions.

use arrayvec::ArrayVec;

use crate::bounded::{EntrySlot, MemberSlot, SlotSet};
use crate::context::{Context, Sender, Timer};
use crate::members::Members;
use crate::state::States;
use crate::state::spread::receive_pages::is_expired;
use crate::state::store::{Born, Budget, Exclusion, LogId, LogPass, Stamp, Stop, Store};
use crate::types::{BootId, Instant, NodeId, Rng, Span};
use crate::wire::WholePage;

/// The number of rounds after the last news. One is not enough: the member may have its ages from this node.
const ROUNDS: u8 = 3;
/// The maximum number of logs that are requested at once. The table of gaps must keep room for real ones.
const LOGS_AT_ONCE: usize = 64;
/// The maximum number of processes that a node remembers as witnesses.
const WITNESSES_MAX: usize = 16;

/// A round looks this many times in a gossip interval whether the requested logs have arrived.
const POLLS: u32 = 4;
/// The pause between two steps of the search for the entries to request.
const STEP_PAUSE: Span = Span::millis(1);

/// The entries whose age is an estimate, and the progress of asking members for theirs.
#[derive(Debug)]
pub(crate) struct Estimates {
    estimated: SlotSet<EntrySlot>,
    seeming_expired: SlotSet<EntrySlot>,
    /// The slot from which on the entries that seem expired wait for their removal, because the doubt has ended.
    accepted_from: Option<EntrySlot>,
    doubt: Option<Doubt>,
}

#[derive(Debug)]
struct Doubt {
    /// The last time at which an entry was marked. All marked entries were written before it.
    marked_at: Instant,
    /// Whether any entry may still have an estimate.
    has_any: bool,
    /// Whether a snapshot or the seed has brought estimates.
    has_source: bool,
    /// The time until which a member may return that this node has never heard of.
    strangers_until: Instant,
    witnesses: ArrayVec<(NodeId, BootId), WITNESSES_MAX>,
    rounds_left: u8,
    next_round_at: Instant,
    round: Option<Round>,
}

/// One pass over all logs, in which the entries with estimates are fetched again from one member.
#[derive(Clone, Copy, Debug)]
struct Round {
    /// The slot and the instance of the member.
    slot: MemberSlot,
    boot: BootId,
    /// The search for the versions to request, or `None` after the last log.
    pass: Option<LogPass>,
    /// The log that the pass has reached, the version before its first entry with an estimate, and that of its last one.
    found: Option<(LogId, (u64, u64))>,
    /// Whether these wait for their request.
    is_found_whole: bool,
    is_witness: bool,
    is_answered: bool,
}

impl Estimates {
    pub fn new(slots: usize, now: Instant) -> Self {
        let doubt = Doubt {
            marked_at: now,
            has_any: false,
            has_source: false,
            strangers_until: now,
            witnesses: ArrayVec::new(),
            rounds_left: 0,
            next_round_at: now,
            round: None,
        };
        Self {
            estimated: SlotSet::new(slots),
            seeming_expired: SlotSet::new(slots),
            accepted_from: None,
            doubt: Some(doubt),
        }
    }

    pub const fn memory_bytes(slots: usize) -> usize {
        2 * SlotSet::memory_bytes(slots)
    }

    /// Whether entries that are older than this process may still have estimated ages.
    pub const fn is_in_doubt(&self) -> bool {
        self.doubt.is_some()
    }

    /// Whether any entry may have an estimate.
    pub fn has_any(&self) -> bool {
        self.doubt.as_ref().is_some_and(|doubt| doubt.has_any)
    }

    /// Looks whether any entry of the store still has an estimate, and returns the result. That is `true` if the budget
    /// does not suffice to find out.
    pub(super) fn recount(&mut self, store: &Store, budget: &mut Budget) -> bool {
        let mut next = self.estimated.first_from(EntrySlot::FIRST).filter(|_| self.has_any());
        while let Some(slot) = next.filter(|_| budget.take(1)) {
            let entry = store.get(slot);
            if !entry.is_held() {
                self.estimated.remove(slot);
            } else if entry.version() <= store.log(entry.log()).complete {
                break;
            }
            next = self.estimated.first_from(slot.next());
        }
        if let Some(doubt) = &mut self.doubt {
            doubt.has_any = next.is_some();
        }
        next.is_some()
    }

    /// Notes that the entries come from a snapshot.
    pub fn note_source(&mut self) {
        if let Some(doubt) = &mut self.doubt {
            doubt.has_source = true;
        }
    }

    /// Notes that the seed has estimates. Unless a snapshot names the members, any may be absent until `absent_until`.
    pub fn note_doubting_seed(&mut self, absent_until: Instant) {
        if let Some(doubt) = self.doubt.as_mut().filter(|doubt| !doubt.has_source) {
            (doubt.has_source, doubt.strangers_until) = (true, absent_until);
        }
    }

    /// Whether a member that this node has never heard of may still correct an estimate.
    fn awaits_strangers(&self, now: Instant) -> bool {
        self.doubt.as_ref().is_some_and(|doubt| doubt.has_any && now < doubt.strangers_until)
    }

    fn has_source(&self) -> bool {
        self.doubt.as_ref().is_some_and(|doubt| doubt.has_source)
    }

    pub fn is_estimated(&self, slot: EntrySlot) -> bool {
        self.estimated.contains(slot)
    }

    /// Notes that the age of an entry is no estimate.
    pub fn note_certain(&mut self, slot: EntrySlot) {
        self.estimated.remove(slot);
    }

    /// Whether an entry is hidden, because it has reached its end by an estimate, or has expired and
    /// [awaits a target](crate::state::Reader::awaits_target).
    pub fn seems_expired(&self, slot: EntrySlot) -> bool {
        self.seeming_expired.contains(slot)
    }

    /// Returns the time at which an estimated entry with this lifetime has ended, whatever its true age.
    pub fn certain_end(&self, slot: EntrySlot, lifetime: Span) -> Option<Instant> {
        let doubt = self.doubt.as_ref()?;
        self.is_estimated(slot).then_some(doubt.marked_at + lifetime)
    }

    /// Notes that the age of an entry is an estimate.
    pub fn mark(&mut self, now: Instant, slot: EntrySlot) {
        if let Some(doubt) = &mut self.doubt {
            (doubt.marked_at, doubt.has_any, doubt.rounds_left) = (now, true, ROUNDS);
            self.estimated.insert(slot);
        }
    }

    pub fn set_seems_expired(&mut self, store: &mut Store, slot: EntrySlot, seems_expired: bool) {
        if seems_expired {
            self.seeming_expired.insert(slot)
        } else {
            self.seeming_expired.remove(slot)
        }
        store.set_excluded(slot, Exclusion::SeemsExpired, seems_expired);
    }

    /// Clears the marks of a slot, because it gets another entry.
    pub fn forget(&mut self, slot: EntrySlot) {
        self.estimated.remove(slot);
        self.seeming_expired.remove(slot);
    }

    /// Notes a process that was up when the snapshot was written.
    pub fn add_witness(&mut self, id: NodeId, boot: BootId) {
        if let Some(doubt) = &mut self.doubt {
            let _has_enough = doubt.witnesses.try_push((id, boot));
        }
    }

    fn witnesses(&self) -> &[(NodeId, BootId)] {
        self.doubt.as_ref().map_or(&[], |doubt| &doubt.witnesses)
    }

    /// Notes that a member has come up, which may know better than those that were asked.
    pub fn note_newcomer(&mut self) {
        if let Some(doubt) = &mut self.doubt {
            doubt.rounds_left = ROUNDS;
        }
    }

    /// Whether the ages from this process are true.
    pub fn trusts(&self, sender: BootId) -> bool {
        self.round().is_some_and(|round| round.is_witness && round.boot == sender)
    }

    /// Returns the age that an estimated entry has from now on, given `ours` and the age at the process `sender`.
    pub(super) fn merge(&mut self, slot: EntrySlot, sender: BootId, ours: Span, theirs: Span) -> Span {
        if self.trusts(sender) {
            self.estimated.remove(slot);
            return theirs;
        }
        ours.min(theirs)
    }

    fn round(&self) -> Option<Round> {
        self.doubt.as_ref()?.round
    }

    /// Returns the earliest time for the next round, or `None` if none is needed.
    fn next_round_at(&self) -> Option<Instant> {
        self.doubt.as_ref().filter(|doubt| doubt.rounds_left > 0).map(|doubt| doubt.next_round_at)
    }

    pub(super) fn begin_round(&mut self, (slot, boot): (MemberSlot, BootId), is_witness: bool) {
        if let Some(doubt) = &mut self.doubt {
            debug_assert!(doubt.round.is_none(), "one member is asked at a time");
            doubt.round = Some(Round {
                slot,
                boot,
                pass: Some(LogPass::default()),
                found: None,
                is_found_whole: false,
                is_witness,
                is_answered: false,
            });
        }
    }

    /// Returns the member of the present round.
    fn asked_member(&self) -> Option<MemberSlot> {
        self.round().map(|round| round.slot)
    }

    /// Calls `request` with the estimated versions of the next logs of the round, until it returns `false` or the budget
    /// is spent. Returns `false` if the round had passed the last log before.
    fn request_next(
        &mut self,
        store: &Store,
        budget: &mut Budget,
        mut request: impl FnMut(LogId, u64, u64) -> bool,
    ) -> bool {
        let Some(round) = self.doubt.as_mut().and_then(|doubt| doubt.round.as_mut()) else { return false };
        let Some(pass) = &mut round.pass else { return false };
        let mut requested = 0;
        loop {
            if let Some((log, (after, upto))) = round.found
                && round.is_found_whole
            {
                if requested == LOGS_AT_ONCE || !request(log, after, upto) {
                    return true;
                }
                (round.found, requested) = (None, requested + 1);
            }
            let Some(stop) = pass.next(store, budget) else { return true };
            round.is_found_whole = matches!(stop, Stop::EndOfLog(_));
            match stop {
                Stop::Log(log) => pass.enter(store, log, 0),
                Stop::Entry(slot) => {
                    let (log, version) = store.get(slot).write_id();
                    if self.estimated.contains(slot) && version <= store.log(log).complete {
                        round.found.get_or_insert((store.log(log).id(), (version - 1, version))).1.1 = version;
                    }
                }
                Stop::EndOfLog(_) => {}
                Stop::End => {
                    round.pass = None;
                    return true;
                }
            }
        }
    }

    /// Notes that a member has sent a page.
    pub(super) fn note_answer(&mut self) {
        if let Some(round) = self.doubt.as_mut().and_then(|doubt| doubt.round.as_mut()) {
            round.is_answered = true;
        }
    }

    /// Ends the round. It counts only if it was answered. The next one may begin at `next_at`.
    pub(super) fn end_round(&mut self, next_at: Instant) {
        let Some(doubt) = &mut self.doubt else { return };
        let is_answered = doubt.round.take().is_some_and(|round| round.is_answered);
        (doubt.rounds_left, doubt.next_round_at) = (doubt.rounds_left.saturating_sub(is_answered.into()), next_at);
    }

    /// Takes all estimates for true. The entries that seem expired stay hidden until they are removed.
    fn end_doubt(&mut self) {
        self.doubt = None;
        self.estimated.clear();
        self.accepted_from = Some(EntrySlot::FIRST);
    }

    /// Returns the next entry that seems expired, to remove it after the end of the doubt. Returns `None` if the budget is spent.
    pub fn next_accepted(&mut self, budget: &mut Budget) -> Option<EntrySlot> {
        let slot = self.seeming_expired.first_from(self.accepted_from.filter(|_| budget.take(Budget::SEARCH))?);
        self.accepted_from = slot.map(EntrySlot::next);
        slot
    }
}

impl States {
    /// Begins to ask for ages, because this node has become a member. That is not needed if all its entries come from a
    /// seed that knows their true ages.
    pub(crate) fn begin_checking_ages(&mut self, cx: &mut Context, has_seed: bool) {
        if has_seed && !self.estimates.has_source() {
            self.estimates.end_doubt();
            self.jobs.wake(cx);
        } else if self.estimates.is_in_doubt() {
            cx.arm(Timer::AgeCheck, cx.now() + cx.params.gossip_interval / POLLS);
        }
    }

    /// Schedules further rounds, because a member has come up.
    pub(crate) fn ask_newcomer_for_ages(&mut self, cx: &mut Context) {
        self.estimates.note_newcomer();
        if self.estimates.has_any() && cx.is_member() {
            cx.arm_earlier(Timer::AgeCheck, cx.now() + cx.params.gossip_interval);
        }
    }

    /// Whether an entry that arrives from this process with this age may have an estimate. An entry that has not settled
    /// cannot be much too old, and asking for it would hold up its spreading.
    pub(crate) fn may_be_estimate(&self, cx: &Context, members: &Members, sender: BootId, age: Span) -> bool {
        let is_old = || self.first_copy.is_restoring() || age >= cx.uptime().max(members.settle_time());
        self.estimates.is_in_doubt() && !self.estimates.trusts(sender) && is_old()
    }

    /// Takes the next step of asking for ages, or ends the doubt. `is_stranded` says whether this node is cut off from
    /// most of its cluster. All members that it reaches may then have the same wrong estimates.
    pub(crate) fn on_age_check_timer(&mut self, cx: &mut Context, members: &Members, is_stranded: bool) {
        if !self.estimates.is_in_doubt() || !cx.is_member() {
            return;
        }
        let (now, pause, poll) = (cx.now(), cx.params.revive_interval, cx.params.gossip_interval / POLLS);
        if let Some(peer) = self.estimates.asked_member() {
            // The next logs are requested once the last ones have arrived.
            let gaps = &mut self.gaps;
            if gaps.has_any_from(peer) {
                return cx.arm(Timer::AgeCheck, now + poll);
            }
            let request = |log, after, upto| gaps.add_missing(log, after, upto, peer);
            let mut budget = self.jobs.step();
            if self.estimates.request_next(&self.store, &mut budget, request) {
                self.continue_fetching(cx, members);
                return cx.arm(Timer::AgeCheck, now + if budget.left() == 0 { poll.min(STEP_PAUSE) } else { poll });
            }
            self.estimates.end_round(now + pause);
        }
        let next_round_at =
            if self.estimates.recount(&self.store, &mut self.jobs.step()) && members.roster.up_count() > 1 {
                self.estimates.next_round_at()
            } else {
                None
            };
        // A member that was met may have gone again before it was asked.
        let cutoff = if self.estimates.has_any() { now } else { self.joined_at };
        let is_any_absent = || self.estimates.awaits_strangers(now) || members.absent_before(cx, cutoff).is_some();
        match next_round_at {
            Some(at) if at > now => cx.arm(Timer::AgeCheck, at),
            Some(_) => {
                let has_begun = begin_round(&mut self.estimates, &mut cx.rng, members, is_stranded);
                cx.arm(Timer::AgeCheck, now + if has_begun { poll } else { pause });
            }
            None if is_stranded || !cx.life.has_caught_up() || is_any_absent() => {
                cx.arm(Timer::AgeCheck, now + pause);
            }
            None => {
                self.estimates.end_doubt();
                self.jobs.wake(cx);
            }
        }
    }

    /// Corrects the estimates of the entries that a member's page has too. `transit` is the time that the page took.
    pub(crate) fn compare_ages(
        &mut self,
        cx: &mut Context,
        members: &Members,
        sender: Sender,
        transit: Span,
        page: &WholePage<'_>,
    ) {
        let (now, head, root) = (cx.now(), page.head(), self.root());
        for entry in page.entries() {
            let write = Stamp { owner: head.owner, life: head.life, version: entry.draft.version };
            let held = self.store.find_write(entry.draft.key_hash(head.owner), write);
            let Some((slot, age_ms)) = held.zip(entry.age_ms) else { continue };
            if self.estimates.is_estimated(slot) && self.store.get(slot).check == entry.draft.check {
                let (ours, theirs) = (self.store.get(slot).born.age(now), Span::millis(age_ms.into()) + transit);
                // A member sends an expired entry if its own age is an estimate, perhaps the one of this node.
                if !is_expired(cx, &entry.draft, theirs) {
                    let age = self.estimates.merge(slot, sender.boot, ours, theirs);
                    self.set_age(cx, members, slot, age);
                }
            }
        }
        self.estimates.note_answer();
        self.note_root_change(now, root);
    }

    /// Changes the age of an entry. An entry that seems expired is shown again if it has time left.
    fn set_age(&mut self, cx: &mut Context, members: &Members, slot: EntrySlot, age: Span) {
        self.store.set_born(slot, Born::ago(cx.now(), age));
        self.store.track_age(slot);
        self.store.mark_changed(slot);
        if self.estimates.seems_expired(slot) && !is_expired(cx, &self.store.draft(slot), age) {
            self.estimates.set_seems_expired(&mut self.store, slot, false);
            if !self.store.get(slot).is_tombstone() {
                self.emit_changed(cx, slot, false);
                self.reader().emit_conflict(cx, slot);
            }
        }
        self.settle_or_schedule(cx, members, slot);
    }
}

/// Begins a round with a witness if one is up, and otherwise with a random member. Returns `false` if there is none.
fn begin_round(estimates: &mut Estimates, rng: &mut Rng, members: &Members, is_stranded: bool) -> bool {
    let is_witness = |slot: MemberSlot| {
        let member = members.table.get(slot);
        !is_stranded && estimates.witnesses().contains(&(member.id, member.boot))
    };
    let witnesses = estimates.witnesses().iter().filter_map(|(id, _)| members.table.find(*id));
    let usable = witnesses.filter(|slot| members.roster.is_up(*slot) && is_witness(*slot));
    let near = usable.clone().filter(|slot| !members.zones.is_far(*slot));
    let mut peer = [MemberSlot::NONE];
    if let Some(slot) = near.chain(usable).find(|slot| members.is_reachable(*slot)) {
        estimates.begin_round(members.table.peer_at(slot), true);
    } else if members.roster.sample(rng, &mut peer, |slot| members.is_reachable(slot)) == 1 {
        estimates.begin_round(members.table.peer_at(peer[0]), false);
    }
    estimates.asked_member().is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    const SLOT: EntrySlot = EntrySlot::FIRST;
    const PEER: (MemberSlot, BootId) = (MemberSlot::FIRST, BootId::from_u64(1));
    const START: Instant = Instant::from_nanos(1_000);

    fn marked() -> Estimates {
        let mut estimates = Estimates::new(8, START);
        estimates.mark(START, SLOT);
        estimates
    }

    #[test]
    fn only_a_witness_raises_an_age() {
        let (ours, other) = (Span::secs(5), BootId::from_u64(2));
        let cases = [
            (true, PEER.1, 9, 9, "a witness knows better"),
            (true, PEER.1, 1, 1, "in both directions"),
            (true, other, 9, 5, "another process has answered in its place"),
            (false, PEER.1, 9, 5, "the member's clock may be ahead"),
            (false, PEER.1, 1, 1, "this node's clock may be ahead"),
        ];
        for (is_witness, sender, theirs_s, expected_s, reason) in cases {
            let mut estimates = marked();
            estimates.begin_round(PEER, is_witness);
            assert_eq!(estimates.merge(SLOT, sender, ours, Span::secs(theirs_s)), Span::secs(expected_s), "{reason}");
            assert_eq!(estimates.is_estimated(SLOT), !(is_witness && sender == PEER.1), "{reason}");
        }
    }

    #[test]
    fn only_answered_rounds_count() {
        let mut estimates = marked();
        for is_answered in [true, false, true, false, true] {
            assert!(estimates.next_round_at().is_some());
            estimates.begin_round(PEER, false);
            if is_answered {
                estimates.note_answer();
            }
            estimates.end_round(START);
        }
        assert_eq!(estimates.next_round_at(), None);
        estimates.note_newcomer();
        assert_eq!(estimates.next_round_at(), Some(START));
    }

    #[test]
    fn an_entry_certainly_ends_one_lifetime_after_it_was_marked() {
        let mut estimates = marked();
        assert_eq!(estimates.certain_end(SLOT, Span::secs(3)), Some(START + Span::secs(3)));
        estimates.end_doubt();
        estimates.mark(START, SLOT);
        assert_eq!(estimates.certain_end(SLOT, Span::secs(3)), None);
    }
}
