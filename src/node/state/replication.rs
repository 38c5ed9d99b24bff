//! Finds out which members hold a write, with a *survey*: this node asks every member that is up. For a limited time,
//! it repeats the question to the members that do not hold the write yet.

use crate::error::Refusal;
use crate::id::NodeId;
use crate::membership::LOCAL_SLOT;
use crate::node::context::Context;
use crate::node::members::Members;
use crate::node::messages::Message;
use crate::node::outbox::Outgoing;
use crate::node::receive::Sender;
use crate::node::state::States;
use crate::node::timers::Timer;
use crate::node::{Node, Phase};
use crate::state::{Answers, EntryStage};
use crate::time::Span;
use crate::wire::{Kind, Progress, RawSurvey, RawSurveyed, StateWant, Writer};

/// The maximum number of members that a survey asks per gossip interval. With the settings for a LAN, a thousand
/// members are asked within half a second. A request has 70 bytes, and so has an answer.
const ASKED_PER_INTERVAL: usize = 256;
/// The maximum duration of a survey in gossip intervals. After that, no member is asked any more, even if some have not
/// answered or do not hold the write.
const INTERVALS_MAX: u32 = 600;

/// The last survey, and the answers of the members.
#[derive(Debug)]
pub(super) struct Survey {
    request: Option<SurveyRequest>,
    answers: Answers,
}

/// A question to all members: up to which version do they hold the writes of one generation of an owner?
#[derive(Clone, Copy, Debug)]
struct SurveyRequest {
    nonce: u32,
    owner: NodeId,
    life: u32,
    /// The version up to which members should hold all writes.
    version: u64,
    /// The slot of the member with which the next round of requests begins.
    next_slot: u32,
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
    /// The number of members that are up.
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
    pub(super) fn new(members: usize) -> Self {
        Self { request: None, answers: Answers::new(members) }
    }

    pub(super) const fn memory_bytes(members: usize) -> usize {
        Answers::memory_bytes(members)
    }
}

impl States {
    /// Begins a survey: asks all members whether they hold the writes of one generation of an owner up to a version.
    /// Replaces the previous survey.
    pub(in crate::node) fn on_survey_command(
        &mut self,
        cx: &mut Context,
        members: &Members,
        owner: NodeId,
        life: u32,
        version: u64,
    ) -> Result<(), Refusal> {
        match cx.phase {
            Phase::Joined => {}
            Phase::Idle | Phase::Joining => return Err(Refusal::NotJoined),
            Phase::Leaving | Phase::Left => return Err(Refusal::NotRunning),
        }
        let nonce = cx.rng.next_u32();
        let survey = &mut self.survey;
        survey.answers.begin(version);
        survey.request = Some(SurveyRequest { nonce, owner, life, version, next_slot: 0, intervals: 0, sent: 0 });
        self.on_survey_timer(cx, members);
        Ok(())
    }

    /// Ends the survey. The answers can still be read.
    pub(in crate::node) fn on_end_survey(&mut self, cx: &mut Context) {
        cx.disarm(Timer::Survey);
    }

