//! Sends changes of the state to other members: urgent ones by eager push, and all in gossip rounds and piggybacked.

use crate::bounded::{EntrySlot, LogSlot, MemberSlot};
use crate::context::{Context, Timer};
use crate::members::Members;
use crate::state::store::{Log, PageExtent, STATE_PAGE_HEAD, Store};
use crate::state::{States, sends_per_entry};
use crate::types::{Class, Span};
use crate::wire::{Kind, StateHead, Writer};

/// The filling of one datagram ends after this many entries that the receiver does not need.
const SKIPPED_MAX: u64 = 512;
/// A log that is skipped counts as this many entries. So a datagram skips about as many logs as it could carry.
const SKIPPED_LOG: u64 = 15;

/// The point at which a written page ends.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WrittenPage {
    /// The last version that the page covers.
    pub upto: u64,
    /// The slot of the last entry in the page.
    pub last: Option<EntrySlot>,
    /// Whether the page leaves out any of its versions.
    pub has_holes: bool,
}

/// The reason for which changes are written into a datagram.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Occasion {
    /// The datagram belongs to a gossip round, or the changes are piggybacked.
    Gossip,
    /// The datagram was sent only because there are urgent changes.
    EagerPush,
}

impl States {
    /// Returns the number of bytes of state that wait to be sent.
    pub(crate) fn state_bytes_to_send(&self, cx: &Context) -> usize {
        self.gossip.bytes_to_send(cx, &self.store)
    }

    /// Adds changes to a datagram, the most urgent classes first, until at most `room_left` bytes of room remain.
    pub(crate) fn fill_state(
        &mut self,
        cx: &mut Context,
        members: &Members,
        writer: &mut Writer<'_>,
        receiver: MemberSlot,
        room_left: usize,
    ) {
        for class in Class::ALL {
            if !self.write_changes(cx, members, writer, receiver, (*class, Occasion::Gossip), room_left) {
                return;
            }
        }
    }

    /// Adds the changes of the logs in one class to a datagram, beginning with the logs that were sent least often.
    /// Returns `false` if the datagram has only `room_left` bytes of room, or no room for the next log.
    fn write_changes(
        &mut self,
        cx: &mut Context,
        members: &Members,
        writer: &mut Writer<'_>,
        receiver: MemberSlot,
        (class, occasion): (Class, Occasion),
        room_left: usize,
    ) -> bool {
        let now = cx.now();
        let (sends, receiver_id) = (sends_per_entry(cx, members), members.table.get(receiver).id);
        let mut skipped = 0;
        while writer.remaining() > room_left && skipped < SKIPPED_MAX {
            let Some((log, times)) = self.gossip.queue.least_sent(class as usize) else { return true };
            skipped += 1 + self.store.end_gossip_while(log, |entry| u32::from(entry.sends) >= sends);
            let record = *self.store.log(log);
            let Some((base, upto)) = self.versions_to_gossip(cx, log, occasion) else {
                skipped += SKIPPED_LOG;
                self.gossip.remove(log);
                continue;
            };
            if record.owner == receiver_id && record.owner_is_up || record.latest_sender == receiver.number() + 1 {
                // The receiver has written these entries, or has sent the latest of them to this node. So it should
                // have them already, and they count as sent.
                skipped += SKIPPED_LOG + self.store.count_sends(log, base, upto);
                self.gossip.queue.add_to_burst(log);
                self.gossip.queue.put(log, class as usize, (times + 1).min(crate::bounded::TRANSMISSIONS_MAX));
                continue;
            }
            let continues = record.burst == self.gossip.burst;
            let base = if continues { record.burst_upto } else { base };
            let Some(room) = writer.remaining().checked_sub(STATE_PAGE_HEAD) else { return false };
            let extent = self.store.page_extent(now, log, (base, upto), None, room);
            if self.store.note_unfitting_entry(now, writer, base, &extent) {
                // The first entry is too long for any datagram to this receiver. Send its first piece, so that the
                // receiver requests the others. Then send the later entries of the log.
                if !writer.is_empty() {
                    self.gossip.needs_own_datagram = true;
                    return false;
                }
                let first = extent.first.map(|slot| self.store.get(slot).version());
                let announced = extent.first.map_or(0, |slot| self.write_piece(now, writer, slot, (base, 0)).0);
                if let (Some(version), 1..) = (first, announced) {
                    cx.counters.state_told += self.store.count_sends(log, base, version);
                }
                if let Some(first) = first.filter(|first| *first < upto) {
                    self.store.count_sends(log, base, first);
                    let record = self.store.log_mut(log);
                    (record.burst, record.burst_upto) = (self.gossip.burst, first);
                } else {
                    self.gossip.queue.add_to_burst(log);
                    self.gossip.queue.put(log, class as usize, times);
                }
                continue;
            }
            if extent.upto < upto && !continues && skip_older_changes(&mut self.store, cx, members, log) {
                continue;
            }
            let Some(page) = self.write_page_extent(cx, writer, log, base, extent) else {
                // Too little room for a short entry only means that the datagram is full.
                self.gossip.needs_own_datagram |= room > writer.datagram_len() / 8;
                return false;
            };
            if page.upto < upto {
                // The next datagram of the burst continues after this version.
                let record = self.store.log_mut(log);
                (record.burst, record.burst_upto) = (self.gossip.burst, page.upto);
            } else {
                self.gossip.queue.add_to_burst(log);
            }
            cx.counters.state_told += self.store.count_sends(log, base, page.upto);
            self.gossip.queue.put(log, class as usize, (times + 1).min(crate::bounded::TRANSMISSIONS_MAX));
        }
        false
    }

