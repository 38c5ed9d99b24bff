//! Schedules *greetings*: hellos, with backoff, to the addresses of members that have just died or left.
//!
//! Such a member may restart with itself as its only seed. It then founds an empty cluster, which must not pass for the
//! real one. Only its former peers can tell it that the cluster exists.

use core::net::SocketAddr;

use arrayvec::ArrayVec;

use crate::types::{Instant, NodeId, Span};

/// The maximum number of members that get frequent hellos just after they died or left. Others get only the regular
/// reconnection attempts.
const GREETINGS_MAX: usize = 4;
/// The interval between two hellos to a member that has gone is the time since it went, divided by this number.
const AGE_PART: u32 = 16;

/// The address of a member that has gone, and the times of the hellos to it.
#[derive(Clone, Copy, Debug)]
pub struct Greeting {
    /// The id of the member.
    pub id: NodeId,
    /// The last address of the member.
    pub addr: SocketAddr,
    /// The time at which the member has gone. `None` once a node of another cluster has answered at the address.
    pub since: Option<Instant>,
    /// The time of the next hello.
    pub due: Instant,
    /// The time of the last hello, if there was one.
    pub sent_at: Option<Instant>,
    /// Whether all members know that the member is down. Each of them then sends only a share of the hellos to it.
    pub is_shared: bool,
}

impl Greeting {
    /// Returns the time until the next hello, which is between `shortest` and `longest`.
    #[must_use]
    pub fn interval(&self, now: Instant, (shortest, longest): (Span, Span)) -> Span {
        self.since.map_or(longest, |since| (now.since(since) / AGE_PART).max(shortest).min(longest))
    }
}

/// The addresses of members that have just died or left and get hellos, the oldest first.
#[derive(Debug, Default)]
pub struct Greetings(ArrayVec<Greeting, GREETINGS_MAX>);

impl Greetings {
    /// Schedules hellos to a member that has gone, in place of any entry with the same member or address. A full list
    /// evicts the oldest entry that is not for a seed, or else the oldest of all.
    pub fn begin(&mut self, new: Greeting, is_seed: impl Fn(SocketAddr) -> bool) {
        self.end(new.id, new.addr);
        if self.0.is_full() {
            self.0.remove(self.0.iter().position(|old| !is_seed(old.addr)).unwrap_or(0));
        }
        self.0.push(new);
    }

    /// Stops the hellos to a member that had gone, and to an address.
    pub fn end(&mut self, id: NodeId, addr: SocketAddr) {
        self.0.retain(|old| old.id != id && old.addr != addr);
    }

    /// Returns the schedule of hellos to an address.
    pub fn at(&mut self, addr: SocketAddr) -> Option<&mut Greeting> {
        self.0.iter_mut().find(|greeting| greeting.addr == addr)
    }

    /// Returns a copy of all greetings, the oldest first.
    #[must_use]
    pub fn all(&self) -> ArrayVec<Greeting, GREETINGS_MAX> {
        self.0.clone()
    }
}
