//! Failure detection: chooses members to probe, pings them, and asks other members (*helpers*) for indirect probes.
//!
//! This file runs a probe: a direct ping, then a second ping together with ping requests to helpers, then a third ping.
//! If a helper stays silent, the last two steps are repeated with other helpers. A near target that answers no ping is
//! accused. With these retries, packet loss rarely causes an accusation, and nothing takes longer without loss.

pub(crate) mod fast_watch;
pub(crate) mod in_flight;
pub(crate) mod indirect;
pub(crate) mod nonce;
pub(crate) mod ring_watch;
pub(crate) mod timing;
mod zone_helpers;

use crate::bounded::MemberSlot;
use crate::config::HELPERS_MAX;
use crate::context::{Context, Message, Sender, Timer};
use crate::members::Members;
use crate::members::table::{Introduction, Table};
use crate::members::zones::Topology;
use crate::members::zones::contacts::Helpers;
use crate::members::zones::reach::{Route, Silence};
use crate::types::{DropReason, Instant, Phase, Span};
use crate::wire::{NackReason, RawPingRequest, State};
use in_flight::{Probe, ProbeStage};
use nonce::ProbeStep;

impl Table {
    /// Sends one ping, whose loss has no consequence.
    pub(super) fn ping_without_probe(&self, cx: &mut Context, slot: MemberSlot) {
        cx.push(self.outgoing(slot, Message::Ping { nonce: nonce::FOR_UPDATES }));
    }
}

impl Topology<'_> {
    /// Fills `chosen` with random helpers for an indirect probe, and returns their number. If the probe retries because
    /// some helpers did not respond, prefers members that were not asked yet, and fills up with the silent helpers.
    fn choose_helpers(&self, cx: &mut Context, probe: &Probe, chosen: &mut [MemberSlot]) -> usize {
        let can_help = |slot: MemberSlot| self.table.can_help(slot, probe.target);
        let is_new = |slot: MemberSlot| can_help(slot) && !probe.helpers().contains(&slot);
        let mut found = self.roster.sample(&mut cx.rng, chosen, is_new);
        let silent = probe.silent_helpers().filter(|slot| can_help(*slot));
        for (free, helper) in chosen[found..].iter_mut().zip(silent) {
            *free = helper;
            found += 1;
        }
        found
    }
}

/// Returns the amount by which a failed probe raises this node's local health score. By default, this is the number
/// of missing nacks if no helper has responded, and zero otherwise.
///
/// If any helper has responded, this node's network works, and the silent helpers are probably dead. If the probe
/// raised the score nevertheless, all live nodes would slow down their probes when many members die together. This
/// differs from Lifeguard §III.A, which counts each missing nack.
fn health_penalty(cx: &Context, probe: &Probe) -> u32 {
    match (cx.params.helper_nacks, cx.params.accusers) {
        (false, _) => 1,
        (true, 0) => probe.missing_nacks(),
        (true, 1..) if probe.no_helper_nacked() => probe.missing_nacks(),
        (true, 1..) => 0,
    }
}

impl Members {
    /// Begins a probe of a member, unless one is in flight already, or too many other probes are.
    pub(crate) fn probe(&mut self, cx: &mut Context, slot: MemberSlot) {
        debug_assert_ne!(slot, crate::members::table::LOCAL_SLOT, "a node probes others only");
        let now = cx.now();
        let member = self.table.get(slot);
        if member.probe.is_some() || cx.division.only_rumors {
            return;
        }
        let timeout = self.topology().ack_timeout(cx, slot) * self.health.factor();
        let Some(index) = self.probes.begin(slot, member.boot, now, timeout) else {
            cx.counters.probes_skipped += 1;
            return;
        };
        cx.counters.probes += 1;
        self.table.get_mut(slot).probe = Some(index as u8);
        cx.arm(Timer::ProbeInFlight(index), now + timeout);
        self.send_ping(cx, index, ProbeStep::Direct(0));
    }

    /// Sends one of the pings of a probe to its target.
    fn send_ping(&mut self, cx: &mut Context, index: u32, step: ProbeStep) {
        if let Some(nonce) = self.probes.nonce(index, step)
            && let Some(probe) = self.probes.get(index)
        {
            cx.push(self.table.outgoing(probe.target, Message::Ping { nonce }));
        }
    }

