//! Gives up the membership of this node if the other members have no slot for it.
//!
//! Concurrent joins through different members can overfill the member tables. All members then make the same choice
//! without a vote: among the joiners that have not settled yet, the lowest ids stay ([`Members::replace_newcomer`]).
//!
//! The *admission check*: a new member asks a few others whether they have kept it. It does so if its own table is
//! full, or if it gets a whois when all members should know it. If refusals outnumber admissions, it leaves and tries
//! to join again.

use core::net::SocketAddr;

use super::applicants::is_refusal;
use crate::bounded::MemberSlot;
use crate::context::{Context, Message, Sender, Timer};
use crate::events::{Capacity, Event, JoinRefusal, Notice};
use crate::members::Members;
use crate::members::table::{LOCAL_SLOT, to_stranger};
use crate::types::{Instant, NodeId, Phase};
use crate::wire::{Claim, Cookie, SeedStatus, State};

/// The number of members that a new node asks whether they have room for it. The majority of the answers decides.
const ASKED_MEMBERS: usize = 3;
/// The maximum number of times that a new node asks the others whether they have room for it.
const TRIES_MAX: u8 = 5;
/// After a join, a node checks for a limited time that the others have room for it. That time is this multiple of the
/// time that an update needs to reach all members.
const CHECKED_FOR: u32 = 64;
/// The maximum number of members that are probed at once because they have been silent for long.
const PROBED_MAX: usize = 4;
/// The maximum number of recently changed members that [`Members::replace_newcomer`] considers for eviction.
const NEWCOMERS_MAX: usize = 64;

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

/// The state of the admission check: whether the other members have a slot for this node.
#[derive(Debug, Default)]
pub(crate) struct Admission {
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
    giving_up: GivingUp,
}

impl Admission {
    /// Counts the answer to a hello. Returns `false` if the hello does not belong to the admission check.
    ///
    /// A refusal counts only if its sender has at least `own_slots` members up, the size of this node's table.
    /// Otherwise the sender just has a smaller table, and other members may still have a slot.
    pub(super) fn take_answer(&mut self, cookie: &Cookie, by: SocketAddr, own_slots: u32) -> bool {
        let nonce = cookie.nonce;
        let Some(asked) = self.nonces.iter_mut().find(|asked| **asked == nonce && nonce != 0) else { return false };
        *asked = 0;
        if is_refusal(cookie) {
            self.not_admitted_by = Some(by);
        }
        match cookie.status {
            SeedStatus::Joined => self.admitted += 1,
            SeedStatus::Full if cookie.members >= own_slots => {
                (self.refused, self.refused_by) = (self.refused + 1, Some(by));
            }
            SeedStatus::Full | SeedStatus::Joining | SeedStatus::Taken => {}
        }
        debug_assert!(usize::from(self.admitted + self.refused) <= ASKED_MEMBERS, "each hello is answered once");
        true
    }

    /// Whether this node is leaving because the others have no slot for it, and will then try to join again.
    pub(crate) const fn rejoins_after_leaving(&self) -> bool {
        matches!(self.giving_up, GivingUp::Leaving { .. })
    }

    /// Makes this node stop when it has left, instead of joining again, because the user has told it to leave.
    pub(in crate::members) fn leave_for_good(&mut self) {
        debug_assert!(self.rejoins_after_leaving(), "otherwise it ends anyway");
        self.giving_up = GivingUp::No;
    }

    /// Whether this node was a member, but has left because the other members had no slot for it.
    pub(in crate::members) fn gave_up(&self) -> bool {
        self.giving_up == GivingUp::Left
    }
}

impl Members {
    /// Plans to check that the other members have room for this new node, once all of them should know it.
    pub(super) fn schedule_admission_check(&mut self, cx: &mut Context) {
        self.admission = Admission::default();
        cx.arm(Timer::Admission, self.join.known_from);
    }

    /// Checks again that the others have room for this node, because a member has asked it to introduce itself. Once
    /// all members have heard of the join, only a member with a full table would ask.
    pub(crate) fn recheck_admission(&mut self, cx: &mut Context) {
        let now = cx.now();
        if now >= self.join.known_from
            && self.is_recent_member(now)
            && cx.phase() == Phase::Joined
            && !cx.is_armed(Timer::Admission)
        {
            self.admission.is_doubtful = true;
            cx.arm(Timer::Admission, now);
        }
    }

    /// Handles the refusal with which a member has answered a ping. A node that has joined lately leaves. One that has
    /// been a member for long has met another cluster, and only reports it.
    pub(crate) fn on_refusal(&mut self, cx: &mut Context, sender: Sender) {
        let (now, by) = (cx.now(), Some(sender.addr));
        // Another member may have admitted this node, and the sender accepts that as soon as it hears of it.
        if sender.slot.is_none() || cx.phase() != Phase::Joined || now < self.join.known_from {
            return;
        }
        if self.is_recent_member(now) {
            self.admission = Admission { refused: 1, refused_by: by, not_admitted_by: by, ..Admission::default() };
            cx.arm(Timer::Admission, now);
        } else if !core::mem::replace(&mut self.refusals.was_refused, true) {
            cx.notify(Notice::NotAdmitted { by: sender.addr });
        }
    }

