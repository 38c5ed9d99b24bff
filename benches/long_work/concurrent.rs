//! Histories in which one key has many concurrent writes.

use std::time::Duration;

use bruit::{Class, Config, Limits, MergeRule, Node, Phase, SharedOp, SharedValue, SharedWrite, Span};

use super::{Meter, Network, cluster, steadily};

fn value<'a>(network: &'a Network<'_>, key: &'a str) -> Option<SharedValue<'a>> {
    network.node(1).merged(key.as_bytes()).map(|(_, value)| value)
}

/// One key has a concurrent value for every sixteenth key that the store may have.
pub(super) fn values(meter: &mut dyn Meter, keys: u32) -> Network<'_> {
    let (mut network, count) = (cluster(meter, 4, keys), keys / 16);
    let beside = |network: &mut Network<'_>, key: &str, ttl: Option<Span>, value: &dyn Fn(u32) -> u32| {
        steadily(network, count, |network, nth| {
            let bytes = value(nth).to_le_bytes();
            let write = |node: &mut Node, now, write| node.write_shared_beside(now, &write, ttl);
            network.share_by(nth as usize % 4, key, SharedOp::Set(&bytes), None, write);
        });
        network.agree();
    };
    network.phase = "a key gets equal values, and one that differs";
    beside(&mut network, "leader", None, &|nth| (nth + 1) / count);
    assert!(matches!(value(&network, "leader"), Some(SharedValue::Conflict)));
    assert!(network.node(1).counters().state_conflicts > 0);
    network.phase = "all members overwrite them at once, and then each other";
    for _ in 0..2 {
        (0..4).for_each(|number| network.share(number, "leader", SharedOp::Set(&[number as u8])));
        network.run(300);
    }
    network.agree();
    network.share(0, "leader", SharedOp::Set(b"settled"));
    network.run(20_000);
    network.agree();
    assert!(matches!(value(&network, "leader"), Some(SharedValue::Bytes(b"settled"))));
    network.phase = "different values expire";
    beside(&mut network, "lease", Some(Span::secs(20)), &|nth| nth);
    network.run(25_000);
    assert!(value(&network, "lease").is_none() && network.refused == 0);
    network
}

/// All members write one key at the same moment. The size is their number.
pub fn crowd(meter: &mut dyn Meter, count: u32) -> Network<'_> {
    let limits = Limits { rumors: 256, rumor_bytes: 1 << 16, ..Limits::for_members(count + 24) };
    let limits = Limits { state_bytes: limits.state_bytes.max(count * count * 128), ..limits };
    let mut network = Network::new(meter, count as usize, &Config::default(), &limits);
    let all = |network: &mut Network<'_>, write: &dyn Fn(&mut Network<'_>, usize)| {
        (0..count as usize).for_each(|number| write(network, number));
        network.run(1_000);
    };
    network.phase = "all set a key, three times";
    for _ in 0..3 {
        all(&mut network, &|network, number| network.share(number, "leader", SharedOp::Set(&number.to_le_bytes())));
    }
    network.agree();
    let counting = network.node(1).shared_contributions(b"leader").filter(|it| !it.dominated).count();
    assert_eq!(counting, count as usize);
    network.phase = "one overwrites them";
    network.share(0, "leader", SharedOp::Set(b"settled"));
    network.run(10_000);
    assert!(matches!(value(&network, "leader"), Some(SharedValue::Bytes(b"settled"))));
    network.phase = "all set a key with the rule latest, three times, and it expires";
    for _ in 0..3 {
        all(&mut network, &|network, number| {
            let write = |node: &mut Node, now, write| node.write_shared_with_ttl(now, &write, Span::secs(5));
            network.share_by(number, "seen", SharedOp::Set(&number.to_le_bytes()), Some(MergeRule::Latest), write);
        });
    }
    network.run(8_000);
    assert!(value(&network, "seen").is_none());
    network.phase = "all add to a counter, unset it, and add again";
    for op in [SharedOp::Add(5), SharedOp::Unset, SharedOp::Add(1)] {
        all(&mut network, &|network, number| network.share(number, "hits", op));
    }
    network.run(10_000);
    network.agree();
    assert!(matches!(value(&network, "hits"), Some(SharedValue::Number(sum)) if sum == i64::from(count)));
    assert_eq!(network.refused, 0);
    network
}

