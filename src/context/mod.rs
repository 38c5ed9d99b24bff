//! The context, which all components of a node share. They get it as an argument.
//!
//! With `&Context`, a function reads the time, the parameters, the identity and the phase. With `&mut Context`, it can
//! also queue messages, events and timers, count, draw random numbers and spend budgets, but nothing else.

mod budgets;
pub(crate) mod deliveries;
mod differences;
mod division;
mod event_queue;
mod messages;
mod outbox;
mod read_only;
mod reports;
mod timers;

pub(crate) use budgets::tenth_at_once;
pub(crate) use differences::{FingerprintKind, FingerprintPair};
pub(crate) use division::Division;
pub(crate) use messages::{Extension, Message, PaddedPing, QueuedExtension, SendMode};
pub(crate) use outbox::{Outbox, Outgoing, Receiver};
pub(crate) use read_only::{NodeAccess, PhaseAccess};
pub(crate) use reports::{LastNotice, Named, Setting};
pub(crate) use timers::Timer;

use core::net::SocketAddr;
use std::sync::Arc;

use arrayvec::ArrayVec;

use crate::bounded::{Deadlines, MemberSlot, Ring};
use crate::config::{DEGREE_MAX, Limits, Params};
use crate::events::{Event, Notice};
use crate::life::Life;
use crate::measure::{Counters, Histogram, NodeHistograms, Refused};
use crate::types::{BootId, ClusterKey, HashKey, Instant, Name, NodeId, Phase, Rng, Span};
use budgets::{Budgets, StrangerBudget};
use deliveries::Deliveries;
use differences::Differences;
use event_queue::Events;
use read_only::ReadOnly;
use reports::{Implausible, SettingNotices};
use timers::TimerKeys;

/// The data and services that all components share. The data that only one component changes belongs to that component.
#[derive(Debug)]
pub(crate) struct Context {
    // Components can only read these fields.
    now: Instant,
    pub life: ReadOnly<Life>,
    /// Whether the driver cannot send now, because the socket or the network has no room.
    congested: bool,
    /// The parameters. The nodes of one process can share them.
    pub params: ReadOnly<Arc<Params>>,
    pub me: ReadOnly<Me>,
    /// The work of this event loop, if several work for this node.
    pub division: ReadOnly<Division>,

    // The output of the components.
    /// The time at which each timer is due. `timer_keys` gives the key of each timer in this table.
    timers: Deadlines,
    timer_keys: TimerKeys,
    /// The messages that wait to be sent.
    pub outbox: Outbox,
    pub events: Events,
    pub deliveries: Deliveries,
    pub notices: Ring<Notice>,
    /// The number of notices for which there was no room.
    notices_lost: u64,
    /// A bitmask of the other event loops to which the current datagram must be passed.
    needed_by: u32,
    implausible: Implausible,
    /// For each setting, the time of the last notice that it is too small.
    setting_notices: SettingNotices,
    /// The time of the last [`Event::TableFull`].
    table_full_at: Option<Instant>,
    pub counters: Counters,
    pub refused: Refused,
    pub histograms: NodeHistograms,

    // The resources that the components share.
    pub rng: Rng,
    pub budgets: Budgets,
    pub eager: EagerPeers,
    /// The peers whose members, rumors or replicated state differed from this node's at the last comparison.
    pub differences: Differences,
}

/// This node's identity and its packet counter.
#[derive(Debug)]
pub(crate) struct Me {
    pub name: Name,
    /// The time at which the node was created.
    pub started_at: Instant,
    // Every datagram contains the following fields, or a part of them.
    pub id: NodeId,
    pub boot: BootId,
    pub cluster: ClusterKey,
    /// The number of datagrams that this node has written.
    pub counter: u64,
    /// The key of a second label that this node accepts but does not send. So a running cluster can change its label in
    /// three steps: accept the new one, send it, stop accepting the old one.
    pub also_accepted: Option<ClusterKey>,
}

