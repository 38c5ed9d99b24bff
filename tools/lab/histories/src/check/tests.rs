//! These tests verify that the checks detect errors in records and snapshots of nodes. `tests/simulator/checkers.rs`
//! has the tests with simulated nodes.

use bruit::wire::State;
use bruit::{BootId, Incarnation, NodeId, Phase};

use super::census::{Attributes, MemberRecord, ProcessView};
use super::*;

#[test]
fn falling_own_incarnation_is_detected() {
    let (host, mut own) = (HostId::from_index(0), OwnRecord::default());
    let mut me = MemberView {
        id: NodeId::from_name("a"),
        boot: BootId::from_u64(1),
        incarnation: Incarnation::default(),
        state: State::Alive,
        addr: ([10, 0, 0, 1], 4_100).into(),
        name: "a",
        zone: "",
        raw_tags: &[],
        rtt: None,
        verified: true,
        is_self: true,
    };
    own.started(host, &me);
    me.incarnation = Incarnation::new(2, 1);
    assert_eq!(own.stepped(host, &me, Phase::Joined), None);
    me.incarnation = Incarnation::new(2, 0);
    assert!(own.stepped(host, &me, Phase::Joined).is_some());
}

#[test]
fn exceeded_capacity_is_detected() {
    assert_eq!(capacity::exceeded(&[("members", 4, 4), ("book", 1, 2)]), None);
    assert_eq!(capacity::exceeded(&[("members", 4, 4), ("book", 3, 2)]), Some("book: 3 of 2 slots used".to_owned()));
}

#[test]
fn timer_after_leaving_is_detected() {
    assert!(silence::broken(Phase::Left, Some(Instant::ZERO)).is_some());
    assert_eq!(
        [silence::broken(Phase::Left, None), silence::broken(Phase::Leaving, Some(Instant::ZERO))],
        [None, None]
    );
}

/// Lets `change` alter a snapshot of three processes that agree with each other. Returns the checks that then find an
/// error.
fn in_changed(change: impl FnOnce(&mut [ProcessView; 3])) -> Vec<Check> {
    let record = |n: u64| MemberRecord {
        id: NodeId::from_u64(n),
        boot: BootId::from_u64(n),
        incarnation: Incarnation::FIRST,
        state: State::Alive,
        name: n.to_string(),
        attributes: Attributes { addr: ([10, 0, 0, n as u8], 4_100).into(), zone: "z".to_owned(), tags: Vec::new() },
    };
    let process = |n: u64| ProcessView {
        host: HostId::from_index(n as u32),
        name: n.to_string(),
        id: NodeId::from_u64(n),
        boot: BootId::from_u64(n),
        phase: Phase::Joined,
        runs_normally: true,
        side: 0,
        fingerprint: 7,
        rumor_root: 9,
        state_root: 5,
        state_full: false,
        members: (0..3).map(record).collect(),
    };
    let mut all = [0, 1, 2].map(process);
    change(&mut all);
    let found = violations_in(&Census(all.to_vec()), Instant::ZERO, &mut Judgements::default());
    let mut fired: Vec<Check> = found.into_iter().map(|violation| violation.check).collect();
    fired.dedup();
    fired
}

#[test]
fn quiet_world_has_no_violations() {
    assert_eq!(in_changed(|_| ()), []);
}

#[test]
fn false_death_is_detected() {
    let all_hold =
        |all: &mut [ProcessView; 3]| all.iter_mut().for_each(|process| process.members[1].state = State::Dead);
    assert_eq!(in_changed(all_hold), [Check::FalseDeath]);
    let apart = |all: &mut [ProcessView; 3]| {
        all_hold(all);
        (all[1].side, all[1].members) = (1, vec![all[1].members[1].clone()]);
        all[1].members[0].state = State::Alive;
    };
    assert_eq!(in_changed(apart), []);
    let halted = |all: &mut [ProcessView; 3]| {
        all_hold(all);
        all[1].runs_normally = false;
    };
    assert_eq!(in_changed(halted), []);
}

#[test]
fn missed_death_is_detected() {
    let left = |all: &mut [ProcessView; 3]| all[2].phase = Phase::Left;
    assert_eq!(in_changed(left), [Check::MissedDeath]);
    let restarted = |all: &mut [ProcessView; 3]| all[2].boot = BootId::from_u64(9);
    assert_eq!(in_changed(restarted), [Check::MissedDeath]);
}

#[test]
fn disagreement_between_nodes_is_detected() {
    let lacks = |all: &mut [ProcessView; 3]| all[1].members.truncate(2);
    let number = |all: &mut [ProcessView; 3]| all[1].members[0].incarnation = Incarnation::new(1, 1);
    let print = |all: &mut [ProcessView; 3]| all[2].fingerprint = 8;
    let root = |all: &mut [ProcessView; 3]| all[1].rumor_root = 10;
    let state = |all: &mut [ProcessView; 3]| all[1].state_root = 6;
    let zone = |all: &mut [ProcessView; 3]| all[1].members[2].attributes.zone = "y".to_owned();
    let addr = |all: &mut [ProcessView; 3]| all[2].members[0].attributes.addr.set_port(1);
    let changes: [fn(&mut [ProcessView; 3]); 7] = [lacks, number, print, root, state, zone, addr];
    for (nth, change) in changes.into_iter().enumerate() {
        assert_eq!(in_changed(change), [Check::Agreement], "change {nth}");
    }
}

#[test]
fn full_stores_may_differ() {
    let crowded = |all: &mut [ProcessView; 3]| (all[1].state_root, all[2].state_full) = (6, true);
    assert_eq!(in_changed(crowded), []);
}

#[test]
fn failed_join_is_detected() {
    let outside = |all: &mut [ProcessView; 3]| {
        all[2].phase = Phase::Joining;
        all.iter_mut().for_each(|process| process.members.truncate(2));
    };
    assert_eq!(in_changed(outside), [Check::Agreement]);
    let taken = |all: &mut [ProcessView; 3]| {
        outside(all);
        all[2].id = all[1].id;
    };
    assert_eq!(in_changed(taken), []);
}
