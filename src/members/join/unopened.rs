//! Handles *unopened* datagrams: they have this cluster's label, but an unknown key, or lack a required seal.
//!
//! A node that was down while the cluster changed its key must not found a cluster of its own. Datagrams that it cannot
//! open prove that the cluster exists.
//!
//! A member that was cut off during the change, and lacks the new key, is *locked out*. It cannot authenticate anything
//! that the others send, so it trusts their headers only if at least half of its members are dead anyway.

use core::net::SocketAddr;

use super::progress::JoinStep;
use super::targets::JoinTarget;
use crate::bounded::MemberSlot;
use crate::context::{Context, Message, Timer};
use crate::events::Notice;
use crate::members::Members;
use crate::members::table::to_stranger;
use crate::seal::{KeyId, SealDrop, Sealing};
use crate::types::{Instant, Phase, Span};
use crate::wire::{Datagram, OVERHEAD, RawWhois, SECTION_HEADER, State};

/// The pause after the first notice about datagrams with an unknown key or no seal. Each further pause is twice as
/// long.
const PAUSE_MIN: Span = Span::secs(10);
/// The longest pause between two notices about datagrams with an unknown key or without a required seal.
const PAUSE_MAX: Span = Span::secs(3_600);

/// A node assumes that it lacks the cluster's key for this many times `revive_interval` after the last datagram that
/// has shown it. That covers three attempts to reconnect at their longest interval.
const LOCKED_OUT_FOR: u32 = 30;

/// The conclusions from datagrams that fail authentication, and the rate limit for notices on them.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Unopened {
    next_notice_at: Option<Instant>,
    pause: Span,
    locked_out: Option<LockedOut>,
    /// When a datagram with an unknown key last made this node count its dead members. This rate-limits the count.
    counted_at: Option<Instant>,
    /// The number of reachable members when this node began to forget dead members that were at least as many.
    outnumbered_at: Option<u32>,
}

/// A lockout: the members that this node considers dead are running, but seal with a key that it lacks.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LockedOut {
    pub key: KeyId,
    /// The number of members that were up when the missing key was noticed. If it rises, the cluster may be whole
    /// again.
    up: u32,
    until: Instant,
}

impl Unopened {
    /// Handles a change of this node's keys. Resets the pause between notices, and checks if the missing key was added.
    pub(in crate::members) fn on_settings(&mut self, sealing: &Sealing) {
        (self.next_notice_at, self.pause) = (None, Span::ZERO);
        self.locked_out = self.locked_out.filter(|locked| sealing.keys().get(locked.key).is_none());
    }
}

/// After an answer with an unknown key, this node founds no cluster for this many times `hello_interval`. That covers
/// several more hellos at the longest backoff.
const UNOPENED_COUNTS: u32 = 4 * super::progress::BACKOFF_MAX;

/// Whether a join target has recently sent an answer that this node could not open.
pub(super) fn answers_unreadably(cx: &Context, target: &JoinTarget) -> bool {
    target.unopened_at.is_some_and(|at| cx.now().since(at) <= cx.params.hello_interval * UNOPENED_COUNTS)
}

impl Members {
    /// Handles a datagram of this cluster that has an unknown key, or lacks a required seal.
    ///
    /// A member answers the hello of a joining node, so that this node learns that the cluster exists. The answer is
    /// not longer than the hello, and contains no introduction, so it is never answered itself.
    pub(crate) fn on_unopened(
        &mut self,
        cx: &mut Context,
        from: SocketAddr,
        datagram: &Datagram<'_>,
        reason: SealDrop,
    ) {
        const ANSWER: usize = OVERHEAD + SECTION_HEADER + size_of::<RawWhois>();
        let header = &datagram.header;
        let is_hello = header.intro.is_some() && header.receiver.is_none();
        if let (Phase::Joined, Some(key)) = (cx.phase(), datagram.sealed_by()) {
            self.look_for_lockout(cx, from, datagram, key);
        }
        match cx.phase() {
            // A hello of another joining node does not prove that the cluster exists, so look at answers only.
            Phase::Joining if !is_hello => {
                if self.note_unopened(cx, from) {
                    self.report_unopened(cx, from, datagram, reason);
                }
            }
            Phase::Joined if is_hello => {
                self.report_unopened(cx, from, datagram, reason);
                if datagram.len() >= ANSWER + self.seal_len() && cx.admit_stranger(from) {
                    let message = Message::Whois { counter: header.counter };
                    cx.push_answer(to_stranger(from, message));
                }
            }
            Phase::Joined => {
                let is_member = |slot: MemberSlot| self.table.get(slot).boot.tag() == header.boot_tag;
                if self.table.find(header.sender).is_some_and(is_member) {
                    self.report_unopened(cx, from, datagram, reason);
                }
            }
            Phase::Idle | Phase::Joining | Phase::Leaving | Phase::Left => {}
        }
    }

    /// Notes that a datagram with an unknown key or no seal came from `from`. Returns `false` if that is no join
    /// target.
    pub(in crate::members) fn note_unopened(&mut self, cx: &Context, from: SocketAddr) -> bool {
        let target = self.join.targets.iter_mut().find(|target| target.addr == from);
        target.map(|target| target.unopened_at = Some(cx.now())).is_some()
    }

