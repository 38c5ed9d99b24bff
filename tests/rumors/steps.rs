//! Tests that long work on a full store of rumors is done in steps, and is finished.

use bruit::internals::wire::{Section, rumor_ids};
use bruit::{Class, Config, Limits, Order, Span};
use bruit_sim::{Death, Fate, HostId};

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
    // Rumors of different classes share no batch.
    (0..RUMORS).for_each(|n| _ = publish(&mut world, hosts[0], [Class::Normal, Class::Urgent][n as usize % 2]));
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
    world.meddle(Some(Box::new(|_| Fate::Drop)));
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

#[test]
fn many_gaps_are_given_up_in_steps() {
    let (mut world, hosts) = pair();
    publish(&mut world, hosts[0], Class::Urgent);
    world.run_for(Span::secs(10));
    // Each rumor has a datagram of its own. Of every second one, all copies are lost.
    let lacks = |section: &Section<'_>| matches!(section, Section::Rumors(rumors) if rumor_ids(*rumors).any(|id| id.sequence % 2 == 0));
    world.meddle(Some(Box::new(move |passing| {
        if passing.sections().into_iter().flatten().any(|it| lacks(&it)) { Fate::Drop } else { Fate::Pass }
    })));
    for _ in 0..RUMORS {
        publish(&mut world, hosts[0], Class::Urgent);
        world.run_for(Span::millis(1));
    }
    world.crash(hosts[0], Death::Refusing);
    let (mut most, end) = (0, world.now() + Span::secs(130));
    while world.now() < end {
        let before = world.observer.lost.len();
        assert!(world.step());
        most = most.max(world.observer.lost.len() - before);
    }
    let lost: u64 = world.observer.lost.iter().map(|(_, from, to)| to - from + 1).sum();
    assert_eq!(lost + world.observer.order[&hosts[1]].len() as u64, u64::from(RUMORS) + 1, "each is accounted for");
    assert!(world.observer.lost.len() > 2_000 && most <= 2 * 256, "{most} of {} at once", world.observer.lost.len());
}
