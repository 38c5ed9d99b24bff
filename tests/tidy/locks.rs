//! Keeps locks, channels and spinning out of the code that an event loop runs. A loop with real-time priority would
//! wait for a thread that cannot run.

use std::path::Path;

/// The folders and files with code that an event loop runs.
const OF_LOOPS: [&str; 7] = [
    "src/net/channels",
    "src/net/data_dir/loop_side.rs",
    "src/net/event_loop",
    "src/net/lock_free",
    "src/net/scheduling.rs",
    "src/net/socket",
    "src/net/wakeups",
];
const WAITS: [&str; 7] = ["Mutex", "RwLock", "Condvar", "mpsc", "crossbeam", "spin_loop", "seqlock::read"];
/// The exceptions: a file, a word, and the reason why no loop waits there.
const PERMITTED: [(&str, &str, &str); 17] = [
    ("atomic.rs", "spin_loop", "it is for seqlock.rs"),
    ("calls.rs", "Mutex", "the caller locks only after the answer, and only callers lock the lent calls"),
    ("departure.rs", "Mutex", "only handles lock"),
    ("doorbell.rs", "RwLock", "the locks are only tried"),
    ("ending.rs", "Mutex", "only handles lock"),
    ("mailbox.rs", "Mutex", "a loop locks only when it drops the node, and readers after that"),
    ("member_snapshot.rs", "seqlock::read", "rumor loops call `try_read`"),
    ("on_demand.rs", "seqlock::read", "only handles read"),
    ("publications.rs", "Mutex", "a loop only tries the lock"),
    ("publications.rs", "crossbeam", "it only pads"),
    ("queue.rs", "Mutex", "only the thread whose turn it is locks"),
    ("reader.rs", "Mutex", "only readers lock"),
    ("reader_backoff.rs", "crossbeam", "only readers spin"),
    ("seqlock.rs", "spin_loop", "only `read` spins"),
    ("shared.rs", "Mutex", "only handles lock"),
    ("storage.rs", "Mutex", "only handles and the writer thread lock"),
    ("vitals.rs", "seqlock::read", "only handles read"),
];

#[test]
fn an_event_loop_takes_no_lock() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut found = Vec::new();
    for (path, text) in super::rust_files() {
        if OF_LOOPS.iter().any(|part| path.starts_with(root.join(part))) {
            let code = text.split("\nmod tests {").next().unwrap_or_default();
            let name = path.file_name().and_then(|name| name.to_str()).expect("UTF-8").to_owned();
            found.extend(WAITS.into_iter().filter(|word| code.contains(word)).map(|word| (name.clone(), word)));
        }
    }
    found.sort_unstable();
    let permitted = PERMITTED.map(|(name, word, _)| (name.to_owned(), word));
    assert_eq!(found, permitted, "use a queue, a mailbox or a latch, or add the reason why no loop waits");
}

/// On macOS, the first lock of a mutex allocates.
#[test]
fn an_event_loop_is_not_the_first_to_lock_a_mutex() {
    let net = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/net");
    for (file, plain) in [("channels/calls.rs", 0), ("wakeups/mailbox.rs", 0), ("lock_free/queue.rs", 1)] {
        let text = std::fs::read_to_string(net.join(file)).expect("the file exists");
        let code = text.split("\nmod tests {").next().unwrap_or_default();
        let made = code.matches("Mutex::new(").count() + code.matches("Mutex::default(").count();
        assert_eq!(made, plain, "{file}: make each mutex with `ready_mutex`");
    }
}

/// The test of the request path counts the locks that go through `Lock`.
#[test]
fn each_lock_of_net_is_counted() {
    let net = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/net");
    let has_own_way = |text: &str| text.split("\nmod tests {").next().is_some_and(|code| code.contains("PoisonError"));
    let files = super::rust_files().into_iter().filter(|(path, text)| path.starts_with(&net) && has_own_way(text));
    let mut names: Vec<_> = files.filter_map(|(path, _)| Some(path.file_name()?.to_str()?.to_owned())).collect();
    names.sort_unstable();
    assert_eq!(names, ["lock.rs", "resolver.rs"], "call `locked`; the resolver also waits for a condition variable");
}
