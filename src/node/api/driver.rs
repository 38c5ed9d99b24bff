//! Lets the driver tell a node about its socket, its network and its clock.

use core::net::{IpAddr, SocketAddr};

use crate::bounded::MemberSlot;
use crate::node::Node;
use crate::seal::Salt;
use crate::types::{Instant, Span};

impl Node {
    /// Gives the node fresh random bits for the nonces of its next datagrams. Call it once in each turn of your loop,
    /// before [`Node::poll_transmit`]: `node.set_salt(Salt::random())`.
    ///
    /// A virtual machine that is restored from a snapshot repeats its boot id and packet counters. Without a new salt it
    /// may repeat a nonce, which lets an attacker read and forge datagrams.
    pub fn set_salt(&mut self, salt: Salt) {
        if let Some(sealer) = &mut self.members.sealer {
            sealer.salt = salt;
        }
    }

    /// Whether [`Node::poll_transmit`] may seal a datagram. Otherwise a driver can save the system call for a salt.
    #[must_use]
    pub fn needs_salt(&self) -> bool {
        self.members.sealer.is_some() && !self.has_nothing_to_send()
    }

    /// Signals backpressure from the driver (the program that runs this node): its socket or the network has no room
    /// for more datagrams.
    ///
    /// While congested, the node writes only probes, their answers, votes for fences, and its announcement that it
    /// leaves. After the flag is cleared, [`Node::poll_transmit`] continues with the other messages.
    #[doc(hidden)]
    pub const fn set_congested(&mut self, congested: bool) {
        self.cx.set_congested(&self.access, congested);
    }

    /// Makes probe rounds begin at multiples of `grid` on the driver's clock. This takes effect when the node joins.
    /// With zero, the default, they begin at any time.
    ///
    /// This is for a driver that runs several nodes on one clock. With the same `grid`, several nodes begin their
    /// rounds at the same moment, so the driver wakes up less often. A wake-up costs more than the work that is done in
    /// it. With a tenth of [`Config::probe_interval`](crate::Config::probe_interval), the nodes are still spread over
    /// ten moments of each interval. If the interval is not a multiple of `grid`, the rounds of a node drift over these
    /// moments.
    #[doc(hidden)]
    pub fn align_probes(&mut self, grid: Span) {
        self.members.probe_grid = grid;
    }

    /// Returns the earliest time, not before `at`, at which a probe round may begin.
    #[doc(hidden)]
    #[must_use]
    pub fn probe_round(&self, at: Instant) -> Instant {
        self.members.next_on_grid(at)
    }

    /// Handles the kernel's report that no process listens at an address.
    ///
    /// The report is only evidence, because anybody on the path can forge it. It begins a probe of the member at this
    /// address, or speeds up the probe that is in flight. If the member becomes suspected, the report also shortens the
    /// suspicion timeout.
    pub(crate) fn on_unreachable(&mut self, to: SocketAddr) {
        let has_addr =
            |slot: &MemberSlot| self.members.table.at(*slot).is_some() && self.members.table.addr(*slot) == to;
        let Some(slot) = self.recent_receivers.slots().find(has_addr) else { return };
        self.members.on_port_closed(&mut self.cx, slot);
    }

    /// Passes on the kernel's path MTU for an address: UDP payloads of more than `bytes` bytes would be fragmented. The
    /// kernel learns this from ICMP messages or from the host's own interface.
    ///
    /// The node finds this out by itself, but sooner with this call. Anybody on the path can forge an ICMP message. So
    /// the node checks the value, and never makes datagrams shorter than 1,200 bytes because of it.
    #[doc(hidden)]
    pub fn set_path_limit(&mut self, now: Instant, to: IpAddr, bytes: usize) {
        self.set_now(now);
        let has_ip =
            |slot: &MemberSlot| self.members.table.at(*slot).is_some() && self.members.table.addr(*slot).ip() == to;
        let Some(slot) = self.recent_receivers.slots().find(has_ip) else { return };
        let peer = self.members.path_peer(&self.cx, slot);
        let ping = self.members.paths.on_kernel_limit(now, slot, u16::try_from(bytes).unwrap_or(u16::MAX), &peer);
        self.members.send_padded_ping(&mut self.cx, slot, ping);
    }

    /// Whether the datagram that [`Node::poll_transmit`] has just written is a path MTU probe, which must not be
    /// fragmented.
    ///
    /// Other drivers ignore this. Longer datagrams are then fragmented, which works on all paths where fragments arrive.
    #[cfg_attr(not(feature = "net"), expect(dead_code))]
    #[must_use]
    pub(crate) const fn must_stay_whole(&self) -> bool {
        self.stays_whole
    }
}
