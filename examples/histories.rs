//! Runs random histories of faults on real nodes in virtual time, and reports those that break a rule.
//!
//! Run it with `cargo run --example histories -- 1..1001`. The numbers are seeds. In this profile, the library is optimized
//! and has its assertions. The example is a minimal version of `bruit sim swarm`, which builds much faster. A second argument says what to look for:
//!
//! - the name of a rule, such as `replicas` or `bad_route`: the first history that breaks this rule;
//! - `all`: all histories that break a rule;
//! - `asking`: like `all`, but only histories with questions are played;
//! - `fast`: like `all`, but only histories with fast suspicion are played;
//! - `script`: the first history that breaks a rule, shortened and printed as a script.

use std::error::Error;
use std::ops::Range;
use std::process::ExitCode;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};

use bruit::sim::swarm::{History, Size};

/// The size that `bruit sim swarm` uses, so that the same seed draws the same history there.
const SIZE: Size = Size { nodes: 12, acts: 25 };
/// The most histories that are played to shorten one.
const PLAYS_MAX: u32 = 200;

fn main() -> Result<ExitCode, Box<dyn Error>> {
    let asked = std::env::args().nth(1).unwrap_or_else(|| "1..201".to_owned());
    let wanted = std::env::args().nth(2);
    let how = "name the seeds as FROM..TO, two numbers; TO is not played";
    let (from, to) = asked.split_once("..").ok_or(how)?;
    let seeds = from.parse().map_err(|_| how)?..to.parse().map_err(|_| how)?;
    // The simulator reports a panic like any other broken rule, but without its line.
    std::panic::set_hook(Box::new(|panic| panic.location().into_iter().for_each(|at| eprintln!("a panic at {at}"))));
    let rule = wanted.as_deref().filter(|wanted| !["all", "asking", "fast", "script"].contains(wanted));
    let is_found = AtomicBool::new(false);
    let first = first_seed(&seeds, |seed| {
        let history = History::draw(seed, SIZE);
        if wanted.as_deref() == Some("asking") && !history.has_questions()
            || wanted.as_deref() == Some("fast") && !history.features.has_fast_suspicion()
        {
            return false;
        }
        let found = history.play(None).found;
        let Some(violation) = found.iter().find(|found| rule.is_none_or(|rule| found.rule() == rule)) else {
            return false;
        };
        println!("seed {seed} {violation}");
        is_found.store(true, Relaxed);
        !matches!(wanted.as_deref(), Some("all" | "asking" | "fast"))
    });
    if let Some(seed) = first.filter(|_| wanted.as_deref() == Some("script")) {
        let history = History::draw(seed, SIZE);
        let played = history.shorter(&history.play(None).found[0], PLAYS_MAX).play(None);
        println!("shortened: {}\n{}", played.found[0], played.script);
    }
    if is_found.load(Relaxed) {
        return Ok(ExitCode::FAILURE);
    }
    println!("none of {asked} breaks {}", rule.unwrap_or("a rule"));
    Ok(ExitCode::SUCCESS)
}

/// Returns the first seed that `is_wanted` accepts. Each core tries the next seed that no core has tried yet, and stops
/// when a lower seed was accepted.
fn first_seed(seeds: &Range<u64>, is_wanted: impl Fn(u64) -> bool + Sync) -> Option<u64> {
    let (next, first) = (AtomicU64::new(seeds.start), AtomicU64::new(seeds.end));
    std::thread::scope(|scope| {
        for _ in 0..std::thread::available_parallelism().map_or(1, usize::from) {
            scope.spawn(|| {
                loop {
                    let seed = next.fetch_add(1, Relaxed);
                    if seed >= first.load(Relaxed) {
                        return;
                    }
                    if is_wanted(seed) {
                        first.fetch_min(seed, Relaxed);
                    }
                }
            });
        }
    });
    seeds.contains(&first.load(Relaxed)).then(|| first.load(Relaxed))
}
