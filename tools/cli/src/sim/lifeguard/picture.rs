//! Draws the results of Lifeguard's experiment.

use bruit_agent::terminal::plot::{Plot, Style, plot, series};
use bruit_sim::experiment::lifeguard as blocks;

use super::Results;

/// Draws the false positives by the number of blocked members. There is one curve for each of the compared protocols.
pub fn false_positives(Results { setup, report }: &Results) -> Plot {
    let curve = |row: &blocks::RowReport| {
        let mut points: Vec<(f64, f64)> = Vec::new();
        for cell in &row.cells {
            let (members, wrong) =
                (f64::from(cell.blocks.members), cell.runs.iter().map(|r| r.false_positives).sum::<u64>());
            match points.iter_mut().find(|(x, _)| *x == members) {
                Some((_, y)) => *y += wrong as f64,
                None => points.push((members, wrong as f64)),
            }
        }
        series(row.row.name(), points, Style::Dots)
    };
    let all = report.rows.iter().map(curve).collect();
    let title = format!("{} members, some of which are blocked repeatedly", setup.base.nodes);
    Plot { log_y: true, ..plot(title, "blocked members".to_owned(), "false positives", all) }
}

/// Draws the time until a blocked member is detected against the number of false positives. There is one dot for each
/// of the compared protocols.
pub fn latency(Results { setup, report }: &Results) -> Plot {
    let dot = |row: &blocks::RowReport| {
        let wrong = row.total(|run| run.false_positives) as f64;
        let found = row.times(|run| &run.first_detected_ms);
        let points = if found.count > 0 { vec![(wrong, found.p50 / 1e3)] } else { Vec::new() };
        series(row.row.name(), points, Style::Dots)
    };
    let all = report.rows.iter().map(dot).collect();
    let title = format!("{} members, some of which are blocked repeatedly", setup.base.nodes);
    Plot { log_x: true, ..plot(title, "false positives".to_owned(), "seconds until the first detection, p50", all) }
}
