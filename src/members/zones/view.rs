//! Shows a zone to the program that embeds the node.

use core::ops::Range;

use super::reach::Route;
use super::table::Zones;
use super::topology::Topology;
use super::zone::{BRIDGES, ZoneTraffic};
use crate::bounded::MemberSlot;
use crate::context::Context;
use crate::members::Members;
use crate::types::{Instant, NodeId};
use crate::wire::State;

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
