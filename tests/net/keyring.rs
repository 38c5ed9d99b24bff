//! Tests the rotation of keys by programs, on a network in memory.

use std::sync::mpsc;
use std::time::Duration;

use bruit::net::{ClusterKeys, ClusterKeysError, Handle, KeyReport, SetSealingError};
use bruit::seal::{Key, KeyId, Keyring, Sealing};
use bruit::testing::{self, Network};
use bruit::{Name, Params};

use crate::common::waiting::{PATIENCE, until};

const OLD: u8 = 1;
const NEW: u8 = 2;

fn key(n: u8) -> Key {
    Key::from_bytes(&core::array::from_fn(|i| n.wrapping_mul(37) ^ i as u8))
}

fn ids(numbers: &[u8]) -> Vec<KeyId> {
    numbers.iter().map(|n| key(*n).id()).collect()
}

fn sealing(numbers: &[u8]) -> Sealing {
    Sealing::new(Keyring::new(numbers.iter().copied().map(key)).expect("different ids"))
}

fn params(numbers: &[u8]) -> Params {
    testing::params().with_sealing(sealing(numbers)).expect("it fits")
}

fn names(names: &[&str]) -> Vec<Name> {
    names.iter().map(|name| name.parse().expect("a name")).collect()
}

fn start(network: &Network, name: &str, numbers: &[u8]) -> (Handle, ClusterKeys) {
    let node = network.builder(name).params(params(numbers)).start().expect("it starts");
    let keys = node.keyring().expect("it has keys");
    (node, keys)
}

/// Waits until this many members have answered, and each of them has exactly these keys.
#[track_caller]
fn all_have(keys: &ClusterKeys, members: usize, numbers: &[u8]) -> KeyReport {
    let mut report = KeyReport::default();
    until("all have the keys", || {
        report = keys.list().expect("it runs");
        report.members.len() == members && report.members.iter().all(|member| member.keys == ids(numbers))
    });
    report
}

#[test]
fn one_call_replaces_the_key_of_all() {
    let network = Network::new();
    let [(node, a), (_b, b), (_c, c)] = ["a", "b", "c"].map(|name| start(&network, name, &[OLD]));
    let (stored, changes) = mpsc::channel();
    b.on_change(move |change| stored.send(change.keys.clone()).is_ok());
    all_have(&a, 3, &[OLD]);
    b.install(key(NEW)).expect("room");
    let missing = Err(ClusterKeysError::Missing(names(&["c"])));
    until("the member without the key is named", || a.rotate(key(NEW), Duration::ZERO) == missing);
    assert_eq!(a.remove(key(OLD).id(), PATIENCE), Err(ClusterKeysError::InUse(key(OLD).id())));
    assert_eq!(a.use_key(key(3).id(), PATIENCE), Err(ClusterKeysError::NoSuchKey(key(3).id())));

    c.install(key(NEW)).expect("room");
    a.rotate(key(NEW), PATIENCE).expect("all have the key");
    let report = all_have(&a, 3, &[NEW]);
    let stored: Vec<_> = report.members.iter().map(|member| member.stored.clone()).collect();
    assert_eq!(stored, [ids(&[OLD, NEW]), ids(&[NEW]), ids(&[OLD, NEW])], "only b stores its keys");
    assert_eq!(changes.try_iter().last(), Some(ids(&[NEW])));
    assert_eq!((a.install(key(OLD)), report.removed), (Err(ClusterKeysError::Removed(key(OLD).id())), ids(&[OLD])));
    assert!(a.rotate(key(NEW), PATIENCE).is_ok(), "it may be repeated");

    node.set_sealing(sealing(&[OLD, NEW])).expect("it runs");
    assert_eq!(a.list().expect("it runs").members[0].keys, ids(&[NEW]), "a removed key does not come back");
    assert_eq!(node.set_sealing(sealing(&[OLD])), Err(SetSealingError::Removed), "not even as the only one");
    let twin = (0..=u16::MAX).map(|n| Key::from_bytes(&core::array::from_fn(|i| (n >> (i % 2 * 8)) as u8 ^ i as u8)));
    let twin = twin.filter(|twin| *twin != key(OLD)).find(|twin| twin.id() == key(OLD).id()).expect("ids have 8 bits");
    assert_eq!(a.install(twin), Ok(()), "another key may have the same id");
    assert_eq!(a.list().expect("it runs").members[0].keys, ids(&[NEW, OLD]));
    assert!(node.values(b"bruit.").expect("it runs").iter().all(|value| value.shared), "nobody needs attributes");
    let mut watch = node.follow("bruit.keyring.u");
    assert_eq!(watch.next_within(PATIENCE).expect("the order").key, b"bruit.keyring.use");
    assert_eq!((node.view().keys("").count(), node.follow("").next_within(Duration::ZERO)), (0, None));
}

