//! Keeps track of the other instances with this node's name: the earlier ones, and a *namesake* that is alive.
//!
//! Of two namesakes, one gives the name up, and both report it. Between two members, their [ranks](Rank) decide. A
//! member that hears of a namesake asks it first, and raises its generation only if it wins or gets no answer. So the
//! loser never displaces the winner in the tables.

use core::net::SocketAddr;

use arrayvec::ArrayVec;

use crate::config::Params;
use crate::context::{Context, Sender, Timer};
use crate::events::Event;
use crate::members::table::{LOCAL_SLOT, Table};
use crate::types::{BootId, Incarnation, Instant, Phase, Span};
use crate::wire::{Claim, Cookie, Held};

/// This node's knowledge of the other instances with its name.
#[derive(Debug)]
pub(crate) struct Names {
    /// The highest incarnation of this node's name in the member tables of other nodes, as far as this node knows.
    highest_held: Option<Incarnation>,
    /// Another instance with this node's name that other members report as up.
    namesake: Option<Namesake>,
    /// The last reported name conflict: the other instance's boot id, and whether this node keeps the name.
    reported: Option<(BootId, bool)>,
    /// The instance whose last hello this node has outranked as an equal, and the time. That one may do the same.
    outranked: Option<(BootId, Instant)>,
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
        Self { highest_held: None, namesake: None, reported: None, outranked: None, contest: None, predecessors, rank }
    }

    pub const fn highest_held(&self) -> Option<Incarnation> {
        self.highest_held
    }

    pub const fn namesake(&self) -> Option<Namesake> {
        self.namesake
    }

    /// Notes the hello of a namesake. `may_tie` says whether this node has kept its name against it, and whether both or
    /// neither are members.
    pub fn note_hello(&mut self, now: Instant, boot: BootId, may_tie: bool) {
        self.outranked = may_tie.then_some((boot, now));
    }

    /// Whether a refusal by this instance may have crossed one by this node. Two joiners can go on refusing each other.
    pub fn may_tie_with(&self, cx: &Context, boot: BootId) -> bool {
        let is_recent = |at| !cx.is_member() || cx.now().since(at) <= cx.params.conflict_wait;
        self.outranked.is_some_and(|(other, at)| other == boot && is_recent(at))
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
        if cx.phase() != Phase::Joining {
            return;
        }
        let Some(held) = cookie.held else { return };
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

/// Marks a rank. No uptime in milliseconds has this bit.
const MARK: u64 = 1 << 63;
const TERM_BITS: u32 = 24;
/// Enough for four years in milliseconds.
const UPTIME_BITS: u32 = 37;

/// The worst contact that a member has had with its cluster lately.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Standing {
    /// It has heard no member.
    Alone = 0,
    /// It has seen half of the members or fewer.
    Minority = 1,
    Majority = 2,
}

/// Returns the uptime in a rank in milliseconds, or `None` if the number is no rank.
pub(crate) fn uptime_in(rank: u64) -> Option<u64> {
    (rank & MARK != 0).then_some(rank % (1 << UPTIME_BITS))
}

/// Ranks this member against another one with the same name. The higher rank keeps the name.
///
/// A rank does not depend on the rival, so a node remembers no other instance for it. Its parts count in this order:
///
/// 1. the [`Standing`]: a process that comes back from a pause or from the smaller side of a partition yields;
/// 2. the *term*: the last generation that the name had when this process got it, so the later heir wins;
/// 3. the uptime: of two first bearers of a name, the older one wins.
///
/// The rank travels in place of the uptime of a hello.
///
/// The data from which this member's rank follows.
#[derive(Debug)]
pub(crate) struct Rank {
    /// A member is alone if it has heard no other for this long.
    patience: Span,
    /// The time in which two members of one name that are in touch with one cluster hear of each other.
    grace: Span,
    /// The time of the last datagram from a member. `None` for a founder that has had none.
    heard_at: Option<Instant>,
    alone_until: Instant,
    minority_until: Instant,
    term: u32,
    /// If the former bearer was only silent, the term counts from this time, unless that one defends its name before.
    term_from: Instant,
}

impl Rank {
    pub(crate) fn new(params: &Params) -> Self {
        let patience = params.pause_to_forgive.max(params.probe_interval * 2);
        let (grace, never) = ((params.conflict_wait + patience) * 2, Instant::ZERO);
        Self { patience, grace, heard_at: None, alone_until: never, minority_until: never, term: 0, term_from: never }
    }

    /// Notes that this node founds a cluster. Nobody has given it the name, so it has no term.
    pub(crate) const fn found(&mut self) {
        (self.heard_at, self.term) = (None, 0);
    }

    /// Notes that this node joins a cluster in which its name has had the generation `term`. `is_free` says whether the
    /// former bearer is known to be gone. Otherwise it is silent, and only the link to it may have failed.
    fn inherit(&mut self, now: Instant, term: u32, is_free: bool) {
        (self.heard_at, self.alone_until, self.minority_until) = (Some(now), now, now);
        (self.term, self.term_from) = (term, if is_free { now } else { now + self.grace });
    }

    fn is_silent(&self, now: Instant) -> bool {
        self.heard_at.is_none_or(|at| now.since(at) > self.patience)
    }

