//! Tests the waits for writes, also while other threads make any calls.

use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::thread;
use std::time::Duration;

use bruit::net::{CommandError, Handle, Surveyed};
use bruit::testing::{self, Network};
use bruit::{NodeId, Voters};

use crate::common::waiting::{PATIENCE, until};

fn form(nodes: &[&Handle]) {
    until("all are ready", || nodes.iter().all(|node| node.is_ready() && node.view().members().len() == nodes.len()));
}

fn confirmed(surveyed: &Surveyed) -> Vec<NodeId> {
    let version = surveyed.coverage.version;
    let holders = surveyed.members.iter().filter(|(_, progress)| progress.is_some_and(|it| it.complete >= version));
    holders.map(|(id, _)| *id).collect()
}

#[test]
fn each_thread_gets_the_answer_to_its_own_wait() {
    let folder = std::env::temp_dir().join(format!("bruit-waits-{}", std::process::id()));
    let network = Network::new();
    let a = network.builder("a").data_dir(&folder).start().expect("it starts");
    let b = network.builder("b").start().expect("it starts");
    form(&[&a, &b]);
    network.delay(Duration::from_millis(5));
    let (a, b, is_done) = (&a, &b, &AtomicBool::new(false));
    let write_and_wait = |thread: usize| {
        for round in 0..8 {
            let key = format!("{thread}/{round}");
            a.set(&key, "value").expect("there is room");
            a.add("sum", 1).expect("there is room");
            if (thread + round).is_multiple_of(2) {
                assert_eq!(a.wait_held(1.0, PATIENCE).expect("it runs").coverage.held, 2);
                assert!(b.shared(key.as_bytes()).expect("it runs").is_some(), "{key} is confirmed too early");
            } else {
                assert_eq!(confirmed(&a.wait_stored(0.5, PATIENCE).expect("it runs")), [a.id()], "b has no folder");
                let all = a.wait_stored(1.0, Duration::from_millis(30)).expect("it runs");
                assert!(all.coverage.held < 2 && !confirmed(&all).contains(&b.id()), "b has no folder");
            }
        }
    };
    thread::scope(|scope| {
        scope.spawn(|| {
            // A bounded number of disturbances, so that the waits end on a machine of any speed.
            for _ in (0..20).take_while(|_| !is_done.load(Relaxed)) {
                a.survey(None).and_then(|()| a.end_survey()).expect("it runs");
                a.set_attribute("noise", "1").expect("there is room");
                thread::sleep(Duration::from_millis(40));
            }
        });
        let writers: Vec<_> = (0..6).map(|thread| scope.spawn(move || write_and_wait(thread))).collect();
        writers.into_iter().for_each(|writer| writer.join().expect("its waits are right"));
        is_done.store(true, Relaxed);
    });
    assert_eq!(a.get("sum").expect("it is written"), "48");
    a.shutdown(PATIENCE);
    std::fs::remove_dir_all(folder).expect("our own folder");
}

#[test]
fn a_long_wait_does_not_hold_up_another_kind() {
    let network = Network::new();
    let [a, b] = ["a", "b"].map(|name| network.builder(name).start().expect("it starts"));
    form(&[&a, &b]);
    network.delay(Duration::from_millis(100));
    a.set("key", "value").expect("there is room");
    thread::scope(|scope| {
        let hopeless = scope.spawn(|| a.wait_stored(1.0, 2 * PATIENCE));
        assert_eq!(a.wait_held(1.0, PATIENCE).expect("it runs").coverage.held, 2);
        a.stop();
        assert_eq!(hopeless.join().expect("no panic").err(), Some(CommandError::Stopped));
    });
}

#[test]
fn a_wait_ends_while_others_keep_arriving() {
    let network = Network::new();
    let [a, b] = ["a", "b"].map(|name| network.builder(name).start().expect("it starts"));
    form(&[&a, &b]);
    network.delay(Duration::from_millis(100));
    let write_and_wait = |timeout| a.add("sum", 1).and_then(|_| a.wait_held(1.0, timeout));
    thread::scope(|scope| {
        let first = scope.spawn(|| write_and_wait(PATIENCE));
        while !first.is_finished() {
            scope.spawn(|| write_and_wait(Duration::from_secs(2)));
            thread::sleep(Duration::from_millis(30));
        }
        assert_eq!(first.join().expect("no panic").expect("it runs").coverage.held, 2);
    });
}

#[test]
fn waits_count_the_declared_voters_and_those_that_join() {
    let params = testing::params().with_voters(Voters::new(3).expect("not 0").with_tag("votes", "yes"));
    let network = Network::new();
    let start =
        |name, votes| network.builder(name).tag("votes", votes).params(params.clone()).start().expect("it starts");
    let [a, b, other] = [start("a", "yes"), start("b", "yes"), start("other", "no")];
    form(&[&a, &b, &other]);
    a.set("key", "value").expect("there is room");
    let two = a.wait_held(0.6, PATIENCE).expect("it runs").coverage;
    assert_eq!((two.held, two.of), (2, 3));
    thread::scope(|scope| {
        let all = scope.spawn(|| a.wait_held(1.0, PATIENCE).expect("it runs").coverage);
        let _c = start("c", "yes");
        assert_eq!(all.join().map(|all| (all.held, all.of)).expect("no panic"), (3, 3));
    });
}

#[test]
fn spare_voters_confirm_nothing_in_a_minority() {
    let params = testing::params().with_voters(Voters::new(2).expect("not 0"));
    let network = Network::new();
    let start = |name| network.builder(name).params(params.clone()).start().expect("it starts");
    let [a, b] = ["a", "b"].map(start);
    form(&[&a, &b]);
    let [c, d] = ["c", "d"].map(start);
    form(&[&a, &b, &c, &d]);
    until("all four count", || c.seen_voters().is_some_and(|seen| seen.up == 4));
    network.partition(["c", "d"]);
    until("two are dead", || c.members().iter().filter(|member| member.state.is_up()).count() == 2);
    c.set("key", "value").expect("there is room");
    until("it is stranded", || c.stranded().is_some());
    for share in [0.1, 1.0] {
        assert_eq!(c.wait_held(share, Duration::from_millis(200)).err(), Some(bruit::net::CommandError::Stranded));
    }
}

#[test]
fn a_write_that_meets_the_shutdown_is_not_made() {
    for round in 0..20 {
        let network = Network::new();
        let a = network.builder("a").start().expect("it starts");
        until("it is a member", || a.add("hits", 1).is_ok());
        thread::scope(|scope| {
            let writer = scope.spawn(|| {
                let mut errors = core::iter::repeat_with(|| a.add("hits", 1).err()).flatten();
                errors.find(|error| !matches!(error, CommandError::Refused(_)))
            });
            thread::sleep(Duration::from_millis(5));
            a.shutdown(PATIENCE);
            assert_eq!(writer.join().expect("no panic"), Some(CommandError::Stopped), "in round {round}");
        });
    }
}
