//! `bruit-lab swarm`: runs many small clusters with different random faults, and checks that the nodes keep all rules
//! of the protocol.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Mutex;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};

use bruit::Span;
use bruit_agent::terminal::failure::{Code, Failure};
use bruit_agent::terminal::output::{self, Paint, Table};
use bruit_agent::terminal::progress::Line;
use bruit_histories::check::{Excuse, Promise};
use bruit_histories::swarm::{self, Failure as Broken, History, Report, Setup, Size};
use serde_json::{Value, json};

/// Run clusters with random features, networks and faults, then heal them, and check all rules
#[derive(Debug, clap::Args)]
#[command(after_help = "Each seed that fails is printed with the command that repeats it. The first three also get a \
                        shortened script for tests/scenarios. Exit code 1 when a seed fails.")]
pub struct Args {
    /// The range of seeds, without its end, as in 1..301
    #[arg(long, value_name = "A..B", default_value = "1..101", value_parser = range)]
    seeds: Range<u64>,
    /// The highest number of nodes at the start, 3 to 48
    #[arg(long, value_name = "N", default_value_t = 12, value_parser = clap::value_parser!(u32).range(3..=48))]
    nodes: u32,
    /// The highest number of faults and other actions, 3 to 200
    #[arg(long, value_name = "N", default_value_t = 25, value_parser = clap::value_parser!(u32).range(3..=200))]
    acts: u32,
    /// Make no report, but print each seed that fails at once. With a rule, such as replicas, only those that break it
    #[arg(long, value_name = "RULE", num_args = 0..=1, conflicts_with = "json")]
    find: Option<Option<String>>,
    /// Stop at the first seed that is found
    #[arg(long, requires = "find")]
    first: bool,
    /// Search only the histories that have this feature
    #[arg(long, value_name = "FEATURE", requires = "find")]
    only: Option<Feature>,
}

/// A feature that only some histories have.
#[derive(Clone, Copy, Debug, clap::ValueEnum)]
enum Feature {
    Questions,
    FastSuspicion,
}

impl Feature {
    fn is_in(self, history: &History) -> bool {
        match self {
            Self::Questions => history.has_questions(),
            Self::FastSuspicion => history.features.has_fast_suspicion(),
        }
    }
}

/// Parses a range of seeds such as `A..B`.
fn range(text: &str) -> Result<Range<u64>, String> {
    let number =
        |text: &str| text.parse::<u64>().map_err(|_| format!("{text:?} is not a number; give a range such as 1..301"));
    let (from, to) = text.split_once("..").ok_or_else(|| "seeds are a range such as 1..301".to_owned())?;
    let range = number(from)?..number(to)?;
    match range.end.checked_sub(range.start) {
        None | Some(0) => Err("there is no seed in that range".to_owned()),
        Some(count) if count > u64::from(u32::MAX) => Err("at most 4294967295 seeds at once".to_owned()),
        Some(_) => Ok(range),
    }
}

/// Simulates one cluster with random faults for each seed, and shows the results. Fails if a cluster broke a rule of
/// the protocol.
pub fn run(args: &Args, json: bool) -> Result<(), Failure> {
    let setup = Setup { seeds: args.seeds.clone(), size: Size { nodes: args.nodes, acts: args.acts } };
    // The report has the message of a panic, but not its line. Print each line only once, since a failed run is repeated many
    // times to find fewer faults that cause the same panic.
    let hook = std::panic::take_hook();
    let seen = Mutex::new(BTreeSet::new());
    std::panic::set_hook(Box::new(move |panic| {
        if let (Some(at), Ok(mut seen)) = (panic.location(), seen.lock())
            && seen.insert(at.to_string())
        {
            eprintln!("a history has panicked at {at}");
        }
    }));
    let outcome = match &args.find {
        Some(rule) => find(args, &setup, rule.as_deref()),
        None => report(args, &setup, json),
    };
    std::panic::set_hook(hook);
    outcome
}

/// Prints each seed whose history breaks `rule`, or any rule. Each core plays the next seed that no core has played yet.
fn find(args: &Args, setup: &Setup, rule: Option<&str>) -> Result<(), Failure> {
    let (next, is_found) = (AtomicU64::new(setup.seeds.start), AtomicBool::new(false));
    let search = || {
        while !(args.first && is_found.load(Relaxed))
            && let Ok(seed) = next.try_update(Relaxed, Relaxed, |seed| (seed < setup.seeds.end).then(|| seed + 1))
        {
            let history = History::draw(seed, setup.size);
            if args.only.is_some_and(|feature| !feature.is_in(&history)) {
                continue;
            }
            let found = history.play(None).found;
            if let Some(violation) = found.iter().find(|found| rule.is_none_or(|rule| found.rule() == rule)) {
                is_found.store(true, Relaxed);
                if output::print(&format!("seed {seed} {violation}\n")).is_err() {
                    return;
                }
            }
        }
    };
    std::thread::scope(|scope| {
        for _ in 0..std::thread::available_parallelism().map_or(1, usize::from) {
            scope.spawn(search);
        }
    });
    let rule = rule.unwrap_or("a rule");
    if is_found.into_inner() {
        return Err(Failure::new(Code::Failed, format!("a history breaks {rule}")));
    }
    output::print(&format!("none of {:?} breaks {rule}\n", setup.seeds))
}

