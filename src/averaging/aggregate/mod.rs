//! Combines the values that different members have written under the same key.

mod exact_sum;
pub(crate) mod sketch;

use sketch::Sketch;

/// The combined values that different members, the owners, have written under the same key. Two nodes that hold the
/// same values of the same members get results that are equal to the last bit, whatever the order in which the values
/// arrived.
#[derive(Clone, Debug, Default)]
pub struct Aggregate {
    owners: u32,
    not_numbers: u32,
    sketch: Sketch,
}

impl Aggregate {
    /// Adds the value of one more owner: a number as decimal text, or an encoded [`Sketch`], which stands for many
    /// numbers.
    pub(crate) fn add_value(&mut self, value: &[u8]) {
        let taken = match number(value) {
            Some(number) => self.sketch.record(number),
            None => self.sketch.merge_encoded(value),
        };
        let counter = if taken { &mut self.owners } else { &mut self.not_numbers };
        *counter += 1;
    }

    /// Returns the number of members whose value of the key is a number, or a sketch of many numbers. Only these
    /// members contribute to the result.
    #[must_use]
    pub const fn owners(&self) -> u32 {
        self.owners
    }

    /// Returns the number of members whose value of the key is neither a number nor a sketch. These values are left out
    /// of all results.
    #[must_use]
    pub const fn not_numbers(&self) -> u32 {
        self.not_numbers
    }

    /// Returns how many numbers were combined: one for each owner that published a number, and all numbers in the
    /// published sketches.
    #[must_use]
    pub const fn count(&self) -> u64 {
        self.sketch.count()
    }

    /// Returns the sum of the numbers that all owners have published under the key, or 0 if there are none. This node
    /// rounds the sum once. The sum in a published sketch was already rounded by the owner of the sketch.
    #[must_use]
    pub fn sum(&self) -> f64 {
        self.sketch.sum()
    }

    /// Returns the mean of the numbers that all owners have published under the key, or `None` if there are none.
    #[must_use]
    pub fn mean(&self) -> Option<f64> {
        self.sketch.mean()
    }

    /// Returns the smallest number that any owner has published under the key, or `None` if there is none.
    #[must_use]
    pub fn min(&self) -> Option<f64> {
        self.sketch.min()
    }

    /// Returns the largest number that any owner has published under the key, or `None` if there is none.
    #[must_use]
    pub fn max(&self) -> Option<f64> {
        self.sketch.max()
    }

    /// Returns the `q`-quantile: the smallest number such that at least a share `q` of all numbers is less or equal.
    /// Returns `None` if there are no numbers, or if `q` is outside `0..=1`. [`Sketch::quantile`] says how exact the
    /// result is.
    #[must_use]
    pub fn quantile(&self, q: f64) -> Option<f64> {
        self.sketch.quantile(q)
    }

    /// Returns the sketch of all numbers, which can be merged with others.
    #[must_use]
    pub const fn sketch(&self) -> &Sketch {
        &self.sketch
    }
}

/// Returns the number in a value, or `None` if it is not one. Infinity does not count as a number, and neither does
/// text with spaces around it, because programs that publish numbers do not write these.
#[must_use]
pub fn number(value: &[u8]) -> Option<f64> {
    let text = core::str::from_utf8(value).ok()?;
    text.parse::<f64>().ok().filter(|number| number.is_finite())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_values_are_counted_separately() {
        let mut published = Sketch::new();
        (0..10).for_each(|n| assert!(published.record(f64::from(n))));
        let mut buf = [0; 128];
        let len = published.encode(&mut buf).expect("it fits");
        let mut aggregate = Aggregate::default();
        for value in [b"100".as_slice(), b"-1", b"high", b"", &buf[..len], &buf[..len - 1]] {
            aggregate.add_value(value);
        }
        assert_eq!((aggregate.owners(), aggregate.count(), aggregate.not_numbers()), (3, 12, 3));
        assert_eq!((aggregate.sum(), aggregate.min(), aggregate.max()), (144.0, Some(-1.0), Some(100.0)));
        assert_eq!(
            (aggregate.mean(), aggregate.quantile(0.0), aggregate.quantile(1.0)),
            (Some(12.0), Some(-1.0), Some(100.0))
        );
    }

    #[test]
    fn only_finite_decimals_are_numbers() {
        for (text, says) in [("0", 0.0), ("-3", -3.0), ("+2.5", 2.5), ("1e3", 1e3), (".5", 0.5), ("7.", 7.0)] {
            assert_eq!(number(text.as_bytes()), Some(says), "{text}");
        }
        for text in ["", " 1", "1 ", "1,5", "0x10", "inf", "-infinity", "NaN", "1e999", "ten", "1 2"] {
            assert_eq!(number(text.as_bytes()), None, "{text:?}");
        }
        assert_eq!(number(&[0xff, b'1']), None, "not UTF-8");
    }
}
