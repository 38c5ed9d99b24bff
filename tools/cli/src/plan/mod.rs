//! `bruit plan`: calculates the speed and the cost of a cluster before it runs.

mod demand;
mod document;
mod fast;
mod figures;
pub mod inputs;
mod picture;
mod sweep;
mod text;
mod zones;

use std::path::PathBuf;

use bruit_agent::terminal::failure::{Code, Failure};
use bruit_agent::terminal::output::{self, Paint};
use bruit_agent::terminal::plot;
use bruit_sim::plan::{self, Answer, Demand, PlanError};

use document::Document;
use figures::Figures;
use inputs::{Demands, Inputs};
use sweep::Sweep;
use zones::{ZoneFigures, ZoneInputs};

/// Calculate how fast updates spread, how soon a failure is detected, and what both cost
///
/// Without a demand, it describes what follows from the inputs. With --detect-within or --know-within, it finds the
/// cheapest parameters that meet the demand, and shows what limits them; parameters that are given stay as they are.
/// With --sweep, it compares several values of one input. Exit code 4 if a demand cannot be met; the nearest possible
/// result is shown then.
#[derive(Clone, Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    inputs: Inputs,
    #[command(flatten)]
    zones: ZoneInputs,
    #[command(flatten)]
    demands: Demands,
    /// Compare values of one input: a range, as in `fanout=2..10`, or a list, as in `loss=0,0.1,0.3`. The input is
    /// nodes, fanout, loss, dead or interval
    #[arg(long, value_name = "KEY=VALUES", value_parser = sweep::sweep, conflicts_with = "demand")]
    sweep: Option<Sweep>,
    /// Draw the curves into this SVG file
    #[arg(long, value_name = "FILE")]
    svg: Option<PathBuf>,
    /// Print one JSON document
    #[arg(long)]
    json: bool,
}

/// Calculates the plan and prints it.
pub fn run(args: &Args) -> Result<(), Failure> {
    let args = &Args { inputs: args.inputs.configured()?, ..args.clone() };
    match &args.sweep {
        Some(sweep) => compare(args, sweep),
        None => describe(args),
    }
}

fn compare(args: &Args, sweep: &Sweep) -> Result<(), Failure> {
    let timing = args.inputs.timing;
    let rows = sweep.run(&args.inputs).map_err(input_failure)?;
    if args.json {
        output::print_json(&sweep.document(&args.inputs, &args.demands, &rows))?;
    } else {
        output::print(&sweep.table(timing, &rows, Paint::stdout()))?;
    }
    plot::save(args.svg.as_deref(), || picture::sweep(&args.inputs, sweep, &rows))
}

fn describe(args: &Args) -> Result<(), Failure> {
    let model = args.inputs.model().map_err(input_failure)?;
    let Some(demand) = args.demands.demand() else {
        let figures = Figures::of(&args.inputs).map_err(input_failure)?;
        return show(args, &args.inputs, &figures, None);
    };
    if args.inputs.agent.fast_suspicion && args.demands.max_bytes_per_node.is_some() {
        let failure = Failure::new(Code::Usage, "--max-bytes-per-node cannot limit the pings of the profile realtime");
        return Err(failure.advise("plan with --profile lan, and add the traffic of `bruit plan --profile realtime`"));
    }
    let answer = plan::solve(&args.inputs.ground(&model), &demand).map_err(input_failure)?;
    let inputs = args.inputs.with_answer(&answer);
    let figures =
        Figures::with(&inputs, &inputs.model().map_err(input_failure)?, answer.watch.clone()).map_err(input_failure)?;
    show(args, &inputs, &figures, Some((&demand, &answer)))
}

fn show(args: &Args, inputs: &Inputs, figures: &Figures, solved: Option<(&Demand, &Answer)>) -> Result<(), Failure> {
    let picture = || plot::save(args.svg.as_deref(), || picture::coverage(inputs, figures));
    let zones = ZoneFigures::of(inputs, &args.zones).map_err(input_failure)?;
    if args.json {
        let document = Document::new(inputs, &args.demands, figures, solved.map(|(_, answer)| answer));
        output::print_json(&document.with_zones(zones))?;
    }
    if let Some((demand, answer)) = solved.filter(|(_, answer)| !answer.met) {
        picture()?;
        return Err(demand::not_met(demand, answer));
    }
    if !args.json {
        if let Some((demand, answer)) = solved {
            output::print(&format!("{}\n", demand::met(demand, answer)))?;
        }
        output::print(&text::plan(inputs, figures, Paint::stdout()))?;
        if let Some(zones) = zones {
            output::print(&format!("\n{}", zones.render(Paint::stdout())))?;
        }
    }
    picture()
}

/// Turns an error in the inputs into a failure with the exit code for wrong usage, and adds advice.
fn input_failure(error: PlanError) -> Failure {
    let advice = match error {
        PlanError::Config(_) => {
            "`gossip_interval` is --interval here; defaults are adjusted to the inputs that you give"
        }
        _ => "`bruit plan --help` lists all inputs with their ranges",
    };
    Failure::new(Code::Usage, error).advise(advice)
}
