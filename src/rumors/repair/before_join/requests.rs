//! Sends start requests, and processes their answers. `supply` answers those of other members.

use core::num::NonZeroU64;

use super::BeforeJoin;
use super::time::tolerated_delay;
use crate::bounded::{MemberSlot, OriginSlot};
use crate::context::{Context, Sender};
use crate::members::{LOCAL_SLOT, Members};
use crate::rumors::messages::rumor_start::{RawRumorStart, RawRumorStartRequest, StartRequest};
use crate::rumors::origins::{Origins, Start};
use crate::rumors::repair::limits::waits_for;
use crate::types::Span;
use crate::wire::{Digest, Kind, RawRumorIds, RumorIds, Writer};

/// After each this many requests without a timely answer, a node waits one more ack timeout for the next answer.
const QUESTIONS_PER_PATIENCE: u8 = 16;

/// Returns the time within which a member usually answers.
fn usual_patience(cx: &Context, members: &Members, slot: MemberSlot) -> Span {
    members.ack_timeout(cx, slot).max(waits_for(cx, members, Some(slot)).round_trip)
}

/// Asks the member at `slot` which rumors of an origin predate this node's join, because its digest shows that it
/// lacks the first missing one. Asks the origin too, if it is up.
pub fn ask_for_start(
    cx: &mut Context,
    members: &Members,
    origins: &Origins,
    origin: OriginSlot,
    slot: MemberSlot,
    digest: &Digest,
) {
    let record = origins.get(origin);
    let supplied_after = if digest.kept > 0 { digest.complete.checked_sub(u64::from(digest.kept)) } else { None };
    let request = StartRequest { origin, receiver: slot, supplied_after: supplied_after.and_then(NonZeroU64::new) };
    // If the outbox is full, the next digest causes another request.
    let _queued = cx.try_push(members.table.outgoing(slot, request.into()));
    if !record.is_up(cx, members) {
        return;
    }
    let of_origin = members.table.find(record.id).filter(|other| *other != slot && *other != LOCAL_SLOT);
    if let Some(receiver) = of_origin {
        let request = StartRequest { origin, receiver, supplied_after: None };
        let _queued = cx.try_push(members.table.outgoing(receiver, request.into()));
    }
}

impl BeforeJoin {
    /// Writes a [`RawRumorStartRequest`]. Also requests the first rumor that the receiver can supply: its age may give
    /// the answer.
    pub fn write_request(
        &self,
        cx: &mut Context,
        members: &Members,
        origins: &Origins,
        request: &StartRequest,
        writer: &mut Writer<'_>,
    ) {
        let (Some(record), Some(joined)) = (origins.at(request.origin), self.joined) else { return };
        if let Some(base) = request.supplied_after {
            let ids = RumorIds { origin: record.id, boot: record.boot, base: base.get(), which: 1 };
            cx.put(writer, Kind::RumorWants, &RawRumorIds::new(&ids));
        }
        // The request names a relative time, which gets later while it travels. So if this node will wait long for the
        // answer, it names a time before the join.
        let slot = request.receiver;
        let factor = 1 + self.deferred.unanswered(request.origin) / QUESTIONS_PER_PATIENCE;
        let patience = usual_patience(cx, members, slot) * u32::from(factor);
        let lead = members.table.travel_time(slot).unwrap_or_default()
            + patience.saturating_sub(tolerated_delay(cx.params.gossip_interval));
        let ago = joined.elapsed(cx.now()) + lead;
        let written = RawRumorStartRequest::new(record.id, record.boot, ago).write(writer);
        debug_assert!(written, "the datagram is nearly empty");
    }

    /// Processes the answer to a [`RawRumorStartRequest`]. Only the answer of the origin itself is final.
    pub fn on_answer(
        &mut self,
        cx: &mut Context,
        members: &Members,
        origins: &mut Origins,
        sender: Sender,
        answer: &RawRumorStart,
    ) {
        let (id, boot) = answer.request().origin();
        let (Some(slot), Some(joined)) = (sender.slot, self.joined) else { return };
        let Some(origin) = cx.handles(id).then(|| origins.find(id, boot)).flatten() else { return };
        if !joined.fits_answer(cx.now(), cx.params.gossip_interval, answer.request().ago()) {
            cx.counters.late_answers += 1;
            return;
        }
        let record = origins.get_mut(origin);
        if record.start != Start::Known || self.deferred.has(origin) {
            record.note_before_join(answer.sequence());
        }
        if (sender.id, sender.boot.tag()) != (id, boot) {
            return;
        }
        // If the earlier requests were lost and not slow, this one has named a time long before the join.
        let is_too_early = answer.request().ago() > joined.elapsed(cx.now()) + usual_patience(cx, members, slot);
        if !(is_too_early && self.deferred.ask_again(origin)) {
            record.start = Start::Known;
            self.report_deferred(cx, record, origin);
        }
    }
}
