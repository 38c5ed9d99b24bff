//! The [extensions](crate::extensions) about rumors. `src/wire/sections/rumors` has the other sections.

pub mod loops;
pub mod rumor_ends;
pub mod rumor_start;
