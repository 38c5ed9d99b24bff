//! Sends changes of the state to other members: urgent ones by eager push, and all in gossip rounds and piggybacked.
//!
//! [`Config::state_mode`](crate::Config::state_mode) says which of two nodes starts the transfer of a change: the
//! one that has it (push), or the one that lacks it (pull) (Demers et al., PODC 1987 §1.3 and §1.4).
//!
//! A node that pushes sends changes in its gossip rounds. A node that only pulls asks for them in its rounds, once its
//! fingerprint differs from that of another member. The request is a ping, because the ack has room for changes, and
//! its header shows whether the fingerprints are equal now. This ping does not serve failure detection: if no ack
//! comes, nobody is suspected.

use crate::bounded::{EntrySlot, LogSlot, MemberSlot, TransmitQueue};
use crate::config::Sends;
use crate::context::{Context, Message, Timer};
use crate::members::Members;
use crate::state::store::{ENTRIES_MAX, Log, PageExtent, STATE_PAGE_HEAD, Store};
use crate::state::{States, sends_per_entry};
use crate::types::{Class, Instant, Phase, Span};
use crate::wire::{Kind, MAX_MAX_DATAGRAM, Mode, RawStatePage, STATE_ENTRY_MAX, StateHead, Writer};

/// While the budget for eager pushes is spent, this node tries this many times per gossip interval to push urgent
/// changes.
const PUSH_TRIES_PER_INTERVAL: u32 = 16;

/// The maximum number of logs with entries in one datagram. Each log needs a page of its own.
const LOGS_IN_A_DATAGRAM: usize = MAX_MAX_DATAGRAM / size_of::<RawStatePage>();

/// The filling of one datagram ends after this many entries that the receiver does not need.
const SKIPPED_MAX: u64 = 512;
/// A log that is skipped counts as this many entries. So a datagram skips about as many logs as it could carry.
const SKIPPED_LOG: u64 = 15;

/// Urgent changes that wait to be pushed, and the member that they came from.
#[derive(Clone, Copy, Debug)]
struct UrgentPush {
    /// The member that sent all of the changes. `None` if there is no such member: this node wrote some of them, or
    /// they came from several members.
    from: Option<MemberSlot>,
}

/// The changes that wait for gossip rounds or for the eager push.
#[derive(Debug)]
pub(crate) struct Gossip {
    /// The logs with entries that gossip rounds still have to send. Each log waits in the urgency class of the most
    /// urgent entry that was added since it began to wait.
    pub(super) queue: TransmitQueue<{ Class::ALL.len() }, LogSlot>,
    /// The number of the current burst. A burst is one datagram, or several that are sent in succession to the same
    /// peer.
    pub(super) burst: u32,
    /// `Some` while urgent changes wait for the eager push.
    urgent_push: Option<UrgentPush>,
    /// The time since which a rate limit has kept this node from pushing its urgent changes.
    push_held_since: Option<Instant>,
    /// The number of further gossip rounds in which this node asks other members for changes. Used only if this node
    /// pulls changes and does not push any.
    pull_rounds_left: u32,
    /// Whether a long entry has not fitted beside the other content of a datagram since the last gossip round.
    needs_own_datagram: bool,
}

impl Gossip {
    pub fn new(logs: usize) -> Self {
        let queue = TransmitQueue::new(logs, LOGS_IN_A_DATAGRAM);
        Self {
            queue,
            burst: 0,
            urgent_push: None,
            push_held_since: None,
            pull_rounds_left: 0,
            needs_own_datagram: false,
        }
    }

    pub fn memory_bytes(logs: usize) -> usize {
        TransmitQueue::<{ Class::ALL.len() }>::memory_bytes(logs, LOGS_IN_A_DATAGRAM)
    }

    /// Stops sending a log.
    pub fn remove(&mut self, log: LogSlot) {
        self.queue.remove(log);
    }

    /// Notes an urgent change for the eager push. `from` is the member that has sent it, if any.
    pub(super) fn note_urgent(&mut self, from: Option<MemberSlot>) {
        let has_others = self.urgent_push.is_some_and(|push| push.from != from);
        self.urgent_push = Some(UrgentPush { from: if has_others { None } else { from } });
    }

    /// Whether urgent changes wait for the eager push.
    const fn has_urgent(&self) -> bool {
        self.urgent_push.is_some()
    }

    /// Queues a log for gossip rounds, as if it had not been sent before. If the log already waits in a more urgent
    /// class, it stays in that class.
    pub fn add(&mut self, log: LogSlot, class: Class) {
        let class = class as usize;
        let class = self.queue.status(log).map_or(class, |(other, _)| other.min(class));
        self.queue.put(log, class, 0);
    }

