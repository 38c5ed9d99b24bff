//! Summarizes a sample by its mean, the standard error of the mean, and quantiles.

/// The summary of a sample, which is a list of measured values. If the sample is empty, all fields are 0.
/// [`Distribution::some`] tells an empty sample from a sample of zeros.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Distribution {
    /// The number of values in the sample.
    pub count: u64,
    /// The mean of the sample.
    pub mean: f64,
    /// The standard error of the mean; 0 for fewer than two values.
    pub standard_error: f64,
    /// The smallest value in the sample.
    pub min: f64,
    /// The 5th percentile of the sample.
    pub p5: f64,
    /// The median of the sample.
    pub p50: f64,
    /// The 95th percentile of the sample.
    pub p95: f64,
    /// The 99th percentile of the sample.
    pub p99: f64,
    /// The largest value in the sample.
    pub max: f64,
}

impl Distribution {
    /// Returns the distribution, or `None` if the sample was empty. A report of times should use this method, because
    /// an event that never happened would otherwise appear with a time of 0 ms.
    #[must_use]
    pub fn some(self) -> Option<Self> {
        (self.count > 0).then_some(self)
    }

    /// Summarizes a sample. The values may be in any order.
    #[must_use]
    pub fn of(mut sample: Vec<f64>) -> Self {
        sample.sort_by(f64::total_cmp);
        let n = sample.len();
        let Some((min, max)) = sample.first().copied().zip(sample.last().copied()) else { return Self::default() };
        let mean = sample.iter().sum::<f64>() / n as f64;
        let squares: f64 = sample.iter().map(|x| (x - mean).powi(2)).sum();
        let standard_error = if n > 1 { (squares / (n - 1) as f64 / n as f64).sqrt() } else { 0.0 };
        let at = |permille: usize| quantile(&sample, permille);
        Self { count: n as u64, mean, standard_error, min, p5: at(50), p50: at(500), p95: at(950), p99: at(990), max }
    }
}

/// Returns a quantile of a sorted, non-empty sample. For example, `permille` is 990 for the 99th percentile.
fn quantile(sorted: &[f64], permille: usize) -> f64 {
    sorted[(sorted.len() * permille).div_ceil(1_000).clamp(1, sorted.len()) - 1]
}

impl FromIterator<f64> for Distribution {
    fn from_iter<I: IntoIterator<Item = f64>>(sample: I) -> Self {
        Self::of(sample.into_iter().collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_and_mean_are_exact() {
        let d: Distribution = (1..=100).rev().map(f64::from).collect();
        assert_eq!((d.count, d.min, d.p5, d.p50, d.p95, d.p99, d.max), (100, 1.0, 5.0, 50.0, 95.0, 99.0, 100.0));
        assert_eq!(d.mean, 50.5);
        // The standard error is the standard deviation, 29.011, divided by the root of the sample size, which is 10.
        assert!((d.standard_error - 2.901_1).abs() < 1e-3);
    }

    #[test]
    fn empty_and_single_samples_work() {
        assert_eq!(Distribution::of(Vec::new()), Distribution::default());
        assert_eq!(Distribution::of(Vec::new()).some(), None, "no figures");
        assert!(Distribution::of(vec![0.0]).some().is_some_and(|zero| zero.p50 == 0.0));
        let one = Distribution::of(vec![3.0]);
        assert_eq!((one.count, one.mean, one.standard_error, one.p5, one.p99), (1, 3.0, 0.0, 3.0, 3.0));
    }
}
