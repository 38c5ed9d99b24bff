//! Resolves conflicts with a *namesake*, another live node with the same name: one gives the name up, and both report
//! it.
//!
//! Between two members, their [ranks](super::seniority) decide. A member that hears of a namesake asks it first, and
//! raises its generation only if it wins or gets no answer. So the loser never displaces the winner in the tables.

use core::net::SocketAddr;

use super::seniority::SUCCESSOR_RANK;
use super::targets::TargetKind;
use crate::context::{Context, Sender, Timer};
use crate::events::Event;
use crate::members::Members;
use crate::members::table::LOCAL_SLOT;
use crate::types::{BootId, Incarnation, Instant, Phase};
use crate::wire::{Claim, Hello};

/// A claim that another instance of this node's name is up, in this node's generation or a higher one. It waits for its
/// refutation until that instance has answered.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Contest {
    claim: Claim,
    /// The time at which this node stops waiting for the answer.
    until: Instant,
}

impl Members {
    /// Builds this node's hello to `to`. A hello to a dead, forgotten or snapshot member has no incarnation, and so starts no
    /// name conflict: a namesake at that address may belong to another cluster.
    pub(crate) fn own_hello(&self, cx: &Context, nonce: u64, to: SocketAddr) -> Hello {
        let is_for = |kind| self.join.targets.iter().any(|target| target.nonce == nonce && target.kind == kind);
        let is_for_recalled = is_for(TargetKind::Recalled);
        let is_for_lost = is_for_recalled || is_for(TargetKind::Lost);
        Hello {
            nonce,
            incarnation: if is_for_lost { Incarnation::default() } else { self.table.get(LOCAL_SLOT).incarnation },
            uptime_ms: match self.join.namesake {
                Some((addr, boot)) if addr == to => self.rank_against(cx, boot),
                Some(_) | None => cx.uptime().as_millis(),
            },
            joined: cx.phase() == Phase::Joined || is_for_recalled,
        }
    }

    /// Returns the number that this node compares with the uptime in a hello of the namesake `boot`.
    pub(crate) fn rank_against(&self, cx: &Context, boot: BootId) -> u64 {
        if cx.is_member() { self.join.seniority.rank(cx.now(), boot.short()) } else { cx.uptime().as_millis() }
    }

    /// Reports that another live node uses this node's name, unless the last report was about the same instance of that
    /// node, and this node has not lost the name since. Returns whether the conflict was reported now. `keeps_name` says
    /// whether this node keeps the name.
    pub(crate) fn report_conflict(&mut self, cx: &mut Context, sender: Sender, keeps_name: bool) -> bool {
        let before = self.join.reported_conflict.replace((sender.boot, keeps_name));
        let is_first = before.is_none_or(|(boot, kept)| boot != sender.boot || kept && !keeps_name);
        if is_first {
            let ours = self.table.addr(LOCAL_SLOT);
            cx.emit(Event::NameConflict { name: cx.me.name, ours, theirs: sender.addr, kept: keeps_name });
        }
        is_first
    }

    /// Sends a hello to an address at which another instance with this node's name was seen alive. The answer decides
    /// which of the two keeps the name.
    pub(in crate::members) fn challenge_namesake(&mut self, cx: &mut Context, boot: BootId, addr: SocketAddr) {
        if addr == self.table.addr(LOCAL_SLOT) {
            return;
        }
        let is_new = self.join.namesake.replace((addr, boot)) != Some((addr, boot));
        let index = self.join.targets.add(addr, TargetKind::Namesake);
        let Some(target) = index.and_then(|index| self.join.targets.get_mut(index)) else { return };
        if is_new {
            // Earlier hellos to the address had no rank, so their answers must not count.
            target.nonce = 0;
        }
        if cx.admit_stranger(addr) {
            self.send_hello(cx, addr);
        }
    }

