//! Sends invalid datagrams to a real node: one for each reason to drop a datagram, and copies of valid datagrams with
//! one flipped bit. The node must drop each of them for the right reason, and none may change its state (R20).

use bruit::internals::wire::{Datagram, Kind, MIN_MAX_DATAGRAM, OVERHEAD, SECTION_HEADER, StateHead};
use bruit::{BootId, DropReason, Input, Node, NodeId};
use bruit_histories::swarm::junk_from;
use bruit_sim::Envelope;
use bruit_sim::passing::CHECKSUM_BYTES;

use super::anna::{drain, feed, from, idle, introduce, with_one_member};
use super::golden;
use crate::common::cast::{Actor, CAST};
use crate::common::record::Record;

fn ping(envelope: Envelope) -> Vec<u8> {
    envelope.seal(&[Record::Ping { nonce: 5 }], MIN_MAX_DATAGRAM).0
}

/// Reads a datagram that the node under test sent to a receiver whose boot id it did not know.
fn read_unbound(bytes: &[u8]) -> Vec<Record> {
    let binding = Envelope { to: None, ..from(CAST[0]) }.binding();
    Record::all(Datagram::parse(bytes).expect("a header").open(&binding).expect("a checksum that fits"))
}

/// Returns the parts of a node's state that a dropped datagram must not change: the members and two counters.
fn state(node: &Node) -> (Vec<String>, u64, u64) {
    let members = node.members().map(|m| format!("{m:?}")).collect();
    let sections = Kind::ALL.iter().map(|kind| node.counters().received(*kind)).sum();
    (members, sections, node.counters().claims_news)
}

fn dropped(node: &Node) -> Vec<(DropReason, u64)> {
    DropReason::ALL.iter().map(|reason| (*reason, node.counters().dropped(*reason))).filter(|(_, n)| *n > 0).collect()
}

#[test]
fn bad_datagrams_are_dropped_without_effect() {
    // The other reasons depend on the state of the node, not on the datagram.
    let is_caused_by_datagram =
        |reason: &&DropReason| !matches!(reason, DropReason::NotRunning | DropReason::NoRoom | DropReason::OverBudget);
    let junk = |&reason| (reason, junk_from(from(CAST[1]), &with_one_member(), reason).remove(0));
    let other_protocol = (DropReason::NotBruit, b"GET / HTTP/1.1\r\nHost: example.org\r\n\r\n".to_vec());
    for (reason, bytes) in DropReason::ALL.iter().filter(is_caused_by_datagram).map(junk).chain([other_protocol]) {
        let mut node = with_one_member();
        let (members, sections, news) = state(&node);
        feed(&mut node, &bytes);
        assert_eq!(dropped(&node), [(reason, 1)]);
        // A wrong cookie is noticed only when the section is processed. The section has already been counted as
        // received then.
        let read = u64::from(reason == DropReason::BadCookie);
        assert_eq!(state(&node), (members, sections + read, news), "{}", reason.name());
        // The node answers in three cases. If the sender is unknown or has restarted, the node asks it to introduce
        // itself. If a member wrote to an earlier instance of this node, the node introduces itself.
        let answers = usize::from(matches!(
            reason,
            DropReason::UnknownSender | DropReason::SenderOtherLife | DropReason::OtherLife
        ));
        assert_eq!(drain(&mut node).len(), answers, "{}", reason.name());
    }
}

#[test]
fn unknown_senders_get_a_short_whois() {
    let mut node = with_one_member();
    let question = ping(from(CAST[5]));
    feed(&mut node, &question);
    let [answer] = &drain(&mut node)[..] else { panic!("one answer") };
    assert!(answer.len() <= question.len());
    assert_eq!(read_unbound(answer), [Record::Whois { counter: 2 }]);

    feed(&mut node, &from(CAST[5]).write(MIN_MAX_DATAGRAM, |_| ()));
    assert_eq!(drain(&mut node).len(), 0, "a datagram that says nothing is shorter than the question");
}

