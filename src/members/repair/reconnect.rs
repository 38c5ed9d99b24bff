//! Tries to reach dead members, forgotten members and seeds, in turn. The attempts never end, so that partitions heal
//! (rule R17 in `CONTRIBUTING.md`). Their rate is low and does not depend on the size of the cluster.
//!
//! The members that have just died or left also get *greetings*: hellos to their addresses, with backoff. Such a member
//! may restart with itself as its only seed. It then founds an empty cluster, which must not pass for the real one.
//! Only its former peers can tell it that the cluster exists.
//!
//! A seed that restarts and founds a cluster relies on this: it gets several hellos a second, however long it has been
//! away.

use core::net::SocketAddr;

use arrayvec::ArrayVec;

use crate::bounded::MemberSlot;
use crate::context::{Context, Timer};
use crate::members::Members;
use crate::members::join::targets::{JoinTargets, TargetKind};
use crate::members::table::Table;
use crate::types::{Instant, NodeId, Phase, Rng, Span};

/// The reconnection interval is multiplied by this while no node is missing, or the member table is full.
const IDLE_FACTOR: u32 = 8;
/// A seed gets greetings if it has not answered for this many revive intervals. One that answers gets a hello at least that often.
const SILENT_AFTER: u32 = 10;

/// The kinds of missing nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Lost {
    /// A dead member, but none that has left. It gets a ping with the claim that it is dead, so that it can refute. If
    /// it has restarted, it ignores the ping, which is for its former instance. So it gets a hello too.
    Dead,
    /// A forgotten member. It gets a hello at its last address.
    Forgotten,
    /// A seed whose address is not that of a member that is up. It gets a hello.
    Seed,
}

/// The turns of the attempts to reach missing nodes. One attempt at a time is enough, even in large clusters. As soon as
/// one reaches the other half of a partitioned cluster, the two halves exchange their member lists.
#[derive(Debug, Default)]
pub(crate) struct Reconnect {
    attempts: u32,
}

impl Reconnect {
    /// Begins an attempt. Returns the kinds of nodes in the order in which it looks for one to reach.
    fn next_order(&mut self) -> [Lost; 3] {
        self.attempts = self.attempts.wrapping_add(1);
        let mut order = [Lost::Dead, Lost::Forgotten, Lost::Seed];
        order.rotate_left(self.attempts as usize % 3);
        order
    }

    /// Returns the time until the next attempt. It is long unless a node is missing for which the table has room
    /// (`is_useful`). When a member goes down, the timer is moved forward.
    fn pause(rng: &mut Rng, interval: Span, is_useful: bool) -> Span {
        let jitter = interval.permille(u64::from(rng.below(100)));
        if is_useful { interval + jitter } else { interval * IDLE_FACTOR + jitter }
    }
}

/// The maximum number of members that get frequent hellos just after they died or left. Others get only the regular
/// reconnection attempts.
const GREETINGS_MAX: usize = 4;
/// The interval between two hellos to a member that has gone is the time since it went, divided by this number.
const AGE_PART: u32 = 16;
/// The longest interval between two rounds of hellos to a seed, in hello intervals.
const SEED_INTERVAL_MAX: u32 = 2;
/// About this many members send a hello to an address in each round, so that a large cluster does not flood it.
const GREETERS: u32 = 3;

/// The id in the greeting of a seed at which no member is known.
const NO_MEMBER: NodeId = NodeId::from_u64(0);

/// The address of a member that has gone, and the times of the hellos to it.
#[derive(Clone, Copy, Debug)]
struct Greeting {
    /// The id of the member.
    id: NodeId,
    /// The last address of the member.
    addr: SocketAddr,
    /// The time at which the member has gone. `None` once a node of another cluster has answered at the address.
    since: Option<Instant>,
    /// The time of the next hello.
    due: Instant,
    /// The time of the last hello, if there was one.
    sent_at: Option<Instant>,
    /// Whether all members know that the member is down. Each of them then sends only a share of the hellos to it.
    is_shared: bool,
}

impl Greeting {
    /// Returns the time until the next hello, which is between `shortest` and `longest`.
    fn interval(&self, now: Instant, shortest: Span, longest: Span) -> Span {
        self.since.map_or(longest, |since| (now.since(since) / AGE_PART).max(shortest).min(longest))
    }
}

/// The addresses of members that have just died or left and get hellos, the oldest first.
#[derive(Debug, Default)]
pub struct Greetings(ArrayVec<Greeting, GREETINGS_MAX>);

impl Greetings {
    /// Begins to send hellos to the address of a member that has just died or left, in case it restarts.
    pub(crate) fn greet_gone(&mut self, cx: &mut Context, table: &Table, targets: &JoinTargets, slot: MemberSlot) {
        self.begin(cx, table, targets, slot, true);
    }

