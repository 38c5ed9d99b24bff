//! Tests one round of an event loop with a single node. The tests run the loop step by step, at times that they choose.

use std::cell::Cell;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use bruit::net::{Handle, Loop, Merged, Options};
use bruit::wire::Kind;
use bruit::{BootId, Class, Config, Input, Instant, Limits, Notice, Order, Profile, Publication, Span, Topic, Write};
use bruit::{SharedOp, SharedWrite};

use crate::common::params::{identity, params_with};
use crate::common::real::{defaults, io};
use crate::common::waiting::PATIENCE;

/// The number of pings that a probe sends if its target is the only other member. After the last one, the node
/// accuses the target.
const PINGS: u64 = 5;
/// The delay of the event loop in a test. It is longer than any ack may take, but too short for the node to notice
/// that it was held up. After a longer delay, the node would wait before it declares a member dead.
const HELD_UP: Span = Span::millis(150);
/// The number of batches that one round takes.
const BATCHES_PER_ROUND: u64 = 256;

/// Queues rumors whose classes alternate, so that each is a batch of its own.
fn queue_batches(handle: &Handle, count: u64) {
    for class in [Class::Normal, Class::Urgent].into_iter().cycle().take(count as usize) {
        assert_eq!(handle.try_publish(Topic::from_u64(1), class, b"x").map(drop), Ok(()));
    }
}

fn looped(name: &str, seeds: &[SocketAddr]) -> (Loop, Handle) {
    let bind = ([127, 0, 0, 1], 0).into();
    let identity = identity(name, "round", bind, BootId::from_u64(name.len() as u64));
    let config = Config { lag_tolerance: Duration::from_millis(200), ..Config::new(Profile::Local) };
    let params = params_with(&config, &Limits::for_members(4));
    Loop::new(params, &identity, seeds, &Options { bind, publications: 512, ..defaults() }).expect("a free port")
}

/// Runs one round at the time `at`. Everything that was sent has arrived, since it went over loopback.
fn round(looped: &mut Loop, at: Instant) {
    looped.wake(0);
    looped.step(at).expect("nothing is waited for");
}

fn next(looped: &mut Loop) -> Instant {
    looped.node(0).poll_timeout().expect("a member has timers")
}

fn pings(looped: &mut Loop) -> u64 {
    looped.node(0).counters().sent(Kind::Ping)
}

/// Returns two loops whose nodes have joined each other, with their handles, and the time.
fn two() -> ([(Loop, Handle); 2], Instant) {
    let (mut a, seen) = looped("a", &[]);
    let (mut b, other) = looped("bb", &[seen.local_addr()]);
    let mut now = a.begin().max(b.begin());
    while a.node(0).members().count() < 2 || b.node(0).members().count() < 2 {
        now = now.max(next(&mut a).min(next(&mut b)));
        round(&mut a, now);
        round(&mut b, now);
    }
    ([(a, seen), (b, other)], now)
}

#[test]
fn rumors_of_one_batch_are_forwarded_together() {
    let ([(mut a, publisher), (mut b, _handle)], mut now) = two();
    let (mut c, _third) = looped("ccc", &[publisher.local_addr()]);
    now = now.max(c.begin());
    let settled = now + Span::secs(5);
    while now < settled {
        now = now.max(next(&mut a).min(next(&mut b)).min(next(&mut c)));
        for _ in 0..3 {
            [&mut a, &mut b, &mut c].into_iter().for_each(|looped| round(looped, now));
        }
    }
    for _ in 0..3 {
        assert_eq!(publisher.try_publish(Topic::from_u64(1), Class::Urgent, b"x").map(drop), Ok(()));
        round(&mut a, now);
    }
    let (received, sent) = (b.io(0, "received"), b.io(0, "sent"));
    round(&mut b, now);
    assert_eq!((b.io(0, "received") - received, b.node(0).counters().rumors_pushed), (3, 3));
    assert_eq!(b.io(0, "sent") - sent, 1);
}

