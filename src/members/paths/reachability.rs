//! Checks whether other members can reach this node at the address that it advertises.
//!
//! Members answer a datagram at the address from which it came, but they send pings to the address in the profile. So a
//! node that advertises a wrong address does not notice it: all of its own probes are answered, but the other members
//! suspect it again and again.
//!
//! When this node is suspected, or was not pinged for long, it sends two requests to a few members. The first is a ping
//! request whose target is this node itself: its answer shows whether their pings arrive. The second is a hello: its
//! answer contains the address from which they receive this node's datagrams.

use core::net::SocketAddr;

use arrayvec::ArrayVec;

use crate::bounded::MemberSlot;
use crate::context::{Context, Message, Sender};
use crate::events::Notice;
use crate::members::probes::nonce;
use crate::members::table::{LOCAL_SLOT, Roster, Table, to_stranger};
use crate::types::{BootId, Instant, Phase, Span};
use crate::wire::{Cookie, NackReason, State};

/// The maximum number of members that this node asks in one check whether they can reach it.
const ASKED_MAX: usize = 3;
/// After this many probe intervals without a ping from any member, a node checks its address. On average, a reachable
/// node is pinged once per interval. Even if all probes are random, only one node in 20,000 is not pinged for so long.
const SILENT_INTERVALS: u32 = 10;
/// The maximum backoff exponent for the pause after failed checks.
const DOUBLINGS_MAX: u32 = 8;

/// The state of the checks whether other members reach this node.
#[derive(Debug)]
pub(crate) struct ReachabilityChecks {
    /// The time at which a member last pinged this node. Members send pings to the advertised address, so a ping shows
    /// that this address works.
    pinged_at: Instant,
    /// The time before which this node begins no check of whether others can reach it.
    not_before: Instant,
    /// Whether the advertised address may be wrong: a peer observed another one during the join, or a check failed.
    pub is_doubtful: bool,
    /// The time at which the present check of this node's address began.
    began_at: Instant,
    /// The members that were asked whether they reach this node. Empty if no check is running.
    asked: ArrayVec<AskedMember, ASKED_MAX>,
    /// The number of checks in a row in which no member reached this node.
    failed_checks: u32,
}

/// A member that was asked whether it reaches this node.
#[derive(Clone, Copy, Debug)]
struct AskedMember {
    boot: BootId,
    /// The nonce of the hello that was sent to the member.
    hello_nonce: u64,
    /// The address from which the member receives this node's datagrams; `None` until it reports this.
    observed: Option<SocketAddr>,
    /// Whether the member's ping has reached this node; `None` until it reports this.
    reaches: Option<bool>,
}

impl ReachabilityChecks {
    pub(crate) const fn new(now: Instant) -> Self {
        Self {
            pinged_at: now,
            not_before: now,
            is_doubtful: false,
            began_at: now,
            asked: ArrayVec::new_const(),
            failed_checks: 0,
        }
    }

    /// Resets the checks of this node's own address when the node begins to advertise it. No check begins before
    /// `known_at`, when all members should know the address.
    pub(crate) fn begin(&mut self, now: Instant, known_at: Instant) {
        self.pinged_at = now;
        self.not_before = known_at;
        self.asked.clear();
    }

    /// Notes that a member has pinged this node.
    pub(crate) const fn note_ping(&mut self, now: Instant) {
        self.pinged_at = now;
    }

    /// Notes from which address this node's datagrams come, according to a node that has answered a hello.
    pub(crate) fn note_observed_addr(&mut self, advertised: SocketAddr, seen: SocketAddr) {
        self.is_doubtful |= !is_same(advertised, seen);
    }

    /// Ends a running check that has timed out. Otherwise begins a check if no ping has arrived for long, or if the
    /// address may be wrong. Called once in each probe interval.
    pub(crate) fn review(&mut self, cx: &mut Context, table: &Table, roster: &Roster) {
        let (now, interval) = (cx.now(), cx.params.probe_interval);
        if !self.asked.is_empty() {
            self.conclude(cx, table, now.since(self.began_at) >= interval);
        } else if self.is_doubtful || now.since(self.pinged_at) >= interval * SILENT_INTERVALS {
            self.ask(cx, table, roster);
        }
    }

