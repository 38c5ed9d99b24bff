//! Resolves the senders and receivers of membership messages, and writes their content. The layouts are in
//! `src/wire/sections`, except for the [extensions](crate::internals::extensions) here.

pub mod counter_seen;
pub(crate) mod departures;
pub mod keys_kept;
pub mod padding;

use core::net::SocketAddr;

use crate::bounded::MemberSlot;
use crate::context::{Context, Message, Outgoing, Sender};
use crate::members::Members;
use crate::members::admission::NOT_ADMITTED;
use crate::members::introductions::send_whois;
use crate::members::join::walk::MEMBER_LIST_END;
use crate::members::probes::nonce::{self, Nonce, ProbeStep};
use crate::members::repair::anti_entropy::{fits_listing, halves, listing_room};
use crate::members::table::{Introduction, LOCAL_SLOT, Table};
use crate::members::updates::queue::UpdatePriority;
use crate::types::{BootId, DropReason, Incarnation, NodeId, Phase, Span};
use crate::wire::{
    Claim, Cookie, Datagram, Held, Kind, RawClaim, RawCookie, RawListing, RawNack, RawPing, RawPingRequest, Sections,
    SeedStatus, State, Writer,
};

/// One in this many pings carries this node's profile, if the receiver keeps asking who this node is and so seems to
/// have a full table. That is enough to notice when it has room again.
const PROFILE_ONE_IN: u64 = 16;

/// Identifies the sender of a datagram, and notes that it is alive.
impl Members {
    /// Notes an authentic datagram of a member. This is the strongest proof that the member is alive.
    pub(crate) fn note_datagram(&mut self, cx: &mut Context, slot: MemberSlot, counter: u64) {
        debug_assert_ne!(slot, LOCAL_SLOT, "this node's own datagrams are dropped");
        let now = cx.now();
        let silent_for = now.since(self.table.get(slot).heard_at);
        self.table.note_heard(slot, now);
        let member = self.table.get_mut(slot);
        self.heard_anybody_at = now;
        self.join.names.rank.note_heard(now);
        if counter >> 32 > member.counter >> 32 {
            // The other event loops need the upper half too.
            self.changed.insert(slot);
        }
        member.counter = member.counter.max(counter);
        if member.state == State::Dead && silent_for > cx.params.ack_prior {
            // The member is alive although it was declared dead. The ping carries that claim, so that it can refute.
            self.probe(cx, slot);
        }
    }

    /// Sends the sender the profile of the other instance that the table holds under its name. The sender must then
    /// take a higher generation, unless it has one already.
    pub(crate) fn send_held_profile(&mut self, cx: &mut Context, sender: Sender, slot: MemberSlot) {
        if cx.phase() == Phase::Joined && cx.admit_stranger(sender.addr) {
            let message = Message::HeldProfile { slot };
            cx.push_answer(Outgoing { to: sender.addr, receiver: sender.receiver(), message });
        }
    }

    /// Returns the sender of a datagram and its full 64-bit packet counter. Asks an unknown sender to introduce itself.
    pub(crate) fn identify(
        &mut self,
        cx: &mut Context,
        from: SocketAddr,
        datagram: &Datagram<'_>,
    ) -> Result<(Sender, u64), DropReason> {
        let header = &datagram.header;
        let slot = self.table.find_other(header.sender);
        if let Some(boot) = header.introduced_boot()
            && let Some((_, high)) = header.intro
        {
            let slot = slot.filter(|slot| self.table.get(*slot).boot == boot);
            let counter = (u64::from(high) << 32) | u64::from(header.counter);
            return Ok((Sender { addr: from, id: header.sender, boot, slot }, counter));
        }
        let Some(member) = slot.map(|slot| self.table.get(slot)) else {
            if cx.phase() == Phase::Joining && self.sealer.is_some() && header.receiver.is_none() {
                // This is a whois from a member that lacks the key of this node's hellos.
                self.join.targets.note_unopened(cx, from);
            }
            send_whois(cx, from, datagram);
            return Err(DropReason::UnknownSender);
        };
        if member.boot.tag() != header.boot_tag {
            // The member table holds another instance of the sender. The datagram is from an earlier instance, or from
            // a new one that wrongly assumes that this node knows it.
            send_whois(cx, from, datagram);
            if header.receiver.is_none()
                && let Some(slot) = slot
            {
                // A whois from another instance: the member may have restarted with an empty table.
                self.greetings.greet_successor(cx, &self.table, &self.join.targets, slot);
            }
            return Err(DropReason::SenderOtherLife);
        }
        let counter = member.whole_counter(header.counter);
        Ok((Sender { addr: from, id: header.sender, boot: member.boot, slot }, counter))
    }

