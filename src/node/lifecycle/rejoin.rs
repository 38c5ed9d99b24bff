//! Leaves and joins again, after a lost name conflict or because the member tables of the others are full.

use core::net::SocketAddr;

use crate::bounded::MemberSlot;
use crate::context::{Sender, Timer};
use crate::events::{Event, JoinRefusal, Notice};
use crate::members::away::missing::Departure;
use crate::members::names::{self, Namesake};
use crate::node::Node;
use crate::types::Phase;
use crate::wire::{Cookie, Hello, SeedStatus};

/// The part of the budget of a step that freeing one slot takes.
const FREEING_COST: u32 = 16;

impl Node {
    /// Handles a hello from a live node with this node's own name, and decides which of the two keeps it. Returns the
    /// status to answer with, or `None` for no answer.
    pub(super) fn on_hello_of_namesake(&mut self, sender: Sender, hello: &Hello) -> Option<SeedStatus> {
        if hello.is_search() {
            return None;
        }
        let uptime_ms = self.members.join.names.own_rank(&self.cx);
        let own = Hello { uptime_ms, joined: self.cx.phase() == Phase::Joined, ..*hello };
        let their_uptime = names::uptime_in(hello.uptime_ms);
        if own.joined && hello.joined && their_uptime.is_none() {
            // Only ranks decide between two members, and this hello was meant for any node.
            let next = self.members.join.names.challenge(Namesake { addr: sender.addr, boot: sender.boot });
            self.members.defend_name(&mut self.cx, next);
            return None;
        }
        let keeps_name = own.outranks(self.cx.me.boot.as_u64(), hello, sender.boot.as_u64());
        let status = match self.cx.phase() {
            Phase::Joined | Phase::Joining if keeps_name => SeedStatus::Taken,
            // The other node keeps the name. It concludes this from any status other than `Taken`.
            Phase::Joined | Phase::Joining => SeedStatus::Joining,
            Phase::Idle | Phase::Leaving | Phase::Left => return None,
        };
        self.members.join.names.note_hello(self.cx.now(), sender.boot, keeps_name && own.joined == hello.joined);
        self.end_conflict(sender, keeps_name, self.is_clearly_older(their_uptime.unwrap_or(hello.uptime_ms)));
        // No fingerprint would show which of the two a member holds, if both have had the same generation.
        let generation = self.me().incarnation.generation();
        if self.cx.phase() == Phase::Joined && hello.joined && hello.incarnation.generation() == generation {
            self.members.raise_above_generation(&mut self.cx, generation);
        }
        Some(status)
    }

    /// Handles the answer to a hello, if it comes from another node with this node's name.
    ///
    /// A hello carries the uptime at the time of sending. So two nodes that started almost together may each claim to
    /// be older, and keep the name. The smaller boot id then wins.
    pub(super) fn on_answer_of_namesake(&mut self, sender: Sender, cookie: &Cookie) {
        let both_keep_name = self.members.join.names.may_tie_with(&self.cx, sender.boot);
        let keeps_name = match cookie.status {
            SeedStatus::Taken => both_keep_name && self.cx.me.boot < sender.boot,
            SeedStatus::Joining | SeedStatus::Joined | SeedStatus::Full => true,
        };
        if cookie.status != SeedStatus::Taken || !self.appeal(sender) {
            self.end_conflict(sender, keeps_name, self.is_clearly_older(cookie.uptime_ms));
        }
    }

    /// Challenges a namesake before this node gives its name up. Returns `false` if it has done so already.
    fn appeal(&mut self, sender: Sender) -> bool {
        let Some(next) = self.members.join.names.appeal(&self.cx, &self.members.table, sender) else { return false };
        self.members.defend_name(&mut self.cx, next);
        true
    }

    /// Continues the wait for the answer of a namesake.
    pub(crate) fn on_contest_timer(&mut self) {
        let next = self.members.join.names.on_timer(&mut self.cx, &self.members.table);
        self.members.defend_name(&mut self.cx, next);
    }