    /// Takes the next step of a probe whose last ping was not answered in time.
    pub(crate) fn on_flight_timer(&mut self, cx: &mut Context, index: u32) {
        let now = cx.now();
        if self.end_if_proven_alive(cx, index) {
            return;
        }
        let was_restarted = self.probes.get(index).is_some_and(|probe| probe.was_restarted);
        if let Some(until) = self.pauses.wait_until(now, was_restarted) {
            // Answers may have been lost while this node was paused. So its earlier pings do not count.
            self.restart_probe(cx, index, until);
            return;
        }
        if self.probes.get(index).is_some_and(|probe| probe.asks_about_zone) {
            return self.end_contact(cx, index, Silence::HeardByNone);
        }
        match self.probes.get(index).map(|p| p.stage) {
            Some(ProbeStage::Direct) => self.send_indirect_probes(cx, index),
            Some(ProbeStage::Indirect) => self.send_last_ping(cx, index),
            Some(ProbeStage::Last) => self.fail_probe(cx, index),
            None => {}
        }
    }

    /// Sends the second ping and the requests to the helpers. If these would achieve nothing, ends the probe instead.
    fn send_indirect_probes(&mut self, cx: &mut Context, index: u32) {
        let now = cx.now();
        let Some(probe) = self.probes.get(index) else { return };
        let target = probe.target;
        let is_contact = probe.needs_ack || self.table.get(target).state == State::Alive;
        let may_accuse = probe.accuses_far || probe.stage != ProbeStage::Direct;
        let is_up_far_away = self.zones.is_far(target) && self.roster.is_up(target);
        if is_up_far_away && is_contact && !may_accuse {
            // A target in another large zone is not accused: its own zone probes it, and links fail more often than
            // zones.
            self.on_far_silence(cx, index);
            return;
        }
        if !self.table.get(target).state.is_up() {
            // A dead member is expected not to answer, so its probe ends after the first ping.
            self.end_probe(cx, index);
            return;
        }
        if self.has_enough_accusers(cx, target) && !probe.port_closed && !probe.accuses_far {
            // The suspicion has enough confirmations, and the ping has told the suspect about it. Helpers would add
            // nothing.
            self.end_probe(cx, index);
            return;
        }
        let mut helpers = Helpers::from([MemberSlot::NONE; HELPERS_MAX]);
        let found = self.topology().choose_helpers(cx, probe, &mut helpers[..cx.params.helpers]);
        helpers.truncate(found);
        self.add_helpers_in_other_zones(cx, probe, &mut helpers);
        cx.counters.second_pings += 1;
        if cx.params.direct_pings > 1 {
            self.send_ping(cx, index, ProbeStep::Direct(1));
        }
        // Delay the third ping by the longest ack timeout of the helpers, so that it leaves at about the same time as
        // their pings, and all get the same time for an ack.
        let wait = self.request_pings(cx, index, &helpers);
        cx.arm(Timer::ProbeInFlight(index), now + wait);
    }

    /// Asks helpers to ping the target of a probe. Returns by how much their answers may take longer than a direct ack.
    pub(super) fn request_pings(&mut self, cx: &mut Context, index: u32, helpers: &[MemberSlot]) -> Span {
        let Some(probe) = self.probes.get_mut(index) else { return Span::ZERO };
        probe.begin_indirect(helpers, cx.now());
        let (target, timeout) = (probe.target, probe.timeout);
        let Some(nonce) = self.probes.nonce(index, ProbeStep::Helpers) else { return timeout };
        let mut longest = None;
        for helper in helpers.iter().copied() {
            let to_helper = self.topology().ack_timeout(cx, helper);
            let detour = self.topology().detour(cx, helper, target);
            longest = longest.max(Some(to_helper + detour));
            cx.counters.ping_requests += 1;
            cx.push(self.table.outgoing(helper, Message::PingRequest { target, nonce, budget: timeout + detour }));
        }
        longest.unwrap_or(timeout)
    }

