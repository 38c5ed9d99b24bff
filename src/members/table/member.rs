//! The record of one member in the table.

use core::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use core::num::NonZeroU16;

use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::fingerprint::Inclusion;
use crate::types::{BootId, Incarnation, Instant, NodeId, Span};
use crate::wire::{Claim, State};

/// The fields of a member that this node reads for each datagram and each claim, in one cache line.
#[derive(Clone, Copy, Debug)]
#[repr(align(64))]
pub struct Member {
    /// The id of the member.
    pub id: NodeId,
    /// The last known incarnation. Remove the member from the fingerprint before changing it.
    pub incarnation: Incarnation,
    /// The boot id of the instance to which the incarnation belongs.
    pub boot: BootId,
    /// The highest packet counter in an authentic datagram of this instance; 0 before the first datagram.
    pub counter: u64,
    /// The last time at which the member was known to be alive: an authentic datagram from it arrived, or a helper
    /// reported that it had answered.
    pub heard_at: Instant,
    /// If the member is up, the time by which all should know its last change. Otherwise, the time when it went down.
    pub settles_or_down_at: Instant,
    /// The offset of the member's name, zone and tags in the arena. In a free slot, the index of the next free slot.
    pub(super) texts_or_next_free: u32,
    /// The record of the suspicion against the member. `None` if the member is not suspected, or if its suspicion still
    /// waits for a free record.
    pub suspicion: Option<NonZeroU16>,
    /// Whether this slot is taken.
    pub(crate) taken: bool,
    /// Which sums in the fingerprint of the member table include the member.
    pub inclusion: Inclusion,
    /// The state of the member.
    pub state: State,
    /// Whether the member has acked a ping of this node since both were started.
    pub has_acked: bool,
    /// Whether this node learned of the member by gossip after joining, and had no entry for an earlier instance of it.
    pub newcomer: bool,
    /// Whether the member knows this node's profile (name, zone and tags), as far as its datagrams have shown.
    pub introduction: Introduction,
    /// The index of this node's probe of the member, if one is in flight.
    pub probe: Option<u8>,
}

const _: () = assert!(size_of::<Member>() == 64);

/// The data that are only needed to send to a member. Most claims do not need them, so they are not in [`Member`].
#[derive(Clone, Copy, Debug)]
pub struct Contact {
    /// The address at which the member listens.
    pub(crate) addr: Address,
    /// The round-trip time to the member.
    pub rtt: Rtt,
}

const _: () = assert!(size_of::<Contact>() == 24);

/// Whether a member knows this node, as far as its datagrams have shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Introduction {
    /// The member seems to know this node.
    NotNeeded,
    /// The member has sent a whois (it does not know this node), and has not acked a ping since.
    Requested,
    /// The member has asked this node to introduce itself, and has acked a ping since.
    Acked,
    /// The member has asked for an introduction again after its ack. Its table probably has no room for this node.
    InVain,
}

impl Member {
    /// Notes that the member does not know this node, usually because it has sent a whois.
    pub const fn note_whois(&mut self) {
        self.introduction = match self.introduction {
            Introduction::NotNeeded | Introduction::Requested => Introduction::Requested,
            Introduction::Acked | Introduction::InVain => Introduction::InVain,
        };
    }

    /// Whether datagrams to the member must carry this node's full boot id, without which it cannot verify them.
    #[must_use]
    pub const fn needs_introduction(&self) -> bool {
        matches!(self.introduction, Introduction::Requested | Introduction::InVain)
    }

    /// Notes that the member has acked a ping. So it has understood who sent the ping.
    pub fn note_ack(&mut self) {
        self.has_acked = true;
        if self.introduction == Introduction::Requested {
            self.introduction = Introduction::Acked;
        }
    }

