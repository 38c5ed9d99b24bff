//! Plays random histories of steady streams, in which a minority of the members is slow, lossy, paused or dead. The others must
//! lose nothing, keep their rate, and stay unsuspected. The slow ones get or are told of each rumor, and recover.
//!
//! `BRUIT_HISTORIES=FIRST..END` plays other seeds.

use std::collections::BTreeMap;

use bruit::internals::Rng;
use bruit::{Class, Config, Event, Instant, Limits, NodeId, Order, Publication, Span, Topic};
use bruit_sim::{Bounds, Cable, Death, HostId, Latency, Link, Observer, Spec, World};

use crate::common::clusters::{formed, in_zone, name, short_link};
use crate::common::params::params_with;

/// The time for which the streams run, and the time in it at which the faults begin.
const STREAMING: Span = Span::secs(3);
const FAULTS_FROM: Span = Span::secs(1);
/// The publishers have a burst of rumors at this interval.
const STEP: Span = Span::millis(5);
/// A publisher may be this much behind its schedule.
const STALL_MAX: Span = Span::millis(700);

#[derive(Clone, Copy, Debug)]
enum Fault {
    /// The host receives this many bytes a second, behind a queue of this many milliseconds.
    Downlink(u32, u32),
    Uplink(u32, u32),
    /// This many of a thousand datagrams to the host are lost.
    Loss(u32),
    /// The process runs for this long in every 100 ms.
    Throttled(Span),
    Paused,
    Dead,
}

#[derive(Debug)]
struct History {
    members: usize,
    /// The one-way latency to a second zone, if every third member is in one.
    far: Option<Span>,
    /// The first members publish.
    publishers: usize,
    class: Class,
    /// The number of rumors in each step, and their length.
    burst: u64,
    len: usize,
    /// The member that has a store of 256 KiB.
    small: Option<usize>,
    faults: BTreeMap<usize, Fault>,
    /// Whether the publishers leave right after their last rumor.
    leave: bool,
}

fn one_of<T: Copy>(rng: &mut Rng, all: &[T]) -> T {
    all[rng.below(all.len() as u32) as usize]
}

impl History {
    fn draw(seed: u64) -> Self {
        let rng = &mut Rng::from_seed(seed);
        let (members, publishers) = (one_of(rng, &[4, 5, 6, 9, 16]), one_of(rng, &[1, 1, 2]));
        let far = (members > 5 && rng.below(3) == 0).then(|| Span::millis(one_of(rng, &[2, 10, 50])));
        let (burst, len) = one_of(rng, &[(2, 1_000), (5, 1_000), (15, 200), (40, 64)]);
        let (speed, queue) = (one_of(rng, &[30_000, 62_500, 250_000]), one_of(rng, &[20, 100, 400]));
        let kinds = [
            Fault::Downlink(speed, queue),
            Fault::Downlink(speed, queue),
            Fault::Uplink(speed, queue),
            Fault::Loss(one_of(rng, &[100, 300, 600])),
            Fault::Throttled(Span::millis(one_of(rng, &[1, 10]))),
            Fault::Paused,
            Fault::Dead,
        ];
        let reader = |rng: &mut Rng| publishers + rng.below((members - publishers) as u32) as usize;
        let faults =
            (0..=rng.below(members as u32 / 5 + 1).saturating_sub(1)).map(|_| (reader(rng), one_of(rng, &kinds)));
        let (faults, small) = (faults.collect(), (rng.below(4) == 0).then(|| reader(rng)));
        let (class, leave) = (one_of(rng, Class::ALL), rng.below(3) == 0);
        Self { members, far, publishers, class, burst, len, small, faults, leave }
    }