#[test]
fn publications_of_one_round_share_datagrams() {
    let ([(mut a, publisher), (mut b, reader)], now) = two();
    let subscription = Input::Subscribe { topic: None, order: Order::Arrival };
    assert_eq!(b.node(0).handle_input(now, subscription), Ok(()));
    let all = 266;
    for _ in 0..all {
        assert_eq!(publisher.try_publish(Topic::from_u64(1), Class::Urgent, b"x").map(drop), Ok(()));
    }
    let before = a.io(0, "sent");
    round(&mut a, now);
    assert_eq!(a.io(0, "rumors_taken"), all);
    let datagrams = a.io(0, "sent") - before;
    assert!((1..=3).contains(&datagrams), "{all} rumors in {datagrams} datagrams");
    round(&mut b, now);
    assert_eq!(std::iter::from_fn(|| reader.next_rumor(Duration::ZERO)).count() as u64, all);
}

#[test]
fn keys_expire_during_suspend() {
    let (mut a, handle) = looped("a", &[]);
    let now = a.begin();
    let ttl = Some(Span::secs(15));
    // These are more than one round removes.
    for key in (0..1_000).map(|nth| format!("lease/{nth}")) {
        let lease = Write { key: key.as_bytes(), value: Some(b"held"), class: Class::Normal, durable: false, ttl };
        assert_eq!(a.node(0).handle_input(now, Input::Write(lease)), Ok(()));
    }
    for (at, expected) in [(now + Span::millis(1), 1_000), (now + Span::secs(3_600), 0)] {
        let read = std::thread::scope(|scope| {
            let reader = scope.spawn(|| handle.values(b"lease/"));
            while !reader.is_finished() {
                round(&mut a, at);
                std::thread::sleep(Duration::from_millis(1));
            }
            reader.join().expect("no panic")
        });
        assert_eq!(read.map(|values| values.len()), Ok(expected), "{at:?}");
    }
}

#[test]
fn received_acks_are_read_before_timeouts() {
    let ([(mut a, seen), (mut b, _other)], mut now) = two();
    let mut before = pings(&mut a);
    while pings(&mut a) < before + PINGS {
        now = next(&mut a);
        round(&mut a, now);
        if pings(&mut a) == before {
            // The probe has not begun yet, so let the other node run a round.
            round(&mut b, now);
            before = pings(&mut a);
        }
    }
    round(&mut b, now);
    while seen.next_event(Duration::ZERO).is_some() {}
    let (answered, due) = (a.node(0).counters().probes_answered, next(&mut a));
    a.step(due + HELD_UP).expect("time is up: nothing is waited for");
    assert_eq!(seen.next_event(Duration::ZERO), None, "nobody is suspected");
    let counters = a.node(0).counters();
    assert_eq!((counters.accusations, counters.probes_answered), (0, answered + 1));
    assert_eq!(seen.info().health, 0, "the node is not to blame");
}

/// Returns a loop whose node has founded a cluster and written `keys` durable keys, with its handle and the time.
fn filled(keys: u32, dir: Option<&Path>) -> (Loop, Handle, Instant) {
    let limits = Limits { state_keys: keys, state_bytes: 200 * keys, ..Limits::for_members(4) };
    let (mut looped, handle) = unlimited("a", &limits, &[]);
    dir.into_iter().for_each(|dir| looped.set_data_dir(dir).expect("an empty folder"));
    let now = looped.begin();
    (0..keys).for_each(|nth| write(&mut looped, now, nth));
    (looped, handle, now)
}

/// Returns a loop whose node may send as much as it wants.
fn unlimited(name: &str, limits: &Limits, seeds: &[SocketAddr]) -> (Loop, Handle) {
    let bind = ([127, 0, 0, 1], 0).into();
    let identity = identity(name, "round", bind, BootId::from_u64(name.len() as u64));
    let config = Config { datagrams_per_second: 10_000_000, bytes_per_second: 1 << 30, ..Config::new(Profile::Local) };
    let options = Options { bind, publications: 2_048, ..defaults() };
    Loop::new(params_with(&config, limits), &identity, seeds, &options).expect("a free port")
}

fn write(looped: &mut Loop, now: Instant, nth: u32) {
    let key = format!("key-{nth}");
    let write = Write { key: key.as_bytes(), value: Some(&[7; 100]), class: Class::Bulk, durable: true, ttl: None };
    assert_eq!(looped.node(0).handle_input(now, Input::Write(write)), Ok(()));
}

/// Runs rounds until `call` has returned on another thread.
fn serve<T: Send>(looped: &mut Loop, now: Instant, call: impl FnOnce() -> T + Send) -> T {
    std::thread::scope(|scope| {
        let caller = scope.spawn(call);
        while !caller.is_finished() {
            round(looped, now);
            std::thread::sleep(Duration::from_millis(1));
        }
        caller.join().expect("no panic")
    })
}

