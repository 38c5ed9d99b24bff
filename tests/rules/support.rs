//! Functions that several tests use: they count events on all nodes, and forge datagrams.

use bruit::internals::wire::{Claim, Kind, MIN_MAX_DATAGRAM, Profile as WireProfile, RawClaim, State, Writer};
use bruit::{BootId, Counters, Event, Incarnation, NodeId, Profile, Span};
use bruit_sim::{Build, Envelope, HostId, Spec, World};

use crate::common::clusters::start_all;
use crate::common::params::{params, sealed_if};

/// Starts a cluster of `n` nodes, whose names begin with `prefix`, and runs it for 5 s. The first is the seed.
pub fn named_cluster(world: &mut World, prefix: &str, n: usize, (has_folders, is_sealed): (bool, bool)) -> Vec<HostId> {
    let spec = |nth| Spec::new(&format!("{prefix}{nth}"), sealed_if(is_sealed, params(Profile::Lan, 16)));
    let hosts = start_all(world, Build::default().with_folder(has_folders), (0..n).map(spec));
    world.run_for(Span::secs(5));
    hosts
}

/// Runs until all other running nodes have the node of `subject` in the state `state`. Returns how long that took.
pub fn run_until_all_hold(world: &mut World, subject: HostId, state: State, within: Span) -> Span {
    let id = world.id(subject);
    world
        .run_until(within, |w| w.running().all(|(host, _)| host == subject || w.sees(host, id) == Some(state)))
        .unwrap_or_else(|| panic!("{} not {} everywhere within {within:?}", world.name(subject), state.name()))
}

/// Returns how many events with `counts(event) == true` all nodes together have reported.
pub fn events(world: &World, counts: impl Fn(&Event) -> bool) -> usize {
    world.hosts().map(|host| world.events(host).filter(|(_, event)| counts(event)).count()).sum()
}

pub fn failures(world: &World) -> usize {
    events(world, |e| matches!(e, Event::Failed(_)))
}

pub fn conflicts(world: &World) -> usize {
    events(world, |e| matches!(e, Event::NameConflict { .. }))
}

/// Returns the sum of a counter over all running nodes.
pub fn sum(world: &World, counter: impl Fn(&Counters) -> u64) -> u64 {
    world.running().map(|(_, node)| counter(node.counters())).sum()
}

/// Returns the boot id of the node that runs on a host.
pub fn boot(world: &World, host: HostId) -> BootId {
    world.node(host).expect("a running node").me().boot
}

/// Returns the incarnation that a node has given itself.
pub fn own_incarnation(world: &World, host: HostId) -> Incarnation {
    world.node(host).expect("a running node").me().incarnation
}

/// Returns a claim about the node of `subject`. It seems to come from `accuser`.
pub fn claim(world: &World, subject: HostId, incarnation: Incarnation, state: State, accuser: HostId) -> Claim {
    Claim {
        subject: world.id(subject),
        incarnation,
        state,
        accuser: world.id(accuser).tag(),
        boot: boot(world, subject).short(),
    }
}

/// Sends claims to `to` in a datagram that seems to come from the member `from`. A member with a bug could send such a
/// datagram.
pub fn send_claims(world: &mut World, from: HostId, to: HostId, claims: &[Claim]) {
    forge(world, from, to, |writer| claims.iter().all(|claim| writer.push(Kind::Claims, &RawClaim::new(claim))));
}

/// Sends a profile to `to` in a datagram that seems to come from the member `from`. The profile contains the given
/// claim. Its other fields are those of the running node.
pub fn send_profile(world: &mut World, from: HostId, to: HostId, claim: Claim) {
    let subject = world.hosts().find(|host| world.id(*host) == claim.subject).expect("a host of the subject");
    let (addr, boot, name) = (world.addr(subject), boot(world, subject), world.name(subject).to_owned());
    let profile =
        WireProfile { claim, boot, addr, protocol: bruit::internals::wire::PROTOCOL, name: &name, zone: "", tags: &[] };
    forge(world, from, to, |writer| profile.write(writer));
}

/// Sends the sections that `write` adds to `to`, in a datagram that seems to come from the member `from`.
pub fn forge(world: &mut World, from: HostId, to: HostId, write: impl FnOnce(&mut Writer<'_>) -> bool) {
    let [sender, receiver] = [from, to].map(|host| world.node(host).expect("a running node"));
    let envelope =
        Envelope { membership: sender.membership_fingerprint() as u32, ..Envelope::between(sender, receiver) };
    let bytes = envelope.write(MIN_MAX_DATAGRAM, |writer| assert!(write(writer), "more than one datagram holds"));
    world.inject(world.addr(from), to, &bytes);
}

/// Returns the member table of a node as sorted lines with the name, state, incarnation and address of each member.
pub fn table(world: &World, host: HostId) -> Vec<String> {
    let node = world.node(host).expect("a running node");
    let mut lines: Vec<String> =
        node.members().map(|m| format!("{} {} {} {}", m.name, m.state.name(), m.incarnation, m.addr)).collect();
    lines.sort();
    lines
}

/// Returns the incarnation of `member` that the node on `host` knows.
pub fn incarnation_at(world: &World, host: HostId, member: NodeId) -> Option<Incarnation> {
    world.node(host)?.member(member).map(|m| m.incarnation)
}
