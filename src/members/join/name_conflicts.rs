//! Resolves conflicts with a *namesake*, another live node with the same name: one gives the name up, and both report
//! it.
//!
//! Between two members, their [ranks](super::seniority) decide. A member that hears of a namesake asks it first, and
//! raises its generation only if it wins or gets no answer. So the loser never displaces the winner in the tables.

use core::net::SocketAddr;

use super::progress::{Contest, Joining};
use super::seniority::SUCCESSOR_RANK;
use super::targets::TargetKind;
use crate::context::{Context, Sender, Timer};
use crate::events::Event;
use crate::members::table::{LOCAL_SLOT, Table};
use crate::types::{BootId, Incarnation, Phase};
use crate::wire::{Claim, Hello};

impl Joining {
    /// Builds this node's hello to `to`. A hello to a dead, forgotten or snapshot member has no incarnation, and so starts no
    /// name conflict: a namesake at that address may belong to another cluster.
    pub(crate) fn own_hello(&self, cx: &Context, table: &Table, nonce: u64, to: SocketAddr) -> Hello {
        let is_for = |kind| self.targets.iter().any(|target| target.nonce == nonce && target.kind == kind);
        let is_for_recalled = is_for(TargetKind::Recalled);
        let is_for_lost = is_for_recalled || is_for(TargetKind::Lost);
        Hello {
            nonce,
            incarnation: if is_for_lost { Incarnation::default() } else { table.get(LOCAL_SLOT).incarnation },
            uptime_ms: match self.namesake {
                Some((addr, boot)) if addr == to => self.rank_against(cx, boot),
                Some(_) | None => cx.uptime().as_millis(),
            },
            joined: cx.phase() == Phase::Joined || is_for_recalled,
        }
    }

    /// Returns the number that this node compares with the uptime in a hello of the namesake `boot`.
    pub(crate) fn rank_against(&self, cx: &Context, boot: BootId) -> u64 {
        if cx.is_member() { self.seniority.rank(cx.now(), boot.short()) } else { cx.uptime().as_millis() }
    }

    /// Reports that another live node uses this node's name, unless the last report was about the same instance of that
    /// node, and this node has not lost the name since. Returns whether the conflict was reported now. `keeps_name` says
    /// whether this node keeps the name.
    pub(crate) fn report_conflict(
        &mut self,
        cx: &mut Context,
        table: &Table,
        sender: Sender,
        keeps_name: bool,
    ) -> bool {
        let before = self.reported_conflict.replace((sender.boot, keeps_name));
        let is_first = before.is_none_or(|(boot, kept)| boot != sender.boot || kept && !keeps_name);
        if is_first {
            let ours = table.addr(LOCAL_SLOT);
            cx.emit(Event::NameConflict { name: cx.me.name, ours, theirs: sender.addr, kept: keeps_name });
        }
        is_first
    }

