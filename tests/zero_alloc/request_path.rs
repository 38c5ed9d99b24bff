//! Counts what the calls of the request path cost their thread: sleeps, locks, allocations and frees.

use std::collections::BTreeMap;
use std::hint::black_box;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use bruit::internals::net::locks_taken;
use bruit::net::{Delivery, Handle, Subscriber, Subscription, Worker};
use bruit::testing::Network;
use bruit::{Class, Topic};

use crate::common::allocations::counted;
use crate::common::in_memory::{agree, in_memory, start};
use crate::common::waiting::{PATIENCE, until};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Cost {
    sleeps: u64,
    locks: u64,
    allocations: u64,
    bytes_freed: u64,
}

/// Returns how often this thread has gone to sleep.
fn sleeps() -> u64 {
    let usage = nix::sys::resource::getrusage(nix::sys::resource::UsageWho::RUSAGE_THREAD);
    usage.expect("Linux counts them").voluntary_context_switches() as u64
}

impl Cost {
    fn add<T>(&mut self, call: impl FnOnce() -> T) {
        let (slept, locks) = (sleeps(), locks_taken());
        let (tally, ()) = counted(|| drop(black_box(call())));
        self.sleeps += sleeps() - slept;
        self.locks += locks_taken() - locks;
        self.allocations += tally.allocations;
        self.bytes_freed += tally.returned;
    }
}

/// A thread of a gateway, and what it has done and seen.
struct Gateway {
    worker: Worker,
    subscriber: Subscriber,
    costs: BTreeMap<&'static str, Cost>,
    added: i64,
    published: u64,
    received: u64,
    members: usize,
    flag: Option<u32>,
}

impl Gateway {
    fn serve_request(&mut self) {
        let Self { worker, subscriber, costs, .. } = self;
        let mut measure = |name, call: &mut dyn FnMut()| costs.entry(name).or_default().add(call);
        measure("members", &mut || self.members = worker.view().clone().members().len());
        measure("owners", &mut || {
            black_box(worker.view().owners("user:42", 2).len());
            black_box(worker.view().select().with_attribute("load", "0").without_suspects().owners("user:42", 4).len());
        });
        measure("attributes", &mut || {
            let members = worker.view().members().iter();
            black_box(members.map(|it| it.attributes().count() + usize::from(it.attribute("load").is_some())).max());
        });
        measure("keys", &mut || {
            self.flag = worker.view().get("flag").and_then(|flag| flag.parse());
            black_box(worker.view().keys("").map(|(_, value)| value.elements().count()).max());
        });
        measure("add", &mut || {
            self.added += i64::from(worker.add("hits", 1).is_ok());
            _ = worker.add_with_ttl([b'w', self.added as u8], 1, Duration::from_secs(1));
        });
        measure("publish", &mut || {
            self.published += u64::from(worker.publish(Topic::new("out"), Class::Urgent, b"x").is_ok());
        });
        measure("receive", &mut || {
            while let Some(Delivery::Rumor(_)) = subscriber.try_next() {
                self.received += 1;
            }
        });
    }

    fn serve_until(&mut self, what: &str, is_done: impl Fn(&Self) -> bool) {
        until(what, || {
            (0..20).for_each(|_| self.serve_request());
            is_done(self)
        });
    }
}

/// Changes keys and attributes, and floods rumors, until `ends`.
fn disturb(node: &Handle, ends: &AtomicBool) {
    for nth in (0..10_000_000_u32).take_while(|_| !ends.load(Relaxed)) {
        node.set("flag", nth.to_string()).expect("there is room");
        node.set_attribute("load", (nth % 2).to_string()).expect("there is room");
        node.insert("set", (nth % 50).to_string()).expect("there is room");
        (0..100).for_each(|_| _ = node.try_publish(Topic::new("in"), Class::Urgent, b"rumor"));
        std::thread::sleep(Duration::from_millis(1));
    }
}