    /// Begins a probe again with its first ping, because this node's own timers have fired late.
    fn restart_probe(&mut self, cx: &mut Context, index: u32, grace_until: Instant) {
        let now = cx.now();
        let Some((target, needs_ack)) = self.probes.get(index).map(|p| (p.target, p.needs_ack)) else { return };
        self.end_probe(cx, index);
        self.probe(cx, target);
        if let Some(index) = self.table.get(target).probe {
            if let Some(probe) = self.probes.get_mut(index.into()) {
                (probe.needs_ack, probe.was_restarted) = (needs_ack, true);
            }
            let due = grace_until.max(now + self.topology().ack_timeout(cx, target));
            cx.arm(Timer::ProbeInFlight(u32::from(index)), due);
        }
    }

    /// Sends the third ping while the answers of the helpers are on their way. If many datagrams are lost, another ping
    /// achieves more than further helpers. If the configuration permits no third ping, the helpers still get this time
    /// to answer.
    fn send_last_ping(&mut self, cx: &mut Context, index: u32) {
        let now = cx.now();
        let Some(probe) = self.probes.get_mut(index) else { return };
        probe.begin_last(now);
        let timeout = probe.timeout;
        cx.arm(Timer::ProbeInFlight(index), now + timeout);
        if cx.params.direct_pings > 2 {
            self.send_ping(cx, index, ProbeStep::Direct(2));
        }
    }

    /// Handles a probe in which neither this node nor a helper got an answer.
    ///
    /// If all helpers have sent a nack, this node accuses the target. If some helpers were silent, the reason may be
    /// the network between them and this node. So this node first asks other helpers, once.
    fn fail_probe(&mut self, cx: &mut Context, index: u32) {
        let Some(probe) = self.probes.get(index).copied() else { return };
        if probe.asks_about_zone {
            return self.end_contact(cx, index, Silence::HeardByNone);
        }
        if self.table.is_beyond_family(cx, probe.target) {
            return self.end_probe(cx, index);
        }
        let repeats = cx.params.helper_rounds > 1 && !probe.asked_second_group;
        if repeats && !probe.all_helpers_nacked() && !probe.port_closed {
            if let Some(probe) = self.probes.get_mut(index) {
                probe.asked_second_group = true;
            }
            cx.counters.probes_repeated += 1;
            self.send_indirect_probes(cx, index);
            return;
        }
        cx.counters.probes_failed += 1;
        // If most helpers were silent too, this node may be cut off.
        if 2 * probe.silent_helpers().count() > probe.helpers().len() {
            cx.start(Timer::CutOff);
        }
        self.health.worsen(health_penalty(cx, &probe));
        self.end_probe(cx, index);
        if self.table.at(probe.target).is_none_or(|m| m.boot != probe.boot || !m.state.is_up()) {
            return;
        }
        self.accuse(cx, &probe);
    }

    /// Answers a ping. Returns whether it belongs to fast suspicion, and whether the ack was queued.
    pub(crate) fn take_ping(&mut self, cx: &mut Context, sender: Sender, nonce: u32) -> (bool, Result<(), DropReason>) {
        if cx.phase() == Phase::Joining && self.admission.gave_up() {
            // This node has left because the cluster was full, but the sender missed its leave message. An ack would
            // make the sender keep it as a member, although all others have removed it.
            return (false, Err(DropReason::NotRunning));
        }
        if let Some(slot) = sender.slot {
            // A node only pings members in its own table, so the sender knows this node.
            self.table.get_mut(slot).introduction = Introduction::NotNeeded;
            if nonce::is_fast(nonce) {
                self.fast_watch.note_fast_ping(cx);
                return (true, cx.answer(sender, Message::FastAck { nonce }));
            }
            self.note_ping(cx, slot);
        } else if !cx.admit_ping_of_stranger(sender.addr) {
            return (false, Err(DropReason::OverBudget));
        }
        (false, cx.answer(sender, Message::Ack { nonce }))
    }