    fn start(&self, seed: u64) -> (World<Counts>, Vec<HostId>) {
        let spec = |n: usize| {
            let mut limits = Limits::for_members(32);
            if self.small == Some(n) {
                (limits.rumors, limits.rumor_bytes) = (512, 256 << 10);
            }
            let params = params_with(&Config::default(), &limits);
            match self.far {
                Some(_) => in_zone(&name(n), if n % 3 == 2 { "far" } else { "near" }, &params),
                None => Spec::new(&name(n), params),
            }
        };
        let specs: Vec<Spec> = (0..self.members).map(spec).collect();
        let bounds = Bounds { events: 0, in_flight: 1 << 20, ..Bounds::default() };
        let (mut world, hosts): (World<Counts>, _) = formed(seed, bounds, short_link(0), &specs);
        if let Some(latency) = self.far {
            let link = Link { latency: Latency::Constant(latency), ..Link::default() };
            world.network.set_zones("near", "far", link);
            world.network.set_zones("far", "near", link);
        }
        hosts.iter().for_each(|host| world.subscribe(*host, None, Order::Origin).expect("room"));
        world.run_for(Span::secs(5));
        (world, hosts)
    }

    fn hinder(&self, world: &mut World<Counts>, hosts: &[HostId]) {
        let cable =
            |speed: u32, millis: u32| Some(Cable { bytes_per_second: speed, queue_bytes: speed / 1_000 * millis });
        for (&n, &fault) in &self.faults {
            match fault {
                Fault::Downlink(speed, millis) => world.network.set_downlink(hosts[n], cable(speed, millis)),
                Fault::Uplink(speed, millis) => world.set_cable(hosts[n], cable(speed, millis)),
                Fault::Loss(permille) => {
                    hosts.iter().for_each(|from| world.network.set_link(*from, hosts[n], short_link(permille)));
                }
                Fault::Throttled(runs) => world.throttle(hosts[n], runs),
                Fault::Paused => world.pause(hosts[n]),
                Fault::Dead => world.crash(hosts[n], Death::Silent),
            }
        }
    }

    fn mend(&self, world: &mut World<Counts>, hosts: &[HostId]) {
        world.network.set_all(short_link(0));
        for (&n, fault) in &self.faults {
            world.network.set_downlink(hosts[n], None);
            world.set_cable(hosts[n], None);
            if matches!(fault, Fault::Throttled(_) | Fault::Paused) {
                world.resume(hosts[n]);
            }
        }
    }

    /// Returns the first promise that is broken.
    fn play(&self, seed: u64) -> Result<(), String> {
        let (mut world, hosts) = self.start(seed);
        let steps = |span: Span| span.as_nanos() / STEP.as_nanos();
        let (all, payload) = (steps(STREAMING) * self.burst, vec![7; self.len]);
        let publication = Publication { topic: Topic::new("stream"), class: self.class, payload: &payload };
        let mut published = vec![0; self.publishers];
        for step in 1..=steps(STREAMING + STALL_MAX) {
            if step == steps(FAULTS_FROM) {
                self.hinder(&mut world, &hosts);
            }
            for (&host, count) in hosts.iter().zip(&mut published).filter(|(_, count)| **count < all) {
                let due = all.min(step * self.burst) - *count;
                let accepted =
                    |world: &mut World<_>| (0..due).map_while(|_| world.publish(host, publication).ok()).count();
                *count += world.in_one_round(host, accepted) as u64;
                if *count < all && step - *count / self.burst >= steps(STALL_MAX) {
                    return Err(format!("{host:?} has published only {count} in step {step}"));
                }
                if *count == all && self.leave {
                    world.leave(host).expect("it runs");
                }
            }
            world.run_for(STEP);
        }
        // Each member but the publisher has a count for each stream.
        let counts = |world: &World<Counts>, n: usize| -> Vec<Count> {
            let origins = hosts[..self.publishers].iter().filter(|origin| **origin != hosts[n]);
            origins
                .map(|origin| world.observer.of.get(&(hosts[n], world.id(*origin))).copied().unwrap_or_default())
                .collect()
        };
        world.run_for(Span::millis(300));
        let stays = |n: &usize| !self.leave || *n >= self.publishers;
        for n in (0..self.members).filter(|n| !self.faults.contains_key(n)).filter(stays) {
            if let Some(count) = counts(&world, n).iter().find(|count| (count.delivered, count.lost) != (all, 0)) {
                return Err(format!("the healthy member {n} has {count:?} of {all}"));
            }
            let mut healthy = (0..self.members).filter(|other| !self.faults.contains_key(other));
            if let Some(other) = healthy.find(|it| world.observer.suspected.contains(&(hosts[n], world.id(hosts[*it]))))
            {
                return Err(format!("the healthy member {n} suspects {other}"));
            }
        }
        self.mend(&mut world, &hosts);
        for (&n, _) in self.faults.iter().filter(|(_, fault)| !matches!(fault, Fault::Dead)) {
            let knows_all = |world: &World<Counts>| counts(world, n).iter().all(|it| it.delivered + it.lost == all);
            if world.run_until(Span::secs(30), knows_all).is_none() {
                return Err(format!("the slow member {n} has {:?} of {all}", counts(&world, n)));
            }
        }
        Ok(())
    }
}

