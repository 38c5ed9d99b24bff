//! Computes the values of shared keys, which every member may write.
//!
//! Each writer stores its own *contribution* to a shared key. The value of the key is computed from all contributions.
//! So it does not matter in which order, how often or by which paths they arrived.
//!
//! A contribution names the earlier writes that its writer had received and overwritten. These do not count any more.
//! If one write is left, it gives the value. If members wrote concurrently, several writes are left, and the rule of
//! the key merges them. With [`MergeRule::Conflict`](crate::MergeRule::Conflict), all values remain until a member
//! overwrites them.
//!
//! The files are `contribution` (the format of a contribution), `stamp` (the identity of a write), `greater` (the order
//! of values), `elements` (the elements of a set), `log_id` (the logs of writers, and their eras) and `checkpoint` (what
//! replaces the logs of former writers).
//!
//! # Papers
//! Version vectors (Parker et al., IEEE TSE 1983), with dots (Preguiça et al., 2010): here a dot is a [`Stamp`], the
//! identity of a write. Conflict-free replicated data types (Shapiro et al., SSS 2011): counters and observed-remove
//! sets. Hybrid logical clocks (Kulkarni et al., OPODIS 2014): they decide which write is the last one, for keys whose
//! last write wins.

mod checkpoint;
mod contribution;
mod elements;
mod greater;
mod log_id;
mod stamp;

pub(crate) use checkpoint::{Checkpoint, Fate, Line, SEAL_KEY, Seal, manifest_key};
pub(crate) use contribution::{AccountCopy, Contribution, ContributionHead, ContributionWriter, Target};
pub(crate) use elements::{Dot, ElementsWriter, Removals, elements_of};
pub(crate) use greater::greater;
pub(crate) use log_id::{LogId, LogKind};
pub use stamp::Stamp;
