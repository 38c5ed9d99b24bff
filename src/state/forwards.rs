//! Passes calls of the node and of the checkpoints on to the one mechanism that answers them. The documentation is
//! there.

use super::States;
use super::disk::Ticket;
use super::join::bootstrap::FirstCopy;
use super::shared::set_elements::Element;
use super::shared::values::{Held, SharedContribution, SharedValue};
use super::store::{LogId, LogWriter, Stamp};
use crate::bounded::{EntrySlot, LogSlot, MemberSlot};
use crate::context::{Context, Message};
use crate::members::Members;
use crate::types::{BootId, Instant, MergeRule, NodeId, Span};
use crate::wire::Writer;

impl States {
    pub(crate) fn write_survey_of_logs(&self, nonce: u32, writer: &mut Writer<'_>) {
        self.survey.write_question_of_logs(nonce, writer);
    }

    pub(crate) fn last_generation_of(&self, owner: NodeId) -> Option<u32> {
        self.store.last_generation_of(owner)
    }

    pub(super) fn stamp_of(&self, slot: EntrySlot) -> Stamp {
        self.store.stamp_of(slot)
    }

    pub(super) fn is_held_back(&self, slot: EntrySlot) -> bool {
        self.store.is_held_back(slot)
    }

    pub(super) fn is_unused(&self, id: LogId) -> bool {
        self.store.is_unused(id)
    }

    pub(super) fn writer_of(&self, log: LogId) -> Option<LogWriter> {
        self.store.writer_of(log)
    }

    pub(super) fn is_stored(&self, ticket: Ticket) -> bool {
        self.kept.as_ref().is_some_and(|kept| kept.is_stored(ticket))
    }

    pub(crate) fn is_snapshot_awaited(&self) -> bool {
        self.kept.as_ref().is_some_and(|kept| kept.is_awaited())
    }

    pub(crate) fn note_not_stored(&mut self) {
        if let Some(kept) = &mut self.kept {
            kept.note_failure();
        }
    }

    pub(crate) fn is_copy_spoiled(&self) -> bool {
        self.store.is_copy_spoiled()
    }

    pub(crate) fn abandon_copy(&mut self) {
        self.store.stop_copy();
    }

    pub(crate) fn add_witness_of_ages(&mut self, id: NodeId, boot: BootId) {
        self.estimates.add_witness(id, boot);
    }

    pub(crate) fn has_estimates(&self) -> bool {
        self.estimates.has_any()
    }

    pub(crate) fn inherit_doubt(&mut self) {
        self.estimates.note_source();
    }

    pub(crate) const fn walks_state(&self) -> bool {
        matches!(self.first_copy, FirstCopy::Walking(_))
    }

    pub(crate) fn checked_peer(&self) -> Option<MemberSlot> {
        self.peer_check.peer()
    }

    pub(crate) fn is_peer_silent(&self, now: Instant, patience: Span) -> bool {
        self.peer_check.is_silent(now, patience)
    }

    pub(crate) fn peer_answered_at(&self) -> Option<Instant> {
        self.peer_check.answered_at()
    }

    pub(crate) fn take_agreed_peer(&mut self) -> Option<BootId> {
        self.peer_check.take_agreed()
    }

    pub(crate) const fn end_peer_check(&mut self) {
        self.peer_check.end();
    }

    pub(super) fn restart_peer_check(&mut self, cx: &Context) {
        self.peer_check.restart(&self.store, cx.me.id);
    }

    pub(crate) const fn repaired_at(&self) -> Instant {
        self.sync.repaired_at()
    }

    #[cfg(feature = "net")]
    pub(crate) const fn agreed_at(&self) -> Instant {
        self.sync.agreed_at()
    }

    pub(crate) fn write_state_fetch(&mut self, cx: &mut Context, members: &Members, writer: &mut Writer<'_>) {
        self.fetching.write(cx, members, &mut self.gaps, writer);
    }

    pub(crate) fn watermark(&self, owner: NodeId, generation: u32) -> u64 {
        self.reader().watermark(owner, generation)
    }

    pub(crate) fn shared<'a>(&'a self, key: &'a [u8]) -> Option<(MergeRule, SharedValue<'a>)> {
        self.reader().shared(key)
    }

    pub(crate) fn shown_contributions<'a>(
        &'a self,
        key: &'a [u8],
    ) -> impl Iterator<Item = SharedContribution<'a>> + 'a {
        self.reader().shown_contributions(key)
    }

    pub(crate) fn elements<'a>(&'a self, key: &'a [u8]) -> impl Iterator<Item = Element<'a>> + 'a {
        self.reader().elements(key)
    }

    pub(super) fn held_at(&self, slot: EntrySlot) -> Option<Held<'_>> {
        self.reader().held_at(slot)
    }

    pub(super) fn contributions_to<'a>(&'a self, key: &'a [u8]) -> impl Iterator<Item = Held<'a>> + 'a {
        self.reader().contributions_to(key)
    }

    pub(super) fn counting<'a>(&'a self, key: &'a [u8]) -> impl Iterator<Item = Held<'a>> + 'a {
        self.reader().counting(key)
    }

    pub(super) fn others<'a>(&'a self, held: &Held<'a>) -> impl Iterator<Item = Held<'a>> + use<'a> {
        self.reader().others(held)
    }

    pub(super) fn contribution_in<'a>(&'a self, log: LogId, key: &'a [u8]) -> Option<Held<'a>> {
        self.reader().contribution_in(log, key)
    }

    pub(super) fn next_key_with(&self, from: EntrySlot, is_wanted: impl Fn(&Held<'_>) -> bool) -> Option<Held<'_>> {
        self.reader().next_key_with(from, is_wanted)
    }

    pub(super) fn is_superseded(&self, held: &Held<'_>) -> bool {
        self.reader().is_superseded(held)
    }

    pub(super) fn counted_amount(&self, held: &Held<'_>) -> i128 {
        self.reader().counted_amount(held)
    }

    pub(super) fn may_count(&self, key: &[u8], write: &Stamp) -> bool {
        self.reader().may_count(key, write)
    }

    pub(super) fn writer_slot(&self, members: &Members, log: LogSlot) -> Option<MemberSlot> {
        self.reader().writer_slot(members, log)
    }

    pub(crate) fn has_state_to_send(&self, cx: &Context) -> bool {
        self.gossip.has_any(cx)
    }

    pub(crate) fn has_more_state(&self, cx: &Context) -> bool {
        self.gossip.has_more(cx)
    }

    pub(crate) fn begin_state_burst(&mut self) {
        self.gossip.begin_burst();
    }

    pub(crate) fn state_bytes_to_send(&self, cx: &Context) -> usize {
        self.gossip.bytes_to_send(cx, &self.store)
    }

    pub(crate) fn may_add_state_to(&self, cx: &Context, message: Message) -> bool {
        self.gossip.may_add_to(cx, message)
    }

    pub(crate) fn pulls_state(&self, cx: &Context) -> bool {
        self.gossip.pulls(cx)
    }

    pub(crate) fn pull_state_from(&mut self, cx: &mut Context, members: &Members, peers: &[MemberSlot]) {
        self.gossip.pull_from(cx, members, peers);
    }

    pub(super) fn older_member(&mut self, members: &Members) -> Option<NodeId> {
        self.writers.older_member(members)
    }
}