#[derive(Clone, Copy, Debug, Default)]
struct Count {
    delivered: u64,
    lost: u64,
    last: u64,
}

/// The rumors that each host has got from each origin, and the members that it has suspected.
#[derive(Default)]
struct Counts {
    of: BTreeMap<(HostId, NodeId), Count>,
    suspected: Vec<(HostId, NodeId)>,
}

impl Observer for Counts {
    fn event(&mut self, _: Instant, host: HostId, event: &Event) {
        match *event {
            Event::Rumor(rumor) => {
                let count = self.of.entry((host, rumor.id.origin)).or_default();
                assert!(rumor.id.sequence > count.last, "{} after {count:?}", rumor.id);
                (count.delivered, count.last) = (count.delivered + 1, rumor.id.sequence);
            }
            Event::RumorsLost { origin, from, to, .. } => {
                self.of.entry((host, origin)).or_default().lost += to - from + 1
            }
            Event::Suspected(member) => self.suspected.push((host, member.id)),
            _ => {}
        }
    }
}

#[test]
fn a_slow_minority_harms_nobody() {
    let seeds = std::env::var("BRUIT_HISTORIES").unwrap_or_else(|_| "0..40".to_owned());
    let [first, end] =
        seeds.split_once("..").map(<[_; 2]>::from).expect("a range").map(|it| it.parse().expect("a seed"));
    let finding = |seed| {
        let history = History::draw(seed);
        history.play(seed).err().map(|broken| format!("seed {seed}: {broken}: {history:?}"))
    };
    let findings: Vec<String> = (first..end).filter_map(finding).collect();
    assert!(findings.is_empty(), "{}", findings.join("\n"));
}

/// Lets the first member of two zones publish as fast as it may for four seconds, through a trunk. Returns the share of the trunk
/// that its payloads fill in the last three, and the share of the datagrams that the trunk drops.
fn flood_through(trunk: Cable, latency: Span) -> (f64, f64) {
    let (class, faults) = (Class::Normal, BTreeMap::new());
    let far = Some(latency);
    let history =
        History { members: 3, far, publishers: 1, class, burst: 0, len: 0, small: None, faults, leave: false };
    let (mut world, hosts) = history.start(1);
    world.leave(hosts[1]).expect("it runs");
    world.run_for(Span::secs(2));
    world.network.set_trunk("near", "far", Some(trunk));
    let publication = Publication { topic: Topic::new("flood"), class, payload: &[7; 1_000] };
    let [first, last] = [1_000, 3_000].map(|millis| {
        for _ in 0..millis {
            world.in_one_round(hosts[0], |world| (0..100).all(|_| world.publish(hosts[0], publication).is_ok()));
            world.run_for(Span::millis(1));
        }
        world.observer.of[&(hosts[2], world.id(hosts[0]))]
    });
    assert_eq!(last.lost, 0, "the publisher waits for the only receiver");
    let filled = (last.delivered - first.delivered) as f64 * 1_000.0 / 3.0 / f64::from(trunk.bytes_per_second);
    (filled, world.tally().queue_lost as f64 / world.tally().sent as f64)
}

#[test]
fn a_flood_fills_a_link_between_zones_and_sends_little_more() {
    // The queue of the last one holds a sixth of what is under way, so each loss leaves the link idle for a while.
    for (megabits, queue_bytes, millis, least) in
        [(20, 50_000, 1, 0.6), (20, 1 << 20, 10, 0.6), (100, 500_000, 20, 0.6), (5, 10_000, 50, 0.4)]
    {
        let trunk = Cable { bytes_per_second: megabits * 125_000, queue_bytes };
        let (filled, dropped) = flood_through(trunk, Span::millis(millis));
        println!("{trunk:?}, {millis} ms: {filled:.2} filled, {dropped:.3} dropped");
        assert!(filled > least && dropped < 0.08, "{trunk:?}, {millis} ms: {filled} filled, {dropped} dropped");
    }
}

