//! The asker's side: chooses the members, offers them the question a window at a time, and reports each outcome.

use super::exchange::{Exchange, Peer, Step};
use super::lane::{Env, Lane, OwnQuestion, Terms, index_of};
use super::messages::question_offer::RawOffer;
use super::messages::question_piece::PIECE;
use super::messages::question_status::Status;
use super::selection::{Selection, measured_wait};
use super::values::{Question, QuestionError, QuestionId, Unanswered};
use super::{EXCHANGES_PER_STEP, STEP_PAUSE};
use crate::bounded::NONE;
use crate::members::Members;
use crate::types::{Span, Topic};

/// The number of members whose first response may be outstanding at once, so that the responses fit into a socket's
/// buffer. A long question counts as several.
const WINDOW: u32 = 128;

impl Lane {
    /// Begins a question.
    pub(super) fn ask(
        &mut self,
        env: &Env<'_>,
        question: &Question<'_>,
        selection: Selection,
        near_wait: Option<Span>,
    ) -> Result<QuestionId, QuestionError> {
        let nth = self.free_questions.first_from(0).ok_or(QuestionError::NoRoom)? as usize;
        // A question keeps the number of records with which it begins, so it must not begin with very few.
        if self.spare < selection.count().min(self.awaited_max() / 4) {
            return Err(QuestionError::NoRoom);
        }
        let payload = self.sent_questions.store(question.payload).ok_or(QuestionError::NoRoom)?;
        let (number, deadline) = (self.new_number(nth as u32), env.cx.now() + question.timeout);
        self.questions.resize(self.questions.len().max(nth + 1), None);
        self.free_questions.remove(nth as u32);
        self.unended.insert(nth as u32);
        self.questions[nth] = Some(OwnQuestion {
            number,
            terms: Terms { topic: Topic::new(question.topic), deadline, is_message: question.is_message },
            payload,
            ends: (NONE, NONE),
            unsent: NONE,
            undelivered: 1,
            open: 0,
            reserved: 0,
            unlisted: Some(selection),
            near_wait,
            is_over: false,
            unended: NONE,
            is_cancelled: false,
        });
        self.timers.set(self.deadline_key(nth as u32), deadline);
        self.list_members(env, nth as u16, self.spare.min(self.awaited_max()).min(selection.count()));
        Ok(QuestionId(number))
    }

    /// Takes a step for the question that has waited longest to list its members, or to be cancelled.
    pub(super) fn continue_question(&mut self, env: &mut Env<'_>) {
        let Some(nth) = self.listing.pop() else { return };
        if self.questions[nth as usize].is_some_and(|question| question.is_cancelled) {
            self.cancel_question(env, nth);
        } else {
            self.list_members(env, nth as u16, 0);
        }
    }

    /// Reserves `count` more records for a question, and takes a step of creating exchanges in its reserved records.
    fn list_members(&mut self, env: &Env<'_>, nth: u16, count: u32) {
        let Some(mut selection) = self.questions[usize::from(nth)].and_then(|question| question.unlisted) else {
            return;
        };
        self.spare -= count;
        self.question_mut(nth).reserved += count;
        let (mut skips, mut listed) = (env.members.sweeps.slots_in_step(), 0);
        while self.question_mut(nth).reserved > 0 {
            listed += 1;
            let next = if listed <= EXCHANGES_PER_STEP { selection.next(env.members, &mut skips) } else { None };
            let Some((peer, is_last)) = next else {
                self.listing.push(nth.into());
                break;
            };
            self.list_member(env, nth, peer, selection.may_ask(env.members, peer));
            if is_last {
                return self.end_listing(nth);
            }
        }
        self.question_mut(nth).unlisted = Some(selection);
    }

    fn end_listing(&mut self, nth: u16) {
        if self.question_mut(nth).unlisted.take().is_some() {
            let unused = core::mem::take(&mut self.question_mut(nth).reserved);
            (self.spare, self.frees) = (self.spare + unused, self.frees + u64::from(unused));
            self.release_payload(nth);
        }
    }

