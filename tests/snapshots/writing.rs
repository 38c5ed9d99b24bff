//! Tests when snapshots are due, and that they equal the store although it changes while they are handed out.

use bruit::internals::Rng;
use bruit::{Instant, Limits, MergeRule, Node, Notice, SharedOp, Span, Write};

use super::support::{Net, START, Setup, WALL_MS, attribute, durable, shared, value};

const KEYS: u32 = 600;

pub fn content(node: &Node, now: Instant) -> Vec<[Option<String>; 2]> {
    (0..KEYS).map(|nth| format!("k{nth}")).map(|key| [attribute(node, now, "n0", &key), value(node, &key)]).collect()
}

pub fn change(node: &mut Node, now: Instant, rng: &mut Rng) {
    let (key, text) = (format!("k{}", rng.below(KEYS)), rng.next_u32().to_string());
    let write = |op| shared(&key, MergeRule::Latest, op);
    // A removal of a missing key is refused.
    let _is_refused = match rng.below(16) {
        0 | 1 => node.write(now, Write { value: None, ..durable(&key, "") }).is_err(),
        2 => node.write(now, Write { durable: false, ..durable("load", &text) }).is_err(),
        3 => node.write(now, Write { ttl: Some(Span::millis(20)), ..durable(&key, &text) }).is_err(),
        4 => node.write_shared(now, write(SharedOp::Unset)).is_err(),
        5..10 => node.write_shared(now, write(SharedOp::Set(text.as_bytes()))).is_err(),
        _ => node.write(now, durable(&key, &text)).is_err(),
    };
}

#[test]
fn a_snapshot_equals_the_store_at_its_end() {
    let mut behind = 0;
    for seed in 0..40 {
        let mut rng = Rng::from_seed(seed);
        // With little room, tombstones are forgotten all the time.
        let setup = Setup::of(0).with_limits(&Limits { state_keys: 1_000 + rng.below(300), ..Limits::for_members(8) });
        let (mut node, mut now) = (setup.founder(), START);
        // With this many logs of former generations, each further one replaces an old one, which the snapshot must then drop.
        for generation in 0..if seed % 8 == 0 { 800 } else { 0 } {
            now += Span::secs(1);
            node.write(now, durable("k0", "v")).expect("room");
            node.set_tags(now, [("at", &*generation.to_string())]).expect("room");
        }
        (0..3_000).for_each(|_| change(&mut node, now, &mut rng));
        let (mut buf, changes) = (vec![0; 1 + rng.below(3_000) as usize], rng.below(60));
        let (mut bytes, mut late) = (Vec::new(), 0);
        let last = (0..1_000_000).find(|_| {
            let part = node.poll_snapshot(now, WALL_MS + now.since(START).as_millis(), &mut buf).expect("it is due");
            if part.is_first {
                bytes.clear();
            }
            bytes.extend_from_slice(&buf[..part.len]);
            late += if part.is_behind { part.len } else { 0 };
            if !part.is_last && !part.is_behind {
                now += Span::millis(1);
                (0..changes).for_each(|_| change(&mut node, now, &mut rng));
                if rng.below(60) == 0 {
                    node.set_tags(now, [("at", &*now.as_nanos().to_string())]).expect("room");
                }
                node.tick(now);
            }
            part.is_last
        });
        assert!(last.is_some(), "seed {seed}: the snapshot never ends");
        behind += u32::from(late > 6_000);
        let restored = setup.restored(&bytes, now.since(START));
        for (nth, (kept, held)) in content(&restored, START).into_iter().zip(content(&node, now)).enumerate() {
            assert_eq!(kept, held, "seed {seed}, key {nth}");
        }
    }
    assert!(behind > 0, "no snapshot was outrun");
}

