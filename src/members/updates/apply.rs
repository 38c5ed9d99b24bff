//! Applies claims and profiles to the member table, and queues the new ones for gossip.
//!
//! Only this file changes the state or the incarnation of other members.

use super::queue::{Form, UpdatePriority};
use super::spread::Spread;
use crate::bounded::MemberSlot;
use crate::context::{Context, Message, Outgoing, Receiver, Timer};
use crate::events::{Capacity, Event, MemberRef};
use crate::members::Members;
use crate::members::away::missing::Departure;
use crate::members::table::{LOCAL_SLOT, MembershipChange, Table};
use crate::members::zones::reach::Route;
use crate::types::{Incarnation, Instant, NodeId, Phase, Span};
use crate::wire::State::{Alive, Dead, Left, Suspect};
use crate::wire::{Claim, PROTOCOL, Profile, RawClaim, State};

/// The way in which a claim or a profile has reached this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum UpdateSource {
    /// The claim or the profile has arrived as an update, which members forward to each other.
    Gossip {
        /// The slot of the sender, if the sender is a member.
        from: Option<MemberSlot>,
    },
    /// The claim is from a page or listing of another member's table, and may be stale. So a claim of death counts only
    /// as a suspicion, which the subject can refute.
    TableCopy {
        /// The member from whose table the claim comes. If the claim counts as a suspicion, this member is the accuser.
        holder: NodeId,
        /// Whether to forward the claim by gossip, because other members may lack it too.
        spread: bool,
    },
}

/// The time and the number of transmissions that an update needs to reach all members. Both depend on the size of the
/// cluster.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ClusterTiming {
    /// The number of members that were up when the other values were computed.
    pub(crate) members: u32,
    /// The settle time: the time after which an update should have reached all members.
    pub(crate) settle: Span,
    /// The number of times that each member sends an update.
    pub(crate) sends: u32,
}

/// Returns the baseline for the plausibility check of an unknown member's incarnation. A joining node accepts nearly
/// any value, because a member that has refuted many false claims has a high generation.
pub(crate) fn known_before(cx: &Context) -> Incarnation {
    if cx.phase() == Phase::Joining { Incarnation::new(u32::MAX / 2, 0) } else { Incarnation::default() }
}

/// Tells a forgotten member that it is dead at the incarnation `floor`, after a profile has claimed that it is up
/// at that incarnation or a lower one.
///
/// The profile may be outdated, or may come from the other half of a partitioned cluster. The member may also have
/// restarted, and joined through a seed that did not remember its generation. Only the member itself can show
/// that it is alive. It then announces a higher incarnation, and all members accept it again.
fn send_death_notice(cx: &mut Context, profile: &Profile<'_>, floor: Incarnation) {
    let now = cx.now();
    if cx.phase() == Phase::Joined && cx.budgets.repair.spend(now, 1) {
        let message = Message::DeathNotice { subject: profile.claim.subject, at: floor };
        cx.push(Outgoing { to: profile.addr, receiver: Receiver::Stranger(Some(profile.boot)), message });
    }
}

/// Sends the profile in `slot` to another instance of the same name and generation. If that instance is alive, it
/// begins a higher generation, so that this node can accept it. Otherwise this node would ignore it until the two
/// talk to each other, which members of different zones may never do.
fn send_held_profile_to_namesake(cx: &mut Context, slot: MemberSlot, namesake: &Profile<'_>) {
    if cx.phase() == Phase::Joined && cx.budgets.repair.spend(cx.now(), 1) {
        let receiver = Receiver::Stranger(Some(namesake.boot));
        cx.push(Outgoing { to: namesake.addr, receiver, message: Message::HeldProfile { slot } });
    }
}

/// Returns whether this node can accept a profile: the texts are not too long, and the member speaks this node's
/// protocol version. Counts the profiles that it cannot accept.
pub(crate) fn accept_profile(cx: &mut Context, profile: &Profile<'_>) -> bool {
    if !Table::fits(profile) {
        cx.counters.profiles_too_long += 1;
        return false;
    }
    if profile.protocol != PROTOCOL {
        cx.counters.members_refused += 1;
        cx.report_other_protocol(profile.addr, profile.protocol);
    }
    profile.protocol == PROTOCOL
}

