//! Tests that folds go on while processes crash, restart, come and go, and that they lose no unset of an absent member.

use std::time::Duration;

use bruit::{Config, Limits, Params, Profile, SharedOp, Span};
use bruit_sim::{Bounds, Build, Death, HostId, Spec};

use super::folds::{KEYS, RETENTION, add, checkpoints, dropped, heal, small, small_stores};
use super::shared::{all_see, op, seen};
use super::support::{self, Cluster, own};
use crate::common::clusters::{numbered, short_link, start_all};
use crate::common::params::params_with;

fn params(retention_secs: u64, state_keys: u32, members: u32) -> Params {
    let config = Config { down_retention: Duration::from_secs(retention_secs), ..Config::new(Profile::Lan) };
    params_with(&config, &Limits { rumors: 64, rumor_bytes: 32 << 10, state_keys, ..Limits::for_members(members) })
}

fn with_folders(seed: u64, members: u32, params: Params) -> (Cluster, Vec<HostId>) {
    let mut world = Cluster::watched(seed, Bounds { hosts: 400, ..Bounds::default() }, Default::default());
    world.network.set_all(short_link(0));
    let hosts = start_all(&mut world, Build::default().with_folder(true), numbered(members, params));
    until_ready(&mut world, &hosts);
    (world, hosts)
}

fn until_ready(world: &mut Cluster, hosts: &[HostId]) {
    let is_ready = |world: &Cluster| hosts.iter().all(|host| world.node(*host).is_some_and(bruit::Node::is_ready));
    world.run_until(Span::secs(60), is_ready).expect("all become ready");
}

/// Restarts the third member after each of `times` additions of 1 to the key `n`. A node with a folder is not ready at once.
fn add_and_restart(world: &mut Cluster, hosts: &[HostId], times: u32) {
    for _ in 0..times {
        super::folds::add_and_restart(world, hosts[2], hosts[0], 1);
        until_ready(world, &hosts[2..3]);
    }
}

fn restart_all(world: &mut Cluster, hosts: &[HostId]) {
    hosts.iter().for_each(|host| world.crash(*host, Death::Refusing));
    let seeds = [world.addr(hosts[0])];
    for (nth, host) in hosts.iter().enumerate() {
        world.restart(*host, None, &seeds[..nth.min(1)]).expect("the same spec");
    }
    until_ready(world, hosts);
}

/// Somebody is always absent. In the second case, no member runs for as long as `down_retention` either.
#[test]
fn folds_go_on_while_jobs_come_and_crash() {
    for (seed, restarts_servers) in [(1, false), (2, true)] {
        let params = params(20, 200, 256);
        let (mut world, servers) = with_folders(seed, 3, params.clone());
        for nth in 0..150 {
            let seeds = [world.addr(servers[nth % 3])];
            let job = world.start(&Spec::new(&format!("job{nth}"), params.clone()), &seeds).expect("a good name");
            until_ready(&mut world, &[job]);
            ["a", "b", "c", "d"].iter().for_each(|key| add(&mut world, job, key, 1));
            world.run_for(Span::secs(1));
            if nth % 6 == 0 {
                world.crash(job, Death::Refusing);
            } else {
                world.leave(job).expect("it is a member");
            }
            if restarts_servers && nth % 4 == 0 {
                let server = servers[(nth + 1) % 3];
                world.restart(server, None, &seeds).expect("the same spec");
                until_ready(&mut world, &[server]);
            }
        }
        world.run_for(Span::secs(5));
        ["a", "b", "c", "d"].iter().for_each(|key| all_see(&world, &servers, key, "150"));
        assert_eq!(dropped(&world, &servers), [""; 0], "seed {seed}");
    }
}

/// Starts a job, and returns it when it is ready.
fn start_job(world: &mut Cluster, nth: u32, params: &Params, seed: HostId) -> HostId {
    let job = world.start(&Spec::new(&format!("job{nth}"), params.clone()), &[world.addr(seed)]).expect("a good name");
    until_ready(world, &[job]);
    job
}

#[test]
fn the_attributes_of_ended_jobs_take_no_room() {
    for does_crash in [false, true] {
        let params = params(600, 64, 256);
        let (mut world, servers) = with_folders(5, 2, params.clone());
        for nth in 0..50 {
            let job = start_job(&mut world, nth, &params, servers[0]);
            ["a", "b"].iter().for_each(|key| support::write(&mut world, job, own(key, "v")).expect("there is room"));
            world.run_for(Span::millis(nth.into()) * 10);
            if does_crash {
                world.crash(job, Death::Refusing);
            } else {
                world.leave(job).expect("it is a member");
            }
            world.run_for(Span::secs(2));
        }
        let entries = world.node(servers[0]).expect("it runs").state_used().0;
        assert!(entries <= if does_crash { 18 } else { 0 }, "{entries} entries are left");
    }
}

