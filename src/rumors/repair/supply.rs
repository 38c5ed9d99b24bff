//! Writes requests for missing rumors, and answers the requests of other members. `missing` decides what to request.

use core::mem::discriminant;

use super::RUNS_MAX;
use crate::bounded::OriginSlot;
use crate::context::{Context, Message, Outgoing, Sender};
use crate::members::Members;
use crate::rumors::Rumors;
use crate::rumors::messages::rumor_ends::{Ends, RawEndsRequest};
use crate::rumors::messages::rumor_start::RawRumorStartRequest;
use crate::rumors::origins::is_own;
use crate::types::{DropReason, Instant};
use crate::wire::{Kind, RawDigest, RawRumor, RawRumorIds, RumorIds, SECTION_HEADER, Writer};

/// A datagram with requested rumors also takes the answer to the next request only if this many bytes are still free.
const SUPPLY_ROOM: usize = 128;
const _: () = assert!(SUPPLY_ROOM > SECTION_HEADER + size_of::<RawRumor>(), "a short rumor fits");

impl Rumors {
    /// Writes a request for the missing rumors of an origin. Adds the next requests in the outbox as long as they are
    /// for the same receiver and there is room. Writes nothing if no rumor is missing any more.
    pub(crate) fn write_rumor_wants(&mut self, cx: &mut Context, outgoing: &Outgoing, writer: &mut Writer<'_>) {
        let mut next = outgoing.message;
        while let Message::RumorWants { origin } = next {
            self.write_wants_of(cx, origin, writer);
            let fits = writer.room(Kind::RumorWants) >= RUNS_MAX * size_of::<RawRumorIds>();
            let Some(other) = next_to_same_receiver(cx, outgoing) else { return };
            if !fits || !matches!(other, Message::RumorWants { .. }) {
                return;
            }
            next = other;
            cx.outbox.pop();
        }
    }

    /// Writes a request for the first missing rumors of one origin. The request has at most [`RUNS_MAX`] groups of 64
    /// successive sequence numbers.
    ///
    /// With each refusal, all groups but the first move on through the gap. Otherwise full stores would evict the later
    /// rumors while this node waits to give up the first ones.
    fn write_wants_of(&mut self, cx: &mut Context, origin: OriginSlot, writer: &mut Writer<'_>) {
        let Some(record) = self.origins.at(origin) else { return };
        let after = record.window.complete();
        let (second, stride) = (after + 64, (RUNS_MAX as u64 - 1) * 64);
        // A rumor from beyond the window would make this node give up the first ones.
        let in_window = u64::from(cx.params.limits.rumor_window).saturating_sub(64) / stride;
        let strides = record.window.highest().saturating_sub(second).div_ceil(stride).min(in_window).max(1);
        let later = second + u64::from(record.requests.refusals()) % strides * stride;
        let groups = |after, last| record.window.missing_groups(self.origins.bits(origin), after, last);
        for (base, which) in groups(after, second).chain(groups(later, later + stride)) {
            let ids = RumorIds { origin: record.id, boot: record.boot, base, which };
            cx.put(writer, Kind::RumorWants, &RawRumorIds::new(&ids));
        }
    }

