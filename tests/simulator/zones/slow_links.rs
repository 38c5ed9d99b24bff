//! Tests two zones whose link carries only 8,000 bytes a second.

use bruit::{Class, Instant, Publication, Question, Span, Topic, ZoneLink, ZoneLinks};
use bruit_sim::{Death, Fate, HostId};

use super::support::{Cluster, all_have, link, linked_zones, publish, write};

const EACH: u32 = if cfg!(debug_assertions) { 20 } else { 100 };
const SEEDS: u64 = if cfg!(debug_assertions) { 1 } else { 3 };
const BYTES_PER_SECOND: u32 = 8_000;
/// A burst has this many rumors or writes of [`VALUE`]. Their 20 kB take 2.5 s on the link if each byte crosses once.
const BURST: usize = 40;
const VALUE: &[u8] = &[7; 500];

/// Returns two zones whose nodes know the limit of the link, and the index of the present second in `Watch::crossed`.
/// The hosts at even indices are in one zone.
fn slow_cluster(seed: u64) -> (Cluster, Vec<HostId>, usize) {
    let mut slow = ZoneLink::default();
    slow.bytes_per_second = BYTES_PER_SECOND;
    let (mut world, hosts) = linked_zones(seed, 2, EACH, link(100, 10), &ZoneLinks::default().with_every(slow));
    slow_down(&mut world, BYTES_PER_SECOND.into());
    let begin = (world.now().as_nanos() / 1_000_000_000) as usize;
    (world, hosts, begin)
}

/// Lets the link between two zones carry only so many bytes a second in each direction. Datagrams wait in a queue, which
/// holds as much as the link carries in a second. Further ones are lost.
fn slow_down(world: &mut Cluster, bytes_per_second: u64) {
    let zones = world.observer.zones.clone();
    let mut free_at = [Instant::ZERO; 2];
    world.meddle(Some(Box::new(move |passing| {
        let Some(to) = passing.to.map(|to| zones[to.index()]) else { return Fate::Pass };
        let begin = free_at[to].max(passing.at);
        if zones[passing.from.index()] == to {
            Fate::Pass
        } else if begin.since(passing.at) > Span::secs(1) {
            Fate::Drop
        } else {
            let bytes = passing.bytes.len() as u64 + 28;
            free_at[to] = begin + Span::nanos(bytes * 1_000_000_000 / bytes_per_second);
            Fate::Delay(free_at[to].since(passing.at))
        }
    })));
}

/// Returns the highest rate in one direction over any `seconds` seconds from `begin` on, in bytes per second.
fn most_in(world: &Cluster, begin: usize, seconds: usize) -> u64 {
    let sent = |window: &[[u64; 3]], to: usize| window.iter().map(|bytes| bytes[to]).sum::<u64>() / seconds as u64;
    let windows = world.observer.crossed[begin..].windows(seconds);
    windows.map(|window| sent(window, 0).max(sent(window, 1))).max().expect("it ran for long enough")
}

/// Runs until a burst has arrived everywhere, and checks that the nodes have sent less than the link carries in any minute.
fn check_burst(world: &mut Cluster, begin: usize, has_arrived: impl Fn(&Cluster) -> bool, case: &str) {
    assert!(world.run_until(Span::secs(120), &has_arrived).is_some(), "{case}: something is missing");
    world.run_for(Span::secs(60));
    assert!(has_arrived(world), "{case}: a member has dropped something again");
    let most = most_in(world, begin, 60);
    assert!(most < BYTES_PER_SECOND.into(), "{case}: {most} bytes a second");
    assert_eq!(world.observer.deaths, [], "{case}");
}

/// Returns pairs of a seed and the number of members that share the rumors or writes of a burst.
fn bursts() -> impl Iterator<Item = (u64, usize)> {
    (0..SEEDS).flat_map(|seed| [1, BURST.min(EACH as usize)].map(|senders| (seed, senders)))
}

#[test]
fn questions_do_not_flood_slow_links() {
    let (mut world, hosts, begin) = slow_cluster(3);
    let (payload, far) = ([7; 10_000], world.zone(hosts[1]).to_owned());
    let question = Question::message("t", &payload).in_zone(&far).timeout(core::time::Duration::from_secs(60));
    hosts.iter().for_each(|host| assert_eq!(world.call(*host, |node, _| node.answer("t")), Some(Ok(()))));
    for host in hosts.iter().step_by(2) {
        assert!(world.call(*host, |node, now| node.ask(now, &question)).is_some_and(|asked| asked.is_ok()));
    }
    world.run_for(Span::secs(5));
    check_burst(&mut world, begin, |_| true, "questions");
    assert!(most_in(&world, begin, 60) > u64::from(BYTES_PER_SECOND) / 2, "the questions use the link");
}

#[test]
fn averages_leave_room_on_slow_links() {
    let (mut world, hosts, begin) = slow_cluster(3);
    (0..8).for_each(|nth| world.contribute(hosts[0], &[b'a' + nth], Some(100.0)).expect("there is room"));
    world.run_for(Span::secs(20));
    write(&mut world, hosts[2], b"key", b"x", Class::Normal);
    assert!(world.run_until(Span::secs(10), |world| all_have(world, b"key", b"x")).is_some());
    world.run_for(Span::secs(100));
    assert!(most_in(&world, begin, 60) < u64::from(BYTES_PER_SECOND) / 2);
    // The more members share the link, the rarer are the exchanges of each one across it.
    world.run_for(Span::secs(u64::from(EACH) * 6 - 120));
    for _ in 0..EACH * 3 {
        let sums = sums(&world, &hosts);
        assert!(sums.iter().all(|sum| (sum - 100.0).abs() < 1.0), "{sums:?}");
        world.run_for(Span::secs(1));
    }
}

