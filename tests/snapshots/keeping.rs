//! Tests that writes which a node calls kept survive its crash.

use bruit::{Class, Limits, MergeRule, SharedOp, SharedWrite, Span};

use super::support::{Net, Setup, shared, value};

/// Returns a ready cluster in which the first host has a folder if `has_folder` is set, and no other.
fn cluster(hosts: usize, has_folder: bool) -> Net {
    let limits = Limits { state_keys: 8_000, state_bytes: 1 << 20, ..Limits::for_members(16) };
    let mut net = Net::new((0..hosts).map(|host| Setup::of(host).with_limits(&limits)));
    net.hosts.iter_mut().skip(usize::from(has_folder)).for_each(|host| host.files = None);
    net.started()
}

/// Adds 1 to a counter, in the class that spreads last.
fn add(net: &mut Net, key: &str) {
    net.write_shared(0, SharedWrite { class: Class::Bulk, ..shared(key, MergeRule::Counter, SharedOp::Add(1)) });
}

fn request(net: &mut Net) -> u64 {
    let now = net.now();
    net.node(0).keep_writes(now, Span::secs(30)).expect("it has a disk or a member")
}

fn keep(net: &mut Net, within: Span) {
    let request = request(net);
    net.run_until("kept", within, |net| net.node(0).kept_writes() >= request);
}

/// Returns how many of these hosts have a value of a key.
fn holders(net: &mut Net, hosts: core::ops::Range<usize>, key: &str, expected: &str) -> usize {
    hosts.filter(|host| value(net.node(*host), key).as_deref() == Some(expected)).count()
}

#[test]
fn writes_that_wait_together_share_one_sync() {
    let mut net = cluster(2, true);
    for round in 1..=5 {
        let before = net.disk(0).syncs;
        for _ in 0..9 {
            add(&mut net, "n");
            request(&mut net);
        }
        add(&mut net, "n");
        keep(&mut net, Span::millis(3));
        keep(&mut net, Span::nanos(1));
        assert_eq!(net.disk(0).syncs - before, 1);
        net.crash(0);
        net.start(0);
        assert_eq!(value(net.node(0), "n"), Some((10 * round).to_string()));
        net.run_for(Span::secs(5));
    }
}

#[test]
fn without_a_folder_one_member_confirms_in_a_round_trip() {
    let mut net = cluster(8, false);
    for sum in 1..=20 {
        add(&mut net, "n");
        keep(&mut net, Span::millis(4));
        assert!(holders(&mut net, 1..8, "n", &sum.to_string()) > 0, "{sum}");
    }
    net.crash(0);
    net.run_until("it has spread", Span::secs(30), |net| holders(net, 1..8, "n", "20") == 7);
}

#[test]
fn all_earlier_writes_are_kept_with_the_last() {
    let mut net = cluster(2, false);
    // The set fills more logs than one question holds.
    for nth in 0..1_100 {
        net.write_shared(0, shared("set", MergeRule::Set, SharedOp::Insert(format!("{nth:040}").as_bytes())));
    }
    (0..2_000).for_each(|nth| add(&mut net, &format!("c{nth}")));
    let request = request(&mut net);
    net.run_until("kept", Span::secs(20), |net| {
        // A page leaves out the writes that this supersedes.
        add(net, "c0");
        net.node(0).kept_writes() >= request
    });
    assert_eq!(net.node(1).shared_elements(b"set").count(), 1_100);
    assert_eq!((0..2_000).filter_map(|nth| value(net.node(1), &format!("c{nth}"))).count(), 2_000);
}

#[test]
fn another_member_takes_the_place_of_a_full_disk_or_a_silent_member() {
    let mut net = cluster(4, true);
    net.disk(0).calls_left = Some(0);
    for sum in 1..=3 {
        add(&mut net, "n");
        keep(&mut net, Span::secs(10));
        let is_holder = |net: &mut Net, host: usize| {
            net.bare.nodes.get(host).is_some() && holders(net, host..host + 1, "n", &sum.to_string()) == 1
        };
        let holder = (1..4).find(|host| is_holder(&mut net, *host)).expect("a member has it");
        net.crash(holder);
    }
    add(&mut net, "n");
    let request = request(&mut net);
    net.run_for(Span::secs(20));
    assert!(net.node(0).kept_writes() < request, "nobody is left");
    net.disk(0).calls_left = None;
    net.run_until("the disk works again", Span::secs(2), |net| net.node(0).kept_writes() >= request);
}

#[test]
fn a_lone_node_without_a_folder_keeps_nothing() {
    let mut net = cluster(1, false);
    add(&mut net, "n");
    let now = net.now();
    assert_eq!(net.node(0).keep_writes(now, Span::secs(1)), None);
}
