//! Tests that the room of removed keys and elements returns without a fold, and that nothing removed comes back.

use std::time::Duration;

use bruit::{Config, Limits, MergeRule, Notice, Params, Profile, SharedOp, SharedWrite, Span};
use bruit_sim::{Bounds, Death, HostId, Link, Spec};

use super::folds::{add, add_and_restart, checkpoints, heal};
use super::shared::{all_see, op, seen, set, with};
use super::support::{Cluster, converged};
use crate::common::clusters::{formed, in_zone, numbered, short_link};
use crate::common::params::params_with;

const KEYS: u32 = 256;
/// The number of visitors that are present at once, and of all that come. Their elements fill three entries.
const PRESENT: u32 = 50;
const VISITORS: u32 = 1_200;

fn params(down_retention: Duration) -> Params {
    let config = Config { down_retention, ..Config::new(Profile::Lan) };
    let limits = Limits { rumors: 64, rumor_bytes: 32 << 10, state_keys: KEYS, ..Limits::for_members(16) };
    params_with(&config, &Limits { state_bytes: 32 << 10, ..limits })
}

/// Returns a cluster that waits for an absent member for longer than any test runs.
fn patient(seed: u64, members: u32) -> (Cluster, Vec<HostId>) {
    formed(seed, Bounds::default(), short_link(0), &numbered(members, params(Duration::from_secs(7_200))))
}

fn write(world: &mut Cluster, host: HostId, write: SharedWrite<'_>) {
    let key = String::from_utf8_lossy(write.key).into_owned();
    world.write_shared(host, write).unwrap_or_else(|refusal| panic!("{key}: {refusal}"));
}

fn entries(world: &Cluster, host: HostId) -> u32 {
    world.node(host).expect("it runs").state_used().0
}

fn visitor(nth: u32) -> String {
    format!("visitor-{nth:028}")
}

/// The form in which a program keeps its visitors.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Elements,
    Sets,
    Values,
    Expiring,
    Counters,
    Maxima,
}

impl Kind {
    const ALL: [Self; 6] = [Self::Elements, Self::Sets, Self::Values, Self::Expiring, Self::Counters, Self::Maxima];

    fn come(self, world: &mut Cluster, host: HostId, name: &str) {
        match self {
            Self::Elements => write(world, host, op("visitors", SharedOp::Insert(name.as_bytes()))),
            Self::Sets => write(world, host, op(name, SharedOp::Insert(b"e"))),
            Self::Values => write(world, host, set(name, "x")),
            Self::Expiring => world.write_shared_with_ttl(host, &set(name, "x"), Span::secs(1)).expect("there is room"),
            Self::Counters => write(world, host, op(name, SharedOp::Add(1))),
            Self::Maxima => write(world, host, with(MergeRule::Max, set(name, "7"))),
        }
    }

    fn go(self, world: &mut Cluster, host: HostId, name: &str) {
        match self {
            Self::Elements => write(world, host, op("visitors", SharedOp::Remove(name.as_bytes()))),
            Self::Expiring => {}
            Self::Sets | Self::Values | Self::Counters | Self::Maxima => write(world, host, op(name, SharedOp::Unset)),
        }
    }

    /// Lets 50 visitors a second come at all `writers`, and go at `remover`.
    fn churn(self, world: &mut Cluster, writers: &[HostId], remover: HostId) {
        for nth in 0..VISITORS {
            writers.iter().for_each(|writer| self.come(world, *writer, &visitor(nth)));
            nth.checked_sub(PRESENT).into_iter().for_each(|gone| self.go(world, remover, &visitor(gone)));
            world.run_for(Span::millis(20));
        }
        world.run_for(Span::secs(20));
    }

