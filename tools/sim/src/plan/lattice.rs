//! Selects the numbers of informed nodes for which the planner stores a probability. Each such number is called a
//! point.
//!
//! Every number has its own point while few nodes are informed, and again while few are uninformed. Between these two
//! ranges, the odds (informed : uninformed) of neighbouring points differ by 1 %. This is enough, because the
//! distribution is wide and smooth there. A million nodes need about two thousand points.

/// The relative difference between the odds (informed : uninformed) of two neighbouring points.
const ODDS_STEP: f64 = 0.01;

/// The numbers of informed nodes for which a probability is stored, ascending. The first is 1, the last is the number
/// of living nodes.
#[derive(Clone, Debug)]
pub struct Lattice(Vec<f64>);

impl Lattice {
    /// Selects the points for a cluster with this many living nodes.
    #[must_use]
    pub fn of(living: u32) -> Self {
        let all = f64::from(living);
        let mut points = vec![1.0];
        let mut last = 1.0;
        while last < all {
            let step = (ODDS_STEP * last * (all - last) / all).floor().max(1.0);
            last = (last + step).min(all);
            points.push(last);
        }
        debug_assert!(points.is_sorted_by(|a, b| a < b));
        Self(points)
    }

    /// Returns all points, ascending.
    #[must_use]
    pub fn points(&self) -> &[f64] {
        &self.0
    }

    /// Returns the index of the largest point that is at most `x`, or 0 if there is none.
    #[must_use]
    pub fn at_or_below(&self, x: f64) -> usize {
        self.0.partition_point(|p| *p <= x).saturating_sub(1)
    }

    /// Adds the probability `mass` of the number `x` to `masses`, which has one entry for each point. The probability
    /// is split between the two points next to `x`, so that the mean stays the same. Returns the index of the lower
    /// one.
    ///
    /// The search for these two begins at the index `from`, whose point must not be above `x`.
    pub fn add(&self, masses: &mut [f64], from: usize, x: f64, mass: f64) -> usize {
        debug_assert!(self.0[from] <= x, "the search only goes up");
        debug_assert!(mass >= 0.0);
        let last = self.0.len() - 1;
        let mut low = from;
        while low < last && self.0[low + 1] <= x {
            low += 1;
        }
        if low == last {
            masses[last] += mass;
            return low;
        }
        let share = ((x - self.0[low]) / (self.0[low + 1] - self.0[low])).clamp(0.0, 1.0);
        masses[low] += mass * (1.0 - share);
        masses[low + 1] += mass * share;
        low
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lattice_is_exact_near_both_ends() {
        for living in [1, 2, 100, 1_000, 1_000_000] {
            let lattice = Lattice::of(living);
            let points = lattice.points();
            assert!(points.windows(2).all(|w| w[0] < w[1]), "{living}");
            assert_eq!((points[0], points[points.len() - 1]), (1.0, f64::from(living)));
            let single = |w: &[f64]| w[1] - w[0] == 1.0;
            assert!(
                points.windows(2).take(100).all(single) && points.windows(2).rev().take(60).all(single),
                "{living}"
            );
            assert!(points.len() < 2_500, "{living}: {}", points.len());
        }
    }

    #[test]
    fn total_mass_and_mean_are_preserved() {
        let lattice = Lattice::of(100_000);
        let mut masses = vec![0.0; lattice.points().len()];
        let mut from = 0;
        for x in [1.0, 7.5, 333.3, 50_001.0, 99_999.0, 100_000.0] {
            from = lattice.add(&mut masses, from, x, 1.0);
        }
        let mean: f64 = lattice.points().iter().zip(&masses).map(|(x, m)| x * m).sum();
        assert!((masses.iter().sum::<f64>() - 6.0).abs() < 1e-12);
        assert!((mean - (1.0 + 7.5 + 333.3 + 50_001.0 + 99_999.0 + 100_000.0)).abs() < 1e-6);
    }
}
