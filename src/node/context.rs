//! The context, which all components of a node share: parameters, randomness, timers, the outbox, events, budgets and
//! counters.
//!
//! A component gets the context as an argument. In it, the component queues messages and events, and sets timers.

use core::net::SocketAddr;
use std::sync::Arc;

use arrayvec::ArrayVec;

use crate::bounded::{Deadlines, Ring, TokenBucket};
use crate::config::Params;
use crate::error::DropReason;
use crate::event::Event;
use crate::id::{BootId, ClusterKey, Name, NodeId};
use crate::measure::{Counters, Histogram, NodeHistograms, Refused};
use crate::membership::{Differences, Overspent, RepairLottery, StrangerBudget};
use crate::node::division::Division;
use crate::node::eager_peers::EagerPeers;
use crate::node::events::Events;
use crate::node::implausible::Implausible;
use crate::node::messages::Message;
use crate::node::outbox::Outgoing;
use crate::node::receive::Sender;
use crate::node::sealing::{Dropped, Sealer};
use crate::node::timers::{Timer, TimerKeys};
use crate::node::{Phase, setting_reports};
use crate::notice::Notice;
use crate::rng::Rng;
use crate::seal::SealDrops;
use crate::time::{Instant, Span};

/// The data and services that all components share.
#[derive(Debug)]
pub(super) struct Context {
    /// The time at which each timer is due. `timer_keys` gives the key of each timer in this table.
    pub timers: Deadlines,
    /// The time of the present call into the node, which the caller has passed as an argument.
    pub now: Instant,
    pub timer_keys: TimerKeys,
    pub phase: Phase,
    /// Whether the program that drives this node cannot send now, because the socket or the network has no room.
    pub congested: bool,
    /// The parameters. The nodes of one process can share them.
    pub params: Arc<Params>,
    /// The messages that wait to be sent.
    pub outbox: Ring<Outgoing>,
    pub events: Events,
    pub notices: Ring<Notice>,
    pub rng: Rng,
    pub eager: EagerPeers,
    pub me: Me,
    /// The work of this event loop, if several work for this node.
    pub division: Division,
    /// Encrypts and decrypts datagrams; `None` if the parameters have no keys.
    pub sealer: Option<Box<Sealer>>,
    pub seal_drops: SealDrops,
    /// The peers whose members, rumors or replicated state differed from this node's at the last comparison.
    pub differences: Differences,
    pub repair_lottery: RepairLottery,
    pub counters: Counters,
    pub refused: Refused,
    pub budgets: Budgets,
    pub requests: MemberRequests,
    /// The slot of a member that has sent rumors, although this node does not know the round-trip time to it yet. This
    /// node soon probes it to measure that time.
    pub unmeasured: Option<u32>,
    pub implausible: Implausible,
    /// For each setting, the time of the last notice that it is too small.
    pub setting_notices: setting_reports::SettingNotices,
    /// The time of the last [`Event::TableFull`].
    pub table_full_at: Option<Instant>,
    pub histograms: NodeHistograms,
    /// How old changes of keys were when they arrived.
    pub change_age: Histogram,
}

/// This node's identity and its packet counter.
#[derive(Debug)]
pub(super) struct Me {
    pub name: Name,
    /// The time at which the node was created.
    pub started_at: Instant,
    // Every datagram contains the following fields, or a part of them.
    pub id: NodeId,
    pub boot: BootId,
    pub cluster: ClusterKey,
    /// The number of datagrams that this node has written.
    pub counter: u64,
    /// The second cluster whose label this node accepts, while the label changes.
    pub also_accepted: Option<ClusterKey>,
}

/// The requests of the component `States` to the component `Members`. The node carries them out as soon as its call
/// into `States` returns.
#[derive(Debug, Default)]
pub(super) struct MemberRequests {
    /// Set if another process has written keys under this node's name. The value is the generation in which it wrote
    /// them. This node must begin a higher one.
    pub raise_above: Option<u32>,
    /// Whether this node has copied the replicated state of the other members, so that it can become a member.
    pub finish_joining: bool,
    /// Absent members that an operator has removed at another member.
    pub removed: ArrayVec<NodeId, 64>,
}

impl MemberRequests {
    pub(super) const fn is_empty(&self) -> bool {
        self.raise_above.is_none() && !self.finish_joining && self.removed.is_empty()
    }
}

/// The number of updates about members that may be sent at once, before the limit `claims_per_second` delays further
/// ones. Each of them is sent to `fanout` peers.
pub(crate) const CLAIMS_BURST: u32 = 4;

/// The limits on acks to nodes that are not known, and on data from them, are at least this many a second, even if the
/// configuration permits fewer answers to strangers. A new member pings a few others before all of them know it, and may
/// also write keys and publish rumors.
const STRANGERS_MIN: u32 = 100;