impl Context {
    /// Creates the context and the tokens for write access to it. `secret` is a random key for keyed hashes.
    pub(crate) fn new(params: Arc<Params>, me: Me, rng: Rng, secret: HashKey) -> (Self, NodeAccess, PhaseAccess) {
        let limits = &params.limits;
        let timer_keys = TimerKeys::new(limits);
        let cx = Self {
            now: me.started_at,
            life: ReadOnly(Life::default()),
            congested: false,
            events: Events::new(limits),
            deliveries: Deliveries::new(limits),
            notices: Ring::new(Notice::QUEUED),
            notices_lost: 0,
            counters: Counters::default(),
            refused: Refused::default(),
            histograms: NodeHistograms::default(),
            outbox: Outbox::new(limits.outbox as usize),
            timers: Deadlines::new(timer_keys.count()),
            timer_keys,
            differences: Differences::new(),
            eager: EagerPeers::default(),
            budgets: Budgets::new(&params, secret),
            implausible: Implausible::default(),
            setting_notices: SettingNotices::default(),
            table_full_at: None,
            division: ReadOnly(Division::whole(me.id)),
            needed_by: 0,
            params: ReadOnly(params),
            me: ReadOnly(me),
            rng,
        };
        (cx, NodeAccess(()), PhaseAccess(()))
    }

    pub(crate) fn emit(&mut self, event: Event) {
        if self.division.reports(&event) {
            self.events.emit(event, &mut self.counters);
        }
    }

    /// Reports a condition to the embedder. If the queue is full, the notice is only counted.
    pub(crate) fn notify(&mut self, notice: Notice) {
        self.notices_lost += u64::from(!self.notices.push(notice));
    }

    /// Takes the oldest notice. The report of lost ones takes the room that this frees.
    pub(crate) fn next_notice(&mut self) -> Option<Notice> {
        let notice = self.notices.pop()?;
        if self.notices_lost > 0 {
            let count = core::mem::take(&mut self.notices_lost);
            self.notify(Notice::NoticesLost { count });
        }
        Some(notice)
    }

    /// Returns the time since the node was created.
    pub(crate) fn uptime(&self) -> Span {
        self.now.since(self.me.started_at)
    }

    /// Whether this node is a member. This includes a node that is leaving.
    pub(crate) const fn is_member(&self) -> bool {
        matches!(self.phase(), Phase::Joined | Phase::Leaving)
    }

    /// Returns the number of bytes that [`Context::new`] allocates.
    pub(crate) fn memory_bytes(limits: &Limits) -> usize {
        Differences::memory_bytes()
            + 3 * StrangerBudget::memory_bytes()
            + Deadlines::memory_bytes(TimerKeys::new(limits).count())
            + Outbox::memory_bytes(limits.outbox as usize)
            + Events::memory_bytes(limits)
            + Deliveries::memory_bytes(limits)
            + Ring::<Notice>::memory_bytes(Notice::QUEUED)
            + NodeHistograms::COUNT * Histogram::memory_bytes()
    }
}

impl Me {
    /// Returns the cluster key whose tag is `tag`, if this node accepts that cluster's label.
    pub(crate) fn accepted(&self, tag: u32) -> Option<ClusterKey> {
        if tag == self.cluster.tag() { Some(self.cluster) } else { self.also_accepted.filter(|key| key.tag() == tag) }
    }
}

/// The sender of the datagram that is being processed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sender {
    pub addr: SocketAddr,
    pub id: NodeId,
    pub boot: BootId,
    /// The slot of the sender, if the member table holds this instance of the sender.
    pub slot: Option<MemberSlot>,
}

/// The cached peers for eager push. They are recomputed at the first use after a membership change.
#[derive(Debug, Default)]
pub(crate) struct EagerPeers {
    /// The slots of the peers.
    pub slots: ArrayVec<MemberSlot, DEGREE_MAX>,
    /// The version of the graph for which `slots` was computed.
    pub version: u32,
}