#[test]
fn members_that_are_all_equally_busy_lose_nothing() {
    for (seed, members, speed) in [(3, 12, 5_000_000), (4, 8, 5_000_000), (7, 8, 5_000_000)] {
        let faults = (0..members).map(|n| (n, Fault::Downlink(speed, 200))).collect();
        let (class, publishers) = (Class::Urgent, members);
        let history =
            History { members, far: None, publishers, class, burst: 0, len: 0, small: None, faults, leave: false };
        let (mut world, hosts) = history.start(seed);
        history.hinder(&mut world, &hosts);
        let publication = Publication { topic: Topic::new("flood"), class, payload: &[7; 1_000] };
        for _ in 0..600 {
            for &host in &hosts {
                world.in_one_round(host, |world| (0..20).all(|_| world.publish(host, publication).is_ok()));
            }
            world.run_for(STEP);
        }
        let lost: u64 = world.observer.of.values().map(|count| count.lost).sum();
        let got: u64 = world.observer.of.values().map(|count| count.delivered).sum();

        // The payloads alone have filled a third of each link.
        assert!(
            lost == 0 && got * 1_000 > members as u64 * u64::from(speed),
            "seed {seed}: {lost} lost, {got} delivered"
        );
    }
}

#[test]
fn more_publishers_than_fit_into_a_report_leave_nobody_behind() {
    let (members, class, faults) = (32, Class::Urgent, BTreeMap::new());
    let history =
        History { members, far: None, publishers: members, class, burst: 0, len: 0, small: None, faults, leave: false };
    let (mut world, hosts) = history.start(1);
    let publication = Publication { topic: Topic::new("flood"), class, payload: &[7; 1_000] };
    for &host in &hosts {
        assert!(world.in_one_round(host, |world| (0..150).all(|_| world.publish(host, publication).is_ok())));
    }
    world.run_for(Span::secs(2));
    let complete = world.observer.of.values().filter(|count| (count.delivered, count.lost) == (150, 0));
    assert_eq!(complete.count(), members * (members - 1));
    assert!(hosts.iter().all(|host| world.node(*host).expect("it runs").counters().members_left_behind == 0));
}

#[test]
fn the_publisher_names_a_slow_member_wherever_it_stands_and_each_link_has_its_loss() {
    for slow in [3, 8, 12, 15] {
        let faults = BTreeMap::from([(slow, Fault::Downlink(62_500, 100)), (1, Fault::Loss(200))]);
        let class = Class::Urgent;
        let history = History {
            members: 16,
            far: None,
            publishers: 1,
            class,
            burst: 0,
            len: 0,
            small: None,
            faults,
            leave: false,
        };
        let (mut world, hosts) = history.start(slow as u64);
        history.hinder(&mut world, &hosts);
        let publication = Publication { topic: Topic::new("stream"), class, payload: &[7; 1_000] };
        for _ in 0..600 {
            world.in_one_round(hosts[0], |world| (0..3).all(|_| world.publish(hosts[0], publication).is_ok()));
            world.run_for(STEP);
        }
        let node = |n: usize| (world.node(hosts[n]).expect("it runs"), Instant::ZERO + world.clock(hosts[n]));
        for (node, now) in [0, slow].map(node) {
            assert!(node.left_behind(now).any(|(id, _)| id == world.id(hosts[slow])), "{slow} is not named");
        }
        let links: Vec<_> = (0..16).map(node).flat_map(|(node, now)| node.links(now)).collect();
        let to = |n: usize| links.iter().filter(move |link| link.member.as_str() == name(n));
        let busiest = to(1).max_by_key(|link| link.sent).expect("it has a parent");
        assert!(busiest.is_lossy() && busiest.loss().is_some_and(|loss| (0.13..0.27).contains(&loss)), "{busiest:?}");
        assert!(to(2).all(|link| link.lost == 0), "{links:?}");
        let rate: u64 = to(2).map(|link| link.bytes_per_second).sum();
        assert!((550_000..900_000).contains(&rate), "600 kB of payload are published in a second: {rate}");
    }
}
