//! Tests the folding of shared keys: every write counts once, or a member reports that it was dropped.

use std::time::Duration;

use bruit::wire::State;
use bruit::{Config, Limits, MergeRule, Notice, Params, Phase, Profile, Refusal, SharedOp, Span, Voters};
use bruit_sim::{Bounds, Death, HostId, Latency, Link, Spec};

use super::shared::{all_see, op, seen, set, with};
use super::support::{Cluster, converged};
use crate::common::clusters::{formed, numbered, short_link};
use crate::common::params::params_with;

pub(super) const KEYS: u32 = 32;
pub(super) const RETENTION: Span = Span::secs(60);

pub(super) fn small() -> Params {
    let config = Config { down_retention: Duration::from_secs(60), ..Config::new(Profile::Lan) };
    params_with(&config, &Limits { rumors: 64, rumor_bytes: 32 << 10, state_keys: KEYS, ..Limits::for_members(64) })
}

pub(super) fn with_spare_hosts(seed: u64, specs: &[Spec]) -> (Cluster, Vec<HostId>) {
    formed(seed, Bounds { hosts: 400, ..Bounds::default() }, short_link(0), specs)
}

pub(super) fn small_stores(seed: u64, members: u32) -> (Cluster, Vec<HostId>) {
    with_spare_hosts(seed, &numbered(members, small()))
}

pub(super) fn add(world: &mut Cluster, host: HostId, key: &str, amount: i64) {
    world.write_shared(host, op(key, SharedOp::Add(amount))).expect("there is room");
}

/// Restarts a member at its address, after each of `times` additions of 1 to the key `n`. Each leaves two entries.
pub(super) fn add_and_restart(world: &mut Cluster, host: HostId, seed: HostId, times: u32) {
    for _ in 0..times {
        add(world, host, "n", 1);
        world.run_for(Span::millis(600));
        restart(world, host, seed);
    }
}

pub(super) fn restart(world: &mut Cluster, host: HostId, seed: HostId) {
    world.crash(host, Death::Refusing);
    world.restart(host, None, &[world.addr(seed)]).expect("the same spec");
    let is_member = |world: &Cluster| world.node(host).is_some_and(|node| node.phase() == Phase::Joined);
    world.run_until(Span::secs(10), is_member).expect("it joins");
}

pub(super) fn checkpoints(world: &Cluster, host: HostId) -> u64 {
    world.node(host).expect("it runs").folding().checkpoints
}

/// Returns the keys that these hosts have reported as dropped, without repetitions.
pub(super) fn dropped(world: &Cluster, hosts: &[HostId]) -> Vec<String> {
    let notices = hosts.iter().flat_map(|host| world.notices(*host));
    let keys =
        notices.filter_map(
            |(_, notice)| if let Notice::WriteDropped { key, .. } = notice { Some(key.to_string()) } else { None },
        );
    keys.collect::<std::collections::BTreeSet<_>>().into_iter().collect()
}

pub(super) fn heal(world: &mut Cluster, hosts: &[HostId]) {
    world.network.heal();
    world
        .run_until(Span::secs(120), |world| hosts.iter().all(|host| world.up_at(*host) == hosts.len()))
        .expect("they meet");
    world.run_for(Span::secs(20));
    assert!(converged(world, hosts));
}

