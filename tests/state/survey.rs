//! Tests surveys. With a survey, a member asks all others whether they have received a certain write.

use bruit::{Config, Limits, Phase, Profile, Span, Write};
use bruit_sim::{HostId, Spec};

use super::support::{converged, own, removed, replicas, write};
use crate::common::params::{params, params_with};

#[test]
fn surveys_find_who_holds_a_write() {
    let (mut world, hosts) = replicas(1, 60, &Config::default(), 100);
    write(&mut world, hosts[5], own("k", "v")).expect("taken");
    let last = world.node(hosts[5]).expect("it runs").last_write();
    assert_eq!(last.2, 1);
    world.survey(hosts[5], last).expect("a member asks");
    let coverage = |w: &super::support::Cluster| w.node(hosts[5]).expect("it runs").coverage().expect("asked");
    assert_eq!((coverage(&world).held, coverage(&world).of), (1, 60), "itself");
    let all = world.run_until(Span::secs(10), |w| coverage(w).held == 60);
    assert!(all.is_some_and(|took| took < Span::secs(4)), "{:?}", coverage(&world));
    assert!(!coverage(&world).running);
    // The survey repeats its questions only to members that lack the write.
    assert!(coverage(&world).asked < 60 * 12, "{:?}", coverage(&world));
    let asked = coverage(&world).asked;
    world.run_for(Span::secs(2));
    assert_eq!(coverage(&world).asked, asked);

    // One member is cut off and does not receive the write. The survey must report that.
    world.network.partition(&[&hosts[59..], &hosts[..59]]);
    write(&mut world, hosts[5], own("k", "w")).expect("taken");
    let last = world.node(hosts[5]).expect("it runs").last_write();
    world.survey(hosts[5], last).expect("a member asks");
    world.run_for(Span::millis(900));
    let node = world.node(hosts[5]).expect("it runs");
    let lacks = |progress: &Option<bruit::wire::Progress>| progress.is_none_or(|p| p.complete < 2);
    let missing: Vec<_> = node.surveyed().filter(|(_, progress)| lacks(progress)).map(|(id, _)| id).collect();
    assert!(missing.contains(&world.id(hosts[59])), "{missing:?}");
}

#[test]
fn surveys_return_all_fingerprints() {
    let (mut world, hosts) = replicas(2, 20, &Config::default(), 0);
    for host in &hosts {
        write(&mut world, *host, own("k", "v")).expect("taken");
    }
    world.run_for(Span::secs(6));
    let last = world.node(hosts[0]).expect("it runs").last_write();
    world.survey(hosts[0], last).expect("a member asks");
    world.run_for(Span::secs(1));
    let node = world.node(hosts[0]).expect("it runs");
    let own = node.surveyed().next().and_then(|(_, progress)| progress).expect("itself");
    assert_eq!(node.surveyed().count(), 20);
    for (id, progress) in node.surveyed() {
        let progress = progress.unwrap_or_else(|| panic!("{id} has answered"));
        assert_eq!((progress.membership, progress.state), (own.membership, own.state), "{id}");
    }
}

#[test]
fn ended_surveys_ask_nobody() {
    let (mut world, hosts) = replicas(3, 20, &Config::default(), 0);
    // One member is cut off and does not receive the write, so the survey goes on asking.
    world.network.partition(&[&hosts[19..], &hosts[..19]]);
    write(&mut world, hosts[0], own("k", "v")).expect("taken");
    let last = world.node(hosts[0]).expect("it runs").last_write();
    world.survey(hosts[0], last).expect("a member asks");
    let coverage = |w: &super::support::Cluster| w.node(hosts[0]).expect("it runs").coverage().expect("asked");
    let asks_again = world.run_until(Span::secs(5), |w| coverage(w).held == 19 && coverage(w).asked > 40);
    assert!(asks_again.is_some() && coverage(&world).running, "{:?}", coverage(&world));
    world.end_survey(hosts[0]).expect("always");
    let (asked, sent) = (coverage(&world).asked, |w: &super::support::Cluster| {
        w.node(hosts[0]).expect("it runs").counters().sent(bruit::wire::Kind::Survey)
    });
    world.run_for(Span::millis(1));
    let before = sent(&world);
    world.run_for(Span::secs(1));
    assert_eq!((coverage(&world).asked, sent(&world)), (asked, before));
    assert!(!coverage(&world).running && coverage(&world).held >= 18, "earlier answers are kept");
    // After a survey was ended, a new one can be started.
    world.survey(hosts[0], last).expect("a member asks");
    world.run_for(Span::secs(1));
    assert!(sent(&world) > before);
}

