//! Makes an update spread at a moment that the test chooses.
//!
//! For this, a member receives a forged datagram. The datagram seems to come from another member, and claims that the
//! receiver is suspect. The receiver refutes the suspicion with its next incarnation. This refutation is the update
//! that spreads to all members.

use bruit::internals::wire::{Binding, Claim, Header, Kind, MIN_MAX_DATAGRAM, RawClaim, State, Writer};
use bruit::{ClusterKey, Incarnation, Phase};

use super::World;
use crate::{HostId, Observer};

impl<O: Observer> World<O> {
    /// Sends `subject` a forged datagram in which `accuser` claims to suspect it. Returns the incarnation with which
    /// the subject will refute. Does nothing and returns `None` if one of the two is not a member, or if no higher
    /// incarnation is left.
    pub fn accuse(&mut self, accuser: HostId, subject: HostId) -> Option<Incarnation> {
        let cluster = ClusterKey::from_label(&self.hosts[accuser.index()].spec.cluster);
        let joined = |host| self.node(host).filter(|node| node.phase() == Phase::Joined);
        let (accuser, me) = (joined(accuser)?.me(), joined(subject)?.me());
        let refutation = me.incarnation.above()?;
        let claim = Claim {
            subject: me.id,
            incarnation: me.incarnation,
            state: State::Suspect,
            accuser: accuser.id.tag(),
            boot: me.boot.short(),
        };
        let header = Header {
            cluster: cluster.tag(),
            sender: accuser.id,
            boot_tag: accuser.boot.tag(),
            intro: None,
            receiver: Some(me.boot.short()),
            counter: 1,
            membership: 0,
            rumors: 0,
            state: 0,
        };
        let binding = Binding { cluster, sender: accuser.boot, receiver: Some(me.boot), counter_high: 0 };
        let (from, mut buf) = (accuser.addr, [0; MIN_MAX_DATAGRAM]);
        let mut writer = Writer::new(&mut buf, MIN_MAX_DATAGRAM, &header)?;
        assert!(writer.push(Kind::Claims, &RawClaim::new(&claim)), "one claim fits");
        let len = writer.finish(&binding);
        self.inject(from, subject, &buf[..len]);
        Some(refutation)
    }
}
