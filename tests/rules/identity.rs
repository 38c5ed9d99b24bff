//! Tests that nodes keep members apart correctly when members restart, move to other addresses or send late datagrams.
//! See the rules R1 to R4, R6 and R7 in `CONTRIBUTING.md`.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use bruit::internals::PLAUSIBLE_LIVES;
use bruit::internals::wire::{Section, State};
use bruit::{DropReason, Incarnation, Instant, Name, NodeId, Notice, Profile, Span};
use bruit_sim::{Build, Death, Fate, HostId, Spec, World};

use crate::common::clusters::{cluster, join_one, joined, name, run_until_all_see, settled, start_all};
use crate::common::params::{params, tuned};
use crate::rules::support::{
    boot, claim, conflicts, events, failures, incarnation_at, own_incarnation, send_claims, send_profile, sum, table,
};

/// The longest time from a restart until all members see the new instance. It is two probe intervals, and does not
/// depend on any clock (R1).
const RESTART_WITHIN: Span = Span::secs(2);

fn restart_and_be_seen(world: &mut World, host: HostId, seed: HostId) {
    let n = world.hosts().count();
    world.crash(host, Death::Refusing);
    let seed = world.addr(seed);
    world.restart(host, None, &[seed]).expect("a good spec");
    run_until_all_see(world, n, RESTART_WITHIN);
}

/// A node returns quickly even in an old cluster, because its incarnation does not come from a clock (R1).
#[test]
fn restart_after_400_days_is_quick() {
    let mut world = World::new(1);
    // With long intervals, few events occur in the 400 days, so the simulation is quick. Only the age of the cluster
    // matters here.
    let params = tuned(Profile::Lan, 8, |c| {
        c.probe_interval = Duration::from_secs(3_600);
        c.revive_interval = Duration::from_secs(3_600);
    });
    let hosts = cluster(&mut world, 4, &params);
    world.run_for(Span::secs(400 * 86_400));
    assert!(sum(&world, |c| c.probes) > 4 * 9_000, "400 days of probes");
    restart_and_be_seen(&mut world, hosts[2], hosts[0]);
    assert_eq!(
        (own_incarnation(&world, hosts[2]), failures(&world), conflicts(&world)),
        (Incarnation::new(2, 0), 0, 0)
    );
}

/// A node can restart on a machine whose clock is years behind, because its incarnation does not come from a clock
/// (R1).
#[test]
fn clock_differences_have_no_effect() {
    let year = 365 * 86_400;
    let mut world = World::new(2);
    let params = params(Profile::Lan, 8);
    for (i, clock) in [0, 10 * year, 40 * year, 250 * year].into_iter().enumerate() {
        let spec = Spec { clock: Some(Span::secs(clock)), ..Spec::new(&name(i), params.clone()) };
        let seeds: Vec<_> = world.hosts().next().map(|h| world.addr(h)).into_iter().collect();
        world.start(&spec, &seeds).expect("a good spec");
    }
    run_until_all_see(&mut world, 4, Span::secs(2));
    let hosts: Vec<HostId> = world.hosts().collect();
    for host in &hosts[1..] {
        restart_and_be_seen(&mut world, *host, hosts[0]);
        assert_eq!(
            own_incarnation(&world, *host),
            Incarnation::new(2, 0),
            "the second generation, whatever the clock says"
        );
    }
    assert_eq!((failures(&world), conflicts(&world)), (0, 0));
}

/// Nodes ignore an incarnation that is far too high, because it must be corrupt. Otherwise no later instance could
/// exceed it, and the member's name would be unusable (R1).
#[test]
fn implausible_incarnations_are_refused() {
    for state in State::ALL {
        let (mut world, hosts) = joined(3, 4, &params(Profile::Lan, 8));
        let poison = Incarnation::from_u64(u64::MAX - 3);
        for to in [0, 2, 3] {
            let planted = claim(&world, hosts[1], poison, *state, hosts[0]);
            let from = hosts[if to == 0 { 2 } else { 0 }];
            send_claims(&mut world, from, hosts[to], &[planted]);
            send_profile(&mut world, from, hosts[to], planted);
            send_claims(&mut world, from, hosts[1], &[planted]);
        }
        world.run_for(Span::secs(2));
        assert!(sum(&world, |c| c.claims_implausible) >= 6, "{state:?}: the forged claims were not examined");
        assert!(world.all_see(4), "{state:?}");
        restart_and_be_seen(&mut world, hosts[1], hosts[0]);
        assert_eq!(own_incarnation(&world, hosts[1]).generation(), 2, "{state:?}");
    }
}

