//! Tests that running event loops do not allocate memory, from their first round on.
//!
//! 32 nodes run on loopback: half of them on threads of their own, some with several event loops, and the others on one
//! shared loop. Meanwhile the nodes join,
//! idle, lose a member, receive invalid datagrams, answer their handles, feed views and a tap, and publish, forward and deliver rumors of
//! every class. One node does not read its rumors. Four nodes have data folders, and the disk of one of them fails.

use std::cell::Cell;
use std::net::{SocketAddr, UdpSocket};
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use bruit::internals::net::Tap;
use bruit::net::{Delivery, Handle, Incoming, Loop, Loops, Options};
use bruit::wire::{MAX_MAX_DATAGRAM, State};
use bruit::{Class, Config, DropReason, Identity, Limits, Order, Params, Profile, Question, Topic, Voters, Write};

use crate::common::params::params_with;
use crate::common::real::{alive, fresh_identity, loopback};

const NODES: usize = 32;
/// The number of nodes with data folders.
const WITH_FOLDERS: usize = 4;
/// How long the nodes run after all have joined. Optimized builds run for longer, and so handle many more rumors.
const RUN: Duration = Duration::from_secs(if cfg!(debug_assertions) { 1 } else { 10 });
/// The first seats need all voters. But the disk of one of these nodes fails, one changes its tags, and one crashes.
const NO_VOTERS: [usize; 3] = [3, 4, NODES - 1];
/// The time limit for each condition.
pub const PATIENCE: Duration = Duration::from_secs(300);

static ALLOCATIONS: AtomicU64 = AtomicU64::new(0);

thread_local! {
    /// Whether to count the allocations of this thread. The allocator reads this variable, so the variable must not
    /// allocate itself: it has a constant initial value and no destructor.
    static COUNTED: Cell<bool> = const { Cell::new(false) };
}

/// Counts an allocation if this thread runs an event loop of this test.
pub fn count() {
    if COUNTED.get() {
        ALLOCATIONS.fetch_add(1, Relaxed);
    }
}

fn params() -> Params {
    let params = params_with(&Config::new(Profile::Local), &Limits::for_members(64));
    let voters = Voters::new((NODES - NO_VOTERS.len()) as u32).expect("not 0").with_tag("role", "voter");
    let params = params.with_fast_suspicion(bruit::FastSuspicion::default()).expect("it fits the profile");
    params.with_fence(voters, Duration::from_secs(5)).expect("longer than a probe interval")
}

fn identity(i: usize) -> Identity<'static> {
    let tags: &[_] = if NO_VOTERS.contains(&i) { &[("role", "test")] } else { &[("role", "voter")] };
    Identity { zone: "here", tags, ..fresh_identity(&format!("node-{i}"), "zero", loopback()) }
}

fn bind(i: usize, seeds: &[SocketAddr]) -> (Loop, Handle) {
    Loop::new(params(), &identity(i), seeds, &options()).expect("a free port")
}

/// Returns options with a short queue for rumors, so that a program that does not read its rumors loses some.
fn options() -> Options {
    Options { bind: loopback(), rumors: 64, ..Options::default() }
}

/// Starts a node with its own threads. Every third node has one event loop, and the others have two or three.
fn start_alone(i: usize, seeds: &[SocketAddr]) -> Handle {
    let loops = Loops::new(3 - i % 3).expect("few").pinned();
    let (mut all, handle) = Loop::divided(loops, params(), &identity(i), seeds, &options()).expect("a free port");
    if i < WITH_FOLDERS {
        all[0].set_data_dir(&folders().join(i.to_string())).expect("a new folder");
    }
    all.into_iter().for_each(run);
    handle
}

/// Returns the folder that has the data folders.
fn folders() -> PathBuf {
    Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("zero-alloc-{}", std::process::id()))
}

fn run(looped: Loop) {
    std::thread::spawn(move || {
        COUNTED.set(true);
        looped.run().expect("the selector works");
        COUNTED.set(false);
    });
}

/// Starts all nodes. The first one founds the cluster.
fn start() -> Vec<Handle> {
    let first = start_alone(0, &[]);
    let seeds = [first.local_addr()];
    let mut nodes = vec![first];
    nodes.extend((1..NODES / 2).map(|i| start_alone(i, &seeds)));
    let (mut shared, handle) = bind(NODES / 2, &seeds);
    nodes.push(handle);
    for i in NODES / 2 + 1..NODES {
        nodes.push(shared.add(params(), &identity(i), &seeds, &options()).expect("a free port"));
    }
    run(shared);
    nodes
}

