//! Checks that shared keys survive restarts, with keys that are written only once. Such a key needs no model: once it
//! has spread, every member that is ready must hold it, for as long as any process holds it.

use std::collections::{BTreeMap, BTreeSet};

use bruit::{BootId, Instant, Node, SharedValue};
use bruit_sim::HostId;

use super::conditions::Conditions;
use super::members::zone_noticed_within;
use super::{CheckedWorld, Promise, Verdicts};
use crate::check::Quiet;
use crate::check::census::has_small_store;
use crate::check::excuses::{Excuse, first_of};

/// The keys that were written only once, and that must not be lost.
#[derive(Debug, Default)]
pub(super) struct Keys {
    batches: Vec<Batch>,
    /// Whether a store that is smaller than by default has refused an entry.
    was_full: bool,
}

/// The keys that one node has written at one instant.
#[derive(Debug)]
struct Batch {
    keys: Vec<String>,
    writer: HostId,
    written_at: Instant,
    /// The time since which all members hold the keys.
    spread_at: Option<Instant>,
    /// The members that held the keys at the last look, each with the fingerprint of its state then.
    holders: BTreeMap<BootId, u64>,
    /// Whether a notice has said that one of the keys was dropped.
    is_reported: bool,
    /// The members that lack the keys and were judged for it. They are not judged again.
    losers: BTreeSet<BootId>,
    /// The beginning of the last time together for which all members were judged.
    judged_for: Option<Instant>,
}

impl Batch {
    /// Returns the first key that a node lacks. A holder is read only if its state has changed.
    fn missing_now(&self, node: &Node) -> Option<String> {
        if self.holders.get(&node.me().boot) == Some(&node.state_root()) {
            None
        } else {
            self.first_missing(node).cloned()
        }
    }

    fn first_missing(&self, node: &Node) -> Option<&String> {
        self.keys.iter().find(|key| !matches!(node.merged(key.as_bytes()), Some((_, SharedValue::Bytes(_)))))
    }
}

impl Keys {
    pub fn note_written(&mut self, at: Instant, writer: HostId, key: &str) {
        match self.batches.last_mut().filter(|last| (last.writer, last.written_at) == (writer, at)) {
            Some(batch) => batch.keys.push(key.to_owned()),
            None => self.batches.push(Batch {
                keys: vec![key.to_owned()],
                writer,
                written_at: at,
                spread_at: None,
                holders: BTreeMap::new(),
                is_reported: false,
                losers: BTreeSet::new(),
                judged_for: None,
            }),
        }
    }

    /// Notes a report that a write of a key was dropped.
    pub fn note_dropped(&mut self, name: &[u8]) {
        for batch in &mut self.batches {
            batch.is_reported |= batch.keys.iter().any(|key| key.as_bytes() == name);
        }
    }

    /// Checks that a node which has just become ready holds all keys that had spread before its start.
    pub fn judge_ready(&self, world: &CheckedWorld, conditions: &Conditions, host: HostId, verdicts: &mut Verdicts) {
        let (Some(node), Some(instance)) = (world.node(host), conditions.instance(host)) else { return };
        let began = instance.started_at;
        // A node that nobody can reach takes itself for the only one. So does one whose greetings are all lost.
        let may_be_alone = conditions.cut.since(began)
            || conditions.hindered.since(began)
            || conditions.rough.since(began) && node.members_up() == 1;
        let excuse = first_of([
            (Excuse::READY_ALONE, may_be_alone),
            (Excuse::READY_IN_LOST_ZONE, is_in_unnoticed_zone(world, conditions, host, node, began)),
        ]);
        for batch in self.batches.iter().filter(|batch| batch.spread_at.is_some_and(|at| at < began)) {
            // The node may have copied the state of any member, so all must have had it.
            let mut others =
                conditions.members(world).filter(|(other, node)| *other != host && node.is_ready()).peekable();
            let was_calm =
                conditions.calm_at.is_some_and(|at| !conditions.cut.since(at) && !conditions.hindered.since(at));
            if was_calm && others.peek().is_some() && others.all(|(_, other)| batch.first_missing(other).is_none()) {
                let wrong = batch.first_missing(node).map(|key| format!("is ready without {key}"));
                verdicts.judge_unless(Promise::ReadyHoldsState, host, wrong, excuse);
            }
        }
    }

