//! Tests the modes in which nodes exchange changes of the replicated state (Demers et al., PODC 1987 §1.3): nodes push
//! changes, pull them, or do both. The tests check what each mode sends without a request, and that nodes with
//! different modes converge.

use bruit::internals::wire::Section;
use bruit::{Class, Config, Limits, Mode, Profile, Span, Write};
use bruit_histories::check::disquiet;
use bruit_sim::{HostId, Observer, Passing, Spec, World};

use super::support::{durable, own, removed};
use crate::common::clusters::{busy, formed, short_link};
use crate::common::params::params_with;

/// Counts what each member sends about the replicated state.
#[derive(Default)]
struct Said {
    /// For each member, the number of pages with keys and values that it has sent in datagrams without an ack.
    unasked: Vec<u64>,
    /// For each member, the number of pages with keys and values that it has sent together with an ack.
    with_acks: Vec<u64>,
    wants: Vec<u64>,
    datagrams: u64,
}

impl Observer for Said {
    fn sent(&mut self, passing: &Passing<'_>) {
        let from = passing.from.index();
        let longest = self.wants.len().max(from + 1);
        for said in [&mut self.unasked, &mut self.with_acks, &mut self.wants] {
            said.resize(longest, 0);
        }
        self.datagrams += 1;
        let sections: Vec<_> = passing.sections().into_iter().flatten().collect();
        let answers = sections.iter().any(|section| matches!(section, Section::Ack(_)));
        for section in sections {
            match section {
                Section::StatePage(_) if answers => self.with_acks[from] += 1,
                Section::StatePage(_) => self.unasked[from] += 1,
                Section::StateWants(_) => self.wants[from] += 1,
                _ => {}
            }
        }
    }
}

type Cluster = World<Said>;

/// Returns a running cluster. The members get the modes in turn: the first member has the first mode, and so on.
fn with_modes(seed: u64, nodes: u32, modes: &[Mode], profile: Profile) -> (Cluster, Vec<HostId>) {
    let limits = Limits::for_members(nodes + 8);
    let specs: Vec<Spec> = (0..nodes)
        .zip(modes.iter().cycle())
        .map(|(n, mode)| {
            let config = Config { state_mode: *mode, ..Config::new(profile) };
            Spec::new(&format!("n{n}"), params_with(&config, &limits))
        })
        .collect();
    formed(seed, busy(nodes), short_link(0), &specs)
}

fn roots(world: &Cluster, hosts: &[HostId]) -> Vec<u64> {
    hosts.iter().map(|host| world.node(*host).expect("it runs").state_root()).collect()
}

#[test]
fn an_old_log_is_told_from_one_sixteen_generations_later() {
    for mode in Mode::ALL {
        let (mut world, hosts) = with_modes(1, 3, &[mode], Profile::Lan);
        let (owner, away) = (hosts[0], hosts[2]);
        world.write(owner, durable("removed", "x")).expect("taken");
        world.write(owner, durable("kept", "x")).expect("taken");
        world.run_for(Span::secs(10));
        world.network.partition(&[&[away]]);
        world.write(owner, removed("removed")).expect("taken");
        for nth in 0..16 {
            world.run_for(Span::secs(3));
            world.set_tags(owner, &[("version", &nth.to_string())]).expect("a short tag");
        }
        for _ in 0..8 {
            world.write(owner, durable("kept", "y")).expect("taken");
        }
        world.run_for(Span::secs(60));
        world.network.heal();
        world.run_for(Span::secs(120));
        assert!(roots(&world, &hosts).windows(2).all(|pair| pair[0] == pair[1]), "{mode:?}");
        assert!(hosts.iter().all(|host| count(&world, *host) == 1), "{mode:?}");
    }
}

