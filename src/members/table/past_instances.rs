//! Remembers the first instances that were removed from the member table, because they restarted or were forgotten.
//!
//! A node that has just joined uses this to classify missing rumors of an instance that is not in its table. If the
//! instance is listed here, the rumors are lost. Otherwise they were probably published before the join. The list only
//! matters shortly after the join, so it is short, and no entry is ever replaced.

use arrayvec::ArrayVec;

use crate::types::BootId;

/// The number of instances that are remembered.
const INSTANCES_MAX: usize = 64;

/// The first instances that were removed from the member table, each as the lower half of its boot id.
#[derive(Debug, Default)]
pub struct PastInstances(ArrayVec<u32, INSTANCES_MAX>);

impl PastInstances {
    /// Adds an instance, unless the list is full.
    pub fn remember(&mut self, boot: BootId) {
        if !self.is_full() && !self.contains(boot.tag()) {
            self.0.push(boot.tag());
        }
    }

    /// Whether the list holds the instance whose boot id has the lower half `boot`.
    #[must_use]
    pub fn contains(&self, boot: u32) -> bool {
        self.0.contains(&boot)
    }

    /// Whether the list is full, and may therefore lack some removed instances.
    #[must_use]
    pub const fn is_full(&self) -> bool {
        self.0.is_full()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_list_keeps_its_entries() {
        let mut past = PastInstances::default();
        let boots = [1, 2, 3].into_iter().chain(1..=65).map(BootId::from_u64);
        for boot in boots.clone() {
            assert_eq!(past.is_full(), boot == BootId::from_u64(65), "an instance takes one entry: {boot:?}");
            past.remember(boot);
        }
        assert!(boots.into_iter().all(|boot| past.contains(boot.tag()) != (boot == BootId::from_u64(65))));
    }
}
