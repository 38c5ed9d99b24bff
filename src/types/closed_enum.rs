//! A macro for fieldless enums with a list of all variants and a printed name for each, such as `DropReason`.

macro_rules! closed_enum {
    ($(#[$doc:meta])* $name:ident { $($(#[$vdoc:meta])* $variant:ident = $text:literal,)* }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        #[repr(u8)]
        pub enum $name { $($(#[$vdoc])* $variant,)* }

        impl $name {
            /// All variants, in the order of their declaration. Arrays of counters use the same order.
            pub const ALL: &'static [Self] = &[$(Self::$variant,)*];

            /// The name under which the variant is counted and printed.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self { $(Self::$variant => $text,)* }
            }
        }
    };
}
pub(crate) use closed_enum;
