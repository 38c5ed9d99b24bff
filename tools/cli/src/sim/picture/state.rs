//! Plots about the repair of replicated state.

use bruit_agent::terminal::plot::{Plot, Series, Style, plot, series};

use crate::sim::state::{Results, Row};

/// The length of one entry of the replicated state in bytes: a key, its value and their header.
const ENTRY: f64 = bruit_sim::experiment::state::ENTRY as f64;

/// Draws how many bytes two nodes exchange until they agree, by the number of keys in which they differ. For
/// comparison, a dashed line shows how many bytes they may exchange at most: three times the size of these keys plus
/// 2.5 kB.
pub fn repair(results: &[&Results]) -> Plot {
    let curve = |(owners, loss): (u32, u32), rows: Vec<&Row>| -> Series {
        let points = rows.into_iter().map(|row| (f64::from(row.differ), row.of("bytes").mean)).collect();
        series(&format!("{owners} owners, loss {} %", f64::from(loss) / 10.0), points, Style::Line)
    };
    let mut all = Vec::new();
    for results in results {
        for loss in [0, 200] {
            let rows: Vec<&Row> = results.rows.iter().filter(|row| row.loss_permille == loss).collect();
            if !rows.is_empty() {
                all.push(curve((results.owners, loss), rows));
            }
        }
    }
    let allowed = [1.0, 10.0, 100.0, 1_000.0].map(|keys| (keys, 3.0 * ENTRY * keys + 2_500.0)).to_vec();
    all.push(series("3 × their size + 2.5 kB", allowed, Style::Dashed));
    let title = "repair of the state between two nodes".to_owned();
    Plot {
        log_x: true,
        log_y: true,
        ..plot(title, "keys that differ".to_owned(), "bytes exchanged until the nodes agree", all)
    }
}