    /// Handles the answer to a hello. Returns `false` if the hello was not sent to check this node's address.
    pub(crate) fn on_cookie(&mut self, cx: &mut Context, table: &Table, sender: Sender, cookie: &Cookie) -> bool {
        let asked = self.asked.iter_mut().find(|asked| asked.hello_nonce == cookie.nonce && asked.boot == sender.boot);
        let Some(asked) = asked else { return false };
        asked.observed = Some(cookie.observed);
        self.conclude(cx, table, false);
        true
    }

    /// Returns the address from which the asked members receive this node's datagrams, and how many members have
    /// reported it. Returns `None` if no member has answered, or if the answers differ.
    fn observed_addr(&self) -> Option<(SocketAddr, u32)> {
        let mut seen = self.asked.iter().filter_map(|asked| asked.observed);
        let first = seen.next()?;
        let all = seen.clone().all(|other| is_same(first, other));
        all.then(|| (first, 1 + seen.count() as u32))
    }

    /// Checks whether this node's address is reachable, because other members suspect this node, or have declared it
    /// dead. If a member has pinged it lately, its address is right and no check is needed.
    pub(crate) fn on_suspicion(&mut self, cx: &mut Context, table: &Table, roster: &Roster) {
        if cx.now().since(self.pinged_at) >= cx.params.probe_interval {
            self.ask(cx, table, roster);
        }
    }

    /// Asks a few members whether they reach this node, and at which address they see it.
    fn ask(&mut self, cx: &mut Context, table: &Table, roster: &Roster) {
        let now = cx.now();
        let may_begin = cx.phase() == Phase::Joined && now >= self.not_before && self.asked.is_empty();
        if !may_begin {
            return;
        }
        let mut members = [MemberSlot::NONE; ASKED_MAX];
        let found = roster.sample(&mut cx.rng, &mut members, |slot| table.get(slot).state == State::Alive);
        if found == 0 || !cx.budgets.repair.spend(now, found as u32) {
            return;
        }
        self.is_doubtful = false;
        self.began_at = now;
        self.not_before = now + cx.params.probe_interval * SILENT_INTERVALS;
        for (index, slot) in members[..found].iter().enumerate() {
            let hello_nonce = cx.rng.next_u64().max(1);
            let (to, boot) = (table.addr(*slot), table.get(*slot).boot);
            self.asked.push(AskedMember { boot, hello_nonce, observed: None, reaches: None });
            cx.push(to_stranger(to, Message::Hello { nonce: hello_nonce }));
            let budget = cx.params.ack_ceiling;
            cx.push(table.outgoing(
                *slot,
                Message::PingRequest { target: LOCAL_SLOT, nonce: nonce::self_ping(index as u32), budget },
            ));
        }
    }

    /// Handles the answer of a member that was asked to ping this node.
    pub(crate) fn on_answer(
        &mut self,
        cx: &mut Context,
        table: &Table,
        sender: Sender,
        index: u32,
        answer: Result<(), NackReason>,
    ) {
        let reaches = match answer {
            Ok(()) => true,
            Err(NackReason::Silent | NackReason::Refused) => false,
            // The member does not know this instance yet, and has sent no ping.
            Err(NackReason::Unknown) => return,
        };
        match self.asked.get_mut(index as usize).filter(|asked| asked.boot == sender.boot) {
            Some(asked) => asked.reaches = Some(reaches),
            None => {
                cx.counters.late_answers += 1;
                return;
            }
        }
        self.conclude(cx, table, false);
    }