    /// Returns the time by which all members should know the member's last change. Zero once the fingerprint includes
    /// the change, or if the member is down.
    #[must_use]
    pub fn settles_at(&self) -> Instant {
        match self.inclusion {
            Inclusion::Settling => self.settles_or_down_at,
            Inclusion::No | Inclusion::Settled => Instant::ZERO,
        }
    }

    /// Whether the member is new to the cluster, and joined so recently that some members may not know it yet.
    #[must_use]
    pub fn is_newcomer(&self) -> bool {
        self.newcomer && self.inclusion == Inclusion::Settling
    }

    /// Returns the member's state and incarnation as a claim, without an accuser.
    #[must_use]
    pub fn claim(&self) -> Claim {
        Claim {
            subject: self.id,
            incarnation: self.incarnation,
            state: self.state,
            accuser: 0,
            boot: self.boot.short(),
        }
    }

    /// Whether the member has been silent for so long that its packet counter may be too far ahead to guess.
    pub(crate) fn may_have_outrun_counter(&self, now: Instant, probe_interval: Span) -> bool {
        self.counter != 0 && now.since(self.heard_at) > probe_interval * 10
    }

    /// Expands `low`, the lower 32 bits of a packet counter in a header, to the 64-bit value that is nearest to the
    /// highest counter seen (RFC 4303, appendix A).
    #[must_use]
    pub const fn whole_counter(&self, low: u32) -> u64 {
        // The distance from the highest counter seen, between -2^31 and 2^31.
        let ahead = low.wrapping_sub(self.counter as u32) as i32;
        // The addition may wrap if a peer claims a counter near `u64::MAX`. A result below 0 is replaced by `low`.
        let near = self.counter.wrapping_add_signed(ahead as i64);
        if ahead < 0 && near > self.counter { low as u64 } else { near }
    }
}

/// The smoothed round-trip time and its mean deviation. They are computed as in RFC 6298 (Jacobson/Karels), with gains
/// of 1/8 and 1/4.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rtt {
    smoothed: Micros,
    deviation: Micros,
}

/// A duration in microseconds, stored in three bytes. The maximum is 16.7 s; longer durations are cut to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Micros([u8; 3]);

impl Micros {
    const MAX: u32 = (1 << 24) - 1;

    const fn get(self) -> u32 {
        let [a, b, c] = self.0;
        u32::from_le_bytes([a, b, c, 0])
    }
}

impl From<u32> for Micros {
    fn from(micros: u32) -> Self {
        let [a, b, c, _] = micros.min(Self::MAX).to_le_bytes();
        Self([a, b, c])
    }
}

impl Rtt {
    /// The estimate before the first round trip was measured.
    pub const UNKNOWN: Self = Self { smoothed: Micros([0; 3]), deviation: Micros([0; 3]) };

    /// Adds a round-trip sample. The caller must skip acks that may belong to either of two pings (Karn's rule).
    pub fn add_sample(&mut self, sample: Span) {
        let sample = sample.as_micros().clamp(1, u64::from(Micros::MAX)) as u32;
        let (smoothed, deviation) = (self.smoothed.get(), self.deviation.get());
        if smoothed == 0 {
            *self = Self { smoothed: sample.into(), deviation: (sample / 2).into() };
            return;
        }
        let off = smoothed.abs_diff(sample);
        self.deviation = (deviation - deviation / 4 + off / 4).into();
        self.smoothed = (smoothed - smoothed / 8 + sample / 8).max(1).into();
    }

    /// Returns the smoothed round-trip time, or `None` before the first sample.
    #[must_use]
    pub fn smoothed(&self) -> Option<Span> {
        Some(self.smoothed.get()).filter(|us| *us > 0).map(|us| Span::micros(u64::from(us)))
    }

    /// Returns the time to wait for an ack: the smoothed round-trip time plus four deviations, but at least `floor` and
    /// at most `ceiling`. Before the first sample, this is `prior`.
    #[must_use]
    pub fn timeout(&self, floor: Span, prior: Span, ceiling: Span) -> Span {
        let with_deviation = |smoothed| smoothed + Span::micros(4 * u64::from(self.deviation.get()));
        self.smoothed().map_or(prior, |smoothed| with_deviation(smoothed).clamp(floor, ceiling))
    }
}

