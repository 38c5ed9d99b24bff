//! Tests the calls of a node that stand for its inputs: each returns what belongs to it.

use bruit::{Class, DropReason, Order, Phase, Publication, Refusal, SharedOp, SharedWrite, Stamp, Topic, Write};

use super::anna::{self, NOW};
use crate::common::cast::CAST;

#[test]
fn each_call_returns_what_belongs_to_it() {
    let mut node = anna::idle();
    let me = node.me().id;
    let publication = Publication { topic: Topic::new("t"), class: Class::Normal, payload: &[7; 100] };
    let own = Write { key: b"own", value: Some(&[1; 100]), class: Class::Normal, durable: false, ttl: None };
    assert_eq!(node.publish(NOW, publication), Err(Refusal::NotJoined));
    assert_eq!(node.write(NOW, own), Err(Refusal::NotJoined));

    node.note_new_address();
    assert_eq!(node.join(NOW, &[]), Ok(()));
    let id = node.publish(NOW, publication).expect("a member may publish");
    assert_eq!((id.origin, id.sequence, Some(id)), (me, 1, node.published()));
    let generation = node.me().incarnation.generation();
    assert_eq!(node.write(NOW, own), Ok(Stamp { owner: me, life: generation, version: 1 }));
    let shared = SharedWrite { key: b"shared", op: SharedOp::Add(1), rule: None, class: Class::Normal, wall_ms: 0 };
    let write = node.write_shared(NOW, shared).expect("a member may write");
    // The write follows the header of a log of this process.
    assert_eq!(((write.owner, write.life, write.version), write.version), (node.last_write(), 2));
    assert_eq!(node.watermark(me, generation), 1);
    assert_eq!(node.survey(NOW, write), Ok(()));
    assert_eq!(node.coverage().map(|coverage| (coverage.held, coverage.version)), Some((1, 2)));
    node.end_survey(NOW);

    let used = |node: &bruit::Node, limit| node.usage().iter().find(|(name, ..)| *name == limit).expect("a limit").1;
    assert_eq!(node.watch_prefix(NOW, b"own"), Ok(()));
    assert_eq!(used(&node, "watches"), 1);
    node.unwatch_prefix(NOW, b"own");
    assert_eq!((used(&node, "watches"), node.subscribe(NOW, Some(Topic::new("t")), Order::Arrival)), (0, Ok(())));
    node.unsubscribe(NOW, Some(Topic::new("t")));
    assert_eq!(used(&node, "topics"), 0);

    node.receive(NOW, CAST[1].addr, b"garbage");
    node.handle_input(NOW, bruit::Input::Unreachable { to: CAST[1].addr }).expect("it is never refused");
    node.tick(NOW);
    assert_eq!(node.counters().dropped(DropReason::Short), 1);
    assert_eq!((node.leave(NOW), node.phase(), node.leave(NOW)), (Ok(()), Phase::Left, Err(Refusal::NotRunning)));
}

#[test]
fn printed_values_have_a_reasonable_length() {
    let mut node = anna::idle();
    node.join(NOW, &[]).expect("a fresh node may join");
    let addr = node.me().addr;
    assert_eq!(format!("{node:?}"), format!("Node {{ name: \"anna\", addr: {addr}, phase: Joined, members: 1, .. }}"));
    let write = Write { key: b"k", value: Some(&[b'x'; 1_000]), class: Class::Normal, durable: false, ttl: None };
    assert!(format!("{write:?}").len() < 200);
    node.write(NOW, write).expect("a member may write");
    assert!(format!("{:?}", node.own_state(NOW, b"k")).len() < 400);
}
