//! The network between the hosts. A test can set links for a pair of hosts, for a pair of zones or for all hosts. It
//! can also cut links in one direction, partition the network, and limit speeds and the size of packets.

use std::collections::{BTreeMap, BTreeSet};

use bruit::Instant;
use bruit::internals::Rng;

use super::cable::{Bottleneck, Cable};
use super::link::{Latency, Link, Passage};
use super::spec::HostId;

/// The size of the IPv4 and UDP headers of a datagram, in bytes. The length of a payload does not include them.
pub(super) const HEADER_BYTES: usize = 28;

/// The decision of the network on a datagram.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// The datagram is lost, because a cut or a partition separates the two hosts.
    Cut,
    /// The datagram is lost, because it is longer than the MTU.
    TooLong,
    /// The datagram has reached the link between the hosts. The link has decided whether, when and how often it
    /// arrives.
    Passed(Passage),
}

/// The network between the hosts. A change applies to datagrams that are sent afterwards; those under way still arrive.
///
/// A link that was set for a pair of hosts takes precedence over one for their zones, which takes precedence over the
/// link for all hosts.
#[derive(Debug, Default)]
pub struct Network {
    everywhere: Link,
    /// The links that were set for single pairs, by sender and receiver.
    between_hosts: BTreeMap<(HostId, HostId), Link>,
    /// The names of all zones. The other fields refer to a zone by its index in this list.
    zones: Vec<String>,
    /// The links that were set for pairs of zones, by the zones of sender and receiver.
    between_zones: BTreeMap<(u16, u16), Link>,
    /// The zone of each host, by host index.
    zone_of: Vec<u16>,
    /// The cables that all datagrams from one zone to another share, and those that lead to a host.
    trunks: BTreeMap<(u16, u16), Bottleneck>,
    downlinks: BTreeMap<HostId, Bottleneck>,
    cuts: BTreeSet<(HostId, HostId)>,
    /// The side of the partition on which each host is, by host index. Hosts that were not passed to
    /// [`Network::partition`] are on side 0. Empty if there is no partition.
    side: Vec<u16>,
    /// The length of the longest IP packet that passes, in bytes. `None` if all pass.
    mtu: Option<usize>,
    /// The seed from which one latency is drawn for each pair of hosts. `None` if a latency is drawn for each datagram.
    latency_seed: Option<u64>,
}

impl Network {
    /// Sets the link between all hosts. Removes the links that were set for single pairs and zones.
    pub fn set_all(&mut self, link: Link) {
        self.everywhere = link;
        self.between_hosts.clear();
        self.between_zones.clear();
    }

    /// Returns the link that applies to two hosts if none was set for them or for their zones.
    #[must_use]
    pub const fn everywhere(&self) -> Link {
        self.everywhere
    }

    /// Sets the link from one host to another. The opposite direction is a separate link.
    pub fn set_link(&mut self, from: HostId, to: HostId, link: Link) {
        self.between_hosts.insert((from, to), link);
    }

    /// Sets the link from every host of one zone to every host of another. If `from` and `to` are the same zone, this
    /// sets the link between its hosts. The opposite direction is a separate link. Zones are those of
    /// [`Spec::zone`](super::spec::Spec::zone).
    pub fn set_zones(&mut self, from: &str, to: &str, link: Link) {
        let key = (self.zone_or_add(from), self.zone_or_add(to));
        self.between_zones.insert(key, link);
    }

    /// Makes all datagrams from one zone to another share a cable. `None` removes the limit.
    pub fn set_trunk(&mut self, from: &str, to: &str, cable: Option<Cable>) {
        let key = (self.zone_or_add(from), self.zone_or_add(to));
        self.trunks.entry(key).or_default().cable = cable;
    }

    /// Makes a host receive through a cable. `None` removes the limit.
    pub fn set_downlink(&mut self, host: HostId, cable: Option<Cable>) {
        self.downlinks.entry(host).or_default().cable = cable;
    }