#[test]
fn a_fold_changes_no_value() {
    let (mut world, hosts) = small_stores(1, 3);
    let writes = [
        set("conflict", "c"),
        with(MergeRule::Latest, set("latest", "l")),
        with(MergeRule::Max, set("max", "7")),
        with(MergeRule::Min, set("min", "3")),
        op("set", SharedOp::Insert(b"e")),
    ];
    writes.iter().for_each(|write| world.write_shared(hosts[2], *write).expect("taken"));
    for round in 1..=40 {
        world.write_shared(hosts[2], set("max", "5")).expect("taken");
        world.write_shared(hosts[2], op("set", SharedOp::Insert(b"again"))).expect("taken");
        add(&mut world, hosts[0], "n", 100);
        add_and_restart(&mut world, hosts[2], hosts[0], 1);
        world.run_for(Span::secs(2));
        let sum = (round * 101).to_string();
        let expected =
            [("conflict", "c"), ("latest", "l"), ("max", "7"), ("min", "3"), ("set", "{again,e}"), ("n", &sum)];
        expected.iter().for_each(|(key, value)| all_see(&world, &hosts, key, value));
    }
    assert!(checkpoints(&world, hosts[0]) > 4);
    assert_eq!(dropped(&world, &hosts), [""; 0]);
    world.run_for(Span::secs(20));
    assert!(converged(&world, &hosts));
}

#[test]
fn a_store_with_room_is_not_folded() {
    let (mut world, hosts) = small_stores(2, 3);
    add_and_restart(&mut world, hosts[2], hosts[0], KEYS / 4);
    world.run_for(RETENTION * 3);
    assert_eq!(checkpoints(&world, hosts[0]), 0);
}

#[test]
fn a_fold_waits_for_an_absent_member_and_names_it() {
    let (mut world, hosts) = small_stores(3, 4);
    add(&mut world, hosts[3], "n", 100);
    world.run_for(Span::secs(2));
    world.network.partition(&[&hosts[..3], &hosts[3..]]);
    add(&mut world, hosts[3], "n", 1_000);
    world.run_for(Span::secs(5));
    add_and_restart(&mut world, hosts[2], hosts[0], KEYS * 11 / 16 - 1);
    world.run_for(Span::secs(15));
    let refusal = world.write_shared(hosts[2], op("n", SharedOp::Add(1)));
    assert_eq!(refusal, Err(Refusal::StateFull { what: "limits.state_keys", max: KEYS }));
    for host in &hosts[..3] {
        let folding = world.node(*host).expect("it runs").folding();
        assert_eq!((folding.checkpoints, folding.waits_for), (0, Some(world.id(hosts[3]))));
    }
    let names_it = |(_, notice)| matches!(notice, Notice::FoldWaits { member, .. } if member == world.id(hosts[3]));
    assert!(hosts.iter().flat_map(|host| world.notices(*host)).any(names_it));
    heal(&mut world, &hosts);
    add(&mut world, hosts[2], "n", 1);
    world.run_for(Span::secs(2));
    all_see(&world, &hosts, "n", &(1_100 + KEYS * 11 / 16).to_string());
    assert_eq!(dropped(&world, &hosts), [""; 0]);
}

#[test]
fn members_that_have_all_restarted_still_wait_for_an_absent_one() {
    let (mut world, hosts) = small_stores(4, 3);
    add(&mut world, hosts[2], "n", 100);
    world.run_for(Span::secs(2));
    world.network.partition(&[&hosts[..2], &hosts[2..]]);
    add(&mut world, hosts[2], "n", 1_000);
    world.run_for(Span::secs(8));
    add_and_restart(&mut world, hosts[1], hosts[0], 1);
    add_and_restart(&mut world, hosts[0], hosts[1], 15);
    world.run_for(Span::secs(15));
    assert_eq!(world.node(hosts[1]).expect("it runs").folding().waits_for, Some(world.id(hosts[2])));
    heal(&mut world, &hosts);
    all_see(&world, &hosts, "n", "1116");
}

/// The leader must not fold while a voter has a write that it lacks.
#[test]
fn a_fold_waits_for_the_writes_of_a_returning_member() {
    for seed in 1..=12 {
        let (mut world, hosts) = small_stores(seed, 3);
        let [away, restarting, staying] = [0, 1, 2].map(|nth| hosts[(seed as usize + nth) % 3]);
        add(&mut world, away, "n", 100);
        world.run_for(Span::secs(2));
        world.network.partition(&[&[restarting, staying], &[away]]);
        add(&mut world, away, "n", 1_000);
        add_and_restart(&mut world, restarting, staying, 16);
        world.run_for(Span::millis(5_000 + 130 * seed));
        heal(&mut world, &hosts);
        assert!(checkpoints(&world, staying) > 0, "seed {seed}");
        all_see(&world, &hosts, "n", "1116");
    }
}

