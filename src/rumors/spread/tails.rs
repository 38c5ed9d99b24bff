//! Tail loss probes, as in TCP (RFC 8985): shows the end of an urgent stream to the members that get it from this node.
//!
//! A member notices a lost rumor when the next one arrives. If none follows soon, this node sends it a digest instead.
//! A second one follows, because the first may be lost too. A dense stream needs none.

use arrayvec::ArrayVec;

use crate::bounded::{MemberSlot, OriginSlot};
use crate::context::{Context, Message, Timer};
use crate::members::Members;
use crate::rumors::Rumors;
use crate::rumors::origins::Origin;
use crate::types::Span;
use crate::wire::{Kind, RawDigest, Writer};

/// The maximum number of streams that wait for probes. Their digests fit one datagram. Further streams are shown only
/// in gossip rounds.
const STREAMS_MAX: usize = 32;
/// The maximum number of members that get a probe at once.
const PEERS_MAX: usize = 16;
/// The time of each probe after the last rumor, in [quiet times](quiet_time).
const PROBES_AFTER: [u32; 2] = [1, 2];
/// The [quiet time](quiet_time) is a gossip interval divided by this number.
const QUIET_PART: u32 = 64;
/// Probes are sent only while the rate limit for rumors has saved up the datagrams of a second divided by this number.
/// That is about half of what it can save, so probes never delay a rumor.
const RESERVE_PART: u32 = 25;

/// Returns the pause in a stream after which its end is shown. No timeout of a request is shorter.
pub(crate) fn quiet_time(cx: &Context) -> Span {
    cx.params.gossip_interval / QUIET_PART
}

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
        let Self { tails: Tails { waiting, shown }, origins, budgets, .. } = self;
        let mut peers = ArrayVec::<MemberSlot, PEERS_MAX>::new();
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
                if !peers.contains(&slot) {
                    let _fits = peers.try_push(slot);
                }
            }
            record.probes_left > 0
        });
        if !waiting.is_empty() {
            // Streams that pause shortly after each other share datagrams.
            cx.arm(Timer::StreamTails, next.max(now + quiet / 2));
        }
        let reserve = cx.params.datagrams_per_second / RESERVE_PART;
        for slot in peers {
            // While a rate limit delays the push, a digest would overtake the rumors that it shows.
            let is_idle = !cx.is_armed(Timer::RumorPush) && cx.has_budget() && budgets.datagrams.covers(now, reserve);
            if is_idle && cx.try_push(members.table.outgoing(slot, Message::StreamTails)) {
                budgets.datagrams.take(now, 1);
            }
        }
    }

    /// Writes a probe: the digests of the streams that have paused, and that the receiver gets from this node.
    pub(crate) fn write_tails(
        &mut self,
        cx: &mut Context,
        members: &Members,
        receiver: MemberSlot,
        writer: &mut Writer<'_>,
    ) {
        for origin in self.tails.shown.clone() {
            let is_wanted = self.origins.at(origin).is_some_and(|record| is_child(members, record, receiver));
            if is_wanted && self.sends_digests_of(cx, members, origin) {
                let digest = RawDigest::new(&self.digest_of(cx, origin));
                cx.put(writer, Kind::RumorDigests, &digest);
            }
        }
    }
}
