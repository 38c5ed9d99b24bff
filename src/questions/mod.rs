//! Questions to members, and their answers. `docs/messages.md` describes them for users.
//!
//! The asker has an *exchange* with each member that it asks:
//!
//! ```text
//! asker                              answerer
//!   offer: topic, length, deadline ->  creates a record with a new number, and reserves room
//!                                  <-  status `wanted`
//!   pieces, to that number         ->  passes the question to the program
//!                                  <-  the answer; a long one is announced and requested too
//!   status `closed`                ->  frees the record
//! ```
//!
//! The offer costs a round trip, but makes "at most once" independent of memory and clocks: only pieces make a record
//! complete, the asker sends them to one number only, and no number is used twice.

mod answering;
mod asking;
mod buffer;
mod exchange;
mod lane;
pub(crate) mod messages;
mod selection;
mod transfer;
mod values;

pub(crate) use selection::Search;
pub(crate) use values::check_payload;
pub use values::{Question, QuestionError, QuestionEvent, QuestionId, Unanswered};

use crate::bounded::Ring;
use crate::config::{Params, QuestionLimits};
use crate::context::{Context, Sender, Timer};
use crate::members::Members;
use crate::types::{Instant, Phase, Span, Topic};
use exchange::{Peer, Step};
use lane::{Answered, Env, Lane, Queue, index_of, lane_of};
use messages::question_offer::RawOffer;
use messages::question_piece::Piece;
use messages::question_status::{RawStatus, Status};

const LANES: usize = 2;
/// Long work pauses after it has handled this many exchanges in one call.
const EXCHANGES_PER_STEP: u32 = 256;
/// The greatest number of waiting payloads that get room or a handler in one call.
const PAYLOADS_PER_STEP: usize = 64;
/// The length of a pause in long work.
const STEP_PAUSE: Span = Span::micros(100);

/// Whether a topic has the lane that is reserved for bruit's own tools.
pub(crate) fn is_reserved(topic: &str) -> bool {
    topic.starts_with("bruit.")
}

/// The questions that this node asks and answers.
#[derive(Debug)]
pub(crate) struct Questions {
    /// The lane of the program and the reserved one; none if the node has no questions.
    lanes: Box<[Lane]>,
    statuses: Ring<(Peer, RawStatus)>,
    /// The lane that has sent last.
    turn: usize,
    may_send: bool,
    /// Whether members have come or gone since the peers of the exchanges were checked.
    have_members_changed: bool,
    /// The time before which no timer of a lane runs.
    paused_until: Instant,
}

/// Returns the number of statuses that can wait to be sent. A node without questions only says that it has no handler.
fn statuses_max(params: &Params) -> usize {
    if params.questions.as_ref().is_some() { 256 } else { 16 }
}

impl Questions {
    pub(crate) fn new(params: &Params) -> Self {
        let members = params.limits.members;
        let lanes: Box<[Lane]> = match params.questions.as_ref() {
            Some(own) => Box::new([Lane::new(0, own, members), Lane::new(1, &QuestionLimits::RESERVED, members)]),
            None => Box::new([]),
        };
        Self {
            lanes,
            statuses: Ring::new(statuses_max(params)),
            turn: 0,
            may_send: false,
            have_members_changed: false,
            paused_until: Instant::EARLIEST,
        }
    }

    /// Returns the number of bytes that [`Questions::new`] allocates.
    pub(crate) fn memory_bytes(params: &Params) -> usize {
        let lane = |limits| size_of::<Lane>() + Lane::memory_bytes(limits, params.limits.members);
        Ring::<(Peer, RawStatus)>::memory_bytes(statuses_max(params))
            + params.questions.as_ref().map_or(0, |own| lane(own) + lane(&QuestionLimits::RESERVED))
    }

    /// Makes the node answer a topic.
    pub(crate) fn answer(&mut self, topic: &str) -> Result<(), QuestionError> {
        let lane = self.lanes.get_mut(usize::from(is_reserved(topic))).ok_or(QuestionError::Disabled)?;
        let Err(nth) = lane.find_topic(Topic::new(topic)) else { return Err(QuestionError::TopicTaken) };
        if lane.topics.len() == lane.limits.topics as usize {
            return Err(QuestionError::TooManyTopics);
        }
        lane.topics.insert(nth, Answered { topic: Topic::new(topic), at_once: None });
        Ok(())
    }

    pub(crate) fn stop_answering(&mut self, topic: Topic) {
        self.lanes.iter_mut().for_each(|lane| lane.topics.retain(|other| other.topic != topic));
    }

