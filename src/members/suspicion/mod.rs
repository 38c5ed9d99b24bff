//! Suspects a member whose probe has failed, and declares it dead unless it refutes in time (Lifeguard).
//!
//! This file begins and confirms suspicions, declares suspects dead (the *verdict*), and refutes claims about this
//! node. `health` and `isolation` delay all that if the fault may lie with this node.

pub(crate) mod health;
pub(crate) mod isolation;
pub(crate) mod records;

use core::net::SocketAddr;
use core::num::NonZeroU16;

use crate::bounded::MemberSlot;
use crate::context::{Context, Timer};
use crate::events::Event;
use crate::members::Members;
use crate::members::names::Next;
use crate::members::probes::in_flight::Probe;
use crate::members::sweeps::Sweep;
use crate::members::table::{LOCAL_SLOT, MembershipChange};
use crate::members::updates::apply::supersedes;
use crate::members::updates::queue::{Form, UpdatePriority};
use crate::members::zones::reach::Route;
use crate::types::{BootId, Incarnation, Instant, Phase, Span};
use crate::wire::{Claim, State};
use records::{Evidence, Suspicion, timeout as suspicion_timeout};

/// From this cluster size on, declaring a member dead needs two live accusers, so that one member with a faulty network
/// cannot declare others dead.
pub const TWO_ACCUSERS_FROM: u32 = 4;
/// After this many times the longest suspicion timeout, a single accuser is enough to declare a suspect dead. Without
/// this rule, a node that is cut off from all others would suspect them for ever.
pub const ONE_ACCUSER_AFTER: u32 = 3;
/// A probe that asks helpers only once fails after this many ack timeouts: first ping, helpers, and last ping.
const LAST_PROBE_TIMEOUTS: u32 = 3;

/// Returns the incarnation with which this node refutes a claim about itself. `own` is its current incarnation.
///
/// A claim with a generation above `own` may come with a false address and tags. Only the profile of a later generation
/// replaces these, so the node begins one, unless other members would reject that generation as implausible.
fn refutation_of(claimed: Incarnation, own: Incarnation) -> Option<Incarnation> {
    let next = claimed.next_life().filter(|next| claimed.generation() > own.generation() && next.plausible_after(own));
    next.or_else(|| claimed.above())
}

impl Members {
    /// Returns the suspicion against the member at a slot, or an empty one if the member has no suspicion record.
    pub(crate) fn suspicion(&self, slot: MemberSlot) -> &Suspicion {
        self.suspicions.get(self.table.get(slot).suspicion)
    }

    /// Accuses a member because this node's own probe of it has failed.
    pub(super) fn accuse(&mut self, cx: &mut Context, probe: &Probe) {
        let slot = probe.target;
        let own_tag = cx.me.id.tag();
        cx.counters.accusations += 1;
        if !cx.params.suspect_first {
            self.declare_dead(cx, slot);
            return;
        }
        let already_accused = self.table.get(slot).state == State::Suspect && self.accuses(cx, slot);
        if self.table.get(slot).state == State::Alive {
            let claim = Claim { state: State::Suspect, accuser: own_tag, ..self.table.get(slot).claim() };
            cx.counters.claims_news += 1;
            self.apply_member_state(cx, slot, &claim, probe.began_at);
        } else if self.suspicion_mut(slot).is_some_and(|suspicion| suspicion.add(own_tag)) {
            cx.counters.confirmations += 1;
        }
        let evidence = self.evidence_after(cx, probe);
        if let Some(suspicion) = self.suspicions.get_mut(self.table.get(slot).suspicion) {
            suspicion.evidence = evidence;
            suspicion.closed_port_reports = suspicion.closed_port_reports.max(probe.closed_port_reports());
            if cx.params.accusers > 0 {
                // Helpers that got no answer from the target have evidence of their own, so they count as accusers too.
                for helper in probe.nack_senders() {
                    suspicion.add(self.table.get(helper).id.tag());
                }
            }
        }
        self.arm_suspicion(cx, slot);
        self.check_third_site(cx, probe);
        if !already_accused {
            if !probe.no_helper_nacked() {
                self.probe_after_accusation(cx);
                self.probe_rest_of_zone(cx, slot);
            }
            self.announce_suspicion(cx, slot, None);
            // A suspect that waits for a record keeps no accusers. Its probes would repeat without end, and leave no
            // room for the last probes of the others.
            let has_record = self.table.get(slot).suspicion.is_some();
            if cx.params.accusers > 0 && has_record && !self.has_enough_accusers(cx, slot) {
                // There are too few accusers, perhaps because some helpers are dead too. So probe the target once more.
                // Other helpers may become accusers, and shorten the timeout.
                self.probe(cx, slot);
            }
        }
    }