    /// Checks that the last visitors are present, and no others.
    fn check(self, world: &Cluster, hosts: &[HostId]) {
        let present: Vec<_> = (VISITORS - PRESENT..VISITORS).map(visitor).collect();
        for host in hosts {
            let has_value = |name: &String| !["unknown", "absent"].contains(&&*seen(world, *host, name));
            match self {
                Self::Elements => assert_eq!(seen(world, *host, "visitors"), format!("{{{}}}", present.join(","))),
                Self::Expiring => assert_eq!((0..VISITORS).map(visitor).find(has_value), None),
                _ => assert_eq!((0..VISITORS).map(visitor).filter(has_value).collect::<Vec<_>>(), present, "{self:?}"),
            }
            assert_eq!(checkpoints(world, *host), 0);
        }
        assert!(converged(world, hosts), "{self:?}");
    }
}

#[test]
fn visitors_come_and_go_while_a_member_is_down() {
    for kind in Kind::ALL {
        let (mut world, hosts) = patient(1, 3);
        world.crash(hosts[2], Death::Refusing);
        kind.churn(&mut world, &hosts[..2], hosts[0]);
        kind.check(&world, &hosts[..2]);
    }
}

#[test]
fn a_member_that_only_removes_forgets_its_removals() {
    let (mut world, hosts) = patient(2, 4);
    world.crash(hosts[3], Death::Refusing);
    Kind::Elements.churn(&mut world, &hosts[..1], hosts[1]);
    Kind::Elements.check(&world, &hosts[..3]);
    let (_, logs, bytes) = world.node(hosts[2]).expect("it runs").state_used();
    assert!(logs < 16 && bytes < 4_000, "{logs} logs and {bytes} bytes");
}

#[test]
fn the_survivor_of_two_goes_on_writing() {
    for kind in Kind::ALL {
        let (mut world, hosts) = patient(3, 2);
        (0..PRESENT).for_each(|nth| kind.come(&mut world, hosts[1], &visitor(nth)));
        world.run_for(Span::millis(500));
        world.crash(hosts[1], Death::Refusing);
        kind.churn(&mut world, &hosts[..1], hosts[0]);
        kind.check(&world, &hosts[..1]);
    }
}

#[test]
fn a_zone_that_was_away_for_an_hour_brings_no_visitor_back() {
    for kind in [Kind::Elements, Kind::Sets, Kind::Counters] {
        let params = params(Duration::from_secs(7_200));
        let specs = [("a", "here"), ("b", "here"), ("c", "there")].map(|(name, zone)| in_zone(name, zone, &params));
        let (mut world, hosts) = formed(4, Bounds::default(), Link::default(), &specs);
        (0..PRESENT).for_each(|nth| kind.come(&mut world, hosts[2], &visitor(nth)));
        world.run_for(Span::secs(10));
        world.network.partition(&[&hosts[..2], &hosts[2..]]);
        kind.churn(&mut world, &hosts[..2], hosts[0]);
        world.run_for(Span::secs(3_600));
        heal(&mut world, &hosts);
        world.run_for(Span::secs(120));
        kind.check(&world, &hosts);
        assert!(entries(&world, hosts[0]) < KEYS, "{kind:?}");
    }
}

#[test]
fn a_minority_cleans_up_too() {
    for kind in [Kind::Values, Kind::Counters] {
        let (mut world, hosts) = patient(5, 5);
        hosts[2..].iter().for_each(|host| world.crash(*host, Death::Refusing));
        kind.churn(&mut world, &hosts[1..2], hosts[0]);
        kind.check(&world, &hosts[..2]);
    }
}

#[test]
fn a_large_set_uses_its_logs_again() {
    let (mut world, hosts) = patient(6, 3);
    let mut logs = Vec::new();
    for round in 0..6 {
        (0..360).for_each(|nth| Kind::Elements.come(&mut world, hosts[0], &visitor(1_000 * round + nth)));
        world.run_for(Span::secs(5));
        write(&mut world, hosts[1], op("visitors", SharedOp::Unset));
        world.run_for(Span::secs(10));
        all_see(&world, &hosts, "visitors", "unknown");
        logs.push(world.node(hosts[2]).expect("it runs").state_used().1);
    }
    assert!(logs[0] > 14 && logs.iter().all(|count| *count == logs[0]), "{logs:?}");
}

