//! Receives and forwards a lone rumor: the only one in its datagram, or the only one in the queue for eager push.
//!
//! Unless the load is high, urgent rumors travel alone, and each hop adds to their latency. After a thread has slept,
//! the instruction cache and the branch predictor are cold, so each instruction takes several times as long. The code
//! here leaves out the loops and tables that pay off only for many rumors.
//!
//! [`Rumors::on_next_rumor`] has the same effect as the general path in `receive`, and [`Node::push_lone_rumor`] the
//! same as that in `eager_push`. Both leave all unusual cases to the general path.

use crate::class::Class;
use crate::hint::cold_path;
use crate::node::context::Context;
use crate::node::members::{EMPTY_PART, Members};
use crate::node::messages::Message;
use crate::node::outbox::Receiver;
use crate::node::rumors::Rumors;
use crate::node::rumors::deliver::emit_rumor;
use crate::node::rumors::publish::payload_max;
use crate::node::{Node, Transmit};
use crate::rumor::{NewRumor, RumorRef};
use crate::time::Span;
use crate::wire::{Kind, MIN_MAX_DATAGRAM, OVERHEAD_SEALED, RUMOR_OVERHEAD, RumorView, State, Writer};

/// The length of the longest payload that is forwarded here. Its datagram fits every path, and is too short to
/// start a probe of the path's MTU.
const PAYLOAD_MAX: usize = MIN_MAX_DATAGRAM - MIN_MAX_DATAGRAM / EMPTY_PART - RUMOR_OVERHEAD - OVERHEAD_SEALED;

/// The way in which a node processes a lone rumor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::node) enum Lone {
    /// The rumor is valid and urgent, and the next one of an origin without gaps. [`Rumors::on_next_rumor`] processes it.
    Next {
        /// The slot of the origin.
        origin: u32,
        /// The age of the rumor at its arrival.
        age: Span,
    },
    /// The rumor is a duplicate that only has to be counted.
    Duplicate,
    /// The rumor needs the general path.
    Other,
}

impl Rumors {
    /// Finds out what to do about a lone rumor. Its section need not have been checked.
    #[inline(always)]
    pub(in crate::node) fn classify_lone_rumor(&self, cx: &Context, rumor: &RumorView, travel_time: Span) -> Lone {
        let (id, age) = (rumor.id(), Span::micros(u64::from(rumor.age_us())) + travel_time);
        if rumor.payload.len() > payload_max(&cx.params.limits) || age >= self.age_max(cx) {
            cold_path();
            return Lone::Other;
        }
        // The table holds no origins that another event loop handles.
        let Some(slot) = self.origins.find(id.origin, id.boot) else { return Lone::Other };
        let window = &self.origins.get(slot).window;
        if window.is_next(id.sequence) && rumor.is_of(Class::Urgent) && id.origin != cx.me.id {
            Lone::Next { origin: slot, age }
        } else if id.sequence <= window.complete() && !rumor.asks() && self.ignores_duplicates() {
            Lone::Duplicate
        } else {
            Lone::Other
        }
    }

    /// Delivers, forwards and retains a rumor that is [`Lone::Next`]. `sender` is the slot of the member that has sent it,
    /// and `origin` that of its origin.
    #[inline(never)]
    pub(in crate::node) fn on_next_rumor(
        &mut self,
        cx: &mut Context,
        members: &Members,
        (sender, origin): (u32, u32),
        rumor: &RumorView,
        age: Span,
    ) {
        // An eviction can give up missing rumors, but this origin has no missing ones.
        let room = self.evict_for(cx, members, rumor.payload.len());
        if self.starting {
            cold_path();
            self.origins.get_mut(origin).note_rumor_while_starting(rumor.id().sequence);
        }
        let (index, class, hops) = (room.index, Class::Urgent, rumor.hops().saturating_add(1));
        if self.subscriptions.order(rumor.topic()).is_some() {
            let len = rumor.payload.len() as u16;
            emit_rumor(cx, RumorRef { id: rumor.id(), topic: rumor.topic(), class, age, hops, len, index });
        }
        let draft = NewRumor {
            sequence: rumor.id().sequence,
            origin,
            topic: rumor.topic(),
            published_at: cx.now - age,
            arrived_at: cx.now,
            sender: Some(sender),
            class,
            hops,
            payload: &rumor.payload,
        };
        self.push_now |= self.spread_next_rumor(cx, members, index, &draft);
        cx.counters.rumors_new += 1;
        self.store.push_into(room, &draft);
        cx.histograms.rumor_age[class as usize].record(age);
    }

