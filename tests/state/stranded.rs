//! Tests that a node which sees half of its cluster or less knows it, says so, and does not fold.

use std::time::Duration;

use bruit::{Instant, Notice, Params, Refusal, SharedOp, Span, Voters, ZoneLinks};
use bruit_sim::{Bounds, Build, Death, HostId, Spec, World};

use super::folds::{
    KEYS, RETENTION, add, add_and_restart, checkpoints, dropped, heal, restart, small, small_stores, with_spare_hosts,
};
use super::shared::{all_see, op};
use super::support::{Cluster, Watch};
use crate::common::clusters::{numbered, start_all};

/// A time after which a node that is alone has declared all others dead, and has forgotten them.
const LONG: Span = Span::secs(200);

fn stranded(world: &Cluster, host: HostId) -> Option<(u32, u32)> {
    world.node(host).expect("it runs").stranded().map(|stranded| (stranded.up, stranded.of))
}

fn notices(world: &Cluster, host: HostId) -> Vec<&'static str> {
    world.notices(host).map(|(_, notice)| notice.name()).filter(|name| name.starts_with("strand")).collect()
}

/// Fills three quarters of all stores with counters of one writer.
fn fill(world: &mut Cluster, writer: HostId) {
    (0..KEYS * 3 / 4).for_each(|n| add(world, writer, &format!("c{n}"), 1));
    world.run_for(Span::secs(3));
}

fn with_folders(seed: u64, members: u32, params: &Params) -> (Cluster, Vec<HostId>) {
    let mut world = World::watched(seed, Bounds::default(), Watch::default());
    let hosts = start_all(&mut world, Build::default().with_folder(true), numbered(members, params.clone()));
    world.run_for(Span::secs(15));
    (world, hosts)
}

fn join(world: &mut Cluster, name: &str, seed: HostId) -> HostId {
    let host = world.start(&Spec::new(name, small()), &[world.addr(seed)]).expect("a good name");
    world.run_for(Span::secs(2));
    host
}

#[test]
fn an_idle_host_that_is_cut_off_voids_no_write() {
    // Each host takes its turn, since the order of ids decides in which order it declares the others dead.
    for lone in 0..5 {
        let (mut world, mut hosts) = small_stores(1, 5);
        hosts.rotate_left(lone);
        fill(&mut world, hosts[1]);
        world.network.partition(&[&hosts[..1]]);
        world.run_for(LONG);
        add(&mut world, hosts[1], "c0", 1_000);
        world.run_for(Span::secs(3));
        assert_eq!((stranded(&world, hosts[0]), stranded(&world, hosts[1])), (Some((1, 5)), None));
        assert_eq!(checkpoints(&world, hosts[0]), 0);
        heal(&mut world, &hosts);
        all_see(&world, &hosts, "c0", "1001");
        assert_eq!(dropped(&world, &hosts), [""; 0]);
        assert_eq!(notices(&world, hosts[0]), ["stranded", "stranding_ended"]);
    }
}

#[test]
fn a_stranded_side_refuses_writes_until_it_is_accepted() {
    let (mut world, hosts) = small_stores(2, 5);
    fill(&mut world, hosts[4]);
    hosts[2..].iter().for_each(|host| world.crash(*host, Death::Silent));
    world.run_for(LONG);
    let refusal = (0..KEYS).find_map(|n| world.write_shared(hosts[0], op(&format!("m{n}"), SharedOp::Add(1))).err());
    assert!(matches!(refusal, Some(Refusal::StateFull { .. })));
    world.run_for(Span::secs(10));
    let node = world.node(hosts[0]).expect("it runs");
    assert!(node.is_ready() && node.folding().waits_for.is_some() && checkpoints(&world, hosts[0]) == 0);

    world.remove(hosts[0], world.id(hosts[4])).expect("it is forgotten, but missing");
    world.run_for(Span::secs(2));
    assert_eq!(stranded(&world, hosts[1]), Some((2, 4)), "half is not enough");
    world.remove_missing(hosts[1]).expect("it is a member");
    world.run_until(Span::secs(20), |world| checkpoints(world, hosts[0]) > 0).expect("they fold");
    assert_eq!((stranded(&world, hosts[0]), stranded(&world, hosts[1])), (None, None));
}

