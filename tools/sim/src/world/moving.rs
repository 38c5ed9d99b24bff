//! Methods of a [`World`] that change the addresses of hosts, and the profiles of nodes. A process can continue at
//! another address, a host can receive the datagrams for a further address, and a node can advertise another address or
//! other tags.

use core::net::SocketAddr;

use bruit::internals::VotersError;
use bruit::{ClusterKey, ConfigError, Input, Instant, Notice, Span, TagsError, Voters};

use super::World;
use crate::addresses::AddressOwner;
use crate::{Death, HostId, Observer};

impl<O: Observer> World<O> {
    /// Gives a host another address, as a new DHCP lease does. Its process continues and is not informed of the change.
    /// Datagrams to the old address get no reply.
    ///
    /// # Panics
    /// If another process already listens at `addr`.
    pub fn move_to(&mut self, host: HostId, addr: SocketAddr) {
        let taken = self.addresses.get(&addr).is_some_and(|owner| owner.death.is_none());
        assert!(!taken, "seed {}: another process already listens at {addr}", self.seed());
        let old = core::mem::replace(&mut self.hosts[host.index()].addr, addr);
        self.addresses.insert(old, AddressOwner { host, death: Some(Death::Silent) });
        self.addresses.insert(addr, AddressOwner { host, death: None });
    }

    /// Delivers datagrams for `addr` to `host` from now on, as a load balancer or a router with port forwarding does.
    /// The host keeps its own address too.
    pub fn translate(&mut self, addr: SocketAddr, host: HostId) {
        self.addresses.insert(addr, AddressOwner { host, death: None });
    }

    /// Makes a node advertise another address; see [`Node::set_addr`](bruit::Node::set_addr).
    ///
    /// # Errors
    /// If `addr` is an address to which no node can send datagrams.
    ///
    /// # Panics
    /// If the process is down.
    pub fn set_addr(&mut self, host: HostId, addr: SocketAddr) -> Result<(), ConfigError> {
        let local = self.hosts[host.index()].clock_time(self.now());
        let node = self.hosts[host.index()].node.as_mut().expect("the process is not down");
        node.set_addr(local, addr)?;
        self.announce_profile(host);
        Ok(())
    }

    /// Replaces the tags of a node; see [`Node::set_tags`](bruit::Node::set_tags).
    ///
    /// # Errors
    /// If the node refuses the tags.
    ///
    /// # Panics
    /// If the process is down.
    pub fn set_tags(&mut self, host: HostId, tags: &[(&str, &str)]) -> Result<(), TagsError> {
        let local = self.hosts[host.index()].clock_time(self.now());
        let node = self.hosts[host.index()].node.as_mut().expect("the process is not down");
        node.set_tags(local, tags.iter().copied())?;
        self.announce_profile(host);
        Ok(())
    }

    /// Changes the labels of a node; see [`Node::set_cluster`](bruit::Node::set_cluster). The host keeps `label` when it
    /// restarts.
    ///
    /// # Panics
    /// If the process is down.
    pub fn set_cluster(&mut self, host: HostId, label: &str, also_accepted: Option<&str>) {
        let local = self.hosts[host.index()].clock_time(self.now());
        label.clone_into(&mut self.hosts[host.index()].spec.cluster);
        let node = self.hosts[host.index()].node.as_mut().expect("the process is not down");
        node.set_cluster(local, ClusterKey::from_label(label), also_accepted.map(ClusterKey::from_label));
        self.observer.rekeyed(host, node);
        self.erased().drive(host, Input::Tick).expect("a tick is never refused");
    }

    /// Makes a node begin to hand its keys over; see [`Node::hand_over`](bruit::Node::hand_over).
    ///
    /// # Panics
    /// If the process is down.
    pub fn hand_over(&mut self, host: HostId, within: Span) {
        let local = self.hosts[host.index()].clock_time(self.now());
        self.hosts[host.index()].node.as_mut().expect("the process is not down").hand_over(local, within);
        self.erased().drive(host, Input::Tick).expect("a tick is never refused");
    }

    /// Declares other voters at a running node; see [`Node::set_voters`](bruit::Node::set_voters). After a restart, the
    /// node has those of its spec again.
    ///
    /// # Errors
    /// If the node refuses the voters.
    ///
    /// # Panics
    /// If the process is down.
    pub fn set_voters(&mut self, host: HostId, voters: &Voters) -> Result<(), VotersError> {
        let local = self.hosts[host.index()].clock_time(self.now());
        self.hosts[host.index()].node.as_mut().expect("the process is not down").set_voters(local, voters)?;
        self.erased().drive(host, Input::Tick).expect("a tick is never refused");
        Ok(())
    }

    /// Tells the observer that a node's profile has changed, and lets the node announce the change.
    fn announce_profile(&mut self, host: HostId) {
        if let Some(node) = &self.hosts[host.index()].node {
            self.observer.profile_changed(self.now, host, node);
        }
        self.erased().drive(host, Input::Tick).expect("a tick is never refused");
    }

    /// Returns the notices that a host's node has reported, oldest first. A notice is a condition that an operator
    /// should know about. Only the first [`Bounds::events`](super::Bounds::events) are kept.
    pub fn notices(&self, host: HostId) -> impl Iterator<Item = (Instant, Notice)> + '_ {
        self.hosts[host.index()].notices.iter().copied()
    }
}
