//! Tests that what a worker accepts counts exactly once or is reported, and that its views keep step with rumors.

use std::time::Duration;

use bruit::net::{CommandError, Delivery, Handle, Incoming, Subscription, Worker};
use bruit::testing::Network;
use bruit::{Class, Config, MergeRule, Notice, Order, Params, Refusal, Topic};

use crate::common::in_memory::{agree, in_memory, start};
use crate::common::waiting::{PATIENCE, until};

fn sum(node: &Handle, prefix: &str) -> i64 {
    node.view().keys(prefix).filter_map(|(_, value)| value.parse::<i64>()).sum()
}

/// Adds and publishes until the node refuses both for good. Returns the numbers that it has accepted.
fn work_until_stopped(mut worker: Worker) -> (i64, usize) {
    let (mut added, mut published) = (0, 0);
    for nth in 0..100_000_000 {
        let addition = worker.add([b'n', b'a' + (nth % 20) as u8], 1);
        let rumor = worker.publish(Topic::new("t"), Class::Urgent, b"x");
        added += i64::from(addition.is_ok());
        published += usize::from(rumor.is_ok());
        if [addition, rumor] == [Err(CommandError::Stopped); 2] {
            return (added, published);
        }
        if nth % 50 == 0 {
            std::thread::sleep(Duration::from_millis(1));
        }
    }
    panic!("the node does not end");
}

#[test]
fn a_shutdown_amid_additions_and_rumors_loses_none() {
    let (_network, [a, b]) = in_memory(["a", "b"]);
    let mut rumors = b.subscriber(Subscription::to_all()).expect("room");
    let workers = [(); 3].map(|()| a.worker().expect("room"));
    let threads = workers.map(|worker| std::thread::spawn(|| work_until_stopped(worker)));
    until("some additions have arrived", || sum(&b, "n") > 5_000);
    assert_eq!(a.shutdown(PATIENCE).into_result(), Ok(()));
    let accepted = threads.map(|thread| thread.join().expect("no panic"));
    let added: i64 = accepted.iter().map(|(added, _)| added).sum();
    until("all additions show", || sum(&b, "n") >= added);
    assert_eq!(sum(&b, "n"), added);
    for _ in 0..accepted.iter().map(|(_, published)| published).sum::<usize>() {
        assert!(matches!(rumors.next(PATIENCE), Some(Delivery::Rumor(_))));
    }
    assert_eq!(rumors.try_next(), None);
}

#[test]
fn a_refused_addition_is_reported_also_at_the_end() {
    let (_network, [a]) = in_memory(["a"]);
    a.set("text", "x").expect("room");
    let mut worker = a.worker().expect("room");
    let next_report = || {
        a.incoming_within(PATIENCE).find_map(|incoming| match incoming {
            Incoming::Notice(Notice::AdditionsRefused { key, cause, amount, .. }) => {
                Some((key.to_string(), cause, amount))
            }
            _ => None,
        })
    };
    let cause = Refusal::OtherRule { rule: MergeRule::Conflict };
    worker.add("text", 3).expect("it is queued");
    assert_eq!(next_report(), Some(("text".to_owned(), cause, 3)));
    worker.add("text", 4).expect("it is queued");
    a.stop();
    assert_eq!(next_report(), Some(("text".to_owned(), cause, 4)));
    assert!(a.wait_stopped(PATIENCE));
    assert!(a.stats().io.contains(&("additions_refused", 2)));
    assert_eq!(worker.add("n", 1), Err(CommandError::Stopped));
}

#[test]
fn a_wrong_key_or_a_full_table_is_refused_at_once() {
    let (network, [a]) = in_memory(["a"]);
    let mut worker = a.worker().expect("room");
    assert_eq!(worker.add("bruit.n", 1), Err(CommandError::Refused(Refusal::ReservedKey)));
    for key in ["", &"k".repeat(bruit::KEY_MAX + 1)] {
        assert!(matches!(worker.add(key, 1), Err(CommandError::Refused(Refusal::KeyLength { .. }))));
    }
    network.pause("a");
    let accepted = (0..100_000).take_while(|nth| worker.add(format!("k{nth}"), 1).is_ok()).count();
    assert!((4_096..100_000).contains(&accepted), "{accepted}");
    assert_eq!(worker.add(format!("k{accepted}"), 1), Err(CommandError::QueueFull));
    network.resume("a");
    // The store has no room for all of them.
    let mut refused = 0;
    until("each addition counts or is reported", || {
        while let Some(incoming) = a.try_next() {
            if let Incoming::Notice(Notice::AdditionsRefused { amount, .. }) = incoming {
                refused += amount;
            }
        }
        sum(&a, "k") + refused == accepted as i64
    });
}