#[test]
fn running_loops_never_allocate() {
    let _cores = crate::CORES.write();
    std::fs::create_dir_all(folders().join("3/state.new")).expect("it is writable");
    let mut nodes = start();
    let began = Instant::now();
    while nodes.iter().any(|n| alive(n) < NODES) {
        assert!(began.elapsed() < PATIENCE, "{:?}", nodes.iter().map(alive).collect::<Vec<_>>());
        std::thread::sleep(Duration::from_millis(20));
    }
    let until_joined = ALLOCATIONS.load(Relaxed);

    for node in &nodes {
        node.subscribe(None, Order::Origin).expect("room");
    }
    // One node has a reader that sleeps in a call, and one a reader that would sleep on a file descriptor.
    let (sleeps, polls) = (nodes[2].clone(), nodes[3].readiness().expect("a pipe"));
    let sleeper = std::thread::spawn(move || sleeps.incoming().count());
    let tap = Tap::open(&nodes[4]).expect("the first");
    while tap.set_watched(b"", true).is_err() {
        assert!(began.elapsed() < PATIENCE, "the node must take the watch");
    }
    let stranger = UdpSocket::bind(loopback()).expect("a free port");
    let victim = nodes.pop().expect("there are 32");
    let (joined, mut garbage, mut heard) = (Instant::now(), 0, 0);
    let has_lost = |node: &Handle| node.stats().io.iter().any(|(name, n)| *name == "rumors_unread" && *n > 0);
    // A busy machine takes longer until enough has happened.
    while joined.elapsed() < RUN || heard <= NODES * NODES || !has_lost(&nodes[0]) {
        assert!(joined.elapsed() < PATIENCE, "only {heard} rumors were delivered, or none was lost");
        for node in &nodes {
            for junk in [&[0_u8; 3][..], &[0xff; 100], &[7; MAX_MAX_DATAGRAM + 1]] {
                // If the socket's buffer is full, the datagram is not sent. That does not matter here.
                garbage += u64::from(stranger.send_to(junk, node.local_addr()).is_ok());
            }
            assert!(node.stats().age < PATIENCE && node.info().memory_bytes > 0);
            while node.last_heard().is_empty() || node.ranges().is_empty() {
                assert!(joined.elapsed() < PATIENCE, "the loop must publish its reports");
            }
            // If the machine is busy, the answers may come too late. That does not matter here.
            let _ = (node.zones(), node.suspicions());
            while node.next_event(Duration::ZERO).is_some() {}
            for class in Class::ALL {
                // If the node's queue is full, it refuses the rumor. That does not matter here.
                let _ = node.try_publish(Topic::new("zero"), *class, &[7; 100]);
            }
        }
        // If the machine is busy, the answers may come too late. That does not matter here.
        let value = Some(heard.to_string());
        let _ = (nodes[4].set_attributes([("a", value.clone()), ("b", value)]), nodes[5].insert("who", "x"));
        assert!(nodes.iter().step_by(4).all(|node| node.view().me().id() == node.id()));
        nodes[4].set_tags([("heard", &*heard.to_string())]).expect("it is short");
        heard += std::iter::from_fn(|| nodes[3].try_next()).filter(|i| matches!(i, Incoming::Delivery(_))).count();
        for node in nodes[1..].iter().filter(|node| node.id() != nodes[3].id()) {
            heard += std::iter::from_fn(|| node.next_rumor(Duration::ZERO))
                .filter(|d| matches!(d, Delivery::Rumor(_)))
                .count();
        }
        if joined.elapsed() > RUN / 4 {
            victim.stop();
        }
        std::thread::sleep(Duration::from_millis(200));
    }

    ask_and_answer(&nodes[..NODES - 4]);

    while nodes[0].attribute("node-4", "b").is_none() || nodes[0].get("who").is_none() {
        assert!(joined.elapsed() < PATIENCE, "views must show the keys");
        let _ = (nodes[4].set_attribute("b", ""), nodes[5].insert("who", "x"));
        std::thread::sleep(Duration::from_millis(20));
    }
    let write = Write { key: b"kept", value: Some(b"v"), class: Class::Normal, durable: true, ttl: None };
    nodes[1].write(&write).expect("room");
    nodes[1].survey_stored(None).expect("it is a member");
    while nodes[1].surveyed().ok().flatten().is_none_or(|surveyed| surveyed.coverage.held < 3) {
        assert!(joined.elapsed() < PATIENCE, "three nodes must store the write");
        std::thread::sleep(Duration::from_millis(20));
    }
    while nodes[1].unable_to_store().map_or(true, |unable| unable.iter().all(|(id, _)| *id != nodes[3].id())) {
        assert!(joined.elapsed() < PATIENCE, "the disk of one node must fail");
        std::thread::sleep(Duration::from_millis(20));
    }

    // If the loop above ran only once, the node still runs.
    victim.stop();

    let (slow, origin) = (&nodes[0], &nodes[1]);
    slow.reread(origin.id(), origin.boot().tag(), 1).expect("room");
    let read_again = |delivery: Option<Delivery>| matches!(delivery, Some(Delivery::Reread { to, .. }) if to > 0);
    while !read_again(slow.next_rumor(RUN)) {
        assert!(joined.elapsed() < PATIENCE, "retained rumors must be delivered again");
    }
    let down = |n: &Handle| n.members().iter().any(|m| m.name == victim.name() && m.state == State::Dead);
    while !nodes.iter().all(down) {
        assert!(joined.elapsed() < PATIENCE, "all nodes must detect the crash");
        std::thread::sleep(Duration::from_millis(20));
    }
    let dropped: u64 = nodes.iter().flat_map(|n| n.stats().drops).map(|(_, n)| n).sum();
    assert!(garbage > 0 && dropped > 0, "invalid datagrams must be dropped: {garbage} sent, {dropped} dropped");
    let long = |n: &Handle| n.stats().drops.iter().any(|&(reason, n)| reason == DropReason::Long && n > 0);
    assert!(nodes.iter().any(long), "overlong datagrams must be counted");
    while !is_valid(&nodes[0]) {
        assert!(joined.elapsed() < PATIENCE, "most voters are up, so the fence must be valid");
    }
    assert!(tap.next_event(PATIENCE).is_some() && tap.next_change(PATIENCE).is_some(), "the tap must get copies");
    drop(tap);
    assert_eq!((until_joined, ALLOCATIONS.load(Relaxed)), (0, 0), "allocations until all had joined, and in total");
    for node in &nodes {
        node.stop();
        assert!(node.wait_stopped(PATIENCE));
    }
    assert!(sleeper.join().expect("no panic") > 0, "the sleeping reader was never woken");
    drop(polls);
    std::fs::remove_dir_all(folders()).expect("it is writable");
    assert_eq!(ALLOCATIONS.load(Relaxed), 0, "allocations while stopping");
    assert_eq!(counted_after_one_allocation(), 1, "the counter must see an allocation");
}

