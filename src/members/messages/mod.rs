//! Resolves the senders and receivers of membership messages, and writes their content. The layouts are in
//! `src/wire/sections/members`, except for the two [extensions](crate::extensions) here.

mod acks;
pub(crate) mod departures;
mod introductions;
pub mod keys_kept;
pub mod padding;
mod receivers;
mod senders;
mod write;
