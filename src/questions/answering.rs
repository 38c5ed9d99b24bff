//! The answerer's side: admits offers, and takes the replies of the program.

use super::PAYLOADS_PER_STEP;
use super::buffer::Extent;
use super::exchange::{Exchange, Peer, Step};
use super::lane::{Answered, Env, Lane, Queue, Terms};
use super::messages::question_offer::RawOffer;
use super::messages::question_status::Status;
use super::values::{QuestionError, QuestionId};
use crate::members::Members;
use crate::types::{Span, Topic};

impl Lane {
    /// Handles an offer for a topic of this lane.
    pub(super) fn on_offer(&mut self, env: &mut Env<'_>, peer: Peer, offer: &RawOffer) {
        let (topic, from) = (Topic::from_u64(offer.topic.get()), offer.from.get());
        let known = self.admitted.find(peer, from);
        // A slow handler must leave room for the other topics.
        let has_share = self.admitted.count(topic) < self.limits.handled as usize / 2;
        let Some(index) = known.or_else(|| has_share.then(|| self.admit(env, peer, offer)).flatten()) else {
            env.cx.refused.questions_busy += 1;
            return env.respond(peer, from, 0, Status::Busy);
        };
        self.begin_deferred(topic);
        if matches!(self.at(index).step, Step::Deferred | Step::Queued) {
            env.cx.refused.questions_busy += 1;
            env.respond(peer, from, 0, Status::Busy);
        } else if self.at(index).step == Step::Fetching {
            self.enqueue(Queue::Send, index);
        }
    }

    /// Creates the record for a new offer, if the table has room.
    fn admit(&mut self, env: &Env<'_>, peer: Peer, offer: &RawOffer) -> Option<u32> {
        let index = self.admitted.first_free()?;
        let terms = Terms {
            topic: Topic::from_u64(offer.topic.get()),
            deadline: env.cx.now() + Span::millis(offer.timeout_ms.get().into()),
            is_message: offer.is_message == 1,
        };
        self.exchanges.resize(self.exchanges.len().max(index as usize + 1), Exchange::FREE);
        self.terms.resize(self.terms.len().max(index as usize + 1), terms);
        self.terms[index as usize] = terms;
        let (number, peer_number, repeat_ms) = (self.new_number(index), offer.from.get(), offer.repeat_ms.get());
        let payload = Extent::of_len(offer.len.get());
        *self.at(index) = Exchange { number, peer_number, peer, repeat_ms, payload, ..Exchange::FREE };
        self.open += 1;
        self.enter(index, Step::Deferred);
        Some(index)
    }

    /// Returns the position of a topic among those that this node answers, or else the one where it belongs.
    pub(super) fn find_topic(&self, topic: Topic) -> Result<usize, usize> {
        self.topics.binary_search_by_key(&topic, |answered| answered.topic)
    }

    /// Returns the settings of a topic, if this node answers it.
    pub(super) fn answered(&mut self, topic: Topic) -> Option<&mut Answered> {
        self.find_topic(topic).ok().map(|nth| &mut self.topics[nth])
    }

    /// Takes a step of giving the free handlers of a topic to the questions that have waited longest. The askers of the
    /// others repeat their offers, and each offer takes another step.
    pub(super) fn begin_deferred(&mut self, topic: Topic) {
        let Some(&mut Answered { at_once, .. }) = self.answered(topic) else { return };
        let free =
            at_once.map_or(usize::MAX, |all| usize::from(all).saturating_sub(self.admitted.count_handled(topic)));
        for _ in 0..free.min(PAYLOADS_PER_STEP) {
            let Some(index) = self.admitted.first_deferred(topic) else { return };
            let len = self.at(index).payload.len;
            self.expect_payload(index, len);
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
