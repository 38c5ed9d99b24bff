//! Fills datagrams between members with updates, rumors and state, and runs the gossip rounds.
//!
//! Updates, rumors and state each have a guaranteed share of a datagram, and so has each class of updates. Room that
//! one of them does not need is available to the others.

use arrayvec::ArrayVec;

use crate::config::{FANOUT_MAX, Sends};
use crate::membership::{DATAGRAMS_IN_A_BURST, ENDLESS, Form, LOCAL_SLOT, Member, Suspicions, UpdatePriority};
use crate::node::context::Context;
use crate::node::members::{Bridges, Members};
use crate::node::messages::Message;
use crate::node::timers::Timer;
use crate::node::{Node, UnpushedUpdates};
use crate::time::{Instant, Span};
use crate::wire::{Claim, Kind, RawClaim, RawProfile, State, Writer};

/// The classes of updates, the most urgent first. Each has a share of every datagram, so that no class can crowd out
/// another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum UpdateClass {
    /// The claim that the receiver is suspected or dead, so that it can refute the claim (Lifeguard's buddy system),
    /// and this node's own refutation.
    Refutation,
    /// Claims about members whose profiles the receivers know.
    Claims,
    /// The profiles of members that are new or have begun another generation.
    Profiles,
}

/// The kinds of content that are added to a datagram.
#[derive(Clone, Copy, Debug)]
struct Content {
    updates: bool,
    rumors: bool,
    state: bool,
}

/// The maximum number of gossip rounds in one gossip interval. There is more than one if more rumors wait than fit into
/// one round.
const ROUNDS_IN_INTERVAL_MAX: u32 = 64;

/// Each datagram has a part that is reserved for rumors and their digests, and a part of the same size for replicated
/// state. The size of each part is the length of the datagram divided by this number.
const RESERVED_PART: usize = 4;

/// If many members die at once, the claims about deaths of the last so many settle times are sent once more. The settle
/// time is the time in which an update reaches all members.
const LATEST_DEATHS: u32 = 8;

const _: () = assert!(RESERVED_PART > 2, "the two reserved parts leave room for updates");

impl UpdateClass {
    /// The classes in their order, each with the part of the room for updates that it may fill at first, in
    /// thousandths. Afterwards, every class may use the room that is still free.
    const SHARES: [(Self, usize); 3] = [(Self::Refutation, 1_000), (Self::Claims, 500), (Self::Profiles, 500)];
}

impl Context {
    /// Returns the time of the next gossip round: one interval from now. If `gossip_phase` is set, the rounds have
    /// fixed times instead, and this is the next of them.
    pub(super) fn next_round(&self) -> Instant {
        match self.params.gossip_phase {
            None => self.now + self.params.gossip_interval,
            Some(phase) => self.next_fixed_round(phase),
        }
    }

    fn next_fixed_round(&self, phase: Span) -> Instant {
        let (now, interval) = (self.now, self.params.gossip_interval);
        let first = self.me.started_at + phase;
        let ago = now.since(first).as_nanos();
        let next = first + Span::nanos((ago / interval.as_nanos() + 1) * interval.as_nanos());
        debug_assert!(now <= next, "a round never begins in the past");
        if now < first { first } else { next }
    }
}

/// Returns the claim to send about a member. `sends` is the number of times that this update was sent before. If the member
/// is suspected, successive transmissions name its accusers in turn.
fn claim_about(member: &Member, suspicions: &Suspicions, sends: u32) -> Claim {
    let claim = member.claim();
    match claim.state {
        State::Suspect => Claim { accuser: suspicions.get(member.suspicion).accuser_to_name(sends), ..claim },
        State::Alive | State::Dead | State::Left => claim,
    }
}

impl Members {
    /// Returns the [claim to send](claim_about) about the member at a slot.
    pub(super) fn claim_to_send(&self, slot: u32, sends: u32) -> Claim {
        claim_about(self.table.get(slot), &self.suspicions, sends)
    }

