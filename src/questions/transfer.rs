//! Moves a payload from one side of an exchange to the other. Questions and answers travel in the same way: the receiver
//! reserves room, and then requests the pieces that it lacks. So it never gets more than it can hold.
//!
//! The next section to send is chosen within the budgets. Sections for this node itself never leave it.

use super::buffer::Extent;
use super::exchange::{Exchange, Peer, Step};
use super::lane::{Env, Lane, Queue, lane_of};
use super::messages::question_offer::RawOffer;
use super::messages::question_piece::{NextPiece, PIECE, Piece, RawPiece};
use super::messages::question_status::{RawStatus, Status};
use super::values::Unanswered;
use super::{EXCHANGES_PER_STEP, LANES, PAYLOADS_PER_STEP, Questions, STEP_PAUSE};
use crate::context::{Context, Message, Outgoing, Timer};
use crate::members::{LOCAL_SLOT, Members};
use crate::types::Span;
use crate::wire::Writer;

/// The greatest number of pieces that one status requests.
const REQUESTED_MAX: u32 = 32;
/// A payload gives up its room to a waiting one after this many requests in vain.
const STALLED_AFTER: u8 = 8;

/// The time after which the node looks again whether its budgets have refilled.
const BUDGET_PAUSE: Span = Span::millis(2);

/// A section that is about to be sent.
#[derive(Clone, Copy, Debug)]
pub(super) enum Section {
    Offer(RawOffer),
    Piece(NextPiece),
    Status(RawStatus),
}

impl Lane {
    /// Notes that the other side has a payload of `len` bytes, and reserves room for it or queues it.
    pub(super) fn expect_payload(&mut self, index: u32, len: u32) {
        self.enter(index, Step::Queued);
        self.at(index).payload = Extent::of_len(len);
        // Long payloads wait their turn. A short one takes its room only for a moment, so it may overtake them.
        if self.at(index).is_short() || self.first_in(Queue::Room) == Some(index) {
            self.begin_fetching(index);
        }
    }

    /// Reserves room for a queued payload. Returns whether there was any.
    fn begin_fetching(&mut self, index: u32) -> bool {
        let len = self.at(index).payload.len;
        let Some(payload) = self.arriving.reserve(len) else { return false };
        let record = self.at(index);
        (record.payload, record.pieces, record.last_requested) = (payload, record.all_pieces(), 0);
        self.enter(index, Step::Fetching);
        true
    }

    /// Takes a step of giving free room to the payloads that have waited longest. Returns whether another step is due.
    pub(super) fn make_room(&mut self) -> bool {
        (0..PAYLOADS_PER_STEP).all(|_| self.first_in(Queue::Room).is_some_and(|index| self.begin_fetching(index)))
    }

    /// Returns the index of the record to which a peer has addressed a section. `from` is the peer's own number.
    fn addressed(&self, peer: Peer, to: u64, from: u64) -> Option<u32> {
        self.find(to).filter(|index| {
            let record = &self.exchanges[*index as usize];
            record.peer == peer && (record.peer_number == from || matches!(record.step, Step::Offering { .. }))
        })
    }

    /// Handles a piece. Returns `false` if its exchange is over.
    pub(super) fn on_piece(&mut self, env: &mut Env<'_>, peer: Peer, piece: &Piece<'_>) -> bool {
        let (to, from, len) = (piece.head.to.get(), piece.head.from.get(), piece.head.len.get());
        let Some(index) = self.addressed(peer, to, from) else { return false };
        match (self.at(index).step, self.answers(index)) {
            (Step::Sending | Step::Waiting, false) => self.expect_payload(index, len),
            (Step::Queued | Step::Fetching, _) => {}
            (Step::Complete | Step::Handling | Step::Sending | Step::Refusing(_), true) => {
                env.respond(peer, from, to, Status::Received);
            }
            _ => return false,
        }
        let is_expected = self.at(index).step == Step::Fetching && self.at(index).payload.len == len;
        if is_expected && !piece.is_announcement() {
            self.store_piece(env, index, piece);
        }
        true
    }