    /// Whether this node is one of the accusers of a member.
    pub(super) fn accuses(&self, cx: &Context, slot: MemberSlot) -> bool {
        self.suspicion(slot).accusers().contains(&cx.me.id.tag())
    }

    fn suspicion_mut(&mut self, slot: MemberSlot) -> Option<&mut Suspicion> {
        self.suspicions.get_mut(self.table.get(slot).suspicion)
    }

    /// Begins a suspicion, or begins it again for a higher incarnation. The timeout counts from `since`.
    pub(super) fn begin_suspicion(&mut self, cx: &mut Context, slot: MemberSlot, accuser: u32, since: Instant) {
        debug_assert_eq!(self.table.get(slot).state, State::Suspect);
        cx.counters.suspicions += 1;
        let record = self.table.get(slot).suspicion.or_else(|| self.suspicions.open(slot));
        self.table.get_mut(slot).suspicion = record;
        let Some(suspicion) = self.suspicions.get_mut(record) else {
            cx.counters.suspicions_waiting += 1;
            return;
        };
        suspicion.begin(since, accuser);
        self.arm_suspicion(cx, slot);
        if accuser != cx.me.id.tag()
            && !self.zones.is_far(slot)
            && cx.rng.below(self.roster.up_count()) < cx.params.volunteers
        {
            // On average, `volunteers` of the members that hear of a suspicion probe the suspect themselves. A failure
            // confirms the suspicion, and a live suspect learns of it from the ping.
            self.probe(cx, slot);
        }
    }

    /// Ends the suspicion against a member, and frees its record. If other suspects wait for a free record, the next
    /// one gets it.
    ///
    /// The timeout of that next suspect begins now, and earlier accusations against it do not count. This node probes
    /// it, because the ping contains the accusation, which other members may have stopped sending.
    pub(super) fn end_suspicion(&mut self, cx: &mut Context, slot: MemberSlot) {
        let now = cx.now();
        let record = self.table.get_mut(slot).suspicion.take();
        self.suspicions.close(slot, record);
        self.zones.set_accused(slot, false);
        if let Some(record) = record {
            cx.disarm(Timer::Suspicion(record));
        }
        while let Some(next) = self.suspicions.next_waiting() {
            debug_assert_eq!(self.table.get(next).state, State::Suspect, "only suspects wait for a record");
            let record = self.suspicions.open(next);
            self.table.get_mut(next).suspicion = record;
            if let Some(suspicion) = self.suspicions.get_mut(record) {
                suspicion.begin(now, 0);
            }
            self.arm_suspicion(cx, next);
            self.probe(cx, next);
        }
    }

    /// Adds an accuser to a suspicion, unless there are enough. A new accuser shortens the timeout. If
    /// `loud_suspicions` is set, this node also sends the new accusation to other members.
    pub(super) fn add_accuser(&mut self, cx: &mut Context, slot: MemberSlot, accuser: u32) {
        let enough = self.suspicion(slot).confirmations() >= cx.params.confirmations;
        if !enough && self.suspicion_mut(slot).is_some_and(|suspicion| suspicion.add(accuser)) {
            cx.counters.confirmations += 1;
            if cx.params.loud_suspicions {
                self.announce_suspicion(cx, slot, None);
            }
            self.arm_suspicion(cx, slot);
        }
    }

