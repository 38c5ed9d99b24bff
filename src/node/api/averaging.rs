//! Reads aggregates of keys, and averages over all members.

use crate::averaging::{Aggregate, Estimate};
use crate::members::LOCAL_SLOT;
use crate::node::Node;
use crate::types::Instant;

impl Node {
    /// Returns an aggregate of the values that the members have written under a key: count, sum, mean, extremes and
    /// quantiles.
    ///
    /// It covers the members that this node knows to be up, itself included. With `zone`, it covers only the members of
    /// that zone. Contributions to a shared key do not count, and neither do durable keys of owners that are gone. If
    /// no member has the key, or none is in the zone, the aggregate is empty.
    ///
    /// The result is exact once the replicated state has converged: two nodes that hold the same state return the same
    /// result, to the last bit. Until then it covers what this node holds.
    ///
    /// This costs two look-ups for each member, and returns 17 KiB by value. It does not allocate.
    #[must_use]
    pub fn aggregate(&self, now: Instant, key: &[u8], zone: Option<&str>) -> Aggregate {
        let mut aggregate = Aggregate::default();
        for slot in core::iter::once(LOCAL_SLOT).chain(self.members.roster.up().iter().copied()) {
            if self.members.zones.is_unreachable(slot) {
                continue;
            }
            if zone.is_some_and(|zone| self.members.table.texts(slot).1 != zone) {
                continue;
            }
            if let Some(view) = self.state(now, self.members.table.get(slot).id, key) {
                aggregate.add_value(view.value);
            }
        }
        aggregate
    }

    /// Returns this node's estimate of an averaged number, or `None` if no member is known to contribute to it. Every
    /// member has an estimate, whether it contributes or not.
    #[doc(hidden)]
    #[must_use]
    pub fn estimate(&self, name: &[u8]) -> Option<Estimate> {
        self.averaging.estimate(&self.members, name)
    }
}
