//! Tests how a cluster recovers after partitions, after members were wrongly declared dead, and after all nodes
//! restarted. See the rules R14 to R18 and the faults M8 and M13 in `CONTRIBUTING.md`.

use std::collections::BTreeSet;
use std::time::Duration;

use bruit::wire::State;
use bruit::{BootId, Class, Event, Incarnation, NodeId, Phase, Profile, Publication, Refusal, Span, Topic};
use bruit_sim::{Death, HostId, Link, Spec, World};

use crate::common::clusters::{all_agree, cluster, joined, run_until_all_see, settled};
use crate::common::params::{params, tuned};
use crate::rules::support::{
    boot, conflicts, events, failures, incarnation_at, own_incarnation, run_until_all_hold, sum,
};

/// The two sides of a partition find each other even after they have removed each other from their member tables,
/// because nodes never stop trying the addresses of former members (R17).
#[test]
fn partition_beyond_retention_heals() {
    for restart in [false, true] {
        let params = tuned(Profile::Lan, 32, |c| c.down_retention = Duration::from_secs(10));
        let (mut world, hosts) = joined(51, 20, &params);
        let (left, right) = hosts.split_at(8);
        world.network.partition(&[left, right]);
        // The partition lasts ten times as long as the time after which nodes forget dead members.
        world.run_for(Span::secs(100));
        assert!(left.iter().all(|h| world.up_at(*h) == 8) && right.iter().all(|h| world.up_at(*h) == 12));
        assert!(events(&world, |e| matches!(e, Event::Forgotten(_))) > 0, "nobody was forgotten");
        if restart {
            for host in right.iter().step_by(2) {
                let seed = world.addr(right[1]);
                world.restart(*host, None, &[seed]).expect("a good spec");
            }
            world.run_for(Span::secs(5));
        }
        world.network.heal();
        run_until_all_see(&mut world, 20, Span::secs(60));
        assert_eq!(conflicts(&world), 0, "restart: {restart}");
    }
}

/// After a partition, nodes also find members that restarted on the other side in the meantime (R17).
#[test]
fn restarts_during_a_partition_are_learned() {
    let (mut world, hosts) = joined(52, 12, &params(Profile::Lan, 32));
    let (left, right) = hosts.split_at(6);
    world.network.partition(&[left, right]);
    world.run_for(Span::secs(60));
    for host in right {
        let seed = world.addr(right[0]);
        let seeds = if *host == right[0] { vec![world.addr(right[1])] } else { vec![seed] };
        world.restart(*host, None, &seeds).expect("a good spec");
        world.run_for(Span::secs(2));
    }
    world.network.heal();
    run_until_all_see(&mut world, 12, Span::secs(60));
    world.run_for(Span::secs(5));
    for host in right {
        let own = own_incarnation(&world, *host);
        assert!(left.iter().all(|l| incarnation_at(&world, *l, world.id(*host)) == Some(own)));
        assert!(own.generation() >= 2);
    }
}

/// Cuts one node off until all others have declared it dead, then restores the network. Returns how long it took until
/// all others saw the node alive.
fn back_from_a_false_death(n: usize, seed: u64) -> Span {
    let (mut world, hosts) = joined(seed, n, &params(Profile::Lan, n as u32 + 8));
    let alone = hosts[n / 2];
    world.network.partition(&[&[alone]]);
    run_until_all_hold(&mut world, alone, State::Dead, Span::secs(60));
    let drift = Span::millis(u64::from(world.rng().below(3_000)));
    world.run_for(drift);
    world.network.heal();
    run_until_all_hold(&mut world, alone, State::Alive, Span::secs(60))
}

/// A member that was wrongly declared dead returns within 3 s, which is three probe intervals. This time does not
/// depend on the number of members (R18).
#[test]
fn false_deaths_end_within_3_s() {
    for (n, runs) in [(8, 8), (32, 8), (128, 4)] {
        for seed in 0..runs {
            let took = back_from_a_false_death(n, 60 + seed);
            assert!(took <= Span::secs(3), "n = {n}: {took:?}");
        }
    }
}

/// A live member that an operator has removed by mistake learns of that, and can join again (R15).
#[test]
fn removed_live_nodes_are_told_and_rejoin() {
    let (mut world, hosts) = joined(53, 6, &params(Profile::Lan, 16));
    let victim = hosts[4];
    assert_eq!(world.remove(hosts[0], world.id(victim)), Err(Refusal::StillAlive));
    world.network.partition(&[&[victim]]);
    run_until_all_hold(&mut world, victim, State::Dead, Span::secs(60));
    world.remove(hosts[0], world.id(victim)).expect("it is dead there");
    for host in hosts.iter().filter(|h| **h != victim) {
        let id = world.id(victim);
        let left = world.run_until(Span::secs(2), |w| w.sees(*host, id).is_none_or(|s| s == State::Left));
        assert!(left.is_some(), "{} still lists it", world.name(*host));
    }
    let generation = own_incarnation(&world, victim).generation();
    world.network.heal();
    run_until_all_see(&mut world, 6, Span::secs(60));
    assert!(world.events(victim).any(|(_, e)| matches!(e, Event::SelfRemoved { .. })), "it was not told");
    assert!(own_incarnation(&world, victim).generation() > generation);
}