    /// Returns the minimum suspicion timeout: the longest tolerated pause of a process, plus the time that gossip needs
    /// for the accusation to reach the suspect, and the same again for the refutation to reach all members.
    fn shortest_suspicion(&self, cx: &Context) -> Span {
        cx.params.pause_to_forgive + self.settle_time() * 2
    }

    /// Returns the number of confirmations for the minimum timeout: as configured, or fewer in a small cluster.
    fn confirmations_expected(&self, cx: &Context) -> u32 {
        cx.params.confirmations.min(self.roster.up_count().saturating_sub(2))
    }

    /// Whether enough members have confirmed a suspicion, so that more helpers would add nothing. The last probe before
    /// the suspect is declared dead needs helpers anyway, so this is `false` once that probe has begun.
    pub(super) fn has_enough_accusers(&self, cx: &Context, slot: MemberSlot) -> bool {
        let suspicion = self.suspicion(slot);
        let before_last_probe = match suspicion.evidence {
            Evidence::Hearsay | Evidence::ProbeFailed => true,
            Evidence::LastProbe | Evidence::LastProbeFailed => false,
        };
        let enough = suspicion.confirmations() >= self.confirmations_expected(cx);
        cx.params.accusers > 0 && self.table.get(slot).state == State::Suspect && enough && before_last_probe
    }

    /// Arms the timer of a suspicion. With more accusers or stronger evidence, it fires earlier. Every change of the
    /// accusers ends with this call.
    fn arm_suspicion(&mut self, cx: &mut Context, slot: MemberSlot) {
        let now = cx.now();
        let Some(record) = self.table.get(slot).suspicion else { return };
        self.zones.set_accused(slot, self.accuses(cx, slot));
        let min = self.shortest_suspicion(cx);
        let suspicion = self.suspicion(slot);
        let wait = if suspicion.closed_port_reports >= 2 && self.live_accuser_count(cx, slot) >= 2 {
            // Two hosts got an ICMP port unreachable, so the suspect is almost certainly dead. But ICMP can be forged,
            // so the suspect still gets one ack timeout to refute.
            self.topology().ack_timeout(cx, slot)
        } else {
            // Without evidence of its own, this node lets the accusers declare the death. It acts only after the
            // longest timeout, in case they die first.
            let is_hearsay = cx.params.accusers > 0 && suspicion.evidence == Evidence::Hearsay;
            let confirmed = if is_hearsay { 0 } else { suspicion.confirmations() };
            let expected = self.confirmations_expected(cx);
            suspicion_timeout(min, min * cx.params.suspicion_factor, confirmed, expected)
        };
        // If this timer starts the last probe, it fires early enough for that probe to end with the timeout.
        let last_probe_time =
            if self.needs_last_probe(cx, slot) && self.suspicion(slot).evidence == Evidence::ProbeFailed {
                self.topology().ack_timeout(cx, slot) * (self.health.factor() * LAST_PROBE_TIMEOUTS)
            } else {
                Span::ZERO
            };
        let wait = wait.saturating_sub(last_probe_time);
        // Never arm the timer in the past: it would seem to fire late, and that postpones declaring any suspect dead.
        cx.arm(Timer::Suspicion(record), (suspicion.since + wait).max(now));
    }

    /// Returns the number of accusers that are alive. Others do not count (rule R19 in `CONTRIBUTING.md`).
    fn live_accuser_count(&self, cx: &Context, slot: MemberSlot) -> u32 {
        let is_alive = |tag: &&u32| {
            **tag == cx.me.id.tag()
                || self.table.by_tag(**tag).is_some_and(|a| a != slot && self.table.get(a).state == State::Alive)
        };
        self.suspicion(slot).accusers().iter().filter(is_alive).count() as u32
    }

