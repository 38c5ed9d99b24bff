//! Finds out which members have a write, with a *survey*: this node asks every member that is up, and for a limited
//! time repeats the question to those that lack the write. So acknowledgements cost nothing while nobody waits for
//! them.
//!
//! A survey ends after [`INTERVALS_MAX`] rounds, or by [`Survey::end`]. It does not end when all have confirmed, because
//! another member may join; [`Coverage`] then only shows it as not running.
//!
//! A survey of this node's own write also covers its other logs, and so all its earlier writes, in [pages](super::own_writes)
//! if they are many. A survey may also ask whether the writes are on disk. Both need the section `survey_of_logs`, which
//! `disk` answers.

use super::own_writes::{Archived, Confirmed, Overwrites, Page};
use super::survey_answers::Answers;
use crate::bounded::MemberSlot;
use crate::context::Message;
use crate::state::disk::{Kept, Ticket};
use crate::state::messages::survey_of_logs::{Logs, Question, RawLogsSurveyed, Status, SurveyOfLogs};
use crate::state::store::{Stamp, Store};
use crate::types::{Instant, NodeId, Span};
use crate::wire::{Progress, RawSurvey, Writer};

/// The maximum number of members that a survey asks per gossip interval. With the settings for a LAN, a thousand
/// members are asked within half a second. A request has 70 bytes, and so has an answer.
const ASKED_PER_INTERVAL: usize = 256;
/// The same while [entries precede](super::own_writes) each question.
const ASKED_WITH_ENTRIES: usize = 32;
/// The maximum duration of a survey in gossip intervals. After that, no member is asked any more, even if some have not
/// answered or do not hold the write.
const INTERVALS_MAX: u32 = 600;

/// The flags that are stored with a member's answer. An answer with a flag does not confirm the write, whatever version
/// it reports.
const UNCONFIRMED: u8 = 1;
const NO_FOLDER: u8 = 2;
const DISK_FAILS: u8 = 3;

/// The reason why a member cannot confirm that it has a write on disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Inability {
    /// The member has no data folder.
    NoFolder,
    /// The last attempt of the member to store its state has failed. It tries again.
    DiskFails,
}

/// The last survey, and the answers of the members.
#[derive(Debug)]
pub(crate) struct Survey {
    request: Option<SurveyRequest>,
    /// The logs that the members should hold. The first one is that of the request.
    logs: Logs,
    pub overwrites: Overwrites,
    answers: Answers,
    /// Unlike the answers, this outlasts a survey.
    confirmed: Confirmed,
    /// Whether a member without a data folder confirms a survey about disks by holding the writes.
    pub counts_memory: bool,
}

/// A question to all members: up to which version do they hold the writes of one generation of an owner?
#[derive(Clone, Copy, Debug)]
struct SurveyRequest {
    nonce: u32,
    /// The last one of the writes that members should hold.
    write: Stamp,
    /// The earlier logs that members should hold too, if the write is this node's own.
    archived: Option<Archived>,
    /// Whether a member confirms only when it has the writes on disk.
    asks_for_disk: bool,
    /// The snapshot that will put the writes on this node's own disk. `None` until it has received them.
    own_ticket: Option<Ticket>,
    /// The slot of the member with which the requests go on.
    next_slot: MemberSlot,
    /// The round of requests, while it has steps left.
    round: Option<Round>,
    /// The number of gossip intervals since the survey began.
    intervals: u32,
    /// The number of requests that were sent.
    sent: u64,
    /// Whether members are still asked.
    is_running: bool,
    /// Whether the survey waits for writes that this node has yet to make. Until then, nobody holds them.
    is_postponed: bool,
}

/// The requests of one gossip interval. A round visits each slot at most once.
#[derive(Clone, Copy, Debug)]
struct Round {
    began_at: Instant,
    slots: u32,
    slots_left: u32,
    questions_left: usize,
}

/// The work that follows a step of a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Next {
    None,
    Step,
    /// Another round, one gossip interval after this time.
    Round {
        after: Instant,
    },
}

