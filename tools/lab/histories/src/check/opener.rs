//! Decrypts sealed datagrams, so that the checks see their sections like those of unsealed ones.

use core::ops::RangeInclusive;
use std::collections::{BTreeMap, BTreeSet};

use bruit::internals::wire::{Binding, Header, MAX_MAX_DATAGRAM};
use bruit::internals::{LOOPS_MAX, NodeHooks, parse_datagram};
use bruit::seal::{Key, Sealing};
use bruit::{BootId, ClusterKey, Node, NodeId};
use bruit_sim::passing::{body_of, is_sealed};

/// Everything that the processes of a world have known in order to seal and to open datagrams.
#[derive(Debug, Default)]
pub(super) struct Opener {
    keys: Vec<Key>,
    clusters: Vec<ClusterKey>,
    /// The boot ids, by the node id and the boot tag with which a header names its sender.
    senders: BTreeMap<(NodeId, u32), BootId>,
    /// The upper half of the packet counter with which each process began, by its boot id.
    first_highs: BTreeMap<u64, u32>,
    /// The boot ids, each after the short form with which a header names its receiver.
    receivers: BTreeSet<(u16, u64)>,
}

impl Opener {
    /// Notes the boot id of a node, and its present keys and cluster.
    pub fn learn(&mut self, node: &Node) {
        let me = node.me();
        self.senders.insert((me.id, me.boot.tag()), me.boot);
        self.first_highs.entry(me.boot.as_u64()).or_insert(node.counter_high());
        self.receivers.insert((me.boot.short(), me.boot.as_u64()));
        if !self.clusters.contains(&node.cluster()) {
            self.clusters.push(node.cluster());
        }
        let Some(ring) = node.sealing().map(Sealing::keys) else { return };
        for key in ring.ids().filter_map(|id| ring.get(id)) {
            if !self.keys.contains(key) {
                self.keys.push(key.clone());
            }
        }
    }

    /// Returns the boot id of the process that a header names as its sender.
    pub fn sender(&self, header: &Header) -> Option<BootId> {
        header.introduced_boot().or_else(|| self.senders.get(&(header.sender, header.boot_tag)).copied())
    }

    /// Returns the values that the upper half of a header's counter may have. No process sends 2^32 datagrams in a simulation.
    pub fn counter_highs(&self, header: &Header, sender: BootId) -> RangeInclusive<u32> {
        let first = self.first_highs.get(&sender.as_u64()).copied().unwrap_or(0);
        header.intro.map_or(first..=first + 1, |(_, high)| high..=high)
    }

    /// Returns the bytes of the sections of a datagram. Those of a sealed one are decrypted into `room`. Returns `None`
    /// if no process of the world has sealed it for another one.
    pub fn body<'a>(&self, bytes: &'a [u8], room: &'a mut Vec<u8>) -> Option<&'a [u8]> {
        if !is_sealed(bytes) {
            return Some(body_of(bytes));
        }
        room.resize(MAX_MAX_DATAGRAM.max(bytes.len()), 0);
        let datagram = parse_datagram(bytes, LOOPS_MAX).ok()?;
        let header = datagram.header;
        let sender = self.sender(&header)?;
        let named = header.receiver.into_iter().flat_map(|short| self.receivers.range((short, 0)..=(short, u64::MAX)));
        let receivers = named.map(|(_, boot)| Some(BootId::from_u64(*boot)));
        let with_highs = |receiver| self.counter_highs(&header, sender).map(move |high| (receiver, high));
        for (receiver, counter_high) in receivers.chain(header.receiver.is_none().then_some(None)).flat_map(with_highs)
        {
            for cluster in self.clusters.iter().filter(|cluster| cluster.tag() == header.cluster) {
                let binding = Binding { cluster: *cluster, sender, receiver, counter_high };
                let mut keys = self.keys.iter().filter(|key| Some(key.id()) == datagram.sealed_by());
                if let Some(len) = keys.find_map(|key| datagram.unseal(&binding, key, room).map(<[u8]>::len)) {
                    return Some(&room[..len]);
                }
            }
        }
        None
    }
}
