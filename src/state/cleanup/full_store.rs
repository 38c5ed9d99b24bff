//! Lets unsets empty a store that has no room for the entries of other members.
//!
//! The node's own unsets have a [reserve](crate::state::store::Store::reserve), and their targets go at once. No reserve
//! suffices for the unsets of others, which may lie behind any number of refused entries. So the node asks for the rest of such a
//! log, and carries out its removals without storing them. The watermark stays, and everything is fetched again later.

use arrayvec::ArrayVec;

use crate::bounded::LogSlot;
use crate::context::{Context, Message, Sender};
use crate::members::Members;
use crate::state::chains::Descent;
use crate::state::chores::Chore;
use crate::state::encoding::{Contribution, Removals};
use crate::state::repair::serve::WANTS_WINDOW;
use crate::state::shared::values::is_set;
use crate::state::store::{LogId, LogKind, Stamp};
use crate::state::{States, answer};
use crate::types::{Instant, Phase};
use crate::wire::{Draft, StateHead, StateWant, WholePage};

/// The number of logs whose rest a node reads at one time.
const SCANS_MAX: usize = 16;

/// The progress of reading the rest of a log that was refused.
#[derive(Clone, Copy, Debug)]
struct Scan {
    log: LogId,
    /// The version up to which pages have come without a gap, or `None` after the last one.
    reached: Option<u64>,
    /// The number of pages that the last request can still bring.
    pages_left: u8,
    /// The answer is refused too, which must not lead to another request before this time.
    until: Instant,
}

/// The logs whose rest was asked for last.
#[derive(Debug, Default)]
pub(in crate::state) struct Scans(ArrayVec<Scan, SCANS_MAX>);

impl Scans {
    /// Returns the version after which to ask for a log: `first`, or where the last scan broke off.
    fn begin(&mut self, now: Instant, (log, first): (LogId, u64), until: Instant) -> Option<u64> {
        let known = self.0.iter().position(|scan| scan.log == log);
        let former = match known.or_else(|| self.0.is_full().then_some(0)) {
            Some(at) if now < self.0[at].until => return None,
            Some(at) => Some(self.0.remove(at)).filter(|scan| scan.log == log),
            None => None,
        };
        let after = former.and_then(|scan| scan.reached).unwrap_or(0).max(first);
        self.0.push(Scan { log, reached: Some(after), pages_left: WANTS_WINDOW, until });
        Some(after)
    }

    /// Notes a page. Returns whether it ends an answer, and the log goes on.
    fn advance(&mut self, log: LogId, head: &StateHead) -> bool {
        let continues =
            |scan: &&mut Scan| scan.log == log && scan.reached.is_some_and(|it| (head.base..head.upto).contains(&it));
        let Some(scan) = self.0.iter_mut().find(continues) else { return false };
        scan.reached = (head.beyond > 0).then_some(head.upto);
        scan.pages_left = scan.pages_left.checked_sub(1).filter(|left| *left > 0).unwrap_or(WANTS_WINDOW);
        scan.reached.is_some() && scan.pages_left == WANTS_WINDOW
    }
}

fn ask_for_rest(cx: &mut Context, sender: Sender, log: LogId, after: u64) {
    if sender.slot.is_some() {
        answer(cx, sender, Message::StateWant { want: StateWant { owner: log.owner, life: log.generation, after } });
    }
}

/// Carries out removals for which the store has no room.
pub(in crate::state) struct FullStore<'a> {
    states: &'a mut States,
    cx: &'a mut Context,
    members: &'a Members,
}

impl States {
    pub(in crate::state) const fn full_store<'a>(
        &'a mut self,
        cx: &'a mut Context,
        members: &'a Members,
    ) -> FullStore<'a> {
        FullStore { states: self, cx, members }
    }
}

