//! The tables of histograms and of dropped datagrams, which several commands print.

use bruit_agent::protocol::view::{Distribution, Pairs};
use bruit_agent::terminal::output::{Cell, DOUBTFUL, Paint, Table, micros};

/// Returns a table with the distribution of each time that the agent measures.
pub fn distributions(histograms: &Pairs<Distribution>) -> Table {
    let mut table = Table::new(&["time", ">count", ">min", ">p50", ">p90", ">p99", ">p99.9", ">max"]);
    for (name, d) in &histograms.0 {
        let times = [d.min, d.p50, d.p90, d.p99, d.p999, d.max]
            .map(|us| Cell::from(if d.count == 0 { "-".to_owned() } else { micros(us) }));
        table.row([Cell::from(name.replace('_', " ")), d.count.to_string().into()].into_iter().chain(times));
    }
    table
}

/// Returns the table of dropped datagrams, by reason.
pub fn drops(drops: &Pairs<u64>, paint: Paint) -> String {
    let mut table = Table::new(&["dropped because", ">datagrams"]);
    for (reason, n) in drops.0.iter().filter(|(_, n)| *n > 0) {
        table.row([reason.replace('_', " ").into(), Cell::new(DOUBTFUL, n.to_string())]);
    }
    if drops.0.iter().all(|(_, n)| *n == 0) { "nothing dropped\n".to_owned() } else { table.render(paint) }
}
