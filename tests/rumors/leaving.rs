//! Tests that the rumors of a node that leaves in good order reach the others, and that it accounts for those that
//! it misses.

use bruit::internals::wire::{Section, rumor_ids};
use bruit::{Class, Config, Event, Handover, Limits, Node, Order, Span};
use bruit_sim::{Fate, HostId, Link};

use super::support::{Cluster, publish, subscribers, subscribers_with};

const BURST: usize = 600;

/// Returns a cluster whose budget needs a second or more for a burst.
fn slow_cluster(nodes: u32, loss_permille: u32) -> (Cluster, Vec<HostId>) {
    subscribers(1, nodes, &Config { bytes_per_second: 120_000, ..Config::default() }, loss_permille)
}

fn node(world: &Cluster, host: HostId) -> &Node {
    world.node(host).expect("it runs")
}

/// Runs a handover to its end. Returns its result and its duration.
fn hand_over(world: &mut Cluster, host: HostId, within: Span) -> (Option<Handover>, Span) {
    world.hand_over(host, within);
    let took = world.run_until(within * 2, |world| node(world, host).handover() != Some(Handover::Running));
    (node(world, host).handover(), took.expect("it ends in time"))
}

fn receipts(world: &Cluster) -> usize {
    world.observer.at.values().map(Vec::len).sum()
}

#[test]
fn a_handover_delivers_a_burst() {
    for (nodes, loss_permille) in [(2, 0), (2, 100), (8, 50)] {
        for class in Class::ALL {
            let (mut world, hosts) = slow_cluster(nodes, loss_permille);
            (0..BURST).for_each(|_| _ = publish(&mut world, hosts[0], *class));
            assert!(node(&world, hosts[0]).unsent_rumors() > 0);
            assert_eq!(hand_over(&mut world, hosts[0], Span::secs(30)).0, Some(Handover::Done));
            assert_eq!(node(&world, hosts[0]).unsent_rumors(), 0);
            world.leave(hosts[0]).expect("a member");
            world.run_for(Span::secs(30));
            assert_eq!(receipts(&world), BURST * (hosts.len() - 1), "{nodes} nodes, {loss_permille}, {class:?}");
        }
    }
}

#[test]
fn a_short_handover_counts_the_rest() {
    let (mut world, hosts) = slow_cluster(2, 0);
    (0..BURST).for_each(|_| _ = publish(&mut world, hosts[0], Class::Normal));
    assert_eq!(hand_over(&mut world, hosts[0], Span::millis(50)), (Some(Handover::Failed), Span::millis(50)));
    world.leave(hosts[0]).expect("a member");
    world.run_for(Span::secs(5));
    let unsent = node(&world, hosts[0]).unsent_rumors() as usize;
    let missing = BURST - receipts(&world);
    assert!(0 < missing && missing <= unsent && unsent < BURST, "{missing} are missing, and {unsent} unsent");
}

#[test]
fn a_handover_repairs_a_lost_last_rumor() {
    let (mut world, hosts) = slow_cluster(2, 0);
    world.network.set_link(hosts[0], hosts[1], Link { loss_permille: 1_000, ..Link::default() });
    publish(&mut world, hosts[0], Class::Urgent);
    world.network.set_link(hosts[0], hosts[1], Link::default());
    assert_eq!((node(&world, hosts[0]).unsent_rumors(), receipts(&world)), (0, 0));
    assert_eq!(hand_over(&mut world, hosts[0], Span::secs(5)).0, Some(Handover::Done));
    assert_eq!(receipts(&world), 1);
    assert_eq!(hand_over(&mut world, hosts[0], Span::secs(5)), (Some(Handover::Done), Span::ZERO), "it is confirmed");
}

#[test]
fn a_rumor_that_nobody_has_is_not_handed_over() {
    // After the longer cut, the publisher has declared the others dead.
    for cut_for in [0, 40] {
        let (mut world, hosts) = slow_cluster(3, 0);
        world.network.partition(&[&hosts[..1], &hosts[1..]]);
        world.run_for(Span::secs(cut_for));
        publish(&mut world, hosts[0], Class::Urgent);
        world.run_for(Span::secs(3));
        assert_eq!(hand_over(&mut world, hosts[0], Span::secs(5)).0, Some(Handover::Failed), "{cut_for} s");
        world.network.heal();
        world.run_until(Span::secs(20), |world| receipts(world) == 2).expect("it is still retained");
        assert_eq!(hand_over(&mut world, hosts[0], Span::secs(5)).0, Some(Handover::Done), "{cut_for} s");
    }
}

#[test]
fn a_handover_asks_for_the_confirmation_of_an_earlier_rumor() {
    let (mut world, hosts) = slow_cluster(40, 0);
    for host in &hosts[..8] {
        publish(&mut world, *host, Class::Urgent);
        world.run_for(Span::secs(5));
        let (status, took) = hand_over(&mut world, *host, Span::secs(5));
        assert!(status == Some(Handover::Done) && took < Span::millis(50), "{status:?} after {took:?}");
    }
}

