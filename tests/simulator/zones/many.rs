//! Tests that no zone is left out in a cluster with as many zones as there can be.

use bruit::{Class, Config, Limits, Profile, Publication, SharedOp, SharedWrite, Span, Topic};
use bruit_sim::{Death, HostId};

use super::sites::{Sites, see_down, sites};
use crate::common::clusters::in_zone;
use crate::common::params::params_with;

const ZONES: usize = 31;
const PROFILES: [Profile; 2] = [Profile::Lan, Profile::Wan];

/// Returns a quiet cluster with four members in each zone, and the time of a few of its gossip rounds.
fn most_zones(profile: Profile) -> (Sites, Vec<HostId>, Span) {
    let (names, config): ([String; ZONES], _) = (std::array::from_fn(|n| format!("z{n}")), Config::new(profile));
    let params = params_with(&config, &Limits::for_members(160));
    let (mut world, zones) = sites(1, names.each_ref().map(|name| (name.as_str(), 4)), &params);
    world.run_for(Span::secs(60));
    (world, zones.concat(), Span::from(config.gossip_interval) * 4)
}

#[test]
fn writes_and_rumors_reach_each_zone_at_once() {
    for (mut world, hosts, soon) in PROFILES.map(most_zones) {
        let write = SharedWrite { key: b"k", op: SharedOp::Set(b"1"), rule: None, class: Class::Urgent, wall_ms: 0 };
        world.write_shared(hosts[0], write).expect("room");
        let publication = Publication { topic: Topic::new("t"), class: Class::Urgent, payload: b"" };
        let id = world.publish(hosts[1], publication).expect("room");
        world.run_for(soon);
        assert_eq!(world.running().filter(|(_, node)| node.shared(b"k").is_none()).count(), 0);
        assert_eq!(world.observer.delivered[&id], hosts.len() - 1);
    }
}

#[test]
fn joins_and_deaths_reach_each_zone_at_once() {
    for (mut world, hosts, soon) in PROFILES.map(most_zones) {
        let spec = in_zone("new", "z0", world.node(hosts[0]).expect("it runs").params());
        let new = world.start(&spec, &[world.addr(hosts[0])]).expect("a good name");
        world.run_until(Span::secs(20), |world| world.sees(hosts[0], world.id(new)).is_some()).expect("it joins");
        world.run_for(soon);
        assert_eq!(hosts.iter().filter(|host| world.sees(**host, world.id(new)).is_none()).count(), 0);

        world.run_for(Span::secs(60));
        world.crash(new, Death::Silent);
        world.run_until(Span::secs(200), |world| see_down(world, &hosts[..1], &[new])).expect("its zone notices");
        world.run_for(soon);
        assert_eq!(hosts.iter().filter(|host| !see_down(&world, &[**host], &[new])).count(), 0);
    }
}

#[test]
fn all_zones_notice_the_loss_of_one() {
    for (mut world, hosts, _) in PROFILES.map(most_zones) {
        let (others, lost) = hosts.split_at(hosts.len() - 4);
        lost.iter().for_each(|host| world.crash(*host, Death::Silent));
        world.run_for(Span::secs(90));
        assert!(see_down(&world, others, lost));
        assert_eq!(world.observer.failures, others.len() * lost.len());
    }
}
