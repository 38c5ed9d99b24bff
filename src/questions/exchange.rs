//! The record of an *exchange*: one question between one asker and one member. Each side has such a record.

use super::buffer::Extent;
use super::messages::question_piece::PIECE;
use super::messages::question_status::Status;
use super::values::Unanswered;
use crate::bounded::{MemberSlot, NONE};
use crate::config::Params;
use crate::members::{LOCAL_SLOT, Members};
use crate::types::{BootId, NodeId, Span};

/// A datagram is sent this many times before the waits begin to double. Most losses are not due to congestion.
const QUICK_SENDS: u8 = 3;

/// The instance of a member at the other side of an exchange. It may be this node itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Peer {
    pub slot: MemberSlot,
    pub id: NodeId,
    pub boot: BootId,
}

impl Peer {
    pub(super) fn at(members: &Members, slot: MemberSlot) -> Self {
        let member = members.table.get(slot);
        Self { slot, id: member.id, boot: member.boot }
    }

    /// Whether this instance is up and can be reached.
    pub(super) fn is_up(&self, members: &Members) -> bool {
        let is_listed = members.table.at(self.slot).is_some_and(|m| m.id == self.id && m.boot == self.boot);
        is_listed && (self.slot == LOCAL_SLOT || members.is_reachable(self.slot))
    }
}

/// The state of one side of an exchange.
///
/// ```text
/// asker:     Unsent -> Offering -> Sending -> Waiting -> Queued -> Fetching -> Complete;  any -> Missing
/// answerer:  (Deferred) -> Queued -> Fetching -> Complete -> Handling -> Sending, Refusing or Abandoned
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    Free,
    /// The question waits for a place in the window.
    Unsent,
    /// The asker repeats its offer until the member requests the payload. `is_busy` is set if the member had no room.
    Offering {
        is_busy: bool,
    },
    /// This side sends the pieces that the other one requests.
    Sending,
    /// The member has the question, and the asker waits for the answer.
    Waiting,
    /// The question waits until a handler of its topic is free. The asker is told that this member is busy.
    Deferred,
    /// The payload of the other side waits for room in the buffer.
    Queued,
    /// This side requests the pieces that it lacks.
    Fetching,
    /// The payload of the other side waits for the program.
    Complete,
    /// The program has yet to learn that the member does not answer.
    Missing(Unanswered),
    /// The program has taken the question.
    Handling,
    /// The program has taken the question, but the asker is gone. The record stays until the program is done, so that
    /// the table limits the program's backlog.
    Abandoned,
    /// The answerer repeats that there will be no answer, until the asker closes the exchange.
    Refusing(Status),
}

impl Step {
    /// Whether an asker in this step may still have to send the payload of its question.
    pub(super) const fn needs_question(self) -> bool {
        matches!(self, Self::Unsent | Self::Offering { .. } | Self::Sending)
    }

    /// Whether the exchange has room in the buffer for arriving payloads.
    pub(super) const fn holds_arriving(self) -> bool {
        matches!(self, Self::Fetching | Self::Complete)
    }

    /// Whether the program of the answerer has the question, or is about to get it.
    pub(super) const fn takes_handler(self) -> bool {
        matches!(self, Self::Queued | Self::Fetching | Self::Complete | Self::Handling | Self::Abandoned)
    }
}

/// One side of an exchange.
#[derive(Clone, Copy, Debug)]
pub(super) struct Exchange {
    /// The number by which the other side addresses this record. No later record gets it again.
    pub number: u64,
    /// The number of the other side's record; 0 until it is known. It never changes after that.
    pub peer_number: u64,
    pub peer: Peer,
    pub step: Step,
    /// The pieces to send while `Sending`; the pieces that are missing while `Fetching`.
    pub pieces: u64,
    /// The payload in transit. While `Queued`, only its length is valid.
    pub payload: Extent,
    /// At the asker, the index of the question.
    pub question: u16,
    /// The next record in the list of free records, or of a question's `Unsent` ones.
    pub next: u32,
    /// At the asker, the previous and the next record of the same question.
    pub siblings: (u32, u32),
    /// The time before the first repeat.
    pub repeat_ms: u16,
    /// The number of datagrams sent since the last progress.
    pub sends: u8,
    /// The part of the window that the exchange takes.
    pub weight: u8,
    /// While `Fetching`, the highest piece that was requested.
    pub last_requested: u8,
}

impl Exchange {
    pub(super) const FREE: Self = Self {
        number: 0,
        peer_number: 0,
        peer: Peer { slot: LOCAL_SLOT, id: NodeId::from_u64(0), boot: BootId::from_u64(0) },
        step: Step::Free,
        pieces: 0,
        payload: Extent::of_len(0),
        siblings: (NONE, NONE),
        question: 0,
        next: crate::bounded::NONE,
        repeat_ms: 1,
        sends: 0,
        weight: 0,
        last_requested: 0,
    };

    /// Returns the time before the first repeat.
    pub(super) const fn first_wait(&self) -> Span {
        Span::millis(self.repeat_ms as u64)
    }

    /// Counts a datagram that needs a response. Returns the time after which it is repeated.
    pub(super) fn note_send(&mut self, params: &Params) -> Span {
        self.sends = self.sends.saturating_add(1);
        let doublings = self.sends.saturating_sub(QUICK_SENDS).min(16);
        (self.first_wait() * (1_u32 << doublings)).min(params.ack_ceiling.max(self.first_wait()))
    }

    /// Whether the exchange sends a section in its present step.
    pub(super) const fn sends_anything(&self) -> bool {
        matches!(self.step, Step::Offering { .. } | Step::Sending | Step::Fetching | Step::Refusing(_))
    }

    /// Whether the payload in transit has only one piece.
    pub(super) const fn is_short(&self) -> bool {
        self.payload.len as usize <= PIECE
    }

    /// Returns a bit for each piece of the payload in transit.
    pub(super) fn all_pieces(&self) -> u64 {
        u64::MAX >> (u64::BITS - self.payload.len.div_ceil(PIECE as u32).max(1))
    }
}
