//! Answers surveys that ask about several logs, or whether writes are on this node's disk.
//!
//! A question about the disk is answered at once. If the writes are only in memory, a snapshot is requested, and a
//! second answer follows when it is on disk.

use crate::context::{Context, Sender};
use crate::members::Members;
use crate::state::messages::survey_of_logs::{Answer, Status, SurveyOfLogs};
use crate::state::{States, answer};
use crate::types::Phase;
use crate::wire::RawSequence;

impl States {
    /// Answers the survey of another member.
    pub(crate) fn on_survey_of_logs(
        &mut self,
        cx: &mut Context,
        members: &Members,
        sender: Sender,
        survey: &SurveyOfLogs<'_>,
    ) {
        if sender.slot.is_none() || cx.phase() != Phase::Joined {
            return;
        }
        let mut held =
            survey.logs().map(|log| (self.reader().confirmed_upto(members, log.log()), log.version)).peekable();
        let complete = RawSequence::new(held.peek().map_or(0, |(complete, _)| *complete));
        let lacking = (0..).zip(held).find(|(_, (complete, version))| complete < version);
        let mut reply = Answer {
            nonce: survey.nonce().into(),
            status: Status::Confirmed,
            complete,
            lacking: 0,
            lacking_complete: RawSequence::new(0),
        };
        if let Some((index, (complete, _))) = lacking {
            (reply.status, reply.lacking, reply.lacking_complete) = (Status::Lacks, index, RawSequence::new(complete));
        } else if survey.asks_for_disk() {
            let changes = self.store.durable_changes();
            reply.status = self.kept.as_mut().map_or(Status::NoFolder, |kept| kept.store_for(sender, reply, changes));
        }
        answer(cx, sender, reply.into());
    }
}
