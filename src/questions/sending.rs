//! Chooses the next section to send, within the budgets. Sections for this node itself never leave it.

use super::exchange::Peer;
use super::lane::{Env, Lane, Queue, lane_of};
use super::messages::question_piece::{NextPiece, PIECE, Piece};
use super::transfer::Section;
use super::{EXCHANGES_PER_STEP, LANES, Questions, STEP_PAUSE};
use crate::context::{Context, Message, Outgoing, Timer};
use crate::members::{LOCAL_SLOT, Members};
use crate::types::Span;
use crate::wire::Writer;

/// The time after which the node looks again whether its budgets have refilled.
const BUDGET_PAUSE: Span = Span::millis(2);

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
        if !record.sends_anything() || self.is_cancelled(index) || !record.peer.is_up(env.members) {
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
