//! Tests a steady stream of rumors. Its payloads spread along a tree of members, which is repaired when members die.

use bruit::sim::Death;
use bruit::{Class, Config, Span};

use super::support::{cluster, publish, times};

#[test]
fn steady_streams_need_one_copy_each() {
    let (mut world, hosts) = cluster(1, 200, &Config::default(), 0);
    let publish_some = |world: &mut _, n: usize| {
        for i in 0..n {
            publish(world, hosts[i % 10], Class::Urgent);
            world.run_for(Span::millis(5));
        }
    };
    publish_some(&mut world, 200);
    let before = world.observer.copies;
    publish_some(&mut world, 400);
    world.run_for(Span::secs(1));
    let per_rumor = (world.observer.copies - before) as f64 / 400.0 / 199.0;
    assert!(per_rumor <= 1.1, "{per_rumor} copies of each at each node");
    assert!(world.observer.at.values().all(|receipts| receipts.len() == 199), "and all have all");
}

#[test]
fn lossy_streams_need_under_two_copies() {
    let (mut world, hosts) = cluster(3, 200, &Config::default(), 100);
    let mut publish_some = |n: usize| {
        for i in 0..n {
            publish(&mut world, hosts[i % 10], Class::Urgent);
            world.run_for(Span::millis(5));
        }
        world.run_for(Span::secs(1));
        // With about one seed in eight, the last repair takes longer than a second.
        let complete = world.run_until(Span::secs(4), |world| world.observer.at.values().all(|got| got.len() == 199));
        assert!(complete.is_some(), "all members receive all rumors");
        world.observer.copies
    };
    let before = publish_some(200);
    let per_rumor = (publish_some(400) - before) as f64 / 400.0 / 199.0;
    assert!(per_rumor < 2.0, "{per_rumor} copies of each at each node");
}

#[test]
fn cut_branches_are_repaired() {
    let (mut world, hosts) = cluster(2, 60, &Config::default(), 0);
    let source = hosts[0];
    for _ in 0..60 {
        publish(&mut world, source, Class::Urgent);
        world.run_for(Span::millis(10));
    }
    // A sixth of the members crash without a sign. Most of them have forwarded rumors to others.
    for host in &hosts[50..] {
        world.crash(*host, Death::Silent);
    }
    let begin = world.now();
    let mut ids = Vec::new();
    for _ in 0..100 {
        ids.push((publish(&mut world, source, Class::Urgent), world.now()));
        world.run_for(Span::millis(10));
    }
    world.run_for(Span::secs(2));
    let slowest = |from: usize| ids[from..].iter().map(|(id, at)| *times(&world, *id, *at).last().expect("one")).max();
    for (id, _) in &ids {
        assert_eq!(times(&world, *id, begin).len(), 49, "{id}");
    }
    assert!(slowest(0) <= Some(400_000), "{:?} us at worst", slowest(0));
    assert!(slowest(60) <= Some(3_000), "{:?} us once the tree is repaired", slowest(60));
}