    /// Decides whether the sections of an authentic datagram are processed, and notes the datagram if a member sent it.
    pub(crate) fn admit_sender(
        &mut self,
        cx: &mut Context,
        datagram: &Datagram<'_>,
        sender: &Sender,
        counter: u64,
        sections: Sections<'_>,
    ) -> Result<(), DropReason> {
        let (header, len) = (&datagram.header, datagram.len());
        if header.receiver.is_none() && sections.into_iter().any(|section| !section.introduces(header.sender)) {
            return Err(DropReason::Unbound);
        }
        if let Some(slot) = sender.slot {
            self.note_datagram(cx, slot, counter);
            if self.zones.is_any_known() {
                self.note_received_from(cx, slot, len);
            }
        } else if self.may_be_of_other_cluster(cx, sender, header.receiver.is_some(), sections) {
            return Err(DropReason::UnknownSender);
        }
        self.join.cluster_has_state |= header.state != 0;
        Ok(())
    }
}

/// Finds the receiver of a queued message.
impl Members {
    /// Whether a member may not know this node: it has asked for an introduction (a whois), or this node has only just
    /// joined and the member has not acked yet. Datagrams to it then carry the full boot id, and pings carry the
    /// profile. To keep pings short, this ends once all should know of the join: a member that missed it sends a whois.
    ///
    /// It does not end if this node's packet counter has an upper half. The member cannot guess that, and if its own
    /// counter is as high, this node cannot verify its whois either.
    pub(crate) fn may_be_unknown_to(&self, cx: &Context, slot: MemberSlot) -> bool {
        let member = self.table.get(slot);
        member.needs_introduction()
            || !member.has_acked && (cx.now() < self.join.known_from || cx.last_packet_counter() >> 32 > 0)
    }
}

/// Passes each ack and nack to the mechanism that has sent the request, which the [nonce] shows.
impl Members {
    /// Handles an ack. Its nonce shows which ping, ping request or leave message it answers. Returns whether it
    /// belongs to fast suspicion.
    pub(crate) fn take_ack(&mut self, cx: &mut Context, sender: Sender, nonce: u32) -> bool {
        let Some(slot) = sender.slot else { return false };
        self.note_answer_from(cx, slot);
        if self.on_leave_ack(cx, slot, nonce) {
            return false;
        }
        if nonce == nonce::FOR_UPDATES {
            // The ping with this nonce was sent only to fetch updates, which have arrived with this ack.
            return false;
        }
        match nonce::decode(nonce) {
            Nonce::Probe(index, step) => self.on_probe_ack(cx, slot, index, step, nonce),
            Nonce::Relay(index) => self.on_relay_ack(cx, slot, index, nonce),
            Nonce::SelfPing(index) => self.reachability.on_answer(cx, &self.table, sender, index, Ok(())),
            Nonce::PaddedPing(number) => self.on_path_ack(cx, slot, number),
            Nonce::Fast => self.on_fast_ack(cx, slot, nonce),
        }
        nonce::is_fast(nonce)
    }

    /// Handles the nack of a helper, or of a member that was asked to ping this node itself.
    pub(crate) fn on_nack(&mut self, cx: &mut Context, sender: Sender, raw: &RawNack) {
        let nonce = raw.nonce.get();
        let (Some(slot), Some(reason)) = (sender.slot, raw.reason()) else { return };
        match nonce::decode(nonce) {
            Nonce::Probe(index, ProbeStep::Helpers) => self.on_probe_nack(cx, slot, index, nonce, reason),
            Nonce::SelfPing(index) => self.reachability.on_answer(cx, &self.table, sender, index, Err(reason)),
            Nonce::Fast => self.on_fast_nack(cx, nonce, reason),
            Nonce::Probe(_, ProbeStep::Direct(_)) | Nonce::Relay(_) | Nonce::PaddedPing(_) => {}
        }
    }
}

/// The fields of a cookie that the members cannot derive from their own data when they write it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct HelloAnswer {
    /// The nonce of the hello.
    pub nonce: u64,
    /// The node that has sent the hello.
    pub asker: NodeId,
    pub status: SeedStatus,
    /// Whether an import has made counters in this cluster.
    pub has_import: bool,
}

impl Table {
    pub(crate) fn write_ping_request(
        &self,
        cx: &mut Context,
        target: MemberSlot,
        nonce: u32,
        budget: Span,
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
        let slot = self.table.slot_of(outgoing.receiver);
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
        answer: HelloAnswer,
        writer: &mut Writer<'_>,
    ) {
        let HelloAnswer { nonce, asker, status, has_import } = answer;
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
            is_founder: self.join.is_founder,
            status,
            held: self.former.held(&self.table, asker).or_else(of_log),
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
        first: NodeId,
        mut last: NodeId,
        writer: &mut Writer<'_>,
    ) {
        let now = cx.now();
        let requested_last = last;
        let room = listing_room(writer.datagram_len() - self.seal_len());
        while !fits_listing(&self.table, first, last, room) {
            [(_, last), _] = halves(first, last);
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