#[test]
fn a_listing_takes_steps_even_over_keys_that_are_gone() {
    let (mut a, handle, now) = filled(5_000, None);
    for nth in 1..5_000 {
        let key = format!("key-{nth}");
        let removal = Write { key: key.as_bytes(), value: None, class: Class::Bulk, durable: true, ttl: None };
        assert_eq!(a.node(0).handle_input(now, Input::Write(removal)), Ok(()));
    }
    let values = serve(&mut a, now, || handle.values(b"")).expect("the loop runs");
    assert_eq!((values.len(), a.io(0, "commands")), (1, 5));
}

#[test]
fn a_snapshot_ends_under_steady_writes_in_bounded_steps() {
    const KEYS: u32 = 10_000;
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("steady-{}", std::process::id()));
    let (mut a, handle, now) = filled(KEYS, Some(&dir));
    let (began, mut rounds) = (std::time::Instant::now(), 0);
    let stored = || handle.storage().expect("it has a folder");
    while stored().stored == 0 {
        assert!(began.elapsed() < PATIENCE, "the snapshot does not end");
        let at = a.node(0).snapshot_due().map_or(now, |due| due.max(now));
        // These are more bytes than an ordinary round copies.
        (0..400).for_each(|nth| write(&mut a, at, (400 * rounds + nth) * 7 % KEYS));
        round(&mut a, at);
        rounds += 1;
    }
    let (bytes, rounds) = (stored().bytes, u64::from(rounds));
    assert!(bytes > u64::from(100 * KEYS) && bytes / rounds <= 128 << 10, "{bytes} bytes in {rounds} rounds");
    drop(a);
    assert!(handle.wait_stopped(PATIENCE));
    let (mut again, handle) =
        unlimited("a", &Limits { state_keys: KEYS, state_bytes: 200 * KEYS, ..Limits::for_members(4) }, &[]);
    again.set_data_dir(&dir).expect("an intact folder");
    assert_eq!(handle.storage().map(|storage| storage.restored_keys), Some(KEYS));
    drop(again);
    assert!(handle.wait_stopped(PATIENCE));
    std::fs::remove_dir_all(dir).expect("it is writable");
}

#[test]
fn a_handover_takes_the_publications_before_it_in_several_rounds() {
    let (mut a, handle, now) = filled(16, None);
    queue_batches(&handle, 2_000);
    std::thread::scope(|scope| {
        let caller = scope.spawn(|| handle.hand_over(Duration::from_secs(60)));
        std::thread::sleep(Duration::from_millis(50));
        while a.node(0).handover().is_none() {
            let before = a.io(0, "rumors_taken");
            round(&mut a, now);
            assert!(a.io(0, "rumors_taken") - before <= 2 * BATCHES_PER_ROUND);
        }
        assert_eq!(a.io(0, "rumors_taken"), 2_000);
        drop(a);
        caller.join().expect("no panic");
    });
}

#[test]
fn a_failed_handover_does_not_prevent_that_of_a_later_leave() {
    let (mut a, handle, now) = filled(16, None);
    assert!(!handle.hand_over(Duration::ZERO));
    round(&mut a, now);
    assert_eq!(a.node(0).handover(), None);
    std::thread::sleep(Duration::from_millis(600));
    assert_eq!(serve(&mut a, now, || handle.leave()), Ok(()));
    assert!(a.node(0).handover().is_some());
}

#[test]
fn publications_that_wait_when_the_node_ends_count_as_unsent() {
    let (mut a, handle, now) = filled(16, None);
    queue_batches(&handle, 2_000);
    handle.stop();
    round(&mut a, now);
    assert!(handle.wait_stopped(PATIENCE));
    assert!(u64::from(handle.unsent_rumors()) >= 2_000 - BATCHES_PER_ROUND);
}