#[test]
fn more_generations_than_a_listing_holds_are_repaired() {
    const GENERATIONS: usize = 900;
    for mode in Mode::ALL {
        let (mut world, hosts) = with_modes(1, 2, &[mode], Profile::Local);
        let write_apart = |world: &mut Cluster, generations: std::ops::Range<usize>, wait| {
            world.network.partition(&[&[hosts[1]]]);
            for nth in generations.clone() {
                world.set_tags(hosts[0], &[("version", &nth.to_string())]).expect("a short tag");
                world.write(hosts[0], durable(&format!("key{nth}"), "x")).expect("taken");
                world.run_for(Span::millis(50));
            }
            world.run_for(Span::secs(10));
            world.network.heal();
            world.run_for(wait);
            assert!(converged(world, &hosts, generations.end), "{mode:?} {generations:?}: {}", count(world, hosts[1]));
        };
        write_apart(&mut world, 0..GENERATIONS, Span::secs(600));
        write_apart(&mut world, GENERATIONS..GENERATIONS + 1, Span::secs(20));
    }
}

fn count(world: &Cluster, host: HostId) -> usize {
    let now = bruit::Instant::ZERO + world.clock(host);
    let node = world.node(host).expect("it runs");
    let mut next = node.next_state_from(now, 0);
    let mut count = 0;
    while let Some((slot, _)) = next {
        count += 1;
        next = node.next_state_from(now, slot + 1);
    }
    count
}

/// Returns whether all hosts hold `keys` keys and have the same state fingerprint.
fn converged(world: &Cluster, hosts: &[HostId], keys: usize) -> bool {
    let roots = roots(world, hosts);
    roots.iter().all(|root| *root == roots[0]) && hosts.iter().all(|host| count(world, *host) == keys)
}

#[test]
fn any_two_modes_converge() {
    for (one, other) in Mode::ALL.into_iter().flat_map(|one| Mode::ALL.map(|other| (one, other))) {
        let (mut world, hosts) = with_modes(1, 2, &[one, other], Profile::Local);
        // Cut the link until gossip rounds no longer send these writes. The members must then find the difference by
        // comparing their states.
        world.network.cut_both(hosts[0], hosts[1]);
        for (nth, host) in hosts.iter().enumerate() {
            (0..=nth).for_each(|key| world.write(*host, own(&format!("key{key}"), "v")).expect("taken"));
        }
        world.run_for(Span::secs(1));
        world.network.heal();
        let healed = world.run_until(Span::secs(60), |w| converged(w, &hosts, 3));
        assert!(healed.is_some(), "{one:?} and {other:?}: {:?}", roots(&world, &hosts));
    }
}

#[test]
fn mixed_halves_converge_after_a_partition() {
    for (one, other) in Mode::ALL.into_iter().flat_map(|one| Mode::ALL.map(|other| (one, other))) {
        let (mut world, hosts) = with_modes(2, 12, &[one, other], Profile::Local);
        let (a, b): (Vec<_>, Vec<_>) = hosts.iter().partition(|host| host.index() % 2 == 0);
        world.network.partition(&[&a, &b]);
        hosts.iter().for_each(|host| world.write(*host, own("key", "v")).expect("taken"));
        world.run_for(Span::secs(20));
        assert!(!converged(&world, &hosts, 12));
        world.network.heal();
        let healed = world.run_until(Span::secs(120), |w| converged(w, &hosts, 12) && disquiet(w).is_empty());
        assert!(healed.is_some(), "{one:?} and {other:?}");
    }
}

#[test]
fn one_outlier_converges_with_any_mode() {
    // The first member differs from all others, which agree with each other. So only comparisons with the first member
    // find a difference.
    for (one, others) in Mode::ALL.into_iter().flat_map(|one| Mode::ALL.map(|other| (one, other))) {
        let (mut modes, nodes) = (vec![one], 40);
        modes.resize(nodes as usize, others);
        let (mut world, hosts) = with_modes(7, nodes, &modes, Profile::Lan);
        world.network.partition(&[&hosts[..1]]);
        world.write(hosts[0], own("mine", "v")).expect("taken");
        world.write(hosts[1], own("theirs", "v")).expect("taken");
        let told = world.run_until(Span::secs(30), |w| converged(w, &hosts[1..], 1));
        assert!(told.is_some(), "{others:?} among themselves");
        world.network.heal();
        let healed = world.run_until(Span::secs(60), |w| converged(w, &hosts, 2));
        assert!(healed.is_some(), "{one:?} among {others:?}: {}", count(&world, hosts[0]));
    }
}