    fn list_member(&mut self, env: &Env<'_>, nth: u16, peer @ Peer { slot, .. }: Peer, may_ask: bool) {
        let (params, members, question) = (&env.cx.params, env.members, self.question_mut(nth));
        (question.open, question.undelivered) = (question.open + 1, question.undelivered + 1);
        question.reserved -= 1;
        let OwnQuestion { payload, unsent, near_wait, is_over, .. } = *question;
        let wait = measured_wait(params, members, slot).or(if members.zones.is_far(slot) { None } else { near_wait });
        let repeat_ms = wait.unwrap_or(params.ack_prior).as_millis().clamp(1, u16::MAX.into()) as u16;
        let index =
            self.add_asker(Exchange { peer, payload, question: nth, next: unsent, repeat_ms, ..Exchange::FREE });
        if !may_ask {
            self.enter(index, Step::Missing(Unanswered::Dead));
        } else if is_over {
            self.enter(index, Step::Missing(Unanswered::Silent));
        } else {
            self.question_mut(nth).unsent = index;
            self.starting.push(nth.into());
        }
    }

    /// Puts an `Unsent` exchange into a reserved record, and returns its index.
    fn add_asker(&mut self, record: Exchange) -> u32 {
        let mut index = self.first_free;
        if index == NONE {
            index = (self.exchanges.len() as u32).max(self.limits.handled);
            self.exchanges.resize(index as usize + 1, Exchange::FREE);
        } else {
            self.first_free = self.at(index).next;
        }
        *self.at(index) = Exchange { number: self.new_number(index), step: Step::Unsent, ..record };
        let last = self.question_mut(record.question).ends.1;
        self.link(record.question, last, index);
        self.link(record.question, index, NONE);
        self.open += 1;
        index
    }

    /// Makes two exchanges of a question neighbours. `NONE` stands for an end of the list.
    fn link(&mut self, nth: u16, previous: u32, next: u32) {
        match previous {
            NONE => self.question_mut(nth).ends.0 = next,
            _ => self.at(previous).siblings.1 = next,
        }
        match next {
            NONE => self.question_mut(nth).ends.1 = previous,
            _ => self.at(next).siblings.0 = previous,
        }
    }

    fn question_mut(&mut self, nth: u16) -> &mut OwnQuestion {
        self.questions[usize::from(nth)].as_mut().expect("a question outlives its exchanges")
    }

    /// Returns the question with this id, unless it has ended.
    pub(super) fn question(&self, id: QuestionId) -> Option<&OwnQuestion> {
        let question = self.questions.get(index_of(id.0) as usize)?.as_ref()?;
        (question.number == id.0 && !question.is_cancelled).then_some(question)
    }

    /// Takes a step of beginning further exchanges while the window has room. Returns whether another step is due.
    pub(super) fn fill_window(&mut self, members: &Members) -> bool {
        // Only the exchanges with members that are gone leave the window empty.
        for _ in 0..WINDOW + members.sweeps.slots_in_step() {
            if self.window_used >= WINDOW {
                return false;
            }
            let Some(nth) = self.starting.pop() else { return false };
            let Some(question) = self.questions[nth as usize].filter(|question| question.unsent != NONE) else {
                continue;
            };
            let index = question.unsent;
            self.question_mut(nth as u16).unsent = self.at(index).next;
            self.starting.push(nth);
            if self.at(index).peer.is_up(members) {
                let weight = 1 + question.payload.len / (8 * PIECE as u32);
                self.at(index).weight = weight as u8;
                self.window_used += weight;
                self.enter(index, Step::Offering { is_busy: false });
            } else {
                self.enter(index, Step::Missing(Unanswered::Dead));
            }
        }
        true
    }

    /// Returns the offer of an exchange.
    pub(super) fn offer(&mut self, env: &Env<'_>, index: u32) -> RawOffer {
        let Exchange { number, payload, question, repeat_ms, .. } = *self.at(index);
        let terms = self.question_mut(question).terms;
        RawOffer {
            from: number.into(),
            topic: terms.topic.as_u64().into(),
            len: payload.len.into(),
            timeout_ms: (terms.deadline.since(env.cx.now()).as_nanos().div_ceil(1_000_000) as u32).into(),
            repeat_ms: repeat_ms.into(),
            is_message: terms.is_message.into(),
            zero: 0,
        }
    }

