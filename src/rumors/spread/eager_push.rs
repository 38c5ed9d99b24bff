//! Forwards urgent rumors at once, within the budgets. This node's own rumors of all classes are also sent to other
//! zones at once.

use core::ops::ControlFlow;

use arrayvec::ArrayVec;

use super::has_fixed_links;
use crate::bounded::MemberSlot;
use crate::config::DEGREE_MAX;
use crate::context::{Context, Timer};
use crate::members::Members;
use crate::rumors::Rumors;
use crate::rumors::origins::{Origin, is_own};
use crate::types::{BootId, Class, Instant, NodeId, Part, RumorId};
use crate::wire::{Kind, RawRumor, Rumor, SECTION_HEADER, Writer};

/// While a rate limit blocks eager push, the node retries this many times in a gossip interval.
const PUSHES_IN_AN_INTERVAL: u32 = 64;

/// The maximum number of rumors that wait in the push queue for the next gossip round. Reaching it pushes them earlier.
const COLLECTED_MAX: usize = 256;

/// A peer to which rumors are pushed. The fields decide which rumors it gets.
struct PushPeer {
    slot: MemberSlot,
    id: NodeId,
    /// Whether the peer is in another zone. Such a peer gets only the rumors that this node itself has published.
    is_far: bool,
    /// Whether the peer is one of the usual peers for eager push. Origins that publish steadily use their Plumtree
    /// links instead.
    is_eager: bool,
    /// The origins whose rumors the receiving event loop of the peer handles. `None` if it gets the rumors of all
    /// origins.
    part: Option<Part>,
    /// Whether the peer is known to need every rumor of the batch.
    needs_all: bool,
}

/// Whether a rumor in the push queue reaches the near members in gossip rounds instead. That includes a bulk rumor which
/// the queue has not [admitted](super::push_queue::PushQueue::admits) for them.
fn is_only_for_other_zones(cx: &Context, class: Class, is_stream: bool, is_gossiped: impl FnOnce() -> bool) -> bool {
    !has_fixed_links(cx, class, is_stream) || class == Class::Bulk && is_gossiped()
}

impl Rumors {
    /// Delays the rest of the current batch, because a rate limit is reached. Rumors that arrive meanwhile form the
    /// next batch, so they share datagrams.
    fn delay_batch(&mut self, cx: &mut Context) {
        let now = cx.now();
        if !cx.is_armed(Timer::RumorPush) {
            cx.counters.rumors_held_back += 1;
            cx.arm(Timer::RumorPush, now + cx.params.gossip_interval / PUSHES_IN_AN_INTERVAL);
        }
    }

    /// Makes a batch of the next rumors in the push queue, and selects its peers: the default peers for eager push, the
    /// Plumtree links of the origins, and the members of other zones in `bridges`. [`Rumors::needs`] decides who gets
    /// which rumor.
    pub(crate) fn begin_batch(&mut self, cx: &mut Context, members: &Members, bridges: &[MemberSlot]) {
        let eager_peers = members.eager_peers(cx);
        let version = members.graph.version();
        let (table, origins, store) = (&members.table, &mut self.origins, &self.store);
        let is_up = |slot: MemberSlot| table.at(slot).is_some_and(|member| member.state.is_up());
        // The Plumtree links of most origins lead only to the usual peers, which get the batch in any case.
        let mut has_other_peers = false;
        for index in self.push_queue.waiting() {
            let entry = store.get(*index);
            let record = origins.get_mut(entry.origin);
            if record.links.is_stream() {
                if entry.class == Class::Urgent {
                    self.tails.note_push(cx, entry.origin, record);
                }
                let links = &mut record.links;
                if !links.is_up_to_date(version) {
                    links.update(version, &eager_peers, is_up);
                }
                has_other_peers |= links.has_other_peers();
            }
        }
        self.push_queue.begin_batch(&eager_peers, bridges);
        if has_other_peers {
            self.push_queue.add_peers(|index| {
                let links = &origins.get(store.get(index).origin).links;
                (links.is_stream() && links.has_other_peers()).then(|| links.eager_peers()).into_iter().flatten()
            });
        }
        self.find_peers_that_need_all(cx, members, &eager_peers);
        let loops = &self.peer_loops;
        self.push_queue.address_loops(|slot| table.at(slot).map_or(1, |member| loops.get(member.boot)));
    }

