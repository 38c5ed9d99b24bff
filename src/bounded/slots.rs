//! The slots of a node's tables. Each table has its own type, so a slot of one table cannot be used in another.

use core::fmt;

use zerocopy::{Immutable, IntoBytes, TryFromBytes};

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
    pub const NONE: Self = Self(super::NONE);
}
