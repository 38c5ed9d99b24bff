//! Writes the pages that a peer has requested (see `serve`), or lacks according to a listing or a survey. Also writes
//! one-shot requests for entries. Most missing versions are instead requested by `fetch`, which retries.

use super::serve::{Cursor, PAUSE, Sent};
use super::sync_session::GRAIN_PART;
use crate::bounded::LogSlot;
use crate::context::{Context, Message, Outgoing, Sender, Timer};
use crate::members::{LOCAL_SLOT, Members};
use crate::state::messages::state_fetch::{StateFetch, StateRange};
use crate::state::store::{EntryStage, LogId, STATE_PAGE_HEAD, Store};
use crate::state::{States, push_answer};
use crate::types::{NodeId, Phase};
use crate::wire::{Kind, LogDigest, RawStateWant, Writer};

impl States {
    /// Handles a request for versions of some logs.
    pub(crate) fn on_state_fetch(
        &mut self,
        cx: &mut Context,
        members: &Members,
        sender: Sender,
        fetch: &StateFetch<'_>,
    ) {
        let (Some(slot), Phase::Joined) = (sender.slot, cx.phase()) else { return };
        // If a member asks for writes that this node has never made, another process has written in this node's name,
        // and the member has at least one of its entries. Entries of the next generation replace them (rule R9 in
        // `docs/rules.md`).
        if let Some(range) = fetch.ranges().filter(|range| is_unwritten(&self.store, members, cx.me.id, range)).last() {
            self.requests.raise_above = Some(range.life);
        }
        let (times, request) = ((cx.now(), cx.params.gossip_interval / GRAIN_PART), (fetch.nonce(), fetch.datagrams()));
        let has_room = self.serving.on_fetch(times, &self.store, (&sender, slot), request, fetch.ranges());
        cx.counters.budget_held += u64::from(!has_room);
    }

    /// Handles requests for everything after a version.
    pub(crate) fn on_state_wants(&mut self, cx: &mut Context, sender: Sender, wants: &[RawStateWant]) {
        let (Some(slot), Phase::Joined) = (sender.slot, cx.phase()) else { return };
        let has_room = self.serving.on_wants(cx.now(), &self.store, (&sender, slot), wants);
        cx.counters.budget_held += u64::from(!has_room);
    }

    /// Queues the next datagram of requested pages, if nothing else waits to be sent. A node that has left sends none.
    pub(in crate::state) fn serve_next(&mut self, cx: &mut Context, members: &Members) {
        if !self.serving.is_any_open() || !cx.outbox.is_empty() || cx.phase() == Phase::Left {
            return;
        }
        // Try again after a pause, even if nothing can be sent now.
        cx.arm_earlier(Timer::StatePush, cx.now() + PAUSE);
        self.serving.end_unless(|slot, boot| members.table.at(slot).is_some_and(|member| member.boot == boot));
        // A node that stops prefers its handover peer: one complete replica is worth more than many partial ones.
        let handover = self.peer_check.handover_peer().and_then(|boot| self.serving.open_to(boot));
        if !self.serving.has_budget(cx, handover.is_some()) {
            return;
        }
        if let Some(datagram) = self.serving.next_datagram(cx.now(), handover) {
            cx.push(datagram);
        }
    }

    /// Writes the next datagram of the transfer at an index: pages from as many ranges as fit.
    pub(crate) fn write_state_part(&mut self, cx: &mut Context, index: u8, writer: &mut Writer<'_>) {
        let index = usize::from(index);
        while let Some(cursor) = self.serving.cursor(index) {
            let Some(sent) = self.write_range(cx, writer, (index, cursor)) else { break };
            if !self.serving.advance(index, sent) {
                break;
            }
        }
        self.serving.end_datagram(index);
        cx.counters.state_served += u64::from(!writer.is_empty());
    }

    /// Writes as much of a requested range as fits. Returns `None` if the range has to begin the next datagram.
    fn write_range(&mut self, cx: &mut Context, writer: &mut Writer<'_>, (index, at): (usize, Cursor)) -> Option<Sent> {
        let StateRange { owner, life, after, upto } = at.range;
        let Some(log) = self.store.find_log(owner, life) else { return Some(Sent::All) };
        let upto = upto.min(self.store.log(log).complete);
        if upto <= after {
            return Some(Sent::All);
        }
        let page = self.write_state_page(cx, writer, log, (after, upto), at.last_entry);
        let complete = self.store.log(log).complete;
        let is_young = |slot| self.store.get(slot).stage() == EntryStage::Settling;
        let has_holes = page.map_or_else(|| self.store.find_version(log, after + 1).is_none(), |page| page.has_holes);
        if has_holes && self.store.last_up_to(log, complete).is_some_and(is_young) {
            self.serving.extend(index, complete);
        }
        match page {
            Some(page) if page.upto < upto => Some(Sent::Page { upto: page.upto, last: page.last }),
            None if !writer.is_empty() => None,
            // The first entry of the range is too long for one datagram, so send it in pieces, and then continue after
            // it.
            None if writer.needed() > writer.datagram_len() => {
                let entry = self.store.first_after(log, after);
                let upto = entry.map_or(upto, |slot| self.store.get(slot).version());
                let write = |slot| self.write_piece(cx.now(), writer, slot, (after, at.chunks_sent));
                let (chunks, is_last) = entry.map_or((0, true), write);
                Some(Sent::Piece { upto, entry, chunks, is_last })
            }
            Some(_) | None => Some(Sent::All),
        }
    }