    /// Returns the range of versions that this node still has to send: those after the first number and up to the
    /// second. If versions of the log are missing here, gossip rounds send nothing of it. An eager push sends the
    /// entries after the last missing version, since a receiver can apply them without the earlier ones.
    fn versions_to_gossip(&mut self, cx: &Context, log: LogSlot, occasion: Occasion) -> Option<(u64, u64)> {
        let &Log { owner, generation, complete, owner_is_up, .. } = self.store.log(log);
        if self.store.is_hidden(log) {
            return None;
        }
        let (mut after, mut upto) = (0, complete);
        // This node may fetch its own log, to compare it with a peer's copy or to restore a destroyed entry. Its new
        // writes must spread nevertheless. So ignore the gaps in this case.
        let is_own = owner == cx.me.id && owner_is_up || self.store.log(log).is_writable;
        // Neither does it matter if this node only fetches versions again that it holds.
        let gaps = if is_own { None } else { self.gaps.find(owner, generation) };
        if let Some(index) = gaps.filter(|index| self.gaps.get(*index).known_upto > complete) {
            let gaps = &self.gaps;
            (after, upto) = match occasion {
                Occasion::Gossip => return None,
                Occasion::EagerPush => (gaps.last_gap(index), gaps.get(index).known_upto),
            };
            self.store.end_gossip_upto(log, after);
        }
        let first = self.store.entries_to_gossip(log).next()?;
        let before = self.store.previous_version(first).max(after);
        (self.store.get(first).version() <= upto).then_some((before, upto))
    }

    /// Writes a page with all entries of a log after the version `base` and up to `upto`, as far as there is room.
    /// Returns how far the page reaches, or `None` if not even one entry fits. Checks once more that each entry is what
    /// its owner wrote (rule R20 in `docs/rules.md`). `at_base` is the slot of the entry with the version `base`, if
    /// the caller knows it.
    pub(crate) fn write_state_page(
        &mut self,
        cx: &mut Context,
        writer: &mut Writer<'_>,
        log: LogSlot,
        (base, upto): (u64, u64),
        at_base: Option<EntrySlot>,
    ) -> Option<WrittenPage> {
        let now = cx.now();
        let room = writer.remaining().checked_sub(STATE_PAGE_HEAD)?;
        let extent = self.store.page_extent(now, log, (base, upto), at_base, room);
        self.store.note_unfitting_entry(now, writer, base, &extent);
        self.write_page_extent(cx, writer, log, base, extent)
    }

