//! Tests nodes that have sent more than 2^32 datagrams, as they do in 50 days at 1,000 a second.

use bruit::internals::NodeHooks;
use bruit::{Class, Config, Node, Params, Publication, Span, Topic};

use crate::keys::numbered_keys;
use crate::{Build, HostId, Spec, World};

/// Starts a cluster of six, whose names begin with `side`.
fn start(world: &mut World, side: &str, params: &Params, build: Build) -> Vec<HostId> {
    let mut hosts = Vec::new();
    for n in 0..6 {
        let (spec, seed) = (Spec::new(&format!("{side}{n}"), params.clone()), hosts.first().map(|h| world.addr(*h)));
        hosts.push(world.start_build(&spec, build, seed.as_slice()).expect("a good name"));
    }
    hosts
}

/// Lets each node publish a rumor in each of 20 seconds. Returns how many datagrams were dropped meanwhile.
fn drops_in_traffic(world: &mut World, hosts: &[HostId]) -> u64 {
    let drops = |world: &World| -> u64 {
        let others = world.hosts.iter().filter_map(|host| host.rumor_loops.as_ref()).flat_map(|loops| &loops.nodes);
        world.running().map(|(_, node)| node).chain(others).map(|node| node.counters().dropped_total()).sum()
    };
    let before = drops(world);
    for _ in 0..20 {
        for host in hosts {
            let publication = Publication { topic: Topic::new("t"), class: Class::Normal, payload: b"" };
            world.publish(*host, publication).expect("there is room");
        }
        world.run_for(Span::secs(1));
    }
    drops(world) - before
}

#[test]
fn old_clusters_merge_and_take_in_new_members() {
    let plain = Params::try_from(Config::default()).expect("the defaults agree");
    let sealed = numbered_keys(&[1]).map(|keys| plain.clone().with_sealing(keys).expect("room for a seal"));
    for (params, loops) in [&plain].into_iter().chain(&sealed).flat_map(|params| [(params, 1), (params, 3)]) {
        let (mut world, build) = (World::new(1), Build::default().with_loops(loops));
        let mut hosts = ["a", "b"].map(|side| start(&mut world, side, params, build)).concat();
        world.run_for(Span::secs(10));
        for step in 1..=9 {
            for host in &hosts {
                world.call(*host, |node, _| node.skip_packets(1 << 30));
            }
            world.run_for(Span::secs(if step == 4 { 0 } else { 60 }));
            // In the other steps, only the first event loops hear the members.
            if [3, 4, 7].contains(&step) {
                assert_eq!(drops_in_traffic(&mut world, &hosts), 0, "{loops} loops, step {step}");
            }
        }
        hosts.extend(start(&mut world, "c", params, build));
        world.run_for(Span::secs(10));
        world.join(hosts[0], &[world.addr(hosts[6]), world.addr(hosts[12])]);
        world.run_for(Span::secs(10));
        drops_in_traffic(&mut world, &hosts);
        assert!(world.running().map(|(_, node)| node).map(Node::members_up).all(|up| up == 18), "{loops} loops");
        assert_eq!(drops_in_traffic(&mut world, &hosts), 0, "{loops} loops");
    }
}