    /// Writes a request for the entries of a log. If the next messages in the outbox are such requests to the same
    /// peer, writes them into the same datagram.
    pub(crate) fn write_state_wants(&mut self, cx: &mut Context, outgoing: &Outgoing, writer: &mut Writer<'_>) {
        let mut next = Some(*outgoing);
        while let Some(Message::StateWant { want }) = next.map(|next| next.message) {
            if !writer.push(Kind::StateWants, &RawStateWant::new(&want)) {
                cx.push(Outgoing { message: Message::StateWant { want }, ..*outgoing });
                return;
            }
            cx.counters.sent_one(Kind::StateWants);
            next = pop_next_alike(cx, outgoing, |message| matches!(message, Message::StateWant { .. }));
        }
    }

    /// Writes the entries of a log that a peer lacks. If the next messages in the outbox send entries of other logs to
    /// the same peer, writes these entries into the same datagram. If the entries of a log do not fit into one
    /// datagram, the peer gets only the latest ones. It then requests the earlier ones as fast as it can receive them.
    pub(crate) fn write_state_reply(&mut self, cx: &mut Context, outgoing: &Outgoing, writer: &mut Writer<'_>) {
        if matches!(outgoing.message, Message::StateReply { .. }) && !cx.budgets.repair.spend(cx.now(), 1) {
            cx.counters.budget_held += 1;
            return;
        }
        let mut next = Some(*outgoing);
        while let Some(message @ (Message::StateReply { want } | Message::OwnWrites { want })) =
            next.map(|next| next.message)
        {
            if let Some(log) = self.store.find_log(want.owner, want.life)
                && !self.write_reply_pages(cx, writer, log, want.after)
            {
                // The page needs a datagram of its own. It is queued again, after the messages that already wait.
                push_answer(cx, Outgoing { message, ..*outgoing });
                return;
            }
            next = pop_next_alike(cx, outgoing, |message| matches!(message, Message::StateReply { .. }));
        }
    }

    /// Writes the entries of a log after the version `after`. If they do not even fit into an empty datagram, writes
    /// only the last ones. Returns `false` if they do not fit beside the other content of this datagram.
    fn write_reply_pages(&mut self, cx: &mut Context, writer: &mut Writer<'_>, log: LogSlot, after: u64) -> bool {
        let now = cx.now();
        let complete = self.store.log(log).complete;
        if complete <= after {
            return true;
        }
        let Some(room) = writer.remaining().checked_sub(STATE_PAGE_HEAD) else { return false };
        let mut base = after;
        if self.store.page_extent(now, log, (after, complete), None, room).upto < complete {
            if !writer.is_empty() {
                return false;
            }
            let earliest = self.store.first_after(log, after);
            let first = self.store.first_of_last_that_fit(now, earliest, complete, room);
            base = first.map_or(after, |slot| self.store.previous_version(slot).max(after));
        }
        if self.write_state_page(cx, writer, log, (base, complete), None).is_none() {
            // The entry is too long for one datagram. Its first piece shows the peer that there is a version to
            // request.
            if let Some(slot) = self.store.first_after(log, base) {
                let _chunks = self.write_piece(now, writer, slot, (base, 0));
            }
        }
        true
    }
}

/// Whether a requested range has writes in this node's name that it has never made.
fn is_unwritten(store: &Store, members: &Members, me: NodeId, range: &StateRange) -> bool {
    let generation = members.table.get(LOCAL_SLOT).incarnation.generation();
    let written = || store.find_log(me, generation).map_or(0, |log| store.log(log).complete);
    // Listings have only a prefix of each id. So a peer may mistake the writes of another owner with the same prefix
    // for this node's, and request them here.
    let (first, last) = LogDigest::alike(me);
    let latest = || store.logs_back_from(LogId { owner: last, generation: u32::MAX }, first).take(1);
    range.owner == me
        && (range.life, range.upto) > (generation, written())
        && members.table.range(first, last).all(|slot| slot == LOCAL_SLOT)
        && store.logs_in(first, last).take(1).chain(latest()).all(|log| store.log(log).owner == me)
}

/// Takes the next message out of the outbox, if it is for the same receiver and `is_alike` accepts it.
fn pop_next_alike(cx: &mut Context, outgoing: &Outgoing, is_alike: impl Fn(&Message) -> bool) -> Option<Outgoing> {
    let next = cx.outbox.nth(0)?;
    let matches = next.to == outgoing.to && next.receiver == outgoing.receiver && is_alike(&next.message);
    if matches { cx.outbox.pop() } else { None }
}
