//! The plot about published rumors: how many nodes are not reached by gossip.

use bruit_agent::config::Setting;
use bruit_agent::terminal::plot::{Plot, Style, plot, series};
use bruit_sim::experiment::rumors::Row;

use crate::sim::rumors::Results;

/// Draws the share of nodes that gossip does not reach, against the number of copies sent. These nodes get the rumor
/// later by anti-entropy. There is one curve for each kind of stop rule, with one dot for each value of its parameter
/// k.
pub fn left_to_repair(Results { setup, report, .. }: &Results) -> Plot {
    let mut curves: Vec<(String, Vec<(f64, f64)>)> = Vec::new();
    let kind = |row: &Row| row.rule.show().rsplit_once('-').map(|(kind, _)| kind.to_owned()).unwrap_or_default();
    for row in &report.rows {
        let dot = (row.told.mean, row.residue.mean);
        match curves.iter_mut().find(|(other, _)| *other == kind(row)) {
            Some((_, dots)) => dots.push(dot),
            None => curves.push((kind(row), vec![dot])),
        }
    }
    let curves = curves.into_iter().map(|(name, dots)| series(&name, dots, Style::Dots)).collect();
    let loss = f64::from(setup.base.link.loss_permille) / 10.0;
    let title = format!("one rumor in gossip rounds, {} nodes, loss {loss} %", setup.base.nodes);
    let (x, y) = ("copies sent per node", "share of nodes that gossip misses");
    Plot { log_y: true, ..plot(title, x.to_owned(), y, curves) }
}
