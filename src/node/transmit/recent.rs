//! Remembers the members to which datagrams were sent recently.

use crate::bounded::MemberSlot;

/// The number of recent datagrams whose receivers are remembered. A few are enough, because an ICMP port unreachable
/// arrives within one round trip, which is short within a site.
const RECENT: usize = 64;

/// The slots of the members to which this node has recently sent datagrams. Their addresses are looked up only when an
/// unreachable port is reported, not for every datagram.
#[derive(Debug)]
pub(crate) struct RecentReceivers([MemberSlot; RECENT]);

impl RecentReceivers {
    pub(crate) const fn new() -> Self {
        Self([MemberSlot::NONE; RECENT])
    }

    /// Notes that this node's `nth` datagram was sent to the member at a slot.
    pub(crate) const fn note(&mut self, nth: u64, slot: MemberSlot) {
        self.0[nth as usize % RECENT] = slot;
    }

    /// Returns the slots of the recent receivers, some of them more than once. A slot may be free by now, or hold
    /// another member.
    pub(crate) fn slots(&self) -> impl Iterator<Item = MemberSlot> + '_ {
        self.0.iter().copied().filter(|slot| *slot != MemberSlot::NONE)
    }
}