/// The progress of a survey.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Coverage {
    /// The owner of the writes that members are asked about.
    pub owner: NodeId,
    /// The generation of the owner.
    pub life: u32,
    /// The version up to which members should hold all writes.
    pub version: u64,
    /// The number of members that are up and hold everything up to this version. This node is counted too, if it holds
    /// everything itself.
    pub held: u32,
    /// The number of members that are up. At a [stranded](crate::Node::stranded) node, the missing ones count too. While a
    /// [restored](crate::Node::restore) node is alone, its stored members
    /// that have not left count too, for 60 [`revive_interval`](crate::Config::revive_interval)s.
    pub of: u32,
    /// The number of datagrams in which this survey has asked members. Each answer is one datagram, too.
    pub asked: u64,
    /// Whether this node still asks the members that have not confirmed yet that they hold the writes. It is `false` while
    /// all have confirmed, and `true` again if a member joins before the survey has ended.
    pub running: bool,
    /// The age from which on fingerprints include a write. Two equal fingerprints do not show whether both nodes hold a
    /// younger write.
    pub settle: Span,
}

/// The result of a member's answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reply {
    /// The answer belongs to an earlier survey, or the member has joined since the last round of requests.
    Late,
    /// Nothing has to be done.
    Noted,
    /// The member has confirmed a page, and can be asked the next question.
    PageHeld,
    /// The member lacks `write`. `complete` is its watermark of that log, and `root` the fingerprint of its state.
    Lacks { write: Stamp, complete: u64, root: u64 },
}

impl SurveyRequest {
    fn page_after(&self, store: &Store, after: u64) -> Option<Page> {
        self.archived
            .filter(|archived| after < archived.last.max(store.archived_again))?
            .page(store, self.nonce, self.write, after)
    }
}

impl Reply {
    const fn about(write: Stamp, complete: u64, root: u64) -> Self {
        if complete < write.version { Self::Lacks { write, complete, root } } else { Self::Noted }
    }
}

impl Survey {
    pub fn new(members: usize) -> Self {
        Self {
            request: None,
            logs: Logs::new(),
            overwrites: Overwrites::default(),
            answers: Answers::new(members),
            confirmed: Confirmed::new(members),
            counts_memory: false,
        }
    }

    pub const fn memory_bytes(members: usize) -> usize {
        Answers::memory_bytes(members) + Confirmed::memory_bytes(members)
    }

    /// Begins a survey about at least one log, in place of the previous survey.
    pub(super) fn begin(&mut self, nonce: u32, logs: Logs, archived: Option<Archived>, asks_for_disk: bool) {
        let (write, next_slot) = (logs[0], MemberSlot::FIRST);
        (self.overwrites, self.logs) = (Overwrites::new(&logs), logs);
        self.answers.begin(write.version);
        self.request = Some(SurveyRequest {
            nonce,
            write,
            archived,
            asks_for_disk,
            own_ticket: None,
            next_slot,
            round: None,
            intervals: 0,
            sent: 0,
            is_running: true,
            is_postponed: false,
        });
    }

    /// Lets the survey wait until it is begun again.
    pub(super) const fn postpone(&mut self) {
        if let Some(request) = &mut self.request {
            request.is_postponed = true;
        }
    }

    /// Returns the write of a survey that waits, and has not been ended.
    pub(super) fn postponed(&self) -> Option<Stamp> {
        self.request.filter(|request| request.is_postponed && request.is_running).map(|request| request.write)
    }

    /// Stops asking members. Their answers still count, and can be read.
    pub(super) const fn end(&mut self) {
        if let Some(request) = &mut self.request {
            (request.is_running, request.round) = (false, None);
        }
    }

    /// Returns the progress. `others` are the other members that are up, and `of` is the number that should confirm.
    pub(super) fn coverage(
        &self,
        own: Status,
        others: impl Iterator<Item = MemberSlot>,
        of: u32,
        settle: Span,
    ) -> Option<Coverage> {
        let SurveyRequest { write: Stamp { owner, life: generation, version }, sent, is_running, .. } = self.request?;
        let held = others.filter(|slot| self.has_confirmed(*slot)).count() as u32 + u32::from(own == Status::Confirmed);
        debug_assert!(held <= of);
        Some(Coverage {
            owner,
            life: generation,
            version,
            held,
            of,
            asked: sent,
            running: is_running && held < of,
            settle,
        })
    }

