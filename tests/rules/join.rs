//! Tests how nodes join: with late answers, with dead seeds, and when all nodes start at the same time. Also tests when
//! a new member becomes visible. See the rules R5, R11 and R30 in `CONTRIBUTING.md`.

use std::cell::Cell;
use std::net::SocketAddr;
use std::rc::Rc;

use bruit::wire::Kind;
use bruit::{BootId, Event, Input, Instant, Node, Phase, Profile, Span};
use bruit_sim::{Death, Fate, HostId, Link, Spec, World};

use crate::common::clusters::{join_one, joined, name, run_until_all_see, settled};
use crate::common::params::{identity, params};
use crate::rules::support::{conflicts, events, failures, sum, table};

/// The longest time that a join may take if no datagram is lost and one seed answers. A join needs only a few round
/// trips.
const JOINED_WITHIN: Span = Span::secs(1);

/// Lets a fourth node join a cluster of three, and disturbs one answer to it: the `nth` one of the kind `kind`. `fate`
/// says whether this answer is lost or held back. An answer that is held back arrives after `hold`. With `restart`, the
/// joining node crashes and restarts before that.
///
/// Returns the final member tables of all nodes, and whether an answer was held back.
fn with_a_late_answer(kind: Kind, nth: u32, fate: Fate, hold: Span, restart: bool) -> (Vec<Vec<String>>, bool) {
    let params = params(Profile::Lan, 8);
    let (mut world, _) = settled(21, 3, &params, Span::secs(2));
    let count = Cell::new(0);
    let joins: fn(HostId) -> bool = |host| host.index() == 3;
    world.meddle(Some(Box::new(move |p| {
        if !p.to.is_some_and(joins) || !p.has(kind) {
            return Fate::Pass;
        }
        count.set(count.get() + 1);
        if count.get() == nth { fate } else { Fate::Pass }
    })));
    let joiner = join_one(&mut world, "joiner", &params);
    if restart {
        world.run_for(Span::millis(20));
        world.crash(joiner, Death::Silent);
        let seed = world.addr(world.hosts().next().expect("hosts"));
        world.restart(joiner, None, &[seed]).expect("a good spec");
    }
    world.run_for(hold);
    let held = world.held() > 0;
    world.meddle(None);
    world.release();
    run_until_all_see(&mut world, 4, Span::secs(20));
    world.run_for(Span::secs(10));
    assert!(world.all_see(4), "{kind:?} {nth} held {hold:?}");
    assert_eq!((conflicts(&world), failures(&world)), (0, 0), "{kind:?} {nth} held {hold:?}");
    (world.hosts().map(|h| table(&world, h)).collect(), held)
}

/// A late answer to a joining node has the same effect as a lost one: it does not complete a step of the join (R5).
#[test]
fn late_answers_act_like_lost_ones() {
    // The time between two hellos of a joining node.
    let round = Span::millis(100);
    let mut held = 0;
    for restart in [false, true] {
        for kind in [Kind::Cookie, Kind::Page, Kind::Whois] {
            for nth in 1..=3 {
                for rounds in [1, 10, 1_000] {
                    let hold = round * rounds;
                    let (expected, _) = with_a_late_answer(kind, nth, Fate::Drop, hold, restart);
                    let (tables, was_held) = with_a_late_answer(kind, nth, Fate::Hold, hold, restart);
                    held += u32::from(was_held);
                    assert_eq!(tables, expected, "{kind:?} {nth} held {rounds} rounds, restart: {restart}");
                }
            }
        }
    }
    assert!(held >= 12, "only {held} answers could be held");
}

/// No other node sees a joining node until its join is complete (R30).
#[test]
fn joiners_are_invisible_until_complete() {
    let params = params(Profile::Lan, 64);
    let (mut world, _) = joined(22, 30, &params);
    // Two of three pages of the member list are lost, so that the join takes a while.
    let n = Cell::new(0);
    world.meddle(Some(Box::new(move |p| {
        n.set(n.get() + u32::from(p.has(Kind::Page)));
        if p.has(Kind::Page) && !n.get().is_multiple_of(3) { Fate::Drop } else { Fate::Pass }
    })));
    let joiner = join_one(&mut world, "joiner", &params);
    let id = world.id(joiner);
    let mut waited = 0;
    while world.node(joiner).expect("it runs").phase() == Phase::Joining {
        let seen = world.running().any(|(host, node)| host != joiner && node.member(id).is_some());
        assert!(!seen, "the joiner is visible while it joins");
        waited += 1;
        assert!(world.step() && waited < 100_000, "never joined");
    }
    assert!(world.tally().meddled > 0 && waited > 10);
    assert_eq!(world.up_at(joiner), 31, "it holds all members when it is one");
    run_until_all_see(&mut world, 31, JOINED_WITHIN);
}