/// A node that has not joined yet can still do so, so it must not answer that it has left.
#[test]
fn only_members_remove_others() {
    let mut world = World::new(54);
    let nobody = "10.0.0.99:4100".parse().expect("an address");
    let joining = world.start(&Spec::new("a", params(Profile::Lan, 4)), &[nobody]).expect("a good spec");
    assert_eq!(world.remove(joining, NodeId::from_name("b")), Err(Refusal::NotJoined));
}

/// A node that removes a member long after the last datagram does not take this for a pause of its own process.
#[test]
fn removing_a_publisher_is_no_pause() {
    let (mut world, hosts) = joined(57, 2, &params(Profile::Lan, 16));
    let publication = Publication { topic: Topic::new("test"), class: Class::Normal, payload: &[1] };
    world.publish(hosts[1], publication).expect("it is a member");
    world.run_for(Span::secs(2));
    world.crash(hosts[1], Death::Silent);
    run_until_all_hold(&mut world, hosts[1], State::Dead, Span::secs(60));
    world.run_for(Span::secs(5));
    let pauses = sum(&world, |counters| counters.lag_extensions);
    world.remove(hosts[0], world.id(hosts[1])).expect("it is dead there");
    world.run_for(Span::secs(1));
    assert_eq!(sum(&world, |counters| counters.lag_extensions), pauses, "a timer was armed for the past");
}

/// Crashes all nodes except the first `survivors`, one after the other within the time `over`. Restarts them after the
/// time `later`. Returns the world, and how long it took until all nodes saw each other.
fn mass_restart(n: usize, survivors: usize, over: Span, later: Span, seed: u64) -> (World, Span) {
    let (mut world, hosts) = settled(seed, n, &params(Profile::Lan, n as u32 + 16), Span::secs(5));
    let mut fall: Vec<HostId> = hosts[survivors..].to_vec();
    for i in (1..fall.len()).rev() {
        let j = world.rng().below(i as u32 + 1) as usize;
        fall.swap(i, j);
    }
    let gap = over / fall.len() as u32;
    for host in &fall {
        world.crash(*host, Death::Refusing);
        world.run_for(gap);
    }
    world.run_for(later);
    let seeds: Vec<_> = hosts[..4].iter().map(|h| world.addr(*h)).collect();
    for host in &fall {
        let seeds: Vec<_> = seeds.iter().copied().filter(|a| *a != world.addr(*host)).collect();
        world.restart(*host, None, &seeds).expect("a good spec");
        world.run_for(gap);
    }
    let took = run_until_all_see(&mut world, n, Span::secs(60));
    (world, took)
}

/// After nearly all nodes have restarted, accusations against their earlier instances do not harm the new ones (M8).
#[test]
fn mass_restart_leaves_all_alive() {
    for (survivors, later) in [(1, 0), (1, 2), (1, 30), (20, 5), (0, 0), (0, 10)] {
        let (mut world, took) = mass_restart(64, survivors, Span::millis(200), Span::secs(later), 54);
        assert!(took <= Span::secs(10), "{survivors} survivors, {later} s later: {took:?}");
        world.run_for(Span::secs(30));
        assert!(world.all_see(64), "{survivors} survivors, {later} s later");
        // Some members may still report the death of an earlier instance, which is right. Only reports about a present
        // instance are errors.
        let lives: BTreeSet<BootId> = world.hosts().map(|host| boot(&world, host)).collect();
        let killed = events(&world, |e| matches!(e, Event::Failed(m) if lives.contains(&m.boot)));
        assert_eq!(killed, 0, "an old accusation killed a new generation");
        assert_eq!(conflicts(&world), 0, "{survivors} survivors, {later} s later");
    }
}

/// Otherwise the empty pages of a large cluster would exhaust the budget of its seeds for seconds.
#[test]
fn dead_members_cost_a_joiner_no_pages() {
    let (mut world, hosts) = settled(56, 100, &params(Profile::Lan, 116), Span::secs(2));
    hosts[4..].iter().for_each(|host| world.crash(*host, Death::Refusing));
    run_until_all_see(&mut world, 4, Span::secs(60));
    world.restart(hosts[4], None, &[world.addr(hosts[0])]).expect("a good spec");
    run_until_all_see(&mut world, 5, Span::secs(1));
    assert_eq!(world.node(hosts[4]).map(|node| node.counters().pages_received), Some(1));
}

