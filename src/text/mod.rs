//! The text forms of the public types: `Display` writes them, and `FromStr` reads them. With the feature `serde`,
//! formats for people, such as JSON, have the same text.

mod digits;
mod enums;
mod error;
mod events;
mod ids;
mod key;
mod name;
#[cfg(feature = "serde")]
mod serde_forms;
#[cfg(feature = "serde")]
pub(crate) mod serde_stats;
mod settings;
mod span;
mod summary;
#[cfg(test)]
mod tests;
mod writes;

pub(crate) use enums::named;
#[cfg(feature = "net")]
pub(crate) use enums::named_variants;
pub use error::ParseError;
pub use events::Severity;
pub use name::NameError;
#[cfg(all(feature = "serde", feature = "net"))]
pub(crate) use serde_forms::number_or_word;
#[cfg(feature = "serde")]
pub(crate) use serde_forms::serde_form;
