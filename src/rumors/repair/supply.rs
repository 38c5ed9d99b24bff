//! Writes requests for missing rumors, and answers the requests of other members. `missing` decides what to request.

use core::mem::discriminant;

use super::{REQUESTED_BATCHES, batch_len};
use crate::bounded::OriginSlot;
use crate::context::{Context, Message, Outgoing, Sender};
use crate::members::Members;
use crate::rumors::Rumors;
use crate::rumors::flow::links::{LinkId, Want};
use crate::rumors::messages::rumor_ends::{Ends, RawEndsRequest};
use crate::rumors::messages::rumor_start::RawRumorStartRequest;
use crate::rumors::origins::is_own;
use crate::rumors::store::Stored;
use crate::types::DropReason;
use crate::wire::{Kind, RawDigest, RawRumorIds, RumorIds, SECTION_HEADER, Writer};

/// The most ranges of one origin's rumors in a request.
const RANGES_MAX: usize = 32;
/// The most batches that one datagram of an answer passes over, because they have expired or are under way.
const SKIPPED_MAX: usize = 512;

impl Rumors {
    /// Writes a request for the missing rumors of an origin. Adds the next requests in the outbox as long as they are
    /// for the same receiver and there is room. Writes nothing if no rumor is missing any more.
    pub(crate) fn write_rumor_wants(&mut self, cx: &mut Context, outgoing: &Outgoing, writer: &mut Writer<'_>) {
        let mut next = outgoing.message;
        while let Message::RumorWants { origin } = next {
            self.write_wants_of(cx, origin, writer);
            let fits = writer.room(Kind::RumorWants) >= 4 * size_of::<RawRumorIds>();
            let Some(other) = next_to_same_receiver(cx, outgoing) else { return };
            if !fits || !matches!(other, Message::RumorWants { .. }) {
                return;
            }
            next = other;
            cx.outbox.pop();
        }
    }

    /// Writes a request for the first missing rumors of one origin.
    ///
    /// With each refusal, all but the first quarter of the request moves on through the gap. Otherwise full stores would evict
    /// the later rumors while this node waits to give up the first ones.
    fn write_wants_of(&mut self, cx: &mut Context, origin: OriginSlot, writer: &mut Writer<'_>) {
        let (grafts, wanted_to) = self.scope_of_request(cx, origin, self.flow.streams.is_fast(cx, origin));
        let Some(record) = self.origins.at(origin) else { return };
        let (after, quarter) = (record.window.complete(), REQUESTED_BATCHES / 4 * batch_len(cx, record));
        let (second, stride) = (after + quarter, 3 * quarter);
        // A rumor from beyond the window would make this node give up the first ones.
        let in_window = u64::from(cx.params.limits.rumor_window).saturating_sub(quarter) / stride;
        let strides = record.window.highest().saturating_sub(second).div_ceil(stride).min(in_window).max(1);
        let later = second + u64::from(record.requests.refusals()) % strides * stride;
        let missing = |after, last: u64| record.window.missing(self.origins.bits(origin), after, last.min(wanted_to));
        let [first, rest] = if later == second {
            [(after, later + stride), (0, 0)]
        } else {
            [(after, second), (later, later + stride)]
        };
        for (base, count) in missing(first.0, first.1).chain(missing(rest.0, rest.1)).take(RANGES_MAX) {
            let ids = RumorIds { origin: record.id, boot: record.boot, base, count, grafts };
            cx.put(writer, Kind::RumorWants, &RawRumorIds::new(&ids));
        }
    }

    /// Returns whether a request for an origin's rumors grafts its link, and the last rumor that it may name.
    ///
    /// A node does not request what its parent is still going to send, if it is left behind or `trusts_parent`.
    fn scope_of_request(&mut self, cx: &Context, origin: OriginSlot, trusts_parent: bool) -> (bool, u64) {
        let grafts = self.flow.streams.get_mut(origin).is_none_or(|stream| stream.take_graft(cx));
        match self.origins.at(origin) {
            Some(record)
                if (trusts_parent || !grafts)
                    && cx.now().since(record.last_arrival) < self.flow.trust_in_parent(cx) =>
            {
                (grafts, record.window.arrived_before(self.origins.bits(origin), record.window.highest() + 1))
            }
            Some(_) | None => (grafts, u64::MAX),
        }
    }

    /// Queues answers to requests for rumors. If their origin publishes steadily, this node also pushes its later
    /// rumors to a requester that asks for that (a Plumtree graft).
    pub(crate) fn on_rumor_wants(
        &mut self,
        cx: &mut Context,
        members: &Members,
        sender: Sender,
        wants: &[RawRumorIds],
    ) {
        if !members.table.is_member(&sender) {
            // Prevent amplification: the answer is larger than the request, whose source address may be forged.
            return;
        }
        for ids in wants.iter().map(RawRumorIds::get) {
            if !cx.handles(ids.origin) {
                continue;
            }
            let Some(origin) = self.origins.find(ids.origin, ids.boot) else {
                if self.marks.get((ids.origin, ids.boot)).is_some() {
                    let ends = Ends { first: RawEndsRequest::new(Some((ids.origin, ids.boot))), is_alone: true };
                    cx.counters.budget_held += u64::from(cx.answer(sender, ends.into()).is_err());
                }
                continue;
            };
            let Some(slot) = sender.slot else { continue };
            if ids.grafts && sender.id != ids.origin {
                self.origins.get_mut(origin).links.graft(slot);
            }
            let link = self.flow.links.link_for(cx, members, slot, self.origins.get(origin).id);
            let is_queued =
                link.is_some_and(|link| self.flow.links.add_want(cx.now(), link, origin, ids.base + 1, ids.last()));
            cx.counters.budget_held += u64::from(!is_queued);
        }
    }