    /// Returns the time at which a packet of `len` bytes has passed the cables on its way, or `None` if a queue is full.
    pub(super) fn pass_cables(&mut self, from: HostId, to: HostId, at: Instant, len: usize) -> Option<Instant> {
        let zones = self.zone_of.get(from.index()).copied().zip(self.zone_of.get(to.index()).copied());
        let trunk = zones.and_then(|zones| self.trunks.get_mut(&zones));
        trunk.into_iter().chain(self.downlinks.get_mut(&to)).try_fold(at, |at, cable| cable.pass(at, len))
    }

    /// Cuts the link from one host to another. The opposite direction stays open.
    pub fn cut(&mut self, from: HostId, to: HostId) {
        self.cuts.insert((from, to));
    }

    /// Cuts the links between two hosts in both directions.
    pub fn cut_both(&mut self, a: HostId, b: HostId) {
        self.cut(a, b);
        self.cut(b, a);
    }

    /// Separates the hosts into sets that cannot reach each other. All hosts that are in none of these sets form one
    /// more set. Replaces any earlier partition.
    pub fn partition(&mut self, sets: &[&[HostId]]) {
        self.side.clear();
        for (side, host) in sets.iter().enumerate().flat_map(|(side, set)| set.iter().map(move |host| (side, host))) {
            if self.side.len() <= host.index() {
                self.side.resize(host.index() + 1, 0);
            }
            self.side[host.index()] = side as u16 + 1;
        }
    }

    /// Drops all datagrams whose IP packet is longer than `mtu` bytes. The sender is not informed. `None` lets all
    /// datagrams pass.
    pub const fn set_mtu(&mut self, mtu: Option<usize>) {
        self.mtu = mtu;
    }

    /// Gives all datagrams between two hosts the same latency, in both directions. If the latency of their link is
    /// random, it is drawn only once for each pair of hosts, from `seed`. Without this call, it is drawn for each
    /// datagram.
    pub const fn keep_latencies(&mut self, seed: u64) {
        self.latency_seed = Some(seed);
    }

    /// Removes all cuts and the partition. Loss, latency and the MTU stay as they are.
    pub fn heal(&mut self) {
        self.cuts.clear();
        self.side.clear();
    }

    /// Returns whether datagrams can pass from one host to another at present: neither a cut nor the partition
    /// separates them in this direction.
    #[must_use]
    pub fn connects(&self, from: HostId, to: HostId) -> bool {
        let side = |host: HostId| self.side.get(host.index()).copied().unwrap_or(0);
        side(from) == side(to) && !(self.has_cuts() && self.cuts.contains(&(from, to)))
    }

    /// Returns whether there is a cut or a partition.
    pub fn is_cut(&self) -> bool {
        self.has_cuts() || !self.side.is_empty()
    }

    pub(super) const fn has_mtu(&self) -> bool {
        self.mtu.is_some()
    }

    /// Returns how many of a thousand datagrams the worst link loses.
    pub fn worst_loss_permille(&self) -> u32 {
        let links = self.between_hosts.values().chain(self.between_zones.values());
        links.map(|link| link.loss_permille).fold(self.everywhere.loss_permille, u32::max)
    }

    fn has_cuts(&self) -> bool {
        !self.cuts.is_empty()
    }

    /// Sets the zone of a host.
    pub(super) fn place_in_zone(&mut self, host: HostId, zone: &str) {
        let zone = self.zone_or_add(zone);
        if self.zone_of.len() <= host.index() {
            self.zone_of.resize(host.index() + 1, 0);
        }
        self.zone_of[host.index()] = zone;
    }

    /// Returns the index of a zone in `zones`. Adds the zone if it is new.
    fn zone_or_add(&mut self, name: &str) -> u16 {
        let known = self.zones.iter().position(|zone| zone == name);
        let at = known.unwrap_or_else(|| {
            self.zones.push(name.to_owned());
            self.zones.len() - 1
        });
        u16::try_from(at).expect("fewer than 65,536 zones")
    }

