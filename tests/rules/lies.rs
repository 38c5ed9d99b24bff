//! Tests what happens if a member sends valid datagrams with untruths about another one. The member that they are about
//! corrects them (R4, R9), or they are refused.

use std::net::SocketAddr;

use bruit::internals::PLAUSIBLE_LIVES;
use bruit::internals::wire::{
    Draft, Hello, Kind, Nature, Profile as WireProfile, RawHello, State, StateEntry, StateHead,
};
use bruit::{Class, Incarnation, Instant, Name, Notice, Profile, Span, Write};
use bruit_sim::{HostId, World};
use zerocopy::IntoBytes;

use crate::common::clusters::{join_one, joined};
use crate::common::params::params;
use crate::rules::support::{boot, claim, failures, forge, own_incarnation, sum};

/// A write that its owner has not made.
#[derive(Clone, Copy, Debug)]
struct Invented {
    owner: HostId,
    key: &'static str,
    /// The generation and the version.
    at: (u32, u64),
}

/// Sends an invented write to `to`, in a datagram of the member `liar`.
fn send_invented(
    world: &mut World,
    liar: HostId,
    to: HostId,
    Invented { owner, key, at: (generation, version) }: Invented,
) {
    let owner = world.id(owner);
    let nature = Nature { class: Class::Normal, durable: false, shared: false, removed: false };
    let mut draft = Draft { version, check: 0, nature, ttl_ms: 0, key: key.as_bytes(), value: b"a lie" };
    draft.check = draft.hash(owner, generation);
    let head = StateHead { owner, life: generation, base: version - 1, upto: version, floor: 0, beyond: 0 };
    forge(world, liar, to, |writer| {
        head.write(writer) && StateEntry { draft, age_ms: Some(0) }.write(version - 1, writer)
    });
}

fn write(world: &mut World, host: HostId, value: &str) {
    let write = Write { key: b"key", value: Some(value.as_bytes()), class: Class::Normal, durable: false, ttl: None };
    world.write(host, write).expect("there is room");
}

/// Whether every node holds exactly this value of the owner's key, and no other key of the owner.
fn all_hold(world: &World, owner: HostId, value: &str) -> bool {
    let id = world.id(owner);
    world.running().all(|(host, node)| {
        let now = Instant::ZERO + world.clock(host);
        let entries = std::iter::successors(node.next_state_from(now, 0), |(at, _)| node.next_state_from(now, at + 1));
        let of_owner: Vec<_> = entries.filter(|(_, entry)| entry.owner == id).collect();
        matches!(&of_owner[..], [(_, entry)] if entry.key == b"key" && entry.value == value.as_bytes())
    })
}

#[test]
fn owners_outlive_invented_writes() {
    let cases = [
        (1, 2, "the next version"),
        (1, 1 << 30, "far ahead"),
        (2, 1, "the next generation"),
        (2, 1 << 30, "the next generation, and far ahead"),
        (PLAUSIBLE_LIVES, 7, "a late generation"),
    ];
    for (generation, version, because) in cases {
        let (mut world, hosts) = joined(3, 4, &params(Profile::Lan, 8));
        let [liar, owner, misled, _] = hosts[..] else { panic!("four hosts") };
        write(&mut world, owner, "first");
        world.run_for(Span::secs(2));
        send_invented(&mut world, liar, misled, Invented { owner, key: "key", at: (generation, version) });
        world.run_for(Span::secs(10));
        assert!(all_hold(&world, owner, "first"), "{because}");
        assert_eq!(own_incarnation(&world, owner).generation(), generation + 1, "{because}");
        write(&mut world, owner, "second");
        join_one(&mut world, "late", &params(Profile::Lan, 8));
        world.run_for(Span::secs(5));
        assert!(world.all_see(5) && all_hold(&world, owner, "second"), "{because}");
        assert_eq!(failures(&world), 0, "{because}");
    }
}