/// The operator learns which member has sent an impossible incarnation, and no other member hears of it.
#[test]
fn senders_of_implausible_incarnations_are_named() {
    let (mut world, hosts) = joined(3, 4, &params(Profile::Lan, 8));
    let [reader, subject, _, liar] = hosts[..] else { panic!("four hosts") };
    let planted = claim(&world, subject, Incarnation::new(2 + PLAUSIBLE_LIVES, 0), State::Dead, liar);
    for _ in 0..10 {
        send_claims(&mut world, liar, reader, &[planted]);
        send_profile(&mut world, liar, reader, planted);
        world.run_for(Span::secs(1));
    }
    let is_report = |notice: &Notice| matches!(notice, Notice::Implausible { .. });
    let reports = |host| world.notices(host).map(|(_, notice)| notice).filter(is_report).collect::<Vec<_>>();
    let (sender, name) = (world.id(liar), Name::new(world.name(liar)));
    let expected = Notice::Implausible { what: "incarnation", sender, name, at: world.addr(liar) };
    assert_eq!(reports(reader), [expected], "one report, although there were 20 datagrams");
    assert!(hosts[1..].iter().all(|host| reports(*host).is_empty()));
    assert_eq!((sum(&world, |c| c.claims_implausible), failures(&world)), (20, 0));
}

/// If a node hears of its own name with a higher incarnation, it takes an incarnation above that one (R1).
#[test]
fn plausible_incarnations_are_refuted() {
    let (mut world, hosts) = joined(4, 4, &params(Profile::Lan, 8));
    let high = Incarnation::new(1 + PLAUSIBLE_LIVES, 9);
    for (to, state) in [(0, State::Suspect), (2, State::Dead), (3, State::Alive)] {
        let planted = claim(&world, hosts[1], high, state, hosts[0]);
        send_profile(&mut world, hosts[if to == 0 { 2 } else { 0 }], hosts[to], planted);
    }
    world.run_for(Span::secs(10));
    assert!(own_incarnation(&world, hosts[1]) > high, "it has not refuted: {}", own_incarnation(&world, hosts[1]));
    assert!(world.all_see(4));
    restart_and_be_seen(&mut world, hosts[1], hosts[0]);
    assert_eq!(conflicts(&world), 0);
}

/// Incarnations are compared as plain numbers and never wrap around (R2).
#[test]
fn incarnations_have_a_total_order() {
    let ends = [0, 1, u64::from(u32::MAX), 1 << 32, u64::MAX / 2, u64::MAX / 2 + 1, u64::MAX - 1, u64::MAX];
    for (i, a) in ends.iter().enumerate() {
        for (j, b) in ends.iter().enumerate() {
            // A comparison by subtraction, as for TCP sequence numbers, would put u64::MAX just before 0.
            assert_eq!(Incarnation::from_u64(*a).cmp(&Incarnation::from_u64(*b)), i.cmp(&j), "{a} and {b}");
        }
    }
}

/// If the announcement that a node leaves arrives after the node's restart, it does not remove the new instance (R3).
#[test]
fn late_leaves_spare_the_next_generation() {
    let (mut world, hosts) = joined(5, 5, &params(Profile::Lan, 8));
    let leaver = hosts[4];
    let id = world.id(leaver);
    world.meddle(Some(Box::new(move |p| {
        let about_it = |s: Section<'_>| {
            let Section::Claims(claims) = s else {
                return matches!(s, Section::Leave(_));
            };
            claims.iter().filter_map(|c| c.get()).any(|c| c.subject == id)
        };
        let says_left = p.sections().is_some_and(|mut sections| sections.any(about_it));
        if says_left { Fate::Copy } else { Fate::Pass }
    })));
    world.leave(leaver).expect("it runs");
    world.run_for(Span::secs(1));
    world.meddle(None);
    assert!(world.hosts().take(4).all(|h| world.sees(h, id) == Some(State::Left)));
    let seed = world.addr(hosts[0]);
    world.restart(leaver, None, &[seed]).expect("a good spec");
    run_until_all_see(&mut world, 5, RESTART_WITHIN);
    let generation = own_incarnation(&world, leaver).generation();
    assert!(world.release() >= 4, "the leave was not caught");
    for _ in 0..200 {
        world.run_for(Span::millis(10));
        assert!(world.all_see(5), "a leave of an earlier generation was applied");
    }
    let late = sum(&world, |c| c.dropped(DropReason::SenderOtherLife) + c.dropped(DropReason::UnknownSender));
    assert!(late > 0, "the late leaves were not dropped as datagrams of another generation");
    assert_eq!((own_incarnation(&world, leaver).generation(), conflicts(&world)), (generation, 0));
}

