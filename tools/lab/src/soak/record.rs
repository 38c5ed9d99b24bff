//! The record of a soak test so far, and the journal in which a person can read it.

use std::collections::{BTreeMap, HashMap};
use std::fmt;
use std::fs::File;
use std::io::{LineWriter, Write};
use std::time::{Duration, Instant};

use bruit_agent::terminal::failure::Failure;
use serde_json::Value;

use super::Plan;
use super::cut::Cut;
use super::ledger::Ledger;

/// The history of a soak test.
#[derive(Debug)]
pub struct Record {
    pub began: Instant,
    pub ledger: Ledger,
    /// All cuts, in order. Only the last one may still last.
    pub cuts: Vec<Cut>,
    /// How often each kind of action was done.
    pub acts: BTreeMap<&'static str, u64>,
    /// How often agents refused requests, by the kind of request and the message of the refusal.
    pub refusals: HashMap<String, u64>,
    journal: Option<LineWriter<File>>,
}

impl Record {
    /// Begins the history now.
    ///
    /// # Errors
    /// If the journal cannot be created.
    pub fn new(plan: &Plan) -> Result<Self, Failure> {
        let create = |path: &std::path::PathBuf| File::create(path).map_err(Failure::doing(path.display()));
        Ok(Self {
            began: Instant::now(),
            ledger: Ledger::new(plan.retention()),
            cuts: Vec::new(),
            acts: BTreeMap::new(),
            refusals: HashMap::new(),
            journal: plan.journal.as_ref().map(create).transpose()?.map(LineWriter::new),
        })
    }

    /// Returns the time since the start of the test.
    pub fn now(&self) -> Duration {
        self.began.elapsed()
    }

    /// Counts an action.
    pub fn count(&mut self, act: &'static str) {
        *self.acts.entry(act).or_default() += 1;
    }

    /// Counts an action, and writes it into the journal.
    pub fn act(&mut self, act: &'static str, details: impl fmt::Display) {
        self.count(act);
        self.note(format_args!("{act}: {details}"));
    }

    /// Counts a refusal, and writes it into the journal. Quoted names are removed, so that equal refusals for different keys are counted together.
    pub fn refuse(&mut self, act: &str, message: &str) {
        self.note(format_args!("{act} is refused: {message}"));
        let message = message.lines().next().unwrap_or_default().split('`').step_by(2).collect::<Vec<_>>().join("..");
        *self.refusals.entry(format!("{act}: {message}")).or_default() += 1;
    }

    /// Returns whether an answer is a refusal, and counts it if so.
    pub fn is_refused(&mut self, act: &str, answer: &Value) -> bool {
        answer["error"].as_str().map(|message| self.refuse(act, message)).is_some()
    }

    /// Writes a line into the journal.
    pub fn note(&mut self, line: fmt::Arguments<'_>) {
        let now = self.now().as_secs_f64();
        if let Some(journal) = &mut self.journal {
            // A full disk must not end the test: the verdict does not depend on the journal.
            let _ = writeln!(journal, "{now:9.3} {line}");
        }
    }
}
