//! Processes the rumors that other members send.

mod runs;

use arrayvec::ArrayVec;

use super::Rumors;
use super::origins::{Marked, Standing, Start, Step, Via, is_own};
use super::publish::payload_max;
use super::repair::before_join::losses::report_lost;
use super::repair::holes::Streams;
use super::repair::missing::START_LOOKS_BACK;
use super::spread::{has_fixed_links, stream_pause_max};
use super::store::NewRumor;
use crate::bounded::OriginSlot;
use crate::context::{Context, Message, Outgoing, Sender, Setting, Timer};
use crate::members::Members;
use crate::types::{Class, Instant, RumorId, Span};
use crate::wire::{RawRumorIds, Rumor, Rumors as RumorSection};

/// Up to 64 duplicates of one origin, to be reported to their sender.
struct KnownRumors {
    /// The slot of the origin.
    origin: OriginSlot,
    /// The sequence number before the first one that `which` covers.
    base: u64,
    /// A bitmap: bit `i` is set if the rumor `base + 1 + i` was a duplicate.
    which: u64,
}

impl KnownRumors {
    /// Whether the bitmap has a bit for this rumor.
    fn covers(&self, origin: OriginSlot, sequence: u64) -> bool {
        self.origin == origin && self.base < sequence && sequence - self.base <= u64::from(u64::BITS)
    }
}

/// The feedback for the sender of a datagram: the rumors in it that this node had already.
type Feedback = ArrayVec<KnownRumors, 16>;

/// The circumstances in which a new rumor has arrived.
#[derive(Clone, Copy)]
struct Arrival {
    age: Span,
    /// Whether this node knew of the rumor before.
    was_missing: bool,
}

impl Rumors {
    /// Processes the rumors in a received datagram.
    ///
    /// Nearly every new rumor, even a single one, is processed in a batch called a *run* ([`Self::on_run`]). A new
    /// rumor takes the general path ([`Self::on_rumor`]) only in these cases:
    /// - The sender is not in the member table.
    /// - This node has just joined, and is still learning which rumors were published before.
    /// - The rest of the section might not fit into the store without wrapping around one of its ring buffers.
    /// - It might evict a rumor that gets a second chance.
    /// - The origin is not in the table of origins, or has this node's id.
    /// - The rumor is not the next in its origin's sequence, or an earlier rumor of the origin is missing.
    /// - The payload is empty or too long, or the hop count has reached 255.
    /// - The rumor has expired, or may predate the join while `rumor_start` is `Now`.
    /// - It directly follows a rumor with the same origin id that took the general path.
    pub(crate) fn on_rumors(
        &mut self,
        cx: &mut Context,
        members: &Members,
        sender: &Sender,
        mut rumors: RumorSection<'_>,
    ) {
        if !cx.is_member() {
            return;
        }
        debug_assert!(self.next_checks.first().is_none() || cx.is_armed(Timer::Rumors), "no deadline is missed");
        let travel_time = sender.slot.and_then(|slot| members.table.travel_time(slot));
        if travel_time.is_none() {
            self.unmeasured = sender.slot;
        }
        let travel_time = travel_time.unwrap_or_default();
        cx.counters.rumors_known += self.skip_leading_duplicates(cx, &mut rumors, travel_time);
        if rumors.is_empty() {
            cx.counters.duplicates_discarded += 1;
        } else {
            self.on_each_rumor(cx, members, sender, &mut rumors, travel_time);
        }
    }

    /// Processes the rumors in [runs] where possible, and otherwise one by one. Queues feedback about duplicates.
    fn on_each_rumor(
        &mut self,
        cx: &mut Context,
        members: &Members,
        sender: &Sender,
        rumors: &mut RumorSection<'_>,
        travel_time: Span,
    ) {
        let (mut feedback, new_before) = (Feedback::new_const(), self.arrived);
        loop {
            if !self.on_run(cx, members, sender.slot, rumors, travel_time) {
                // If a rumor needs special handling, the next ones of the same origin usually need it too.
                let Some(origin) = rumors.first().map(|rumor| rumor.id().origin) else { break };
                rumors.take_leading(|rumor| {
                    let is_alike = rumor.id().origin == origin;
                    if is_alike {
                        self.on_rumor(cx, members, sender, rumor.get(), travel_time, &mut feedback);
                    }
                    is_alike
                });
            }
            if rumors.is_empty() {
                break;
            }
            cx.counters.rumors_known += self.skip_leading_duplicates(cx, rumors, travel_time);
        }
        if self.arrived > new_before {
            cx.arm_gossip_round();
        }
        for &KnownRumors { origin, base, which } in &feedback {
            let message = Message::RumorFeedback { origin, base, which };
            let queued = cx.push_answer(Outgoing { to: sender.addr, receiver: sender.receiver(), message });
            cx.counters.budget_held += u64::from(!queued);
            let parent = self.origins.get_mut(origin).links.take_parent_to_graft();
            if let Some(parent) = parent.filter(|slot| members.table.is_other_up(*slot) && !members.zones.is_far(*slot))
            {
                // A graft is a request, so it must name a rumor.
                cx.push(members.table.outgoing(parent, Message::StreamWants { origin, base, which: 1 }));
            }
        }
    }