    /// Returns the age of a suspicion from which a single accuser is enough to declare the suspect dead.
    fn one_accuser_wait(&self, cx: &Context) -> Span {
        self.shortest_suspicion(cx) * (cx.params.suspicion_factor * ONE_ACCUSER_AFTER)
    }

    /// Whether a failed probe must not count, because no helper has responded and this node itself may be cut off.
    ///
    /// If nothing from any member has arrived for very long, the probe counts nevertheless. Otherwise a node that is
    /// cut off from all others would never declare them dead.
    fn may_be_cut_off(&self, cx: &Context, probe: &Probe) -> bool {
        let now = cx.now();
        let is_detectable =
            cx.params.accusers > 0 && cx.params.helper_nacks && self.roster.up_count() >= TWO_ACCUSERS_FROM;
        is_detectable
            && probe.no_helper_nacked()
            && !probe.port_closed
            && now.since(self.heard_anybody_at) < self.one_accuser_wait(cx) * 2
    }

    /// Returns the evidence that this node has against a suspect, now that its own probe has failed.
    fn evidence_after(&mut self, cx: &mut Context, probe: &Probe) -> Evidence {
        let before = self.suspicion(probe.target).evidence;
        match before {
            Evidence::Hearsay | Evidence::ProbeFailed => Evidence::ProbeFailed,
            Evidence::LastProbe if self.may_be_cut_off(cx, probe) || self.lacks_route_to_third_site(cx, probe) => {
                cx.counters.probes_unheard += 1;
                Evidence::LastProbe
            }
            Evidence::LastProbe | Evidence::LastProbeFailed => Evidence::LastProbeFailed,
        }
    }

    /// Begins the last probe of a suspect, or declares it dead after that. Three conditions must hold before this node
    /// declares the suspect dead:
    /// - No datagram from the suspect has arrived since the suspicion began.
    /// - The suspect does not answer the last probe of this node, if one is needed (`needs_last_probe`).
    /// - Two of its accusers are alive, if the cluster has enough members.
    pub(crate) fn on_suspicion_timer(&mut self, cx: &mut Context, record: NonZeroU16) {
        let now = cx.now();
        let wait_until = self.pauses.wait_until(now, self.suspicions.get(Some(record)).has_waited);
        if let Some(suspicion) = self.suspicions.get_mut(Some(record)) {
            suspicion.has_waited = wait_until.is_some();
        }
        if let Some(until) = wait_until {
            cx.arm(Timer::Suspicion(record), until);
            return;
        }
        let suspicion = *self.suspicions.get(Some(record));
        let (slot, since) = (suspicion.slot(), suspicion.since);
        debug_assert_eq!(self.table.get(slot).suspicion, Some(record), "a timer ends with its suspicion");
        if self.zones.is_far(slot) && self.zones.is_unreachable(slot) {
            // A probe would say nothing about this member. The suspicion goes on when its zone answers again.
            cx.arm(Timer::Suspicion(record), now + self.shortest_suspicion(cx));
            return;
        }
        if cx.params.any_proof && self.table.get(slot).heard_at > since {
            self.postpone_after_sign_of_life(cx, slot);
            return;
        }
        if self.needs_last_probe(cx, slot) {
            self.begin_last_probe(cx, record, slot);
            return;
        }
        // In a small cluster, one accuser is enough. One accuser is also enough after a very long suspicion, because a
        // live suspect would have refuted it by then.
        let needs_two = self.roster.up_count() >= TWO_ACCUSERS_FROM && now.since(since) < self.one_accuser_wait(cx);
        let enough = if needs_two { cx.params.accusers } else { cx.params.accusers.min(1) };
        if self.live_accuser_count(cx, slot) < enough {
            cx.counters.verdicts_put_off_by_doubt += 1;
            cx.arm(Timer::Suspicion(record), now + cx.params.probe_interval);
            // When the timer fires, probe the suspect once more. A helper in this probe may become the second accuser.
            if let Some(suspicion) = self.suspicion_mut(slot) {
                suspicion.evidence = Evidence::ProbeFailed;
            }
            self.announce_suspicion(cx, slot, None);
            return;
        }
        if self.zones.is_far(slot) && !self.zones.is_zone_heard_since(slot, now - cx.params.probe_interval * 2) {
            // Nothing has arrived from the suspect's whole zone. So the suspect may be alive, and its zone unreachable.
            self.contact_zone_of(cx, slot);
            cx.arm(Timer::Suspicion(record), now + cx.params.probe_interval);
            return;
        }
        if self.leaves_verdict_to_zone(slot) {
            self.check_silent_zone(cx, slot);
            cx.arm(Timer::Suspicion(record), now + cx.params.probe_interval);
            return;
        }
        self.declare_dead(cx, slot);
    }

