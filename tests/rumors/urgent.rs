//! Tests urgent rumors. Each member forwards such a rumor to a few peers as soon as it receives it, so the rumor
//! reaches all members within a few hops. Other rumors travel in gossip rounds.

use bruit::{Class, Config, Limits, Order, RumorId, Span};

use super::support::{publish, subscribers, subscribers_with, times};
use crate::common::clusters::short_link;

#[test]
fn lossless_push_takes_minimal_hops() {
    let (mut world, hosts) = subscribers(1, 1_000, &Config::default(), 0);
    let (begin, before) = (world.now(), world.observer.copies);
    let id = publish(&mut world, hosts[17], Class::Urgent);
    world.run_for(Span::millis(400));
    let times = times(&world, id, begin);
    // Each member forwards a rumor to 4 peers. So 1,000 members need 5 hops of 100 µs, because 4^5 > 1,000.
    assert_eq!((times.len(), times.last()), (999, Some(&500)));
    assert!(world.observer.copies - before <= 4 * 1_000, "{} copies", world.observer.copies - before);
}

#[test]
fn push_is_fast_despite_loss() {
    for seed in [2, 3] {
        let (mut world, hosts) = subscribers(seed, 300, &Config::default(), 100);
        for host in &hosts[..10] {
            let (begin, before) = (world.now(), world.observer.copies);
            let id = publish(&mut world, *host, Class::Urgent);
            world.run_for(Span::millis(700));
            let times = times(&world, id, begin);
            let soon = times.iter().filter(|us| **us <= 3_000).count();
            assert!(times.len() == 299 && soon >= 298, "seed {seed}: {soon} of {} within 3 ms", times.len());
            assert!(times.iter().all(|us| *us <= 200_000), "seed {seed}: the last after {:?} us", times.last());
            assert!(world.observer.copies - before <= 6 * 300, "{} copies", world.observer.copies - before);
        }
        assert!(world.observer.lost.is_empty());
    }
}

#[test]
fn members_missed_by_push_wait_briefly() {
    let (mut world, hosts) = subscribers(6, 300, &Config::default(), 200);
    let mut late = Vec::new();
    for host in &hosts[..40] {
        let begin = world.now();
        let id = publish(&mut world, *host, Class::Urgent);
        world.run_for(Span::secs(1));
        let times = times(&world, id, begin);
        assert_eq!(times.len(), 299);
        // Urgent rumors are forwarded at once and arrive within 3 ms. Members that receive a rumor later got it in a
        // gossip round.
        late.extend(times.into_iter().filter(|us| *us > 3_000));
    }
    late.sort_unstable();
    assert!(late.len() >= 5, "seed 6: the push should miss one in 625, {late:?} us");
    assert!(late[late.len() / 2] < 50_000, "seed 6: {late:?} us");
}

#[test]
fn reported_ages_are_accurate() {
    let (mut world, hosts) = subscribers(4, 30, &Config::default(), 0);
    // Members that receive rumors measure the round-trip times to those that send them.
    for second in 0..220 {
        publish(&mut world, hosts[second % 20], [Class::Urgent, Class::Normal][second % 2]);
        world.run_for(Span::secs(1));
    }
    world.observer.age_error = (0, 0);
    world.network.set_all(short_link(50));
    for host in &hosts[..20] {
        publish(&mut world, *host, Class::Urgent);
        publish(&mut world, *host, Class::Normal);
        world.run_for(Span::millis(500));
    }
    world.run_for(Span::secs(3));
    let (above, below) = world.observer.age_error;
    // Each member adds half the round-trip time to the rumor's age, and measures it in whole microseconds. So each hop
    // adds a small error.
    assert!(above <= 10_000 && below >= -10_000, "{above} and {below} ns");
}

#[test]
fn backlog_shortens_rounds_within_budgets() {
    let limits = Limits { rumors: 8_192, rumor_bytes: 1 << 20, rumor_window: 8_192, ..Limits::for_members(8) };
    let config = Config::default();
    let (mut world, hosts) = subscribers_with(7, 4, &config, &limits, 0, Order::Arrival);
    // At the normal interval there would be ten gossip rounds, which send only 2,640 rumors: each round sends 8
    // datagrams with 11 rumors to each of three peers. So the node must shorten the interval.
    let (begin, n, span) = (world.now(), 6_000, Span::secs(1));
    let sent_before = world.node(hosts[0]).expect("it runs").counters().bytes_sent;
    let ids: Vec<RumorId> = (0..n).map(|_| publish(&mut world, hosts[0], Class::Normal)).collect();
    world.run_for(span);
    for id in ids {
        assert_eq!(times(&world, id, begin).len(), 3, "{id}");
    }
    let sent = world.node(hosts[0]).expect("it runs").counters().bytes_sent - sent_before;
    // Rumors may use three quarters of the byte rate that a node may send, plus a burst of a tenth of a second.
    assert!(sent < u64::from(config.bytes_per_second / 4 * 3 + config.bytes_per_second / 10), "{sent} bytes");
    assert!(world.observer.lost.is_empty() && world.observer.suspicions == 0);
}

#[test]
fn gossip_rounds_reach_all_despite_loss() {
    for class in [Class::Normal, Class::Bulk] {
        let (mut world, hosts) = subscribers(5, 200, &Config::default(), 200);
        let begin = world.now();
        let id = publish(&mut world, hosts[3], class);
        world.run_for(Span::secs(4));
        let times = times(&world, id, begin);
        assert_eq!(times.len(), 199, "{}: the last after {:?} us", class.name(), times.last());
    }
}
