//! Tests that event loops on a network in memory do not allocate. Their threads are known by the names of their nodes.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::{Duration, Instant};

use bruit::net::Handle;
use bruit::testing::Network;

use crate::net::PATIENCE;

const NAMES: [&str; 4] = ["in-memory-a", "in-memory-b", "in-memory-c", "in-memory-d"];

static IS_COUNTING: AtomicBool = AtomicBool::new(false);
static ALLOCATIONS: AtomicU64 = AtomicU64::new(0);

/// Counts an allocation if this thread has the name of one of the nodes.
pub fn count() {
    if !IS_COUNTING.load(Relaxed) {
        return;
    }
    let mut name = [0_u8; 16];
    // SAFETY: the kernel writes at most 16 bytes, which is the length of `name`.
    unsafe { libc::prctl(libc::PR_GET_NAME, name.as_mut_ptr()) };
    if NAMES.iter().any(|node| name.strip_prefix(node.as_bytes()).is_some_and(|rest| rest[0] == 0)) {
        ALLOCATIONS.fetch_add(1, Relaxed);
    }
}

fn until_up(nodes: &[Handle], count: usize) {
    let began = Instant::now();
    while !nodes.iter().all(|node| node.members().iter().filter(|member| member.state.is_up()).count() == count) {
        assert!(began.elapsed() < PATIENCE, "the nodes do not see {count} members");
        std::thread::sleep(Duration::from_millis(5));
    }
}

#[test]
fn event_loops_in_memory_do_not_allocate() {
    let network = Network::new();
    let nodes = NAMES.map(|name| network.builder(name).start().expect("it starts"));
    until_up(&nodes, 4);
    IS_COUNTING.store(true, Relaxed);
    network.delay(Duration::from_millis(2));
    network.loss(0.05);
    network.pause(NAMES[2]);
    network.kill(NAMES[3]);
    until_up(&nodes[..2], 2);
    network.resume(NAMES[2]);
    until_up(&nodes[..3], 3);
    assert_eq!(ALLOCATIONS.load(Relaxed), 0);

    let allocates = std::thread::Builder::new().name(NAMES[0].to_owned()).spawn(|| std::hint::black_box(vec![1]));
    allocates.expect("a thread").join().expect("no panic");
    IS_COUNTING.store(false, Relaxed);
    assert!(ALLOCATIONS.load(Relaxed) > 0, "the count sees a thread with such a name");
}
