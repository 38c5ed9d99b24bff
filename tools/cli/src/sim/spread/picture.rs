//! Plots about the spread of one update: the share of nodes that know it over time, and how this time grows with the
//! cluster.

use bruit_agent::terminal::plot::{Plot, Style, plot, series};
use bruit_sim::experiment::spread::Coverage;
use bruit_sim::experiment::{Engine, Timing};

use crate::sim::common::engine_description;
use crate::sim::spread::{Results, unit};

fn title(results: &Results) -> String {
    let setup = &results.setup;
    let percent = |permille: u32| f64::from(permille) / 10.0;
    let loss = percent(setup.base.link.loss_permille);
    let (mode, fanout) = (setup.mode.name(), setup.base.config.fanout);
    format!("{mode}, fanout {fanout}, loss {loss} %, {} % dead", percent(setup.dead_permille))
}

/// Draws the share of informed nodes by round, with a band that contains the values of nine of ten runs.
pub fn coverage(results: &Results) -> Plot {
    let report = &results.report;
    let share = |c: &Coverage| (c.round, 100.0 * c.mean);
    let style = match results.setup.timing {
        Timing::Rounds => Style::Dots,
        Timing::Event => Style::Line,
    };
    let mut ours = series(engine_description(Engine::Node), report.coverage.iter().map(share).collect(), style);
    ours.band = Some(report.coverage.iter().map(|c| (c.round, 100.0 * c.p5, 100.0 * c.p95)).collect());
    let end = report.coverage.last().map_or(0.0, |c| c.round);
    let theory = report.theory.iter().map(|theory| {
        let points = theory.coverage.iter().filter(|(round, _)| *round <= end);
        let points = points.map(|(round, share)| (*round, 100.0 * share)).collect();
        series(&format!("theory: {}", theory.name), points, Style::Dashed)
    });
    let title = format!("{} nodes, {}", results.setup.base.nodes, title(results));
    // Draw the theoretical curve on top and dashed, so that both curves are visible where they agree.
    let all = theory.into_iter().chain([ours]).collect();
    plot(title, unit(results.setup.timing).to_owned(), "informed nodes (%), mean and p5 to p95", all)
}

/// Draws the time until all nodes know the update, as mean and p99, by the number of nodes.
pub fn by_size(results: &[Results]) -> Plot {
    let nodes = |p: &Results| f64::from(p.setup.base.nodes);
    let ours = |of: fn(&Results) -> f64| results.iter().map(|p| (nodes(p), of(p))).collect();
    let theory = |late: bool| {
        let time = |p: &Results| {
            let (mean, p99) = p.report.theory.as_ref()?.rounds_to[2];
            Some((nodes(p), if late { p99 } else { mean }))
        };
        results.iter().filter_map(time).collect()
    };
    let all = vec![
        series("theory, mean", theory(false), Style::Dashed),
        series("theory, p99", theory(true), Style::Dashed),
        series("measured, mean", ours(|p| p.report.rounds_to[2].mean), Style::Dots),
        series("measured, p99", ours(|p| p.report.rounds_to[2].p99), Style::Dots),
    ];
    let title = results.first().map(title).unwrap_or_default();
    let y = format!("{} until all nodes know", results.first().map_or("", |p| unit(p.setup.timing)));
    Plot { log_x: true, ..plot(title, "nodes".to_owned(), &y, all) }
}
