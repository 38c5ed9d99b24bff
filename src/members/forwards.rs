//! Shorthands for the other components: each method passes a call on to one field of [`Members`].

use core::net::SocketAddr;

use crate::bounded::MemberSlot;
use crate::context::{Context, Message, Named, Outgoing, Receiver, Sender};
use crate::events::MemberRef;
use crate::members::Members;
use crate::members::join::walk_progress::MemberListWalk;
use crate::members::table::MemberView;
use crate::types::{BootId, DropReason, Incarnation, NodeId, Rng, Span};
use crate::wire::{RawClaim, RawPageRequest, State, Writer};

impl Members {
    pub(crate) fn outgoing(&self, slot: MemberSlot, message: Message) -> Outgoing {
        self.table.outgoing(slot, message)
    }

    pub(crate) fn resolve(&self, receiver: Receiver) -> (Option<MemberSlot>, Option<BootId>) {
        self.table.resolve(receiver)
    }

    pub(crate) fn peer_at(&self, slot: MemberSlot) -> (MemberSlot, BootId) {
        self.table.peer_at(slot)
    }

    pub(crate) fn present_slot(&self, sender: &Sender) -> Option<MemberSlot> {
        self.table.present_slot(sender)
    }

    pub(crate) fn is_member(&self, sender: &Sender) -> bool {
        self.table.is_member(sender)
    }

    pub(crate) fn is_other_up(&self, slot: MemberSlot) -> bool {
        self.table.is_other_up(slot)
    }

    pub(crate) fn travel_time(&self, slot: MemberSlot) -> Option<Span> {
        self.table.travel_time(slot)
    }

    pub(crate) fn equals_entry(&self, raw: &RawClaim) -> bool {
        self.table.equals_entry(raw)
    }

    pub(crate) fn named(&self, member: NodeId) -> Named {
        self.table.named(member)
    }

    pub(crate) fn entry(&self, slot: MemberSlot) -> MemberView<'_> {
        self.table.entry(slot)
    }

    pub(crate) fn member_ref(&self, cx: &Context, slot: MemberSlot) -> MemberRef {
        self.table.member_ref(cx, slot)
    }

    pub(crate) fn warn_when_texts_fill(&self, cx: &mut Context, before: u32) {
        self.table.warn_when_texts_fill(cx, before)
    }

    pub(crate) fn up_count(&self) -> u32 {
        self.roster.up_count()
    }

    pub(crate) fn may_be_half_of_a_cluster(&self) -> bool {
        self.roster.may_be_half_of_a_cluster()
    }

    pub(crate) fn is_far(&self, slot: MemberSlot) -> bool {
        self.zones.is_far(slot)
    }

    pub(crate) fn is_unreachable(&self, slot: MemberSlot) -> bool {
        self.zones.is_unreachable(slot)
    }

    pub(crate) fn far_timeout(&self, slot: MemberSlot) -> Span {
        self.zones.far_timeout(slot)
    }

    pub(crate) fn ack_timeout(&self, cx: &Context, slot: MemberSlot) -> Span {
        self.topology().ack_timeout(cx, slot)
    }

    pub(crate) fn random_in_zone_of(&self, rng: &mut Rng, slot: MemberSlot) -> Option<MemberSlot> {
        self.topology().random_in_zone_of(rng, slot)
    }

    pub(crate) fn shown_state(&self, slot: MemberSlot) -> State {
        self.topology().shown_state(slot)
    }

    pub(crate) fn is_reachable(&self, slot: MemberSlot) -> bool {
        self.topology().is_reachable(slot)
    }

    pub(crate) fn reachable_count(&self) -> u32 {
        self.topology().reachable_count()
    }

    pub(crate) fn has_unlisted_absences(&self, cx: &Context) -> bool {
        self.absences.has_unlisted(cx)
    }

    pub(crate) fn begin_listing(&mut self, cx: &mut Context) {
        self.exchange.begin_listing(cx)
    }

    pub(crate) fn write_wants(&mut self, cx: &mut Context, writer: &mut Writer<'_>) {
        self.exchange.write_wants(cx, writer)
    }

    pub(crate) fn begin_recall(&mut self, cx: &Context) {
        self.join.begin_recall(cx);
    }

    pub(crate) fn end_refused_membership(&mut self, cx: &mut Context) -> Option<SocketAddr> {
        self.admission.end_refused_membership(cx)
    }

    pub(crate) fn send_hellos_to_wanted(&mut self, cx: &mut Context) {
        self.join.send_hellos_to_wanted(cx)
    }

    pub(crate) fn want_again(&mut self, addr: SocketAddr) {
        self.join.want_again(addr)
    }

    pub(crate) fn send_hello_to_namesake(&mut self, cx: &mut Context) {
        self.join.send_hello_to_namesake(cx)
    }

    pub(crate) fn send_hellos_soon(&mut self, cx: &mut Context) {
        self.join.send_hellos_soon(cx)
    }

    pub(crate) fn send_hellos_rarely(&mut self, cx: &mut Context) {
        self.join.send_hellos_rarely(cx)
    }

    pub(crate) fn may_found(&self, cx: &Context) -> bool {
        self.join.may_found(cx)
    }

    pub(crate) fn note_other_joiner(&mut self, cx: &mut Context) {
        self.join.note_other_joiner(cx)
    }

    pub(crate) fn forget_silent_seeds(&mut self, cx: &mut Context) {
        self.join.forget_silent_seeds(cx)
    }

    pub(crate) fn review_join_targets(&mut self, cx: &Context) {
        self.join.review_join_targets(cx)
    }

    pub(crate) fn request_pages(&mut self, cx: &mut Context, walk: MemberListWalk) {
        self.join.request_pages(cx, walk)
    }

    pub(crate) fn rank_against(&self, cx: &Context, boot: BootId) -> u64 {
        self.join.rank_against(cx, boot)
    }

    pub(crate) fn on_page_request(
        &mut self,
        cx: &mut Context,
        sender: Sender,
        raw: &RawPageRequest,
    ) -> Result<(), DropReason> {
        self.join.on_page_request(cx, sender, raw)
    }

    pub(crate) fn reads_old_datagrams(&self, cx: &Context) -> bool {
        self.pauses.reads_old_datagrams(cx)
    }

    pub(crate) const fn has_updates_to_push(&self) -> bool {
        self.push.is_waiting()
    }

    pub(crate) fn write_ping_request(
        &self,
        cx: &mut Context,
        (target, nonce, budget): (MemberSlot, u32, Span),
        writer: &mut Writer<'_>,
    ) {
        self.table.write_ping_request(cx, (target, nonce, budget), writer)
    }

    pub(crate) fn write_death_notice(
        &self,
        cx: &mut Context,
        outgoing: &Outgoing,
        subject: NodeId,
        at: Incarnation,
        writer: &mut Writer<'_>,
    ) {
        self.table.write_death_notice(cx, outgoing, subject, at, writer)
    }
}
