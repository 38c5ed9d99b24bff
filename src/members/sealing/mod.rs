//! Seals (encrypts and authenticates) this node's datagrams. Opens those of others, and rejects forgeries and replays.
//!
//! This belongs to the members, because each member has a replay window, and a node follows the others when they change
//! their key. The format is in `src/wire/sealed.rs`, and the ciphers are in `src/seal`.

mod challenges;
mod connect;
mod key_choice;
mod sealer;
pub(crate) mod unopened;

pub(crate) use sealer::Sealer;
