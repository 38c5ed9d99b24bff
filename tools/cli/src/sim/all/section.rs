//! Collects the results of the experiments that belong to one section of `docs/spec/experiments.md`.

use std::collections::BTreeMap;

use bruit_agent::terminal::failure::{Code, Failure};
use clap::{Args, Command};
use serde_json::Value;

use crate::sim::document::Object;

/// One section of `docs/spec/experiments.md` while its experiments run. It collects the texts, plots and checks that the
/// template of the section needs.
#[derive(Debug)]
pub struct Section {
    seed: u64,
    commands: Vec<String>,
    documents: Vec<Value>,
    /// The texts that replace each `{{name}}` in the template. The keys of this map are the names.
    pub values: BTreeMap<String, String>,
    /// Whether the statement before each `{{holds name}}` in the template is true. The keys of this map are the names.
    pub claims: BTreeMap<&'static str, bool>,
    /// The plots as SVG, by their file names.
    pub pictures: BTreeMap<&'static str, String>,
}

impl Section {
    /// Creates a section of `docs/spec/experiments.md` without results. All of its experiments will use `seed`.
    pub fn new(seed: u64) -> Self {
        let (commands, documents) = (Vec::new(), Vec::new());
        let (values, claims, pictures) = (BTreeMap::new(), BTreeMap::new(), BTreeMap::new());
        Self { seed, commands, documents, values, claims, pictures }
    }

    /// Parses the arguments of a `bruit sim` command. The document shows the same command, so that readers can repeat
    /// the experiment.
    pub fn command<A: Args>(&mut self, line: &str) -> Result<A, Failure> {
        eprintln!("bruit sim {line}");
        self.commands.push(line.to_owned());
        let seed = self.seed.to_string();
        let words = line.split_whitespace().skip(1).chain(["--seed", &seed]);
        let parser = A::augment_args(Command::new("sim").no_binary_name(true));
        let parsed = parser.try_get_matches_from(words).and_then(|matches| A::from_arg_matches(&matches));
        parsed.map_err(|error| Failure::new(Code::Failed, error))
    }

    /// Runs the experiment of a `bruit sim` command, and keeps its JSON document.
    pub fn run<A: Args, R>(
        &mut self,
        line: &str,
        simulate: fn(&A) -> Result<R, Failure>,
        document: fn(&R) -> Object,
    ) -> Result<R, Failure> {
        let results = simulate(&self.command(line)?)?;
        self.keep(&document(&results));
        Ok(results)
    }

    /// Adds the JSON document of an experiment to the results of this section.
    pub fn keep(&mut self, document: &Object) {
        self.documents.push(serde_json::to_value(document).unwrap_or_default());
    }

    /// Sets the text that replaces `{{name}}` in the template.
    pub fn set(&mut self, name: impl Into<String>, text: impl Into<String>) {
        self.values.insert(name.into(), text.into());
    }

    /// Sets the table rows that replace `{{name}}` in the template.
    pub fn rows(&mut self, name: &str, rows: impl IntoIterator<Item = Vec<String>>) {
        let rows: Vec<_> = rows.into_iter().map(|cells| format!("| {} |", cells.join(" | "))).collect();
        self.set(name, rows.join("\n"));
    }

    /// Sets whether the statement before `{{holds name}}` in the template is true.
    pub fn claim(&mut self, name: &'static str, holds: bool) {
        self.claims.insert(name, holds);
    }

    /// Adds a plot.
    pub fn picture(&mut self, file: &'static str, svg: String) {
        self.pictures.insert(file, svg);
    }

    /// Returns the JSON documents of all experiments in the section. If no text was set for `{{commands}}` in the
    /// template, this method sets it to the list of the commands that were run.
    pub fn finish(&mut self) -> Value {
        let commands: Vec<_> = self.commands.iter().map(|line| format!("`bruit sim {line}`")).collect();
        self.values.entry("commands".to_owned()).or_insert_with(|| commands.join(", "));
        Value::Array(std::mem::take(&mut self.documents))
    }
}