#[test]
fn a_wrong_start_triggers_an_introduction() {
    let other_start = BootId::from_u64(0x7777_7777_7777_7777);
    // The node introduces itself in a ping to the member's known address, even if the datagram came from another
    // address.
    let mut node = with_one_member();
    feed(&mut node, &ping(Envelope { to: Some(other_start), ..from(CAST[1]) }));
    let [ping_of_its] = &drain(&mut node)[..] else { panic!("one ping") };
    let bound = Envelope { to: Some(CAST[1].boot), ..from(CAST[0]) }.binding();
    let read = Record::all(Datagram::parse(ping_of_its).expect("a header").open(&bound).expect("bound to the member"));
    assert!(
        matches!(&read[..], [Record::Ping { .. }, Record::Profile(own), ..] if own.name == CAST[0].name),
        "{read:?}"
    );

    // The sender has another boot id than the member with its name, so its address may be forged. The answer may not be
    // longer than the datagram, because an attacker could otherwise amplify traffic.
    let stranger = Actor { boot: BootId::from_u64(0x6666), ..CAST[1] };
    let mut node = with_one_member();
    let short =
        Envelope { to: Some(other_start), ..from(stranger) }.seal(&[Record::Ping { nonce: 1 }], MIN_MAX_DATAGRAM).0;
    feed(&mut node, &short);
    let [whois] = &drain(&mut node)[..] else { panic!("one whois") };
    assert!(whois.len() <= short.len());
    assert!(matches!(&read_unbound(whois)[..], [Record::Whois { .. }]));
    let mut node = with_one_member();
    let words = vec![Record::Whois { counter: 1 }; 20];
    let long = Envelope { to: Some(other_start), ..from(stranger) }.seal(&words, MIN_MAX_DATAGRAM).0;
    feed(&mut node, &long);
    let [introduction] = &drain(&mut node)[..] else { panic!("one introduction") };
    assert!(introduction.len() <= long.len());
    assert!(matches!(&read_unbound(introduction)[..], [Record::Profile(own)] if own.name == CAST[0].name));
}

#[test]
fn unbound_datagrams_introduce_only_the_sender() {
    let unbound = |records: &[Record]| {
        let envelope = Envelope { to: None, ..CAST[5].envelope(1) };
        envelope.seal(records, MIN_MAX_DATAGRAM).0
    };
    let profile = |actor: &Actor| Record::Profile(golden::profile(actor));
    let mut node = with_one_member();
    feed(&mut node, &unbound(&[profile(&CAST[5]), profile(&CAST[3])]));
    assert_eq!(dropped(&node), [(DropReason::Unbound, 1)]);
    assert_eq!(node.members().count(), 2);
    feed(&mut node, &unbound(&[profile(&CAST[5])]));
    assert!(node.member(NodeId::from_name(CAST[5].name)).is_some_and(|member| !member.verified));
    assert!(!drain(&mut node).is_empty(), "the node must introduce itself");
}

#[test]
fn unstarted_nodes_drop_everything() {
    let mut node = idle();
    feed(&mut node, &ping(Envelope { introduces: true, ..from(CAST[1]) }));
    assert_eq!(dropped(&node), [(DropReason::NotRunning, 1)]);
    assert_eq!(drain(&mut node).len(), 0);
}

#[test]
fn excess_answers_never_block_probes() {
    let mut node = with_one_member();
    let places = node.params().limits().outbox;
    for _ in 0..places {
        feed(&mut node, &ping(from(CAST[1])));
    }
    let fitting = places * 3 / 4;
    assert_eq!(dropped(&node), [(DropReason::NoRoom, u64::from(places - fitting))]);
    // The node's answers stay in its outbox while time passes. There must still be room for a probe.
    while node.counters().probes == 0 {
        let due = node.poll_timeout().expect("a member that can be probed");
        node.handle_input(due, Input::Tick).expect("a tick is never refused");
    }
    let sent = drain(&mut node).len();
    assert!(sent > fitting as usize && node.counters().sent(Kind::Ping) == 1, "{sent} sent");
}

#[test]
fn strangers_have_an_answer_budget() {
    let mut node = with_one_member();
    let hello = Envelope { to: None, ..CAST[5].envelope(1) };
    let (hello, _) = hello.seal(&golden::records(Kind::Hello), MIN_MAX_DATAGRAM);
    let answered: usize = (0..100)
        .map(|_| {
            feed(&mut node, &hello);
            drain(&mut node).len()
        })
        .sum();
    assert!(answered > 0 && answered < 100, "{answered}");
    assert_eq!(dropped(&node), [(DropReason::OverBudget, 100 - answered as u64)]);
}