    /// Returns two limits for the number of times that an update is sent. The first applies while the update is sent as
    /// a claim, the second while it is sent as a profile.
    pub(super) fn sends(&self, cx: &Context) -> [u32; 2] {
        // If many members die at once, half of the datagrams may go to members that are dead too. And the more claims
        // there are, the more likely is it that one of them misses a member. So each of them is sent more often.
        let together = self.gossip.claims_together().map_or(1, |claims| claims.saturating_pow(2));
        let derived = || self.spread.sends(self.up_count().saturating_mul(together));
        match cx.params.sends {
            Sends::Derived => [derived(); 2],
            Sends::Times(n) => [n; 2],
            Sends::Endless => [ENDLESS, derived()],
        }
    }

    /// Adds updates of one class until they fill about `room` bytes.
    fn fill_class(
        &mut self,
        cx: &mut Context,
        writer: &mut Writer<'_>,
        class: UpdateClass,
        receiver: u32,
        room: usize,
        limits: [u32; 2],
    ) {
        let reserved = writer.remaining().saturating_sub(room);
        match class {
            UpdateClass::Refutation => self.fill_refutations(cx, writer, receiver, limits),
            UpdateClass::Claims => self.fill_form(cx, writer, Form::Claim, reserved, limits),
            UpdateClass::Profiles => self.fill_form(cx, writer, Form::Profile, reserved, limits),
        }
    }

    /// Whether datagrams to a member must contain the claim about that member, because it is suspected, dead or has
    /// left. For a suspect, the setting `buddy` decides. For a member that is dead or has left, the answer is always
    /// yes, because it gets few datagrams from other members.
    fn needs_own_claim(&self, cx: &Context, receiver: u32) -> bool {
        match self.table.get(receiver).state {
            State::Alive => false,
            State::Suspect => cx.params.buddy,
            State::Dead | State::Left => true,
        }
    }

    /// Adds the claim about the receiver if the receiver must get it, and then this node's own refutation.
    fn fill_refutations(&mut self, cx: &mut Context, writer: &mut Writer<'_>, receiver: u32, limits: [u32; 2]) {
        if self.needs_own_claim(cx, receiver) && !self.gossip.is_in_burst(receiver) {
            let claim = self.claim_to_send(receiver, 0);
            if writer.push(Kind::Claims, &RawClaim::new(&claim)) {
                cx.counters.sent_one(Kind::Claims);
                self.gossip.note_sent(receiver, limits, UpdatePriority::of(claim.state, claim.incarnation));
            }
        }
        if let Some((form, sends)) = self.gossip.get(LOCAL_SLOT).filter(|_| !self.gossip.is_in_burst(LOCAL_SLOT)) {
            self.write_update(cx, writer, LOCAL_SLOT, form, sends, limits);
        }
    }

    /// Adds updates that are sent in one form, for example as profiles, until at most `reserved` bytes of the datagram
    /// remain free. The updates that were sent least often come first.
    fn fill_form(&mut self, cx: &mut Context, writer: &mut Writer<'_>, form: Form, reserved: usize, limits: [u32; 2]) {
        while writer.remaining() > reserved {
            let Some((slot, sends)) = self.gossip.least_sent(form) else { return };
            let is_written = match form {
                Form::Claim | Form::Piggyback => self.write_claims(cx, writer, form, reserved, limits),
                Form::Profile => self.write_update(cx, writer, slot, form, sends, limits),
            };
            if !is_written {
                return;
            }
        }
    }

    /// Writes the next group of claims. After the first claim, it stops when at most `reserved` bytes remain free. Returns
    /// `false` if no claim fits.
    fn write_claims(
        &mut self,
        cx: &mut Context,
        writer: &mut Writer<'_>,
        form: Form,
        reserved: usize,
        limits: [u32; 2],
    ) -> bool {
        let Self { gossip, table, suspicions, .. } = self;
        let priority_of = |slot| UpdatePriority::of(table.get(slot).state, table.get(slot).incarnation);
        let written = writer.push_records(Kind::Claims, |records| {
            // The first claim is written even if the header of the section has used up the share.
            let reserved = reserved.min(records.remaining().saturating_sub(1));
            gossip.send_group(form, limits, priority_of, |slot, sends| {
                debug_assert!(table.at(slot).is_some(), "the updates of a removed member are removed too");
                records.remaining() > reserved
                    && records.push(&RawClaim::new(&claim_about(table.get(slot), suspicions, sends)), &[])
            });
        });
        cx.counters.sent_many(Kind::Claims, u64::from(written));
        written > 0
    }