    /// Checks that members keep the keys that they have held, and that the others get them in time.
    pub fn look(&mut self, world: &CheckedWorld, conditions: &Conditions, verdicts: &mut Verdicts) {
        let members: Vec<(HostId, &Node)> = conditions.members(world).collect();
        let Some((_, first)) = members.first() else { return };
        self.was_full |= members.iter().any(|(_, node)| has_small_store(node.params()) && node.lacks_room());
        let (now, quiet) = (world.now(), Quiet::of(first.params(), conditions.instances.len() as u32, 0));
        let is_settled = conditions.together_since.is_some_and(|since| now.since(since) > quiet.join + quiet.state);
        // If no member is ready, a process that is down may be the only one that has all keys.
        let can_be_ready = members.iter().any(|(_, node)| node.is_ready()) || members.len() == world.hosts().count();
        if is_settled && can_be_ready && !self.was_full {
            for (host, node) in &members {
                verdicts.judge(Promise::BecomesReady, *host, (!node.is_ready()).then(|| "is not ready".to_owned()));
            }
        }
        for batch in &mut self.batches {
            let excuse = first_of([
                (Excuse::KEY_REPORTED_AS_DROPPED, batch.is_reported),
                (Excuse::KEY_WITHOUT_ROOM, self.was_full),
            ]);
            let missing: Vec<Option<String>> = members.iter().map(|(_, node)| batch.missing_now(node)).collect();
            let together_since = conditions.together_since.map(|since| since.max(batch.written_at));
            let is_everywhere = missing.iter().all(Option::is_none);
            let is_news = is_everywhere && together_since.is_some() && batch.judged_for != together_since;
            if is_news {
                batch.spread_at.get_or_insert(now);
                batch.judged_for = together_since;
            }
            let is_late = batch.spread_at.is_none()
                && now.since(batch.written_at) > quiet.join + quiet.state
                && is_orderly(conditions, batch.written_at)
                || missing.iter().any(Option::is_none)
                    && together_since.is_some_and(|since| now.since(since) > quiet.state);
            for ((host, node), missing) in members.iter().zip(missing) {
                let boot = node.me().boot;
                let Some(key) = missing else {
                    batch.holders.insert(boot, node.state_root());
                    if is_news {
                        verdicts.judge(Promise::KeysSurvive, *host, None);
                    }
                    continue;
                };
                let had_it = batch.holders.remove(&boot).is_some();
                if (had_it || is_late) && batch.losers.insert(boot) {
                    let what =
                        format!("{} {key} of {}", if had_it { "has lost" } else { "lacks" }, world.name(batch.writer));
                    verdicts.judge_unless(Promise::KeysSurvive, *host, Some(what), excuse);
                }
            }
        }
    }

    /// Returns whether some keys may still spread.
    pub fn are_under_way(&self, conditions: &Conditions) -> bool {
        let is_open = |batch: &&Batch| batch.spread_at.is_none() && batch.losers.is_empty();
        self.batches.iter().filter(is_open).any(|batch| is_orderly(conditions, batch.written_at))
    }
}

/// Returns whether a process has begun in a zone that was lost so recently that the other zones may not have noticed.
/// They then do not look for its seeds.
fn is_in_unnoticed_zone(
    world: &CheckedWorld,
    conditions: &Conditions,
    host: HostId,
    node: &Node,
    began: Instant,
) -> bool {
    let in_zone = || conditions.instances.iter().filter(|one| world.zone(one.host) == world.zone(host));
    let within = zone_noticed_within(node.params(), conditions.instances.len() as u32, 1);
    let has_survivor = in_zone().any(|one| one.ended_at.is_none() && one.started_at + within < began);
    !has_survivor && in_zone().any(|one| one.has_crashed && one.ended_at.is_some_and(|at| began.since(at) < within))
}

/// Returns whether, from `at` on, the network had no faults, and processes ended only after a handover, and while
/// another one stayed.
fn is_orderly(conditions: &Conditions, at: Instant) -> bool {
    let ends: Vec<_> = conditions.instances.iter().filter(|one| one.ended_at.is_some_and(|end| end >= at)).collect();
    let times: BTreeSet<_> = ends.iter().map(|one| one.ended_at).collect();
    let has_company = |end: Option<Instant>| {
        let runs = |other: &&super::conditions::Instance| other.ended_at.is_none() || other.ended_at > end;
        conditions.instances.iter().filter(runs).any(|other| Some(other.started_at) < end)
    };
    !conditions.rough.since(at)
        && !conditions.cut.since(at)
        && times.len() == ends.len()
        && ends.iter().all(|one| !one.is_abrupt && has_company(one.ended_at))
}
