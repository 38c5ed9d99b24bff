//! Connects the [rules of readiness](crate::life::readiness) with the members and the replicated state.

use crate::bounded::MemberSlot;
use crate::context::{Sender, Timer};
use crate::events::Notice;
use crate::life::readiness::{Arrival, Cluster, Next, Readiness};
use crate::node::Node;
use crate::state::join::peer_check::Scope;
use crate::types::{Instant, NodeId, Phase, Span};
use crate::wire::{Hello, State};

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
        self.cx.phase() == Phase::Joined && self.cx.life.has_caught_up() && self.missing_key().is_none()
    }

    /// Returns the progress of a member towards being ready.
    fn readiness(&mut self) -> Option<&mut Readiness> {
        self.life().readiness()
    }

    /// Decides what a new member waits for before it counts as holding the cluster's state.
    pub(super) fn begin_getting_ready(&mut self) {
        let (now, interval, margin) = (self.cx.now(), self.cx.params.revive_interval, self.cx.params.gossip_interval);
        self.states.peer_check.end();
        let has_witness = self.cx.life.source().witness.is_some();
        self.states.begin_checking_ages(&mut self.cx, has_witness);
        let arrival = Arrival {
            has_met_all_recalled: self.members.join.recall.has_met_all(),
            settle_time: self.members.settle_time(),
        };
        if self.is_applying_entries() {
            self.life().change_source(|source| source.is_copy_complete = false);
        }
        let oldest = self.states.store.oldest();
        let holds_older = |age: Span| oldest.is_some_and(|born| born.age(now) > age + margin);
        let readiness = self.cx.life.get_mut(&self.access).readiness();
        let next = readiness.map(|readiness| readiness.begin(now, interval, arrival, holds_older));
        self.get_ready(next);
    }

    /// Whether entries may have arrived that reads do not show yet, although the fingerprint has them.
    fn is_applying_entries(&self) -> bool {
        self.states.folds.is_installing() || self.states.chores.is_advancing()
    }

    /// Takes a step towards being ready.
    fn get_ready(&mut self, next: Option<Next>) {
        match next {
            Some(Next::Wait(until)) => self.cx.arm(Timer::StateCheck, until),
            Some(Next::CompareFrom(since)) => self.cx.arm_earlier(Timer::StateCheck, since),
            Some(Next::Compare { since }) => self.catch_up(since),
            Some(Next::Ready) | None => {}
        }
    }

    /// Notes the uptime of the seed through which this node joins. A seed that is still joining counts as just started,
    /// since it may found a cluster next.
    pub(super) fn note_uptime_of_seed(&mut self, uptime_ms: u64) {
        let (now, interval) = (self.cx.now(), self.cx.params.revive_interval);
        self.life().change_source(|source| source.note_uptime_of_seed(now, interval, uptime_ms));
    }

    /// Stops waiting for an existing cluster, because all members in this node's restored snapshot have joined this
    /// node.
    pub(in crate::node) fn end_founder_wait(&mut self) {
        let since = self.cx.now() + self.members.settle_time();
        let next = self.readiness().and_then(|readiness| readiness.end_founder_wait(since));
        self.get_ready(next);
    }

    /// Notes that a member of some cluster has tried to reach a node at this address.
    pub(in crate::node) fn note_being_sought(&mut self) {
        let (now, interval) = (self.cx.now(), self.cx.params.revive_interval);
        if let Some(readiness) = self.readiness() {
            readiness.note_being_sought(now, interval);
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
        if self.readiness().is_some_and(|readiness| readiness.is_founder()) && self.witness_slot().is_none() {
            self.life().change_source(|source| source.witness = Some(id));
            // This node must know the size of its cluster before that member stops, also if the others are cut off.
            self.members.repair.compare_tables_soon(&mut self.cx, self.members.settle_time());
        }
    }

    pub(super) fn witness_slot(&self) -> Option<MemberSlot> {
        let table = &self.members.table;
        let slot = table.find(self.cx.life.source().witness.filter(|id| *id != self.cx.me.id)?)?;
        (table.get(slot).state == State::Alive).then_some(slot)
    }

    /// Continues the comparison of the replicated state with one member at a time. A handover uses it, and otherwise
    /// a member that is not ready.
    pub(in crate::node) fn on_state_check_timer(&mut self) {
        if self.continue_handover() {
            return;
        }
        let now = self.cx.now();
        let cluster =
            Cluster { has_others: self.members.table.len() > 1, has_state: self.members.join.cluster_has_state };
        let next = self.readiness().and_then(|readiness| readiness.on_timer(now, cluster));
        self.get_ready(next);
    }

    /// Becomes ready if a member has had the same fingerprint, or on timeout. Otherwise asks a member for its
    /// fingerprint.
    fn catch_up(&mut self, since: Instant) {
        let (now, interval) = (self.cx.now(), self.cx.params.revive_interval);
        if self.is_applying_entries() {
            return self.cx.arm(Timer::StateCheck, now + self.cx.params.gossip_interval / 4);
        }
        let (waited, stalled) = (now.since(since), now.since(since.max(self.states.sync.repaired_at())));
        let Some(&mut readiness) = self.readiness() else { return };
        let has_agreed = self.states.peer_check.take_agreed().is_some();
        let is_complete = readiness.is_complete(has_agreed, self.members.roster.up_count() == 1);
        if is_complete || readiness.gives_up(interval, waited, stalled) {
            if !is_complete {
                self.cx.notify(Notice::StateIncomplete { waited });
            }
            self.states.peer_check.end();
            let next = self.readiness().map(Readiness::finish);
            return self.get_ready(next);
        }
        // Once the member that should hold the whole state has been silent, or has differed without having anything
        // for this node, others are asked.
        let is_fruitless = self.states.is_peer_fruitless(now, interval);
        let silence = if is_fruitless { Span::ZERO } else { self.cx.params.ack_ceiling * 2 };
        let is_asked = |slot: &MemberSlot| self.states.peer_check.peer().is_none_or(|checked| checked == *slot);
        let witness =
            self.witness_slot().filter(|slot| is_asked(slot) && !self.states.peer_check.is_silent(now, silence));
        if let Some(slot) = witness.or_else(|| self.states.peer_to_check(&mut self.cx, &self.members, silence)) {
            self.states.check_peer(&mut self.cx, &self.members, slot, Scope::Settled);
        }
        self.cx.arm(Timer::StateCheck, now + self.cx.params.hello_interval);
    }
}