#[test]
fn pull_sends_state_only_in_acks() {
    let (mut world, hosts) = with_modes(3, 30, &[Mode::Pull], Profile::Lan);
    for host in &hosts {
        let urgent = Write { class: Class::Urgent, ..own("urgent", "v") };
        world.write(*host, urgent).expect("taken");
    }
    // The writes are so new that they are not part of the fingerprints yet. Until they are, a member receives them only
    // in the ack to its own ping.
    world.run_for(Span::millis(400));
    let said = &world.observer;
    assert_eq!(said.unasked.iter().chain(&said.wants).sum::<u64>(), 0);
    assert!(said.with_acks.iter().sum::<u64>() > 0);
    let all = world.run_until(Span::secs(20), |w| converged(w, &hosts, 30));
    assert!(all.is_some());
    // Members whose fingerprints differed have asked each other for changes. Once all members agree, they must stop
    // asking.
    let asks =
        |w: &Cluster| hosts.iter().map(|host| w.node(*host).expect("it runs").counters().state_asks).sum::<u64>();
    let asked = asks(&world);
    assert!(asked > 0);
    world.run_for(Span::secs(10));
    let settled = asks(&world);
    world.run_for(Span::secs(30));
    assert_eq!(asks(&world), settled);
}

#[test]
fn push_needs_no_requests() {
    let (mut world, hosts) = with_modes(4, 20, &[Mode::Push, Mode::PushPull], Profile::Lan);
    let (away, rest) = hosts.split_at(1);
    world.network.partition(&[away, rest]);
    world.write(hosts[3], own("key", "v")).expect("taken");
    world.run_for(Span::millis(1_500));
    world.network.heal();
    assert!(world.run_until(Span::secs(30), |w| converged(w, &hosts, 1)).is_some());
    assert_eq!(world.observer.wants[away[0].index()], 0);
    let asks = hosts.iter().map(|host| world.node(*host).expect("it runs").counters().state_asks);
    assert_eq!(asks.sum::<u64>(), 0, "members that push request nothing");
}

#[test]
fn converged_members_send_no_state() {
    let quiet = |modes: &[Mode]| {
        let (mut world, hosts) = with_modes(5, 12, modes, Profile::Lan);
        world.write(hosts[0], own("key", "v")).expect("taken");
        world.run_for(Span::secs(60));
        assert!(converged(&world, &hosts, 1));
        let before = world.observer.datagrams;
        world.run_for(Span::secs(60));
        world.observer.datagrams - before
    };
    // A member of a quiet cluster sends nothing but pings and acks: 2.25 of them in a second on average.
    for modes in [[Mode::Pull, Mode::Pull], [Mode::Push, Mode::Push], [Mode::Push, Mode::Pull]] {
        let datagrams = quiet(&modes);
        assert!(datagrams <= 12 * 60 * 23 / 10, "{modes:?}: {datagrams}");
    }
}

#[test]
fn state_request_acks_are_not_late() {
    let (mut world, hosts) = with_modes(6, 50, &[Mode::Pull], Profile::Lan);
    world.write(hosts[0], own("key", "v")).expect("taken");
    let asked = world.run_until(Span::secs(20), |w| {
        hosts.iter().any(|host| w.node(*host).expect("it runs").counters().state_asks > 0)
    });
    assert!(asked.is_some());
    assert!(world.run_until(Span::secs(20), |w| converged(w, &hosts, 1)).is_some());
    let late = hosts.iter().map(|host| world.node(*host).expect("it runs").counters().late_answers);
    assert_eq!(late.sum::<u64>(), 0);
}