    fn store_piece(&mut self, env: &mut Env<'_>, index: u32, piece: &Piece<'_>) {
        let (record, nth) = (*self.at(index), piece.head.index);
        let missing = record.pieces & !(1 << nth);
        if missing == record.pieces {
            return;
        }
        self.arriving.get_mut(record.payload)[usize::from(nth) * PIECE..][..piece.bytes.len()]
            .copy_from_slice(piece.bytes);
        (self.at(index).pieces, self.at(index).sends) = (missing, 0);
        if missing == 0 && !self.answers(index) {
            self.close(env, index, Step::Complete);
        } else if missing == 0 {
            // The asker can free a long payload at once. For a short one, a quick answer is the confirmation.
            if !record.is_short() {
                env.respond(record.peer, record.peer_number, record.number, Status::Received);
            }
            self.enter(index, Step::Complete);
        } else if missing.trailing_zeros() > record.last_requested.into() {
            self.enqueue(Queue::Send, index);
        } else {
            // Pieces are sent in order. So after the last one, the missing ones are lost or just behind it.
            let wait = if nth == record.last_requested { record.first_wait() / 4 } else { record.first_wait() };
            self.arm(index, Some(env.cx.now() + wait));
        }
    }

    /// Handles a status. Returns `false` if its exchange is over.
    pub(super) fn on_status(&mut self, env: &mut Env<'_>, peer: Peer, raw: &RawStatus, status: Status) -> bool {
        let Some(index) = self.addressed(peer, raw.to.get(), raw.from.get()) else { return false };
        if matches!(self.at(index).step, Step::Offering { .. }) {
            let is_expected = self.on_response(env, index, status, raw.from.get());
            if status != Status::Wanted {
                return is_expected;
            }
        }
        match (status, self.at(index).step, self.answers(index)) {
            (Status::Wanted, Step::Sending, _) => {
                let record = self.at(index);
                (record.pieces, record.sends) = (raw.wanted.get() & record.all_pieces(), 0);
                self.enqueue(Queue::Send, index);
            }
            (Status::Closed, _, true) => self.abandon(index),
            (_, Step::Unsent | Step::Complete | Step::Missing(_), false) => return false,
            (Status::Received, Step::Sending, false) => self.enter(index, Step::Waiting),
            (Status::NoHandler, _, false) => self.close(env, index, Step::Missing(Unanswered::NoHandler)),
            (Status::Declined | Status::Closed, _, false) => self.close(env, index, Step::Missing(Unanswered::Silent)),
            // A duplicate, or a status that another one has overtaken.
            _ => {}
        }
        true
    }

    /// Handles the timer of an exchange: its deadline has come, or the other side has not responded.
    pub(super) fn on_exchange_timer(&mut self, env: &mut Env<'_>, index: u32) {
        let record = *self.at(index);
        let is_stalled = record.step == Step::Fetching && record.sends >= STALLED_AFTER;
        if self.answers(index) && self.terms[index as usize].deadline <= env.cx.now() {
            env.cx.refused.questions_expired += 1;
            self.enter(index, Step::Free);
        } else if is_stalled && self.first_in(Queue::Room).is_some() {
            // Another exchange waits for the room that this one does not use.
            self.enter(index, Step::Queued);
        } else {
            self.leave_window(index);
            self.arm(index, None);
            self.enqueue(Queue::Send, index);
        }
    }

    /// Returns the section that an exchange has to send, if any, and sets the timer for its repeat.
    fn next_section(&mut self, env: &Env<'_>, index: u32) -> Option<Section> {
        let Exchange { number, peer_number, step, pieces, .. } = *self.at(index);
        let section = match step {
            Step::Offering { .. } => Section::Offer(self.offer(env, index)),
            Step::Sending => Section::Piece(self.next_piece(index)),
            Step::Fetching => {
                let later = (0..REQUESTED_MAX).fold(pieces, |rest, _| rest & rest.wrapping_sub(1));
                self.at(index).last_requested = (pieces ^ later).ilog2() as u8;
                Section::Status(RawStatus::wanting(peer_number, number, pieces ^ later))
            }
            Step::Refusing(status) => Section::Status(RawStatus::new(peer_number, number, status)),
            Step::Free
            | Step::Unsent
            | Step::Waiting
            | Step::Deferred
            | Step::Queued
            | Step::Complete
            | Step::Missing(_)
            | Step::Handling
            | Step::Abandoned => return None,
        };
        if step == Step::Sending && self.at(index).pieces != 0 {
            self.arm(index, None);
            self.enqueue(Queue::Send, index);
        } else {
            let wait = self.at(index).note_send(&env.cx.params);
            self.arm(index, Some(env.cx.now() + wait));
        }
        Some(section)
    }

    /// Takes the first requested piece. If none is requested, returns the only piece, or an announcement.
    fn next_piece(&mut self, index: u32) -> NextPiece {
        let record = self.at(index);
        let requested = record.pieces;
        record.pieces &= requested.wrapping_sub(1);
        let head = RawPiece {
            to: record.peer_number.into(),
            from: record.number.into(),
            len: record.payload.len.into(),
            index: (requested.trailing_zeros() % u64::BITS) as u8,
            zero: [0; 3],
        };
        NextPiece { head, is_announcement: (requested == 0 && !record.is_short()).into() }
    }

