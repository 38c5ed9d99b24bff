//! Computes how often an update must be sent, and how long it takes to reach all members. Uses integers only, so that
//! every machine gets the same results.

use crate::types::Span;

/// Returns 1,000 times the natural logarithm of `n`, or 0 for `n < 2`. The result is never too small, and at most 65
/// too large.
///
/// The logarithm is approximated by straight lines between the powers of two. These lines are at most 0.06 below the
/// curve, so 60 is added.
#[must_use]
pub fn ln_milli(n: u32) -> u32 {
    if n < 2 {
        return 0;
    }
    let k = n.ilog2();
    let above = (((u64::from(n) - (1 << k)) * 1_000) >> k) as u32;
    (k * 693_148).div_ceil(1_000) + (above * 694).div_ceil(1_000) + 60
}

/// The share of members, in thousandths, that an update misses if each member forwards it once, at the first receipt.
/// The index is the fanout `f`. Each share `u` solves the equation `u = e^(-f(1-u))`, which gives the final size of an
/// epidemic.
const EAGER_MISSES_PERMILLE: [u32; 7] = [1_000, 1_000, 203, 60, 20, 7, 3];

const _: () = {
    let mut fanout = 1;
    while fanout < EAGER_MISSES_PERMILLE.len() {
        let (fewer, more) = (EAGER_MISSES_PERMILLE[fanout - 1], EAGER_MISSES_PERMILLE[fanout]);
        assert!(0 < more && more <= fewer, "a higher fanout misses fewer members");
        fanout += 1;
    }
};

/// The parameters that decide how updates spread in a cluster.
#[derive(Clone, Copy, Debug)]
pub struct Spread {
    /// The number of distinct peers to which a member sends in one round.
    pub fanout: u32,
    /// The expected share of datagrams that are lost, in thousandths.
    pub loss_permille: u32,
    /// The tolerated failure rate: one update in this many may miss some member.
    pub one_miss_in: u32,
    /// The time between two gossip rounds.
    pub interval: Span,
}

impl Spread {
    /// Returns how often each of `n` members sends an update: `⌈ln(n · one_miss_in) / (1 - loss)⌉`, at least 1.
    ///
    /// If each of `n` members sends an update `m` times to random members, a given member receives none of these
    /// datagrams with probability `e^(-m(1-loss))`, where `loss` is the share of datagrams that are lost.
    #[must_use]
    pub fn sends(&self, n: u32) -> u32 {
        (ln_milli(n) + ln_milli(self.one_miss_in)).div_ceil(1_000 - self.loss_permille.min(999)).max(1)
    }

    /// Returns the number of copies, sent plus received, after which nearly all of `n` members should have an update:
    /// `⌊times · ln n⌋`, where `times` is [`Config::quiet_after`](crate::Config::quiet_after).
    ///
    /// Fewer than 100 members count as 100. In small clusters a few more datagrams cost little, and a member that has
    /// missed the update would have to fetch it later.
    #[must_use]
    pub fn stale_after(n: u32, times: u32) -> u32 {
        times * ln_milli(n.max(100)) / 1_000
    }

    /// Returns the time after which an update has reached all of `n` members, except in one case in a million.
    ///
    /// An update first travels by eager push: each member forwards it at the first receipt. This takes only the latency
    /// of the network, and misses the share of members in `EAGER_MISSES_PERMILLE`. Each gossip round then multiplies
    /// the share of members that lack the update by `e^(-f(1-loss))`, where `f` is the fanout. One more round is added
    /// because the rounds of different members do not begin at the same time.
    #[must_use]
    pub fn time_to_all(&self, n: u32) -> Span {
        let missed = EAGER_MISSES_PERMILLE[(self.fanout as usize).min(EAGER_MISSES_PERMILLE.len() - 1)];
        let left = ln_milli(n) + ln_milli(1_000_000);
        let left = left.saturating_sub(ln_milli(1_000 / missed));
        let per_round = (self.fanout * (1_000 - self.loss_permille.min(999))).max(1);
        self.interval * (1 + left.div_ceil(per_round))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_logarithm_is_never_too_small() {
        for n in (2..5_000).chain([1 << 20, (1 << 20) + 12_345, u32::MAX]) {
            let exact = f64::from(n).ln() * 1_000.0;
            let ours = f64::from(ln_milli(n));
            assert!(ours >= exact && ours <= exact + 65.0, "n = {n}: {ours} for {exact}");
        }
    }

    #[test]
    fn sends_grow_by_steps_of_one() {
        let spread = Spread { fanout: 4, loss_permille: 100, one_miss_in: 1_000, interval: Span::millis(100) };
        let cases = [(1, 8), (2, 9), (32, 12), (100, 13), (1_000, 16), (10_000, 18)];
        for (n, sends) in cases {
            assert_eq!(spread.sends(n), sends, "n = {n}");
        }
        for n in 1..20_000 {
            assert!(spread.sends(n + 1) - spread.sends(n) <= 1, "a jump at {n}");
        }
    }

    #[test]
    fn six_rounds_reach_a_hundred_members() {
        let spread = Spread { fanout: 4, loss_permille: 100, one_miss_in: 1_000, interval: Span::millis(100) };
        assert_eq!(spread.time_to_all(100), Span::millis(600));
        assert_eq!(spread.time_to_all(10_000), Span::millis(700));
    }
}
