//! Finds out which members have a write, with a *survey*: this node asks every member that is up, and for a limited
//! time repeats the question to those that lack the write. So acknowledgements cost nothing while nobody waits for
//! them.
//!
//! A survey of this node's own write also covers its other logs, and so all its earlier writes. A survey may also ask
//! whether the writes are on disk. Both need the section `survey_of_logs`, which `disk::stored_surveys` answers.

use super::survey_answers::Answers;
use crate::bounded::MemberSlot;
use crate::context::{Context, Message, Outgoing, Sender, Timer};
use crate::members::{LOCAL_SLOT, Members};
use crate::state::States;
use crate::state::disk::Ticket;
use crate::state::messages::survey_of_logs::{LOGS_MAX, Logs, Question, RawLogsSurveyed, Status, SurveyOfLogs};
use crate::state::store::{EntryStage, Stamp};
use crate::types::{NodeId, Phase, Refusal, Span};
use crate::wire::{Kind, Progress, RawSurvey, RawSurveyed, StateWant, Writer};

/// The maximum number of members that a survey asks per gossip interval. With the settings for a LAN, a thousand
/// members are asked within half a second. A request has 70 bytes, and so has an answer.
const ASKED_PER_INTERVAL: usize = 256;
/// The maximum duration of a survey in gossip intervals. After that, no member is asked any more, even if some have not
/// answered or do not hold the write.
const INTERVALS_MAX: u32 = 600;
/// The protocol version from which on members answer a survey of logs.
const LOGS_VERSION: u8 = 4;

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
    /// The member runs a version without data folders.
    OlderVersion,
    /// The last attempt of the member to store its state has failed. It tries again.
    DiskFails,
}

/// The last survey, and the answers of the members.
#[derive(Debug)]
pub(in crate::state) struct Survey {
    request: Option<SurveyRequest>,
    /// The logs that the members should hold. The first one is that of the request.
    logs: Logs,
    answers: Answers,
}

/// A question to all members: up to which version do they hold the writes of one generation of an owner?
#[derive(Clone, Copy, Debug)]
struct SurveyRequest {
    nonce: u32,
    owner: NodeId,
    generation: u32,
    /// The version up to which members should hold all writes.
    version: u64,
    /// Whether a member confirms only when it has the writes on disk.
    asks_for_disk: bool,
    /// The snapshot that will put the writes on this node's own disk. `None` until it has received them.
    own_ticket: Option<Ticket>,
    /// The slot of the member with which the next round of requests begins.
    next_slot: MemberSlot,
    /// The number of gossip intervals since the survey began.
    intervals: u32,
    /// The number of requests that were sent.
    sent: u64,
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
    /// The number of members that are up. While a [restored](crate::Node::restore) node is alone, its stored members
    /// that have not left count too, for 60 [`revive_interval`](crate::Config::revive_interval)s.
    pub of: u32,
    /// The number of datagrams in which this survey has asked members. Each answer is one datagram, too.
    pub asked: u64,
    /// Whether this node still asks the members that have not confirmed yet that they hold the writes.
    pub running: bool,
    /// The age from which on fingerprints include a write. Two equal fingerprints do not show whether both nodes hold a
    /// younger write.
    pub settle: Span,
}

impl Survey {
    pub(in crate::state) fn new(members: usize) -> Self {
        Self { request: None, logs: Logs::new(), answers: Answers::new(members) }
    }

    pub(in crate::state) const fn memory_bytes(members: usize) -> usize {
        Answers::memory_bytes(members)
    }
}

impl States {
    /// Begins a survey: asks all members whether they hold the writes of one generation of an owner up to a version.
    /// Replaces the previous survey.
    pub(crate) fn on_survey_command(
        &mut self,
        cx: &mut Context,
        members: &Members,
        write: Stamp,
        asks_for_disk: bool,
    ) -> Result<(), Refusal> {
        match cx.phase() {
            Phase::Joined => {}
            Phase::Idle | Phase::Joining => return Err(Refusal::NotJoined),
            Phase::Leaving | Phase::Left => return Err(Refusal::NotRunning),
        }
        let nonce = cx.rng.next_u32();
        // The program identifies a write by the member's id, but logs of shared keys have ids of their own. Translate
        // it.
        let mut logs: Logs = self.writes_shown_as(write).take(LOGS_MAX / 2).collect();
        if logs.is_empty() || self.watermark(write.owner, write.life) >= write.version {
            logs.insert(0, write);
        }
        let Stamp { owner, life: generation, version } = logs[0];
        if self.is_own_log_id(cx, members, logs[0].log()) {
            let others = self
                .last_writes(cx, members)
                .filter(|log| log.version > 0 && (log.owner, log.life) != (owner, generation));
            logs.extend(others.take(logs.remaining_capacity()));
        }
        let survey = &mut self.survey;
        survey.logs = logs;
        survey.answers.begin(version);
        survey.request = Some(SurveyRequest {
            nonce,
            owner,
            generation,
            version,
            asks_for_disk,
            own_ticket: None,
            next_slot: MemberSlot::FIRST,
            intervals: 0,
            sent: 0,
        });
        self.on_survey_timer(cx, members);
        Ok(())
    }

