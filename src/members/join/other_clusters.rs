//! Keeps two clusters with the same label apart when a node of one has the address of a *lost* (dead or forgotten)
//! member of the other.
//!
//! Only a seed may be an unknown node. At any other address one rule holds: one of the two nodes must remember the
//! process of the other, or an earlier one that had its name in the same cluster. Names, addresses and generations prove
//! nothing, since a host keeps them when it is moved. A node that has founded a cluster and is still alone has nothing to
//! keep apart, and is accepted in place of the lost member with its name and address.
//!
//! The answer to a hello shows what its sender remembers. A node that remembers nothing of a searching member answers
//! with a hello of its own, and so learns what that member remembers.

use core::net::SocketAddr;

use super::targets::TargetKind;
use crate::context::{Context, Message, Sender};
use crate::members::Members;
use crate::members::table::{LOCAL_SLOT, to_stranger};
use crate::types::{BootId, DropReason, NodeId, Phase};
use crate::wire::{Cookie, Held, Section, Sections, SeedStatus};

impl Members {
    /// Whether to drop a datagram from an unknown process, because another cluster may have taken over the address of a
    /// dead or forgotten member. `is_bound` says whether the datagram names this node as its receiver.
    pub(in crate::members) fn may_be_of_other_cluster(
        &mut self,
        cx: &mut Context,
        sender: &Sender,
        is_bound: bool,
        sections: Sections<'_>,
    ) -> bool {
        sections.into_iter().any(|section| match section {
            Section::Cookie(raw) => raw.get().is_some_and(|cookie| !self.accepts_cookie(cx, sender, &cookie)),
            Section::Profiles(profiles) if !is_bound => {
                profiles.into_iter().any(|own| self.refuses_introduction(cx, sender.id, own.addr))
            }
            _ => false,
        })
    }

    /// Whether this node answers with a cookie if a non-member searches for a lost member at its address.
    pub(crate) fn answers_search(&self, cx: &Context, sender: &Sender) -> bool {
        let is_lone_founder = || cx.phase() == Phase::Joined && self.known_count() == 1 && !self.has_seed_answered();
        !self.awaits_seeds(cx) && (self.last_addr(sender.id).is_some() || is_lone_founder())
    }

    /// Handles a search that gets no cookie. A member sends a hello in return, whose nonce is the cookie that the sender
    /// would have got. So it needs no join target.
    pub(crate) fn question_searcher(&mut self, cx: &mut Context, sender: &Sender) -> Result<(), DropReason> {
        match cx.phase() {
            Phase::Joined if cx.admit_stranger(sender.addr) => {
                let message = Message::Hello { nonce: self.join.cookies.make(cx.now(), sender.addr, sender.boot) };
                let is_queued = cx.push_answer(to_stranger(sender.addr, message));
                if is_queued { Ok(()) } else { Err(DropReason::NoRoom) }
            }
            Phase::Joined => Err(DropReason::OverBudget),
            Phase::Joining => {
                self.note_greeter(cx, sender.addr);
                Ok(())
            }
            Phase::Idle | Phase::Leaving | Phase::Left => Err(DropReason::NotRunning),
        }
    }

    /// Whether a cookie answers a hello of [`Self::question_searcher`].
    pub(super) fn is_from_searcher(&self, cx: &Context, sender: &Sender, cookie: &Cookie) -> bool {
        self.join.cookies.check(cx.now(), sender.addr, sender.boot, cookie.nonce)
    }

    /// Handles a member's hello to this joining node. Once the seeds have had their time, the member becomes a join
    /// target, so that a node can rejoin while its seeds are down.
    pub(super) fn note_greeter(&mut self, cx: &Context, addr: SocketAddr) {
        let is_new = !self.join.targets.iter().any(|target| target.addr == addr);
        let has_room = !self.join.targets.iter().any(|target| target.kind == TargetKind::Greeter);
        let has_waited = cx.now().since(self.join.started_at) >= cx.params.cold_start_wait && !self.awaits_seeds(cx);
        if is_new && has_room && has_waited {
            self.join.targets.add(addr, TargetKind::Greeter);
        }
    }

    /// Whether the node that has answered a hello may be trusted to be of this cluster: it is a seed, a fellow joiner,
    /// or a former member.
    fn accepts_cookie(&mut self, cx: &mut Context, sender: &Sender, cookie: &Cookie) -> bool {
        let is_this_node = |boot: BootId| boot == cx.me.boot || self.join.predecessors.contains(boot.short());
        let knows_this_node = cookie.held.is_some_and(|held| is_this_node(held.boot));
        let is_known = self.forgotten.get(sender.id).is_some_and(|entry| entry.boot == sender.boot)
            || self.recall.get(sender.id).is_some_and(|known| known.boot == sender.boot);
        if knows_this_node || is_known {
            return true;
        }
        let Some(target) = self.join.targets.by_nonce(cookie.nonce).copied() else {
            return cx.phase() == Phase::Joining;
        };
        match target.kind {
            TargetKind::Seed => !target.is_name_holder || sender.id == cx.me.id,
            TargetKind::Joiner => target.joiner == Some(sender.boot),
            TargetKind::Greeter => cookie.held.is_some_and(|held| held.addr == Some(self.table.addr(LOCAL_SLOT))),
            TargetKind::Namesake => sender.id == cx.me.id,
            TargetKind::Lost | TargetKind::Recalled => self.accepts_founder(sender, target.addr, cookie),
        }
    }

    /// Whether the node that has answered at `addr` is a lost member that has restarted, founded a cluster, and is still
    /// alone. If it remembers this node's name at another address, it has been in another cluster.
    fn accepts_founder(&mut self, sender: &Sender, addr: SocketAddr, cookie: &Cookie) -> bool {
        if cookie.status == SeedStatus::Joining {
            return false;
        }
        let is_namesake = |held: Held| held.boot != Held::NO_BOOT && held.addr != Some(self.table.addr(LOCAL_SLOT));
        if cookie.members <= 1 && self.last_addr(sender.id) == Some(addr) && !cookie.held.is_some_and(is_namesake) {
            return true;
        }
        self.greetings.note_other_cluster(addr);
        false
    }

    /// Whether the sender is neither a seed, nor has the name of a current or former member.
    pub(in crate::members) fn is_unrelated(&self, sender: &Sender) -> bool {
        !self.join.targets.is_seed(sender.addr) && self.last_addr(sender.id).is_none()
    }

    /// Returns the last address of a member, even if it is forgotten.
    fn last_addr(&self, id: NodeId) -> Option<SocketAddr> {
        let held = self.table.find(id).map(|slot| self.table.addr(slot));
        held.or_else(|| self.forgotten.get(id).map(|entry| entry.addr))
            .or_else(|| self.recall.get(id).map(|known| known.addr))
    }

    /// Whether to reject an introduction of `id` at `addr`, because this node knows of another instance at that address,
    /// even a forgotten one. The introduction then only answers a datagram for that instance. If the names match, sends a hello to check further.
    fn refuses_introduction(&mut self, cx: &mut Context, id: NodeId, addr: SocketAddr) -> bool {
        if let Some(slot) = self.table.find(id).filter(|slot| *slot != LOCAL_SLOT && self.table.addr(*slot) == addr) {
            self.greetings.greet_successor(cx, &self.table, &self.join.targets, slot);
        }
        self.last_addr(id) == Some(addr) || self.table.has_addr(addr)
    }
}
