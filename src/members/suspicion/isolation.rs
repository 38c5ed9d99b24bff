//! Recognizes that the fault may lie in this node's own network: it is cut off from most of its cluster, has lost its
//! route to a zone, or cannot send to an address family.
//!
//! The member table shows that a node is cut off only when the unreachable members have been declared dead, one by one
//! and without the confirmation of others. So a node that is accused in spite of its refutation, or whose helpers are
//! mostly silent, pings a sample of all members. It accuses nobody for that. Only acks count, since a node that cannot
//! send still hears the others.

use arrayvec::ArrayVec;

use crate::bounded::MemberSlot;
use crate::context::{Context, Timer};
use crate::members::Members;
use crate::members::probes::in_flight::Probe;
use crate::members::table::{LOCAL_SLOT, Table};
use crate::members::zones::reach::Route;
use crate::members::zones::zone::Zone;
use crate::types::{Instant, Phase};
use crate::wire::State;

/// The largest sample. In a cluster with no more members, the result is exact.
const SAMPLE_MAX: usize = 16;
/// A member of the sample counts as unreachable after this many pings, one in each `ack_ceiling`.
const PINGS: u32 = 3;
/// The members of an address family count as silent after so many probe intervals without a datagram from any of them.
const SILENT_INTERVALS: u32 = 30;

/// The check whether this node reaches a majority. It runs while it has a sample.
#[derive(Debug, Default)]
pub(crate) struct CutOff {
    sample: ArrayVec<MemberSlot, SAMPLE_MAX>,
    /// The members of the sample that have not answered yet.
    silent: ArrayVec<MemberSlot, SAMPLE_MAX>,
    pings: u32,
    reached: Option<u32>,
}

impl CutOff {
    /// Returns about how many members this node reaches, itself included, if these are no majority although its table has one.
    pub(crate) const fn reached(&self) -> Option<u32> {
        self.reached
    }

    /// Notes that a member has answered a ping of this node.
    pub(crate) fn note_ack(&mut self, from: Option<MemberSlot>) {
        self.silent.retain(|slot| Some(*slot) != from);
    }

    /// Begins the check, or judges the answers so far and pings the silent members again.
    pub(crate) fn on_timer(&mut self, cx: &mut Context, members: &Members) {
        self.sample.retain(|slot| members.table.at(*slot).is_some() && members.is_reachable(*slot));
        self.silent.retain(|slot| self.sample.contains(slot));
        let has_majority_in_table =
            cx.phase() == Phase::Joined && members.reachable_count() > members.missing.count().max(1);
        let reached = self.reached_if_too_few(cx, members);
        let have_enough_answered = self.pings > 0 && reached.is_none();
        if !has_majority_in_table || have_enough_answered {
            *self = Self::default();
            return;
        }
        if members.pauses.reads_old_datagrams(cx) || self.sample.is_empty() {
            self.draw_sample(cx, members);
        } else if self.pings == PINGS {
            self.reached = reached;
            self.draw_sample(cx, members);
        }
        for slot in &self.silent {
            members.table.ping_without_probe(cx, *slot);
        }
        self.pings += 1;
        cx.arm(Timer::CutOff, cx.now() + cx.params.ack_ceiling);
    }

    /// Estimates from the sample how many members this node reaches. Returns `None` unless they are clearly no majority.
    fn reached_if_too_few(&self, cx: &Context, members: &Members) -> Option<u32> {
        let answers = (self.sample.len() - self.silent.len()) as u32;
        if cx.params.voters.is_some() {
            // A few members can be the majority of the voters, so only a node that reaches nobody knows anything.
            return (answers == 0).then_some(1);
        }
        let (asked, others) = (self.sample.len() as u32, members.reachable_count().saturating_sub(1));
        let reached = 1 + others * answers / asked.max(1);
        // A sample cannot tell a little more than half from a little less.
        let part = if asked == others { 2 } else { 4 };
        (reached <= members.reachable_count().saturating_add(members.missing.count()) / part).then_some(reached)
    }

    fn draw_sample(&mut self, cx: &mut Context, members: &Members) {
        let mut drawn = [MemberSlot::NONE; SAMPLE_MAX];
        let found = members.roster.sample_all(&mut cx.rng, &mut drawn, |slot| members.is_reachable(slot));
        self.sample = drawn[..found].iter().copied().collect();
        (self.silent, self.pings) = (self.sample.clone(), 0);
    }
}

/// Delays declaring a member of another zone dead if this node may only have lost its route to that zone.
///
/// An indirect probe has one intermediate hop. If two routes fail at once, no helper may reach a live member, although
/// the cluster is connected. For far zones, [`crate::members::zones::contacts`] detects that, but needs time.
impl Members {
    /// Returns the suspect's zone if it is not this node's, and has sent nothing since the suspicion began. Returns
    /// `None` for another large zone whose route is already known to be bad.
    pub(crate) fn silent_zone_of(&self, suspect: MemberSlot) -> Option<&Zone> {
        let is_elsewhere = self.zones.position(suspect) != self.zones.position(LOCAL_SLOT);
        let is_open = is_elsewhere && (!self.zones.is_far(suspect) || self.zones.route(suspect) == Route::Direct);
        self.zones.get(suspect).filter(|zone| is_open && zone.received_at < self.suspicion(suspect).since)
    }