impl FullStore<'_> {
    /// Handles a page that has an entry for which there is no room. That version stays missing, so later comparisons request it
    /// again, with backoff.
    pub fn refuse_page(&mut self, (sender, log): (Sender, LogSlot), page: &WholePage<'_>) {
        let (head, record, until) =
            (page.head(), *self.states.store.log(log), self.cx.now() + self.members.settle_time());
        self.cx.counters.state_refused += 1;
        if self
            .states
            .gaps
            .find(head.owner, head.life)
            .is_some_and(|index| self.states.gaps.get(index).has_maybe_removed)
        {
            self.states.chores.add(log, Chore::DropOmitted, 0);
            self.states.jobs.wake(self.cx);
        }
        self.states.gaps.give_up(record.id(), until);
        if !self.cx.is_member() {
            return;
        }
        self.apply_unsets_in((sender, log), page);
        let first = record.needed_after(head.floor);
        if (head.beyond > 0 || first < head.base)
            && let Some(after) = self.states.scans.begin(self.cx.now(), (record.id(), first), until)
        {
            ask_for_rest(self.cx, sender, record.id(), after);
        }
    }

    /// Carries out the tombstones and unsets of a page that lie above the watermark, without storing them.
    pub fn apply_unsets_in(&mut self, (sender, log): (Sender, LogSlot), page: &WholePage<'_>) {
        let id = self.states.store.log(log).id();
        if self.states.scans.advance(id, &page.head()) {
            ask_for_rest(self.cx, sender, id, page.head().upto);
        }
        let (complete, before) = (self.states.store.log(log).complete, self.states.store.len());
        // An unset may name dozens of entries. The rest is left to the next scan.
        let mut drops_left = page.len() + 1;
        for draft in page.entries().map(|entry| entry.draft).filter(|draft| draft.version > complete) {
            let unset =
                draft.nature.shared.then(|| Contribution::read(draft.value)).flatten().filter(|it| it.head.absent);
            for named in unset.iter().flat_map(Contribution::named_stamps) {
                if drops_left > 0 && self.drop_target_at_once(draft.key, named) {
                    drops_left -= 1;
                }
            }
            if draft.nature.removed || unset.is_some() {
                self.drop_predecessor(log, &draft);
            }
        }
        if self.states.store.len() < before {
            self.states.sync.reset_wait();
        }
    }

    /// Drops the entry that a tombstone or an unset would replace. The floor stays, since the log does not show that yet.
    fn drop_predecessor(&mut self, log: LogSlot, draft: &Draft<'_>) {
        let (store, id) = (&self.states.store, self.states.store.log(log).id());
        let held = if draft.nature.shared {
            store.contributions_by(id, draft.key).next()
        } else {
            store.find(id.owner, draft.key)
        };
        if let Some(slot) = held.filter(|slot| store.stamp_of(*slot) < id.at(draft.version)) {
            self.states.drop_omitted(self.cx, slot);
        }
    }

    /// Drops an entry that an unset names, without the usual wait. Another member's account is left to that member, if it is
    /// up. Otherwise the unset takes the account's place, and stays while an absent process may have a longer one.
    /// Returns whether the entry is gone.
    pub fn drop_target_at_once(&mut self, key: &[u8], named: Stamp) -> bool {
        let (keys, log) = (self.states.reader(), named.log());
        let Some(held) = keys.contribution_in(log, key).filter(|held| named.covers(&held.last_write())) else {
            return false;
        };
        let (slot, is_own) = (held.slot, self.states.writers.is_writable(&self.states.store, log));
        let is_total = log.kind() == LogKind::Totals && !held.head.absent;
        let has_ended = || keys.writer_slot(&self.members.table, self.states.store.get(slot).log()).is_none();
        let may_go = match log.kind() {
            LogKind::Checkpoint => false,
            _ if is_set(&held) && Removals::any_in(held.content) => false,
            _ if is_own => self.cx.phase() == Phase::Joined,
            _ => held.head.absent || held.head.rule.replaces() || self.cx.life.has_caught_up() && has_ended(),
        };
        if !may_go || !Descent::drop_targets_for_page(self.states, self.cx, &[slot], None) {
            return false;
        }
        if is_own {
            return self.states.cleaner(self.cx, self.members).rewrite_own(slot, (key, None));
        }
        if is_total {
            self.states.folds.dropped.first_total_dropped_at.get_or_insert(self.cx.now());
        }
        self.states.emit_changed(self.cx, slot, true);
        self.states.drop_obsolete(self.cx, slot);
        true
    }
}
