//! Tests a node that has waited long for its seeds.

use bruit::{Event, Profile, Span};

use crate::common::clusters::{joined, run_until_all_see};
use crate::common::params::params;
use crate::rules::support::events;

#[test]
fn waiting_nodes_join_through_late_seeds() {
    for seed in 0..40 {
        let params = params(Profile::Lan, 16);
        let (mut world, hosts) = joined(seed, 3, &params);
        // A node has two seeds that do not run yet. It has waited so long for them that it now tries to reach them only
        // rarely.
        let later: [std::net::SocketAddr; 2] = [([10, 6, 0, 1], 4_100).into(), ([10, 6, 0, 2], 4_100).into()];
        world.start(&bruit_sim::Spec::new("waiting", params.clone()), &later).expect("a good spec");
        let wait = Span::millis(30_000 + u64::from(world.rng().below(5_000)));
        world.run_for(wait);
        // Now these two nodes start. Their own seeds are a member of the running cluster, and the node that waits for
        // them.
        let seeds = [world.addr(hosts[1]), ([10, 0, 0, 4], 4_100).into()];
        for (name, addr) in ["x", "y"].into_iter().zip(later) {
            let spec = bruit_sim::Spec { addr: Some(addr), ..bruit_sim::Spec::new(name, params.clone()) };
            world.start(&spec, &seeds).expect("a good spec");
        }
        run_until_all_see(&mut world, 6, Span::secs(10));
        let founded = events(&world, |e| matches!(e, Event::Joined { members: 1 }));
        assert_eq!(founded, 1, "only the first founds");
    }
}
