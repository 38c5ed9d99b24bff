//! Formats output for a terminal: aligned tables, quantities with units, and colours if a person is reading.

use std::fmt::{Display, Write as _};
use std::io::{self, IsTerminal, Write as _};

use anstyle::{AnsiColor, Style};
use unicode_width::UnicodeWidthStr;

use crate::terminal::failure::Failure;
use crate::terminal::screen::printable;

/// Plain text.
pub const PLAIN: Style = Style::new();
/// The style of titles.
pub const BOLD: Style = Style::new().bold();
/// The style of less important text.
pub const DIM: Style = Style::new().dimmed();
/// The style of good results.
pub const GOOD: Style = AnsiColor::Green.on_default();
/// The style of results that may be bad.
pub const DOUBTFUL: Style = AnsiColor::Yellow.on_default();
/// The style of bad results.
pub const BAD: Style = AnsiColor::Red.on_default();

/// Whether to use colours. They are used only on a terminal, and not if the user has turned them off.
#[derive(Clone, Copy, Debug)]
pub struct Paint(bool);

impl Paint {
    /// No colours.
    pub const OFF: Self = Self(false);

    /// Decides whether text on standard output is coloured.
    pub fn stdout() -> Self {
        Self::when(io::stdout().is_terminal())
    }

    /// Decides whether text on standard error is coloured.
    pub fn stderr() -> Self {
        Self::when(io::stderr().is_terminal())
    }

    fn when(terminal: bool) -> Self {
        let refused = std::env::var_os("NO_COLOR").is_some_and(|v| !v.is_empty());
        let dumb = std::env::var_os("TERM").is_some_and(|t| t == "dumb");
        Self(terminal && !refused && !dumb)
    }

    /// Returns the text in this style, or unchanged if colours are off.
    pub fn paint(self, style: Style, text: &str) -> String {
        if self.0 && style != PLAIN && !text.is_empty() { format!("{style}{text}{style:#}") } else { text.to_owned() }
    }
}

/// Writes to standard output and flushes it, so that a program at the other end of a pipe receives each text at once.
pub fn print(text: &str) -> Result<(), Failure> {
    let mut out = io::stdout().lock();
    out.write_all(text.as_bytes())?;
    Ok(out.flush()?)
}

/// Prints a document as one line of JSON.
pub fn print_json(document: &impl serde::Serialize) -> Result<(), Failure> {
    print(&format!("{}\n", json(document)))
}

/// Returns a document as one line of JSON.
pub fn json(document: &impl serde::Serialize) -> String {
    // This does not fail, because our documents have string keys and no failing `Serialize`. If it failed after all,
    // the output would show the error.
    serde_json::to_string(document)
        .unwrap_or_else(|error| serde_json::json!({"schema": 1, "error": error.to_string()}).to_string())
}

/// Returns a number with its noun in the singular or plural: `1 datagram`, `2 datagrams`.
pub fn count<N: Display + PartialEq + From<u8>>(n: N, thing: &str) -> String {
    format!("{n} {thing}{}", if n == N::from(1) { "" } else { "s" })
}

/// Returns the first five names as a list, and the number of the others.
pub fn named(names: &[String]) -> String {
    named_of(names, names.len())
}

/// Like [`named`], if `names` has only some of `total` names.
pub fn named_of(names: &[String], total: usize) -> String {
    let first = &names[..names.len().min(5)];
    if total > first.len() {
        format!("{} and {} more", first.join(", "), total - first.len())
    } else {
        first.join(", ")
    }
}

/// One cell of a table.
#[derive(Debug)]
pub struct Cell {
    text: String,
    style: Style,
}

impl Cell {
    /// Creates a cell with a style. Characters that would disturb the table are replaced, see [`printable`].
    pub fn new(style: Style, text: impl Into<String>) -> Self {
        Self { text: printable(&text.into()), style }
    }
}

impl<T: Into<String>> From<T> for Cell {
    fn from(text: T) -> Self {
        Self::new(PLAIN, text)
    }
}

/// A table whose columns are as wide as their widest cell, two spaces apart. If a title begins with `>`, its column is
/// aligned to the right.
#[derive(Debug)]
pub struct Table {
    titles: Vec<&'static str>,
    rows: Vec<Vec<Cell>>,
    /// The widths of the columns in the parts that were taken; empty before the first part.
    taken_widths: Vec<usize>,
}

