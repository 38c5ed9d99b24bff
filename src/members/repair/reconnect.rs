//! Tries to reach dead members, forgotten members and seeds, in turn. The attempts never end, so that partitions heal
//! (rule R17 in `docs/rules.md`). Their rate is low and does not depend on the size of the cluster.
//!
//! The members that went down last also get [greetings](super::greetings). A seed that restarts and founds a cluster
//! relies on this: it gets a hello in every `revive_interval`, however long it has been away.

use core::net::SocketAddr;

use super::greetings::Greeting;
use crate::bounded::MemberSlot;
use crate::context::{Context, Message, Outgoing, Receiver, Timer};
use crate::members::Members;
use crate::members::join::targets::TargetKind;
use crate::types::{Incarnation, Phase};
use crate::wire::{Profile, State};

/// The reconnection interval is multiplied by this while no node is missing, or the member table is full.
const IDLE_FACTOR: u32 = 8;
/// About this many members send a hello to an address in each round, so that a large cluster does not flood it.
const GREETERS: u32 = 3;

impl Members {
    /// Begins to send hellos to the address of a member that has just died or left, in case it restarts.
    pub(in crate::members) fn greet_gone_member(&mut self, cx: &mut Context, slot: MemberSlot) {
        self.begin_greeting(cx, slot, true);
    }

    /// Begins to send hellos to a member that is up, because another instance with its name has sent a datagram.
    pub(in crate::members) fn greet_successor(&mut self, cx: &mut Context, slot: MemberSlot) {
        if self.roster.is_up(slot) && self.greetings.at(self.table.addr(slot)).is_none() {
            self.begin_greeting(cx, slot, false);
        }
    }

    fn begin_greeting(&mut self, cx: &mut Context, slot: MemberSlot, is_shared: bool) {
        let now = cx.now();
        if cx.phase() != Phase::Joined {
            return;
        }
        let (id, addr) = (self.table.get(slot).id, self.table.addr(slot));
        let due = if is_shared { now + cx.params.hello_interval } else { now };
        let greeting = Greeting { id, addr, since: Some(now), due, sent_at: None, is_shared };
        self.greetings.begin(greeting, |addr| self.join.targets.is_seed(addr));
        cx.arm_earlier(Timer::Greet, due);
    }

    /// Sends the due hellos to members that have gone. At the longest backoff, only seeds and the latest one get more.
    pub(crate) fn on_greet_timer(&mut self, cx: &mut Context) {
        let (now, longest) = (cx.now(), cx.params.revive_interval);
        let all = self.greetings.all();
        for (nth, mut greeting) in all.iter().copied().enumerate() {
            let is_seed = self.join.targets.is_seed(greeting.addr);
            let interval = greeting.interval(now, (cx.params.hello_interval, longest));
            if cx.phase() != Phase::Joined || interval == longest && !is_seed && nth + 1 < all.len() {
                self.greetings.end(greeting.id, greeting.addr);
                continue;
            }
            if greeting.due <= now {
                greeting.due = now + interval;
                let is_overdue = greeting.sent_at.or(greeting.since).is_none_or(|at| greeting.due > at + longest);
                if !greeting.is_shared || is_seed && is_overdue || cx.rng.below(self.roster.up_count()) < GREETERS {
                    greeting.sent_at = Some(now);
                    self.allow_more_hellos();
                    self.send_hello_to_lost(cx, greeting.addr);
                }
                if let Some(stored) = self.greetings.at(greeting.addr) {
                    *stored = greeting;
                }
            }
            cx.arm_earlier(Timer::Greet, greeting.due);
        }
    }

    /// Sends hellos at the shortest interval to all seeds and to the members that have just gone, until a member that
    /// is up has answered at each address, or for a few rounds.
    pub(crate) fn greet_all(&mut self, cx: &mut Context) {
        let greetings = self.greetings.all();
        let is_greeted = |addr| greetings.iter().any(|greeting| greeting.addr == addr && greeting.since.is_some());
        for greeting in greetings.iter().filter(|greeting| is_greeted(greeting.addr)) {
            self.join.targets.add(greeting.addr, TargetKind::Lost);
        }
        for target in self.join.targets.iter_mut() {
            target.wanted =
                !target.leads_back_directly() && (target.kind == TargetKind::Seed || is_greeted(target.addr));
        }
        self.join.hello_rounds = 0;
        self.send_hellos_to_wanted(cx);
    }

    /// Whether an address got a hello within the last `revive_interval`, so that it needs no other hello.
    fn was_greeted(&mut self, cx: &Context, addr: SocketAddr) -> bool {
        let sent_at = self.greetings.at(addr).and_then(|greeting| greeting.sent_at);
        sent_at.is_some_and(|at| cx.now().since(at) <= cx.params.revive_interval)
    }