    /// Ends the survey. The answers can still be read.
    pub(crate) fn on_end_survey(&mut self, cx: &mut Context) {
        cx.disarm(Timer::Survey);
    }

    /// Asks the next members that have not confirmed yet that they hold the writes. If this node is no member any more,
    /// the survey ends, and does not go on when the node joins again.
    pub(crate) fn on_survey_timer(&mut self, cx: &mut Context, members: &Members) {
        let now = cx.now();
        let Some(mut request) = self.survey.request.filter(|_| cx.is_member()) else { return };
        request.intervals += 1;
        if request.asks_for_disk && request.own_ticket.is_none() && self.holds_surveyed_logs() {
            request.own_ticket = self.request_stored_entries();
        }
        // Members that have joined since the last time may be in new slots.
        self.survey.answers.extend_to(members.table.end() as usize);
        let end = self.survey.answers.slots() as u32;
        let mut asked = 0;
        for _ in 0..end {
            if asked == ASKED_PER_INTERVAL {
                break;
            }
            let slot = MemberSlot::new(request.next_slot.number() % end.max(1));
            request.next_slot = slot.next();
            let is_up = slot != LOCAL_SLOT && members.table.at(slot).is_some() && members.is_reachable(slot);
            if is_up && !self.has_confirmed(slot, request.version) {
                let Some(question) = self.question_for(members, slot, &request) else { continue };
                if !cx.try_push(members.outgoing(slot, question)) {
                    // The outbox is full. The next round begins with this member.
                    request.next_slot = slot;
                    break;
                }
                asked += 1;
            }
        }
        request.sent += asked as u64;
        self.survey.request = Some(request);
        // Go on even if all members have confirmed, because another one may join.
        if request.intervals < INTERVALS_MAX {
            let next = now + cx.params.gossip_interval;
            cx.arm(Timer::Survey, next);
        } else {
            cx.disarm(Timer::Survey);
        }
    }

    /// Returns the question for a member, or `None` if it is known that the member cannot store the writes.
    fn question_for(&self, members: &Members, slot: MemberSlot, request: &SurveyRequest) -> Option<Message> {
        let (nonce, knows_logs) = (request.nonce, answers_about_logs(members, slot));
        if request.asks_for_disk {
            (knows_logs && self.survey.answers.mark(slot) != NO_FOLDER).then(|| Question { nonce }.into())
        } else if knows_logs && self.survey.logs.len() > 1 {
            Some(Question { nonce }.into())
        } else {
            Some(Message::Survey { nonce })
        }
    }

    /// Whether a member has answered that it holds all writes up to a version.
    fn has_confirmed(&self, slot: MemberSlot, version: u64) -> bool {
        let answers = &self.survey.answers;
        answers.mark(slot) == 0 && answers.get(slot).is_some_and(|progress| progress.complete >= version)
    }

    fn holds_surveyed_logs(&self) -> bool {
        self.survey.logs.iter().all(|log| self.watermark(log.owner, log.life) >= log.version)
    }

    /// Returns the status with which this node would answer its own survey.
    fn own_status(&self, request: &SurveyRequest) -> Status {
        if request.asks_for_disk && (request.own_ticket.is_some() || self.kept.is_none()) {
            self.status_of(request.own_ticket)
        } else if self.holds_surveyed_logs() && !request.asks_for_disk {
            Status::Confirmed
        } else {
            Status::Lacks
        }
    }

    pub(crate) fn write_survey_of_logs(&self, nonce: u32, writer: &mut Writer<'_>) {
        if let Some(request) = self.survey.request.filter(|request| request.nonce == nonce) {
            let written = SurveyOfLogs::write(writer, nonce, request.asks_for_disk, &self.survey.logs);
            debug_assert!(written, "the datagram is still empty");
        }
    }

