//! Containers of fixed capacity. They allocate their memory once and never grow. A push into a full container is
//! refused. For the same reason the crate uses `arrayvec`, not `smallvec`: a full `SmallVec` moves to the heap, while a
//! full `ArrayVec` returns an error, so each bound is handled where it is reached.
//!
//! A *slot* is a position in a table. Each table has its own type for it, so a slot of one table cannot be used in
//! another.

mod arena;
mod bit_sets;
mod budget;
mod index;
mod lists;
mod ranking;
mod ring;
mod timers;
mod transmit_queue;
mod tree;

pub use arena::Arena;
pub use bit_sets::SlotSet;
pub(crate) use bit_sets::{Marks, marked};
pub use budget::TokenBucket;
pub use index::Index;
pub(crate) use lists::Lists;
pub(crate) use ranking::Ranking;
pub use ring::{Ring, SetQueue};
pub use timers::{CompactTimers, Deadlines};
pub use transmit_queue::{Offer, TRANSMISSIONS_MAX, TransmitQueue};
pub use tree::{Forest, Tree};

use core::fmt;

use zerocopy::{Immutable, IntoBytes, TryFromBytes};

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

/// A place in a table. The containers in this folder store its number.
pub trait Slot: Copy {
    /// Returns the slot with this number.
    fn from_number(number: u32) -> Self;
    /// Returns the number of the slot.
    fn to_number(self) -> u32;
}

impl Slot for u32 {
    fn from_number(number: u32) -> Self {
        number
    }

    fn to_number(self) -> u32 {
        self
    }
}

macro_rules! slots {
    ($($(#[$doc:meta])* $name:ident,)*) => {$(
        $(#[$doc])*
        #[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, IntoBytes, TryFromBytes, Immutable)]
        #[repr(transparent)]
        pub struct $name(u32);

        #[allow(dead_code, reason = "not every table is walked with a cursor")]
        impl $name {
            /// The slot at which a walk through the table begins.
            pub const FIRST: Self = Self(0);

            /// Makes a slot from its number. This is for the table itself, and for numbers from the public interface.
            pub const fn new(number: u32) -> Self {
                Self(number)
            }

            /// Returns the number of the slot, for packed fields and the public interface.
            pub const fn number(self) -> u32 {
                self.0
            }

            /// Returns the slot at which a walk through the table continues after this one.
            pub const fn next(self) -> Self {
                Self(self.0 + 1)
            }

            /// Returns the position in an array that has an element for each slot.
            pub const fn index(self) -> usize {
                self.0 as usize
            }
        }

        impl Slot for $name {
            fn from_number(number: u32) -> Self {
                Self::new(number)
            }

            fn to_number(self) -> u32 {
                self.number()
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }
    )*};
}

slots! {
    /// A slot of the member table.
    MemberSlot,
    /// A slot of the table of the origins of rumors.
    OriginSlot,
    /// The slot of an entry in the store of replicated state.
    EntrySlot,
    /// The slot of a log in the store of replicated state.
    LogSlot,
}

impl MemberSlot {
    /// Stands for no member where an `Option` would take more room.
    pub const NONE: Self = Self(NONE);
}
