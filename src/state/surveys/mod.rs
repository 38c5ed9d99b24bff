//! Finds out which members hold a write. [`Survey`] has the rules, and this file connects it to the
//! members, the store and the disk.

mod own_writes;
pub(crate) mod survey;
mod survey_answers;

use core::ops::Range;

use crate::bounded::MemberSlot;
use crate::context::{Context, Message, Sender, Timer};
use crate::members::{LOCAL_SLOT, Members};
use crate::state::keys::write::check_phase;
use crate::state::messages::survey_of_logs::{LOGS_MAX, Logs, RawLogsSurveyed, Status};
use crate::state::shared::writer_logs::{RECENT_LOGS, WriterLogs};
use crate::state::store::{EntryStage, LogId, LogKind, Stamp, Store};
use crate::state::{Reader, States, answer};
use crate::types::{NodeId, Phase, Refusal};
use crate::wire::{Kind, Progress, RawSequence, RawSurvey, RawSurveyed, StateWant, Writer};
use own_writes::Archived;
use survey::{Coverage, Inability, Next, Reply, Survey, as_confirmed};

const _: () = assert!(RECENT_LOGS + 2 <= LOGS_MAX, "a question holds a write, the named log and the recent ones");

impl Survey {
    /// Takes the next step of the round of questions, if one is under way.
    pub(crate) fn continue_round(&mut self, cx: &mut Context, members: &Members) {
        let is_member = cx.is_member();
        let is_asked = |slot| is_member && is_surveyed(members, slot);
        let send = |slot, question| cx.try_push(members.table.outgoing(slot, question));
        match self.ask_next(members.sweeps.slots_in_step(), is_asked, send) {
            Next::None => {}
            Next::Step => {
                cx.disarm(Timer::Survey);
                members.sweeps.wake(cx);
            }
            Next::Round { after } => cx.arm(Timer::Survey, cx.now().max(after + cx.params.gossip_interval)),
        }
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
        check_phase(cx)?;
        let (logs, is_own) = logs_to_survey(self.reader(), &self.writers, cx, members, write);
        let archived = Archived { writer: cx.me.id, last: self.writers.archived };
        self.survey.begin(cx.rng.next_u32(), logs, is_own.then_some(archived), asks_for_disk);
        // A later write may have superseded the first one already.
        let first = self.survey.logs()[0];
        if let Some(log) = self.store.find_log(first.owner, first.life).filter(|_| is_own && first.version > 0) {
            self.survey.overwrites.begin_after(self.store.log(log).complete);
        }
        if is_own && self.store.has_marks() {
            self.survey.postpone();
            cx.disarm(Timer::Survey);
        } else {
            self.on_survey_timer(cx, members);
        }
        Ok(())
    }

    /// Begins the survey that has waited for this node's unsets, if these are complete now.
    pub(super) fn resume_survey(&mut self, cx: &mut Context, members: &Members) {
        let Some(write) = self.survey.postponed().filter(|_| !self.store.has_marks()) else { return };
        if self.on_survey_command(cx, members, write, self.survey.asks_for_disk()).is_err() {
            self.end_survey(cx);
        }
    }

    /// Ends the survey. The answers can still be read.
    pub(crate) fn end_survey(&mut self, cx: &mut Context) {
        self.survey.end();
        cx.disarm(Timer::Survey);
    }

    /// Asks the next members that have not confirmed yet that they hold the writes. If this node is no member any more,
    /// the survey ends, and does not go on when the node joins again.
    pub(crate) fn on_survey_timer(&mut self, cx: &mut Context, members: &Members) {
        if !cx.is_member() {
            return self.end_survey(cx);
        }
        if holds_all(self.reader(), members, self.survey.logs()) {
            self.survey.store_own_copy(|| Some(self.kept.as_mut()?.request_entries(self.store.durable_changes())));
        }
        self.survey.begin_round(cx.now(), members.table.end());
        self.survey.continue_round(cx, members);
    }

    /// Returns the status with which this node would answer its own survey.
    fn own_status(&self, members: &Members) -> Status {
        self.survey.own_status(holds_all(self.reader(), members, self.survey.logs()), self.kept.as_deref())
    }