    /// Sends a hello to an address at which another instance with this node's name was seen alive. The answer decides
    /// which of the two keeps the name.
    pub(in crate::members) fn challenge_namesake(
        &mut self,
        cx: &mut Context,
        table: &Table,
        boot: BootId,
        addr: SocketAddr,
    ) {
        if addr == table.addr(LOCAL_SLOT) {
            return;
        }
        let is_new = self.namesake.replace((addr, boot)) != Some((addr, boot));
        let index = self.targets.add(addr, TargetKind::Namesake);
        let Some(target) = index.and_then(|index| self.targets.get_mut(index)) else { return };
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
    pub(crate) fn appeal(&mut self, cx: &mut Context, table: &Table, sender: Sender) -> bool {
        let is_challenged = self.namesake.is_some_and(|(_, boot)| boot == sender.boot);
        let appeals = cx.phase() == Phase::Joined && !is_challenged && sender.addr != table.addr(LOCAL_SLOT);
        if appeals {
            self.challenge_namesake(cx, table, sender.boot, sender.addr);
        }
        appeals
    }

    /// Handles a plausible claim about another instance of this node's name, in this node's generation or a higher one.
    /// `instance` has the boot id and the address of its profile. Returns whether the claim is to be refuted at once.
    pub(in crate::members) fn contest(
        &mut self,
        cx: &mut Context,
        table: &Table,
        claim: &Claim,
        instance: Option<(BootId, SocketAddr)>,
    ) -> bool {
        let now = cx.now();
        if !claim.state.is_up() || instance.is_some_and(|(_, addr)| addr == table.addr(LOCAL_SLOT)) {
            self.seniority.replace_gone(now, claim.boot, claim.incarnation.generation());
            return true;
        }
        let contest = self.contest.get_or_insert(Contest { claim: *claim, until: now + cx.params.conflict_wait });
        if claim.incarnation > contest.claim.incarnation {
            contest.claim = *claim;
        }
        cx.arm_earlier(Timer::Contest, contest.until.min(now + cx.params.hello_interval));
        if let Some((boot, addr)) = instance {
            self.challenge_namesake(cx, table, boot, addr);
        }
        false
    }

    /// Repeats the hello to the instance that has contested this node's name, or returns its claim for refutation if the
    /// time is over.
    pub(super) fn repeat_contest(&mut self, cx: &mut Context, table: &Table) -> Option<Claim> {
        let now = cx.now();
        let Contest { claim, until } = self.contest?;
        if now < until && cx.phase() == Phase::Joined {
            if self.namesake.is_some_and(|(_, boot)| boot.short() == claim.boot) {
                self.send_hello_to_namesake(cx);
            }
            cx.arm(Timer::Contest, until.min(now + cx.params.hello_interval));
            return None;
        }
        if self.seniority.rank(now, claim.boot) < SUCCESSOR_RANK {
            self.seniority.replace_silent(now, claim.boot, claim.incarnation.generation());
        }
        self.end_contest(cx, table, claim.boot)
    }

    /// Ends the contest with the instance with this short boot id, since this node keeps its name. Returns the claim
    /// about that instance, if it still has to be refuted.
    pub(super) fn end_contest(&mut self, cx: &Context, table: &Table, boot: u16) -> Option<Claim> {
        let Contest { claim, .. } = self.contest.take_if(|it| it.claim.boot == boot)?;
        let own = table.get(LOCAL_SLOT).incarnation;
        (cx.phase() == Phase::Joined && claim.incarnation.generation() >= own.generation()).then_some(claim)
    }

    /// Notes that this node has left its cluster with the incarnation `last`, and will join again.
    pub(super) fn give_up_incarnation(&mut self, last: Incarnation) {
        (self.highest_held, self.contest) = (self.highest_held.max(Some(last)), None);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::members::tests::{Fixture, addr, at, boot};
    use crate::types::Span;
    use crate::wire::State;

    #[test]
    fn a_claim_about_a_live_namesake_waits_for_its_answer() {
        let cases = [
            (State::Dead, 9, true, "it is down"),
            (State::Alive, 0, true, "it had this address"),
            (State::Alive, 9, false, "it may run"),
        ];
        for (state, address, is_refuted_at_once, why) in cases {
            let mut fx = Fixture::new(Phase::Joined, 0);
            let mut join = Joining::new(&fx.cx.params, (1, 2), at(0));
            let claim = Claim { state, boot: boot(9).short(), ..fx.table.get(LOCAL_SLOT).claim() };
            assert_eq!(
                join.contest(&mut fx.cx, &fx.table, &claim, Some((boot(9), addr(address)))),
                is_refuted_at_once,
                "{why}"
            );
            let until = at(0) + fx.cx.params.conflict_wait;
            for (now, is_refuted) in [(until - Span::nanos(1), false), (until, !is_refuted_at_once)] {
                fx.set_now(now);
                assert_eq!(join.repeat_contest(&mut fx.cx, &fx.table).is_some(), is_refuted, "{why}");
            }
        }
    }
}
