//! Tests nodes in async code. Most tests run on one thread, as `#[tokio::test]` does by default. A future is cancelled
//! by dropping it after it was polled once.

use std::future::poll_fn;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::atomic::AtomicU32;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, mpsc};
use std::task::Poll;
use std::time::{Duration, Instant};

use bruit::net::{Builder, Delivery, Handle, Incoming, Shutdown};
use bruit::{Class, Event, Order, Profile, Topic, Write};
use bruit_tokio::Node;
use futures_core::Stream;
use tokio::task::coop::unconstrained;

mod in_memory;
mod keyring;
mod questions;
mod views;

/// The time limit for each condition.
const PATIENCE: Duration = Duration::from_secs(120);

/// The constructor of a node, which decides how its readers are woken.
type Way = fn(Handle) -> std::io::Result<Node>;

/// Runs each test twice: with the default of this system, which is the pipe on Unix, and with the helper thread.
macro_rules! in_both_ways {
    ($($test:ident,)*) => {$(
        mod $test {
            #[test]
            fn by_default() {
                super::run(super::$test(super::Node::new));
            }

            #[test]
            fn with_thread() {
                super::run(super::$test(super::Node::with_thread));
            }
        }
    )*};
}

// It is declared after the macro, which it uses.
mod subscribers;

in_both_ways! {
    a_cancelled_next_loses_nothing,
    each_clone_is_a_stream_that_ends_with_the_node,
    a_next_that_is_cancelled_after_the_arrival_loses_nothing,
    a_cancelled_publication_arrives_once,
    cancelled_commands_are_carried_out_as_a_whole,
    a_call_that_is_cancelled_halfway_goes_on,
    a_cancelled_shutdown_goes_on,
    dropping_a_node_leaves_the_cluster,
    a_node_never_waits_for_the_runtime,
    a_busy_reader_lets_other_tasks_run,
    a_stream_has_everything_and_ends_with_the_node,
    several_waiting_tasks_all_wake_up,
    a_dropped_reader_takes_nothing_with_it,
}

/// Runs a test on a runtime that has a single thread for blocking work. So commands are carried out in the order of
/// their first polls, and [`cancel_pending`] can hold them up.
fn run(test: impl Future<Output = ()>) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().max_blocking_threads(1).build();
    runtime.expect("a runtime").block_on(test);
}

fn builder(name: &str, seeds: &[SocketAddr]) -> Builder {
    let key = bruit::seal::Key::from_bytes(&core::array::from_fn(|n| n as u8));
    let builder = Builder::new(name).expect("a name").key(key).bind(([127, 0, 0, 1], 0).into());
    builder.seeds(seeds.iter().copied()).cluster("tokio").profile(Profile::Local)
}

async fn start(way: Way, name: &str, seeds: &[SocketAddr]) -> Node {
    let node = way(builder(name, seeds).start().expect("a free port")).expect("a pipe or a thread");
    assert!(joins(&node).await);
    node
}

async fn joins(node: &Node) -> bool {
    tokio::time::timeout(PATIENCE, node.joined()).await.expect("in time")
}

/// Starts a node that publishes, and one that hears all rumors.
async fn two(way: Way) -> [Node; 2] {
    let speaker = start(way, "speaker", &[]).await;
    let listener = start(way, "listener", &[speaker.handle().addr()]).await;
    listener.subscribe(None, Order::Origin).await.expect("room");
    until("both see each other", || speaker.members().len() == 2 && listener.members().len() == 2).await;
    [speaker, listener]
}