#[test]
fn a_restarted_member_waits_for_no_job_that_has_left_meanwhile() {
    let params = params(600, 64, 256);
    let (mut world, servers) = with_folders(6, 3, params.clone());
    for nth in 0..60 {
        let job = start_job(&mut world, nth, &params, servers[0]);
        add(&mut world, job, "n", 1);
        world.run_for(Span::secs(if nth == 0 { 10 } else { 1 }));
        if nth == 0 {
            world.crash(servers[2], Death::Refusing);
        }
        world.leave(job).expect("it is a member");
        world.run_for(Span::secs(1));
        if nth == 0 {
            world.restart(servers[2], None, &[world.addr(servers[0])]).expect("the same spec");
        }
    }
    all_see(&world, &servers, "n", "60");
    assert!(checkpoints(&world, servers[0]) > 0);
}

#[test]
fn jobs_that_overwrite_one_key_cannot_overfill_a_store() {
    let params = params(600, 16, 256);
    let (mut world, servers) = with_folders(7, 3, params.clone());
    world.crash(servers[2], Death::Refusing);
    let mut last = String::new();
    for nth in 0..60 {
        let (job, value) = (start_job(&mut world, nth, &params, servers[0]), nth.to_string());
        if world.write_shared(job, super::shared::set("k", &value)).is_ok() {
            last = value;
        }
        world.run_for(Span::secs(2));
        world.leave(job).expect("it is a member");
    }
    assert_ne!(last, "59", "the headers of the jobs wait for the dead member");
    all_see(&world, &servers[..2], "k", &last);
}

#[test]
fn a_fold_follows_the_restart_of_many() {
    let (mut world, hosts) = with_folders(3, 64, params(600, 256, 128));
    let add_all = |world: &mut Cluster| hosts.iter().for_each(|host| add(world, *host, "n", 1));
    add_all(&mut world);
    world.run_for(Span::secs(5));
    restart_all(&mut world, &hosts);
    add_all(&mut world);
    world.run_until(Span::secs(30), |world| hosts.iter().all(|host| checkpoints(world, *host) > 0)).expect("they fold");
    all_see(&world, &hosts, "n", "128");
}

#[test]
fn a_restart_of_all_neither_ends_nor_renews_the_wait_for_a_dead_member() {
    let (mut world, hosts) = with_folders(4, 4, small());
    let (rest, dead) = (&hosts[..3], world.id(hosts[3]));
    world.crash(hosts[3], Death::Refusing);
    let end = world.now() + RETENTION;
    world.run_for(Span::secs(5));
    add_and_restart(&mut world, &hosts, KEYS * 3 / 8);
    for _ in 0..2 {
        world.run_for(Span::secs(8));
        restart_all(&mut world, rest);
    }
    world.run_for(end.since(world.now()).saturating_sub(Span::secs(2)));
    let folding = world.node(hosts[0]).expect("it runs").folding();
    assert_eq!((folding.checkpoints, folding.waits_for), (0, Some(dead)));
    world.run_until(Span::secs(15), |world| checkpoints(world, hosts[0]) > 0).expect("they fold");
}

/// Cuts off the last of five members, after former processes have added `writers` to `n`. That member unsets `n`, and the
/// others fold.
fn unset_beside_a_fold(writers: u32, before_the_cut: impl FnOnce(&mut Cluster, &[HostId])) -> (Cluster, Vec<HostId>) {
    let (mut world, hosts) = with_folders(5, 5, params(600, 4 * writers, 64));
    add_and_restart(&mut world, &hosts, writers);
    before_the_cut(&mut world, &hosts);
    world.run_for(Span::secs(30));
    let folds = checkpoints(&world, hosts[0]);
    world.network.partition(&[&hosts[4..]]);
    world.write_shared(hosts[4], op("n", SharedOp::Unset)).expect("it is a member");
    world.run_for(Span::secs(15));
    (0..writers * 3).for_each(|nth| _ = world.write_shared(hosts[1], op(&format!("k{nth}"), SharedOp::Add(1))));
    world.run_until(Span::secs(20), |world| checkpoints(world, hosts[0]) > folds).expect("they fold without it");
    (world, hosts)
}

