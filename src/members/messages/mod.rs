//! The messages of members: their senders and receivers, their content, and the [extensions](crate::extensions) among
//! them. `src/wire/sections/members` has the layouts of the others.

pub mod keys_kept;
pub mod padding;
mod receivers;
mod senders;
mod write;