#[test]
fn a_host_that_restarts_alone_remembers_its_cluster() {
    let (mut world, hosts) = with_folders(3, 4, &small());
    let lone = hosts[3];
    fill(&mut world, hosts[0]);
    world.network.partition(&[&[lone]]);
    for _ in 0..3 {
        restart(&mut world, lone, hosts[0]);
        world.run_for(LONG);
        assert_eq!((stranded(&world, lone), checkpoints(&world, lone)), (Some((1, 4)), 0));
    }
    add(&mut world, lone, "c0", 1);
    let last_write = world.node(lone).expect("it runs").last_write();
    world.survey(lone, last_write).expect("it is a member");
    let coverage = world.node(lone).and_then(|node| node.coverage()).expect("a survey runs");
    assert_eq!((coverage.held, coverage.of), (1, 4));

    world.remove_missing(lone).expect("it is a member");
    world.run_for(Span::secs(3));
    restart(&mut world, lone, hosts[0]);
    assert_eq!(stranded(&world, lone), None, "the removal is stored too");
}

#[test]
fn a_small_side_stays_stranded_through_restarts_and_joins() {
    let (mut world, hosts) = small_stores(4, 7);
    fill(&mut world, hosts[6]);
    world.network.partition(&[&hosts[2..]]);
    world.run_for(LONG);
    for (host, seed) in [(0, 1), (1, 0), (0, 1)] {
        restart(&mut world, hosts[host], hosts[seed]);
        world.run_for(Span::millis(300));
    }
    for up in 3..=5 {
        let new = join(&mut world, &format!("new{up}"), hosts[0]);
        world.run_for(Span::secs(10));
        assert_eq!([hosts[0], new].map(|host| stranded(&world, host)), [Some((up, up + 5)); 2]);
    }
    assert_eq!(checkpoints(&world, hosts[0]), 0);
    join(&mut world, "sixth", hosts[0]);
    assert_eq!(stranded(&world, hosts[0]), None, "six outnumber the missing five");
}

#[test]
fn a_seed_that_restarts_during_a_cut_learns_the_size_of_its_cluster() {
    let (mut world, hosts) = small_stores(13, 12);
    add(&mut world, hosts[0], "n", 1);
    world.network.partition(&[&hosts[..2]]);
    for host in &hosts[..2] {
        world.leave(*host).expect("it is a member");
        world.run_for(Span::millis(300));
        restart(&mut world, *host, hosts[0]);
        world.run_until(LONG, |world| world.node(*host).is_some_and(|node| node.is_ready())).expect("it gets ready");
    }
    world.run_for(LONG);
    assert_eq!(stranded(&world, hosts[1]), Some((2, 12)));
}

#[test]
fn a_cluster_that_falls_apart_in_steps_has_one_majority() {
    let (mut world, hosts) = small_stores(5, 5);
    add(&mut world, hosts[0], "n", 1);
    world.network.partition(&[&hosts[..3]]);
    world.run_for(RETENTION / 2);
    world.network.partition(&[&hosts[..2]]);
    world.run_for(LONG);
    assert_eq!([0, 2].map(|nth| stranded(&world, hosts[nth])), [Some((2, 5)), None]);
}

#[test]
fn members_that_crash_one_by_one_strand_nobody() {
    for (members, pause, is_replaced) in
        [(3, LONG, true), (5, Span::secs(4), true), (12, Span::secs(2), true), (5, LONG, false)]
    {
        let (mut world, mut hosts) = small_stores(6, members);
        add(&mut world, hosts[0], "n", 1);
        for round in 0..if is_replaced { members * 2 } else { members - 2 } {
            world.crash(hosts.remove(0), Death::Refusing);
            world.run_for(pause);
            if is_replaced {
                hosts.push(join(&mut world, &format!("new{round}"), hosts[hosts.len() - 1]));
            }
            assert!(hosts.iter().all(|host| stranded(&world, *host).is_none()), "{members} members, round {round}");
        }
    }
}