impl Members {
    /// Updates all values that depend on the number of members that are up.
    pub(crate) fn update_cluster_timing(&mut self, cx: &mut Context) {
        let members = self.roster.up_count();
        if self.timing.members != members {
            let (settle, sends) = (self.spread.time_to_all(members), self.spread.sends(members));
            self.timing = ClusterTiming { members, settle, sends };
            let stale_among = |n| Spread::stale_after(n, cx.params.quiet_after);
            self.gossip.set_quiet_after(stale_among(members), stale_among(0));
        }
    }

    /// Applies a member's profile. `sender` is the node that has sent it.
    pub(crate) fn apply_profile(
        &mut self,
        cx: &mut Context,
        profile: &Profile<'_>,
        source: UpdateSource,
        sender: NodeId,
    ) {
        let claim = profile.claim;
        if claim.subject == cx.me.id {
            self.on_claim_about_self(cx, &claim, Some((profile.boot, profile.addr)));
            return;
        }
        let Some(slot) = self.table.find(claim.subject) else {
            self.add_member(cx, profile, source, sender == claim.subject);
            return;
        };
        let member = self.table.get(slot);
        if claim.incarnation.generation() > member.incarnation.generation() {
            self.begin_generation(cx, slot, profile, source);
        } else if profile.boot == member.boot {
            self.apply_known(cx, slot, &claim, source);
        } else {
            cx.counters.claims_known += 1;
            // If the other instance is the sender, `send_held_profile` replies with the profile that is held here.
            let is_from_third_member = sender != claim.subject && source != UpdateSource::Gossip { from: None };
            if is_from_third_member && self.table.is_namesake_in_generation(slot, &claim) {
                send_held_profile_to_namesake(cx, slot, profile);
            }
        }
    }

    /// Counts received claims that this node already knows, so that this node sends them less often. Urgent claims are
    /// exempt. `new_claims` is a bitmask of the claims that may be new.
    pub(crate) fn note_redundant_claims(&mut self, cx: &mut Context, claims: &[RawClaim], new_claims: u64) {
        let limits = self.sends(cx);
        for (_, raw) in claims.iter().enumerate().filter(|(at, _)| new_claims & (1 << at) == 0) {
            let Some(claim) = raw.get() else { continue };
            let priority = UpdatePriority::of(claim.state, claim.incarnation);
            if priority == UpdatePriority::Urgent {
                continue;
            }
            if let Some(slot) = self.table.find(claim.subject) {
                self.gossip.note_received(slot, limits, priority);
            }
        }
    }

    /// Applies a claim about a member whose profile should be known.
    pub(crate) fn apply_claim(&mut self, cx: &mut Context, claim: &Claim, source: UpdateSource) {
        match self.table.find(claim.subject) {
            Some(LOCAL_SLOT) => self.on_claim_about_self(cx, claim, None),
            Some(slot) => self.apply_known(cx, slot, claim, source),
            None => {
                cx.counters.claims_unknown_subject += 1;
                if claim.state == State::Left {
                    self.absences.note_left(claim.subject, None);
                    self.missing.learn(cx.now(), Departure::left(claim.subject, claim.incarnation));
                }
                self.want_profile(cx, claim, source);
            }
        }
    }

    /// Notes that this node lacks the profile for a claim, so that the profile is requested from the sender of the
    /// claim. Does nothing if the sender is not a member, or if the claim is outdated.
    fn want_profile(&mut self, cx: &mut Context, claim: &Claim, source: UpdateSource) {
        let sender = match source {
            UpdateSource::Gossip { from } => from,
            // `answer_listing` requests the missing profiles of a listing, and pages contain the profiles.
            UpdateSource::TableCopy { .. } => None,
        };
        let floor = self.former.floor(claim.subject);
        let is_new = floor.is_none_or(|floor| claim.incarnation > floor);
        if sender.is_some() && claim.state.is_up() && is_new && cx.phase() == Phase::Joined {
            self.exchange.want_unknown(claim.subject);
        }
    }

