//! Containers of fixed capacity. They allocate their memory once and never grow. A push into a full container is
//! refused. For the same reason the crate uses `arrayvec`, not `smallvec`: a full `SmallVec` moves to the heap, while a
//! full `ArrayVec` returns an error, so each bound is handled where it is reached.

mod arena;
mod budget;
mod compact_timers;
mod deadlines;
mod index;
mod lists;
mod marks;
mod ranking;
mod ring;
mod set_queue;
mod slot_set;
mod slots;
mod transmit_queue;
mod tree;

pub use arena::Arena;
pub use budget::TokenBucket;
pub use compact_timers::CompactTimers;
pub use deadlines::Deadlines;
pub use index::Index;
pub(crate) use lists::Lists;
pub(crate) use marks::{Marks, marked};
pub(crate) use ranking::Ranking;
pub use ring::Ring;
pub use set_queue::SetQueue;
pub use slot_set::SlotSet;
pub use slots::{EntrySlot, LogSlot, MemberSlot, OriginSlot, Slot};
pub use transmit_queue::{Offer, TRANSMISSIONS_MAX, TransmitQueue};
pub use tree::{Forest, Tree};

/// This value in place of the number of a slot means that there is no slot.
pub(crate) const NONE: u32 = u32::MAX;

/// Allocates a boxed slice of `n` copies of `value`.
pub(crate) fn boxed_slice<T: Clone>(n: usize, value: T) -> Box<[T]> {
    vec![value; n].into_boxed_slice()
}

/// Maps each number to another one, so that the results of a regular sequence look random.
pub(crate) const fn scatter(number: u32) -> u32 {
    let mixed = (number ^ number >> 16).wrapping_mul(0x85eb_ca6b);
    let mixed = (mixed ^ mixed >> 13).wrapping_mul(0xc2b2_ae35);
    mixed ^ mixed >> 16
}

/// Makes the system provide the memory of a table of zeros now, and not at the first access to each of its pages.
pub(crate) fn fault_in<T: From<u8>>(zeros: &mut [T]) {
    const PAGE: usize = 4_096;
    zeros.iter_mut().step_by(PAGE / size_of::<T>()).for_each(|word| *word = core::hint::black_box(T::from(0)));
}

/// Allocates the words of a table of bits that a call may clear as a whole. That call must not wait for all their pages.
pub(crate) fn clear_words(n: usize) -> Box<[u64]> {
    let mut words = boxed_slice(n, 0);
    fault_in(&mut words);
    words
}
