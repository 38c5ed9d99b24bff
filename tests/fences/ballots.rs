//! Tests a voter that restarts while a ballot counts on its former process.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use bruit::sim::{Bounds, Fate, HostId, Spec, World};
use bruit::{Instant, NodeId, Span, Voters};

use super::{TTL, params};

fn is_valid(world: &World, host: HostId) -> bool {
    world.node(host).is_some_and(|node| node.fence_deadline() > Instant::ZERO + world.clock(host))
}

/// Returns seven hosts in the order of their ids, of which the first five have seats.
fn five_seats(seed: u64) -> (World, [HostId; 7]) {
    let params = params(Voters::new(5).expect("not 0").with_tag("v", "1"), TTL);
    let mut names: Vec<String> = (0..7).map(|n| format!("n{n}")).collect();
    names.sort_by_key(|name| NodeId::from_name(name));
    let tags = |n| if n < 5 { vec![("v".to_owned(), "1".to_owned())] } else { Vec::new() };
    let specs: Vec<Spec> = (0..7).map(|n| Spec { tags: tags(n), ..Spec::new(&names[n], params.clone()) }).collect();
    let mut world = World::with_bounds(seed, Bounds { hosts: 7, in_flight: 4_096, ..Bounds::default() });
    let hosts = world.form(&specs).expect("good specs");
    world.run_for(TTL * 6);
    assert_eq!(world.node(hosts[0]).expect("it runs").seated_voters().len(), 5);
    (world, hosts.try_into().expect("seven"))
}

#[test]
fn one_side_holds_fences_after_a_restart_in_a_ballot() {
    for seed in 3..=10 {
        let (mut world, hosts @ [a, b, c, d, e, f, g]) = five_seats(seed);
        // F and G become voters. The proposal of seven seats reaches only B.
        let proposal: Vec<u8> = hosts.iter().flat_map(|host| world.id(*host).as_u64().to_le_bytes()).collect();
        let has_accepted = Arc::new(AtomicBool::new(false));
        let (flag, pair) = (Arc::clone(&has_accepted), [world.addr(a), world.addr(b)]);
        world.meddle(Some(Box::new(move |passing| {
            if !passing.bytes.windows(proposal.len()).any(|bytes| bytes == proposal) {
                return Fate::Pass;
            }
            flag.fetch_or(passing.from == b, Relaxed);
            if pair.contains(&passing.to_addr) { Fate::Pass } else { Fate::Drop }
        })));
        [f, g].into_iter().for_each(|host| world.set_tags(host, &[("v", "1")]).expect("room"));
        world.run_until(TTL * 2, |_| has_accepted.load(Relaxed)).expect("B accepts");
        world.run_for(Span::millis(10));
        world.meddle(None);

        // The new process of B gets a fence from voters that do not know the proposal. Then C accepts it.
        world.network.partition(&[&[a, f, g], &[b, c, d, e]]);
        world.restart(b, None, &[world.addr(d)]).expect("a host");
        world.run_until(TTL, |world| is_valid(world, b)).expect("B gets a fence");
        world.network.heal();
        world.network.partition(&[&[a, c, f, g], &[b, d, e]]);
        world.run_for(TTL * 5);
        assert!(!(is_valid(&world, a) && is_valid(&world, d)), "seed {seed}");
    }
}
