//! One zone: its members, its link and its traffic.

use core::ops::Range;

use arrayvec::ArrayVec;

use super::reach::{Reach, Route};
use super::{Topology, Zones};
use crate::bounded::MemberSlot;
use crate::context::Context;
use crate::members::Members;
use crate::members::table::Rtt;
use crate::types::{Instant, Name, NodeId, Span};
use crate::wire::State;

/// The number of members that must be up in a zone so that it counts as large. In a smaller zone, a dead member might
/// never be declared dead, because this needs two accusers.
pub(super) const LARGE_MIN: u32 = 3;

/// The number of members in each other large zone that forward this node's data there. A third would only help if both
/// copies are lost, and the next ping between the zones detects that.
pub const BRIDGES: usize = 2;

/// The datagrams and bytes that this node has exchanged with a zone.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct ZoneTraffic {
    /// Datagrams sent to members of the zone.
    pub sent_datagrams: u64,
    /// Bytes of UDP payload sent to members of the zone.
    pub sent_bytes: u64,
    /// Datagrams received from members of the zone.
    pub received_datagrams: u64,
    /// Bytes of UDP payload received from members of the zone.
    pub received_bytes: u64,
}

impl ZoneTraffic {
    pub(super) fn add(&mut self, other: &Self) {
        self.sent_datagrams += other.sent_datagrams;
        self.sent_bytes += other.sent_bytes;
        self.received_datagrams += other.received_datagrams;
        self.received_bytes += other.received_bytes;
    }
}

/// The settings of the link between this node's zone and another one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ZoneLink {
    /// The interval at which this node contacts the zone.
    pub interval: Span,
    /// The number of members of the zone that this node contacts in an interval.
    pub fanout: u32,
    /// The maximum number of bytes per second that all nodes of this node's zone together send to the other zone; 0 for
    /// no limit.
    pub bytes_per_second: u32,
}

/// One zone, as this node sees it.
#[derive(Debug)]
pub struct Zone {
    /// The name of the zone.
    pub name: Name,
    /// The number of the zone in the groups of the ring. Unlike its index, it never changes.
    pub(super) site: u8,
    /// The last member that has sent a datagram to this node, has joined or has refuted. It may be gone since.
    pub(super) last_alive: MemberSlot,
    /// The settings of the link to the zone.
    pub link: ZoneLink,
    /// The datagrams that this node has exchanged with the zone.
    pub traffic: ZoneTraffic,
    /// The number of members that are up. In this node's own zone, this node counts too.
    pub(super) up_count: u32,
    /// The number of them that are marked as unreachable.
    pub(super) marked: u32,
    /// The number of them that this node accuses.
    pub(super) accused: u32,
    /// The number of members in the member table, in any state.
    pub(super) listed: u32,
    /// The time at which the last datagram from any member of the zone arrived.
    pub received_at: Instant,
    /// The time from which the zone's silence is measured: `received_at`, or if later, the time at which both this zone
    /// and this node's own had become large.
    pub heard_at: Instant,
    /// The round-trip time to the members of the zone, if they are far.
    pub rtt: Rtt,
    /// Whether the zone answers this node, or only others.
    pub reach: Reach,
    /// The slot of the helper that has last reached a member of the zone for this node.
    pub helper: Option<MemberSlot>,
    /// The time of the last ack through `helper`.
    pub heard_by_helper_at: Instant,
    /// The earliest time at which a datagram from this zone, while it is unresponsive, may trigger another ping.
    pub sender_ping_from: Instant,
    /// The slot of a member that came up while the zone was unresponsive, and the deadline for its ack. Until then, no
    /// further member of the zone is marked as unreachable.
    pub newcomer: Option<(MemberSlot, Instant)>,
    /// On a slow link, the earliest time at which an unanswered ping may be retried without a pause.
    pub retry_from: Instant,
    /// The time at which this node contacts the zone next.
    pub contact_at: Instant,
    /// The time until which the datagrams sent so far occupy this node's share of the link.
    pub(super) busy_until: Instant,
    /// The members of the zone that forward this node's data there, with the `Zones::version` at which they were
    /// chosen.
    pub(super) bridges: (u32, ArrayVec<MemberSlot, BRIDGES>),
    /// Whether a member of the zone that forwards this node's data there has not answered, and must be replaced.
    pub has_lost_bridge: bool,
}

impl Zone {
    /// Whether the zone is unreachable, and some of its members are not marked as such.
    pub(super) fn lacks_marks(&self) -> bool {
        self.reach.unreachable_since().is_some() && self.marked < self.up_count
    }

    /// Whether members have to get or to lose that mark now. None gets it while a newcomer may still answer.
    pub(super) fn has_outdated_marks(&self, now: Instant) -> bool {
        let is_back = self.reach.unreachable_since().is_none() && self.marked > 0;
        is_back || self.lacks_marks() && self.awaited_newcomer(now).is_none()
    }

