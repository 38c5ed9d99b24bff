//! Tests that the checks of promises detect violations. The nodes are correct, so each test causes a fault of which the
//! checks do not know: it drops datagrams behind the back of the network, or lets clocks nearly stand still.

use std::time::Duration;

use bruit::wire::Kind;
use bruit::{Class, Config, Event, Limits, Order, Params, SharedOp, SharedWrite, Span, Voters};
use bruit_histories::check::{Checks, Promise};
use bruit_histories::swarm::{Chore, Load, Stage};
use bruit_sim::{Death, Fate, HostId, Observer, Passing, Spec};

/// The rate of a clock that nearly stands still.
const STANDING: i32 = -990_000;

fn params(voters: u32) -> Params {
    let params = Params::try_from(Config::default()).expect("the defaults agree with each other");
    match Voters::new(voters) {
        Some(voters) => params.with_fence(voters, Duration::from_secs(3)).expect("a good time"),
        None => params,
    }
}

fn stage() -> Stage {
    let mut stage = Stage::new(1, Checks::default());
    stage.check_promises();
    stage
}

/// Returns a calm cluster with one node in each of `zones`, in which no rule is broken so far.
fn calm<const N: usize>(zones: [&str; N], voters: u32) -> (Stage, [HostId; N]) {
    let (mut stage, mut seeds) = (stage(), Vec::new());
    let hosts = zones.map(|zone| {
        let spec = Spec { zone: zone.to_owned(), ..Spec::new(&format!("n{}", seeds.len()), params(voters)) };
        let host = stage.world.start(&spec, &seeds).expect("a good name");
        stage.world.subscribe(host, None, Order::Arrival).expect("room for it");
        seeds.push(stage.world.addr(host));
        host
    });
    stage.run_for(Span::secs(20));
    assert_eq!(stage.world.observer.0.found(), []);
    (stage, hosts)
}