    /// Returns the logs that the members should hold, each up to a version.
    pub(super) fn logs(&self) -> &[Stamp] {
        &self.logs
    }

    /// Whether members confirm only the writes that they have on disk.
    pub(super) fn asks_for_disk(&self) -> bool {
        self.request.is_some_and(|request| request.asks_for_disk)
    }

    /// Calls `store` for a snapshot, if the survey is about disks and has none yet. This node must hold the writes.
    pub(super) fn store_own_copy(&mut self, store: impl FnOnce() -> Option<Ticket>) {
        if let Some(request @ SurveyRequest { asks_for_disk: true, own_ticket: None, .. }) = &mut self.request {
            request.own_ticket = store();
        }
    }

    /// Begins a round of questions to the members in the slots `0..slots`.
    pub(super) fn begin_round(&mut self, now: Instant, slots: u32) {
        let Some(request) = &mut self.request else { return };
        debug_assert!(request.is_running && request.round.is_none());
        request.intervals += 1;
        let questions_left = if self.overwrites.begin_round() { ASKED_WITH_ENTRIES } else { ASKED_PER_INTERVAL };
        request.round = Some(Round { began_at: now, slots, slots_left: slots, questions_left });
    }

    /// Visits the next `step` slots of the round, and asks the members that have not confirmed yet.
    ///
    /// `is_asked` selects the members. `send` returns `false` if the outbox is full.
    pub(super) fn ask_next(
        &mut self,
        step: u32,
        is_asked: impl Fn(MemberSlot) -> bool,
        mut send: impl FnMut(MemberSlot, Message) -> bool,
    ) -> Next {
        let Some(mut request @ SurveyRequest { round: Some(mut round), .. }) = self.request else { return Next::None };
        let step_ends = round.slots_left.saturating_sub(step);
        while round.slots_left > step_ends && round.questions_left > 0 {
            let slot = MemberSlot::new(request.next_slot.number() % round.slots);
            (request.next_slot, round.slots_left) = (slot.next(), round.slots_left - 1);
            self.answers.extend_to(slot.index() + 1);
            let Some(question) = is_asked(slot).then(|| self.question_for(slot)).flatten() else { continue };
            if send(slot, question) {
                (request.sent, round.questions_left) = (request.sent + 1, round.questions_left - 1);
            } else {
                // The next round begins with this member.
                (request.next_slot, round.questions_left) = (slot, 0);
            }
        }
        request.round = Some(round).filter(|round| round.slots_left > 0 && round.questions_left > 0);
        request.is_running = request.round.is_some() || request.intervals < INTERVALS_MAX;
        self.request = Some(request);
        match request.round {
            Some(_) => Next::Step,
            None if request.is_running => Next::Round { after: round.began_at },
            None => Next::None,
        }
    }

    /// Asks a member that has confirmed a page, without waiting for the next round.
    pub(super) fn ask_on(&mut self, slot: MemberSlot, send: impl FnOnce(Message) -> bool) {
        let question = self.question_for(slot);
        if let Some(question) = question
            && let Some(request) = &mut self.request
            && request.is_running
        {
            request.sent += u64::from(send(question));
        }
    }

    /// Returns the question for a member, or `None` if it has confirmed, or is known to be unable to store the writes.
    fn question_for(&self, slot: MemberSlot) -> Option<Message> {
        let (SurveyRequest { nonce, asks_for_disk, archived, write, .. }, after) =
            (self.request?, self.confirmed.get(slot));
        let of_logs =
            || Question { nonce: nonce.into(), after: after.into(), pages: 0, log: 0, sent_upto: 0.into() }.into();
        if self.has_confirmed(slot) {
            None
        } else if asks_for_disk {
            (self.answers.mark(slot) != NO_FOLDER).then(of_logs)
        } else if self.overwrites.exceed(write.version) || archived.is_some_and(|archived| after < archived.last) {
            Some(of_logs())
        } else {
            Some(Message::Survey { nonce })
        }
    }

