//! Decides who may be a member. The program can refuse other nodes, and this node gives up its own membership if the
//! others have no slot for it.
//!
//! # Refusing other nodes
//!
//! A hello has no name and no tags, so the program is asked when the profile arrives. It is not asked about a profile
//! that a member passes on: that node has been admitted elsewhere. So all tables end up with the same members, also if
//! only some members have a rule.
//!
//! A refused node is treated like one for which the table is full. Its pings are answered, so that it accuses nobody.
//! Each answer comes with a refusal, which makes it leave.
//!
//! # Being refused
//!
//! Concurrent joins through different members can overfill the member tables. All members then make the same choice
//! without a vote: among the joiners that have not settled yet, the lowest ids stay (`Members::replace_newcomer`).
//!
//! The *admission check*: a new member asks a few others whether they have kept it. It does so if its own table is
//! full, or if it gets a whois when all members should know it. If refusals outnumber admissions, it leaves and tries
//! to join again.

use core::net::SocketAddr;

use crate::bounded::{MemberSlot, boxed_slice};
use crate::config::{Applicant, Params};
use crate::context::{Context, Message, Sender, Timer};
use crate::events::Notice;
use crate::members::table::{Roster, Table, Tags, to_stranger};
use crate::types::{BootId, Instant, NodeId, Phase, Span};
use crate::wire::{Cookie, Profile, SeedStatus};

/// The number of refused instances that a node remembers. The program is asked again about one that was displaced.
const REMEMBERED: usize = 64;

/// The number of members in a cookie with the status "full" that means: the program has refused the receiver. No table
/// is larger, so the admission check of every version counts this answer.
pub(super) const NOT_ADMITTED: u32 = u32::MAX;

/// The nonce of a refusal that answers a ping, not a hello.
pub(crate) const UNASKED: u64 = u64::MAX;

/// Whether a cookie says that the program of its sender has refused this node.
pub(crate) fn is_refusal(cookie: &Cookie) -> bool {
    cookie.status == SeedStatus::Full && cookie.members == NOT_ADMITTED
}

impl<'a> Applicant<'a> {
    /// Returns the tags as pairs of key and value.
    pub fn tags(&self) -> impl Iterator<Item = (&'a str, &'a str)> + use<'a> {
        Tags::new(self.raw_tags)
    }

    /// Returns the value of the first tag with this key.
    #[must_use]
    pub fn tag(&self, key: &str) -> Option<&'a str> {
        self.tags().find(|(known, _)| *known == key).map(|(_, value)| value)
    }
}

/// An instance that the program has refused.
#[derive(Clone, Copy, Debug)]
struct Refusal {
    id: NodeId,
    boot: BootId,
    /// The time from which the instance may apply again.
    until: Instant,
}

/// The refusals that this node has given.
#[derive(Debug)]
pub(crate) struct Refusals {
    /// The instances that the program has refused lately.
    given: Box<[Refusal]>,
}

impl Refusals {
    pub(crate) fn new(params: &Params) -> Self {
        let expired = Refusal { id: NodeId::from_u64(0), boot: BootId::from_u64(0), until: Instant::ZERO };
        Self { given: boxed_slice(Self::capacity(params), expired) }
    }

    pub(crate) const fn memory_bytes(params: &Params) -> usize {
        Self::capacity(params) * size_of::<Refusal>()
    }

    const fn capacity(params: &Params) -> usize {
        if params.admit.is_some() { REMEMBERED } else { 0 }
    }

    fn add(&mut self, refusal: Refusal) {
        if let Some(oldest) = self.given.iter_mut().min_by_key(|refusal| refusal.until) {
            *oldest = refusal;
        }
    }

    /// Whether the program has refused this instance lately, and no member has passed on its profile since.
    pub(crate) fn is_refused(&self, cx: &Context, table: &Table, id: NodeId, boot: BootId) -> bool {
        let is_about_it = |refusal: &Refusal| (refusal.id, refusal.boot) == (id, boot) && cx.now() < refusal.until;
        self.given.iter().any(is_about_it) && !table.holds_instance(id, boot)
    }

    /// Decides whether a profile may be applied. Asks the program if it would bring a new instance into the table.
    pub(crate) fn admits(&mut self, cx: &mut Context, table: &Table, sender: &Sender, profile: &Profile<'_>) -> bool {
        let Some(rule) = &cx.params.admit else { return true };
        let (id, boot) = (profile.claim.subject, profile.boot);
        let known_sender = table.find(sender.id).map(|slot| table.get(slot));
        let is_passed_on =
            sender.id != id && known_sender.is_some_and(|member| member.boot == sender.boot && member.state.is_up());
        if id == cx.me.id || is_passed_on || table.holds_instance(id, boot) {
            return true;
        }
        if self.is_refused(cx, table, id, boot) {
            return false;
        }
        let Profile { name, addr, zone, tags, .. } = *profile;
        let is_admitted = rule.admits(&Applicant { name, addr, zone, raw_tags: tags });
        if !is_admitted {
            cx.counters.members_refused += 1;
            self.add(Refusal { id, boot, until: cx.now() + cx.params.down_retention });
        }
        is_admitted
    }

