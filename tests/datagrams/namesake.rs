//! Tests what a node does if an earlier process with its name has left entries in the replicated state. The node must
//! take a higher generation than that process, and must not do so for any other reason (R1, R9).

use bruit::internals::wire::{
    Datagram, Kind, LogDigest, MIN_MAX_DATAGRAM, RawStateListing, StateWant, state_bucket_of,
};
use bruit::{Mode, Node, NodeId};
use bruit_sim::Envelope;

use super::anna::{drain, feed, from, with_one_member};
use super::golden;
use crate::common::cast::CAST;
use crate::common::record::Record;

fn say(node: &mut Node, record: Record) {
    // The sender holds entries that the node lacks, so the header has another state fingerprint than the node.
    let differs = Envelope { state: u64::MAX, ..from(CAST[1]) };
    feed(node, &differs.seal(&[record], MIN_MAX_DATAGRAM).0);
}

/// Returns all records that the node sends to `CAST[1]`.
fn heard(node: &mut Node) -> Vec<Record> {
    let binding = Envelope { to: Some(CAST[1].boot), ..from(CAST[0]) }.binding();
    let read = |bytes: Vec<u8>| Record::all(Datagram::parse(&bytes).expect("a header").open(&binding).expect("whole"));
    drain(node).into_iter().flat_map(read).collect()
}

/// Returns a listing in which another member says that it holds entries of this node's third generation. A listing has
/// only a part of each owner's id, so the entries could also belong to another owner.
fn listing() -> Record {
    let owner = CAST[0].id();
    let (first, last) = (NodeId::from_u64(0), NodeId::from_u64(u64::MAX));
    let mut head = RawStateListing::new(first, last, 7, Mode::PushPull, false);
    head.add(state_bucket_of(owner));
    Record::StateListing { head, logs: vec![LogDigest::of(owner, 3, (70_008, 9), head.salt())] }
}

fn generation(node: &Node) -> u32 {
    node.me().incarnation.generation()
}

#[test]
fn a_requested_page_raises_the_generation() {
    let [anna, ..] = CAST;
    let mut node = with_one_member();
    assert_eq!(generation(&node), 1);
    say(&mut node, golden::state_page(&anna));
    assert_eq!(generation(&node), 1, "an unrequested page must not raise the generation");
    // The listing has only a part of each owner's id, so it could mean another owner. So the node first requests the
    // entries, which come with the whole id. It raises its generation only if this is its own id.
    say(&mut node, listing());
    assert_eq!(generation(&node), 1);
    let all = StateWant { owner: LogDigest::alike(anna.id()).0, life: 3, after: 0 };
    assert!(heard(&mut node).contains(&Record::StateWant(all)));
    say(&mut node, golden::state_page(&anna));
    assert_eq!(generation(&node), 4);
    say(&mut node, golden::state_page(&anna));
    assert_eq!(generation(&node), 4, "only one page is requested");
}

#[test]
fn listings_of_others_change_nothing() {
    let mut node = with_one_member();
    let [of_carla] = golden::records(Kind::StateListing).try_into().expect("one listing");
    say(&mut node, of_carla);
    say(&mut node, golden::state_page(&CAST[0]));
    assert_eq!(generation(&node), 1);
}