    /// Takes the answer of a member to this node's survey of logs.
    pub(crate) fn on_logs_surveyed(&mut self, cx: &mut Context, sender: Sender, raw: &RawLogsSurveyed) {
        let request = self.survey.request.filter(|request| request.nonce == raw.surveyed().nonce());
        let (Some(request), Some(slot), Some(status)) = (request, sender.slot, raw.status()) else {
            cx.counters.late_answers += 1;
            return;
        };
        // The confirmation of a snapshot may overtake the first answer.
        if self.has_confirmed(slot, request.version) {
            return;
        }
        let theirs = raw.surveyed().get();
        if !self.survey.answers.set(slot, &as_confirmed(theirs, request.version, status)) {
            cx.counters.late_answers += 1;
            return;
        }
        let mark = match status {
            Status::Confirmed => return,
            Status::Lacks | Status::Storing => UNCONFIRMED,
            Status::NoFolder => NO_FOLDER,
            Status::DiskFails => DISK_FAILS,
        };
        self.survey.answers.set_mark(slot, mark);
        let (index, complete) = raw.lacking();
        if let Some(log) = self.survey.logs.get(usize::from(index)).filter(|_| status == Status::Lacks) {
            self.send_page_of_ended_entries(cx, sender, *log, &Progress { complete, ..theirs });
        }
    }

    /// Removes the answer of the member at a slot, because the member has come up. It may have restarted, and then it
    /// has lost everything that it held. Or it may be another member than the one that had the slot before.
    pub(in crate::state) fn forget_answer(&mut self, slot: MemberSlot) {
        self.survey.answers.remove(slot);
    }

    pub(crate) fn write_survey(&mut self, cx: &mut Context, nonce: u32, writer: &mut Writer<'_>) {
        let request = self.survey.request.filter(|request| request.nonce == nonce);
        let question = request.map(|request| RawSurvey::new(nonce, request.owner, request.generation));
        if let Some(question) = question.or_else(|| self.question_of_check(cx, nonce)) {
            cx.put(writer, Kind::Survey, &question);
        }
    }

    /// Answers the survey of another member.
    pub(crate) fn on_survey_request(&mut self, cx: &mut Context, sender: Sender, raw: &RawSurvey) {
        if sender.slot.is_none() || cx.phase() != Phase::Joined {
            return;
        }
        let complete = self.watermark(NodeId::from_u64(raw.owner.get()), raw.life.get());
        let message = Message::Surveyed { nonce: raw.nonce.get(), complete };
        let queued = cx.push_answer(Outgoing { to: sender.addr, receiver: sender.receiver(), message });
        cx.counters.budget_held += u64::from(!queued);
    }

    pub(crate) fn write_surveyed(
        &mut self,
        cx: &mut Context,
        members: &Members,
        (nonce, complete): (u32, u64),
        rumors: u64,
        writer: &mut Writer<'_>,
    ) {
        let progress = Progress { complete, ..self.own_progress(members, rumors) };
        cx.put(writer, Kind::Surveyed, &RawSurveyed::new(nonce, &progress));
    }

    /// Returns this node's own answer to the survey. `rumors` is the fingerprint of its rumors.
    pub(crate) fn own_progress(&self, members: &Members, rumors: u64) -> Progress {
        let progress = Progress { complete: 0, membership: members.fingerprint.root(), rumors, state: self.root() };
        let Some(request) = &self.survey.request else { return progress };
        let complete = self.watermark(request.owner, request.generation);
        as_confirmed(Progress { complete, ..progress }, request.version, self.own_status(request))
    }

    /// Takes the answer of a member to this node's survey.
    pub(crate) fn on_surveyed(&mut self, cx: &mut Context, members: &Members, sender: Sender, raw: &RawSurveyed) {
        if self.on_answer_to_check(cx, members, sender, (raw.nonce(), raw.get())) {
            return;
        }
        let is_current = self.survey.request.is_some_and(|request| request.nonce == raw.nonce());
        let slot = sender.slot.filter(|_| is_current);
        if slot.is_some_and(|slot| self.survey.answers.set(slot, &raw.get())) {
            self.send_page_of_ended_entries(cx, sender, self.survey.logs[0], &raw.get());
        } else {
            // The answer belongs to an earlier survey, or the member has joined since the present survey began.
            cx.counters.late_answers += 1;
        }
    }

