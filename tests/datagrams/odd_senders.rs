//! Tests that a node copes with senders that no correct node is like: one that is removed while its datagram is read,
//! and one whose packet counter is at its end.

use bruit::internals::wire::{Claim, Kind, MIN_MAX_DATAGRAM, State};
use bruit::{Event, Incarnation, Input, Node, Profile};
use bruit_sim::Envelope;

use super::anna::{self, NOW};
use super::golden;
use crate::common::cast::{Actor, CAST};
use crate::common::params::params;
use crate::common::record::{Member, Record};

fn tell(node: &mut Node, from: Actor, counter: u64, records: &[Record]) {
    let envelope = Envelope { introduces: true, counter, ..anna::from(from) };
    let (bytes, fitting) = envelope.seal(records, MIN_MAX_DATAGRAM);
    assert_eq!(fitting, records.len());
    node.handle_input(NOW, Input::Datagram { from: from.addr, bytes: &bytes }).expect("a datagram is never refused");
}

/// Returns the profile of a member with one tag of this length.
fn tagged(actor: Actor, generation: u32, tag: u8) -> Member {
    let profile = golden::profile(&actor);
    let claim = Claim { incarnation: Incarnation::new(generation, 0), state: State::Alive, ..profile.claim };
    let tags = [&[1, b'k', tag][..], &vec![b'v'; usize::from(tag)]].concat();
    Member { claim, tags, ..profile }
}

#[test]
fn a_sender_removed_midway_changes_nothing() {
    let [_, berta, carla, ..] = CAST;
    let params = params(Profile::Local, 3);
    let mut node = anna::founder_with(params, "");
    let held = tagged(berta, 1, 100);
    tell(&mut node, berta, 1, &[Record::Profile(held.clone())]);
    tell(&mut node, carla, 1, &[Record::Profile(tagged(carla, 1, 10))]);
    tell(&mut node, carla, 2, &[Record::Claim(Claim { state: State::Dead, ..held.claim })]);
    assert_eq!(node.member(berta.id()).map(|member| member.state), Some(State::Dead));
    // The new texts of carla only fit without those of berta, which is removed although this is its own datagram.
    let farewell = Record::Leave { incarnation: held.claim.incarnation, nonce: 7 };
    tell(&mut node, berta, 2, &[Record::Profile(tagged(carla, 2, 150)), farewell]);
    assert!(node.member(berta.id()).is_none());
    assert_eq!(node.member(carla.id()).map(|member| member.state), Some(State::Alive));
    let left = core::iter::from_fn(|| node.poll_event()).filter(|event| matches!(event, Event::Left(_))).count();
    assert_eq!(left, 0);
}

#[test]
fn packet_counters_may_be_at_their_end() {
    let mut node = anna::with_one_member();
    let berta = CAST[1];
    tell(&mut node, berta, u64::MAX, &[Record::Ping { nonce: 1 }]);
    for counter in [0, 1 << 31, u64::from(u32::MAX)] {
        let (bytes, _) = Envelope { counter, ..anna::from(berta) }.seal(&[Record::Ping { nonce: 2 }], MIN_MAX_DATAGRAM);
        anna::feed(&mut node, &bytes);
    }
    assert_eq!(node.counters().datagrams_received, 5);
}

#[test]
fn the_seed_does_not_reveal_cookies() {
    let answer = |secret: u128| {
        let mut node = anna::idle();
        node.set_secret(secret);
        node.handle_input(NOW, Input::Join(&[])).expect("a fresh node may join");
        let hello = Envelope { to: None, introduces: true, ..anna::from(CAST[5]) };
        anna::feed(&mut node, &hello.seal(&golden::records(Kind::Hello), MIN_MAX_DATAGRAM).0);
        anna::drain(&mut node)
    };
    assert!(!answer(1).is_empty() && answer(1) == answer(1));
    assert!(answer(1) != answer(2) && answer(1) != answer(1 << 64 | 1), "each half of the secret counts");
}
