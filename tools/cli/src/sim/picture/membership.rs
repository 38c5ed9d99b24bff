//! Plots about members that join, leave or return, and how soon all other members know.

use bruit_agent::terminal::plot::{Plot, Style, plot, series};
use bruit_sim::experiment::churn::Row;

use super::over_time;
use crate::sim::{churn, join_storm, mass_restart, partition};

/// Draws the share of the cluster that a node knows, over time.
pub fn join_storm(join_storm::Results { setup, report }: &join_storm::Results) -> Plot {
    let title = format!("{} nodes start at once and know one address", setup.base.nodes);
    let known = over_time("known", &report.known, 100.0);
    plot(title, "seconds since the start".to_owned(), "members known to a node (%), mean and range", vec![known])
}

/// Draws how many members a node sees up again after their restart, over time.
pub fn mass_restart(mass_restart::Results { setup, report }: &mass_restart::Results) -> Plot {
    let title = format!("{} nodes, all but {} restart", setup.base.nodes, setup.survivors);
    let back = over_time("back", &report.back, 100.0);
    let y = "members that a node sees up after the restart (%)";
    plot(title, "seconds since the first restart".to_owned(), y, vec![back])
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

/// Draws two plots by the rate of joins and departures: the time until all members know of them, and the traffic of a
/// node.
pub fn churn(churn::Results { setup, report }: &churn::Results) -> [Plot; 2] {
    let curve = |name: &str, style, of: fn(&Row) -> Option<f64>| {
        series(name, report.rows.iter().filter_map(|row| Some((row.rate, of(row)?))).collect(), style)
    };
    let times = vec![
        curve("join, p99", Style::Dots, |row| Some(row.join_known_ms.some()?.p99)),
        curve("join, p50", Style::Dashed, |row| Some(row.join_known_ms.some()?.p50)),
        curve("departure, p99", Style::Dots, |row| Some(row.leave_known_ms.some()?.p99)),
        curve("departure, p50", Style::Dashed, |row| Some(row.leave_known_ms.some()?.p50)),
    ];
    let sent = vec![curve("sent", Style::Dots, |row| Some(row.bytes_per_node_s / 1e3))];
    let title = format!("{} nodes, while members join and leave at the same rate", setup.base.nodes);
    let draw = |y, all| Plot { log_x: true, ..plot(title.clone(), "joins per second".to_owned(), y, all) };
    [draw("ms until 99 % of the nodes know", times), draw("UDP payload per node (kB/s)", sent)]
}
