//! Members that exist only as the datagrams that they send, since ten thousand real nodes would not fit into memory.
//! They answer pings, pass on updates when a history says so, and always seem to have the same data as the receiver.

use std::net::SocketAddr;

use bruit::internals::Rng;
use bruit::internals::wire::{
    Binding, Claim, Datagram, Kind, MIN_MAX_DATAGRAM, Profile, RawAck, RawClaim, Section, State, Writer,
};
use bruit::{BootId, ClusterKey, Incarnation, Node, NodeId};
use bruit_sim::{Envelope, Sender};

pub const LABEL: &str = "long";
/// The zones of the puppets, in turn.
pub const ZONES: [&str; 4] = ["a", "b", "c", "d"];

pub fn addr_of(number: usize) -> SocketAddr {
    SocketAddr::from(([10, 0, (number >> 8) as u8, number as u8], 4100))
}

pub fn number_of(addr: SocketAddr) -> usize {
    let SocketAddr::V4(addr) = addr else { unreachable!("all nodes have IPv4 addresses") };
    addr.ip().to_bits() as usize & 0xffff
}

/// A member without a node.
#[derive(Clone)]
pub struct Puppet {
    number: usize,
    name: String,
    boot: BootId,
    counter: u64,
    pub incarnation: Incarnation,
    pub state: State,
    pub is_silent: bool,
}

impl Puppet {
    pub fn new(number: usize) -> Self {
        let (name, boot) = (format!("n{number}"), BootId::from_u64(Rng::from_seed(number as u64).next_u64()));
        let (incarnation, state) = (Incarnation::FIRST, State::Alive);
        Self { number, name, boot, counter: 0, incarnation, state, is_silent: false }
    }

    pub fn zone(&self) -> &'static str {
        ZONES[self.number % ZONES.len()]
    }

    /// Returns the first entry of a log in which this puppet writes shared keys.
    pub fn log_header(&self) -> Vec<u8> {
        let [id, boot] = [NodeId::from_name(&self.name).as_u64(), self.boot.as_u64()].map(u64::to_le_bytes);
        [&id[..], &boot, &self.incarnation.generation().to_le_bytes()].concat()
    }

    fn claim(&self) -> Claim {
        let accuser =
            if matches!(self.state, State::Suspect | State::Dead) { NodeId::from_name("n4").tag() } else { 0 };
        let (subject, boot) = (NodeId::from_name(&self.name), self.boot.short());
        Claim { subject, incarnation: self.incarnation, state: self.state, accuser, boot }
    }

    /// Writes the claim about this puppet. Returns whether there was room.
    pub fn write_claim(&self, writer: &mut Writer<'_>) -> bool {
        writer.push(Kind::Claims, &RawClaim::new(&self.claim()))
    }

    /// Writes the profile of this puppet. Returns whether there was room.
    pub fn write_profile(&self, writer: &mut Writer<'_>) -> bool {
        let (claim, addr, protocol) = (self.claim(), addr_of(self.number), bruit::internals::wire::PROTOCOL);
        let tags = if self.number.is_power_of_two() { b"\x04role\x06sparse" } else { b"\x04role\x06worker" };
        let (name, zone) = (&self.name, self.zone());
        Profile { claim, boot: self.boot, addr, protocol, name, zone, tags }.write(writer)
    }

    /// Returns a datagram of this puppet to a node. It begins with the puppet's profile.
    pub fn datagram(&mut self, to: &Node, fill: impl FnOnce(&mut Writer<'_>)) -> Vec<u8> {
        self.counter += 1;
        let from = Sender { id: NodeId::from_name(&self.name), boot: self.boot, addr: addr_of(self.number) };
        let envelope = Envelope::new(to.cluster(), from, to.me().boot).with_fingerprints_of(to);
        Envelope { introduces: true, counter: self.counter, ..envelope }.write(MIN_MAX_DATAGRAM, |writer| {
            assert!(self.write_profile(writer));
            fill(writer);
        })
    }

    /// Returns the ack, if the datagram of a node has a ping.
    pub fn answer(&mut self, from: &Node, bytes: &[u8]) -> Option<Vec<u8>> {
        if self.is_silent {
            return None;
        }
        let datagram = Datagram::parse(bytes).expect("a node writes whole headers");
        let (cluster, receiver) = (ClusterKey::from_label(LABEL), datagram.header.receiver.map(|_| self.boot));
        let sections = datagram.open(&Binding { cluster, sender: from.me().boot, receiver, counter_high: 0 }).ok()?;
        let nonce =
            sections.into_iter().find_map(|it| if let Section::Ping(ping) = it { Some(ping.nonce) } else { None })?;
        Some(self.datagram(from, |writer| assert!(writer.push(Kind::Ack, &RawAck { nonce }))))
    }
}