    /// Called before this node gives its name up. A member that has not challenged the sender does so instead, and
    /// returns `true`: the hellos so far were meant for any node, and had uptimes in place of ranks.
    pub(crate) fn appeal(&mut self, cx: &mut Context, sender: Sender) -> bool {
        let is_challenged = self.join.namesake.is_some_and(|(_, boot)| boot == sender.boot);
        let appeals = cx.phase() == Phase::Joined && !is_challenged && sender.addr != self.table.addr(LOCAL_SLOT);
        if appeals {
            self.challenge_namesake(cx, sender.boot, sender.addr);
        }
        appeals
    }

    /// Handles a plausible claim about another instance of this node's name, in this node's generation or a higher one.
    /// `instance` has the boot id and the address of its profile. Returns whether the claim is to be refuted at once.
    pub(in crate::members) fn contest(
        &mut self,
        cx: &mut Context,
        claim: &Claim,
        instance: Option<(BootId, SocketAddr)>,
    ) -> bool {
        let now = cx.now();
        if !claim.state.is_up() || instance.is_some_and(|(_, addr)| addr == self.table.addr(LOCAL_SLOT)) {
            self.join.seniority.replace_gone(now, claim.boot, claim.incarnation.generation());
            return true;
        }
        let contest = self.join.contest.get_or_insert(Contest { claim: *claim, until: now + cx.params.conflict_wait });
        if claim.incarnation > contest.claim.incarnation {
            contest.claim = *claim;
        }
        cx.arm_earlier(Timer::Contest, contest.until.min(now + cx.params.hello_interval));
        if let Some((boot, addr)) = instance {
            self.challenge_namesake(cx, boot, addr);
        }
        false
    }

    /// Repeats the hello to the instance that has contested this node's name, or refutes its claim if the time is over.
    pub(crate) fn on_contest_timer(&mut self, cx: &mut Context) {
        let now = cx.now();
        let Some(Contest { claim, until }) = self.join.contest else { return };
        if now < until && cx.phase() == Phase::Joined {
            if self.join.namesake.is_some_and(|(_, boot)| boot.short() == claim.boot) {
                self.send_hello_to_namesake(cx);
            }
            cx.arm(Timer::Contest, until.min(now + cx.params.hello_interval));
            return;
        }
        if self.join.seniority.rank(now, claim.boot) < SUCCESSOR_RANK {
            self.join.seniority.replace_silent(now, claim.boot, claim.incarnation.generation());
        }
        self.win_contest(cx, claim.boot);
    }

    /// Refutes the waiting claim about the instance with this short boot id, since this node keeps its name.
    pub(crate) fn win_contest(&mut self, cx: &mut Context, boot: u16) {
        let Some(Contest { claim, .. }) = self.join.contest.take_if(|it| it.claim.boot == boot) else { return };
        let own = self.table.get(LOCAL_SLOT).incarnation;
        if cx.phase() == Phase::Joined && claim.incarnation.generation() >= own.generation() {
            self.begin_generation_above(cx, &claim);
        }
    }

    /// Resets this node's incarnation and stops the timers of a member, after all others were removed.
    pub(crate) fn reset_own_entry(&mut self, cx: &mut Context) {
        let now = cx.now();
        debug_assert_eq!(self.table.len(), 1, "only this node is left");
        debug_assert_eq!(self.roster.up_count(), 1);
        self.gossip.forget(LOCAL_SLOT);
        self.remove_from_fingerprint(now, LOCAL_SLOT);
        // Others may forget this generation and still hold its log, whose versions must not be used again.
        let last = core::mem::take(&mut self.table.get_mut(LOCAL_SLOT).incarnation);
        self.join.highest_held = self.join.highest_held.max(Some(last));
        (self.unpushed, self.join.contest) = (None, None);
        for timer in [Timer::Probe, Timer::Predecessor, Timer::Gossip, Timer::Settle, Timer::Reconnect] {
            cx.disarm(timer);
        }
        self.note_changed(LOCAL_SLOT);
    }
}