    /// Whether one more probe must fail before the suspect is declared dead. None is needed after ICMP port
    /// unreachables at two hosts, or if the configuration requires no accusers.
    fn needs_last_probe(&self, cx: &Context, slot: MemberSlot) -> bool {
        let suspicion = self.suspicion(slot);
        cx.params.accusers > 0 && suspicion.closed_port_reports < 2 && suspicion.evidence != Evidence::LastProbeFailed
    }

    /// Begins the last probe of a suspect. If the probe fails, `accuse` arms the suspicion timer for the end of the
    /// timeout.
    fn begin_last_probe(&mut self, cx: &mut Context, record: NonZeroU16, slot: MemberSlot) {
        let now = cx.now();
        cx.arm(Timer::Suspicion(record), now + cx.params.probe_interval);
        // The last probe repeats while no helper responds, so leave one of the `limits.probes` entries to regular
        // probes. Members that have forgotten this node ignore its ping requests until a regular ping introduces it.
        // A regular probe may be in flight at each attempt, since both have the same interval.
        let is_repeated = self.suspicion(slot).evidence == Evidence::LastProbe;
        let is_suspect = |slot: &MemberSlot| self.table.at(*slot).is_some_and(|member| member.state == State::Suspect);
        if is_repeated && self.probes.targets().filter(is_suspect).count() as u32 + 1 >= cx.params.limits.probes {
            return;
        }
        cx.counters.last_questions += 1;
        if let Some(suspicion) = self.suspicion_mut(slot) {
            suspicion.evidence = Evidence::LastProbe;
        }
        self.probe(cx, slot);
        self.check_silent_zone(cx, slot);
    }

    /// Declares a member dead. Announces this to the others, unless this node cannot reach the member's zone itself.
    fn declare_dead(&mut self, cx: &mut Context, slot: MemberSlot) {
        debug_assert!(self.table.get(slot).state.is_up(), "a member dies once");
        let now = cx.now();
        cx.counters.deaths_declared += 1;
        let claim = Claim { state: State::Dead, accuser: cx.me.id.tag(), ..self.table.get(slot).claim() };
        if self.zones.is_far(slot) && self.zones.route(slot) != Route::Direct {
            return self.give_up(cx, slot, &claim);
        }
        self.apply_member_state(cx, slot, &claim, now);
        self.announce(cx, slot, Form::Claim, None);
    }

    /// Postpones the verdict on a suspect from which a datagram has arrived. Only the suspect's own refutation ends the
    /// suspicion. So this node probes the suspect, because the ping contains the accusation.
    ///
    /// If other suspects wait for a suspicion record, this suspect hands its record to the first of them, and waits
    /// itself. Otherwise a live suspect that never hears the accusation could hold a record for ever, and block
    /// verdicts on dead members.
    fn postpone_after_sign_of_life(&mut self, cx: &mut Context, slot: MemberSlot) {
        let now = cx.now();
        cx.counters.verdicts_put_off_by_life += 1;
        if self.suspicions.is_any_waiting() {
            self.end_suspicion(cx, slot);
            let record = self.suspicions.open(slot);
            debug_assert_eq!(record, None, "the next suspect has the record");
        } else {
            let later = now + self.shortest_suspicion(cx);
            if let Some(suspicion) = self.suspicion_mut(slot) {
                suspicion.since = now;
            }
            if let Some(record) = self.table.get(slot).suspicion {
                cx.arm(Timer::Suspicion(record), later);
            }
        }
        self.probe(cx, slot);
    }

