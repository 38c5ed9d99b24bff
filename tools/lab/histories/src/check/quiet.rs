//! Computes the longest time for which the members of a simulated cluster may still disagree after the last fault. The
//! result is the sum of the longest times that the mechanisms of the protocol may take with given parameters. The real
//! time is usually much shorter, because the mechanisms work at the same time and the worst case is rare.

use bruit::internals::{ParamsFields, Spread};
use bruit::{Params, Span};

/// The longest time that each mechanism may take after the last fault. During this time, the network must lose nothing,
/// and no process may be paused or slow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Quiet {
    /// The time until every process that wants to join is a member. It is the sum of these waits:
    /// - A joining node asks a seed to admit it. If it gets no answer or is refused, it waits before it asks again: up
    ///   to 50 times [`hello_interval`](bruit::Config::hello_interval), and a random addition of up to a quarter of
    ///   that. This wait counts twice, because the seed may first have to join in the same way.
    /// - The node may have to wait for seeds that are down, and for the end of a conflict with another process of the
    ///   same name.
    /// - It fetches the member list. This may take up to four times the longest ack time-out.
    pub join: Span,
    /// The time until members that were separated have found each other again. In each
    /// [`revive_interval`](bruit::Config::revive_interval), a node tries to reach one address. It takes the addresses
    /// in turn from three lists: dead members, forgotten members and seeds. Each list has at most one address for each
    /// host, plus all addresses that hosts had before. Each interval may be a tenth longer than configured. A node that
    /// knows of no absent member may begin up to eight intervals later.
    pub find: Span,
    /// The time until each node has probed every member. A probe round goes through all members in random order, so up
    /// to two rounds can lie between two probes of a member. In addition, a node with a poor local health score (as in
    /// Lifeguard) probes more slowly at first: at a score of `n` it waits for `n` additional probe intervals, and each
    /// answered probe lowers the score by one.
    pub probe: Span,
    /// The time until every suspicion has ended, either by a refutation or by the declaration of a death. It is the sum
    /// of four times: the longest suspicion with a single accuser, the extra time that an accuser grants if its own
    /// timers fire late, the last wait for an ack, and the time in which the refutation or declaration reaches all
    /// members.
    pub verdict: Span,
    /// The time until all members have the same member list. Two members compare their lists only if these have
    /// differed for a while. In the worst case, a node lacks an update that only one other member has, and these two
    /// exchange datagrams only at the end of a probe round. All of this counts twice, because another member may then
    /// have to get the update from this node in the same way.
    pub repair: Span,
    /// The time until each rumor has arrived everywhere, or was reported as lost. If no member has a rumor any more, a
    /// node gives it up after the retention time. A node that hears of the rumor only at the end of that time waits for
    /// another retention time. After that, the fingerprints of two nodes can still differ until they compare again
    /// which rumors they have. If earlier comparisons changed nothing, they wait up to 64 times the time in which an
    /// update reaches all members.
    pub rumors: Span,
    /// The time until all members hold the same keys and values. If earlier comparisons of two nodes repaired nothing,
    /// they wait longer before the next one: up to 32 times the time in which an update reaches all members. The
    /// entries that this comparison finds may take as long again to reach the last member.
    ///
    /// Two nodes wait up to an hour if neither of their fingerprints has changed since their last comparison. This case
    /// is left out, because a comparison would then find nothing new.
    pub state: Span,
}

impl Quiet {
    /// Computes how long each mechanism may take after the last fault, in a cluster of `hosts` hosts.
    /// `further_addresses` is the number of addresses that these hosts have had before, in addition to their present
    /// ones.
    #[must_use]
    pub fn of(p: &Params, hosts: u32, further_addresses: u32) -> Self {
        let settle = spreading_time(p, hosts);
        let round = p.probe_interval() * (2 * hosts.max(1) - 1);
        let send_hellos = (p.hello_interval() * 50).permille(1_250);
        let attempt = p.revive_interval().permille(1_100);
        let healing: u32 = (1..=p.health_max() + 1).sum();
        let suspicion = (p.pause_to_forgive() + settle * 2) * (p.suspicion_factor() * 3);
        Self {
            join: send_hellos * 2 + p.cold_start_wait() + p.conflict_wait() + p.ack_ceiling() * 4,
            find: p.revive_interval() * 8 + attempt * (3 * (hosts + further_addresses)),
            probe: p.probe_interval() * healing + round,
            verdict: suspicion + p.pause_to_forgive() + p.ack_ceiling() + settle,
            repair: (settle * 3 + round) * 2,
            rumors: p.rumor_retention() * 3 + settle * 66,
            state: settle * 66,
        }
    }

    /// Returns the sum of all times. This long after the last fault, all members must agree.
    #[must_use]
    pub fn total(&self) -> Span {
        self.join + self.find + self.probe + self.verdict + self.repair + self.rumors + self.state
    }
}

/// Returns the time in which an update reaches all members of a cluster of `hosts` hosts.
pub(super) fn spreading_time(p: &Params, hosts: u32) -> Span {
    let spread = Spread {
        fanout: p.fanout() as u32,
        loss_permille: p.expected_loss_permille(),
        one_miss_in: p.one_miss_in(),
        interval: p.gossip_interval(),
    };
    spread.time_to_all(hosts)
}