    /// Begins to send hellos to a member that is up, because another instance with its name has sent a datagram.
    pub(crate) fn greet_successor(&mut self, cx: &mut Context, table: &Table, targets: &JoinTargets, slot: MemberSlot) {
        if table.is_other_up(slot) && !self.has(table.addr(slot)) {
            self.begin(cx, table, targets, slot, false);
        }
    }

    /// Schedules hellos to a member, in place of any entry with the same member or address. A full list evicts the
    /// oldest entry that is not for a seed, or else the oldest of all.
    fn begin(&mut self, cx: &mut Context, table: &Table, targets: &JoinTargets, slot: MemberSlot, is_shared: bool) {
        if cx.phase() != Phase::Joined {
            return;
        }
        let (now, id, addr) = (cx.now(), table.get(slot).id, table.addr(slot));
        self.end(id, addr);
        if self.0.is_full() {
            self.0.remove(self.0.iter().position(|old| !targets.is_seed(old.addr)).unwrap_or(0));
        }
        debug_assert!(!self.has(addr), "each address is listed once");
        let due = if is_shared { now + cx.params.hello_interval } else { now };
        self.0.push(Greeting { id, addr, since: Some(now), due, sent_at: None, is_shared });
        cx.arm_earlier(Timer::Greet, due);
    }

    /// Begins to send hellos to a silent seed that this node has not seen go, if the list has room.
    fn greet_seed(&mut self, cx: &mut Context, addr: SocketAddr) {
        let now = cx.now();
        let greeting =
            Greeting { id: NO_MEMBER, addr, since: Some(now), due: now, sent_at: Some(now), is_shared: true };
        // It must not take the place of the latest member.
        if !self.has(addr) && self.0.try_insert(0, greeting).is_ok() {
            cx.arm_earlier(Timer::Greet, now);
        }
    }

    /// Stops the hellos of [`Self::greet_seed`], because some node has answered at the address.
    pub(crate) fn note_answer(&mut self, addr: SocketAddr) {
        self.0.retain(|old| old.id != NO_MEMBER || old.addr != addr);
    }

    /// Stops the hellos to a member that had gone, and to an address.
    pub(crate) fn end(&mut self, id: NodeId, addr: SocketAddr) {
        self.0.retain(|old| old.id != id && old.addr != addr);
    }

    /// Backs off to the longest interval for an address, because a node of another cluster has answered there.
    pub(crate) fn note_other_cluster(&mut self, addr: SocketAddr) {
        if let Some(greeting) = self.0.iter_mut().find(|greeting| greeting.addr == addr) {
            greeting.since = None;
        }
    }

    /// Returns the addresses, the oldest first.
    fn addrs(&self) -> ArrayVec<SocketAddr, GREETINGS_MAX> {
        self.0.iter().map(|greeting| greeting.addr).collect()
    }

    /// Returns the addresses at which no other cluster has answered, the oldest first.
    fn promising(&self) -> ArrayVec<SocketAddr, GREETINGS_MAX> {
        self.0.iter().filter(|greeting| greeting.since.is_some()).map(|greeting| greeting.addr).collect()
    }

    fn has(&self, addr: SocketAddr) -> bool {
        self.0.iter().any(|greeting| greeting.addr == addr)
    }

    /// Whether an address got a hello within the last `revive_interval`, so that it needs no other hello.
    fn was_greeted(&self, cx: &Context, addr: SocketAddr) -> bool {
        let is_recent = |at: Instant| cx.now().since(at) <= cx.params.revive_interval;
        self.0.iter().any(|greeting| greeting.addr == addr && greeting.sent_at.is_some_and(is_recent))
    }

    /// Returns whether an address gets a hello now, and plans its next turn. `up` members share the hellos. At the
    /// longest backoff, only seeds and the latest address stay in the list.
    fn take_turn(&mut self, cx: &mut Context, addr: SocketAddr, is_seed: bool, up: u32) -> bool {
        let Some(nth) = self.0.iter().position(|greeting| greeting.addr == addr) else { return false };
        let (now, longest, is_latest) = (cx.now(), cx.params.revive_interval, nth + 1 == self.0.len());
        let greeting = &mut self.0[nth];
        let interval = greeting.interval(now, cx.params.hello_interval, longest);
        let is_over = interval == longest && !is_seed && !is_latest;
        if cx.phase() != Phase::Joined || is_over {
            self.0.remove(nth);
            return false;
        }
        let mut sends = false;
        if greeting.due <= now {
            // A node that restarts and founds a cluster waits only so long to be found.
            let pause_max =
                if is_seed { cx.params.hello_interval * SEED_INTERVAL_MAX } else { cx.params.probe_interval };
            greeting.due = now + if greeting.since.is_some() { interval.min(pause_max) } else { interval };
            let is_overdue = greeting.sent_at.or(greeting.since).is_none_or(|at| greeting.due > at + longest);
            sends = !greeting.is_shared || is_seed && is_overdue || cx.rng.below(up) < GREETERS;
        }
        if sends {
            greeting.sent_at = Some(now);
        }
        cx.arm_earlier(Timer::Greet, greeting.due);
        sends
    }
}