#[test]
fn a_round_writes_a_bounded_number_of_datagrams() {
    const RUMORS: u32 = 1_000;
    let limits = Limits { rumor_bytes: 2_000 * RUMORS, ..Limits::for_members(4) };
    let (mut a, seen) = unlimited("a", &limits, &[]);
    let (mut b, _other) = unlimited("bb", &limits, &[seen.local_addr()]);
    let mut now = a.begin().max(b.begin());
    while a.node(0).members().count() < 2 || b.node(0).members().count() < 2 {
        now = now.max(next(&mut a).min(next(&mut b)));
        round(&mut a, now);
        round(&mut b, now);
    }
    for _ in 0..RUMORS {
        let rumor = Publication { topic: Topic::from_u64(1), class: Class::Urgent, payload: &[7; 900] };
        assert_eq!(a.node(0).handle_input(now, Input::Publish(rumor)), Ok(()));
    }
    let first = a.io(0, "sent");
    // The call makes the loop take the output of the node. Afterwards the acks of the other node wake it.
    let _ = seen.try_publish(Topic::from_u64(1), Class::Urgent, b"x");
    for _ in 0..RUMORS {
        let before = a.io(0, "sent");
        round(&mut a, now);
        let sent = a.io(0, "sent") - before;
        assert!(sent < 400, "{sent} datagrams after {}", before - first);
        round(&mut b, now);
    }
    assert!(a.io(0, "sent") - first >= u64::from(RUMORS));
}

/// The rule for admission runs while the loop receives. It takes 150 ms by the clock, which the processor's time of the test
/// counts or does not.
#[test]
fn only_processor_time_makes_a_round_long() {
    const DELAY: Duration = Duration::from_millis(150);
    thread_local!(static USED: Cell<Duration> = const { Cell::new(Duration::ZERO) });
    for (used, expected) in [(DELAY, (1, Some("receiving"))), (Duration::ZERO, (0, None))] {
        let once = std::sync::Once::new();
        let rule = move |_: &bruit::Applicant<'_>| {
            once.call_once(|| {
                std::thread::sleep(DELAY);
                USED.set(used);
            });
            true
        };
        let bind = ([127, 0, 0, 1], 0).into();
        let params = params_with(&Config::new(Profile::Local), &Limits::for_members(4)).with_admit(rule);
        let identity = identity("a", "round", bind, BootId::from_u64(1));
        let (mut a, node) = Loop::new(params, &identity, &[], &Options { bind, ..defaults() }).expect("a free port");
        let (mut b, _other) = looped("bb", &[node.local_addr()]);
        USED.set(Duration::ZERO);
        a.set_processor_time(|| USED.get());
        a.begin();
        let mut now = b.begin();
        for _ in 0..1_000 {
            // Each round begins by the real clock, since it is measured by that.
            [&mut a, &mut b].into_iter().for_each(|looped| looped.wake(0));
            now = a.step(now).and_then(|now| b.step(now)).expect("nothing is waited for");
            if a.node(0).members().count() == 2 {
                break;
            }
        }
        assert_eq!(a.node(0).members().count(), 2);
        let mut notices = std::iter::from_fn(|| node.next_notice(Duration::ZERO));
        let found = notices.find_map(|notice| match notice {
            Notice::LongRounds { count, job, .. } => Some((count, Some(job))),
            _ => None,
        });
        assert_eq!(found.unwrap_or_default(), expected);
        // The first call only asks for the counters, since the loop stands still.
        drop(node.stats());
        round(&mut a, now);
        assert_eq!(io(&node.stats(), "long_rounds"), u64::from(expected.0));
    }
}

/// Runs the loop until `call` returns on another thread. Returns the most entries that a round has touched.
fn busiest_round(looped: &mut Loop, now: &mut Instant, call: impl FnOnce() + Send) -> u64 {
    std::thread::scope(|scope| {
        let (caller, began, mut most) = (scope.spawn(call), std::time::Instant::now(), 0);
        while !caller.is_finished() && began.elapsed() < 4 * PATIENCE {
            let before = looped.node(0).entries_touched();
            // A caller takes a loop whose time stands still for one that hangs.
            *now += Span::nanos(1);
            round(looped, *now);
            let touched = looped.node(0).entries_touched() - before;
            most = most.max(touched);
            // On a busy machine, each yield costs a time slice, and a call of thousands of rounds would time out.
            if touched == 0 {
                std::thread::yield_now();
            }
        }
        most
    })
}