#[test]
fn a_program_that_does_not_take_part_prevents_orders() {
    let network = Network::new();
    let (_a, a) = start(&network, "a", &[OLD, NEW]);
    let plain = network.builder("plain").params(params(&[OLD, NEW])).start().expect("it starts");
    let unknown = Err(ClusterKeysError::Unknown(names(&["plain"])));
    until("it is a member", || a.list().is_ok_and(|report| !report.unknown.is_empty()));
    until("it is named", || a.use_key(key(NEW).id(), Duration::ZERO) == unknown);
    until("it is named again", || a.remove(key(NEW).id(), Duration::ZERO) == unknown);
    plain.set_sealing(sealing(&[NEW, OLD])).expect("it runs");
    let report = plain.keyring().and_then(|keys| keys.list()).expect("it runs");
    assert_eq!(report.members.last().map(|member| &member.stored), Some(&ids(&[NEW, OLD])));

    let unsealed = Network::new();
    let keyless = unsealed.builder("a").unsealed().start().expect("it starts");
    assert_eq!(keyless.keyring().map(drop), Err(ClusterKeysError::NoKeys));
}

#[test]
fn members_that_were_away_follow() {
    let network = Network::new();
    let nodes = ["a", "b", "cut", "paused", "restarted"].map(|name| start(&network, name, &[OLD, NEW]));
    let a = &nodes[0].1;
    all_have(a, 5, &[OLD, NEW]);
    network.isolate("cut");
    network.pause("paused");
    network.crash("restarted");
    let report = a.rotate(key(NEW), PATIENCE).expect("they do not hold it up");
    assert_eq!(report.unreachable, names(&["cut", "paused", "restarted"]));
    network.heal();
    network.resume("paused");
    let _restarted = start(&network, "restarted", &[OLD, NEW]);
    all_have(a, 5, &[NEW]);
}

#[test]
fn a_node_joins_with_the_key_that_the_others_have() {
    let network = Network::new();
    let (node, a) = start(&network, "a", &[NEW]);
    assert!(node.wait_ready(PATIENCE));
    let _b = start(&network, "b", &[OLD, NEW]);
    until("b has joined with its second key", || {
        let report = a.list().expect("it runs");
        report.members.len() == 2 && report.members[1].keys == ids(&[NEW, OLD])
    });
}

#[test]
fn following_does_not_keep_the_node_alive() {
    let network = Network::new();
    let (node, keys) = start(&network, "a", &[OLD]);
    let (stored, changes) = mpsc::channel();
    keys.on_change(move |_| stored.send(()).is_ok());
    drop((node, keys));
    assert_eq!(changes.recv_timeout(PATIENCE), Err(mpsc::RecvTimeoutError::Disconnected));
}

#[test]
fn a_new_function_gets_the_change_that_was_not_stored() {
    let network = Network::new();
    let (node, keys) = start(&network, "a", &[OLD, NEW]);
    assert!(node.wait_ready(PATIENCE));
    keys.use_key(key(NEW).id(), PATIENCE).expect("it has the key");
    for is_stored in [false, true] {
        let (told, changes) = mpsc::channel();
        keys.on_change(move |change| told.send(change.keys.clone()).is_ok() && is_stored);
        assert_eq!(changes.recv_timeout(PATIENCE), Ok(ids(&[NEW, OLD])));
    }
}

#[test]
fn an_installation_keeps_the_key_that_a_data_folder_has_resumed() {
    let dir = std::env::temp_dir().join(format!("bruit-resumed-key-{}", std::process::id()));
    for is_restart in [false, true] {
        let network = Network::new();
        let node = network.builder("a").params(params(&[OLD, NEW])).data_dir(&dir).start().expect("it starts");
        assert!(node.wait_ready(PATIENCE));
        if is_restart {
            let keys = node.keyring().expect("it has keys");
            all_have(&keys, 1, &[NEW, OLD]);
            keys.install(key(3)).expect("room");
            all_have(&keys, 1, &[NEW, OLD, 3]);
        } else {
            node.set_sealing(sealing(&[NEW, OLD])).expect("it has keys");
        }
        node.shutdown(PATIENCE);
    }
    std::fs::remove_dir_all(dir).expect("it is writable");
}

#[test]
fn a_removed_key_stays_removed_after_a_restart() {
    let dir = std::env::temp_dir().join(format!("bruit-removed-key-{}", std::process::id()));
    let [first, second, network] = [(); 3].map(|()| Network::new());
    let restart = |network: &Network, keys: &[u8]| network.builder("a").params(params(keys)).data_dir(&dir).start();
    let node = restart(&first, &[OLD, NEW]).expect("it starts");
    assert!(node.wait_ready(PATIENCE));
    node.keyring().and_then(|keys| keys.rotate(key(NEW), PATIENCE)).expect("it has the key");
    node.shutdown(PATIENCE);
    drop(node);

    let refused = restart(&second, &[OLD]).expect_err("its only key was removed").to_string();
    assert!(refused.contains(&format!("key {} was removed", key(OLD).id())), "{refused}");

    let node = restart(&network, &[OLD, NEW]).expect("it starts");
    let intruder = network.builder("b").params(params(&[OLD])).start().expect("it starts");
    let has_refused = |(name, count): &(&str, u64)| *name == "seal_unknown_key" && *count > 0;
    until("the old key is refused", || node.stats().counters.iter().any(has_refused));
    assert_eq!([&node, &intruder].map(|node| node.members().len()), [1, 1]);
    assert_eq!(node.keyring().and_then(|keys| keys.list()).expect("it runs").members[0].keys, ids(&[NEW]));
    node.shutdown(PATIENCE);
    std::fs::remove_dir_all(dir).expect("it is writable");
}
