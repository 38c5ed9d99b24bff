//! Lifeguard's local health multiplier: a node that may be unhealthy itself waits longer before it suspects others.

/// The health score of this node, from 0 (healthy) to a maximum. See Lifeguard (Dadgar, Phillips, Currey 2018) §III.A.
#[derive(Clone, Copy, Debug)]
pub struct Health {
    score: u32,
    max: u32,
}

impl Health {
    /// Creates the score of a healthy node. `max` is the worst score that it can reach.
    #[must_use]
    pub const fn new(max: u32) -> Self {
        Self { score: 0, max }
    }

    /// Returns the score: 0 if this node is healthy, and more if it is not.
    #[must_use]
    pub const fn score(&self) -> u32 {
        self.score
    }

    /// Returns the factor by which this node multiplies its probe intervals and timeouts; 1 if it is healthy.
    #[must_use]
    pub const fn factor(&self) -> u32 {
        self.score + 1
    }

    /// Raises the score, at most to its maximum. The caller does so if a probe fails and no helper responds, if the
    /// timers of this node fire late, or if another member accuses this node.
    pub fn worsen(&mut self, by: u32) {
        self.score = (self.score + by).min(self.max);
    }

    /// Lowers the score by one, because a probe was answered.
    pub fn improve(&mut self) {
        self.score = self.score.saturating_sub(1);
    }

    /// Sets the score to 0, because no member is left whose answers could lower it.
    pub fn reset(&mut self) {
        self.score = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_score_stays_within_its_bounds() {
        let mut health = Health::new(3);
        health.improve();
        assert_eq!(health.factor(), 1);
        health.worsen(9);
        assert_eq!((health.score(), health.factor()), (3, 4));
        assert_eq!(Health::new(0).factor(), 1);
    }
}
