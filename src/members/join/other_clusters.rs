//! Keeps two clusters with the same label apart when a node of one has the address of a *lost* (dead or forgotten)
//! member of the other.
//!
//! Only a seed may be an unknown node. At any other address one rule holds: one of the two nodes must remember the
//! process of the other, or an earlier one that had its name in the same cluster. Names, addresses and generations prove
//! nothing, since a host keeps them when it is moved. A node that has founded a cluster and is still alone has nothing to
//! keep apart, and is accepted in place of the lost member with its name and address.
//!
//! A seed's address can be reused too. Once a member has had it, an unknown node there must have that member's name, or
//! have founded its cluster, as a seed does that restarts without a folder. Any other one has joined a cluster that
//! existed before it. The operator can still unite the two, by naming the seed again.
//!
//! A restored node can return to its former cluster while its seeds are silent. If none of them has been a member there,
//! the host may have been moved, and must not unite the two clusters later. So the rule then holds for its seeds too.
//!
//! The answer to a hello shows what its sender remembers. A node that remembers nothing of a searching member answers
//! with a hello of its own, and so learns what that member remembers.

use core::net::SocketAddr;

use super::Joining;
use super::targets::{JoinTarget, TargetKind};
use crate::context::{Context, Message, Sender};
use crate::life::belonging::Acquaintance;
use crate::members::away::former::FormerMembers;
use crate::members::table::{LOCAL_SLOT, Table, to_stranger};
use crate::types::{BootId, DropReason, Phase};
use crate::wire::{Cookie, Held, SeedStatus};

/// The origin of an answer to a hello, as far as this node can tell.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Trust {
    ThisCluster,
    Unknown,
    /// A member of another cluster has answered at this address of a lost member, or of a seed that is not trusted.
    OtherCluster(SocketAddr),
}

impl Trust {
    const fn granted_if(is_trusted: bool) -> Self {
        if is_trusted { Self::ThisCluster } else { Self::Unknown }
    }
}

impl Joining {
    /// Whether this node answers with a cookie if a non-member searches for a lost member at its address.
    pub(crate) fn answers_search(&self, cx: &Context, table: &Table, former: &FormerMembers, sender: &Sender) -> bool {
        let has_known_nobody = table.len() == 1 && former.len() == 0 && !self.has_seed_answered();
        let is_lone_founder = cx.phase() == Phase::Joined && has_known_nobody;
        !self.awaits_seeds(cx, table) && (former.last_addr(table, sender.id).is_some() || is_lone_founder)
    }

    /// Handles a search that gets no cookie. A member sends a hello in return, whose nonce is the cookie that the sender
    /// would have got. So it needs no join target.
    pub(crate) fn question_searcher(
        &mut self,
        cx: &mut Context,
        table: &Table,
        sender: &Sender,
    ) -> Result<(), DropReason> {
        match cx.phase() {
            Phase::Joined if cx.admit_stranger(sender.addr) => {
                let message = Message::Hello { nonce: self.cookies.make(cx.now(), sender.addr, sender.boot) };
                let is_queued = cx.push_answer(to_stranger(sender.addr, message));
                if is_queued { Ok(()) } else { Err(DropReason::NoRoom) }
            }
            Phase::Joined => Err(DropReason::OverBudget),
            Phase::Joining => {
                self.note_greeter(cx, table, sender.addr);
                Ok(())
            }
            Phase::Idle | Phase::Leaving | Phase::Left => Err(DropReason::NotRunning),
        }
    }

    /// Whether a cookie answers a hello of [`Self::question_searcher`].
    pub(super) fn is_from_searcher(&self, cx: &Context, sender: &Sender, cookie: &Cookie) -> bool {
        self.cookies.check(cx.now(), sender.addr, sender.boot, cookie.nonce)
    }

    /// Handles a member's hello to this joining node. Once the seeds have had their time, the member becomes a join
    /// target, so that a node can rejoin while its seeds are down.
    pub(super) fn note_greeter(&mut self, cx: &Context, table: &Table, addr: SocketAddr) {
        let is_new = !self.targets.iter().any(|target| target.addr == addr);
        let has_room = !self.targets.iter().any(|target| target.kind == TargetKind::Greeter);
        let has_waited = cx.now().since(self.started_at) >= cx.params.cold_start_wait && !self.awaits_seeds(cx, table);
        if is_new && has_room && has_waited {
            self.targets.add(addr, TargetKind::Greeter);
        }
    }

