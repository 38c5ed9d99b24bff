//! Replaces the private items of `bruit` that the votes import.

pub mod bounded {
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
    pub struct MemberSlot(pub usize);

    impl MemberSlot {
        pub const FIRST: Self = Self(0);

        pub const fn new(number: u32) -> Self {
            Self(number as usize)
        }

        pub const fn next(self) -> Self {
            Self(self.0 + 1)
        }

        pub const fn index(self) -> usize {
            self.0
        }
    }

    pub fn boxed_slice<T: Clone>(len: usize, value: T) -> Box<[T]> {
        vec![value; len].into()
    }
}

pub mod state {
    pub mod messages {
        pub mod fold_notes {
            pub const PLEDGES_MAX: usize = 3;
        }
    }

    pub mod store {
        /// The id of a proposal. Its leader and its number take the place of the random part.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct LogId {
            pub era: u8,
            pub host: u8,
            pub number: u8,
        }

        impl LogId {
            pub const fn era(self) -> u32 {
                self.era as u32
            }

            pub fn outranks(self, other: Self) -> bool {
                self > other
            }
        }
    }
}
