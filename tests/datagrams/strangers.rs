//! Tests what a node does for strangers: senders that are not members, and whose addresses may be forged.

use core::net::SocketAddr;

use bruit::wire::{Kind, MIN_MAX_DATAGRAM};
use bruit::{BootId, DropReason, Input, Instant, Node, Phase, Span};
use bruit_sim::Envelope;

use super::anna::{NOW, feed, from, idle, with_one_member};
use super::golden;
use crate::common::cast::{CAST, LABEL};
use crate::common::params::identity;
use crate::common::record::Record;

/// The address from which the strangers' datagrams seem to come. No member is in this network.
const STRANGER: SocketAddr = SocketAddr::new(core::net::IpAddr::V4(core::net::Ipv4Addr::new(192, 0, 2, 7)), 4_100);

/// Gives the node a datagram from an address, and returns the datagrams that it sends there in return.
fn answers(node: &mut Node, now: Instant, at: SocketAddr, bytes: &[u8]) -> Vec<Vec<u8>> {
    node.handle_input(now, Input::Datagram { from: at, bytes }).expect("a datagram is never refused");
    let sent = sent_by(node, now).into_iter();
    sent.filter(|(to, _)| *to == at).map(|(_, bytes)| bytes).collect()
}

fn sent_by(node: &mut Node, now: Instant) -> Vec<(SocketAddr, Vec<u8>)> {
    let mut buf = [0; MIN_MAX_DATAGRAM];
    core::iter::from_fn(|| node.poll_transmit(now, &mut buf).map(|sent| (sent.to, buf[..sent.len].to_vec()))).collect()
}

fn hello() -> Vec<u8> {
    let hello = Envelope { to: None, introduces: true, ..from(CAST[5]) };
    hello.seal(&golden::records(Kind::Hello), MIN_MAX_DATAGRAM).0
}

fn ping(envelope: Envelope) -> Vec<u8> {
    envelope.seal(&[Record::Ping { nonce: 5 }], MIN_MAX_DATAGRAM).0
}

/// A stranger can learn the boot id of a node from the answer to a hello, and then forge the sender's address of a
/// datagram that is bound to this boot id.
#[test]
fn boot_ids_do_not_amplify() {
    for &kind in Kind::ALL {
        let mut node = with_one_member();
        // The node holds the rumors and the replicated state that the stranger's datagrams mention.
        for held in [Kind::Rumors, Kind::StatePage] {
            feed(&mut node, &from(CAST[1]).seal(&golden::records(held), MIN_MAX_DATAGRAM).0);
        }
        let stranger = Envelope { introduces: true, ..from(CAST[5]) };
        let (question, _) = stranger.seal(&golden::records(kind), MIN_MAX_DATAGRAM);
        let answered: usize = answers(&mut node, NOW, STRANGER, &question).iter().map(Vec::len).sum();
        assert!(answered <= question.len(), "{}: {} bytes cause {answered}", kind.name(), question.len());
    }
}

/// While one network floods a member with hellos, a node of another network joins through this member without a second
/// hello, and the member answers each ping of another one.
#[test]
fn noisy_networks_keep_nobody_out() {
    let mut seed = with_one_member();
    let mut joiner = {
        let identity = identity("gerda", LABEL, ([198, 51, 100, 9], 4_100).into(), BootId::from_u64(0x9e4d_a111));
        Node::new(idle().params().clone(), &identity, 2, NOW).expect("a good identity")
    };
    let (seed_addr, joiner_addr) = (CAST[0].addr, SocketAddr::from(([198, 51, 100, 9], 4_100)));
    let flood = hello();
    for ms in 0..2_000 {
        let now = NOW + Span::millis(ms);
        (0..5).for_each(|_| drop(answers(&mut seed, now, STRANGER, &flood)));
        assert_eq!(answers(&mut seed, now, CAST[1].addr, &ping(from(CAST[1]))).len(), 1, "a member's ping, {ms} ms");
        if ms == 1_000 {
            joiner.handle_input(now, Input::Join(&[seed_addr])).expect("a fresh node may join");
        }
        // Datagrams between the two nodes take no time.
        for _ in 0..8 {
            if joiner.poll_timeout().is_some_and(|due| due <= now) {
                joiner.handle_input(now, Input::Tick).expect("a tick is never refused");
            }
            for (_, bytes) in sent_by(&mut joiner, now).iter().filter(|(to, _)| *to == seed_addr) {
                seed.handle_input(now, Input::Datagram { from: joiner_addr, bytes }).expect("it is never refused");
            }
            for (_, bytes) in sent_by(&mut seed, now).iter().filter(|(to, _)| *to == joiner_addr) {
                joiner.handle_input(now, Input::Datagram { from: seed_addr, bytes }).expect("it is never refused");
            }
        }
        if joiner.phase() == Phase::Joined {
            assert_eq!((ms, joiner.counters().sent(Kind::Hello)), (1_000, 1), "it joins at once");
            assert!(seed.refused().network_over_share > 4_000, "the flood was held back");
            return;
        }
    }
    panic!("the node has not joined");
}

#[test]
fn pings_of_strangers_are_limited() {
    let mut node = with_one_member();
    let stranger = ping(Envelope { introduces: true, ..from(CAST[5]) });
    let answered: usize = (0..1_000).map(|_| answers(&mut node, NOW, STRANGER, &stranger).len()).sum();
    assert!(0 < answered && answered < 50, "{answered}");
    assert_eq!(answers(&mut node, NOW, CAST[1].addr, &ping(from(CAST[1]))).len(), 1, "a member's ping");
}

/// While the network has no room, answers to strangers wait in the outbox. They leave room there for acks to members.
#[test]
fn strangers_never_fill_the_outbox() {
    let mut node = with_one_member();
    node.set_congested(true);
    let flood = hello();
    for ms in 0..10_000 {
        let now = NOW + Span::millis(ms);
        node.handle_input(now, Input::Datagram { from: STRANGER, bytes: &flood }).expect("it is never refused");
    }
    let now = NOW + Span::secs(10);
    assert_eq!(answers(&mut node, now, CAST[1].addr, &ping(from(CAST[1]))).len(), 1);
}

/// A new member may publish before others have heard that it has joined. So a node reads rumors and keys of strangers, but
/// only a limited number of them.
#[test]
fn data_of_strangers_is_limited() {
    for kind in [Kind::Rumors, Kind::RumorDigests, Kind::StatePage] {
        let mut node = with_one_member();
        let data = |envelope: Envelope| envelope.seal(&golden::records(kind), MIN_MAX_DATAGRAM).0;
        let stranger = data(Envelope { introduces: true, ..from(CAST[5]) });
        (0..1_000).for_each(|_| drop(answers(&mut node, NOW, STRANGER, &stranger)));
        let refused = node.counters().dropped(DropReason::OverBudget);
        assert!((800..1_000).contains(&refused), "{}: {refused}", kind.name());
        (0..1_000).for_each(|_| drop(answers(&mut node, NOW, CAST[1].addr, &data(from(CAST[1])))));
        assert_eq!(node.counters().dropped(DropReason::OverBudget), refused, "{}: members have no limit", kind.name());
    }
}