/// When a node first shows a member to its program, it knows the member's address, zone and tags (R11).
#[test]
fn visible_members_have_complete_profiles() {
    let mut world = World::new(23);
    world.network.set_all(Link { loss_permille: 200, ..Link::default() });
    let params = params(Profile::Lan, 32);
    let mut first = None;
    for i in 0..16 {
        let spec = Spec {
            zone: format!("zone{i}"),
            tags: vec![("port".to_owned(), format!("{i}")), ("role".to_owned(), "storage".to_owned())],
            ..Spec::new(&name(i), params.clone())
        };
        let seeds: Vec<SocketAddr> = first.into_iter().collect();
        let host = world.start(&spec, &seeds).expect("a good spec");
        first = first.or(Some(world.addr(host)));
    }
    let whole = |w: &World| {
        w.running().all(|(_, node)| {
            node.members().all(|m| {
                let i = m.name[1..].parse::<usize>().ok();
                i.is_some_and(|i| m.zone == format!("zone{i}") && m.tags().count() == 2)
            })
        })
    };
    for _ in 0..2_000 {
        world.run_for(Span::millis(5));
        assert!(whole(&world), "a member without its profile");
    }
    assert!(world.tally().lost > 100);
    run_until_all_see(&mut world, 16, Span::secs(30));
}

#[test]
fn one_live_seed_is_enough() {
    let dead: Vec<SocketAddr> = (1..=4).map(|i| ([10, 8, 0, i], 4_100).into()).collect();
    for at in 0..=dead.len() {
        let params = params(Profile::Lan, 8);
        let (mut world, hosts) = joined(24, 2, &params);
        let mut seeds = dead.clone();
        seeds.insert(at, world.addr(hosts[1]));
        world.start(&Spec::new("joiner", params.clone()), &seeds).expect("a good spec");
        run_until_all_see(&mut world, 3, JOINED_WITHIN);
        assert!(world.tally().nowhere > 0, "the dead seeds were not asked");
    }
}

#[test]
fn nodes_with_seeds_never_found_clusters() {
    let mut world = World::new(25);
    let params = params(Profile::Local, 8);
    let nobody: SocketAddr = ([10, 8, 0, 1], 4_100).into();
    let lonely = world.start(&Spec::new("lonely", params.clone()), &[nobody]).expect("a good spec");
    world.run_for(Span::secs(3_600));
    assert_eq!(world.node(lonely).map(|n| n.phase()), Some(Phase::Joining));
    assert!(sum(&world, |c| c.sent(Kind::Hello)) > 10, "it stopped sending hellos");
    assert!(sum(&world, |c| c.sent(Kind::Hello)) < 3_600 * 2, "the interval between hellos does not grow");
    world.start(&Spec { addr: Some(nobody), ..Spec::new("late", params) }, &[]).expect("a good spec");
    run_until_all_see(&mut world, 2, Span::secs(10));
}

/// Returns into how many clusters the running nodes are divided. Two nodes are in the same cluster if they see the same
/// members as up.
fn clusters(world: &World) -> usize {
    let mut sets: Vec<Vec<u64>> = world
        .running()
        .map(|(_, node)| {
            let mut ids: Vec<u64> = node.members().filter(|m| m.state.is_up()).map(|m| m.id.as_u64()).collect();
            ids.sort_unstable();
            ids
        })
        .collect();
    sets.sort();
    sets.dedup();
    sets.len()
}

#[test]
fn cold_start_forms_one_cluster() {
    for (seed, n) in (0..20).map(|s| (s, 2 + (s as usize) % 9)) {
        let mut world = World::new(seed);
        world.network.set_all(Link { loss_permille: 50, ..Link::default() });
        let params = params(Profile::Lan, 16);
        let addrs: Vec<SocketAddr> = (1..=n as u8).map(|i| ([10, 0, 0, i], 4_100).into()).collect();
        for i in 0..n {
            let others: Vec<SocketAddr> = addrs.iter().copied().filter(|a| *a != addrs[i]).collect();
            world.start(&Spec::new(&name(i), params.clone()), &others).expect("a good spec");
            let pause = Span::millis(u64::from(world.rng().below(300)));
            world.run_for(pause);
        }
        run_until_all_see(&mut world, n, Span::secs(15));
        assert_eq!(clusters(&world), 1, "{n} nodes");
        assert_eq!(failures(&world), 0, "{n} nodes");
    }
}