#[test]
fn a_partly_unset_counter_records_its_cut() {
    let (mut world, hosts) = patient(7, 3);
    add(&mut world, hosts[0], "n", 1);
    world.run_for(Span::secs(1));
    world.network.partition(&[&hosts[..2], &hosts[2..]]);
    add(&mut world, hosts[0], "n", 20);
    world.run_for(Span::secs(1));
    world.network.partition(&[&hosts[..1], &hosts[1..2], &hosts[2..]]);
    add(&mut world, hosts[0], "n", 300);
    // The two unsets name different totals of one account, and the later one arrives after the first was forgotten.
    hosts[1..].iter().for_each(|host| write(&mut world, *host, op("n", SharedOp::Unset)));
    world.network.partition(&[&[hosts[0], hosts[2]], &hosts[1..2]]);
    world.run_for(Span::secs(60));
    all_see(&world, &[hosts[0], hosts[2]], "n", "320");
    heal(&mut world, &hosts);
    all_see(&world, &hosts, "n", "300");
    assert_eq!(world.node(hosts[1]).expect("it runs").shared_contributions(b"n").count(), 1, "the unsets are gone");
}

#[test]
fn cleaning_is_no_write_that_an_unset_misses() {
    for (first, second) in [(SharedOp::Add(1), SharedOp::Add(20)), (SharedOp::Insert(b"a"), SharedOp::Insert(b"b"))] {
        let (mut world, hosts) = patient(8, 3);
        write(&mut world, hosts[0], op("k", first));
        world.run_for(Span::secs(1));
        world.network.partition(&[&hosts[..2], &hosts[2..]]);
        write(&mut world, hosts[0], op("k", second));
        world.run_for(Span::secs(1));
        world.network.partition(&[&[hosts[0], hosts[2]], &hosts[1..2]]);
        world.network.cut(hosts[0], hosts[2]);
        hosts[1..].iter().for_each(|host| write(&mut world, *host, op("k", SharedOp::Unset)));
        world.run_for(Span::millis(500));
        world.network.partition(&[&[hosts[0], hosts[2]], &hosts[1..2]]);
        world.run_for(Span::secs(30));
        assert!(["20", "{b}"].contains(&&*seen(&world, hosts[0], "k")));
        heal(&mut world, &hosts);
        all_see(&world, &hosts, "k", "unknown");
    }
}

#[test]
fn an_unset_waits_for_a_writer_that_may_have_a_longer_account() {
    for (first, second, left) in
        [(SharedOp::Add(1), SharedOp::Add(20), "20"), (SharedOp::Insert(b"a"), SharedOp::Insert(b"b"), "{b}")]
    {
        let (mut world, hosts) = patient(9, 3);
        write(&mut world, hosts[2], op("k", first));
        world.run_for(Span::secs(1));
        world.network.partition(&[&hosts[..2], &hosts[2..]]);
        write(&mut world, hosts[2], op("k", second));
        write(&mut world, hosts[0], op("k", SharedOp::Unset));
        world.run_for(Span::secs(300));
        heal(&mut world, &hosts);
        all_see(&world, &hosts, "k", left);
    }
}

#[test]
fn the_elements_of_ended_writers_go_without_a_fold() {
    let retention = Span::secs(60);
    let specs: Vec<Spec> = numbered(3, params(Duration::from_secs(60)));
    let (mut world, hosts) = formed(10, Bounds::default(), short_link(0), &specs);
    let bytes = |world: &Cluster| world.node(hosts[0]).expect("it runs").state_used().2;
    (0..200).for_each(|nth| Kind::Elements.come(&mut world, hosts[2], &visitor(nth)));
    world.run_for(Span::secs(2));
    world.crash(hosts[2], Death::Refusing);
    world.run_for(Span::secs(10));
    let before = bytes(&world);
    (1..200).for_each(|nth| Kind::Elements.go(&mut world, hosts[1], &visitor(nth)));
    world.run_for(Span::secs(10));
    assert!(bytes(&world) < before * 2 / 3, "only the removals stay: {} of {before}", bytes(&world));
    world.run_for(retention * 2);
    assert!(bytes(&world) < before / 3, "{} of {before}", bytes(&world));
    all_see(&world, &hosts[..2], "visitors", &format!("{{{}}}", visitor(0)));
}

