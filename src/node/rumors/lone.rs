//! Receives and forwards a lone rumor: the only one in its datagram, or the only one in the queue for eager push.
//!
//! Unless the load is high, urgent rumors travel alone, and each hop adds to their latency. After a thread has slept,
//! the instruction cache and the branch predictor are cold, so each instruction takes several times as long. The code
//! here leaves out the loops and tables that pay off only for many rumors.
//!
//! [`Rumors::on_lone_rumor`] has the same effect as the general path in `receive`, and [`Node::push_lone_rumor`] the
//! same as that in `eager_push`. Both leave all unusual cases to the general path.

use crate::hint::cold_path;
use crate::node::context::Context;
use crate::node::members::Members;
use crate::node::messages::Message;
use crate::node::outbox::Receiver;
use crate::node::receive::Sender;
use crate::node::rumors::Rumors;
use crate::node::rumors::publish::payload_max;
use crate::node::{Node, Transmit};
use crate::time::Span;
use crate::wire::{Kind, MIN_MAX_DATAGRAM, OVERHEAD_SEALED, RUMOR_OVERHEAD, RumorView, Writer};

/// The length of the longest payload that fits into every datagram.
const ALWAYS_FITS: usize = MIN_MAX_DATAGRAM - RUMOR_OVERHEAD - OVERHEAD_SEALED;

impl Rumors {
    /// Processes a rumor if it is the next one of a known origin that has no gaps, and is not too old, too long or this
    /// node's own. Otherwise returns `false`, and leaves the rumor to the caller.
    #[inline(never)]
    pub(super) fn on_lone_rumor(
        &mut self,
        cx: &mut Context,
        members: &Members,
        sender: &Sender,
        rumor: &RumorView,
        travel_time: Span,
    ) -> bool {
        let rumor = rumor.get();
        let (id, age) = (rumor.id, Span::micros(u64::from(rumor.age_us)) + travel_time);
        let is_ordinary = age <= cx.params.rumor_retention
            && rumor.payload.len() <= payload_max(&cx.params.limits)
            && id.origin != cx.me.id;
        // The table holds no origins that another event loop handles.
        let found = self.origins.find_mut(id.origin, id.boot);
        let Some((slot, origin)) = found.filter(|(_, origin)| is_ordinary && origin.window.is_next(id.sequence)) else {
            cold_path();
            return false;
        };
        // Older rumors are evicted afterwards. That can give up missing rumors, but this origin has no missing ones.
        origin.window.mark_next();
        if self.starting {
            cold_path();
            origin.note_rumor_while_starting(id.sequence);
        }
        self.retain_rumor(cx, members, sender, slot, &rumor, age);
        cx.arm_gossip_round();
        true
    }

    /// Begins a batch with the rumor at `index`, if it goes only to the peers for eager push, and these are up to date
    /// and have one event loop each. Otherwise returns `false`, and changes nothing.
    #[inline(always)]
    fn begin_lone_batch(&mut self, cx: &Context, members: &Members, index: u32) -> bool {
        let Some(peers) = cx.eager.if_up_to_date() else { return false };
        let entry = self.store.get(index);
        let links = &self.origins.get(entry.origin).links;
        let has_usual_links = !links.is_stream() | (links.is_up_to_date(cx.eager.version()) & !links.has_other_peers());
        let has_one_loop = |slot: &u32| self.peer_loops.get(members.table.get(*slot).boot) == 1;
        let goes_to_bridges = members.zones.uses_bridges() && self.has_new_own_rumor(cx);
        if !has_usual_links || goes_to_bridges || !peers.iter().all(has_one_loop) {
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
        if !self.push_queue.has_batch() && !self.begin_lone_batch(cx, members, index) {
            return None;
        }
        let slot = self.push_queue.peer_with_one_loop()?;
        let member = members.table.at(slot).filter(|member| member.state.is_up())?;
        let is_usual = usize::from(self.store.get(index).len()) <= ALWAYS_FITS
            && !members.is_far(slot)
            && self.is_for_near_peer(cx, index, (slot, member.id), || cx.eager.contains(slot));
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
    /// Does the work of [`Self::push_rumors`] if the rumor at `index` is the only one in the queue.
    #[inline(never)]
    pub(super) fn push_lone_rumor(&mut self, index: u32, buf: &mut [u8]) -> Option<Transmit> {
        let Some(slot) = self.rumors.next_peer_for_lone_rumor(&mut self.cx, &self.members, index) else {
            cold_path();
            return self.push_batch(buf);
        };
        let (to, boot) = (self.members.table.addr(slot), self.members.table.get(slot).boot);
        let transmit = self.write_rumor_datagram(to, Receiver::Member(slot, boot), Message::LoneRumor { index }, buf);
        debug_assert!(transmit.is_some(), "the buffer has room for a whole datagram");
        transmit
    }
}
