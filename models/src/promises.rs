//! The properties that the checker verifies in every state.

use stateright::{Model, Property};

use crate::cluster::{Cluster, Design, Step};
use crate::records::{Set, Value};
use crate::replica::Replica;

/// A guarantee that the design gives to users.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Promise {
    /// No addition counts twice, whatever happens.
    NothingTwice,
    /// An addition that has reached a member counts there, unless it was unset or somebody is told.
    NothingLost,
    /// An addition does not count at a member that an unset of it has reached, unless somebody is told.
    NothingBack,
    /// Nobody is told of a dropped write, unless there was an [accident](crate::Bounds::has_accidents).
    NoNeedlessNotice,
}

impl Promise {
    /// Returns the name under which the checker reports a violation.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::NothingTwice => "nothing counts twice",
            Self::NothingLost => "nothing is lost untold",
            Self::NothingBack => "nothing comes back untold",
            Self::NoNeedlessNotice => "no needless notice",
        }
    }
}

fn at_all_members(design: &Design, cluster: &Cluster, holds: impl Fn(&Replica, Value) -> bool) -> bool {
    let replicas = cluster.members.iter().map(|member| &member.replica);
    replicas.into_iter().all(|replica| holds(replica, replica.value(design.rules, &cluster.records)))
}

/// Returns the additions that the unsets among these writes had seen.
fn removed_by(cluster: &Cluster, writes: Set) -> Set {
    cluster.records.unsets(writes).fold(Set::EMPTY, |removed, unset| removed | unset.seen)
}

fn nothing_twice(design: &Design, cluster: &Cluster) -> bool {
    at_all_members(design, cluster, |_, value| value.total() == value.all().len())
}

fn nothing_lost(design: &Design, cluster: &Cluster) -> bool {
    let removed = removed_by(cluster, cluster.records.all_writes());
    let lost = |replica: &Replica, value: Value| cluster.records.additions(replica.reached) - removed - value.all();
    cluster.is_told || at_all_members(design, cluster, |replica, value| lost(replica, value).is_empty())
}

fn nothing_back(design: &Design, cluster: &Cluster) -> bool {
    let back = |replica: &Replica, value: Value| removed_by(cluster, replica.reached) & value.all();
    cluster.is_told || at_all_members(design, cluster, |replica, value| back(replica, value).is_empty())
}

impl Model for Design {
    type State = Cluster;
    type Action = Step;

    fn init_states(&self) -> Vec<Cluster> {
        vec![self.start()]
    }

    fn actions(&self, cluster: &Cluster, steps: &mut Vec<Step>) {
        self.list_steps(cluster, steps);
    }

    fn next_state(&self, cluster: &Cluster, step: Step) -> Option<Cluster> {
        Some(self.after(cluster, step))
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(Promise::NothingTwice.name(), nothing_twice),
            Property::always(Promise::NothingLost.name(), nothing_lost),
            Property::always(Promise::NothingBack.name(), nothing_back),
            Property::always(Promise::NoNeedlessNotice.name(), |_, cluster: &Cluster| {
                !cluster.is_told || cluster.has_had_accident
            }),
        ]
    }
}
