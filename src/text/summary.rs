//! Prints the summary of a histogram.

use core::fmt;

use crate::measure::Summary;

/// Prints the count, the median, the 99th percentile and the maximum.
impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "count {}, p50 {}, p99 {}, max {}", self.count, self.p50, self.p99, self.max)
    }
}