    /// Asks the next members that have not confirmed yet that they hold the writes. If this node is no member any more,
    /// the survey ends, and does not go on when the node joins again.
    pub(in crate::node) fn on_survey_timer(&mut self, cx: &mut Context, members: &Members) {
        let now = cx.now;
        let Some(mut request) = self.survey.request.filter(|_| cx.is_member()) else { return };
        request.intervals += 1;
        // Members that have joined since the last time may be in new slots.
        self.survey.answers.extend_to(members.table.end() as usize);
        let end = self.survey.answers.slots() as u32;
        let mut asked = 0;
        for _ in 0..end {
            if asked == ASKED_PER_INTERVAL {
                break;
            }
            let slot = request.next_slot % end.max(1);
            request.next_slot = slot + 1;
            let is_up = slot != LOCAL_SLOT && members.table.at(slot).is_some() && members.is_reachable(slot);
            if is_up && !self.has_confirmed(slot, request.version) {
                if !cx.try_push(members.outgoing(slot, Message::Survey { nonce: request.nonce })) {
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

    /// Whether a member has answered that it holds all writes up to a version.
    fn has_confirmed(&self, slot: u32, version: u64) -> bool {
        self.survey.answers.get(slot).is_some_and(|progress| progress.complete >= version)
    }

    /// Removes the answer of the member at a slot, because the member has come up. It may have restarted, and then it
    /// has lost everything that it held. Or it may be another member than the one that had the slot before.
    pub(super) fn forget_answer(&mut self, slot: u32) {
        self.survey.answers.remove(slot);
    }

    #[inline(never)]
    pub(in crate::node) fn write_survey(&mut self, cx: &mut Context, nonce: u32, writer: &mut Writer<'_>) {
        let request = self.survey.request.filter(|request| request.nonce == nonce);
        let question = request.map(|request| RawSurvey::new(nonce, request.owner, request.life));
        if let Some(question) = question.or_else(|| self.question_of_check(cx, nonce)) {
            cx.put(writer, Kind::Survey, &question);
        }
    }

    /// Answers the survey of another member.
    #[inline(never)]
    pub(in crate::node) fn on_survey_request(&mut self, cx: &mut Context, sender: Sender, raw: &RawSurvey) {
        if sender.slot.is_none() || cx.phase != Phase::Joined {
            return;
        }
        let complete = self.watermark(NodeId::from_u64(raw.owner.get()), raw.life.get());
        let message = Message::Surveyed { nonce: raw.nonce.get(), complete };
        let queued = cx.push_answer(Outgoing { to: sender.addr, receiver: sender.receiver(), message });
        cx.counters.budget_held += u64::from(!queued);
    }

    pub(in crate::node) fn write_surveyed(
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
    fn own_progress(&self, members: &Members, rumors: u64) -> Progress {
        let complete = self.survey.request.map_or(0, |request| self.watermark(request.owner, request.life));
        Progress { complete, membership: members.fingerprint.root(), rumors, state: self.root() }
    }

    /// Takes the answer of a member to this node's survey.
    #[inline(never)]
    pub(in crate::node) fn on_surveyed(
        &mut self,
        cx: &mut Context,
        members: &Members,
        sender: Sender,
        raw: &RawSurveyed,
    ) {
        if self.on_answer_to_check(cx, members, sender, (raw.nonce(), raw.get())) {
            return;
        }
        let is_current = self.survey.request.is_some_and(|request| request.nonce == raw.nonce());
        let slot = sender.slot.filter(|_| is_current);
        if slot.is_some_and(|slot| self.survey.answers.set(slot, &raw.get())) {
            self.send_page_of_ended_entries(cx, sender, &raw.get());
        } else {
            // The answer belongs to an earlier survey, or the member has joined since the present survey began.
            cx.counters.late_answers += 1;
        }
    }

    /// Sends a page to a member that lacks writes according to its answer, although its fingerprint equals this node's.
    /// Such a member lacks only entries that had ended before they reached it: expired ones, and tombstones that were
    /// forgotten. Fingerprints do not include these entries, and no member sends them any more. The page tells the
    /// member that they are gone, even if it has no entries itself.
    fn send_page_of_ended_entries(&mut self, cx: &mut Context, sender: Sender, theirs: &Progress) {
        let Some(SurveyRequest { owner, life, version, .. }) = self.survey.request else { return };
        if theirs.complete >= version || theirs.state != self.root() {
            return;
        }
        let store = &self.store;
        let Some(log) = store.find_log(owner, life).filter(|log| store.log(*log).complete >= version) else { return };
        // Send the page only if the last entry is so old that all members should hold it. Younger entries are still on
        // their way in gossip rounds.
        let last = store.last_up_to(log, version);
        if last.is_none_or(|slot| store.get(slot).stage() == EntryStage::Settled) {
            self.send_state_pages(cx, sender, StateWant { owner, life, after: theirs.complete });
        }
    }
}

impl Node {
    /// Returns the progress of the last survey, or `None` if there was none.
    #[must_use]
    pub fn coverage(&self) -> Option<Coverage> {
        let SurveyRequest { owner, life, version, sent: asked, .. } = self.states.survey.request?;
        let held = self.surveyed().filter(|(_, progress)| progress.is_some_and(|p| p.complete >= version)).count();
        let of = self.members.reachable_count();
        debug_assert!(held as u32 <= of);
        // If the timer is not armed, the survey has ended, and this node asks no member any more.
        let running = (held as u32) < of && self.cx.is_armed(Timer::Survey);
        Some(Coverage {
            owner,
            life,
            version,
            held: held as u32,
            of,
            asked,
            running,
            settle: self.members.timing.settle,
        })
    }

    /// Returns each member that is up, with its answer to the last survey, or `None` if it has not answered. This node
    /// comes first.
    ///
    /// The node stores 64 different answers, and one more for each 16 members. If there are more, the other members
    /// that hold the writes have fingerprints of 0 here, and the rest counts as not having answered. This only happens
    /// in a large cluster whose data changes while the members answer.
    pub fn surveyed(&self) -> impl Iterator<Item = (NodeId, Option<Progress>)> + '_ {
        let others = (1..self.members.table.end())
            .filter(|slot| self.members.table.at(*slot).is_some() && self.members.is_reachable(*slot));
        let others = others.map(|slot| (self.members.table.get(slot).id, self.states.survey.answers.get(slot)));
        core::iter::once((self.cx.me.id, Some(self.states.own_progress(&self.members, self.rumors.root()))))
            .chain(others)
    }
}
