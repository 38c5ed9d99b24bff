//! Checks that a node never replaces its record of a member by an older one. As long as a member stays in the node's
//! table, each new record of it must take precedence over the previous one, as [`supersedes`] defines.

use std::collections::BTreeMap;

use bruit::internals::supersedes;
use bruit::wire::State;
use bruit::{Incarnation, MemberView, NodeId};
use bruit_sim::HostId;

/// The last record that the check saw in each slot of each node's member table.
#[derive(Debug, Default)]
pub(super) struct Precedence(BTreeMap<(HostId, u32), (NodeId, State, Incarnation)>);

impl Precedence {
    /// Forgets the member table of a host, because a new process begins with an empty one.
    pub fn started(&mut self, host: HostId) {
        self.0.retain(|(of, _), _| *of != host);
    }

    /// Notes that a node has forgotten a member. It may add the member again within the same step, at the same slot.
    pub fn forgotten(&mut self, host: HostId, member: NodeId) {
        let mut slots = self.0.range((host, 0)..=(host, u32::MAX));
        if let Some(key) = slots.find(|(_, (id, ..))| *id == member).map(|(key, _)| *key) {
            self.0.remove(&key);
        }
    }

    /// Notes a changed record in a node's member table. Returns an error message if it does not supersede the last
    /// record in the same slot. The check does not need to see all records in between, because `supersedes` is
    /// transitive.
    pub fn changed(&mut self, host: HostId, slot: u32, member: Option<&MemberView<'_>>) -> Option<String> {
        // The node's record of itself follows other rules. For example, its incarnation is reset when the node gives up
        // its name.
        let Some(member) = member.filter(|member| !member.is_self) else {
            self.0.remove(&(host, slot));
            return None;
        };
        let new = (member.state, member.incarnation);
        let (id, state, incarnation) = self.0.insert((host, slot), (member.id, new.0, new.1))?;
        let old = (state, incarnation);
        let is_older = id == member.id && new != old && !supersedes(new, old);
        is_older.then(|| format!("replaced {} {} {} by {} {}", member.name, old.0.name(), old.1, new.0.name(), new.1))
    }
}
