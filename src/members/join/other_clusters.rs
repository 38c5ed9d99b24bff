//! Keeps two clusters with the same label from merging when a node of one takes over the address of a *lost* (dead or
//! forgotten) member of the other.
//!
//! Only a seed may be an unknown node. At any other address, a node must show that it has belonged to this cluster: it
//! knows this node's current or an earlier instance, or this node knows its instance.
//!
//! The exception is a *successor*: a new instance with the lost member's name and address. It is accepted if it is
//! alone, or has a higher generation, which shows that it joined through a member that remembered the lost one.
//!
//! Conversely, a joining node accepts an unsolicited hello only from a member that remembers its name and address.

use core::net::SocketAddr;

use arrayvec::ArrayVec;

use super::targets::TargetKind;
use crate::context::{Context, Message, Outgoing, Sender};
use crate::members::Members;
use crate::members::table::LOCAL_SLOT;
use crate::types::{BootId, Incarnation, NodeId, Phase};
use crate::wire::{Cookie, Section, Sections, SeedStatus};

/// The maximum number of dead or forgotten members whose name and address are remembered as taken by another cluster.
const FOREIGN_MAX: usize = 32;

/// The findings about new processes that use the name and address of a dead or forgotten member.
#[derive(Debug, Default)]
pub(crate) struct Successors {
    /// The last process that has proven to be a restart of a dead or forgotten member, by its higher generation.
    verified: Option<BootId>,
    /// The dead or forgotten members whose name and address were seen in another cluster, oldest first. Restarts there
    /// raise the generation too, so a higher generation proves nothing for them.
    foreign: ArrayVec<NodeId, FOREIGN_MAX>,
}

impl Successors {
    fn note_foreign(&mut self, id: NodeId) {
        self.forget(id);
        if self.foreign.is_full() {
            self.foreign.remove(0);
        }
        self.foreign.push(id);
    }

    /// Forgets that another cluster was seen using a member's name and address, because the member is up again.
    pub(in crate::members) fn forget(&mut self, id: NodeId) {
        self.foreign.retain(|other| *other != id);
    }
}

/// Returns the nonce for page requests that only read the generation of a process at a dead member's address. The nonce
/// is constant, so that even a late page is recognized, and is not applied to the table.
const fn verifying_nonce(cx: &Context) -> u64 {
    !cx.me.get().boot.as_u64()
}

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
            Section::Page(raw) if raw.nonce.get() == verifying_nonce(cx) => {
                self.verify_successor(cx, sender, sections);
                true
            }
            Section::Profiles(profiles) if !is_bound => {
                profiles.into_iter().any(|own| self.refuses_introduction(cx, sender.id, own.addr))
            }
            _ => false,
        })
    }

    /// Handles a member's hello to this joining node. After `cold_start_wait`, the member becomes a join target, so
    /// that a node can rejoin while its seeds are down.
    pub(super) fn note_greeter(&mut self, cx: &Context, addr: SocketAddr) {
        let is_new = !self.join.targets.iter().any(|target| target.addr == addr);
        let has_room = !self.join.targets.iter().any(|target| target.kind == TargetKind::Greeter);
        if is_new && has_room && cx.now().since(self.join.started_at) >= cx.params.cold_start_wait {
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
            TargetKind::Lost | TargetKind::Recalled => self.accepts_successor(cx, sender, target.addr, cookie),
        }
    }

    /// Whether the node that has answered at `addr`, the address of a dead or forgotten member, counts as a restart of
    /// that member. If that depends on its generation, requests the page of the member list that contains its profile.
    fn accepts_successor(&mut self, cx: &mut Context, sender: &Sender, addr: SocketAddr, cookie: &Cookie) -> bool {
        let is_successor = self.last_seen(sender.id).is_some_and(|(_, last_addr)| last_addr == addr);
        let own_addr = self.table.addr(LOCAL_SLOT);
        if is_successor && cookie.held.is_some_and(|held| held.state.is_up() && held.addr != Some(own_addr)) {
            // The sender's cluster has another member with this node's name.
            self.join.successors.note_foreign(sender.id);
        }
        if !is_successor || self.join.successors.foreign.contains(&sender.id) {
            if let Some(greeting) = self.greetings.at(addr) {
                greeting.since = None;
            }
            return false;
        }
        let counts = cookie.members <= 1 || self.join.successors.verified == Some(sender.boot);
        if !counts && cookie.status == SeedStatus::Joined && cx.admit_stranger(sender.addr) {
            let (nonce, cursor) = (verifying_nonce(cx), (sender.id.as_u64() >> 32) as u32);
            let message = Message::PageRequest { nonce, cookie: cookie.cookie, cursor, pages: 1 };
            cx.push(Outgoing { to: sender.addr, receiver: sender.receiver(), message });
        }
        counts
    }

    /// Checks that the sender is a restart of a dead or forgotten member: its page of the member list must show a
    /// higher generation. If so, sends it another hello.
    fn verify_successor(&mut self, cx: &mut Context, sender: &Sender, sections: Sections<'_>) {
        let Some((last, addr)) = self.last_seen(sender.id) else { return };
        for section in sections {
            let Section::Profiles(profiles) = section else { continue };
            match profiles.into_iter().find(|profile| profile.claim.subject == sender.id) {
                Some(own) if own.claim.incarnation.generation() > last.generation() => {
                    self.join.successors.verified = Some(sender.boot);
                    self.send_hello(cx, addr);
                }
                Some(_) => self.join.successors.note_foreign(sender.id),
                None => {}
            }
        }
    }

    /// Whether the sender is neither a seed, nor has the name of a current or former member.
    pub(in crate::members) fn is_unrelated(&self, sender: &Sender) -> bool {
        let is_seed =
            self.join.targets.iter().any(|target| target.kind == TargetKind::Seed && target.addr == sender.addr);
        !is_seed && self.last_seen(sender.id).is_none()
    }

    /// Returns the last incarnation and address of a member, even if it is forgotten.
    fn last_seen(&self, id: NodeId) -> Option<(Incarnation, SocketAddr)> {
        let held = self.table.find(id).map(|slot| (self.table.get(slot).incarnation, self.table.addr(slot)));
        held.or_else(|| self.forgotten.get(id).map(|entry| (entry.floor, entry.addr)))
            .or_else(|| self.recall.get(id).map(|known| (known.incarnation, known.addr)))
    }

    /// Whether to reject an introduction of `id` at `addr`, because the table has another instance at that address. The
    /// introduction then only answers a datagram for that instance. If the names match, sends a hello to check further.
    fn refuses_introduction(&mut self, cx: &mut Context, id: NodeId, addr: SocketAddr) -> bool {
        if let Some(slot) = self.table.find(id).filter(|slot| *slot != LOCAL_SLOT && self.table.addr(*slot) == addr) {
            self.greet_successor(cx, slot);
        }
        self.table.slots().any(|slot| self.table.addr(slot) == addr)
    }
}