    /// Handles a claim about this node itself. The claim never overwrites this node's own entry (rule R4 in
    /// `CONTRIBUTING.md`). If necessary, this node refutes the claim. If the claim came with a profile, `instance`
    /// contains the boot id and the address in that profile.
    pub(super) fn on_claim_about_self(
        &mut self,
        cx: &mut Context,
        claim: &Claim,
        instance: Option<(BootId, SocketAddr)>,
    ) {
        self.join.names.predecessors.note(cx, claim.boot);
        match cx.phase() {
            Phase::Joined => {}
            Phase::Joining => {
                self.join.names.note_held(cx, claim.incarnation);
                return;
            }
            Phase::Idle | Phase::Leaving | Phase::Left => return,
        }
        let own = self.table.get(LOCAL_SLOT).incarnation;
        let is_other_instance = instance.map_or(claim.boot != cx.me.boot.short(), |(boot, _)| boot != cx.me.boot);
        if is_other_instance {
            // The claim is about another instance with this node's name. Members accept only one instance in each
            // generation, so compare the generations and ignore the refutation numbers.
            if claim.incarnation.generation() >= own.generation() {
                self.raise_above_claim(cx, claim, instance);
            }
            return;
        }
        // `Left` supersedes this node's entry in the same generation, even if the entry has a higher refutation number.
        if !supersedes((claim.state, claim.incarnation), (State::Alive, own)) {
            if claim.state == State::Dead {
                // The sender has missed the refutation. Piggyback it on the next datagrams, such as the ack to this
                // one.
                self.gossip.announce(LOCAL_SLOT, Form::Piggyback, UpdatePriority::Refutation);
            } else if claim.state == State::Suspect && cx.params.accusers > 0 {
                self.on_refuted_accusation(cx);
            }
            if claim.state == State::Suspect && claim.incarnation.generation() == own.generation() {
                // The refutation may never have left this host.
                cx.start(Timer::CutOff);
            }
            cx.counters.claims_known += 1;
            return;
        }
        if !claim.incarnation.plausible_after(own) {
            cx.note_implausible_claim();
            return;
        }
        match claim.state {
            State::Alive | State::Suspect | State::Dead => {
                let Some(above) = refutation_of(claim.incarnation, own) else { return };
                self.health.worsen(1);
                if claim.state == State::Dead {
                    self.withdraw_death_claims(cx);
                    cx.start(Timer::CutOff);
                }
                self.raise_incarnation(cx, above, claim.state);
                cx.emit(Event::SelfRefuted { incarnation: above });
                self.reachability.on_suspicion(cx, &self.table, &self.roster);
            }
            State::Left => {
                // This node was removed although it is alive. `Left` is final for a generation, so this node begins a
                // new one.
                let Some(next) = claim.incarnation.next_life() else { return };
                self.raise_incarnation(cx, next, claim.state);
                cx.emit(Event::SelfRemoved { incarnation: next });
            }
        }
    }

    /// Handles an accusation that this node has refuted already. The accusers may be unable to hear this node, so that
    /// its acks were lost. The refutation must then reach the other members before the accusers tell them of a death.
    ///
    /// If the refutation should have reached all members by now, this node refutes once more. Gossip misses a member
    /// now and then, but rarely the same member twice.
    ///
    /// SWIM and Lifeguard do neither, so a node that needs no accusers does not call this.
    fn on_refuted_accusation(&mut self, cx: &mut Context) {
        let own = self.table.get(LOCAL_SLOT);
        if cx.now() >= own.settles_or_down_at {
            let Some(above) = own.incarnation.above() else { return };
            self.raise_incarnation(cx, above, State::Suspect);
            cx.emit(Event::SelfRefuted { incarnation: above });
        }
        self.repeat_refutation(cx);
    }

