//! The figures of several systems side by side: which one leads, and how they are shown.

use std::collections::BTreeMap;

use bruit_agent::terminal::output;
use serde_json::{Value, json};

use crate::figures::{Spread, rounded};

/// A system leads only if the larger median is more than this many times the smaller one.
const LEAD: f64 = 1.1;
/// The same for figures that were measured only once.
const LEAD_OF_ONE_RUN: f64 = 1.25;
/// The cell of a system that has no figure.
pub(crate) const NOT_RUN: &str = "not run";

/// The name of a column that shows what the machine permits. It takes no part in the race, so it never leads.
pub(crate) const REFERENCE: &str = "floor";

/// The kind of a figure. Less is better, except for a `Gain`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unit {
    Nanoseconds,
    Bytes,
    Count,
    Gain,
}

impl Unit {
    /// Formats a figure with three significant digits.
    fn show(self, figure: f64) -> String {
        if figure.is_infinite() {
            return "never".to_owned();
        }
        let units: &[&str] = match self {
            Self::Nanoseconds => &[" ns", " µs", " ms", " s"],
            Self::Bytes => &[" B", " kB", " MB", " GB"],
            Self::Count | Self::Gain => &[""],
        };
        let short = |figure: f64| format!("{figure:.2e}").parse().unwrap_or(figure);
        let steps = (1..units.len()).take_while(|steps| short(figure) >= 1e3_f64.powi(*steps as i32)).count();
        let mut text = short(figure / 1e3_f64.powi(steps as i32)).to_string();
        // With three digits, a number above 999 has no decimals.
        let len = if text.contains('.') { 0 } else { text.len() };
        (1..len).rev().filter(|at| (len - at) % 3 == 0).for_each(|at| text.insert(at, ','));
        text + units[steps]
    }
}

/// One figure of all systems.
#[derive(Debug)]
struct Row {
    title: String,
    /// The condition under which it was measured, if the table has a set of columns for each.
    group: String,
    unit: Unit,
    /// The result of each run, by system. An event that never happened has an infinite time.
    runs: BTreeMap<&'static str, Vec<f64>>,
}

impl Row {
    fn median(&self, system: &str) -> Option<f64> {
        Spread::of(self.runs.get(system)?.iter().copied()).map(|spread| spread.median)
    }

    /// Returns the system that was better than all others in each run, and by a margin in the median.
    fn leader(&self) -> Option<&'static str> {
        let is_better = |ours: f64, theirs: f64, by: f64| match self.unit {
            Unit::Gain => ours > theirs * by,
            Unit::Nanoseconds | Unit::Bytes | Unit::Count => ours * by < theirs,
        };
        let beats = |ours: &str, theirs: &str| {
            let lead = if self.runs[ours].len() > 1 { LEAD } else { LEAD_OF_ONE_RUN };
            self.runs[ours].iter().zip(&self.runs[theirs]).all(|(ours, theirs)| is_better(*ours, *theirs, 1.0))
                && self
                    .median(ours)
                    .zip(self.median(theirs))
                    .is_some_and(|(ours, theirs)| is_better(ours, theirs, lead))
        };
        let systems = || self.runs.keys().copied().filter(|system| *system != REFERENCE);
        systems().find(|ours| systems().count() > 1 && systems().all(|theirs| theirs == *ours || beats(ours, theirs)))
    }

    fn cell(&self, system: &str, mark: &str) -> String {
        let mark = if self.leader() == Some(system) { mark } else { "" };
        self.median(system)
            .map_or_else(|| NOT_RUN.to_owned(), |median| format!("{mark}{}{mark}", self.unit.show(median)))
    }
}

/// The results of one part of the race.
#[derive(Debug)]
pub(crate) struct Table {
    /// The name of its block in the documents.
    pub name: &'static str,
    /// The text above the titles of the rows.
    corner: String,
    systems: Vec<&'static str>,
    rows: Vec<Row>,
    /// The sentences below the table.
    pub note: String,
}

