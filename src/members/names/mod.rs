//! Keeps track of the other instances with this node's name: the earlier ones, and a *namesake* that is alive.
//!
//! Of two namesakes, one gives the name up, and both report it. Between two members, their [ranks](rank) decide. A
//! member that hears of a namesake asks it first, and raises its generation only if it wins or gets no answer. So the
//! loser never displaces the winner in the tables.

pub(crate) mod predecessors;
pub(crate) mod rank;

use core::net::SocketAddr;

use crate::config::Params;
use crate::context::{Context, Sender, Timer};
use crate::events::Event;
use crate::members::table::{LOCAL_SLOT, Table};
use crate::types::{BootId, Incarnation, Instant, Phase};
use crate::wire::{Claim, Cookie, Held};
use predecessors::Predecessors;
use rank::Rank;

/// This node's knowledge of the other instances with its name.
#[derive(Debug)]
pub(crate) struct Names {
    /// The highest incarnation of this node's name in the member tables of other nodes, as far as this node knows.
    highest_held: Option<Incarnation>,
    /// Another instance with this node's name that other members report as up.
    namesake: Option<Namesake>,
    /// The last reported name conflict: the other instance's boot id, and whether this node keeps the name.
    reported: Option<(BootId, bool)>,
    contest: Option<Contest>,
    pub predecessors: Predecessors,
    pub rank: Rank,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Namesake {
    pub addr: SocketAddr,
    pub boot: BootId,
}

/// A claim that another instance of this node's name is up, in this node's generation or a higher one. It waits for its
/// refutation until that instance has answered.
#[derive(Clone, Copy, Debug)]
struct Contest {
    claim: Claim,
    /// The time at which this node stops waiting for the answer.
    until: Instant,
}

/// The next thing to do about a claim that another instance has this node's name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Next {
    Wait,
    /// Send a hello to the namesake. Its answer decides which of the two keeps the name. If it `is_new`, earlier hellos
    /// to its address had no rank, so their answers must not count.
    Challenge {
        addr: SocketAddr,
        is_new: bool,
    },
    /// Repeat that hello.
    Repeat(SocketAddr),
    /// Begin a generation above this claim.
    Refute(Claim),
}

impl Names {
    pub fn new(params: &Params) -> Self {
        let (predecessors, rank) = (Predecessors::default(), Rank::new(params));
        Self { highest_held: None, namesake: None, reported: None, contest: None, predecessors, rank }
    }

    pub const fn highest_held(&self) -> Option<Incarnation> {
        self.highest_held
    }

    pub const fn namesake(&self) -> Option<Namesake> {
        self.namesake
    }

    /// Whether the last conflict was with this instance, and this node has kept its name.
    pub fn has_kept_against(&self, boot: BootId) -> bool {
        self.reported == Some((boot, true))
    }

    /// Returns the number that this node compares with a namesake: its rank, or its uptime while it is joining.
    pub fn own_rank(&self, cx: &Context) -> u64 {
        if cx.is_member() { self.rank.get(cx.now(), cx.uptime()) } else { cx.uptime().as_millis() }
    }

    /// Notes an incarnation that this node, or an earlier instance that has written its snapshot, has had.
    pub fn note_own(&mut self, last: Incarnation) {
        (self.highest_held, self.contest) = (self.highest_held.max(Some(last)), None);
    }

    /// Notes that another node's table has this node's name with the incarnation `held`. This node will join with the
    /// next generation after the highest such value. So generations are counted, and depend on no clock.
    pub(super) fn note_held(&mut self, cx: &mut Context, held: Incarnation) {
        if held.plausible_after(Incarnation::default()) {
            self.highest_held = self.highest_held.max(Some(held));
        } else {
            cx.counters.claims_implausible += 1;
        }
    }

    /// While joining, notes the instance and incarnation that the cookie's sender holds under this node's name.
    pub fn note_held_by(&mut self, cx: &mut Context, table: &Table, cookie: &Cookie) {
        let (Some(held), Phase::Joining) = (cookie.held, cx.phase()) else { return };
        self.note_held(cx, held.incarnation);
        if held.boot != Held::NO_BOOT {
            self.predecessors.note(cx, held.boot.short());
        }
        let is_other_instance = held.state.is_up() && held.boot != cx.me.boot;
        if let Some(addr) = held.addr.filter(|addr| is_other_instance && *addr != table.addr(LOCAL_SLOT)) {
            self.namesake = Some(Namesake { addr, boot: held.boot });
        }
    }

    /// Notes that this node becomes a member with this incarnation, although a namesake may have been silent.
    pub(super) fn take_name(&mut self, now: Instant, incarnation: Incarnation, is_founder: bool) {
        debug_assert!(self.highest_held < Some(incarnation), "no other instance of this name may seem newer");
        let is_free = self.namesake.take().is_none();
        if is_founder {
            self.rank.found();
        } else {
            self.rank.inherit(now, incarnation.generation() - 1, is_free);
        }
    }

