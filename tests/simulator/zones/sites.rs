//! Starts simulated clusters in any mixture of zones, and keeps the table that a program builds from the events.

use std::collections::{BTreeMap, BTreeSet};

use bruit::{Config, Event, Instant, Limits, NodeId, Notice, Order, Params, RumorId, Span, ZoneLinks};
use bruit_sim::{Bounds, HostId, Observer, World};

use super::support::link;
use crate::common::clusters::{form, in_zone};
use crate::common::params::params_with;

/// The view of programs that only listen to the events of their nodes.
#[derive(Default)]
pub struct Listeners {
    /// The members that each host holds to be down.
    pub down: BTreeMap<HostId, BTreeSet<NodeId>>,
    /// The number of events about a failed member.
    pub failures: usize,
    pub delivered: BTreeMap<RumorId, usize>,
}

impl Observer for Listeners {
    fn event(&mut self, _at: Instant, host: HostId, event: &Event) {
        let down = self.down.entry(host).or_default();
        match event {
            Event::Failed(member) | Event::Left(member) => _ = down.insert(member.id),
            Event::Up(member) | Event::Refuted(member) => _ = down.remove(&member.id),
            Event::Rumor(rumor) => *self.delivered.entry(rumor.id).or_default() += 1,
            _ => {}
        }
        self.failures += usize::from(matches!(event, Event::Failed(_)));
    }
}

pub type Sites = World<Listeners>;

/// Returns the default parameters, with this `down_after` in seconds.
pub fn params(down_after: u64) -> Params {
    let params = params_with(&Config::default(), &Limits::for_members(64));
    params.with_zone_links(ZoneLinks::default().with_down_after(Span::secs(down_after).into())).expect("in range")
}

/// Returns a quiet cluster with this many members in each zone, and the hosts of each zone. Zones are 20 ms apart.
pub fn sites<const N: usize>(seed: u64, zones: [(&str, usize); N], params: &Params) -> (Sites, [Vec<HostId>; N]) {
    let mut world = World::watched(seed, Bounds { hosts: 128, ..Bounds::default() }, Listeners::default());
    let mut specs = Vec::new();
    for (zone, count) in zones {
        specs.extend((0..count).map(|nth| in_zone(&format!("{zone}-{seed}-{nth}"), zone, params)));
        for (other, _) in zones.iter().filter(|(other, _)| *other != zone) {
            world.network.set_zones(zone, other, link(20, 0));
        }
    }
    let hosts = form(&mut world, specs, Span::secs(15));
    hosts.iter().for_each(|host| world.subscribe(*host, None, Order::Arrival).expect("room"));
    let mut hosts = hosts.into_iter();
    (world, zones.map(|(_, count)| hosts.by_ref().take(count).collect()))
}

/// Drops all datagrams from some hosts to others.
pub fn cut(world: &mut Sites, from: &[HostId], to: &[HostId]) {
    from.iter().for_each(|from| to.iter().for_each(|to| world.network.cut(*from, *to)));
}

/// Whether exactly the members `down` are down at each of `hosts`, both by the events and by the member table.
pub fn see_down(world: &Sites, hosts: &[HostId], down: &[HostId]) -> bool {
    let expected: BTreeSet<NodeId> = down.iter().map(|host| world.id(*host)).collect();
    hosts.iter().all(|host| {
        let listed = world.node(*host).expect("it runs").members().filter(|member| !member.state.is_up());
        listed.map(|member| member.id).collect::<BTreeSet<_>>() == expected
            && world.observer.down.get(host).cloned().unwrap_or_default() == expected
    })
}

/// Returns the names of the notices about zones at a host.
pub fn zone_notices(world: &Sites, host: HostId) -> Vec<&'static str> {
    let names = world.notices(host).map(|(_, notice)| Notice::name(&notice));
    names.filter(|name| name.starts_with("zone_")).collect()
}