/// Returns each member's estimate of the sum of the number `a`.
fn sums(world: &Cluster, hosts: &[HostId]) -> Vec<f64> {
    hosts.iter().map(|host| world.node(*host).and_then(|node| node.estimate(b"a")).map_or(0.0, |it| it.sum)).collect()
}

#[test]
fn averages_repeat_lost_answers_on_slow_links() {
    let (mut world, hosts, _) = slow_cluster(3);
    for (nth, host) in hosts.iter().enumerate() {
        let value = (nth % 2) as f64;
        (0..8).for_each(|name| world.contribute(*host, &[b'a' + name], Some(value)).expect("there is room"));
    }
    // The first answers in one direction are lost. Only they and the requests are that long.
    let (zones, until) = (world.observer.zones.clone(), world.now() + Span::millis(1_500));
    world.meddle(Some(Box::new(move |passing| {
        let crosses = passing.to.is_some_and(|to| zones[to.index()] > zones[passing.from.index()]);
        if crosses && passing.at < until && passing.bytes.len() > 300 { Fate::Drop } else { Fate::Pass }
    })));
    world.run_for(Span::secs(2));
    // The estimates still differ, but their mean is right whenever no answer is missing.
    let is_whole =
        |world: &Cluster| (sums(world, &hosts).iter().sum::<f64>() / hosts.len() as f64 - f64::from(EACH)).abs() < 1e-6;
    assert!(world.run_until(Span::secs(8), is_whole).is_some());
}

#[test]
fn slow_links_are_not_flooded() {
    let (mut world, hosts, begin) = slow_cluster(3);
    let minutes = if cfg!(debug_assertions) { 1 } else { 60 };
    let mut latest = Span::ZERO;
    for minute in 0..minutes {
        let host = hosts[minute * 13 % hosts.len()];
        let id = publish(&mut world, host, Class::Normal);
        let value = [minute as u8];
        write(&mut world, host, b"key", &value, Class::Normal);
        let has_all = |world: &Cluster| {
            let got = world.observer.delivered.get(&id).map_or(0, Vec::len);
            got == hosts.len() - 1 && all_have(world, b"key", &value)
        };
        let took = world.run_until(Span::secs(59), has_all).expect("what is new reaches the other zone");
        latest = latest.max(took);
        world.run_for(Span::secs(59).saturating_sub(took));
    }
    assert!(latest < Span::secs(2), "{latest:?}");
    let most = most_in(&world, begin, 10);
    assert!(most < BYTES_PER_SECOND.into(), "{most} bytes a second");
    assert_eq!(world.observer.deaths, []);
}

#[test]
fn a_burst_of_writes_crosses_a_slow_link() {
    for (seed, writers) in bursts() {
        let (mut world, hosts, begin) = slow_cluster(seed);
        let keys: Vec<String> = (0..BURST).map(|n| format!("bulk{n}")).collect();
        for (n, key) in keys.iter().enumerate() {
            write(&mut world, hosts[n % writers * 2], key.as_bytes(), VALUE, Class::Normal);
        }
        let has_arrived = |world: &Cluster| keys.iter().all(|key| all_have(world, key.as_bytes(), VALUE));
        check_burst(&mut world, begin, has_arrived, &format!("seed {seed}, {writers} writers"));
    }
}

/// The digests of 40 publishers take more than one page of a walk.
#[test]
fn a_burst_of_rumors_crosses_a_slow_link() {
    for (seed, publishers) in bursts() {
        let (mut world, hosts, begin) = slow_cluster(seed);
        let publication = Publication { topic: Topic::new("test"), class: Class::Normal, payload: VALUE };
        let ids: Vec<_> =
            (0..BURST).map(|n| world.publish(hosts[n % publishers * 2], publication).expect("taken")).collect();
        let has_arrived = |world: &Cluster| {
            ids.iter().all(|id| world.observer.delivered.get(id).is_some_and(|at| at.len() == hosts.len() - 1))
        };
        check_burst(&mut world, begin, has_arrived, &format!("seed {seed}, {publishers} publishers"));
    }
}

/// Only a repair can bring these data to the other zone, so the lottery must not hold it back for long.
#[test]
fn data_cross_a_slow_link_although_both_bridges_have_died() {
    for seed in 0..SEEDS {
        let (mut world, hosts, _) = slow_cluster(seed);
        let bridges: Vec<_> = world.node(hosts[0]).expect("it runs").zones().flat_map(|zone| zone.bridges).collect();
        let dying: Vec<HostId> =
            hosts.iter().copied().filter(|host| bridges.contains(&Some(world.id(*host)))).collect();
        assert_eq!(dying.len(), 2);
        dying.iter().for_each(|host| world.crash(*host, Death::Silent));
        let id = publish(&mut world, hosts[0], Class::Normal);
        write(&mut world, hosts[0], b"key", VALUE, Class::Normal);
        let has_arrived = |world: &Cluster| {
            let got = world.observer.delivered.get(&id).map_or(0, Vec::len);
            got == hosts.len() - 1 - dying.len() && all_have(world, b"key", VALUE)
        };
        let took = world.run_until(Span::secs(20), has_arrived);
        assert!(took.is_some(), "seed {seed}: two contact intervals were not enough");
    }
}
