//! Finds missing rumors by their digests, requests them, and reports those that are lost.
//!
//! | mechanism | decides | connected in |
//! |---|---|---|
//! | `before_join` | which missing rumors predate this node's join, and when a loss is reported | `pages`, `missing` |
//! | `walk` | when the digests of all origins are fetched from a peer | `pages` |
//! | `holes` | when the rumors that are missing from a stream are requested | `missing` |
//! | `EndRounds` | when the last sequence numbers of departed origins are gossiped | `ends` |
//!
//! Each mechanism owns its data, and knows neither [`Rumors`] nor another mechanism. This file has the connections that
//! are a single call, and the size and the waits of requests. `missing`, `closing`, `digests`, `room` and `supply` work on
//! the table of origins and on the store.

pub(super) mod before_join;
pub(super) mod closing;
mod digests;
pub(super) mod ends;
pub(super) mod holes;
pub(super) mod missing;
mod pages;
mod room;
mod supply;
pub(super) mod walk;

use super::Rumors;
use super::messages::rumor_start::{RawRumorStart, StartRequest};
use crate::bounded::MemberSlot;
use crate::context::{Context, Sender};
use crate::members::Members;
use crate::rumors::origins::{Origin, Waits};
use crate::types::Span;
use crate::wire::Writer;

impl Rumors {
    pub(crate) fn write_start_request(
        &self,
        cx: &Context,
        members: &Members,
        request: &StartRequest,
        writer: &mut Writer<'_>,
    ) {
        self.before_join.write_request(cx, members, &self.origins, request, writer);
    }

    pub(crate) fn on_start_answer(
        &mut self,
        cx: &mut Context,
        members: &Members,
        sender: Sender,
        answer: &RawRumorStart,
    ) {
        self.before_join.on_answer(cx, members, &mut self.origins, sender, answer);
    }
}

/// A request asks for about this many batches of an origin at most.
const REQUESTED_BATCHES: u64 = 256;
/// The longest wait before the next request for an origin's missing rumors, in gossip intervals.
const LONGEST_WAIT_INTERVALS: u32 = 64;

/// Returns the inputs of the backoff after a request for missing rumors to the member at `slot`.
///
/// The first wait follows the round-trip time to the member, but takes at least an eighth and at most half of a gossip
/// interval. It can be shorter than the wait for an ack, because an unnecessary request only costs a second copy of
/// some rumors. Not so if all members are busy: then it grows by twice their `queue`.
fn waits_for(cx: &Context, members: &Members, slot: Option<MemberSlot>, queue: Span) -> Waits {
    let interval = cx.params.gossip_interval;
    let [floor, prior, ceiling] = [8, 4, 2].map(|part| interval / part);
    let first = slot.map_or(prior, |slot| members.table.contact(slot).rtt.timeout(floor, prior, ceiling));
    let round_trip = slot.map_or(Span::ZERO, |slot| {
        // An event loop that handles only rumors sends no pings, and never learns the round-trip time to a zone.
        let prior = match members.zones.far_timeout(slot) {
            Span::ZERO if members.zones.is_far(slot) => cx.params.ack_ceiling,
            of_zone => of_zone,
        };
        members.table.contact(slot).rtt.timeout(Span::ZERO, prior, cx.params.ack_ceiling)
    });
    Waits { first: first + queue * 2, repeats: 0, round_trip, longest: interval * LONGEST_WAIT_INTERVALS }
}

/// Returns how many rumors count as one batch in requests for an origin's rumors. A request stays within the window.
fn batch_len(cx: &Context, record: &Origin) -> u64 {
    u64::from(record.batch_len).min(u64::from(cx.params.limits.rumor_window) / REQUESTED_BATCHES).max(1)
}