/// Plays all histories, and prints what they have exercised and which of them have failed.
fn report(args: &Args, setup: &Setup, json: bool) -> Result<(), Failure> {
    let line = Line::new("swarm");
    let report = swarm::run(setup, &|done, of| line.runs(done, of));
    drop(line);
    if json {
        output::print_json(&document(args, &report))?;
    } else {
        output::print(&(excuse_table(&report).render(Paint::stdout()) + "\n"))?;
        output::print(&table(&report).render(Paint::stdout()))?;
    }
    if report.failures.is_empty() {
        return Ok(());
    }
    let text: String = report.failures.iter().map(|broken| describe(args, broken)).collect();
    Err(Failure::new(Code::Failed, format!("{} of {} seeds failed\n{text}", report.failures.len(), report.played)))
}

/// Describes a failed run: the broken rule, the command that repeats the run, and, if one was found, a shorter list of
/// faults that breaks the same rule.
fn describe(args: &Args, broken: &Broken) -> String {
    let mut text = format!("seed {}: {}\n  replay: {}\n", broken.seed, broken.violation, replay(args, broken.seed));
    if let Some(shorter) = &broken.shorter {
        text += &format!("  shortened: {}\n{}", shorter.violation, shorter.script);
    }
    text
}

fn replay(args: &Args, seed: u64) -> String {
    format!("bruit-lab swarm --seeds {seed}..{} --nodes {} --acts {}", seed.saturating_add(1), args.nodes, args.acts)
}

fn document(args: &Args, report: &Report) -> Value {
    let failed = |broken: &Broken| {
        json!({
            "seed": broken.seed,
            "check": broken.violation.check.name(),
            "promise": broken.violation.promise().map(Promise::name),
            "what": broken.violation.to_string(),
            "replay": replay(args, broken.seed),
            "script": broken.shorter.as_ref().map(|shorter| &shorter.script),
        })
    };
    let slowest = |(seed, took, within): (u64, Span, Span)| json!({ "seed": seed, "quiet_after_ms": took.as_millis(), "quiet_within_ms": within.as_millis() });
    let excuse = |excuse: &Excuse| {
        let (excused, judged) = excuse.counts(&report.coverage);
        let (page, passage) = excuse.page.split_once('#').unwrap_or((excuse.page, ""));
        json!({
            "name": excuse.name,
            "rule": excuse.rule,
            "excused": excused,
            "judged": judged,
            "page": page,
            "passage": passage,
        })
    };
    let mut coverage = json!({});
    for (group, name, n) in report.coverage.rows() {
        coverage[group][name] = n.into();
    }
    json!({
        "schema": 1,
        "scenario": "swarm",
        "seeds": [args.seeds.start, args.seeds.end],
        "nodes_max": args.nodes,
        "acts_max": args.acts,
        "played": report.played,
        "failed": report.failures.iter().map(failed).collect::<Value>(),
        "slowest": report.slowest.map(slowest),
        "coverage": coverage,
        "excuses": Excuse::ALL.iter().map(excuse).collect::<Value>(),
        "trace_hash": format!("{:016x}", report.trace_hash),
    })
}

fn excuse_table(report: &Report) -> Table {
    let mut table = Table::new(&["rule", "excuse", ">excused", ">judged", "stated in"]);
    for excuse in Excuse::ALL.iter() {
        let (excused, judged) = excuse.counts(&report.coverage);
        table.text_row([excuse.rule, excuse.name, &excused.to_string(), &judged.to_string(), excuse.page]);
    }
    table
}

fn table(report: &Report) -> Table {
    let mut table = Table::new(&["exercised", "", ">times"]);
    for (group, name, n) in report.coverage.rows().into_iter().filter(|(group, ..)| *group != "excuse") {
        table.row([group.into(), name.into(), n.to_string().into()]);
    }
    if let Some((seed, took, within)) = report.slowest {
        let (took, within) = (took.as_millis(), within.as_millis());
        table.row([
            "slowest to be quiet".into(),
            format!("seed {seed}").into(),
            format!("{took} of {within} ms").into(),
        ]);
    }
    table.row(["plans".into(), "played".into(), report.played.to_string().into()]);
    table.row(["plans".into(), "failed".into(), report.failures.len().to_string().into()]);
    table.row(["trace hash".into(), "".into(), format!("{:016x}", report.trace_hash).into()]);
    table
}

#[cfg(test)]
mod tests {
    use bruit::Instant;
    use bruit_histories::check::{Check, Violation};
    use bruit_histories::swarm::Shorter;

    use super::*;

    #[test]
    fn failed_seeds_show_how_to_replay() {
        let args = Args { seeds: 1..9, nodes: 6, acts: 7, find: None, first: false, only: None };
        let violation = Violation {
            check: Check::FalseDeath,
            at: Instant::from_nanos(1_500_000_000),
            host: None,
            what: "x".into(),
        };
        let shorter = Shorter { violation: violation.clone(), script: "> seed 3\n".into() };
        let text = describe(&args, &Broken { seed: 3, violation, shorter: Some(shorter) });
        let said = "seed 3: false_death at 1.500 s: x\n  replay: bruit-lab swarm --seeds 3..4 --nodes 6 --acts 7\n  \
            shortened: false_death at 1.500 s: x\n> seed 3\n";
        assert_eq!(text, said);
    }

    #[test]
    fn seed_ranges_must_not_be_empty() {
        assert_eq!(range("3..5"), Ok(3..5));
        for bad in ["3", "5..3", "3..3", "a..4", "0..4294967297"] {
            assert!(range(bad).is_err(), "{bad}");
        }
    }
}
