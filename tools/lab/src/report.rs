//! The report of a measurement: text for people, one JSON document for programs, and the conditions that were not met.

use bruit_agent::terminal::output::{Paint, Table};
use serde_json::{Map, Value, json};

use crate::encryption;
use crate::machine::Machine;
use crate::views::ViewErrors;

/// The report of one measurement.
#[derive(Debug)]
pub struct Report {
    document: Map<String, Value>,
    text: String,
    broken: Vec<String>,
}

impl Report {
    /// Creates the report of a command that ran on this machine.
    #[must_use]
    pub fn new(command: &str, title: &str, machine: &Machine) -> Self {
        let mut document = Map::new();
        document.insert("schema".into(), 1.into());
        document.insert("command".into(), command.into());
        document.insert("machine".into(), machine.json());
        let note = if encryption::is_on() { ", with encryption" } else { "" };
        if encryption::is_on() {
            document.insert("encrypted".into(), true.into());
        }
        Self { document, text: format!("{title}{note}\nmachine: {}\n\n", machine.text()), broken: Vec::new() }
    }

    /// Creates the report of a command that cannot run here. This is not a failure.
    #[must_use]
    pub fn skipped(command: &str, why: &str) -> Self {
        let document = json!({ "schema": 1, "command": command, "skipped": why });
        let Value::Object(document) = document else { unreachable!("written as an object above") };
        Self { document, text: format!("skipped: {why}\n"), broken: Vec::new() }
    }

    /// Adds a key to the JSON document.
    pub fn key(&mut self, name: &str, value: impl Into<Value>) {
        self.document.insert(name.into(), value.into());
    }

    /// Adds a table with an empty line after it.
    pub fn table(&mut self, table: &Table) {
        self.text.push_str(&table.render(Paint::OFF));
        self.text.push('\n');
    }

    /// Adds a line of text.
    pub fn line(&mut self, line: &str) {
        self.text.push_str(line);
        self.text.push('\n');
    }

    /// Adds a condition that must hold for the measurement to succeed. `promise` describes the condition, and `kept`
    /// says whether it holds.
    pub fn require(&mut self, kept: bool, promise: impl std::fmt::Display) {
        if !kept {
            self.broken.push(promise.to_string());
        }
    }

    /// Adds the errors in the members' views of each other, such as living members that were declared dead. The
    /// measurement fails if there was any false death, or if the table of a member contradicts the events that it has
    /// reported.
    pub fn add_view_errors(&mut self, view_errors: &ViewErrors) {
        let ViewErrors { deaths, deaths_first, suspicions, disagreements } = view_errors;
        self.line(&format!("living, reachable members: declared dead {deaths} times, suspected {suspicions} times"));
        let ones = deaths_first.join("; ");
        self.require(*deaths == 0, format_args!("living members were declared dead {deaths} times: {ones}"));
        self.require(*disagreements == 0, format_args!("{disagreements} pairs differ from the reported events"));
        self.key("wrong", view_errors.json());
    }

    /// Whether the measurement has succeeded, because all conditions hold that were passed to [`Report::require`].
    #[must_use]
    pub fn is_kept(&self) -> bool {
        self.broken.is_empty()
    }

    /// Returns the report as text for people.
    #[must_use]
    pub fn text(&self) -> String {
        self.broken.iter().fold(self.text.clone(), |text, promise| text + "FAILED: " + promise + "\n")
    }

    /// Returns the report as one JSON object.
    #[must_use]
    pub fn json(&self) -> Value {
        let mut document = self.document.clone();
        document.insert("kept".into(), self.is_kept().into());
        document.insert("broken".into(), self.broken.clone().into());
        Value::Object(document)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unmet_requirements_fail_the_report() {
        let mut report = Report::new("x", "X", &Machine::describe());
        report.require(true, "not said");
        assert!(report.is_kept());
        report.require(false, "0 deaths were promised");
        assert!(!report.is_kept() && report.text().ends_with("FAILED: 0 deaths were promised\n"));
        assert_eq!(report.json()["kept"], false);
    }
}