    /// Writes one update. Returns `false` if it does not fit.
    fn write_update(
        &mut self,
        cx: &mut Context,
        writer: &mut Writer<'_>,
        slot: u32,
        form: Form,
        sends: u32,
        limits: [u32; 2],
    ) -> bool {
        debug_assert!(self.table.at(slot).is_some(), "the updates of a removed member are removed too");
        let claim = self.claim_to_send(slot, sends);
        let (fits, kind) = match form {
            Form::Claim | Form::Piggyback => (writer.push(Kind::Claims, &RawClaim::new(&claim)), Kind::Claims),
            Form::Profile => (self.table.profile(slot, claim).write(writer), Kind::Profiles),
        };
        if fits {
            cx.counters.sent_one(kind);
            self.gossip.note_sent(slot, limits, UpdatePriority::of(claim.state, claim.incarnation));
        }
        fits
    }

    /// Queues the claims about the latest deaths once more, because many members seem to have died at once. The first
    /// claims were sent to members that were dead too, so some members have missed them.
    fn repeat_latest_deaths(&mut self, cx: &Context) {
        let since = cx.now - self.settle_time() * LATEST_DEATHS;
        let Self { roster, table, gossip, zones, .. } = self;
        for slot in roster.down() {
            let member = table.get(*slot);
            let is_missing = member.state == State::Dead && gossip.get(*slot).is_none() && !zones.is_given_up(*slot);
            if is_missing && member.settles_or_down_at > since {
                gossip.announce(*slot, Form::Claim, UpdatePriority::Urgent);
            }
        }
    }

    /// Whether [`Self::push_new_updates`] has work.
    pub(super) const fn has_updates_to_push(&self) -> bool {
        self.unpushed.is_some()
    }

    /// Forwards new updates at once to a few peers, but not back to the member that sent them. Updates that other
    /// zones need are also sent to this node's bridges. Updates that a budget holds back wait for the next gossip round.
    pub(super) fn push_new_updates(&mut self, cx: &mut Context) {
        if self.has_updates_to_push() {
            self.push_updates(cx);
        }
    }

    fn push_updates(&mut self, cx: &mut Context) {
        let now = cx.now;
        let Some(updates) = self.unpushed.take() else { return };
        if !cx.is_member() {
            return;
        }
        let peers = self.peers_for_push(cx, updates);
        let bridges = if core::mem::take(&mut self.has_updates_for_zones) { self.bridges(cx) } else { Bridges::new() };
        for slot in peers.iter().chain(&bridges) {
            if cx.budgets.eager.covers(now, 1) && self.spend_on_updates(cx) && cx.budgets.eager.spend(now, 1) {
                cx.counters.eager_sends += 1;
                cx.push(self.outgoing(*slot, Message::Gossip { continues: false }));
            } else {
                cx.counters.eager_held += 1;
            }
        }
    }

    /// Chooses the peers to which new updates are forwarded.
    ///
    /// A single death or departure takes the graph of urgent rumors, which connects all members. Four random peers would
    /// miss 2 % of the members, who would then use the dead member until the next gossip round. Every other push goes to
    /// random peers: while members join, their tables differ too much to agree on a graph.
    fn peers_for_push(&mut self, cx: &mut Context, updates: UnpushedUpdates) -> ArrayVec<u32, FANOUT_MAX> {
        let is_not_sender = |slot: u32| Some(slot) != updates.from;
        if updates.has_down_member && self.can_use_graph(cx) {
            return cx.eager_peers(self).into_iter().filter(|slot| is_not_sender(*slot)).collect();
        }
        let mut peers = ArrayVec::from([0; FANOUT_MAX]);
        let found = self.roster.sample(&mut cx.rng, &mut peers[..cx.params.fanout], is_not_sender);
        peers.truncate(found);
        peers
    }

    /// Whether the graph of urgent rumors is suitable for the next push. With a fanout of 1, it falls apart into pairs.
    ///
    /// A push also carries all other claims that wait. If many members die, the same few peers would use up the
    /// transmissions of each claim, and members whose senders in the graph have all died would have to wait for
    /// anti-entropy. So a claim takes the graph only if no other claim is queued.
    fn can_use_graph(&self, cx: &Context) -> bool {
        cx.params.fanout > 1 && self.gossip.waiting(Form::Claim) <= 1
    }

