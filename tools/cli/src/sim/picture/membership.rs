//! Plots about members that join or return, and how soon all other members know.

use bruit_agent::terminal::plot::{Plot, plot};

use super::over_time;
use crate::sim::{join_storm, partition};

/// Draws the share of the cluster that a node knows, over time.
pub fn join_storm(join_storm::Results { setup, report }: &join_storm::Results) -> Plot {
    let title = format!("{} nodes start at once and know one address", setup.base.nodes);
    let known = over_time("known", &report.known, 100.0);
    plot(title, "seconds since the start".to_owned(), "members known to a node (%), mean and range", vec![known])
}

/// Draws how many members the nodes of each side consider up, after the cut and after the healing. The time axis is
/// logarithmic, because members need seconds to notice the cut, but only fractions of a second to notice the healing.
pub fn partition(partition::Results { setup, report }: &partition::Results) -> Plot {
    let all = vec![
        over_time("side A, after the cut", &report.parting[0], 1.0),
        over_time("side B, after the cut", &report.parting[1], 1.0),
        over_time("side A, after healing", &report.joining[0], 1.0),
        over_time("side B, after healing", &report.joining[1], 1.0),
    ];
    let side = setup.side_percent;
    let title = format!("a partition of {} nodes, {side} % on side A and {} % on side B", setup.base.nodes, 100 - side);
    let x = "seconds since the cut, or since it has healed".to_owned();
    Plot { log_x: true, ..plot(title, x, "members that a node sees up, mean and range", all) }
}