    /// Applies a claim about a member in the table.
    fn apply_known(&mut self, cx: &mut Context, slot: MemberSlot, claim: &Claim, source: UpdateSource) {
        let now = cx.now();
        let held = self.table.get(slot).claim();
        // A suspicion may have a new accuser.
        let is_repeated = claim.incarnation == held.incarnation && claim.state == held.state;
        if is_repeated && claim.state != State::Suspect {
            cx.counters.claims_known += 1;
            return;
        }
        if claim.incarnation.generation() > held.incarnation.generation() {
            cx.counters.claims_need_profile += 1;
            if claim.incarnation.plausible_after(held.incarnation) {
                self.want_profile(cx, claim, source);
            } else {
                cx.note_implausible_claim();
            }
            return;
        }
        let suspicion;
        let is_death = claim.state == State::Dead && held.state.is_up();
        let is_copy = matches!(source, UpdateSource::TableCopy { .. });
        let is_new = replaces(claim, &held);
        if is_death && is_copy && is_new && self.zones.is_unreachable(slot) {
            // The sender has declared the whole zone dead, and this node cannot reach that zone either.
            return self.give_up(cx, slot, claim);
        }
        let is_left_to_zone = self.zones.is_far(slot) && self.zones.route(slot) != Route::Detour;
        if is_death && is_copy && !is_left_to_zone {
            // The other members declared this member dead long ago, and will not confirm a new suspicion. A failed
            // probe of this node shortens the timeout, which would otherwise be the longest one.
            self.probe(cx, slot);
        }
        let claim = match is_death.then(|| self.hearsay_accuser(cx, source)).flatten() {
            Some(accuser) => {
                suspicion = Claim { state: State::Suspect, accuser, ..*claim };
                &suspicion
            }
            None => claim,
        };
        let same_suspicion =
            held.state == State::Suspect && claim.state == State::Suspect && held.incarnation == claim.incarnation;
        if !replaces(claim, &held) {
            cx.counters.claims_known += 1;
            if same_suspicion {
                let limits = self.sends(cx);
                self.gossip.note_received(slot, limits, UpdatePriority::Urgent);
                self.add_accuser(cx, slot, claim.accuser);
            }
            return;
        }
        cx.counters.claims_news += 1;
        if claim.state == State::Dead {
            cx.counters.deaths_heard += 1;
        }
        self.apply_member_state(cx, slot, claim, now);
        // Every member forwards a refutation, even if it never believed the death. Those that did may be few, and the
        // last of them would otherwise have to wait for anti-entropy.
        let (form, priority) = match (held.state, claim.state) {
            (_, State::Suspect) => (self.suspicion_form(cx), UpdatePriority::Urgent),
            (_, State::Dead | State::Left) => (Form::Claim, UpdatePriority::Urgent),
            (State::Alive, State::Alive) => (Form::Claim, UpdatePriority::SuspicionRefutation),
            (State::Suspect, State::Alive) => (Form::Claim, UpdatePriority::SuspicionRefutation),
            (State::Dead | State::Left, State::Alive) => (Form::Claim, UpdatePriority::Refutation),
        };
        self.announce_received(cx, slot, form, priority, source);
    }

    /// Decides whether a claim that a member is dead counts only as a suspicion. If so, returns the tag of the accuser,
    /// which is 0 if there is none.
    ///
    /// There are four cases:
    /// - The claim comes from a copy of a part of another member's table, which may be old.
    /// - The sender is not known to be alive, and may have been cut off from all other members.
    /// - This node was paused. Then every datagram may be old, and the member may have refuted its death long ago.
    ///
    /// If the parameters require no accusers, only the first case exists.
    fn hearsay_accuser(&self, cx: &Context, source: UpdateSource) -> Option<u32> {
        match source {
            UpdateSource::TableCopy { holder, .. } => Some(holder.tag()),
            UpdateSource::Gossip { .. } if cx.params.accusers == 0 => None,
            UpdateSource::Gossip { from: None } => Some(0),
            UpdateSource::Gossip { from: Some(sender) } => {
                let sender = self.table.get(sender);
                (sender.state != State::Alive || self.pauses.reads_old_datagrams(cx)).then_some(sender.id.tag())
            }
        }
    }

    /// Whether a member can plausibly have reached this generation. A jump of more than 2^20 is treated as forged or
    /// corrupt, so that one bad number cannot block a name for ever.
    pub(crate) fn is_plausible_generation(&self, cx: &Context, id: NodeId, generation: u32) -> bool {
        let known = match self.table.find(id) {
            Some(slot) => self.table.get(slot).incarnation,
            None => self.former.floor(id).unwrap_or_default().max(known_before(cx)),
        };
        Incarnation::new(generation, 0).plausible_after(known)
    }

