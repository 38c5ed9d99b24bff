//! Tests that changes are appended to the last snapshot, and what a crash or damage leaves of them.

use bruit::folder::{FILES, Folder};
use bruit::internals::Rng;
use bruit::{Instant, Limits, MergeRule, Node, Notice, SharedOp, Span, Write};

use super::support::{Files, Net, START, Setup, WALL_MS, attribute, durable, shared, value};
use super::writing::{change, content};

fn wall_ms(now: Instant) -> u64 {
    WALL_MS + now.since(START).as_millis()
}

fn open(setup: &Setup, files: &Files, wall_ms: u64) -> (Node, Folder<Files>) {
    let mut node = setup.node(wall_ms, START);
    let folder = Folder::open(files.clone(), &mut node, START, wall_ms).expect("a good folder");
    (node, folder)
}

fn founder(setup: &Setup) -> (Node, Folder<Files>) {
    let (mut node, folder) = open(setup, &Files::default(), WALL_MS);
    node.note_new_address();
    node.join(START, &[]).expect("it is new");
    (node, folder)
}

/// Stores the changes in short parts. Returns whether they were an addition.
fn store(node: &mut Node, folder: &mut Folder<Files>, now: Instant, wall_ms: u64) -> bool {
    let (mut buf, mut is_addition) = ([0; 64], false);
    node.request_snapshot();
    while let Some(part) = node.poll_snapshot(now, wall_ms, &mut buf) {
        folder.write(part, &buf).expect("the disk works");
        is_addition = part.is_addition;
    }
    node.snapshot_stored(now);
    is_addition
}

/// Returns a file with three additions, each of which adds 1 to a counter, and the length of the file after each store.
fn counted_file() -> (Vec<u8>, [usize; 4]) {
    let (mut node, mut folder) = founder(&small());
    let ends = [0, 1, 2, 3].map(|nth| {
        node.write_shared(START, shared("n", MergeRule::Counter, SharedOp::Add(1))).expect("room");
        assert_eq!(store(&mut node, &mut folder, START, WALL_MS), nth > 0);
        folder.disk().all[FILES[0]].len()
    });
    (folder.disk().all[FILES[0]].clone(), ends)
}

fn small() -> Setup {
    let limits =
        Limits { state_keys: 64, state_bytes: 16 << 10, rumors: 64, rumor_bytes: 8 << 10, ..Limits::for_members(8) };
    Setup::of(0).with_limits(&limits)
}

/// Returns the counter and the first notice of a node that has opened this file.
fn read(file: &[u8]) -> (usize, Option<Notice>) {
    let (mut node, _) = open(&small(), &Files { all: [(FILES[0], file.to_vec())].into(), ..Files::default() }, WALL_MS);
    (value(&node, "n").and_then(|text| text.parse().ok()).expect("a number"), node.poll_notice())
}

#[test]
fn a_power_cut_at_any_byte_loses_no_confirmed_write() {
    let (file, ends) = counted_file();
    for at in ends[0]..file.len() {
        let confirmed = ends.iter().filter(|end| **end <= at).count();
        assert_eq!(read(&file[..at]), (confirmed, None), "cut at {at}");
        // The disk may also have written the end of the addition, and not its beginning.
        let mut holed = file[..ends[confirmed]].to_vec();
        holed[ends[confirmed - 1]..=at].fill(0xee);
        assert_eq!(read(&holed), (confirmed, None), "a hole up to {at}");
    }
    assert_eq!(read(&file), (4, None));
}

#[test]
fn damage_before_the_last_addition_is_reported() {
    let (file, ends) = counted_file();
    for at in ends[0]..ends[2] {
        let mut damaged = file.clone();
        damaged[at] ^= 1 << (at % 8);
        let intact = ends.iter().filter(|end| **end <= at).count();
        assert_eq!(read(&damaged), (intact, Some(Notice::FileDamaged { file: FILES[0] })), "at {at}");
    }
}

#[test]
fn a_file_with_a_damaged_addition_stays_until_a_new_snapshot_is_in_place() {
    let (mut file, ends) = counted_file();
    file[ends[1]] ^= 1;
    let files = Files { all: [(FILES[0], file.clone())].into(), ..Files::default() };
    let (mut node, mut folder) = open(&small(), &files, WALL_MS);
    assert_eq!(folder.disk().all, files.all);
    node.note_new_address();
    node.join(START, &[]).expect("it is new");
    assert!(!store(&mut node, &mut folder, START, WALL_MS));
    assert_eq!(folder.disk().all.keys().copied().collect::<Vec<_>>(), ["state-a.damaged", FILES[1]]);
    assert_eq!((&folder.disk().all["state-a.damaged"], read(&folder.disk().all[FILES[1]])), (&file, (2, None)));
}