impl Table {
    /// Creates a table without rows.
    pub fn new(titles: &[&'static str]) -> Self {
        Self { titles: titles.to_vec(), rows: Vec::new(), taken_widths: Vec::new() }
    }

    /// Adds a row. Missing cells are empty.
    pub fn row(&mut self, cells: impl IntoIterator<Item = Cell>) {
        self.rows.push(cells.into_iter().collect());
    }

    /// Adds a row of plain text.
    pub fn text_row(&mut self, cells: impl IntoIterator<Item = impl Into<String>>) {
        self.row(cells.into_iter().map(Cell::from));
    }

    /// Returns the table as text, with a newline after each line. The line of titles is left out if all titles are
    /// empty.
    pub fn render(&self, paint: Paint) -> String {
        let (widths, mut out) = (self.widths(), String::new());
        if self.taken_widths.is_empty() && self.titles.iter().any(|t| !t.trim_start_matches('>').is_empty()) {
            let titles: Vec<Cell> = self.titles.iter().map(|t| Cell::new(BOLD, t.trim_start_matches('>'))).collect();
            self.line(&mut out, &titles, &widths, paint);
        }
        for row in &self.rows {
            self.line(&mut out, row, &widths, paint);
        }
        out
    }

    /// Returns the rows so far as text, and forgets them. Later parts have no titles, and no narrower columns.
    pub fn take_part(&mut self, paint: Paint) -> String {
        let part = self.render(paint);
        self.taken_widths = self.widths();
        self.rows.clear();
        part
    }

    fn widths(&self) -> Vec<usize> {
        self.titles.iter().enumerate().map(|(column, title)| self.width(column, title)).collect()
    }

    fn width(&self, column: usize, title: &str) -> usize {
        let cells = self.rows.iter().filter_map(|row| row.get(column)).map(|cell| cell.text.width());
        cells
            .chain([title.trim_start_matches('>').width()])
            .chain(self.taken_widths.get(column).copied())
            .max()
            .unwrap_or(0)
    }

    fn line(&self, out: &mut String, cells: &[Cell], widths: &[usize], paint: Paint) {
        let mut line = String::new();
        for ((cell, width), title) in cells.iter().zip(widths).zip(&self.titles) {
            let pad = " ".repeat(width - cell.text.width());
            let text = paint.paint(cell.style, &cell.text);
            // Writing to a string cannot fail.
            let _ = if title.starts_with('>') { write!(line, "{pad}{text}  ") } else { write!(line, "{text}{pad}  ") };
        }
        out.push_str(line.trim_end());
        out.push('\n');
    }
}

/// Formats a time for people, with three significant digits and a unit.
pub fn micros(us: u64) -> String {
    let us_f = us as f64;
    match us {
        0..1_000 => format!("{us} µs"),
        1_000..999_500 => format!("{} ms", three_digits(us_f / 1e3)),
        999_500..60_000_000 => format!("{} s", three_digits(us_f / 1e6)),
        60_000_000.. => humantime::format_duration(std::time::Duration::from_secs(us / 1_000_000)).to_string(),
    }
}

/// Formats a time that may be shorter than a microsecond.
pub fn nanos(ns: f64) -> String {
    match ns {
        ns if ns < 999.5 => format!("{ns:.0} ns"),
        ns if ns < 9_995.0 => format!("{} µs", three_digits(ns / 1e3)),
        ns => micros((ns / 1e3).round() as u64),
    }
}

/// Formats a size for people, with three significant digits and a unit.
pub fn bytes(n: u64) -> String {
    let f = n as f64;
    match n {
        0..1_000 => format!("{n} B"),
        1_000..999_500 => format!("{} kB", three_digits(f / 1e3)),
        999_500..999_500_000 => format!("{} MB", three_digits(f / 1e6)),
        999_500_000.. => format!("{} GB", three_digits(f / 1e9)),
    }
}

/// Formats a share from 0 to 1 for people, such as the loss of a link.
pub fn percent(share: f64) -> String {
    format!("{:.*} %", usize::from(share > 0.0 && share < 0.0995), share * 100.0)
}

/// Formats a number with three significant digits and no exponent.
pub fn three_digits(x: f64) -> String {
    match x {
        // The bounds are slightly below 100 and 10, because 99.96 is rounded to 100, and must not be shown as 100.0.
        x if x >= 99.95 => format!("{x:.0}"),
        x if x >= 9.995 => format!("{x:.1}"),
        x => format!("{x:.2}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_fit_their_widest_cell() {
        let mut table = Table::new(&["name", ">rtt", "zone"]);
        table.row(["a".into(), "1.20 ms".into(), "".into()]);
        table.row(["longer".into(), "9 µs".into(), "eu".into()]);
        assert_eq!(
            table.render(Paint(false)),
            "name        rtt  zone\n\
             a       1.20 ms\n\
             longer     9 µs  eu\n"
        );
    }

    #[test]
    fn names_cannot_disturb_columns() {
        let mut table = Table::new(&["", ""]);
        for name in ["東京", "e\u{301}", "a\u{202e}b", "abcde"] {
            table.row([name.into(), "x".into()]);
        }
        assert_eq!(table.render(Paint(false)), "東京   x\ne\u{301}      x\na\u{fffd}b    x\nabcde  x\n");
    }

    #[test]
    fn padding_is_never_coloured() {
        let mut table = Table::new(&["", ""]);
        table.row([Cell::new(GOOD, "ok"), "x".into()]);
        assert_eq!(table.render(Paint(false)), "ok  x\n");
        assert_eq!(table.render(Paint(true)), "\u{1b}[32mok\u{1b}[0m  x\n");
    }

    #[test]
    fn quantities_are_shown_in_fitting_units() {
        let cases = [(0, "0 µs"), (999, "999 µs"), (1_000, "1.00 ms"), (12_345, "12.3 ms"), (3_400_000, "3.40 s")];
        for (us, text) in cases {
            assert_eq!(micros(us), text);
        }
        assert_eq!(micros(61_000_000), "1m 1s");
        assert_eq!((micros(9_999), micros(999_999)), ("10.0 ms".to_owned(), "1.00 s".to_owned()), "rounded up");
        let cases = [(0.0, "0 ns"), (854.4, "854 ns"), (999.6, "1.00 µs"), (1_371.0, "1.37 µs"), (9_996.0, "10 µs")];
        for (ns, text) in cases.into_iter().chain([(12_345.0, "12 µs"), (1_234_000.0, "1.23 ms")]) {
            assert_eq!(nanos(ns), text);
        }
        assert_eq!(
            (bytes(999).as_str(), bytes(123_456).as_str(), bytes(2_500_000).as_str()),
            ("999 B", "123 kB", "2.50 MB")
        );
    }
}
