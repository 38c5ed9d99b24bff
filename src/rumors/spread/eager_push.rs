//! Forwards batches at once along fixed links, as far as their congestion windows and the budgets permit. This node's own
//! rumors also go to the other zones in this way.

use crate::bounded::{MemberSlot, OriginSlot};
use crate::context::{Context, Timer};
use crate::members::Members;
use crate::members::messages::padding;
use crate::rumors::Rumors;
use crate::rumors::flow::congestion::TRAIN_MAX;
use crate::rumors::flow::links::{LinkId, Peer};
use crate::types::Class;
use crate::wire::{Kind, SECTION_HEADER, Writer};

/// While a rate limit blocks eager push, the node retries this many times in a gossip interval.
const PUSHES_IN_AN_INTERVAL: u32 = 64;
/// The datagrams of a link are padded while the score of their unevenness is above half of this.
const UNEVENNESS_MAX: u8 = 12;

/// The next action of the first active link.
enum Turn {
    Sends,
    /// It waits for a budget.
    IsDelayed,
    /// It has nothing to send, or waits for an ack.
    Rests,
}

impl Rumors {
    /// Queues the batch at `index`, which has come from `sender`, on the links that need it.
    pub(super) fn push(
        &mut self,
        cx: &mut Context,
        members: &Members,
        index: u32,
        sender: Option<MemberSlot>,
        is_only_far: bool,
    ) {
        let (origin, class) = (self.store.get(index).origin, self.store.get(index).class);
        let targets = self.origins.targets(cx, members, origin, sender, is_only_far);
        for &slot in &targets {
            match self.flow.links.link_for(cx, members, slot, self.origins.get(origin).id) {
                Some(link) => self.flow.links.queue(link, index, class, is_only_far),
                // The member learns of the rumors from a digest, and requests them.
                None => cx.counters.rumors_held_back += 1,
            }
        }
        let record = self.origins.get_mut(origin);
        if class == Class::Urgent && record.links.is_stream() && !targets.is_empty() {
            self.tails.note_push(cx, origin, record);
        }
    }

    /// Whether the peer of a link needs the batch at `index`, which is in a lane. A prune also saves it the backlog.
    fn needs(&self, cx: &Context, members: &Members, id: LinkId, index: u32) -> bool {
        let (peer, batch) = (self.flow.links.get(id).peer, self.store.get(index));
        let origin = self.origins.get(batch.origin);
        if self.flow.links.peer_for(members, peer.slot, origin.id) != peer {
            return false;
        }
        if members.zones.is_far(peer.slot) {
            return batch.hops == 0;
        }
        let is_target = if origin.links.is_stream() {
            origin.links.is_eager(peer.slot)
        } else {
            cx.eager.slots.contains(&peer.slot)
        };
        let has_it = batch.is_from(peer.slot) || members.table.get(peer.slot).id == origin.id;
        is_target && !has_it && !self.flow.links.is_only_far(index)
    }

    /// Whether the batch at `index` waits on a link.
    pub(crate) fn is_queued_on(&self, cx: &Context, members: &Members, id: LinkId, index: u32) -> bool {
        self.flow.links.is_ahead(id, index) && self.flow.links.is_up(members, id) && self.needs(cx, members, id, index)
    }

    /// Returns the index of the next batch that a link needs, and moves the link past the others.
    fn next_needed(&mut self, cx: &Context, members: &Members, id: LinkId) -> Option<u32> {
        while let Some(index) = self.flow.links.get(id).next() {
            if self.needs(cx, members, id, index) {
                return Some(index);
            }
            self.flow.links.pass(id, index);
        }
        None
    }

    /// Whether [`Self::next_push`] may have anything to do.
    pub(crate) fn may_push(&self) -> bool {
        self.flow.own.is_due || !self.flow.links.active.is_empty()
    }

    /// Returns the peer that gets the next datagram, and charges that to the budget for rumors. Returns `None` if all links
    /// wait, or if the outbox has its turn.
    pub(crate) fn next_push(&mut self, cx: &mut Context, members: &Members) -> Option<Peer> {
        if self.flow.own.is_due {
            self.release_own(cx, members);
        }
        let spender = self.flow.links.active.nth(0).filter(|_| self.flow.links.train > 0);
        for _ in 0..self.flow.links.active.len() {
            let id = self.flow.links.active.nth(0)?;
            match self.turn_of(cx, members, id) {
                Turn::Sends => return Some(self.flow.links.get(id).peer),
                Turn::IsDelayed => self.end_turn(true),
                Turn::Rests => self.end_turn(false),
            }
        }
        // The link that has used up a budget must not be the first to get the next part of it.
        if spender.is_some() && spender == self.flow.links.active.nth(0) {
            self.end_turn(true);
        }
        None
    }

    fn end_turn(&mut self, comes_again: bool) {
        self.flow.links.train = 0;
        if let Some(id) = self.flow.links.active.pop().filter(|_| comes_again) {
            self.flow.links.active.push(id);
        }
    }

    fn turn_of(&mut self, cx: &mut Context, members: &Members, id: LinkId) -> Turn {
        if !self.flow.links.is_up(members, id) {
            self.flow.links.drop_backlog(id);
            return Turn::Rests;
        }
        let slot = self.flow.links.get(id).peer.slot;
        if members.zones.is_far(slot) && !members.zones.has_budget(cx.now(), slot) && self.flow.links.get(id).is_busy()
        {
            // This node's share of the link to the other zone is used up. That zone requests the rumors later.
            cx.counters.rumors_held_back += 1;
            self.flow.links.drop_backlog(id);
        }
        let wanted = self.flow.links.open_want(id).map(|want| want.origin);
        let origin = wanted.or_else(|| self.next_needed(cx, members, id).map(|index| self.store.get(index).origin));
        let link = self.flow.links.get(id);
        let turn = match origin {
            Some(origin) if link.congestion.is_open() => self.charge(cx, origin),
            Some(_) => {
                self.flow.watch(cx, id);
                Turn::Rests
            }
            None => Turn::Rests,
        };
        if !matches!(turn, Turn::Sends) && self.flow.links.get(id).wants_poll {
            self.flow.queue_poll(cx, members, id);
        }
        turn
    }

