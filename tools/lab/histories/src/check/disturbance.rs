//! The time for which played faults may keep members apart. An excuse that rests on a node's wrong opinion of another one
//! holds only in this time.

use bruit::Instant;

/// The end of the recovery from the last played fault. By default the faults are unknown, so that it never ends.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Disturbance(Option<Instant>);

impl Disturbance {
    pub const fn until(end: Instant) -> Self {
        Self(Some(end))
    }

    /// Returns whether a fault may keep members apart at this time.
    pub fn lasts_at(self, at: Instant) -> bool {
        self.0.is_none_or(|end| at <= end)
    }
}
