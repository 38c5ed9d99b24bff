//! Tests how a node receives rumors that it already has, and datagrams that another event loop has passed on.

use std::sync::Arc;

use bruit::internals::Rng;
use bruit::wire::{Kind, MIN_MAX_DATAGRAM};
use bruit::{Class, Counters, DropReason, Event, Input, Instant, Node, NodeId, Order, Phase, RumorId, Span, Topic};
use bruit_sim::Envelope;
use bruit_sim::passing::CHECKSUM_BYTES;

use super::anna;
use super::rumor_letters::opened;
use crate::common::cast::CAST;
use crate::common::record::{Heard, Record};

/// A node, and the one other member of its cluster, whose datagrams the test writes.
struct Pair {
    node: Node,
    now: Instant,
    counter: u64,
}

impl Pair {
    /// Returns a pair whose node has been a member for so long that it expects no earlier rumors.
    fn new() -> Self {
        let mut pair = Self { node: anna::with_one_member(), now: anna::NOW, counter: 2 };
        pair.input(Input::Subscribe { topic: None, order: Order::Arrival });
        for _ in 0..200 {
            pair.pass(Span::millis(100));
            pair.receive(&[]);
        }
        pair.outcome();
        pair
    }

    fn input(&mut self, input: Input<'_>) {
        self.node.handle_input(self.now, input).expect("the input is accepted");
    }

    /// Lets time pass, and answers the node's pings. Returns what the node has sent.
    fn pass(&mut self, span: Span) -> Vec<Vec<u8>> {
        let (end, mut sent) = (self.now + span, Vec::new());
        while let Some(due) = self.node.poll_timeout().filter(|due| *due <= end) {
            self.now = self.now.max(due);
            self.input(Input::Tick);
            for bytes in self.sent() {
                let records = opened(CAST[1].boot, &bytes);
                if let Some(&Record::Ping { nonce }) = records.first() {
                    self.receive(&[Record::Ack { nonce }]);
                }
                sent.push(bytes);
            }
        }
        self.now = end;
        sent
    }

    fn envelope(&self) -> Envelope {
        Envelope { counter: self.counter, ..anna::from(CAST[1]) }
    }

    /// Writes the next datagram of the member.
    fn write(&mut self, records: &[Record]) -> Vec<u8> {
        self.counter += 1;
        self.envelope().seal(records, MIN_MAX_DATAGRAM).0
    }

    fn receive(&mut self, records: &[Record]) {
        let bytes = self.write(records);
        self.receive_bytes(&bytes);
    }

    fn receive_bytes(&mut self, bytes: &[u8]) {
        self.input(Input::Datagram { from: CAST[1].addr, bytes });
    }

    fn sent(&mut self) -> Vec<Vec<u8>> {
        let mut buf = [0; MIN_MAX_DATAGRAM];
        core::iter::from_fn(|| self.node.poll_transmit(self.now, &mut buf).map(|sent| buf[..sent.len].to_vec()))
            .collect()
    }

    /// Returns the datagrams and the events that the node has ready, and its next deadline.
    fn outcome(&mut self) -> (Vec<Vec<u8>>, Vec<Event>, Option<Instant>) {
        (self.sent(), core::iter::from_fn(|| self.node.poll_event()).collect(), self.node.poll_timeout())
    }

    fn discarded(&self) -> u64 {
        self.node.counters().duplicates_discarded
    }
}

fn heard(sequence: u64) -> Heard {
    let id = RumorId { origin: CAST[1].id(), boot: CAST[1].boot.tag(), sequence };
    let (topic, class) = (Topic::new("news"), Class::Urgent);
    Heard { id, topic, class, age_us: 10, hops: 0, asks: false, payload: vec![sequence as u8; 5], more: vec![] }
}

fn rumors(sequences: impl IntoIterator<Item = u64>) -> Vec<Record> {
    sequences.into_iter().map(|sequence| Record::Rumor(heard(sequence))).collect()
}

