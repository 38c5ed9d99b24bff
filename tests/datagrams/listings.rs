//! Tests that the repair of member tables reaches every member, although one answer can list only a part of a large table.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use bruit::internals::wire::{BUCKETS, Claim, MIN_MAX_DATAGRAM, bucket_of};
use bruit::{Input, Instant, Node, NodeId, Profile, Span};
use bruit_sim::Envelope;

use super::anna;
use super::golden;
use crate::common::cast::CAST;
use crate::common::open::open_at;
use crate::common::params::params;
use crate::common::record::{Member, Record};

/// The node `anna` with a large table, and its peer `berta`, which lacks the members of that table.
struct Comparison {
    node: Node,
    now: Instant,
    sent: u64,
    lacking: BTreeSet<NodeId>,
}

impl Comparison {
    /// Gives `anna` `count` further members, whose ids are in the first `buckets` buckets.
    fn new(count: usize, buckets: usize) -> Self {
        let params = params(Profile::Lan, 2 * count as u32);
        let [_, berta, ..] = CAST;
        let mut node = anna::founder_with(params, "z1");
        anna::introduce(&mut node, berta);
        let mut comparison = Self { node, now: anna::NOW, sent: 1, lacking: BTreeSet::new() };
        let names = (0..u32::MAX).map(|number| format!("m{number}"));
        for name in names.filter(|name| bucket_of(NodeId::from_name(name)) < buckets).take(count) {
            let (subject, model) = (NodeId::from_name(&name), golden::profile(&berta));
            let addr = SocketAddr::from(([192, 0, 2, 200], 1 + comparison.lacking.len() as u16));
            comparison.lacking.insert(subject);
            comparison.tell(Record::Profile(Member { claim: Claim { subject, ..model.claim }, addr, name, ..model }));
        }
        assert_eq!(comparison.node.members().count(), count + 2);
        comparison
    }

    /// Sends a record from `berta`, and notes the members that `anna` lists in its answer.
    fn tell(&mut self, record: Record) {
        let berta = CAST[1];
        self.sent += 1;
        let (bytes, _) = Envelope { counter: self.sent, ..anna::from(berta) }.seal(&[record], MIN_MAX_DATAGRAM);
        self.node.handle_input(self.now, Input::Datagram { from: berta.addr, bytes: &bytes }).expect("a datagram");
        let mut buf = [0; MIN_MAX_DATAGRAM];
        while let Some(sent) = self.node.poll_transmit(self.now, &mut buf) {
            if sent.to != berta.addr {
                continue;
            }
            for record in open_at(berta.boot, &buf[..sent.len]).expect("a good datagram") {
                if let Record::Listing { claims, .. } = record {
                    claims.iter().for_each(|claim| _ = self.lacking.remove(&claim.subject));
                }
            }
        }
    }
}

/// The second table has buckets as large as those of a cluster of 250,000.
#[test]
fn every_member_is_listed_in_the_end() {
    for (count, buckets) in [(10_000, BUCKETS), (4_000, 2)] {
        let mut comparison = Comparison::new(count, buckets);
        // An answer lists about a tenth of the table. No sum ever agrees, so earlier answers do not help to find the rest.
        for _ in 0..300 {
            comparison.now += Span::secs(1);
            comparison.tell(Record::Sums(Box::new([1; BUCKETS])));
        }
        assert_eq!(comparison.lacking.len(), 0, "of {count} members");
    }
}
