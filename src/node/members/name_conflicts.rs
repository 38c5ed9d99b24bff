//! Resolves conflicts between two live nodes with the same name: one of them gives it up, and both report the conflict.

use core::net::SocketAddr;

use crate::event::Event;
use crate::id::{BootId, Incarnation};
use crate::membership::{JoinRefusal, LOCAL_SLOT, TargetKind};
use crate::node::context::Context;
use crate::node::members::{JoinStep, Members};
use crate::node::receive::Sender;
use crate::node::timers::Timer;
use crate::node::{Node, Phase};
use crate::wire::{Hello, SeedStatus};

impl Members {
    /// Returns a hello that contains this node's own incarnation and uptime. A hello for a lost member has no
    /// incarnation, and so does not claim this node's name: a namesake at that address may belong to another cluster.
    pub(in crate::node) fn own_hello(&self, cx: &Context, nonce: u64) -> Hello {
        let is_for = |kind| self.join.targets.iter().any(|target| target.nonce == nonce && target.kind == kind);
        let is_for_recalled = is_for(TargetKind::Recalled);
        let is_for_lost = is_for_recalled || is_for(TargetKind::Lost);
        Hello {
            nonce,
            incarnation: if is_for_lost { Incarnation::default() } else { self.table.get(LOCAL_SLOT).incarnation },
            uptime_ms: cx.uptime().as_millis(),
            joined: cx.phase == Phase::Joined || is_for_recalled,
        }
    }

    /// Reports that another live node uses this node's name, unless the last report was about the same instance of that
    /// node. Returns whether the conflict was reported now. `keeps_name` says whether this node keeps the name.
    fn report_conflict(&mut self, cx: &mut Context, sender: Sender, keeps_name: bool) -> bool {
        let before = self.join.reported_conflict.replace((sender.boot, keeps_name));
        let is_first = before.is_none_or(|(boot, _)| boot != sender.boot);
        if is_first {
            let ours = self.table.addr(LOCAL_SLOT);
            cx.emit(Event::NameConflict { name: cx.me.name, ours, theirs: sender.addr, kept: keeps_name });
        }
        is_first
    }

    /// Sends a hello to an address at which another instance with this node's name was seen alive. The answer decides
    /// which of the two keeps the name. If the hello is lost, the next claim about the other instance causes a new one.
    pub(in crate::node) fn challenge_namesake(&mut self, cx: &mut Context, boot: BootId, addr: SocketAddr) {
        if addr == self.table.addr(LOCAL_SLOT) {
            return;
        }
        self.join.namesake = Some((addr, boot));
        if self.join.targets.add(addr, TargetKind::Namesake).is_some() && cx.admit_stranger(addr) {
            self.send_hello(cx, addr);
        }
    }
}

impl Node {
    /// Handles a hello from a live node with this node's own name, and decides which of the two keeps it. Returns the
    /// status to answer with, or `None` for no answer.
    pub(in crate::node) fn on_hello_of_namesake(&mut self, sender: Sender, hello: &Hello) -> Option<SeedStatus> {
        if hello.joined && hello.incarnation == Incarnation::default() {
            return None;
        }
        let own = self.members.own_hello(&self.cx, hello.nonce);
        let keeps_name = own.outranks(self.cx.me.boot.as_u64(), hello, sender.boot.as_u64());
        let status = match self.cx.phase {
            Phase::Joined | Phase::Joining if keeps_name => SeedStatus::Taken,
            // The other node keeps the name. It concludes this from any status other than `Taken`.
            Phase::Joined | Phase::Joining => SeedStatus::Joining,
            Phase::Idle | Phase::Leaving | Phase::Left => return None,
        };
        let is_first = self.members.report_conflict(&mut self.cx, sender, keeps_name);
        if !keeps_name {
            self.give_up_name(sender.addr, is_first);
        }
        Some(status)
    }

    /// Handles the answer to a hello, if it comes from another node with this node's name.
    ///
    /// The uptime in a hello is that at the time of sending. So if two nodes were started at nearly the same time, each
    /// may find that it has run for longer, and answer that it keeps the name. In this case, the node with the smaller
    /// boot id keeps the name.
    pub(in crate::node) fn on_answer_of_namesake(&mut self, sender: Sender, status: SeedStatus) {
        let both_keep_name = self.members.join.reported_conflict == Some((sender.boot, true));
        let keeps_name = match status {
            SeedStatus::Taken => both_keep_name && self.cx.me.boot < sender.boot,
            SeedStatus::Joining | SeedStatus::Joined | SeedStatus::Full => true,
        };
        let is_first = self.members.report_conflict(&mut self.cx, sender, keeps_name);
        if !keeps_name {
            self.give_up_name(sender.addr, is_first);
        }
    }

    /// Gives up this node's name, because the other node takes precedence and keeps it.
    ///
    /// This node leaves the cluster without a farewell, because a farewell would report the name as left, and the name
    /// belongs to the other node now. Then it tries to join again, at long intervals.
    fn give_up_name(&mut self, by: SocketAddr, is_first: bool) {
        let now = self.cx.now;
        let was_member = self.cx.phase == Phase::Joined;
        if was_member {
            self.forget_all_members();
            self.cx.phase = Phase::Joining;
            self.members.join.started_at = now;
        }
        self.members.join.step = JoinStep::HELLOS;
        // This node may be copying the replicated state of others, and would become a member after that.
        self.states.drop_state_walk(&mut self.cx);
        self.members.join.namesake = None;
        // The earlier answers of the seeds are outdated. With them, this node might found a cluster of its own.
        self.members.join.targets.iter_mut().for_each(|target| target.answer = None);
        self.members.join.targets.add_name_holder(by);
        // This node continues to send hellos to the node that keeps the name, which refuses each of them. Report only
        // the first refusal.
        if is_first || was_member {
            self.cx.emit(Event::JoinRefused { reason: JoinRefusal::NameTaken, by });
        }
        self.members.send_hellos_rarely(&mut self.cx);
    }

    /// Removes all other members from the table, and resets this node's incarnation, so that it can join again.
    pub(in crate::node) fn forget_all_members(&mut self) {
        let now = self.cx.now;
        self.states.on_owner_forgotten(now, self.cx.me.id);
        for slot in 1..self.members.table.end() {
            if self.members.table.at(slot).is_some() {
                self.members.free_slot(&mut self.cx, slot);
                self.report_changes();
            }
        }
        debug_assert_eq!(self.members.table.len(), 1, "only this node is left");
        debug_assert_eq!(self.members.up_count(), 1);
        self.members.gossip.forget(LOCAL_SLOT);
        self.members.remove_from_fingerprint(now, LOCAL_SLOT);
        self.members.table.get_mut(LOCAL_SLOT).incarnation = Incarnation::default();
        self.members.unpushed = None;
        for timer in [Timer::Probe, Timer::Predecessor, Timer::Gossip, Timer::Settle, Timer::Reconnect] {
            self.cx.disarm(timer);
        }
        self.members.note_changed(LOCAL_SLOT);
    }
}
