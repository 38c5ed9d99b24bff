//! The properties that the checker verifies in every state.

use stateright::{Model, Property};

use crate::cluster::{Cluster, Design, Step};
use crate::records::Records;
use crate::replica::Replica;
use crate::set::Set;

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

/// The expected effect of an unset. Members never look at this.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Unset {
    /// The additions that counted at its member. It must remove them.
    seen: Set,
    /// The writes that had reached its member.
    reached: Set,
    /// The writes that had reached a member whose pledge its member had inherited. It may remove them too.
    heard_of: Set,
}

impl Unset {
    pub fn at(replica: &Replica, records: &Records) -> Self {
        Self { seen: replica.value(records), reached: replica.reached, heard_of: replica.heard_of - replica.reached }
    }
}

fn nothing_twice(_: &Design, Cluster { records, members, .. }: &Cluster) -> bool {
    members.iter().map(|member| &member.replica).all(|replica| {
        let in_accounts: u32 = replica.counting(records).iter().map(|entry| records.write(entry).account.len()).sum();
        replica.sum(records).len() + in_accounts == replica.value(records).len()
    })
}

fn nothing_lost(_: &Design, Cluster { records, members, unsets, is_told, .. }: &Cluster) -> bool {
    let removed = unsets.iter().flatten().fold(Set::EMPTY, |removed, unset| removed | unset.reached | unset.heard_of);
    let additions = |writes: Set| writes.filter(|write| unsets[usize::from(write)].is_none());
    let has_all = |replica: &Replica| additions(replica.reached - removed).is_within(replica.value(records));
    *is_told || members.iter().all(|member| has_all(&member.replica))
}

fn nothing_back(_: &Design, cluster: &Cluster) -> bool {
    let records = &cluster.records;
    let stays_removed = |replica: &Replica| {
        // A write that the unset had not seen keeps its writer's whole account.
        let removed = |seen: Set, reached: Set| seen - records.accounts(replica.reached - reached);
        let by_unsets = replica.reached.flat_map(|write| {
            cluster.unsets[usize::from(write)].map_or(Set::EMPTY, |unset| removed(unset.seen, unset.reached))
        });
        // After an accident, only a member that holds the unset can report it.
        let absent = if cluster.has_had_accident { Set::EMPTY } else { replica.seen_gone };
        let by_absence = absent.flat_map(|write| removed(records.write(write).account, records.write(write).versions));
        ((by_unsets | by_absence) & replica.value(records)).is_empty()
    };
    cluster.is_told || cluster.members.iter().all(|member| stays_removed(&member.replica))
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