    /// Whether there are changes to send in gossip rounds, and this node sends changes unasked.
    pub fn has_any(&self, cx: &Context) -> bool {
        cx.params.state_mode.pushes() && !self.queue.is_empty()
    }

    /// Whether there are changes to send that are not yet in the datagrams to the current peer (the burst).
    pub fn has_more(&self, cx: &Context) -> bool {
        cx.params.state_mode.pushes() && Class::ALL.iter().any(|class| self.queue.least_sent(*class as usize).is_some())
    }

    /// Begins a burst: one datagram, or several in succession to the same peer.
    pub fn begin_burst(&mut self) {
        self.queue.begin_burst();
        self.burst = self.burst.wrapping_add(1);
    }

    /// Returns the number of datagrams that the next round needs for long entries, beyond [`Self::bytes_to_send`].
    pub fn take_extra_datagrams(&mut self) -> usize {
        core::mem::take(&mut self.needs_own_datagram).into()
    }

    /// Estimates the bytes that gossip rounds have to send: all unsettled entries, and a page head for each queued log.
    pub fn bytes_to_send(&self, cx: &Context, store: &Store) -> usize {
        if !self.has_any(cx) {
            return 0;
        }
        let mean_len = store.bytes_used().div_ceil(store.len().max(1) as usize);
        let logs: u32 = Class::ALL.iter().map(|class| self.queue.waiting(*class as usize)).sum();
        let heads = logs as usize * STATE_PAGE_HEAD;
        heads + store.settling_count().max(logs) as usize * (STATE_ENTRY_MAX + mean_len)
    }

    /// Whether there are changes to send, and a datagram with this message may contain them. A node that only pulls
    /// adds changes only to its answers.
    pub fn may_add_to(&self, cx: &Context, message: Message) -> bool {
        (cx.params.state_mode.pushes() || message.is_answer()) && !self.queue.is_empty()
    }

    /// Whether this node asks for changes in its gossip rounds. With [`Sends::Endless`], it does so even if no
    /// fingerprint differs.
    pub fn pulls(&self, cx: &Context) -> bool {
        let endless = cx.params.sends == Sends::Endless;
        cx.phase() == Phase::Joined && cx.params.state_mode.pulls() && (endless || self.pull_rounds_left > 0)
    }

    /// Asks some members for changes in a gossip round.
    pub fn pull_from(&mut self, cx: &mut Context, members: &Members, peers: &[MemberSlot]) {
        self.pull_rounds_left = self.pull_rounds_left.saturating_sub(1);
        for slot in peers {
            cx.counters.state_asks += 1;
            cx.push(members.table.outgoing(*slot, Message::PingForUpdates));
        }
    }

    /// If this node only pulls, makes it ask for changes in its next gossip rounds, because its fingerprint differs
    /// from that of a peer. It asks in `sends` rounds, as many as a node that pushes would use to send a change.
    pub fn begin_pulling(&mut self, cx: &mut Context, sends: u32) {
        if cx.params.state_mode == Mode::Pull {
            self.pull_rounds_left = sends;
            cx.arm_gossip_round();
        }
    }

    /// Stops asking for changes, because a peer has the same fingerprint.
    pub const fn end_pulling(&mut self) {
        self.pull_rounds_left = 0;
    }

    /// Sends urgent changes at once to a few selected peers (eager push), but not back to the member that they came
    /// from. If the budget for eager pushes does not suffice, the changes wait, together with those that arrive
    /// meanwhile. So if a key is written again and again, only its latest value is sent. Changes that have waited for
    /// one gossip interval are pushed to as many peers as the budget permits. The other peers get them by gossip
    /// rounds.
    pub fn push_urgent(&mut self, cx: &mut Context, members: &Members) {
        let now = cx.now();
        let Some(UrgentPush { from }) = self.urgent_push.take() else { return };
        if !cx.is_member() || !cx.params.state_mode.pushes() {
            return;
        }
        let peers = members.eager_peers(cx);
        let since = *self.push_held_since.get_or_insert(now);
        let interval = cx.params.gossip_interval;
        let waits = cx.params.eager_per_second > 0 && now.since(since) < interval;
        if waits && !cx.budgets.eager.covers(now, peers.len() as u32) {
            self.urgent_push = Some(UrgentPush { from });
            cx.arm_earlier(Timer::StatePush, now + interval / PUSH_TRIES_PER_INTERVAL);
            return;
        }
        self.push_held_since = None;
        for slot in peers {
            if Some(slot) == from {
                continue;
            }
            if cx.budgets.eager.spend(now, 1) {
                cx.counters.state_pushed += 1;
                cx.push(members.table.outgoing(slot, Message::UrgentState));
            } else {
                cx.counters.eager_held += 1;
            }
        }
    }