    /// Skips the leading duplicates of a section that need no feedback and change no queue. Returns their number.
    ///
    /// Three of four urgent rumors that arrive are such duplicates, unless their origin publishes steadily. This loop
    /// writes nothing, so it takes fewer instructions than [`Self::on_rumor`].
    fn skip_leading_duplicates(&self, cx: &Context, rumors: &mut RumorSection<'_>, travel_time: Span) -> u64 {
        if !self.ignores_duplicates() {
            return 0;
        }
        let len_max = payload_max(&cx.params.limits);
        let too_old_us = cx.params.rumor_retention.saturating_sub(travel_time).as_micros();
        let mut skipped = 0;
        rumors.take_leading(|rumor| {
            let is_ordinary = !rumor.asks() && rumor.payload.len() <= len_max && u64::from(rumor.age_us()) < too_old_us;
            if !is_ordinary || !self.origins.is_complete_up_to(rumor.id()) {
                return false;
            }
            skipped += 1;
            true
        });
        skipped
    }

    /// Whether duplicates only have to be counted. They need more handling right after the join, and while urgent
    /// rumors wait for gossip rounds (see [`Self::note_duplicate`]).
    fn ignores_duplicates(&self) -> bool {
        !self.starting && self.gossip_queue.waiting(Class::Urgent as usize) == 0
    }

    /// Processes one rumor. This is the general path, for rumors that do not qualify for a [run](runs).
    fn on_rumor(
        &mut self,
        cx: &mut Context,
        members: &Members,
        sender: &Sender,
        rumor: Rumor<'_>,
        travel_time: Span,
        feedback: &mut Feedback,
    ) {
        if !cx.handles(rumor.id.origin) {
            return;
        }
        let age = Span::micros(u64::from(rumor.age_us)) + travel_time;
        if age > cx.params.rumor_retention {
            cx.counters.rumors_too_old += 1;
            return;
        }
        let Some(origin) = self.origin_of(cx, members, rumor.id) else { return };
        let sequence = rumor.id.sequence;
        let was_missing = sequence <= self.origins.get(origin).window.highest();
        match self.admit_rumor(cx, members, origin, &rumor, age) {
            Some(Marked::Known) => {
                cx.counters.rumors_known += 1;
                self.note_duplicate(cx, origin, sequence, rumor.class);
                if rumor.asks && self.had_when_sent(cx, travel_time, origin, sequence, rumor.class) {
                    self.add_feedback(cx, sender, origin, sequence, rumor.hops, feedback);
                }
            }
            Some(Marked::New) => {
                let streams = Streams { members, origins: &self.origins, store: &self.store, arrived: self.arrived };
                self.holes.note_overtaken(cx, streams, origin, sender.slot, sequence);
                self.retain_rumor(cx, members, sender, origin, &rumor, Arrival { age, was_missing });
            }
            None => {}
        }
    }