    /// Takes one datagram from the budget for claims, which limits the datagrams that are only sent for updates.
    /// Returns `false` if the budget does not permit it: of many deaths and suspicions, only the first few are sent at
    /// once, and the others travel together.
    ///
    /// Every datagram is permitted, and takes nothing from the budget, while the cluster learns that a member has
    /// joined, has left or was wrongly declared dead. The same holds while there are so many claims that each datagram
    /// is full.
    fn spend_on_updates(&mut self, cx: &mut Context) -> bool {
        let now = cx.now;
        now < self.claims_unlimited_until
            || self.gossip.waiting(Form::Profile) > 0
            || self.gossip.claims_together().is_some()
            || cx.budgets.claims.spend(now, 1)
    }
}

impl Node {
    /// Adds updates, rumors and state for the receiver to a datagram. Updates that are only piggybacked are added to
    /// messages that are sent immediately, such as probes, since these leave anyway.
    pub(super) fn fill(&mut self, writer: &mut Writer<'_>, receiver: u32, message: Message) {
        // Two kinds of messages get only updates. New rumors are pushed in many datagrams at once, and everything else
        // can wait for a gossip round. Feedback about known rumors goes to the member that has just sent them, and that
        // member has most of the rumors and state that this node could add.
        let only_updates = matches!(message, Message::Rumors | Message::RumorFeedback { .. });
        // Members of other zones get rumors and state only through bridges, the members that exchange data between
        // zones.
        let is_near = !self.members.is_far(receiver);
        let content = Content {
            rumors: !only_updates && is_near && self.rumors.has_rumors_to_send(),
            state: !only_updates && is_near && self.states.may_add_state_to(&self.cx, message),
            updates: !self.members.gossip.is_empty() || self.members.needs_own_claim(&self.cx, receiver),
        };
        if content.updates || content.rumors || content.state {
            self.fill_with(writer, receiver, message, content);
        }
    }

    /// Adds the content of the given kinds. Each kind first fills its own share, and then the room that the others
    /// leave.
    fn fill_with(&mut self, writer: &mut Writer<'_>, receiver: u32, message: Message, content: Content) {
        let room = writer.remaining();
        let limits = if content.updates { self.members.sends(&self.cx) } else { [0; 2] };
        let share_if = |wanted: bool| if wanted { room / RESERVED_PART } else { 0 };
        if content.updates {
            let for_updates = room - share_if(content.rumors) - share_if(content.state);
            for (class, share) in UpdateClass::SHARES {
                self.members.fill_class(&mut self.cx, writer, class, receiver, for_updates * share / 1_000, limits);
            }
        }
        let more_updates = content.updates && self.members.gossip.has_more();
        if content.rumors {
            let for_updates = if more_updates { writer.remaining().saturating_sub(room / RESERVED_PART) } else { 0 };
            let reserved = for_updates.max(share_if(content.state));
            self.rumors.fill_rumors(&mut self.cx, &self.members, writer, receiver, reserved);
        }
        if content.state {
            let more_others = more_updates || content.rumors && self.rumors.has_more_rumors();
            let reserved = if more_others { writer.remaining().saturating_sub(room / RESERVED_PART) } else { 0 };
            self.states.fill_state(&mut self.cx, &self.members, writer, receiver, reserved);
            if content.rumors && !more_updates {
                self.rumors.fill_rumors(&mut self.cx, &self.members, writer, receiver, 0);
            }
        }
        if content.updates {
            for (class, _) in UpdateClass::SHARES {
                self.members.fill_class(&mut self.cx, writer, class, receiver, room, limits);
            }
            if message.is_immediate() {
                self.members.fill_form(&mut self.cx, writer, Form::Piggyback, 0, limits);
            }
        }
    }

