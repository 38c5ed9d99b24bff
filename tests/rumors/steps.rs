//! Tests that long work on a full store of rumors is done in steps, and is finished.

use bruit::sim::{Death, HostId};
use bruit::{Class, Config, Limits, Order, Span};

use super::support::{Cluster, publish, subscribers_with};

const RUMORS: u32 = 5_000;

fn pair() -> (Cluster, Vec<HostId>) {
    let limits = Limits { rumors: 8_192, rumor_window: 8_192, ..Limits::for_members(8) };
    subscribers_with(1, 2, &Config::default(), &limits, 0, Order::Arrival)
}

fn used(world: &Cluster, host: HostId, limit: &str) -> u32 {
    let usage = world.node(host).expect("it runs").usage();
    usage.iter().find(|(name, ..)| *name == limit).expect("a limit").1
}

#[test]
fn expired_rumors_are_evicted_in_steps() {
    let (mut world, hosts) = pair();
    (0..RUMORS).for_each(|_| _ = publish(&mut world, hosts[0], Class::Normal));
    world.run_for(Span::secs(5));
    world.crash(hosts[0], Death::Refusing);
    assert_eq!(used(&world, hosts[1], "rumors"), RUMORS);
    let (mut retained, mut most, end) = (RUMORS, 0, world.now() + Span::secs(125));
    while world.now() < end && world.step() {
        let left = used(&world, hosts[1], "rumors");
        (retained, most) = (left, most.max(retained - left));
    }
    assert_eq!((retained, used(&world, hosts[1], "origins"), most), (0, 0, 512));
}

#[test]
fn only_the_expired_part_of_a_long_history_is_lost() {
    let (mut world, hosts) = pair();
    publish(&mut world, hosts[0], Class::Urgent);
    world.run_for(Span::secs(2));
    world.meddle(Some(Box::new(|_| bruit::sim::Fate::Drop)));
    (0..RUMORS).for_each(|_| _ = publish(&mut world, hosts[0], Class::Normal));
    world.run_for(Span::secs(50));
    let recent: Vec<_> = (0..100).map(|_| publish(&mut world, hosts[0], Class::Normal)).collect();
    world.run_for(Span::secs(15));
    world.meddle(None);
    world.run_for(Span::secs(30));
    let mut delivered = world.observer.order[&hosts[1]][1..].to_vec();
    delivered.sort_unstable_by_key(|id| id.sequence);
    assert_eq!(delivered, recent);
    assert_eq!(world.observer.lost, [(hosts[1], 2, u64::from(RUMORS) + 1)]);
}
