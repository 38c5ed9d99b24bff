//! The rate limits that several components share, and the admission of strangers.

use core::net::SocketAddr;

use super::Context;
use super::stranger_budget::{Overspent, StrangerBudget};
use crate::bounded::TokenBucket;
use crate::config::Params;

/// The limits on acks to nodes that are not known, and on data from them, are at least this many a second, even if the
/// configuration permits fewer answers to strangers. A new member pings a few others before all of them know it, and may
/// also write keys and publish rumors.
const STRANGERS_MIN: u32 = 100;

/// The rate limits for all messages except the immediate ones, such as probes and their answers.
#[derive(Debug)]
pub(crate) struct Budgets {
    /// The limit on datagrams that push membership updates and urgent changes of keys at once.
    pub eager: TokenBucket,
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

/// Returns a budget that permits a tenth of its rate per second at once, after a quiet period.
pub(crate) fn tenth_at_once(rate: u32) -> TokenBucket {
    TokenBucket::new(rate, (rate / 10).max(8))
}

impl Budgets {
    pub(super) fn new(p: &Params, secret: (u64, u64)) -> Self {
        assert!(p.bytes_per_second as usize / 10 >= p.max_datagram, "a burst has room for the longest datagram");
        // After a quiet period, the hard limits permit as much at once as they otherwise permit in a fifth of a second.
        Self {
            eager: tenth_at_once(p.eager_per_second),
            strangers: StrangerBudget::new(p.strangers_per_second, secret),
            stranger_acks: StrangerBudget::new(p.strangers_per_second.max(STRANGERS_MIN), secret),
            stranger_data: StrangerBudget::new(p.strangers_per_second.max(STRANGERS_MIN), secret),
            repair: tenth_at_once(p.repair_per_second),
            datagrams: TokenBucket::new(p.datagrams_per_second, p.datagrams_per_second / 5),
            bytes: TokenBucket::new(p.bytes_per_second, p.bytes_per_second / 5),
        }
    }
}

impl Context {
    /// Replaces the secret with which the budgets for strangers hash networks. All budgets begin anew.
    pub(crate) fn set_secret(&mut self, secret: (u64, u64)) {
        self.budgets = Budgets::new(&self.params, secret);
    }

    /// Returns whether the node may do something for a stranger at an address, and counts it against the limit on
    /// answers to strangers. Strangers may fill only half of the outbox, so that there is room for answers to members.
    pub(crate) fn admit_stranger(&mut self, stranger: SocketAddr) -> bool {
        if self.outbox.len() >= self.params.limits.outbox as usize / 2 {
            return false;
        }
        let spent = self.budgets.strangers.spend(self.now, stranger.ip());
        self.is_admitted(spent)
    }

    /// Like [`Self::admit_stranger`], for the answer to a ping.
    pub(crate) fn admit_ping_of_stranger(&mut self, stranger: SocketAddr) -> bool {
        let spent = self.budgets.stranger_acks.spend(self.now, stranger.ip());
        self.is_admitted(spent)
    }

    /// Like [`Self::admit_stranger`], for a section with rumors or with changes of keys.
    pub(crate) fn admit_data_of_stranger(&mut self, stranger: SocketAddr) -> bool {
        let spent = self.budgets.stranger_data.spend(self.now, stranger.ip());
        self.is_admitted(spent)
    }

    fn is_admitted(&mut self, spent: Result<(), Overspent>) -> bool {
        self.refused.network_over_share += u64::from(spent == Err(Overspent::Network));
        spent.is_ok()
    }

    /// Whether the driver reports no congestion, and the hard limits on datagrams and bytes permit another datagram
    /// now. Messages for which `Message::is_immediate` returns `true` are sent even if this is not so.
    pub(crate) fn has_budget(&self) -> bool {
        let now = self.now;
        !self.congested
            && self.budgets.bytes.covers(now, self.params.max_datagram as u32)
            && self.budgets.datagrams.covers(now, 1)
    }

    /// Counts one more datagram against the limit on datagrams. Returns `false` if [`Self::has_budget`] does not permit
    /// it.
    pub(crate) fn spend_on_datagram(&mut self) -> bool {
        let now = self.now;
        self.has_budget() && self.budgets.datagrams.spend(now, 1)
    }
}