/// A survey goes on while members join, so that a program that waits until all hold a write does not wait in vain.
#[test]
fn newcomers_are_surveyed() {
    let (mut world, hosts) = replicas(6, 10, &Config::default(), 0);
    write(&mut world, hosts[0], own("k", "v")).expect("taken");
    let first = world.node(hosts[0]).expect("it runs");
    let (last, params) = (first.last_write(), first.params().clone());
    world.survey(hosts[0], last).expect("a member asks");
    let coverage = |w: &super::support::Cluster| w.node(hosts[0]).expect("it runs").coverage().expect("asked");
    assert!(world.run_until(Span::secs(10), |w| coverage(w).held == 10).is_some(), "{:?}", coverage(&world));
    let seed = world.addr(hosts[0]);
    world.start(&Spec::new("late", params), &[seed]).expect("a good spec");
    let all = world.run_until(Span::secs(10), |w| coverage(w).held == 11);
    assert!(all.is_some() && coverage(&world).of == 11, "{:?}", coverage(&world));
}

#[test]
fn restarted_members_have_not_answered() {
    let (mut world, hosts) = replicas(7, 10, &Config::default(), 0);
    write(&mut world, hosts[0], own("k", "v")).expect("taken");
    let last = world.node(hosts[0]).expect("it runs").last_write();
    world.survey(hosts[0], last).expect("a member asks");
    let held = |w: &super::support::Cluster| w.node(hosts[0]).expect("it runs").coverage().expect("asked").held;
    assert!(world.run_until(Span::secs(10), |w| held(w) == 10).is_some(), "{} of 10", held(&world));
    world.end_survey(hosts[0]).expect("always");
    let seed = world.addr(hosts[0]);
    world.restart(hosts[9], None, &[seed]).expect("it ran before");
    world.run_for(Span::secs(5));
    assert!(world.all_see(10));
    assert_eq!(held(&world), 9, "the new instance was not asked");
}

#[test]
fn members_beyond_the_owners_are_surveyed() {
    let (mut world, _) = replicas(8, 1, &Config::default(), 0);
    let few_owners = params_with(&Config::default(), &Limits { state_owners: 2, ..Limits::for_members(8) });
    let asks = world.start(&Spec::new("asks", few_owners), &[]).expect("a good spec");
    let seed = world.addr(asks);
    for name in ["a", "b", "c", "d"] {
        let wide = params(Profile::Lan, 8);
        world.start(&Spec::new(name, wide), &[seed]).expect("a good spec");
    }
    world.run_for(Span::secs(5));
    write(&mut world, asks, own("k", "v")).expect("taken");
    let last = world.node(asks).expect("it runs").last_write();
    world.survey(asks, last).expect("a member asks");
    let coverage = |w: &super::support::Cluster| w.node(asks).expect("it runs").coverage().expect("asked");
    let all = world.run_until(Span::secs(10), |w| coverage(w).held == 5);
    assert!(all.is_some(), "{:?}", coverage(&world));
}

#[test]
fn surveys_end_when_the_node_leaves() {
    let (mut world, hosts) = replicas(9, 10, &Config::default(), 0);
    world.network.partition(&[&hosts[9..], &hosts[..9]]);
    write(&mut world, hosts[0], own("k", "v")).expect("taken");
    let last = world.node(hosts[0]).expect("it runs").last_write();
    world.survey(hosts[0], last).expect("a member asks");
    let runs = |w: &super::support::Cluster| w.node(hosts[0]).expect("it runs").coverage().expect("asked").running;
    assert!(runs(&world), "one member has not answered");
    world.leave(hosts[0]).expect("a member leaves");
    world.run_for(Span::secs(2));
    assert_eq!(world.node(hosts[0]).map(|node| node.phase()), Some(Phase::Left));
    assert!(!runs(&world), "nobody is asked any more");
}

/// Cuts off the last of ten members while the first one writes. When this member can be reached again, the writes have
/// expired, and no other member can supply them. A survey of these writes must still complete.
fn survey_expired_writes(seed: u64, writes: &[Write<'_>]) {
    let config = Config { tombstone_retention: std::time::Duration::from_secs(2), ..Config::default() };
    let (mut world, hosts) = replicas(seed, 10, &config, 0);
    write(&mut world, hosts[0], own("kept", "y")).expect("taken");
    world.run_for(Span::secs(10));
    world.network.partition(&[&hosts[9..], &hosts[..9]]);
    for one in writes {
        write(&mut world, hosts[0], *one).expect("taken");
    }
    world.run_for(Span::millis(2_500));
    world.network.heal();
    world.run_for(Span::secs(20));
    let last = world.node(hosts[0]).expect("it runs").last_write();
    let behind =
        |w: &super::support::Cluster, host: HostId| w.node(host).expect("it runs").watermark(last.0, last.1) < last.2;
    assert!(converged(&world, &hosts) && behind(&world, hosts[9]), "all hold the same, but one has a lower watermark");
    world.survey(hosts[0], last).expect("a member asks");
    let held = |w: &super::support::Cluster| w.node(hosts[0]).expect("it runs").coverage().expect("asked").held;
    let all = world.run_until(Span::secs(20), |w| held(w) == 10);
    assert!(all.is_some() && !behind(&world, hosts[9]), "held by {}", held(&world));
}

#[test]
fn surveys_accept_expired_leases() {
    survey_expired_writes(4, &[Write { ttl: Some(Span::secs(1)), ..own("lease", "mine") }]);
}

#[test]
fn surveys_accept_forgotten_removals() {
    survey_expired_writes(5, &[own("old", "x"), removed("old")]);
}
