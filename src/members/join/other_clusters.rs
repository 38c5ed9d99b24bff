//! Keeps clusters with the same label apart when a node of one gets the address of a lost member of the other.
//!
//! Only a seed may lead to strangers. At any other address, a node must show that it has belonged to this cluster: it
//! knows this instance of this node or its predecessor, or this node knows its instance. If neither does, it may be the *successor* of the
//! lost member: a new instance with its name at its address. A successor counts if it is alone, or if its generation is
//! above that of the lost member, which shows that it has joined through a member that remembered it.
//!
//! In the other direction, a joining node follows a member that greets it only if that member remembers its name at its
//! address.

use core::net::SocketAddr;

use arrayvec::ArrayVec;

use super::targets::TargetKind;
use crate::context::{Context, Message, Outgoing, Sender};
use crate::members::Members;
use crate::members::table::LOCAL_SLOT;
use crate::types::{BootId, Incarnation, NodeId, Phase};
use crate::wire::{Cookie, Section, Sections, SeedStatus};

/// The number of lost members of which a node remembers that their successors belong to another cluster.
const FOREIGN_MAX: usize = 32;

/// This node's findings about the successors of lost members.
#[derive(Debug, Default)]
pub(crate) struct Successors {
    /// The last successor that has shown a higher generation than the lost member.
    verified: Option<BootId>,
    /// The lost members whose name and address were seen in another cluster, the latest last. Restarts raise their
    /// generations there, so these show nothing any more.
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

    /// Forgets what is known about the successor of a member, because the member is up again.
    pub(in crate::members) fn forget(&mut self, id: NodeId) {
        self.foreign.retain(|other| *other != id);
    }
}

/// Returns the nonce of the requests for a page that only serves to read the generation of its sender. It is always the
/// same, so that even a late page is recognized, and is not applied.
const fn verifying_nonce(cx: &Context) -> u64 {
    !cx.me.get().boot.as_u64()
}

impl Members {
    /// Whether a datagram must be dropped, because it answers one that was meant for a lost member, and nothing shows
    /// yet that its sender belongs to this cluster. The table does not hold this instance of the sender. `is_bound` says
    /// whether the datagram names this node as its receiver.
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

    /// Notes that a member has greeted this joining node. If the seeds have had their time, this node asks that member,
    /// and joins through it if it remembers this node's name at this address. So a node can restart while its seeds are away.
    pub(super) fn note_greeter(&mut self, cx: &Context, addr: SocketAddr) {
        let is_new = !self.join.targets.iter().any(|target| target.addr == addr);
        let has_room = !self.join.targets.iter().any(|target| target.kind == TargetKind::Greeter);
        if is_new && has_room && cx.now().since(self.join.started_at) >= cx.params.cold_start_wait {
            self.join.targets.add(addr, TargetKind::Greeter);
        }
    }

    /// Whether a cookie comes from a node that this one was told to join, that has asked to join this one, or that has
    /// belonged to its cluster.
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

    /// Whether the node that has answered at the address `addr` of a lost member is a successor that counts. Asks for its
    /// generation if that decides.
    fn accepts_successor(&mut self, cx: &mut Context, sender: &Sender, addr: SocketAddr, cookie: &Cookie) -> bool {
        let is_successor = self.last_seen(sender.id).is_some_and(|(_, last_addr)| last_addr == addr);
        let own_addr = self.table.addr(LOCAL_SLOT);
        if is_successor && cookie.held.is_some_and(|held| held.state.is_up() && held.addr != Some(own_addr)) {
            // Its cluster has another member with this node's name.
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

    /// Reads the generation of a successor from its page. If it is above that of the lost member, greets it again.
    fn verify_successor(&mut self, cx: &mut Context, sender: &Sender, sections: Sections<'_>) {
        let Some((last, addr)) = self.last_seen(sender.id) else { return };
        for section in sections {
            let Section::Profiles(profiles) = section else { continue };
            match profiles.into_iter().find(|profile| profile.claim.subject == sender.id) {
                Some(own) if own.claim.incarnation.life() > last.life() => {
                    self.join.successors.verified = Some(sender.boot);
                    self.send_hello(cx, addr);
                }
                Some(_) => self.join.successors.note_foreign(sender.id),
                None => {}
            }
        }
    }

    /// Whether the sender of a datagram is no seed, and its name has never been that of a member.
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

    /// Whether the table has another instance at the address at which the node `id` introduces itself. The introduction
    /// then answers a datagram for that instance, and shows nothing. If the two have the same name, a cookie decides.
    fn refuses_introduction(&mut self, cx: &mut Context, id: NodeId, addr: SocketAddr) -> bool {
        if let Some(slot) = self.table.find(id).filter(|slot| *slot != LOCAL_SLOT && self.table.addr(*slot) == addr) {
            self.greet_successor(cx, slot);
        }
        self.table.slots().any(|slot| self.table.addr(slot) == addr)
    }
}
