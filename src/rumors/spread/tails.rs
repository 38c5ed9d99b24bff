//! Tail loss probes, as in TCP (RFC 8985): shows the end of an urgent stream to the members that get it from this node.
//!
//! A member notices a lost rumor when the next one arrives. If none follows soon, this node sends it a digest instead.
//! A second one follows, because the first may be lost too. A dense stream needs none.

use arrayvec::ArrayVec;

use crate::bounded::{MemberSlot, OriginSlot};
use crate::context::{Context, Message, Timer};
use crate::members::Members;
use crate::rumors::Rumors;
use crate::rumors::flow::links::Peer;
use crate::rumors::flow::quiet_time;
use crate::rumors::origins::Origin;
use crate::wire::{Kind, RawDigest, Writer};

/// The maximum number of streams that wait for probes. Their digests fit one datagram. Further streams are shown only
/// in gossip rounds.
const STREAMS_MAX: usize = 32;
/// The maximum number of members that get a probe at once.
const PEERS_MAX: usize = 16;
/// The time of each probe after the last rumor, in [quiet times](quiet_time).
const PROBES_AFTER: [u32; 2] = [1, 2];
/// Probes are sent only while the rate limit for rumors has saved up the datagrams of a second divided by this number.
/// That is about half of what it can save, so probes never delay a rumor.
const RESERVE_PART: u32 = 25;

/// The urgent streams that this node has just forwarded.
#[derive(Debug, Default)]
pub(crate) struct Tails {
    /// The origins whose [`Origin::probes_left`] is not 0.
    waiting: ArrayVec<OriginSlot, STREAMS_MAX>,
    /// The origins that the probes in the outbox show.
    shown: ArrayVec<OriginSlot, STREAMS_MAX>,
}

impl Tails {
    /// Notes that an urgent rumor of a stream is being forwarded. `record` is the origin at the slot `origin`.
    pub fn note_push(&mut self, cx: &mut Context, origin: OriginSlot, record: &mut Origin) {
        if record.probes_left > 0 || self.add(cx, origin) {
            record.probes_left = PROBES_AFTER.len() as u8;
        }
    }

    fn add(&mut self, cx: &mut Context, origin: OriginSlot) -> bool {
        let is_added = cx.params.rumor_digests && self.waiting.try_push(origin).is_ok();
        if is_added && !cx.is_armed(Timer::StreamTails) {
            cx.arm(Timer::StreamTails, cx.now() + quiet_time(cx));
        }
        is_added
    }
}

/// Whether this node pushes a stream to the member at `slot`, which does not send it the stream itself.
fn is_child(members: &Members, record: &Origin, slot: MemberSlot) -> bool {
    let is_below = record.links.is_eager(slot) && record.links.parent() != Some(slot);
    is_below && members.table.is_other_up(slot) && members.table.get(slot).id != record.id
}

impl Rumors {
    /// Queues a probe for each member that gets a stream which has paused.
    pub(crate) fn on_tails_timer(&mut self, cx: &mut Context, members: &Members) {
        let (now, quiet) = (cx.now(), quiet_time(cx));
        let Self { tails: Tails { waiting, shown }, origins, budgets, flow, .. } = self;
        let mut peers = ArrayVec::<Peer, PEERS_MAX>::new();
        let mut next = now + quiet;
        shown.clear();
        waiting.retain(|origin| {
            if origins.at(*origin).is_none_or(|record| record.probes_left == 0) {
                return false;
            }
            let record = origins.get_mut(*origin);
            let due = record.last_arrival + quiet * PROBES_AFTER[PROBES_AFTER.len() - usize::from(record.probes_left)];
            if now < due {
                next = next.min(due);
                return true;
            }
            record.probes_left -= 1;
            shown.push(*origin);
            for slot in record.links.eager_peers().filter(|slot| is_child(members, record, *slot)) {
                let peer = flow.links.peer_for(members, slot, record.id);
                if !peers.contains(&peer) {
                    let _fits = peers.try_push(peer);
                }
            }
            record.probes_left > 0
        });
        if !waiting.is_empty() {
            // Streams that pause shortly after each other share datagrams.
            cx.arm(Timer::StreamTails, next.max(now + quiet / 2));
        }
        let reserve = cx.params.datagrams_per_second / RESERVE_PART;
        for peer @ Peer { slot, event_loop } in peers {
            // While rumors wait on the link, a digest would overtake those that it shows.
            let has_backlog = flow.links.find(peer).is_some_and(|id| flow.links.get(id).has_backlog());
            let is_idle = !has_backlog && cx.has_budget() && budgets.datagrams.covers(now, reserve);
            if is_idle && cx.try_push(members.table.outgoing(slot, Message::StreamTails { event_loop })) {
                budgets.datagrams.take(now, 1);
            }
        }
    }

    /// Writes a probe: the digests of the streams that have paused, and that the receiver gets from this node.
    pub(crate) fn write_tails(&mut self, cx: &mut Context, members: &Members, receiver: Peer, writer: &mut Writer<'_>) {
        for origin in self.tails.shown.clone() {
            let is_wanted = self.origins.at(origin).is_some_and(|record| {
                is_child(members, record, receiver.slot)
                    && self.flow.links.peer_for(members, receiver.slot, record.id) == receiver
            });
            if is_wanted && self.sends_digests_of(cx, members, origin) {
                let digest = RawDigest::new(&self.digest_of(cx, origin));
                cx.put(writer, Kind::RumorDigests, &digest);
            }
        }
    }
}
