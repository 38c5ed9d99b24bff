//! Tries to reach dead members, forgotten members and seeds, in turn. The attempts never end (rule R17 in
//! `docs/rules.md`). Their rate is low and does not depend on the size of the cluster.

use core::net::SocketAddr;

use crate::id::Incarnation;
use crate::membership::TargetKind;
use crate::node::Phase;
use crate::node::context::Context;
use crate::node::members::Members;
use crate::node::messages::Message;
use crate::node::outbox::{Outgoing, Receiver};
use crate::node::timers::Timer;
use crate::wire::{Profile, State};

/// A node regularly tries to reach missing nodes. While none is missing, or while the member table has no room for
/// another member, the interval between two attempts is this many times longer.
const IDLE_FACTOR: u32 = 8;

impl Members {
    /// Tries to reach one missing node: a dead member, a forgotten member or a seed.
    pub(in crate::node) fn on_reconnect_timer(&mut self, cx: &mut Context) {
        let now = cx.now;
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
            // No missing node was tried, or this node's table has no room for one. So try less often. When a member
            // goes down, the timer is set to an earlier time.
            cx.arm(Timer::Reconnect, now + wait * IDLE_FACTOR + jitter);
        }
    }

    /// Tries to reach the next dead member. Members that have left are skipped. Returns whether there was a dead one.
    ///
    /// Sends both a ping and a hello. The ping contains the claim that the member is dead, so that the member can
    /// refute the claim. If the member has restarted, it ignores the ping, which is for its former instance, but it
    /// answers the hello.
    fn retry_down_member(&mut self, cx: &mut Context) -> bool {
        let is_dead = |slot: &u32| self.table.get(*slot).state == State::Dead;
        let down = self.roster.down_len();
        let Some(slot) = (0..down).find_map(|_| self.roster.next_down().filter(is_dead)) else { return false };
        self.probe(cx, slot);
        let addr = self.table.addr(slot);
        self.send_hello_once(cx, addr);
        true
    }

    /// Sends a single hello to the address of a lost member. If the address is not a join target yet, it becomes one
    /// until the next call. Returns `false` if there is no room for another join target.
    fn send_hello_once(&mut self, cx: &mut Context, addr: SocketAddr) -> bool {
        self.join.targets.retain(|target| target.kind != TargetKind::Lost);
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

    /// Sends a forgotten member the claim that it is dead at the incarnation `floor`. This node does so when it
    /// receives a profile which says that the member is up at that incarnation or a lower one.
    ///
    /// The profile may be outdated, or may come from the other half of a partitioned cluster. The member may also have
    /// restarted, and joined through a seed that did not remember its generation. Only the member itself can show
    /// that it is alive. It then announces a higher incarnation, and all members accept it again.
    pub(in crate::node) fn send_death_notice(&mut self, cx: &mut Context, profile: &Profile<'_>, floor: Incarnation) {
        let now = cx.now;
        if cx.phase == Phase::Joined && cx.budgets.repair.spend(now, 1) {
            let message = Message::DeathNotice { subject: profile.claim.subject, at: floor };
            cx.push(Outgoing { to: profile.addr, receiver: Receiver::Stranger(Some(profile.boot)), message });
        }
    }

    /// Sends a hello to the next seed, unless the seed's address is that of a member that is up. Returns whether a
    /// hello was sent.
    fn retry_seed(&mut self, cx: &mut Context) -> bool {
        let now = cx.now;
        let Some(target) = self.join.targets.next_seed(now) else { return false };
        let addr = target.addr;
        let (table, roster) = (&self.table, &self.roster);
        let has_addr = |slot: &u32| roster.is_up(*slot) && table.addr(*slot) == addr;
        // First check the slot at which the seed was found last time. All members are searched only if the seed is new
        // or has moved.
        target.member = target.member.filter(has_addr).or_else(|| roster.up().iter().copied().find(has_addr));
        let is_known = target.member.is_some();
        if !is_known {
            self.send_hello(cx, addr);
        }
        !is_known
    }
}
