//! Tests failure detection. Nodes detect a dead member quickly, and do not declare a live one dead, even if their own
//! event loop is late. See the rules R19 and R23 and the fault M1 in `CONTRIBUTING.md`.

use std::collections::{BTreeMap, BTreeSet};

use bruit::wire::{Kind, State};
use bruit::{Event, Notice, Profile, Span};
use bruit_sim::{Bounds, Death, Fate, HostId, Link, World};

use crate::common::clusters::{cluster, joined, run_until_all_see, settled};
use crate::common::params::{params, tuned};
use crate::rules::support::{claim, events, failures, own_incarnation, run_until_all_hold, send_claims, sum};

/// A healthy node that probes dead members must not conclude from the missing answers that it is unhealthy itself (M1).
#[test]
fn probing_dead_peers_keeps_health_at_zero() {
    for profile in Profile::ALL {
        for death in [Death::Silent, Death::Refusing] {
            let params = tuned(profile, 16, |c| c.kernel_evidence = false);
            let (mut world, hosts) = settled(31, 8, &params, Span::secs(20));
            world.crash(hosts[5], death);
            let id = world.id(hosts[5]);
            let known = |w: &World| w.running().all(|(h, _)| w.sees(h, id) == Some(State::Dead));
            let mut steps = 0;
            while !known(&world) {
                let sick: Vec<u32> = world.running().map(|(_, node)| node.health()).filter(|h| *h > 0).collect();
                assert!(sick.is_empty(), "{}: health {sick:?} instead of 0", profile.name());
                assert!(world.step() && steps < 1_000_000, "{}: never known to be dead", profile.name());
                steps += 1;
            }
            assert!(sum(&world, |c| c.probes_failed) > 0, "{}: no probe failed", profile.name());
            let (asked, nacks) = (sum(&world, |c| c.ping_requests), sum(&world, |c| c.received(Kind::Nack)));
            assert!(asked > 0 && nacks > 0, "{}: {asked} asked, {nacks} nacks", profile.name());
        }
    }
}

/// Crashes nodes one after the other in the same cluster. Returns the median of the time until all other nodes know of
/// a crash. After [`Death::Silent`], missing acks are the only sign of the crash.
fn detection(profile: Profile, n: usize, seed: u64, (crashes, death): (usize, Death)) -> Span {
    let (mut world, hosts) = joined(seed, n, &params(profile, n as u32 + 8));
    // Wait until each node has measured the round-trip time to most others.
    world.run_for(Span::secs(n as u64));
    let mut took = Vec::new();
    let mut victims = BTreeSet::new();
    for _ in 0..crashes {
        let pause = Span::millis(1_000 + u64::from(world.rng().below(1_000)));
        world.run_for(pause);
        let victim = hosts[1 + world.rng().below(n as u32 - 1) as usize];
        victims.insert(world.id(victim));
        world.crash(victim, death);
        took.push(run_until_all_hold(&mut world, victim, State::Dead, Span::secs(60)));
        let seed = world.addr(hosts[0]);
        world.restart(victim, None, &[seed]).expect("a good spec");
        run_until_all_see(&mut world, n, Span::secs(10));
    }
    let wrong = events(&world, |e| matches!(e, Event::Failed(m) if !victims.contains(&m.id)));
    assert_eq!(wrong, 0, "a living node was declared dead, n = {n}");
    took.sort();
    took[crashes / 2]
}

#[test]
fn crashed_process_is_detected_within_500_ms() {
    // The time from a crash until the first ping varies a lot: it is exponentially distributed, with a mean of 500 ms.
    // So 25 crashes would not give a reliable median.
    let took = detection(Profile::Local, 32, 32, (100, Death::Refusing));
    assert!(took <= Span::millis(500), "median {took:?}");
}

#[test]
fn dead_host_is_detected_faster_than_memberlist() {
    // The library memberlist 0.5.4 takes 10.3 s with 100 members and the same probe interval. The limit is a third of
    // that.
    let took = detection(Profile::Lan, 100, 100, (60, Death::Silent));
    assert!(took <= Span::millis(3_433), "median {took:?}");
}

#[test]
fn resumed_nodes_report_no_refuted_deaths() {
    let (mut died, mut reported) = (0, 0);
    for seed in 0..20 {
        let (mut world, hosts) = settled(seed, 12, &params(Profile::Lan, 16), Span::secs(5));
        let id = world.id(hosts[9]);
        world.pause(hosts[9]);
        world.run_for(Span::secs(2));
        world.pause(hosts[3]);
        let dead = |w: &World| w.sees(hosts[0], id) == Some(State::Dead);
        died += usize::from(world.run_until(Span::secs(30), dead).is_some());
        world.resume(hosts[9]);
        world.run_for(Span::secs(12));
        let failed =
            |w: &World| w.events(hosts[3]).filter(|(_, e)| matches!(e, Event::Failed(m) if m.id == id)).count();
        let before = failed(&world);
        world.resume(hosts[3]);
        world.run_for(Span::secs(5));
        reported += failed(&world) - before;
        assert_eq!(world.sees(hosts[3], id), Some(State::Alive), "seed {seed}");
    }
    assert!(died >= 15, "the pause killed in {died} of 20 worlds only");
    assert_eq!(reported, 0, "deaths reported that were already refuted");
}

