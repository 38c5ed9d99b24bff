//! Tests the table of logs when it is full of logs without keys.

use std::time::Duration;

use bruit::{Config, Limits, Span};
use bruit_sim::Spec;

use super::support::{durable, own, removed, replicas, value_at, write};
use crate::common::params::params_with;

#[test]
fn empty_logs_of_others_give_way_to_the_node_itself() {
    let config = Config { tombstone_retention: Duration::from_millis(500), ..Config::default() };
    let (mut world, hosts) = replicas(9, 36, &config, 0);
    // This member has slots for 34 logs.
    let few = Limits { state_owners: 2, state_keys: 16, ..Limits::for_members(44) };
    let spec = Spec::new("small", params_with(&config, &few));
    let small = world.start(&spec, &[world.addr(hosts[0])]).expect("a good spec");
    world.run_for(Span::secs(2));
    for host in &hosts {
        write(&mut world, *host, own("k", "v")).expect("taken");
        write(&mut world, *host, removed("k")).expect("taken");
    }
    world.run_for(Span::secs(3));
    assert_eq!(world.node(small).expect("it runs").state_used().0, 0, "no key is live");
    for first in [own("ephemeral", "v"), durable("durable", "v")] {
        assert_eq!(write(&mut world, small, first), Ok(()));
    }
    world.run_for(Span::secs(5));
    assert!(["ephemeral", "durable"].iter().all(|key| value_at(&world, hosts[0], small, key).is_some()));
}