    /// Ends the check of this node's address if a member has reached this node, if all asked members have answered, or
    /// if the time for the check is over (`is_over`).
    fn conclude(&mut self, cx: &mut Context, table: &Table, is_over: bool) {
        debug_assert!(!self.asked.is_empty(), "a check is running");
        let now = cx.now();
        let asked = &self.asked;
        let is_reached = asked.iter().any(|asked| asked.reaches == Some(true));
        let is_complete = asked.iter().all(|asked| asked.reaches.is_some() && asked.observed.is_some());
        if !is_reached && !is_complete && !is_over {
            return;
        }
        let is_unreached = asked.iter().any(|asked| asked.reaches == Some(false));
        let seen = self.observed_addr();
        self.asked.clear();
        if is_reached || !is_unreached {
            // Either a member has reached this node, or no member has reported a failure, perhaps because this node is
            // cut off. Neither shows that the address is wrong.
            self.failed_checks = 0;
            return;
        }
        let failed = self.failed_checks.min(DOUBLINGS_MAX);
        self.failed_checks += 1;
        let addr = table.addr(LOCAL_SLOT);
        let elsewhere = seen.is_some_and(|(seen, _)| !is_same(seen, addr));
        let pause: Span = cx.params.probe_interval * (SILENT_INTERVALS << failed);
        self.not_before = now + pause;
        if failed == 0 && !elsewhere {
            // The pings may have been lost. Check once more before anything is reported.
            self.not_before = now + cx.params.probe_interval;
            self.is_doubtful = true;
            return;
        }
        let (seen, members) = seen.map_or((None, 0), |(seen, members)| (Some(seen), members));
        cx.notify(Notice::Unreachable { addr, seen, members });
    }
}

/// Whether two addresses are the same, even if one is an IPv4-mapped IPv6 address, or has an IPv6 scope.
fn is_same(a: SocketAddr, b: SocketAddr) -> bool {
    (a.ip().to_canonical(), a.port()) == (b.ip().to_canonical(), b.port())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::members::tests::{Fixture, addr, at, cookie};
    use crate::wire::SeedStatus;

    /// Lets one member answer a running check. Returns whether the operator is told.
    fn answer(checks: &mut ReachabilityChecks, fx: &mut Fixture, ping: Result<(), NackReason>, seen: u32) -> bool {
        let sender = fx.sender(1);
        let cookie = Cookie { observed: addr(seen), ..cookie(checks.asked[0].hello_nonce, SeedStatus::Joined) };
        assert!(checks.on_cookie(&mut fx.cx, &fx.table, sender, &cookie));
        checks.on_answer(&mut fx.cx, &fx.table, sender, 0, ping);
        fx.cx.notices.pop().is_some()
    }

    #[test]
    fn a_check_begins_after_ten_silent_intervals() {
        let (mut fx, mut checks) = (Fixture::new(Phase::Joined, 5), ReachabilityChecks::new(at(0)));
        let due = at(0) + fx.cx.params.probe_interval * SILENT_INTERVALS;
        for (now, messages) in [(due - Span::nanos(1), 0), (due, 2 * ASKED_MAX)] {
            fx.set_now(now);
            checks.review(&mut fx.cx, &fx.table, &fx.roster);
            assert_eq!(fx.sent().len(), messages);
        }
    }

    #[test]
    fn a_failure_is_reported_if_it_repeats_or_has_a_cause() {
        let cases = [
            (Ok(()), 7, &[false][..], "the ping has arrived"),
            (Err(NackReason::Unknown), 7, &[false], "the member has sent no ping"),
            (Err(NackReason::Silent), 7, &[true], "the member sees another address"),
            (Err(NackReason::Silent), 0, &[false, true], "the first ping may have been lost"),
        ];
        for (ping, seen, reports, why) in cases {
            let (mut fx, mut checks) = (Fixture::new(Phase::Joined, 1), ReachabilityChecks::new(at(0)));
            for is_reported in reports {
                fx.set_now(fx.cx.now() + fx.cx.params.probe_interval);
                checks.on_suspicion(&mut fx.cx, &fx.table, &fx.roster);
                assert_eq!(answer(&mut checks, &mut fx, ping, seen), *is_reported, "{why}");
            }
        }
    }
}
