//! Forges unsealed datagrams that seem to come from a node: puts a header and a checksum around some sections.

use core::net::SocketAddr;

use bruit::internals::wire::{Binding, Header, Writer};
use bruit::{BootId, ClusterKey, Node, NodeId};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::passing::CHECKSUM_BYTES;

/// The process from which a forged datagram seems to come.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Sender {
    /// The id of its name.
    pub id: NodeId,
    /// Its boot id.
    pub boot: BootId,
    /// The address from which it sends.
    pub addr: SocketAddr,
}

impl Sender {
    /// Returns the process of a real node.
    #[must_use]
    pub fn of(node: &Node) -> Self {
        let me = node.me();
        Self { id: me.id, boot: me.boot, addr: me.addr }
    }
}

/// A part of a datagram that can write itself.
pub trait Writable {
    /// Adds this part to a datagram. Returns `false`, and writes nothing, if it does not fit.
    fn push(&self, writer: &mut Writer<'_>) -> bool;
}

/// The data of a datagram's header and checksum: everything apart from its sections.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Envelope {
    /// The cluster of the sender.
    pub cluster: ClusterKey,
    /// The sender.
    pub from: Sender,
    /// The boot id of the receiver, if the datagram is bound to one.
    pub to: Option<BootId>,
    /// Whether the header has the sender's whole boot id, and not only its low half.
    pub introduces: bool,
    /// The packet counter.
    pub counter: u64,
    /// The fingerprint of the sender's member table.
    pub membership: u32,
    /// The fingerprint of the sender's rumors. The header contains 16 bits of it.
    pub rumors: u64,
    /// The fingerprint of the sender's replicated state. The header contains 16 bits of it.
    pub state: u64,
}

impl Envelope {
    /// Returns the envelope of the first datagram to the process `to`, without an introduction and with empty fingerprints.
    #[must_use]
    pub const fn new(cluster: ClusterKey, from: Sender, to: BootId) -> Self {
        Self { cluster, from, to: Some(to), introduces: false, counter: 1, membership: 0, rumors: 0, state: 0 }
    }

    /// Does the same as [`Envelope::new`] for two real nodes. The packet counter is that of the sender's last datagram.
    #[must_use]
    pub fn between(from: &Node, to: &Node) -> Self {
        Self { counter: from.counters().datagrams_sent, ..Self::new(from.cluster(), Sender::of(from), to.me().boot) }
    }

    /// Returns the same envelope with the fingerprints of a node.
    #[must_use]
    pub fn with_fingerprints_of(self, node: &Node) -> Self {
        let membership = node.membership_fingerprint() as u32;
        Self { membership, rumors: node.rumor_root(), state: node.state_root(), ..self }
    }

    /// Returns the header of the datagram.
    #[must_use]
    pub fn header(&self) -> Header {
        Header {
            cluster: self.cluster.tag(),
            sender: self.from.id,
            boot_tag: self.from.boot.tag(),
            intro: self.introduces.then(|| (self.from.boot.high(), (self.counter >> 32) as u32)),
            receiver: self.to.map(BootId::short),
            counter: self.counter as u32,
            membership: self.membership,
            rumors: Header::part(self.rumors, self.counter as u32),
            state: Header::part(self.state, self.counter as u32),
        }
    }

    /// Returns the values that the checksum covers in addition to the bytes.
    #[must_use]
    pub const fn binding(&self) -> Binding {
        let counter_high = (self.counter >> 32) as u32;
        Binding { cluster: self.cluster, sender: self.from.boot, receiver: self.to, counter_high }
    }

    /// Returns a datagram of at most `max` bytes, with the sections that `fill` writes.
    ///
    /// # Panics
    /// If `max` is below the least limit on datagrams.
    pub fn write(&self, max: usize, fill: impl FnOnce(&mut Writer<'_>)) -> Vec<u8> {
        let mut bytes = vec![0; max];
        let mut writer = Writer::new(&mut bytes, max, &self.header()).expect("room for the smallest datagram");
        fill(&mut writer);
        let len = writer.finish(&self.binding());
        bytes.truncate(len);
        bytes
    }

    /// Writes a datagram with as many of the records as fit. Returns the datagram and the number of these records.
    pub fn seal(&self, records: &[impl Writable], max: usize) -> (Vec<u8>, usize) {
        let mut fitting = 0;
        let bytes = self.write(max, |writer| fitting = records.iter().take_while(|record| record.push(writer)).count());
        (bytes, fitting)
    }

    /// Adds the bytes of further sections to a datagram, even invalid ones.
    pub fn append(&self, datagram: &mut Vec<u8>, sections: &[u8]) {
        let end = datagram.len() - CHECKSUM_BYTES;
        datagram.splice(end..end, sections.iter().copied());
        self.reseal(datagram);
    }

    /// Gives an altered datagram a valid checksum, so that it reaches the checks that follow the checksum.
    ///
    /// # Panics
    /// If the datagram is shorter than a checksum.
    pub fn reseal(&self, datagram: &mut [u8]) {
        let (covered, check) = datagram.split_last_chunk_mut::<CHECKSUM_BYTES>().expect("room for a checksum");
        *check = xxh3_64_with_seed(covered, self.binding().seed()).to_le_bytes();
    }
}
