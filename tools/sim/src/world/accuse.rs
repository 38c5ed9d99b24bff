//! Makes an update spread at a moment that the test chooses.
//!
//! For this, a member receives a forged datagram. The datagram seems to come from another member, and claims that the
//! receiver is suspect. The receiver refutes the suspicion with its next incarnation. This refutation is the update
//! that spreads to all members.

use bruit::internals::wire::{Claim, Kind, MIN_MAX_DATAGRAM, RawClaim, State};
use bruit::{Incarnation, Phase};

use super::World;
use crate::{Envelope, HostId, Observer};

impl<O: Observer> World<O> {
    /// Sends `subject` a forged datagram in which `accuser` claims to suspect it. Returns the incarnation with which
    /// the subject will refute. Does nothing and returns `None` if one of the two is not a member, or if no higher
    /// incarnation is left.
    pub fn accuse(&mut self, accuser: HostId, subject: HostId) -> Option<Incarnation> {
        let joined = |host| self.node(host).filter(|node| node.phase() == Phase::Joined);
        let envelope = Envelope { counter: 1, ..Envelope::between(joined(accuser)?, joined(subject)?) };
        let me = joined(subject)?.me();
        let refutation = me.incarnation.above()?;
        let claim = Claim {
            subject: me.id,
            incarnation: me.incarnation,
            state: State::Suspect,
            accuser: envelope.from.id.tag(),
            boot: me.boot.short(),
        };
        let bytes = envelope.write(MIN_MAX_DATAGRAM, |writer| {
            assert!(writer.push(Kind::Claims, &RawClaim::new(&claim)), "one claim fits");
        });
        self.inject(envelope.from.addr, subject, &bytes);
        Some(refutation)
    }
}