/// Gives two nodes the same drawn datagrams, and compares what they do. The second node gets them as if another event loop
/// had passed them on. Returns the counters of the first node.
fn compare_with_passed(seed: u64) -> Counters {
    let mut rng = Rng::from_seed(seed);
    let [mut direct, mut passed] = [(); 2].map(|()| Pair::new());
    for step in 0..40 {
        let next = direct.node.counters().rumors_new + 1;
        let first = next.saturating_sub(u64::from(rng.below(3))).max(1);
        let records = match rng.below(6) {
            0..3 => vec![Record::Ping { nonce: step }],
            3 => rumors([first]),
            _ => rumors(first..=next + u64::from(rng.below(5))),
        };
        let mut bytes = direct.write(&records);
        passed.counter = direct.counter;
        // Half of the datagrams are damaged, and half of these have a right checksum all the same.
        if rng.below(2) == 0 {
            let at = rng.below(bytes.len() as u32) as usize;
            bytes[at] ^= 1 << rng.below(8);
            if rng.below(2) == 0 {
                direct.envelope().reseal(&mut bytes);
            }
        }
        direct.receive_bytes(&bytes);
        passed.node.on_passed_datagram(passed.now, CAST[1].addr, &bytes);
        assert_eq!(direct.outcome(), passed.outcome(), "seed {seed}, step {step}");
        let drops =
            |pair: &Pair| Vec::from_iter(DropReason::ALL.iter().map(|reason| pair.node.counters().dropped(*reason)));
        assert_eq!(drops(&direct), drops(&passed), "seed {seed}, step {step}");
        let pause = Span::millis(u64::from(rng.below(40)));
        assert_eq!(direct.pass(pause), passed.pass(pause), "seed {seed}, step {step}");
    }
    direct.node.counters().clone()
}

#[test]
fn passed_datagrams_have_the_same_effect() {
    let mut counters = Counters::default();
    for seed in 0..100 {
        counters += &compare_with_passed(seed);
    }
    assert!(counters.duplicates_discarded > 10, "{counters:?}");
    assert!(counters.rumors_new > 1_000 && counters.sent(Kind::Ack) > 1_000, "{counters:?}");
    assert!(counters.dropped(DropReason::Corrupt) > 100 && counters.dropped(DropReason::BadRecord) > 0, "{counters:?}");
}

/// Returns the second of two event loops of the node, which handles nothing but rumors.
fn second_event_loop() -> Pair {
    let mut node = anna::idle();
    node.divide(1, 2, Arc::default());
    let first = anna::with_one_member();
    let member = first.members().find(|member| member.id == CAST[1].id()).expect("it has joined");
    node.copy_member(anna::NOW, None, Some((&member, 0)));
    node.follow(anna::NOW, Phase::Joined, (0, 0));
    let mut pair = Pair { node, now: anna::NOW, counter: 2 };
    pair.input(Input::Subscribe { topic: None, order: Order::Arrival });
    pair.pass(Span::secs(20));
    pair
}

#[test]
fn passed_datagrams_have_the_same_effect_on_a_second_event_loop() {
    const EVENT_LOOP_AT: usize = 5;
    // The second event loop handles the half of the ids that is further from the node's own.
    let origin = NodeId::from_u64(CAST[0].id().as_u64().wrapping_sub(1));
    let rumor = |sequence| Record::Rumor(Heard { id: RumorId { origin, boot: 1, sequence }, ..heard(sequence) });
    let [mut direct, mut passed] = [(); 2].map(|()| second_event_loop());
    let cases = [
        ("a new origin", vec![rumor(1), rumor(2)]),
        ("one new rumor", vec![rumor(3)]),
        ("several new rumors", vec![rumor(3), rumor(4), rumor(5)]),
        ("a ping, which only the first event loop answers", vec![Record::Ping { nonce: 1 }]),
        ("duplicates", vec![rumor(4), rumor(5)]),
    ];
    for (case, records) in cases {
        let mut bytes = direct.write(&records);
        bytes[EVENT_LOOP_AT] = 1;
        direct.envelope().reseal(&mut bytes);
        direct.receive_bytes(&bytes);
        passed.node.on_passed_datagram(passed.now, CAST[1].addr, &bytes);
        assert_eq!(direct.outcome(), passed.outcome(), "{case}");
    }
    assert_eq!((direct.discarded(), passed.discarded()), (1, 1));
    for counters in [direct.node.counters(), passed.node.counters()] {
        assert_eq!((counters.rumors_delivered, counters.rumors_known), (5, 3));
        assert_eq!((counters.received(Kind::Rumors), counters.sent(Kind::Ack)), (4, 0));
    }
}

