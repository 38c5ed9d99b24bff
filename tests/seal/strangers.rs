//! Two sealed nodes, and somebody on the network who does not have their key.

use bruit::internals::wire::{Datagram, MIN_MAX_DATAGRAM};
use bruit::seal::SealDrop;
use bruit::{Class, Input, Instant, Node, Order, Phase, Publication, Span, Topic, Write};
use bruit_sim::Envelope;

use super::{params, sealing};
use crate::common::bare::{BareNetwork, Driver, addr};
use crate::common::cast::CAST;
use crate::common::pair::joined_pair;
use crate::common::record::Record;

/// Text that the nodes send each other, and that nobody else may read.
const SECRET: &[u8] = b"the meeting is at noon";

/// A datagram, with the number of its sender.
type Sent = (usize, Vec<u8>);

/// Returns two members that have exchanged probes, rumors and keys, and everything that they have sent.
fn session() -> (BareNetwork, Vec<Sent>) {
    let mut sent: Vec<Sent> = Vec::new();
    let mut pair = joined_pair(&params(sealing(&[0])), 7, Instant::ZERO + Span::secs(1), |_| ());
    for node in pair.nodes.iter_mut() {
        let order = Order::Arrival;
        node.handle_input(pair.now, Input::Subscribe { topic: None, order }).expect("room for a topic");
    }
    for round in 0..300 {
        let node = &mut pair.nodes[round % 2];
        if round % 21 == 0 && node.phase() == Phase::Joined {
            let rumor = Publication { topic: Topic::from_u64(1), class: Class::Urgent, payload: SECRET };
            node.handle_input(pair.now, Input::Publish(rumor)).expect("room for a rumor");
            let (key, value) = (format!("key-{round}"), Some(SECRET));
            let write = Write { key: key.as_bytes(), value, class: Class::Urgent, durable: true, ttl: None };
            node.handle_input(pair.now, Input::Write(write)).expect("room for a key");
        }
        pair.step(|from, bytes| sent.push((from, bytes.to_vec())));
    }
    assert_eq!(Vec::from_iter(pair.nodes.iter().map(Node::members_up)), [2, 2]);
    (pair, sent)
}

/// Returns everything about a node that a datagram may change.
fn state(node: &Node) -> impl PartialEq + std::fmt::Debug + use<> {
    let members: Vec<_> = node.members().map(|m| (m.id, m.boot, m.incarnation, m.state, m.addr)).collect();
    let counters = node.counters();
    let changes = [counters.claims_news, counters.rumors_new, counters.state_new, counters.suspicions];
    (members, changes, node.state_root(), node.phase(), node.last_heard(node.me().id))
}

/// Gives a node a datagram, and checks that this changes nothing and causes no event.
fn give_in_vain(pair: &mut BareNetwork, to: usize, bytes: &[u8]) {
    let (before, now) = (state(&pair.nodes[to]), pair.now);
    let node = &mut pair.nodes[to];
    node.handle_input(now, Input::Datagram { from: addr(1 - to), bytes }).expect("a datagram is never refused");
    assert_eq!(state(node), before);
    assert_eq!(node.poll_event(), None);
}

fn dropped(node: &Node) -> [u64; 4] {
    [SealDrop::Forged, SealDrop::Replayed, SealDrop::UnknownKey, SealDrop::Unsealed]
        .map(|why| node.seal_drops().of(why))
}

#[test]
fn nothing_is_readable_or_dropped() {
    let (pair, sent) = session();
    assert!(sent.len() > 200, "{}", sent.len());
    for (_, bytes) in &sent {
        assert_eq!(Datagram::parse(bytes).expect("a header").sealed_by(), Some(super::key(0).id()));
        assert!(!bytes.windows(8).any(|part| SECRET.windows(8).any(|secret| part == secret)));
    }
    for node in pair.nodes.iter() {
        assert_eq!(dropped(node), [0; 4]);
        assert!(node.counters().rumors_new > 5 && node.counters().state_new > 5);
    }
}

#[test]
fn replayed_datagrams_change_nothing() {
    let (mut pair, sent) = session();
    for (from, bytes) in &sent {
        give_in_vain(&mut pair, 1 - from, bytes);
    }
    let replayed: u64 = pair.nodes.iter().map(|node| dropped(node)[1]).sum();
    assert_eq!(replayed, sent.len() as u64);
    let mut buf = [0; MIN_MAX_DATAGRAM];
    // A restored machine repeats its counters too. So the member is told once which one it has reached.
    for host in [0, 1] {
        if let Some(answer) = pair.nodes[host].poll_transmit(pair.now, &mut buf) {
            assert!(answer.to == addr(1 - host) && answer.len <= 110, "{answer:?}");
            pair.nodes[1 - host].receive(pair.now, addr(host), &buf[..answer.len]);
        }
    }
    assert!(pair.nodes.iter().all(|node| node.phase() == bruit::Phase::Joined));
    assert!(pair.nodes.iter_mut().all(|node| node.poll_transmit(pair.now, &mut buf).is_none()), "no other answers");
}

#[test]
fn every_flipped_bit_is_refused() {
    let (mut pair, sent) = session();
    // The shortest and the longest datagram, and some between them.
    let mut to_anna: Vec<&Vec<u8>> = sent.iter().filter(|(from, _)| *from == 1).map(|(_, bytes)| bytes).collect();
    to_anna.sort_by_key(|bytes| bytes.len());
    let some: Vec<&Vec<u8>> =
        to_anna.iter().copied().step_by(to_anna.len() / 5).chain(to_anna.last().copied()).collect();
    let drops = |node: &Node| dropped(node).iter().sum::<u64>() + node.counters().dropped_total();
    let (mut tried, before) = (0, drops(&pair.nodes[0]));
    for bytes in some {
        let mut bytes = bytes.clone();
        for bit in 0..bytes.len() * 8 {
            bytes[bit / 8] ^= 1 << (bit % 8);
            give_in_vain(&mut pair, 0, &bytes);
            bytes[bit / 8] ^= 1 << (bit % 8);
            tried += 1;
            assert_eq!(drops(&pair.nodes[0]) - before, tried, "bit {bit} of {} bytes", bytes.len());
        }
    }
    assert_eq!(dropped(&pair.nodes[0])[1], 0, "a changed datagram never counts as replayed");
}

#[test]
fn shortened_datagrams_are_refused() {
    let (mut pair, sent) = session();
    let (_, bytes) = sent.iter().rfind(|(from, _)| *from == 1).expect("both have sent");
    for len in 0..bytes.len() {
        give_in_vain(&mut pair, 0, &bytes[..len]);
    }
}

#[test]
fn unsealed_datagrams_are_refused() {
    let (mut pair, _) = session();
    // A node of the same cluster could not know more than this: the boot ids of both.
    let envelope = Envelope::new(pair.nodes[0].cluster(), CAST[1].sender(), pair.nodes[0].me().boot);
    let (bytes, _) =
        Envelope { introduces: true, counter: 9, ..envelope }.seal(&[Record::Ping { nonce: 1 }], MIN_MAX_DATAGRAM);
    give_in_vain(&mut pair, 0, &bytes);
    assert_eq!(dropped(&pair.nodes[0]), [0, 0, 0, 1]);
}
