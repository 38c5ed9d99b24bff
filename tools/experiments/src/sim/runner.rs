//! The steps that the experiments share: run with a progress line, print the results, and save the plot.

use std::path::Path;

use bruit::sim::experiment::{Progress, SetupError};
use bruit_terminal::failure::Failure;
use bruit_terminal::output::{self, Paint};
use bruit_terminal::plot;
use bruit_terminal::progress::Line;
use serde::Serialize;

use super::common::{Common, setup_failure};

/// The setup of an experiment and its results.
pub struct Results<S, R> {
    pub setup: S,
    pub report: R,
}

/// An experiment of the library. It reports how many runs have ended, and how many there are.
type Simulation<S, R> = fn(&S, Progress<'_>) -> Result<R, SetupError>;

/// Runs an experiment, and prints its `document` or its `text`. Then writes its `picture` to the file `svg`, whose path
/// is checked before the long run.
pub fn run<R, D: Serialize>(
    common: &Common,
    svg: Option<&Path>,
    simulate: impl FnOnce() -> Result<R, Failure>,
    document: fn(&R) -> D,
    text: fn(&R, Paint) -> String,
    picture: fn(&R) -> String,
) -> Result<(), Failure> {
    plot::writable(svg)?;
    let results = simulate()?;
    let shown = if common.json {
        output::print_json(&document(&results))
    } else {
        output::print(&text(&results, Paint::stdout()))
    };
    plot::save_svg(svg, || picture(&results))?;
    shown
}

/// Runs a simulation with a progress line.
pub fn simulate<S, R>(name: &str, setup: S, simulation: Simulation<S, R>) -> Result<Results<S, R>, Failure> {
    with_progress(&Line::new(name), setup, simulation)
}

/// Runs a simulation as [`simulate`] does. Then reports its wall-clock time and memory, unless the output is JSON.
pub fn simulate_timed<S, R>(
    name: &str,
    common: &Common,
    setup: S,
    simulation: Simulation<S, R>,
) -> Result<Results<S, R>, Failure> {
    let line = Line::new(name);
    let results = with_progress(&line, setup, simulation)?;
    line.end(common.json);
    Ok(results)
}

fn with_progress<S, R>(line: &Line, setup: S, simulation: Simulation<S, R>) -> Result<Results<S, R>, Failure> {
    let report = simulation(&setup, &|done, of| line.runs(done, of)).map_err(setup_failure)?;
    Ok(Results { setup, report })
}