impl Members {
    /// Sends the due hellos to members that have gone.
    pub(crate) fn on_greet_timer(&mut self, cx: &mut Context) {
        for addr in self.greetings.addrs() {
            if self.greetings.take_turn(cx, addr, self.join.targets.is_seed(addr), self.roster.up_count()) {
                self.join.allow_more_hellos();
                self.join.send_hello_to_lost(cx, addr);
            }
        }
    }

    /// Sends hellos at the shortest interval to all seeds and to the members that have just gone, until a member that
    /// is up has answered at each address, or for a few rounds.
    pub(crate) fn greet_all(&mut self, cx: &mut Context) {
        self.join.want_seeds_and(cx, &self.greetings.promising());
    }

    /// Tries to reach one missing node: a dead member, a forgotten member or a seed. Only a member does so: the hello
    /// of a joining node would ask whoever has the address now to found a cluster with it.
    pub(crate) fn on_reconnect_timer(&mut self, cx: &mut Context) {
        if cx.phase() != Phase::Joined {
            return;
        }
        self.join.allow_more_hellos();
        let tried = self.reconnect.next_order().into_iter().any(|lost| self.try_to_reach(cx, lost));
        let has_room = self.table.missing_capacity(0).is_none() || self.roster.down_len() > 0;
        cx.counters.revivals_tried += u64::from(tried);
        let pause = Reconnect::pause(&mut cx.rng, cx.params.revive_interval, tried && has_room);
        cx.arm(Timer::Reconnect, cx.now() + pause);
    }

    /// Tries to reach the next missing node of one kind. Returns whether there was one.
    fn try_to_reach(&mut self, cx: &mut Context, lost: Lost) -> bool {
        match lost {
            Lost::Dead => {
                let Some(slot) = self.roster.next_dead() else { return false };
                self.probe(cx, slot);
                self.send_hello_once(cx, self.table.addr(slot));
                true
            }
            Lost::Forgotten => self.former.next_forgotten().is_some_and(|known| self.send_hello_once(cx, known.addr)),
            Lost::Seed => {
                let Some(addr) = self.join.targets.next_missing_seed(cx.now(), &self.table, &self.roster) else {
                    return false;
                };
                if !self.greetings.was_greeted(cx, addr) {
                    self.join.send_hello(cx, addr);
                }
                let patience = cx.params.revive_interval * SILENT_AFTER;
                if self.join.targets.iter().any(|seed| seed.addr == addr && seed.is_unanswered(cx.now(), patience)) {
                    self.greetings.greet_seed(cx, addr);
                }
                true
            }
        }
    }

    /// Sends one hello to a dead or forgotten member, in place of the join targets of earlier calls. Skips an address
    /// that has just had a hello. Returns `false` if there is no room for another join target.
    fn send_hello_once(&mut self, cx: &mut Context, addr: SocketAddr) -> bool {
        let greeted = self.greetings.addrs();
        self.join.targets.retain(|target| target.kind != TargetKind::Lost || greeted.contains(&target.addr));
        self.greetings.was_greeted(cx, addr) || self.join.send_hello_to_lost(cx, addr)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::members::tests::{Fixture, addr, at};

    #[test]
    fn each_kind_comes_first_in_turn() {
        let mut reconnect = Reconnect::default();
        assert_eq!(
            [(); 4].map(|()| reconnect.next_order()[0]),
            [Lost::Forgotten, Lost::Seed, Lost::Dead, Lost::Forgotten]
        );
    }

    #[test]
    fn useless_attempts_are_rare() {
        for (is_useful, ms) in [(true, 1_000..1_100), (false, 8_000..8_100)] {
            assert!(ms.contains(&Reconnect::pause(&mut Rng::from_seed(1), Span::secs(1), is_useful).as_millis()));
        }
    }

    #[test]
    fn only_seeds_and_the_latest_member_are_greeted_for_ever() {
        let (mut fx, mut greetings, mut targets) =
            (Fixture::new(Phase::Joined, 5), Greetings::default(), JoinTargets::new(1));
        targets.add(addr(1), TargetKind::Seed);
        (1..=5).for_each(|n| greetings.greet_gone(&mut fx.cx, &fx.table, &targets, MemberSlot::new(n)));
        let (first, longest) = (fx.cx.params.hello_interval, fx.cx.params.revive_interval * AGE_PART);
        let cases = [
            (first.saturating_sub(Span::nanos(1)), &[][..], "the first hello is not due"),
            (first, &[1, 3, 4, 5], "the full list has kept its seed"),
            (longest, &[1, 5], "the backoff has reached its maximum"),
        ];
        for (after, greeted, why) in cases {
            fx.set_now(at(0) + after);
            let mut all = greetings.addrs();
            all.retain(|to| greetings.take_turn(&mut fx.cx, *to, targets.is_seed(*to), 1));
            assert!(all.into_iter().eq(greeted.iter().copied().map(addr)), "{why}");
        }
    }
}