    /// Tries to reach one missing node: a dead member, a forgotten member or a seed.
    pub(crate) fn on_reconnect_timer(&mut self, cx: &mut Context) {
        let now = cx.now();
        self.reconnect_attempts = self.reconnect_attempts.wrapping_add(1);
        self.allow_more_hellos();
        let tried = match self.reconnect_attempts % 3 {
            0 => self.retry_down_member(cx) || self.retry_forgotten_member(cx) || self.retry_seed(cx),
            1 => self.retry_forgotten_member(cx) || self.retry_seed(cx) || self.retry_down_member(cx),
            2.. => self.retry_seed(cx) || self.retry_down_member(cx) || self.retry_forgotten_member(cx),
        };
        // One attempt at a time is enough, even in large clusters. As soon as one attempt reaches the other half of a
        // partitioned cluster, the two halves exchange their member lists.
        let wait = cx.params.revive_interval;
        let jitter = wait.permille(u64::from(cx.rng.below(100)));
        let has_room = self.table.missing_capacity(0).is_none() || self.roster.down_len() > 0;
        cx.counters.revivals_tried += u64::from(tried);
        if tried && has_room {
            cx.arm(Timer::Reconnect, now + wait + jitter);
        } else {
            // Nothing to try, or no room in the table: back off. When a member goes down, the timer is moved forward.
            cx.arm(Timer::Reconnect, now + wait * IDLE_FACTOR + jitter);
        }
    }

    /// Tries to reach the next dead member. Members that have left are skipped. Returns whether there was a dead one.
    ///
    /// Sends both a ping and a hello. The ping contains the claim that the member is dead, so that the member can
    /// refute the claim. If the member has restarted, it ignores the ping, which is for its former instance, but it
    /// answers the hello.
    fn retry_down_member(&mut self, cx: &mut Context) -> bool {
        let is_dead = |slot: &MemberSlot| self.table.get(*slot).state == State::Dead;
        let down = self.roster.down_len();
        let Some(slot) = (0..down).find_map(|_| self.roster.next_down().filter(is_dead)) else { return false };
        self.probe(cx, slot);
        let addr = self.table.addr(slot);
        self.send_hello_once(cx, addr);
        true
    }

    /// Sends one hello to a dead or forgotten member, in place of the join targets of earlier calls. Skips an address
    /// that has just had a hello. Returns `false` if there is no room for another join target.
    fn send_hello_once(&mut self, cx: &mut Context, addr: SocketAddr) -> bool {
        let greetings = self.greetings.all();
        let is_greeted = |addr| greetings.iter().any(|greeting| greeting.addr == addr);
        self.join.targets.retain(|target| target.kind != TargetKind::Lost || is_greeted(target.addr));
        self.was_greeted(cx, addr) || self.send_hello_to_lost(cx, addr)
    }

    /// Makes the address of a lost member a join target, and sends it a hello. Returns `false` if there is no room.
    fn send_hello_to_lost(&mut self, cx: &mut Context, addr: SocketAddr) -> bool {
        let found = self.join.targets.add(addr, TargetKind::Lost).is_some();
        if found {
            self.send_hello(cx, addr);
        }
        found
    }

    /// Sends a hello to the last address of a forgotten member.
    fn retry_forgotten_member(&mut self, cx: &mut Context) -> bool {
        let Some(entry) = self.forgotten.next() else { return false };
        self.send_hello_once(cx, entry.addr)
    }

    /// Tells a forgotten member that it is dead at the incarnation `floor`, after a profile has claimed that it is up
    /// at that incarnation or a lower one.
    ///
    /// The profile may be outdated, or may come from the other half of a partitioned cluster. The member may also have
    /// restarted, and joined through a seed that did not remember its generation. Only the member itself can show
    /// that it is alive. It then announces a higher incarnation, and all members accept it again.
    pub(in crate::members) fn send_death_notice(
        &mut self,
        cx: &mut Context,
        profile: &Profile<'_>,
        floor: Incarnation,
    ) {
        let now = cx.now();
        if cx.phase() == Phase::Joined && cx.budgets.repair.spend(now, 1) {
            let message = Message::DeathNotice { subject: profile.claim.subject, at: floor };
            cx.push(Outgoing { to: profile.addr, receiver: Receiver::Stranger(Some(profile.boot)), message });
        }
    }

    /// Sends a hello to the next seed, unless the seed's address is that of a member that is up. Returns whether a
    /// hello was sent.
    fn retry_seed(&mut self, cx: &mut Context) -> bool {
        let now = cx.now();
        let Some(target) = self.join.targets.next_seed(now) else { return false };
        let addr = target.addr;
        let (table, roster) = (&self.table, &self.roster);
        let has_addr = |slot: &MemberSlot| roster.is_up(*slot) && table.addr(*slot) == addr;
        // Try the cached slot first. All members are searched only if the seed is new or has moved.
        target.member = target.member.filter(has_addr).or_else(|| roster.up().iter().copied().find(has_addr));
        let is_known = target.member.is_some();
        if !is_known && !self.was_greeted(cx, addr) {
            self.send_hello(cx, addr);
        }
        !is_known
    }
}
