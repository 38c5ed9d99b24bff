//! The commands of scripts that print something about the cluster.
//!
//! `raised`, `sees`, `is` and `await` print facts without times, so that many seeds give the same answer. Scenarios use them
//! to say what must hold, and to show that they have met their case.

use bruit::{Instant, NodeId, Span};
use bruit_sim::{HostId, Observer};

use super::words::{after, number, span};
use super::{Interpreter, print};
use crate::check::{CheckedWorld, Coverage, disquiet};

/// The groups of a [`Coverage`] in which a name has no row until it is counted.
const SPARSE_GROUPS: [&str; 5] = ["event", "folder", "promise", "shared", "crash_in_fold"];

impl Interpreter {
    /// Returns the lines of a command about the whole cluster.
    pub(super) fn query(&mut self, words: &[&str]) -> Result<Vec<String>, String> {
        let world = &self.stage.world;
        Ok(match *words {
            ["clock"] => vec![print::time(world.now())],
            ["network"] => print::tally(&world.tally()),
            ["trace"] => vec![format!("{:016x}", world.trace())],
            ["disquiet"] => disquiet(world).iter().chain(&self.stage.unsettled()).map(ToString::to_string).collect(),
            ["raised", count, ref options @ ..] => yes_or_no(self.is_raised(count, options)?),
            [verb @ ("until" | "await"), ref condition @ .., "within", limit] => {
                match self.run_until(condition, span(limit)?)? {
                    Some(_) if verb == "await" => Vec::new(),
                    Some(took) => vec![format!("after {}", print::span(took))],
                    None => vec![format!("NOT within {}", print::span(span(limit)?))],
                }
            }
            _ => return Err("these words do not fit the command".to_owned()),
        })
    }

    /// Returns the lines of a command about one host.
    pub(super) fn query_host(&mut self, host: HostId, verb: &str, rest: &[&str]) -> Result<Vec<String>, String> {
        let world = &self.stage.world;
        Ok(match (verb, rest, world.node(host)) {
            ("events", [], _) => or_nothing(self.new_events(host)),
            ("notices", [], _) => or_nothing(world.notices(host).map(|(at, it)| print::notice(at, &it)).collect()),
            ("members" | "shared" | "keys" | "health" | "phase" | "counters", _, None) => vec!["down".to_owned()],
            ("members", [], Some(node)) => print::members(node),
            ("shared", [key], Some(node)) => vec![print::shared(node, key)],
            ("keys", [], Some(node)) => or_nothing(print::keys(node)),
            ("health", [], Some(node)) => vec![node.health().to_string()],
            ("phase", [], Some(node)) => vec![format!("{:?}", node.phase()).to_lowercase()],
            ("counters", [names], Some(node)) => print::counters(node.counters(), names)?,
            ("sees", [names], Some(node)) => names.split(',').map(|name| print::seen(node, name)).collect(),
            ("is", ["ready"], Some(node)) => yes_or_no(node.is_ready()),
            ("is", ["stranded"], Some(node)) => yes_or_no(node.stranded().is_some()),
            ("is", ["fenced"], Some(node)) => yes_or_no(node.fence_deadline() > Instant::ZERO + world.clock(host)),
            ("sees" | "is", _, None) => return Err("it is down".to_owned()),
            _ => return Err("no such command".to_owned()),
        })
    }

    /// Lets time pass until a condition holds. Returns how long that took, or `None` if `limit` was reached first.
    fn run_until(&mut self, condition: &[&str], limit: Span) -> Result<Option<Span>, String> {
        Ok(match *condition {
            ["agree"] => self.stage.world.run_until(limit, know_the_same_members),
            ["quiet"] => self.stage.world.run_until(limit, |world| disquiet(world).is_empty()),
            ["all-see", count, "up"] => {
                let count = number(count)?;
                self.stage.world.run_until(limit, |world| world.all_see(count))
            }
            ["all-see", name, state] => {
                let (id, state) = (NodeId::from_name(name), print::state_named(state)?);
                self.stage.world.run_until(limit, |world| {
                    world.running().all(|(host, node)| node.me().id == id || world.sees(host, id) == state)
                })
            }
            [host, "sees", name, state] => {
                let (host, id, state) = (self.host(host)?, NodeId::from_name(name), print::state_named(state)?);
                self.stage.world.run_until(limit, |world| world.sees(host, id) == state)
            }
            _ => return Err("no such condition".to_owned()),
        })
    }

    /// Returns the events of a host that the script has not printed yet.
    fn new_events(&mut self, host: HostId) -> Vec<String> {
        let (world, seen) = (&self.stage.world, self.printed.entry(host).or_default());
        let forgotten = world.events_forgotten(host);
        let new = world.events(host).skip(seen.saturating_sub(forgotten) as usize);
        let lines: Vec<String> = new.map(|(at, event)| print::event(at, &event)).collect();
        *seen = forgotten.max(*seen) + lines.len() as u64;
        lines
    }

    /// Returns whether a count of the [`Coverage`] is above 0, or above the number after `over`.
    fn is_raised(&self, count: &str, options: &[&str]) -> Result<bool, String> {
        let (group, name) = count.split_once('.').ok_or("say: GROUP.NAME")?;
        let coverage = match after(options, "at") {
            Some(host) => self.coverage_at(self.host(host)?),
            None => self.coverage(),
        };
        let count = match coverage.rows().into_iter().find(|row| (row.0, row.1) == (group, name)) {
            Some((.., count)) => count,
            None if SPARSE_GROUPS.contains(&group) => 0,
            None => return Err(format!("{group}.{name} is not counted")),
        };
        Ok(count > after(options, "over").map_or(Ok(0), number)?)
    }

    /// Returns the counts of all processes that have run.
    fn coverage(&self) -> Coverage {
        let mut coverage = self.stage.world.observer.1.clone();
        coverage.finish(&self.stage.world);
        coverage
    }

    /// Returns the counts of the events and notices of a host, and the counters of its present process.
    fn coverage_at(&self, host: HostId) -> Coverage {
        let (world, mut coverage) = (&self.stage.world, Coverage::default());
        world.events(host).for_each(|(at, event)| coverage.event(at, host, &event));
        world.notices(host).for_each(|(at, notice)| coverage.noticed(at, host, &notice));
        if let Some(node) = world.node(host) {
            // A coverage takes the counters of a single node only when that node ends.
            coverage.crashed(world.now(), host, node);
        }
        coverage
    }
}

fn know_the_same_members(world: &CheckedWorld) -> bool {
    let mut fingerprints = world.running().map(|(_, node)| node.membership_fingerprint());
    let first = fingerprints.next();
    fingerprints.all(|other| Some(other) == first)
}

fn yes_or_no(holds: bool) -> Vec<String> {
    vec![if holds { "yes" } else { "no" }.to_owned()]
}

fn or_nothing(lines: Vec<String>) -> Vec<String> {
    if lines.is_empty() { vec!["nothing".to_owned()] } else { lines }
}