#[test]
fn senders_of_impossible_versions_are_named() {
    let (mut world, hosts) = joined(4, 4, &params(Profile::Lan, 8));
    let [liar, owner, reader, _] = hosts[..] else { panic!("four hosts") };
    write(&mut world, owner, "first");
    world.run_for(Span::secs(2));
    for (at, what) in [((1, 1 << 41), "version"), ((2 + PLAUSIBLE_LIVES, 1), "incarnation")] {
        send_invented(&mut world, liar, reader, Invented { owner, key: "key", at });
        // The second notice may follow after a minute.
        world.run_for(Span::secs(61));
        let is_report = |notice: &Notice| matches!(notice, Notice::Implausible { .. });
        let reports: Vec<Notice> = world.notices(reader).map(|(_, notice)| notice).filter(is_report).collect();
        let (sender, name) = (world.id(liar), Name::new(world.name(liar)));
        assert_eq!(reports.last(), Some(&Notice::Implausible { what, sender, name, at: world.addr(liar) }));
    }
    let refused: u64 = world.running().map(|(_, node)| node.refused().versions_implausible).sum();
    assert_eq!((refused, sum(&world, |c| c.claims_implausible)), (1, 1), "nobody else has heard of it");
    assert!(all_hold(&world, owner, "first"));
    assert_eq!(own_incarnation(&world, owner).generation(), 1);
}

/// A member invents an address, a zone and tags of another one, in a generation that this one has not begun.
#[test]
fn invented_profiles_are_replaced() {
    let elsewhere: SocketAddr = ([10, 99, 99, 99], 77).into();
    for generation in [2, 1_000] {
        let (mut world, hosts) = joined(5, 4, &params(Profile::Lan, 8));
        let [liar, subject, misled, _] = hosts[..] else { panic!("four hosts") };
        let (id, boot, name) = (world.id(subject), boot(&world, subject), world.name(subject).to_owned());
        let claim = claim(&world, subject, Incarnation::new(generation, 3), State::Alive, liar);
        let tags = b"\x04role\x03lie";
        let profile = WireProfile {
            claim,
            boot,
            addr: elsewhere,
            protocol: bruit::internals::wire::PROTOCOL,
            name: &name,
            zone: "lie",
            tags,
        };
        forge(&mut world, liar, misled, |writer| profile.write(writer));
        let is_true = |world: &World| {
            let of =
                |node: &bruit::Node| node.member(id).map(|m| (m.addr, m.zone.to_owned(), m.incarnation.generation()));
            let expected = Some((world.addr(subject), String::new(), generation + 1));
            world.running().all(|(_, node)| of(node) == expected)
        };
        assert!(world.run_until(Span::secs(5), is_true).is_some(), "{generation}");
        world.run_for(Span::secs(10));
        assert!(is_true(&world) && world.all_see(4) && failures(&world) == 0, "{generation}");
    }
}

#[test]
fn a_joiner_with_another_protocol_version_is_refused_with_a_notice() {
    for version in [0, bruit::internals::wire::PROTOCOL + 1] {
        let (mut world, hosts) = joined(5, 2, &params(Profile::Lan, 8));
        let hello = Hello { nonce: 1, incarnation: Incarnation::default(), uptime_ms: 0, joined: false };
        let mut raw = RawHello::new(&hello);
        raw.as_mut_bytes()[8] = version;
        let answered = sum(&world, |counters| counters.hellos_answered);
        forge(&mut world, hosts[0], hosts[1], |writer| writer.push(Kind::Hello, &raw));
        world.run_for(Span::secs(1));
        assert_eq!(sum(&world, |counters| counters.hellos_answered), answered, "version {version}");
        let expected = Notice::OtherProtocol { at: world.addr(hosts[0]), version };
        assert!(world.notices(hosts[1]).any(|(_, notice)| notice == expected), "version {version}");
    }
}

#[test]
fn a_node_with_another_protocol_version_is_refused_with_a_notice() {
    for version in [1, 4, bruit::internals::wire::PROTOCOL + 1] {
        let (mut world, hosts) = joined(5, 2, &params(Profile::Lan, 8));
        let (at, boot): (SocketAddr, _) = (([10, 99, 99, 99], 77).into(), boot(&world, hosts[0]));
        let alive = claim(&world, hosts[0], Incarnation::new(1, 0), State::Alive, hosts[0]);
        let claim = bruit::internals::wire::Claim { subject: bruit::NodeId::from_name("other"), ..alive };
        let profile = WireProfile { claim, boot, addr: at, protocol: version, name: "other", zone: "", tags: &[] };
        forge(&mut world, hosts[0], hosts[1], |writer| profile.write(writer));
        world.run_for(Span::secs(1));
        assert!(world.all_see(2) && sum(&world, |counters| counters.members_refused) == 1, "version {version}");
        let expected = Notice::OtherProtocol { at, version };
        assert!(world.notices(hosts[1]).any(|(_, notice)| notice == expected), "version {version}");
    }
}
