//! Writes datagrams for tests that seem to come from a certain node: adds a header and a checksum to given records.

use bruit::internals::wire::{Binding, Header, Writer};
use bruit::{BootId, ClusterKey};

use super::cast::{Actor, LABEL};
use super::record::Record;

/// The data of a datagram's header and checksum: everything apart from its records.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Envelope {
    pub from: Actor,
    pub to: Option<BootId>,
    pub introduces: bool,
    pub counter: u64,
    pub membership: u32,
    /// The fingerprint of the sender's replicated state. The header contains 16 bits of it.
    pub state: u64,
}

impl Envelope {
    pub fn header(&self) -> Header {
        Header {
            cluster: ClusterKey::from_label(LABEL).tag(),
            sender: self.from.id(),
            boot_tag: self.from.boot.tag(),
            intro: self.introduces.then(|| (self.from.boot.high(), (self.counter >> 32) as u32)),
            receiver: self.to.map(BootId::short),
            counter: self.counter as u32,
            membership: self.membership,
            rumors: 0,
            state: Header::part(self.state, self.counter as u32),
        }
    }

    pub fn binding(&self) -> Binding {
        Binding {
            cluster: ClusterKey::from_label(LABEL),
            sender: self.from.boot,
            receiver: self.to,
            counter_high: (self.counter >> 32) as u32,
        }
    }

    /// Writes a datagram with as many of the records as fit. Returns the datagram and the number of these records.
    pub fn seal(&self, records: &[Record], max: usize) -> (Vec<u8>, usize) {
        let mut bytes = vec![0; max];
        let mut writer = Writer::new(&mut bytes, max, &self.header()).expect("room for the smallest datagram");
        let fitting = records.iter().take_while(|record| record.push(&mut writer)).count();
        let len = writer.finish(&self.binding());
        bytes.truncate(len);
        (bytes, fitting)
    }
}