#[test]
fn cold_start_tolerates_absent_nodes() {
    for seed in 30..40 {
        let mut world = World::new(seed);
        let params = params(Profile::Lan, 16);
        let addrs: Vec<SocketAddr> = (1..=7_u8).map(|i| ([10, 0, 0, i], 4_100).into()).collect();
        for i in 0..4 {
            let others: Vec<SocketAddr> = addrs.iter().copied().filter(|a| *a != addrs[i]).collect();
            world.start(&Spec::new(&name(i), params.clone()), &others).expect("a good spec");
        }
        run_until_all_see(&mut world, 4, Span::secs(15));
        assert_eq!(clusters(&world), 1);
    }
}

#[test]
fn unverified_addresses_get_no_amplification() {
    let params = params(Profile::Lan, 64);
    let (mut world, hosts) = joined(26, 20, &params);
    let (asked, answered) = (Rc::new(Cell::new(0)), Rc::new(Cell::new(0)));
    let (a, b) = (Rc::clone(&asked), Rc::clone(&answered));
    world.meddle(Some(Box::new(move |p| {
        let joins = |host: HostId| host.index() == 20;
        if joins(p.from) {
            a.set(a.get() + p.bytes.len());
        }
        if p.to.is_some_and(joins) {
            b.set(b.get() + p.bytes.len());
            return Fate::Drop;
        }
        Fate::Pass
    })));
    let deaf = join_one(&mut world, "deaf", &params);
    world.run_for(Span::secs(60));
    assert!(answered.get() > 0, "nobody answered");
    assert!(answered.get() <= asked.get(), "{} bytes for {}", answered.get(), asked.get());
    assert_eq!(world.node(deaf).map(|n| n.phase()), Some(Phase::Joining));
    assert!(hosts.iter().all(|h| world.up_at(*h) == 20));
    assert_eq!(events(&world, |e| matches!(e, Event::Suspected(_))), 0);
}

/// Starts a node at the time zero. It joins through a seed that never answers.
fn with_a_silent_seed() -> Node {
    let identity = identity("a", "joining", ([127, 0, 0, 1], 9).into(), BootId::from_u64(1));
    let mut node = Node::new(params(Profile::Lan, 4), &identity, 1, Instant::ZERO).expect("a good identity");
    node.handle_input(Instant::ZERO, Input::Join(&[([127, 0, 0, 1], 10).into()])).expect("the first join");
    node
}

/// Runs the timers of a node that are due until a certain time. Returns the phase in which the node is then.
fn run(node: &mut Node, until: Instant) -> Phase {
    while let Some(at) = node.poll_timeout().filter(|at| *at <= until) {
        node.handle_input(at, Input::Tick).expect("time is never refused");
        while node.poll_transmit(at, &mut [0; 2_048]).is_some() {}
    }
    node.phase()
}

/// A timer that is due in the past would seem to fire late. The node would take that for a pause of its process.
#[test]
fn forgetting_silent_seeds_arms_no_timer_for_the_past() {
    let mut node = with_a_silent_seed();
    run(&mut node, Instant::ZERO + Span::secs(60));
    let next = node.poll_timeout().expect("a joining node sends hellos");
    // The node has done nothing for some seconds when it is told to forget the seed.
    let now = next - Span::millis(1);
    node.forget_silent_seeds(now);
    assert!(node.poll_timeout() >= Some(now), "{:?} is before {now:?}", node.poll_timeout());
}

#[test]
fn forgetting_silent_seeds_founds_a_cluster() {
    let at = |s| Instant::ZERO + Span::secs(s);
    let mut node = with_a_silent_seed();
    node.forget_silent_seeds(at(1));
    assert_eq!(run(&mut node, at(60)), Phase::Joining, "the seed had too little time to answer");
    node.forget_silent_seeds(at(60));
    assert_eq!(run(&mut node, at(61)), Phase::Joined);
}

#[test]
#[should_panic = "the buffer for poll_transmit has 1024 bytes"]
fn a_short_buffer_is_a_mistake_of_the_program() {
    let (addr, boot) = (([10, 0, 0, 1], 4100).into(), bruit::BootId::from_u64(1));
    let identity =
        bruit::Identity { name: "a".parse().expect("a name"), cluster: "c", addr, boot, zone: "", tags: &[] };
    let now = bruit::Instant::ZERO;
    let mut node = bruit::Node::new(params(Profile::Lan, 8), &identity, 1, now).expect("a good identity");
    let _ = node.poll_transmit(now, &mut [0; 1_024]);
}
