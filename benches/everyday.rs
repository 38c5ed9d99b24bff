//! Times the everyday calls of a `Handle`, with default settings, and counts the allocations of the calling thread.
//!
//! Two real nodes run on loopback. Each call is repeated in a series, at first with a small store, and then with one
//! that is half full. The last rows are streams of rumors, from the first call until the last rumor is read.

#[path = "support/allocations.rs"]
#[expect(dead_code, reason = "other benches use the rest")]
mod allocations;

use std::hint::black_box;
use std::time::{Duration, Instant};

use bruit::net::{Builder, Delivery, Handle};
use bruit::seal::Key;
use bruit::{Class, Order, Topic};

#[global_allocator]
static ALLOCATOR: allocations::Counting = allocations::Counting;

const KEY: &str = "8c1f6b0e2d94a7355fe0c3b17a48d9026e5b91f4c87d3a60b2e9145fd7083cab";
const PATIENCE: Duration = Duration::from_secs(30);
/// The time for which a call is repeated.
const SERIES: Duration = Duration::from_millis(500);

fn start(name: &str, seed: Option<&Handle>) -> Handle {
    let key: Key = KEY.parse().expect("64 digits");
    let builder = Builder::new(name).expect("a good name").key(key).bind(([127, 0, 0, 1], 0).into());
    let node = builder.seeds(seed.map(Handle::addr)).start().expect("a free port");
    assert!(node.wait_ready(PATIENCE));
    node
}

/// Repeats a call, and prints its mean time and its allocations.
fn time(name: &str, keys: usize, mut call: impl FnMut()) {
    (0..100).for_each(|_| call());
    let (began, mut calls) = (Instant::now(), 0_u32);
    let (tally, ()) = allocations::counted(|| {
        while began.elapsed() < SERIES {
            (0..100).for_each(|_| call());
            calls += 100;
        }
    });
    let (each, allocations) = (began.elapsed() / calls, tally.allocations as f64 / f64::from(calls));
    println!("{name}: {keys} keys, {} ns, {allocations:.2} allocations", each.as_nanos());
}

fn calls(node: &Handle, keys: usize) {
    (0..keys).for_each(|nth| node.set(format!("key{nth}"), "some value").expect("there is room"));
    let mut nth = 0_u32;
    let mut next = || {
        nth += 1;
        nth.to_le_bytes()
    };
    time("get", keys, || drop(black_box(node.get("key7"))));
    time("set", keys, || node.set("color", next()).expect("there is room"));
    time("add", keys, || node.add("hits", 1).expect("there is room"));
    time("insert", keys, || node.insert("who", &next()[..1]).expect("there is room"));
    time("set_attribute", keys, || node.set_attribute("load", next()).expect("there is room"));
    time("add, then get", keys, || drop(black_box(node.add("hits", 1).map(|()| node.get("hits")))));
    time("publish", keys, || _ = node.publish(Topic::new("t"), Class::Urgent, &[0; 100]).expect("it is a member"));
}

/// Publishes as fast as possible, and prints the rate at which the rumors are read.
fn stream(publisher: &Handle, reader: &Handle, len: usize) {
    let (topic, payload, began) = (Topic::new("stream"), vec![7; len], Instant::now());
    let ((tally, sent), (read, lost)) = std::thread::scope(|scope| {
        let reading = scope.spawn(|| {
            let (mut read, mut lost) = (0_u64, 0);
            while let Some(delivery) = reader.next_rumor(PATIENCE) {
                match delivery {
                    Delivery::Rumor(rumor) if rumor.payload.is_empty() => break,
                    Delivery::Rumor(_) => read += 1,
                    Delivery::Lost { from, to, .. } => lost += to + 1 - from,
                    Delivery::Resync { lost: more } => lost += more,
                    Delivery::Reread { .. } => {}
                }
            }
            (read, lost)
        });
        let publish = |payload: &[u8]| publisher.publish(topic, Class::Urgent, payload).expect("it is a member");
        let published = allocations::counted(|| {
            std::iter::repeat_with(|| publish(&payload)).take_while(|_| began.elapsed() < 4 * SERIES).count()
        });
        while !reading.is_finished() {
            publish(&[]);
            std::thread::sleep(Duration::from_millis(5));
        }
        (published, reading.join().expect("it does not panic"))
    });
    let (rate, allocations) = (read as f64 / began.elapsed().as_secs_f64(), tally.allocations as f64 / sent as f64);
    println!("publish {len:>4} bytes, and read {rate:>12.0} a second {allocations:>10.2} allocations, {lost} lost");
    while reader.next_rumor(Duration::from_millis(200)).is_some() {}
}

fn main() {
    let a = start("a", None);
    let b = start("b", Some(&a));
    [100, 2_000].into_iter().for_each(|keys| calls(&a, keys));
    b.subscribe(None, Order::Origin).expect("there is room");
    [9, 64, 333, 1_000].into_iter().for_each(|len| stream(&a, &b, len));
}
