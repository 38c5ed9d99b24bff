//! Histories in which thousands of [puppets](super::puppets) write the same key. Real nodes would each store the entries
//! of all others, which takes too much memory.

use std::ops::Range;

use bruit::internals::Rng;
use bruit::internals::wire::{Draft, Kind, Nature, RawStatePage, State, StateEntry, StateHead, Writer};
use bruit::{Class, Config, Limits, MergeRule, NodeId, SharedContribution, SharedOp, SharedValue, Stamp};

use super::network::{Meter, Network};
use super::puppets::Puppet;

/// The number of the first puppet. Only the node before it is real.
const FIRST_PUPPET: usize = 1;
/// The number of stamps that fill an entry under the default limits.
const STAMPS_MAX: usize = 55;
/// The generations of writer logs, from `docs/spec/wire.md`.
const VALUES: u32 = 0xf8000;
const TOTALS: u32 = 0xfa000;

/// Returns the id of a write in a log of a puppet.
fn stamp(puppet: usize, life: u32, version: u64) -> Stamp {
    const ERA: u64 = 1;
    let hash = Rng::from_seed((puppet as u64) << 32 | u64::from(life)).next_u64();
    Stamp { owner: NodeId::from_u64(hash << 32 | ERA), life, version }
}

/// Encodes a contribution to a shared key.
pub fn contribution(rule: MergeRule, overwritten: &[Stamp], content: &[u8]) -> Vec<u8> {
    let head = [rule as u8, 0, overwritten.len() as u8, 0].into_iter().chain([0; size_of::<u64>()]);
    head.chain(overwritten.iter().flat_map(|stamp| stamp.to_bytes())).chain(content.iter().copied()).collect()
}

/// Writes a page with one entry, if there is room. An entry without a value is a tombstone.
fn write_page(writer: &mut Writer<'_>, stamp: Stamp, key: &[u8], value: &[u8]) -> bool {
    let Stamp { owner, life, version } = stamp;
    let nature = Nature { class: Class::Normal, durable: true, shared: version > 1, removed: value.is_empty() };
    let draft = Draft { version, check: 0, nature, ttl_ms: 0, key, value };
    let entry = StateEntry { draft: Draft { check: draft.hash(owner, life), ..draft }, age_ms: Some(0) };
    let head = StateHead { owner, life, base: version - 1, upto: version, floor: 0, beyond: 0 };
    size_of::<RawStatePage>() + entry.wire_len(head.base) <= writer.room(Kind::StatePage)
        && head.write(writer)
        && entry.write(head.base, writer)
}

/// Lets some puppets write a version of one of their logs.
fn write(
    network: &mut Network<'_>,
    puppets: Range<usize>,
    (life, version): (u32, u64),
    key: &str,
    value: &dyn Fn(usize) -> Vec<u8>,
) {
    send_pages(network, puppets, &|nth| stamp(nth, life, version), key, value);
}

/// Lets the first puppet forward one write of each of some puppets in full datagrams, which all arrive in the next millisecond.
pub fn send_pages(
    network: &mut Network<'_>,
    mut puppets: Range<usize>,
    stamp: &dyn Fn(usize) -> Stamp,
    key: &str,
    value: &dyn Fn(usize) -> Vec<u8>,
) {
    while !puppets.is_empty() {
        let mut written = 0;
        network.send_as_puppet(FIRST_PUPPET, 0, |writer| {
            let write = |nth: &usize| write_page(writer, stamp(*nth), key.as_bytes(), &value(*nth));
            written = puppets.clone().take_while(write).count();
        });
        assert!(written > 0, "an entry fits into a datagram");
        puppets.start += written;
    }
    network.run(1);
}

pub fn send_profiles(network: &mut Network<'_>) {
    for number in FIRST_PUPPET..FIRST_PUPPET + network.puppets.len() {
        network.send_as_puppet(number, 0, |_| {});
        network.run(1);
    }
}