impl Table {
    pub(crate) fn new(name: &'static str, corner: String, systems: &[&'static str], note: String) -> Self {
        Self { name, corner, systems: systems.to_vec(), rows: Vec::new(), note }
    }

    /// Adds the result of one run of one system.
    pub(crate) fn add(&mut self, (title, group): (&str, &str), unit: Unit, system: &'static str, figure: f64) {
        let at = self.rows.iter().position(|row| row.title == title && row.group == group).unwrap_or_else(|| {
            self.rows.push(Row { title: title.to_owned(), group: group.to_owned(), unit, runs: BTreeMap::new() });
            self.rows.len() - 1
        });
        self.rows[at].runs.entry(system).or_default().push(figure);
    }

    /// Returns the table for a terminal, with a line for each figure.
    pub(crate) fn text(&self) -> output::Table {
        let mut table = output::Table::new(&["", ">", ">", ">", ">"][..=self.systems.len()]);
        table.text_row([self.corner.as_str()].into_iter().chain(self.systems.iter().copied()));
        for row in &self.rows {
            let title = if row.group.is_empty() { row.title.clone() } else { format!("{}; {}", row.group, row.title) };
            table.text_row([title].into_iter().chain(self.systems.iter().map(|system| row.cell(system, "*"))));
        }
        table
    }

    /// Returns the table and its note as Markdown. Each group has its own columns.
    pub(crate) fn markdown(&self) -> String {
        let groups = distinct(self.rows.iter().map(|row| row.group.as_str()));
        let columns = || groups.iter().flat_map(|group| self.systems.iter().map(move |system| (*group, *system)));
        let head = |(group, system): (&str, &str)| match group {
            _ if group.is_empty() || system != self.systems[0] => system.to_owned(),
            _ => format!("{group}: {system}"),
        };
        let mut lines = vec![[self.corner.clone()].into_iter().chain(columns().map(head)).collect()];
        for title in distinct(self.rows.iter().map(|row| row.title.as_str())) {
            let cell = |(group, system): (&str, &str)| {
                let row = self.rows.iter().find(|row| row.title == title && row.group == group);
                row.map_or_else(|| NOT_RUN.to_owned(), |row| row.cell(system, "**"))
            };
            lines.push([title.to_owned()].into_iter().chain(columns().map(cell)).collect());
        }
        format!("{}\n\n{}", markdown(&lines), self.note)
    }

    /// Returns the rows as JSON. An infinite time is `null`.
    pub(crate) fn json(&self) -> Value {
        let row = |row: &Row| {
            let system = |(system, runs): (&&str, &Vec<f64>)| {
                let runs: Vec<f64> = runs.iter().copied().map(rounded).collect();
                ((*system).to_owned(), json!({ "median": row.median(system).map(rounded), "runs": runs }))
            };
            let unit = match row.unit {
                Unit::Nanoseconds => "ns",
                Unit::Bytes => "bytes",
                Unit::Count | Unit::Gain => "count",
            };
            json!({
                "title": row.title, "group": row.group, "unit": unit, "less_is_better": row.unit != Unit::Gain,
                "leader": row.leader(), "systems": row.runs.iter().map(system).collect::<Value>(),
            })
        };
        json!({ "title": self.corner, "note": self.note, "rows": self.rows.iter().map(row).collect::<Value>() })
    }
}

/// Formats a whole number with commas, and with three significant digits.
pub(crate) fn number(count: usize) -> String {
    Unit::Count.show(count as f64)
}

/// Returns a table in Markdown, whose first line has the titles.
pub(super) fn markdown(lines: &[Vec<String>]) -> String {
    let mut text: Vec<String> = lines.iter().map(|cells| format!("| {} |", cells.join(" | "))).collect();
    text.insert(1, "|---".repeat(lines[0].len()) + "|");
    text.join("\n")
}

/// Returns each text once, in the order of their first appearance.
fn distinct<'a>(texts: impl Iterator<Item = &'a str>) -> Vec<&'a str> {
    let mut all = Vec::new();
    for text in texts {
        if !all.contains(&text) {
            all.push(text);
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn figures_have_three_digits() {
        let cases = [
            (Unit::Nanoseconds, 999.6, "1 µs"),
            (Unit::Nanoseconds, 2.284e9, "2.28 s"),
            (Unit::Nanoseconds, f64::INFINITY, "never"),
            (Unit::Bytes, 0.0, "0 B"),
            (Unit::Bytes, 11_749.0, "11.7 kB"),
            (Unit::Count, 14.84, "14.8"),
            (Unit::Gain, 808_400.0, "808,000"),
            (Unit::Gain, 1_234_567.0, "1,230,000"),
        ];
        for (unit, figure, text) in cases {
            assert_eq!(unit.show(figure), text);
        }
    }

    #[test]
    fn a_lead_needs_every_run_and_a_margin() {
        let cases: [(Unit, &[f64], &[f64], _, &str); 7] = [
            (Unit::Count, &[1.0, 1.0], &[1.2, 1.2], Some("a"), "better in each run"),
            (Unit::Gain, &[1.0, 1.0], &[1.2, 1.2], Some("b"), "more is better"),
            (Unit::Count, &[1.0, 1.0, 3.0], &[2.0, 2.0, 2.0], None, "worse in one run"),
            (Unit::Count, &[1.0, 1.0], &[1.05, 1.05], None, "too close"),
            (Unit::Count, &[1.0], &[1.2], None, "too close for one run"),
            (Unit::Count, &[0.0], &[0.0], None, "equal"),
            (Unit::Count, &[1.0], &[], None, "alone"),
        ];
        for (unit, a, b, leader, why) in cases {
            let mut table = Table::new("t", String::new(), &["a", "b"], String::new());
            a.iter().for_each(|figure| table.add(("row", ""), unit, "a", *figure));
            b.iter().for_each(|figure| table.add(("row", ""), unit, "b", *figure));
            assert_eq!(table.rows[0].leader(), leader, "{why}");
        }
    }
}
