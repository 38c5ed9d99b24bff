//! Processes the batches that other members send.
//!
//! A batch is new or known as a whole, unless a part of it was given up or has come in another batch. Then each part is
//! processed as a batch of its own.

use arrayvec::ArrayVec;

use super::Rumors;
use super::flow::links::Peer;
use super::origins::{Standing, Start, Step, Via, is_own};
use super::publish::payload_max;
use super::repair::before_join::losses::report_lost;
use super::repair::missing::START_LOOKS_BACK;
use super::spread::{has_fixed_links, stream_pause_max};
use super::store::NewBatch;
use super::subscriptions::Audience;
use crate::bounded::OriginSlot;
use crate::config::RumorStart;
use crate::context::{Context, Message, Outgoing, Sender, Setting, Timer};
use crate::members::Members;
use crate::types::{Class, Instant, NodeId, Span};
use crate::wire::{BATCH_MAX, Batch, Batches, RUMOR_HEAD, RawRumorIds};

/// Consecutive duplicates of one origin, to be reported to their sender.
struct KnownRumors {
    origin: OriginSlot,
    /// The sequence number before the first one.
    base: u64,
    count: u32,
}

/// The processing of one section.
struct Arrival<'a> {
    sender: &'a Sender,
    /// The estimated time that the datagram took.
    travel_time: Span,
    /// The duplicates that the sender is told of.
    feedback: ArrayVec<KnownRumors, 16>,
}

impl Arrival<'_> {
    fn age_of(&self, batch: &Batch<'_>) -> Span {
        Span::micros(batch.age_us.into()) + self.travel_time
    }
}

impl Rumors {
    /// Processes the batches in a received datagram, and queues feedback about duplicates.
    pub(crate) fn on_rumors(&mut self, cx: &mut Context, members: &Members, sender: &Sender, batches: Batches<'_>) {
        if !cx.is_member() {
            return;
        }
        debug_assert!(self.next_checks.first().is_none() || cx.is_armed(Timer::Rumors), "no deadline is missed");
        let travel_time = sender.slot.and_then(|slot| members.table.travel_time(slot));
        if travel_time.is_none() {
            self.unmeasured = sender.slot;
        }
        let mut arrival =
            Arrival { sender, travel_time: travel_time.unwrap_or_default(), feedback: ArrayVec::new_const() };
        let (new_before, known_before) = (self.arrived, cx.counters.rumors_known);
        for batch in batches {
            self.count_on_link(members, sender, batch.id.origin);
            self.on_batch(cx, members, &mut arrival, &batch);
        }
        if self.arrived > new_before {
            cx.arm_gossip_round();
        } else if arrival.feedback.is_empty() && cx.counters.rumors_known > known_before {
            cx.counters.duplicates_discarded += 1;
        }
        for &KnownRumors { origin, base, count } in &arrival.feedback {
            let message = Message::RumorFeedback { origin, base, count };
            let queued = cx.push_answer(Outgoing { to: sender.addr, receiver: sender.receiver(), message });
            cx.counters.budget_held += u64::from(!queued);
            let Some(record) = self.origins.at(origin).is_some().then(|| self.origins.get_mut(origin)) else {
                continue;
            };
            let parent = record.links.take_parent_to_graft();
            if let Some(parent) = parent.filter(|slot| members.table.is_other_up(*slot) && !members.zones.is_far(*slot))
            {
                // A graft is a request, so it must name a rumor.
                cx.push(members.table.outgoing(parent, Message::StreamWants { origin, base, count: 1 }));
            }
        }
    }

    /// Counts a batch for the acks of its link, if the sender has ever asked for one.
    fn count_on_link(&mut self, members: &Members, sender: &Sender, origin: NodeId) {
        let peer: Option<Peer> = sender.slot.map(|slot| self.flow.links.peer_for(members, slot, origin));
        if let Some(id) = peer.and_then(|peer| self.flow.links.find(peer)) {
            let link = self.flow.links.get_mut(id);
            link.received = link.received.wrapping_add(1);
        }
    }