    /// Returns the number of members that are up.
    #[must_use]
    pub const fn up_count(&self) -> u32 {
        self.up_count
    }

    /// Returns the number of them that this node does not accuse.
    #[must_use]
    pub const fn unaccused_count(&self) -> u32 {
        self.up_count - self.accused
    }

    /// Returns the time at which this node or one of its helpers has last heard the zone.
    #[must_use]
    pub fn last_sign_of_life(&self) -> Instant {
        self.heard_at.max(self.heard_by_helper_at)
    }

    /// Returns the member that came up while the zone was unresponsive, unless the time for its ack is over.
    #[must_use]
    pub fn awaited_newcomer(&self, now: Instant) -> Option<(MemberSlot, Instant)> {
        self.newcomer.filter(|(_, until)| now < *until)
    }

    /// Whether at least [`LARGE_MIN`] members are up. An unreachable zone stays large while its members are marked
    /// dead. Otherwise its last members would be probed individually, and be accused.
    #[must_use]
    pub const fn is_large(&self) -> bool {
        self.up_count >= LARGE_MIN || self.reach.unreachable_since().is_some()
    }
}

/// A zone as this node sees it now.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ZoneView<'a> {
    /// The name of the zone. Empty for the members that are in no zone.
    pub name: &'a str,
    /// The number of members that are alive, this node included.
    pub alive: u32,
    /// The number of members that are suspected.
    pub suspect: u32,
    /// The number of members that are dead, without the unreachable ones.
    pub dead: u32,
    /// The number of members that are down only because the zone cannot be reached.
    pub unreachable: u32,
    /// The time since which the zone cannot be reached; `None` if it can be reached.
    pub unreachable_since: Option<Instant>,
    /// If the zone answers other members but not this node: the member that has last reached it for this node.
    pub through: Option<NodeId>,
    /// The members to which this node sends its own rumors and writes, and which forward these within the zone.
    pub bridges: [Option<NodeId>; BRIDGES],
    /// The traffic of this node with the zone.
    pub traffic: ZoneTraffic,
}

impl Zones {
    /// Returns the traffic with non-members and members without a zone: the total minus the traffic of all zones.
    fn traffic_outside(&self, cx: &Context) -> ZoneTraffic {
        let (counters, zones) = (&cx.counters, self.traffic());
        ZoneTraffic {
            sent_datagrams: counters.datagrams_sent - zones.sent_datagrams,
            sent_bytes: counters.bytes_sent - zones.sent_bytes,
            received_datagrams: counters.datagrams_received - zones.received_datagrams,
            received_bytes: counters.bytes_received - zones.received_bytes,
        }
    }
}

impl Topology<'_> {
    /// Counts the members of a zone in these slots by state, or with `None` those that are in no zone. The other fields stay
    /// empty.
    fn count_zone<'a>(&self, name: Option<&'a str>, slots: Range<u32>) -> ZoneView<'a> {
        let mut view = ZoneView {
            name: name.unwrap_or_default(),
            alive: 0,
            suspect: 0,
            dead: 0,
            unreachable: 0,
            unreachable_since: None,
            through: None,
            bridges: [None; BRIDGES],
            traffic: ZoneTraffic::default(),
        };
        let members = slots.map(MemberSlot::new).filter(|slot| self.table.at(*slot).is_some());
        for slot in members.filter(|slot| self.zones.get(*slot).map(|zone| zone.name.as_str()) == name) {
            let count = match self.table.get(slot).state {
                State::Alive | State::Suspect if self.zones.is_unreachable(slot) => &mut view.unreachable,
                State::Alive => &mut view.alive,
                State::Suspect => &mut view.suspect,
                State::Dead => &mut view.dead,
                State::Left => continue,
            };
            *count += 1;
        }
        view
    }
}

impl Members {
    /// Returns all zones, and at the end the members that are in no zone, if there are any.
    pub(crate) fn zone_views<'a>(&'a self, cx: &'a Context, slots: Range<u32>) -> impl Iterator<Item = ZoneView<'a>> {
        let outside =
            ZoneView { traffic: self.zones.traffic_outside(cx), ..self.topology().count_zone(None, slots.clone()) };
        let zones = self.zones.all();
        let id = |slot: MemberSlot| self.table.at(slot).map(|member| member.id);
        let all = zones.iter().enumerate().map(move |(at, zone)| {
            let bridges = self.topology().bridges_to(cx, at);
            ZoneView {
                unreachable_since: zone.reach.unreachable_since(),
                through: if zone.reach.route() == Route::Detour { zone.helper.and_then(id) } else { None },
                bridges: core::array::from_fn(|nth| bridges.get(nth).copied().and_then(id)),
                traffic: zone.traffic,
                ..self.topology().count_zone(Some(zone.name.as_str()), slots.clone())
            }
        });
        let has_members = outside.alive + outside.suspect + outside.dead > 0;
        all.chain(has_members.then_some(outside))
    }
}