    /// Applies the profile of a new generation of a member in the table. Only this can change the member's address.
    fn begin_generation(&mut self, cx: &mut Context, slot: MemberSlot, profile: &Profile<'_>, source: UpdateSource) {
        let now = cx.now();
        let before = *self.table.get(slot);
        let rtt = self.table.contact(slot).rtt;
        if !profile.claim.incarnation.plausible_after(before.incarnation) {
            cx.note_implausible_claim();
            return;
        }
        if !accept_profile(cx, profile) {
            return;
        }
        if !self.make_room_for_next_profile(cx, slot, profile.text_len()) {
            // There is no room for the new profile. The old generation stays in the table, and its probes will fail.
            self.refuse_member(cx, profile.claim.subject, Capacity::TextBytes);
            return;
        }
        cx.counters.claims_news += 1;
        self.end_probe_of(cx, slot);
        self.end_suspicion(cx, slot);
        self.remove_from_fingerprint(now, slot);
        if profile.boot != before.boot && profile.addr != self.table.addr(slot) {
            self.absences.note_displaced(cx, &self.table, slot);
        }
        if before.state == State::Dead && profile.claim.state.is_up() {
            self.absences.note_return(cx, before.id, before.settles_or_down_at);
        }
        if profile.boot != before.boot {
            self.changes.note(MembershipChange::Replaced(before.id, before.boot));
        }
        let (taken, is_up) = (self.table.room_taken(&self.roster), self.roster.is_up(slot));
        self.roster.count_texts(&self.table, slot, is_up, false);
        self.table.set_profile(slot, profile);
        self.roster.count_texts(&self.table, slot, false, is_up);
        self.table.warn_when_filling(cx, &self.roster, taken);
        if profile.boot == before.boot {
            // The instance is the same, so its packet counter and round-trip time are still valid.
            let member = self.table.get_mut(slot);
            member.counter = before.counter;
            member.has_acked = before.has_acked;
            member.heard_at = before.heard_at;
            self.table.contact_mut(slot).rtt = rtt;
        } else if let Some(sealer) = &mut self.sealer {
            sealer.note_departure(slot, before.boot);
        }
        self.note_changed(slot);
        self.complete_entry(cx, slot, profile);
        self.announce_received(
            cx,
            slot,
            Form::Profile,
            UpdatePriority::of(profile.claim.state, profile.claim.incarnation),
            source,
        );
    }

    /// Adds a member that the table does not hold. `direct` says whether the profile comes from the member itself.
    fn add_member(&mut self, cx: &mut Context, profile: &Profile<'_>, source: UpdateSource, direct: bool) {
        let claim = profile.claim;
        if !claim.state.is_up() {
            cx.counters.claims_unknown_subject += 1;
            return;
        }
        if !claim.incarnation.plausible_after(known_before(cx)) {
            cx.note_implausible_claim();
            return;
        }
        let floor = self.former.floor(claim.subject);
        if let Some(floor) = floor.filter(|floor| claim.incarnation <= *floor && !direct) {
            cx.counters.claims_below_floor += 1;
            send_death_notice(cx, profile, floor);
            return;
        }
        if !accept_profile(cx, profile) {
            return;
        }
        let is_newcomer = cx.phase() == Phase::Joined && matches!(source, UpdateSource::Gossip { .. });
        let inserted = match self.insert(cx, profile) {
            Err(capacity) if is_newcomer && self.replace_newcomer(cx, claim.subject, capacity) => {
                self.insert(cx, profile)
            }
            inserted => inserted,
        };
        let slot = match inserted {
            Ok(slot) => slot,
            Err(capacity) => {
                self.refuse_member(cx, claim.subject, capacity);
                return;
            }
        };
        self.table.get_mut(slot).newcomer = is_newcomer;
        cx.counters.claims_news += 1;
        self.note_entered(slot);
        self.note_changed(slot);
        self.complete_entry(cx, slot, profile);
        self.announce_received(
            cx,
            slot,
            Form::Profile,
            UpdatePriority::of(profile.claim.state, profile.claim.incarnation),
            source,
        );
    }

    /// Completes the entry of a member whose profile was just written to the table: lists the member as up or down, and
    /// emits its events.
    fn complete_entry(&mut self, cx: &mut Context, slot: MemberSlot, profile: &Profile<'_>) {
        let now = cx.now();
        let state = profile.claim.state;
        if state.is_up() {
            self.table.get_mut(slot).state = State::Alive;
            self.list_up(cx, slot);
            self.update_fingerprint(cx, slot);
            self.repair.note_new_generation(cx, &self.roster, self.settle_time());
            self.emit_about(cx, slot, Event::Up);
        }
        if state != State::Alive {
            self.apply_member_state(cx, slot, &profile.claim, now);
        }
        debug_assert_eq!(
            self.roster.listed_count() + 1,
            self.table.len(),
            "every other member is listed as up or down"
        );
    }