    /// Writes the rumors that the peer of a link has requested, as many as fit. Returns the number of batches.
    pub(crate) fn write_supply(
        &mut self,
        cx: &mut Context,
        members: &Members,
        id: LinkId,
        writer: &mut Writer<'_>,
    ) -> u32 {
        let mut written = 0;
        while let Some(mut want) = self.flow.links.open_want(id).copied() {
            let is_known = self.origins.at(want.origin).is_some();
            if is_known {
                written += self.write_wanted(cx, members, id, &mut want, writer);
            }
            if let Some(open) = self.flow.links.open_want(id) {
                *open = want;
            }
            if is_known && (want.next <= want.last || want.is_lacking && !self.write_refusal(cx, want.origin, writer)) {
                break;
            }
            self.flow.links.finish_want(cx.now(), id);
        }
        cx.counters.sent_many(Kind::Rumors, written.into());
        written
    }

    /// Writes the rumors of one request, as many as fit, and moves the request on. Leaves out those that wait on the link
    /// anyway. Returns the number of batches.
    fn write_wanted(
        &self,
        cx: &mut Context,
        members: &Members,
        id: LinkId,
        want: &mut Want,
        writer: &mut Writer<'_>,
    ) -> u32 {
        let (now, mut written) = (cx.now(), 0);
        for (nth, index) in self.store.from(want.origin, want.next).enumerate() {
            let stored = self.store.get(index);
            if want.next > want.last || stored.first > want.last {
                break;
            }
            if nth == SKIPPED_MAX {
                return written;
            }
            let has_expired = stored.age(now) > cx.params.rumor_retention;
            want.is_lacking |= stored.first > want.next || has_expired;
            let batch =
                self.wire_batch(now, index, false).part(want.next.max(stored.first), want.last.min(stored.last()));
            let is_withheld = stored.hops == 0 && !self.flow.own.is_released(stored.first);
            if !has_expired && !is_withheld && !self.is_queued_on(cx, members, id, index) {
                if batch.write(writer) {
                    written += 1;
                    cx.counters.rumors_supplied += u64::from(batch.contents.count);
                } else if !writer.note_left_out(SECTION_HEADER + batch.wire_len()) {
                    return written;
                }
            }
            want.next = batch.last() + 1;
        }
        want.is_lacking |= want.next <= want.last;
        want.next = want.last + 1;
        written
    }

    /// Writes a digest that shows which rumors of an origin this node can supply, because it lacks requested ones. It follows
    /// the rumors: in front of them, it might leave no room for the longest one. Returns whether it fits.
    fn write_refusal(&mut self, cx: &mut Context, origin: OriginSlot, writer: &mut Writer<'_>) -> bool {
        let fits = writer.push(Kind::RumorDigests, &RawDigest::new(&self.digest_of_first(cx, origin)));
        cx.counters.sent_many(Kind::RumorDigests, fits.into());
        fits
    }

    /// Writes a message that names rumors in a section of this kind: a request for a hole, or feedback about duplicates.
    /// Adds the next such messages in the outbox as long as they are for the same receiver and there is room.
    pub(crate) fn write_rumor_ids(
        &mut self,
        cx: &mut Context,
        kind: Kind,
        outgoing: &Outgoing,
        writer: &mut Writer<'_>,
    ) {
        let mut next = outgoing.message;
        while let Message::RumorFeedback { origin, base, count } | Message::StreamWants { origin, base, count } = next {
            let (grafts, wanted_to) =
                if kind == Kind::RumorWants { self.scope_of_request(cx, origin, false) } else { (false, u64::MAX) };
            if let Some(record) = self.origins.at(origin).filter(|_| base < wanted_to) {
                let ids = RumorIds { origin: record.id, boot: record.boot, base, count, grafts };
                cx.put(writer, kind, &RawRumorIds::new(&ids));
            }
            let fits = writer.room(kind) >= size_of::<RawRumorIds>();
            let Some(other) = next_to_same_receiver(cx, outgoing) else { return };
            if !fits || discriminant(&other) != discriminant(&next) {
                return;
            }
            next = other;
            cx.outbox.pop();
        }
    }

    /// Tells a member how many rumors this node had published when that member joined.
    pub(crate) fn on_start_request(&self, cx: &mut Context, sender: Sender, request: &RawRumorStartRequest) {
        let (id, boot) = request.origin();
        if sender.slot.is_none() {
            return cx.counters.count_drop(DropReason::UnknownSender);
        }
        if !cx.handles(id) || !is_own(cx, id, boot) {
            return;
        }
        let Some(own) = self.origins.find(id, boot) else { return };
        let at = cx.now() - request.ago();
        let sequence = if self.origins.get(own).last_published < at {
            self.origins.get(own).window.complete()
        } else {
            self.store
                .last_early(own, |batch| batch.published_at < at)
                .map_or(0, Stored::last)
                .max(self.history.published_before(at))
        };
        if let Err(reason) = cx.answer(sender, request.answer(sequence).into()) {
            cx.counters.count_drop(reason);
        }
    }
}

/// Returns the next message in the outbox, if it has the same receiver as the datagram that is being written.
fn next_to_same_receiver(cx: &Context, outgoing: &Outgoing) -> Option<Message> {
    let same = |other: &Outgoing| (other.to, other.receiver) == (outgoing.to, outgoing.receiver);
    cx.outbox.nth(0).filter(same).map(|other| other.message)
}