    /// Sets the number of questions on a topic that the program can handle at once. Further ones wait at their askers.
    #[cfg(feature = "net")]
    pub(crate) fn set_at_once(&mut self, cx: &mut Context, members: &Members, topic: Topic, at_once: u16) {
        for lane in &mut self.lanes {
            if let Some(answered) = lane.answered(topic) {
                answered.at_once = Some(at_once);
                lane.begin_deferred(topic);
            }
        }
        self.settle_after_call(cx, members);
    }

    /// Takes a step of counting the members of a question, and asks them after the last one.
    pub(crate) fn ask(
        &mut self,
        cx: &mut Context,
        members: &Members,
        question: &Question<'_>,
        search: &mut Search,
    ) -> Result<Option<QuestionId>, QuestionError> {
        question.check()?;
        let lane = self.lanes.get_mut(usize::from(is_reserved(question.topic))).ok_or(QuestionError::Disabled)?;
        if !cx.is_member() {
            return Err(QuestionError::NotJoined);
        }
        let Some(selection) = search.step(&cx.params, members, question)? else { return Ok(None) };
        let asked = lane.ask(&Env { cx, members, statuses: &mut self.statuses }, question, selection, search.near_wait);
        self.settle_after_call(cx, members);
        asked.map(Some)
    }

    /// Whether the node has left, and questions still look for members or have yet to end. No tick calls
    /// [`Questions::continue_listing`] then.
    pub(crate) fn is_listing_after_leave(&self, cx: &Context) -> bool {
        cx.phase() == Phase::Left && self.lanes.iter().any(|lane| !lane.listing.is_empty() || !lane.unended.is_empty())
    }

    /// Lets one question of each lane take its next step, and goes on with the check of the peers.
    pub(crate) fn continue_listing(&mut self, cx: &mut Context, members: &Members) {
        for lane in &mut self.lanes {
            lane.drop_departed_peers(members);
            lane.continue_question(&mut Env { cx, members, statuses: &mut self.statuses });
        }
        self.settle(cx, members);
    }

    /// Returns the number of members whose outcome the program has not got yet.
    pub(crate) fn remaining(&self, id: QuestionId) -> u32 {
        self.lanes.get(lane_of(id.0)).and_then(|lane| lane.question(id)).map_or(0, |question| question.remaining())
    }

    /// Ends an own question without further events.
    pub(crate) fn cancel(&mut self, cx: &mut Context, members: &Members, id: QuestionId) {
        if self.remaining(id) > 0 {
            let env = &mut Env { cx, members, statuses: &mut self.statuses };
            self.lanes[lane_of(id.0)].cancel_question(env, index_of(id.0));
            self.settle_after_call(cx, members);
        }
    }

    /// Answers a question that the program has taken, or declines it.
    pub(crate) fn reply(
        &mut self,
        cx: &mut Context,
        members: &Members,
        id: QuestionId,
        answer: Option<&[u8]>,
    ) -> Result<(), QuestionError> {
        answer.map_or(Ok(()), check_payload)?;
        let replied = self.lanes.get_mut(lane_of(id.0)).ok_or(QuestionError::Over)?.reply(members, id, answer);
        self.settle_after_call(cx, members);
        replied
    }

    /// Returns a number that changes whenever room for a question or an answer becomes free.
    #[cfg(feature = "net")]
    pub(crate) fn frees(&self) -> u64 {
        self.lanes.iter().map(|lane| lane.frees).sum()
    }

    /// Whether any exchange is open.
    fn is_active(&self) -> bool {
        self.lanes.iter().any(Lane::is_active)
    }

    /// Whether an answer or a receipt is on its way, and its asker has not confirmed it.
    pub(crate) fn is_sending_answers(&self, cx: &Context) -> bool {
        cx.is_member() && self.lanes.iter().any(|lane| lane.admitted.is_sending())
    }

