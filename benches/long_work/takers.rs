//! A history in which thousands of members of an older protocol have taken over what one node has added to some keys. That
//! happens if the whole network fails, and each member holds all others as dead.

use bruit::wire::State;
use bruit::{Class, MergeRule, NodeId, Rng, SharedOp, SharedValue, SharedWrite, Stamp};

use super::network::{Meter, Network};
use super::played_writers::{add_older_puppet, among_writers, contribution, send_pages, send_profiles};

/// Returns the id of a write in the log of an older member's name.
fn of_taker(nth: usize, version: u64) -> Stamp {
    Stamp { owner: NodeId::from_u64(Rng::from_seed(nth as u64).next_u64()), life: 1, version }
}

/// Encodes a contribution that has nothing but a copy of the account with this last write.
fn copy(rule: MergeRule, last: Stamp, content: &[u8]) -> Vec<u8> {
    contribution(rule, &[last, Stamp { owner: NodeId::from_u64(1), life: 0, version: 0 }], content)
}

/// Encodes a set with the elements that were added by these writes of other members.
fn taken_elements(elements: &[(Stamp, u8)]) -> Vec<u8> {
    let mut content = vec![elements.len() as u8, 0];
    for (added, element) in elements {
        content.extend([added.life, added.version as u32].map(u32::to_le_bytes).as_flattened());
        content.extend([1, *element]);
    }
    content.extend(elements.iter().flat_map(|(added, _)| added.owner.as_u64().to_le_bytes()));
    content
}

/// Lets the node write a key, and returns the id of its only contribution.
fn write_alone(network: &mut Network<'_>, key: &str, op: SharedOp<'_>) -> Stamp {
    network.share(0, key, op);
    network.node(0).shared_contributions(key.as_bytes()).next().expect("it was just written").stamp
}

fn assert_values(network: &Network<'_>, hits: i64, hosts: &[u8]) {
    let node = network.node(0);
    for (key, expected) in [(b"hits", hits), (b"kept", 5)] {
        assert!(
            matches!(node.shared(key), Some((_, SharedValue::Number(sum))) if sum == expected),
            "{}",
            network.phase
        );
    }
    let mut elements: Vec<_> = node.shared_elements(b"hosts").flatten().copied().collect();
    elements.sort_unstable();
    assert_eq!(elements, hosts, "{}", network.phase);
}

/// The size is the number of members that have taken over.
pub fn takers(meter: &mut dyn Meter, size: u32) -> Network<'_> {
    let (mut network, all) = (among_writers(meter, size), size as usize);
    add_older_puppet(&mut network);
    let counters = ["hits", "kept", "unset"].map(|key| (key, write_alone(&mut network, key, SharedOp::Add(5))));
    let elements = b"ab".map(|it| (write_alone(&mut network, "hosts", SharedOp::Insert(&[it])), it));

    network.phase = "the copies arrive";
    let amounts = [5_i64, 5].map(i64::to_le_bytes);
    let set = copy(MergeRule::Set, elements[1].0, &taken_elements(&elements));
    let counters = counters.map(|(key, added)| (key, copy(MergeRule::Counter, added, amounts.as_flattened())));
    for (version, (key, value)) in (1..).zip([("attribute", vec![1]), ("hosts", set)].into_iter().chain(counters)) {
        send_pages(&mut network, 0..all, &|nth| of_taker(nth, version), key, &|_| value.clone());
    }
    network.run(10_000);
    assert_eq!(network.node(0).shared_contributions(b"hits").filter(|it| !it.dominated).count(), all);
    assert_values(&network, 5, b"ab");

    network.phase = "the node writes again, which outdates them";
    network.share(0, "hits", SharedOp::Add(1));
    // This call looks at each entry that has the element. The event loop does that in steps.
    let op = SharedOp::Remove(b"a");
    let removal = SharedWrite { key: b"hosts", op, rule: None, class: Class::Normal, wall_ms: 0 };
    network.command(0, "remove_element", |node, now| node.write_shared(now, removal)).expect("there is room");
    network.share(0, "hosts", SharedOp::Insert(b"c"));
    network.share(0, "unset", SharedOp::Unset);
    // No copy has these elements, so their removals must take no room.
    for nth in 0..100 {
        network.share(0, "hosts", SharedOp::Insert(&[0, nth]));
        network.share(0, "hosts", SharedOp::Remove(&[0, nth]));
    }
    network.run(10_000);
    assert_values(&network, 6, b"bc");

    network.phase = "all others leave";
    network.puppets.iter_mut().for_each(|puppet| (puppet.state, puppet.is_silent) = (State::Left, true));
    send_profiles(&mut network);
    network.run(60_000);
    assert_values(&network, 6, b"bc");
    assert!(matches!(network.node(0).shared(b"unset"), None | Some((_, SharedValue::Absent))));
    assert_eq!(network.node(0).shared_contributions(b"kept").count(), 1, "a fold has merged the equal copies");
    let copies = [&b"hits"[..], b"hosts"].map(|key| network.node(0).shared_contributions(key).count() - 1);
    assert_eq!((copies, network.refused), ([0, 0], 0), "the outdated copies are dropped");
    network
}