    /// Ends a probe whose target has answered, directly or through a helper.
    pub(super) fn on_probe_ack(&mut self, cx: &mut Context, slot: MemberSlot, index: u32, step: ProbeStep, nonce: u32) {
        let now = cx.now();
        let is_current = self.probes.nonce(index, step) == Some(nonce);
        let probe = match self.probes.get(index) {
            Some(probe) if is_current => probe,
            Some(_) | None => return self.on_late_ack(cx, slot),
        };
        // A probe that retries with other helpers sends its second and third ping again, with the same nonces. Their
        // acks are then ambiguous, and give no round-trip sample (Karn's rule).
        let (target, timeout, asks_about_zone) = (probe.target, probe.timeout, probe.asks_about_zone);
        let sent_at = match step {
            ProbeStep::Direct(0) => Some(probe.began_at),
            ProbeStep::Direct(nth) if !probe.asked_second_group => Some(probe.later_pings_at[usize::from(nth > 1)]),
            ProbeStep::Direct(_) | ProbeStep::Helpers => None,
        };
        // An ack through a helper counts even if the probe has since asked other helpers.
        let expected = match step {
            ProbeStep::Direct(_) => slot == target,
            ProbeStep::Helpers => probe.helpers().contains(&slot),
        };
        if !expected {
            cx.counters.late_answers += 1;
            return;
        }
        if step == ProbeStep::Helpers {
            // The target has answered the helper, so it is alive.
            self.table.note_heard(target, now);
            self.note_answer_through(cx, target, slot);
            if asks_about_zone {
                return self.end_contact(cx, index, Silence::HeardByHelper);
            }
        } else {
            let rtt = sent_at.map(|sent_at| now.since(sent_at));
            if let Some(rtt) = rtt {
                cx.histograms.probe_rtt.record(rtt);
                // A sample above the timeout means that this node was paused, or the probe would have moved on.
                if rtt <= timeout {
                    self.zones.note_far_round_trip(cx, target, rtt);
                }
            }
            self.note_ack(cx, target, rtt);
        }
        cx.counters.probes_answered += 1;
        self.health.improve();
        self.end_probe(cx, index);
        if self.probes.is_random_due && self.room_for_random_probes(cx) > 0 {
            self.probes.is_random_due = false;
            self.probe_random(cx, 1);
        }
    }

    /// Notes that a member has acked a ping of this node, and thus knows this node. `rtt` is `None` if the round-trip
    /// time is not certain.
    pub(super) fn note_ack(&mut self, cx: &mut Context, slot: MemberSlot, rtt: Option<Span>) {
        let member = self.table.get_mut(slot);
        member.note_ack();
        // No node waits longer than `ack_ceiling` for the ack of a near member. If an ack takes longer, one of the two
        // nodes was probably paused, so the measured time is not a round-trip time.
        if let Some(rtt) = rtt.filter(|rtt| *rtt <= cx.params.ack_ceiling) {
            self.table.contact_mut(slot).rtt.add_sample(rtt);
        }
        self.note_changed(slot);
    }

    /// Fails a probe early if this host has received an ICMP port unreachable, and every helper has sent a nack.
    fn end_early_if_port_closed(&mut self, cx: &mut Context, index: u32) {
        let is_over = self
            .probes
            .get(index)
            .is_some_and(|p| p.port_closed && p.stage != ProbeStage::Direct && p.missing_nacks() == 0);
        if is_over {
            self.fail_probe(cx, index);
        }
    }

    /// Handles a request to ping another member. Sends a nack at once if this node does not know that instance of the
    /// member.
    pub(crate) fn on_ping_request(
        &mut self,
        cx: &mut Context,
        sender: Sender,
        raw: &RawPingRequest,
    ) -> Result<(), DropReason> {
        let Some(requester) = sender.slot else { return Err(DropReason::UnknownSender) };
        let target = self.table.find(raw.target()).filter(|slot| {
            let member = self.table.get(*slot);
            member.boot.tag() == raw.target_boot.get() && *slot != crate::members::table::LOCAL_SLOT
        });
        match target {
            // This node already knows that the target's zone does not answer it. A ping would only load the link.
            Some(target) if self.zones.is_far(target) && self.zones.route(target) != Route::Direct => {
                cx.answer(sender, Message::Nack { nonce: raw.nonce.get(), reason: NackReason::Silent })
            }
            Some(target) => self.relays.begin_relay(cx, &self.table, sender, requester, target, raw),
            None => cx.answer(sender, Message::Nack { nonce: raw.nonce.get(), reason: NackReason::Unknown }),
        }
    }