#[test]
fn three_second_pauses_are_refuted_quickly() {
    let (mut suspected, mut late) = (0, 0);
    for seed in 0..60 {
        let (mut world, hosts) = settled(seed, 32, &params(Profile::Lan, 40), Span::secs(5));
        world.pause(hosts[9]);
        world.run_for(Span::secs(3));
        suspected += events(&world, |e| matches!(e, Event::Suspected(_)));
        world.resume(hosts[9]);
        let id = world.id(hosts[9]);
        let alive = |w: &World| w.running().all(|(h, _)| w.sees(h, id) == Some(State::Alive)) && w.all_see(32);
        late += usize::from(world.run_until(Span::secs(1), alive).is_none());
        world.run_for(Span::secs(20));
        assert!(alive(&world), "not alive everywhere in the end");
        let wrong = events(&world, |e| matches!(e, Event::Failed(m) if m.id != id));
        assert_eq!(wrong, 0, "a node that was not paused was declared dead");
    }
    // All members should see the node as alive one probe period after the pause. Sometimes gossip reaches the last
    // member a little later.
    assert!(late <= 1, "not alive everywhere a probe period after, in {late} of 60 worlds");
    assert!(suspected > 300, "{suspected} suspicions: the pauses were not noticed");
}

#[test]
fn short_pauses_cause_no_deaths() {
    for seed in 0..20 {
        let (mut world, hosts) = settled(seed, 16, &params(Profile::Lan, 32), Span::secs(5));
        for host in &hosts[..10] {
            world.pause(*host);
            world.run_for(Span::millis(950));
            world.resume(*host);
            world.run_for(Span::secs(2));
        }
        assert_eq!(failures(&world), 0, "pause_to_forgive is 1 s under lan");
    }
}

#[test]
fn late_loops_accuse_nobody() {
    let mut lag = 0;
    for seed in 0..20 {
        // The socket of a paused node buffers nothing, so the node loses all answers that arrive during the pause.
        let mut world = World::with_bounds(seed, Bounds { inbox: 0, ..Bounds::default() });
        let hosts = cluster(&mut world, 8, &params(Profile::Lan, 16));
        world.run_for(Span::secs(5));
        for _ in 0..10 {
            let wait = Span::millis(2_000 + u64::from(world.rng().below(1_000)));
            world.run_for(wait);
            world.pause(hosts[0]);
            world.run_for(Span::millis(700));
            world.resume(hosts[0]);
        }
        world.run_for(Span::secs(1));
        let late = world.node(hosts[0]).expect("it runs").counters();
        assert_eq!(late.accusations, 0, "it accused others of its own lateness");
        lag += late.lag_extensions;
        assert_eq!(failures(&world), 0);
    }
    assert!(lag > 0, "its lag was never noticed");
}

#[test]
fn heavy_loss_causes_no_deaths() {
    let (mut world, hosts) = joined(34, 100, &params(Profile::Lan, 128));
    world.network.set_all(Link { loss_permille: 200, ..Link::default() });
    world.run_for(Span::secs(120));
    assert!(world.tally().lost > 5_000, "{:?}", world.tally());
    assert!(sum(&world, |c| c.second_pings) > 1_000 && sum(&world, |c| c.ping_requests) > 100);
    assert_eq!(failures(&world), 0, "false deaths; {} suspicions", sum(&world, |c| c.suspicions));
    assert!(hosts.iter().all(|h| world.up_at(*h) == 100));
}

/// If a member accuses another one and then dies itself, its accusation no longer counts (R19).
#[test]
fn accusations_lapse_with_their_accuser() {
    let (mut world, hosts) = settled(35, 8, &params(Profile::Lan, 16), Span::secs(5));
    let (accuser, subject) = (hosts[7], hosts[3]);
    // Pause a member, so that it cannot refute. Tell all others except the accuser that the accuser suspects this
    // member. Then the accuser dies.
    let number = own_incarnation(&world, subject);
    let lie = claim(&world, subject, number, State::Suspect, accuser);
    world.pause(subject);
    for host in [0, 1, 2, 4, 5, 6] {
        send_claims(&mut world, accuser, hosts[host], &[lie]);
    }
    world.run_for(Span::millis(5));
    let id = world.id(subject);
    assert_eq!(world.sees(hosts[0], id), Some(State::Suspect), "the accusation was not applied");
    world.crash(accuser, Death::Refusing);
    run_until_all_hold(&mut world, accuser, State::Dead, Span::secs(10));
    world.resume(subject);
    run_until_all_see(&mut world, 7, Span::secs(2));
    world.run_for(Span::secs(10));
    assert!(world.all_see(7));
    assert_eq!(events(&world, |e| matches!(e, Event::Failed(m) if m.id == id)), 0);
}