/// If other members make a false claim about a node, the node refutes it. The claim never changes the node's own record
/// in another way (R4).
#[test]
fn claims_only_make_the_subject_refute() {
    let (mut world, hosts) = joined(7, 3, &params(Profile::Lan, 8));
    let (me, other) = (hosts[1], hosts[2]);
    let (addr, start) = (world.addr(me), boot(&world, me));
    for state in State::ALL {
        for ahead in [0_u32, 1, 7] {
            let own = own_incarnation(&world, me);
            let said = Incarnation::new(own.generation(), own.refutation() + ahead);
            let planted = claim(&world, me, said, *state, other);
            send_claims(&mut world, other, me, &[planted]);
            world.run_for(Span::secs(3));
            let mine = world.node(me).expect("it runs").me();
            let what = format!("{} at {said}", state.name());
            assert_eq!((mine.state, mine.addr, mine.boot), (State::Alive, addr, start), "{what}");
            assert!(mine.incarnation >= own, "{what}: its incarnation fell");
            let harmless = *state == State::Alive && ahead == 0;
            assert!(harmless || mine.incarnation > said, "{what}: not refuted, still {}", mine.incarnation);
            assert!(world.all_see(3), "{what}");
        }
    }
    assert!(world.node(me).expect("it runs").counters().refutations >= 9);
}

/// Lets a fourth node join, and crashes it after it has sent or received `step` datagrams. Returns `None` if the node
/// had become a member by then.
fn killed_at(step: u32, seed: u64) -> Option<(World, HostId)> {
    let params = params(Profile::Lan, 8);
    let (mut world, _) = settled(seed, 3, &params, Span::secs(2));
    let steps = Rc::new(Cell::new(0));
    let seen = Rc::clone(&steps);
    world.meddle(Some(Box::new(move |p| {
        let joiner = |host: HostId| host.index() == 3;
        if joiner(p.from) || p.to.is_some_and(joiner) {
            seen.set(seen.get() + 1);
        }
        Fate::Pass
    })));
    let joiner = join_one(&mut world, "joiner", &params);
    while steps.get() < step {
        world.step();
        if world.all_see(4) {
            return None;
        }
    }
    world.meddle(None);
    world.crash(joiner, Death::Refusing);
    Some((world, joiner))
}

/// A node that crashed while it was joining can join again, at the same address or at another one. Members are
/// identified by their names, not by their addresses (R6).
#[test]
fn interrupted_joins_can_be_repeated() {
    let mut steps = 0;
    for other in [None, Some(([10, 9, 9, 9], 4_100).into())] {
        for wait in [Span::ZERO, Span::millis(300), Span::secs(20)] {
            for step in 1.. {
                let Some((mut world, joiner)) = killed_at(step, 8) else {
                    break;
                };
                steps += 1;
                world.run_for(wait);
                let seed = world.addr(world.hosts().next().expect("hosts"));
                world.restart(joiner, other, &[seed]).expect("a good spec");
                run_until_all_see(&mut world, 4, RESTART_WITHIN);
                world.run_for(Span::secs(20));
                assert!(world.all_see(4), "step {step}, {other:?}, after {wait:?}");
                assert_eq!((conflicts(&world), failures(&world) <= 3), (0, true), "step {step}, {other:?}, {wait:?}");
                let (id, addr) = (world.id(joiner), world.addr(joiner));
                assert!(world.running().all(|(_, node)| node.member(id).is_some_and(|m| m.addr == addr)));
            }
        }
    }
    assert!(steps >= 6 * 5, "joining took {steps} steps in six runs, too few to have been looked at");
}

/// Two nodes can swap their addresses, because members are identified by their names (R6).
#[test]
fn nodes_can_swap_addresses() {
    for (seed, quick) in [(9, true), (10, false)] {
        let (mut world, hosts) = joined(seed, 5, &params(Profile::Lan, 8));
        let (a, b) = (hosts[2], hosts[4]);
        let (at_a, at_b, first) = (world.addr(a), world.addr(b), world.addr(hosts[0]));
        world.crash(a, Death::Refusing);
        world.crash(b, Death::Refusing);
        if !quick {
            world.run_for(Span::secs(30));
        }
        world.restart(a, Some(at_b), &[first]).expect("a good spec");
        world.restart(b, Some(at_a), &[first]).expect("a good spec");
        run_until_all_see(&mut world, 5, RESTART_WITHIN + RESTART_WITHIN);
        world.run_for(Span::secs(20));
        assert!(world.all_see(5), "quick: {quick}");
        assert_eq!(conflicts(&world), 0, "quick: {quick}");
        for host in world.hosts() {
            for (of, addr) in [(a, at_b), (b, at_a)] {
                let seen = world.node(host).and_then(|node| node.member(world.id(of)).map(|m| m.addr));
                assert_eq!(seen, Some(addr), "{} sees {}", world.name(host), world.name(of));
            }
        }
    }
}