/// The key is unknown once a further fold has let the members forget the unset.
fn all_see_no_value(world: &Cluster, hosts: &[HostId]) {
    hosts.iter().for_each(|host| assert!(matches!(seen(world, *host, "n").as_str(), "absent" | "unknown")));
}

/// With 100 writers, the unset has several parts.
#[test]
fn an_unset_of_an_absent_member_cancels_a_total() {
    for writers in [8, 100] {
        let (mut world, hosts) = unset_beside_a_fold(writers, |_, _| {});
        all_see(&world, &hosts[..4], "n", &writers.to_string());
        heal(&mut world, &hosts);
        all_see_no_value(&world, &hosts);
        restart_all(&mut world, &hosts);
        all_see_no_value(&world, &hosts);
        assert_eq!(dropped(&world, &hosts), [""; 0], "{writers} writers");
    }
}

#[test]
fn an_unset_cancels_a_total_that_includes_an_earlier_one() {
    let (mut world, hosts) = unset_beside_a_fold(8, |world, hosts| {
        while checkpoints(world, hosts[0]) == 0 {
            add_and_restart(world, hosts, 1);
        }
        add_and_restart(world, hosts, 4);
    });
    heal(&mut world, &hosts);
    all_see_no_value(&world, &hosts);
    assert_eq!(dropped(&world, &hosts), [""; 0]);
}

#[test]
fn an_unset_that_has_seen_only_a_part_of_a_total_is_reported() {
    let (mut world, hosts) = small_stores(6, 4);
    add_and_restart(&mut world, &hosts, 2);
    world.run_for(Span::secs(2));
    world.network.partition(&[&hosts[3..]]);
    world.write_shared(hosts[3], op("n", SharedOp::Unset)).expect("it is a member");
    world.run_for(RETENTION * 2);
    add_and_restart(&mut world, &hosts, 12);
    world.run_for(Span::secs(10));
    heal(&mut world, &hosts);
    all_see(&world, &hosts, "n", "14");
    assert_eq!(dropped(&world, &hosts[3..]), ["n"]);
}

/// Each window has the account of an ended process, so neither that nor its unset goes without a fold.
#[test]
fn the_unsets_of_a_running_writer_leave_no_trace() {
    let (mut world, hosts) = small_stores(7, 3);
    for window in 0..100 {
        add(&mut world, hosts[2], &format!("w{window}"), 1);
        add_and_restart(&mut world, &hosts, 1);
        world.run_for(Span::millis(500));
        if window >= 4 {
            world.write_shared(hosts[1], op(&format!("w{}", window - 4), SharedOp::Unset)).expect("there is room");
        }
    }
    world.run_for(Span::secs(10));
    all_see(&world, &hosts, "n", "100");
    assert!(hosts.iter().all(|host| world.node(*host).expect("it runs").state_used().0 < KEYS));
    assert_eq!(dropped(&world, &hosts), [""; 0]);
}

/// The others go on folding what had ended before the cut, in several steps, as an earlier absence expires.
#[test]
fn a_short_absence_among_steady_crashes_loses_nothing() {
    let params = params(40, 160, 256);
    let (mut world, servers) = with_folders(8, 5, params.clone());
    let away = servers[4];
    for nth in 0..120 {
        let seeds = [world.addr(servers[nth % 3])];
        let job = world.start(&Spec::new(&format!("job{nth}"), params.clone()), &seeds).expect("a good name");
        until_ready(&mut world, &[job]);
        ["kept", "unset"].iter().for_each(|key| add(&mut world, job, key, 1));
        world.run_for(Span::secs(1));
        if nth % 5 == 0 {
            world.crash(job, Death::Refusing);
        } else {
            world.leave(job).expect("it is a member");
        }
        if nth == 80 {
            world.network.partition(&[&[away]]);
            add(&mut world, away, "kept", 1_000);
            world.write_shared(away, op("unset", SharedOp::Unset)).expect("it is a member");
        } else if nth == 100 {
            assert!(checkpoints(&world, servers[0]) > checkpoints(&world, away), "it misses a fold");
            world.network.heal();
        }
    }
    world.run_for(Span::secs(20));
    all_see(&world, &servers, "kept", "1120");
    all_see(&world, &servers, "unset", "39");
    assert_eq!(dropped(&world, &servers), [""; 0]);
}