#[test]
fn a_node_learns_of_the_members_that_have_left_in_its_absence() {
    let (mut world, hosts) = with_folders(7, 7, &small());
    world.back_up(hosts[1]);
    world.network.partition(&[&hosts[1..2]]);
    for host in &hosts[2..] {
        world.leave(*host).expect("it is a member");
        world.run_for(Span::secs(1));
    }
    world.run_for(LONG);
    assert_eq!(stranded(&world, hosts[1]), Some((1, 7)));
    restart(&mut world, hosts[0], hosts[1]);
    heal(&mut world, &hosts[..2]);
    assert_eq!([0, 1].map(|nth| stranded(&world, hosts[nth])), [None; 2]);

    world.crash(hosts[1], Death::Refusing);
    assert!(world.restore_backup(hosts[1]));
    restart(&mut world, hosts[1], hosts[0]);
    world.run_for(Span::secs(5));
    assert_eq!([0, 1].map(|nth| stranded(&world, hosts[nth])), [None; 2], "also from an old backup");
}

#[test]
fn a_cluster_with_nothing_to_lose_has_no_lasting_alarm() {
    let (mut world, hosts) = small_stores(8, 3);
    hosts[1..].iter().for_each(|host| world.crash(*host, Death::Silent));
    world.run_until(LONG, |world| stranded(world, hosts[0]) == Some((1, 3))).expect("it notices");
    world.run_for(LONG * 4);
    assert_eq!((stranded(&world, hosts[0]), notices(&world, hosts[0])), (None, vec!["stranded"]));
    add(&mut world, hosts[0], "n", 1);
    assert_eq!(stranded(&world, hosts[0]), Some((1, 3)), "the others may have keys too");
}

#[test]
fn members_of_an_unreachable_zone_are_missing() {
    let links = ZoneLinks::default().with_down_after(Duration::from_secs(100));
    let params = small().with_zone_links(links).expect("a good time");
    let spec = |n| Spec {
        zone: if n < 3 { "small" } else { "large" }.to_owned(),
        ..Spec::new(&format!("n{n}"), params.clone())
    };
    let (mut world, hosts) = with_spare_hosts(9, &(0..7).map(spec).collect::<Vec<_>>());
    fill(&mut world, hosts[6]);
    world.network.partition(&[&hosts[..3]]);
    for wait in [Span::secs(45), LONG] {
        world.run_for(wait);
        assert_eq!([0, 3].map(|nth| stranded(&world, hosts[nth])), [Some((3, 7)), None]);
    }
    assert_eq!(checkpoints(&world, hosts[0]), 0);
}

/// The leader takes itself for the majority, as one of an earlier version does.
#[test]
fn a_stranded_node_confirms_no_fold() {
    let sure = small().with_voters(Voters::new(1).expect("not 0").with_tag("sure", "yes"));
    let mut specs: Vec<Spec> = (0..5).map(|n| Spec::new(&format!("n{n}"), small())).collect();
    specs[0] = Spec { tags: vec![("sure".to_owned(), "yes".to_owned())], ..Spec::new("n0", sure) };
    let (mut world, hosts) = with_spare_hosts(10, &specs);
    fill(&mut world, hosts[4]);
    world.network.partition(&[&hosts[..2]]);
    world.run_for(LONG);
    let folding = world.node(hosts[0]).expect("it runs").folding();
    assert_eq!((folding.checkpoints, folding.waits_for), (0, Some(world.id(hosts[1]))));
}

#[test]
fn declared_voters_decide_who_is_stranded() {
    let params = small().with_voters(Voters::new(3).expect("not 0"));
    let (mut world, hosts) = with_folders(11, 3, &params);
    add_and_restart(&mut world, hosts[2], hosts[0], 1);
    hosts[1..].iter().for_each(|host| world.crash(*host, Death::Silent));
    world.run_for(LONG);
    let is_reported = |(_, notice)| matches!(notice, Notice::Stranded(stranded) if stranded.counts_voters);
    assert!(world.notices(hosts[0]).any(is_reported));
    world.remove_missing(hosts[0]).expect("it is a member");
    assert_eq!(stranded(&world, hosts[0]), Some((1, 3)));
    world.set_voters(hosts[0], &Voters::new(1).expect("not 0")).expect("it has voters");
    assert_eq!(stranded(&world, hosts[0]), Some((1, 3)), "only a majority gives up seats");
    world.force_voters_gone(hosts[0]).expect("the majority is lost");
    assert_eq!(stranded(&world, hosts[0]), None);
}

