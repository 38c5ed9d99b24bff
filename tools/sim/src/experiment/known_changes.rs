//! Measures how long it takes until the nodes know that another node has joined or left.
//!
//! The nodes that must learn of such a change are its *audience*. These are nodes that were present when it happened.
//! Nodes that join later fetch the whole member list anyway. If a node of the audience leaves, the experiment no longer
//! waits until this node knows the change. If too many nodes of the audience leave before they know the change, the
//! change never counts as known.

use std::collections::{BTreeMap, BTreeSet};

use bruit::{BootId, Event, Instant};

use super::millis;
use crate::{HostId, Observer};

/// A join or departure never counts as known if more than 1/`LEFT_UNINFORMED_ONE_IN` of the nodes that must learn of it
/// leave the cluster without knowing of it.
const LEFT_UNINFORMED_ONE_IN: usize = 10;

/// A join or a departure, and the nodes that must learn of it.
#[derive(Clone, Debug)]
pub(super) struct SpreadingChange {
    /// The time of the join or departure.
    since: Instant,
    /// The number of nodes that must learn of the join or departure. Nodes that have left since then are included.
    audience: usize,
    /// The nodes that still have to learn of the join or departure.
    missing: BTreeSet<HostId>,
    /// The number of nodes that have left without learning of the join or departure.
    left_uninformed: usize,
    /// The time at which 99 % of the nodes that must learn of the join or departure knew of it.
    known_at: Option<Instant>,
}

/// An observer that notes which nodes know of which joins and departures.
#[derive(Debug, Default)]
pub(super) struct KnownChanges {
    /// The joins, by the boot id of the node that joined.
    pub joins: BTreeMap<BootId, SpreadingChange>,
    /// The departures, by the boot id of the node that left.
    pub leaves: BTreeMap<BootId, SpreadingChange>,
    /// The number of times that a node declared another one dead, or believed such a claim, although the other one had
    /// not left.
    pub false_deaths: u64,
}

impl SpreadingChange {
    /// Creates the record of a change that has happened at `since`, and that no node in `audience` knows yet.
    pub fn among(audience: impl IntoIterator<Item = HostId>, since: Instant) -> Self {
        let missing: BTreeSet<_> = audience.into_iter().collect();
        let mut spreading = Self { since, audience: missing.len(), missing, left_uninformed: 0, known_at: None };
        spreading.check_known(since);
        spreading
    }

    /// Notes the time if 99 % of the nodes that must learn of the change know it now. Nodes that have left are not
    /// waited for.
    fn check_known(&mut self, at: Instant) {
        let few_left = self.left_uninformed * LEFT_UNINFORMED_ONE_IN <= self.audience;
        if self.known_at.is_none() && few_left && self.missing.len() * 100 <= self.audience {
            self.known_at = Some(at);
            self.missing.clear();
        }
    }
}

impl KnownChanges {
    /// Returns, for each join or departure, the milliseconds until 99 % of the nodes that must learn of it knew it;
    /// `None` if this never happened.
    pub fn times_ms(changes: &BTreeMap<BootId, SpreadingChange>) -> Vec<Option<f64>> {
        changes.values().map(|s| s.known_at.map(|at| millis(at.since(s.since)))).collect()
    }

    /// Notes that a host knows of the join or departure of the process `boot`.
    fn learned(changes: &mut BTreeMap<BootId, SpreadingChange>, boot: BootId, at: Instant, host: HostId) {
        let Some(spreading) = changes.get_mut(&boot) else { return };
        if spreading.missing.remove(&host) {
            spreading.check_known(at);
        }
    }

    /// Notes that a node is leaving, so the experiment no longer waits until this node knows the changes.
    pub fn stop_waiting_for(&mut self, host: HostId, at: Instant) {
        for spreading in self.joins.values_mut().chain(self.leaves.values_mut()) {
            if spreading.missing.remove(&host) {
                spreading.left_uninformed += 1;
                spreading.check_known(at);
            }
        }
    }
}

impl Observer for KnownChanges {
    fn event(&mut self, at: Instant, host: HostId, event: &Event) {
        if let Event::Up(member) = event {
            Self::learned(&mut self.joins, member.boot, at, host);
        } else if let Event::Left(member) = event {
            Self::learned(&mut self.leaves, member.boot, at, host);
        } else if let Event::Failed(member) = event {
            self.false_deaths += u64::from(!self.leaves.contains_key(&member.boot));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn few_departed_nodes_may_miss_changes() {
        let at = |ms| Instant::ZERO + bruit::Span::millis(ms);
        let boot = BootId::from_u64(1);
        let known_after = |informed: u32, left: u32| {
            let mut changes = KnownChanges::default();
            changes.joins.insert(boot, SpreadingChange::among((0..200).map(HostId), at(100)));
            (0..informed).for_each(|host| KnownChanges::learned(&mut changes.joins, boot, at(150), HostId(host)));
            // Hosts 200 and 201 joined after the change, so it does not count that they learn of it. Host 0 learns of
            // it again, which does not count either.
            [0, 0, 200, 201]
                .into_iter()
                .for_each(|host| KnownChanges::learned(&mut changes.joins, boot, at(160), HostId(host)));
            (informed..informed + left).for_each(|host| changes.stop_waiting_for(HostId(host), at(200)));
            KnownChanges::times_ms(&changes.joins)[0]
        };
        assert_eq!(
            [known_after(197, 0), known_after(198, 0), known_after(200, 0)],
            [None, Some(50.0), Some(50.0)],
            "99 of 100"
        );
        assert_eq!(
            [known_after(178, 19), known_after(178, 20), known_after(177, 21)],
            [None, Some(100.0), None],
            "a tenth may leave without knowing"
        );
    }
}
