//! Plays each scenario in `tests/scenarios` with several seeds. `tools/sim/GUIDE.md` says how to write one.
//!
//! ```text
//! > seeds 1..9
//! ? sees a b
//! b dead in generation 1
//! > shared a total
//! 7
//! ```
//! A command after `>` must print its lines with every seed. The commands after `?` describe the *case*: at least one
//! seed must make all of them print their lines. So a scenario fails if it no longer reaches what it was written for.
//!
//! `BRUIT_SCENARIO=WORD` plays only the scenarios with that word in their names.

use std::collections::BTreeMap;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::{env, fs};

use bruit_histories::swarm::Interpreter;

use super::files_in;

/// A command, and the lines that it is expected to print.
#[derive(Debug)]
struct Step<'a> {
    line: usize,
    command: &'a str,
    expected: Vec<&'a str>,
    shows_case: bool,
}

#[derive(Debug)]
struct Scenario<'a> {
    seeds: Range<u64>,
    steps: Vec<Step<'a>>,
}

impl<'a> Scenario<'a> {
    /// Reads a scenario. Refuses one that could pass without meeting a case.
    fn parse(text: &'a str) -> Result<Self, String> {
        let mut steps: Vec<Step<'a>> = Vec::new();
        for (line, text) in (1..).zip(text.lines()).filter(|(_, text)| !text.is_empty() && !text.starts_with('#')) {
            match text.split_at_checked(2) {
                Some((mark @ ("> " | "? "), command)) => {
                    steps.push(Step { line, command, expected: Vec::new(), shows_case: mark == "? " });
                }
                _ => steps.last_mut().ok_or(format!("line {line} follows no command"))?.expected.push(text),
            }
        }
        let seeds = steps.first().and_then(|step| seed_range(step.command));
        let seeds = seeds.ok_or("the first command must be `seeds A..B`, with two seeds or more")?;
        steps.remove(0);
        if let Some(step) = steps.iter().find(|step| step.command.starts_with("seed ")) {
            return Err(format!("line {} would give all runs the same seed; remove it", step.line));
        }
        if !steps.iter().any(|step| step.shows_case && step.expects_something()) {
            return Err("nothing shows its case; add a command after `?` that prints something other than `no`".into());
        }
        Ok(Self { seeds, steps })
    }

    /// Plays all seeds. Returns how many have met the case, or the first failure.
    fn play(&self) -> Result<usize, String> {
        let (mut met, mut misses) = (0, BTreeMap::<String, u32>::new());
        for seed in self.seeds.clone() {
            let missed = self.play_seed(seed).map_err(|failure| format!("seed {seed}, {failure}"))?;
            met += usize::from(missed.is_empty());
            for miss in missed {
                *misses.entry(miss).or_default() += 1;
            }
        }
        if met == 0 {
            let misses: Vec<String> =
                misses.iter().map(|(miss, seeds)| format!("\n    {seeds} times {miss}")).collect();
            return Err(format!("no seed meets the case{}", misses.concat()));
        }
        Ok(met)
    }

    /// Plays one seed. Returns the parts of the case that it has missed, or the first failure.
    fn play_seed(&self, seed: u64) -> Result<Vec<String>, String> {
        let (mut interpreter, mut missed) = (Interpreter::default(), Vec::new());
        interpreter.run(&format!("seed {seed}"));
        for Step { line, command, expected, shows_case } in &self.steps {
            let printed = catch_unwind(AssertUnwindSafe(|| interpreter.run(command)));
            let printed = printed.map_err(|_| format!("line {line}, `{command}`: see the panic above"))?;
            if printed != *expected {
                let difference = format!("line {line}, `{command}`: expected {expected:?}, got {printed:?}");
                if !shows_case {
                    return Err(difference);
                }
                missed.push(difference);
            }
        }
        Ok(missed)
    }
}

impl Step<'_> {
    /// Whether the step expects more than the answer that a run gives in which nothing happens.
    fn expects_something(&self) -> bool {
        !matches!(self.expected[..], [] | ["no" | "nothing" | "no value"])
    }
}

fn seed_range(command: &str) -> Option<Range<u64>> {
    let (first, end) = command.strip_prefix("seeds ")?.split_once("..")?;
    let seeds: Range<u64> = first.parse().ok()?..end.parse().ok()?;
    (seeds.end.saturating_sub(seeds.start) >= 2).then_some(seeds)
}

fn outcome(text: &str) -> Result<usize, String> {
    Scenario::parse(text)?.play()
}

#[test]
fn every_scenario_meets_its_case() {
    let word = env::var("BRUIT_SCENARIO").unwrap_or_default();
    let (mut played, mut wrong) = (0, Vec::new());
    for path in files_in("scenarios") {
        let name = path.file_name().expect("a file").to_string_lossy();
        if !name.contains(&word) {
            continue;
        }
        played += 1;
        match outcome(&fs::read_to_string(&path).expect("a readable scenario")) {
            Ok(met) => println!("{name}: {met} seeds meet the case"),
            Err(failure) => wrong.push(format!("{name}: {failure}")),
        }
    }
    assert!(played > 0, "no scenario has {word:?} in its name");
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn a_scenario_that_asserts_nothing_is_refused() {
    for (text, reason) in [
        ("> seeds 1..3\n> start a\n> disquiet\n", "nothing shows its case"),
        ("> seeds 1..3\n> start a\n> phase a\njoined\n", "nothing shows its case"),
        ("> seeds 1..3\n> start a\n? disquiet\n", "nothing shows its case"),
        ("> seeds 1..3\n> start a\n? raised counter.suspicions\nno\n", "nothing shows its case"),
        ("> seed 1\n> start a\n? phase a\njoined\n", "two seeds or more"),
        ("> seeds 1..2\n> start a\n? phase a\njoined\n", "two seeds or more"),
        ("> seeds 1..3\n> seed 1\n> start a\n? phase a\njoined\n", "the same seed"),
    ] {
        let refusal = Scenario::parse(text).expect_err(text);
        assert!(refusal.contains(reason), "{text}{refusal}");
    }
}

#[test]
fn a_scenario_fails_if_it_misses_its_case_or_a_demand() {
    let calm = "> seeds 1..3\n> start a\n> start b join a\n> run 5s\n";
    let crash = format!("{calm}> crash b\n> run 20s\n");
    let case = "? raised event.failed at a\nyes\n";
    assert_eq!(outcome(&format!("{crash}{case}")), Ok(2));
    for (text, reason) in [
        (format!("{calm}{case}"), "no seed meets the case\n    2 times line 5"),
        (format!("{crash}{case}? raised event.failed at b\nyes\n"), "no seed meets the case\n    2 times line 9"),
        (format!("{crash}? raised event.failed over 1\nyes\n"), "no seed meets the case\n    2 times line 7"),
        (format!("{crash}{case}> sees a b\nb alive in generation 1\n"), "seed 1, line 9"),
        (format!("{crash}{case}> await all-see 2 up within 1s\n"), "seed 1, line 9"),
        (format!("{crash}{case}? raised counter.misspelt\nno\n"), "seed 1, line 9"),
    ] {
        let failure = outcome(&text).expect_err(&text);
        assert!(failure.starts_with(reason), "{text}{failure}");
    }
}