#[test]
fn flipped_bits_never_reach_the_node() {
    for &kind in Kind::ALL {
        let mut node = with_one_member();
        let before = state(&node);
        let (mut bytes, _) = from(CAST[1]).seal(&golden::records(kind), MIN_MAX_DATAGRAM);
        let bits = bytes.len() * 8;
        for bit in 0..bits {
            bytes[bit / 8] ^= 1 << (bit % 8);
            feed(&mut node, &bytes);
            bytes[bit / 8] ^= 1 << (bit % 8);
        }
        assert_eq!(state(&node), before, "{}", kind.name());
        let drops: u64 = dropped(&node).iter().map(|(_, n)| n).sum();
        assert_eq!(drops, bits as u64, "{}", kind.name());
        // The same datagram without a flipped bit is accepted.
        feed(&mut node, &bytes);
        assert_eq!(state(&node).1, before.1 + 1, "{}", kind.name());
    }
}

#[test]
fn unknown_sections_are_skipped_and_counted() {
    let mut node = with_one_member();
    let mut bytes = ping(from(CAST[1]));
    from(CAST[1]).append(&mut bytes, &[250, 3, 2, 0, 0xff, 0xff]);
    feed(&mut node, &bytes);
    assert_eq!((node.counters().unknown_sections, node.counters().received(Kind::Ping)), (1, 2));
    assert_eq!(dropped(&node), []);
    assert!(node.member(NodeId::from_name(CAST[1].name)).is_some());
}

/// Reads a datagram with one page of the replicated state. Returns where its entries are, and the positions of all
/// bytes that belong to the age of an entry.
fn entries_and_ages(bytes: &[u8]) -> (core::ops::Range<usize>, Vec<usize>) {
    let first = OVERHEAD - CHECKSUM_BYTES + SECTION_HEADER + 40;
    let mut ages = Vec::new();
    let mut at = first;
    while at < bytes.len() - CHECKSUM_BYTES {
        let (flags, key, value) = (bytes[at], usize::from(bytes[at + 1]), usize::from(bytes[at + 2]));
        let has = |flag: u8, len: usize| if flags & flag == 0 { 0 } else { len };
        let age = at + 6 + has(0x80, 6);
        ages.extend(age..age + has(0x20, 4));
        at = age + has(0x20, 4) + has(0x40, 4) + key + value;
    }
    (first..at, ages)
}

#[test]
fn corrupt_entries_are_never_stored() {
    let told = |bytes: &[u8]| {
        let mut node = with_one_member();
        // A node forwards new entries only to members other than their owner and their sender. So a third member is
        // needed.
        introduce(&mut node, CAST[3]);
        feed(&mut node, bytes);
        // Let enough time pass for several gossip rounds, which forward new entries.
        for _ in 0..50 {
            let due = node.poll_timeout().expect("a member that can be probed");
            node.handle_input(due, Input::Tick).expect("a tick is never refused");
            let mut buf = [0; MIN_MAX_DATAGRAM];
            while node.poll_transmit(due, &mut buf).is_some() {}
        }
        let (held, _, _) = node.state_used();
        (held, node.counters().sent(Kind::StatePage), node.counters().state_corrupt)
    };
    let Record::StatePage { head, mut entries } = golden::state_page(&CAST[2]) else { panic!("a page") };
    // Make the page acceptable for a node without any entries: it begins at the first version, and no entry has
    // expired.
    for (entry, version) in entries.iter_mut().zip(1..) {
        entry.version = if version < 4 { version } else { head.upto };
        entry.age_ms = entry.age_ms.map(|_| 900);
        entry.check = entry.entry().draft.hash(head.owner, head.life);
    }
    let page = Record::StatePage { head: StateHead { base: 0, floor: 0, ..head }, entries };
    let (mut bytes, _) = from(CAST[1]).seal(&[page], MIN_MAX_DATAGRAM);
    let (held, pages, corrupt) = told(&bytes);
    assert!(held == 4 && pages > 0 && corrupt == 0, "unchanged it is taken and told on: {held} held, {pages} pages");
    let (entries, ages) = entries_and_ages(&bytes);
    assert_eq!(ages.len(), 3 * 4);
    // Skip the bytes with ages. Each sender writes the age of an entry anew, so the owner's hash cannot cover it. Only
    // the checksum of the datagram does.
    for at in entries.filter(|at| !ages.contains(at)) {
        for bit in 0..8 {
            bytes[at] ^= 1 << bit;
            from(CAST[1]).reseal(&mut bytes);
            let (held, pages, _) = told(&bytes);
            assert_eq!((held, pages), (0, 0), "byte {at}, bit {bit}");
            bytes[at] ^= 1 << bit;
        }
    }
}
