//! Reads the parameters, the counters and the use of each capacity.

use crate::averaging::rounds::Averaging;
use crate::config::Params;
use crate::context::Context;
use crate::events::Notice;
use crate::fences::Fences;
use crate::measure::{Counters, Histogram, NodeHistograms, Refused};
use crate::members::Members;
use crate::node::Node;
use crate::questions::Questions;
use crate::rumors::Rumors;
use crate::state::States;
use crate::types::{ClusterKey, ConfigError, Phase};

/// A node of up to this many bytes is allocated without a check. Its limits are not the cause of a lack of memory.
const UNCHECKED_BYTES_MAX: usize = 4 << 20;
/// The memory that must be left beside a node, for the stacks of threads and for buffers. It also keeps the trial
/// allocation above the size from which glibc's allocator would adjust its thresholds.
const SPARE_BYTES: usize = 32 << 20;

impl Node {
    /// Returns the time in which an update reaches all members.
    #[cfg(feature = "net")]
    pub(crate) fn settle_time(&self) -> crate::types::Span {
        self.members.settle_time()
    }

    /// Returns the parameters of the node.
    #[must_use]
    pub fn params(&self) -> &Params {
        &self.cx.params
    }

    /// Returns the key of the cluster: the hash of the cluster's label. The key is part of every checksum, so datagrams
    /// of other clusters are rejected.
    #[doc(hidden)]
    #[must_use]
    pub const fn cluster(&self) -> ClusterKey {
        self.cx.me.get().cluster
    }

    /// Returns the unread notices, the oldest first.
    #[doc(hidden)]
    pub fn notices(&self) -> impl Iterator<Item = Notice> + '_ {
        (0..self.cx.notices.len()).filter_map(|nth| self.cx.notices.nth(nth))
    }

    /// Returns whether this node is idle, joining, a member, leaving, or has left.
    #[must_use]
    pub const fn phase(&self) -> Phase {
        self.cx.phase()
    }

    /// Returns the counters of this node, such as the numbers of datagrams that it has sent and dropped.
    #[must_use]
    pub const fn counters(&self) -> &Counters {
        &self.cx.counters
    }

    /// Returns the counters of input that this node has refused as excessive or implausible.
    #[doc(hidden)]
    #[must_use]
    pub const fn refused(&self) -> Refused {
        self.cx.refused
    }

    /// Returns the histograms of this node: the round-trip times of pings, the delays of its timers, and the ages of
    /// rumors at their arrival.
    #[doc(hidden)]
    #[must_use]
    pub const fn histograms(&self) -> &NodeHistograms {
        &self.cx.histograms
    }

    /// Returns how old changes of keys were when they arrived.
    ///
    /// An age is the time spent in each node on the path, plus half a round trip for each hop. A change that arrives by
    /// anti-entropy can be older than that. Changes from before this node joined are left out.
    #[doc(hidden)]
    #[must_use]
    pub const fn change_age(&self) -> &Histogram {
        &self.states.change_age
    }

    /// Returns the use of each capacity: its name in [`Limits`](crate::Limits), the amount in use, and the limit.
    ///
    /// Members that are down do not count, since they give way to others. For `text_bytes`, both numbers are totals for
    /// all members. If several members write at the same time, a node can
    /// hold more replicated state than its limits permit. In this case the amount in use is also returned as the limit.
    #[doc(hidden)]
    #[must_use]
    pub fn usage(&self) -> [(&'static str, u32, u32); 18] {
        let limits = &self.cx.params.limits;
        let taken = self.members.table.room_taken(&self.members.roster);
        let (state_keys, state_owners, state_bytes) = self.state_used();
        [
            ("members", taken.members, limits.members),
            ("text_bytes", taken.text_bytes, self.members.table.text_bytes().1),
            ("suspects", self.members.suspicions.len(), limits.suspects),
            ("probes", self.members.probes.len(), limits.probes),
            ("relays", self.members.relays.len(), limits.relays),
            ("outbox", self.cx.outbox.len() as u32, limits.outbox),
            ("events", self.cx.events.len() as u32, limits.events),
            ("seeds", self.members.join.targets.named_seeds(), limits.seeds),
            ("book", self.members.former.forgotten_len(), limits.book),
            ("origins", self.rumors.origins.len().min(limits.origins), limits.origins),
            ("rumors", self.rumors.store.len(), limits.rumors),
            ("rumor_bytes", self.rumors.store.bytes_used().min(limits.rumor_bytes), limits.rumor_bytes),
            ("topics", self.rumors.subscriptions.len(), limits.topics),
            ("state_owners", state_owners, limits.state_owners.max(state_owners)),
            ("state_keys", state_keys, limits.state_keys.max(state_keys)),
            ("state_bytes", state_bytes as u32, limits.state_bytes.max(state_bytes as u32)),
            ("watches", self.states.listeners.watches.len(), limits.watches),
            ("averages", self.averaging.averages_used(), limits.averages),
        ]
    }

    /// Returns the number of bytes that [`Node::new`] allocates with these parameters.
    #[must_use]
    pub fn memory_bytes(params: &Params) -> usize {
        let limits = &params.limits;
        Context::memory_bytes(limits)
            + Members::memory_bytes(params)
            + Rumors::memory_bytes(limits)
            + States::memory_bytes(limits)
            + Averaging::memory_bytes(limits)
            + Fences::memory_bytes(params)
            + Questions::memory_bytes(params)
            // Nodes may share the parameters in an `Arc`, which also contains two reference counts.
            + 2 * size_of::<usize>()
            + size_of::<Params>()
            + params.zone_links.memory_bytes()
    }

    /// Asks the system for the memory of a node and returns it untouched, since a failed allocation of a table would
    /// abort the process. The driver adds the bytes of its own copy of the members, and those of its queues.
    pub(crate) fn check_memory(params: &Params, member_bytes: usize, queue_bytes: usize) -> Result<(), ConfigError> {
        let bytes = Self::memory_bytes(params).saturating_add(member_bytes).saturating_add(queue_bytes);
        let mut trial = Vec::<u8>::new();
        if bytes <= UNCHECKED_BYTES_MAX || trial.try_reserve_exact(bytes.saturating_add(SPARE_BYTES)).is_ok() {
            // The optimizer may otherwise remove the allocation, and assume that it has succeeded.
            core::hint::black_box(&mut trial);
            return Ok(());
        }
        let limits = &params.limits;
        let parts: [(usize, &'static [&'static str]); 5] = [
            (Members::memory_bytes(params).saturating_add(member_bytes), &["limits.members", "limits.text_bytes"]),
            (States::memory_bytes(limits), &["limits.state_keys", "limits.state_bytes", "limits.state_owners"]),
            (Rumors::memory_bytes(limits), &["limits.rumors", "limits.rumor_bytes", "limits.origins"]),
            (Context::memory_bytes(limits), &["limits.events", "limits.outbox"]),
            (queue_bytes, &["options.rumors", "options.publications", "options.events", "options.changes"]),
        ];
        let (_, fields) = parts.into_iter().max().unwrap_or_default();
        Err(ConfigError::OutOfMemory { bytes, fields })
    }
}