#[test]
fn the_seats_of_voters_survive_a_restart() {
    let params = small().with_fence(Voters::new(3).expect("not 0"), Duration::from_secs(2)).expect("a good time");
    let (mut world, hosts) = with_folders(12, 5, &params);
    let has_fence = |world: &Cluster, host: HostId| {
        world.node(host).expect("it runs").fence_deadline() > Instant::ZERO + world.clock(host)
    };
    world.network.partition(&[&hosts[..3]]);
    for _ in 0..2 {
        world.run_for(Span::secs(10));
        hosts[3..].iter().for_each(|host| world.crash(*host, Death::Silent));
        hosts[3..].iter().for_each(|host| restart(&mut world, *host, hosts[0]));
        assert_eq!(world.run_until(LONG, |world| hosts[3..].iter().any(|host| has_fence(world, *host))), None);
        assert!(has_fence(&world, hosts[0]) && stranded(&world, hosts[3]) == Some((2, 5)));
    }
    world.network.heal();
    hosts.iter().for_each(|host| world.crash(*host, Death::Silent));
    hosts.iter().for_each(|host| restart(&mut world, *host, hosts[0]));
    world
        .run_until(LONG, |world| hosts.iter().all(|host| has_fence(world, *host)))
        .expect("a power cut ends no cluster");
}

/// Lets a further member join and crash, so that there is one to remove.
fn lose_a_member(world: &mut Cluster, seed: HostId) {
    let lost = join(world, "lost", seed);
    world.crash(lost, Death::Refusing);
    world.run_for(Span::secs(10));
}

#[test]
fn an_earlier_removal_spares_those_that_a_new_process_misses() {
    let fenced = small().with_fence(Voters::new(5).expect("not 0"), Duration::from_secs(2)).expect("a good time");
    for (params, seats) in [(small(), 0), (fenced, 5)] {
        let (mut world, hosts) = with_folders(14, 5, &params);
        lose_a_member(&mut world, hosts[0]);
        world.remove_missing(hosts[0]).expect("it is a member");
        world.run_for(Span::secs(1));
        world.network.partition(&[&hosts[..2]]);
        world.run_until(Span::secs(20), |world| stranded(world, hosts[0]) == Some((2, 5))).expect("it notices");
        restart(&mut world, hosts[1], hosts[0]);
        world.run_for(Span::secs(10));
        for host in &hosts[..2] {
            assert_eq!(stranded(&world, *host), Some((2, 5)));
            assert_eq!(world.node(*host).expect("it runs").seated_voters().len(), seats);
        }
    }
}

#[test]
fn a_removal_that_arrives_late_spares_those_that_have_failed_since() {
    let (mut world, hosts) = small_stores(15, 7);
    lose_a_member(&mut world, hosts[0]);
    world.network.partition(&[&hosts[1..3]]);
    world.remove_missing(hosts[0]).expect("it is a member");
    world.run_until(Span::secs(25), |world| stranded(world, hosts[1]).is_some()).expect("it notices");
    world.network.partition(&[&hosts[..3]]);
    world.run_for(Span::secs(30));
    assert_eq!([0, 1].map(|nth| stranded(&world, hosts[nth])), [Some((3, 7)); 2]);
}

#[test]
fn a_new_generation_repeats_no_command() {
    let (mut world, hosts) = small_stores(16, 5);
    lose_a_member(&mut world, hosts[0]);
    world.remove_missing(hosts[0]).expect("it is a member");
    world.reset_state(hosts[0]).expect("it is a member");
    world.run_for(Span::secs(1));
    world.network.partition(&[&hosts[..2]]);
    world.run_until(Span::secs(20), |world| stranded(world, hosts[1]) == Some((2, 5))).expect("it notices");
    world.set_tags(hosts[0], &[("version", "2")]).expect("a good tag");
    world.run_for(Span::secs(10));
    let resets = world.node(hosts[1]).expect("it runs").counters().state_resets;
    assert_eq!((stranded(&world, hosts[1]), resets), (Some((2, 5)), 1));

    // A command that has not spread yet is not lost.
    world.network.cut(hosts[0], hosts[1]);
    world.reset_state(hosts[0]).expect("it is a member");
    world.set_tags(hosts[0], &[("version", "3")]).expect("a good tag");
    world.network.heal();
    world.run_for(Span::secs(10));
    assert_eq!(world.node(hosts[1]).expect("it runs").counters().state_resets, 2);
}
