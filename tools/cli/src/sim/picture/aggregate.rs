//! Plots about averaging by gossip: how far the estimate of the least accurate node is from the true value.

use bruit_agent::terminal::plot::{Plot, Series, Style, plot, series};

use crate::sim::aggregate::{Results, Row};

/// The lowest relative error that is drawn. With smaller errors, the estimates of all nodes are right to five digits.
const LEAST: f64 = 1e-5;

/// Draws the relative error of the least accurate node by round, with one curve for each method of averaging. Uses only
/// the runs with the highest loss.
pub fn averaging(Results { setup, rows }: &Results) -> Plot {
    let loss = rows.iter().map(|row| row.loss_permille).max().unwrap_or(0);
    let curve = |row: &Row| -> Series {
        let points = (1..).map(f64::from).zip(&row.report.worst).map(|(round, (mean, _))| (round, mean.max(LEAST)));
        series(row.name.label(), points.collect(), Style::Line)
    };
    let right = series("error of 1 %", vec![(1.0, 0.01), (f64::from(setup.rounds), 0.01)], Style::Dashed);
    let results = rows.iter().filter(|row| row.loss_permille == loss).map(curve);
    let title = format!("averaging among {} nodes, loss {} %", setup.base.nodes, f64::from(loss) / 10.0);
    let y = "relative error of the least accurate node";
    Plot { log_y: true, ..plot(title, "round".to_owned(), y, [right].into_iter().chain(results).collect()) }
}
