//! The steps of leaving: the [handover](crate::life::handover) of keys and rumors, and the last work after the
//! farewell.

use crate::bounded::MemberSlot;
use crate::context::Timer;
use crate::events::{Event, Notice};
use crate::fences::Fences;
use crate::life::Ending;
use crate::life::handover::{Answers, Handing, Handover, KeyHandover};
use crate::members::join::targets::{Answer, TargetKind};
use crate::members::messages::keys_kept;
use crate::node::Node;
use crate::state::join::peer_check::Scope;
use crate::state::store::Budget;
use crate::types::{Instant, Phase, Refusal, Span};
use crate::wire::SeedStatus;
use crate::wire::Writer;

/// The time between two checks whether the rumors are handed over.
const CHECK_EVERY: Span = Span::millis(10);
/// The longest handover of a node that is told to leave.
const HANDOVER_MAX: Span = Span::secs(5);

impl Node {
    /// Begins to make sure that other members hold all keys that this node holds, and the rumors that it has published.
    /// [`Node::leave`] does that itself. Call this before the node ends without leaving, and drive the node while
    /// [`Node::handover`] returns [`Handover::Running`]. That takes at most the time `within`. The node stays a member.
    ///
    /// Shared and durable keys usually take two round trips, and at most two [`ack_ceiling`](crate::Config::ack_ceiling)s
    /// while nobody answers. Recent rumors take until they are sent and a member has confirmed them.
    /// With neither, the handover takes no time.
    pub fn hand_over(&mut self, now: Instant, within: Span) {
        self.set_now(now);
        self.states.continue_unsets(&mut self.cx, &self.members, &mut Budget::new(u32::MAX));
        // A new node holds only copies of what members hold, and keys that are not durable end with their owners anyway.
        // A joiner that was restored, or has lost its name, may hold more, and no member can confirm it.
        let is_member = self.cx.phase() == Phase::Joined;
        let is_returning = self.cx.phase() == Phase::Joining && self.states.folds.dropped.has_past;
        let has_keys = (is_member || is_returning) && self.states.store.has_durable_entries();
        let handing = Handing::new(now, within, has_keys, self.states.own_writes.count, self.rumors.last_own());
        self.life().handover = Some(handing);
        if is_returning {
            self.continue_handover();
        } else if has_keys {
            self.states.peer_check.end();
            self.members.greet_all(&mut self.cx);
            self.on_state_check_timer();
        }
        self.send_unsent_rumors();
        self.continue_rumor_handover();
    }

    /// Makes this node refuse writes, because its driver is about to hand over and to make it leave.
    #[cfg(feature = "net")]
    pub(crate) fn end_writes(&mut self) {
        self.life().ending = Ending::ByDriver;
    }

    /// Returns the status of the last handover, or `None` if there was none.
    #[must_use]
    pub fn handover(&self) -> Option<Handover> {
        let status = self.cx.life.handover.as_ref()?.status();
        // A node that has left runs no timers that could end the handover.
        let is_cut_short = status == Handover::Running && self.cx.phase() == Phase::Left;
        Some(if is_cut_short { Handover::Failed } else { status })
    }

    /// Returns the search for members that hold the keys, while it runs.
    fn key_handover(&self) -> Option<&KeyHandover> {
        self.cx.life.handover.as_ref().map(|handing| &handing.keys).filter(|keys| keys.is_running())
    }

    /// Whether another member has confirmed that it holds the state, and this node has written nothing since.
    pub(super) fn has_handed_over(&self) -> bool {
        self.cx.life.handover.as_ref().is_some_and(|handing| handing.keys.covers(self.states.own_writes.count))
    }

    /// Continues the search for a member that holds this node's keys at once, because a member has answered a hello.
    pub(super) fn hurry_handover(&mut self) {
        if self.key_handover().is_some() && self.cx.phase() != Phase::Left {
            self.cx.arm(Timer::StateCheck, self.cx.now());
        }
    }

    /// Takes the next step of making sure that another member holds this node's keys. Returns whether this is still in
    /// progress.
    pub(super) fn continue_handover(&mut self) -> bool {
        let now = self.cx.now();
        let Some(mut keys) = self.key_handover().cloned() else { return false };
        if let Some(holder) = self.states.peer_check.take_agreed() {
            keys.note_holder(now, holder);
        }
        let goes_on = self.cx.phase() == Phase::Joined && now < keys.until() && self.ask_for_holders(&mut keys);
        if goes_on {
            self.cx.arm(Timer::StateCheck, keys.until().min(now + self.cx.params.hello_interval / 2));
        } else {
            keys.end();
            self.states.peer_check.end();
        }
        if let Some(handing) = &mut self.life().handover {
            handing.keys = keys;
        }
        goes_on
    }

