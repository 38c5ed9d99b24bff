//! A history in which [puppets](super::puppets) write the same keys. Each of a thousand real nodes would have to store the
//! entries of all others.

use bruit::wire::{Draft, Kind, Nature, RawStatePage, State, StateEntry, StateHead, Writer};
use bruit::{Class, Config, Limits, MergeRule, NodeId, Rng, SharedOp, SharedValue, Stamp};

use super::network::{Meter, Network};
use super::puppets::Puppet;

/// The number of the first puppet. Only the node before it is real.
const FIRST_PUPPET: usize = 1;
/// The stamps that fill an entry.
const STAMPS_MAX: usize = 55;
/// The generations of writer logs, from `docs/wire.md`.
const VALUES: u32 = 0xf8000;
const TOTALS: u32 = 0xfa000;

/// Returns the id of a write in a log of a puppet.
fn stamp(puppet: usize, life: u32, version: u64) -> Stamp {
    const ERA: u64 = 1;
    let hash = Rng::from_seed((puppet as u64) << 32 | u64::from(life)).next_u64();
    Stamp { owner: NodeId::from_u64(hash << 32 | ERA), life, version }
}

/// Encodes a contribution to a shared key.
fn contribution(rule: MergeRule, overwritten: &[Stamp], content: &[u8]) -> Vec<u8> {
    let head = [rule as u8, 0, overwritten.len() as u8, 0].into_iter().chain([0; size_of::<u64>()]);
    head.chain(overwritten.iter().flat_map(|stamp| stamp.to_bytes())).chain(content.iter().copied()).collect()
}

/// Writes a page with one entry, if there is room. An entry without a value is a tombstone.
fn write_page(writer: &mut Writer<'_>, stamp: Stamp, key: &[u8], value: &[u8]) -> bool {
    let Stamp { owner, life, version } = stamp;
    let nature = Nature { class: Class::Normal, durable: true, shared: version > 1, removed: value.is_empty() };
    let draft = Draft { version, check: 0, nature, ttl_ms: 0, key, value };
    let entry = StateEntry { draft: Draft { check: draft.hash(owner, life), ..draft }, age_ms: Some(0) };
    let head = StateHead { owner, life, base: version - 1, upto: version, floor: 0, partial: false, lost: false };
    size_of::<RawStatePage>() + entry.wire_len(head.base) <= writer.room(Kind::StatePage)
        && head.write(writer)
        && entry.write(head.base, writer)
}

/// Lets each puppet write a version of one of its logs. The first puppet passes all on to the node in full datagrams.
fn all_write(network: &mut Network<'_>, (life, version): (u32, u64), key: &[u8], value: &dyn Fn(usize) -> Vec<u8>) {
    let mut rest = 0..network.puppets.len();
    while !rest.is_empty() {
        let mut written = 0;
        network.send_as_puppet(FIRST_PUPPET, 0, |writer| {
            let write = |nth: &usize| write_page(writer, stamp(*nth, life, version), key, &value(*nth));
            written = rest.clone().take_while(write).count();
        });
        assert!(written > 0, "an entry fits into a datagram");
        rest.start += written;
        network.run(1);
    }
    network.run(1_000);
}

/// The size is the number of puppets.
pub fn played_writers(meter: &mut dyn Meter, size: u32) -> Network<'_> {
    let count = size as usize;
    let limits = Limits { state_keys: 8 * size + 64, state_bytes: (size + 64) << 12, ..Limits::for_members(size + 24) };
    let mut network = Network::new(meter, 1, &Config::default(), &limits);
    let tell_node = |network: &mut Network<'_>| {
        for number in FIRST_PUPPET..FIRST_PUPPET + count {
            network.send_as_puppet(number, 0, |_| {});
            network.run(1);
        }
    };
    let counting =
        |network: &Network<'_>| network.node(0).shared_contributions(b"leader").filter(|it| !it.dominated).count();
    let overwritten = |network: &Network<'_>| {
        network.node(0).shared_contributions(b"leader").filter(|it| it.dominated && !it.absent).count()
    };
    network.add_puppets(FIRST_PUPPET..FIRST_PUPPET + count);
    tell_node(&mut network);

    network.phase = "all set a key, and add to a counter";
    let headers: Vec<_> = network.puppets.iter().map(Puppet::log_header).collect();
    for life in [VALUES, TOTALS] {
        all_write(&mut network, (life, 1), b"\0writer", &|nth| headers[nth].clone());
    }
    all_write(&mut network, (VALUES, 2), b"leader", &|nth| contribution(MergeRule::Conflict, &[], &nth.to_le_bytes()));
    let (total, since) = (1_u64.to_le_bytes(), 2_u64.to_le_bytes());
    all_write(&mut network, (TOTALS, 2), b"hits", &|_| contribution(MergeRule::Counter, &[], &[total, since].concat()));

    network.phase = "all set it twice more, and list as many values as fit";
    for version in [3, 4] {
        all_write(&mut network, (VALUES, version), b"leader", &|nth| {
            let others = (1..count).take(STAMPS_MAX).map(|after| stamp((nth + after) % count, VALUES, version - 1));
            contribution(MergeRule::Conflict, &others.collect::<Vec<_>>(), &nth.to_le_bytes())
        });
    }
    assert_eq!(counting(&network), count);

    network.phase = "the node overwrites them";
    network.share(0, "leader", SharedOp::Set(b"settled"));
    network.run(100);
    assert_eq!((counting(&network), overwritten(&network)), (1, count));

    network.phase = "all remove their values";
    all_write(&mut network, (VALUES, 5), b"leader", &|_| Vec::new());
    assert_eq!(overwritten(&network), 0);

    network.phase = "all leave, and the node folds their logs";
    network.puppets.iter_mut().for_each(|puppet| (puppet.state, puppet.is_silent) = (State::Left, true));
    tell_node(&mut network);
    let has_folded =
        (0..600).any(|_| (network.run(1_000), network.node(0).shared_contributions(b"hits").count() == 1).1);
    network.run(1_000);
    assert!(has_folded && network.refused == 0);
    assert!(matches!(network.node(0).shared(b"leader"), Some((_, SharedValue::Bytes(b"settled")))));
    assert!(matches!(network.node(0).shared(b"hits"), Some((_, SharedValue::Number(sum))) if sum == i64::from(size)));
    network
}