#[test]
fn many_additions_become_few_writes_and_outlive_their_worker() {
    let (network, [a]) = in_memory(["a"]);
    let mut worker = a.worker().expect("room");
    network.pause("a");
    (0..10_000).for_each(|_| worker.add("n", 2).expect("it is queued"));
    drop(worker);
    network.resume("a");
    until("they count", || sum(&a, "n") == 20_000);
    let key = a.shared(b"n").expect("ready").expect("it exists");
    assert_eq!(key.contributions[0].stamp.version, 1, "it is the first write");
    // Workers that have finished give their places back.
    (0..300).for_each(|_| drop(a.worker().expect("room")));
}

#[test]
fn additions_wait_until_the_node_is_ready_and_can_expire() {
    let network = Network::new();
    let a = start(&network, "a");
    agree([&a]);
    network.isolate("a");
    let b = network.builder("b").start().expect("it starts");
    let mut worker = b.worker().expect("room");
    worker.add("n", 5).expect("it is queued");
    worker.add_with_ttl("n", 7, PATIENCE * 2).expect("it is queued");
    // It is long enough for `Handle::add` to give up.
    assert_eq!(b.add("n", 1), Err(CommandError::Refused(Refusal::NotJoined)));
    std::thread::sleep(bruit::testing::config().revive_interval * 6);
    network.heal();
    until("both count", || sum(&a, "n") == 12);
    worker.add_with_ttl("n", 1, Duration::from_millis(100)).expect("it is queued");
    until("one has expired", || sum(&a, "n") == 5 && sum(&b, "n") == 5);
}

#[test]
fn a_rumor_does_not_overtake_the_view_of_a_worker() {
    // Writes beyond the budget for eager pushes wait for a gossip round, and rumors may then pass them on the network.
    let config = Config { eager_per_second: 10_000, datagrams_per_second: 100_000, ..bruit::testing::config() };
    let (network, params) = (Network::new(), Params::try_from(config).expect("valid"));
    let [a, b] = ["a", "b"].map(|name| network.builder(name).params(params.clone()).start().expect("it starts"));
    agree([&a, &b]);
    let mut worker = b.worker().expect("room");
    let subscription = || Subscription::to_all().order(Order::Origin);
    let mut rumors = b.subscriber(subscription()).expect("room");
    let (mut own_worker, mut own) =
        (a.worker().expect("room"), a.subscriber(subscription().with_own_rumors()).expect("room"));
    for nth in 0..200 {
        let version = nth.to_string();
        a.set("config", &version).expect("room");
        a.publish(Topic::new("reload"), Class::Urgent, b"").expect("room");
        for (rumors, worker) in [(&mut own, &mut own_worker), (&mut rumors, &mut worker)] {
            assert!(matches!(rumors.next(PATIENCE), Some(Delivery::Rumor(_))));
            assert_eq!(worker.view().get("config").and_then(|it| it.as_str()), Some(&*version));
        }
    }
}

#[test]
fn a_node_that_never_joins_reports_the_additions_that_have_waited() {
    let (network, [_a]) = in_memory(["a"]);
    network.isolate("a");
    let b = start(&network, "b");
    b.worker().expect("room").add("n", 5).expect("it is queued");
    let _unconfirmed = b.shutdown(Duration::from_secs(1));
    assert!(b.wait_stopped(PATIENCE));
    let is_report = |incoming| matches!(incoming, Incoming::Notice(Notice::AdditionsRefused { amount: 5, .. }));
    assert!(std::iter::from_fn(|| b.try_next()).any(is_report));
}
