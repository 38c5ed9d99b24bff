//! Tests what a snapshot keeps, and which snapshots a node refuses.

use bruit::internals::Rng;
use bruit::seal::{Key, Keyring, Sealing};
use bruit::{ClusterKey, Limits, MergeRule, RestoreError, SharedOp, Span, Write};

use super::support::{START, Setup, WALL_MS, attribute, durable, shared, snapshot, value};

fn refusal(setup: &Setup, snapshot: &[u8]) -> Option<RestoreError> {
    setup.node(2, START).restore(START, WALL_MS, snapshot).err()
}

fn contains(bytes: &[u8], part: &[u8]) -> bool {
    bytes.windows(part.len()).any(|window| window == part)
}

#[test]
fn only_durable_keys_are_kept() {
    let mut node = Setup::of(0).founder();
    node.write(START, Write { durable: false, ..durable("load", "fleeting") }).expect("room");
    // The headers of the logs with shared keys name the boot ids of their writers. Nothing else has this node's.
    assert!(!contains(&snapshot(&mut node, START), &node.me().boot.as_u64().to_le_bytes()));
    node.write(START, durable("rack", "seven")).expect("room");
    node.write_shared(START, shared("hits", MergeRule::Counter, SharedOp::Add(3))).expect("room");
    let bytes = snapshot(&mut node, START);
    assert!(!contains(&bytes, b"fleeting"));
    let mut restored = Setup::of(0).restored(&bytes, Span::secs(86_400 * 400));
    assert_eq!(attribute(&restored, START, "n0", "rack").as_deref(), Some("seven"));
    assert_eq!(value(&restored, "hits").as_deref(), Some("3"));
    assert_eq!(restored.counters().state_new, 0, "restored entries do not count as received");
    restored.join(START, &[]).expect("it is new");
    assert_eq!(restored.me().incarnation.generation(), 2);
}

#[test]
fn a_founder_without_keys_raises_its_generation() {
    let mut bytes = snapshot(&mut Setup::of(0).founder(), START);
    for generation in 2..5 {
        let mut node = Setup::of(0).restored(&bytes, Span::ZERO);
        assert_eq!(node.snapshot_due(), None, "it is no member yet");
        node.join(START, &[]).expect("it is new");
        assert_eq!(node.me().incarnation.generation(), generation);
        bytes = snapshot(&mut node, START);
    }
}

#[test]
fn times_to_live_go_on_while_the_node_is_down() {
    let mut node = Setup::of(0).founder();
    node.write(START, Write { ttl: Some(Span::secs(60)), ..durable("lease", "x") }).expect("room");
    let write = shared("lock", MergeRule::Latest, SharedOp::Set(b"x"));
    node.write_shared_with_ttl(START, &write, Span::secs(60)).expect("room");
    let bytes = snapshot(&mut node, START + Span::secs(10));
    for (wall_ms, left_s) in [(WALL_MS, 50), (WALL_MS + 20_000, 30), (WALL_MS + 50_000, 0), (u64::MAX, 0), (7, 50)] {
        let mut node = Setup::of(0).node(2, START);
        node.restore(START, wall_ms, &bytes).expect("a good snapshot");
        let mut held_after = |ms| {
            let now = START + Span::millis(ms);
            node.tick(now);
            (attribute(&node, now, "n0", "lease").is_some(), value(&node, "lock").is_some())
        };
        if left_s > 0 {
            assert_eq!(held_after(left_s * 1_000 - 1), (true, true), "at {wall_ms}");
        }
        assert_eq!(held_after(left_s * 1_000), (false, false), "at {wall_ms}");
    }
}

#[test]
fn an_empty_log_is_kept() {
    let mut node = Setup::of(0).founder();
    node.write(START, durable("k", "v")).expect("room");
    let removal = node.write(START, Write { value: None, ..durable("k", "") }).expect("room");
    let young = snapshot(&mut node, START);
    let retention = Span::from(bruit::Config::default().tombstone_retention);
    let mut node = Setup::of(0).restored(&young, retention);
    assert_eq!(attribute(&node, START, "n0", "k"), None);
    node.join(START, &[]).expect("it is new");
    let again = Setup::of(0).restored(&snapshot(&mut node, START), Span::ZERO);
    assert_eq!(again.watermark(removal.owner, removal.life), removal.version, "the log shows that the key is gone");
}

#[test]
fn tags_that_were_set_survive_unless_the_configuration_changes() {
    let with = |tags: &[(&'static str, &'static str)]| Setup { tags: tags.to_vec(), ..Setup::of(0) };
    let tags_at = |configured, bytes: &[u8]| {
        let node = with(configured).restored(bytes, Span::ZERO);
        let mut tags: Vec<String> = node.me().tags().map(|(key, value)| format!("{key}={value}")).collect();
        tags.sort();
        tags.join(" ")
    };
    let mut node = with(&[("a", "1"), ("b", "1"), ("c", "1")]).founder();
    node.set_tags(START, [("a", "2"), ("c", "1"), ("d", "2")]).expect("room");
    let bytes = snapshot(&mut node, START);
    assert_eq!(tags_at(&[("a", "1"), ("b", "1"), ("c", "1")], &bytes), "a=2 c=1 d=2");
    assert_eq!(tags_at(&[("a", "3"), ("b", "3"), ("e", "3")], &bytes), "a=3 b=3 d=2 e=3");
    node.set_configured_tags([("a", "2")]).expect("room");
    assert_eq!(tags_at(&[("a", "1")], &snapshot(&mut node, START)), "a=1 c=1 d=2", "it was changed back");
}