    /// Probes the longest-silent members after a joiner was refused, because one of them may have left unnoticed.
    ///
    /// A node that fails its admission check sends leave messages only to the members in its own table. If this node is
    /// not among them, it keeps a slot for the node that has left.
    pub(in crate::members) fn probe_longest_silent(&mut self, cx: &mut Context) {
        let now = cx.now();
        if cx.phase() != Phase::Joined || !self.is_recent_member(now) {
            return;
        }
        for _ in 0..PROBED_MAX {
            let candidates = self.roster.up().iter().copied().filter(|slot| self.table.get(*slot).probe.is_none());
            if let Some(slot) = candidates.min_by_key(|slot| self.table.get(*slot).heard_at) {
                self.probe(cx, slot);
            }
        }
    }

    /// Whether this node has joined so recently that it still checks whether the others have room for it.
    fn is_recent_member(&self, now: Instant) -> bool {
        now.since(self.join.known_from) < self.settle_time() * CHECKED_FOR
    }

    /// Asks a few random members whether they have a slot for this node.
    fn ask_for_admission(&mut self, cx: &mut Context) {
        let now = cx.now();
        let mut asked = [MemberSlot::NONE; ASKED_MEMBERS];
        let found = self.roster.sample(&mut cx.rng, &mut asked, |_| true);
        self.admission = Admission { tries: self.admission.tries + 1, ..Admission::default() };
        for (nth, slot) in asked[..found].iter().enumerate() {
            let nonce = cx.rng.next_u64().max(1);
            self.admission.nonces[nth] = nonce;
            cx.push(to_stranger(self.table.addr(*slot), Message::Hello { nonce }));
        }
        cx.arm(Timer::Admission, now + cx.params.ack_ceiling);
    }

    /// Makes room for `newcomer` in a full table by evicting a member that has only just joined and has a higher id.
    /// All tables thus keep the same members, in whatever order they hear of them. Returns whether there is room now.
    pub(in crate::members) fn replace_newcomer(
        &mut self,
        cx: &mut Context,
        newcomer: NodeId,
        capacity: Capacity,
    ) -> bool {
        let now = cx.now();
        if capacity != Capacity::Members {
            return false;
        }
        let others = (0..NEWCOMERS_MAX).map_while(|nth| self.fingerprint.settling_slot(nth));
        let others = others.filter(|slot| self.table.at(*slot).is_some_and(|member| member.is_newcomer()));
        let Some(last) = others.max_by_key(|slot| self.table.get(*slot).id) else { return false };
        let member = self.table.get(last);
        if member.id < newcomer {
            return false;
        }
        let claim = Claim { state: State::Left, ..member.claim() };
        self.apply_member_state(cx, last, &claim, now);
        // `forget` would reject later claims about this generation, in which the evicted member may come back.
        let forgotten = self.table.member_ref(cx, last);
        self.greetings.end(forgotten.id, forgotten.addr);
        self.free_slot(cx, last);
        debug_assert_ne!(self.table.missing_capacity(0), Some(Capacity::Members), "the newcomer gets the slot");
        cx.emit(Event::Forgotten(forgotten));
        self.refuse_member(cx, forgotten.id, capacity);
        true
    }

    /// Evaluates whether the asked members have room for this node. Leaves if most have none, and asks again if in
    /// doubt.
    pub(crate) fn check_admission(&mut self, cx: &mut Context) {
        let most_refuse = self.admission.refused > self.admission.admitted;
        if let Some(refused_by) = self.admission.refused_by.filter(|_| most_refuse) {
            self.admission.giving_up = GivingUp::Leaving { refused_by };
            if let Some(by) = self.admission.not_admitted_by {
                self.refusals.was_refused = true;
                cx.notify(Notice::NotAdmitted { by });
            }
            let left = self.on_leave_command(cx);
            debug_assert!(left.is_ok(), "a member can leave");
            return;
        }
        let is_doubtful =
            self.admission.is_doubtful || self.admission.admitted == 0 && self.table.missing_capacity(0).is_some();
        if is_doubtful && self.admission.tries < TRIES_MAX {
            self.ask_for_admission(cx);
        }
    }

    /// Begins to join again, after the member at `by` has refused this node.
    pub(crate) fn join_after_refusal(&mut self, cx: &mut Context, by: SocketAddr) {
        let now = cx.now();
        self.table.get_mut(LOCAL_SLOT).state = State::Alive;
        self.set_phase(cx, Phase::Joining);
        self.join.started_at = now;
        self.join.targets.iter_mut().for_each(|target| target.answer = None);
        cx.emit(Event::JoinRefused { reason: JoinRefusal::Full, by });
        self.send_hellos_rarely(cx);
    }

    /// Finishes leaving a cluster that has no room for this node. Returns the address of a member that has refused it.
    pub(crate) fn end_refused_membership(&mut self, cx: &mut Context) -> Option<SocketAddr> {
        let GivingUp::Leaving { refused_by } = self.admission.giving_up else { return None };
        self.admission.giving_up = GivingUp::Left;
        cx.disarm(Timer::Leave);
        Some(refused_by)
    }
}