fn start_in(world: &mut World, cluster: &str, n: usize) -> Vec<HostId> {
    let params = params(Profile::Lan, 64);
    let spec = |i| Spec { cluster: cluster.to_owned(), ..Spec::new(&format!("{cluster}{i}"), params.clone()) };
    start_all(world, Build::default(), (0..n).map(spec))
}

/// Two clusters never mix, even if their nodes swap addresses: a node ignores datagrams of another cluster (R7).
#[test]
fn clusters_swapping_addresses_never_mix() {
    let mut world = World::new(11);
    let (red, blue) = (start_in(&mut world, "red", 20), start_in(&mut world, "blue", 20));
    run_until_all_see(&mut world, 20, Span::secs(10));
    let swapped: Vec<(HostId, HostId)> = vec![(red[3], blue[7]), (red[11], blue[19])];
    let at: Vec<_> = swapped.iter().map(|(r, b)| (world.addr(*r), world.addr(*b))).collect();
    for (r, b) in &swapped {
        world.crash(*r, Death::Refusing);
        world.crash(*b, Death::Refusing);
    }
    for ((r, b), (red_addr, blue_addr)) in swapped.iter().zip(at) {
        // Each node has two seeds: one of its own cluster and, by mistake, one of the other cluster.
        let seeds = [world.addr(blue[0]), world.addr(red[0])];
        world.restart(*r, Some(blue_addr), &seeds).expect("a good spec");
        world.restart(*b, Some(red_addr), &seeds).expect("a good spec");
    }
    run_until_all_see(&mut world, 20, Span::secs(10));
    world.run_for(Span::secs(60));
    assert!(sum(&world, |c| c.dropped(DropReason::WrongCluster)) > 0, "no datagram reached the other cluster");
    assert!(world.all_see(20));
    let mut entries = BTreeSet::new();
    for (host, node) in world.running() {
        let mine = &world.name(host)[..3];
        let foreign: Vec<_> = node.members().filter(|m| !m.name.starts_with(mine)).map(|m| m.name).collect();
        assert!(foreign.is_empty(), "{} holds {foreign:?}", world.name(host));
        entries.extend(node.members().map(|m| m.name.to_owned()));
    }
    assert_eq!(entries.len(), 40);
}

#[test]
fn longest_running_process_keeps_the_name() {
    let params = params(Profile::Lan, 16);
    let (mut world, hosts) = settled(12, 6, &params, Span::secs(5));
    let older = hosts[3];
    let before = table(&world, hosts[0]);
    let twin = join_one(&mut world, &name(3), &params);
    world.run_for(Span::secs(10));
    for host in [older, twin] {
        let other = if host == older { twin } else { older };
        let (our, their) = (world.addr(host), world.addr(other));
        let told = world.events(host).any(|(_, e)| {
            matches!(e, bruit::Event::NameConflict { ours, theirs, kept, .. }
                if ours == our && theirs == their && kept == (host == older))
        });
        assert!(told, "{} was not told of the conflict with both addresses", host.index());
    }
    assert_eq!(table(&world, hosts[0]), before, "the tables of others changed");
    assert_eq!(failures(&world), 0);
}

/// Late datagrams for an earlier instance of a node do not harm the present one, even after several quick restarts
/// (R3).
#[test]
fn quick_restarts_replace_the_old_generation() {
    let (mut world, hosts) = joined(13, 8, &params(Profile::Lan, 16));
    let id: NodeId = world.id(hosts[5]);
    for generation in 2..6 {
        restart_and_be_seen(&mut world, hosts[5], hosts[0]);
        world.run_for(Span::millis(300));
        let start = boot(&world, hosts[5]);
        for (host, node) in world.running() {
            assert_eq!(node.member(id).map(|m| m.boot), Some(start), "life {generation} at {}", world.name(host));
            assert_eq!(incarnation_at(&world, host, id).map(Incarnation::generation), Some(generation));
        }
    }
    assert_eq!((conflicts(&world), failures(&world)), (0, 0));
    assert!(world.now() > Instant::ZERO && events(&world, |e| matches!(e, bruit::Event::Up(_))) > 8 * 4);
}