/// The rate limits for all messages except the immediate ones, such as probes and their answers.
#[derive(Debug)]
pub(super) struct Budgets {
    /// The limit on datagrams that push membership updates and urgent changes of keys at once.
    pub eager: TokenBucket,
    /// The limit on datagrams that push rumors at once, and on additional gossip rounds for rumors.
    pub rumor_datagrams: TokenBucket,
    /// The limit on the bytes of rumors.
    pub rumor_bytes: TokenBucket,
    /// The limit on datagrams that are sent only to spread claims, for example that a member is dead.
    pub claims: TokenBucket,
    /// The limit on messages to nodes that join or are not known: answers to hellos, pages of the member list, and
    /// requests to introduce themselves. [`Context::admit_stranger`] applies it.
    strangers: StrangerBudget,
    /// The limit on acks to nodes that are not known. It is separate, so that the first pings of new members are
    /// answered even while many nodes join.
    stranger_acks: StrangerBudget,
    /// The limit on rumors and changes of keys that are processed although their sender is not a member. It is separate,
    /// so that a flood of them keeps nobody from joining.
    stranger_data: StrangerBudget,
    /// The limit on comparisons of members and replicated state, and on requests for missing data.
    pub repair: TokenBucket,
    /// The limit on all datagrams together. Only immediate messages, such as probes and their answers, may exceed it.
    pub datagrams: TokenBucket,
    /// The limit on the bytes of all datagrams together. Only immediate messages, such as probes and their answers, may
    /// exceed it.
    pub bytes: TokenBucket,
}

impl Budgets {
    fn new(p: &Params, secret: (u64, u64)) -> Self {
        assert!(p.bytes_per_second as usize / 10 >= p.max_datagram, "a burst has room for the longest datagram");
        // After a quiet period, most budgets permit as much at once as they otherwise permit in a tenth of a second.
        // For the hard limits, `datagrams` and `bytes`, it is a fifth of a second.
        let tenth = |rate: u32| TokenBucket::new(rate, (rate / 10).max(8));
        Self {
            eager: tenth(p.eager_per_second),
            // Rumors may use three quarters of the hard limits. The rest is reserved for membership, however many
            // rumors are published.
            rumor_datagrams: tenth(p.datagrams_per_second / 4 * 3),
            rumor_bytes: TokenBucket::new(p.bytes_per_second / 4 * 3, p.bytes_per_second / 10),
            claims: TokenBucket::new(p.claims_per_second, CLAIMS_BURST.saturating_mul(p.fanout as u32)),
            strangers: StrangerBudget::new(p.strangers_per_second, secret),
            stranger_acks: StrangerBudget::new(p.strangers_per_second.max(STRANGERS_MIN), secret),
            stranger_data: StrangerBudget::new(p.strangers_per_second.max(STRANGERS_MIN), secret),
            repair: tenth(p.repair_per_second),
            datagrams: TokenBucket::new(p.datagrams_per_second, p.datagrams_per_second / 5),
            bytes: TokenBucket::new(p.bytes_per_second, p.bytes_per_second / 5),
        }
    }
}

impl Context {
    /// `secret` are random numbers for hashes that nobody else can predict.
    pub(super) fn new(params: Arc<Params>, me: Me, rng: Rng, secret: (u64, u64)) -> Self {
        let limits = &params.limits;
        let timer_keys = TimerKeys::new(limits);
        Self {
            now: me.started_at,
            phase: Phase::Idle,
            congested: false,
            events: Events::new(limits.events as usize),
            notices: Ring::new(Notice::QUEUED),
            counters: Counters::default(),
            refused: Refused::default(),
            histograms: NodeHistograms::default(),
            change_age: Histogram::default(),
            outbox: Ring::new(limits.outbox as usize),
            timers: Deadlines::new(timer_keys.count()),
            timer_keys,
            differences: Differences::new(),
            repair_lottery: RepairLottery::new(),
            eager: EagerPeers::new(),
            budgets: Budgets::new(&params, secret),
            requests: MemberRequests::default(),
            unmeasured: None,
            implausible: Implausible::default(),
            setting_notices: setting_reports::SettingNotices::default(),
            table_full_at: None,
            sealer: Sealer::new(&params),
            division: Division::whole(me.id),
            seal_drops: SealDrops::default(),
            params,
            me,
            rng,
        }
    }

    /// Replaces the secret with which the budgets for strangers hash networks. All budgets begin anew.
    pub(super) fn set_secret(&mut self, secret: (u64, u64)) {
        self.budgets = Budgets::new(&self.params, secret);
    }

