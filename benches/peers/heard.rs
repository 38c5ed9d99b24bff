//! Remembers received numbers, to recognize duplicates as cheaply as possible. The numbers are random, so they serve as
//! their own hashes.
//!
//! Numbers are not removed one by one. There are two tables of fixed size: when the newer one is full, the older one is
//! emptied and takes the next numbers. So at least the last [`REMEMBERED`] numbers are known, which is as many as bruit
//! retains.

use std::num::NonZeroU64;

/// The highest number of entries in one table.
pub const REMEMBERED: usize = 4_096;
/// The number of slots in a table. Half of them stay free, so that a search is short.
const PLACES: usize = 2 * REMEMBERED;

/// The numbers that were received.
pub struct Heard {
    /// The newer table, then the older one. A free slot holds 0.
    tables: [Box<[u64]>; 2],
    /// The number of entries in the newer table.
    taken: usize,
}

impl Heard {
    /// Makes an empty memory: no number was received yet.
    pub fn new() -> Self {
        Self { tables: std::array::from_fn(|_| vec![0; PLACES].into()), taken: 0 }
    }

    /// Notes a number. Returns whether it is new.
    pub fn note(&mut self, number: NonZeroU64) -> bool {
        let number = number.get();
        let [newer, older] = &mut self.tables;
        let place = find(newer, number);
        if newer[place] == number || older[find(older, number)] == number {
            return false;
        }
        newer[place] = number;
        self.taken += 1;
        if self.taken == REMEMBERED {
            self.tables.swap(0, 1);
            self.tables[0].fill(0);
            self.taken = 0;
        }
        true
    }
}

/// Returns the slot of a number, or the free one where it would go.
fn find(table: &[u64], number: u64) -> usize {
    let mut place = number as usize % PLACES;
    while table[place] != 0 && table[place] != number {
        place = (place + 1) % PLACES;
    }
    place
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_ones_are_known_and_the_oldest_forgotten() {
        let mut heard = Heard::new();
        let mut dice = bruit::internals::Rng::from_seed(1);
        let numbers: Vec<NonZeroU64> =
            std::iter::repeat_with(|| dice.next_u64()).filter_map(NonZeroU64::new).take(3 * REMEMBERED).collect();
        for (at, &number) in numbers.iter().enumerate() {
            assert!(heard.note(number), "{at} is new");
            assert!(!heard.note(numbers[at.saturating_sub(REMEMBERED - 1)]), "at {at} the oldest that counts is known");
        }
        assert!(heard.note(numbers[0]));
    }
}
