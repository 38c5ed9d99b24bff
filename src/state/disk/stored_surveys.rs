//! Answers surveys that ask about several logs, or whether writes are on this node's disk.
//!
//! A question about the disk is answered at once. If the writes are only in memory, a snapshot is requested, and a
//! second answer follows when it is on disk.

use arrayvec::ArrayVec;

use super::Ticket;
use crate::context::{Context, Outgoing, Sender};
use crate::members::Members;
use crate::state::States;
use crate::state::messages::survey_of_logs::{Answer, Status, SurveyOfLogs};
use crate::types::Phase;
use crate::wire::RawSequence;

/// The maximum number of surveys that wait for a snapshot. Further members have to ask again.
const WAITING_MAX: usize = 64;

/// A survey whose writes are held, and whose answer waits for a snapshot.
#[derive(Clone, Copy, Debug)]
pub(in crate::state) struct WaitingSurvey {
    asker: Sender,
    answer: Answer,
    ticket: Ticket,
}

/// The surveys that wait for a snapshot, at most one of each member.
pub(in crate::state) type WaitingSurveys = ArrayVec<WaitingSurvey, WAITING_MAX>;

fn send(cx: &mut Context, to: Sender, answer: Answer) {
    let queued = cx.push_answer(Outgoing { to: to.addr, receiver: to.receiver(), message: answer.into() });
    cx.counters.budget_held += u64::from(!queued);
}

impl States {
    /// Answers the survey of another member.
    pub(crate) fn on_survey_of_logs(&mut self, cx: &mut Context, sender: Sender, survey: &SurveyOfLogs<'_>) {
        if sender.slot.is_none() || cx.phase() != Phase::Joined {
            return;
        }
        let mut held = survey.logs().map(|log| (self.watermark(log.owner, log.life), log.version)).peekable();
        let complete = RawSequence::new(held.peek().map_or(0, |(complete, _)| *complete));
        let lacking = (0..).zip(held).find(|(_, (complete, version))| complete < version);
        let mut answer = Answer {
            nonce: survey.nonce().into(),
            status: Status::Confirmed,
            complete,
            lacking: 0,
            lacking_complete: RawSequence::new(0),
        };
        if survey.asks_for_disk() && self.kept.is_none() {
            answer.status = Status::NoFolder;
        } else if let Some((index, (complete, _))) = lacking {
            (answer.status, answer.lacking, answer.lacking_complete) =
                (Status::Lacks, index, RawSequence::new(complete));
        } else if survey.asks_for_disk() {
            answer.status = self.store_for(sender, answer);
        }
        send(cx, sender, answer);
    }

    /// Returns the disk status of surveyed writes that are in memory. If they are not on disk yet, requests a snapshot,
    /// after which `confirmation` is sent.
    fn store_for(&mut self, asker: Sender, confirmation: Answer) -> Status {
        let is_same =
            |waiting: &&WaitingSurvey| (waiting.asker.boot, waiting.answer.nonce) == (asker.boot, confirmation.nonce);
        let earlier = self.kept.as_ref().and_then(|kept| kept.surveys.iter().find(is_same));
        let ticket = earlier
            .map(|waiting| waiting.ticket)
            .or_else(|| Some(self.kept.as_mut()?.request_entries(self.store.durable_changes())));
        let status = self.kept.as_ref().zip(ticket).map_or(Status::NoFolder, |(kept, ticket)| kept.status_of(ticket));
        if let Some((kept, ticket)) = self.kept.as_mut().zip(ticket).filter(|_| status != Status::Confirmed) {
            kept.surveys.retain(|waiting| waiting.asker.id != asker.id);
            let _asks_again = kept.surveys.try_push(WaitingSurvey { asker, answer: confirmation, ticket });
        }
        status
    }

    /// Confirms the surveys whose snapshot is stored.
    pub(super) fn answer_waiting_surveys(&mut self, cx: &mut Context, members: &Members) {
        let Some(mut surveys) = self.kept.as_mut().map(|kept| kept.surveys.take()) else { return };
        surveys.retain(|&mut WaitingSurvey { asker, answer, ticket }| {
            let is_member = asker.slot.and_then(|slot| members.table.at(slot)).is_some_and(|at| at.boot == asker.boot);
            if self.is_stored(ticket) && is_member && cx.phase() == Phase::Joined {
                send(cx, asker, answer);
            }
            !self.is_stored(ticket)
        });
        if let Some(kept) = &mut self.kept {
            kept.surveys = surveys;
        }
    }
}