    /// Marks the peers for eager push that need every rumor of the batch that has just begun. This takes one pass over
    /// the batch, and saves one for each of these peers.
    fn find_peers_that_need_all(&mut self, cx: &Context, members: &Members, eager_peers: &[MemberSlot]) {
        let Some((_, batch @ [_, _, ..])) = self.push_queue.next() else { return };
        let mut peers: ArrayVec<(MemberSlot, NodeId), DEGREE_MAX> =
            eager_peers.iter().map(|slot| (*slot, members.table.get(*slot).id)).collect();
        for index in batch {
            let entry = self.store.get(*index);
            let Origin { id, links, .. } = self.origins.get(entry.origin);
            let has_default_peers = !links.is_stream() || links.are_all_default_and_eager();
            let is_gossiped = || self.gossip_queue.status(*index).is_some();
            if !has_default_peers || is_only_for_other_zones(cx, entry.class, links.is_stream(), is_gossiped) {
                return;
            }
            // The sender and the origin of a rumor have it already.
            while let Some(at) = peers.iter().position(|(slot, peer)| entry.is_from(*slot) || peer == id) {
                peers.swap_remove(at);
            }
        }
        for (slot, _) in peers {
            self.push_queue.note_needs_all(slot);
        }
    }

    /// Returns the [`PushPeer`] for the member at `slot`.
    fn push_peer(&self, cx: &Context, members: &Members, slot: MemberSlot) -> PushPeer {
        let (member, is_far) = (members.table.get(slot), members.zones.is_far(slot));
        let part = self.push_queue.event_loop().map(|event_loop| {
            let loops = self.peer_loops.get(member.boot).max(event_loop + 1);
            Part::new(member.id, event_loop, loops)
        });
        let needs_all = self.push_queue.peer_needs_all() && !is_far;
        PushPeer { slot, id: member.id, is_far, is_eager: needs_all || cx.eager.slots.contains(&slot), part, needs_all }
    }

    /// Returns which event loop of the current peer gets the next datagram of the batch.
    pub(crate) fn receiving_loop(&self) -> u8 {
        self.push_queue.event_loop().unwrap_or(0)
    }

    /// Whether eager push has nothing to send now: its queue is empty, or may wait for the next gossip round.
    pub(crate) fn collects(&self) -> bool {
        let queue = &self.push_queue;
        queue.is_empty() || !self.push_now && !queue.has_batch() && queue.waiting().len() < COLLECTED_MAX
    }

    /// Forwards the rumors that were collected for the next gossip round.
    pub(crate) fn push_collected(&mut self) {
        self.push_now |= !self.push_queue.is_empty();
    }

    /// Whether any rumor that waits for the next batch is this node's own.
    pub(crate) fn has_new_own_rumor(&self, cx: &Context) -> bool {
        self.push_queue.waiting().iter().any(|index| {
            let origin = self.origins.get(self.store.get(*index).origin);
            is_own(cx, origin.id, origin.boot)
        })
    }

    /// Whether the rumor at `index` has to be pushed to `peer`.
    fn needs(&self, cx: &Context, index: u32, peer: &PushPeer) -> bool {
        if peer.needs_all {
            return true;
        }
        let origin = self.origins.get(self.store.get(index).origin);
        if peer.part.is_some_and(|part| !part.has(origin.id)) {
            return false;
        }
        if peer.is_far {
            // Each origin sends its rumors to other zones itself, so this peer gets only this node's own rumors.
            return is_own(cx, origin.id, origin.boot);
        }
        self.is_for_near_peer(cx, index, peer.slot, peer.id, || peer.is_eager)
    }

    /// Whether the rumor at `index` is pushed to a member that is not [far](crate::members::zones::Zones::is_far). `is_eager` returns
    /// whether the member is a default peer for eager push.
    fn is_for_near_peer(
        &self,
        cx: &Context,
        index: u32,
        slot: MemberSlot,
        id: NodeId,
        is_eager: impl FnOnce() -> bool,
    ) -> bool {
        let entry = self.store.get(index);
        let origin = self.origins.get(entry.origin);
        let links = &origin.links;
        if is_only_for_other_zones(cx, entry.class, links.is_stream(), || self.gossip_queue.status(index).is_some()) {
            return false;
        }
        let is_target = if links.is_stream() { links.is_eager(slot) } else { is_eager() };
        is_target && !entry.is_from(slot) && id != origin.id
    }