    /// Sets a timer. If it is set already, the new time replaces the old one.
    pub(super) fn arm(&mut self, timer: Timer, at: Instant) {
        debug_assert_eq!(self.timer_keys.timer(self.timer_keys.key(timer)), timer, "no two timers share a key");
        if self.division.needs(timer) {
            self.timers.set(self.timer_keys.key(timer), at);
        }
    }

    /// Sets a timer, unless it is set for an earlier time already.
    pub(super) fn arm_earlier(&mut self, timer: Timer, at: Instant) {
        if self.division.needs(timer) {
            self.timers.set_earlier(self.timer_keys.key(timer), at);
        }
    }

    pub(super) fn is_armed(&self, timer: Timer) -> bool {
        self.timers.has(self.timer_keys.key(timer))
    }

    pub(super) fn disarm(&mut self, timer: Timer) {
        self.timers.cancel(self.timer_keys.key(timer));
    }

    /// Counts a datagram that was dropped.
    pub(super) fn count_drop(&mut self, reason: Dropped) {
        match reason {
            Dropped::For(reason) => self.counters.count_drop(reason),
            Dropped::Seal(reason) => self.seal_drops.count(reason),
        }
    }

    pub(super) fn emit(&mut self, event: Event) {
        if self.division.reports(&event) {
            self.events.emit(event, &mut self.counters);
        }
    }

    /// Reports a condition to the embedder. If the queue is full, the notice is dropped. The node repeats most notices
    /// while their cause lasts.
    pub(super) fn notify(&mut self, notice: Notice) {
        let _ = self.notices.push(notice);
    }

    /// Queues a message that this node sends on its own initiative. If there is no room, the message is dropped and
    /// counted.
    pub(super) fn push(&mut self, outgoing: Outgoing) {
        let _queued = self.try_push(outgoing);
    }

    /// Does the same as [`Context::push`]. Returns `false` if there was no room.
    pub(super) fn try_push(&mut self, outgoing: Outgoing) -> bool {
        if !self.division.sends(&outgoing.message) {
            return false;
        }
        let queued = self.has_room_for(outgoing.message) && self.outbox.push(outgoing);
        self.counters.outbox_full += u64::from(!queued);
        queued
    }

    /// Queues an answer. Returns `false` if there is no room. Answers may fill only three quarters of the outbox, so
    /// that the requests of others cannot crowd out this node's own probes.
    pub(super) fn push_answer(&mut self, outgoing: Outgoing) -> bool {
        let room = self.outbox.len() < self.params.limits.outbox as usize * 3 / 4;
        room && self.division.sends(&outgoing.message) && self.outbox.push(outgoing)
    }

    /// Returns whether the node may do something for a stranger at an address, and counts it against the limit on
    /// answers to strangers. Strangers may fill only half of the outbox, so that there is room for answers to members.
    pub(super) fn admit_stranger(&mut self, stranger: SocketAddr) -> bool {
        if self.outbox.len() >= self.params.limits.outbox as usize / 2 {
            return false;
        }
        let spent = self.budgets.strangers.spend(self.now, stranger.ip());
        self.is_admitted(spent)
    }

    /// Like [`Self::admit_stranger`], for the answer to a ping.
    pub(super) fn admit_ping_of_stranger(&mut self, stranger: SocketAddr) -> bool {
        let spent = self.budgets.stranger_acks.spend(self.now, stranger.ip());
        self.is_admitted(spent)
    }

    /// Like [`Self::admit_stranger`], for a section with rumors or with changes of keys.
    pub(super) fn admit_data_of_stranger(&mut self, stranger: SocketAddr) -> bool {
        let spent = self.budgets.stranger_data.spend(self.now, stranger.ip());
        self.is_admitted(spent)
    }

    fn is_admitted(&mut self, spent: Result<(), Overspent>) -> bool {
        self.refused.network_over_share += u64::from(spent == Err(Overspent::Network));
        spent.is_ok()
    }

    /// Answers a datagram at the address from which it came, never at an address that the datagram contains (M4 in
    /// `docs/rules.md`).
    pub(super) fn answer(&mut self, sender: Sender, message: Message) -> Result<(), DropReason> {
        let queued = self.push_answer(Outgoing { to: sender.addr, receiver: sender.receiver(), message });
        if queued { Ok(()) } else { Err(DropReason::NoRoom) }
    }

    /// Whether the outbox may take a message. While the socket or the network takes no datagrams, a quarter of the
    /// outbox is reserved for immediate messages.
    fn has_room_for(&self, message: Message) -> bool {
        !self.congested || message.is_immediate() || self.outbox.len() < self.params.limits.outbox as usize * 3 / 4
    }

    /// Returns the time since the node was created.
    pub(super) fn uptime(&self) -> Span {
        let now = self.now;
        now.since(self.me.started_at)
    }
}