    pub(crate) fn write_survey(&mut self, cx: &mut Context, nonce: u32, writer: &mut Writer<'_>) {
        if let Some(question) = self.survey.question(nonce).or_else(|| self.peer_check.question(cx.me.id, nonce)) {
            cx.put(writer, Kind::Survey, &question);
        }
    }

    /// Answers the survey of another member.
    pub(crate) fn on_survey_request(&mut self, cx: &mut Context, members: &Members, sender: Sender, raw: &RawSurvey) {
        if sender.slot.is_some() && cx.phase() == Phase::Joined {
            let complete = self.reader().confirmed_upto(
                members,
                LogId { owner: NodeId::from_u64(raw.owner.get()), generation: raw.life.get() },
            );
            answer(cx, sender, Message::Surveyed { nonce: raw.nonce.get(), complete });
        }
    }

    pub(crate) fn write_surveyed(
        &mut self,
        cx: &mut Context,
        members: &Members,
        (nonce, complete): (u32, u64),
        rumors: u64,
        writer: &mut Writer<'_>,
    ) {
        let progress = Progress { complete, membership: members.fingerprint.root(), rumors, state: self.root() };
        let answer = RawSurveyed::new(nonce, &progress).with_readiness(cx.life.ready_status());
        cx.put(writer, Kind::Surveyed, &answer);
    }

    /// Returns this node's own answer to the survey. `rumors` is the fingerprint of its rumors.
    pub(crate) fn own_progress(&self, members: &Members, rumors: u64) -> Progress {
        let progress = Progress { complete: 0, membership: members.fingerprint.root(), rumors, state: self.root() };
        let Some(write) = self.survey.logs().first() else { return progress };
        let complete = self.reader().confirmed_upto(members, write.log());
        as_confirmed(Progress { complete, ..progress }, write.version, self.own_status(members))
    }

    /// Takes the answer of a member to this node's survey, or to its check of that member.
    pub(crate) fn on_surveyed(&mut self, cx: &mut Context, members: &Members, sender: Sender, raw: &RawSurveyed) {
        if !self.on_answer_to_check(cx, members, sender, raw) {
            follow_up(cx, &self.store, sender, self.survey.on_answer(sender.slot, raw.nonce(), &raw.get()));
        }
    }

    /// Takes the answer of a member to this node's survey of logs.
    pub(crate) fn on_logs_surveyed(
        &mut self,
        cx: &mut Context,
        members: &Members,
        sender: Sender,
        raw: &RawLogsSurveyed,
    ) {
        let reply = self.survey.on_answer_of_logs(&self.store, sender.slot, raw);
        if let (Reply::PageHeld, Some(slot)) = (reply, sender.slot) {
            self.survey.ask_on(slot, |question| cx.try_push(members.table.outgoing(slot, question)));
        }
        follow_up(cx, &self.store, sender, reply);
    }

    /// Returns the members in these slots that cannot confirm the last survey about their disks.
    pub(crate) fn unable_to_store<'a>(
        &'a self,
        cx: &'a Context,
        members: &'a Members,
        slots: Range<u32>,
    ) -> impl Iterator<Item = (NodeId, Inability)> + 'a {
        let own = match self.own_status(members) {
            Status::NoFolder => Some((cx.me.id, Inability::NoFolder)),
            Status::DiskFails => Some((cx.me.id, Inability::DiskFails)),
            Status::Lacks | Status::Confirmed | Status::Storing => None,
        };
        let own = own.filter(|_| slots.contains(&LOCAL_SLOT.number()));
        let slots = self.survey.asks_for_disk().then(|| surveyed_slots(members, slots)).into_iter().flatten();
        own.into_iter()
            .chain(slots.filter_map(|slot| Some((members.table.get(slot).id, self.survey.inability_of(slot)?))))
    }

    /// Returns the progress of the last survey. Only the members in these slots count as holders, of at least `size`.
    pub(crate) fn coverage(&self, cx: &Context, members: &Members, slots: Range<u32>, size: u32) -> Option<Coverage> {
        let own = if slots.contains(&LOCAL_SLOT.number()) { self.own_status(members) } else { Status::Lacks };
        let of = members.reachable_count().saturating_add(members.missing.missed_while_alone()).max(size);
        let coverage = self.survey.coverage(own, surveyed_slots(members, slots), of, members.timing.settle)?;
        // A node that has left runs no timer that could end the survey.
        Some(Coverage { running: coverage.running && cx.phase() != Phase::Left, ..coverage })
    }

    /// Returns the other members in these slots that are up, each with its answer to the last survey.
    pub(crate) fn survey_answers<'a>(
        &'a self,
        members: &'a Members,
        slots: Range<u32>,
    ) -> impl Iterator<Item = (NodeId, Option<Progress>)> + 'a {
        surveyed_slots(members, slots).map(|slot| (members.table.get(slot).id, self.survey.answer_of(slot)))
    }
}

