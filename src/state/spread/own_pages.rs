//! Handles pages of this node's own log, which other members send back to it.
//!
//! Usually such a page has nothing new. But it can show that another process has written under this node's name, or that
//! the sender has dropped or ignored an entry.
//!
//! A contribution of another member can also mention a generation of this node's name. A new process must take a higher
//! one, even if no member and no log has that generation any more: an old unset would otherwise remove its new writes, and
//! an old durable attribute would seem later than they are.

use crate::bounded::{EntrySlot, LogSlot};
use crate::context::{Context, Sender};
use crate::members::{LOCAL_SLOT, Members};
use crate::state::encoding::{Contribution, DurableKey, Removals, elements_of, generation_in};
use crate::state::store::{LogCursor, LogId, LogKind, Store};
use crate::state::{Reader, States, named_log};
use crate::types::{Incarnation, MergeRule, NodeId};
use crate::wire::{Draft, StateHead, WholePage};

impl States {
    /// Handles a page of this node's present generation. If it has other writes than this node has made, another process
    /// with the same name has made them, and no member remembered that when this node joined. This node then takes a
    /// higher generation and writes its entries again (rules R1 and R9 in `CONTRIBUTING.md`).
    pub(super) fn on_own_generation(
        &mut self,
        cx: &mut Context,
        members: &Members,
        sender: Sender,
        page: &WholePage<'_>,
    ) {
        let head = page.head();
        let own_log = self.store.find_log(head.owner, head.life);
        if page.entries().any(|entry| is_of_other_process(&mut self.store, own_log, &head, &entry.draft)) {
            self.requests.raise_above = Some(head.life);
        } else {
            self.on_page_from(cx, members, sender.slot);
            self.gaps.note_compared(LogId { owner: head.owner, generation: head.life }, head.base, head.upto);
        }
    }

    /// Returns whether a page in this node's name, with this generation and the last version `upto`, has versions that
    /// this node never wrote. If so, asks for a higher generation, but for a later generation only if this node has
    /// requested the page.
    pub(super) fn note_unwritten(
        &mut self,
        cx: &mut Context,
        members: &Members,
        sender: Sender,
        generation: u32,
        upto: u64,
    ) -> bool {
        if generation > members.table.get(LOCAL_SLOT).incarnation.generation() {
            // The page is from a later generation of this node's name. If a process with that generation is up, a
            // membership update reports it. So ignore the page, unless this node has requested it to find out whether
            // another process has written in its name.
            if self.sync.take_namesake_witness(sender.slot) {
                self.requests.raise_above = Some(generation);
            }
            return true;
        }
        let is_unwritten = upto >= self.reader().next_stamp(named_log(cx, members)).version;
        if is_unwritten {
            self.requests.raise_above = Some(generation);
        }
        is_unwritten
    }

    /// Handles the entries of this node's own log that a peer's page of this log omits. Drops two kinds of them:
    ///
    /// - Tombstones that the sender has forgotten because its store was full. Otherwise both nodes would differ until
    ///   this node forgets them too.
    /// - Contributions to shared keys that were overwritten or copied while other members believed that this node had
    ///   gone. That takes at least a settle time.
    ///
    /// Any other missing entry is written again. The sender has ignored it, because an earlier process with this node's
    /// name had used its generation and version for an entry that is gone.
    pub(super) fn handle_omitted_entries(&mut self, cx: &mut Context, members: &Members, page: &WholePage<'_>) {
        let head = page.head();
        let is_present = head.life == members.table.get(LOCAL_SLOT).incarnation.generation();
        if !is_present || !cx.is_member() {
            return;
        }
        let Some(log) = self.store.find_log(head.owner, head.life) else { return };
        let (mut cursor, mut listed) =
            (LogCursor::new(&self.store, log, head.base), page.entries().map(|entry| entry.draft.version).peekable());
        while let Some(slot) = cursor.next(&self.store).filter(|slot| self.store.get(*slot).version() <= head.upto) {
            let version = self.store.get(slot).version();
            while listed.next_if(|listed| *listed < version).is_some() {}
            if listed.peek() != Some(&version) {
                self.handle_omitted_entry(cx, members, slot, version <= head.floor);
            }
        }
    }