fn drop_secretly(stage: &mut Stage, is_dropped: impl Fn(&Passing<'_>) -> bool + 'static) {
    stage.world.meddle(Some(Box::new(move |passing| if is_dropped(passing) { Fate::Drop } else { Fate::Pass })));
}

#[track_caller]
fn assert_broken_within(mut stage: Stage, seconds: u64, promise: Promise) {
    stage.run_for(Span::secs(seconds));
    let found = stage.world.observer.0.found();
    let violation = found.iter().find(|violation| violation.promise() == Some(promise));
    assert_eq!(
        violation.map(|found| (found.check, found.rule())),
        Some((promise.check(), promise.name())),
        "{found:?}"
    );
}

#[test]
fn a_node_that_is_ready_without_keys_is_detected() {
    let (mut stage, [a, _, c]) = calm([""; 3], 0);
    assert_eq!(stage.fill(a, 0, 3), 3);
    stage.run_for(Span::secs(5));
    drop_secretly(&mut stage, move |passing| passing.to == Some(c));
    stage.world.restart(c, None, &[]).expect("a good name");
    assert_broken_within(stage, 60, Promise::ReadyHoldsState);
}

#[test]
fn a_lost_key_is_detected() {
    let (mut stage, [a, ..]) = calm([""; 3], 0);
    drop_secretly(&mut stage, |passing| passing.has(Kind::StatePage));
    assert_eq!(stage.fill(a, 0, 1), 1);
    assert_broken_within(stage, 120, Promise::KeysSurvive);
}

#[test]
fn a_key_that_vanishes_is_detected_under_any_fault() {
    let (mut stage, [a, b, _]) = calm([""; 3], 0);
    assert_eq!(stage.fill(a, 0, 1), 1);
    stage.run_for(Span::secs(5));
    stage.world.network.partition(&[&[b]]);
    let unset = SharedWrite { key: b"once0", op: SharedOp::Unset, rule: None, class: Class::Normal, wall_ms: 0 };
    stage.world.write_shared(b, unset).expect("a key can always be unset");
    assert_broken_within(stage, 2, Promise::KeysSurvive);
}

/// Returns a calm cluster of two nodes with small stores and a short retention.
fn with_small_stores() -> (Stage, HostId) {
    let config = Config { down_retention: Duration::from_secs(15), ..Config::default() };
    let params = Params::new(&config, &Limits { state_keys: 64, ..Limits::default() }).expect("good settings");
    let mut stage = stage();
    let a = stage.world.start(&Spec::new("a", params.clone()), &[]).expect("a good name");
    stage.world.start(&Spec::new("b", params), &[stage.world.addr(a)]).expect("a good name");
    stage.run_for(Span::secs(20));
    (stage, a)
}

#[test]
fn a_refusal_with_few_live_keys_is_detected() {
    let (mut stage, a) = with_small_stores();
    // The promise does not know of these keys.
    assert!(stage.fill(a, 0, 100) < 100);
    stage.add_traffic(a, Load::Churn(Chore::Values), Span::secs(1), 1);
    assert_broken_within(stage, 1, Promise::NoRefusal);
}

#[test]
fn a_store_that_stays_full_is_detected() {
    let (mut stage, a) = with_small_stores();
    stage.add_traffic(a, Load::Churn(Chore::FloodValues), Span::secs(1), 1);
    stage.run_for(Span::secs(5));
    drop_secretly(&mut stage, |passing| passing.has(Kind::StatePage));
    stage.add_traffic(a, Load::Churn(Chore::Sweep), Span::secs(10), 12);
    assert_broken_within(stage, 120, Promise::CanBeEmptied);
}

#[test]
fn merged_clusters_are_detected() {
    let (mut stage, [a, ..]) = calm([""; 3], 0);
    let other = stage.world.start(&Spec::new("x", params(0)), &[stage.world.addr(a)]).expect("a good name");
    stage.note_foreign(other);
    assert_broken_within(stage, 5, Promise::ClustersApart);
}

#[test]
fn a_death_without_a_reason_is_detected() {
    let (mut stage, [a, ..]) = calm([""; 3], 0);
    drop_secretly(&mut stage, move |passing| passing.from == a);
    assert_broken_within(stage, 20, Promise::BadRoute);
}

#[test]
fn unnoticed_crashes_are_detected() {
    for (lost, promise) in [(1, Promise::CrashNoticed), (2, Promise::LostZone)] {
        let (mut stage, hosts) = calm(["east", "east", "west", "west"], 0);
        hosts[..lost].iter().for_each(|host| stage.world.crash(*host, Death::Silent));
        hosts[lost..].iter().for_each(|host| stage.world.set_clock_rate(*host, STANDING));
        assert_broken_within(stage, 40, promise);
    }
}

#[test]
fn fences_that_outlast_a_partition_are_detected() {
    for promise in [Promise::OneFence, Promise::Released] {
        let (mut stage, [a, ..]) = calm([""; 3], 3);
        stage.world.set_clock_rate(a, STANDING);
        stage.world.network.partition(&[&[a]]);
        assert_broken_within(stage, 20, promise);
    }
}

#[test]
fn fences_are_judged_again_after_forced_seats() {
    // One voter is declared, and each of two founders has a fence.
    let mut stage = stage();
    let [a, b] = ["a", "b"].map(|name| stage.world.start(&Spec::new(name, params(1)), &[]).expect("a good name"));
    stage.world.network.partition(&[&[a]]);
    stage.run_for(Span::secs(20));
    stage.world.network.heal();
    stage.world.join(b, &[stage.world.addr(a)]);
    stage.run_for(Span::secs(20));
    stage.world.force_voters_gone(b).expect("each outnumbers the other");
    stage.world.start(&Spec::new("c", params(1)), &[stage.world.addr(a)]).expect("a good name");
    stage.run_for(Span::secs(40));
    assert!(stage.world.observer.0.found().iter().all(|found| found.promise() != Some(Promise::OneFence)));
    stage.world.set_clock_rate(a, STANDING);
    stage.world.network.partition(&[&[a]]);
    assert_broken_within(stage, 20, Promise::OneFence);
}

#[test]
fn a_lost_fence_is_detected() {
    let (mut stage, [a, ..]) = calm([""; 3], 3);
    drop_secretly(&mut stage, move |passing| {
        passing.to == Some(a) && passing.sections().is_some_and(|sections| sections.extensions().next().is_some())
    });
    assert_broken_within(stage, 10, Promise::FenceHeld);
}

#[test]
fn a_rumor_that_is_not_repaired_is_detected() {
    let (mut stage, [a, _, c]) = calm([""; 3], 0);
    drop_secretly(&mut stage, move |passing| passing.to == Some(c) && passing.has(Kind::Rumors));
    stage.add_traffic(a, Load::Rumors(Class::Urgent), Span::secs(1), 1);
    assert_broken_within(stage, 40, Promise::RumorRepaired);
}

#[test]
fn a_loss_from_before_the_start_is_detected() {
    let (mut stage, [a, b, _]) = calm([""; 3], 0);
    stage.add_traffic(a, Load::Rumors(Class::Urgent), Span::secs(1), 1);
    stage.run_for(Span::secs(70));
    stage.world.restart(b, None, &[stage.world.addr(a)]).expect("a good name");
    stage.run_for(Span::secs(1));
    let rumor = stage.world.node(a).and_then(|node| node.published()).expect("it has published");
    let now = stage.world.now();
    stage.world.observer.0.event(now, b, &Event::RumorsLost { origin: rumor.origin, boot: rumor.boot, from: 1, to: 1 });
    assert_broken_within(stage, 1, Promise::NoEarlyLoss);
}