    fn on_batch(&mut self, cx: &mut Context, members: &Members, arrival: &mut Arrival<'_>, batch: &Batch<'_>) {
        if !cx.handles(batch.id.origin) {
            return;
        }
        let contents = batch.contents;
        if arrival.age_of(batch) > cx.params.rumor_retention {
            cx.counters.rumors_too_old += u64::from(contents.count);
            return;
        }
        let Some(origin) = self.origin_of(cx, members, batch) else { return };
        if batch.last() > self.origins.get(origin).highest_plausible(cx) {
            return cx.note_implausible_rumor(is_own(cx, batch.id.origin, batch.id.boot));
        }
        let len_max = payload_max(&cx.params.limits);
        let may_be_too_long = contents.bytes.len() - RUMOR_HEAD * usize::from(contents.count) > len_max;
        if !may_be_too_long || !contents.into_iter().any(|(_, payload)| payload.len() > len_max) {
            return self.on_part(cx, members, arrival, origin, batch, None);
        }
        for (sequence, (_, payload)) in (batch.id.sequence..).zip(contents) {
            let too_long = Some(payload.len()).filter(|len| *len > len_max);
            self.on_part(cx, members, arrival, origin, &batch.part(sequence, sequence), too_long);
        }
    }

    /// Processes rumors that all fit, or a single one whose payload is `too_long`.
    fn on_part(
        &mut self,
        cx: &mut Context,
        members: &Members,
        arrival: &mut Arrival<'_>,
        origin: OriginSlot,
        batch: &Batch<'_>,
        too_long: Option<usize>,
    ) {
        let published_at = cx.now() - arrival.age_of(batch);
        let leaves_gap = batch.id.sequence - 1 > self.origins.get(origin).window.complete();
        let was_missing = batch.id.sequence <= self.origins.get(origin).window.highest();
        if leaves_gap && !self.admit_after_gap(cx, members, origin, batch.last(), published_at) {
            return;
        }
        if let Some(len) = too_long {
            return self.lose_too_long(cx, members, origin, batch.last(), len, published_at);
        }
        let mut first = batch.id.sequence;
        while first <= batch.last() {
            let (is_known, last) =
                self.origins.get(origin).window.run_from(self.origins.bits(origin), first, batch.last());
            let part = batch.part(first, last);
            if is_known {
                cx.counters.rumors_known += u64::from(part.contents.count);
                self.add_feedback(cx, arrival, origin, &part);
            } else {
                self.on_new(cx, members, arrival, origin, &part, was_missing);
            }
            first = last + 1;
        }
    }

    /// Moves the window of an origin so that it covers the sequence number `last`, which follows a missing rumor. Returns
    /// `false` if that is not possible yet. The rumors are then left for a later request.
    fn admit_after_gap(
        &mut self,
        cx: &mut Context,
        members: &Members,
        origin: OriginSlot,
        last: u64,
        published_at: Instant,
    ) -> bool {
        let may_predate_join = self.origins.get(origin).start != Start::Known;
        if may_predate_join && !self.before_join.admits(cx, members, &mut self.origins, origin, last, published_at) {
            self.note_origin_change(cx, members, origin);
            return false;
        }
        if !self.origins.widen_for(origin, last) {
            self.leave_for_later(cx, members, origin, last, published_at);
            return false;
        }
        let pushed_out = last.saturating_sub(cx.params.limits.rumor_window.into());
        if pushed_out <= self.origins.get(origin).window.complete() {
            return true;
        }
        let step = Step::towards(cx, &self.origins, origin, pushed_out);
        if !step.is_last() {
            self.origins.note_shown(origin, last, published_at);
        }
        self.give_up(cx, members, step);
        step.is_last()
    }

    /// Notes that rumors exist which this node cannot take now, so that it requests them.
    fn leave_for_later(&mut self, cx: &mut Context, members: &Members, origin: OriginSlot, last: u64, by: Instant) {
        self.origins.note_shown(origin, last, by);
        self.note_origin_change(cx, members, origin);
    }