/// An IPv6 address and a port. An IPv4 address is stored as an IPv4-mapped one (RFC 4291 §2.5.5.2).
///
/// A [`SocketAddr`] is larger because it also has a flow label and the scope of a link-local address. Addresses in
/// datagrams never have these two, since a scope has a meaning only on the host that uses it. The member table stores
/// this node's own address as a full [`SocketAddr`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Address {
    ip: [u8; 16],
    port: [u8; 2],
}

const _: () = assert!(size_of::<Address>() == 18 && align_of::<Address>() == 1);

impl Address {
    /// The placeholder address of a free slot.
    pub const NONE: Self = Self { ip: [0; 16], port: [0; 2] };

    /// Returns the key of the address in an index.
    pub fn hash(&self) -> NodeId {
        NodeId::from_u64(xxh3_64_with_seed(&self.ip, u16::from_ne_bytes(self.port).into()))
    }

    pub const fn is_ipv4(&self) -> bool {
        u128::from_be_bytes(self.ip) >> 32 == 0xffff
    }
}

impl From<SocketAddr> for Address {
    fn from(addr: SocketAddr) -> Self {
        let ip = match addr.ip() {
            IpAddr::V4(v4) => v4.to_ipv6_mapped(),
            IpAddr::V6(v6) => v6,
        };
        Self { ip: ip.octets(), port: addr.port().to_ne_bytes() }
    }
}

impl From<Address> for SocketAddr {
    fn from(addr: Address) -> Self {
        // `Ipv6Addr::to_canonical` does the same, but compares the bytes one by one.
        let (bits, port) = (u128::from_be_bytes(addr.ip), u16::from_ne_bytes(addr.port));
        let ip = if addr.is_ipv4() { Ipv4Addr::from(bits as u32).into() } else { Ipv6Addr::from(addr.ip).into() };
        Self::new(ip, port)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeouts_follow_the_rtt_within_bounds() {
        let (floor, prior, ceiling) = (Span::millis(10), Span::millis(200), Span::millis(500));
        let mut rtt = Rtt::UNKNOWN;
        assert_eq!(rtt.timeout(floor, prior, ceiling), prior);
        (0..50).for_each(|_| rtt.add_sample(Span::micros(300)));
        assert_eq!(rtt.timeout(floor, prior, ceiling), floor);
        (0..50).for_each(|_| rtt.add_sample(Span::millis(80)));
        let learned = rtt.timeout(floor, prior, ceiling);
        assert!(learned >= Span::millis(79) && learned < Span::millis(120), "{learned:?}");
        (0..50).for_each(|_| rtt.add_sample(Span::secs(9)));
        assert_eq!(rtt.timeout(floor, prior, ceiling), ceiling);
    }

    #[test]
    fn counters_are_restored_across_wraps() {
        let at = |counter| Member { counter, ..super::super::BLANK };
        assert_eq!(at(5).whole_counter(6), 6);
        assert_eq!(at(0xffff_fff0).whole_counter(3), 0x1_0000_0003);
        assert_eq!(at(0x1_0000_0003).whole_counter(0xffff_fff0), 0xffff_fff0);
        assert_eq!(at(0x7_0000_0001).whole_counter(2), 0x7_0000_0002);
    }

    #[test]
    fn addresses_survive_a_round_trip() {
        for text in ["127.0.0.1:4100", "255.1.2.3:1", "[::1]:4100", "[2001:db8::7]:65535", "[fe80::1]:9", "[::]:0"] {
            let addr: SocketAddr = text.parse().expect("an address");
            assert_eq!(SocketAddr::from(Address::from(addr)), addr, "{text}");
        }
    }
}
