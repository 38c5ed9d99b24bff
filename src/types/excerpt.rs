//! Prints bytes for people: as text, and at most the first 64 bytes.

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
                    $(.field(stringify!($bytes), &crate::types::excerpt::Excerpt(self.$bytes.as_ref())))*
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