/// Processes set one key in turn, faster than the overwritten values are dropped. The size is their number.
pub fn chain(meter: &mut dyn Meter, count: u32) -> Network<'_> {
    // With slow gossip, writes take long to settle.
    let slow = Duration::from_secs(10);
    let config = Config { gossip_interval: slow, probe_interval: slow, pause_to_forgive: slow, ..Config::default() };
    let limits = Limits { rumors: 256, rumor_bytes: 1 << 16, ..Limits::default() };
    let mut network = Network::new(meter, 3, &config, &limits);
    let set = |network: &mut Network<'_>, number, bytes: &[u8], ttl: Option<Span>| {
        network.share_by(number, "leader", SharedOp::Set(bytes), None, |node, now, write| {
            let write = SharedWrite { class: Class::Urgent, ..write };
            match ttl {
                Some(ttl) => node.write_shared_with_ttl(now, &write, ttl).map(drop),
                None => node.write_shared(now, write).map(drop),
            }
        });
        network.run(2);
    };
    let in_turn = |network: &mut Network<'_>| {
        for nth in 0..count {
            network.start(2);
            let has_joined = (0..1_000).any(|_| (network.run(1), network.node(2).phase() == Phase::Joined).1);
            assert!(has_joined);
            set(network, 2, &nth.to_le_bytes(), None);
        }
    };
    let held = |network: &Network<'_>, number| {
        network.node(number).shared_contributions(b"leader").filter(|held| !held.absent).count() as u32
    };
    network.phase = "processes set a key in turn";
    in_turn(&mut network);
    assert!(held(&network, 0) > count / 2, "{} values are held", held(&network, 0));
    network.phase = "the last value expires";
    set(&mut network, 1, b"last", Some(Span::millis(100)));
    network.run(200);
    // Its writer retracts the chain, which goes when all have the retraction.
    let is_gone = (0..6_000).any(|_| {
        assert!((0..3).all(|number| network.node(number).merged(b"leader").is_none()));
        network.run(100);
        (0..3).all(|number| held(&network, number) == 0)
    });
    assert!(is_gone, "{} values are held", held(&network, 0));
    network.phase = "they set it again";
    in_turn(&mut network);
    (network.phase, network.cut) = ("a member returns that has missed the expiry", 1);
    set(&mut network, 1, b"last", Some(Span::millis(100)));
    network.run(200);
    network.cut = 0;
    let newest = (count - 1).to_le_bytes();
    let has_ended = (0..600_000).any(|_| {
        network.run(1);
        match network.node(0).merged(b"leader") {
            None | Some((_, SharedValue::Absent)) => {
                network.node(0).shared_contributions(b"leader").all(|it| it.absent)
            }
            Some((_, value)) => {
                assert!(matches!(value, SharedValue::Bytes(bytes) if bytes == newest), "{value:?} counts again");
                false
            }
        }
    });
    network.agree();
    assert_eq!((has_ended, [0, 1, 2].map(|number| held(&network, number)), network.refused), (true, [0; 3], 0));
    network
}

/// All members insert or remove the same elements of a set at the same moment. The size is their number.
pub fn elements(meter: &mut dyn Meter, count: u32) -> Network<'_> {
    const ELEMENTS: u8 = 8;
    let limits = Limits { rumors: 256, rumor_bytes: 1 << 16, ..Limits::for_members(count + 24) };
    let mut network = Network::new(meter, count as usize, &Config::default(), &limits);
    let left = |network: &Network<'_>| network.node(1).shared_elements(b"hosts").count() as u32;
    network.phase = "all remove the elements of one member";
    (0..=ELEMENTS).for_each(|nth| network.share(0, "hosts", SharedOp::Insert(&[nth])));
    network.agree();
    for number in 1..count as usize {
        (0..ELEMENTS).for_each(|nth| network.share(number, "hosts", SharedOp::Remove(&[nth])));
    }
    network.agree();
    assert_eq!(left(&network), 1);
    network.phase = "one removes the last";
    network.share(1, "hosts", SharedOp::Remove(&[ELEMENTS]));
    network.agree();
    assert_eq!(left(&network), 0);
    network.phase = "all insert them again";
    for number in 0..count as usize {
        (0..ELEMENTS).for_each(|nth| network.share(number, "hosts", SharedOp::Insert(&[nth])));
    }
    network.agree();
    assert_eq!(left(&network), u32::from(ELEMENTS) * count);
    network.phase = "one unsets the set, and inserts again";
    network.share(0, "hosts", SharedOp::Unset);
    network.share(0, "hosts", SharedOp::Insert(&[0]));
    network.run(10_000);
    network.agree();
    assert_eq!((left(&network), network.refused), (1, 0));
    network
}