/// Lets several nodes ask all members at once, with short and long payloads. Only `answering` have a handler.
fn ask_and_answer(answering: &[Handle]) {
    for node in answering {
        let questions = node.answer("echo").expect("a new topic");
        std::thread::spawn(move || {
            questions
                .map(|asked| (asked.payload().to_vec(), asked))
                .try_for_each(|(payload, asked)| asked.reply(payload))
        });
    }
    std::thread::scope(|scope| {
        for (nth, len) in [(0, 0), (0, 40_000), (0, 65_536), (1, 10), (NODES / 2, 2_000)] {
            scope.spawn(move || {
                let payload = vec![7; len];
                let answers =
                    answering[nth].ask(Question::new("echo", &payload).timeout(PATIENCE)).expect("room in time");
                // On a busy machine, a member may count as dead for a moment.
                assert!(answers.filter(|answer| answer.result.as_ref() == Ok(&payload)).count() > answering.len() / 2);
            });
        }
    });
}

/// Checks the fence of a node, and counts the allocations of this thread meanwhile.
fn is_valid(node: &Handle) -> bool {
    COUNTED.set(true);
    let valid = node.fence().is_valid();
    COUNTED.set(false);
    valid
}

fn counted_after_one_allocation() -> u64 {
    let buys = std::thread::spawn(|| {
        COUNTED.set(true);
        let bought = std::hint::black_box(vec![1_u8; 100]);
        COUNTED.set(false);
        drop(bought);
    });
    buys.join().expect("no panic");
    ALLOCATIONS.load(Relaxed)
}
