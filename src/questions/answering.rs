//! The answerer's side: admits offers, and takes the replies of the program.

use super::buffer::Extent;
use super::exchange::{Exchange, Peer, Step};
use super::lane::{Answered, Env, Lane, Terms};
use super::messages::question_offer::RawOffer;
use super::messages::question_status::Status;
use super::values::{QuestionError, QuestionId};
use crate::members::Members;
use crate::types::{Span, Topic};

impl Lane {
    /// Handles an offer for a topic of this lane.
    pub(super) fn on_offer(&mut self, env: &mut Env<'_>, peer: Peer, offer: &RawOffer) {
        let (topic, from) = (Topic::from_u64(offer.topic.get()), offer.from.get());
        let used = || self.exchanges.iter().zip(&self.terms).zip(0..).filter(|((one, _), _)| one.step != Step::Free);
        let known = used().find(|((one, _), _)| one.peer == peer && one.peer_number == from).map(|(_, index)| index);
        // A slow handler must leave room for the other topics.
        let has_share =
            used().filter(|((_, terms), _)| terms.topic == topic).count() < self.limits.handled as usize / 2;
        let Some(index) = known.or_else(|| has_share.then(|| self.admit(env, peer, offer)).flatten()) else {
            env.cx.refused.questions_busy += 1;
            return env.respond(peer, (from, 0), Status::Busy);
        };
        if matches!(self.at(index).step, Step::Deferred | Step::Queued) {
            env.cx.refused.questions_busy += 1;
            env.respond(peer, (from, 0), Status::Busy);
        } else if self.at(index).step == Step::Fetching {
            self.to_send.push(index);
        }
    }

    /// Creates the record for a new offer, if the table has room.
    fn admit(&mut self, env: &Env<'_>, peer: Peer, offer: &RawOffer) -> Option<u32> {
        let is_free = |index: &u32| self.exchanges.get(*index as usize).is_none_or(|one| one.step == Step::Free);
        let index = (0..self.limits.handled).find(is_free)?;
        let terms = Terms {
            topic: Topic::from_u64(offer.topic.get()),
            deadline: env.cx.now() + Span::millis(offer.timeout_ms.get().into()),
            is_message: offer.is_message == 1,
        };
        self.exchanges.resize(self.exchanges.len().max(index as usize + 1), Exchange::FREE);
        self.terms.resize(self.terms.len().max(index as usize + 1), terms);
        self.terms[index as usize] = terms;
        let (number, peer_number, repeat_ms) = (self.new_number(index), offer.from.get(), offer.repeat_ms.get());
        *self.at(index) = Exchange { number, peer_number, peer, repeat_ms, ..Exchange::FREE };
        self.open += 1;
        if self.has_free_handler(terms.topic) {
            self.expect_payload(index, offer.len.get());
        } else {
            self.at(index).payload = Extent::of_len(offer.len.get());
            self.enter(index, Step::Deferred);
        }
        Some(index)
    }

    /// Returns the settings of a topic, if this node answers it.
    pub(super) fn answered(&mut self, topic: Topic) -> Option<&mut Answered> {
        self.topics.iter_mut().find(|answered| answered.topic == topic)
    }

    /// Returns the answerer's records for a topic, each with its index.
    fn records_of(&self, topic: Topic) -> impl Iterator<Item = (&Exchange, u32)> {
        let all = self.exchanges.iter().zip(0..).zip(&self.terms);
        all.filter(move |(_, terms)| terms.topic == topic).map(|(record, _)| record)
    }

    fn has_free_handler(&mut self, topic: Topic) -> bool {
        let Some(at_once) = self.answered(topic).and_then(|answered| answered.at_once) else { return true };
        self.records_of(topic).filter(|(record, _)| record.step.takes_handler()).count() < at_once.into()
    }

    /// Gives the free handlers of a topic to the questions that have waited longest.
    pub(super) fn begin_deferred(&mut self, topic: Topic) {
        while self.answered(topic).is_some_and(|answered| answered.at_once.is_some()) && self.has_free_handler(topic) {
            let deferred = self.records_of(topic).filter(|(record, _)| record.step == Step::Deferred);
            let Some((record, index)) = deferred.min_by_key(|(record, _)| record.number) else { return };
            self.expect_payload(index, record.payload.len);
        }
    }

    /// Sends the program's answer to a question that it has taken. With `None`, tells the asker that none will come.
    pub(super) fn reply(
        &mut self,
        members: &Members,
        id: QuestionId,
        answer: Option<&[u8]>,
    ) -> Result<(), QuestionError> {
        let index = self.find(id.0).ok_or(QuestionError::Over)?;
        if self.at(index).step == Step::Handling && !self.at(index).peer.is_up(members) {
            self.abandon(index);
        }
        match (self.at(index).step, answer) {
            (Step::Handling, Some(answer)) => {
                let payload = self.sent_answers.store(answer).ok_or(QuestionError::NoRoom)?;
                (self.at(index).payload, self.at(index).pieces) = (payload, 0);
                self.enter(index, Step::Sending);
            }
            (Step::Handling, None) => self.enter(index, Step::Refusing(Status::Declined)),
            (Step::Abandoned, _) => {
                self.enter(index, Step::Free);
                return Err(QuestionError::Over);
            }
            _ => return Err(QuestionError::Over),
        }
        Ok(())
    }

    /// Ends an exchange whose asker has closed it, or is gone.
    pub(super) fn abandon(&mut self, index: u32) {
        let is_with_program = matches!(self.at(index).step, Step::Handling | Step::Abandoned);
        self.enter(index, if is_with_program { Step::Abandoned } else { Step::Free });
    }
}