    /// Advances the batch to the first rumor that `peer` needs. Skips the whole batch if the peer is not up.
    fn skip_unneeded(&mut self, cx: &mut Context, members: &Members, peer: MemberSlot) {
        let Some((_, batch)) = self.push_queue.next() else { return };
        let up = members.table.is_other_up(peer);
        let peer = self.push_peer(cx, members, peer);
        let skipped = batch.iter().take_while(|index| !up || !self.needs(cx, **index, &peer)).count();
        self.push_queue.advance(skipped);
    }

    /// Takes one datagram from the budget for rumors. Returns `false` if this budget, or one of the hard limits on all
    /// traffic, does not permit it.
    fn spend_on_push(&mut self, cx: &mut Context, is_near: bool) -> bool {
        let first = self.push_queue.next().and_then(|(_, batch)| batch.first());
        let is_stream =
            is_near && first.is_some_and(|at| self.origins.get(self.store.get(*at).origin).links.is_stream());
        if self.speedup.take_prepaid(cx, is_stream) {
            return true;
        }
        let now = cx.now();
        let most = cx.params.max_datagram as u32;
        let covered = cx.has_budget() && self.budgets.bytes.covers(now, most) && self.budgets.datagrams.covers(now, 1);
        if covered {
            self.budgets.datagrams.take(now, 1);
        }
        if is_stream {
            self.speedup.note_charge(cx, covered);
        }
        covered
    }

    /// Writes new rumors that have to be forwarded to the receiver, as many as fit.
    pub(crate) fn write_push(
        &mut self,
        cx: &mut Context,
        members: &Members,
        receiver: MemberSlot,
        writer: &mut Writer<'_>,
    ) {
        let now = cx.now();
        let Some((_, batch)) = self.push_queue.next() else { return };
        let receiver = self.push_peer(cx, members, receiver);
        debug_assert!(writer.is_empty(), "the rumors are the first section");
        let copied = self.copy_written_rumors(cx, &receiver, batch, writer);
        let (mut rest, mut pushed) = (&batch[usize::from(copied)..], u64::from(copied));
        while !rest.is_empty() {
            pushed += u64::from(writer.push_records(Kind::Rumors, |records| {
                while let [index, later @ ..] = rest {
                    if self.needs(cx, *index, &receiver) {
                        // Ask for reports of duplicates, which prune the links of a steady publisher to a tree. Peers
                        // in other zones are not asked, since each zone gets two copies on purpose.
                        let asks =
                            self.origins.get(self.store.get(*index).origin).links.is_stream() && !receiver.is_far;
                        if !self.wire_rumor(now, *index, asks).add_to(records) {
                            return;
                        }
                    }
                    rest = later;
                }
            }));
            // Skip a rumor that is too long for any datagram to this receiver. Other ones wait for the next datagram.
            let [index, later @ ..] = rest else { break };
            if !writer.note_left_out(SECTION_HEADER + size_of::<RawRumor>() + usize::from(self.store.get(*index).len()))
            {
                break;
            }
            rest = later;
        }
        let handled = batch.len() - rest.len();
        cx.counters.sent_many(Kind::Rumors, pushed);
        cx.counters.rumors_pushed += pushed;
        // Later peers can reuse the encoded rumors if none was left out. Copies for another zone differ, because they
        // never ask for reports of duplicates.
        if let Some((count, records)) = writer.last_records()
            && usize::from(count) == handled
            && !receiver.is_far
        {
            self.push_queue.keep_written_rumors(now, count, records);
        }
        self.push_queue.advance(handled);
    }

    /// Copies the first rumors of `batch` as they were written for an earlier peer, if the receiver needs all of them.
    /// Returns their number.
    fn copy_written_rumors(&self, cx: &Context, receiver: &PushPeer, batch: &[u32], writer: &mut Writer<'_>) -> u8 {
        let Some((count, written)) = self.push_queue.written_rumors(cx.now()) else { return 0 };
        let needs_them =
            receiver.needs_all || batch[..usize::from(count)].iter().all(|at| self.needs(cx, *at, receiver));
        if receiver.is_far || !needs_them {
            return 0;
        }
        writer.push_records(Kind::Rumors, |records| {
            let _fits = records.push_written(count, written);
        })
    }

