//! Reports whether anything was dropped or refused because a capacity of a node or of the network was too small. If so,
//! the results of a simulation show the effect of this capacity, and not how the protocol behaves.

use bruit::Node;

use super::World;

/// How often each capacity was too small.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Shortage {
    /// Members refused because [`Limits::members`](bruit::Limits::members) or
    /// [`Limits::text_bytes`](bruit::Limits::text_bytes) was reached.
    pub members: u64,
    /// Events lost because the node had no room for another waiting event ([`Limits::events`](bruit::Limits::events)).
    pub events: u64,
    /// Messages that a node did not send because it had no room for another waiting message
    /// ([`Limits::outbox`](bruit::Limits::outbox)).
    pub outbox: u64,
    /// Datagrams lost because the network had no room for another one
    /// ([`Bounds::in_flight`](super::Bounds::in_flight)).
    pub in_flight: u64,
}

impl Shortage {
    /// Returns the name of the first capacity that was too small, and how often it was exceeded. Returns `None` if all
    /// were large enough.
    #[must_use]
    pub fn first(&self) -> Option<(&'static str, u64)> {
        let all = [
            ("limits.members or limits.text_bytes", self.members),
            ("limits.events", self.events),
            ("limits.outbox", self.outbox),
            ("bounds.in_flight", self.in_flight),
        ];
        all.into_iter().find(|(_, times)| *times > 0)
    }

    /// Adds how often the capacities of a node were too small.
    pub(crate) fn add(&mut self, node: &Node) {
        let counters = node.counters();
        self.members += counters.members_refused;
        self.events += counters.events_lost;
        self.outbox += counters.outbox_full;
    }
}

impl<O: ?Sized> World<O> {
    /// Returns how often each capacity was too small since the world was created. Nodes that have died are included.
    #[must_use]
    pub fn shortage(&self) -> Shortage {
        let mut shortage = Shortage { in_flight: self.tally.overflowed, ..self.shortage };
        self.hosts().filter_map(|host| self.node(host)).for_each(|node| shortage.add(node));
        shortage
    }
}