    /// Notes a datagram from a member.
    pub(super) fn note_heard(&mut self, now: Instant) {
        if self.is_silent(now) {
            self.alone_until = now + self.grace;
            // The former bearer could not defend its name during the silence.
            if self.heard_at < Some(self.term_from) {
                self.term_from = self.alone_until;
            }
        }
        self.heard_at = Some(now);
    }

    /// Notes that this member sees half of the members or fewer.
    pub(crate) fn note_minority(&mut self, now: Instant) {
        self.minority_until = now + self.grace;
    }

    /// Notes that another instance that is up has claimed the name.
    fn note_contest(&mut self, now: Instant) {
        if now < self.term_from {
            self.term = 0;
        }
    }

    /// Whether this member has got its name from another instance.
    pub(crate) fn is_heir(&self, now: Instant) -> bool {
        self.term > 0 && now >= self.term_from
    }

    fn standing(&self, now: Instant) -> Standing {
        if self.is_silent(now) || now < self.alone_until {
            Standing::Alone
        } else if now < self.minority_until {
            Standing::Minority
        } else {
            Standing::Majority
        }
    }

    /// Returns the rank of this member, which has run for `uptime`.
    pub(crate) fn get(&self, now: Instant, uptime: Span) -> u64 {
        let term = if self.is_heir(now) { self.term.min((1 << TERM_BITS) - 1) } else { 0 };
        let head = (self.standing(now) as u64) << TERM_BITS | u64::from(term);
        MARK | head << UPTIME_BITS | uptime.as_millis().min((1 << UPTIME_BITS) - 1)
    }
}

/// The number of earlier instances of its own name that a node remembers.
const PREDECESSORS_MAX: usize = 4;

/// The short boot ids of this node's *predecessors*: earlier instances with its name in its cluster, oldest first.
#[derive(Clone, Debug, Default)]
pub(crate) struct Predecessors(ArrayVec<u16, PREDECESSORS_MAX>);

impl Predecessors {
    /// Whether an instance with this short boot id had this node's name.
    pub(crate) fn contains(&self, boot: u16) -> bool {
        self.0.contains(&boot)
    }

    /// Removes the instances that `others` has.
    pub(super) fn remove_all(&mut self, others: &Self) {
        self.0.retain(|boot| !others.contains(*boot));
    }

    /// Returns the short boot ids of the last instances, followed by `own`.
    pub(crate) fn with(&self, own: u16) -> ArrayVec<u16, PREDECESSORS_MAX> {
        self.0.iter().copied().skip(usize::from(self.0.is_full())).chain([own]).collect()
    }

    /// Records the boot id of an earlier instance of this node that another member still lists. Ignores the current
    /// one.
    pub(crate) fn note(&mut self, cx: &Context, boot: u16) {
        if boot != cx.me.boot.short() && !self.0.contains(&boot) {
            if self.0.is_full() {
                self.0.remove(0);
            }
            self.0.push(boot);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Config;
    use crate::members::tests::{Fixture, addr, at, boot};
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

    /// Returns the rank of a node that has joined at the time 0.
    fn heir(term: u32, is_free: bool) -> Rank {
        let mut rank = Rank::new(&Params::try_from(Config::default()).expect("the defaults agree"));
        rank.inherit(at(0), term, is_free);
        rank
    }

    fn hear(rank: &mut Rank, seconds: core::ops::RangeInclusive<u64>) {
        seconds.for_each(|second| rank.note_heard(at(second * 1_000)));
    }

    #[test]
    fn standing_counts_before_term_and_term_before_uptime() {
        let (mut founder, mut outnumbered) = (heir(9, true), heir(9, true));
        founder.found();
        outnumbered.note_minority(at(0));
        let rising = [(founder, u64::from(u32::MAX)), (outnumbered, 9), (heir(0, true), 1), (heir(0, true), 2)];
        let rising = rising.into_iter().chain([(heir(1, true), 1), (heir(u32::MAX, true), 0)]);
        let ranks: Vec<u64> = rising.map(|(rank, seconds)| rank.get(at(0), Span::secs(seconds))).collect();
        assert!(ranks.is_sorted_by(|lower, higher| lower < higher), "{ranks:x?}");
        assert_eq!([ranks[3], 2_000].map(uptime_in), [Some(2_000), None]);
    }

    #[test]
    fn a_silence_counts_for_a_while_after_its_end() {
        let mut rank = heir(1, true);
        assert_eq!([2_000, 2_001].map(|ms| rank.standing(at(ms))), [Standing::Majority, Standing::Alone]);
        hear(&mut rank, 10..=14);
        assert_eq!([14_999, 15_000].map(|ms| rank.standing(at(ms))), [Standing::Alone, Standing::Majority]);
    }

    #[test]
    fn a_silent_bearer_has_time_to_defend_its_name() {
        let cases = [
            (1, None, 5_000, true, "the time is over"),
            (1, None, 4_999, false, "it is not"),
            (1, Some(4_999), 5_000, false, "it has defended its name"),
            (1, Some(5_000), 5_000, true, "too late"),
            (10, None, 14_999, false, "the time begins anew after a partition"),
        ];
        for (heard_from, contest_ms, ms, is_heir, why) in cases {
            let mut rank = heir(1, false);
            hear(&mut rank, heard_from..=heard_from + 3);
            contest_ms.into_iter().for_each(|ms| rank.note_contest(at(ms)));
            assert_eq!(rank.is_heir(at(ms)), is_heir, "{why}");
        }
    }
}