    /// Reports a rumor as lost because its payload is longer than this node accepts. The rumor does not count as
    /// missing, so no member is asked for it.
    fn lose_too_long(
        &mut self,
        cx: &mut Context,
        members: &Members,
        origin: OriginSlot,
        sequence: u64,
        len: usize,
        published_at: Instant,
    ) {
        cx.counters.rumors_too_long += 1;
        self.before_join.note_if_published_before_join(cx, &mut self.origins, origin, sequence, published_at);
        self.origins.note_shown(origin, sequence, published_at);
        let (record, bits) = self.origins.with_bits(origin);
        if record.window.has(bits, sequence) {
            return;
        }
        record.window.mark(bits, sequence, sequence);
        record.last_arrival = cx.now();
        // A digest describes the available rumors as one range. This rumor is not stored, so the range begins after it.
        record.supplied_after = record.supplied_after.max(sequence);
        report_lost(cx, record, sequence, sequence);
        let (id, complete) = (record.id, record.window.complete());
        self.deliver_held(cx, origin, complete);
        self.note_origin_change(cx, members, origin);
        cx.report_too_small(Setting::RumorPayload, members.table.named(id), len as u64);
    }

    /// Returns the slot of a batch's origin, and adds the origin if it is new. Returns `None` if there is no room yet, or
    /// if the origin's mark shows that the batch is a duplicate.
    fn origin_of(&mut self, cx: &mut Context, members: &Members, batch: &Batch<'_>) -> Option<OriginSlot> {
        let (id, instance) = (batch.id, (batch.id.origin, batch.id.boot));
        let slot = match self.origins.find(id.origin, id.boot) {
            Some(slot) => slot,
            None if is_own(cx, id.origin, id.boot) => return None,
            None => {
                let mark = self.marks.get(instance).filter(|mark| mark.standing != Standing::Inherited);
                if mark.is_some_and(|mark| batch.last() <= mark.sequence) {
                    cx.counters.rumors_known += u64::from(batch.contents.count);
                    return None;
                }
                let began = if self.starting { (id.sequence - 1).saturating_sub(START_LOOKS_BACK) } else { 0 };
                self.add_origin(cx, members, instance, began)?
            }
        };
        if self.starting {
            self.origins.get_mut(slot).note_rumor_while_starting(id.sequence);
        }
        Some(slot)
    }

    /// Retains, delivers and forwards a batch of which no rumor has arrived before. `was_missing` says that this node knew
    /// of it.
    fn on_new(
        &mut self,
        cx: &mut Context,
        members: &Members,
        arrival: &Arrival<'_>,
        origin: OriginSlot,
        batch: &Batch<'_>,
        was_missing: bool,
    ) {
        let (now, age, sender) = (cx.now(), arrival.age_of(batch), arrival.sender.slot);
        let (first, last, len) = (batch.id.sequence, batch.last(), batch.contents.bytes.len());
        let is_too_early = cx.params.rumor_start == RumorStart::Now && self.before_join.is_before_join(cx, now - age);
        let audience = if is_too_early { Audience::default() } else { self.subscriptions.audience(batch.contents) };
        let follows_gap = first - 1 > self.origins.get(origin).window.complete();
        let cannot_wait = follows_gap && audience.in_order.any() != 0 && !self.held.has_room(cx, len);
        if cannot_wait || !self.make_room(cx, Some(origin), len, |_, _, _| false) {
            return self.leave_for_later(cx, members, origin, last, now - age);
        }
        let (record, bits) = self.origins.with_bits(origin);
        record.window.mark(bits, first, last);
        let (class, hops, contents) = (batch.class, batch.hops + 1, batch.contents);
        let new = NewBatch { first, origin, published_at: now - age, arrived_at: now, sender, class, hops, contents };
        let index = self.store.push(&new);
        // A member that only supplies missing rumors does not become the parent in a stream's tree.
        self.note_batch(cx, members, &new, sender.filter(|_| !was_missing).map(|slot| Via { slot, hops }));
        // An answer to a request shows no loss on the link.
        if follows_gap && (batch.asks || !was_missing) {
            self.note_overtaken(cx, members, origin, sender, first);
        }
        self.deliver(cx, index, audience);
        if is_too_early {
            // All earlier rumors of this origin were published before this node joined, too.
            self.skip_earlier_rumors(cx, origin, last);
            self.note_origin_change(cx, members, origin);
        }
        self.spread(cx, members, index, sender);
        self.flow.note_arrival(&self.origins, cx, members, origin);
        self.arrived += 1;
        cx.counters.rumors_new += u64::from(contents.count);
        // The age of a rumor from before the join says nothing about how fast rumors spread.
        if self.was_member_at(new.published_at) {
            cx.histograms.rumor_age[class as usize].record_many(age, contents.count.into());
        }
    }