    /// Takes a datagram with the rumors of an origin from the budget for rumors, unless it is free.
    ///
    /// The default budgets of a LAN do not apply to a stream, since its links have congestion control. Budgets that the user
    /// has chosen do. So do those of a node with fast suspicion, whose pings must not queue behind a stream.
    fn charge(&mut self, cx: &mut Context, origin: OriginSlot) -> Turn {
        let is_stream = self.origins.at(origin).is_some_and(|record| record.links.is_stream());
        self.budgets.is_free = is_stream && cx.params.has_default_budgets && cx.params.fast.is_none();
        let (now, most) = (cx.now(), cx.params.max_datagram as u32);
        if self.budgets.is_free
            || cx.has_budget() && self.budgets.bytes.covers(now, most) && self.budgets.datagrams.spend(now, 1)
        {
            return Turn::Sends;
        }
        if !cx.is_armed(Timer::RumorPush) {
            cx.counters.rumors_held_back += 1;
            cx.arm(Timer::RumorPush, now + cx.params.gossip_interval / PUSHES_IN_AN_INTERVAL);
        }
        Turn::IsDelayed
    }

    /// Writes the next rumors of the link that [`Self::next_push`] has chosen: requested ones, or else new ones.
    pub(crate) fn write_push(&mut self, cx: &mut Context, members: &Members, writer: &mut Writer<'_>) {
        let Some(id) = self.flow.links.active.nth(0) else { return };
        let batches = if self.is_supply_first(cx, members, id) {
            self.write_supply(cx, members, id, writer)
        } else {
            self.write_new(cx, members, id, writer)
        };
        self.pad_if_uneven(cx, id, writer);
        if !writer.is_empty() {
            let link = self.flow.links.get_mut(id);
            link.congestion.note_sent(writer.finished_len(), batches);
            link.meter.note_sent(cx.now(), writer.finished_len());
        }
    }

    /// Whether a link has requested rumors to send, and these are no bulk that others would wait for.
    fn is_supply_first(&mut self, cx: &Context, members: &Members, id: LinkId) -> bool {
        let Some(&mut want) = self.flow.links.open_want(id) else { return false };
        let new = self.next_needed(cx, members, id);
        let wanted = self.store.from(want.origin, want.next).next();
        let is_bulk = |index| self.store.get(index).class == Class::Bulk;
        !wanted.is_some_and(is_bulk) || new.is_none_or(is_bulk)
    }

    /// Writes the next batches of the lanes, and returns their number.
    fn write_new(&mut self, cx: &mut Context, members: &Members, id: LinkId, writer: &mut Writer<'_>) -> u32 {
        let is_far = members.zones.is_far(self.flow.links.get(id).peer.slot);
        let mut written = 0;
        while let Some(index) = self.next_needed(cx, members, id) {
            // Reports of duplicates prune the links of a stream to a tree. Each other zone gets two copies on purpose.
            let asks = !is_far && self.origins.get(self.store.get(index).origin).links.is_stream();
            let batch = self.wire_batch(cx.now(), index, asks);
            if batch.write(writer) {
                written += 1;
                cx.counters.rumors_pushed += u64::from(batch.contents.count);
            } else if !writer.note_left_out(SECTION_HEADER + batch.wire_len()) {
                break;
            }
            // A rumor that is too long for the path is skipped. The peer requests it if longer datagrams turn out to arrive.
            self.flow.links.pass(id, index);
        }
        cx.counters.sent_many(Kind::Rumors, written.into());
        written
    }

    /// Fills the datagram with padding, if the link is fast and its datagrams differ in length. The kernel takes a train of
    /// datagrams as one message only if they are equally long, and is then several times as fast.
    fn pad_if_uneven(&mut self, cx: &Context, id: LinkId, writer: &mut Writer<'_>) {
        let link = self.flow.links.get_mut(id);
        if !link.has_backlog() || writer.is_empty() {
            return;
        }
        let is_even = core::mem::replace(&mut link.last_len, writer.len()) == writer.len();
        link.unevenness =
            if is_even { link.unevenness.saturating_sub(1) } else { UNEVENNESS_MAX.min(link.unevenness + 2) };
        if link.unevenness > UNEVENNESS_MAX / 2 && self.budgets.is_free && link.congestion.is_fast(cx.now()) {
            writer.pad(padding::CODE);
        }
    }

    /// Notes that the link has sent a datagram of `len` bytes. Polls its peer or ends its turn, if that is due.
    pub(crate) fn note_pushed(&mut self, cx: &mut Context, members: &Members, len: usize) {
        let Some(id) = self.flow.links.active.nth(0) else { return };
        if !self.budgets.is_free {
            self.budgets.bytes.take(cx.now(), len as u32);
        }
        self.flow.links.train += 1;
        let link = self.flow.links.get(id);
        let ends_train = self.flow.links.train == TRAIN_MAX;
        // A poll in the middle of a train would make two system calls of it.
        let may_poll =
            ends_train || !link.has_backlog() || !link.congestion.is_open() || !link.congestion.is_fast(cx.now());
        if may_poll && link.congestion.needs_poll() || ends_train && link.wants_poll {
            self.flow.queue_poll(cx, members, id);
        }
        if ends_train {
            self.flow.links.yields = true;
            self.end_turn(true);
        }
    }
}