#[test]
fn removing_a_dead_member_ends_the_wait() {
    let (mut world, hosts) = small_stores(5, 4);
    world.crash(hosts[3], Death::Refusing);
    add_and_restart(&mut world, hosts[2], hosts[0], 16);
    world.run_for(Span::secs(5));
    assert_eq!((checkpoints(&world, hosts[0]), world.sees(hosts[0], world.id(hosts[3]))), (0, Some(State::Dead)));
    world.remove(hosts[0], world.id(hosts[3])).expect("it is dead");
    world.run_until(Span::secs(20), |world| checkpoints(world, hosts[0]) > 0).expect("they fold");
}

#[test]
fn a_long_absent_member_reports_what_was_dropped() {
    let (mut world, hosts) = small_stores(6, 4);
    for (host, key) in [(3, "added"), (0, "unset"), (0, "untouched")] {
        add(&mut world, hosts[host], key, 5);
    }
    world.write_shared(hosts[3], set("value", "old")).expect("taken");
    world.run_for(Span::secs(2));
    world.network.partition(&[&hosts[..3], &hosts[3..]]);
    add(&mut world, hosts[3], "added", 2);
    world.write_shared(hosts[3], op("unset", SharedOp::Unset)).expect("taken");
    world.write_shared(hosts[3], set("value", "new")).expect("taken");
    world.run_for(RETENTION * 2);
    add_and_restart(&mut world, hosts[2], hosts[0], 9);
    world.run_for(Span::secs(10));
    assert_eq!(checkpoints(&world, hosts[0]), 1);
    heal(&mut world, &hosts);
    assert_eq!(dropped(&world, &hosts[3..]), ["added", "unset"]);
    for (key, value) in [("added", "5"), ("unset", "5"), ("untouched", "5"), ("value", "new"), ("n", "9")] {
        all_see(&world, &hosts, key, value);
    }
    add(&mut world, hosts[3], "added", 1);
    world.run_for(Span::secs(2));
    all_see(&world, &hosts, "added", "6");
}

#[test]
fn of_two_rival_checkpoints_one_wins_whole() {
    let (mut world, hosts) = small_stores(7, 4);
    add_and_restart(&mut world, hosts[1], hosts[0], 5);
    world.network.partition(&[&hosts[..2], &hosts[2..]]);
    world.run_for(RETENTION * 2);
    [0, 2].into_iter().for_each(|side| world.remove_missing(hosts[side]).expect("it is a member"));
    add_and_restart(&mut world, hosts[1], hosts[0], 40);
    add_and_restart(&mut world, hosts[3], hosts[2], 12);
    world.run_for(Span::secs(10));
    assert!(checkpoints(&world, hosts[0]) > 0 && checkpoints(&world, hosts[2]) > 0);
    heal(&mut world, &hosts);
    let sum: i64 = seen(&world, hosts[0], "n").parse().expect("a number");
    assert!((45..57).contains(&sum), "{sum}");
    assert_eq!(dropped(&world, &hosts[2..]), ["n"]);
}

#[test]
fn a_minority_of_the_voters_does_not_fold() {
    let params = small().with_voters(Voters::new(7).expect("not 0"));
    let (mut world, hosts) = with_spare_hosts(8, &numbered(7, params.clone()));
    world.network.partition(&[&hosts[..2], &hosts[2..]]);
    world.run_for(RETENTION * 2);
    add_and_restart(&mut world, hosts[1], hosts[0], 16);
    add_and_restart(&mut world, hosts[3], hosts[2], 16);
    world.run_for(RETENTION * 2);
    assert!(checkpoints(&world, hosts[0]) == 0 && checkpoints(&world, hosts[2]) > 0);
}