    /// Returns the bytes of a piece that [`Lane::next_section`] has just returned.
    pub(super) fn bytes_of(&self, piece: &NextPiece) -> &[u8] {
        let (Some(index), 0) = (self.find(piece.head.from.get()), piece.is_announcement) else { return &[] };
        let buffer = if self.answers(index) { &self.sent_answers } else { &self.sent_questions };
        let rest = &buffer.get(self.exchanges[index as usize].payload)[usize::from(piece.head.index) * PIECE..];
        &rest[..rest.len().min(PIECE)]
    }
}

impl Questions {
    /// Whether a section may wait to be sent.
    pub(crate) const fn may_send(&self) -> bool {
        self.may_send
    }

    /// Returns the next message, unless the budgets forbid one.
    pub(crate) fn next_outgoing(&mut self, cx: &mut Context, members: &Members) -> Option<Outgoing> {
        if self.may_send && !cx.is_member() {
            self.settle(cx, members);
        }
        // Many queued exchanges may have lost their peers since, or be with this node itself.
        for _ in 0..EXCHANGES_PER_STEP {
            if !self.may_send || cx.is_congested() {
                return None;
            }
            if !cx.has_spare_budget() {
                cx.arm_earlier(Timer::Questions, cx.now() + BUDGET_PAUSE);
                return None;
            }
            let next = self.next_section(cx, members);
            let outgoing = next.and_then(|(peer, section)| self.address(cx, members, peer, section));
            self.settle(cx, members);
            if outgoing.is_some() {
                return outgoing;
            }
        }
        if self.may_send {
            cx.arm_earlier(Timer::Questions, cx.now() + STEP_PAUSE);
        }
        None
    }

    /// Takes a status, or else one turn of an exchange. The lanes take turns too.
    fn next_section(&mut self, cx: &mut Context, members: &Members) -> Option<(Peer, Section)> {
        if let Some((peer, status)) = self.statuses.pop() {
            return peer.is_up(members).then_some((peer, Section::Status(status)));
        }
        self.turn = (self.turn + 1) % LANES;
        let env = Env { cx, members, statuses: &mut self.statuses };
        self.lanes.get_mut(self.turn)?.take_turn(&env)
    }

    /// Returns a section as a message to a peer, or handles it if the peer is this node.
    fn address(&mut self, cx: &mut Context, members: &Members, peer: Peer, section: Section) -> Option<Outgoing> {
        match (section, peer.slot == LOCAL_SLOT) {
            (Section::Offer(offer), false) => return Some(members.table.outgoing(peer.slot, Message::from(offer))),
            (Section::Piece(piece), false) => return Some(members.table.outgoing(peer.slot, Message::from(piece))),
            (Section::Status(status), false) => return Some(members.table.outgoing(peer.slot, Message::from(status))),
            (Section::Offer(offer), true) => self.take_offer(cx, members, peer, &offer),
            (Section::Status(status), true) => self.take_status(cx, members, peer, &status),
            (Section::Piece(piece), true) => {
                let (mut copy, bytes) = ([0; PIECE], self.bytes_of(&piece));
                let copy = &mut copy[..bytes.len()];
                copy.copy_from_slice(bytes);
                self.take_piece(cx, members, peer, &Piece { head: &piece.head, bytes: copy });
            }
        }
        None
    }

    fn bytes_of(&self, piece: &NextPiece) -> &[u8] {
        self.lanes[lane_of(piece.head.from.get())].bytes_of(piece)
    }

    /// Writes the piece that [`Questions::next_outgoing`] has just returned into an empty datagram.
    pub(crate) fn write_piece(&self, piece: &NextPiece, writer: &mut Writer<'_>) {
        let is_written = Piece { head: &piece.head, bytes: self.bytes_of(piece) }.write(writer);
        debug_assert!(is_written, "a piece fits every path");
    }
}

impl Lane {
    /// Gives the next exchange its turn to send. If the link to its peer's zone is busy, it waits without holding up
    /// the others.
    fn take_turn(&mut self, env: &Env<'_>) -> Option<(Peer, Section)> {
        let index = self.dequeue(Queue::Send)?;
        let (record, now) = (*self.at(index), env.cx.now());
        let is_obsolete = self.is_cancelled(index) || !record.peer.is_up(env.members);
        if !record.sends_anything() || is_obsolete {
            return None;
        }
        let spare_at = env.members.zones.spare_at(record.peer.slot);
        if spare_at > now {
            self.arm(index, Some(spare_at.max(now + record.first_wait())));
            return None;
        }
        Some((record.peer, self.next_section(env, index)?))
    }
}