    /// Queues answers to requests for rumors. If their origin publishes steadily, this node also pushes its later
    /// rumors to the requester (a Plumtree graft).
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
            // A request of the origin itself is a poll.
            if let Some(slot) = sender.slot
                && sender.id != ids.origin
            {
                self.origins.get_mut(origin).links.graft(slot);
                self.speedup.requested +=
                    u64::from(if members.zones.is_far(slot) { 0 } else { ids.which.count_ones() });
            }
            let message = Message::RumorSupply { origin, base: ids.base, which: ids.which };
            let queued = cx.push_answer(Outgoing { to: sender.addr, receiver: sender.receiver(), message });
            cx.counters.budget_held += u64::from(!queued);
        }
    }

    /// Writes the requested rumors as far as they fit, and queues a message for the rest. If all fit, adds the rumors
    /// of the next requests in the outbox as long as they are from the same member.
    pub(crate) fn write_supply(&mut self, cx: &mut Context, outgoing: &Outgoing, writer: &mut Writer<'_>) {
        let mut next = outgoing.message;
        while let Message::RumorSupply { origin, base, which } = next {
            let left = self.write_supply_of(cx, origin, base, which, writer);
            if left != 0 {
                let message = Message::RumorSupply { origin, base, which: left };
                let queued = cx.push_answer(Outgoing { message, ..*outgoing });
                cx.counters.budget_held += u64::from(!queued);
                return;
            }
            let Some(other) = next_to_same_receiver(cx, outgoing) else { return };
            if !matches!(other, Message::RumorSupply { .. }) || writer.remaining() < SUPPLY_ROOM {
                return;
            }
            next = other;
            cx.outbox.pop();
        }
    }

    /// Writes the requested rumors of one origin, as many as fit. If some of them are not retained, or are older than
    /// the retention time, adds a digest that shows which ones this node can supply. Returns a bitmap of the rumors
    /// that still have to be handled.
    fn write_supply_of(
        &mut self,
        cx: &mut Context,
        origin: OriginSlot,
        base: u64,
        which: u64,
        writer: &mut Writer<'_>,
    ) -> u64 {
        let now = cx.now();
        let Some(record) = self.origins.at(origin) else { return 0 };
        let ids = RumorIds { origin: record.id, boot: record.boot, base, which };
        let (mut left, mut lacking) = (which, 0);
        for sequence in ids.sequences() {
            let bit = 1_u64 << (sequence - base - 1);
            let found = self.store.find(origin, sequence);
            if let Some(index) = found.filter(|index| self.store.get(*index).age(now) <= cx.params.rumor_retention) {
                let size = size_of::<RawRumor>() + usize::from(self.store.get(index).len());
                if self.wire_rumor(now, index, false).write(writer) {
                    cx.counters.sent_one(Kind::Rumors);
                    cx.counters.rumors_supplied += 1;
                } else if !writer.note_left_out(SECTION_HEADER + size) {
                    return left;
                }
            } else {
                lacking |= bit;
            }
            left &= !bit;
        }
        debug_assert_eq!(left, 0, "each rumor was written, is not available or is too long");
        if lacking != 0 {
            // Write the digest after the rumors. In front of them, it might leave no room for the longest rumor.
            let digest = self.digest_of_first(cx, origin);
            if !writer.push(Kind::RumorDigests, &RawDigest::new(&digest)) {
                return lacking;
            }
            cx.counters.sent_one(Kind::RumorDigests);
        }
        0
    }

    /// Writes a message that names rumors in a section of this kind: a request for a hole, or feedback about duplicates.
    /// Adds the next such messages in the outbox as long as they are for the same receiver and there is room.
    pub(crate) fn write_rumor_ids(&self, cx: &mut Context, kind: Kind, outgoing: &Outgoing, writer: &mut Writer<'_>) {
        let mut next = outgoing.message;
        while let Message::RumorFeedback { origin, base, which } | Message::StreamWants { origin, base, which } = next {
            if let Some(record) = self.origins.at(origin) {
                let ids = RumorIds { origin: record.id, boot: record.boot, base, which };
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
            self.last_stored_before(own, at).max(self.history.published_before(at))
        };
        if let Err(reason) = cx.answer(sender, request.answer(sequence).into()) {
            cx.counters.count_drop(reason);
        }
    }

    /// Returns the sequence number of the last rumor of an origin in the store that was published before the time `at`,
    /// or 0. The search may end at an earlier rumor if some in between are lost.
    fn last_stored_before(&self, origin: OriginSlot, at: Instant) -> u64 {
        let (mut low, mut high, mut found) = (1, self.origins.get(origin).window.complete(), 0);
        while low <= high {
            let middle = low + (high - low) / 2;
            match self.store.find(origin, middle).map(|index| self.store.get(index).published_at < at) {
                Some(true) => (found, low) = (middle, middle + 1),
                Some(false) => high = middle - 1,
                None => low = middle + 1,
            }
        }
        found
    }
}

/// Returns the next message in the outbox, if it has the same receiver as the datagram that is being written.
fn next_to_same_receiver(cx: &Context, outgoing: &Outgoing) -> Option<Message> {
    let same = |other: &Outgoing| (other.to, other.receiver) == (outgoing.to, outgoing.receiver);
    cx.outbox.nth(0).filter(same).map(|other| other.message)
}