/// The unset comes at every moment of the fold, from the leader or from a voter.
#[test]
fn an_unset_during_a_fold_removes_the_sum() {
    let mut while_folding = 0;
    for (step, unsetter) in (0..24).zip([0, 1].into_iter().cycle()) {
        let (mut world, hosts) = small_stores(9, 3);
        add_and_restart(&mut world, hosts[2], hosts[0], KEYS * 3 / 8 - 1);
        add(&mut world, hosts[2], "n", 1);
        world.network.set_all(Link { latency: Latency::Constant(Span::millis(20)), ..Link::default() });
        world.run_for(Span::millis(300 + 70 * step));
        let before = checkpoints(&world, hosts[unsetter]);
        world.write_shared(hosts[unsetter], op("n", SharedOp::Unset)).expect("taken");
        add(&mut world, hosts[unsetter], "n", 100);
        world.run_for(Span::secs(15));
        while_folding += u64::from(checkpoints(&world, hosts[unsetter]) > before);
        all_see(&world, &hosts, "n", "100");
        assert_eq!(dropped(&world, &hosts), [""; 0], "step {step}");
    }
    assert!((1..24).contains(&while_folding), "{while_folding} unsets came before the checkpoint");
}

#[test]
fn a_restarted_founder_keeps_what_it_writes_before_it_is_found() {
    let (mut world, hosts) = small_stores(10, 3);
    add(&mut world, hosts[0], "n", 100);
    add_and_restart(&mut world, hosts[2], hosts[0], 30);
    assert!(checkpoints(&world, hosts[1]) > 0);
    world.crash(hosts[0], Death::Refusing);
    world.network.partition(&[&hosts[..1]]);
    world.restart(hosts[0], None, &[]).expect("the same spec");
    world.run_for(Span::secs(2));
    let wall_ms = 1_800_000_000_000;
    for write in [op("n", SharedOp::Add(1_000)), set("value", "v"), op("set", SharedOp::Insert(b"e"))] {
        world.write_shared(hosts[0], bruit::SharedWrite { wall_ms, ..write }).expect("it has founded a cluster");
    }
    heal(&mut world, &hosts);
    [("n", "1130"), ("value", "v"), ("set", "{e}")].iter().for_each(|(key, value)| all_see(&world, &hosts, key, value));
    assert_eq!(dropped(&world, &hosts), [""; 0]);
}

#[test]
fn a_key_with_two_rules_keeps_both_through_a_fold() {
    let (mut world, hosts) = small_stores(11, 3);
    add(&mut world, hosts[1], "k", 5);
    world.write_shared(hosts[2], with(MergeRule::Max, set("k", "9"))).expect("it has not heard of the counter");
    add_and_restart(&mut world, hosts[2], hosts[0], 30);
    assert!(checkpoints(&world, hosts[0]) > 0);
    assert!(hosts.iter().all(|host| world.node(*host).expect("it runs").shared_contributions(b"k").count() == 2));
    world.write_shared(hosts[0], set("k", "plain")).expect("the next writer chooses");
    world.run_for(Span::secs(2));
    all_see(&world, &hosts, "k", "plain");
    add_and_restart(&mut world, hosts[2], hosts[0], 30);
    all_see(&world, &hosts, "k", "plain");
}

#[test]
fn large_sets_and_large_unsets_continue_in_further_logs() {
    let roomy =
        params_with(&Config::default(), &Limits { rumors: 64, rumor_bytes: 32 << 10, ..Limits::for_members(8) });
    let (mut world, hosts) = with_spare_hosts(13, &["a", "b", "c"].map(|name| Spec::new(name, roomy.clone())));
    add_and_restart(&mut world, hosts[2], hosts[0], 150);
    let elements: Vec<String> = (0..300).map(|n| format!("element-{n}")).collect();
    elements
        .iter()
        .for_each(|e| world.write_shared(hosts[0], op("set", SharedOp::Insert(e.as_bytes()))).expect("taken"));
    world.run_for(Span::secs(3));
    world.write_shared(hosts[1], op("n", SharedOp::Unset)).expect("taken");
    assert_eq!(seen(&world, hosts[1], "n"), "absent");
    world.run_for(Span::secs(10));
    all_see(&world, &hosts, "n", "absent");
    elements[1..]
        .iter()
        .for_each(|e| world.write_shared(hosts[1], op("set", SharedOp::Remove(e.as_bytes()))).expect("taken"));
    world.run_for(Span::secs(10));
    all_see(&world, &hosts, "set", "{element-0}");
}

