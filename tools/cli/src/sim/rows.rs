//! The table in which people see the figures of an experiment. Each figure has a row with its mean and its quantiles
//! over all runs.

use bruit_agent::terminal::output::{Cell, Paint, Table, bytes, micros, nanos, three_digits};
use bruit_sim::experiment::{Distribution, Memory};

/// Formats one statistic of a sample, such as its mean. Returns a dash if the sample is empty.
pub fn figure(d: Distribution, of: fn(Distribution) -> f64, show: impl Fn(f64) -> String) -> String {
    d.some().map_or_else(|| "-".to_owned(), |d| show(of(d)))
}

/// Formats one statistic of a sample of times, such as their mean. The times are in milliseconds.
pub fn time(d: Distribution, of: fn(Distribution) -> f64) -> String {
    figure(d, of, millis)
}

/// Formats a time that was measured in milliseconds.
pub fn millis(ms: f64) -> String {
    micros((ms * 1e3).round() as u64)
}

/// Formats a number of bytes that need not be whole, such as a mean.
pub fn size(n: f64) -> String {
    bytes(n.round() as u64)
}

/// Returns the line with the trace hash, for a table that has no row for it.
pub fn hash_line(hash: u64) -> String {
    format!("trace hash {hash:016x}\n")
}

/// A column of a table: its title, and the function that returns its cell in a row.
pub type Column<R> = (&'static str, fn(&R) -> Cell);

/// Returns a table with these columns and rows.
pub fn table<R>(columns: &[Column<R>], rows: &[R]) -> Table {
    let mut table = Table::new(&columns.iter().map(|(title, _)| *title).collect::<Vec<_>>());
    for row in rows {
        table.row(columns.iter().map(|(_, cell)| cell(row)));
    }
    table
}

/// A table of results for people.
pub struct Rows(pub Table);

impl Rows {
    /// Creates a table without rows. `title` is the heading of the first column, and says what the figures refer to.
    pub fn new(title: &'static str) -> Self {
        Self(Table::new(&[title, ">mean", ">p50", ">p99", ">most"]))
    }

    /// Adds a row for a figure that is a time in milliseconds.
    pub fn millis(&mut self, name: &str, d: Distribution) {
        self.row(name, d, millis);
    }

    /// Adds a row for a figure that is a time in nanoseconds.
    pub fn nanos(&mut self, name: &str, d: Distribution) {
        self.row(name, d, nanos);
    }

    /// Adds a row for a figure that is a size in bytes.
    pub fn bytes(&mut self, name: &str, d: Distribution) {
        self.row(name, d, size);
    }

    /// Adds a row for a figure without a unit.
    pub fn number(&mut self, name: &str, d: Distribution) {
        self.row(name, d, three_digits);
    }

    /// Adds a row with one number, such as how often something happened in all runs together.
    pub fn count(&mut self, name: &str, n: u64) {
        self.0.row([name.into(), n.to_string().into()]);
    }

    /// Adds the memory that the nodes allocate.
    pub fn memory(&mut self, memory: Memory) {
        self.0.row(["memory allocated, by a node".into(), bytes(memory.node_bytes).into()]);
        self.0.row(["  by all".into(), bytes(memory.all_bytes).into()]);
    }

    /// Adds a row with the trace hash. This is a hash over the course of the simulation, so it is the same whenever the
    /// experiment is repeated with the same seed.
    pub fn hash(&mut self, hash: u64) {
        self.0.row(["trace hash".into(), format!("{hash:016x}").into()]);
    }

    /// Returns the table as text.
    pub fn render(&self, paint: Paint) -> String {
        self.0.render(paint)
    }

    fn row(&mut self, name: &str, d: Distribution, show: fn(f64) -> String) {
        if d.count == 0 {
            self.0.row([name.into(), "-".into()]);
        } else {
            self.0.row([name.into(), show(d.mean).into(), show(d.p50).into(), show(d.p99).into(), show(d.max).into()]);
        }
    }
}