    /// Asks the next member whether it holds the state. Returns `false` if there is nothing left to wait for.
    fn ask_for_holders(&mut self, keys: &mut KeyHandover) -> bool {
        let (now, prior, ceiling) = (self.cx.now(), self.cx.params.ack_prior, self.cx.params.ack_ceiling);
        let (answers, mut peer) = self.answers_since(keys);
        if !keys.progresses(now, ceiling * 2, answers, self.states.peer_check.answered_at()) {
            return false;
        }
        if peer.is_none() && !keys.has_holder() {
            peer = self.states.peer_to_check(&mut self.cx, &self.members, prior).or_else(|| self.suspected_peer());
        }
        if let Some(slot) = peer {
            self.states.check_peer(&mut self.cx, &self.members, slot, Scope::AlsoYoung);
        }
        peer.is_some() || keys.awaits(now, prior, ceiling, answers)
    }

    /// Returns a member to ask if none is held as alive. Suspicions outlast a short cut.
    fn suspected_peer(&mut self) -> Option<MemberSlot> {
        let Self { cx, members, states, .. } = self;
        let is_up = |slot: &MemberSlot| members.table.at(*slot).is_some() && members.roster.is_up(*slot);
        let is_silent = states.peer_check.is_silent(cx.now(), cx.params.ack_ceiling);
        states.peer_check.peer().filter(|slot| is_up(slot) && !is_silent).or_else(|| {
            let mut found = [MemberSlot::NONE];
            (members.roster.sample(&mut cx.rng, &mut found, |_| true) == 1).then_some(found[0])
        })
    }

    /// Returns how the addresses that got a hello have answered since the handover of the keys began, and a member among
    /// them that has yet to confirm that it holds the state.
    fn answers_since(&self, keys: &KeyHandover) -> (Answers, Option<MemberSlot>) {
        let (members, mut answers, mut unchecked) = (&self.members, Answers::default(), None);
        for target in members.join.targets.iter() {
            match target.answer.filter(|answer| answer.at >= keys.began_at() && answer.id != self.cx.me.id) {
                None => {
                    answers.has_silent |= target.wanted;
                    answers.has_silent_seed |= target.wanted && target.kind == TargetKind::Seed;
                }
                Some(Answer { status: SeedStatus::Joining, .. }) => answers.is_joining = true,
                Some(_) if target.wanted => answers.is_merging = true,
                Some(Answer { id, .. }) => {
                    let is_wanted =
                        |slot: &MemberSlot| members.roster.is_up(*slot) && keys.wants(members.table.get(*slot).boot);
                    unchecked = unchecked.or_else(|| members.table.find(id).filter(is_wanted));
                }
            }
        }
        (answers, unchecked)
    }

    /// Returns how many of the rumors that this node has published still wait to be sent. They are lost if the node
    /// leaves or stops now; [`Node::hand_over`] waits for them. Rumors that another member has confirmed do not count,
    /// and none does while no other member is up. The number is an upper bound: a member may have requested some of
    /// them out of turn.
    ///
    /// This takes time in proportion to the number of retained rumors.
    #[must_use]
    pub fn unsent_rumors(&self) -> u32 {
        self.rumors.unsent_up_to(&self.cx, &self.members, self.rumors.last_own(), usize::MAX)
    }

    /// Begins the last handover, after which the node leaves.
    pub(crate) fn on_leave(&mut self) -> Result<(), Refusal> {
        if self.leaves_after_handover() {
            return Err(Refusal::NotRunning);
        }
        if matches!(self.cx.phase(), Phase::Leaving | Phase::Left) {
            return self.leave_at_once();
        }
        self.life().ending = Ending::AfterHandover;
        self.hand_over(self.cx.now(), HANDOVER_MAX);
        self.leave_if_handed_over();
        Ok(())
    }

    pub(crate) fn leaves_after_handover(&self) -> bool {
        self.cx.life.ending == Ending::AfterHandover
    }

    /// Leaves if the last handover has ended, and reports its failure. A node that is its whole cluster has nothing to report.
    pub(crate) fn leave_if_handed_over(&mut self) {
        if !self.leaves_after_handover() || self.handover() == Some(Handover::Running) {
            return;
        }
        let is_alone = self.cx.phase() == Phase::Joined && self.members.roster.up_count() == 1;
        let is_whole_cluster = is_alone && self.stranded().is_none();
        if self.handover() == Some(Handover::Failed) && !is_whole_cluster {
            self.cx.notify(Notice::HandoverFailed);
        }
        let _has_left_already = self.leave_at_once();
    }

