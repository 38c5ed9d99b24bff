//! The steps that the experiments share: run with a progress line, print the results, and save the plot.

use std::path::Path;

use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output::{self, Paint};
use bruit_agent::terminal::plot;
use bruit_agent::terminal::progress::Line;
use bruit_sim::experiment::{Progress, SetupError};

use super::common::{Common, setup_failure};
use super::document::Object;

/// The setup of an experiment and its results.
pub struct Results<S, R> {
    pub setup: S,
    pub report: R,
}

/// Runs an experiment, and prints its `document` or its `text`. Then writes its `picture` to the file `svg`, whose path
/// is checked before the long run.
pub fn run<R>(
    common: &Common,
    svg: Option<&Path>,
    simulate: impl FnOnce() -> Result<R, Failure>,
    document: fn(&R) -> Object,
    text: fn(&R, Paint) -> String,
    picture: fn(&R) -> String,
) -> Result<(), Failure> {
    plot::writable(svg)?;
    let results = simulate()?;
    let shown = show(common, &results, document, text);
    plot::save_svg(svg, || picture(&results))?;
    shown
}

/// Prints the `document` of an experiment if the user wants JSON, and otherwise its `text`.
pub fn show<R>(
    common: &Common,
    results: &R,
    document: fn(&R) -> Object,
    text: fn(&R, Paint) -> String,
) -> Result<(), Failure> {
    if common.json { output::print_json(&document(results)) } else { output::print(&text(results, Paint::stdout())) }
}

/// Runs an experiment of the library with a progress line, which shows how many runs have ended.
pub fn simulate<S, R>(
    name: &str,
    setup: S,
    simulation: impl FnOnce(&S, Progress<'_>) -> Result<R, SetupError>,
) -> Result<Results<S, R>, Failure> {
    let line = Line::new(name);
    let report = simulation(&setup, &|done, of| line.runs(done, of)).map_err(setup_failure)?;
    Ok(Results { setup, report })
}

/// Runs an experiment as [`simulate`] does. Then reports its wall-clock time and memory, unless the output is JSON.
pub fn simulate_timed<S, R>(
    name: &str,
    common: &Common,
    setup: S,
    simulation: impl FnOnce(&S, Progress<'_>) -> Result<R, SetupError>,
) -> Result<Results<S, R>, Failure> {
    let line = Line::new(name);
    let report = simulation(&setup, &|done, of| line.runs(done, of)).map_err(setup_failure)?;
    line.end(common.json);
    Ok(Results { setup, report })
}
