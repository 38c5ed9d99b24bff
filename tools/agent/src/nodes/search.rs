//! Searches for the highest rate that nodes can handle, for `bruit load` and `bruit-lab receive`.
//!
//! The search doubles the rate while its trials pass, or halves it while they fail. Then it bisects between the highest
//! rate that has passed and the lowest that has failed. It takes their geometric mean, since it ends at a ratio.

/// The bounds and the precision of a search.
#[derive(Clone, Copy, Debug)]
pub struct Search {
    /// The lowest rate to try.
    pub least: u32,
    /// The highest rate to try.
    pub most: u32,
    /// How many trials must fail before a rate counts as too high. One may fail because of other work on the machine.
    pub trials: u32,
    /// The search ends when the lowest failed rate is at most this many times the highest passed one.
    pub ratio: f64,
}

impl Search {
    /// Searches from the rate `first`. `trial` returns `None` if a rate fails. Returns the result of the trial at the
    /// highest rate that has passed, or `None` if even the lowest rate fails.
    ///
    /// # Errors
    /// The first error of a trial.
    pub fn run<T, E>(&self, first: u32, mut trial: impl FnMut(u32) -> Result<Option<T>, E>) -> Result<Option<T>, E> {
        let (mut best, mut passed, mut failed) = (None, None, None);
        let mut next = Some(first.clamp(self.least, self.most));
        while let Some(rate) = next {
            match (0..self.trials).find_map(|_| trial(rate).transpose()) {
                Some(result) => (best, passed) = (Some(result?), Some(rate)),
                None => failed = Some(rate),
            }
            next = self.choose(passed, failed).filter(|next| *next != rate);
        }
        Ok(best)
    }

    fn choose(&self, passed: Option<u32>, failed: Option<u32>) -> Option<u32> {
        match (passed, failed) {
            (Some(passed), None) => Some(passed.saturating_mul(2).min(self.most)),
            (None, Some(failed)) => Some((failed / 2).max(self.least)),
            (Some(passed), Some(failed)) => {
                let (low, high) = (f64::from(passed), f64::from(failed));
                let middle = (low * high).sqrt().round() as u32;
                (high / low > self.ratio && middle > passed && middle < failed).then_some(middle)
            }
            (None, None) => None,
        }
    }
}