#[test]
fn the_key_that_seals_survives_unless_the_configuration_changes() {
    let key = |byte| Key::from_bytes(&[byte; 32]);
    let sealing = |bytes: &[u8]| Sealing::new(Keyring::new(bytes.iter().map(|byte| key(*byte))).expect("few keys"));
    let with = |bytes: &[u8]| {
        let setup = Setup::of(0);
        Setup { params: setup.params.clone().with_sealing(sealing(bytes)).expect("consistent"), ..setup }
    };
    let mut node = with(&[0xa1, 0xa2]).founder();
    let before = snapshot(&mut node, START);
    assert!(node.set_sealing(START, sealing(&[0xa2, 0xa1])) && node.snapshot_due().is_some());
    let after = snapshot(&mut node, START);
    assert!(!contains(&after, &[0xa1; 8]) && !contains(&after, &[0xa2; 8]), "no secret is stored");
    let adopted = |ring: &[u8], bytes| with(ring).restored(bytes, Span::ZERO).adopted_key();
    assert_eq!(adopted(&[0xa1, 0xa2], &after), Some(key(0xa2).id()));
    assert_eq!([adopted(&[0xa1, 0xa2], &before), adopted(&[0xa1], &after), adopted(&[0xa3, 0xa2], &after)], [None; 3]);
}

#[test]
fn another_name_or_cluster_is_refused() {
    let mut node = Setup::of(0).founder();
    let old = snapshot(&mut node, START);
    assert_eq!(refusal(&Setup::of(1), &old), Some(RestoreError::OtherName { stored: "n0".parse().expect("a name") }));
    node.set_cluster(START, ClusterKey::from_label("test"), Some(ClusterKey::from_label("new")));
    assert!(node.snapshot_due().is_some());
    let both = snapshot(&mut node, START);
    let new = Setup { cluster: "new", ..Setup::of(0) };
    let accepting = Setup { params: new.params.clone().with_accepted_cluster("test"), ..new.clone() };
    assert_eq!(refusal(&new, &old), Some(RestoreError::OtherCluster));
    assert_eq!([refusal(&new, &both), refusal(&accepting, &old)], [None; 2], "the label is being changed");
    assert_eq!(node.restore(START, WALL_MS, &old), Err(RestoreError::Started));
}

#[test]
fn keys_that_do_not_fit_lowered_limits_are_refused() {
    let limits = Limits { state_value: 60_000, ..Limits::for_members(8) };
    let mut node = Setup::of(0).with_limits(&limits).founder();
    node.write(START, durable("long", &"x".repeat(60_000))).expect("room");
    for nth in 0..2_000 {
        node.write(START, durable(&format!("k{nth}"), &"v".repeat(200))).expect("room");
    }
    let bytes = snapshot(&mut node, START);
    let lowered = [
        (Limits { state_keys: 100, ..limits.clone() }, Some("limits.state_keys")),
        (Limits { state_bytes: 130_000, state_keys: 1_000, ..limits.clone() }, Some("limits.state_bytes")),
        (Limits { state_value: 100, ..limits.clone() }, Some("limits.state_value")),
        (Limits { state_keys: 1_500, ..limits.clone() }, None),
    ];
    for (limits, expected) in lowered {
        let setup = Setup::of(0).with_limits(&limits);
        match (refusal(&setup, &bytes), expected) {
            (Some(RestoreError::TooLarge { setting, .. }), Some(expected)) => assert_eq!(setting, expected),
            (None, None) => {
                let status = setup.restored(&bytes, Span::ZERO).snapshot_status();
                assert_eq!(status.map(|status| status.restored_keys), Some(2_001));
            }
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn unknown_records_are_skipped_or_refused_by_their_kind() {
    let bytes = snapshot(&mut Setup::of(0).founder(), START);
    let (records, end) = bytes.split_at(bytes.len() - 13);
    let with = |kind: u8| [records, &[kind, 2, 0, 0, 0, 7, 7], end].concat();
    assert_eq!(refusal(&Setup::of(0), &with(128)), None);
    assert_eq!(refusal(&Setup::of(0), &with(127)), Some(RestoreError::NewerFormat { kind: 127 }));
}

#[test]
fn damaged_snapshots_cause_no_panic() {
    let limits =
        Limits { state_keys: 64, state_bytes: 16 << 10, rumors: 64, rumor_bytes: 8 << 10, ..Limits::for_members(8) };
    let setup = Setup::of(0).with_limits(&limits);
    let bytes = super::sample::small_snapshot(&setup);
    for len in 0..bytes.len() {
        assert!(refusal(&setup, &bytes[..len]).is_some(), "cut to {len} bytes");
    }
    let (mut accepted, mut buf) = (0, [0; 1_500]);
    for seed in 0..4_000 {
        let (mut rng, mut damaged) = (Rng::from_seed(seed), bytes.clone());
        for _ in 0..=rng.below(3) {
            let (at, len) = (rng.below(bytes.len() as u32) as usize, 1 << rng.below(4));
            let byte = [0, 0xff, damaged[at] ^ 1 << rng.below(8)][rng.below(3) as usize];
            damaged[at..bytes.len().min(at + len)].fill(byte);
        }
        let mut node = setup.node(seed, START);
        if node.restore(START, WALL_MS, &damaged).is_ok() {
            accepted += 1;
            node.join(START, &[]).expect("it is new");
            for second in 1..4 {
                node.tick(START + Span::secs(second));
                while node.poll_transmit(START + Span::secs(second), &mut buf).is_some() {}
            }
            let again = snapshot(&mut node, START + Span::secs(4));
            assert_eq!(refusal(&setup, &again), None, "seed {seed}: the node cannot read its own snapshot");
        }
    }
    assert!((200..3_800).contains(&accepted), "{accepted}");
}