#[test]
fn rolling_restart_causes_no_failures() {
    let mut world = World::new(55);
    world.network.set_all(Link { loss_permille: 50, ..Link::default() });
    let hosts = cluster(&mut world, 24, &params(Profile::Lan, 40));
    for host in &hosts {
        let seeds = [world.addr(hosts[(host.index() + 1) % 24]), world.addr(hosts[(host.index() + 7) % 24])];
        world.leave(*host).expect("it runs");
        world.run_for(Span::millis(400));
        assert_eq!(world.node(*host).map(|n| n.phase()), Some(Phase::Left));
        world.restart(*host, None, &seeds).expect("a good spec");
        world.run_for(Span::millis(600));
    }
    run_until_all_see(&mut world, 24, Span::secs(5));
    assert!(world.tally().lost > 100);
    assert_eq!((failures(&world), conflicts(&world)), (0, 0));
    assert!(hosts.iter().all(|h| own_incarnation(&world, *h) >= Incarnation::new(2, 0)));
}

/// If a member returns at another address, nodes do not report that two processes use its name (M13).
#[test]
fn address_changes_cause_no_conflict() {
    let (mut world, hosts) = settled(56, 10, &params(Profile::Lan, 16), Span::secs(5));
    for round in 0..5_u8 {
        let mover = hosts[3 + usize::from(round)];
        world.crash(mover, if round % 2 == 0 { Death::Refusing } else { Death::Silent });
        let seed = world.addr(hosts[0]);
        let addr = ([10, 7, 7, round + 1], 4_100).into();
        world.restart(mover, Some(addr), &[seed]).expect("a good spec");
        let id = world.id(mover);
        let moved =
            |w: &World| w.running().all(|(_, n)| n.member(id).is_some_and(|m| m.addr == addr && m.state.is_up()));
        assert!(world.run_until(Span::secs(2), moved).is_some(), "round {round}: not at its new address everywhere");
    }
    world.run_for(Span::secs(60));
    assert!(world.all_see(10));
    let movers: Vec<_> = hosts[3..8].iter().map(|h| world.id(*h)).collect();
    let others =
        events(&world, |e| matches!(e, Event::Failed(m) if !movers.contains(&m.id) || m.incarnation.generation() > 1));
    assert_eq!((conflicts(&world), others), (0, 0), "only earlier generations may have failed");
}

/// After nodes have forgotten a dead member, late claims about this member do not bring it back (R14).
#[test]
fn forgotten_members_do_not_come_back() {
    let params = tuned(Profile::Lan, 16, |c| c.down_retention = Duration::from_secs(10));
    let (mut world, hosts) = joined(57, 8, &params);
    let (away, gone) = (hosts[6], hosts[7]);
    let id = world.id(gone);
    world.network.partition(&[&[away]]);
    world.leave(gone).expect("it runs");
    world.run_for(Span::secs(1));
    world.crash(gone, Death::Silent);
    world.run_for(Span::secs(100));
    let before = events(&world, |e| matches!(e, Event::Up(m) if m.id == id));
    world.network.heal();
    run_until_all_see(&mut world, 7, Span::secs(60));
    world.run_for(Span::secs(60));
    assert!(
        world.running().all(|(host, _)| world.sees(host, id).is_none_or(|s| !s.is_up())),
        "a node that had left is up again"
    );
    assert_eq!(events(&world, |e| matches!(e, Event::Up(m) if m.id == id)), before, "it was announced again");
}

#[test]
fn membership_fingerprints_converge() {
    let mut world = World::new(58);
    world.network.set_all(Link { loss_permille: 100, ..Link::default() });
    let hosts = cluster(&mut world, 30, &params(Profile::Lan, 64));
    for round in 0..5 {
        let host = hosts[5 + round * 4];
        world.crash(host, Death::Silent);
        run_until_all_hold(&mut world, host, State::Dead, Span::secs(60));
        let seed = world.addr(hosts[0]);
        world.restart(host, None, &[seed]).expect("a good spec");
        run_until_all_see(&mut world, 30, Span::secs(30));
    }
    let agree = |w: &World| all_agree(w, |node| node.membership_fingerprint());
    assert!(world.run_until(Span::secs(30), agree).is_some(), "fingerprints differ long after");
    let repairs = sum(&world, |c| c.repairs_begun);
    world.network.set_all(Link::default());
    world.run_for(Span::secs(30));
    let quiet = sum(&world, |c| c.repairs_begun) - repairs;
    assert!(agree(&world) && quiet <= 30, "{quiet} repairs begun while all agree");
}

