//! The rate limits (budgets) that several components share. A budget delays updates, rumors and state, but does not
//! lose them: they wait for a later gossip round, or for anti-entropy.

use core::net::SocketAddr;

use super::Context;
use super::stranger_budget::{Overspent, StrangerBudget};
use crate::bounded::TokenBucket;
use crate::config::Params;

/// The minimum rate per second of the budgets for acks to non-members and for data from non-members, whatever the
/// configuration says. A new member pings, writes keys and publishes rumors before all members know it.
const STRANGERS_MIN: u32 = 100;
/// The number of fast pings that may be charged to an empty budget: one for each neighbour.
const FAST_PINGS_AT_ONCE: u32 = 2;

/// The rate limits for all messages except the immediate ones, such as probes and their answers. They delay
/// updates, rumors and state, but lose none: these wait for a later gossip round, or for anti-entropy.
#[derive(Debug)]
pub(crate) struct Budgets {
    /// The limit on datagrams that push membership updates and urgent changes of keys at once.
    pub eager: TokenBucket,
    /// The limit on messages to nodes that join or are not known: answers to hellos, pages of the member list, and
    /// requests to introduce themselves. [`Context::admit_stranger`] applies it.
    strangers: StrangerBudget,
    /// The limit on acks to unknown nodes. It is separate, so that new members get acks even while many nodes join.
    stranger_acks: StrangerBudget,
    /// The limit on accepted rumors and key changes from non-members. It is separate, so that a flood of such data does
    /// not block joins.
    stranger_data: StrangerBudget,
    /// The limit on comparisons of members and replicated state, and on requests for missing data.
    pub repair: TokenBucket,
    /// The limit on probes that reports of closed ports begin. Their pings cause further reports.
    pub closed_ports: TokenBucket,
    /// The limit on all datagrams together. Only [immediate](super::SendMode::Immediate) messages may exceed it.
    pub datagrams: TokenBucket,
    /// The limit on all bytes together. Only [immediate](super::SendMode::Immediate) messages may exceed it.
    pub bytes: TokenBucket,
}

/// The rate of [`Budgets::closed_ports`]. Its burst has a probe for each member, since all may crash together.
const CLOSED_PORTS_PER_SECOND: u32 = 100;

/// Returns a token bucket whose burst size is a tenth of its rate per second, and at least 8.
pub(crate) fn tenth_at_once(rate: u32) -> TokenBucket {
    TokenBucket::new(rate, (rate / 10).max(8))
}

impl Budgets {
    pub(super) fn new(p: &Params, secret: (u64, u64)) -> Self {
        assert!(p.bytes_per_second as usize / 10 >= p.max_datagram, "a burst has room for the longest datagram");
        // The burst size of the limits on datagrams and bytes is a fifth of their rate per second.
        Self {
            eager: tenth_at_once(p.eager_per_second),
            strangers: StrangerBudget::new(p.strangers_per_second, secret),
            stranger_acks: StrangerBudget::new(p.strangers_per_second.max(STRANGERS_MIN), secret),
            stranger_data: StrangerBudget::new(p.strangers_per_second.max(STRANGERS_MIN), secret),
            closed_ports: TokenBucket::new(CLOSED_PORTS_PER_SECOND, CLOSED_PORTS_PER_SECOND.max(p.limits.members)),
            repair: tenth_at_once(p.repair_per_second),
            datagrams: TokenBucket::new(p.datagrams_per_second, p.datagrams_per_second / 5),
            bytes: TokenBucket::new(p.bytes_per_second, p.bytes_per_second / 5),
        }
    }
}

impl Context {
    /// Replaces the hash key of the [`StrangerBudget`]s, and resets all budgets.
    pub(crate) fn set_secret(&mut self, secret: (u64, u64)) {
        self.budgets = Budgets::new(&self.params, secret);
    }

    /// Charges one request from a non-member to its [`StrangerBudget`]. Returns whether the request may be served.
    /// Answers to non-members may fill only half of the outbox, which leaves room for answers to members.
    pub(crate) fn admit_stranger(&mut self, stranger: SocketAddr) -> bool {
        if !self.has_spare_outbox() {
            return false;
        }
        let spent = self.budgets.strangers.spend(self.now, stranger.ip());
        self.is_admitted(spent)
    }

    /// Charges the ack to a non-member's ping to the rate limit for such acks. Returns whether it may be sent.
    pub(crate) fn admit_ping_of_stranger(&mut self, stranger: SocketAddr) -> bool {
        let spent = self.budgets.stranger_acks.spend(self.now, stranger.ip());
        self.is_admitted(spent)
    }

    /// Charges rumors or key changes from a non-member to their rate limit. Returns whether they are accepted.
    pub(crate) fn admit_data_of_stranger(&mut self, stranger: SocketAddr) -> bool {
        let spent = self.budgets.stranger_data.spend(self.now, stranger.ip());
        self.is_admitted(spent)
    }

    fn is_admitted(&mut self, spent: Result<(), Overspent>) -> bool {
        self.refused.network_over_share += u64::from(spent == Err(Overspent::Network));
        spent.is_ok()
    }

    /// Whether the driver is not congested, and the limits on datagrams and bytes permit another datagram.
    pub(crate) fn has_budget(&self) -> bool {
        let now = self.now;
        !self.congested
            && self.budgets.bytes.covers(now, self.params.max_datagram as u32)
            && self.budgets.datagrams.covers(now, 1)
    }

    /// Whether the limits on datagrams and bytes permit another datagram, and keep half of their bursts after it. Traffic
    /// that waits for this cannot crowd out the rest.
    pub(crate) fn has_spare_budget(&self) -> bool {
        let (now, p) = (self.now, &self.params);
        self.budgets.bytes.covers(now, p.bytes_per_second / 10 + p.max_datagram as u32)
            && self.budgets.datagrams.covers(now, p.datagrams_per_second / 10 + 1)
    }

    /// Charges a fast ping to the datagram budget. The ping is never held back, so other datagrams wait in its place.
    pub(crate) fn charge_fast_ping(&mut self) {
        let _is_sent_anyway = self.budgets.datagrams.borrow(self.now, 1, FAST_PINGS_AT_ONCE);
    }

    /// Takes one token from the datagram budget. Returns `false` unless [`Self::has_budget`] holds.
    pub(crate) fn spend_on_datagram(&mut self) -> bool {
        let now = self.now;
        self.has_budget() && self.budgets.datagrams.spend(now, 1)
    }
}
