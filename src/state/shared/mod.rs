//! Computes the values of shared keys, which every member may write.
//!
//! The value of a key is merged from the contributions of all writers, so the order and number of deliveries do not
//! matter. There is no version vector over members, since it would grow with every writer: a write lists only the
//! writes that it replaces. If one is left out, a conflict shows, and nothing is lost silently.
//!
//! # Terms
//! - *Contribution*: the entry of one log for a shared key. The next write to the same log replaces it.
//! - *Targets*: the causal context of a contribution, as a list of stamps. It *names* these writes, and supersedes
//!   them.
//! - A contribution is *live* (it *counts*) unless it is superseded. The key's [`MergeRule`] merges the live ones.
//! - *Account*: a cumulative contribution, with all that its log has added to a counter, set, maximum or minimum.
//! - *Total*: an account with the rule counter, max or min.
//! - *Unset*: a contribution that removes the value. A *retraction* only supersedes its targets.
//!
//! # Papers
//! Version vectors (Parker et al., IEEE TSE 1983), with dots (Preguiça et al., 2010): here a dot is a
//! [`Stamp`](crate::Stamp). Conflict-free replicated data types (Shapiro et al., SSS 2011): counters and
//! observed-remove sets. Hybrid logical clocks (Kulkarni et al., OPODIS 2014), for last-writer-wins keys.

pub(super) mod attributes;
pub(crate) mod cleaning;
mod copies;
pub(crate) mod merge;
mod obsolete;
pub(crate) mod overwriting;
pub(crate) mod set_elements;
pub(super) mod unsets;
pub(crate) mod values;
mod write;
pub(crate) mod writer_logs;

use crate::state::keys::reserved::check_visible_or_own;
use crate::types::{Class, MergeRule, Refusal};

/// An operation on a shared key.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum SharedOp<'a> {
    /// Sets the value. With [`MergeRule::Max`] the value becomes at least this one, and with [`MergeRule::Min`] at most
    /// this one.
    Set(&'a [u8]),
    /// Removes the value.
    Unset,
    /// Adds an amount to a counter.
    Add(i64),
    /// Adds an element to a set. It has at most 255 bytes.
    Insert(&'a [u8]),
    /// Removes an element from a set.
    Remove(&'a [u8]),
}

/// A write to a shared key. It outlives its writer.
#[derive(Clone, Copy, Debug)]
pub struct SharedWrite<'a> {
    /// The key: 1 to [`KEY_MAX`](crate::KEY_MAX) bytes. The first byte must not be 0.
    pub key: &'a [u8],
    /// The operation.
    pub op: SharedOp<'a>,
    /// The rule by which concurrent writes are merged. `None` keeps the rule of the key. If the key has none yet,
    /// `None` means the rule that fits the operation: [`MergeRule::Counter`], [`MergeRule::Set`] or
    /// [`MergeRule::Conflict`]. A value then follows a concurrent write with the rule `Latest`, `Max` or `Min`.
    pub rule: Option<MergeRule>,
    /// The urgency of the change.
    pub class: Class,
    /// The time that the writer's wall clock shows, in milliseconds since 1970, or 0 if there is no clock.
    ///
    /// [`MergeRule::Latest`] orders concurrent writes by it, and a conflict reads as its latest value. A write always replaces the values that its node has seen.
    /// With any rule, pass the time if the node may start alone: otherwise its writes can seem older than the cluster's
    /// checkpoint, and are [dropped](crate::Notice::WriteDropped) when it joins.
    /// A `net::Handle` replaces 0 by the time of its host.
    pub wall_ms: u64,
}

impl SharedWrite<'_> {
    /// Refuses a value that nobody would read. A data folder may have one, so it can be unset.
    pub(crate) fn check_not_reserved(&self) -> Result<(), Refusal> {
        if self.op == SharedOp::Unset { Ok(()) } else { check_visible_or_own(self.key) }
    }
}