#[test]
fn the_first_view_has_all_keys_however_long_it_takes() {
    const COUNT: u32 = 20_000;
    let bind = ([127, 0, 0, 1], 0).into();
    let limits = Limits { state_keys: 2 * COUNT, state_bytes: 4 << 20, ..Limits::for_members(4) };
    let (params, identity) =
        (params_with(&Config::default(), &limits), identity("a", "view", bind, BootId::from_u64(1)));
    let (mut a, handle) = Loop::new(params, &identity, &[], &Options { bind, ..defaults() }).expect("a free port");
    let mut now = a.begin();
    for key in (0..COUNT).map(|nth| nth.to_string()) {
        let write =
            SharedWrite { key: key.as_bytes(), op: SharedOp::Set(b"v"), rule: None, class: Class::Bulk, wall_ms: 0 };
        assert_eq!(a.node(0).handle_input(now, Input::WriteShared(write)), Ok(()));
    }
    let view = std::thread::scope(|scope| {
        let (reader, began) = (scope.spawn(|| handle.view()), std::time::Instant::now());
        while !reader.is_finished() && began.elapsed() < PATIENCE {
            now += Span::micros(1);
            round(&mut a, now);
            // For two seconds, there are too few rounds to copy the keys.
            std::thread::sleep(Duration::from_millis(if began.elapsed() < Duration::from_secs(2) { 200 } else { 1 }));
        }
        reader.join().expect("no panic")
    });
    assert!((0..COUNT).all(|nth| view.get(nth.to_string().as_str()).is_some()));
}

#[test]
fn calls_about_many_entries_take_many_rounds() {
    type Call<'a> = &'a (dyn Fn(&Handle) + Sync);
    const COUNT: u32 = 20_000;
    /// Eight steps, each with a budget of 512 looks, which touch up to two entries each.
    const ROUND_MAX: u64 = 8 * 512 * 2;
    let bind = ([127, 0, 0, 1], 0).into();
    let limits = Limits { state_keys: 4 * COUNT, state_bytes: 16 << 20, state_value: 256, ..Limits::for_members(4) };
    let (params, identity) =
        (params_with(&Config::default(), &limits), identity("a", "steps", bind, BootId::from_u64(1)));
    let (mut a, handle) = Loop::new(params, &identity, &[], &Options { bind, ..defaults() }).expect("a free port");
    let now = a.begin();
    // Each of these fills an entry.
    for element in (0..COUNT).map(|nth| format!("{nth:0200}")) {
        let op = SharedOp::Insert(element.as_bytes());
        let write = SharedWrite { key: b"set", op, rule: None, class: Class::Bulk, wall_ms: 0 };
        assert_eq!(a.node(0).handle_input(now, Input::WriteShared(write)), Ok(()));
    }
    // The entries settle. Calls would wait for that.
    let mut now = now + Span::secs(60);
    (0..COUNT / 8).for_each(|_| round(&mut a, now));
    let elements = |handle: &Handle| match handle.shared(b"set").expect("it runs").map(|key| key.value) {
        Some(Merged::Set(elements)) => Some(elements.len() as u32),
        _ => None,
    };
    let calls: [(&str, Call<'_>); 7] = [
        ("read", &|handle| assert_eq!(elements(handle), Some(COUNT))),
        ("writes", &|handle| {
            assert_eq!(handle.shared_with_writes(b"set").map(|it| Some(it?.1.len() as u32)), Ok(Some(COUNT)))
        }),
        ("unset", &|handle| {
            assert!(handle.views().any(|view| view.get("set").is_some()));
            assert_eq!((handle.unset("set"), handle.get("set")), (Ok(()), None));
        }),
        ("second unset", &|handle| assert_eq!(handle.unset("set"), Ok(()))),
        ("read after the unset", &|handle| assert_eq!(elements(handle), None)),
        ("a value in its place", &|handle| {
            assert_eq!(handle.set("set", "plain"), Ok(()));
            assert_eq!(handle.get("set").expect("it is written"), "plain");
            let read = handle.shared(b"set").expect("it runs").expect("it is written");
            assert!(read.value == Merged::Bytes(b"plain".to_vec()) && read.contributions.len() as u32 > COUNT);
        }),
        ("group", &|handle| {
            assert_eq!(handle.set_attributes((0..COUNT).map(|nth| (nth.to_string(), Some("x")))), Ok(()));
            assert_eq!(handle.view().me().attributes().count() as u32, COUNT);
        }),
    ];
    let before = a.node(0).entries_touched();
    for (name, call) in calls {
        let most = busiest_round(&mut a, &mut now, || call(&handle));
        assert!(most <= ROUND_MAX, "{name}: a round has touched {most} entries");
    }
    assert!(a.node(0).entries_touched() - before > 4 * u64::from(COUNT), "the work is counted");
}