    /// Notes that the namesake keeps the name.
    pub(super) const fn give_up_name(&mut self) {
        self.namesake = None;
    }

    /// Reports that another live node uses this node's name, unless the last report was about the same instance of that
    /// node, and this node has not lost the name since. Returns whether the conflict was reported now. `keeps_name` says
    /// whether this node keeps the name.
    pub fn report_conflict(&mut self, cx: &mut Context, table: &Table, sender: Sender, keeps_name: bool) -> bool {
        let before = self.reported.replace((sender.boot, keeps_name));
        let had_name = |kept: bool| kept || cx.phase() == Phase::Joined;
        let is_first = before.is_none_or(|(boot, kept)| boot != sender.boot || had_name(kept) && !keeps_name);
        if is_first {
            let ours = table.addr(LOCAL_SLOT);
            cx.emit(Event::NameConflict { name: cx.me.name, ours, theirs: sender.addr, kept: keeps_name });
        }
        is_first
    }

    /// Sends this node's rank to a namesake.
    pub fn challenge(&mut self, namesake: Namesake) -> Next {
        Next::Challenge { addr: namesake.addr, is_new: self.namesake.replace(namesake) != Some(namesake) }
    }

    /// Called before an answer makes this node give its name up. A member that has not challenged the sender does so instead: the
    /// hellos so far were meant for any node, and had uptimes in place of ranks.
    pub fn appeal(&mut self, cx: &Context, table: &Table, sender: Sender) -> Option<Next> {
        let is_challenged = self.namesake.is_some_and(|namesake| namesake.boot == sender.boot);
        let appeals = cx.phase() == Phase::Joined && !is_challenged && sender.addr != table.addr(LOCAL_SLOT);
        appeals.then(|| self.challenge(Namesake { addr: sender.addr, boot: sender.boot }))
    }

    /// Handles a plausible claim about another instance of this node's name, in this node's generation or a higher one.
    /// `instance` has the boot id and the address of its profile.
    pub(super) fn contest(
        &mut self,
        cx: &mut Context,
        table: &Table,
        claim: &Claim,
        instance: Option<(BootId, SocketAddr)>,
    ) -> Next {
        let now = cx.now();
        if !claim.state.is_up() || instance.is_some_and(|(_, addr)| addr == table.addr(LOCAL_SLOT)) {
            return Next::Refute(*claim);
        }
        self.rank.note_contest(now);
        let contest = self.contest.get_or_insert(Contest { claim: *claim, until: now + cx.params.conflict_wait });
        if claim.incarnation > contest.claim.incarnation {
            contest.claim = *claim;
        }
        cx.arm_earlier(Timer::Contest, contest.until.min(now + cx.params.hello_interval));
        instance.map_or(Next::Wait, |(boot, addr)| self.challenge(Namesake { addr, boot }))
    }

    /// Asks the instance that has contested this node's name again, or refutes its claim if the time is over.
    pub fn on_timer(&mut self, cx: &mut Context, table: &Table) -> Next {
        let now = cx.now();
        let Some(Contest { claim, until }) = self.contest else { return Next::Wait };
        if now < until && cx.phase() == Phase::Joined {
            cx.arm(Timer::Contest, until.min(now + cx.params.hello_interval));
            let rival = self.namesake.filter(|namesake| namesake.boot.short() == claim.boot);
            return rival.map_or(Next::Wait, |rival| Next::Repeat(rival.addr));
        }
        self.win(cx, table, claim.boot)
    }

    /// Ends the contest with the instance with this short boot id, since this node keeps its name.
    pub fn win(&mut self, cx: &Context, table: &Table, boot: u16) -> Next {
        let Some(Contest { claim, .. }) = self.contest.take_if(|it| it.claim.boot == boot) else { return Next::Wait };
        let is_current = claim.incarnation.generation() >= table.get(LOCAL_SLOT).incarnation.generation();
        if cx.phase() == Phase::Joined && is_current { Next::Refute(claim) } else { Next::Wait }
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
            (State::Dead, 9, false, "it is down"),
            (State::Alive, 0, false, "it had this address"),
            (State::Alive, 9, true, "it may run"),
        ];
        for (state, address, is_asked, why) in cases {
            let mut fx = Fixture::new(Phase::Joined, 0);
            let mut names = Names::new(&fx.cx.params);
            let claim = Claim { state, boot: boot(9).short(), ..fx.table.get(LOCAL_SLOT).claim() };
            let mut steps = vec![names.contest(&mut fx.cx, &fx.table, &claim, Some((boot(9), addr(address))))];
            let until = at(0) + fx.cx.params.conflict_wait;
            for now in [until - Span::nanos(1), until] {
                fx.set_now(now);
                steps.push(names.on_timer(&mut fx.cx, &fx.table));
            }
            let asked = [Next::Challenge { addr: addr(9), is_new: true }, Next::Repeat(addr(9)), Next::Refute(claim)];
            assert_eq!(steps, if is_asked { asked } else { [Next::Refute(claim), Next::Wait, Next::Wait] }, "{why}");
        }
    }
}
