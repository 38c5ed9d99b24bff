//! Tests that the keys in a folder enter no other cluster, and that they still enter their own.

use bruit::seal::{Key, Keyring, Sealing};
use bruit::{MergeRule, Phase, SharedOp, Span};

use super::support::{Net, Setup, shared, value};
use crate::common::bare::addr;

/// The way in which the host with the folder meets the second cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Meeting {
    /// It joins through a seed.
    Seed,
    /// It founds a cluster, restarts, and gets the seed afterwards.
    LateSeed,
    /// It founds a cluster, and is a seed of the other one.
    Greeted,
}

/// The second cluster. The first one has the key 1, and the names n0 and n1.
#[derive(Clone, Copy, Debug)]
struct Second {
    key: u8,
    is_key_common: bool,
    has_same_names: bool,
    has_import: bool,
}

fn with_key(setup: Setup, byte: u8, is_common: bool) -> Setup {
    let keys = Keyring::new([Key::from_bytes(&[byte; 32])]).expect("one key");
    let params = setup.params.clone().with_sealing(Sealing::new(keys)).expect("consistent");
    Setup { params: if is_common { params.with_common_key() } else { params }, ..setup }
}

fn restart(net: &mut Net, host: usize, then: Span) {
    net.crash(host);
    net.start(host);
    net.run_for(then);
}

/// Returns whether the key of the first cluster enters the second. If not, checks that its node has ended.
fn enters(second: Second, meeting: Meeting) -> bool {
    let Second { key, is_key_common, has_same_names, has_import } = second;
    let first = [0, 1].map(|host| with_key(Setup::of(host), 1, is_key_common));
    let other = Setup { addr: addr(2), seeds: vec![], ..Setup::of(if has_same_names { 0 } else { 2 }) };
    let mut net = Net::new(first.into_iter().chain([with_key(other, key, is_key_common)])).started();
    net.write_shared(0, shared("secret", MergeRule::Counter, SharedOp::Add(7)));
    net.write_shared(
        2,
        shared(if has_import { "bruit.imported" } else { "other" }, MergeRule::Latest, SharedOp::Set(b"")),
    );
    net.run_for(Span::secs(3));
    net.crash(0);
    let seeds = if meeting == Meeting::Seed { vec![addr(2)] } else { vec![] };
    net.hosts[1].setup = with_key(Setup { seeds, ..Setup::of(1) }, key, is_key_common);
    restart(&mut net, 1, Span::secs(5));
    if meeting != Meeting::Seed {
        restart(&mut net, 1, Span::secs(5));
        let (now, (from, to)) = (net.now(), if meeting == Meeting::LateSeed { (1, 2) } else { (2, 1) });
        net.node(from).join(now, &[addr(to)]).expect("it is a member");
    }
    net.run_for(Span::secs(40));
    let has_entered = value(net.node(2), "secret").is_some();
    assert_eq!(net.node(1).phase(), if has_entered { Phase::Joined } else { Phase::Left }, "{second:?}, {meeting:?}");
    if !has_entered {
        net.hosts[1].setup = Setup { addr: addr(9), seeds: vec![], ..net.hosts[1].setup.clone() };
        restart(&mut net, 1, Span::secs(5));
        assert!(net.node(1).is_ready() && value(net.node(1), "secret").is_some(), "it can be exported");
        assert_eq!(value(net.node(1), "other"), None);
    }
    has_entered
}

#[test]
fn a_folder_enters_only_a_cluster_that_may_be_its_own() {
    let cases = [
        (2, false, false, false, false, "another key, and other members"),
        (2, false, true, false, false, "another key, and only the same names"),
        (1, true, false, false, false, "all clusters of a user have the default key"),
        (1, false, true, true, false, "it was recovered from an export"),
        (1, true, true, false, true, "the others have restarted without folders"),
        (1, false, false, false, true, "all members were replaced"),
    ];
    for (key, is_key_common, has_same_names, has_import, expected, reason) in cases {
        for meeting in [Meeting::Seed, Meeting::LateSeed, Meeting::Greeted] {
            let second = Second { key, is_key_common, has_same_names, has_import };
            assert_eq!(enters(second, meeting), expected, "{reason}, {meeting:?}");
        }
    }
}

#[test]
fn members_that_know_each_other_unite_after_an_import_and_with_a_new_key() {
    for order in [[0, 1, 2], [2, 1, 0]] {
        let mut net = Net::new((0..3).map(|host| with_key(Setup::of(host), 1, false))).started();
        net.write_shared(0, shared("hits", MergeRule::Counter, SharedOp::Add(7)));
        net.run_for(Span::secs(3));
        net.crash(2);
        net.write_shared(0, shared("bruit.imported", MergeRule::Latest, SharedOp::Set(b"")));
        net.run_for(Span::secs(3));
        (0..2).for_each(|host| net.crash(host));
        for host in order {
            net.hosts[host].setup = with_key(Setup::of(host), 2, false);
            net.start(host);
            net.run_for(Span::secs(5));
        }
        net.run_until("united", Span::secs(20), |net| net.are_united(&[0, 1, 2]));
    }
}

#[test]
fn a_folder_enters_its_cluster_amid_a_change_of_the_key() {
    let with_keys = |host, bytes: [u8; 2]| {
        let (setup, keys) = (Setup::of(host), Keyring::new(bytes.map(|byte| Key::from_bytes(&[byte; 32]))));
        let params = setup.params.clone().with_sealing(Sealing::new(keys.expect("two keys"))).expect("consistent");
        Setup { params, ..setup }
    };
    let first = [0, 1].map(|host| with_key(Setup::of(host), 1, false));
    // The first host comes back without its folder, and has gone on to the new key.
    let successor = Setup { addr: addr(2), seeds: vec![], ..with_keys(0, [2, 1]) };
    let mut net = Net::new(first.into_iter().chain([successor])).started();
    net.write_shared(0, shared("hits", MergeRule::Counter, SharedOp::Add(7)));
    net.run_for(Span::secs(3));
    net.crash(0);
    net.hosts[1].setup = Setup { seeds: vec![addr(2)], ..with_keys(1, [1, 2]) };
    restart(&mut net, 1, Span::secs(20));
    assert_eq!(value(net.node(2), "hits").as_deref(), Some("7"));
}
