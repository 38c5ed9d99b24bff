//! Tests counters with a time to live: beside lasting amounts, unsets, restarts, partitions and folds.

use bruit::{SharedOp, Span};
use bruit_sim::{Death, HostId};

use super::folds::{KEYS, add, add_and_restart, checkpoints, dropped, heal, restart, small, small_stores};
use super::shared::{all_see, op};
use super::support::{Cluster, converged};
use crate::common::clusters::{busy, run_until_ready, start_with_folders};

fn add_for(world: &mut Cluster, host: HostId, key: &str, amount: i64, seconds: u64) {
    world.write_shared_with_ttl(host, &op(key, SharedOp::Add(amount)), Span::secs(seconds)).expect("there is room");
}

#[test]
fn the_amounts_of_each_process_end_after_its_last_addition() {
    let (mut world, hosts) = small_stores(1, 3);
    add(&mut world, hosts[0], "n", 100);
    add_for(&mut world, hosts[0], "n", 1, 10);
    add_for(&mut world, hosts[1], "n", 20, 10);
    world.run_for(Span::secs(6));
    add_for(&mut world, hosts[0], "n", 2, 10);
    for (seconds, value) in [(3, "123"), (2, "103"), (4, "103"), (2, "100")] {
        world.run_for(Span::secs(seconds));
        all_see(&world, &hosts, "n", value);
    }
    add_for(&mut world, hosts[0], "n", 4, 10);
    world.run_for(Span::secs(1));
    all_see(&world, &hosts, "n", "104");
}

#[test]
fn the_room_returns_without_a_fold() {
    let (mut world, hosts) = small_stores(2, 3);
    for window in 0..10 * KEYS {
        hosts.iter().for_each(|host| add_for(&mut world, *host, &format!("w{window}"), 1, 2));
        world.run_for(Span::secs(1));
        all_see(&world, &hosts, &format!("w{window}"), "3");
    }
    world.run_for(Span::secs(10));
    assert!(hosts.iter().all(|host| world.node(*host).is_some_and(|node| node.state_used().0 == 3)), "only headers");
    assert_eq!((checkpoints(&world, hosts[0]), dropped(&world, &hosts)), (0, vec![]));
}

#[test]
fn a_fold_neither_keeps_nor_drops_an_amount_that_expires() {
    let (mut world, hosts) = small_stores(3, 3);
    add_for(&mut world, hosts[2], "n", 1_000, 120);
    world.run_for(Span::secs(1));
    restart(&mut world, hosts[2], hosts[0]);
    add_and_restart(&mut world, hosts[2], hosts[0], 14);
    world.run_for(Span::secs(20));
    assert!(checkpoints(&world, hosts[0]) > 0);
    all_see(&world, &hosts, "n", "1014");
    world.run_for(Span::secs(120));
    all_see(&world, &hosts, "n", "14");
    add_and_restart(&mut world, hosts[2], hosts[0], 14);
    heal(&mut world, &hosts);
    all_see(&world, &hosts, "n", "28");
    assert_eq!(dropped(&world, &hosts), [""; 0]);
}

#[test]
fn the_rest_of_a_concurrent_unset_still_expires() {
    let (mut world, hosts) = small_stores(4, 3);
    add_for(&mut world, hosts[0], "n", 5, 60);
    world.run_for(Span::secs(1));
    world.network.partition(&[&hosts[..1], &hosts[1..]]);
    world.write_shared(hosts[1], op("n", SharedOp::Unset)).expect("there is room");
    add_for(&mut world, hosts[0], "n", 2, 60);
    world.run_for(Span::secs(1));
    heal(&mut world, &hosts);
    all_see(&world, &hosts, "n", "2");
    world.run_for(Span::secs(120));
    all_see(&world, &hosts, "n", "unknown");
    assert_eq!(dropped(&world, &hosts), [""; 0]);
}

#[test]
fn a_member_that_was_away_gets_what_is_left() {
    for seed in 1..=4 {
        let (mut world, hosts) = small_stores(seed, 3);
        add_for(&mut world, hosts[0], "renewed", 1, 5);
        world.run_for(Span::secs(1));
        world.network.partition(&[&hosts[..2], &hosts[2..]]);
        add_for(&mut world, hosts[0], "renewed", 1, 300);
        add_for(&mut world, hosts[0], "brief", 1, 2);
        world.run_for(Span::secs(10));
        heal(&mut world, &hosts);
        all_see(&world, &hosts, "renewed", "2");
        all_see(&world, &hosts, "brief", "unknown");
        assert_eq!(dropped(&world, &hosts), [""; 0]);
    }
}

#[test]
fn a_data_folder_keeps_the_amount_and_its_end() {
    let mut world = Cluster::watched(5, busy(8), Default::default());
    let [host] = start_with_folders(&mut world, ["a"], &small());
    run_until_ready(&mut world);
    add_for(&mut world, host, "n", 7, 100);
    world.run_for(Span::secs(30));
    world.crash(host, Death::Refusing);
    world.restart(host, None, &[]).expect("the same spec");
    world.run_for(Span::secs(30));
    all_see(&world, &[host], "n", "7");
    world.run_for(Span::secs(200));
    all_see(&world, &[host], "n", "unknown");
    assert!(converged(&world, &[host]));
}