    /// Checks a rumor, and marks it as received. Returns `None` if the rumor is refused.
    fn admit_rumor(
        &mut self,
        cx: &mut Context,
        members: &Members,
        origin: OriginSlot,
        rumor: &Rumor<'_>,
        age: Span,
    ) -> Option<Marked> {
        let (id, len, record) = (rumor.id, rumor.payload.len(), self.origins.get(origin));
        if id.sequence > record.highest_plausible(cx) {
            cx.note_implausible_rumor(is_own(cx, id.origin, id.boot));
            return None;
        }
        let may_leave_gap = id.sequence - 1 > record.window.complete();
        let gap_may_predate_join = may_leave_gap && record.start != Start::Known;
        if gap_may_predate_join
            && !self.before_join.admits(cx, members, &mut self.origins, origin, id.sequence, cx.now() - age)
        {
            self.note_origin_change(cx, members, origin);
            return None;
        }
        if may_leave_gap {
            if !self.origins.widen_for(origin, id.sequence) {
                // The rumor is left for a later request.
                self.origins.note_shown(origin, id.sequence, cx.now() - age);
                self.note_origin_change(cx, members, origin);
                return None;
            }
            let pushed_out = id.sequence.saturating_sub(cx.params.limits.rumor_window.into());
            let step = Step::towards(cx, &self.origins, origin, pushed_out);
            if !step.is_last() {
                // The window takes several steps to get there, so the rumor is left for a later request.
                self.origins.note_shown(origin, id.sequence, cx.now() - age);
                self.give_up(cx, members, step);
                return None;
            }
        }
        if len > payload_max(&cx.params.limits) {
            cx.counters.rumors_too_long += 1;
            self.before_join.note_if_published_before_join(cx, &mut self.origins, origin, id.sequence, cx.now() - age);
            self.origins.note_shown(origin, id.sequence, cx.now() - age);
            self.report_too_long_rumor(cx, members, origin, id.sequence, len);
            return None;
        }
        if self.origins.get(origin).window.has(self.origins.bits(origin), id.sequence) {
            return Some(Marked::Known);
        }
        // Evict before marking: eviction can give up missing rumors, including this one, which is then no longer new.
        self.evict_for(cx, members, len);
        Some(self.mark_received(cx, origin, id.sequence))
    }

    /// Reports a rumor as lost because its payload is longer than this node accepts. The rumor does not count as
    /// missing, so no member is asked for it.
    fn report_too_long_rumor(
        &mut self,
        cx: &mut Context,
        members: &Members,
        origin: OriginSlot,
        sequence: u64,
        len: usize,
    ) {
        let now = cx.now();
        if self.mark_received(cx, origin, sequence) == Marked::Known {
            return;
        }
        let record = self.origins.get_mut(origin);
        record.last_arrival = now;
        // A digest describes the available rumors as one range. This rumor is not stored, so the range begins after it.
        record.supplied_after = record.supplied_after.max(sequence);
        report_lost(&mut cx.events, &mut cx.counters, record, sequence, sequence);
        let id = record.id;
        let (held, complete) = (record.held, record.window.complete());
        if held > 0 && sequence < complete {
            // This rumor has closed a gap, so the rumors that were held behind the gap can be delivered.
            self.deliver_held(cx, origin, complete);
        }
        self.note_origin_change(cx, members, origin);
        cx.report_too_small(Setting::RumorPayload, members.table.named(id), len as u64);
    }

    /// Returns the slot of a rumor's origin, and adds the origin if it is new. Returns `None` if there is no room
    /// yet, or if the origin's mark shows that the rumor is a duplicate.
    fn origin_of(&mut self, cx: &mut Context, members: &Members, id: RumorId) -> Option<OriginSlot> {
        match self.origins.find(id.origin, id.boot) {
            Some(slot) if !self.starting => Some(slot),
            known => self.add_or_start_origin(cx, members, known, id),
        }
    }

    /// The rare case of [`Self::origin_of`]: the origin is new, or this node has just joined.
    fn add_or_start_origin(
        &mut self,
        cx: &mut Context,
        members: &Members,
        known: Option<OriginSlot>,
        id: RumorId,
    ) -> Option<OriginSlot> {
        let starting = self.starting;
        let slot = match known {
            Some(slot) => slot,
            None if is_own(cx, id.origin, id.boot) => return None,
            None if self
                .marks
                .get((id.origin, id.boot))
                .is_some_and(|mark| mark.standing != Standing::Inherited && id.sequence <= mark.sequence) =>
            {
                cx.counters.rumors_known += 1;
                return None;
            }
            None => {
                let began = if starting { (id.sequence - 1).saturating_sub(START_LOOKS_BACK) } else { 0 };
                self.add_origin(cx, members, (id.origin, id.boot), began)?
            }
        };
        if starting {
            self.origins.get_mut(slot).note_rumor_while_starting(id.sequence);
        }
        Some(slot)
    }

