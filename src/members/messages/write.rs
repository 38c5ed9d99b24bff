//! Writes the content of membership messages: pings, ping requests, cookies, listings, death notices and profiles.

use crate::bounded::MemberSlot;
use crate::context::{Context, Message, Outgoing};
use crate::members::Members;
use crate::members::admission::applicants::NOT_ADMITTED;
use crate::members::join::walk_progress::MEMBER_LIST_END;
use crate::members::repair::listings::{fits_listing, halves, listing_room};
use crate::members::table::{Introduction, LOCAL_SLOT, Table};
use crate::members::updates::queue::UpdatePriority;
use crate::types::{BootId, Incarnation, NodeId, Phase, Span};
use crate::wire::{
    Claim, Cookie, Held, Kind, RawClaim, RawCookie, RawListing, RawPing, RawPingRequest, SeedStatus, State, Writer,
};

/// One in this many pings carries this node's profile, if the receiver keeps asking who this node is and so seems to
/// have a full table. That is enough to notice when it has room again.
const PROFILE_ONE_IN: u64 = 16;

impl Table {
    pub(crate) fn write_ping_request(
        &self,
        cx: &mut Context,
        (target, nonce, budget): (MemberSlot, u32, Span),
        writer: &mut Writer<'_>,
    ) {
        let member = self.get(target);
        let request = RawPingRequest::new(member.id, member.boot.tag(), nonce, budget);
        cx.put(writer, Kind::PingRequest, &request);
    }

    /// Writes a claim that the receiver was declared dead at the incarnation `at`.
    pub(crate) fn write_death_notice(
        &self,
        cx: &mut Context,
        outgoing: &Outgoing,
        subject: NodeId,
        at: Incarnation,
        writer: &mut Writer<'_>,
    ) {
        let (_, boot) = self.resolve(outgoing.receiver);
        let Some(boot) = boot.map(BootId::short) else { return };
        let claim = Claim { subject, incarnation: at, state: State::Dead, accuser: cx.me.id.tag(), boot };
        cx.put(writer, Kind::Claims, &RawClaim::new(&claim));
    }
}

impl Members {
    /// Writes a ping. `unknown` is set if the receiver may not know this node. Then the profile of this node follows.
    pub(crate) fn write_ping(
        &mut self,
        cx: &mut Context,
        outgoing: &Outgoing,
        nonce: u32,
        unknown: bool,
        writer: &mut Writer<'_>,
    ) {
        cx.put(writer, Kind::Ping, &RawPing { nonce: nonce.into() });
        let (slot, _) = self.table.resolve(outgoing.receiver);
        let seems_full = slot.is_some_and(|slot| self.table.get(slot).introduction == Introduction::InVain);
        // Members that lack this node ignore its ping requests. That worsens its health, and so makes its pings rare.
        let one_in = (PROFILE_ONE_IN / u64::from(self.health.factor())).max(1);
        if unknown && (!seems_full || cx.me.counter.is_multiple_of(one_in)) {
            self.write_own_profile(cx, writer);
        }
    }

    /// Adds this node's own profile, for a receiver that may not know it yet. Does nothing while this node is joining
    /// or leaving.
    pub(crate) fn write_own_profile(&mut self, cx: &mut Context, writer: &mut Writer<'_>) {
        if cx.phase() == Phase::Joined {
            let claim = self.table.get(LOCAL_SLOT).claim();
            if self.table.profile(LOCAL_SLOT, claim).write(writer) {
                cx.counters.sent_one(Kind::Profiles);
                // Count this transmission if the same profile waits in the update queue.
                self.gossip.note_sent(LOCAL_SLOT, self.sends(cx), UpdatePriority::Refutation);
            }
        }
    }

    /// Writes the answer to a hello of the node `asker`. The answer shows whether that node can join through this one,
    /// and in which state this node last knew a member with that name.
    pub(crate) fn write_cookie(
        &mut self,
        cx: &mut Context,
        last_logged_generation: impl FnOnce() -> Option<u32>,
        outgoing: &Outgoing,
        (nonce, asker, status): (u64, NodeId, SeedStatus),
        has_import: bool,
        writer: &mut Writer<'_>,
    ) {
        let now = cx.now();
        let (_, boot) = self.table.resolve(outgoing.receiver);
        let Some(boot) = boot else { return };
        // A member's log of keys can outlast all other records of it. The joiner would not receive an empty log, so the
        // cookie reports the log's generation.
        let of_log = || {
            let incarnation = Incarnation::new(last_logged_generation()?, 0);
            Some(Held { incarnation, boot: Held::NO_BOOT, state: State::Dead, addr: None })
        };
        let is_refusal = status == SeedStatus::Full && self.refusals.is_refused(cx, &self.table, asker, boot);
        let cookie = Cookie {
            nonce,
            cookie: self.join.cookies.make(now, outgoing.to, boot),
            uptime_ms: cx.uptime().as_millis(),
            is_ready: cx.life.ready_status() == crate::wire::ReadyStatus::Ready,
            status,
            held: self.join.last_known(&self.table, &self.forgotten, asker).or_else(of_log),
            members: if is_refusal { NOT_ADMITTED } else { self.roster.up_count() },
            end: MEMBER_LIST_END,
            observed: outgoing.to,
        };
        cx.put(writer, Kind::Cookie, &RawCookie::new(&cookie).with_import(has_import));
    }

    /// Writes the claims about all members whose ids are in a range. If they have ceased to fit into one datagram
    /// since the message was queued, another one with the upper part of the range is queued, if the budget permits it.
    pub(crate) fn write_listing(
        &mut self,
        cx: &mut Context,
        outgoing: &Outgoing,
        (first, mut last): (NodeId, NodeId),
        writer: &mut Writer<'_>,
    ) {
        let now = cx.now();
        let requested_last = last;
        let room = listing_room(writer.datagram_len() - self.seal_len());
        while !fits_listing(&self.table, (first, last), room) {
            [(_, last), _] = halves((first, last));
        }
        cx.put(writer, Kind::Listing, &RawListing::new(first, last));
        for slot in self.table.range(first, last) {
            let claim = self.claim_to_send(slot, 0);
            let written = writer.extend(Kind::Listing, &RawClaim::new(&claim));
            debug_assert!(written, "room was counted");
        }
        if last < requested_last && cx.budgets.repair.spend(now, 1) {
            let first = NodeId::from_u64(last.as_u64() + 1);
            let queued =
                cx.push_answer(Outgoing { message: Message::Listing { first, last: requested_last }, ..*outgoing });
            cx.counters.budget_held += u64::from(!queued);
        }
    }

    /// Writes the profile of the member in `slot`, unless the member was forgotten in the meantime.
    pub(crate) fn write_held_profile(&mut self, cx: &mut Context, slot: MemberSlot, writer: &mut Writer<'_>) {
        if self.table.at(slot).is_some() && self.table.profile(slot, self.claim_to_send(slot, 0)).write(writer) {
            cx.counters.sent_one(Kind::Profiles);
        }
    }
}