struct SetOnDrop<'a>(&'a AtomicBool);

impl Drop for SetOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Relaxed);
    }
}

fn go_through_trouble(gateway: &mut Gateway, network: &Network) {
    gateway.serve_until("keys and rumors arrive", |it| it.flag > Some(20) && it.received > 1_000);
    // The first calls have loaded their code from the disk.
    gateway.costs.values_mut().for_each(|cost| cost.sleeps = 0);
    let newcomer = start(network, "c");
    gateway.serve_until("a member comes", |it| it.members == 3);
    drop(newcomer);
    gateway.serve_until("it goes", |it| it.members == 2);
    network.pause("a");
    let (added, published) = (gateway.added, gateway.published);
    (0..2_000).for_each(|_| gateway.serve_request());
    network.resume("a");
    assert_eq!(gateway.added, added + 2_000, "a paused loop refuses no addition to a known counter");
    assert!(gateway.published > published);
    let (flag, received) = (gateway.flag, gateway.received);
    gateway.serve_until("it goes on", |it| it.flag > flag && it.received > received + 1_000);
}

#[test]
fn no_call_of_the_request_path_sleeps_locks_allocates_or_frees() {
    let (network, [a, b]) = in_memory(["a", "b"]);
    let (worker, subscriber) = (a.worker().expect("room"), a.subscriber(Subscription::to_all()).expect("room"));
    let mut gateway = Gateway {
        worker,
        subscriber,
        costs: BTreeMap::new(),
        added: 0,
        published: 0,
        received: 0,
        members: 0,
        flag: None,
    };
    let ends = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| disturb(&b, &ends));
        // The worker has come from another thread.
        scope.spawn(|| {
            let _ends = SetOnDrop(&ends);
            go_through_trouble(&mut gateway, &network);
        });
    });
    agree([&a, &b]);
    until("each addition counts once", || b.get("hits").and_then(|it| it.parse()) == Some(gateway.added));
    assert!(a.shutdown(PATIENCE).into_result().is_ok());
    gateway.serve_request();
    assert_eq!(gateway.costs.len(), 7);
    gateway.costs.retain(|_, cost| *cost != Cost::default());
    assert_eq!(gateway.costs, BTreeMap::new());
}

#[test]
fn each_kind_of_cost_is_counted() {
    let (_network, [a]) = in_memory(["a"]);
    let mut cost = Cost::default();
    cost.add(|| a.values(b""));
    cost.add(|| a.next_rumor(Duration::from_millis(20)));
    assert!(cost.sleeps > 0 && cost.locks > 0 && cost.allocations > 0 && cost.bytes_freed > 0, "{cost:?}");
}

#[test]
fn a_warm_attribute_or_element_allocates_nothing() {
    let (_network, [a]) = in_memory(["a"]);
    let write = |nth: u8| {
        a.set_attribute("load", [nth]).and_then(|()| a.insert("set", [nth])).expect("there is room");
    };
    // A thread allocates when it first sleeps.
    _ = a.next_rumor(Duration::from_millis(1));
    write(0);
    assert_eq!(counted(|| (1..100).for_each(write)).0.allocations, 0);
}

#[test]
fn the_steps_of_a_driver_allocate_nothing() {
    let network = Network::new();
    let mut a = network.builder("a").driver().expect("it starts");
    let b = start(&network, "b");
    assert!(a.wait_ready(PATIENCE) && b.wait_ready(PATIENCE));
    let (mut worker, mut cost) = (a.worker().expect("room"), Cost::default());
    for nth in 1..=100 {
        b.set("flag", nth.to_string()).expect("there is room");
        worker.add("hits", 1).expect("there is room");
        until("the key arrives", || {
            cost.add(|| (a.step().is_ok(), a.timeout()));
            worker.view().get("flag").and_then(|flag| flag.parse()) == Some(nth)
        });
    }
    assert_eq!((cost.allocations, cost.bytes_freed), (0, 0));
}
