//! Plots about a cluster in which nothing happens, by the number of nodes.

use bruit_agent::terminal::plot::{Plot, Series, Style, plot, series};

use crate::sim::steady::Results;

/// Draws how many bytes of UDP payload a node sends per second, by the number of nodes.
pub fn idle_bytes(results: &[Results]) -> Plot {
    by_size(results, "UDP payload per node (bytes/s)", |p| p.report.bytes_per_node_s.mean)
}

/// Draws the processor time of a node per second, by the number of nodes. It includes the work of the simulator.
pub fn idle_work(results: &[Results]) -> Plot {
    by_size(results, "processor time per node (µs/s)", |p| p.report.cpu_ns_per_node_s.mean / 1e3)
}

/// Draws a figure by the number of nodes. A band from zero to the figure makes the axis begin at zero. So the plot
/// shows both that the figure is small and that it does not grow.
fn by_size(results: &[Results], y: &str, figure: fn(&Results) -> f64) -> Plot {
    let nodes = |p: &Results| f64::from(p.setup.base.nodes);
    let points = results.iter().map(|p| (nodes(p), figure(p))).collect();
    let band = results.iter().map(|p| (nodes(p), 0.0, figure(p))).collect();
    let node = Series { band: Some(band), ..series("a node", points, Style::Dots) };
    Plot { log_x: true, ..plot("an idle cluster".to_owned(), "nodes".to_owned(), y, vec![node]) }
}