#[test]
fn an_element_that_returns_after_a_long_absence_is_reported() {
    let (mut world, hosts) =
        formed(11, Bounds::default(), short_link(0), &numbered(3, params(Duration::from_secs(60))));
    write(&mut world, hosts[2], op("k", SharedOp::Insert(b"a")));
    world.run_for(Span::secs(1));
    world.network.partition(&[&hosts[..2], &hosts[2..]]);
    write(&mut world, hosts[2], op("k", SharedOp::Insert(b"b")));
    write(&mut world, hosts[0], op("k", SharedOp::Unset));
    world.run_for(Span::secs(300));
    heal(&mut world, &hosts);
    world.run_for(Span::secs(20));
    all_see(&world, &hosts, "k", "{a,b}");
    let is_report =
        |(_, notice): (_, Notice)| matches!(notice, Notice::WriteDropped { key, .. } if key.as_bytes() == b"k");
    assert!(hosts.iter().any(|host| world.notices(*host).any(is_report)));
}

#[test]
fn an_unset_that_only_a_floor_shows_is_reported_if_a_fold_has_the_amount() {
    for (tombstone_retention, expected) in [(3_600, "write_dropped"), (20, "more_writes_dropped")] {
        let [down_retention, tombstone_retention] = [60, tombstone_retention].map(Duration::from_secs);
        let config = Config { down_retention, tombstone_retention, ..Config::new(Profile::Lan) };
        let params = params_with(&config, &Limits { state_keys: 32, ..Limits::for_members(64) });
        let (mut world, hosts) = formed(12, Bounds::default(), short_link(0), &numbered(4, params));
        add(&mut world, hosts[3], "unset", 5);
        world.run_for(Span::secs(2));
        world.network.partition(&[&hosts[..3], &hosts[3..]]);
        write(&mut world, hosts[3], op("unset", SharedOp::Unset));
        world.run_for(Span::secs(120));
        assert_eq!(seen(&world, hosts[3], "unset"), "unknown", "the unset is forgotten");
        add_and_restart(&mut world, hosts[2], hosts[0], 14);
        world.run_for(Span::secs(30));
        heal(&mut world, &hosts);
        all_see(&world, &hosts, "unset", "5");
        assert!(world.notices(hosts[3]).any(|(_, notice)| notice.name() == expected), "{expected}");
    }
}

#[test]
fn a_dropped_insertion_takes_no_earlier_one_along() {
    let config = Config { down_retention: Duration::from_secs(60), ..Config::new(Profile::Lan) };
    let params = params_with(&config, &Limits { state_keys: 32, ..Limits::for_members(64) });
    let (mut world, hosts) = formed(13, Bounds::default(), short_link(0), &numbered(4, params));
    write(&mut world, hosts[1], op("k", SharedOp::Insert(b"a")));
    // This leaves an empty log, which the fold retires.
    write(&mut world, hosts[3], set("other", "v"));
    world.run_for(Span::secs(2));
    write(&mut world, hosts[0], op("other", SharedOp::Unset));
    world.run_for(Span::secs(20));
    world.network.partition(&[&hosts[..3], &hosts[3..]]);
    world.run_for(Span::secs(120));
    add_and_restart(&mut world, hosts[2], hosts[0], 14);
    write(&mut world, hosts[3], op("k", SharedOp::Insert(b"a")));
    world.run_for(Span::secs(30));
    heal(&mut world, &hosts);
    assert!(world.notices(hosts[3]).any(|(_, notice)| notice.name() == "write_dropped"));
    all_see(&world, &hosts, "k", "{a}");
}
