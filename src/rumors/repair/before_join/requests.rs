//! Sends start requests, and processes their answers. `supply` answers those of other members.

use super::time::tolerated_delay;
use super::{BeforeJoin, answering_slot};
use crate::bounded::{MemberSlot, OriginSlot};
use crate::context::{Context, Message, Sender};
use crate::members::Members;
use crate::rumors::messages::rumor_start::{RawRumorStart, RawRumorStartRequest, StartRequest};
use crate::rumors::origins::{Origins, Start};
use crate::rumors::repair::limits::waits_for;
use crate::types::Span;
use crate::wire::{Digest, Writer};

/// After each this many requests without a timely answer, a node waits one more ack timeout for the next answer.
const QUESTIONS_PER_PATIENCE: u8 = 16;

/// Returns the time within which a member usually answers.
fn usual_patience(cx: &Context, members: &Members, slot: MemberSlot) -> Span {
    members.ack_timeout(cx, slot).max(waits_for(cx, members, Some(slot)).round_trip)
}

/// Asks an origin which of its rumors predate this node's join, because the digest of the member at `slot` lacks the first
/// missing one. Also requests the first rumor that this member can supply: its age may give the answer.
pub fn ask_for_start(
    cx: &mut Context,
    members: &Members,
    origins: &Origins,
    origin: OriginSlot,
    slot: MemberSlot,
    digest: &Digest,
) {
    // If the outbox is full, the next digest causes another request.
    if let Some(receiver) = answering_slot(cx, members, origins.get(origin)) {
        let _queued = cx.try_push(members.table.outgoing(receiver, StartRequest { origin, receiver }.into()));
    }
    if digest.kept > 0 {
        let base = digest.complete.saturating_sub(u64::from(digest.kept));
        let _queued = cx.try_push(members.table.outgoing(slot, Message::StreamWants { origin, base, which: 1 }));
    }
}

impl BeforeJoin {
    /// Writes a [`RawRumorStartRequest`].
    pub fn write_request(
        &self,
        cx: &Context,
        members: &Members,
        origins: &Origins,
        request: &StartRequest,
        writer: &mut Writer<'_>,
    ) {
        let (Some(record), Some(joined)) = (origins.at(request.origin), self.joined) else { return };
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

    /// Processes an origin's answer to a [`RawRumorStartRequest`].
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
        let is_of_origin = (sender.id, sender.boot.tag()) == (id, boot) && cx.handles(id);
        let Some(origin) = origins.find(id, boot).filter(|_| is_of_origin) else { return };
        if !joined.fits_answer(cx.now(), cx.params.gossip_interval, answer.request().ago()) {
            cx.counters.late_answers += 1;
            return;
        }
        let record = origins.get_mut(origin);
        if record.start != Start::Known || self.deferred.has(origin) {
            record.note_before_join(answer.sequence());
        }
        // If the earlier requests were lost and not slow, this one has named a time long before the join.
        let is_too_early = answer.request().ago() > joined.elapsed(cx.now()) + usual_patience(cx, members, slot);
        if !(is_too_early && self.deferred.ask_again(origin)) {
            record.start = Start::Known;
            self.report_deferred(cx, record, origin);
        }
    }
}