    /// Tells the sender of a ping that the program has refused it, if that is so.
    pub(crate) fn tell_if_refused(&self, cx: &mut Context, table: &Table, sender: Sender) {
        if self.is_refused(cx, table, sender.id, sender.boot) && cx.admit_stranger(sender.addr) {
            let refusal = Message::Cookie { nonce: UNASKED, asker: sender.id, status: SeedStatus::Full };
            cx.counters.budget_held += u64::from(cx.answer(sender, refusal).is_err());
        }
    }
}

/// The number of members that a new node asks whether they have room for it. The majority of the answers decides.
const ASKED_MEMBERS: usize = 3;
/// The maximum number of times that a new node asks the others whether they have room for it.
const TRIES_MAX: u8 = 5;
/// After a join, a node checks for a limited time that the others have room for it. That time is this multiple of the
/// time that an update needs to reach all members.
const CHECKED_FOR: u32 = 64;
/// Whether this node gives up its membership because the other members have no slot for it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum GivingUp {
    /// The node keeps its membership, or leaves for another reason.
    #[default]
    No,
    /// The node is leaving, and will then try to join again.
    Leaving {
        /// The address of a member that has no slot for this node.
        refused_by: SocketAddr,
    },
    /// The node has left, and tries to join again.
    Left,
}

/// The answers to one round of hellos of the admission check.
#[derive(Debug, Default)]
struct Check {
    /// The nonces of the hellos that ask members whether they have room for this node. An answered one becomes 0.
    nonces: [u64; ASKED_MEMBERS],
    /// The number of members that have a slot for this node.
    admitted: u8,
    /// The number of members that have no slot for this node.
    refused: u8,
    /// One of the members that have no slot for this node.
    refused_by: Option<SocketAddr>,
    /// One of the members whose program has refused this node.
    not_admitted_by: Option<SocketAddr>,
    /// The number of times that this node has asked other members whether they have room for it.
    tries: u8,
    /// Whether a member has asked this node to introduce itself, although all members should know it by now.
    is_doubtful: bool,
}

/// The state of the admission check: whether the other members have a slot for this node.
#[derive(Debug, Default)]
pub(crate) struct Admission {
    check: Check,
    giving_up: GivingUp,
    /// The time from which on all members should know that this node is a member.
    known_from: Instant,
    was_refused: bool,
}

impl Admission {
    pub(crate) fn new(now: Instant) -> Self {
        Self { known_from: now, ..Self::default() }
    }

    /// Counts the answer to a hello. Returns `false` if the hello does not belong to the admission check.
    ///
    /// A refusal counts only if its sender has at least `own_slots` members up, the size of this node's table.
    /// Otherwise the sender just has a smaller table, and other members may still have a slot.
    pub(super) fn take_answer(&mut self, cookie: &Cookie, by: SocketAddr, own_slots: u32) -> bool {
        let nonce = cookie.nonce;
        let Some(asked) = self.check.nonces.iter_mut().find(|asked| **asked == nonce && nonce != 0) else {
            return false;
        };
        *asked = 0;
        if is_refusal(cookie) {
            self.check.not_admitted_by = Some(by);
        }
        match cookie.status {
            SeedStatus::Joined => self.check.admitted += 1,
            SeedStatus::Full if cookie.members >= own_slots => {
                (self.check.refused, self.check.refused_by) = (self.check.refused + 1, Some(by));
            }
            SeedStatus::Full | SeedStatus::Joining | SeedStatus::Taken => {}
        }
        debug_assert!(
            usize::from(self.check.admitted + self.check.refused) <= ASKED_MEMBERS,
            "each hello is answered once"
        );
        true
    }

    /// Whether this node is leaving because the others have no slot for it, and will then try to join again.
    pub(crate) const fn rejoins_after_leaving(&self) -> bool {
        matches!(self.giving_up, GivingUp::Leaving { .. })
    }

    /// Makes this node stop when it has left, instead of joining again, because the user has told it to leave.
    pub(super) fn leave_for_good(&mut self) {
        debug_assert!(self.rejoins_after_leaving(), "otherwise it ends anyway");
        self.giving_up = GivingUp::No;
    }

    /// Whether this node was a member, but has left because the other members had no slot for it.
    pub(super) fn gave_up(&self) -> bool {
        self.giving_up == GivingUp::Left
    }

    /// Plans to check that the other members have room for this new node at `known_from`, when all should know it.
    pub(crate) fn schedule(&mut self, cx: &mut Context, known_from: Instant) {
        *self = Self { known_from, was_refused: self.was_refused, ..Self::default() };
        cx.arm(Timer::Admission, known_from);
    }

    /// Whether this node has joined so recently that it still checks whether the others have room for it.
    pub(crate) fn is_recent(&self, now: Instant, settle: Span) -> bool {
        now.since(self.known_from) < settle * CHECKED_FOR
    }

