//! The ages of the rumors in a load test. If this process has measured them, it keeps every age. If the agents of a
//! cluster have measured them, each agent sends only a sketch: a summary from which quantiles are estimated.

use bruit::Sketch;
use bruit_agent::protocol::view::Distribution;

/// The curve of the ages by percentile has this many points from 50 % to 75 %, as many from 75 % to 87.5 %, and so on.
const POINTS_PER_DOUBLING: i32 = 8;

/// The ages of rumors in microseconds.
#[derive(Debug)]
pub enum Ages {
    /// The ages in ascending order, each with the rank of the last rumor that has it.
    Measured(Vec<(u32, u64)>),
    /// A summary of all ages, from which quantiles are estimated.
    Sketched(Box<Sketch>),
}

/// Collects ages in microseconds. Rumors that are published and read together have the same age, and share an entry.
#[derive(Debug, Default)]
pub struct AgeCounts(Vec<(u32, u32)>);

impl AgeCounts {
    /// Adds the age of one rumor.
    pub fn push(&mut self, us: u32) {
        match self.0.last_mut() {
            Some((last, count)) if *last == us && *count < u32::MAX => *count += 1,
            Some(_) | None => self.0.push((us, 1)),
        }
    }

    /// Adds all ages of another collection.
    pub fn append(&mut self, mut other: Self) {
        self.0.append(&mut other.0);
    }

    /// Returns the number of rumors.
    pub fn rumors(&self) -> u64 {
        self.0.iter().map(|(_, count)| u64::from(*count)).sum()
    }
}

impl From<AgeCounts> for Ages {
    fn from(AgeCounts(mut counts): AgeCounts) -> Self {
        counts.sort_unstable();
        let (mut ranks, mut rank) = (Vec::new(), 0);
        for equal in counts.chunk_by(|a, b| a.0 == b.0) {
            rank += equal.iter().map(|(_, count)| u64::from(*count)).sum::<u64>();
            ranks.push((equal[0].0, rank));
        }
        Self::Measured(ranks)
    }
}

impl Default for Ages {
    fn default() -> Self {
        Self::Measured(Vec::new())
    }
}

impl Ages {
    /// Returns the number of ages. There is one for each rumor that a reader has received.
    pub fn count(&self) -> u64 {
        match self {
            Self::Measured(ranks) => ranks.last().map_or(0, |(_, rank)| *rank),
            Self::Sketched(sketch) => sketch.count(),
        }
    }

    /// Returns the lowest age for rank 1, the second lowest for rank 2, and so on. Returns 0 if there are fewer ages
    /// than `rank`.
    fn of_rank(&self, rank: u64) -> u64 {
        let before = rank.max(1) - 1;
        match self {
            Self::Measured(ranks) => {
                let at = ranks.partition_point(|(_, last)| *last <= before);
                ranks.get(at).map_or(0, |(us, _)| u64::from(*us))
            }
            Self::Sketched(sketch) => {
                let quantile = sketch.quantile((before as f64 + 0.5) / sketch.count() as f64);
                quantile.map_or(0, |us| us.round() as u64)
            }
        }
    }

    /// Returns the quantiles of the ages. The median, for example, is the smallest age that at least half of all ages
    /// do not exceed.
    pub fn distribution(&self) -> Distribution {
        let count = self.count();
        let at = |permille: u64| self.of_rank((count * permille).div_ceil(1_000));
        let (p50, p90, p99, p999) = (at(500), at(900), at(990), at(999));
        Distribution { unit: "us".to_owned(), count, min: at(0), p50, p90, p99, p999, max: at(1_000) }
    }

    /// Returns the points of a plot of the ages by percentile. For each share p, x is 1/(1 - p), and y is the age that
    /// the share p of all rumors does not exceed. On a logarithmic axis, the points are evenly spaced, and the ranges
    /// from 0 to 90 %, from 90 to 99 % and from 99 to 99.9 % have the same width.
    pub fn curve(&self) -> Vec<(f64, f64)> {
        // Use the crate `libm`. The C library's `libm` would be loaded into the memory of every agent as well, because
        // agents run the same program.
        let count = self.count() as f64;
        let steps = 0..(libm::log2(count.max(1.0)) * f64::from(POINTS_PER_DOUBLING)).ceil() as i32;
        let inner = steps.map(|step| libm::exp2(f64::from(step) / f64::from(POINTS_PER_DOUBLING)));
        let inner = inner.map(|x| (x, self.of_rank((count * (1.0 - 1.0 / x)).ceil() as u64) as f64));
        let oldest = (count > 0.0).then(|| (count, self.of_rank(self.count()) as f64));
        inner.chain(oldest).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn measured(ages: Vec<u32>) -> Ages {
        let mut counts = AgeCounts::default();
        ages.into_iter().for_each(|us| counts.push(us));
        counts.into()
    }

    #[test]
    fn equal_ages_keep_their_ranks() {
        let ages = measured(vec![5, 5, 3, 5, 9, 9, 3]);
        assert_eq!((1..=8).map(|rank| ages.of_rank(rank)).collect::<Vec<_>>(), [3, 3, 5, 5, 5, 9, 9, 0]);
        assert_eq!(ages.count(), 7);
    }

    #[test]
    fn quantiles_are_measured_values() {
        let d = measured((1..=1_000).rev().collect()).distribution();
        assert_eq!((d.count, d.min, d.p50, d.p90, d.p99, d.p999, d.max), (1_000, 1, 500, 900, 990, 999, 1_000));
        let d = measured(vec![7]).distribution();
        assert_eq!((d.count, d.min, d.p50, d.p999, d.max), (1, 7, 7, 7, 7));
        assert_eq!(measured(Vec::new()).distribution().max, 0);
    }

    #[test]
    fn sketches_give_the_same_ranks() {
        let mut sketch = Sketch::new();
        assert!((1..=1_000).all(|us| sketch.record(f64::from(us))));
        let sketched = Ages::Sketched(Box::new(sketch));
        let measured = measured((1..=1_000).collect());
        assert_eq!(sketched.count(), measured.count());
        for rank in 1..=1_000 {
            let (near, exact) = (sketched.of_rank(rank), measured.of_rank(rank));
            assert!(near.abs_diff(exact) <= exact / 64 + 1, "{rank}: {near}");
        }
        assert_eq!((sketched.distribution().min, sketched.distribution().max), (1, 1_000));
        assert_eq!(sketched.curve().last(), Some(&(1_000.0, 1_000.0)));
    }

    #[test]
    fn percentile_curve_never_falls() {
        let curve = measured((1..=1_024).collect()).curve();
        assert_eq!((curve[0], curve[8], curve[80]), ((1.0, 1.0), (2.0, 512.0), (1_024.0, 1_024.0)));
        assert!(curve.windows(2).all(|pair| pair[0].0 < pair[1].0 && pair[0].1 <= pair[1].1), "{curve:?}");
        assert_eq!((measured(vec![5]).curve(), Ages::default().curve()), (vec![(1.0, 5.0)], Vec::new()));
    }
}
