//! Checks that shared keys survive restarts, with keys that are written only once. Such a key needs no model: once it
//! has spread, every member that is ready must hold it, for as long as any process holds it.

use std::collections::BTreeSet;

use super::conditions::Conditions;
use super::members::zone_noticed_within;
use super::{CheckedWorld, Promise, Verdicts};
use crate::node::Node;
use crate::sim::HostId;
use crate::sim::check::Quiet;
use crate::state::SharedValue;
use crate::types::Instant;

/// The fewest keys for which a node has room if no test fills it.
const AMPLE_KEYS: u32 = 4_096;

/// The keys that were written only once, and that must not be lost.
#[derive(Debug, Default)]
pub(super) struct Keys(Vec<Batch>);

/// The keys that one node has written at one instant.
#[derive(Debug)]
struct Batch {
    keys: Vec<String>,
    writer: HostId,
    written_at: Instant,
    /// The time since which all members hold the keys.
    spread_at: Option<Instant>,
}

impl Batch {
    fn first_missing(&self, node: &Node) -> Option<&String> {
        self.keys.iter().find(|key| !matches!(node.shared(key.as_bytes()), Some((_, SharedValue::Bytes(_)))))
    }
}

impl Keys {
    pub fn note_written(&mut self, at: Instant, writer: HostId, key: &str) {
        match self.0.last_mut().filter(|last| (last.writer, last.written_at) == (writer, at)) {
            Some(batch) => batch.keys.push(key.to_owned()),
            None => self.0.push(Batch { keys: vec![key.to_owned()], writer, written_at: at, spread_at: None }),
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
        if may_be_alone || is_in_unnoticed_zone(world, conditions, host, node, began) || !is_promised(conditions, node)
        {
            return;
        }
        for batch in self.0.iter().filter(|batch| batch.spread_at.is_some_and(|at| at < began)) {
            // The node may have copied the state of any member, so all must have had it.
            let mut others =
                conditions.members(world).filter(|(other, node)| *other != host && node.is_ready()).peekable();
            let was_calm =
                conditions.calm_at.is_some_and(|at| !conditions.cut.since(at) && !conditions.hindered.since(at));
            if was_calm && others.peek().is_some() && others.all(|(_, other)| batch.first_missing(other).is_none()) {
                let wrong = batch.first_missing(node).map(|key| format!("is ready without {key}"));
                verdicts.judge(Promise::ReadyHoldsState, host, wrong);
            }
        }
    }

    /// Notes the keys that have spread, and checks that the others do so in time.
    pub fn look(&mut self, world: &CheckedWorld, conditions: &Conditions, verdicts: &mut Verdicts) {
        let now = world.now();
        self.0.retain(|batch| world.node(batch.writer).is_none_or(|node| is_promised(conditions, node)));
        for batch in self.0.iter_mut().filter(|batch| batch.spread_at.is_none()) {
            let lacks = |(host, node): (HostId, &'_ Node)| batch.first_missing(node).map(|key| (host, key.clone()));
            let Some((host, key)) = conditions.members(world).find_map(lacks) else {
                batch.spread_at = conditions.together_since.map(|_| now);
                if batch.spread_at.is_some() && is_orderly(conditions, batch.written_at) {
                    verdicts.judge(Promise::KeysSurvive, batch.writer, None);
                }
                continue;
            };
            let Some(node) = world.node(host).filter(|node| is_promised(conditions, node)) else { continue };
            let quiet = Quiet::of(node.params(), conditions.instances.len() as u32, 0);
            if now.since(batch.written_at) > quiet.join + quiet.state && is_orderly(conditions, batch.written_at) {
                verdicts.judge(
                    Promise::KeysSurvive,
                    host,
                    Some(format!("lacks {key} of {}", world.name(batch.writer))),
                );
            }
        }
    }

    /// Returns whether some keys may still spread.
    pub fn are_under_way(&self, conditions: &Conditions) -> bool {
        self.0.iter().any(|batch| batch.spread_at.is_none() && is_orderly(conditions, batch.written_at))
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

/// Returns whether the promises about keys apply to a node at all.
fn is_promised(conditions: &Conditions, node: &Node) -> bool {
    node.params().limits.state_keys >= AMPLE_KEYS && !conditions.has_namesakes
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
        && !conditions.older.since(at)
        && times.len() == ends.len()
        && ends.iter().all(|one| !one.is_abrupt && has_company(one.ended_at))
}
