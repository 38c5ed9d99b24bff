//! Flow updating (Jesus, Baquero, Almeida 2009): the arithmetic of gossip averaging between two neighbours.
//!
//! A [`Flow`] is the total amount that one node has transferred to the other. A node's *share* is its own value minus
//! all its flows. In each exchange, two neighbours adjust their flow so that their shares become equal. After many
//! exchanges with different neighbours, all shares approach the mean.
//!
//! Both ends store the same flow with opposite signs, so the sum over all nodes is conserved. Messages carry the whole
//! flow, not a delta, so loss, duplication and reordering do no harm. When a neighbour is gone, a node resets the flow
//! to zero, which removes that neighbour's effect.
//!
//! This differs from the paper in two ways. Shares are averaged pairwise, as in push-pull averaging (Jelasity,
//! Montresor, Babaoglu, TOCS 2005), not over the last messages of all neighbours. And each flow has a version: if the
//! neighbour has missed the last answer, this node corrects the reported share before it averages.

/// The mass of gossip averaging: a sum and a weight, as in push-sum. At every node, `sum / count` approaches the mean.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Mass {
    /// A part of the sum of all contributed values.
    pub sum: f64,
    /// The weight. It starts at 1 at a node that contributes a value, and at 0 at other nodes.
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

/// The total [`Mass`] that a node has transferred to one neighbour.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Flow {
    /// The amount given to the neighbour so far. It is negative if the node has received more than it has given.
    pub given: Mass,
    /// Incremented whenever either node changes `given`. The higher version wins.
    pub version: u64,
}

/// The message of a neighbour about one averaged number.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct FlowReport {
    /// The total amount that the neighbour has given to this node, according to the neighbour.
    pub flow: Flow,
    /// The neighbour's current share: its own value minus all its flows.
    pub share: Mass,
}

impl Flow {
    /// Keeps the newer of this flow and the reported one. On equal versions, the node with the lower id wins:
    /// `neighbour_decides` is set if that is the neighbour. Returns the neighbour's share under the newer flow.
    pub fn reconcile(&mut self, report: &FlowReport, neighbour_decides: bool) -> Mass {
        let later = report.flow.version > self.version || report.flow.version == self.version && neighbour_decides;
        if later {
            *self = Self { given: report.flow.given.reversed(), version: report.flow.version };
            report.share
        } else {
            report.share.plus(report.flow.given).plus(self.given)
        }
    }

    /// Adjusts the flow so that both shares become equal. `ours` and `theirs` are the shares before the call, and
    /// `their_version` is the version in the neighbour's report.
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
        /// After any loss, duplication or reordering, one complete exchange restores the initial sum of both shares.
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