    /// Marks a sequence number as received. If the number lies beyond the window of tracked numbers, the window
    /// advances. Missing rumors that then lie before the window are reported as lost.
    fn mark_received(&mut self, cx: &mut Context, origin: OriginSlot, sequence: u64) -> Marked {
        let before = self.origins.get(origin).window.complete();
        let pushed_out = sequence.saturating_sub(u64::from(cx.params.limits.rumor_window));
        if pushed_out > before {
            self.before_join.lose_missing(cx, &mut self.origins, origin, pushed_out);
        }
        let (record, bits) = self.origins.with_bits(origin);
        let marked = record.window.mark(bits, sequence, |_, _| debug_assert!(false, "the window has moved already"));
        debug_assert!(record.window.complete() >= before, "the watermark never falls");
        // Deliver the rumors that waited for missing ones which are now given up. Those that wait for the rumor
        // `sequence` are delivered once it is stored.
        let after = record.window.complete().min(sequence - 1);
        if record.held > 0 && after > before {
            self.deliver_held(cx, origin, after);
        }
        marked
    }

    /// Retains and counts a new rumor, delivers it and starts its dissemination. The caller has marked it as received.
    fn retain_rumor(
        &mut self,
        cx: &mut Context,
        members: &Members,
        sender: &Sender,
        origin: OriginSlot,
        rumor: &Rumor<'_>,
        Arrival { age, was_missing }: Arrival,
    ) {
        let room = self.evict_for(cx, members, rumor.payload.len());
        let now = cx.now();
        let draft = NewRumor {
            sequence: rumor.id.sequence,
            origin,
            topic: rumor.topic,
            published_at: now - age,
            arrived_at: now,
            sender: sender.slot,
            class: rumor.class,
            hops: rumor.hops.saturating_add(1),
            payload: rumor.payload,
        };
        let index = self.store.push_into(room, &draft);
        self.note_rumor(cx, members, &draft, was_missing);
        self.deliver_rumor(cx, members, index, &draft, age);
        self.push_now |= self.spread_rumor(cx, members, index, &draft);
        self.arrived += 1;
        cx.counters.rumors_new += 1;
        if self.was_member_at(draft.published_at) {
            cx.histograms.rumor_age[rumor.class as usize].record_many(age, 1);
        }
    }

    /// Whether this node had joined at `time`. The age of an earlier rumor says nothing about how fast rumors spread.
    pub(super) fn was_member_at(&self, time: Instant) -> bool {
        self.before_join.joined_at().is_some_and(|joined_at| joined_at <= time)
    }

    /// Updates the state of an origin after a new rumor of it has been retained. The caller must make sure that a
    /// gossip round follows.
    fn note_rumor(&mut self, cx: &mut Context, members: &Members, rumor: &NewRumor<'_>, was_missing: bool) {
        let (now, origin) = (cx.now(), rumor.origin);
        let pause_cutoff = now - stream_pause_max(cx);
        let record = self.origins.get_mut(origin);
        // A member that only supplies missing rumors does not become the parent in a stream's tree.
        let from = if was_missing { None } else { rumor.sender.map(|slot| Via { slot, hops: rumor.hops }) };
        record.note_rumor(now, rumor.published_at, pause_cutoff, from);
        if rumor.sequence == record.window.highest() {
            record.shown_at = Instant::EARLIEST;
        }
        let lacks_none = record.lacks_none();
        let amount = self.fresh_origins.add(origin, record);
        self.subtract_from_fingerprint(now, amount);
        if !lacks_none {
            self.note_origin_change(cx, members, origin);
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

    /// Adds a duplicate to the feedback for its sender, which may then stop sending the rumor or prune its link. Does
    /// nothing if the link must not be pruned.
    fn add_feedback(
        &self,
        cx: &Context,
        sender: &Sender,
        origin: OriginSlot,
        sequence: u64,
        hops: u8,
        feedback: &mut Feedback,
    ) {
        let now = cx.now();
        let (links, settled) = (&self.origins.get(origin).links, cx.params.gossip_interval);
        let hops = hops.saturating_add(1);
        if sender.slot.is_none_or(|slot| !links.may_prune(now, slot, hops, settled)) {
            return;
        }
        let base = sequence - 1;
        match feedback.iter_mut().rev().find(|known| known.covers(origin, sequence)) {
            Some(known) => known.which |= 1 << (base - known.base),
            // If the list is full, the sender gets feedback about only some of the duplicates, which is enough.
            None => drop(feedback.try_push(KnownRumors { origin, base, which: 1 })),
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
            for sequence in ids.sequences() {
                self.note_redundant_send(cx, origin, sequence);
            }
        }
    }
}