#[test]
fn the_folder_equals_the_store_after_each_addition() {
    let mut stores = [0, 0];
    for seed in 0..8 {
        let mut rng = Rng::from_seed(seed);
        // With little room, tombstones are forgotten and logs are released all the time.
        let setup = Setup::of(0).with_limits(&Limits { state_keys: 1_000 + rng.below(300), ..Limits::for_members(8) });
        let ((mut node, mut folder), mut now) = (founder(&setup), START);
        for generation in 0..if seed % 4 == 0 { 800 } else { 0 } {
            now += Span::secs(1);
            node.write(now, durable("k0", "v")).expect("room");
            node.set_tags(now, [("at", &*generation.to_string())]).expect("room");
        }
        for round in 0..40 {
            now += Span::millis(1 + u64::from(rng.below(2_000)));
            (0..rng.below(200)).for_each(|_| change(&mut node, now, &mut rng));
            if rng.below(4) == 0 {
                node.set_tags(now, [("at", &*round.to_string())]).expect("room");
            }
            while node.poll_timeout().is_some_and(|at| at <= now) {
                node.tick(now);
            }
            stores[usize::from(store(&mut node, &mut folder, now, wall_ms(now)))] += 1;
            let (restored, _) = open(&setup, folder.disk(), wall_ms(now));
            assert!(content(&restored, START) == content(&node, now), "seed {seed}, round {round}");
            assert!(restored.me().tags().eq(node.me().tags()), "seed {seed}, round {round}");
        }
    }
    assert!(stores[0] > 16 && stores[1] > 3 * stores[0], "{stores:?} snapshots and additions");
}

#[test]
fn a_change_costs_one_sync_and_the_same_bytes_at_any_size() {
    for keys in [10, 12_000] {
        let limits = Limits { state_keys: 20_000, state_bytes: 4 << 20, ..Limits::for_members(8) };
        let mut net = Net::new((0..3).map(|host| Setup::of(host).with_limits(&limits))).started();
        for nth in 0..keys {
            net.write(0, durable(&format!("k{nth}"), &"v".repeat(100)));
        }
        net.run_until("stored", Span::secs(60), |net| {
            let now = net.now();
            attribute(net.node(1), now, "n0", &format!("k{}", keys - 1)).is_some()
        });
        net.run_for(Span::secs(10));
        net.write_shared(0, shared("beat", MergeRule::Latest, SharedOp::Set(b"first")));
        net.run_for(Span::secs(5));
        (net.disk(1).written, net.disk(1).syncs) = (0, 0);
        for second in 0..20 {
            net.write_shared(0, shared("beat", MergeRule::Latest, SharedOp::Set(&[second])));
            net.write(2, Write { durable: false, ..durable("load", &second.to_string()) });
            net.run_for(Span::millis(1_500));
        }
        let Files { written, syncs, .. } = *net.disk(1);
        assert!(syncs == 20 && written < 20 * 200, "{keys} keys: {syncs} syncs, {written} bytes");
    }
}

#[test]
fn a_member_that_joins_is_appended() {
    let mut net = Net::new((0..2).map(Setup::of));
    net.start(0);
    net.run_for(Span::secs(5));
    net.start(1);
    net.run_for(Span::secs(5));
    assert_eq!(net.disk(0).all.len(), 1, "there is only the first snapshot");
    (0..2).for_each(|host| net.crash(host));
    net.start(0);
    net.run_for(Span::secs(1));
    assert_eq!(net.node(0).stranded().map(|stranded| (stranded.up, stranded.of)), Some((1, 2)));
}

#[test]
fn ages_stay_right_when_the_wall_clock_is_set() {
    let (mut node, mut folder) = founder(&small());
    node.write(START, Write { ttl: Some(Span::secs(60)), ..durable("lease", "x") }).expect("room");
    assert!(!store(&mut node, &mut folder, START, 5_000));
    let later = START + Span::secs(30);
    assert!(store(&mut node, &mut folder, later, 35_000));
    let (mut restored, _) = open(&small(), folder.disk(), 0);
    restored.tick(later);
    assert_eq!(attribute(&restored, later, "n0", "lease"), None, "the time before the last addition counts");
    assert!(!store(&mut node, &mut folder, later, WALL_MS), "the ages refer to the old clock");
    assert!(attribute(&open(&small(), folder.disk(), WALL_MS).0, START, "n0", "lease").is_some());
}