/// Returns the logs for the last question of a survey, and whether the write is this node's own.
fn logs_to_survey(
    keys: Reader<'_>,
    writers: &WriterLogs,
    cx: &Context,
    members: &Members,
    write: Stamp,
) -> (Logs, bool) {
    // The program identifies a write by the member's id, but logs of shared keys have ids of their own. Translate
    // it.
    let is_held = keys.watermark(write.owner, write.life) >= write.version;
    let mut shown = keys.store.writes_shown_as(write);
    let first = if is_held { write } else { shown.next().unwrap_or(write) };
    let (mut logs, is_own) = (Logs::from_iter([first]), writers.is_own_log_id(cx, members, keys.store, first.log()));
    if is_own {
        logs.extend(
            writers.last_writes(cx, members, keys.store).filter(|last| last.version > 0 && last.log() != first.log()),
        );
    } else {
        logs.extend(shown.take(LOGS_MAX - 1));
    }
    (logs, is_own)
}

impl Reader<'_> {
    /// Returns the version up to which this node confirms the writes of a log. Those of a generation that has ended are of no
    /// use any more, and their log is released.
    pub(super) fn confirmed_upto(self, members: &Members, log: LogId) -> u64 {
        let is_later = |owner| members.table.get(owner).incarnation.generation() > log.generation;
        let has_ended = log.kind() == LogKind::Named && members.table.find(log.owner).is_some_and(is_later);
        if has_ended { RawSequence::MAX } else { self.watermark(log.owner, log.generation) }
    }
}

/// Whether this node holds all these writes.
fn holds_all(keys: Reader<'_>, members: &Members, writes: &[Stamp]) -> bool {
    writes.iter().all(|last| keys.confirmed_upto(members, last.log()) >= last.version)
}

/// Counts a late answer, or sends a page to a member that reports too low a version although the write has
/// settled. It may lack only entries that expired or were garbage-collected before they reached it, so anti-entropy
/// finds no difference. The page, even an empty one, tells it that these versions are not missing.
fn follow_up(cx: &mut Context, store: &Store, sender: Sender, reply: Reply) {
    cx.counters.late_answers += u64::from(reply == Reply::Late);
    let Reply::Lacks { write: Stamp { owner, life: generation, version }, complete, root } = reply else { return };
    let Some(log) = store.find_log(owner, generation).filter(|log| store.log(*log).complete >= version) else { return };
    // Unsettled entries are still spreading by gossip, so wait until the last one has settled.
    let has_settled =
        |upto| store.last_up_to(log, upto).is_none_or(|slot| store.get(slot).stage() == EntryStage::Settled);
    // While other logs are written, the fingerprints may never be equal. A write of this one shows the gap by itself.
    let are_others_busy = || store.settling_count() > 0 && has_settled(store.log(log).complete);
    if (root == store.root() || are_others_busy()) && has_settled(version) {
        answer(cx, sender, Message::StateReply { want: StateWant { owner, life: generation, after: complete } });
    }
}

/// Whether a slot has another member that is up.
fn is_surveyed(members: &Members, slot: MemberSlot) -> bool {
    slot != LOCAL_SLOT && members.table.at(slot).is_some() && members.is_reachable(slot)
}

/// Returns those of the slots that have another member that is up.
fn surveyed_slots(members: &Members, slots: Range<u32>) -> impl Iterator<Item = MemberSlot> + '_ {
    slots.map(MemberSlot::new).filter(|slot| is_surveyed(members, *slot))
}