    /// Whether this node had joined at `time`.
    pub(super) fn was_member_at(&self, time: Instant) -> bool {
        self.before_join.joined_at().is_some_and(|joined_at| joined_at <= time)
    }

    /// Updates the state of an origin after a new batch of it has been marked and retained. The caller must make sure that
    /// a gossip round follows.
    pub(super) fn note_batch(&mut self, cx: &mut Context, members: &Members, new: &NewBatch<'_>, from: Option<Via>) {
        let now = cx.now();
        let record = self.origins.get_mut(new.origin);
        record.retained += 1;
        record.note_rumors(now, new.published_at, now - stream_pause_max(cx), new.contents.count, from);
        if new.first + u64::from(new.contents.count) > record.window.highest() {
            record.shown_at = Instant::EARLIEST;
        }
        let lacks_none = record.lacks_none();
        let amount = self.fresh_origins.add(new.origin, record);
        self.subtract_from_fingerprint(now, amount);
        self.origins.update_tree(cx, members, new.origin);
        if !lacks_none {
            self.note_origin_change(cx, members, new.origin);
        }
    }

    /// Whether a duplicate deserves feedback: this node already had the rumor when the copy was sent.
    ///
    /// If copies cross in flight, their senders could not have known, and get no feedback. Duplicates from eager push
    /// always deserve it, because they show a redundant link.
    fn had_when_sent(&self, cx: &Context, travel_time: Span, origin: OriginSlot, sequence: u64, class: Class) -> bool {
        let arrived_later = |index| self.store.get(index).arrived_at + travel_time >= cx.now();
        has_fixed_links(cx, class, self.origins.get(origin).links.is_stream())
            || !self.store.find(origin, sequence).is_some_and(arrived_later)
    }

    /// Adds a duplicate to the feedback for its sender, which may then stop sending the batch or prune its link. Does
    /// nothing if the sender has not asked, or if the link must not be pruned.
    fn add_feedback(&self, cx: &Context, arrival: &mut Arrival<'_>, origin: OriginSlot, batch: &Batch<'_>) {
        if !batch.asks || !self.had_when_sent(cx, arrival.travel_time, origin, batch.id.sequence, batch.class) {
            return;
        }
        let (links, settled) = (&self.origins.get(origin).links, cx.params.gossip_interval);
        if arrival.sender.slot.is_none_or(|slot| !links.may_prune(cx.now(), slot, batch.hops + 1, settled)) {
            return;
        }
        let (base, count) = (batch.id.sequence - 1, u32::from(batch.contents.count));
        let is_before =
            |known: &&mut KnownRumors| (known.origin, known.base + u64::from(known.count)) == (origin, base);
        match arrival.feedback.iter_mut().find(is_before) {
            Some(known) => known.count += count,
            // If the list is full, the sender gets feedback about only some of the duplicates, which is enough.
            None => drop(arrival.feedback.try_push(KnownRumors { origin, base, count })),
        }
    }

    /// Processes a peer's report that rumors from this node were duplicates. If their origin publishes steadily, this
    /// node stops pushing its rumors to that peer (a Plumtree prune).
    pub(crate) fn on_rumor_feedback(&mut self, cx: &mut Context, sender: Sender, known: &[RawRumorIds]) {
        for ids in known.iter().map(RawRumorIds::get) {
            let found = cx.handles(ids.origin).then(|| self.origins.find(ids.origin, ids.boot));
            let Some(origin) = found.flatten() else { continue };
            let record = self.origins.get_mut(origin);
            if let Some(slot) = sender.slot
                && record.links.is_stream()
            {
                record.links.prune(slot);
            }
            if cx.params.rumor_rule.feedback {
                let named =
                    self.store.from(origin, ids.base + 1).take_while(|it| self.store.get(*it).first <= ids.last());
                let named: ArrayVec<u32, { BATCH_MAX as usize }> = named.take(BATCH_MAX.into()).collect();
                named.into_iter().for_each(|index| self.note_redundant_send(cx, index));
            }
        }
    }
}
