//! Tests members that return after folds: they destroy nothing while they catch up, and report only real losses.

use bruit::{Config, Limits, Notice, Profile, SharedOp, Span};
use bruit_sim::{Bounds, Death, HostId, Spec, World};

use super::shared::{all_see, op, set};
use super::support::{Cluster, Watch, converged};
use crate::common::clusters::{short_link, start_with_folders};
use crate::common::params::params_with;

const SETS: [&str; 4] = ["s0", "s1", "s2", "s3"];
/// Long enough for a member to be declared dead, and then forgotten.
const BEYOND_RETENTION: Span = Span::secs(40);

fn set_loss(world: &mut Cluster, loss_permille: u32) {
    world.network.set_all(short_link(loss_permille));
}

/// Returns four members with data folders and small stores.
fn four_small_stores(seed: u64) -> (Cluster, [HostId; 4]) {
    let config = Config { down_retention: std::time::Duration::from_secs(20), ..Config::new(Profile::Lan) };
    let params =
        params_with(&config, &Limits { rumors: 64, rumor_bytes: 32 << 10, state_keys: 96, ..Limits::for_members(16) });
    let mut world = World::watched(seed, Bounds::default(), Watch::default());
    set_loss(&mut world, 0);
    let hosts = start_with_folders(&mut world, ["a", "b", "c", "x"], &params);
    world.run_for(Span::secs(10));
    (world, hosts)
}

fn write(world: &mut Cluster, host: HostId, key: &str, change: SharedOp<'_>) {
    world.write_shared(host, op(key, change)).expect("there is room");
}

/// Lets one process after the other add to counters, until the members have made another checkpoint.
fn fold(world: &mut Cluster, host: HostId) {
    let checkpoints = |world: &Cluster| world.node(host).expect("it runs").folding().checkpoints;
    let (before, seeds) = (checkpoints(world), [world.addr(host)]);
    let spec = Spec::new(&format!("filler{before}"), world.node(host).expect("it runs").params().clone());
    let filler = world.start(&spec, &seeds).expect("a good name");
    for _ in 0..400 {
        world.run_for(Span::millis(100));
        for nth in 0..8 {
            let _may_be_full = world.write_shared(filler, op(&format!("filler{nth}"), SharedOp::Add(1)));
        }
        world.run_for(Span::millis(300));
        if checkpoints(world) > before {
            world.leave(filler).expect("it is a member");
            return world.run_for(Span::secs(3));
        }
        world.restart(filler, None, &seeds).expect("the same spec");
    }
    panic!("the members do not fold");
}

fn reports(world: &Cluster, hosts: &[HostId]) -> Vec<String> {
    let key = |(_, notice)| if let Notice::WriteDropped { key, .. } = notice { Some(key.to_string()) } else { None };
    hosts.iter().flat_map(|host| world.notices(*host)).filter_map(key).collect()
}

fn restart_and_settle(world: &mut Cluster, hosts: &[HostId; 4], loss_permille: u32) {
    set_loss(world, loss_permille);
    world.restart(hosts[3], None, &[world.addr(hosts[0])]).expect("the same spec");
    world.run_for(Span::secs(3));
    set_loss(world, 0);
    world.run_for(Span::secs(20));
    assert!(converged(world, hosts));
}

#[test]
fn a_member_that_has_missed_a_fold_deletes_no_element() {
    for seed in 1..=6 {
        let (mut world, hosts) = four_small_stores(seed);
        let (writers, away) = (&hosts[..3], hosts[3]);
        for key in SETS {
            write(&mut world, away, key, SharedOp::Insert(b"x"));
            for writer in writers {
                write(&mut world, *writer, key, SharedOp::Insert(b"old"));
                write(&mut world, *writer, key, SharedOp::Remove(b"old"));
            }
        }
        world.run_for(Span::secs(3));
        world.leave(away).expect("it is a member");
        world.run_for(Span::secs(2));
        for (writer, name) in writers.iter().zip(["a", "b", "c"]) {
            for key in SETS {
                world.write_shared(*writer, set(&format!("{name}{key}"), &"v".repeat(1_000))).expect("there is room");
            }
            SETS.iter().for_each(|key| write(&mut world, *writer, key, SharedOp::Insert(name.as_bytes())));
        }
        fold(&mut world, hosts[0]);
        restart_and_settle(&mut world, &hosts, 250);
        SETS.iter().for_each(|key| all_see(&world, &hosts, key, "{a,b,c,x}"));
        assert_eq!(reports(&world, &hosts), [""; 0], "seed {seed}");
    }
}