    /// Begins to leave the cluster. Unsent rumors get a last gossip round, ahead of the farewell.
    pub(crate) fn leave_at_once(&mut self) -> Result<(), Refusal> {
        self.life().ending = Ending::No;
        self.states.continue_unsets(&mut self.cx, &self.members, &mut Budget::new(u32::MAX));
        self.send_unsent_rumors();
        self.with_fences(Fences::resign);
        self.members.on_leave_command(&mut self.cx)
    }

    fn send_unsent_rumors(&mut self) {
        let last = self.rumors.last_own();
        if self.cx.phase() == Phase::Joined && self.rumors.unsent_up_to(&self.cx, &self.members, last, 1) > 0 {
            self.on_gossip_timer();
        }
    }

    /// Ends the handover of the rumors if nothing is left to wait for, or if its time is over.
    pub(crate) fn continue_rumor_handover(&mut self) {
        let Self { cx, members, rumors, access, .. } = self;
        let Some(mut handover) = cx.life.handover.as_ref().map(|handing| handing.rumors) else { return };
        let (last, sent_at) = handover.sent();
        let is_sent = rumors.unsent_up_to(cx, members, last, 1) == 0;
        let (confirmation, to_ask) = is_sent.then(|| rumors.confirmation(cx, members, last, sent_at)).unzip();
        if let Some(peer) = to_ask.flatten() {
            rumors.begin_rumor_walk(cx, members, peer, true, Some(cx.me.id));
        }
        match handover.next(cx.now(), cx.is_member(), confirmation) {
            Some(until) => cx.arm(Timer::RumorHandover, until.min(cx.now() + CHECK_EVERY)),
            None => cx.disarm(Timer::RumorHandover),
        }
        if let Some(handing) = &mut cx.life.get_mut(access).handover {
            handing.rumors = handover;
        }
    }
}

/// The farewell, and the last work of a node that has left: it accounts for the rumors that it misses, and then reports
/// the leave.
impl Node {
    /// Adds a note to the leave message if this node has shared keys on disk that no other member has confirmed.
    pub(crate) fn write_keys_kept(&self, writer: &mut Writer<'_>) {
        let has_kept_keys = self.states.keeps_snapshots() && self.states.store.has_shared_keys();
        if has_kept_keys && !self.has_handed_over() {
            let written = writer.push_long_extension(keys_kept::CODE, &(), 0);
            debug_assert!(written.is_some(), "the datagram is nearly empty");
        }
    }

    /// Stops a node whose memory has failed. It sends no farewell, so the others take that for a crash.
    #[cold]
    pub(crate) fn stop_after_damage(&mut self) {
        if self.cx.phase() != Phase::Left {
            self.cx.notify(Notice::MemoryDamaged);
            self.members.set_phase(&mut self.cx, Phase::Left);
        }
        self.cx.disarm_all();
    }

    /// Whether the node has stopped with [`Notice::MemoryDamaged`].
    #[cfg(feature = "net")]
    pub(crate) const fn has_stopped_after_damage(&self) -> bool {
        self.states.is_damaged && matches!(self.cx.phase(), Phase::Left)
    }

    /// Whether the node has left, and [`Event::LeaveDone`] is still to come.
    pub(crate) fn is_closing(&self) -> bool {
        self.cx.phase() == Phase::Left && !self.is_closed
    }

    /// Takes a step of giving up all missing rumors. Returns whether steps are left. Call this only if the node has
    /// left, or gets no further input.
    pub(crate) fn close_some(&mut self) -> bool {
        let has_steps = self.closing.take_step(&mut self.cx, &self.members, &mut self.rumors);
        // The steps schedule checks and requests, as they do at a member.
        self.cx.disarm_all();
        has_steps
    }

    /// Emits [`Event::LeaveDone`], if the node [is closing](Self::is_closing). A rumor loop emits nothing.
    pub(crate) fn finish_closing(&mut self) {
        if self.is_closing() {
            self.is_closed = true;
            self.cx.emit(Event::LeaveDone { told: self.members.farewell.told() });
        }
    }

    /// Takes steps of closing until there is an event. Call this when all events are read.
    #[cold]
    pub(crate) fn poll_closing_event(&mut self) -> Option<Event> {
        while self.is_closing() {
            // Only the steps before the last one emit events, so `LeaveDone` follows all of them.
            if !self.close_some() {
                self.finish_closing();
            }
            if let Some(event) = self.poll_queued_event().or_else(|| self.poll_waiting_delivery()) {
                return Some(event);
            }
        }
        None
    }
}