    /// Returns a retained rumor in its wire form. With `asks`, the receiver sends feedback if it already had the rumor.
    // Inlining saves a seventh of the instructions of `copies` in `benches/instructions.rs`.
    #[inline(always)]
    pub(crate) fn wire_rumor(&self, now: Instant, index: u32, asks: bool) -> Rumor<'_> {
        let entry = self.store.get(index);
        let origin = self.origins.get(entry.origin);
        Rumor {
            id: RumorId { origin: origin.id, boot: origin.boot, sequence: entry.sequence },
            topic: entry.topic,
            class: entry.class,
            age_us: u32::try_from(now.since(entry.published_at).as_micros()).unwrap_or(u32::MAX),
            hops: entry.hops,
            asks,
            payload: self.store.payload(index),
        }
    }

    /// Whether rumors wait and no batch is in progress, so that [`Self::begin_batch`] is due.
    pub(crate) fn needs_batch(&self) -> bool {
        !self.push_queue.has_batch() && !self.push_queue.waiting().is_empty()
    }

    /// Returns the peer that gets the next datagram of the batch, and charges that datagram to the rate limit. Returns
    /// `Continue` if the caller should call again, and `Break(None)` if no rumor waits or a rate limit is reached.
    pub(crate) fn next_push(&mut self, cx: &mut Context, members: &Members) -> ControlFlow<Option<MemberSlot>> {
        if !self.push_queue.has_batch() {
            self.push_now = false;
            return ControlFlow::Break(None);
        }
        let Some((peer, _)) = self.push_queue.next() else {
            self.push_queue.end_batch();
            return ControlFlow::Continue(());
        };
        let turn = self.push_queue.turn();
        self.skip_unneeded(cx, members, peer);
        if !self.push_queue.has_batch() || self.push_queue.turn() != turn {
            // This peer needs no more of the rumors that are being forwarded.
            return ControlFlow::Continue(());
        }
        if members.zones.is_far(peer) && !members.zones.has_budget(cx.now(), peer) {
            // This node's share of the link to the other zone is used up. That zone notices later that it misses these
            // rumors, and requests them.
            cx.counters.rumors_held_back += 1;
            self.push_queue.skip_peer();
            return ControlFlow::Continue(());
        }
        if !self.spend_on_push(cx, !members.zones.is_far(peer)) {
            self.delay_batch(cx);
            return ControlFlow::Break(None);
        }
        ControlFlow::Break(Some(peer))
    }

    /// Returns the present peer of the batch, and the number of rumors that it has yet to get.
    pub(crate) fn push_progress(&self) -> Option<(MemberSlot, usize)> {
        self.push_queue.next().map(|(peer, batch)| (peer, batch.len()))
    }

    /// Keeps a rumor that exceeds the path MTU from blocking the queue. Skips it if [`Self::push_progress`] is still
    /// `before` after an attempt to write a datagram. The peer requests the rumor if longer datagrams turn out to reach
    /// it.
    pub(crate) fn skip_if_stuck(&mut self, before: Option<(MemberSlot, usize)>) {
        if self.push_progress() == before {
            debug_assert!(false, "rumors that are too long were skipped");
            self.push_queue.advance(1);
        }
    }
}

/// The number of peers that are remembered. A node forwards rumors to fewer peers than this.
const PEERS: usize = 128;

/// The peers that have said how many event loops they have.
///
/// This is a direct-mapped cache, indexed by boot id. After a collision, rumors for the displaced peer go to its first
/// event loop, which passes them on and announces the number of loops again.
#[derive(Debug)]
pub struct PeerLoops {
    /// The highest number of event loops that any peer has announced.
    most: u8,
    peers: [(BootId, u8); PEERS],
}

impl PeerLoops {
    /// Creates an empty list: all peers count as having one event loop.
    pub const fn new() -> Self {
        Self { most: 1, peers: [(BootId::from_u64(0), 1); PEERS] }
    }

    /// Notes how many event loops an instance of a peer has.
    pub fn note(&mut self, boot: BootId, loops: u8) {
        self.most = self.most.max(loops);
        self.peers[boot.as_u64() as usize % PEERS] = (boot, loops);
    }

    /// Returns the number of event loops of a peer, as far as it is known.
    pub fn get(&self, boot: BootId) -> u8 {
        let (peer, loops) = self.peers[boot.as_u64() as usize % PEERS];
        if peer == boot { loops } else { 1 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_later_peer_may_replace_an_earlier_one() {
        let [a, b, c] = [5, 5 + PEERS as u64, 6].map(BootId::from_u64);
        let mut loops = PeerLoops::new();
        loops.note(a, 1);
        loops.note(a, 4);
        loops.note(c, 2);
        assert_eq!((loops.get(a), loops.get(b), loops.get(c)), (4, 1, 2));
        loops.note(b, 3);
        assert_eq!((loops.get(a), loops.get(b), loops.get(c)), (1, 3, 2));
    }
}
