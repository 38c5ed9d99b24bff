//! Fills the section of `docs/spec/experiments.md` about the spread of one update.

use bruit_agent::terminal::failure::{Code, Failure};
use bruit_agent::terminal::output::three_digits;
use bruit_sim::experiment::Engine;
use bruit_sim::experiment::spread::Report;

use crate::sim::all::section::Section;
use crate::sim::common::engine_description;
use crate::sim::picture;
use crate::sim::spread::{Args, Results, document, simulate};

/// The flags of the experiments whose results are compared with theory.
const BESIDE_THEORY: [&str; 12] = [
    "",
    "--loss 0.1",
    "--fanout 1",
    "--mode pull",
    "--mode pull --fanout 1",
    "--mode pull --loss 0.1",
    "--mode push-pull --fanout 1",
    "--mode push-pull --loss 0.1",
    "--timing event",
    "--timing event --latency 0.5",
    "--timing event --mode pull --fanout 1",
    "--timing event --mode push-pull --fanout 1",
];
/// The flags of the one experiment in [`BESIDE_THEORY`] that is drawn.
const DRAWN: &str = "--timing event";
/// The command for the plot that shows how long an update needs to reach all nodes, by the size of the cluster. The
/// sizes are evenly spaced on a logarithmic axis.
const SIZES: &str = "spread --sizes 10,32,100,316,1000";
/// The largest allowed difference between the mean time in which an update spreads and the time that theory predicts.
/// The difference may be the first number (in rounds or intervals) plus the second number times the standard error of
/// the mean.
const NEAR: (f64, f64) = (0.1, 4.0);
/// The largest allowed difference between the 99th percentile of the time in which an update spreads and the value that
/// theory predicts, in rounds or intervals.
const NEAR_P99: f64 = 1.0;

/// Runs the experiments on the spread of one update, and adds their results to the section.
pub fn fill(section: &mut Section) -> Result<(), Failure> {
    let mut rows = Vec::new();
    let mut near = true;
    for flags in BESIDE_THEORY {
        let all = one(section, flags)?;
        near &= is_as_expected(&all.report);
        if flags == DRAWN {
            section.picture("spread-time.svg", picture::coverage(&all).svg());
        }
        rows.push(row(flags, &all));
    }
    section.rows("rows", rows);
    section.claim("near", near);
    let eager = [3, 4].map(|fanout| one(section, &format!("--timing event --eager --fanout {fanout}")));
    let [three, four] = eager.map(|all| all.map(|all| all.report.rounds_to[0].mean));
    let (three, four) = (three?, four?);
    section.set("eager_3", three_digits(three));
    section.set("eager_4", three_digits(four));
    // With `--eager`, the source sends the update at once. In the theoretical model, the source waits for its next
    // gossip round, which takes half an interval on average. According to the model, 99 % of the nodes know the update
    // after 1.1 intervals with a fanout of 3, and after 0.7 intervals with a fanout of 4. Check that `--eager` saves
    // about half an interval.
    section.claim("half", [1.1 - three, 0.7 - four].iter().all(|saved| (0.4..=0.65).contains(saved)));
    let sizes = simulate(&section.command::<Args>(SIZES)?)?;
    sizes.iter().for_each(|size| section.keep(&document(size)));
    section.picture("spread-sizes.svg", picture::by_size(&sizes).svg());
    Ok(())
}

fn is_as_expected(report: &Report) -> bool {
    let Some(theory) = &report.theory else { return false };
    theory.rounds_to.iter().zip(report.rounds_to).all(|((mean, p99), ours)| {
        (ours.mean - mean).abs() <= NEAR.0 + NEAR.1 * ours.standard_error && (ours.p99 - p99).abs() <= NEAR_P99
    })
}

fn one(section: &mut Section, flags: &str) -> Result<Results, Failure> {
    let args = section.command::<Args>(format!("spread {flags}").trim_end())?;
    let all = simulate(&args)?.pop().ok_or_else(|| Failure::new(Code::Failed, "nothing was played"))?;
    section.keep(&document(&all));
    Ok(all)
}

fn row(flags: &str, Results { setup, report }: &Results) -> Vec<String> {
    let flags = if flags.is_empty() { format!("(fanout {})", setup.base.config.fanout) } else { format!("`{flags}`") };
    let all = report.rounds_to[2];
    let mut cells = vec![flags, engine_description(Engine::Node).to_owned()];
    let theory = report.theory.as_ref();
    let (mean, p99) = theory.map_or((f64::NAN, f64::NAN), |theory| theory.rounds_to[2]);
    cells.extend([all.mean, mean, all.p99, p99].map(three_digits));
    let closed = theory.and_then(|theory| theory.closed);
    let closed =
        closed.map_or_else(String::new, |closed| format!("; {}: {}", closed.name, three_digits(closed.rounds)));
    cells.push(format!("{}{closed}", theory.map_or("", |theory| theory.name)));
    cells
}
