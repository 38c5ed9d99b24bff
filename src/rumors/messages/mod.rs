//! The [extensions](crate::internals::extensions) about rumors. `src/wire/sections` has the other sections.

pub mod loops;
pub mod polls;
pub mod rumor_ends;
pub mod rumor_start;