    /// Whether the present survey has this nonce.
    pub fn has_nonce(&self, nonce: u32) -> bool {
        self.request_with(nonce).is_some()
    }

    /// Returns the present request, if it has this nonce.
    fn request_with(&self, nonce: u32) -> Option<SurveyRequest> {
        self.request.filter(|request| request.nonce == nonce)
    }

    /// Returns the question about the first log, unless another survey has begun.
    pub(super) fn question(&self, nonce: u32) -> Option<RawSurvey> {
        self.request_with(nonce).map(|request| RawSurvey::new(nonce, request.write.owner, request.write.life))
    }

    /// Writes the next page, or else the question about the recent logs, unless another survey has begun. Only that last
    /// question asks for the disk, since a snapshot has all that the member holds.
    pub fn write_question_of_logs(&self, store: &Store, question: Question, writer: &mut Writer<'_>) {
        let Some(request) = self.request_with(question.nonce.get()) else { return };
        let written = match request.page_after(store, question.after.get()) {
            Some(page) => SurveyOfLogs::write(writer, page.nonce, false, &page.logs),
            None => SurveyOfLogs::write(writer, request.nonce, request.asks_for_disk, &self.overwrites.ends()),
        };
        debug_assert!(written, "the datagram is still empty");
    }

    /// Records a member's answer to the question about the first log.
    pub(super) fn on_answer(&mut self, from: Option<MemberSlot>, nonce: u32, theirs: &Progress) -> Reply {
        let (Some(request), Some(slot)) = (self.request_with(nonce), from) else { return Reply::Late };
        if self.answers.set(slot, theirs) {
            Reply::about(request.write, theirs.complete, theirs.state)
        } else {
            Reply::Late
        }
    }

    /// Records a member's answer to a page, or to the question about the recent logs.
    pub(super) fn on_answer_of_logs(
        &mut self,
        store: &Store,
        from: Option<MemberSlot>,
        raw: &RawLogsSurveyed,
    ) -> Reply {
        let (Some(request), Some(slot), Some(status)) = (self.request, from, raw.status()) else { return Reply::Late };
        let (page, theirs) = (request.page_after(store, self.confirmed.get(slot)), raw.surveyed().get());
        if raw.surveyed().nonce() != page.as_ref().map_or(request.nonce, |page| page.nonce) {
            return Reply::Late;
        }
        // The confirmation of a snapshot may overtake the first answer.
        if self.has_confirmed(slot) {
            return Reply::Noted;
        }
        let status = if status == Status::NoFolder && self.counts_memory { Status::Confirmed } else { status };
        let of_all = if page.is_some() { Status::Lacks } else { status };
        if !self.answers.set(slot, &as_confirmed(theirs, request.write.version, of_all)) {
            return Reply::Late;
        }
        let mark = match of_all {
            Status::Confirmed => return Reply::Noted,
            Status::Lacks | Status::Storing => UNCONFIRMED,
            Status::NoFolder => NO_FOLDER,
            Status::DiskFails => DISK_FAILS,
        };
        self.answers.set_mark(slot, mark);
        if status == Status::Confirmed
            && let Some(page) = &page
        {
            self.confirmed.set(slot, page.last);
            return Reply::PageHeld;
        }
        let (index, complete) = raw.lacking();
        match page.as_ref().map_or(&self.logs, |page| &page.logs).get(usize::from(index)) {
            Some(write) if status == Status::Lacks => Reply::about(*write, complete, theirs.state),
            Some(_) | None => Reply::Noted,
        }
    }

    /// Removes the answer of the member at a slot, because the member has come up. It may have restarted, and then it
    /// has lost everything that it held. Or it may be another member than the one that had the slot before.
    pub fn forget_answer(&mut self, slot: MemberSlot) {
        self.answers.remove(slot);
        self.confirmed.forget(slot);
    }

    /// Returns the answer of a member.
    pub(super) fn answer_of(&self, slot: MemberSlot) -> Option<Progress> {
        self.answers.get(slot)
    }

