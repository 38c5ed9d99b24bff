//! Holds the replicated state. Each member owns a map of keys to values, and every member holds a copy of the maps of
//! all members. `src/node/state` sends changes to other members, and applies those that it receives.
//!
//! Only the owner writes its map, and one counter numbers the writes of all its keys (Scuttlebutt). So one number says
//! how much of an owner's map a node holds: up to this version, no write is missing that still matters (rule R8 in
//! `docs/rules.md`).
//!
//! An entry is *settled* once it is so old that all members should have it. Every header carries 16 bits of a
//! fingerprint, which is a sum over the hashes of all settled entries. If the fingerprints of two nodes differ, the
//! nodes compare the sums of smaller groups of owners (buckets), and fetch the missing entries.
//!
//! The files are best read in this order:
//!
//! - `entry`: one key and its value
//! - `log`: which writes of one generation of an owner are held
//! - `store`: all entries and their sums
//! - `shared`: keys that all members may write
//! - `answers`: which members hold a write, according to a survey
//! - `watch`: the key prefixes whose changes are reported to the embedder (the program that uses this library)
//!
//! # Papers
//! Scuttlebutt (van Renesse, Dumitriu, Gough, Thomas, LADIS 2008): owner-versioned maps and deltas. There are two
//! differences: a digest covers only the owners in buckets that differ, not all of them, and a node announces a version
//! only if it misses no earlier one.

mod answers;
mod born;
mod entry;
mod key;
mod log;
mod shared;
mod state_ref;
mod store;
mod watch;

pub(crate) use answers::Answers;
pub(crate) use born::Born;
pub(crate) use entry::{Entry, EntryStage, SENDS_DONE};
pub use key::Key;
pub(crate) use log::Log;
pub use shared::Stamp;
pub(crate) use shared::{
    AccountCopy, Checkpoint, Contribution, ContributionHead, ContributionWriter, Dot, ElementsWriter, Fate, Line,
    LogId, LogKind, Removals, SEAL_KEY, Seal, Target, elements_of, greater, manifest_key,
};
pub use state_ref::StateRef;
#[cfg(feature = "sim")]
pub(crate) use store::PROTECTED_BITS;
pub(crate) use store::{CopiedLog, Full, Store};
pub(crate) use watch::Watches;
