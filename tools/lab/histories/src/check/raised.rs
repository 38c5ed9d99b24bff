//! Checks that only a process itself raises its incarnation. The rule is broken if a member list contains a higher
//! incarnation than the process has taken.

use std::collections::BTreeMap;

use bruit::{BootId, Incarnation, MemberView};

/// The highest incarnation that each process has taken.
#[derive(Debug, Default)]
pub(super) struct Raised(BTreeMap<BootId, Incarnation>);

impl Raised {
    /// Notes a new process. Other members may list it with its first incarnation from now on. The process takes this
    /// incarnation only when it joins, but [`World::form`](bruit_sim::World::form) tells other nodes of this
    /// incarnation a moment earlier.
    pub fn started(&mut self, boot: BootId) {
        self.0.insert(boot, Incarnation::FIRST);
    }

    /// Notes a changed record in a node's member table. Returns an error message if it has a higher incarnation than
    /// the member has taken.
    pub fn changed(&mut self, member: &MemberView<'_>) -> Option<String> {
        let own = self.0.get_mut(&member.boot);
        if member.is_self {
            own.into_iter().for_each(|own| *own = (*own).max(member.incarnation));
            return None;
        }
        match own {
            None => Some(format!("holds {} with the boot id {}, which no process has had", member.name, member.boot)),
            Some(own) if member.incarnation > *own => {
                Some(format!("holds {} at {}, but the member has only taken {own}", member.name, member.incarnation))
            }
            Some(_) => None,
        }
    }
}