    /// Whether a member has answered that it holds all writes.
    pub(super) fn has_confirmed(&self, slot: MemberSlot) -> bool {
        let holds = |(request, theirs): (SurveyRequest, Progress)| theirs.complete >= request.write.version;
        self.answers.mark(slot) == 0 && self.request.zip(self.answers.get(slot)).is_some_and(holds)
    }

    /// Returns the reason why a member cannot confirm a survey about disks.
    pub(super) fn inability_of(&self, slot: MemberSlot) -> Option<Inability> {
        match self.answers.mark(slot) {
            NO_FOLDER => Some(Inability::NoFolder),
            DISK_FAILS => Some(Inability::DiskFails),
            _ => None,
        }
    }

    /// Returns the status with which this node would answer its own survey. `kept` is `None` without a data folder.
    pub(super) fn own_status(&self, holds_logs: bool, kept: Option<&Kept>) -> Status {
        if !self.asks_for_disk() || self.counts_memory && kept.is_none() {
            let is_postponed = self.request.is_some_and(|request| request.is_postponed);
            return if holds_logs && !is_postponed { Status::Confirmed } else { Status::Lacks };
        }
        let ticket = self.request.and_then(|request| request.own_ticket);
        kept.map_or(Status::NoFolder, |kept| ticket.map_or(Status::Lacks, |ticket| kept.status_of(ticket)))
    }
}

/// A survey of this node's own writes that asks only one member, and only when it is told to.
#[derive(Debug)]
pub(crate) struct SurveyOfOne(Survey);

/// The result of an answer to a [`SurveyOfOne`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Receipt {
    /// The answer belongs to another survey.
    Other,
    /// The member has the logs of this question, and can be asked the next one.
    Part,
    /// The member lacks the versions of a log after this one.
    Lacks(Stamp),
    /// The member holds all writes.
    All,
}

impl SurveyOfOne {
    const SLOT: MemberSlot = MemberSlot::FIRST;

    pub fn new() -> Self {
        Self(Survey::new(1))
    }

    pub const fn memory_bytes() -> usize {
        Survey::memory_bytes(1)
    }

    /// Begins to ask about at least one log, and about the archived logs of `writer` up to the number `last`.
    pub fn begin(&mut self, nonce: u32, logs: Logs, writer: NodeId, last: u64) {
        self.0.begin(nonce, logs, Some(Archived { writer, last }), false);
        self.0.answers.extend_to(1);
    }

    /// Forgets which archived logs were confirmed, because another member is asked from now on.
    pub fn forget_member(&mut self) {
        self.0.confirmed.forget(Self::SLOT);
    }

    /// Notes that this node's write `new` has superseded `old`.
    pub fn note_overwrite(&mut self, old: Stamp, new: Stamp) {
        self.0.overwrites.note(old, new);
    }

    /// Returns the next question.
    pub fn question(&self) -> Option<Question> {
        let (nonce, after) = (self.0.request?.nonce.into(), self.0.confirmed.get(Self::SLOT).into());
        Some(Question { nonce, after, pages: 0, log: 0, sent_upto: 0.into() })
    }

    /// Writes a question, if it is one of the present survey.
    pub fn write_question(&self, store: &Store, question: Question, writer: &mut Writer<'_>) {
        self.0.write_question_of_logs(store, question, writer);
    }

    /// Records an answer of the member.
    pub fn on_answer(&mut self, store: &Store, raw: &RawLogsSurveyed) -> Receipt {
        match self.0.on_answer_of_logs(store, Some(Self::SLOT), raw) {
            Reply::Late => Receipt::Other,
            Reply::PageHeld => Receipt::Part,
            Reply::Noted if self.0.has_confirmed(Self::SLOT) => Receipt::All,
            // Only an overwrite, which is in the last versions, is missing.
            Reply::Noted => Receipt::Lacks(self.0.logs[usize::from(raw.lacking().0).min(self.0.logs.len() - 1)]),
            Reply::Lacks { write, complete, .. } => Receipt::Lacks(Stamp { version: complete, ..write }),
        }
    }
}

