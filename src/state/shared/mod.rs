//! Computes the values of shared keys, which every member may write.
//!
//! Each writer stores its own *contribution* to a shared key. The value of the key is computed from all contributions.
//! So it does not matter in which order, how often or by which paths they arrived.
//!
//! A contribution names the earlier writes that its writer had received and overwritten. These do not count any more.
//! If one write is left, it gives the value. If members wrote concurrently, several writes are left, and the rule of
//! the key merges them. With [`MergeRule::Conflict`], all values remain until a member
//! overwrites them.
//!
//! # Papers
//! Version vectors (Parker et al., IEEE TSE 1983), with dots (Preguiça et al., 2010): here a dot is a
//! [`Stamp`](crate::Stamp), the
//! identity of a write. Conflict-free replicated data types (Shapiro et al., SSS 2011): counters and observed-remove
//! sets. Hybrid logical clocks (Kulkarni et al., OPODIS 2014): they decide which write is the last one, for keys whose
//! last write wins.

mod copies;
mod obsolete;
pub(crate) mod overwriting;
mod set_elements;
pub(crate) mod values;
mod write;
pub(crate) mod writer_logs;

use crate::types::{Class, MergeRule};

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
    /// [`MergeRule::Conflict`].
    pub rule: Option<MergeRule>,
    /// The urgency of the change.
    pub class: Class,
    /// The time that the writer's wall clock shows, in milliseconds since 1970, or 0 if there is no clock.
    ///
    /// [`MergeRule::Latest`] orders concurrent writes by it. A write replaces the values that its node holds, whatever
    /// the clocks show. With any rule, the time also shows a cluster that the writes of a node that has started alone
    /// are not from its past. Without it, such writes may be [dropped](crate::Notice::WriteDropped) when the two meet.
    pub wall_ms: u64,
}
