//! Keeps the flow between two nodes that average their numbers by gossip: the amount that each has given to the other,
//! and a version that shows which node has the newer flow.
//!
//! When two nodes exchange messages, the one with the higher number gives a part of it to the other, so that both hold
//! the same. After many such exchanges with different neighbours, all nodes hold the mean.
//!
//! Both nodes keep the same flow with opposite signs. So whatever they exchange, the sum over all nodes stays the same.
//! The share of a node is its own number less everything that it has given away, and is computed anew each time. A
//! message contains the whole flow, not a change of it. So a message that is lost, duplicated or late does no harm,
//! since the next one repeats it. When a neighbour is gone, a node forgets the flow to it. The number of that neighbour
//! then has no more effect on this node.
//!
//! This is flow updating (Jesus, Baquero, Almeida 2009), with two differences. Two nodes average their shares when they
//! exchange messages, as in push-pull averaging (Jelasity, Montresor, Babaoglu, TOCS 2005), instead of averaging over
//! the last messages of all neighbours. And each flow has a version. If the version shows that the neighbour has missed
//! the last answer, this node corrects the share that the neighbour reports before it averages the two shares.

/// An amount that nodes pass on to each other so that all of them end up with the mean of their numbers. Both the sum
/// and the count of the numbers are averaged in this way.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Mass {
    /// The part of the sum of all nodes' numbers that belongs to this amount.
    pub sum: f64,
    /// The part of the count of all nodes' numbers that belongs to this amount. A node that contributes a number begins
    /// with a count of 1, any other node with 0.
    pub count: f64,
}

impl Mass {
    fn with(self, other: Self, of: impl Fn(f64, f64) -> f64) -> Self {
        Self { sum: of(self.sum, other.sum), count: of(self.count, other.count) }
    }

    /// Returns the sum of both amounts.
    #[must_use]
    pub fn plus(self, other: Self) -> Self {
        self.with(other, |a, b| a + b)
    }

    /// Returns this amount less `other`.
    #[must_use]
    pub fn minus(self, other: Self) -> Self {
        self.with(other, |a, b| a - b)
    }

    /// Returns the amount with opposite signs.
    #[must_use]
    pub fn reversed(self) -> Self {
        Self::default().minus(self)
    }

    /// Returns the mean of both amounts.
    #[must_use]
    pub fn mean(self, other: Self) -> Self {
        self.with(other, |a, b| a / 2.0 + b / 2.0)
    }
}

/// The total amount that a node has given to a neighbour.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Flow {
    /// The amount given to the neighbour so far. It is negative if the node has received more than it has given.
    pub given: Mass,
    /// The number of times that either of the two nodes has changed the amount given. The higher version is the newer
    /// one.
    pub version: u64,
}

/// The message of a neighbour about one averaged number.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct FlowReport {
    /// The total amount that the neighbour has given to this node, according to the neighbour.
    pub flow: Flow,
    /// The number that the neighbour holds now: the one that it contributes, less everything that it has given to other
    /// nodes.
    pub share: Mass,
}

impl Flow {
    /// Compares this flow with that in the neighbour's report, and keeps the newer version. If both nodes have changed
    /// the flow at the same time, the version of the node with the lower id counts. `neighbour_decides` says whether
    /// the neighbour has the lower id. Returns the share that the neighbour holds once it has the newer version too.
    pub fn reconcile(&mut self, report: &FlowReport, neighbour_decides: bool) -> Mass {
        let later = report.flow.version > self.version || report.flow.version == self.version && neighbour_decides;
        if later {
            *self = Self { given: report.flow.given.reversed(), version: report.flow.version };
            report.share
        } else {
            report.share.plus(report.flow.given).plus(self.given)
        }
    }

    /// Gives the neighbour a part of this node's share, or takes a part of the neighbour's, so that both shares are
    /// equal. `ours` and `theirs` are the shares of this node and the neighbour before the call, and `their_version` is
    /// the version in the neighbour's report.
    pub fn even_out(&mut self, ours: Mass, theirs: Mass, their_version: u64) {
        self.given = self.given.plus(ours.minus(ours.mean(theirs)));
        self.version = self.version.max(their_version).saturating_add(1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quickcheck::quickcheck;

    /// Two nodes with one number each. The numbers are integers, which doubles add exactly.
    #[derive(Clone, Copy)]
    struct Two {
        own: [f64; 2],
        flow: [Flow; 2],
    }

    impl Two {
        fn share(&self, of: usize) -> Mass {
            Mass { sum: self.own[of], count: 1.0 }.minus(self.flow[of].given)
        }

        fn report(&self, of: usize) -> FlowReport {
            FlowReport { flow: self.flow[of], share: self.share(of) }
        }

        fn ask(&mut self, to: usize, report: &FlowReport) {
            let theirs = self.flow[to].reconcile(report, to == 1);
            let ours = self.share(to);
            self.flow[to].even_out(ours, theirs, report.flow.version);
        }
    }

    #[test]
    fn one_exchange_equalizes_both_shares() {
        let mut two = Two { own: [10.0, 2.0], flow: [Flow::default(); 2] };
        two.ask(1, &two.report(0));
        let answer = two.report(1);
        two.flow[0].reconcile(&answer, false);
        assert_eq!([two.share(0), two.share(1)], [Mass { sum: 6.0, count: 1.0 }; 2]);
        assert_eq!(two.flow[0].given, two.flow[1].given.reversed());
    }

    #[test]
    fn repeated_requests_recover_lost_answers() {
        let mut two = Two { own: [10.0, 2.0], flow: [Flow::default(); 2] };
        for _ in 0..3 {
            two.ask(1, &two.report(0));
            assert_eq!(two.share(1).sum, 6.0, "a repeated request moves nothing more");
        }
        let answer = two.report(1);
        two.flow[0].reconcile(&answer, false);
        assert_eq!(two.share(0).sum, 6.0);
    }

    quickcheck! {
        /// Messages may be lost, duplicated, late or crossed. As soon as one request and its answer arrive, the numbers
        /// of the two nodes have the same sum as at the beginning.
        fn one_complete_exchange_restores_the_sum(a: i16, b: i16, course: Vec<u8>) -> bool {
            let mut two = Two { own: [f64::from(a), f64::from(b)], flow: [Flow::default(); 2] };
            let mut wire: Vec<(usize, bool, FlowReport)> = Vec::new();
            for step in course {
                let who = usize::from(step & 1);
                if step & 2 == 0 {
                    wire.push((1 - who, true, two.report(who)));
                } else if let Some((to, asks, report)) = wire.get(usize::from(step >> 3) % wire.len().max(1)).copied() {
                    if asks {
                        two.ask(to, &report);
                        wire.push((1 - to, false, two.report(to)));
                    } else {
                        two.flow[to].reconcile(&report, to == 1);
                    }
                    if step & 4 == 0 {
                        wire.clear();
                    }
                }
            }
            two.ask(1, &two.report(0));
            let answer = two.report(1);
            two.flow[0].reconcile(&answer, false);
            let whole = two.share(0).plus(two.share(1));
            let level = two.share(0).minus(two.share(1));
            (whole.sum - f64::from(a) - f64::from(b)).abs() < 1e-6 && level.sum.abs() < 1e-6 && whole.count == 2.0
        }
    }
}