/// Lowers the version in an answer to less than the version asked for, unless the status confirms the write.
pub(super) fn as_confirmed(progress: Progress, version: u64, status: Status) -> Progress {
    let last = if status == Status::Confirmed { u64::MAX } else { version.saturating_sub(1) };
    Progress { complete: progress.complete.min(last), ..progress }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NONCE: u32 = 9;
    const WRITE: Stamp = Stamp { owner: NodeId::from_u64(1), life: 1, version: 7 };
    const PEER: MemberSlot = MemberSlot::FIRST;

    /// Returns a survey that has asked one member.
    fn begun(asks_for_disk: bool) -> Survey {
        let mut survey = Survey::new(300);
        survey.begin(NONCE, Logs::from_iter([WRITE]), None, asks_for_disk);
        assert!(round(&mut survey, 1, true));
        survey
    }

    /// Takes all steps of a round. Returns whether another one follows.
    fn round(survey: &mut Survey, slots: u32, is_asked: bool) -> bool {
        survey.begin_round(Instant::ZERO, slots);
        let mut steps = core::iter::repeat_with(|| survey.ask_next(100, |_| is_asked, |_, _| true));
        steps.find(|next| *next != Next::Step) != Some(Next::None)
    }

    fn coverage_of(survey: &Survey, of: u32) -> Coverage {
        survey.coverage(Status::Confirmed, [PEER].into_iter(), of, Span::ZERO).expect("it has begun")
    }

    fn holding(complete: u64) -> Progress {
        Progress { complete, ..Progress::default() }
    }

    #[test]
    fn only_a_current_answer_with_the_write_confirms() {
        let cases = [
            (PEER, NONCE, 7, Reply::Noted, "it holds the write"),
            (PEER, NONCE, 6, Reply::Lacks { write: WRITE, complete: 6, root: 0 }, "it lacks the write"),
            (PEER, NONCE + 1, 7, Reply::Late, "it answers another survey"),
            (PEER.next(), NONCE, 7, Reply::Late, "it was not asked"),
        ];
        for (slot, nonce, complete, reply, reason) in cases {
            let mut survey = begun(false);
            assert_eq!(survey.on_answer(Some(slot), nonce, &holding(complete)), reply, "{reason}");
            assert_eq!(survey.has_confirmed(slot), reply == Reply::Noted, "{reason}");
        }
    }

    #[test]
    fn a_member_is_asked_for_its_disk_while_it_may_still_confirm() {
        let cases: [(&[Status], bool, &str); 4] = [
            (&[Status::Storing], true, "the snapshot is on its way"),
            (&[Status::DiskFails], true, "it tries again"),
            (&[Status::NoFolder], false, "it never will"),
            (&[Status::Confirmed, Status::Storing], false, "the confirmation has overtaken the first answer"),
        ];
        for (answers, is_asked, reason) in cases {
            let mut survey = begun(true);
            for status in answers {
                let answer = RawLogsSurveyed::new(NONCE, &holding(7), *status, (0, 0));
                survey.on_answer_of_logs(&Store::new(&crate::Limits::default()), Some(PEER), &answer);
            }
            assert_eq!(survey.question_for(PEER).is_some(), is_asked, "{reason}");
        }
    }

    #[test]
    fn rounds_are_bounded_in_size_and_number() {
        let mut survey = begun(false);
        assert!(round(&mut survey, 300, true));
        assert_eq!(coverage_of(&survey, 2).asked, 1 + ASKED_PER_INTERVAL as u64);
        assert!((3..INTERVALS_MAX).all(|_| round(&mut survey, 300, false)));
        assert!(!round(&mut survey, 300, false) && !coverage_of(&survey, 2).running);
    }

    #[test]
    fn a_survey_runs_while_a_member_has_yet_to_confirm() {
        for (complete, of, is_ended, expected, reason) in [
            (6, 2, false, (1, true), "the member lacks the write"),
            (7, 2, false, (2, false), "all have confirmed"),
            (7, 3, false, (2, true), "another member has joined"),
            (7, 3, true, (2, false), "an answer still counts after the end"),
        ] {
            let mut survey = begun(false);
            if is_ended {
                survey.end();
            }
            survey.on_answer(Some(PEER), NONCE, &holding(complete));
            let Coverage { held, running, .. } = coverage_of(&survey, of);
            assert_eq!((held, running), expected, "{reason}");
        }
    }
}
