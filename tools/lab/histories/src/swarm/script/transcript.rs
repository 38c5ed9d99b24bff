//! Records the commands of a random history, with their printed lines, as a script for `tests/scenarios`.

use std::collections::BTreeMap;

use bruit::{Instant, Span};

use super::settings::Settings;
use super::words::time;
use super::{Interpreter, Outcome};
use crate::check::Checks;
use crate::swarm::Plan;

/// An interpreter, and the script that it has run so far.
#[derive(Debug)]
pub(crate) struct Transcript {
    pub interpreter: Interpreter,
    text: String,
    /// The virtual time that a replay has reached after the text.
    at: Instant,
    /// The last arguments of the commands that set something for all nodes that start later.
    settings: BTreeMap<&'static str, String>,
}

impl Transcript {
    /// Begins a script with the seed and the parameters of a plan.
    pub fn new(plan: &Plan, checks: Checks) -> Self {
        let text = format!("# The history of seed {0} of the swarm, or a part of it.\n> seed {0}\n", plan.seed);
        let interpreter = Interpreter::new(plan.seed, checks);
        let mut transcript = Self { interpreter, text, at: Instant::ZERO, settings: BTreeMap::new() };
        for command in Settings::commands_for(plan.profile, &plan.config, &plan.limits) {
            transcript.run(&command);
        }
        let Settings { config, limits, .. } = &transcript.interpreter.settings;
        assert_eq!((config, limits), (&plan.config, &plan.limits), "the plan changes a field that scripts cannot set");
        transcript
    }

    /// Runs a command. It is recorded first, so that the script repeats a panic too.
    pub fn run(&mut self, command: &str) -> Outcome {
        self.record(command);
        let outcome = self.interpreter.perform(command);
        self.text.extend(outcome.lines.iter().map(|line| format!("{line}\n")));
        outcome
    }

    /// Runs a command that sets something for all nodes that start later, unless it is set like this already.
    pub fn set(&mut self, verb: &'static str, arguments: String) {
        if self.settings.get(verb) != Some(&arguments) {
            self.run(&format!("{verb} {arguments}"));
            self.settings.insert(verb, arguments);
        }
    }

    /// Lets time pass until `end`. The script gets one command for all the time between two others.
    pub fn run_to(&mut self, end: Instant) {
        let wait = end.since(self.interpreter.stage.world.now());
        // A wait of length 0 would process the events that are due now. A replay has no command for it, and would process
        // them after the next command.
        if wait > Span::ZERO {
            self.interpreter.stage.run_for(wait);
        }
    }

    fn record(&mut self, command: &str) {
        let now = self.interpreter.stage.world.now();
        if now > self.at {
            self.text += &format!("> run {}\n", time(now.since(self.at)));
            self.at = now;
        }
        self.text += &format!("> {command}\n");
    }

    /// Returns the script. It ends with the demand that the cluster is quiet.
    pub fn finish(&mut self) -> String {
        self.record("disquiet");
        core::mem::take(&mut self.text)
    }
}
