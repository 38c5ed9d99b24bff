//! Tests that short updates (claims) and complete records of members (profiles) share the room in datagrams, if more of
//! both wait than fit (R21).

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use bruit::internals::wire::{Claim, MIN_MAX_DATAGRAM, State};
use bruit::{BootId, Incarnation, Input, Instant, Node, NodeId, Profile};

use super::anna::founder_with;
use crate::common::cast::CAST;
use crate::common::open::open_at;
use crate::common::params::params;
use crate::common::record::{Member, Record};

fn founder() -> Node {
    founder_with(params(Profile::Local, 256), "")
}

/// Returns the profile of the member with this number. Its name, address and boot id follow from the number.
fn member(number: u16, state: State) -> Member {
    let name = format!("member-{number:03}");
    let addr = SocketAddr::from(([127, 0, 0, 1], 5_000 + number));
    let claim = Claim {
        subject: NodeId::from_name(&name),
        incarnation: Incarnation::FIRST,
        state,
        accuser: if state == State::Suspect { CAST[1].id().tag() } else { 0 },
        boot: boot_at(addr).short(),
    };
    Member {
        claim,
        boot: boot_at(addr),
        addr,
        protocol: bruit::internals::wire::PROTOCOL,
        name,
        zone: String::new(),
        tags: Vec::new(),
    }
}

fn boot_at(addr: SocketAddr) -> BootId {
    BootId::from_u64(0x5a5a_0000_0000_0000 | u64::from(addr.port()))
}

/// Sends all records to the node, in as many datagrams as needed. They seem to come from `CAST[1]`.
fn tell(node: &mut Node, now: Instant, counter: &mut u64, mut records: &[Record]) {
    while !records.is_empty() {
        *counter += 1;
        let (bytes, fitting) = CAST[1].envelope(*counter).seal(records, MIN_MAX_DATAGRAM);
        node.handle_input(now, Input::Datagram { from: CAST[1].addr, bytes: &bytes }).expect("never refused");
        records = &records[fitting..];
    }
}

/// Returns the datagrams that the node sends now: for each one the receiver, the length in bytes and the records.
fn sent(node: &mut Node, now: Instant) -> Vec<(SocketAddr, usize, Vec<Record>)> {
    let mut buf = [0; MIN_MAX_DATAGRAM];
    let mut all = Vec::new();
    while let Some(transmit) = node.poll_transmit(now, &mut buf) {
        let records = open_at(boot_at(transmit.to), &buf[..transmit.len]).expect("bound to the one at that address");
        all.push((transmit.to, transmit.len, records));
    }
    all
}

fn alive(numbers: core::ops::Range<u16>) -> Vec<Record> {
    numbers.map(|n| Record::Profile(member(n, State::Alive))).collect()
}

#[test]
fn claims_and_profiles_share_datagrams() {
    let (mut node, mut now, mut counter) = (founder(), Instant::ZERO, 0);
    tell(&mut node, now, &mut counter, &alive(0..80));
    // Wait until the node has sent the updates about these members as often as it intends to.
    while !sent(&mut node, now).is_empty() || node.counters().rounds < 8 {
        now = node.poll_timeout().expect("rounds to come").max(now);
        node.handle_input(now, Input::Tick).expect("a tick is never refused");
    }
    let gone = (0..60).map(|n| Record::Claim(member(n, State::Left).claim)).collect::<Vec<_>>();
    tell(&mut node, now, &mut counter, &[gone, alive(80..160)].concat());
    let full: Vec<_> = sent(&mut node, now).into_iter().filter(|(_, len, _)| *len > MIN_MAX_DATAGRAM - 100).collect();
    assert!(full.len() >= 3, "news is passed on at once");
    for (_, len, records) in full {
        let claims = records.iter().filter(|r| matches!(r, Record::Claim(_))).count() * 24;
        let profiles = records.iter().filter(|r| matches!(r, Record::Profile(_))).count() * (56 + 10);
        assert!(claims * 3 > len && profiles * 3 > len, "{claims} and {profiles} bytes of {len}");
    }
}

#[test]
fn a_round_sends_each_update_once() {
    let (mut node, mut now, mut counter) = (founder(), Instant::ZERO, 0);
    // These updates need several datagrams. The last one is not full, and must not repeat updates from the first ones.
    tell(&mut node, now, &mut counter, &alive(0..75));
    sent(&mut node, now);
    while node.counters().rounds == 0 {
        now = node.poll_timeout().expect("a round to come").max(now);
        node.handle_input(now, Input::Tick).expect("a tick is never refused");
    }
    let mut told: BTreeMap<SocketAddr, (usize, Vec<NodeId>)> = BTreeMap::new();
    for (to, _, records) in sent(&mut node, now) {
        let subjects = records.iter().map(|record| match record {
            Record::Profile(member) => Some(member.claim.subject),
            Record::Claim(claim) => Some(claim.subject),
            _ => None,
        });
        // Count only datagrams that contain nothing but updates: these belong to the gossip round. Probes contain
        // updates too.
        if let Some(subjects) = subjects.collect::<Option<Vec<_>>>() {
            let (datagrams, all) = told.entry(to).or_default();
            *datagrams += 1;
            all.extend(subjects);
        }
    }
    assert!(!told.is_empty());
    for (to, (datagrams, subjects)) in told {
        let distinct: BTreeSet<_> = subjects.iter().collect();
        assert!(datagrams > 1 && distinct.len() >= 75, "{to}: {} members in {datagrams} datagrams", distinct.len());
        assert_eq!(distinct.len(), subjects.len(), "{to} was told something twice");
    }
}