    /// Decides whether the node that has answered a hello is of this cluster: a seed, a fellow joiner, or a former
    /// member.
    pub(super) fn judge_cookie(
        &self,
        cx: &Context,
        table: &Table,
        former: &FormerMembers,
        sender: &Sender,
        cookie: &Cookie,
    ) -> Trust {
        let is_this_node = |boot: BootId| boot == cx.me.boot || self.names.predecessors.contains(boot.short());
        let knows_this_node = cookie.held.is_some_and(|held| is_this_node(held.boot));
        let is_known = former.get(sender.id).is_some_and(|known| known.boot == sender.boot);
        if knows_this_node || is_known {
            return Trust::ThisCluster;
        }
        let target = self.targets.iter().find(|target| target.nonce == cookie.nonce && cookie.nonce != 0);
        let Some(target) = target else { return Trust::granted_if(cx.phase() == Phase::Joining) };
        let may_be_successor = |addr| {
            cookie.status == SeedStatus::Joining
                || cookie.is_founder
                || former.last_addr(table, sender.id) == Some(addr)
        };
        match target.kind {
            TargetKind::Seed if target.is_in_doubt && cx.is_member() && cookie.members > 1 => {
                Trust::OtherCluster(target.addr)
            }
            TargetKind::Seed if target.has_led_home && cx.is_member() && !may_be_successor(target.addr) => {
                Trust::OtherCluster(target.addr)
            }
            TargetKind::Seed => Trust::granted_if(!target.is_name_holder || sender.id == cx.me.id),
            TargetKind::Joiner => Trust::granted_if(target.joiner == Some(sender.boot)),
            TargetKind::Greeter => {
                Trust::granted_if(cookie.held.is_some_and(|held| held.addr == Some(table.addr(LOCAL_SLOT))))
            }
            TargetKind::Namesake => Trust::granted_if(sender.id == cx.me.id),
            TargetKind::Lost | TargetKind::Recalled => self.judge_founder(table, former, sender, target.addr, cookie),
        }
    }

    /// Called when this node becomes a member. Doubts all seeds if it has returned to the cluster of its snapshot, and
    /// none of them has answered or has the address of a member.
    pub(super) fn review_seeds(&mut self, table: &Table) {
        let is_of_cluster = |seed: &JoinTarget| table.has_addr(seed.addr) || self.recall.has_addr(seed.addr);
        let has_returned = self.recall.is_restored() && table.len() > 1 && !self.has_seed_answered();
        let is_in_doubt = has_returned && !self.other_seeds().any(is_of_cluster);
        for seed in self.targets.iter_mut() {
            seed.is_in_doubt = is_in_doubt;
            seed.has_led_home = table.has_addr(seed.addr) || self.recall.has_addr(seed.addr);
        }
    }

    /// Trusts the node that has answered at `addr` if it is a lost member that has restarted, founded a cluster, and is
    /// still alone. If it remembers this node's name at another address, it has been in another cluster.
    fn judge_founder(
        &self,
        table: &Table,
        former: &FormerMembers,
        sender: &Sender,
        addr: SocketAddr,
        cookie: &Cookie,
    ) -> Trust {
        let is_namesake = |held: Held| held.boot != Held::NO_BOOT && held.addr != Some(table.addr(LOCAL_SLOT));
        if cookie.status == SeedStatus::Joining {
            Trust::Unknown
        } else if cookie.members <= 1
            && former.last_addr(table, sender.id) == Some(addr)
            && !cookie.held.is_some_and(is_namesake)
        {
            Trust::ThisCluster
        } else {
            Trust::OtherCluster(addr)
        }
    }

    /// Returns what this restored node and the sender know of each other. `held` is the sender's record of this node's name.
    pub(crate) fn acquaintance(
        &self,
        cx: &Context,
        table: &Table,
        former: &FormerMembers,
        sender: &Sender,
        held: Option<Held>,
    ) -> Acquaintance {
        let known = former.held(table, sender.id);
        let is_this_node = |held: Held| held.boot == cx.me.boot || self.recall.had_instance(held.boot);
        if known.is_some_and(|known| known.boot == sender.boot) || held.is_some_and(is_this_node) {
            Acquaintance::Process
        } else if known.is_some() || held.is_some() {
            Acquaintance::Name
        } else {
            Acquaintance::None
        }
    }

    /// Whether the sender is neither a seed, nor has the name of a current or former member.
    pub(crate) fn is_unrelated(&self, table: &Table, former: &FormerMembers, sender: &Sender) -> bool {
        !self.targets.is_seed(sender.addr) && former.last_addr(table, sender.id).is_none()
    }
}