    /// Handles the answerer's first response to an offer. Returns whether it was expected.
    pub(super) fn on_response(&mut self, env: &mut Env<'_>, index: u32, status: Status, from: u64) -> bool {
        match status {
            // From here on, the payload goes only to this one record of the answerer. So the question cannot be handled
            // twice, even if a repeated offer creates another record there.
            Status::Wanted => {
                self.at(index).peer_number = from;
                self.enter(index, Step::Sending);
                if self.at(index).is_short() {
                    self.leave_window(index);
                }
            }
            Status::Busy => {
                self.at(index).step = Step::Offering { is_busy: true };
                self.leave_window(index);
                // Many askers may wait for one member. With the same waits, they would all return at once.
                let longest = self.at(index).note_send(&env.cx.params).min(env.cx.params.ack_prior);
                let wait = self.at(index).first_wait() + longest.permille(env.cx.rng.below(1_000).into());
                self.arm(index, Some(env.cx.now() + wait));
            }
            Status::NoHandler => self.enter(index, Step::Missing(Unanswered::NoHandler)),
            Status::Received | Status::Declined | Status::Closed => return false,
        }
        true
    }

    /// Ends an exchange of the asker with `step`, and lets the answerer free its record.
    pub(super) fn close(&mut self, env: &mut Env<'_>, index: u32, step: Step) {
        let Exchange { peer, peer_number, number, .. } = *self.at(index);
        if peer_number != 0 && peer.is_up(env.members) {
            env.respond(peer, peer_number, number, Status::Closed);
        }
        self.enter(index, step);
    }

    /// Takes a step of giving up on the members that have not answered a question. The timer of its deadline runs until
    /// the last one. Returns the number of exchanges in the step.
    pub(super) fn end_question(&mut self, env: &mut Env<'_>, nth: u32) -> u32 {
        let question = self.question_mut(nth as u16);
        let mut next = if question.is_over { question.unended } else { question.ends.0 };
        (question.unsent, question.is_over) = (NONE, true);
        let mut ended = 0;
        while next != NONE && ended < env.members.sweeps.slots_in_step() {
            (next, ended) = (self.give_up(env, next), ended + 1);
        }
        self.question_mut(nth as u16).unended = next;
        if next == NONE {
            self.end_deadline(nth);
        } else {
            self.timers.set(self.deadline_key(nth), env.cx.now() + STEP_PAUSE);
        }
        ended
    }

    /// Takes a step of freeing the exchanges of a question. From the first step on, the question sends nothing but their
    /// ends, and the program gets no further outcome.
    pub(super) fn cancel_question(&mut self, env: &mut Env<'_>, nth: u32) {
        let question = self.question_mut(nth as u16);
        (question.unsent, question.is_cancelled) = (NONE, true);
        let mut next = question.ends.0;
        self.end_listing(nth as u16);
        self.end_deadline(nth);
        for _ in 0..env.members.sweeps.slots_in_step() {
            if next == NONE {
                break;
            }
            let index = next;
            next = self.give_up(env, index);
            self.take_outcome(env, index);
        }
        if next == NONE {
            // It has no exchange while it looks for its next member, so no outcome may have ended it.
            self.forget_question(nth);
        } else {
            self.listing.push(nth);
        }
    }

    fn forget_question(&mut self, nth: u32) {
        self.questions[nth as usize] = None;
        self.free_questions.insert(nth);
        self.end_deadline(nth);
    }

    fn end_deadline(&mut self, nth: u32) {
        self.unended.remove(nth);
        self.timers.cancel(self.deadline_key(nth));
    }

    /// Gives an exchange an outcome, unless it has one. Returns the next exchange of its question.
    fn give_up(&mut self, env: &mut Env<'_>, index: u32) -> u32 {
        let Exchange { step, peer, siblings, .. } = *self.at(index);
        if !matches!(step, Step::Complete | Step::Missing(_)) {
            let reason = match step {
                _ if !peer.is_up(env.members) && env.cx.is_member() => Unanswered::Dead,
                Step::Offering { is_busy: true } => Unanswered::Busy,
                _ => Unanswered::Silent,
            };
            self.close(env, index, Step::Missing(reason));
        }
        siblings.1
    }

    /// Frees an exchange that has an outcome. Returns the id of its question, and how many outcomes are still to come.
    pub(super) fn take_outcome(&mut self, env: &Env<'_>, index: u32) -> (QuestionId, u32) {
        self.enter(index, Step::Free);
        let Exchange { question: nth, siblings, .. } = *self.at(index);
        self.link(nth, siblings.0, siblings.1);
        if self.question_mut(nth).unended == index {
            self.question_mut(nth).unended = siblings.1;
        }
        self.list_members(env, nth, 1);
        let question = self.question_mut(nth);
        question.open -= 1;
        let (number, remaining) = (question.number, question.remaining());
        if remaining == 0 {
            self.forget_question(nth.into());
        }
        (QuestionId(number), remaining)
    }
}
