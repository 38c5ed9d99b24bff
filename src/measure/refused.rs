//! Counts what a node has refused because senders asked for too much.

/// The numbers of requests that a node has refused to certain senders since its start. [`Counters`](crate::Counters) has everything else that it
/// refuses. Later versions may add fields.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
pub struct Refused {
    /// Requests of non-members that got no answer because their network had used up its share of
    /// [`Config::strangers_per_second`](crate::Config::strangers_per_second), and others needed the rest. A network is
    /// the first 24 bits of an IPv4 address, or the first 48 bits of an IPv6 address.
    pub network_over_share: u64,
    /// Pages of the replicated state that were ignored because their versions were implausibly far ahead: their owner
    /// would have written a trillion keys since this node last heard of it.
    pub versions_implausible: u64,
}

impl Refused {
    /// Returns the counters with their names, in a fixed order.
    pub fn named(self) -> impl Iterator<Item = (&'static str, u64)> {
        [("network_over_share", self.network_over_share), ("versions_implausible", self.versions_implausible)]
            .into_iter()
    }
}
