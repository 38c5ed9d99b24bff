//! Decides when a new member is *ready*: it holds the replicated state of its cluster, so another member may be
//! stopped.
//!
//! A joiner that has copied all state is ready at once. If its copy may be incomplete, it is ready when a member has
//! the same fingerprint. A *founder*, which has started a cluster of its own, cannot know whether its cluster exists
//! already. So it first waits until former members would have contacted it (`members/repair/reconnect.rs`). A joiner
//! whose seed is new and has no state waits too, since that seed may be such a founder. Every wait is bounded.

use crate::bounded::{EntrySlot, MemberSlot};
use crate::context::{Sender, Timer};
use crate::events::Notice;
use crate::node::Node;
use crate::state::join::peer_check::Scope;
use crate::types::{Instant, NodeId, Phase, Span};
use crate::wire::{Hello, State};

/// How long a node that has founded a cluster waits to be found by an existing one, in permille of `revive_interval`.
/// Members send a hello to a missing seed in each such interval.
const FOUNDER_WAIT_PERMILLE: u64 = 1_500;
/// Datagrams from unknown nodes extend a founder's wait for an existing cluster, at most by this factor. The limit is
/// needed because they may come from an unrelated cluster, whose member had this address.
const FOUNDER_WAITS_MAX: u32 = 3;
/// A node stops waiting for the state if no missing entry has arrived for this many `revive_interval`s, or for one interval
/// if its store has refused an entry.
const STALLED_AFTER: u32 = 5;
/// A node stops waiting for the state after this many times `revive_interval`, even if entries still arrive.
const CATCH_UP_MAX: u32 = 60;

/// The progress of a new member towards being *ready*: holding the replicated state of its cluster.
#[derive(Debug, Default)]
pub(crate) struct Readiness {
    stage: Stage,
    /// A member that should hold the whole state: the source of this node's copy or, if this node has founded a
    /// cluster, a member that has run for longer. Other members may have joined through this node, and lack the same
    /// entries.
    pub witness: Option<NodeId>,
    /// Until when the seed would wait to be found by an existing cluster, if it had founded a new one at its start.
    seed_waits_until: Option<Instant>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Stage {
    /// The node has never been a member.
    #[default]
    Outside,
    /// The node founded a cluster, or joined a new one, at `at`. It waits for former members until `until`. `is_sought`
    /// is set if an unknown node has tried to reach a member at this address.
    Founded { at: Instant, until: Instant, is_sought: bool },
    /// The node has compared its state with that of members from the time `since` on.
    CatchingUp { since: Instant },
    /// The node has stopped waiting for the replicated state of its cluster.
    Ready,
}

impl Node {
    /// Whether this node is a member that holds the replicated state of its cluster. In a rolling restart, stop the
    /// next member only then.
    ///
    /// A node that has joined through a seed is usually ready as soon as it is a member and its seed is ready. A node
    /// that has founded a cluster is ready after one and a half [`revive_interval`](crate::Config::revive_interval)s,
    /// in which the members of an earlier instance would have found it. It can publish and write before that. If the
    /// state does not fit or no member supplies it, the node becomes ready without it, and reports
    /// [`Notice::StateIncomplete`]. A node that is [locked out](Node::missing_key) is not ready.
    #[must_use]
    pub fn is_ready(&self) -> bool {
        self.cx.phase() == Phase::Joined && self.readiness.stage == Stage::Ready && self.missing_key().is_none()
    }

    /// Decides what a new member waits for before it counts as holding the cluster's state. If `witness` is `None`, the
    /// node has founded its cluster.
    pub(super) fn begin_getting_ready(&mut self) {
        let now = self.cx.now();
        self.states.end_peer_check();
        self.states.folds.has_caught_up = false;
        self.states.begin_checking_ages(&mut self.cx, self.readiness.witness.is_some());
        let until = match self.readiness.witness {
            // A node that was restored from disk knows that its cluster had no other member, unless a node has answered
            // since.
            None if self.members.has_met_all_recalled() && self.readiness.seed_waits_until.is_none() => Some(now),
            None => Some(now + self.founder_wait()),
            Some(_) => self.readiness.seed_waits_until.filter(|until| *until > now && !self.has_older_state(*until)),
        };
        // A seed that has just started may still be fetching the state itself.
        let has_young_seed = self.readiness.seed_waits_until.is_some_and(|until| until > now);
        if let Some(until) = until {
            self.readiness.stage = Stage::Founded { at: now, until, is_sought: false };
            self.cx.arm(Timer::StateCheck, until);
        } else if self.states.is_copy_complete && !has_young_seed {
            self.become_ready();
        } else {
            // The fingerprint omits recent writes, so comparing it proves nothing until they have had time to spread.
            self.catch_up_from(now + self.members.settle_time());
        }
    }

    /// Whether this node holds an entry that is older than its seed's process. Only such an entry proves that the seed
    /// belongs to an existing cluster. `until` is the end of the seed's own wait for that cluster.
    fn has_older_state(&self, until: Instant) -> bool {
        let (store, now) = (&self.states.store, self.cx.now());
        let uptime = self.founder_wait().saturating_sub(until.since(now));
        let mut slots =
            core::iter::successors(store.first_held_from(EntrySlot::FIRST), |slot| store.first_held_from(slot.next()));
        slots.any(|slot| store.get(slot).born.age(now) > uptime + self.cx.params.gossip_interval)
    }