#[test]
fn a_snapshot_begins_again_after_too_many_removals() {
    let setup = Setup::of(0).with_limits(&Limits { state_keys: 10_000, ..Limits::for_members(8) });
    let (mut node, mut buf) = (setup.founder(), vec![0; 1 << 20]);
    let write_all = |node: &mut Node, keys: u32, value| {
        (0..keys).for_each(|nth| _ = node.write(START, durable(&format!("k{nth}"), value)).expect("room"));
    };
    write_all(&mut node, 8_000, "old");
    let mut copied = 0;
    while copied < 5_000 {
        let part = node.poll_snapshot(START, WALL_MS, &mut buf[..4_096]).expect("it is due");
        assert!(!part.is_last);
        copied += buf[..part.len].windows(3).filter(|bytes| bytes == b"old").count();
    }
    write_all(&mut node, 5_000, "new");
    let part = node.poll_snapshot(START, WALL_MS, &mut buf).expect("it is due");
    assert!(part.is_first && part.is_last);
    let restored = setup.restored(&buf[..part.len], Span::ZERO);
    assert_eq!(
        ["k4999", "k5000"].map(|key| attribute(&restored, START, "n0", key)),
        ["new", "old"].map(|it| Some(it.into()))
    );
}

#[test]
fn a_quiet_node_stores_nothing() {
    let mut net = Net::all_ready(3);
    net.write(0, durable("k", "v"));
    net.run_for(Span::secs(3));
    let before = [0, 1, 2].map(|host| net.stored(host));
    for nth in 0..20 {
        net.write(nth % 3, Write { durable: false, ..durable("load", &nth.to_string()) });
        net.run_for(Span::secs(3));
    }
    assert_eq!([0, 1, 2].map(|host| net.stored(host)), before);
    assert!(net.node(1).snapshot_status().is_some_and(|status| status.is_current));
    net.write(0, durable("k", "w"));
    net.run_for(Span::secs(5));
    assert_eq!([0, 1, 2].map(|host| net.stored(host)), before.map(|stored| stored + 1));
}

#[test]
fn a_busy_store_is_written_every_second_unless_somebody_waits() {
    for keys in [10, 12_000] {
        let limits = Limits { state_keys: 20_000, state_bytes: 4 << 20, ..Limits::for_members(8) };
        let mut net = Net::new([Setup::of(0).with_limits(&limits)]).started();
        for nth in 0..keys {
            net.write(0, durable(&format!("k{nth}"), &"v".repeat(200)));
        }
        let before = net.stored(0);
        for nth in 0..2_000 {
            net.write(0, durable("busy", &nth.to_string()));
            net.run_for(Span::millis(10));
        }
        assert!((16..=21).contains(&(net.stored(0) - before)), "{} in 20 s with {keys} keys", net.stored(0) - before);
        let (write, now) = (net.write(0, durable("busy", "last")), net.now());
        net.node(0).survey_stored(now, write).expect("it is a member");
        net.run_until("stored", Span::millis(100), |net| {
            net.node(0).coverage().is_some_and(|coverage| coverage.held == 1)
        });
    }
}

#[test]
fn a_full_disk_is_reported_and_tried_again() {
    let mut net = Net::all_ready(2);
    net.disk(1).calls_left = Some(0);
    net.write(0, durable("k", "v"));
    net.run_for(Span::secs(60));
    let (now, status) = (net.now(), net.node(1).snapshot_status().expect("it has a folder"));
    assert!(status.is_failing && !status.is_current && (8..=11).contains(&status.failures), "{status:?}");
    assert!(net.are_united(&[0, 1]) && attribute(net.node(1), now, "n0", "k").is_some());
    net.disk(1).calls_left = None;
    net.run_for(Span::secs(9));
    let failed = |failures| Notice::StoreFailed { os_error: Some(28), failures };
    assert_eq!(
        net.hosts[1].notices,
        [failed(1), failed(8), Notice::StoreRecovered { failures: status.failures as u32 }]
    );
    assert!(net.node(1).snapshot_status().is_some_and(|status| status.is_current && !status.is_failing));
}
