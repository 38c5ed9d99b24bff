//! A link: the properties of the network from one host to another. These are latency, loss, duplication and reordering.
//! The opposite direction has a link of its own.

use bruit::Span;
use bruit::internals::Rng;

use super::lognormal;

/// The latency of a datagram.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Latency {
    /// All datagrams have this latency.
    Constant(Span),
    /// Random, uniformly distributed between the two values in steps of a microsecond. Datagrams can overtake each
    /// other.
    Uniform(Span, Span),
    /// Random with a log-normal distribution, as round-trip times over busy routers usually have. With a
    /// `sigma_permille` of 500, the 99th percentile is 3.2 times the median. Datagrams can overtake each other.
    LogNormal {
        /// The median latency.
        median: Span,
        /// The standard deviation of the natural logarithm of the latency, in thousandths.
        sigma_permille: u32,
    },
}

impl Latency {
    /// Returns the latency of one datagram.
    pub(super) fn draw(self, rng: &mut Rng) -> Span {
        match self {
            Self::Constant(span) => span,
            Self::Uniform(least, most) => {
                let range = most.saturating_sub(least).as_micros();
                least + Span::micros(u64::from(rng.below(u32::try_from(range).unwrap_or(u32::MAX))))
            }
            Self::LogNormal { median, sigma_permille } => lognormal::draw(median, sigma_permille, rng),
        }
    }
}

/// The properties of the network from one host to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Link {
    /// The latency of a datagram.
    pub latency: Latency,
    /// The share of datagrams that are lost, in thousandths.
    pub loss_permille: u32,
    /// The share of datagrams that arrive twice, in thousandths. Each copy has its own latency.
    pub duplicate_permille: u32,
    /// The share of datagrams that are delayed by [`Link::reorder_by`], in thousandths. So later datagrams can overtake
    /// them.
    pub reorder_permille: u32,
    /// The extra delay of the datagrams that [`Link::reorder_permille`] selects.
    pub reorder_by: Span,
}

impl Default for Link {
    /// Returns a link like that of a switch in a single room: a latency of 250 µs, without loss, duplicates or
    /// reordering.
    fn default() -> Self {
        Self {
            latency: Latency::Constant(Span::micros(250)),
            loss_permille: 0,
            duplicate_permille: 0,
            reorder_permille: 0,
            reorder_by: Span::ZERO,
        }
    }
}

/// The decision of a link on a datagram.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Passage {
    /// The datagram is lost.
    Lost,
    /// The datagram arrives after this latency.
    Once(Span),
    /// The datagram arrives twice, after these two latencies.
    Twice(Span, Span),
}

impl Link {
    /// Decides whether, when and how often a datagram arrives.
    pub(super) fn pass(&self, rng: &mut Rng) -> Passage {
        // Draw no random number for a fault that is switched off. Most simulations have few faults, so this saves time.
        if self.loss_permille > 0 && rng.below(1_000) < self.loss_permille {
            return Passage::Lost;
        }
        let mut latency = self.latency.draw(rng);
        if self.reorder_permille > 0 && rng.below(1_000) < self.reorder_permille {
            latency = latency + self.reorder_by;
        }
        if self.duplicate_permille > 0 && rng.below(1_000) < self.duplicate_permille {
            return Passage::Twice(latency, self.latency.draw(rng));
        }
        Passage::Once(latency)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn faults_occur_at_configured_rates() {
        let link = Link {
            latency: Latency::Uniform(Span::millis(1), Span::millis(3)),
            loss_permille: 200,
            duplicate_permille: 100,
            reorder_permille: 50,
            reorder_by: Span::millis(10),
        };
        let mut rng = Rng::from_seed(5);
        let (mut lost, mut twice, mut late) = (0, 0, 0);
        for _ in 0..10_000 {
            match link.pass(&mut rng) {
                Passage::Lost => lost += 1,
                Passage::Twice(..) => twice += 1,
                Passage::Once(span) if span >= Span::millis(10) => late += 1,
                Passage::Once(span) => assert!((1_000..3_000).contains(&span.as_micros())),
            }
        }
        assert!((1_800..2_200).contains(&lost), "{lost} of 10000 lost at 200 permille");
        assert!((650..950).contains(&twice), "{twice} of 8000 doubled at 100 permille");
        assert!((280..440).contains(&late), "{late} of 7200 late at 50 permille");
    }
}