    /// Handles one entry that a page omits. `was_dropped` says whether its version is not above the floor of the page.
    fn handle_omitted_entry(&mut self, cx: &mut Context, members: &Members, slot: EntrySlot, was_dropped: bool) {
        let entry = *self.store.get(slot);
        let age = entry.born.age(cx.now());
        // The sender may see an entry expire a little earlier than this node.
        let may_have_expired = self.store.ttl(slot).is_some_and(|ttl| age + members.settle_time() * 2 >= ttl);
        if entry.is_tombstone() {
            if was_dropped {
                self.forget_removal(cx, slot);
            }
        } else if entry.is_shared() && was_dropped && age >= members.settle_time() {
            self.emit_changed(cx, slot, true);
            self.drop_obsolete(cx, slot);
        } else if !may_have_expired && !self.write_again(cx, members, slot) {
            // The next comparison leads to another attempt.
            cx.counters.state_refused += 1;
        }
    }
}

/// The highest generation of each bit length. So an implausibly high one does not hide the others.
#[derive(Debug, Default)]
pub(crate) struct Generations([u32; u32::BITS as usize]);

impl Generations {
    /// Notes the mentions of `me` in a contribution to `log` that has been stored.
    pub(crate) fn note(&mut self, me: NodeId, log: LogId, key: &[u8], contribution: &Contribution<'_>) {
        if let Some(DurableKey { owner, .. }) = DurableKey::read(key) {
            self.note_log(me, LogId { owner, generation: generation_in(contribution.head.clock) });
        }
        for stamp in contribution.named_stamps() {
            self.note_log(me, stamp.log());
        }
        if contribution.head.rule == MergeRule::Set {
            for dot in Removals::of(contribution.content) {
                self.note_log(me, dot.log());
            }
            if log.kind() == LogKind::Named {
                for (dot, _) in elements_of(log.owner, contribution.content) {
                    self.note_log(me, dot.log());
                }
            }
        }
    }

    fn note_log(&mut self, me: NodeId, log: LogId) {
        if log.owner == me
            && let Some(bits) = log.generation.checked_ilog2()
        {
            self.0[bits as usize] = self.0[bits as usize].max(log.generation);
        }
    }

    /// Returns the highest generation of the name `me` that occurs in the stored logs, contributions or checkpoint, as
    /// an incarnation without refutations.
    ///
    /// `known` is the highest incarnation of the name in the member tables. A generation in a contribution or a
    /// checkpoint is ignored if it is implausibly far above it.
    pub fn highest(&self, keys: Reader<'_>, me: NodeId, known: Incarnation) -> Incarnation {
        let in_logs = Incarnation::new(keys.store.last_generation_of(me).unwrap_or(0), 0);
        let mentioned = self.0.into_iter().chain([keys.installed.last_generation(keys.store, me)]);
        let mentioned = mentioned.map(|generation| Incarnation::new(generation, 0));
        mentioned.filter(|generation| generation.plausible_after(known.max(in_logs))).fold(in_logs, Incarnation::max)
    }
}

/// Whether an entry in a page of this node's present generation is none that this process has written.
fn is_of_other_process(store: &mut Store, own_log: Option<LogSlot>, head: &StateHead, draft: &Draft<'_>) -> bool {
    let Some(log) = own_log else { return false };
    if let Some(slot) = store.go_to_version(log, draft.version) {
        return store.get(slot).check != draft.check;
    }
    // An own write above the floor is either held, or superseded by one that is.
    let successor = store.find(head.owner, draft.key).map(|slot| store.stamp_of(slot));
    draft.version > store.log(log).floor
        && successor.is_none_or(|stamp| (stamp.life, stamp.version) < (head.life, draft.version))
}
