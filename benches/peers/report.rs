//! Reports which library was better in each task, and by how much: as a table for people, or as JSON for programs.

use std::cmp::Ordering;
use std::fmt::Write as _;

use serde_json::{Value, json};

/// The results for a cluster of one size.
pub struct Table {
    /// The library that bruit is compared with.
    pub peer: &'static str,
    /// The number of members.
    pub members: usize,
    /// One row for each measured quantity.
    pub rows: Vec<Row>,
}

/// One row of the results: a quantity that was measured with both libraries.
pub struct Row {
    /// The name of the benchmark task, such as answering a ping.
    pub task: &'static str,
    /// The unit of the measured quantity, such as nanoseconds or bytes.
    pub unit: &'static str,
    /// bruit's result: the median of its measurements.
    pub bruit: f64,
    /// The result of the other library: the median of its measurements.
    pub peer: f64,
    /// Whether the quantity is a cost and not a gain.
    pub less_is_better: bool,
}

impl Row {
    /// Makes a row for a quantity that should be small.
    pub const fn cost(task: &'static str, unit: &'static str, bruit: f64, peer: f64) -> Self {
        Self { task, unit, bruit, peer, less_is_better: true }
    }

    /// Makes a row for a quantity that should be large.
    pub const fn gain(task: &'static str, unit: &'static str, bruit: f64, peer: f64) -> Self {
        Self { less_is_better: false, ..Self::cost(task, unit, bruit, peer) }
    }

    /// Returns how many times better bruit's result is than that of the other library; `None` when one of the results
    /// is 0.
    fn ratio(&self) -> Option<f64> {
        let (bruit, peer) = if self.less_is_better { (self.bruit, self.peer) } else { (self.peer, self.bruit) };
        (bruit > 0.0 && peer > 0.0).then(|| peer / bruit)
    }

    fn ahead(&self, name: &'static str) -> &'static str {
        let (bruit, peer) = if self.less_is_better { (self.bruit, self.peer) } else { (self.peer, self.bruit) };
        match bruit.total_cmp(&peer) {
            Ordering::Less => "bruit",
            Ordering::Equal => "",
            Ordering::Greater => name,
        }
    }
}

/// Returns the tables as text of 80 columns.
pub fn text(tables: &[Table]) -> String {
    let mut out = String::new();
    for table in tables {
        let _ = writeln!(
            out,
            "N = {}\n{:<28}{:<13}{:>11}{:>11}{:>11}  ahead",
            table.members, "task", "unit", "bruit", table.peer, "times"
        );
        for row in &table.rows {
            let ratio = row.ratio().map_or_else(String::new, |ratio| format!("{ratio:.2}"));
            let _ = writeln!(
                out,
                "{:<28}{:<13}{:>11}{:>11}{:>11}  {}",
                row.task,
                row.unit,
                number(row.bruit),
                number(row.peer),
                ratio,
                row.ahead(table.peer)
            );
        }
        out.push('\n');
    }
    out.push_str(
        "Medians; `times` above 1: bruit is that much better. foca has no checksum, no cluster and no names;\n\
         chitchat no checksum.\n",
    );
    out
}

/// Formats a number. Numbers below 100 that are not whole get two decimals, others none.
fn number(figure: f64) -> String {
    if figure >= 100.0 || figure.fract() == 0.0 { format!("{figure:.0}") } else { format!("{figure:.2}") }
}

/// Returns the tables as JSON.
pub fn json(tables: &[Table]) -> Value {
    let row = |name: &'static str, row: &Row| {
        json!({
            "task": row.task, "unit": row.unit, "bruit": row.bruit, name: row.peer,
            "times_better": row.ratio(), "less_is_better": row.less_is_better, "ahead": row.ahead(name),
        })
    };
    let table = |table: &Table| {
        json!({
            "peer": table.peer, "members": table.members,
            "rows": table.rows.iter().map(|r| row(table.peer, r)).collect::<Vec<_>>(),
        })
    };
    json!({ "tables": tables.iter().map(table).collect::<Vec<_>>() })
}