/// The member has crashed, so it cannot know that others have its writes. Only the checkpoint can show that.
#[test]
fn a_member_that_has_missed_several_folds_reports_only_what_is_lost() {
    for folds_before in [0, 1] {
        let (mut world, hosts) = four_small_stores(7);
        let away = hosts[3];
        (0..8).for_each(|nth| write(&mut world, hosts[nth % 4], &format!("early{nth}"), SharedOp::Add(1)));
        (0..folds_before).for_each(|_| fold(&mut world, hosts[0]));
        (0..8).for_each(|nth| write(&mut world, hosts[nth % 4], &format!("late{nth}"), SharedOp::Add(1)));
        world.run_for(Span::secs(3));
        world.network.partition(&[&[away]]);
        write(&mut world, away, "lost", SharedOp::Add(1));
        world.run_for(Span::secs(2));
        world.crash(away, Death::Refusing);
        world.network.heal();
        world.run_for(BEYOND_RETENTION);
        (0..3).for_each(|_| fold(&mut world, hosts[0]));
        restart_and_settle(&mut world, &hosts, 0);
        assert_eq!(reports(&world, &hosts), ["lost"], "after {folds_before} folds");
        all_see(&world, &hosts, "late3", "1");
    }
}

#[test]
fn a_late_insertion_is_reported_only_if_it_brings_an_element_back() {
    let (mut world, hosts) = four_small_stores(8);
    let away = hosts[3];
    for key in ["emptied", "kept"] {
        write(&mut world, hosts[0], key, SharedOp::Insert(b"a"));
        write(&mut world, away, key, SharedOp::Insert(b"old"));
    }
    world.run_for(Span::secs(3));
    world.network.partition(&[&[away]]);
    write(&mut world, hosts[1], "emptied", SharedOp::Remove(b"old"));
    ["kept", "emptied"].into_iter().for_each(|key| write(&mut world, away, key, SharedOp::Insert(b"new")));
    world.run_for(BEYOND_RETENTION);
    (0..2).for_each(|_| fold(&mut world, hosts[0]));
    world.network.heal();
    world.run_for(Span::secs(60));
    all_see(&world, &hosts, "kept", "{a,new,old}");
    all_see(&world, &hosts, "emptied", "{a,new,old}");
    let mut reported = reports(&world, &hosts);
    reported.dedup();
    assert_eq!(reported, ["emptied"]);
}

/// The write of the smaller side may be dropped, but it must not take the value with it that it has overwritten.
#[test]
fn a_dropped_write_leaves_the_value_of_the_larger_side() {
    for written_after in [Span::ZERO, Span::secs(2), BEYOND_RETENTION] {
        let (mut world, hosts) = four_small_stores(9);
        let away = hosts[3];
        world.write_shared(hosts[0], set("color", "red")).expect("there is room");
        world.run_for(Span::secs(3));
        world.network.partition(&[&[away]]);
        world.run_for(written_after);
        world.write_shared(away, set("color", "blue")).expect("there is room");
        world.run_for(BEYOND_RETENTION);
        fold(&mut world, hosts[0]);
        world.network.heal();
        world.run_for(Span::secs(60));
        all_see(&world, &hosts, "color", "red");
        assert_eq!(reports(&world, &hosts), ["color"]);
    }
}

#[test]
fn members_that_have_handed_over_to_each_other_report_dropped_writes() {
    for folds in [1, 3] {
        let (mut world, hosts) = four_small_stores(1);
        let (stayers, leavers) = hosts.split_at(2);
        write(&mut world, leavers[0], "kept", SharedOp::Add(1));
        world.run_for(Span::secs(3));
        world.network.partition(&[leavers]);
        write(&mut world, leavers[1], "lost", SharedOp::Add(1));
        world.run_for(BEYOND_RETENTION);
        leavers.iter().for_each(|host| world.hand_over(*host, Span::secs(2)));
        world.run_for(Span::secs(3));
        leavers.iter().for_each(|host| world.leave(*host).expect("it is a member"));
        world.remove_missing(stayers[0]).expect("it is a member");
        world.run_for(BEYOND_RETENTION);
        (0..folds).for_each(|_| fold(&mut world, stayers[0]));
        world.network.heal();
        world.restart(leavers[0], None, &[world.addr(stayers[0])]).expect("the same spec");
        restart_and_settle(&mut world, &hosts, 0);
        assert_eq!(reports(&world, &hosts), ["lost", "lost"], "{folds} folds");
    }
}

#[test]
fn an_overwritten_value_returns_although_the_writer_has_restarted() {
    for restarts_behind_the_cut in [false, true] {
        let (mut world, hosts) = four_small_stores(1);
        world.write_shared(hosts[0], set("color", "red")).expect("there is room");
        world.run_for(Span::secs(3));
        world.network.partition(&[&hosts[3..]]);
        world.run_for(BEYOND_RETENTION);
        world.write_shared(hosts[3], set("color", "blue")).expect("there is room");
        world.run_for(Span::secs(3));
        if restarts_behind_the_cut {
            world.restart(hosts[3], None, &[world.addr(hosts[0])]).expect("the same spec");
            world.run_for(Span::secs(30));
        }
        world.crash(hosts[3], Death::Silent);
        fold(&mut world, hosts[0]);
        world.network.heal();
        restart_and_settle(&mut world, &hosts, 0);
        assert_eq!(reports(&world, &hosts), ["color"]);
        all_see(&world, &hosts, "color", "red");
    }
}