    /// Changes the state and the incarnation of a member as a claim says. The caller has checked that the claim
    /// supersedes the table's entry. If it begins a suspicion, the timeout counts from `since`.
    pub(crate) fn apply_member_state(&mut self, cx: &mut Context, slot: MemberSlot, claim: &Claim, since: Instant) {
        debug_assert_ne!(slot, LOCAL_SLOT, "only the node itself changes its own record");
        let now = cx.now();
        self.remove_from_fingerprint(now, slot);
        let member = self.table.get_mut(slot);
        let (was, was_since, boot) = (member.state, member.settles_or_down_at, member.boot);
        debug_assert_eq!(member.id, claim.subject, "a claim changes only the member that it is about");
        debug_assert!(claim.incarnation.generation() >= member.incarnation.generation(), "generations never decrease");
        member.incarnation = claim.incarnation;
        member.state = claim.state;
        if !claim.state.is_up() {
            self.end_probe_of(cx, slot);
            self.list_down(cx, slot, now);
            cx.arm_earlier(Timer::Reconnect, now + cx.params.revive_interval);
            if was.is_up() {
                self.greetings.greet_gone(cx, &self.table, &self.join.targets, slot);
            }
            if claim.state == State::Left {
                self.absences.note_left(claim.subject, Some(boot));
            }
        } else if !was.is_up() {
            if was == State::Dead {
                self.absences.note_return(cx, claim.subject, was_since);
            }
            self.list_up(cx, slot);
        } else if was != claim.state {
            self.zones.update_ring(&self.table, slot);
        }
        self.update_fingerprint(cx, slot);
        self.note_changed(slot);
        if was == State::Suspect && claim.state != State::Suspect {
            self.end_suspicion(cx, slot);
        }
        if cx.params.fast.is_some() && was.is_up() && claim.state.is_up() {
            self.push_fast(cx, slot);
            if was == State::Suspect {
                self.fast_watch.note_false_alarm(cx, &self.table, slot);
            }
        }
        debug_assert_eq!(self.roster.is_up(slot), claim.state.is_up());
        debug_assert!(claim.state == State::Suspect || self.table.get(slot).suspicion.is_none());
        match claim.state {
            // Most updates only raise the incarnation of a live member. This concerns no timer and causes no event.
            State::Alive if was == State::Alive => {}
            // To the program, the member stays dead until its zone answers again.
            State::Alive if self.zones.is_unreachable(slot) => {}
            State::Alive => self.emit_about(cx, slot, Event::Refuted),
            State::Suspect => {
                self.begin_suspicion(cx, slot, claim.accuser, since);
                if was != State::Suspect && !self.zones.is_unreachable(slot) {
                    self.emit_about(cx, slot, Event::Suspected);
                }
            }
            State::Dead => self.emit_about(cx, slot, Event::Failed),
            State::Left => self.emit_about(cx, slot, Event::Left),
        }
    }

    /// Lists a member as up, and updates everything that depends on this.
    pub(crate) fn list_up(&mut self, cx: &mut Context, slot: MemberSlot) {
        let (was_up, was_reachable) = (self.roster.is_up(slot), self.topology().is_reachable(slot));
        let (table, taken) = (&self.table, self.table.room_taken(&self.roster));
        self.roster.count_texts(table, slot, was_up, true);
        self.roster.set_up(slot, |other| table.get(other).settles_or_down_at);
        self.roster.describe(slot, table.get(slot));
        self.update_cluster_timing(cx);
        self.graph.note_change(self.table.get(slot).id, was_up, true);
        self.update_zone(cx, slot, true);
        self.note_presence(cx, slot, was_reachable);
        self.changes.note(MembershipChange::Up { slot, was_up });
        self.absences.note_up(cx, &self.table, slot);
        self.greetings.end(self.table.get(slot).id, self.table.addr(slot));
        self.arm_forget(cx);
        self.table.warn_when_filling(cx, &self.roster, taken);
    }

    /// Lists a member as down from the time `since` on, and updates everything that depends on this.
    pub(crate) fn list_down(&mut self, cx: &mut Context, slot: MemberSlot, since: Instant) {
        self.table.get_mut(slot).settles_or_down_at = since;
        let (was_up, was_reachable) = (self.roster.is_up(slot), self.topology().is_reachable(slot));
        let table = &self.table;
        self.roster.count_texts(table, slot, was_up, false);
        self.roster.set_down(slot, |other| table.get(other).settles_or_down_at);
        self.roster.describe(slot, table.get(slot));
        self.update_cluster_timing(cx);
        let id = self.table.get(slot).id;
        self.graph.note_change(id, was_up, false);
        self.update_zone(cx, slot, false);
        self.note_presence(cx, slot, was_reachable);
        self.changes.note(MembershipChange::Down(id));
        self.arm_forget(cx);
    }