async fn until(what: &str, mut come_true: impl FnMut() -> bool) {
    let began = Instant::now();
    while !come_true() {
        assert!(began.elapsed() < PATIENCE, "{what}: not within {PATIENCE:?}");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

/// Polls a future once, and then drops it. Returns its output if it was ready.
async fn cancelled<F: Future>(future: F) -> Option<F::Output> {
    let mut future = pin!(future);
    poll_fn(|cx| match future.as_mut().poll(cx) {
        Poll::Ready(output) => Poll::Ready(Some(output)),
        Poll::Pending => Poll::Ready(None),
    })
    .await
}

/// Polls a command once, checks that it is pending, and drops it. The command cannot be ready, because the only thread
/// for blocking work is kept busy until after the drop. Needs the runtime of [`run`].
async fn cancel_pending(command: impl Future) {
    let (release, held) = mpsc::channel::<()>();
    tokio::task::spawn_blocking(move || held.recv());
    assert!(cancelled(command).await.is_none(), "the command has not waited for the thread for blocking work");
    drop(release);
}

async fn publish(node: &Node, byte: u8) {
    node.publish(Topic::new("t"), Class::Urgent, [byte]).await.expect("a member may publish");
}

/// Returns the next rumor.
async fn hear(node: &Node) -> u8 {
    loop {
        let incoming = tokio::time::timeout(PATIENCE, node.next()).await.expect("in time");
        if let Incoming::Delivery(Delivery::Rumor(rumor)) = incoming.expect("the node runs") {
            return rumor.payload[0];
        }
    }
}

/// Waits until the other member of a cluster of two is gone. Returns whether it has left.
async fn has_left(node: &Node) -> bool {
    loop {
        match tokio::time::timeout(PATIENCE, node.next()).await.expect("in time") {
            Some(Incoming::Event(Event::Left(_))) => return true,
            Some(Incoming::Event(Event::Failed(_))) | None => return false,
            Some(_) => {}
        }
    }
}

async fn a_cancelled_next_loses_nothing(way: Way) {
    let [speaker, listener] = two(way).await;
    let mut heard = Vec::new();
    for byte in 0..100 {
        publish(&speaker, byte).await;
        while heard.last() != Some(&byte) {
            match cancelled(listener.next()).await {
                Some(Some(Incoming::Delivery(Delivery::Rumor(rumor)))) => heard.push(rumor.payload[0]),
                Some(incoming) => assert!(incoming.is_some(), "the node runs"),
                None => tokio::task::yield_now().await,
            }
        }
    }
    assert_eq!(heard, (0..100).collect::<Vec<_>>());
}

async fn a_next_that_is_cancelled_after_the_arrival_loses_nothing(way: Way) {
    let [speaker, listener] = two(way).await;
    for byte in 0..10 {
        // Read until a future is pending. Without tokio's budget, only empty queues can cause that.
        let pending = loop {
            let mut next = Box::pin(unconstrained(listener.next()));
            match cancelled(next.as_mut()).await {
                None => break next,
                Some(incoming) => assert!(matches!(incoming, Some(Incoming::Event(_) | Incoming::Notice(_)))),
            }
        };
        publish(&speaker, byte).await;
        let delivered = ("rumors_delivered", u64::from(byte) + 1);
        until("it has arrived", || listener.handle().stats().counters.contains(&delivered)).await;
        drop(pending);
        assert_eq!(hear(&listener).await, byte);
    }
}

async fn a_cancelled_publication_arrives_once(way: Way) {
    let [speaker, listener] = two(way).await;
    for byte in 0..10 {
        // A publication is queued at its first poll, unless it has to wait behind a write.
        if byte % 2 == 1 {
            cancelled(speaker.set_attribute("k", [byte])).await;
        }
        cancelled(speaker.publish(Topic::new("t"), Class::Urgent, [byte])).await;
        assert_eq!(hear(&listener).await, byte);
    }
    publish(&speaker, 10).await;
    assert_eq!(hear(&listener).await, 10, "the last cancelled rumor has arrived twice");
}

async fn cancelled_commands_are_carried_out_as_a_whole(way: Way) {
    let speaker = start(way, "speaker", &[]).await;
    let listener = start(way, "listener", &[speaker.handle().addr()]).await;
    cancel_pending(listener.subscribe(None, Order::Origin)).await;
    cancel_pending(speaker.call(|node| node.watch_prefix(b"k"))).await;
    let used = |node: &Node, limit: &str| {
        node.handle().info().limits.iter().find(|usage| usage.name == limit).expect("the name of a limit").used
    };
    until("the key is watched", || used(&speaker, "watches") == 1).await;
    until("both see each other", || speaker.members().len() == 2 && listener.members().len() == 2).await;
    // A subscription to all topics takes no slot, so only a rumor shows it.
    publish(&speaker, 7).await;
    assert_eq!(hear(&listener).await, 7);
}

async fn a_call_that_is_cancelled_halfway_goes_on(way: Way) {
    let [speaker, listener] = two(way).await;
    let (release, held) = mpsc::channel();
    let mut call = Box::pin(speaker.call(move |node| {
        node.publish(Topic::new("t"), Class::Urgent, &[1]).expect("a member may publish");
        held.recv().expect("it is released");
        node.publish(Topic::new("t"), Class::Urgent, &[2]).expect("a member may publish");
    }));
    assert!(cancelled(call.as_mut()).await.is_none(), "the call is not released yet");
    assert_eq!(hear(&listener).await, 1);
    drop(call);
    release.send(()).expect("the call still runs");
    assert_eq!(hear(&listener).await, 2);
}

#[tokio::test]
async fn a_cancelled_wait_for_the_join_changes_nothing() {
    let node = bruit_tokio::start(builder("a", &[])).await.expect("a free port");
    while cancelled(node.joined()).await.is_none() {
        tokio::task::yield_now().await;
    }
    assert!(joins(&node).await);
    node.shutdown(PATIENCE).await;
    assert!(!joins(&node).await, "it has left");
}

#[test]
#[cfg_attr(not(any(target_os = "linux", windows)), ignore = "the loopback interface has only one address")]
fn a_cancelled_start_leaves_no_node_behind() {
    run(async {
        let seed = start(Node::new, "seed", &[]).await;
        let bind = SocketAddr::from(([127, 0, 9, 1], 4_100));
        let starts = builder("b", &[seed.handle().addr()]).bind(bind);
        cancel_pending(bruit_tokio::start(starts.clone())).await;
        // The cancelled start runs first, and the port is taken until its node has ended.
        let began = Instant::now();
        let node = loop {
            match bruit_tokio::start(starts.clone()).await {
                Ok(node) => break node,
                Err(error) => assert!(began.elapsed() < PATIENCE, "{error}"),
            }
        };
        assert!(joins(&node).await);
    });
}

async fn a_cancelled_shutdown_goes_on(way: Way) {
    let [stays, leaves] = two(way).await;
    cancel_pending(leaves.shutdown(PATIENCE)).await;
    assert!(has_left(&stays).await);
    assert_eq!(leaves.shutdown(PATIENCE).await, Shutdown::Left { told: 1 });
    while leaves.next().await.is_some() {}
}

async fn dropping_a_node_leaves_the_cluster(way: Way) {
    let [stays, leaves] = two(way).await;
    drop(leaves);
    assert!(has_left(&stays).await);
}

async fn a_node_never_waits_for_the_runtime(way: Way) {
    let [speaker, listener] = two(way).await;
    let answered = |node: &Node| {
        let counters = node.handle().stats().counters;
        counters.iter().find(|(name, _)| *name == "probes_answered").expect("it is counted").1
    };
    // Nothing on this runtime runs until both nodes have answered three more probes.
    for node in [&speaker, &listener] {
        let (before, began) = (answered(node), Instant::now());
        while answered(node) < before + 3 {
            assert!(began.elapsed() < PATIENCE, "{} waits for the runtime", node.handle().name());
            std::thread::sleep(Duration::from_millis(5));
        }
    }
    publish(&speaker, 1).await;
    assert_eq!(hear(&listener).await, 1);
}

async fn a_busy_reader_lets_other_tasks_run(way: Way) {
    const RUMORS: u8 = 250;
    let [speaker, listener] = two(way).await;
    for byte in 0..RUMORS {
        publish(&speaker, byte).await;
    }
    until("all have arrived", || {
        let ages =
            listener.handle().stats().histograms.into_iter().filter(|figure| figure.name.starts_with("rumor_age"));
        ages.map(|figure| figure.summary.count).sum::<u64>() == u64::from(RUMORS)
    })
    .await;
    let turns = Arc::new(AtomicU32::new(0));
    let others = Arc::clone(&turns);
    let other = tokio::spawn(async move {
        loop {
            others.fetch_add(1, Relaxed);
            tokio::task::yield_now().await;
        }
    });
    for byte in 0..RUMORS {
        let Some(Incoming::Delivery(Delivery::Rumor(rumor))) = rumor(&listener).await else { panic!("they all wait") };
        assert_eq!(rumor.payload, [byte]);
    }
    other.abort();
    assert!(turns.load(Relaxed) > 0, "the reader has never yielded, although it never had to wait");
}

/// Returns what comes next, except for events.
async fn rumor(node: &Node) -> Option<Incoming> {
    loop {
        match node.next().await {
            Some(Incoming::Event(_)) => {}
            other => return other,
        }
    }
}

async fn each_clone_is_a_stream_that_ends_with_the_node(way: Way) {
    let [node, _other] = two(way).await;
    let read = |mut clone: Node| async move { while poll_fn(|cx| pin!(&mut clone).poll_next(cx)).await.is_some() {} };
    let readers = [node.clone(), node.clone(), node.clone()].map(|clone| tokio::spawn(read(clone)));
    drop(node.clone());
    tokio::task::yield_now().await;
    assert!(node.joined().await && node.name() == node.handle().name() && !node.fence().is_valid());
    node.shutdown(PATIENCE).await;
    for reader in readers {
        reader.await.expect("no panic");
    }
}

async fn a_stream_has_everything_and_ends_with_the_node(way: Way) {
    let [speaker, mut listener] = two(way).await;
    let handle = listener.handle().clone();
    let reader = tokio::spawn(async move {
        let mut heard = Vec::new();
        while let Some(incoming) = poll_fn(|cx| pin!(&mut listener).poll_next(cx)).await {
            if let Incoming::Delivery(Delivery::Rumor(rumor)) = incoming {
                heard.extend(rumor.payload);
            }
        }
        heard
    });
    for byte in 0..20 {
        publish(&speaker, byte).await;
    }
    until("all have arrived", || {
        let ages = handle.stats().histograms.into_iter().filter(|figure| figure.name.starts_with("rumor_age"));
        ages.map(|figure| figure.summary.count).sum::<u64>() == 20
    })
    .await;
    handle.stop();
    assert_eq!(reader.await.expect("no panic"), (0..20).collect::<Vec<_>>());
}

async fn several_waiting_tasks_all_wake_up(way: Way) {
    let [speaker, listener] = two(way).await;
    let listener = Arc::new(listener);
    let readers = [(); 4].map(|()| {
        let listener = Arc::clone(&listener);
        // Unlike `hear`, this has no timer that could wake the task.
        tokio::spawn(async move { rumor(&listener).await })
    });
    for byte in 0..3 {
        publish(&speaker, byte).await;
    }
    until("three have a rumor", || readers.iter().filter(|reader| reader.is_finished()).count() == 3).await;
    listener.handle().stop();
    until("the last one sees the end", || readers.iter().all(|reader| reader.is_finished())).await;
}

async fn a_dropped_reader_takes_nothing_with_it(way: Way) {
    let [speaker, listener] = two(way).await;
    let handle = listener.handle().clone();
    while cancelled(listener.next()).await.is_some() {}
    publish(&speaker, 7).await;
    until("it has arrived", || handle.stats().counters.contains(&("rumors_delivered", 1))).await;
    drop(listener);
    assert!(matches!(handle.next_rumor(PATIENCE), Some(Delivery::Rumor(rumor)) if rumor.payload == [7]));
}

#[test]
fn the_helper_thread_needs_no_io_driver() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().expect("a runtime");
    runtime.block_on(async {
        let [speaker, listener] = two(Node::with_thread).await;
        publish(&speaker, 1).await;
        assert_eq!(hear(&listener).await, 1);
    });
}

/// Changes keys about as fast as several tasks read the changes. So a change often arrives while tasks on other threads
/// fall asleep. After each burst, a last change must wake one of them, and no timer helps.
fn readers_on_several_threads_miss_no_wake_up(way: Way) {
    const READERS: usize = 8;
    const BURSTS: u32 = 10;
    const CHANGES: u32 = 250;
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(READERS).enable_all().build();
    let runtime = runtime.expect("a runtime");
    let node = Arc::new(runtime.block_on(start(way, "alone", &[])));
    node.handle().watch_prefix(b"k").expect("room");
    let changes = Arc::new(AtomicU32::new(0));
    for _ in 0..READERS {
        let (node, changes) = (Arc::clone(&node), Arc::clone(&changes));
        runtime.spawn(async move {
            while node.next().await.is_some() {
                changes.fetch_add(1, Relaxed);
            }
        });
    }
    // These threads compete for the lock with which a reader checks for the end of the node. So readers are often held
    // up just after they have found the queues empty.
    for _ in 0..4 {
        let handle = node.handle().clone();
        std::thread::spawn(move || while !handle.wait_stopped(Duration::ZERO) {});
    }
    let write = |key: &[u8], nth: u32| {
        let write = Write { key, value: Some(&nth.to_le_bytes()), class: Class::Normal, durable: false, ttl: None };
        node.handle().write(&write).expect("a member may write");
    };
    for burst in 0..BURSTS {
        std::thread::scope(|scope| {
            for key in [b"k1", b"k2"] {
                scope.spawn(|| (0..CHANGES).for_each(|nth| write(key, nth)));
            }
        });
        let (before, began) = (changes.load(Relaxed), Instant::now());
        write(b"k", burst);
        while changes.load(Relaxed) == before {
            assert!(began.elapsed() < PATIENCE, "no task was woken after burst {burst}");
            std::thread::sleep(Duration::from_millis(1));
        }
    }
    node.handle().stop();
}

#[test]
fn the_pipe_wakes_readers_on_several_threads() {
    readers_on_several_threads_miss_no_wake_up(Node::new);
}

#[test]
fn the_helper_thread_wakes_readers_on_several_threads() {
    readers_on_several_threads_miss_no_wake_up(Node::with_thread);
}

#[test]
fn a_node_can_be_shared_and_used_after_a_panic() {
    fn check<T: Send + Sync + Unpin + std::panic::UnwindSafe + std::panic::RefUnwindSafe>() {}
    check::<bruit_tokio::Node>();
}

#[test]
fn a_node_outlives_its_first_runtime() {
    let runtime = || tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    let [speaker, listener] = runtime().block_on(two(Node::new));
    runtime().block_on(async {
        let (heard, ()) = tokio::join!(hear(&listener), publish(&speaker, 3));
        assert_eq!(heard, 3);
    });
}

#[tokio::test]
async fn a_cancelled_write_does_not_overtake_the_next_one() {
    let [node, _other] = two(Node::new).await;
    for round in 0..200 {
        let _ = cancelled(pin!(node.set_attribute("key", "cancelled"))).await;
        node.set_attribute("key", round.to_string()).await.expect("room");
        let held = node.handle().value(node.handle().id(), b"key").expect("it runs").expect("a value");
        assert_eq!(held.value, round.to_string().as_bytes());
    }
}

#[test]
fn thousands_of_tasks_write_through_one_node() {
    const TASKS: usize = 2_000;
    let runtime =
        tokio::runtime::Builder::new_multi_thread().worker_threads(4).max_blocking_threads(1).enable_all().build();
    let runtime = runtime.expect("a runtime");
    let node = Arc::new(runtime.block_on(start(Node::new, "alone", &[])));
    let mut tasks = tokio::task::JoinSet::new();
    for _ in 0..TASKS {
        let node = Arc::clone(&node);
        tasks.spawn_on(async move { node.add("hits", 1).await.expect("a member may write") }, runtime.handle());
    }
    runtime.block_on(async {
        while let Ok(Some(ended)) = tokio::time::timeout(PATIENCE, tasks.join_next()).await {
            ended.expect("no panic");
        }
    });
    // A drop would wait for threads that hang.
    runtime.shutdown_background();
    assert_eq!(tasks.len(), 0, "these writes hang");
    assert_eq!(node.get("hits").expect("a counter").to_string(), TASKS.to_string());
}