#[test]
fn a_leave_without_a_handover_sends_one_more_round() {
    let (mut world, hosts) = slow_cluster(8, 0);
    publish(&mut world, hosts[0], Class::Normal);
    world.leave(hosts[0]).expect("a member");
    world.run_for(Span::secs(5));
    assert_eq!((receipts(&world), node(&world, hosts[0]).unsent_rumors()), (7, 0));
}

/// Returns the sequence numbers that a host has delivered, and those that it has reported as lost.
fn outcomes(world: &Cluster, host: HostId) -> (Vec<u64>, Vec<u64>) {
    let delivered = world.observer.order.get(&host).into_iter().flatten().map(|id| id.sequence);
    let lost = world.observer.lost.iter().filter(|(at, ..)| *at == host).flat_map(|(_, from, to)| *from..=*to);
    (delivered.collect(), lost.collect())
}

/// Drops each datagram that has a rumor with an even sequence number.
fn drop_even_rumors(world: &mut Cluster) {
    let is_even = |section: Section<'_>| matches!(section, Section::Rumors(rumors) if rumor_ids(rumors).any(|id| id.sequence % 2 == 0));
    world.meddle(Some(Box::new(move |passing| {
        if passing.sections().into_iter().flatten().any(is_even) { Fate::Drop } else { Fate::Pass }
    })));
}

#[test]
fn a_leave_soon_after_a_long_partition_reports_the_losses() {
    let (mut world, hosts) = subscribers_with(1, 6, &Config::default(), &Limits::for_members(16), 0, Order::Origin);
    let (leaver, publisher) = (hosts[0], hosts[5]);
    world.run_for(Span::secs(10));
    world.network.partition(&[&hosts[..4], &hosts[4..]]);
    (0..130).for_each(|_| _ = publish(&mut world, publisher, Class::Normal));
    world.run_for(Span::secs(90));
    world.network.heal();
    world.run_until(Span::secs(60), |world| node(world, leaver).members_up() == 6).expect("the sides meet");
    publish(&mut world, publisher, Class::Urgent);
    world.run_for(Span::millis(300));
    assert_eq!(outcomes(&world, leaver), (vec![], vec![]), "the gap is still open");
    world.leave(leaver).expect("a member");
    world.run_for(Span::secs(1));
    assert_eq!(outcomes(&world, leaver), (vec![131], (1..=130).collect()));
}

#[test]
fn a_leave_reports_more_gaps_than_the_queue_of_events_holds() {
    const RUMORS: u64 = 4_001;
    for order in [Order::Arrival, Order::Origin] {
        let limits = Limits { rumors: 8_192, rumor_window: 8_192, ..Limits::for_members(8) };
        let (mut world, hosts) = subscribers_with(1, 2, &Config::default(), &limits, 0, order);
        world.run_for(Span::secs(10));
        drop_even_rumors(&mut world);
        for _ in 0..RUMORS {
            publish(&mut world, hosts[0], Class::Urgent);
            world.run_for(Span::millis(1));
        }
        world.leave(hosts[1]).expect("a member");
        assert!(world.observer.lost.is_empty());
        world.run_for(Span::secs(1));
        let (delivered, lost) = outcomes(&world, hosts[1]);
        assert!(order == Order::Arrival || delivered.is_sorted());
        assert!(world.observer.lost.len() > limits.events as usize);
        let mut all = [delivered, lost].concat();
        all.sort_unstable();
        assert!(all.iter().copied().eq(1..=RUMORS), "{order:?}: {} outcomes", all.len());
        assert!(world.observer.events.iter().any(|event| matches!(event, Event::LeaveDone { .. })));
    }
}

#[test]
fn a_rumor_that_arrives_during_the_leave_is_not_lost() {
    let (mut world, hosts) = subscribers_with(1, 2, &Config::default(), &Limits::for_members(8), 0, Order::Origin);
    world.run_for(Span::secs(10));
    // The first rumor is slow, and nobody acks the leave.
    world.meddle(Some(Box::new(|_| Fate::Delay(Span::millis(50)))));
    publish(&mut world, hosts[0], Class::Urgent);
    world.meddle(None);
    publish(&mut world, hosts[0], Class::Urgent);
    world.run_for(Span::micros(150));
    world.meddle(Some(Box::new(|_| Fate::Drop)));
    world.leave(hosts[1]).expect("a member");
    assert_eq!(outcomes(&world, hosts[1]), (vec![], vec![]));
    world.run_for(Span::secs(1));
    assert_eq!(outcomes(&world, hosts[1]), (vec![1, 2], vec![]));
}