    /// Emits an event about the member at a slot.
    pub(crate) fn emit_about(&mut self, cx: &mut Context, slot: MemberSlot, event: fn(MemberRef) -> Event) {
        let member = self.table.member_ref(cx, slot);
        cx.emit(event(member));
    }
}

/// Whether a claim is about the instance that the table holds, and [supersedes] its entry.
fn replaces(claim: &Claim, held: &Claim) -> bool {
    claim.boot == held.boot && supersedes((claim.state, claim.incarnation), (held.state, held.incarnation))
}

/// Whether the claim `new` replaces the claim `old` about the same member.
///
/// The claim with the higher generation wins. Each restart of a member begins a new generation. Within a generation,
/// `Left` is final. Otherwise the higher refutation number wins. If the refutation numbers are equal, the worse state
/// wins: `Dead` before `Suspect` before `Alive`.
///
/// In SWIM 2002 (§4.2) a claim that a member is dead is final. This implementation differs: a live member refutes such
/// a claim with a higher refutation number.
#[must_use]
pub fn supersedes(new: (State, Incarnation), old: (State, Incarnation)) -> bool {
    let ((new_state, new), (old_state, old)) = (new, old);
    match (old_state, new_state) {
        (Left, Alive | Suspect | Dead | Left) => new.generation() > old.generation(),
        (Alive | Suspect | Dead, Left) => new.generation() >= old.generation(),
        (Alive, Suspect | Dead) | (Suspect, Dead) => new >= old,
        (Alive, Alive) | (Suspect, Alive | Suspect) | (Dead, Alive | Suspect | Dead) => new > old,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether a claim replaces the state that a node holds for the member: `+` if it does, `.` if not. The first
    /// column of marks is for claims with an older generation. The next three are for claims with the same generation,
    /// and an older, equal or newer refutation number. The last one is for claims with a newer generation. The table is
    /// written out instead of computed, because a change of the table is a change of the protocol.
    const TABLE: &str = "\
        held     claim    life-1 ref-1 same ref+1 life+1\n\
        alive    alive    .      .     .    +     +\n\
        alive    suspect  .      .     +    +     +\n\
        alive    dead     .      .     +    +     +\n\
        alive    left     .      +     +    +     +\n\
        suspect  alive    .      .     .    +     +\n\
        suspect  suspect  .      .     .    +     +\n\
        suspect  dead     .      .     +    +     +\n\
        suspect  left     .      +     +    +     +\n\
        dead     alive    .      .     .    +     +\n\
        dead     suspect  .      .     .    +     +\n\
        dead     dead     .      .     .    +     +\n\
        dead     left     .      +     +    +     +\n\
        left     alive    .      .     .    .     +\n\
        left     suspect  .      .     .    .     +\n\
        left     dead     .      .     .    .     +\n\
        left     left     .      .     .    .     +\n";

    #[test]
    fn precedence_matches_the_table() {
        let held = Incarnation::new(5, 5);
        let claims = [(4, 9), (5, 4), (5, 5), (5, 6), (6, 0)]
            .map(|(generation, refutation)| Incarnation::new(generation, refutation));
        let mut table = String::from("held     claim    life-1 ref-1 same ref+1 life+1\n");
        for old in State::ALL {
            for new in State::ALL {
                let marks = claims.map(|at| if supersedes((*new, at), (*old, held)) { "+" } else { "." });
                let [a, b, c, d, e] = marks;
                table += &format!("{:<8} {:<8} {a:<6} {b:<5} {c:<4} {d:<5} {e}\n", old.name(), new.name());
            }
        }
        assert_eq!(table, TABLE);
    }

    #[test]
    fn no_two_claims_replace_each_other() {
        let numbers = [Incarnation::new(1, 0), Incarnation::new(1, 1), Incarnation::new(2, 0)];
        let all: Vec<_> = State::ALL.iter().flat_map(|s| numbers.map(|n| (*s, n))).collect();
        for a in &all {
            for b in &all {
                assert!(!(supersedes(*a, *b) && supersedes(*b, *a)), "{a:?} and {b:?} would swap for ever");
            }
        }
    }
}