    /// Ends the probe of a member, because any authentic datagram proves that its sender is alive. If the member has
    /// never acked a ping, the probe goes on until its timer fires, so that the first ack can arrive.
    pub(crate) fn note_proof_of_life(&mut self, cx: &mut Context, slot: MemberSlot) {
        let Some(index) = self.table.get(slot).probe.map(u32::from) else { return };
        let needs_ack = self.probes.get(index).is_some_and(|probe| probe.needs_ack);
        if cx.params.any_proof && self.table.get(slot).has_acked && !needs_ack {
            cx.counters.probes_proved += 1;
            self.end_probe(cx, index);
        }
    }

    /// Ends a probe if any datagram from its target has arrived since the probe began. Returns whether it did.
    fn end_if_proven_alive(&mut self, cx: &mut Context, index: u32) -> bool {
        let proved = cx.params.any_proof
            && self.probes.get(index).is_some_and(|p| !p.needs_ack && self.table.get(p.target).heard_at > p.began_at);
        if proved {
            cx.counters.probes_proved += 1;
            self.end_probe(cx, index);
        }
        proved
    }

    /// Ends a probe, whatever its result.
    fn end_probe(&mut self, cx: &mut Context, index: u32) {
        let Some(probe) = self.probes.get(index) else { return };
        let target = probe.target;
        debug_assert_eq!(self.table.get(target).probe.map(u32::from), Some(index), "a member has one probe");
        self.table.get_mut(target).probe = None;
        self.probes.end(index);
        cx.disarm(Timer::ProbeInFlight(index));
    }

    /// Ends any probe in flight to a member, because its result does not matter any more.
    pub(super) fn end_probe_of(&mut self, cx: &mut Context, slot: MemberSlot) {
        if let Some(index) = self.table.get(slot).probe {
            self.end_probe(cx, u32::from(index));
        }
    }

    /// Handles an ICMP port unreachable for a member. ICMP can be forged, so this only speeds up a probe, and never
    /// declares the member dead by itself.
    pub(crate) fn on_port_closed(&mut self, cx: &mut Context, slot: MemberSlot) {
        if !cx.params.kernel_evidence || cx.phase() == Phase::Left || !self.table.get(slot).state.is_up() {
            return;
        }
        cx.counters.kernel_evidence += 1;
        self.relays.nack_relays(cx, slot);
        if self.table.get(slot).state == State::Suspect && self.suspicion(slot).closed_port_reports > 0 {
            // This node has already counted a report of a closed port against the suspect.
            return;
        }
        // A suspect that waits for a record keeps no evidence, so each of its probes would cause the next.
        let (member, now) = (self.table.get(slot), cx.now());
        let keeps_evidence = member.state == State::Alive || member.suspicion.is_some();
        if keeps_evidence && member.probe.is_none() && cx.budgets.closed_ports.spend(now, 1) {
            self.probe(cx, slot);
        }
        let Some(index) = self.table.get(slot).probe.map(u32::from) else { return };
        let Some(probe) = self.probes.get_mut(index) else { return };
        probe.port_closed = true;
        if probe.stage == ProbeStage::Direct {
            self.send_indirect_probes(cx, index);
        } else {
            self.end_early_if_port_closed(cx, index);
        }
    }

    /// Handles the nack of a helper of the probe at `index`.
    pub(super) fn on_probe_nack(
        &mut self,
        cx: &mut Context,
        slot: MemberSlot,
        index: u32,
        nonce: u32,
        reason: NackReason,
    ) {
        if self.probes.nonce(index, ProbeStep::Helpers) != Some(nonce) {
            cx.counters.late_answers += 1;
            return;
        }
        let Some(probe) = self.probes.get_mut(index) else { return };
        if probe.note_nack(slot, reason) {
            self.end_early_if_port_closed(cx, index);
        }
    }
}