    /// Whether this node has run for longer than a process with this uptime, by more than a datagram can travel.
    fn is_clearly_older(&self, uptime_ms: u64) -> bool {
        self.cx.uptime().as_millis() > uptime_ms.saturating_add(self.cx.params.ack_ceiling.as_millis())
    }

    /// Reports the result of a name conflict, and acts on it. `is_newer` says whether the other process has started
    /// after this one.
    fn end_conflict(&mut self, sender: Sender, keeps_name: bool, is_newer: bool) {
        let is_first = self.members.join.names.report_conflict(&mut self.cx, &self.members.table, sender, keeps_name);
        if keeps_name {
            let next = self.members.join.names.win(&self.cx, &self.members.table, sender.boot.short());
            return self.members.defend_name(&mut self.cx, next);
        }
        // An heir loses only if it was replaced in turn.
        let is_replaced = is_newer || self.members.join.names.rank.is_heir(self.cx.now());
        if is_replaced && self.cx.phase() == Phase::Joined {
            self.cx.notify(Notice::Replaced { by: sender.addr });
        }
        self.give_up_name(sender.addr, is_first);
    }

    /// Gives up this node's name, because the other node takes precedence and keeps it.
    ///
    /// This node sends no leave message, which would mark the winner's name as left. It then retries joining at long
    /// intervals.
    fn give_up_name(&mut self, by: SocketAddr, is_first: bool) {
        let now = self.cx.now();
        let was_member = self.cx.phase() == Phase::Joined;
        if was_member {
            self.forget_all_members();
            self.members.set_phase(&mut self.cx, Phase::Joining);
        }
        self.members.join.give_up_name(by, was_member.then_some(now));
        // This node may be copying the replicated state of others, and would become a member after that.
        self.states.drop_state_walk(&mut self.cx);
        // This node continues to send hellos to the node that keeps the name, which refuses each of them. Report only
        // the first refusal.
        if is_first {
            self.cx.emit(Event::JoinRefused { reason: JoinRefusal::NameTaken, by });
        }
        self.members.join.send_hellos_rarely(&mut self.cx);
    }

    /// Resets this node's incarnation, and begins to remove all other members from the table, so that it can join again.
    fn forget_all_members(&mut self) {
        let me = self.cx.me.id;
        self.states.emit_owner_changed(&mut self.cx, me, None);
        self.states.on_owner_forgotten(&mut self.cx, me);
        self.empty_table_from(MemberSlot::FIRST.next());
        self.members.reset_own_entry(&mut self.cx);
    }

    /// Frees the next slots of the member table. Until all are free, this node takes no datagram and runs no timer, so
    /// that the remaining members cause no events. The next step is due at once.
    pub(crate) fn empty_table_from(&mut self, first: MemberSlot) {
        let (now, mut budget) = (self.cx.now(), self.states.jobs.step());
        self.emptying = None;
        for slot in self.members.table.used_slots(first) {
            if !budget.take(FREEING_COST) {
                self.emptying = Some(slot);
                return self.cx.arm(Timer::Emptying, now);
            }
            if let Some(member) = self.members.table.at(slot) {
                if self.members.is_reachable(slot) {
                    self.members.missing.note_down(now, Departure::missing(member.id, member.incarnation));
                }
                self.members.free_slot(&mut self.cx, slot);
                self.report_changes();
            }
        }
    }

    /// Checks whether the other members have room for this node in their tables. If in doubt, asks a few of them, and
    /// leaves if most have no room. Once this node has left for that reason, begins to join again.
    pub(crate) fn on_admission_timer(&mut self) {
        match self.cx.phase() {
            Phase::Joined => {}
            // This node has finished leaving, which it began because the others had no slot for it.
            Phase::Leaving => {
                self.rejoin_after_refusal();
                return;
            }
            Phase::Idle | Phase::Joining | Phase::Left => return,
        }
        self.members.check_admission(&mut self.cx);
    }

    /// Forgets the cluster that this node has left because there was no slot for it, and begins to join again.
    fn rejoin_after_refusal(&mut self) {
        let Some(by) = self.members.admission.end_refused_membership(&mut self.cx) else { return };
        self.forget_all_members();
        self.members.join_after_refusal(&mut self.cx, by);
    }
}
