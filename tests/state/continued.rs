//! Tests a counter to which both halves of a large cluster go on adding while they are apart.

use bruit::{Config, SharedOp, Span};

use super::shared::{all_see, op};
use super::support::{Cluster, converged, replicas};

/// In this time, each side declares the other one dead.
const APART: Span = Span::secs(40);

#[test]
fn continued_halves_agree_on_the_sum() {
    let (mut world, hosts) = replicas(1, 60, &Config::default(), 0);
    let mut sum = 0;
    let mut all_write = |world: &mut Cluster| {
        for (n, host) in hosts.iter().enumerate() {
            world.write_shared(*host, op("sum", SharedOp::Add(1 << (n % 8)))).expect("there is room");
            sum += 1 << (n % 8);
        }
    };
    all_write(&mut world);
    world.run_for(Span::secs(5));
    world.network.partition(&[&hosts[..30], &hosts[30..]]);
    world.run_for(APART);
    all_write(&mut world);
    world.run_for(APART);
    world.network.heal();
    world.run_until(Span::secs(200), |world| converged(world, &hosts)).expect("they agree again");
    all_see(&world, &hosts, "sum", &sum.to_string());
}