    /// Returns the link from one host to another.
    fn link(&self, from: HostId, to: HostId) -> &Link {
        let by_host = || self.between_hosts.get(&(from, to));
        let by_zone = || self.between_zones.get(&(*self.zone_of.get(from.index())?, *self.zone_of.get(to.index())?));
        let specific = (!self.between_hosts.is_empty()).then(by_host).flatten();
        specific.or_else(|| (!self.between_zones.is_empty()).then(by_zone).flatten()).unwrap_or(&self.everywhere)
    }

    /// Returns `link`. If [`Network::keep_latencies`] was called, replaces a random latency by the constant one of
    /// these two hosts.
    fn kept(&self, from: HostId, to: HostId, link: &Link) -> Link {
        match (self.latency_seed, link.latency) {
            (None, _) | (_, Latency::Constant(_)) => *link,
            (Some(seed), random) => {
                let (low, high) = (from.min(to).index() as u64, from.max(to).index() as u64);
                let mut rng = Rng::from_seed(seed ^ low << 32 ^ high);
                Link { latency: Latency::Constant(random.draw(&mut rng)), ..*link }
            }
        }
    }

    /// Decides whether, when and how often a datagram of `len` bytes of payload arrives.
    pub(super) fn verdict(&self, from: HostId, to: HostId, len: usize, rng: &mut Rng) -> Verdict {
        if !self.connects(from, to) {
            Verdict::Cut
        } else if self.mtu.is_some_and(|mtu| len + HEADER_BYTES > mtu) {
            Verdict::TooLong
        } else {
            Verdict::Passed(self.kept(from, to, self.link(from, to)).pass(rng))
        }
    }
}

#[cfg(test)]
mod tests {
    use bruit::Span;

    use super::*;
    use crate::link::Latency;

    const A: HostId = HostId(0);
    const B: HostId = HostId(1);
    const C: HostId = HostId(2);

    #[test]
    fn cuts_are_directed_but_partitions_symmetric() {
        let mut network = Network::default();
        network.cut(A, B);
        assert!(!network.connects(A, B) && network.connects(B, A));
        network.heal();
        network.partition(&[&[A]]);
        assert!(!network.connects(A, B) && !network.connects(C, A) && network.connects(B, C));
        network.heal();
        assert!(network.connects(A, B));
    }

    #[test]
    fn specific_links_override_general_ones() {
        let takes = |millis| Link { latency: Latency::Constant(Span::millis(millis)), ..Link::default() };
        let mut network = Network::default();
        for (host, zone) in [(A, "east"), (B, "west"), (C, "west")] {
            network.place_in_zone(host, zone);
        }
        network.set_all(takes(1));
        network.set_zones("east", "west", takes(40));
        network.set_link(A, C, takes(7));
        let took = |from, to| match network.verdict(from, to, 100, &mut Rng::from_seed(1)) {
            Verdict::Passed(Passage::Once(span)) => span.as_millis(),
            other => unreachable!("{other:?}"),
        };
        assert_eq!([took(A, B), took(A, C), took(B, A), took(B, C)], [40, 7, 1, 1]);
    }

    #[test]
    fn kept_latencies_differ_between_links_only() {
        let mut network = Network::default();
        let latency = Latency::Uniform(Span::millis(10), Span::millis(50));
        network.set_all(Link { latency, ..Link::default() });
        network.keep_latencies(7);
        let mut rng = Rng::from_seed(1);
        let mut took = |from, to| match network.verdict(from, to, 100, &mut rng) {
            Verdict::Passed(Passage::Once(span)) => span,
            other => unreachable!("{other:?}"),
        };
        assert_eq!([took(A, B), took(A, B)], [took(B, A); 2]);
        assert_ne!(took(A, B), took(A, C));
    }

    #[test]
    fn datagrams_beyond_mtu_are_dropped() {
        let mut network = Network::default();
        network.set_mtu(Some(1_228));
        let mut rng = Rng::from_seed(1);
        assert_ne!(network.verdict(A, B, 1_200, &mut rng), Verdict::TooLong);
        assert_eq!(network.verdict(A, B, 1_201, &mut rng), Verdict::TooLong);
    }
}