    /// Returns the next event for the program. `is_bare` says that no event loop is between them. A message is then
    /// answered at once, and after the node has left, the call looks for members until it has an outcome.
    pub(crate) fn poll(&mut self, cx: &mut Context, members: &Members, is_bare: bool) -> Option<QuestionEvent<'_>> {
        if self.is_active() && !cx.is_member() {
            self.settle(cx, members);
        }
        let (nth, index) = loop {
            match self.lanes.iter_mut().zip(0..).find_map(|(lane, nth)| Some((nth, lane.next_report(cx)?))) {
                Some(found) => break found,
                None if is_bare && self.is_listing_after_leave(cx) => self.continue_listing(cx, members),
                None => return None,
            }
        };
        let lane: &mut Lane = &mut self.lanes[nth];
        let record = *lane.at(index);
        let env = Env { cx, members, statuses: &mut self.statuses };
        let from = env.name(record.peer);
        let outcome = (!lane.answers(index)).then(|| lane.take_outcome(&env, index));
        if outcome.is_none() {
            lane.enter(index, Step::Handling);
            if is_bare && lane.terms[index as usize].is_message {
                let sent = lane.reply(members, QuestionId(record.number), Some(&[]));
                debug_assert!(sent != Err(QuestionError::NoRoom), "an empty answer needs no room");
            }
        }
        // The room of the payload is free from here on. Nothing can be written there while the event borrows it.
        self.settle_after_call(cx, members);
        let lane = &self.lanes[nth];
        Some(match (outcome, record.step) {
            (Some((id, remaining)), Step::Missing(reason)) => {
                QuestionEvent::Answered { id, from, answer: Err(reason), remaining }
            }
            (Some((id, remaining)), _) => {
                QuestionEvent::Answered { id, from, answer: Ok(lane.arriving.get(record.payload)), remaining }
            }
            (None, _) => {
                let (terms, payload) = (lane.terms[index as usize], lane.arriving.get(record.payload));
                let (id, within) = (QuestionId(record.number), terms.deadline.since(cx.now()));
                QuestionEvent::Asked { id, from, topic: terms.topic, payload, within, is_message: terms.is_message }
            }
        })
    }

    /// Handles a section with `take`, if its sender is a member that is up. Strangers get no response.
    fn receive(
        &mut self,
        cx: &mut Context,
        members: &Members,
        sender: Sender,
        take: impl FnOnce(&mut Self, &mut Context, Peer),
    ) {
        match sender.slot.map(|slot| Peer::at(members, slot)).filter(|peer| cx.is_member() && peer.is_up(members)) {
            Some(peer) => take(self, cx, peer),
            None => return cx.refused.questions_of_strangers += 1,
        }
        self.settle(cx, members);
    }

    pub(crate) fn on_offer(&mut self, cx: &mut Context, members: &Members, sender: Sender, offer: &RawOffer) {
        self.receive(cx, members, sender, |this, cx, peer| this.take_offer(cx, members, peer, offer));
    }

    pub(crate) fn on_piece(&mut self, cx: &mut Context, members: &Members, sender: Sender, piece: &Piece<'_>) {
        self.receive(cx, members, sender, |this, cx, peer| this.take_piece(cx, members, peer, piece));
    }

    pub(crate) fn on_status(&mut self, cx: &mut Context, members: &Members, sender: Sender, status: &RawStatus) {
        self.receive(cx, members, sender, |this, cx, peer| this.take_status(cx, members, peer, status));
    }

    fn take_offer(&mut self, cx: &mut Context, members: &Members, peer: Peer, offer: &RawOffer) {
        let (env, topic) = (&mut Env { cx, members, statuses: &mut self.statuses }, Topic::from_u64(offer.topic.get()));
        if let Some(lane) = self.lanes.iter_mut().find(|lane| lane.find_topic(topic).is_ok()) {
            return lane.on_offer(env, peer, offer);
        }
        env.cx.refused.questions_without_handler += 1;
        env.respond(peer, offer.from.get(), 0, Status::NoHandler);
    }

    fn take_piece(&mut self, cx: &mut Context, members: &Members, peer: Peer, piece: &Piece<'_>) {
        let (env, to) = (&mut Env { cx, members, statuses: &mut self.statuses }, piece.head.to.get());
        if !self.lanes.get_mut(lane_of(to)).is_some_and(|lane| lane.on_piece(env, peer, piece)) {
            env.cx.refused.question_sections_late += 1;
            env.respond(peer, piece.head.from.get(), to, Status::Closed);
        }
    }

    fn take_status(&mut self, cx: &mut Context, members: &Members, peer: Peer, raw: &RawStatus) {
        let (env, to) = (&mut Env { cx, members, statuses: &mut self.statuses }, raw.to.get());
        let Some(status) = raw.status() else { return };
        if !self.lanes.get_mut(lane_of(to)).is_some_and(|lane| lane.on_status(env, peer, raw, status)) {
            env.cx.refused.question_sections_late += 1;
            if status != Status::Closed && raw.from.get() != 0 {
                env.respond(peer, raw.from.get(), to, Status::Closed);
            }
        }
    }

    /// Notes that members have come or gone. Many may do so at once, so the exchanges are checked once afterwards.
    pub(crate) fn on_member_change(&mut self, cx: &mut Context) {
        if self.is_active() && cx.phase() != Phase::Left {
            self.have_members_changed = true;
            cx.arm_earlier(Timer::Questions, cx.now());
        }
    }

    /// Repeats what got no response, and ends what has reached its deadline.
    pub(crate) fn on_timer(&mut self, cx: &mut Context, members: &Members) {
        let env = &mut Env { cx, members, statuses: &mut self.statuses };
        for lane in &mut self.lanes {
            let mut handled = 0;
            while let Some((_, key)) = lane.timers.pop_due(env.cx.now()) {
                handled += 1;
                match key.checked_sub(lane.deadline_key(0)) {
                    Some(nth) => handled += lane.end_question(env, nth),
                    None => lane.on_exchange_timer(env, key),
                }
                if handled >= EXCHANGES_PER_STEP {
                    self.paused_until = env.cx.now() + STEP_PAUSE;
                    break;
                }
            }
        }
        self.settle(cx, members);
    }

    /// Begins the work that a change has made possible, and sets the node's timer. Every change ends with this call.
    fn settle(&mut self, cx: &mut Context, members: &Members) {
        let checks_peers = core::mem::take(&mut self.have_members_changed);
        let env = &mut Env { cx, members, statuses: &mut self.statuses };
        for lane in &mut self.lanes {
            let mut has_steps = false;
            if !env.cx.is_member() {
                has_steps = lane.end_all(env);
            } else if checks_peers {
                // An unfinished check goes on from where it is, or frequent changes would keep it from the last records.
                let (first, len) = (lane.unchecked.start, lane.exchanges.len() as u32);
                let first = if lane.unchecked.is_empty() { 0 } else { first % lane.checked_len };
                (lane.unchecked, lane.checked_len) = (first..first + len, len);
                lane.drop_departed_peers(members);
            }
            has_steps |= lane.make_room() | lane.fill_window(members);
            let is_amid_sweep = !lane.listing.is_empty() || !lane.unchecked.is_empty();
            if has_steps || is_amid_sweep {
                members.sweeps.wake(env.cx);
            }
        }
        let has_sections = |lane: &Lane| lane.first_in(Queue::Send).is_some();
        self.may_send = cx.is_member() && (!self.statuses.is_empty() || self.lanes.iter().any(has_sections));
        match self.lanes.iter().filter_map(|lane| lane.timers.first()).min().filter(|_| cx.is_member()) {
            Some((at, _)) => cx.arm(Timer::Questions, at.max(self.paused_until)),
            None => cx.disarm(Timer::Questions),
        }
    }

    /// Like [`Questions::settle`], after a call of the program. A driver may make such a call after it has drained the
    /// datagrams, so the timer brings it back.
    fn settle_after_call(&mut self, cx: &mut Context, members: &Members) {
        self.settle(cx, members);
        if self.may_send {
            cx.arm_earlier(Timer::Questions, cx.now());
        }
    }

    #[cfg(feature = "sim-hooks")]
    pub(crate) fn check_invariants(&self) {
        self.lanes.iter().for_each(Lane::check_invariants);
    }
}