    /// Writes the part of a log that [`Store::page_extent`](crate::state::store::Store::page_extent) has found to fit.
    fn write_page_extent(
        &mut self,
        cx: &mut Context,
        writer: &mut Writer<'_>,
        log: LogSlot,
        base: u64,
        extent: PageExtent,
    ) -> Option<WrittenPage> {
        let now = cx.now();
        let is_complete = extent.upto <= base || self.gaps.has_all_between(self.store.log(log), (base, extent.upto));
        debug_assert!(is_complete, "receivers drop what a page omits");
        if extent.corrupt.is_some() {
            self.note_damage(cx);
        }
        let record = self.store.log(log);
        let &Log { owner, generation, .. } = record;
        let (floor, upto) = (record.floor.min(record.complete), extent.upto);
        let beyond = u16::try_from(record.complete.saturating_sub(upto)).unwrap_or(u16::MAX);
        if upto <= base || !(StateHead { owner, life: generation, base, upto, floor, beyond }).write(writer) {
            return None;
        }
        cx.counters.sent_one(Kind::StatePage);
        let (mut before, mut last, mut next) = (base, None, extent.first);
        let mut omitted = upto - base;
        while let Some(slot) = next.filter(|slot| self.store.get(*slot).version() <= upto) {
            omitted = omitted.saturating_sub(1);
            let entry = self.store.wire_entry(now, slot);
            let written = entry.write(before, writer);
            debug_assert!(written, "room was counted");
            (before, last, next) = (entry.draft.version, Some(slot), self.store.next_in_log(slot));
        }
        Some(WrittenPage { upto, last, has_holes: omitted > 0 })
    }

    /// Whether urgent changes, requested pages or writes for other zones may wait to be sent.
    pub(crate) const fn has_state_to_push(&self) -> bool {
        self.gossip.has_urgent() || self.serving.is_any_open() || !self.own_writes.unsent.is_empty()
    }

    /// Pushes new urgent changes. Then, if nothing else waits to be sent, continues with the pages that members have
    /// requested.
    pub(crate) fn push_urgent_state_and_pages(&mut self, cx: &mut Context, members: &Members) {
        self.gossip.push_urgent(cx, members);
        self.serve_next(cx, members);
    }

    /// Writes the changes of the logs in the urgent class, and nothing else.
    pub(crate) fn write_urgent_state(
        &mut self,
        cx: &mut Context,
        members: &Members,
        receiver: MemberSlot,
        writer: &mut Writer<'_>,
    ) {
        self.write_changes(cx, members, writer, receiver, (Class::Urgent, Occasion::EagerPush), 0);
    }
}

/// Schedules a gossip round, because there are changes to send. If gossip rounds have stopped, the first one comes
/// at a random time within `wait_max`, unless all rounds of this node have a fixed phase.
pub(in crate::state) fn schedule_round_within(cx: &mut Context, wait_max: Span) {
    let now = cx.now();
    if cx.params.gossip_phase.is_none() && !cx.is_armed(Timer::Gossip) {
        let within = wait_max.as_micros() as u32;
        let wait = if within == 0 { 0 } else { cx.rng.below(within) };
        cx.arm(Timer::Gossip, cx.next_round().min(now + Span::micros(u64::from(wait))));
    }
    cx.arm_gossip_round();
}

/// If the changes of a log do not all fit into one datagram, stops sending the older ones in gossip rounds. A
/// member that lacks them requests them, as fast as it can receive them (see `fetch`). Returns whether there were
/// such changes.
fn skip_older_changes(store: &mut Store, cx: &mut Context, members: &Members, log: LogSlot) -> bool {
    let now = cx.now();
    let room = cx.params.max_datagram - members.overhead() - STATE_PAGE_HEAD;
    let Some(first) = store.first_of_last_that_fit(now, store.entries_to_gossip(log).next(), u64::MAX, room) else {
        return false;
    };
    let version = store.get(first).version();
    let skipped_any = store.entries_to_gossip(log).next() != Some(first);
    store.end_gossip_upto(log, version - 1);
    skipped_any
}
