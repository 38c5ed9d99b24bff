//! The rate limits (budgets) that several components share. A budget delays updates, rumors and state, but does not
//! lose them: they wait for a later gossip round, or for anti-entropy.

use core::hash::Hasher;
use core::net::{IpAddr, SocketAddr};

use super::Context;
use crate::bounded::TokenBucket;
use crate::config::Params;
use crate::types::{HashKey, Instant, Span};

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
    pub(super) fn new(p: &Params, secret: HashKey) -> Self {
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
    pub(crate) fn set_secret(&mut self, secret: HashKey) {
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

/// Each network is guaranteed the total rate divided by this number. So only a flood from more than this many networks
/// can starve another network.
const NETWORKS: u32 = 32;
/// The number of counters in the count-min sketch. Each network hashes to two. With 16 flooding networks, only one in
/// 70 other networks shares both of its counters with them.
const COUNTERS: usize = 256;

/// The reason why a non-member gets no answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Overspent {
    /// The limit for all non-members is reached, and the sender's IP network has used up its share.
    Network,
    /// The limit for all non-members is reached, and the reserve for IP networks within their share is used up too.
    Total,
}

/// Rate-limits the work for *strangers*: senders that are not in the member table. There is one limit for all strangers
/// together, and each source network (IP prefix) has a guaranteed share of it.
///
/// A single network may use the whole limit while no other one needs it. Once the limit is reached, only networks that
/// have asked for little are still served. So a flood from one network does not keep the nodes of others from joining.
///
/// The rate limit for the work that senders outside the member table cause.
#[derive(Debug)]
pub struct StrangerBudget {
    total: TokenBucket,
    /// The number of tokens that networks within their share may borrow when `total` is empty.
    reserve: u32,
    networks: Networks,
}

impl StrangerBudget {
    /// Creates a budget of `per_second` answers. `secret` keys the hash, so that nobody can find out which networks
    /// share a counter. The cookies may use the same key, because their hash inputs are longer.
    pub fn new(per_second: u32, secret: HashKey) -> Self {
        // The burst size is a tenth of the rate per second.
        let burst = (per_second / 10).max(8);
        let networks = Networks {
            secret,
            per_answer: Span::secs(1) / per_second * NETWORKS,
            burst: Span::secs(1) / per_second * NETWORKS * (burst / 4).max(8),
            used_until: Box::new([Instant::ZERO; COUNTERS]),
        };
        Self { total: TokenBucket::new(per_second, burst), reserve: burst, networks }
    }

    /// Counts one answer to a non-member, or returns an error if it must not be sent.
    pub fn spend(&mut self, now: Instant, stranger: IpAddr) -> Result<(), Overspent> {
        let has_share = self.networks.count(now, stranger);
        if self.total.spend(now, 1) {
            Ok(())
        } else if !has_share {
            Err(Overspent::Network)
        } else if self.total.borrow(now, 1, self.reserve) {
            Ok(())
        } else {
            Err(Overspent::Total)
        }
    }

    pub const fn memory_bytes() -> usize {
        COUNTERS * size_of::<Instant>()
    }
}

/// The recent use by each network, in a table of fixed size. Networks whose hashes are equal share a counter.
#[derive(Debug)]
struct Networks {
    secret: HashKey,
    /// The time that one answer costs a network: the inverse of its guaranteed rate.
    per_answer: Span,
    /// The burst allowance: how far `used_until` may lie in the future.
    burst: Span,
    /// For each counter, the time until which its networks have used their share.
    used_until: Box<[Instant; COUNTERS]>,
}

impl Networks {
    /// Counts one request of a network. Returns whether the network has some of its share left.
    ///
    /// This is a count-min sketch with conservative update (Estan and Varghese 2002): the lower of a network's two
    /// counters is exact unless both are shared with other networks.
    fn count(&mut self, now: Instant, addr: IpAddr) -> bool {
        let counters = self.counters_of(addr);
        let [first, second] = counters.map(|counter| self.used_until[counter]);
        let used_until = first.min(second).max(now) + self.per_answer;
        let end_of_share = now + self.burst;
        for counter in counters {
            let counted = &mut self.used_until[counter];
            *counted = (*counted).max(used_until.min(end_of_share));
        }
        used_until <= end_of_share
    }

    /// Returns the two counter indexes for the network of an address: its /24 (IPv4) or /48 (IPv6). These are the
    /// longest prefixes that providers route, so an attacker seldom has many of them.
    fn counters_of(&self, addr: IpAddr) -> [usize; 2] {
        let mut hash = self.secret.hasher();
        match addr.to_canonical() {
            IpAddr::V4(ip) => hash.write(&ip.octets()[..3]),
            IpAddr::V6(ip) => hash.write(&ip.octets()[..6]),
        }
        let hash = hash.finish() as usize;
        [hash % COUNTERS, hash / COUNTERS % COUNTERS]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECRET: HashKey = HashKey(1 << 64 | 2);

    fn host(network: u8, host: u8) -> IpAddr {
        [10, 0, network, host].into()
    }

    fn at(ms: u64) -> Instant {
        Instant::ZERO + Span::millis(ms)
    }

    #[test]
    fn one_network_may_use_the_whole_rate() {
        let mut budget = StrangerBudget::new(1_000, SECRET);
        let answered = |budget: &mut StrangerBudget, now| {
            (0..=255).cycle().take(1_000).filter(|n| budget.spend(now, host(1, *n)).is_ok()).count()
        };
        assert_eq!(answered(&mut budget, at(0)), 100, "the burst");
        let later: usize = (1..=1_000).map(|ms| answered(&mut budget, at(ms))).sum();
        assert_eq!(later, 1_000, "the reserve is for others");
    }

    #[test]
    fn floods_leave_a_share_for_others() {
        for noisy in [1, 8, 24] {
            let mut budget = StrangerBudget::new(1_000, SECRET);
            let mut answers = 0;
            for ms in 0..10_000 {
                let flood = (0..noisy).flat_map(|network| [network; 4]).map(|network| host(network, 1));
                answers += flood.filter(|addr| budget.spend(at(ms), *addr).is_ok()).count();
                // Another network sends 20 requests a second. In the first two seconds, the noisy networks still use up
                // their shares.
                if ms % 50 == 49 && ms > 2_000 {
                    assert_eq!(budget.spend(at(ms), host(200, 1)), Ok(()), "{noisy} networks, after {ms} ms");
                    answers += 1;
                }
            }
            assert!((10_000..=10_200).contains(&answers), "the limit holds for all together: {answers}");
        }
    }

    #[test]
    fn networks_are_told_apart_by_their_prefix() {
        let networks = StrangerBudget::new(1_000, SECRET).networks;
        let counters = |addr: &str| networks.counters_of(addr.parse().expect("an address"));
        assert_eq!(counters("192.0.2.1"), counters("192.0.2.254"));
        assert_eq!(counters("192.0.2.1"), counters("::ffff:192.0.2.1"), "a socket for both families");
        assert_ne!(counters("192.0.2.1"), counters("192.0.3.1"));
        assert_eq!(counters("2001:db8:1::1"), counters("2001:db8:1:ffff::1"));
        assert_ne!(counters("2001:db8:1::1"), counters("2001:db8:2::1"));
    }

    #[test]
    fn a_zero_rate_allows_nothing() {
        assert!(StrangerBudget::new(0, SECRET).spend(at(5_000), host(1, 1)).is_err());
    }
}