    /// Notes the uptime of the seed through which this node joins. A seed that is still joining counts as just started,
    /// since it may found a cluster next.
    pub(super) fn note_uptime_of_seed(&mut self, uptime_ms: u64) {
        let left = self.founder_wait().as_millis().saturating_sub(uptime_ms);
        self.readiness.seed_waits_until = self.readiness.seed_waits_until.max(Some(self.cx.now() + Span::millis(left)));
    }

    /// Stops waiting for an existing cluster, because all members in this node's restored snapshot have joined this
    /// node.
    pub(in crate::node) fn end_founder_wait(&mut self) {
        if matches!(self.readiness.stage, Stage::Founded { .. }) {
            self.catch_up_from(self.cx.now() + self.members.settle_time());
        }
    }

    const fn become_ready(&mut self) {
        (self.readiness.stage, self.states.folds.has_caught_up) = (Stage::Ready, true);
        // Others may now hand their keys to this node, and rely on it to report those that a fold drops.
        self.states.folds.has_handed_over = false;
    }

    fn founder_wait(&self) -> Span {
        self.cx.params.revive_interval.permille(FOUNDER_WAIT_PERMILLE)
    }

    fn catch_up_from(&mut self, since: Instant) {
        self.readiness.stage = Stage::CatchingUp { since };
        self.cx.arm_earlier(Timer::StateCheck, since);
    }

    /// Waits longer for an existing cluster, because a member of some cluster has tried to reach a node at this
    /// address.
    pub(in crate::node) fn note_being_sought(&mut self) {
        let (now, wait) = (self.cx.now(), self.founder_wait());
        if let Stage::Founded { at, until, is_sought } = &mut self.readiness.stage {
            (*until, *is_sought) = ((now + wait).min(*at + wait * FOUNDER_WAITS_MAX), true);
        }
    }

    /// Notes a hello. An unknown member that has run for longer than this node may belong to this node's former
    /// cluster.
    pub(super) fn note_greeting(&mut self, sender: Sender, hello: &Hello) {
        if hello.joined && sender.slot.is_none() && hello.uptime_ms > self.cx.uptime().as_millis() {
            self.note_witness(sender.id);
        }
    }

    /// While this node waits for an existing cluster, chooses `id` as the member with which to compare its state. Keeps
    /// an earlier choice that is still a live member.
    pub(super) fn note_witness(&mut self, id: NodeId) {
        self.note_being_sought();
        if matches!(self.readiness.stage, Stage::Founded { .. }) && self.witness_slot().is_none() {
            self.readiness.witness = Some(id);
            // This node must know the size of its cluster before that member stops, also if the others are cut off.
            self.members.compare_tables_soon(&mut self.cx);
        }
    }

    pub(super) fn witness_slot(&self) -> Option<MemberSlot> {
        let table = &self.members.table;
        let slot = table.find(self.readiness.witness.filter(|id| *id != self.cx.me.id)?)?;
        (table.get(slot).state == State::Alive).then_some(slot)
    }

    /// Takes the next step of handing the keys over before a stop, or else of catching up after the start. Both compare
    /// the replicated state with one member at a time.
    pub(in crate::node) fn on_state_check_timer(&mut self) {
        let now = self.cx.now();
        if self.continue_handover() || self.cx.phase() != Phase::Joined {
            return;
        }
        match self.readiness.stage {
            Stage::Founded { until: due, .. } | Stage::CatchingUp { since: due } if now < due => {
                self.cx.arm(Timer::StateCheck, due);
            }
            Stage::Founded { is_sought, .. }
                if self.members.table.len() == 1 || !is_sought && !self.members.join.cluster_has_state =>
            {
                self.become_ready();
            }
            Stage::Founded { .. } => self.catch_up_from(now),
            Stage::CatchingUp { since } => {
                self.catch_up(now.since(since), now.since(since.max(self.states.repaired_at())))
            }
            Stage::Outside | Stage::Ready => {}
        }
    }

    /// Becomes ready if a member has had the same fingerprint, or on timeout. Otherwise asks a member for its
    /// fingerprint. `waited` is the total wait so far, and `stalled` the time since the last missing entry
    /// arrived. New writes are no progress.
    fn catch_up(&mut self, waited: Span, stalled: Span) {
        let (now, interval) = (self.cx.now(), self.cx.params.revive_interval);
        let patience = if self.cx.counters.state_refused > 0 { interval } else { interval * STALLED_AFTER };
        // If this node has founded the cluster and all joiners have gone again, no state can be missing.
        let is_left_alone = self.readiness.witness.is_none() && self.members.up_count() == 1;
        let is_complete = self.states.take_agreed_peer().is_some() || is_left_alone;
        if is_complete || stalled >= patience || waited >= interval * CATCH_UP_MAX {
            if !is_complete {
                self.cx.notify(Notice::StateIncomplete { waited });
            }
            self.states.end_peer_check();
            self.become_ready();
            return;
        }
        // Once the member that should hold the whole state has been silent, or has differed without having anything
        // for this node, others are asked.
        let is_fruitless = self.states.is_peer_fruitless(now, interval);
        let silence = if is_fruitless { Span::ZERO } else { self.cx.params.ack_ceiling * 2 };
        let is_asked = |slot: &MemberSlot| self.states.checked_peer().is_none_or(|checked| checked == *slot);
        let witness = self.witness_slot().filter(|slot| is_asked(slot) && !self.states.is_peer_silent(now, silence));
        if let Some(slot) = witness.or_else(|| self.states.peer_to_check(&mut self.cx, &self.members, silence)) {
            self.states.check_peer(&mut self.cx, &self.members, slot, Scope::Settled);
        }
        self.cx.arm(Timer::StateCheck, now + self.cx.params.hello_interval);
    }
}