/// Cuts a member off while another one leaves, and until gossip no longer spreads this departure. Returns whether the
/// member that was cut off learns of the departure when members compare their lists. Returns `None` if it has probed
/// the departed member before that, and so found out by itself.
fn learns_by_repair(seed: u64) -> Option<bool> {
    let (mut world, hosts) = settled(seed, 20, &params(Profile::Lan, 32), Span::secs(10));
    // The member is cut off so briefly that no other member suspects it.
    let (deaf, gone) = (hosts[4], hosts[9]);
    for host in hosts.iter().filter(|h| **h != deaf) {
        world.network.cut(*host, deaf);
    }
    world.leave(gone).expect("it runs");
    world.run_for(Span::millis(900));
    let id = world.id(gone);
    assert_eq!(world.sees(deaf, id), Some(State::Alive), "seed {seed}: it received the departure after all");
    world.network.heal();
    let learned = world.run_until(Span::secs(10), |w| w.sees(deaf, id) == Some(State::Left)).is_some();
    let probed = matches!(world.sees(deaf, id), Some(State::Suspect | State::Dead));
    (!probed).then_some(learned)
}

#[test]
fn repair_delivers_missed_departures() {
    let learned: Vec<bool> = (59..69).filter_map(learns_by_repair).collect();
    assert!(learned.len() >= 5 && learned.iter().all(|learned| *learned), "{learned:?}");
}

/// A node tries to reach dead members at a fixed rate, however many members are dead (R16).
#[test]
fn reconnect_rate_is_independent_of_deaths() {
    for dead in [1, 12] {
        let (mut world, hosts) = settled(61, 16, &params(Profile::Lan, 20), Span::secs(5));
        for host in &hosts[4..4 + dead] {
            world.crash(*host, Death::Silent);
        }
        world.run_for(Span::secs(60));
        let before = sum(&world, |c| c.revivals_tried);
        let running = world.running().count() as u64;
        world.run_for(Span::secs(200));
        // With the profile `lan`, a node tries to reach a dead member every 2 s. This interval varies by up to a tenth.
        let tried = (sum(&world, |c| c.revivals_tried) - before) / running;
        assert!((90..=101).contains(&tried), "{dead} dead: {tried} attempts a node in 200 s");
    }
}

#[test]
fn returning_isolated_nodes_kill_nobody() {
    for (n, seed) in [(3, 62), (3, 63), (5, 64), (12, 65)] {
        let (mut world, hosts) = settled(seed, n, &params(Profile::Lan, 20), Span::secs(5));
        world.network.partition(&[&hosts[..1], &hosts[1..]]);
        let alone =
            world.run_until(Span::secs(120), |w| (1..n).all(|i| w.sees(hosts[0], w.id(hosts[i])) == Some(State::Dead)));
        assert!(alone.is_some(), "seed {seed}: it never declared the others dead");
        world.network.heal();
        run_until_all_see(&mut world, n, Span::secs(60));
        world.run_for(Span::secs(20));
        let cut = world.id(hosts[0]);
        for host in &hosts[1..] {
            let wrong = world.events(*host).filter(|(_, e)| matches!(e, Event::Failed(m) if m.id != cut)).count();
            assert_eq!(wrong, 0, "seed {seed}: {} declared a live member dead", world.name(*host));
        }
    }
}

/// A death outlasts the processes that saw it, but not `down_retention`.
#[test]
fn a_rolling_restart_neither_hides_nor_prolongs_a_death() {
    let params = tuned(Profile::Lan, 16, |c| c.down_retention = Duration::from_secs(100));
    let (mut world, hosts) = joined(131, 5, &params);
    let (lost, rest) = (NodeId::from_name(world.name(hosts[4])), &hosts[..4]);
    let state_at = |world: &World, host| Some(world.node(host)?.member(lost)?.state);
    world.crash(hosts[4], Death::Silent);
    run_until_all_see(&mut world, 4, Span::secs(60));
    for (nth, host) in rest.iter().enumerate() {
        let seed = world.addr(rest[(nth + 1) % 4]);
        world.restart(*host, None, &[seed]).expect("a good spec");
        world.run_for(Span::secs(20));
        assert_eq!(state_at(&world, *host), Some(State::Dead), "after restart {nth}");
        assert_eq!(world.node(*host).and_then(|node| node.stranded()), None);
    }
    world.run_for(Span::secs(21));
    assert!(rest.iter().all(|host| state_at(&world, *host).is_none()), "all forget it when the first would have");
}