/// Starts a node among puppets, each of which has opened a log of values and a log of totals.
pub fn among_writers(meter: &mut dyn Meter, size: u32) -> Network<'_> {
    let limits = Limits { state_keys: 8 * size + 64, state_bytes: (size + 64) << 12, ..Limits::for_members(size + 24) };
    let mut network = Network::new(meter, 1, &Config::default(), &limits);
    network.add_puppets(FIRST_PUPPET..FIRST_PUPPET + size as usize);
    send_profiles(&mut network);
    let headers: Vec<_> = network.puppets.iter().map(Puppet::log_header).collect();
    for life in [VALUES, TOTALS] {
        write(&mut network, 0..headers.len(), (life, 1), "\0writer", &|nth| headers[nth].clone());
    }
    network
}

fn plain_value(number: usize, overwritten: &[Stamp]) -> Vec<u8> {
    contribution(MergeRule::Conflict, overwritten, &number.to_le_bytes())
}

/// Returns the contribution of a writer that has added 1 to a counter, and has begun with the version `since`.
fn one_since(since: u64) -> Vec<u8> {
    contribution(MergeRule::Counter, &[], [1, since].map(u64::to_le_bytes).as_flattened())
}

/// Counts the wanted contributions to the key that all histories write.
fn count(network: &Network<'_>, is_wanted: fn(&SharedContribution<'_>) -> bool) -> usize {
    network.node(0).shared_contributions(b"leader").filter(is_wanted).count()
}

/// All puppets set one key, remove their values and leave. The size is their number.
pub fn played_writers(meter: &mut dyn Meter, size: u32) -> Network<'_> {
    let (mut network, all) = (among_writers(meter, size), size as usize);
    network.phase = "all set a key, and add to a counter";
    write(&mut network, 0..all, (VALUES, 2), "leader", &|nth| plain_value(nth, &[]));
    write(&mut network, 0..all, (TOTALS, 2), "hits", &|_| one_since(2));
    network.run(1_000);

    network.phase = "all set it twice more, and list as many values as fit";
    for version in [3, 4] {
        write(&mut network, 0..all, (VALUES, version), "leader", &|nth| {
            let others = (1..all).take(STAMPS_MAX).map(|after| stamp((nth + after) % all, VALUES, version - 1));
            plain_value(nth << 8 | version as usize, &others.collect::<Vec<_>>())
        });
        network.run(1_000);
    }
    assert_eq!(count(&network, |it| !it.dominated && it.said.starts_with(&[4])), all);

    network.phase = "the node overwrites them";
    network.share(0, "leader", SharedOp::Set(b"settled"));
    network.run(100);
    assert_eq!(count(&network, |it| it.dominated && !it.absent), all);

    network.phase = "all remove their values";
    write(&mut network, 0..all, (VALUES, 5), "leader", &|_| Vec::new());
    assert_eq!(count(&network, |it| !it.absent), 1);

    network.phase = "all leave, and the node folds their logs";
    network.puppets.iter_mut().for_each(|puppet| (puppet.state, puppet.is_silent) = (State::Left, true));
    // All leave at once. A fold would spare those who left after its horizon, and they alone would need no further one.
    (FIRST_PUPPET..FIRST_PUPPET + all).for_each(|number| network.send_as_puppet(number, 0, |_| {}));
    network.run(60_000);
    let node = network.node(0);
    assert_eq!(
        (node.shared_contributions(b"hits").count(), count(&network, |it| !it.absent), network.refused),
        (1, 1, 0)
    );
    assert!(matches!(node.shared(b"leader"), Some((_, SharedValue::Bytes(b"settled")))));
    assert!(matches!(node.shared(b"hits"), Some((_, SharedValue::Number(sum))) if sum == i64::from(size)));
    network
}

/// Returns the value of a puppet in a chain of this length. It overwrites the value of the next one.
fn link(nth: usize, len: usize) -> Vec<u8> {
    plain_value(nth, (nth + 1 < len).then(|| stamp(nth + 1, VALUES, 2)).as_slice())
}