#[test]
fn one_accuser_cannot_kill() {
    let (mut world, hosts) = settled(36, 6, &params(Profile::Lan, 16), Span::secs(5));
    let (liar, subject) = (hosts[1], hosts[2]);
    let id = world.id(subject);
    for _ in 0..30 {
        let number = own_incarnation(&world, subject);
        let lie = claim(&world, subject, number, State::Suspect, liar);
        for host in [0, 3, 4, 5] {
            send_claims(&mut world, liar, hosts[host], &[lie]);
        }
        world.run_for(Span::millis(500));
    }
    assert!(world.node(subject).expect("it runs").counters().refutations > 10, "nothing was refuted");
    assert_eq!(events(&world, |e| matches!(e, Event::Failed(m) if m.id == id)), 0, "one accuser was enough");
    run_until_all_see(&mut world, 6, Span::secs(2));
}

/// Returns how many datagrams and how many bytes a node of an idle cluster sends per second.
fn quiet(n: usize) -> (f64, f64) {
    let (mut world, _) = settled(37, n, &params(Profile::Lan, n as u32 + 8), Span::secs(60));
    let before = world.tally();
    world.run_for(Span::secs(60));
    let after = world.tally();
    let per = |a: u64, b: u64| (a - b) as f64 / (60 * n) as f64;
    (per(after.sent, before.sent), per(after.bytes, before.bytes))
}

/// The traffic of an idle node does not grow with the cluster (R23).
#[test]
fn idle_traffic_is_independent_of_size() {
    for n in [3, 10, 100] {
        let (datagrams, bytes) = quiet(n);
        // One ping and its ack for the successor in each second, and in one of eight seconds for a random member.
        assert!(datagrams <= 2.27 && bytes <= 118.0, "n = {n}: {datagrams} datagrams, {bytes} bytes");
        assert!(datagrams > 1.9, "n = {n}: {datagrams} datagrams, nobody probes");
    }
}

#[test]
fn all_pairs_probe_each_other() {
    let mut world = World::new(38);
    let n = 20;
    cluster(&mut world, n, &params(Profile::Lan, 32));
    world.run_for(Span::secs(5));
    let pings = std::rc::Rc::new(std::cell::RefCell::new(BTreeMap::<(HostId, Option<HostId>), u32>::new()));
    let seen = std::rc::Rc::clone(&pings);
    world.meddle(Some(Box::new(move |p| {
        if p.has(Kind::Ping) {
            *seen.borrow_mut().entry((p.from, p.to)).or_default() += 1;
        }
        bruit_sim::Fate::Pass
    })));
    // In this time, each node goes through the list of all members about four times.
    let seconds = 4 * 8 * (n as u64 - 1);
    world.run_for(Span::secs(seconds));
    assert_eq!(pings.borrow().len(), n * (n - 1), "not every pair");
    for host in world.hosts() {
        let mut to_others: Vec<u32> =
            pings.borrow().iter().filter(|((from, _), _)| *from == host).map(|(_, n)| *n).collect();
        to_others.sort_unstable();
        let successor = to_others.pop().expect("it has pinged others");
        assert!(u64::from(successor) >= seconds && to_others.iter().all(|pings| *pings < 12), "{to_others:?}");
    }
}

/// A node that no ping reaches reports this after two checks in a row. An answer that arrives after the end of a check
/// must not make the node begin to count again.
#[test]
fn late_answers_do_not_hide_an_unreachable_address() {
    let (mut world, hosts) = joined(95, 5, &params(Profile::Lan, 8));
    let deaf = hosts[4];
    world.meddle(Some(Box::new(move |p| match p.to {
        Some(to) if to == deaf && p.has(Kind::Ping) => Fate::Drop,
        Some(to) if to == deaf && p.has(Kind::Nack) => Fate::Twice(Span::millis(100)),
        _ => Fate::Pass,
    })));
    world.run_for(Span::secs(30));
    assert!(sum(&world, |c| c.late_answers) > 0, "no answer came late");
    let reports = world.notices(deaf).filter(|(_, notice)| matches!(notice, Notice::Unreachable { .. }));
    assert!(reports.count() > 0, "the node has not noticed that no ping reaches it");
}