    /// Begins a batch with the rumor at `index`, if it goes only to the peers for eager push, and these are up to date
    /// and have one event loop each. Otherwise returns `false`, and changes nothing.
    #[inline(always)]
    fn begin_lone_batch(&mut self, cx: &Context, members: &Members, index: u32) -> bool {
        let Some(peers) = cx.eager.if_up_to_date() else { return false };
        let links = &self.origins.get(self.store.get(index).origin).links;
        let has_usual_links = !links.is_stream() || links.is_up_to_date(cx.eager.version()) && !links.has_other_peers();
        let has_one_loop = |slot: &u32| self.peer_loops.get(members.table.get(*slot).boot) == 1;
        if !has_usual_links
            || members.zones.uses_bridges() && self.has_new_own_rumor(cx)
            || !self.peer_loops.all_have_one() && !peers.iter().all(has_one_loop)
        {
            cold_path();
            return false;
        }
        self.push_queue.begin_batch(peers, &[]);
        true
    }

    /// Begins a batch if there is none. Returns the slot of the next peer, and takes a datagram from the budget for
    /// rumors. Returns `None` if the general path must decide what this peer gets.
    #[inline(always)]
    fn next_peer_for_lone_rumor(&mut self, cx: &mut Context, members: &Members, index: u32) -> Option<u32> {
        // A new batch has only current peers for eager push, so they need not be checked again.
        let is_first = !self.push_queue.has_batch();
        if is_first && !self.begin_lone_batch(cx, members, index) {
            return None;
        }
        let slot = self.push_queue.peer_with_one_loop()?;
        let member = members.table.at(slot).filter(|member| member.state == State::Alive)?;
        let is_usual = usize::from(self.store.get(index).len()) <= PAYLOAD_MAX
            && members.gossip.is_empty()
            && !members.is_far(slot)
            && self.is_for_near_peer(cx, index, (slot, member.id), || is_first || cx.eager.contains(slot));
        (is_usual && self.spend_on_push(cx)).then_some(slot)
    }

    /// Writes the rumor at `index` as the first section of a datagram to a member that is not far.
    #[inline(always)]
    pub(in crate::node) fn write_lone_rumor(&mut self, cx: &mut Context, index: u32, writer: &mut Writer<'_>) {
        let asks = self.origins.get(self.store.get(index).origin).links.is_stream();
        self.wire_rumor(cx.now, index, asks).write_first(writer);
        cx.counters.sent_one(Kind::Rumors);
        cx.counters.rumors_pushed += 1;
        self.push_queue.advance(1);
    }
}

impl Node {
    /// Returns the index of the rumor that has to be forwarded now, if it is the only one, and nothing else goes first.
    #[inline(always)]
    pub(in crate::node) fn due_lone_rumor(&self) -> Option<u32> {
        let index = self.rumors.push_queue.lone()?;
        let is_due = !self.rumors.collects() && self.cx.is_member() && !self.cx.congested;
        (is_due && !self.members.has_updates_to_push() && !self.states.has_state_to_push()).then_some(index)
    }

    /// Writes the next datagram if the rumor at `index` is [due](Self::due_lone_rumor).
    #[inline(never)]
    pub(in crate::node) fn push_lone_rumor(&mut self, index: u32, buf: &mut [u8]) -> Option<Transmit> {
        let Some(slot) = self.rumors.next_peer_for_lone_rumor(&mut self.cx, &self.members, index) else {
            cold_path();
            return self.next_of_any_kind(buf);
        };
        let (to, boot) = (self.members.table.addr(slot), self.members.table.get(slot).boot);
        let transmit = self.write_rumor_datagram(to, Receiver::Member(slot, boot), Message::LoneRumor { index }, buf);
        debug_assert!(transmit.is_some(), "the buffer has room for a whole datagram");
        transmit
    }
}
