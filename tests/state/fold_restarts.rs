//! Tests processes that end during a fold, while chosen datagrams are lost.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

use bruit::Span;
use bruit::internals::wire::{Kind, Section};
use bruit_sim::{Death, Fate, HostId, Passing};

use super::folds::{add, add_and_restart, checkpoints, dropped, heal, restart, small_stores};
use super::shared::{all_see, seen};
use super::support::Cluster;

const FOLD_REQUEST: u8 = 74;
const FOLD_VOTE: u8 = 75;
/// The time in which a leader that gets all votes makes its checkpoint. No member is declared dead in it.
const VOTING: Span = Span::millis(1_500);

fn has_extension(passing: &Passing<'_>, code: u8) -> bool {
    passing.sections().into_iter().flatten().any(|section| matches!(section, Section::Unknown(found) if found == code))
}

fn lose(world: &mut Cluster, is_lost: impl Fn(&Passing<'_>) -> bool + Send + 'static) {
    world.meddle(Some(Box::new(move |passing| if is_lost(passing) { Fate::Drop } else { Fate::Pass })));
}

/// Returns members in the order of their ids, so the first one wins against other leaders. Former processes have added 8 to `n`.
fn with_former_writers<const N: usize>(seed: u64) -> (Cluster, [HostId; N]) {
    let (mut world, mut hosts) = small_stores(seed, N as u32);
    hosts.sort_by_key(|host| world.id(*host));
    add_and_restart(&mut world, hosts[2], hosts[0], 8);
    world.run_for(Span::secs(10));
    assert_eq!(checkpoints(&world, hosts[0]), 0);
    (world, hosts.try_into().expect("as many"))
}

/// Writes keys until the stores need a fold.
fn fill(world: &mut Cluster, host: HostId) {
    (0..8).for_each(|nth| add(world, host, &format!("k{nth}"), 1));
}

/// Begins a fold among three members, and returns when one has voted. The member `unasked` gets no request.
fn begin_fold(world: &mut Cluster, leader: HostId, unasked: HostId) {
    let has_voted = Arc::new(AtomicBool::new(false));
    let flag = Arc::clone(&has_voted);
    lose(world, move |passing| {
        flag.fetch_or(has_extension(passing, FOLD_VOTE), Relaxed);
        passing.to == Some(unasked) && has_extension(passing, FOLD_REQUEST)
    });
    fill(world, leader);
    world.run_until(Span::secs(10), |_| has_voted.load(Relaxed)).expect("a member votes");
    world.run_for(Span::millis(1));
}

/// Ends all faults, and checks that a fold has kept the addition of 1000.
#[track_caller]
fn expect_nothing_dropped(world: &mut Cluster, hosts: &[HostId]) {
    world.meddle(None);
    heal(world, hosts);
    assert!(checkpoints(world, hosts[0]) > 0, "seed {}", world.seed());
    assert_eq!(dropped(world, hosts), [""; 0], "seed {}", world.seed());
    all_see(world, hosts, "n", "1008");
}

#[test]
fn a_write_outlives_a_writer_that_has_not_voted() {
    for (seed, leaves) in [(1, false), (2, false), (1, true), (2, true)] {
        let (mut world, [a, b, c]) = with_former_writers(seed);
        begin_fold(&mut world, a, c);
        // The write reaches only B, which has voted.
        lose(&mut world, move |passing| {
            passing.has(Kind::StatePage) && passing.to == Some(a)
                || passing.to == Some(c) && has_extension(passing, FOLD_REQUEST)
        });
        add(&mut world, c, "n", 1_000);
        world.run_until(VOTING, |world| seen(world, b, "n") == "1008").expect("B gets the write");
        lose(&mut world, move |passing| {
            passing.has(Kind::StatePage) && (passing.from == b || leaves && passing.to == Some(a))
                || leaves && passing.to == Some(c) && has_extension(passing, FOLD_REQUEST)
        });
        if leaves {
            world.leave(c).expect("it is a member");
        } else {
            restart(&mut world, c, a);
        }
        world.run_for(VOTING * 2);
        expect_nothing_dropped(&mut world, &[a, b, c][..if leaves { 2 } else { 3 }]);
    }
}

/// Only C gets the last write of a process, and cannot pass it on.
#[test]
fn a_member_with_other_logs_holds_up_the_fold_and_is_named() {
    let (mut world, hosts @ [a, b, c]) = with_former_writers(1);
    add(&mut world, b, "n", 0);
    world.run_for(Span::secs(1));
    lose(&mut world, move |passing| passing.has(Kind::StatePage) && (passing.from == c || passing.to == Some(a)));
    add(&mut world, b, "n", 1_000);
    world.run_until(VOTING, |world| seen(world, c, "n") == "1008").expect("C gets the write");
    lose(&mut world, move |passing| passing.from == c && passing.has(Kind::StatePage));
    restart(&mut world, b, a);
    fill(&mut world, a);
    world.run_for(Span::secs(15));
    let folding = world.node(a).expect("it runs").folding();
    assert_eq!((folding.checkpoints, folding.waits_for), (0, Some(world.id(c))));
    expect_nothing_dropped(&mut world, &hosts);
}

/// At each moment two hosts are off, but still count as up. So the leader never reaches all of them at once.
#[test]
fn a_fold_succeeds_while_restarts_overlap() {
    for seed in 1..=3 {
        let (mut world, hosts) = with_former_writers::<8>(seed);
        let (leader, turn) = (hosts[0], |nth: usize| hosts[1 + nth % 7]);
        let has_folded = (0..60).any(|nth| {
            world.crash(turn(nth + 2), Death::Silent);
            if nth >= 2 {
                restart(&mut world, turn(nth), leader);
            }
            if nth == 2 {
                fill(&mut world, leader);
            }
            world.run_for(Span::secs(1));
            checkpoints(&world, leader) > 0
        });
        assert!(has_folded, "seed {seed}");
    }
}

/// Lets C vote, restart, and join through B. No member gets the profile of the new process.
fn hide_successor(world: &mut Cluster, [a, b, c]: [HostId; 3]) {
    begin_fold(world, a, b);
    lose(world, move |passing| {
        passing.from == c && (passing.has(Kind::Profiles) || passing.to == Some(a))
            || passing.from == a && (passing.to == Some(c) || has_extension(passing, FOLD_REQUEST))
    });
    restart(world, c, b);
    world.network.partition(&[&[a, b], &[c]]);
    add(world, c, "n", 1_000);
}

#[test]
fn a_fold_waits_for_a_successor_that_only_its_seed_has_seen() {
    for seed in 1..=2 {
        let (mut world, hosts) = with_former_writers(seed);
        hide_successor(&mut world, hosts);
        world.meddle(None);
        world.run_for(VOTING);
        expect_nothing_dropped(&mut world, &hosts);
    }
}

#[test]
fn a_fold_waits_for_a_successor_whose_seed_has_restarted() {
    for (seed, has_voted) in [(1, false), (2, false), (1, true), (2, true)] {
        let (mut world, hosts @ [a, b, _]) = with_former_writers(seed);
        hide_successor(&mut world, hosts);
        if has_voted {
            world.meddle(None);
            world.run_for(VOTING / 2);
        }
        restart(&mut world, b, a);
        world.meddle(None);
        world.run_for(VOTING);
        expect_nothing_dropped(&mut world, &hosts);
    }
}
