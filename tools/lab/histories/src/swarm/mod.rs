//! Searches for sequences of faults from which a cluster does not recover.
//!
//! Each seed gives a random *plan*: parameters, a topology and a list of actions. Processes crash, restart at other
//! addresses, are paused, or get too little processor time. Links are cut and lose datagrams. Nodes join, leave, take
//! the names of others, publish rumors, write keys and receive forged datagrams.
//!
//! A [`History`] adds the [`Features`] of the cluster to a plan: zones, encryption, voters, several event loops and fast
//! suspicion. It also has background traffic, and further [`Step`]s of operators, such as rolling restarts. The
//! search plays histories.
//!
//! Some rules of [`check`](crate::check) must always hold, and are checked after each step. After the last action, all
//! links are repaired and most processes that are down start again. All members must then agree within the time that
//! [`Quiet`](crate::check::Quiet) computes, and go on agreeing. If a plan breaks a rule, the search continues with
//! shorter plans that break the same rule.
//!
//! This follows the idea of swarm testing (Groce et al., ISSTA 2012). A plan draws not only its actions, but also which
//! kinds of them are frequent. So a common fault does not hide a rare one in every plan.

mod churn;
mod deed;
mod features;
mod history;
mod junk;
mod large_unsets;
mod orderly;
mod plan;
mod play;
mod publishers;
mod quiz;
mod replacements;
mod scenes;
mod script;
mod share;
mod shrink;
mod stage;
mod step;
mod tiny_limits;

pub use churn::Chore;
pub use deed::{Deed, SharedDeed};
pub use features::Features;
pub use history::History;
pub use junk::{JUNK_FROM, junk, junk_from};
pub use plan::{Plan, Size};
pub use play::Played;
pub use script::Interpreter;
pub use share::Share;
pub use stage::{Load, Stage, VOTER_TAG, tagged_voters};
pub use step::{Step, Ways};

use std::ops::Range;

use bruit::Span;
use bruit_sim::experiment::{Progress, Runs};

use crate::check::{Coverage, Violation};
use bruit::internals::Rng;

/// The maximum number of failed plans that a search shortens.
const SHORTENED_MAX: usize = 3;
/// The maximum number of variants that are played to shorten one failed plan.
const PLAYS_MAX: u32 = 400;

/// The parameters of a search: which plans to play.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Setup {
    /// The random seeds. One [`History`] is drawn from each.
    pub seeds: Range<u64>,
    /// The largest size that a plan may have.
    pub size: Size,
}

/// A test plan with which the cluster broke a rule.
#[derive(Clone, Debug)]
pub struct Failure {
    /// The seed of the plan.
    pub seed: u64,
    /// The first rule that the cluster broke.
    pub violation: Violation,
    /// A shorter plan that breaks the same rule. Only the first three failed plans are shortened. For later ones, this
    /// is `None`.
    pub shorter: Option<Shorter>,
}

/// A shortened plan.
#[derive(Clone, Debug)]
pub struct Shorter {
    /// The first rule that the cluster breaks with the shortened plan.
    pub violation: Violation,
    /// The run of the shortened plan as a script, which can be added to `tests/scenarios` as a test.
    pub script: String,
}

/// The results of [`run`].
#[derive(Clone, Debug, Default)]
pub struct Report {
    /// The number of plans played.
    pub played: u64,
    /// The plans that failed, in the order of their seeds.
    pub failures: Vec<Failure>,
    /// The counters of all nodes and networks, which show what the plans have tested.
    pub coverage: Coverage,
    /// The plan with which the cluster came closest to its time limit: the seed, the time from the repair of all faults
    /// until all members agreed, and the limit for this time.
    pub slowest: Option<(u64, Span, Span)>,
    /// A hash over the datagrams of all plans. Equal hashes mean identical executions.
    pub trace_hash: u64,
}

/// Plays the histories of all seeds, on all processors at the same time.
#[must_use]
pub fn run(setup: &Setup, progress: Progress<'_>) -> Report {
    let count = u32::try_from(setup.seeds.end.saturating_sub(setup.seeds.start)).unwrap_or(u32::MAX);
    let runs = Runs { count, seed: setup.seeds.start };
    let all = runs
        .play(progress, |seed| (seed, Played { script: String::new(), ..History::draw(seed, setup.size).play(None) }));
    let mut report =
        Report { trace_hash: bruit_sim::experiment::trace_of(all.iter().map(|(_, p)| p.trace)), ..Report::default() };
    for (seed, played) in all {
        report.played += 1;
        report.coverage.add(&played.coverage);
        let share_permille =
            |took: Span, limit: Span| u128::from(took.as_nanos()) * 1_000 / u128::from(limit.as_nanos().max(1));
        if let Some(took) = played.quiet_after {
            let is_closer =
                |(_, t, limit): (u64, Span, Span)| share_permille(took, played.quiet_within) > share_permille(t, limit);
            if report.slowest.is_none_or(is_closer) {
                report.slowest = Some((seed, took, played.quiet_within));
            }
        }
        if let Some(violation) = played.found.into_iter().next() {
            let shorter =
                (report.failures.len() < SHORTENED_MAX).then(|| shorten(seed, setup.size, &violation)).flatten();
            report.failures.push(Failure { seed, violation, shorter });
        }
    }
    report
}

/// Searches for a shorter plan that breaks the same rule as the plan of `seed`, and plays it once more to record it as
/// a script.
fn shorten(seed: u64, size: Size, violation: &Violation) -> Option<Shorter> {
    let history = History::draw(seed, size).shorter(violation, PLAYS_MAX);
    let played = history.play(None);
    let violation = played.found.into_iter().find(|found| found.rule() == violation.rule())?;
    Some(Shorter { violation, script: played.script })
}

/// The longest lease of a key, in seconds.
const LEASE_MAX_S: u64 = 30;

/// Returns a random element of a list.
fn one_of<T: Clone>(rng: &mut Rng, list: &[T]) -> T {
    list[rng.below(list.len() as u32) as usize].clone()
}
