//! Plain values that all other folders may use: ids, time, randomness, classes, errors.

mod enums;
mod errors;
mod flow;
#[cfg(feature = "serde")]
pub(crate) mod human_duration;
mod ids;
mod rng;
mod time;

pub(crate) use enums::closed_enum;
pub use enums::{Class, MergeRule, Phase};
pub(crate) use errors::in_range;
pub use errors::{ConfigError, DropReason, Refusal};
pub(crate) use flow::{Flow, FlowReport, Mass};
pub use ids::{BootId, ClusterKey, Incarnation, LOOPS_MAX, NAME_MAX, Name, NodeId, PLAUSIBLE_LIVES, RumorId, Topic};
pub(crate) use ids::{Part, RESERVED_GENERATIONS};
pub(crate) use rng::HashKey;
pub use rng::Rng;
pub use time::{Instant, Span};

use core::fmt;

/// The maximum number of bytes that are printed.
const SHOWN: usize = 64;

/// Bytes whose `Debug` form has a reasonable length, for example `"EURUSD 1.0842"` or `"\0\0\0".. (4000 bytes)`.
pub(crate) struct Excerpt<'a>(pub &'a [u8]);

impl fmt::Debug for Excerpt<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown = &self.0[..self.0.len().min(SHOWN)];
        write!(f, "\"{}\"", shown.escape_ascii())?;
        if shown.len() < self.0.len() { write!(f, ".. ({} bytes)", self.0.len()) } else { Ok(()) }
    }
}

/// Implements `Debug` for a struct. Prints the fields after the semicolon, which hold bytes, as an [`Excerpt`].
macro_rules! debug_with_excerpt {
    ($type:ty, $name:literal { $($field:ident),*; $($bytes:ident),* }) => {
        impl core::fmt::Debug for $type {
            fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
                f.debug_struct($name)
                    $(.field(stringify!($field), &self.$field))*
                    $(.field(stringify!($bytes), &crate::types::Excerpt(self.$bytes.as_ref())))*
                    .finish()
            }
        }
    };
}
pub(crate) use debug_with_excerpt;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_bytes_are_shortened() {
        assert_eq!(format!("{:?}", Excerpt(b"a\n\"b\"")), r#""a\n\"b\"""#);
        assert_eq!(format!("{:?}", Excerpt(&[b'x'; SHOWN])), format!("\"{}\"", "x".repeat(SHOWN)));
        assert_eq!(format!("{:?}", Excerpt(&[b'x'; 4_000])), format!("\"{}\".. (4000 bytes)", "x".repeat(SHOWN)));
    }
}