/// The puppets set a key in turn. Then the node sets it, and tries to replace its value by the longest one.
pub fn longest_value(meter: &mut dyn Meter, size: u32) -> Network<'_> {
    let (mut network, all) = (among_writers(meter, size), size as usize);
    write(&mut network, 0..all, (VALUES, 2), "leader", &|nth| link(nth, all));
    network.phase = "a value has no room to list the chain";
    network.share(0, "leader", SharedOp::Set(b"short"));
    let used = contribution(MergeRule::Conflict, &[], &[]).len();
    let longest = vec![1; Limits::default().state_value as usize - used];
    network.share(0, "leader", SharedOp::Set(&longest));
    assert!(
        network.refused == 1 && matches!(network.node(0).shared(b"leader"), Some((_, SharedValue::Bytes(b"short"))))
    );
    // One more attempt may be spent on the values that the short one lists.
    for _ in 0..2 {
        network.run(200);
        network.share(0, "leader", SharedOp::Set(&longest));
    }
    for _ in 0..60 {
        assert!(matches!(network.node(0).shared(b"leader"), Some((_, SharedValue::Bytes(bytes))) if bytes == longest));
        network.run(1_000);
    }
    assert_eq!(count(&network, |it| !it.absent), 1);
    network
}

/// The values that the puppets have set in turn arrive while the removal of the last one waits for a lost write.
pub fn late_chain(meter: &mut dyn Meter, size: u32) -> Network<'_> {
    let (mut network, all) = (among_writers(meter, size), size as usize);
    let link = |nth| link(nth, all);
    network.phase = "the chain arrives after the removal";
    write(&mut network, 0..1, (VALUES, 2), "leader", &link);
    write(&mut network, 0..1, (VALUES, 4), "leader", &|_| Vec::new());
    write(&mut network, 1..all, (VALUES, 2), "leader", &link);
    assert_eq!(count(&network, |_| true), all);

    network.phase = "the gap is filled";
    write(&mut network, 0..1, (VALUES, 3), "other", &|nth| plain_value(nth, &[]));
    for _ in 0..200 {
        let value = network.node(0).shared(b"leader");
        assert!(matches!(value, None | Some((_, SharedValue::Bytes([0, 0, ..])))), "{value:?} counts again");
        network.run(1);
    }
    assert!(network.node(0).shared(b"leader").is_none() && count(&network, |_| true) == 0);
    network
}

/// All puppets overwrite a write of the first one, which then adds to the key as a counter.
pub fn changed_rule(meter: &mut dyn Meter, size: u32) -> Network<'_> {
    let (mut network, all) = (among_writers(meter, size), size as usize);
    write(&mut network, 1..all, (VALUES, 2), "leader", &|nth| plain_value(nth, &[stamp(0, TOTALS, 1)]));
    network.phase = "the key gets another rule";
    write(&mut network, 0..1, (TOTALS, 2), "leader", &|_| one_since(2));
    assert!(network.node(0).counters().state_conflicts > 0);
    assert_eq!(count(&network, |it| !it.dominated), all);
    network
}

/// A departed member of a protocol version below 4 has left a value of one key in each generation. The size is their number.
pub fn many_generations(meter: &mut dyn Meter, size: u32) -> Network<'_> {
    let mut network = among_writers(meter, size / 4);
    let of_member = |life, version| Stamp { owner: NodeId::from_u64(0x5eed << 48), life, version };
    let mut set = |stamp: Stamp, overwritten: &[Stamp]| {
        network.send_as_puppet(FIRST_PUPPET, 0, |writer| {
            assert!(write_page(writer, Stamp { version: 1, ..stamp }, b"attribute", b"x"));
        });
        network.send_as_puppet(FIRST_PUPPET, 0, |writer| {
            assert!(write_page(writer, stamp, b"leader", &plain_value(stamp.life as usize, overwritten)));
        });
        network.run(1);
    };
    (1..=size).for_each(|life| set(of_member(life, 2), &[]));
    // The next generation replaces the last one, and a writer overwrites the first ones.
    set(of_member(size + 1, 2), &[of_member(size, 2)]);
    assert_eq!(count(&network, |it| !it.dominated), size as usize);
    let first: Vec<_> = (1..=STAMPS_MAX as u32).map(|life| of_member(life, 2)).collect();
    write(&mut network, 0..1, (VALUES, 2), "leader", &|nth| plain_value(nth, &first));
    assert_eq!((count(&network, |it| it.dominated), count(&network, |_| true)), (STAMPS_MAX, size as usize + 1));
    network
}