/// The others receive the writer's last addition, which would replace the earlier ones, but not the write before it.
#[test]
fn an_account_stays_if_its_successor_is_stranded() {
    let (mut world, hosts) = small_stores(14, 3);
    let (writer, others) = (hosts[2], &hosts[..2]);
    add(&mut world, writer, "n", 5);
    world.run_for(Span::secs(3));
    world.network.partition(&[others, &[writer]]);
    add(&mut world, writer, "lost", 1);
    world.run_for(Span::secs(2));
    world.network.heal();
    others.iter().for_each(|other| world.network.cut(*other, writer));
    add(&mut world, writer, "n", 2);
    let has_gap =
        |world: &Cluster| others.iter().all(|host| world.node(*host).expect("it runs").counters().state_gaps > 0);
    world.run_until(Span::secs(5), has_gap).expect("it arrives");
    all_see(&world, others, "n", "5");
    world.crash(writer, Death::Refusing);
    world.run_for(Span::secs(60));
    all_see(&world, others, "lost", "unknown");
    all_see(&world, others, "n", "5");
    assert!(converged(&world, others));
}

#[test]
fn an_unset_removes_what_it_has_seen_and_nothing_else() {
    let (mut world, hosts) = small_stores(15, 4);
    let write = |world: &mut Cluster, amount: i64, element: &str| {
        add(world, hosts[3], "n", amount);
        world.write_shared(hosts[3], op("set", SharedOp::Insert(element.as_bytes()))).expect("taken");
        world.run_for(Span::secs(3));
    };
    let unset = |world: &mut Cluster, host| {
        ["n", "set"].iter().for_each(|key| world.write_shared(host, op(key, SharedOp::Unset)).expect("taken"));
    };
    write(&mut world, 1, "seen by both");
    world.network.partition(&[&hosts[..1], &hosts[1..]]);
    write(&mut world, 10, "seen by one");
    world.network.partition(&[&hosts[..1], &hosts[1..3], &hosts[3..]]);
    for host in [0, 1, 1] {
        unset(&mut world, hosts[host]);
    }
    add(&mut world, hosts[1], "n", 1_000);
    world.run_for(Span::secs(30));
    write(&mut world, 100, "unseen");
    heal(&mut world, &hosts);
    write(&mut world, 10_000, "later");
    for folds in [0, 25] {
        add_and_restart(&mut world, hosts[2], hosts[0], folds);
        all_see(&world, &hosts, "n", &(11_100 + folds).to_string());
        all_see(&world, &hosts, "set", "{later,unseen}");
    }
    assert!(checkpoints(&world, hosts[0]) > 0 && dropped(&world, &hosts).is_empty());
}

#[test]
fn a_member_that_only_former_processes_have_seen_up_can_be_removed() {
    let (mut world, hosts) = small_stores(16, 3);
    add(&mut world, hosts[0], "n", 1);
    world.crash(hosts[2], Death::Refusing);
    world.run_for(Span::secs(5));
    add_and_restart(&mut world, hosts[1], hosts[0], 1);
    add_and_restart(&mut world, hosts[0], hosts[1], 15);
    world.run_for(Span::secs(10));
    let absent = world.id(hosts[2]);
    assert_eq!((world.sees(hosts[1], absent), checkpoints(&world, hosts[1])), (Some(State::Dead), 0));
    world.remove(hosts[1], absent).expect("it is waited for");
    world.run_until(Span::secs(20), |world| checkpoints(world, hosts[0]) > 0).expect("they fold");
    assert_eq!(world.sees(hosts[0], absent), Some(State::Left));
}