#[test]
fn duplicates_are_discarded_and_counted() {
    let mut pair = Pair::new();
    pair.receive(&rumors(1..=3));
    pair.outcome();
    pair.receive(&rumors(1..=3));
    let counters = pair.node.counters();
    assert_eq!((pair.discarded(), counters.rumors_known, counters.received(Kind::Rumors)), (1, 3, 2));
    pair.receive(&rumors([2]));
    let counters = pair.node.counters();
    assert_eq!((pair.discarded(), counters.rumors_known, counters.received(Kind::Rumors)), (2, 4, 3));
}

#[test]
fn only_useless_datagrams_are_discarded() {
    let asking = Record::Rumor(Heard { asks: true, ..heard(2) });
    let cases = [
        ("one rumor is new", rumors(2..=4)),
        ("the sender asks for feedback", vec![Record::Rumor(heard(1)), asking.clone()]),
        ("the sender of a lone rumor asks for feedback", vec![asking]),
    ];
    for (reason, records) in cases {
        let mut pair = Pair::new();
        pair.receive(&rumors(1..=3));
        pair.receive(&records);
        assert_eq!(pair.discarded(), 0, "{reason}");
    }
}

#[test]
fn no_damaged_bit_of_a_duplicate_has_an_effect() {
    let [mut pair, mut reference] = [(); 2].map(|()| Pair::new());
    let [duplicates, _] = [&mut pair, &mut reference].map(|pair| {
        pair.receive(&rumors(1..=3));
        pair.outcome();
        pair.write(&rumors(1..=3))
    });
    // Damage to the first bytes makes the datagram look like one of a stranger, which the node may answer.
    const COUNTER_AT: usize = 24;
    for bit in 8 * COUNTER_AT..8 * duplicates.len() {
        let mut damaged = duplicates.clone();
        damaged[bit / 8] ^= 1 << (bit % 8);
        let before = pair.node.counters().dropped(DropReason::Corrupt);
        pair.receive_bytes(&damaged);
        assert_eq!(pair.node.counters().dropped(DropReason::Corrupt), before + 1, "bit {bit}");
    }
    let [with_damage, without] = [&mut pair, &mut reference].map(|pair| {
        pair.receive(&rumors(4..=5));
        (pair.outcome(), pair.pass(Span::secs(5)))
    });
    assert_eq!(with_damage, without);
}

#[test]
fn a_section_without_rumors_is_no_duplicate() {
    let mut pair = Pair::new();
    let mut bytes = pair.write(&[]);
    let sections_at = bytes.len() - CHECKSUM_BYTES;
    bytes.splice(sections_at..sections_at, [Kind::Rumors.code(), 1, 0, 0]);
    pair.envelope().reseal(&mut bytes);
    pair.receive_bytes(&bytes);
    assert_eq!((pair.discarded(), pair.node.counters().dropped(DropReason::BadRecord)), (0, 1));
}

/// The ack that waits in the outbox has room for the digest of the new rumor, which is not queued yet.
#[test]
fn a_rumor_just_before_the_end_of_a_leave_arms_no_timer() {
    let mut pair = Pair::new();
    pair.input(Input::LeaveAtOnce);
    let sent: Vec<Record> = pair.sent().iter().flat_map(|bytes| opened(CAST[1].boot, bytes)).collect();
    let nonce =
        sent.iter().find_map(|record| if let Record::Leave { nonce, .. } = record { Some(*nonce) } else { None });
    pair.receive(&rumors([1]));
    pair.receive(&[Record::Ping { nonce: 1 }]);
    pair.receive(&[Record::Ack { nonce: nonce.expect("a farewell") }]);
    assert_eq!((pair.node.phase(), pair.node.counters().rumors_new), (Phase::Left, 1));
    let (sent, _, deadline) = pair.outcome();
    assert_eq!((sent.len(), deadline), (1, None));
}
