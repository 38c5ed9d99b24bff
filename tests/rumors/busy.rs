//! Tests that members fetch the rumors that they have missed in a short cut while others keep publishing.

use bruit::wire::Kind;
use bruit::{Class, Order, Profile, RumorId, Span};
use bruit_sim::{Bounds, Death, Fate, HostId, Spec};

use super::support::{Cluster, publish};
use crate::common::clusters::{formed, in_zone, short_link};
use crate::common::params::params;

/// The fate of the origin while the members are cut off.
#[derive(Clone, Copy, Debug)]
enum Origin {
    Stays,
    Restarts,
    Leaves,
    Crashes,
}

/// Returns a running cluster with one member for each of `zones`.
fn subscribers_in(seed: u64, zones: &[&str]) -> (Cluster, Vec<HostId>) {
    let params = params(Profile::Lan, 24);
    let spec = |(n, zone): (usize, &&str)| in_zone(&format!("n{n}"), zone, &params);
    let specs: Vec<Spec> = zones.iter().enumerate().map(spec).collect();
    let (mut world, hosts) = formed(seed, Bounds { events: 0, ..Bounds::default() }, short_link(0), &specs);
    hosts.iter().for_each(|host| world.subscribe(*host, None, Order::Arrival).expect("room"));
    (world, hosts)
}

/// Members that publish in turn, each once in `period`.
struct Traffic<'a> {
    publishers: &'a [HostId],
    period: Span,
}

impl Traffic<'_> {
    /// Publishes for about `span`.
    fn run(&self, world: &mut Cluster, span: Span) {
        let (end, step) = (world.now() + span, self.period / self.publishers.len() as u32);
        for publisher in self.publishers.iter().cycle() {
            publish(world, *publisher, Class::Normal);
            world.run_for(step.min(end.since(world.now())));
            if world.now() >= end {
                return;
            }
        }
    }
}

/// Cuts off the hosts `away` while the first host publishes `count` rumors. Checks that they get all of them afterwards.
fn miss_and_fetch(
    world: &mut Cluster,
    hosts: &[HostId],
    away: &[HostId],
    traffic: &Traffic<'_>,
    case: (Origin, usize),
) {
    let others: Vec<HostId> = hosts.iter().copied().filter(|host| !away.contains(host)).collect();
    traffic.run(world, Span::secs(2));
    world.network.partition(&[away, &others]);
    let missed: Vec<RumorId> = (0..case.1).map(|_| publish(world, hosts[0], Class::Urgent)).collect();
    traffic.run(world, Span::secs(1));
    match case.0 {
        Origin::Stays => {}
        Origin::Restarts => world.restart(hosts[0], None, &[world.addr(hosts[1])]).expect("a good spec"),
        Origin::Leaves => world.leave(hosts[0]).expect("it leaves"),
        Origin::Crashes => world.crash(hosts[0], Death::Refusing),
    }
    traffic.run(world, Span::secs(3));
    world.network.heal();
    traffic.run(world, Span::secs(20));
    for host in away {
        let got = missed.iter().filter(|id| world.observer.at[id].iter().any(|(at, _)| at == host)).count();
        assert_eq!(got, missed.len(), "{host:?}, {case:?}, {} every {}", traffic.publishers.len(), traffic.period);
    }
    // A node that leaves reports the rumors that were on their way to it.
    world.observer.lost.retain(|(host, ..)| !matches!(case.0, Origin::Leaves) || *host != hosts[0]);
    assert_eq!(world.observer.lost, []);
}

const ORIGINS: [Origin; 4] = [Origin::Stays, Origin::Restarts, Origin::Leaves, Origin::Crashes];

#[test]
fn missed_rumors_are_fetched_at_any_rate_of_others() {
    for (seed, millis) in (0..).zip([30, 300, 600, 800, 1_000, 1_500, 2_500, 7_000]) {
        for (publishers, origin) in [1, 4, 1, 4].into_iter().cycle().skip(seed as usize).zip(ORIGINS) {
            let (mut world, hosts) = subscribers_in(seed, &[""; 7]);
            let traffic = Traffic { publishers: &hosts[1..=publishers], period: Span::millis(millis) };
            // The two members agree with each other all the time.
            miss_and_fetch(&mut world, &hosts, &hosts[5..], &traffic, (origin, 5));
        }
    }
}

#[test]
fn a_zone_fetches_missed_rumors_while_both_zones_publish() {
    for (seed, origin) in (0..).zip(ORIGINS) {
        let (mut world, hosts) = subscribers_in(seed, &["a", "a", "a", "a", "b", "b", "b"]);
        let traffic = Traffic { publishers: &[hosts[1], hosts[4]], period: Span::millis(1_000) };
        // One request names at most 256 rumors.
        miss_and_fetch(&mut world, &hosts, &hosts[4..], &traffic, (origin, 1_500));
    }
}

#[test]
fn rumors_of_a_member_that_was_cut_off_reach_all() {
    for seed in 0..4 {
        let (mut world, hosts) = subscribers_in(seed, &[""; 12]);
        let traffic = Traffic { publishers: &hosts[1..6], period: Span::millis(1_000) };
        world.network.partition(&[&hosts[..1], &hosts[1..]]);
        let id = publish(&mut world, hosts[0], Class::Normal);
        traffic.run(&mut world, Span::secs(4));
        world.network.heal();
        traffic.run(&mut world, Span::secs(12));
        assert_eq!(world.observer.at.get(&id).map(Vec::len), Some(11), "seed {seed}");
    }
}

#[test]
fn a_gap_that_nobody_can_close_hides_no_other_rumor() {
    let (mut world, hosts) = subscribers_in(1, &[""; 5]);
    let origin = hosts[0];
    world.network.partition(&[&hosts[..4], &hosts[4..]]);
    world.meddle(Some(Box::new(|passing| if passing.has(Kind::Rumors) { Fate::Drop } else { Fate::Pass })));
    publish(&mut world, origin, Class::Urgent);
    world.run_for(Span::millis(1));
    world.meddle(None);
    let second = publish(&mut world, origin, Class::Urgent);
    world.run_for(Span::micros(150));
    world.crash(origin, Death::Refusing);
    world.run_for(Span::secs(4));
    assert_eq!(world.observer.at.keys().collect::<Vec<_>>(), [&second], "only the origin had the first rumor");
    world.network.heal();
    world.run_for(Span::secs(20));
    assert_eq!(world.observer.at[&second].len(), 4);
}

#[test]
fn healthy_members_walk_rarely() {
    let (mut world, hosts) = subscribers_in(1, &[""; 7]);
    let walks = |world: &Cluster| world.running().map(|(_, node)| node.counters().rumor_walks).sum::<u64>();
    let before = walks(&world);
    Traffic { publishers: &hosts, period: Span::millis(1_000) }.run(&mut world, Span::secs(20));
    assert!(walks(&world) - before <= 7 * 10, "{} walks", walks(&world) - before);
    world.run_for(Span::secs(3));
    let before = walks(&world);
    world.run_for(Span::secs(60));
    assert_eq!(walks(&world), before, "a quiet cluster does not walk");
}