    /// If the suspect's zone is silent, probes two other members of it, to learn whether helpers reach the zone.
    pub(super) fn check_silent_zone(&mut self, cx: &mut Context, suspect: MemberSlot) {
        if self.silent_zone_of(suspect).is_some() {
            self.probe_two_beside(cx, suspect);
        }
    }

    /// Whether the suspect's own zone should declare it dead instead: only helpers reach that zone, and it has another
    /// member that is up and that this node does not accuse.
    pub(super) fn leaves_verdict_to_zone(&self, suspect: MemberSlot) -> bool {
        let itself = u32::from(self.zones.takes_part(suspect) && !self.zones.is_accused(suspect));
        self.silent_zone_of(suspect)
            .is_some_and(|zone| zone.heard_by_helper_at > zone.received_at && zone.unaccused_count() > itself)
    }

    /// Returns a helper that did not respond and is in neither this node's zone nor the target's. Returns one only if
    /// the target's zone is silent and all nacks came from this node's zone, whose members may share one bad route.
    fn silent_helper_at_third_site(&self, probe: &Probe) -> Option<MemberSlot> {
        if self.silent_zone_of(probe.target).is_none() && !self.zones.is_apart(probe.target) {
            return None;
        }
        let (own, theirs) = (self.zones.position(LOCAL_SLOT), self.zones.position(probe.target));
        let is_confirmed = probe.nack_senders().any(|helper| self.zones.position(helper) != own);
        let is_third = |helper: &MemberSlot| ![own, theirs].contains(&self.zones.position(*helper));
        let is_up = |helper: &MemberSlot| self.table.at(*helper).is_some_and(|member| member.state.is_up());
        if is_confirmed { None } else { probe.silent_helpers().filter(is_up).find(is_third) }
    }

    /// Probes the result of [`Self::silent_helper_at_third_site`], to find out whether its zone is alive.
    pub(super) fn check_third_site(&mut self, cx: &mut Context, probe: &Probe) {
        if let Some(helper) = self.silent_helper_at_third_site(probe) {
            self.probe(cx, helper);
        }
    }

    /// Whether a helper outside this node's and the target's zone was silent although its zone is alive. The ping
    /// request was then lost on the way.
    pub(super) fn lacks_route_to_third_site(&self, cx: &Context, probe: &Probe) -> bool {
        let zone = self.silent_helper_at_third_site(probe).and_then(|helper| self.zones.get(helper));
        cx.params.helper_nacks && zone.is_some_and(|zone| zone.last_sign_of_life() > self.suspicion(probe.target).since)
    }
}

/// Keeps a node from accusing members to whose address family it cannot send.
///
/// A node with only IPv4 hears members that advertise IPv6 addresses, if they have IPv4 too. But its pings to them
/// never leave its host, and neither do its requests to helpers of that family. So a failed probe of such a member is
/// no evidence. The members of that family watch each other. Only when all of them are silent does this node accuse
/// them, since nobody else may be left to do it.
impl Table {
    /// Whether a failed probe of `target` is no evidence: it has the other IP address family, it has never acked a ping
    /// of this node, and members of that family were heard recently.
    pub(crate) fn is_beyond_family(&self, cx: &Context, target: MemberSlot) -> bool {
        let is_v4 = |slot: MemberSlot| self.addr(slot).ip().to_canonical().is_ipv4();
        let member = self.get(target);
        if member.has_acked || member.state != State::Alive || is_v4(target) == is_v4(LOCAL_SLOT) {
            return false;
        }
        let patience = cx.params.probe_interval * SILENT_INTERVALS;
        cx.now().since(self.family_heard_at[usize::from(is_v4(target))]) < patience
    }

    /// Notes a sign of life of a member.
    pub(crate) fn note_heard(&mut self, slot: MemberSlot, now: Instant) {
        self.get_mut(slot).heard_at = now;
        self.family_heard_at[usize::from(self.contact(slot).addr.is_ipv4())] = now;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::members::tests::{Crowd, at};

    #[test]
    fn a_zone_of_suspects_is_not_searched_for_a_witness() {
        let mut crowd = Crowd::new(|_, profile| {
            (profile.zone, profile.claim.state, profile.claim.accuser) = ("a", State::Suspect, 7);
        });
        let Crowd { cx, members } = &mut crowd;
        let (suspect, last, own) = (MemberSlot::new(1), MemberSlot::new(Crowd::LEN), cx.me.id.tag());
        members.zones.get_mut(suspect).expect("it has one").heard_by_helper_at = at(2);
        (2..Crowd::LEN).for_each(|n| members.begin_suspicion(cx, MemberSlot::new(n), own, at(1)));
        members.begin_suspicion(cx, suspect, 7, at(1));
        for (accuser, has_witness) in [(own, false), (7, true)] {
            crowd.members.begin_suspicion(&mut crowd.cx, last, accuser, at(1));
            assert_eq!(crowd.briefly(|members, _| members.leaves_verdict_to_zone(suspect)), has_witness);
        }
        crowd.members.zones.check_invariants(&crowd.members.table);
    }
}