    /// Sends a page to a member that reports too low a version although its fingerprint equals this node's. It lacks
    /// only entries that expired or were garbage-collected before they reached it, so anti-entropy finds no difference.
    /// The page, even an empty one, tells it that these versions are not missing.
    fn send_page_of_ended_entries(&mut self, cx: &mut Context, sender: Sender, write: Stamp, theirs: &Progress) {
        let Stamp { owner, life: generation, version } = write;
        if theirs.complete >= version || theirs.state != self.root() {
            return;
        }
        let store = &self.store;
        let Some(log) = store.find_log(owner, generation).filter(|log| store.log(*log).complete >= version) else {
            return;
        };
        // Unsettled entries are still spreading by gossip, so wait until the last one has settled.
        let last = store.last_up_to(log, version);
        if last.is_none_or(|slot| store.get(slot).stage() == EntryStage::Settled) {
            self.send_state_pages(cx, sender, StateWant { owner, life: generation, after: theirs.complete });
        }
    }

    /// Returns the members that cannot confirm the last survey about their disks.
    pub(crate) fn unable_to_store<'a>(
        &'a self,
        cx: &'a Context,
        members: &'a Members,
    ) -> impl Iterator<Item = (NodeId, Inability)> + 'a {
        let request = self.survey.request.filter(|request| request.asks_for_disk);
        let own = request.and_then(|request| match self.own_status(&request) {
            Status::NoFolder => Some((cx.me.id, Inability::NoFolder)),
            Status::DiskFails => Some((cx.me.id, Inability::DiskFails)),
            Status::Lacks | Status::Confirmed | Status::Storing => None,
        });
        let others = surveyed_slots(members).take_while(move |_| request.is_some()).filter_map(|slot| {
            let inability = match self.survey.answers.mark(slot) {
                _ if !answers_about_logs(members, slot) => Inability::OlderVersion,
                NO_FOLDER => Inability::NoFolder,
                DISK_FAILS => Inability::DiskFails,
                _ => return None,
            };
            Some((members.table.get(slot).id, inability))
        });
        own.into_iter().chain(others)
    }

    /// Returns the progress of the last survey.
    pub(crate) fn coverage(&self, cx: &Context, members: &Members) -> Option<Coverage> {
        let request = self.survey.request?;
        let SurveyRequest { owner, generation, version, sent: asked, .. } = request;
        let others = surveyed_slots(members).filter(|slot| self.has_confirmed(*slot, version)).count();
        let held = others + usize::from(self.own_status(&request) == Status::Confirmed);
        let of = members.reachable_count().saturating_add(members.missing.missed_while_alone());
        debug_assert!(held as u32 <= of);
        // If the timer is not armed, the survey has ended, and this node asks no member any more.
        let running = (held as u32) < of && cx.is_armed(Timer::Survey);
        Some(Coverage {
            owner,
            life: generation,
            version,
            held: held as u32,
            of,
            asked,
            running,
            settle: members.timing.settle,
        })
    }

    /// Returns the other members that are up, each with its answer to the last survey.
    pub(crate) fn survey_answers<'a>(
        &'a self,
        members: &'a Members,
    ) -> impl Iterator<Item = (NodeId, Option<Progress>)> + 'a {
        surveyed_slots(members).map(|slot| (members.table.get(slot).id, self.survey.answers.get(slot)))
    }
}

/// Whether the member at a slot and this node both know the survey of logs.
fn answers_about_logs(members: &Members, slot: MemberSlot) -> bool {
    [slot, LOCAL_SLOT].iter().all(|slot| members.table.get(*slot).protocol.1 >= LOGS_VERSION)
}

/// Lowers the version in an answer to less than the version asked for, unless the status confirms the write.
fn as_confirmed(progress: Progress, version: u64, status: Status) -> Progress {
    let last = if status == Status::Confirmed { u64::MAX } else { version.saturating_sub(1) };
    Progress { complete: progress.complete.min(last), ..progress }
}

/// Returns the slots of the other members that are up.
fn surveyed_slots(members: &Members) -> impl Iterator<Item = MemberSlot> + '_ {
    members
        .table
        .used_slots(LOCAL_SLOT.next())
        .filter(|slot| members.table.at(*slot).is_some() && members.is_reachable(*slot))
}