    /// Whether the program of a member has refused this node. It then introduces itself to its seeds when it joins
    /// again. Otherwise they might never see its profile, and let it in again and again.
    pub(super) const fn was_refused(&self) -> bool {
        self.was_refused
    }

    /// Checks again that the others have room for this node, because a member has asked it to introduce itself. Once
    /// all members have heard of the join, only a member with a full table would ask.
    pub(crate) fn recheck(&mut self, cx: &mut Context, settle: Span) {
        let now = cx.now();
        let is_known_newcomer = now >= self.known_from && self.is_recent(now, settle);
        if is_known_newcomer && cx.phase() == Phase::Joined && !cx.is_armed(Timer::Admission) {
            self.check.is_doubtful = true;
            cx.arm(Timer::Admission, now);
        }
    }

    /// Handles the refusal with which a member has answered a ping. A node that has joined lately leaves. One that has
    /// been a member for long has met another cluster, and only reports it.
    pub(crate) fn on_refusal(&mut self, cx: &mut Context, settle: Span, sender: Sender) {
        let (now, by) = (cx.now(), Some(sender.addr));
        // Another member may have admitted this node, and the sender accepts that as soon as it hears of it.
        if sender.slot.is_none() || cx.phase() != Phase::Joined || now < self.known_from {
            return;
        }
        if self.is_recent(now, settle) {
            self.check = Check { refused: 1, refused_by: by, not_admitted_by: by, ..Check::default() };
            cx.arm(Timer::Admission, now);
        } else if !core::mem::replace(&mut self.was_refused, true) {
            cx.notify(Notice::NotAdmitted { by: sender.addr });
        }
    }

    /// Asks a few random members whether they have a slot for this node.
    fn ask(&mut self, cx: &mut Context, table: &Table, roster: &Roster) {
        let now = cx.now();
        let mut asked = [MemberSlot::NONE; ASKED_MEMBERS];
        let found = roster.sample(&mut cx.rng, &mut asked, |_| true);
        self.check = Check { tries: self.check.tries + 1, ..Check::default() };
        for (nth, slot) in asked[..found].iter().enumerate() {
            let nonce = cx.rng.next_u64().max(1);
            self.check.nonces[nth] = nonce;
            cx.push(to_stranger(table.addr(*slot), Message::Hello { nonce }));
        }
        cx.arm(Timer::Admission, now + cx.params.ack_ceiling);
    }

    /// Evaluates whether the asked members have room for this node. Returns whether it must leave, because most
    /// have none. Asks again if in doubt.
    pub(super) fn evaluate(&mut self, cx: &mut Context, table: &Table, roster: &Roster) -> bool {
        let most_refuse = self.check.refused > self.check.admitted;
        if most_refuse && let Some(refused_by) = self.check.refused_by {
            self.giving_up = GivingUp::Leaving { refused_by };
            if let Some(by) = self.check.not_admitted_by {
                self.was_refused = true;
                cx.notify(Notice::NotAdmitted { by });
            }
            return true;
        }
        let is_doubtful = self.check.is_doubtful || self.check.admitted == 0 && table.missing_capacity(0).is_some();
        if is_doubtful && self.check.tries < TRIES_MAX {
            self.ask(cx, table, roster);
        }
        false
    }

    /// Finishes leaving a cluster that has no room for this node. Returns the address of a member that has refused it.
    pub(crate) fn end_refused_membership(&mut self, cx: &mut Context) -> Option<SocketAddr> {
        let GivingUp::Leaving { refused_by } = self.giving_up else { return None };
        self.giving_up = GivingUp::Left;
        cx.disarm(Timer::Leave);
        Some(refused_by)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::members::tests::{Fixture, addr, at, cookie};

    #[test]
    fn a_node_leaves_if_refusals_outnumber_admissions() {
        use SeedStatus::{Full, Joined};
        let cases = [
            (&[Full, Full, Joined][..], 10, true, "most members have no slot"),
            (&[Full, Joined], 10, false, "a tie is no majority"),
            (&[Full], 10, true, "silent members do not count"),
            (&[Full], 9, false, "the sender only has a smaller table"),
        ];
        for (answers, members, leaves, why) in cases {
            let (mut fx, mut admission) = (Fixture::new(Phase::Joined, 5), Admission::new(at(0)));
            admission.ask(&mut fx.cx, &fx.table, &fx.roster);
            for (nonce, status) in admission.check.nonces.into_iter().zip(answers) {
                let answer = Cookie { members, ..cookie(nonce, *status) };
                assert_eq!([(); 2].map(|()| admission.take_answer(&answer, addr(1), 10)), [true, false], "{why}");
            }
            assert_eq!(admission.evaluate(&mut fx.cx, &fx.table, &fx.roster), leaves, "{why}");
            assert_eq!(admission.end_refused_membership(&mut fx.cx), leaves.then_some(addr(1)), "{why}");
        }
    }
}