    /// Estimates the number of datagrams that are needed for everything that waits to be sent to a peer, at most
    /// [`DATAGRAMS_IN_A_BURST`]. These datagrams are sent one after the other (a burst), so that many updates spread as
    /// fast as few. No update, rumor or key is in a burst twice.
    fn datagrams_needed(&self, receiver: u32) -> usize {
        let mean_texts = self.members.table.text_bytes().0.div_ceil(self.members.table.len()) as usize;
        let profile = size_of::<RawProfile>() + mean_texts;
        let profiles = self.members.gossip.waiting(Form::Profile) as usize * profile;
        let claims = self.members.gossip.waiting(Form::Claim) as usize * size_of::<RawClaim>();
        // A profile is never split. So at the end of each datagram, up to the length of one profile may stay empty.
        let waste = if profiles > 0 { profile } else { 0 };
        let room = (self.members.datagram_max(&self.cx, receiver) - self.cx.overhead()).saturating_sub(waste).max(1);
        (profiles + claims + self.rumors.rumor_bytes_to_send() + self.states.state_bytes_to_send(&self.cx))
            .div_ceil(room)
            .clamp(1, DATAGRAMS_IN_A_BURST)
    }

    /// Schedules the gossip round after the present one. In one round, each selected peer gets one burst of datagrams.
    /// If the waiting rumors fill several bursts, the usual wait is divided by the number of bursts. So the rate of
    /// rumors is limited by the budgets, not by the size of a round.
    ///
    /// Each round stays small, since a large burst would overflow the receivers' buffers. An additional round is paid
    /// from the budget for rumors, so that it takes nothing from the budgets for membership updates.
    fn schedule_next_round(&mut self) {
        let now = self.cx.now;
        let mut next = self.cx.next_round();
        let burst = DATAGRAMS_IN_A_BURST * (self.cx.params.max_datagram - self.cx.overhead());
        let bursts = self.rumors.waiting_rumor_bytes().div_ceil(burst).min(ROUNDS_IN_INTERVAL_MAX as usize) as u32;
        let datagrams = (DATAGRAMS_IN_A_BURST * self.cx.params.fanout) as u32;
        let bytes = datagrams.saturating_mul(self.cx.params.max_datagram as u32);
        let wants_more = bursts > 1 && self.cx.params.gossip_phase.is_none();
        if wants_more
            && self.cx.budgets.rumor_bytes.covers(now, bytes)
            && self.cx.budgets.rumor_datagrams.spend(now, datagrams)
        {
            next = now + self.cx.params.gossip_interval / bursts;
        }
        self.cx.arm(Timer::Gossip, next);
    }

    /// Runs a gossip round: sends everything that waits to a few random peers, and schedules the next round. A node
    /// that is configured to pull replicated state also asks the peers for changes. If there is nothing to send or to
    /// ask for, the rounds end.
    pub(super) fn on_gossip_timer(&mut self) {
        if self.members.gossip.note_claims() {
            self.members.repeat_latest_deaths(&self.cx);
        }
        self.rumors.begin_round(&mut self.cx, &self.members);
        let is_alone = self.members.roster.up_len() + self.members.roster.down_len() == 0;
        let has_data = self.rumors.has_rumors_to_send() || self.states.has_state_to_send(&self.cx);
        let (idle, asks) = (!self.members.gossip.has_round_updates() && !has_data, self.states.pulls_state(&self.cx));
        if idle && !asks || is_alone || !self.cx.is_member() {
            return;
        }
        self.cx.counters.rounds += 1;
        self.schedule_next_round();
        let mut peers = [0; FANOUT_MAX];
        let wanted = self.cx.params.fanout;
        let found = self.members.roster.sample(&mut self.cx.rng, &mut peers[..wanted], |_| true);
        if asks {
            self.states.pull_state_from(&mut self.cx, &self.members, &peers[..found]);
        }
        for slot in &peers[..found] {
            let datagrams = if idle { 0 } else { self.datagrams_needed(*slot) };
            for nth in 0..datagrams {
                if has_data || self.members.spend_on_updates(&mut self.cx) {
                    self.cx.push(self.members.outgoing(*slot, Message::Gossip { continues: nth > 0 }));
                }
            }
        }
        // Now and then, a dead member gets a datagram too. If it is in fact alive, it learns from the datagram that it
        // was declared dead, and can refute that.
        let (up, down) = (self.members.roster.up_len(), self.members.roster.down_len());
        if down > 0 && self.cx.rng.below(up + down) < down {
            let next_down = self.members.roster.next_down();
            if let Some(dead) = next_down.filter(|slot| self.members.table.get(*slot).state == State::Dead) {
                self.cx.push(self.members.outgoing(dead, Message::Gossip { continues: false }));
            }
        }
    }
}