    /// Makes gossip rounds send the last page of a log, as if it had not been sent before. Its receivers request the rest.
    pub fn add_again(&mut self, store: &mut Store, log: LogSlot) {
        let mut next = store.entries_back_from(store.last_up_to(log, u64::MAX)).take(ENTRIES_MAX).last();
        while let Some(slot) = next {
            next = store.next_in_log(slot);
            store.get_mut(slot).sends = 0;
            store.gossip_from(slot);
            self.add(log, store.get(slot).nature().class);
        }
    }

    /// Queues the changes of a log for gossip rounds. While versions of the log were missing here, gossip rounds sent
    /// nothing of it.
    pub fn resume(&mut self, store: &Store, log: LogSlot) {
        if let Some(slot) = store.entries_to_gossip(log).next()
            && self.queue.status(log).is_none()
        {
            let class = store.get(slot).nature().class;
            self.queue.put(log, class as usize, 0);
        }
    }
}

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
            let extent = self.store.page_extent(now, log, base, upto, None, room);
            if self.store.note_unfitting_entry(now, writer, base, &extent) {
                // The first entry is too long for any datagram to this receiver. Send its first piece, so that the
                // receiver requests the others. Then send the later entries of the log.
                if !writer.is_empty() {
                    self.gossip.needs_own_datagram = true;
                    return false;
                }
                let first = extent.first.map(|slot| self.store.get(slot).version());
                let announced = extent.first.map_or(0, |slot| self.write_piece(now, writer, slot, base, 0).0);
                if announced > 0
                    && let Some(version) = first
                {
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
    /// its owner wrote (rule R20 in `CONTRIBUTING.md`). `at_base` is the slot of the entry with the version `base`, if
    /// the caller knows it.
    pub(crate) fn write_state_page(
        &mut self,
        cx: &mut Context,
        writer: &mut Writer<'_>,
        log: LogSlot,
        base: u64,
        upto: u64,
        at_base: Option<EntrySlot>,
    ) -> Option<WrittenPage> {
        let now = cx.now();
        let room = writer.remaining().checked_sub(STATE_PAGE_HEAD)?;
        let extent = self.store.page_extent(now, log, base, upto, at_base, room);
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
        let is_complete = extent.upto <= base || self.gaps.has_all_between(self.store.log(log), base, extent.upto);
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

    /// Writes the changes of the logs in the urgent class, and nothing else. If one of them finds no room and has never been
    /// sent, another push follows.
    pub(crate) fn write_urgent_state(
        &mut self,
        cx: &mut Context,
        members: &Members,
        receiver: MemberSlot,
        writer: &mut Writer<'_>,
    ) {
        self.write_changes(cx, members, writer, receiver, (Class::Urgent, Occasion::EagerPush), 0);
        if self.gossip.queue.least_sent(Class::Urgent as usize).is_some_and(|(_, times)| times == 0) {
            self.gossip.note_urgent(None);
        }
    }
}

/// Schedules a gossip round, because there are changes to send. If gossip rounds have stopped, the first one comes
/// at a random time within `wait_max`, unless all rounds of this node have a fixed phase.
pub(crate) fn schedule_round_within(cx: &mut Context, wait_max: Span) {
    let now = cx.now();
    if cx.params.gossip_phase.is_none() && !cx.is_armed(Timer::Gossip) {
        let within = wait_max.as_micros() as u32;
        let wait = if within == 0 { 0 } else { cx.rng.below(within) };
        cx.arm(Timer::Gossip, cx.next_round().min(now + Span::micros(u64::from(wait))));
    }
    cx.arm_gossip_round();
}

/// If the changes of a log do not all fit into one datagram, stops sending the older ones in gossip rounds. A
/// member that lacks them requests them, as fast as it can receive them (see `src/state/repair/fetch.rs`).
/// Returns whether there were such changes.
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_push_skips_a_member_only_if_it_has_sent_all_changes() {
        let (one, other) = (Some(MemberSlot::new(1)), Some(MemberSlot::new(2)));
        let cases =
            [(one, one, "it has sent both"), (other, None, "it lacks the second"), (None, None, "this node wrote")];
        for (second, skipped, reason) in cases {
            let mut gossip = Gossip::new(4);
            gossip.note_urgent(one);
            gossip.note_urgent(second);
            assert_eq!(gossip.urgent_push.map(|push| push.from), Some(skipped), "{reason}");
        }
    }
}