#[test]
fn values_can_be_changed_in_a_store_that_nothing_can_be_folded_out_of() {
    let (mut world, hosts) = small_stores(17, 3);
    world.write_shared(hosts[0], set("value", "first")).expect("taken");
    world.run_for(Span::secs(1));
    let mut refused = false;
    for (n, host) in (0..KEYS - 1).flat_map(|n| hosts.iter().map(move |host| (n, *host))) {
        refused |= world.write_shared(host, op(&format!("n{n}"), SharedOp::Add(1))).is_err();
        world.run_for(Span::millis(300));
    }
    assert!(refused);
    world.write_shared(hosts[1], set("value", "second")).expect("it frees an entry");
    world.run_for(Span::secs(2));
    all_see(&world, &hosts, "value", "second");
}

#[test]
fn a_reset_keeps_the_shared_keys_of_former_processes() {
    let (mut world, hosts) = small_stores(18, 3);
    world.write_shared(hosts[2], set("value", "v")).expect("taken");
    add_and_restart(&mut world, hosts[2], hosts[0], 3);
    world.reset_state(hosts[0]).expect("it is a member");
    world.run_for(Span::secs(10));
    [("value", "v"), ("n", "3")].iter().for_each(|(key, value)| all_see(&world, &hosts, key, value));
}

#[test]
fn the_wait_for_a_process_whose_name_has_moved_can_be_ended() {
    let (mut world, hosts) = small_stores(19, 3);
    add(&mut world, hosts[0], "n", 1);
    world.crash(hosts[2], Death::Refusing);
    let moved = world.start(&Spec::new("n2", small()), &[world.addr(hosts[0])]).expect("a good name");
    world.run_for(Span::secs(10));
    assert_eq!(world.remove(hosts[0], world.id(moved)), Err(Refusal::StillAlive));
    add_and_restart(&mut world, hosts[1], hosts[0], 15);
    world.run_for(Span::secs(10));
    assert_eq!(checkpoints(&world, hosts[0]), 0);
    world.remove(hosts[0], world.id(moved)).expect("a fold waits for it");
    world.run_until(Span::secs(20), |world| checkpoints(world, hosts[0]) > 0).expect("they fold");
    assert_eq!(world.sees(hosts[0], world.id(moved)), Some(State::Alive));
}

#[test]
fn a_key_with_one_writer_shows_no_conflict_after_a_long_cut() {
    for (seed, folds) in (0..6).zip([1, 2, 12].into_iter().cycle()) {
        let (mut world, hosts) = small_stores(seed, 5);
        let (writer, away) = (hosts[0], hosts[4]);
        let mut values = (0..).map(|n: u32| n.to_string());
        let mut write = |world: &mut Cluster, pause| {
            world.write_shared(writer, set("k", &values.next().expect("endless"))).expect("there is room");
            world.run_for(pause);
        };
        write(&mut world, Span::secs(2));
        world.network.partition(&[&[away]]);
        world.run_for(RETENTION * 2);
        for _ in 0..KEYS * folds {
            if checkpoints(&world, writer) < folds.into() {
                add_and_restart(&mut world, hosts[2], hosts[1], 1);
                write(&mut world, Span::secs(2));
            }
        }
        assert_eq!(checkpoints(&world, writer), u64::from(folds));
        (0..5).for_each(|_| write(&mut world, Span::secs(10)));
        world.network.heal();
        (0..400).for_each(|_| write(&mut world, Span::millis(50)));
        assert_eq!(world.node(away).map(|node| node.counters().state_conflicts), Some(0), "seed {seed}, {folds} folds");
        world.run_for(Span::secs(20));
        all_see(&world, &hosts, "k", &seen(&world, writer, "k"));
    }
}
