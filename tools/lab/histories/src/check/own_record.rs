//! Checks that a node's record of itself changes only if the node itself changes it (rule R4 in `CONTRIBUTING.md`). If
//! another member claims something false about the node, the node refutes the claim with a higher incarnation.

use core::net::SocketAddr;
use std::collections::BTreeMap;

use bruit::{BootId, Incarnation, MemberView, NodeId, Phase};
use bruit_sim::HostId;

/// The record that each node must have of itself, by host.
#[derive(Debug, Default)]
pub(super) struct OwnRecord(BTreeMap<HostId, Own>);

#[derive(Debug)]
struct Own {
    id: NodeId,
    boot: BootId,
    addr: SocketAddr,
    name: String,
    zone: String,
    tags: Vec<u8>,
    /// The last incarnation of the node that the check has seen. The default value while the node is not a member.
    incarnation: Incarnation,
}

impl Own {
    /// Returns whether a node's record of itself agrees with this one. The incarnation may differ.
    fn matches(&self, me: &MemberView<'_>) -> bool {
        (self.id, self.boot, self.addr) == (me.id, me.boot, me.addr)
            && (&*self.name, &*self.zone, &*self.tags) == (me.name, me.zone, me.raw_tags)
    }
}

impl OwnRecord {
    /// Notes the record that a new node has of itself.
    pub fn started(&mut self, host: HostId, me: &MemberView<'_>) {
        let own = Own {
            id: me.id,
            boot: me.boot,
            addr: me.addr,
            name: me.name.to_owned(),
            zone: me.zone.to_owned(),
            tags: me.raw_tags.to_vec(),
            incarnation: Incarnation::default(),
        };
        self.0.insert(host, own);
    }

    /// Notes that the test has given a node another address or other tags. The address and the tags in a node's record
    /// of itself may change only in this way.
    pub fn profile_changed(&mut self, host: HostId, me: &MemberView<'_>) {
        if let Some(own) = self.0.get_mut(&host) {
            own.addr = me.addr;
            own.tags = me.raw_tags.to_vec();
        }
    }

    /// Returns an error message if a node's record of itself has changed in a way that is not allowed.
    pub fn stepped(&mut self, host: HostId, me: &MemberView<'_>, phase: Phase) -> Option<String> {
        let own = self.0.get_mut(&host)?;
        if !own.matches(me) {
            return Some(format!("has a changed record of itself: {} {} at {}", me.name, me.boot, me.addr));
        }
        let is_member = match phase {
            Phase::Joined | Phase::Leaving => true,
            // A node that gives up its name has no incarnation until it joins again.
            Phase::Idle | Phase::Joining | Phase::Left => false,
        };
        let before =
            core::mem::replace(&mut own.incarnation, if is_member { me.incarnation } else { Incarnation::default() });
        if !is_member {
            return None;
        }
        if me.incarnation < before || me.incarnation == Incarnation::default() {
            return Some(format!("lowered its incarnation from {before} to {}", me.incarnation));
        }
        let up = phase == Phase::Joined;
        (me.state.is_up() != up)
            .then(|| format!("is {}, but its record of itself says {}", phase.name(), me.state.name()))
    }
}
