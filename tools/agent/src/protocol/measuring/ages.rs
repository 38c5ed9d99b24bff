//! The ages of the rumors in a load test.

use std::time::Duration;

use bruit::Sketch;
use serde::{Deserialize, Serialize};

use crate::protocol::hex::{from_hex, to_hex};
use crate::protocol::view::Distribution;

/// The curve of the ages by percentile has this many points from 50 % to 75 %, as many from 75 % to 87.5 %, and so on.
const POINTS_PER_DOUBLING: i32 = 8;
/// Room for any encoded sketch of ages: 64 powers of two, each with 32 buckets of up to 6 bytes.
const ENCODED_MAX: usize = 13 << 10;

/// A sketch of ages in microseconds. In JSON, it is the encoded sketch in hexadecimal digits.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Ages(Box<Sketch>);

impl Ages {
    /// Adds the age of a rumor.
    #[inline]
    pub fn record(&mut self, age: Duration) {
        self.0.record(u64::try_from(age.as_micros()).unwrap_or(u64::MAX) as f64);
    }

    /// Adds all ages of another sketch.
    pub fn merge(&mut self, other: &Self) {
        self.0.merge(&other.0);
    }

    /// Returns the number of ages.
    pub fn count(&self) -> u64 {
        self.0.count()
    }

    /// Returns the age that this share of the rumors does not exceed, or 0 if there are none.
    fn quantile(&self, share: f64) -> u64 {
        self.0.quantile(share).map_or(0, |us| us.round() as u64)
    }

    /// Returns the quantiles of the ages.
    pub fn distribution(&self) -> Distribution {
        let [min, p50, p90, p99, p999, max] = [0.0, 0.5, 0.9, 0.99, 0.999, 1.0].map(|share| self.quantile(share));
        Distribution { unit: "us".to_owned(), count: self.count(), min, p50, p90, p99, p999, max }
    }

    /// Returns the points of a plot of the ages by percentile. For each share p, x is 1/(1 - p), and y is the age that
    /// the share p of all rumors does not exceed. On a logarithmic axis, the points are evenly spaced, and the ranges
    /// from 0 to 90 %, from 90 to 99 % and from 99 to 99.9 % have the same width.
    pub fn curve(&self) -> Vec<(f64, f64)> {
        // Use the crate `libm`. The C library's `libm` would be loaded into the memory of every agent.
        let count = self.count() as f64;
        let steps = 0..(libm::log2(count.max(1.0)) * f64::from(POINTS_PER_DOUBLING)).ceil() as i32;
        let inner = steps.map(|step| libm::exp2(f64::from(step) / f64::from(POINTS_PER_DOUBLING)));
        let inner = inner.map(|x| (x, self.quantile(1.0 - 1.0 / x) as f64));
        let oldest = (count > 0.0).then(|| (count, self.quantile(1.0) as f64));
        inner.chain(oldest).collect()
    }
}

impl From<Ages> for String {
    fn from(ages: Ages) -> Self {
        let mut encoded = vec![0; ENCODED_MAX];
        let len = ages.0.encode(&mut encoded).unwrap_or_default();
        to_hex(&encoded[..len])
    }
}

impl TryFrom<String> for Ages {
    type Error = &'static str;

    fn try_from(digits: String) -> Result<Self, Self::Error> {
        let mut ages = Self::default();
        let is_valid = digits.is_empty() || from_hex(&digits).is_some_and(|encoded| ages.0.merge_encoded(&encoded));
        if is_valid { Ok(ages) } else { Err("this is no sketch") }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(micros: impl IntoIterator<Item = u64>) -> Ages {
        let mut ages = Ages::default();
        micros.into_iter().for_each(|us| ages.record(Duration::from_micros(us)));
        ages
    }

    #[test]
    fn quantiles_are_within_a_64th() {
        let found = of((1..=1_000).rev()).distribution();
        assert_eq!((found.count, found.min, found.max), (1_000, 1, 1_000));
        for (near, exact) in [(found.p50, 500), (found.p90, 900), (found.p99, 990), (found.p999, 999)] {
            assert!(near.abs_diff(exact) <= exact / 64 + 1, "{exact}: {near}");
        }
        assert_eq!(of([]).distribution().max, 0);
    }

    #[test]
    fn percentile_curve_never_falls() {
        let curve = of(1..=1_024).curve();
        assert_eq!((curve[0], curve[80]), ((1.0, 1.0), (1_024.0, 1_024.0)));
        assert!(curve.windows(2).all(|pair| pair[0].0 < pair[1].0 && pair[0].1 <= pair[1].1), "{curve:?}");
        assert_eq!((of([5]).curve(), of([]).curve()), (vec![(1.0, 5.0)], Vec::new()));
    }

    #[test]
    fn any_ages_survive_their_encoding() {
        let in_every_bucket = (0..58).flat_map(|shift| (32..64).map(move |leading| leading << shift));
        for ages in [of([]), of([0]), of(in_every_bucket.chain([u64::MAX]))] {
            let read = Ages::try_from(String::from(ages.clone())).expect("it was just written");
            assert_eq!(read.curve(), ages.curve());
        }
        assert!(["0", "02", "xy"].iter().all(|digits| Ages::try_from((*digits).to_owned()).is_err()));
    }
}