    /// Whether a hello to a join target at this address is unanswered.
    pub(in crate::members) fn awaits_cookie_from(&self, addr: SocketAddr) -> bool {
        self.join.targets.iter().any(|target| target.addr == addr && target.nonce != 0)
    }

    /// Schedules an early repeat of the unanswered hello to `to`, which has sent a replay check (a challenge) instead
    /// of an answer.
    pub(in crate::members) fn repeat_hello(&mut self, cx: &mut Context, to: SocketAddr) {
        if !self.awaits_cookie_from(to) || !matches!(self.join.step, JoinStep::Hellos { .. }) {
            return;
        }
        if cx.phase() == Phase::Joined {
            self.allow_more_hellos();
            self.want_again(to);
        }
        cx.arm_earlier(Timer::Join, cx.now() + cx.params.hello_interval);
    }

    /// Whether the member at a slot is *lost*: dead, or in an unreachable zone.
    fn is_lost(&self, slot: MemberSlot) -> bool {
        self.topology().shown_state(slot) == State::Dead
    }

    /// Whether at least `count` of the members in the table are dead or in an unreachable zone.
    fn has_lost(&self, count: u32) -> bool {
        let Some(dead) = count.checked_sub(self.zones.unreachable_len()).filter(|dead| *dead > 0) else { return true };
        let mut lost = self.roster.down().iter().filter(|slot| self.is_lost(**slot));
        self.roster.down_len() >= dead && lost.nth(dead as usize - 1).is_some()
    }

    /// Whether half of the members or more were dead or unreachable when this node began to forget them, and it has
    /// gained none since.
    fn has_forgotten_half(&self) -> bool {
        self.unopened.outnumbered_at.is_some_and(|up| self.topology().reachable_count() <= up)
    }

    /// Notes that the member at a slot is about to be forgotten.
    pub(in crate::members) fn note_forgetting(&mut self, slot: MemberSlot) {
        if self.is_lost(slot) && !self.has_forgotten_half() {
            self.unopened.outnumbered_at =
                self.has_lost(self.topology().reachable_count()).then(|| self.topology().reachable_count());
        }
    }

    pub(crate) fn lockout(&self, cx: &Context) -> Option<LockedOut> {
        let lasts = |locked: &LockedOut| cx.now() < locked.until && self.topology().reachable_count() <= locked.up;
        self.unopened.locked_out.filter(|locked| cx.phase() == Phase::Joined && lasts(locked))
    }

    /// Concludes that this node has missed a change of keys, if a member that seems dead or unreachable encrypts with
    /// an unknown key, and at least half of the members seem dead or unreachable.
    fn look_for_lockout(&mut self, cx: &mut Context, from: SocketAddr, datagram: &Datagram<'_>, key: KeyId) {
        let (header, now, up) = (&datagram.header, cx.now(), self.topology().reachable_count());
        // If this node has stopped using the key, it is the sender that has missed the change of keys.
        if self.has_retired(key) || self.unopened.counted_at.is_some_and(|at| now.since(at) < cx.params.hello_interval)
        {
            return;
        }
        self.unopened.outnumbered_at = self.unopened.outnumbered_at.filter(|before| up <= *before);
        let known = match self.table.find(header.sender) {
            Some(slot) => self.is_lost(slot).then(|| (self.table.get(slot).boot, self.table.addr(slot))),
            None if self.has_forgotten_half() => self.forgotten.get(header.sender).map(|gone| (gone.boot, gone.addr)),
            None => None,
        };
        let Some((boot, addr)) = known else { return };
        // A restarted sender may simply have a wrong key. So it shows a missed key change only if it answers as a
        // member at its old address, and more than half of the members are dead or unreachable.
        let lost = match boot.tag() == header.boot_tag {
            true => up,
            false if header.intro.is_none() && addr == from => up + 1,
            false => return,
        };
        self.unopened.counted_at = Some(now);
        if !self.has_forgotten_half() && !self.has_lost(lost) {
            return;
        }
        if self.lockout(cx).is_none() {
            self.unopened.next_notice_at = None;
        }
        let until = now + cx.params.revive_interval * LOCKED_OUT_FOR;
        self.unopened.locked_out = Some(LockedOut { key, up, until });
        self.report_unopened(cx, from, datagram, SealDrop::UnknownKey);
    }

    /// Reports the datagram to the operator, unless the pause after the last such notice is not over yet.
    fn report_unopened(&mut self, cx: &mut Context, at: SocketAddr, datagram: &Datagram<'_>, reason: SealDrop) {
        let now = cx.now();
        if self.unopened.next_notice_at.is_some_and(|next| now < next) {
            return;
        }
        let pause = (self.unopened.pause * 2).clamp(PAUSE_MIN, PAUSE_MAX);
        (self.unopened.next_notice_at, self.unopened.pause) = (Some(now + pause), pause);
        match (reason, datagram.sealed_by()) {
            (SealDrop::UnknownKey, Some(key)) => cx.notify(Notice::UnknownKey { at, key }),
            (SealDrop::Unsealed, _) => cx.notify(Notice::Unsealed { at }),
            (SealDrop::UnknownKey | SealDrop::Forged | SealDrop::Replayed, _) => {}
        }
    }
}