impl Lane {
    /// Returns the index of the next exchange that has something for the program. Gives up if many have nothing. They
    /// are being ended in steps then, so the driver comes back.
    fn next_report(&mut self, cx: &mut Context) -> Option<u32> {
        let mut skipped = 0;
        while skipped < EXCHANGES_PER_STEP {
            let index = self.dequeue(Queue::Report)?;
            if self.answers(index) && !cx.is_member() {
                // Nothing brings the driver back for these, and to skip one takes nanoseconds.
                continue;
            }
            skipped += 1;
            if self.is_cancelled(index) {
                continue;
            } else if !self.answers(index) || self.find_topic(self.terms[index as usize].topic).is_ok() {
                return Some(index);
            }
            cx.refused.questions_without_handler += 1;
            self.enter(index, Step::Refusing(Status::NoHandler));
            cx.arm_earlier(Timer::Questions, cx.now());
        }
        None
    }

    /// Takes a step of ending the exchanges with members that are no longer up. [`Lane::fill_window`] checks the `Unsent`
    /// ones.
    fn drop_departed_peers(&mut self, members: &Members) {
        for _ in 0..EXCHANGES_PER_STEP {
            let Some(index) = self.unchecked.next().map(|nth| nth % self.checked_len) else { return };
            let record = *self.at(index);
            // A complete question is still handled, since its asker may have left right after sending it. An asker that
            // only seems dead may be back when the program replies.
            let is_exempt =
                matches!(record.step, Step::Free | Step::Unsent | Step::Complete | Step::Handling | Step::Missing(_));
            if is_exempt || record.peer.is_up(members) {
                continue;
            } else if self.answers(index) {
                self.abandon(index);
            } else {
                self.enter(index, Step::Missing(Unanswered::Dead));
            }
        }
    }

    /// Takes a step of ending all exchanges, because this node is no member any more. Its own questions come first, since
    /// the program waits for their outcomes. Returns whether another step is due.
    fn end_all(&mut self, env: &mut Env<'_>) -> bool {
        self.unchecked = 0..0;
        let mut handled = 0;
        while handled < env.members.sweeps.slots_in_step() {
            handled += 1;
            if let Some(nth) = self.unended.first_from(0) {
                handled += self.end_question(env, nth);
            } else if let Some(index) = self.admitted.any() {
                self.enter(index, Step::Free);
            } else {
                return false;
            }
        }
        true
    }
}
