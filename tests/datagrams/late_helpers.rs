//! Tests the second group of helpers of a probe: which members a node asks, and what it makes of late answers of the
//! first group.

use std::collections::BTreeMap;

use bruit::internals::wire::MIN_MAX_DATAGRAM;
use bruit::{Config, Input, Instant, Limits, Node, Profile};
use bruit_sim::Envelope;

use super::anna;
use super::golden;
use crate::common::cast::{Actor, CAST};
use crate::common::open::open_at;
use crate::common::params::params_with;
use crate::common::record::Record;

/// The node `anna`, and the number of datagrams that the others have sent to it.
struct Village {
    node: Node,
    now: Instant,
    sent: u64,
}

impl Village {
    /// Lets `anna` found a cluster in which it probes through groups of `helpers` helpers, and adds the other members.
    fn new(others: &[Actor], helpers: u32) -> Self {
        let config = Config { helpers, helper_rounds: 2, ..Config::new(Profile::Lan) };
        let params = params_with(&config, &Limits::for_members(8));
        let node = anna::founder_with(params, "");
        let mut village = Self { node, now: Instant::ZERO, sent: 0 };
        for other in others {
            village.tell(*other, true, &[Record::Ping { nonce: 1 }, Record::Profile(golden::profile(other))]);
        }
        village
    }

    fn tell(&mut self, from: Actor, introduces: bool, records: &[Record]) {
        self.sent += 1;
        let envelope = Envelope { introduces, counter: self.sent, ..anna::from(from) };
        let (bytes, _) = envelope.seal(records, MIN_MAX_DATAGRAM);
        let input = Input::Datagram { from: from.addr, bytes: &bytes };
        self.node.handle_input(self.now, input).expect("a datagram is never refused");
    }

    /// Advances the time to the next timer, and returns all records that `anna` then sends to the others.
    fn step(&mut self, others: &[Actor]) -> Vec<(Actor, Record)> {
        self.now = self.node.poll_timeout().expect("members probe").max(self.now);
        self.node.handle_input(self.now, Input::Tick).expect("a tick");
        let mut buf = [0; MIN_MAX_DATAGRAM];
        let mut records = Vec::new();
        while let Some(sent) = self.node.poll_transmit(self.now, &mut buf) {
            let to = *others.iter().find(|other| other.addr == sent.to).expect("nobody else is known");
            let sent = open_at(to.boot, &buf[..sent.len]).expect("a good datagram");
            records.extend(sent.into_iter().map(|record| (to, record)));
        }
        records
    }
}

/// A helper may need so long that the node asks a second one meanwhile. The answer of the first one still shows that
/// the target lives.
#[test]
fn late_acks_of_helpers_count() {
    let [_, others @ ..] = &CAST;
    let [.., silent] = *others;
    let mut village = Village::new(others, 1);
    let mut first_helper: Option<(Actor, u32)> = None;
    for _ in 0..10_000 {
        for (to, record) in village.step(others) {
            match record {
                Record::Ping { nonce } if to != silent => village.tell(to, false, &[Record::Ack { nonce }]),
                Record::PingRequest { target, nonce, .. } if target == silent.id() => match first_helper {
                    Some((helper, asked)) if asked == nonce && helper != to => {
                        let answered = village.node.counters().probes_answered;
                        village.tell(helper, false, &[Record::Ack { nonce }]);
                        assert_eq!(village.node.counters().probes_answered, answered + 1);
                        assert_eq!(village.node.counters().late_answers, 0);
                        return;
                    }
                    Some((_, asked)) if asked == nonce => village.tell(to, false, &[Record::Ack { nonce }]),
                    _ => first_helper = Some((to, nonce)),
                },
                _ => {}
            }
        }
    }
    panic!("no probe asked two different helpers");
}

/// Members that did not help the first time would probably not help the second time either.
#[test]
fn second_helpers_are_other_members() {
    let [_, others @ ..] = &CAST;
    let [.., silent] = *others;
    let mut village = Village::new(others, 2);
    // The helpers of each probe of the silent member, by its nonce.
    let mut asked: BTreeMap<u32, Vec<&str>> = BTreeMap::new();
    for _ in 0..10_000 {
        for (to, record) in village.step(others) {
            match record {
                Record::Ping { nonce } if to != silent => village.tell(to, false, &[Record::Ack { nonce }]),
                Record::PingRequest { target, nonce, .. } if target == silent.id() => {
                    asked.entry(nonce).or_default().push(to.name);
                }
                _ => {}
            }
        }
        if let Some(helpers) = asked.values_mut().find(|helpers| helpers.len() == 4) {
            helpers.sort_unstable();
            assert_eq!(*helpers, ["berta", "carla", "dora", "emma"]);
            return;
        }
    }
    panic!("no probe asked two groups: {asked:?}");
}