    /// Takes a generation above that of another instance with this node's name. If that instance may be alive, first
    /// finds out which of the two keeps the name.
    fn raise_above_claim(&mut self, cx: &mut Context, claim: &Claim, instance: Option<(BootId, SocketAddr)>) {
        let own = self.table.get(LOCAL_SLOT).incarnation;
        if !claim.incarnation.plausible_after(own) {
            cx.note_implausible_claim();
            return;
        }
        let next = self.join.names.contest(cx, &self.table, claim, instance);
        self.defend_name(cx, next);
    }

    /// Carries out a step of a conflict about this node's name.
    pub(crate) fn defend_name(&mut self, cx: &mut Context, next: Next) {
        match next {
            Next::Wait => {}
            Next::Challenge { addr, is_new } => self.join.challenge_namesake(cx, addr, is_new),
            Next::Repeat(addr) => self.join.send_hello(cx, addr),
            Next::Refute(claim) => self.begin_generation_above(cx, &claim),
        }
    }

    /// Refutes a claim about another instance with this node's name.
    fn begin_generation_above(&mut self, cx: &mut Context, claim: &Claim) {
        let Some(next) = claim.incarnation.next_life() else { return };
        self.raise_incarnation(cx, next, claim.state);
        cx.emit(Event::SelfRefuted { incarnation: next });
    }

    /// Raises this node's generation above `generation`, in which another instance with this node's name wrote data
    /// that other members hold. `generation` is at least this node's current generation.
    pub(crate) fn raise_above_generation(&mut self, cx: &mut Context, generation: u32) {
        let (own, theirs) = (self.table.get(LOCAL_SLOT).incarnation, Incarnation::new(generation, 0));
        let is_implausible = theirs.generation() > own.generation() && !theirs.plausible_after(own);
        if cx.phase() != Phase::Joined || is_implausible {
            cx.counters.claims_implausible += 1;
            return;
        }
        let Some(next) = theirs.max(own).next_life() else { return };
        self.raise_incarnation(cx, next, State::Dead);
        cx.emit(Event::SelfRefuted { incarnation: next });
    }

    /// Stops sending claims that other members are dead, because this node itself was declared dead.
    ///
    /// This node may have been cut off, so the members that it has declared dead may be alive. It keeps pinging them
    /// ([`Self::on_reconnect_timer`]), and the live ones then refute the claims.
    fn withdraw_death_claims(&mut self, cx: &mut Context) {
        Sweep::WithdrawDeaths(cx.now()).begin(cx, self);
    }

    /// Takes a higher incarnation to refute a claim, and announces it. `claimed` is the state that the claim gave to
    /// this node. The refutation of a suspicion is sent like a suspicion: by default, it is only piggybacked.
    pub(crate) fn raise_incarnation(&mut self, cx: &mut Context, to: Incarnation, claimed: State) {
        let now = cx.now();
        let from = self.table.get(LOCAL_SLOT).incarnation;
        debug_assert!(to > from, "only a higher incarnation refutes a claim");
        cx.counters.refutations += 1;
        self.remove_from_fingerprint(now, LOCAL_SLOT);
        self.table.get_mut(LOCAL_SLOT).incarnation = to;
        self.note_changed(LOCAL_SLOT);
        self.update_fingerprint(cx, LOCAL_SLOT);
        if to.generation() == from.generation() {
            self.push_fast(cx, LOCAL_SLOT);
        }
        if to.generation() > from.generation() {
            // `Node::report_changes` rewrites this node's keys for the new generation, and then announces it.
            self.changes.note(MembershipChange::Raised(from.generation()));
        } else if claimed == State::Suspect {
            self.announce_suspicion(cx, LOCAL_SLOT, None);
        } else {
            self.announce(cx, LOCAL_SLOT, Form::Claim, None);
        }
    }
}
