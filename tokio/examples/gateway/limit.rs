//! Divides one rate limit among the replicas, in proportion to their demand.
//!
//! Each second, a replica publishes a weight: the requests that it has got in the last second, admitted or not. It then
//! admits `limit * own weight / sum of the weights in its view`. It uses a lower weight at once, but a higher one only
//! a second later. By then the others have made room, so the shares add up to the limit at most.
//!
//! - **A replica dies.** Its share is unused until it is declared dead. Its weight then leaves the views with it.
//! - **A partition.** Once the sides have declared each other dead, each of them admits the whole limit.
//! - **Gossip is late.** Replicas may raise their shares without knowing of each other. None exceeds the limit by itself.

use std::sync::atomic::AtomicU32;
use std::sync::atomic::Ordering::Relaxed;

use bruit::net::View;

/// The attribute with the weight of a replica.
pub const WEIGHT: &str = "weight";

/// The part of the rate limit that one replica manages.
pub struct Limit {
    /// The requests that all replicas together may admit in a second.
    per_second: u32,
    /// The requests that this replica has got in this second.
    demand: AtomicU32,
    /// The requests that this replica may still admit in this second.
    left: AtomicU32,
}

impl Limit {
    /// Returns a limit that admits nothing until the replica has published a weight.
    pub fn new(per_second: u32) -> Self {
        Self { per_second, demand: AtomicU32::new(0), left: AtomicU32::new(0) }
    }

    /// Counts a request, and returns whether it is within the limit.
    pub fn admit(&self) -> bool {
        self.demand.fetch_add(1, Relaxed);
        self.left.try_update(Relaxed, Relaxed, |left| left.checked_sub(1)).is_ok()
    }

    /// Sets the share for the next second. Returns the weight to publish.
    pub fn begin_second(&self, view: &View) -> u32 {
        // With this reserve, an idle replica keeps a small share for its first requests.
        let weight = self.demand.swap(0, Relaxed).saturating_add(self.per_second.div_ceil(50));
        let published = view.me().attribute(WEIGHT).and_then(|value| value.parse()).unwrap_or(0);
        let own = u64::from(weight.min(published));
        let others = view.members().iter().filter(|member| !member.is_self());
        let others: u64 = others.filter_map(|member| member.attribute(WEIGHT)?.parse::<u32>()).map(u64::from).sum();
        let share = (u64::from(self.per_second) * own).checked_div(own + others).unwrap_or(0);
        self.left.store(share as u32, Relaxed);
        weight
    }
}
