//! Tests how many random members a node probes at once. This depends on how many members are suspected.

use bruit::internals::wire::{Claim, MIN_MAX_DATAGRAM, State};
use bruit::{BootId, Config, Input, Instant, Limits, Node, Profile, Span};
use bruit_sim::Envelope;

use super::anna;
use super::golden;
use crate::common::cast::Actor;
use crate::common::params::params_with;
use crate::common::record::{Member, Record};

/// The number of members that are suspected.
const SUSPECTS: usize = 12;

/// Returns a member with this number and zone.
fn member(n: u16, zone: &str) -> (Actor, Member) {
    let name = Box::leak(format!("m{n}").into_boxed_str());
    let actor =
        Actor { name, boot: BootId::from_u64((u64::from(n) + 1) << 32 | 7), addr: ([127, 0, 0, 1], 5_000 + n).into() };
    let profile = Member { protocol: bruit::internals::wire::PROTOCOL, zone: zone.into(), ..golden::profile(&actor) };
    (actor, profile)
}

/// Lets `anna` hear that the first [`SUSPECTS`] of some members are suspected. She has room for `records` suspicions.
/// Returns the highest number of probes that she then begins at once, within one probe interval.
fn probes_at_once(records: u32, members: &[(Actor, Member)]) -> u64 {
    let config = Config::new(Profile::Lan);
    let limits = Limits { suspects: records, probes: 64, ..Limits::for_members(64) };
    let params = params_with(&config, &limits);
    let mut node = anna::founder_with(params, "near");
    let mut counter = 0;
    let mut tell = |node: &mut Node, from: Actor, records: &[Record]| {
        counter += 1;
        let (bytes, fitting) =
            Envelope { introduces: true, counter, ..anna::from(from) }.seal(records, MIN_MAX_DATAGRAM);
        assert_eq!(fitting, records.len());
        let input = Input::Datagram { from: from.addr, bytes: &bytes };
        node.handle_input(Instant::ZERO, input).expect("a datagram is never refused");
    };
    for (actor, profile) in members {
        tell(&mut node, *actor, &[Record::Ping { nonce: 1 }, Record::Profile(profile.clone())]);
    }
    assert_eq!(node.members_up() as usize, members.len() + 1);
    let (accuser, _) = members[members.len() - 1];
    let accuse = |(_, profile): &(Actor, Member)| {
        Record::Claim(Claim { state: State::Suspect, accuser: accuser.id().tag(), ..profile.claim })
    };
    tell(&mut node, accuser, &members[..SUSPECTS].iter().map(accuse).collect::<Vec<_>>());
    let (mut at_once, mut buf) = (0, [0; MIN_MAX_DATAGRAM]);
    let end = Instant::ZERO + Span::from(config.probe_interval);
    while let Some(now) = node.poll_timeout().filter(|now| *now <= end) {
        let before = node.counters().probes;
        node.handle_input(now, Input::Tick).expect("a tick");
        at_once = at_once.max(node.counters().probes - before);
        while node.poll_transmit(now, &mut buf).is_some() {}
    }
    at_once
}

#[test]
fn suspects_without_a_record_count() {
    let members: Vec<_> = (0..30).map(|n| member(n, "near")).collect();
    let (one, many) = (probes_at_once(1, &members), probes_at_once(64, &members));
    assert!(one >= 6 && many >= 6, "{one} and {many} probes");
}

#[test]
fn suspects_of_other_zones_do_not_count() {
    let members: Vec<_> = (0..30).map(|n| member(n, if n < 20 { "far" } else { "near" })).collect();
    let probes = probes_at_once(64, &members);
    assert!((1..=3).contains(&probes), "{probes} probes");
}
