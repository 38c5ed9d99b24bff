//! The verdict on a history.

use std::collections::BTreeSet;

use crate::cluster::{Cluster, Host, RETENTION, SETTLE};
use crate::log::COUNTERS;
use crate::replica::Reports;
use crate::rule::{Rule, Rules};

/// A guarantee that the design gives to users.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Promise {
    /// No addition ever counts twice, or is subtracted without having counted.
    NothingTwice,
    /// Members that are in sync read the same.
    Agreement,
    /// A write that has reached a member counts, unless it was unset or is reported.
    NothingLost,
    /// A write does not count after its unset has reached a member, unless that is reported.
    NothingBack,
    /// Nothing is reported, unless there was an accident.
    NoNeedlessReport,
    /// Unset accounts of running writers go at once, and all other dead entries and logs go with a fold.
    RoomReturns,
}

/// The result of one history.
#[derive(Debug)]
pub struct Verdict {
    /// The promises that the history has broken.
    pub broken: BTreeSet<Promise>,
    /// Whether a fold has passed an absent member, a leader has made a rival checkpoint, or a backup was restored.
    pub has_had_accident: bool,
}

/// Plays the history of a seed with all rules, or `without` one, and judges it.
#[must_use]
pub fn play(seed: u64, without: Option<Rule>) -> Verdict {
    let rules = Rules { without };
    let mut cluster = Cluster::new(seed, rules);
    let mut broken = BTreeSet::new();
    // A later unset would hide a fault, so histories have many lengths.
    for _ in 0..30 + seed % 90 {
        cluster.tick();
        let mut values = cluster.hosts.iter().flat_map(|host| (0..COUNTERS).map(|key| host.replica.value(rules, key)));
        if values.any(|value| value.0.iter().any(|times| !matches!(times, 0 | 1))) {
            broken.insert(Promise::NothingTwice);
        }
        if cluster.is_in_sync() {
            judge_values(&cluster, &mut broken);
        }
    }
    cluster.heal();
    judge_values(&cluster, &mut broken);
    if cluster.cx.reports != Reports::default() && !cluster.has_had_accident {
        broken.insert(Promise::NoNeedlessReport);
    }
    let has_had_accident = cluster.has_had_accident;
    // A winning rival may keep a log that its writer has dropped. That one stays until the process ends.
    if !cluster.cx.reports.is_rival_lost && !can_be_emptied(cluster) {
        broken.insert(Promise::RoomReturns);
    }
    Verdict { broken, has_had_accident }
}

fn judge_values(cluster: &Cluster, broken: &mut BTreeSet<Promise>) {
    let (rules, reports) = (cluster.cx.rules, &cluster.cx.reports);
    let mut judge = |promise, is_kept: bool| {
        let is_excused = reports.is_rival_lost && promise != Promise::Agreement;
        broken.extend((!is_kept && !is_excused).then_some(promise));
    };
    let first = &cluster.hosts[0].replica;
    for Host { replica, .. } in &cluster.hosts {
        for key in 0..COUNTERS {
            let value = replica.value(rules, key);
            let of_key = cluster.additions.iter().rev().fold(0, |bits, &added| bits << 1 | u64::from(added == key));
            let must_count = replica.seen.added & of_key & !cluster.unset;
            judge(Promise::Agreement, value == first.value(rules, key));
            judge(Promise::NothingLost, must_count & !value.additions() & !reports.additions == 0);
            judge(Promise::NothingBack, replica.seen.unset & value.additions() & !reports.additions == 0);
        }
        let elements = replica.elements();
        judge(Promise::Agreement, elements == first.elements());
        judge(
            Promise::NothingLost,
            (&(&replica.seen.inserted - &cluster.removed) - &elements).is_subset(&reports.elements),
        );
        judge(Promise::NothingBack, replica.seen.removed.is_disjoint(&elements));
    }
}

/// Unsets everything at one member, and returns whether all room returns.
fn can_be_emptied(mut cluster: Cluster) -> bool {
    cluster.cx.now += 1;
    let replica = &mut cluster.hosts[0].replica;
    for key in 0..COUNTERS {
        replica.unset(&mut cluster.cx, key);
    }
    replica.elements().into_iter().for_each(|element| replica.remove(element));
    cluster.settle();
    let mut open = cluster.hosts.iter().filter_map(|host| Some(&host.replica.logs[&host.replica.open?]));
    let have_writers_cleaned = open.all(|log| log.accounts().next().is_none());
    cluster.cx.now += RETENTION + SETTLE;
    cluster.fold(0);
    cluster.settle();
    let is_open = |id: &_| cluster.hosts.iter().any(|host| host.replica.open == Some(*id));
    have_writers_cleaned
        && cluster
            .hosts
            .iter()
            .flat_map(|host| &host.replica.logs)
            .all(|(id, log)| is_open(id) && log.entries.is_empty())
        && cluster.hosts[0].replica.checkpoint.totals.iter().all(|total| total.checksum == 0)
}
