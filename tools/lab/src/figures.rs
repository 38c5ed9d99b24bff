//! Summarizes figures that were measured several times.

use bruit_agent::terminal::output::three_digits;
use serde_json::{Value, json};

/// A summary of several measured numbers, such as times, for which lower is better.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Spread {
    /// How many numbers there are.
    pub count: usize,
    /// The smallest number.
    pub min: f64,
    /// The median. If the count is even, this is the greater of the two middle numbers.
    pub median: f64,
    /// The largest number.
    pub max: f64,
}

impl Spread {
    /// Summarizes the numbers. Returns `None` if there are none.
    pub fn of(numbers: impl IntoIterator<Item = f64>) -> Option<Self> {
        let mut all: Vec<f64> = numbers.into_iter().collect();
        all.sort_by(f64::total_cmp);
        let (min, max) = (*all.first()?, *all.last()?);
        Some(Self { count: all.len(), min, median: all[all.len() / 2], max })
    }

    /// Returns the figures as JSON, rounded to three decimals.
    #[must_use]
    pub fn json(&self) -> Value {
        json!({
            "count": self.count, "min": rounded(self.min), "median": rounded(self.median), "max": rounded(self.max)
        })
    }
}

/// Rounds a figure to three decimals, for JSON.
#[must_use]
pub fn rounded(figure: f64) -> f64 {
    (figure * 1e3).round() / 1e3
}

/// Formats milliseconds for people, with a suitable unit. Times that are too short to be measured are shown as 0.
#[must_use]
pub fn millis(ms: f64) -> String {
    match ms {
        ms if ms >= 1e3 => format!("{} s", three_digits(ms / 1e3)),
        ms if ms < 0.01 => "0 ms".to_owned(),
        ms if ms >= 1.0 => format!("{} ms", three_digits(ms)),
        ms => format!("{} us", three_digits(ms * 1e3)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn even_median_is_the_higher_value() {
        assert_eq!(Spread::of([]), None);
        assert_eq!(Spread::of([3.0]), Some(Spread { count: 1, min: 3.0, median: 3.0, max: 3.0 }));
        assert_eq!(Spread::of([4.0, 1.0, 3.0, 2.0]), Some(Spread { count: 4, min: 1.0, median: 3.0, max: 4.0 }));
    }

    #[test]
    fn times_are_shown_in_fitting_units() {
        let cases = [
            (0.0, "0 ms"),
            (0.002, "0 ms"),
            (0.25, "250 us"),
            (9.876, "9.88 ms"),
            (250.0, "250 ms"),
            (10_300.0, "10.3 s"),
        ];
        for (ms, text) in cases {
            assert_eq!(millis(ms), text);
        }
    }
}
