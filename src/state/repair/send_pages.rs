//! Sends a peer the pages that it lacks according to a listing or a survey. Also sends one-shot requests for entries.
//! Most missing versions are instead requested by `fetch`, which retries.

use crate::bounded::LogSlot;
use crate::context::{Context, Message, Outgoing, Sender};
use crate::members::Members;
use crate::state::States;
use crate::state::store::STATE_PAGE_HEAD;
use crate::wire::{Kind, RawStateWant, StateWant, Writer};

impl States {
    /// Requests the entries of a log after a version. If the request is lost, it is not repeated.
    pub(super) fn request_state_pages(&mut self, cx: &mut Context, sender: Sender, want: StateWant) {
        let message = Message::StateWant { want };
        let queued = cx.push_answer(Outgoing { to: sender.addr, receiver: sender.receiver(), message });
        cx.counters.budget_held += u64::from(!queued);
    }

    /// Sends a peer the entries of a log after a version.
    pub(in crate::state) fn send_state_pages(&mut self, cx: &mut Context, to: Sender, want: StateWant) {
        let to = Outgoing { to: to.addr, receiver: to.receiver(), message: Message::StateReply { want } };
        let queued = cx.push_answer(to);
        cx.counters.budget_held += u64::from(!queued);
    }

    /// Writes a request for the entries of a log. If the next messages in the outbox are such requests to the same
    /// peer, writes them into the same datagram.
    pub(crate) fn write_state_wants(&mut self, cx: &mut Context, outgoing: &Outgoing, writer: &mut Writer<'_>) {
        let mut next = Some(*outgoing);
        while let Some(Message::StateWant { want }) = next.map(|next| next.message) {
            if !writer.push(Kind::StateWants, &RawStateWant::new(&want)) {
                next.into_iter().for_each(|next| cx.push(next));
                return;
            }
            cx.counters.sent_one(Kind::StateWants);
            next = self.pop_next_alike(cx, outgoing, |message| matches!(message, Message::StateWant { .. }));
        }
    }

    /// Writes the entries of a log that a peer lacks. If the next messages in the outbox send entries of other logs to
    /// the same peer, writes these entries into the same datagram. If the entries of a log do not fit into one
    /// datagram, the peer gets only the latest ones. It then requests the earlier ones as fast as it can receive them.
    pub(crate) fn write_state_reply(
        &mut self,
        cx: &mut Context,
        members: &Members,
        outgoing: &Outgoing,
        writer: &mut Writer<'_>,
    ) {
        let now = cx.now();
        if !cx.budgets.repair.spend(now, 1) {
            cx.counters.budget_held += 1;
            return;
        }
        let mut next = Some(*outgoing);
        while let Some(Message::StateReply { want }) = next.map(|next| next.message) {
            if let Some(log) = self.store.find_log(want.owner, want.life) {
                if !self.write_reply_pages(cx, members, writer, log, want.after) {
                    // The page needs a datagram of its own. It is queued again, after the messages that already wait.
                    let queued = cx.push_answer(Outgoing { message: Message::StateReply { want }, ..*outgoing });
                    cx.counters.budget_held += u64::from(!queued);
                    return;
                }
            }
            next = self.pop_next_alike(cx, outgoing, |message| matches!(message, Message::StateReply { .. }));
        }
    }

    /// Writes the entries of a log after the version `after`. If they do not even fit into an empty datagram, writes
    /// only the last ones. Returns `false` if they do not fit beside the other content of this datagram.
    fn write_reply_pages(
        &mut self,
        cx: &mut Context,
        members: &Members,
        writer: &mut Writer<'_>,
        log: LogSlot,
        after: u64,
    ) -> bool {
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
        if self.write_state_page(cx, members, writer, log, (base, complete), None).is_none() {
            // The entry is too long for one datagram. Its first piece shows the peer that there is a version to
            // request.
            if let Some(slot) = self.store.first_after(log, base) {
                let _chunks = self.write_piece(now, writer, slot, (base, 0));
            }
        }
        true
    }

    /// Takes the next message out of the outbox, if it is for the same receiver and `is_alike` accepts it.
    fn pop_next_alike(
        &mut self,
        cx: &mut Context,
        outgoing: &Outgoing,
        is_alike: impl Fn(&Message) -> bool,
    ) -> Option<Outgoing> {
        let next = cx.outbox.nth(0)?;
        let matches = next.to == outgoing.to && next.receiver == outgoing.receiver && is_alike(&next.message);
        if matches { cx.outbox.pop() } else { None }
    }
}
